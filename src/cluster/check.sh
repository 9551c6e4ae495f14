# shellcheck shell=bash disable=SC2154,SC2034,SC2030,SC2031 # the variables are pg_quorum.sh's
#
# "pg_quorum check" on a server that is no member yet: can it move in? The Makefile inserts this
# file into the shell command.
#
# The server need not have loaded the library, and is not changed. Each database gets the extension
# in a transaction that is rolled back, and answers quorum.check_database(). What needs the library
# runs on a scratch server: the copy of each schema, and then the checks of the founding.

is_preloaded="SELECT count(*) > 0 FROM pg_settings
	WHERE name = 'quorum.database' AND context = 'postmaster'"

# What the other servers need before they join, and what cannot be examined.
server_findings="
	SELECT 'warning', NULL::name, 'tablespace ' || quote_ident(spcname),
		'is not replicated: create it on each of the other servers, which cannot join without it',
		format('CREATE TABLESPACE %I LOCATION %L', spcname, pg_tablespace_location(oid)) ||
			coalesce(' WITH (' || array_to_string(spcoptions, ', ') || ')', '')
	FROM pg_tablespace WHERE oid >= 16384
	UNION ALL
	SELECT 'warning', NULL, 'transaction ids',
		'are so high that the other servers would need up to hours before they can take over',
		'-- on each of them, while it is stopped and before it joins: ' ||
			format('pg_resetwal -e %s DIR', epoch)
	FROM pg_snapshot_xmax(pg_current_snapshot()) next,
		LATERAL (SELECT greatest(next::text::bigint - 1000000, 0) >> 32) e(epoch)
	WHERE epoch > 0
	UNION ALL
	SELECT 'warning', database, 'replication slot ' || slot_name, 'will not fail over',
		'-- in the cluster: pause writes until its consumer has caught up, ' ||
			'then drop it and create it again'
	FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary
	UNION ALL
	SELECT DISTINCT 'warning', NULL::name, 'database ' || quote_ident(database),
		'has prepared transactions, and no cluster forms until they are finished',
		'-- COMMIT PREPARED or ROLLBACK PREPARED, unless their transaction manager does that'
	FROM pg_prepared_xacts
	UNION ALL
	SELECT 'warning', NULL, 'database ' || quote_ident(datname),
		'allows no connections, and was not examined',
		format('ALTER DATABASE %I ALLOW_CONNECTIONS true -- and check again', datname)
	FROM pg_database WHERE NOT datallowconn AND datname <> 'template0' AND datconnlimit <> -2"

# as_findings QUERY: a query that prints the rows (severity, database, object, problem, fix) of that
# one. Each record begins with its severity and a colon.
as_findings()
{
	local form="concat(' ', 'database ' || quote_ident(database) || ': ', object || ' ', problem,
		E'\n    ' || fix)"

	[ "$output" != json ] || form='to_json(f)'
	echo "SELECT severity || ':' || $form FROM ($1) f(severity, database, object, problem, fix)"
}

# findings_of DATABASE SCRIPT [psql's options]: appends the script's output to the findings
findings_of()
{
	local encoding=

	[[ $output != json && $(locale charmap 2>/dev/null) != UTF-8 ]] ||
		[ "$(ask 'SHOW server_encoding' -d "$(in_database "$1")")" = SQL_ASCII ] || encoding=UTF8
	ask "$2" -d "$(in_database "$1")" -0 "${@:3}" >>"$scratch/findings"
}

# note_failure SEVERITY DATABASE PROBLEM FIX: a finding whose cause is in the file "complaint"
note_failure()
{
	local cause query="SELECT '$1', nullif(:'name', ''), NULL, :'problem', :'fix'"

	cause=$(LC_ALL=C sed -En '/(pg_dump: error|ERROR|FATAL): /{s/^.*(error|ERROR|FATAL): +//p;q}' \
		"$scratch/complaint")
	findings_of "$first" "$(as_findings "$query")" \
		-v name="$2" -v problem="$3: ${cause:-$(head -n 1 "$scratch/complaint")}" -v fix="$4"
}

