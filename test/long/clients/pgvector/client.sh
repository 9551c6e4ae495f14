# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# pgvector: both kinds of index, with rows from all members. Debian 12 has no package.
install_client()
{
	local major

	major=$("$(find_pg_config)" --version | grep -oE '[0-9]+' | head -n 1)
	need_conda "$major" 'pgvector>=0.5' "libpq=$major"
	rm -rf extension
	mkdir extension
	cp "$major"/share/extension/vector* extension
	sed -i "s|\$libdir|$cache/$major/lib|" extension/vector.control
}

# nearest OPERATOR INDEX ID: that index finds that row
nearest()
{
	local query="SELECT id FROM item ORDER BY embedding $1 '[150.1, 1, 150.1]' LIMIT 1"

	sql -c "EXPLAIN $query" | grep "Index Scan using $2" && returns "$3" "$query"
}

run_client()
{
	local ports n

	read -ra ports <<<"$CLIENT_PORTS"
	export PGOPTIONS='-c enable_seqscan=off -c ivfflat.probes=4'
	with_several_writers read_consistency=strong
	step 'create extension' sql -c 'CREATE EXTENSION vector' -c 'CREATE TABLE item (id int PRIMARY KEY, embedding vector(3))' \
		-c 'CREATE INDEX graph ON item USING hnsw (embedding vector_l2_ops)'
	for n in 0 1 2; do
		step 'insert' sql -p "${ports[n]}" -c "INSERT INTO item SELECT g, ARRAY[g, 1, g] FROM generate_series($n * 100 + 1, $n * 100 + 100) g"
	done
	step 'ivfflat' sql -c 'CREATE INDEX lists ON item USING ivfflat (embedding vector_ip_ops) WITH (lists = 4)'
	step 'update and delete' sql -p "${ports[1]}" -c "UPDATE item SET embedding = '[150.1, 1, 150.1]' WHERE id = 7" -c 'DELETE FROM item WHERE id = 300'
	step 'a value in the TOAST table' sql -p "${ports[2]}" -c 'CREATE TABLE wide (id int PRIMARY KEY, embedding vector(1536))' \
		-c 'INSERT INTO wide SELECT 1, array_agg(random()) FROM generate_series(1, 1536)' -c 'UPDATE wide SET id = 2'
	for PGPORT in "${ports[@]}"; do
		export PGPORT
		step 'nearest by hnsw' eventually nearest '<->' graph 7
		step 'nearest by ivfflat' eventually nearest '<#>' lists 299
	done
}
