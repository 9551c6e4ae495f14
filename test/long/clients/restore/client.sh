# pg_quorum restore: a dump of the whole database, into a server without the extension and back.
install_client()
{
	require_packages postgresql-15
}

rows()
{
	returns '2|3' 'SELECT count(*), sum(item) FROM sale'
}

run_client()
{
	local plain

	with_several_writers read_consistency=strong
	plain=$(free_port)
	initdb -A trust -N -D plain >/dev/null
	start_server plain "$plain"
	step 'tables' sql -c 'CREATE TABLE item (id serial PRIMARY KEY)' -c 'CREATE TABLE sale (item int REFERENCES item) PARTITION BY LIST (item)' \
		-c 'CREATE TABLE sale_rest PARTITION OF sale DEFAULT' -c 'INSERT INTO item VALUES (DEFAULT), (DEFAULT)' -c 'INSERT INTO sale TABLE item'
	step 'pg_dump' pg_dump -Fc -f archive
	PGPORT=$plain step 'into a plain server' pg_quorum restore archive
	PGPORT=$plain step 'it has the rows' rows
	step 'dropping the tables' sql -c 'DROP TABLE sale, item'
	step 'and back' pg_quorum restore archive -d "$PGDATABASE"
	for PGPORT in $CLIENT_PORTS; do
		export PGPORT
		step 'each member has the rows' rows
	done
	step 'the sequence goes on' returns t 'INSERT INTO item DEFAULT VALUES RETURNING id > 2'
}
