# pg_partman: its nightly maintenance, each night on another member.
install_client()
{
	require_packages postgresql-15-partman
}

# night N TABLE: 100 rows more, which adds a partition and retires one
night()
{
	local ports=($CLIENT_PORTS)

	sql -p "${ports[$1 % 3]}" -c "INSERT INTO $2 SELECT generate_series($1 * 100, $1 * 100 + 99)" \
		-c 'CALL partman.run_maintenance_proc()'
}

# retention TABLE SETTING KEPT: KEPT is how many retired partitions remain as tables
retention()
{
	local n

	step "$1: create_parent" sql -c "CREATE TABLE $1 (id int PRIMARY KEY, at timestamptz DEFAULT now()) PARTITION BY RANGE (id)" \
		-c "SELECT partman.create_parent('public.$1', 'id', 'native', '100', p_premake => 2)" \
		-c "UPDATE partman.part_config SET retention = '150', $2 WHERE parent_table = 'public.$1'"
	for n in 0 1 2 3 4; do
		step "$1: night $n" night $n "$1"
	done
	step "$1: rows" returns "300|499|$3" "SELECT min(id), max(id),
		(SELECT count(*) FROM pg_class WHERE relname ~ '^$1_p' AND relkind = 'r' AND NOT relispartition) FROM $1"
}

run_client()
{
	with_several_writers read_consistency=strong
	step 'create extension' sql -c 'CREATE SCHEMA partman' -c 'CREATE SCHEMA archive' -c 'CREATE EXTENSION pg_partman SCHEMA partman'
	retention dropped 'retention_keep_table = false' 0
	retention detached 'retention_keep_index = false' 3
	retention archived "retention_schema = 'archive'" 3
	step 'daily: create_parent' sql -c 'CREATE TABLE daily (id serial, at timestamptz NOT NULL) PARTITION BY RANGE (at)' \
		-c 'CREATE TABLE daily_template (LIKE daily, PRIMARY KEY (id))' \
		-c "SELECT partman.create_parent('public.daily', 'at', 'native', 'daily', p_template_table => 'public.daily_template')" \
		-c "INSERT INTO daily (at) SELECT now() - g * interval '1 hour' FROM generate_series(1, 200) g"
	step 'daily: partition_data_proc' sql -c "CALL partman.partition_data_proc('public.daily', p_wait => 0)"
	step 'daily: the default partition is empty' returns '200|0' 'SELECT count(*), (SELECT count(*) FROM daily_default) FROM daily'
	step 'daily: undo_partition_proc' sql -c 'CREATE TABLE undone (LIKE daily)' \
		-c "CALL partman.undo_partition_proc('public.daily', p_target_table => 'public.undone', p_keep_table => false, p_wait => 0)"
	step 'daily: rows' returns 200 'SELECT count(*) FROM undone'
}
