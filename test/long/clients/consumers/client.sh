# Consumers of logical slots, which keep reading while the writer changes.
# shellcheck disable=SC2154 # driver.sh sets $here
install_client()
{
	require_packages postgresql-15-wal2json
	need_modules pg-logical-replication@2
}

server_settings()
{
	printf '%s\n' 'wal_level = logical' 'max_wal_senders = 10' 'max_replication_slots = 10'
	if postgres --describe-config | grep -q '^output_plugin_libraries'; then
		echo "output_plugin_libraries = 'pgoutput, test_decoding, wal2json'"
	fi
}

# Each row has a word that no plugin's output has otherwise.
has_all_rows()
{
	diff <(sql -c 'SELECT word FROM outbox' | sort) <(grep -o 'row_[0-9]*' "$1.out" | sort -u)
}

write_rows()
{
	sql -c "INSERT INTO outbox SELECT 'row_' || ($1 * 100 + n) FROM generate_series(1, 50) n"
}

follow_guide()
{
	local n=0 how slot

	step 'a database' sql -c 'CREATE DATABASE shop'
	export PGDATABASE=shop
	step 'a publication' sql -c 'CREATE TABLE outbox (word text PRIMARY KEY)' \
		-c 'CREATE PUBLICATION p FOR TABLE outbox'
	for slot in tool_test_decoding tool_wal2json node_pgoutput node_wal2json; do
		step "creating $slot" pg_recvlogical -d shop -S $slot --create-slot -P "${slot#*_}"
		if [ "${slot%%_*}" = tool ]; then
			pg_recvlogical -d shop -S $slot --start -F 1 -s 1 -f $slot.out 2>$slot.log &
		else
			node "$here/read.js" $slot "${slot#*_}" >$slot.out 2>$slot.log &
		fi
	done
	for how in kill move; do
		step "writing before outage $how" eventually write_rows $((++n))
		outage $how
	done
	step 'writing after the outages' eventually write_rows $((++n))
	for slot in tool_test_decoding tool_wal2json node_pgoutput node_wal2json; do
		step "$slot has missed no row" eventually has_all_rows $slot
	done
	jobs -pr | xargs kill
	wait || true
	eventually sql -c 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots'
}
