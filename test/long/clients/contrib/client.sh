# Extensions that come with PostgreSQL: types with their indexes, and triggers in C.
install_client()
{
	require_packages postgresql-15
}

run_client()
{
	local name port

	with_several_writers read_consistency=strong
	for name in autoinc btree_gist citext hstore ltree moddatetime pg_trgm pgcrypto uuid-ossp; do
		step "create extension $name" sql -c "CREATE EXTENSION \"$name\""
	done
	step 'a table' sql -c 'CREATE SEQUENCE page_id' \
		-c "CREATE TABLE page (id int PRIMARY KEY, name citext UNIQUE, tags hstore, path ltree, token uuid DEFAULT uuid_generate_v4(),
			secret bytea DEFAULT gen_random_bytes(8), changed timestamp, during int4range, EXCLUDE USING gist (id WITH =, during WITH &&))" \
		-c 'CREATE INDEX ON page USING gin (tags)' -c 'CREATE INDEX ON page USING gist (path)' -c 'CREATE INDEX ON page USING gin ((name::text) gin_trgm_ops)' \
		-c 'CREATE TRIGGER number BEFORE INSERT ON page FOR EACH ROW EXECUTE FUNCTION autoinc(id, page_id)' \
		-c 'CREATE TRIGGER touch BEFORE UPDATE ON page FOR EACH ROW EXECUTE FUNCTION moddatetime(changed)'
	for port in $CLIENT_PORTS; do
		step 'write' sql -p "$port" -c "INSERT INTO page (name, tags, path) SELECT 'Page ' || count(*), 'a=>1', 'top.news' FROM page" \
			-c "UPDATE page SET tags = tags || 'b=>2'"
	done
	step 'rows' returns '1,2,3|3' "SELECT string_agg(id::text, ',' ORDER BY id), count(changed) FROM page WHERE tags ? 'b' AND path <@ 'top' AND name LIKE 'page%'"
}
