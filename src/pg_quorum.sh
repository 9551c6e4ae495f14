#!/bin/bash
# pg_quorum - the administrator's shell command for clusters of pg_quorum.
#
# Everything it does is SQL or a program of PostgreSQL, and it prints what it runs.
set -euo pipefail

usage()
{
	cat <<-'TEXT'
	pg_quorum COMMAND [OPTION...] shows and manages a cluster of PostgreSQL servers.

	  status                    the members as a table; with -w again every second
	  check                     quorum.health, or without a cluster quorum.check_database();
	                            exit code 0 ok, 1 warning, 2 critical
	  join MEMBER               makes this server a member of MEMBER's cluster; creates the
	                            database and the extension if they are missing
	                            (--replace: in place of a lost member of its name)
	  clone MEMBER DIR          copies MEMBER's data directory into DIR, for a new member
	                            (--name and --address: its own)
	  switchover [NAME]         another member, or that one, leads
	  backup DIR                a base backup of this server, checked
	  restore DUMP              restores an archive of pg_dump. On a member, with the sagas, registers,
	                            fences and kinds of tables in it; in a database without the
	                            extension, as ordinary tables and in one transaction
	  upgrade                   after a new version was installed: restarts this server without
	                            a leader being missed, and updates the extension
	                            (--restart COMMAND: instead of pg_ctlcluster or pg_ctl).
	                            Converts a stopped server of the first release (-D DIR: its
	                            data directory, by default $PGDATA or Debian's cluster)

	MEMBER is a connection string: 'host=10.0.0.1 user=postgres dbname=shop'.

	  -h HOST, -p PORT, -U USER, -d DATABASE    this server, as for psql; PGHOST ... count as well.
	                                            Also --host, --port, --username, --dbname, -W and
	                                            --no-password. The default database is quorum.database
	  --cluster VERSION/NAME                    that cluster of Debian's; by default PGCLUSTER or the only one
	  -o json                                   members and checks as JSON
	  -q                                        does not print what it runs
	  -V, --version                             the version of this command
	TEXT
}

# In connection strings and URIs.
hide_passwords()
{
	sed -E "s/(password *= *)('([^'\\]|\\\\.)*'|([^ \\]|\\\\.)*)/\\1.../g; s|(://[^:/@ ]*):[^/ ]*@|\\1:...@|g" <<<"$*"
}

die()
{
	hide_passwords "pg_quorum: $*" >&2
	exit 64
}

output=table quiet='' watch='' name='' address='' restart='' directory='' replace=false cluster=${PGCLUSTER:-}
server=() database=() words=()
while [ $# -gt 0 ]; do
	case $1 in
		--*=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
		-[hpUdoD]?*) set -- "${1:0:2}" "${1:2}" "${@:2}" ;;
	esac
	case $1 in
		-h | --host) server+=(-h "${2:?needs a value}"); shift ;;
		-p | --port) server+=(-p "${2:?needs a value}"); shift ;;
		-U | --username) server+=(-U "${2:?needs a value}"); shift ;;
		-W | --password) read -rsp 'Password: ' PGPASSWORD; echo >&2; export PGPASSWORD ;;
		--no-password) server+=(--no-password) ;;
		--cluster) cluster=${2:?needs a value}; shift ;;
		--replace) replace=true ;;
		-V | --version) echo 'pg_quorum @VERSION@'; exit 0 ;;
		-d | --dbname) database=(-d "${2:?needs a value}"); shift ;;
		-o) [ "${2:-}" = json ] || [ "${2:-}" = table ] || die "-o json or -o table"; output=$2; shift ;;
		-D) directory=${2:?needs a value}; shift ;;
		--name) name=${2:?}; shift ;;
		--address) address=${2:?}; shift ;;
		--restart) restart=${2:?}; shift ;;
		-q) quiet=1 ;;
		-w) watch=1 ;;
		--help | -\?) usage; exit 0 ;;
		-*) die "unknown option $1; see pg_quorum --help" ;;
		*) words+=("$1") ;;
	esac
	shift
done

