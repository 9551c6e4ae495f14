# pg_repack: a table and its indexes, on each member.
install_client()
{
	require_packages postgresql-15-repack
}

run_client()
{
	local ports port

	read -ra ports <<<"$CLIENT_PORTS"
	with_several_writers read_consistency=strong
	step 'create extension' sql -c 'CREATE EXTENSION pg_repack' -c 'CREATE TABLE item (id int PRIMARY KEY, v int)' \
		-c 'INSERT INTO item SELECT g, 0 FROM generate_series(1, 5000) g' -c 'DELETE FROM item WHERE id > 1000'
	for port in "${ports[@]}"; do
		step 'repack' pg_repack -p "$port" --table item
		step 'repack the indexes' pg_repack -p "$port" --table item --only-indexes
		step 'write' sql -c 'UPDATE item SET v = v + 1'
	done
	step 'rows' returns '1000|3000' 'SELECT count(*), sum(v) FROM item'
}
