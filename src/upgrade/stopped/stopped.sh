# shellcheck shell=bash disable=SC2154 # the options and helpers are those of pg_quorum.sh
#
# The part of "pg_quorum upgrade" that works on a stopped server (README.md). The Makefile inserts
# it into the shell command.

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
	if answers && [[ -n $host$port || -z ${PGDATA:-} || -e ${PGDATA:-}/postmaster.pid ]]; then
		return 0
	fi
	directory=${PGDATA:-}
	if [ -z "$directory" ] && command -v pg_lsclusters >/dev/null; then
		directory=$(pg_lsclusters -h |
			awk -v name="${PGCLUSTER:-}" -v port="${port:-5432}" -v given="$host$port" '
			{ only = $6 } (name ? $1 "/" $2 == name : $3 == port) { found = $6 }
			END { print found ? found : NR == 1 && given name == "" ? only : "" }')
	fi
}

# Prints the settings that the server last got as arguments, as containers give them.
last_arguments()
{
	[ ! -f "$directory/postmaster.opts" ] ||
		sed 's/" "/\n/g; s/"$//' "$directory/postmaster.opts" |
		sed -En '/^-c$/{n;p;d}; s/^(--|-c)(.*=)/\2/p'
}

# Sets the arguments by which postgres finds the configuration, and directory to where the data are.
find_configuration()
{
	local setting file

	[ -d "$directory" ] || die "there is no directory $directory"
	directory=$(readlink -f "$directory")
	use_programs_of_directory "$directory"
	configuration=(-D "$directory")
	while IFS= read -r setting; do
		[[ ! $setting =~ ^config[-_]file= ]] || file=${setting#*=}
		configuration+=(-c "$setting")
	done < <(last_arguments)
	file=${config_file:-${file:-$directory/postgresql.conf}}
	[ -f "$file" ] ||
		die "$directory is not a data directory, or its postgresql.conf lies elsewhere:" \
			'give that folder to -D'
	configuration+=(-c "config_file=$file")

	# The configuration of a copy may still name the original.
	[ ! -f "$directory/PG_VERSION" ] || configuration+=(-c "data_directory=$directory")
	directory=$(stopped_setting data_directory) || die "could not read $file"
	use_programs_of_directory "$directory"
}

stopped_setting()
{
	as_owner postgres -C "$1" "${configuration[@]}"
}

is_running()
{
	as_owner pg_ctl -D "$directory" status >/dev/null
}

# messages PATTERN: a filter for the server's messages of these levels, with their details and hints
messages()
{
	LC_ALL=C awk -v level="^($1):" '/^[A-Z]+:  / {
		if (!/^(DETAIL|HINT):/) shown = $0 ~ level }
		shown && /^([A-Z]+:  |\t)/ && !/^\t *[0-9]+: |^\t----/'
}

