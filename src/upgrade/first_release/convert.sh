# shellcheck shell=bash disable=SC2154 # the options and helpers are those of pg_quorum.sh
#
# The part of "pg_quorum upgrade" that converts a server of the first release.
# The Makefile inserts it into the shell command.

# Is this database's extension the first release's, or half converted?
is_first_release="EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_quorum'
	AND (extnamespace <> 'pg_catalog'::regnamespace OR to_regprocedure('quorum._image_begin()') IS NOT NULL))"

# PostgreSQL's programs refuse to run as root.
as_owner()
{
	if [ "$(id -u)" = 0 ]; then
		(cd / && runuser -u "$(stat -L -c %U "$directory")" -- env PATH="$PATH" "$@")
	else
		"$@"
	fi
}

answers()
{
	pg_isready -q "${server[@]}" "${database[@]}"
}

# Without -D: sets directory to $PGDATA or to the Debian cluster that psql would use, unless a
# running server is meant.
find_directory()
{
	local host=${host:-${PGHOST:-}} port=${port:-${PGPORT:-}}

	! is_connection_string && [ -z "${PGSERVICE:-}${PGHOSTADDR:-}" ] || return 0
	is_local_host "$host" || return 0
	if answers && { [ -n "$host$port" ] || [ -z "${PGDATA:-}" ] || [ -e "$PGDATA/postmaster.pid" ]; }; then
		return 0
	fi
	directory=${PGDATA:-}
	if [ -z "$directory" ] && command -v pg_lsclusters >/dev/null; then
		directory=$(pg_lsclusters -h | awk -v name="${PGCLUSTER:-}" -v port="${port:-5432}" -v given="$host$port" '
			{ only = $6 } (name ? $1 "/" $2 == name : $3 == port) { found = $6 }
			END { print found ? found : NR == 1 && given name == "" ? only : "" }')
	fi
}

# Sets the arguments by which postgres finds the configuration, and directory to where the data are.
find_configuration()
{
	local file

	[ -d "$directory" ] || die "there is no directory $directory"
	directory=$(readlink -f "$directory")
	[ -n "$config_file" ] || [ ! -f "$directory/postmaster.opts" ] ||
		config_file=$(sed -n 's/.*"-*config[-_]file=\([^"]*\)".*/\1/p' "$directory/postmaster.opts")
	file=${config_file:-$directory/postgresql.conf}
	[ -f "$file" ] || die "$directory is not a data directory, or its postgresql.conf lies elsewhere: give that folder to -D"
	configuration=(-D "$directory" -c "config_file=$file")
	directory=$(as_owner postgres -C data_directory "${configuration[@]}") || die "could not read $file"
}

is_running()
{
	as_owner pg_ctl -D "$directory" status >/dev/null
}

# single_user DATABASE STATEMENT...: each is a transaction. Prints the values of column "answer".
# No other process can connect, and none is left behind if this one is killed.
single_user()
{
	local name=$1 libraries output status=0

	shift
	libraries=$(as_owner postgres -C shared_preload_libraries "${configuration[@]}" | tr , '\n' | sed '/pg_quorum\b/d' | paste -sd,)
	output=$(printf '%s;\n\n' "$@" | as_owner postgres --single -j "${configuration[@]}" \
		-c shared_preload_libraries="$libraries" -c session_preload_libraries= -c exit_on_error=off \
		-c log_destination=stderr -c log_line_prefix= -c log_min_messages=warning -c log_min_error_statement=panic \
		-c log_error_verbosity=default -c log_statement=none -c log_min_duration_statement=-1 -c lc_messages=C \
		-c search_path=pg_catalog,pg_temp -c synchronous_commit=local -c default_transaction_read_only=off \
		-c statement_timeout=0 -c lock_timeout=10s -c check_function_bodies=off -c jit=off \
		-c default_tablespace= -c temp_tablespaces= -c bytea_output=hex \
		-c application_name='pg_quorum conversion' "$name" 2>&1) || status=$?
	output=${output//backend> /}
	if [ "$status" != 0 ] || grep -q '^ERROR:' <<<"$output"; then
		sed -n '/^\(ERROR\|FATAL\|PANIC\):/,${/^\(CONTEXT\|QUERY\|LOG\):/q;p}' <<<"$output" >&2
		return 1
	fi
	sed -n 's/.* answer = "\(.*\)"\t(typeid.*/\1/p' <<<"$output"
	sed -n '/^WARNING:/,/^CONTEXT:/{/^\(WARNING\|DETAIL\|HINT\):/p}' <<<"$output" >&2
}

# convert_database DATABASE STATEMENT...
convert_database()
{
	single_user "$1" "DO \$\$ BEGIN EXECUTE pg_read_file(setting || '/extension/pg_quorum_convert.sql') FROM pg_config WHERE name = 'SHAREDIR'; END \$\$" \
		"${@:2}"
}

# Converts the stopped server. Returns 1 if there was nothing to convert.
convert_server()
{
	local member list name old=() with_files=true

	for name in standby.signal recovery.signal backup_label; do
		[ ! -e "$directory/$name" ] || die "$directory is a standby or a backup ($name): convert a member, and copy that again"
	done
	member=$(as_owner postgres -C quorum.database "${configuration[@]}" 2>/dev/null) || member=postgres
	list="SELECT datname AS answer FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY 1"
	list=$(single_user template1 "$list" 2>/dev/null || single_user "$member" "$list") || die "could not open $directory"

	# The member's database comes first, and the files go with the first.
	while IFS= read -r name; do
		list=$(single_user "$name" "SELECT $is_first_release AS answer") || die "could not open database $name"
		if [ "$list" = t ] && [ "$name" = "$member" ]; then
			old=("$name" "${old[@]}")
		elif [ "$list" = t ]; then
			old+=("$name")
		fi
	done <<<"$list"
	[ ${#old[@]} -gt 0 ] || return 1

	# A refusal must come before the first change.
	for name in "${old[@]:1}"; do
		convert_database "$name" BEGIN 'CALL pg_temp.convert(false)' ROLLBACK || die "cannot convert database $name; nothing was changed"
	done
	for name in "${old[@]}"; do
		say "converting database $name in $directory"
		convert_database "$name" "CALL pg_temp.upgrade($with_files)" ||
			die "could not convert database $name; run pg_quorum upgrade again when the cause is removed"
		with_files=false
	done
}

# Stops the server that psql reaches, converts it, and starts it again.
convert_running_server()
{
	local log

	directory=$(ask 'SHOW data_directory')
	config_file=$(ask 'SHOW config_file')
	require_local_server
	find_configuration
	log=$(readlink "/proc/$(head -n 1 "$directory/postmaster.pid")/fd/2") && [ -f "$log" ] || log=/dev/null
	say "pg_ctl -D $directory -m fast stop"
	as_owner pg_ctl -D "$directory" -w -m fast stop >/dev/null
	convert_server || true
	if [ -n "$restart" ]; then
		run sh -c "$restart"
	elif [[ $config_file =~ ^/etc/postgresql/([0-9]+)/([^/]+)/ ]]; then
		run pg_ctlcluster "${BASH_REMATCH[@]:1}" start
	else
		say "pg_ctl -D $directory restart"
		as_owner pg_ctl -D "$directory" -w -l "$log" restart >/dev/null 2>&1
	fi || die 'the server is converted, but could not be started'
	echo 'This server is converted. The cluster runs when a majority of its members are.'
}

# Returns if the server runs and is not the first release's; otherwise does all that is to be done.
upgrade_first_release()
{
	local config_file='' configuration=()

	[ -n "$directory" ] || find_directory
	if [ -n "$directory" ]; then
		find_configuration
		if ! is_running; then
			if convert_server; then
				echo 'This server is converted. Convert the other members too, then start them all.'
			else
				echo 'There is nothing to convert. Start the server; pg_quorum upgrade then updates the extension.'
			fi
			exit 0
		elif [ -z "$host$port" ]; then
			choose_by_directory "$directory"
		fi
	elif ! answers; then
		die 'the server does not answer; if it is stopped, name its data directory with -D'
	fi

	choose_database
	if [ "$(ask "SELECT $is_first_release")" = t ] || [ "$(ask "SELECT $is_first_release" -d "$(in_database "$(ask 'SHOW quorum.database')")")" = t ]; then
		convert_running_server
		exit 0
	fi
}