# examine DATABASE. Rows about the whole server count in the first database only. Those about the
# settings that the installation will make wait until the library is loaded.
examine()
{
	local is_first=true is_empty='SELECT NOT EXISTS (SELECT FROM pg_depend WHERE objid >= 16384
		UNION ALL SELECT FROM pg_namespace WHERE oid >= 16384)'

	echo '{}' >"$scratch/stubs"
	[ "$1" = "$first" ] || is_first=false
	$is_first || [ "$(ask "$is_empty" -d "$(in_database "$1")")" != t ] || return 0
	findings_of "$1" "BEGIN READ WRITE; SET LOCAL client_min_messages = error;
		SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = '10s';
		SET LOCAL quorum.replicate_ddl = off;
		CREATE EXTENSION IF NOT EXISTS pg_quorum SCHEMA pg_catalog;
		ALTER EXTENSION pg_quorum UPDATE;
		SELECT json_build_object('stubs', quorum._stubs()) \\pset recordsep '' \\g :stubs
		\\pset recordsep_zero
		$(as_findings "SELECT severity, CASE WHEN NOT is_general THEN current_database() END,
				object, problem, fix
			FROM quorum.check_database(), LATERAL (SELECT object ~ '^(role |[^ ]*$)') g(is_general)
			WHERE severity <> 'info' AND object <> 'quorum.database'
				AND (NOT is_general OR $is_first)
				AND ('$is_loaded' OR object ~ ' ' OR object IN (SELECT name FROM pg_settings
					WHERE source <> 'default' AND name !~ '^(shared_preload|quorum[.])'))");
		ROLLBACK" -v stubs="$scratch/stubs"
}

# on_scratch COMMAND...: runs that function against the scratch server. No variable of libpq is left
# that could lead to the other one.
on_scratch()
(
	unset "${!PG@}"
	server=(-h "$directory" -p 5432 -U quorum_check) database=(-d quorum_check)
	"$@"
)

stop_scratch()
{
	[ ! -e "$directory/data/postmaster.pid" ] ||
		as_owner pg_ctl -D "$directory/data" -m immediate stop >/dev/null || true
	rm -rf "$scratch"
}

# It has this server's libraries with their settings, and takes no connection by TCP.
scratch_configuration()
{
	ask "SELECT format('%s = ''%s''', name, regexp_replace(setting, '[''\\\\]', '\\&\\&', 'g'))
		FROM (SELECT name, setting FROM pg_settings WHERE name ~ '[.]' AND NOT name ^@ 'quorum.'
				AND source IN ('configuration file', 'command line')
			UNION ALL SELECT 'shared_preload_libraries', :'libraries') s" -v libraries="$libraries"
	printf '%s\n' "listen_addresses = ''" "unix_socket_directories = '$directory'" 'port = 5432' \
		'quorum.database = quorum_check' 'fsync = off' 'autovacuum = off' 'shared_buffers = 32MB' \
		'max_connections = 10' 'max_worker_processes = 32' 'max_locks_per_transaction = 4096'
}

start_scratch()
{
	local roles data=$directory/data

	[ "$(id -u)" != 0 ] || chown "$(id -u postgres 2>/dev/null || id -u nobody)" "$directory"
	on_scratch as_owner initdb -D "$data" -U quorum_check -A trust -E UTF8 --locale=C -N \
		>/dev/null || return
	scratch_configuration | as_owner tee -a "$data/postgresql.conf" >/dev/null || return
	on_scratch as_owner pg_ctl -D "$data" -l "$directory/log" -w start >/dev/null 2>&1 </dev/null ||
		{ cat "$directory/log" >&2; return 1; }
	roles=$(ask "SELECT format('CREATE ROLE %I %s;', rolname,
			CASE WHEN rolsuper THEN 'SUPERUSER' END)
		FROM pg_roles WHERE rolname !~ '^(pg_|quorum_check$)'") &&
		on_scratch ask "$roles CREATE DATABASE quorum_check TEMPLATE template0;
			ALTER DATABASE template1 IS_TEMPLATE false" -d postgres &&
		on_scratch ask 'CREATE EXTENSION pg_quorum SCHEMA pg_catalog'
}

