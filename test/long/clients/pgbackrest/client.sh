# pgBackRest: archive and backups of one member, recovery to a point in time, and a synchronous standby.
install_client()
{
	require_packages pgbackrest
}

server_settings()
{
	printf '%s\n' 'archive_mode = on' 'wal_level = replica' 'max_wal_senders = 10' "archive_command = 'true'"
}

# restored DIRECTORY OPTION...: starts it on port $copy
restored()
{
	local directory=$PWD/$1

	shift
	pgbackrest restore --pg1-path="$directory" --archive-mode=off "$@" && start_server "$directory" "$copy" -c "quorum.address=127.0.0.1:$(free_port)"
}

# A copy is no member, and cannot read at the level that DEAL gives the database.
on_copy()
{
	PGPORT=$copy PGOPTIONS=${DEAL:+-c quorum.read_consistency=eventual} "$@"
}

# without_a_gap PORT...: the recipe of doc/operating/backup.md. A second member has a stanza too, and is
# behind at the target. The first member's archive ends before the target, as if that member were lost.
without_a_gap()
{
	local target

	printf '%s\n' '[shop-b]' "pg1-path=$(sql -p "$2" -c 'SHOW data_directory')" "pg1-socket-path=$PGHOST" "pg1-port=$2" >>pgbackrest.conf
	step 'a second stanza' pgbackrest --stanza=shop-b stanza-create
	step 'its archive_command' sql -p "$2" \
		-c "ALTER SYSTEM SET archive_command = 'pgbackrest --config=$PGBACKREST_CONFIG --stanza=shop-b archive-push %p'" -c 'SELECT pg_reload_conf()'
	step 'its backup' pgbackrest --stanza=shop-b backup
	sleep 1.1	# pgBackRest compares the end of a backup with the target in whole seconds.
	step 'its member falls behind' sql -p "$2" -c 'ALTER SYSTEM SET quorum.debug_apply_hold = on' -c 'SELECT pg_reload_conf()'
	step 'a late write' sql -c 'CREATE TABLE late AS SELECT 7 AS id'
	target=$(sql -c 'SELECT pg_sleep(0.1)' -c 'SELECT now()' -c 'SELECT pg_sleep(0.1)' | grep .)
	step 'another mistake' sql -c 'DELETE FROM late'
	step 'the member catches up' sql -p "$2" -c 'ALTER SYSTEM RESET quorum.debug_apply_hold' -c 'SELECT pg_reload_conf()'
	PGPORT=$2 step 'it has the mistake' eventually returns 0 'SELECT count(*) FROM late'
	step 'its archive is complete' pgbackrest --stanza=shop-b check

	step 'restore of the first stanza' pgbackrest restore --pg1-path="$PWD/lost" --type=time --target="$target" --archive-mode=off
	step 'recover finds that its archive ends early' grep -q 'has no commit after' <(pg_quorum recover lost 2>&1)
	step 'restore of the second stanza' pgbackrest --stanza=shop-b restore --pg1-path="$PWD/timed" --type=time --target="$target" --archive-mode=off
	step 'recover' pg_quorum recover timed
	step 'the server starts' start_server "$PWD/timed" "$copy" -c "quorum.address=127.0.0.1:$(free_port)"
	step 'it has the late write' eventually on_copy returns '7|f' 'SELECT sum(id), pg_is_in_recovery() FROM late'
	step 'it begins a new cluster too' on_copy sql -c 'SELECT quorum.force_new_cluster()'
	pg_ctl -s -D timed -m immediate stop
	sql -p "$2" -c 'ALTER SYSTEM RESET ALL' -c 'SELECT pg_reload_conf()' >/dev/null
}

run_client()
{
	local ports

	read -ra ports <<<"$CLIENT_PORTS"
	with_several_writers read_consistency=strong
	export PGPORT=${ports[0]}	# it backs up one member
	export PGBACKREST_CONFIG=$PWD/pgbackrest.conf PGBACKREST_STANZA=shop
	printf '%s\n' '[global]' "repo1-path=$PWD/repo" "lock-path=$PWD" "log-path=$PWD" start-fast=y compress-type=lz4 '[shop]' \
		"pg1-path=$(sql -c 'SHOW data_directory')" "pg1-socket-path=$PGHOST" "pg1-port=$PGPORT" >pgbackrest.conf
	step 'stanza-create' pgbackrest stanza-create
	step 'archive_command' sql -c "ALTER SYSTEM SET archive_command = 'pgbackrest --config=$PGBACKREST_CONFIG --stanza=shop archive-push %p'" -c 'SELECT pg_reload_conf()' \
		-c 'CREATE TABLE item (id int PRIMARY KEY)' -c 'INSERT INTO item VALUES (1)'
	step 'a full backup' pgbackrest backup --type=full
	step 'a write on another member' sql -p "${ports[1]}" -c 'INSERT INTO item VALUES (2)'
	step 'an incremental backup' pgbackrest backup --type=incr
	step 'a write on a third' sql -p "${ports[2]}" -c 'INSERT INTO item VALUES (3)'
	step 'a mistake' sql -c 'TABLE item' -c "SELECT pg_create_restore_point('before')" -c 'DELETE FROM item'
	step 'check' pgbackrest check

	copy=$(free_port)
	step 'recovery to before the mistake' restored past --type=name --target=before --target-action=promote
	step 'it has the rows' eventually on_copy returns '6|f' 'SELECT sum(id), pg_is_in_recovery() FROM item'
	[ -z "$(sql -c "SELECT to_regnamespace('quorum')")" ] || step 'it begins a new cluster' on_copy sql -c 'SELECT quorum.force_new_cluster()'
	step 'and takes writes' eventually on_copy sql -c 'INSERT INTO item VALUES (4)'
	pg_ctl -s -D past -m immediate stop

	[ -z "$(sql -c "SELECT to_regnamespace('quorum')")" ] || without_a_gap "${ports[@]}"

	step 'a standby' restored standby --type=standby --recovery-option="primary_conninfo=host=$PGHOST port=$PGPORT"
	step 'synchronous_standby_names' sql -c "ALTER SYSTEM SET synchronous_standby_names = '*'" -c 'SELECT pg_reload_conf()'
	step 'it is synchronous' eventually returns sync 'SELECT sync_state FROM pg_stat_replication'
	step 'remote_apply' sql -c 'SET synchronous_commit = remote_apply' -c 'INSERT INTO item VALUES (5)'
	step 'it has the row' on_copy returns 5 'TABLE item'
	sql -c 'ALTER SYSTEM RESET ALL' -c 'SELECT pg_reload_conf()' >/dev/null
}
