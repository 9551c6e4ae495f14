# shellcheck shell=bash disable=SC2154 # the options and helpers are those of pg_quorum.sh
#
# "pg_quorum history" and "monitor", and the waits in "status". The Makefile inserts this file into
# the shell command.

command_history()
{
	if [ "$output" = json ]; then
		show_rows 'SELECT * FROM quorum.history'
		return
	fi
	show table "SELECT started::timestamptz(0), event, node_name AS member, detail, cause,
  round(extract(epoch FROM duration), 1) || ' s' AS duration FROM quorum.history"
}

# An exporter may connect to any database, and each needs the schema.
command_monitor()
{
	local names each

	names=$(ask "SELECT datname FROM pg_database WHERE datname = current_database()
		OR oid IN (SELECT quorum._further_databases()) AND datallowconn AND NOT datistemplate")
	while IFS= read -r each; do
		sql plain "SELECT quorum.set_up_monitoring(:'name')" -v name="$1" \
			-d "$(in_database "$each")" >/dev/null
	done <<<"$names"
}

# An earlier catalog lacks the columns, and nothing here may keep status from working.
show_waits()
{
	quiet=1 show plain "SET statement_timeout = '5s';
		SELECT format('Process %s waits for member %s (%s)', pid, awaited_member, wait_event) ||
			coalesce(', process ' || awaited_pid, '') ||
			coalesce(': ' ||
				left(regexp_replace(nullif(awaited_query, ''), '[\s[:cntrl:]]+', ' ', 'g'),
					200), '')
		FROM quorum.waits WHERE awaited_member IS NOT NULL ORDER BY pid" 2>/dev/null || true
}