is_connection_string()
{
	[[ ${database[1]:-} == *=* || ${database[1]:-} =~ ^postgres(ql)?:// ]]
}

# As Debian's wrapper does for psql, which is not used here.
choose_debian_cluster()
{
	local port=''

	if [ -z "$cluster" ]; then
		[[ " ${server[*]}" != *' -'[hp]' '* && -z ${PGHOST:-}${PGPORT:-}${PGSERVICE:-}${PGDATA:-}$directory ]] || return 0
		! is_connection_string || return 0
	fi
	if command -v pg_lsclusters >/dev/null; then
		port=$(pg_lsclusters -h | awk -v name="$cluster" '{ only = $3 } $1 "/" $2 == name { found = $3 }
			END { print name ? found : NR == 1 ? only : "" }')
	fi
	[ -n "$port" ] || [ -z "$cluster" ] || die "there is no cluster $cluster; see pg_lsclusters"
	[ -z "$port" ] || server=(-p "$port" "${server[@]}")
}

# in_database NAME: the value for -d that leads to this database of the same server
in_database()
{
	if ! is_connection_string; then
		echo "$1"
	elif [[ ${database[1]} =~ ^postgres(ql)?:// ]]; then
		[[ ${database[1]} == *\?* ]] && echo "${database[1]}&dbname=$1" || echo "${database[1]}?dbname=$1"
	else
		echo "${database[1]} dbname='$1'"
	fi
}

# The programs of the installation that this file belongs to go before others.
PATH=$(dirname "$(readlink -f "$0")"):$PATH
# The owner of a database can set "role" there. The caller's own choice comes later, and wins.
export PGAPPNAME=pg_quorum PGOPTIONS="-c role=none ${PGOPTIONS:-} -c quorum.read_consistency=eventual"

say()
{
	[ -n "$quiet" ] || hide_passwords "+ $*" >&2
}

run()
{
	local word shown=''

	for word; do
		shown+=$(printf '%q ' "$(hide_passwords "$word")")
	done
	[ -n "$quiet" ] || echo "+ $shown" >&2
	"$@"
}

# run_psql STATEMENT [psql's options]. With an empty search_path no name finds another role's
# object. It is set by a statement because a connection string or service can replace PGOPTIONS.
run_psql()
{
	psql -X -q -v ON_ERROR_STOP=1 "${@:2}" <<<"SET search_path = ''; $1;"
}

# sql FORMAT STATEMENT [psql's options]: FORMAT is table or plain
sql()
{
	local format=$1 statement=$2

	shift 2
	say "${statement}"
	[ "$format" = table ] || set -- -A -t "$@"
	run_psql "$statement" -P footer=off "${server[@]}" "${database[@]}" "$@"
}

# quietly, for what decides how to go on
ask()
{
	quiet=1 sql plain "$@"
}

# ask_member MEMBER QUERY
ask_member()
{
	run_psql "$2" -A -t -d "$1"
}

choose_database()
{
	local name

	[ -z "${PGDATABASE:-}" ] || return 0
	if [ ${#database[@]} != 0 ]; then
		is_connection_string && ! [[ ${database[1]} =~ (dbname|service)\ *=|://[^/]*/[^?] ]] || return 0
	fi
	# if this fails, the command that follows reports why
	if name=$(ask 'SHOW quorum.database' -d "$(in_database postgres)" 2>/dev/null); then
		database=(-d "$(in_database "$name")")
	fi
}

status()
{
	if [ "$output" = json ]; then
		sql plain 'SELECT jsonb_pretty(quorum._cluster())'
		return
	fi
	sql table "SELECT node_name AS member, CASE WHEN reachable THEN role ELSE 'not reached' END AS role, address,
  applied_index AS applied, round(lag_seconds::numeric, 1) || ' s' AS lag, coalesce(stopped_reason, '') AS trouble
FROM quorum.members ORDER BY 1"
	ask "SELECT 'This server: ' || concat_ws(': ', role, detail) FROM quorum.status WHERE NOT has_quorum"
}

check()
{
	local worst missing view=quorum.health

	missing=$(ask "SELECT current_database() WHERE to_regclass('quorum.status') IS NULL")
	[ -z "$missing" ] || die "run CREATE EXTENSION pg_quorum in database $missing first"
	[ "$(ask 'SELECT cluster_id IS NULL FROM quorum.status')" = f ] || view='quorum.check_database()'
	if [ "$output" = json ]; then
		sql plain "SELECT coalesce(jsonb_pretty(jsonb_agg(h)), '[]') FROM $view h"
	else
		sql table "SELECT * FROM $view"
	fi
	worst=$(ask "SELECT coalesce(max(CASE coalesce(to_jsonb(h)->>'state', to_jsonb(h)->>'severity')
		WHEN 'warning' THEN 1 WHEN 'critical' THEN 2 WHEN 'error' THEN 2 ELSE 0 END), 0) FROM $view h")
	return "$worst"
}

# Creates MEMBER's database here with the same encoding and locale, unless it exists.
create_database()
{
	local statement

	! ask 'SELECT' >/dev/null 2>&1 || return 0
	statement=$(ask_member "$1" "
		SELECT format('CREATE DATABASE %I TEMPLATE template0 ENCODING %L LC_COLLATE %L LC_CTYPE %L LOCALE_PROVIDER ',
				datname, pg_encoding_to_char(encoding), datcollate, datctype)
			|| format(CASE datlocprovider WHEN 'i' THEN 'icu ICU_LOCALE %L' WHEN 'b' THEN 'builtin BUILTIN_LOCALE %L' ELSE 'libc' END,
				coalesce(j->>'datlocale', j->>'daticulocale'))
			|| coalesce(' ICU_RULES ' || quote_literal(j->>'daticurules'), '')
		FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()")
	sql plain "$statement" -d "$(in_database postgres)"
}

join()
{
	local member=${1:?usage: pg_quorum join MEMBER} token there

	there=$(ask_member "$member" "SELECT address FROM quorum.members WHERE node_name = current_setting('quorum.node_name')")
	token=$(ask_member "$member" 'SELECT quorum.join_token()')
	[ -n "$there" ] || die "there is no member at $member"
	create_database "$member"
	# A copy has the extension, and refuses schema statements until it has joined.
	[ "$(ask "SELECT to_regclass('quorum.status') IS NULL")" = f ] || sql plain 'CREATE EXTENSION IF NOT EXISTS pg_quorum'
	say "SELECT quorum.join_cluster('$there', quorum.join_token() of that member, $replace)"
	# on standard input: the token is a secret
	ask "SELECT quorum.join_cluster('$there', '$token', $replace)" >/dev/null
	status
}

clone()
{
	local member=${1:?usage: pg_quorum clone MEMBER DIR --name NAME --address HOST:PORT} dir=${2:?no directory}

	[ -n "$name" ] && [ -n "$address" ] || die 'clone needs --name and --address of the new member'
	case $name$address in *"'"*) die 'no quotes in names' ;; esac
	run pg_basebackup -d "$member" -D "$dir" -X stream -c fast
	say "quorum.node_name = '$name', quorum.address = '$address' in $dir/postgresql.auto.conf"
	printf "quorum.node_name = '%s'\nquorum.address = '%s'\n" "$name" "$address" >>"$dir/postgresql.auto.conf"
	hide_passwords "Check port and addresses in its configuration, start it, and: pg_quorum join '$member'"
}

switchover()
{
	if [ -n "${1:-}" ]; then
		sql plain "SELECT quorum.transfer_leadership(:'name')" -v name="$1" >/dev/null
	else
		sql plain 'SELECT quorum.transfer_leadership()' >/dev/null
	fi
	status
}

backup()
{
	local dir=${1:?usage: pg_quorum backup DIR}

	is_connection_string || database=()
	run pg_basebackup "${server[@]}" "${database[@]}" -D "$dir" -X stream -c fast
	run pg_verifybackup "$dir"
}

# What tables may use of the extension, in plain SQL.
stand_ins="CREATE SCHEMA quorum; GRANT USAGE ON SCHEMA quorum TO PUBLIC;
CREATE DOMAIN quorum.counter AS bigint; CREATE DOMAIN quorum.amount AS numeric; CREATE DOMAIN quorum.tags AS text[];
CREATE DOMAIN quorum.hlc AS text; CREATE DOMAIN quorum.lamport AS text; CREATE DOMAIN quorum.vclock AS text;
CREATE SEQUENCE quorum.id_counter MINVALUE 0 MAXVALUE 4194303 CYCLE; GRANT USAGE ON quorum.id_counter TO PUBLIC;
CREATE FUNCTION quorum.next_id() RETURNS bigint
RETURN (extract(epoch FROM clock_timestamp() - '2025-01-01 00:00+00') * 1000)::bigint << 22 | nextval('quorum.id_counter')"

restore_without_extension()
{
	local dump=$1 list schema

	list=$(pg_restore -l "$dump" | grep -Ev ' (EXTENSION( -)? pg_quorum|!pg_quorum_[a-z]+|quorum_fence|(DATA|ACL|SCHEMA) quorum) ')
	schema=$(pg_restore -s -f - -L <(echo "$list") "$dump")
	if grep -Eq '\bquorum\.(counter|amount|tags|hlc|lamport|vclock|next_id)\b' <<<"$schema" &&
		[ "$(ask "SELECT to_regnamespace('quorum') IS NULL")" = t ]; then
		sql plain "$stand_ins" -1 -f -
	fi
	run pg_restore "${server[@]}" "${database[@]}" -1 -L <(echo "$list") "$dump"
}

restore()
{
	local dump=${1:?usage: pg_quorum restore DUMP} has_extension

	[ ${#database[@]} != 0 ] || database=(-d "$(ask 'SELECT current_database()')")
	has_extension=$(ask "SELECT to_regclass('quorum.status') IS NOT NULL")
	if [ "$has_extension" = f ]; then
		restore_without_extension "$dump"
		return
	fi
	[ "$(ask "SELECT cluster_id IS NOT NULL AND current_database() = current_setting('quorum.database') FROM quorum.status")" = t ] ||
		die 'this database has the extension, but no cluster; call quorum.create_cluster() first, or use pg_restore'
	run pg_restore "${server[@]}" "${database[@]}" -e "$dump"
	sql plain 'SELECT quorum.finish_restore()' >/dev/null
}

require_local_server()
{
	local dir

	dir=$(ask 'SHOW data_directory')
	[ "$(head -n 4 "$dir/postmaster.pid" 2>/dev/null)" = "$(ask "SELECT pg_read_file('postmaster.pid')" | sed -n 1,4p)" ] ||
		die "run this command on the server's machine, as the owner of $dir; or give --restart COMMAND"
}

restart_server()
{
	local dir log

	if [ -n "$restart" ]; then
		run sh -c "$restart"
	elif [[ $(ask 'SHOW config_file') =~ ^/etc/postgresql/([0-9]+)/([^/]+)/ ]]; then
		run pg_ctlcluster "${BASH_REMATCH[@]:1}" restart
	else
		dir=$(ask 'SHOW data_directory')
		# keep writing to the same log file
		log=$(readlink "/proc/$(head -n 1 "$dir/postmaster.pid")/fd/2") && [ -f "$log" ] || log=/dev/null
		run pg_ctl -D "$dir" -w -m fast -l "$log" restart
	fi
}

# await COMPLAINT QUERY: until the query returns true
await()
{
	local end=$((SECONDS + 300))

	until [ "$(ask "$2" 2>/dev/null)" = t ]; do
		[ "$SECONDS" -lt "$end" ] || die "$1"
		sleep 0.2
	done
}

upgrade()
{
	local attempt safe started

	[ -n "$restart" ] || require_local_server
	started=$(ask 'SELECT pg_postmaster_start_time()')
	# with one or two voters no restart is without a pause
	safe=$(ask "SELECT count(*) < 3 OR count(*) / 2 < count(*) FILTER (WHERE reachable AND node_name <> current_setting('quorum.node_name'))
		FROM quorum.members WHERE is_voter")
	[ "$safe" = t ] || die 'the cluster would lose its majority while this server restarts; see pg_quorum status'
	if [ "$(ask "SELECT role = 'leader' AND (SELECT count(*) > 1 FROM quorum.members WHERE is_voter) FROM quorum.status")" = t ]; then
		sql plain 'SELECT quorum.transfer_leadership()' >/dev/null || true	# the shutdown tries again
	fi
	restart_server >/dev/null || die 'could not restart the server; --restart COMMAND says how to'
	await 'this server does not come back; see its log' 'SELECT true'
	[ "$(ask 'SELECT pg_postmaster_start_time()')" != "$started" ] || die 'the command has not restarted this server'
	# Each member for itself, and first, since catching up may need it. The apply worker can cancel it.
	for attempt in 1 2 3; do
		sql plain 'ALTER EXTENSION pg_quorum UPDATE' && break
		[ "$attempt" -lt 3 ] || die 'could not update the extension'
	done
	[ "$(ask "SELECT role = 'stopped' AND cluster_id IS NULL FROM quorum.status")" = f ] || return 0	# no cluster
	await 'this server does not catch up; see quorum.status' 'SELECT has_quorum AND applied_index >= commit_index FROM quorum.status'
	# After the last member, the cluster's version rises. An update that is still due elsewhere shows in health.
	await "the cluster's version does not rise; see quorum.health" "SELECT quorum.cluster_version() = current_setting('quorum.version')
		OR EXISTS (SELECT FROM quorum.members WHERE NOT reachable OR version <> current_setting('quorum.version'))
		OR EXISTS (SELECT FROM quorum._reports() r, quorum.status s WHERE r.node_id <> s.node_id AND r.detail IS NOT NULL)"
	ask "SELECT 'The cluster''s version is ' || quorum.cluster_version() || '.'" >&2
	status
}

# The Makefile inserts src/first_release/convert.sh here.

choose_debian_cluster
command=${words[0]:-}
case $command in
	status)
		choose_database
		[ -z "$watch" ] || quiet=1
		while [ -n "$watch" ]; do
			shown=$(status 2>&1) || true
			printf '\033[H\033[2J%s\n' "$shown"
			sleep 1
		done
		status
		;;
	upgrade) upgrade_first_release; choose_database; upgrade ;;
	check | join | switchover | restore) choose_database; "$command" "${words[@]:1}" ;;
	clone | backup) "$command" "${words[@]:1}" ;;
	'') usage; exit 64 ;;
	*) die "unknown command $command; see pg_quorum --help" ;;
esac