# backend DATABASE [ARGUMENT...]: runs its input in single-user mode, and prints the values of
# column "answer". No other process can connect, and none is left behind if this one is killed.
backend()
{
	local output status=0

	# In a container, postmaster.pid may have the number that this shell has now.
	output=$(PG_GRANDPARENT_PID=$$ as_owner postgres --single -j "${configuration[@]}" "${@:2}" \
		-c session_preload_libraries= -c exit_on_error=off -c log_destination=stderr \
		-c log_line_prefix= -c log_min_messages=warning -c log_min_error_statement=panic \
		-c log_error_verbosity=default -c log_statement=none -c log_min_duration_statement=-1 \
		-c lc_messages=C -c search_path=pg_catalog,pg_temp -c synchronous_commit=local \
		-c default_transaction_read_only=off -c statement_timeout=0 -c lock_timeout=1s \
		-c check_function_bodies=off -c jit=off -c default_tablespace= -c temp_tablespaces= \
		-c bytea_output=hex -c application_name='pg_quorum conversion' "$1" 2>&1) || status=$?
	output=${output//backend> /}
	if [ "$status" != 0 ] || grep -q '^ERROR:' <<<"$output"; then
		messages 'ERROR|FATAL|PANIC' <<<"$output" >&2
		return 1
	fi
	sed -n 's/.* answer = "\(.*\)"\t(typeid.*/\1/p' <<<"$output"
	[ -n "${is_trial:-}" ] || messages WARNING <<<"$output" >&2
}

# single_user DATABASE STATEMENT...: each is a transaction. Our library is not preloaded, since
# its hooks would refuse the old catalog.
single_user()
{
	printf '%s;\n\n' "${@:2}" | backend "$1" -c shared_preload_libraries="$other_libraries"
}

# The session's own objects. prepared_locks.c says why the locks can be passed. The first
# loads our library, and PostgreSQL would warn that it removes the settings which have old names.
update_steps="SET log_min_messages = error;
CREATE FUNCTION pg_temp.pass_prepared_locks() RETURNS oid[]
AS '\$libdir/pg_quorum', 'stopped_pass_prepared_locks' LANGUAGE C;
RESET log_min_messages;
CREATE TEMPORARY TABLE written AS SELECT oid, relfilenode FROM pg_class
WHERE relkind = 'r' AND oid IN (SELECT unnest(pg_temp.pass_prepared_locks()));
CREATE PROCEDURE pg_temp.update_extension() LANGUAGE plpgsql AS \$\$
BEGIN
	PERFORM set_config('role', rolname, true) FROM pg_extension JOIN pg_roles r ON r.oid = extowner
	WHERE extname = 'pg_quorum' AND rolsuper;
	ALTER EXTENSION pg_quorum UPDATE;
	IF EXISTS (TABLE written EXCEPT SELECT oid, relfilenode FROM pg_class) THEN
		RAISE lock_not_available;
	END IF;
EXCEPTION WHEN lock_not_available THEN
	RAISE object_in_use USING
		MESSAGE = 'a prepared transaction has changed an object that the update changes too',
		DETAIL = (SELECT format('The database has these: %s.', string_agg(quote_literal(gid), ', '))
			FROM pg_prepared_xacts WHERE database = current_database()),
		HINT = 'Finish the transaction with the former version, or replace this member.';
END
\$\$"

# change_databases VERB FUNCTION DATABASE...: calls FUNCTION DATABASE for each. A refusal must
# come before the first change, so all but the first are tried beforehand, with is_trial set.
change_databases()
{
	local name

	for name in "${@:4}"; do
		is_trial=1 "$2" "$name" || die "cannot $1 database $name, and so has left all as they were"
	done
	for name in "${@:3}"; do
		say "$1 database $name in $directory"
		"$2" "$name" ||
			die "could not $1 database $name; run pg_quorum upgrade again when the cause is removed"
	done
}

update_database()
{
	local end=COMMIT

	[ -z "${is_trial:-}" ] || end=ROLLBACK
	single_user "$1" "$update_steps" BEGIN 'CALL pg_temp.update_extension()' "$end"
}

# Recovery removes the files that show a backup. Our library must see them first, or the copy
# would vote in the place of its original.
recover_backup()
{
	[ -e "$directory/backup_label" ] || [ -e "$directory/recovery.signal" ] || return 0
	say "recover the backup in $directory"
	backend "$home" -c hot_standby=off -c recovery_target_action=promote </dev/null 2>&1 |
		without_old_settings >&2 || die 'could not recover the backup'
}

# Sets first to the databases of the first release, and old to all whose extension needs an update.
find_old_databases()
{
	local list name kind

	list="SELECT datname AS answer FROM pg_database
		WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY 1"
	list=$(single_user template1 "$list" 2>/dev/null || single_user "$home" "$list") ||
		die "could not open $directory"
	while IFS= read -r name; do
		kind=$(single_user "$name" "SELECT CASE WHEN $is_first_release THEN 'first' ELSE 'old' END
			AS answer FROM pg_extension
			WHERE extname = 'pg_quorum' AND extversion <> '@VERSION@'") ||
			die "could not open database $name"
		[ "$kind" != first ] || first+=("$name")
		[ -z "$kind" ] || old+=("$name")
	done <<<"$list"
}

# Brings every database of the stopped server to this version.
upgrade_stopped_server()
{
	local home other_libraries name first=() old=() ordered=() last=()

	[ ! -e "$directory/standby.signal" ] ||
		die "$directory is a standby, which gets the update from its primary: start it with the" \
			'new files. To use it by itself, rename standby.signal to recovery.signal first'
	home=$(stopped_setting quorum.database 2>/dev/null) || home=postgres
	other_libraries=$(stopped_setting shared_preload_libraries | tr , '\n' |
		sed '/pg_quorum\b/d' | paste -sd,)
	recover_backup
	find_old_databases
	if [ ${#old[@]} = 0 ]; then
		echo 'There is nothing to upgrade: no database has an earlier version of the extension.'
		return
	fi
	convert_first_release "${first[@]}"

	# The home database comes last, because its version lets the workers start.
	for name in "${old[@]}"; do
		if [ "$name" = "$home" ]; then last=("$name"); else ordered+=("$name"); fi
	done
	change_databases update update_database "${ordered[@]}" "${last[@]}"
	single_user "${old[0]}" "$files_with_old_settings" | rename_settings
	echo 'This server is upgraded to @VERSION@. If its cluster was older than @LAST_RELEASE@,' \
		'it takes writes when a majority of the members are upgraded and run.'
}

# Stops the server that psql reaches, upgrades it, and starts it again.
upgrade_with_a_stop()
{
	local log

	directory=$(ask 'SHOW data_directory')
	config_file=$(ask 'SHOW config_file')
	require_local_server
	find_configuration
	log=$(readlink "/proc/$(head -n 1 "$directory/postmaster.pid")/fd/2") && [ -f "$log" ] ||
		log=/dev/null
	say "pg_ctl -D $directory -m fast stop"
	as_owner pg_ctl -D "$directory" -w -m fast stop >/dev/null
	upgrade_stopped_server
	if [ -n "$restart" ]; then
		run sh -c "$restart"
	elif [[ $config_file =~ ^/etc/postgresql/([0-9]+)/([^/]+)/ ]]; then
		run pg_ctlcluster "${BASH_REMATCH[@]:1}" start
	else
		say "pg_ctl -D $directory restart"
		as_owner pg_ctl -D "$directory" -w -l "$log" restart >/dev/null 2>&1
	fi || die 'the server is upgraded, but could not be started'
}

# is_too_old VERSION: for an upgrade while the cluster runs. An empty one is not.
is_too_old()
{
	[ -n "$1" ] && ! printf '%s\n' @LAST_RELEASE@ "$1" | sort -CV
}

# Returns if the server that runs can be upgraded while its cluster takes writes.
require_last_release()
{
	local home library catalog
	local query="SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum'"
	local advice='stop all members, run pg_quorum upgrade -D DIRECTORY on each, and start them'

	library=$(ask "SELECT current_setting('quorum.version', true)")
	home=$(ask "SELECT coalesce(current_setting('quorum.database', true), current_database())")
	home=(-d "$(in_database "$home")")
	catalog=$(ask "$query" "${home[@]}")
	if [ "$library" != @VERSION@ ]; then
		! is_too_old "$catalog" || die "this server runs with version $catalog: $advice"
		[ -z "$catalog" ] || [ -z "$library" ] ||
			! is_too_old "$(ask 'SELECT quorum.cluster_version()' "${home[@]}")" ||
			die "the version of this server's cluster is below @LAST_RELEASE@: $advice"
	elif is_too_old "$catalog"; then
		# It was started too early, and takes no part in its cluster.
		[ "$(ask 'SELECT pg_is_in_recovery()')" = f ] ||
			die 'this server is in recovery: upgrade its primary, or wait until recovery has ended'
		upgrade_with_a_stop
		exit 0
	fi
}

# Returns if the server runs and can be upgraded so; otherwise does all that is to be done.
upgrade_unless_rolling()
{
	local config_file='' configuration=()

	[ -n "$directory" ] || find_directory
	if [ -n "$directory" ]; then
		find_configuration
		if ! is_running; then
			upgrade_stopped_server
			exit 0
		elif [ -z "$host$port" ]; then
			choose_by_directory "$directory"
		fi
	elif ! answers; then
		die 'the server does not answer; if it is stopped, name its data directory with -D'
	fi
	choose_database
	require_last_release
}
