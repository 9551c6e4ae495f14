# Logical replication: a plain server as publisher and as subscriber, and pg_recvlogical.
install_client()
{
	require_packages postgresql-15
}

server_settings()
{
	printf '%s\n' 'wal_level = logical' 'max_wal_senders = 10'
}

on_plain()
{
	PGPORT=$plain PGOPTIONS='' "$@"
}

received()
{
	pg_recvlogical -d "$PGDATABASE" -S reader --start --no-loop -f changes -E "$(sql -c 'SELECT pg_current_wal_lsn()')" &&
		diff <(printf 'public.outgoing: INSERT: id[integer]:%s\n' 1 2 3) <(sed -n 's/^table //p' changes)
}

run_client()
{
	local ports n tables='CREATE TABLE incoming (id int PRIMARY KEY); CREATE TABLE outgoing (id int PRIMARY KEY)'

	read -ra ports <<<"$CLIENT_PORTS"
	with_several_writers read_consistency=strong
	export PGPORT=${ports[0]}	# while all members write, subscriptions and slots belong to one
	plain=$(free_port)
	initdb -A trust -N -D plain >/dev/null
	start_server plain "$plain" -c wal_level=logical
	step 'the source' on_plain sql -c "$tables" -c 'INSERT INTO incoming SELECT generate_series(1, 1000)' -c 'CREATE PUBLICATION moving FOR TABLE incoming'
	step 'subscribing to it' sql -c "$tables" -c "CREATE SUBSCRIPTION moving CONNECTION 'host=$PGHOST port=$plain dbname=$PGDATABASE' PUBLICATION moving"
	step 'it goes on writing' on_plain sql -c 'DELETE FROM incoming WHERE id > 900' -c 'UPDATE incoming SET id = -id WHERE id = 1'
	PGPORT=${ports[1]} step 'another member has its rows' eventually returns '900|-1' 'SELECT count(*), min(id) FROM incoming'
	step 'the cut-over' sql -c 'DROP SUBSCRIPTION moving' -c 'CREATE PUBLICATION everything FOR ALL TABLES'

	step 'a subscriber' on_plain sql -c 'TRUNCATE incoming' \
		-c "CREATE SUBSCRIPTION follows CONNECTION 'host=$PGHOST port=$PGPORT dbname=$PGDATABASE' PUBLICATION everything"
	step 'a slot' pg_recvlogical -d "$PGDATABASE" -S reader --create-slot -P test_decoding
	for n in 0 1 2; do
		step 'a write' sql -p "${ports[n]}" -c "INSERT INTO outgoing VALUES ($n + 1)"
	done
	step 'the subscriber has all rows' eventually on_plain returns '900|6' 'SELECT count(*), (SELECT sum(id) FROM outgoing) FROM incoming'
	step 'pg_recvlogical gets the writes in order' eventually received
	step 'dropping the subscriber' on_plain sql -c 'DROP SUBSCRIPTION follows'
	step 'dropping the slot' eventually pg_recvlogical -d "$PGDATABASE" -S reader --drop-slot
	step 'and the publication' sql -c 'DROP PUBLICATION everything'
}