# rehearse DATABASE: copies its schema to the scratch server, as a join would
rehearse()
{
	local creation

	filtering_errors pg_dump "${server[@]}" -d "$(in_database "$1")" --schema-only \
		--no-subscriptions --no-tablespaces --exclude-schema=quorum --quote-all-identifiers \
		--lock-wait-timeout=60000 -f "$scratch/schema" &&
		creation=$(ask "$database_creation" -d "$(in_database "$1")") &&
		on_scratch ask "SET client_min_messages = error;
			DROP DATABASE IF EXISTS :\"name\" WITH (FORCE); $creation" -v name="$1" || return
	LC_ALL=C grep -aq '^CREATE ' "$scratch/schema" || return 0

	# A join does without an object that has no rows and no constraint.
	on_scratch findings_of "$1" "SET client_min_messages = error;
		CREATE EXTENSION pg_quorum SCHEMA pg_catalog; SET check_function_bodies = off;
		\\set saved_encoding :ENCODING \\encoding SQL_ASCII
		\\set script \`cat :'scratch'/schema\`
		\\set stubs \`cat :'scratch'/stubs\`
		SELECT FROM quorum._begin_schema(:'stubs') \\gset
		SELECT FROM quorum._rehearse_schema(:'script') \\gset
		\\encoding :saved_encoding
		$(as_findings "SELECT DISTINCT ON (object)
				CASE WHEN object ~ '^(table|an index of|type|domain) ' THEN 'error'
					ELSE 'warning' END,
				current_database(), object, 'cannot be copied to another server: ' ||
				concat(nullif(cause_object, object) || ' fails with: ', cause_message),
				format('-- correct or drop %s', cause_object)
			FROM quorum._skipped_statement ORDER BY object, number")" -v scratch="$scratch"
}

# The founding names only the first obstacle of each database, so it comes when no other is known.
rehearse_founding()
{
	! grep -aqz '^error:' "$scratch/findings" || return 0
	on_scratch findings_of quorum_check "
		CREATE FUNCTION pg_temp.obstacles() RETURNS text LANGUAGE plpgsql AS \$\$
		DECLARE detail text;
		BEGIN
			PERFORM quorum._rehearse_founding();
			RETURN NULL;
		EXCEPTION WHEN feature_not_supported THEN
			GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
			RETURN detail;
		END\$\$;
		$(as_findings "SELECT 'error', NULL, NULL, line,
				'-- change that, or move the database to another server'
			FROM string_to_table(pg_temp.obstacles(), E'\n') line")"
}

# Prints the findings, the errors first, and returns the exit code.
print_findings()
{
	local all severity finding worst=0 objects=()

	mapfile -d '' -t all <"$scratch/findings"
	for severity in error warning; do
		for finding in "${all[@]}"; do
			[[ $finding == "$severity":* ]] || continue
			[ "$worst" != 0 ] || worst=$([ $severity = error ] && echo 2 || echo 1)
			objects+=("${finding#*:}")
			[ "$output" = json ] || printf '%s\n' "$finding"
		done
	done
	[ "$output" != json ] || (IFS=,; printf '[%s]\n' "${objects[*]}")
	return "$worst"
}

# Has this server never been a member, and does it wait for no cluster? Only a superuser can tell.
may_move_in()
{
	local database=("${database[@]}")
	local is_plain="SELECT to_regclass('quorum.status') IS NULL OR NOT ($is_preloaded)"

	[ "$(ask "$is_plain" 2>/dev/null)" != f ] || ask 'SELECT FROM quorum.tables' &>/dev/null ||
		return
	ask SELECT &>/dev/null || database=(-d "$(in_database postgres)")
	[ "$(ask "SELECT current_setting('is_superuser')::boolean
		AND pg_stat_file('pg_quorum/member', true) IS NULL
		AND NOT (($is_preloaded) AND current_setting('quorum.peers', true) <> '')" \
		2>/dev/null)" = t ]
}

# check_move [QUERY]: ends the command. The query has further findings.
check_move()
{
	local names first name is_loaded libraries can_rehearse=1 worst=0

	ask SELECT &>/dev/null || database=(-d "$(in_database postgres)")
	scratch=$(mktemp -d) directory=$scratch/server
	trap stop_scratch EXIT
	umask 077
	chmod 711 "$scratch"
	mkdir "$directory"
	ask "SELECT datname FROM pg_database WHERE datname = current_database()
		OR datallowconn AND datconnlimit <> -2 AND datname <> 'template0'
			AND current_setting('quorum.databases', true) IS DISTINCT FROM 'home'
		ORDER BY datname <> current_database(), datname" -0 >"$scratch/names"
	mapfile -d '' -t names <"$scratch/names"
	first=${names[0]} is_loaded=$(ask "$is_preloaded")
	libraries=$(ask 'SHOW shared_preload_libraries')
	[ "$is_loaded" = t ] || libraries+=${libraries:+, }pg_quorum
	findings_of "$first" "SET quorum.allow_stale_state = on;
		$(as_findings "$server_findings${1:+ UNION ALL $1}")"

	say "initdb and pg_ctl start, for a scratch server in $directory"
	use_programs_of_server
	if ! start_scratch 2>"$scratch/complaint"; then
		can_rehearse=
		note_failure warning '' 'no scratch server starts here, so the copy was not rehearsed' \
			"-- run this command on the server's machine"
	fi
	for name in "${names[@]}"; do
		say "in database $name: SELECT * FROM quorum.check_database(), and pg_dump --schema-only"
		if ! examine "$name" 2>"$scratch/complaint"; then
			note_failure error "$name" 'the extension cannot be created' '-- remove that cause'
		elif [ -n "$can_rehearse" ] && ! rehearse "$name" 2>"$scratch/complaint"; then
			note_failure error "$name" 'the schema cannot be copied' '-- remove that cause'
		fi
	done
	[ -z "$can_rehearse" ] || rehearse_founding
	print_findings || worst=$?
	if [ "$worst" != 2 ] && [ "$output" != json ]; then
		echo 'This server can move in.'
		[ "$is_loaded" = t ] ||
			echo "Configure it and the others with: shared_preload_libraries = '$libraries'"
	fi
	exit "$worst"
}
