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
	  check                     quorum.health, or on a server that is no member yet what keeps
	                            its databases from moving in;
	                            exit code 0 ok, 1 warning, 2 critical
	  join MEMBER               makes this server a member of MEMBER's cluster; creates the
	                            database and the extension if they are missing
	                            (--replace: in place of a lost member of its name;
	                            --kind: data, witness or read_only)
	  clone MEMBER DIR          copies MEMBER's data directory into DIR, for a new member
	                            (--name and --address: its own)
	  switchover [NAME]         another member, or that one, leads; if the cluster has one
	                            writer, it becomes the writer (--force: even if it is a last
	                            choice; transaction ids may then go back)
	  rebuild [NAME]            replaces this member's schema, roles and rows by those of a sound
	                            member, or of that one; drops local objects that depend on them
	  drain NAME                keeps clients away from that member
	  undrain NAME              ends that
	  set NAME[=VALUE]          a setting for all members; by default from stdin
	  reset NAME                removes one
	  settings                  lists them
	  hba [FILE]                shows or replaces the shared pg_hba.conf rules
	  history                   failovers, other changes and repairs
	  monitor ROLE              makes that role's alerts on lag work
	  backup DIR                a base backup of this server, checked
	  mark-copy DIR             marks a stopped data directory as a copy, which does not vote;
	                            for one that was restored from a disk snapshot
	  recover DIR [TIME]        makes the base backup in DIR recover to that time of the cluster,
	                            by default its recovery_target_time, even if its member was
	                            down or behind then; it reads the WAL by DIR's restore_command
	  restore DUMP              restores an archive of pg_dump. On a member, with the sagas, registers,
	                            fences and kinds of tables in it; in a database without the
	                            extension, as ordinary tables and in one transaction
	                            (--clean: drops the dump's objects first, in the same transaction)
	  upgrade                   after a new version was installed: restarts this server without
	                            a leader being missed, and updates the extension in each replicated database
	                            (--restart COMMAND: instead of pg_ctlcluster or pg_ctl).
	                            That needs a cluster of version @LAST_RELEASE@. Stop all members
	                            of an older one, and upgrade each with -D
	  upgrade -D DIR            brings every database of a stopped server or restored backup
	                            from any earlier version to this one; can be repeated. By
	                            default, DIR is $PGDATA or Debian's cluster

	MEMBER is a connection string: 'host=10.0.0.1 user=postgres dbname=shop'.

	  -h HOST, -p PORT, -U USER, -d DATABASE    this server, as for psql; PGHOST ... count as well.
	                                            Also --host, --port, --username, --dbname, -W and
	                                            --no-password. The default database is quorum.database
	  --cluster VERSION/NAME                    or that cluster of Debian's; by default the one that psql takes
	  -D DIR                                    or the server of that data directory
	  -T OLD=NEW, --tablespace-mapping OLD=NEW  for clone and backup, as for pg_basebackup
	  -o json                                   members and checks as JSON
	  -q, --quiet                               does not print what it runs
	  -V, --version                             the version of this command
	TEXT
}

# A filter: in connection strings, also if the quotes were forgotten, in URIs and in assignments to PGPASSWORD.
without_passwords()
{
	LC_ALL=C sed -uE "s/(password *= *)('([^'\\]|\\\\.)*'|([^ \\]|\\\\.)*)(( +[^ =]+)+( |$))?/\\1...\\7/gI; s|(://[^:/@ ]*):[^ ]*@|\\1:...@|g
		s/(missing \"=\" after )\".*\"( in connection)/\\1a word\\2/"
}

hide_passwords()
{
	without_passwords <<<"$*"
}

# PostgreSQL's programs quote a connection string that they cannot parse.
filtering_errors()
{
	{ "$@" 2>&1 >&3 3>&- | without_passwords >&2 3>&-; } 3>&1
}

die()
{
	hide_passwords "pg_quorum: $*" >&2
	exit 64
}

# As getopt_long() does, takes any beginning that fits one option.
long_option()
{
	local option found=()

	for option in address cluster clean dbname force help host kind name no-password password port \
		quiet replace restart tablespace-mapping username version; do
		[[ --$option != "$1"* ]] || found+=("--$option")
	done
	[ "${found[*]}" != '--cluster --clean' ] || found=(--cluster)	# the older of the two
	[ ${#found[@]} = 1 ] || die "unknown option $1; see pg_quorum --help"
	echo "${found[0]}"
}

output=table quiet='' watch='' name='' address='' restart='' directory='' replace=false kind='' cluster='' clean='' force=''
encoding='' host='' port='' user='' server=() database=() words=() mappings=()
valued='address|cluster|dbname|host|kind|name|port|restart|tablespace-mapping|username'
while [ $# -gt 0 ]; do
	option=$1 attached=()
	shift
	case $option in
		--) words+=("$@"); break ;;
		--*=*) attached=("${option#*=}"); option=$(long_option "${option%%=*}") ;;
		--*) option=$(long_option "$option") ;;
		-[hpUdoDT]?*) attached=("${option:2}"); option=${option:0:2} ;;
		-W[!qwhpUdoDT]*) attached=(x); option=-W ;;
		-[qwW]?*) set -- "-${option:2}" "$@"; option=${option:0:2} ;;
	esac
	if [[ $option =~ ^(-[hpUdoDT]|--($valued))$ ]]; then
		set -- "${attached[@]}" "$@"
		[ -n "${1:-}" ] || die "option $option needs a value"
		value=$1
		shift
	elif [ ${#attached[@]} != 0 ]; then
		die "option $option takes no value"
	fi
	case $option in
		-h | --host) host=$value ;;
		-p | --port) port=$value ;;
		-U | --username) user=$value ;;
		-W | --password) read -rsp 'Password: ' PGPASSWORD; echo >&2; export PGPASSWORD ;;
		--no-password) server=(--no-password) ;;
		--cluster) cluster=$value ;;
		--clean) clean=1 ;;
		--force) force=', force => true' ;;
		--replace) replace=true ;;
		--kind) [[ $value =~ ^(data|witness|read[_-]only)$ ]] || die '--kind data, witness or read_only'; kind=", kind => '${value/-/_}'" ;;
		-V | --version) echo 'pg_quorum @VERSION@'; exit 0 ;;
		-d | --dbname) database=(-d "$value") ;;
		-o) [[ $value =~ ^(json|table)$ ]] || die "-o json or -o table"; output=$value ;;
		-D) directory=$value ;;
		-T | --tablespace-mapping) mappings+=(-T "$value") ;;
		--name) name=$value ;;
		--address) address=$value ;;
		--restart) restart=$value ;;
		-q | --quiet) quiet=1 ;;
		-w) watch=1 ;;
		--help | -\?) usage; exit 0 ;;
		-*) die "unknown option ${option:0:2}; see pg_quorum --help" ;;
		*) words+=("$option") ;;
	esac
done

# is_connection_string [TEXT]: by default the value of -d
is_connection_string()
{
	[[ ${1:-${database[1]:-}} =~ =|^postgres(ql)?:// ]]
}

is_local_host()
{
	[[ $1 =~ ^(|[/@].*|localhost|127\.[0-9.]*|::1)$ || $1 == "$HOSTNAME" ]]
}

major_of()
{
	"$1" --version 2>/dev/null | sed -En 's/^[^0-9]*([0-9]+).*/\1/p'
}

# use_programs MAJOR: puts the programs of that major first in the PATH. Those of another one
# misread its WAL, and write dumps that it cannot load. Fails if they are not installed.
use_programs()
{
	local own dir dirs

	own=$(major_of pg_dump) || true
	[ "$own" != "$1" ] || return 0
	IFS=: read -ra dirs <<<"$PATH"
	for dir in "${dirs[0]%"$own"*}$1${dirs[0]##*"$own"}" "${dirs[@]}" \
		"/usr/lib/postgresql/$1/bin" "/usr/pgsql-$1/bin"; do
		# Debian's wrapper is a link, and stands for any major.
		if [ "$(major_of "$dir/pg_dump")" = "$1" ] &&
			[[ $(readlink "$dir/pg_dump") != *pg_wrapper ]]; then
			PATH=$dir:$PATH
			return
		fi
	done
	return 1
}

# use_programs_of_directory DIR: if that is a data directory
use_programs_of_directory()
{
	[ ! -r "$1/PG_VERSION" ] || use_programs "$(<"$1/PG_VERSION")" ||
		die "$1 needs the programs of PostgreSQL $(<"$1/PG_VERSION");" \
			"install them, or put them into the PATH"
}

# Without them, ours are tried. A role that may only replicate can connect to no database.
use_programs_of_server()
{
	local version

	version=$(ask 'SHOW server_version_num' 2>/dev/null ||
		ask_without_database 'SHOW server_version_num' 2>/dev/null) || return 0
	use_programs $((version / 10000)) || true
}

# As Debian's wrapper does for psql, which is not used here.
choose_debian_cluster()
{
	local found=() wanted=${cluster:-${PGCLUSTER:-}}

	if [ -z "$cluster" ]; then
		[ -z "$host${PGHOST:-}${PGHOSTADDR:-}${PGSERVICE:-}$directory" ] && ! is_connection_string || return 0
		[ -n "$wanted" ] || [ -z "$port${PGPORT:-}${PGDATA:-}" ] || return 0
	fi
	# The function reads .postgresqlrc and user_clusters, and prints its warnings.
	[ -n "$wanted" ] || wanted=$(perl -MPgCommon -e 'select STDERR; @c = user_cluster_map();
		print STDOUT "$c[0]/$c[1]" if $c[1]' 2>/dev/null) || true
	[ -n "$wanted" ] || return 0
	if [[ $wanted =~ ^[0-9]+/(.+):([0-9]*)$ ]]; then
		host=${BASH_REMATCH[1]} port=${port:-${BASH_REMATCH[2]}}
		return
	fi
	mapfile -t found < <(perl -MPgCommon -le '@c = split "/", $ARGV[0], 2;
		print for $c[1] && cluster_exists(@c) ? (@c, get_cluster_socketdir(@c), get_cluster_port(@c)) : ()' "$wanted" 2>/dev/null)
	[ ${#found[@]} = 4 ] || die "there is no cluster $wanted; see pg_lsclusters"
	host=${found[2]%%,*} port=${port:-${found[3]}}
	export PGCLUSTER=${found[0]}/${found[1]}
	unset PGDATA
	use_programs "${found[0]}" || true
}

# The server that runs in that data directory.
choose_by_directory()
{
	local pid_file

	[ -r "$1/postmaster.pid" ] || die "no server runs in $1, or its files cannot be read"
	mapfile -t pid_file <"$1/postmaster.pid"
	server+=(-h "${pid_file[4]:-localhost}" -p "${pid_file[3]}")
}

# Turns all that says which server is meant into options of psql.
choose_server()
{
	local ways=${directory:+1}${cluster:+1}

	[ -z "$host" ] && ! is_connection_string || ways+=1
	[ ${#ways} -lt 2 ] && [ -z "${directory:+$port}" ] || die 'name the server in one way: by -D, by --cluster, or as for psql'
	choose_debian_cluster
	server+=(${host:+-h "$host"} ${port:+-p "$port"} ${user:+-U "$user"})
	[ -z "$directory" ] || [ "$command" = upgrade ] || choose_by_directory "$directory"
	[ -z "$watch" ] || [ "$command" = status ] || server+=(--no-password)
}

# in_database NAME [CONNECTION]: the value for -d that leads to this database of the same server
in_database()
{
	local connection=${2:-${database[1]:-}} escaped

	is_connection_string "$connection" || connection=''
	if [[ $connection =~ ^postgres(ql)?:// ]]; then
		escaped=$1
		[[ $1 != *[!a-z0-9_]* ]] || escaped=$(printf %s "$1" | od -An -v -tx1 | tr -d '\n' | tr ' ' %)
		[[ $connection == *\?* ]] && echo "$connection&dbname=$escaped" || echo "$connection?dbname=$escaped"
	elif [ -n "$connection" ] || is_connection_string "$1"; then
		echo "$connection dbname='$(LC_ALL=C sed "s/['\\]/\\\\&/g" <<<"$1")'"
	else
		echo "$1"
	fi
}

names_database()
{
	[[ $1 =~ (dbname|service)\ *=|^postgres(ql)?://[^/?]*/[^?] ]]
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
	case $1 in
		pg_basebackup | pg_restore) filtering_errors "$@" ;;
		*) "$@" ;;
	esac
}

# run_psql STATEMENT [psql's options]. With an empty search_path no name finds another role's
# object. It is set by a statement because a connection string or service can replace PGOPTIONS.
run_psql()
{
	# By default without conversion: the name of a database has to reach the next connection as it is.
	PGCLIENTENCODING=${encoding:-SQL_ASCII} filtering_errors psql -X -q -v ON_ERROR_STOP=1 "${@:2}" <<<"SET search_path = ''; $1;"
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

# show FORMAT STATEMENT: for a result that may have names from the database, in UTF-8 where that is expected
show()
{
	if [[ $output = json || $(locale charmap 2>/dev/null) = UTF-8 ]] && [ "$(ask 'SHOW server_encoding' 2>/dev/null)" != SQL_ASCII ]; then
		encoding=UTF8 sql "$@"
	else
		sql "$@"
	fi
}

# quietly, for what decides how to go on
ask()
{
	quiet=1 sql plain "$@"
}

# encrypted MEMBER COMMAND...: a member sends its secret or its data, so the command must not fall
# back to plain text, unless the caller has set up TLS. Most members have a certificate of their own
# making, which ~/.postgresql/root.crt would not accept.
encrypted()
{
	if [[ $1 =~ (sslmode|sslrootcert|service)[[:space:]]*= ||
		-n ${PGSSLMODE:-}${PGSSLROOTCERT:-}${PGSERVICE:-} ]]; then
		"${@:2}"
	else
		PGSSLMODE=require PGSSLROOTCERT=/dev/null/none "${@:2}"
	fi
}

# ask_member MEMBER QUERY
ask_member()
{
	encrypted "$1" run_psql "$2" -A -t -d "$1"
}

# On a full disk, PostgreSQL fails connections to a database whose cache file it has to write first.
# A replication connection is to no database, and needs no such file.
ask_without_database()
{
	local connection

	connection=$(in_database postgres)
	case $connection in
		postgres://* | postgresql://*) connection+='&replication=true' ;;
		*=*) connection+=' replication=true' ;;
		*) connection='replication=true' ;;
	esac
	PGCLIENTENCODING=SQL_ASCII psql -X -A -t "${server[@]}" --no-password -d "$connection" -c "$1"
}

database_is_named()
{
	[ -z "${PGDATABASE:-}" ] || return 0
	[ ${#database[@]} != 0 ] || return 1
	! is_connection_string || names_database "${database[1]}"
}

# Is the chosen database one of those that quorum.databases = all adds to the home database?
in_further_database()
{
	[ "$(ask "SELECT current_setting('quorum._status_databases', true) NOT IN ('', 'home')
		AND current_database() <> current_setting('quorum.database', true)" 2>/dev/null)" = t ]
}

choose_database()
{
	local name

	# Only the home database can manage the cluster, so it takes the place of a further one.
	if database_is_named; then
		[ "$command" = restore ] || ! in_further_database || database=(-d "$(in_database "$(ask 'SHOW quorum.database')")")
		return 0
	fi
	# if this fails, the command that follows reports why
	if name=$(ask 'SHOW quorum.database' -d "$(in_database postgres)" 2>/dev/null ||
		ask_without_database 'SHOW quorum.database' 2>/dev/null); then
		database=(-d "$(in_database "$name")")
	fi
}

require_extension()
{
	local missing

	missing=$(ask "SELECT current_database() WHERE to_regclass('quorum.status') IS NULL")
	[ -z "$missing" ] || die "run CREATE EXTENSION pg_quorum in database $missing first"
}

# A JSON object that has, for each member, what keeps it from serving or from taking over. Health
# reads tables and can therefore wait or fail, which must not keep status from listing the members.
troubles()
{
	ask "SET statement_timeout = '2s'; SELECT coalesce(jsonb_object_agg(node_name, details), '{}') FROM (
		SELECT node_name, string_agg(detail, '; ' ORDER BY state, check_name) AS details
		FROM quorum.health JOIN quorum.members USING (node_name)
		WHERE check_name = 'drain' OR reachable
			AND (state = 'critical' OR state = 'warning' AND check_name IN ('lag', 'writer'))
		GROUP BY node_name) t" 2>/dev/null || echo '{}'
}

status()
{
	if [ "$output" = json ]; then
		show plain 'SELECT jsonb_pretty(quorum._cluster())'
		return
	fi
	# A server that has ceased to take part has only an outdated list of members.
	sql table "SELECT m.node_name AS member, CASE WHEN m.node_id = s.node_id AND s.role IN ('removed', 'stopped', 'fenced') THEN s.role
    WHEN s.role IN ('removed', 'stopped') THEN 'not known' WHEN reachable THEN m.role ELSE 'not reached' END
  || CASE m.node_name WHEN to_jsonb(s)->>'writer' THEN ', writer' ELSE '' END
  || coalesce(' (' || nullif(to_jsonb(m)->>'kind', 'data') || ')', '') AS role, address,
  m.applied_index AS applied, round(lag_seconds::numeric, 1) || ' s' AS lag,
  coalesce(stopped_reason, :'troubles'::jsonb->>m.node_name, '') AS trouble
FROM quorum.members m, quorum.status s ORDER BY 1" -v troubles="$(troubles)"
	ask "SELECT 'This server: ' || concat_ws(': ', CASE WHEN cluster_id IS NULL THEN 'in no cluster' ELSE role END, detail)
		FROM quorum.status WHERE NOT has_quorum;
		SELECT 'There is no writer at the moment' || coalesce(': ' || detail, '.') FROM quorum.status s WHERE to_jsonb(s) @> '{\"writers\": \"one\", \"writer\": null}'"
	show_waits
}

# Is this the first of quorum.peers, with a database for a new cluster, and does it only wait for the
# others to start? A member that has lost its data waits in the same way, but has no tables.
is_founder_to_be()
{
	[ "$(ask "SELECT detail ~ '^waiting for a cluster: \S+ (does not answer|is not ready)'
		AND current_setting('quorum.address') IN (peer, peer || ':7432')
		AND current_setting('quorum.cluster_id') = '' AND NOT EXISTS (TABLE quorum._version)
		AND EXISTS (SELECT FROM pg_stat_user_tables WHERE schemaname !~ '^(quorum$|pg_temp)')
		FROM quorum.status, btrim(split_part(current_setting('quorum.peers'), ',', 1)) peer" 2>/dev/null)" = t ]
}

check()
{
	local worst view rows='' views=(quorum.health)

	! may_move_in || check_move
	require_extension
	# quorum.tables is refused on a server that was or is to be a member. One that waits may have obstacles.
	if [ "$(ask 'SELECT cluster_id IS NULL FROM quorum.status LEFT JOIN quorum.tables ON false' 2>/dev/null)" = t ]; then
		views=('quorum.check_database()')
	elif [ "$(ask 'SELECT cluster_id IS NULL FROM quorum.status')" = t ] && ask 'SELECT FROM quorum.check_database()' >/dev/null 2>&1; then
		views+=('quorum.check_database()')
	fi
	# Here the question is whether the databases can be replicated, so waiting is only a warning.
	if [ ${#views[@]} = 2 ] && is_founder_to_be && [ "$(ask 'SHOW is_superuser')" = on ]; then
		check_move "SELECT 'warning', NULL, 'this server',
			'founds the cluster when its peers have started: ' || detail,
			'-- until then host lists and proxies find no writer, '
			'and schema statements are refused' FROM quorum.status"
	fi
	for view in "${views[@]}"; do
		rows+="${rows:+ UNION ALL }SELECT to_jsonb(v) FROM $view v"
		[ "$output" = json ] || show table "SELECT * FROM $view"
	done
	[ "$output" != json ] || show plain "SELECT coalesce(jsonb_pretty(jsonb_agg(h)), '[]') FROM ($rows) r(h)"
	worst=$(ask "SELECT coalesce(max(CASE coalesce(h->>'state', h->>'severity')
		WHEN 'warning' THEN 1 WHEN 'critical' THEN 2 WHEN 'error' THEN 2 ELSE 0 END), 0) FROM ($rows) r(h)")
	return "$worst"
}

# Gives a statement that creates a database with the name, encoding and locale of the current one.
database_creation="
	SELECT format('CREATE DATABASE %I TEMPLATE template0 ENCODING %L LC_COLLATE %L LC_CTYPE %L '
			'LOCALE_PROVIDER ',
			datname, pg_encoding_to_char(encoding), datcollate, datctype)
		|| format(CASE datlocprovider WHEN 'i' THEN 'icu ICU_LOCALE %L'
				WHEN 'b' THEN 'builtin BUILTIN_LOCALE %L' ELSE 'libc' END,
			coalesce(j->>'datlocale', j->>'daticulocale'))
		|| coalesce(' ICU_RULES ' || quote_literal(j->>'daticurules'), '')
	FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()"

# Creates a database like MEMBER's here, unless it exists.
create_database()
{
	local statement tablespace

	! ask 'SELECT' >/dev/null 2>&1 || return 0
	statement=$(ask_member "$1" "$database_creation")
	tablespace=$(ask_member "$1" "SELECT quote_ident(spcname) FROM pg_tablespace t
		JOIN pg_database ON t.oid = dattablespace
		WHERE datname = current_database() AND t.oid >= 16384")
	[[ -z $tablespace || $kind == *witness* ]] || statement+=" TABLESPACE $tablespace"
	sql plain "$statement" -d "$(in_database postgres)"
}

join()
{
	local member=$1 token there

	names_database "$member" || member=$(in_database "$(ask_member "$(in_database postgres "$member")" 'SHOW quorum.database')" "$member")
	there=$(ask_member "$member" "SELECT address FROM quorum.members WHERE node_name = current_setting('quorum.node_name')")
	token=$(ask_member "$member" 'SELECT quorum.join_token()')
	[ -n "$there" ] || die "there is no member at $member"
	create_database "$member"
	# A copy has the extension, and refuses schema statements until it has joined.
	[ "$(ask "SELECT to_regclass('quorum.status') IS NULL")" = f ] || sql plain 'CREATE EXTENSION IF NOT EXISTS pg_quorum'
	say "SELECT quorum.join_cluster('$there', quorum.join_token() of that member, $replace$kind)"
	# on standard input: the token is a secret
	ask "SELECT quorum.join_cluster('$there', '$token', $replace$kind)" >/dev/null
	status
}

# warn_each TEXT: a warning for each of its lines
warn_each()
{
	[ -z "$1" ] || echo "pg_quorum: warning: ${1//$'\n'/$'\n'pg_quorum: warning: }" >&2
}

# ask_home MEMBER QUERY: in its home database
ask_home()
{
	local member=$1 replicated

	replicated=$(ask_member "$(in_database postgres "$member")" 'SHOW quorum.database') &&
		member=$(in_database "$replicated" "$member")
	ask_member "$member" "$2"
}

# The copy of another database stays as it is today. A role that may only replicate gets no
# answer.
databases_in_copy()
{
	ask_home "$1" "SELECT format('the copy has database \"%s\", whose tables are not replicated: '
		'they keep the rows of today, also when this server takes over. Drop them there', name)
		FROM quorum._other_databases() WHERE has_tables IS NOT FALSE ORDER BY name"
}

# quorum.drift knows all members, but may lack a table that is only seconds old.
databases_left_behind()
{
	ask "SELECT format('database \"%s\" has tables on %s that are not replicated, and do not move with the clients',
			name, string_agg(node_name, ', ' ORDER BY node_name))
		FROM (SELECT name, node_name FROM quorum.drift WHERE check_name = 'databases'
			UNION SELECT name, current_setting('quorum.node_name') FROM quorum._other_databases() WHERE has_tables) d
		GROUP BY name ORDER BY name"
}

# copy_secret MEMBER DIR: a base backup has only a note in the place of the secret
# (src/node/raft_worker/secret_file.c). A role that may make a token gets the secret from there.
copy_secret()
{
	local escaped file=$2/pg_quorum/pgsql_tmp.secret

	grep -qs 'pgsql_tmp[.]secret' "$2/pg_quorum/secret" || return 0
	if ! escaped=$(ask_home "$1" \
		"SELECT regexp_replace(split_part(quorum.join_token(), '-', 2), '(..)', ':\\1', 'g')" \
		2>/dev/null); then
		warn_each \
			"the copy lacks the cluster's secret, which this role may not read: join as a superuser"
	elif [ -n "$escaped" ]; then
		say "the secret of quorum.join_token() in $file"
		(umask 077; printf '%b\n' "${escaped//:/\\x}" >"$file")
		sync "$file" "$2/pg_quorum"
	fi
}

clone()
{
	local member=$1 dir=$2 version

	is_local_host "$host" && ! is_connection_string || die "clone writes into a directory of this machine; run it on the new server"
	[ -n "$name" ] && [ -n "$address" ] || die 'clone needs --name and --address of the new member'
	case $name$address in *"'"*) die 'no quotes in names' ;; esac
	! version=$(ask_home "$member" 'SHOW server_version_num' 2>/dev/null) ||
		use_programs $((version / 10000)) || true
	encrypted "$member" run pg_basebackup -d "$member" -D "$dir" -X stream -c fast "${mappings[@]}"
	say "quorum.node_name = '$name', quorum.address = '$address' in $dir/postgresql.auto.conf"
	printf "quorum.node_name = '%s'\nquorum.address = '%s'\n" "$name" "$address" >>"$dir/postgresql.auto.conf"
	copy_secret "$member" "$dir"
	warn_each "$(databases_in_copy "$member" 2>/dev/null || true)"
	hide_passwords "Check port and addresses in its configuration, start it, and: pg_quorum join '$member'"
}

has_one_writer()
{
	local writers

	writers=$(ask "SELECT writers FROM quorum.status") || exit
	[ "$writers" = one ]
}

# Among the fit members of highest priority, the first that has no maintenance jobs left.
# Prints nothing if there is none.
maintained_successor()
{
	ask "SELECT node_name FROM (
			SELECT node_id, node_name, standing, priority = max(priority) OVER () AS is_preferred
			FROM quorum.members JOIN quorum._writer_candidates() USING (node_id), quorum._writer_fitness(node_id) standing
			WHERE fitness = 'fit' AND node_name IS DISTINCT FROM (SELECT writer FROM quorum.status)
		) m, quorum._maintenance_report(node_id)
		WHERE is_preferred AND jobs = 0 ORDER BY standing DESC LIMIT 1" 2>/dev/null || true
}

# move_writer [NAME]
move_writer()
{
	local successor=${1:-}

	[ -n "$successor" ] || successor=$(maintained_successor)
	[ -n "$successor" ] || successor=$(ask "SELECT node_name FROM quorum.members
		WHERE kind = 'data' AND is_voter AND reachable AND node_name IS DISTINCT FROM (SELECT writer FROM quorum.status)
		ORDER BY quorum._writer_fitness(node_id) DESC, priority DESC, applied_index DESC NULLS LAST LIMIT 1")
	[ -n "$successor" ] || [ "$(ask "SELECT count(*) > 1 FROM quorum.members WHERE kind = 'data'")" != f ] ||
		die 'the cluster has no other data member, and a witness or read-only member cannot be the writer'
	[ -n "$successor" ] || die 'no other data member can be reached; see pg_quorum status'
	sql plain "SELECT quorum.move_writer(:'name'$force)" -v name="$successor" >/dev/null
}

switchover()
{
	warn_each "$(databases_left_behind 2>/dev/null || true)"
	if has_one_writer; then
		move_writer "$@"
	elif [ -n "${1:-}" ]; then
		sql plain "SELECT quorum.transfer_leadership(:'name')" -v name="$1" >/dev/null
	else
		sql plain 'SELECT quorum.transfer_leadership()' >/dev/null
	fi
	status
}

rebuild()
{
	sql plain "SELECT quorum.rebuild(nullif(:'name', ''))" -v name="${1:-}" >/dev/null
	status
}

backup()
{
	local dir=$1 lacking

	# A role that may only replicate gets no answer.
	lacking=$(choose_database; ask "SELECT CASE WHEN to_jsonb(m)->>'kind' = 'witness' THEN 'member is a witness, and has no tables'
		WHEN s.role = 'learner' AND s.applied_index = 0 OR cluster_id IS NULL AND s.role = 'stopped' AND current_setting('quorum.peers', true) <> ''
		THEN 'server has not joined its cluster yet' END FROM quorum.status s LEFT JOIN quorum.members m USING (node_id)" 2>/dev/null) || true
	[ -z "$lacking" ] || die "this $lacking: back up another one"
	use_programs_of_server
	if is_connection_string; then
		# For psql the string overrides these options; for pg_basebackup they would override the string.
		[ -z "$host$port$user" ] || export ${host:+PGHOST="$host"} ${port:+PGPORT="$port"} ${user:+PGUSER="$user"}
		[[ " ${server[*]} " == *' --no-password '* ]] && server=(--no-password) || server=()
	else
		database=()
	fi
	run pg_basebackup "${server[@]}" "${database[@]}" -D "$dir" -X stream -c fast "${mappings[@]}"
	run pg_verifybackup "$dir"
}

mark_copy()
{
	local dir=$1 pid
	[ -z "$host$port$cluster$directory" ] && ! is_connection_string || die 'mark-copy takes a directory of this machine, and no server'
	[ -f "$dir/pg_quorum/member" ] || die "$dir is not the data directory of a member, or its files cannot be read"
	# A snapshot has the postmaster.pid of a process that is gone.
	if pid=$(head -n 1 "$dir/postmaster.pid" 2>/dev/null) && [ "/proc/${pid#-}/cwd" -ef "$dir" ]; then
		die "a server runs in $dir; stop it first"
	fi
	run touch "$dir/pg_quorum/copy"
	sync "$dir/pg_quorum/copy" "$dir/pg_quorum"
	echo 'Start it, and: pg_quorum join --replace MEMBER; or, if the cluster is lost: SELECT quorum.force_new_cluster()'
}

# What tables may use of the extension, in plain SQL.
stand_ins="CREATE SCHEMA quorum; GRANT USAGE ON SCHEMA quorum TO PUBLIC;
CREATE DOMAIN quorum.counter AS bigint; CREATE DOMAIN quorum.amount AS numeric; CREATE DOMAIN quorum.tags AS text[];
CREATE DOMAIN quorum.hlc AS text; CREATE DOMAIN quorum.lamport AS text; CREATE DOMAIN quorum.vclock AS text;
CREATE SEQUENCE quorum.id_counter MINVALUE 0 MAXVALUE 4194303 CYCLE; GRANT USAGE ON quorum.id_counter TO PUBLIC;
CREATE FUNCTION quorum.next_id() RETURNS bigint
RETURN (extract(epoch FROM clock_timestamp() - '2025-01-01 00:00+00') * 1000)::bigint << 22 | nextval('quorum.id_counter')"

# entries_without PATTERN: a filter for the output of pg_restore -l, which is in the dump's encoding
entries_without()
{
	LC_ALL=C grep -aEv "^[0-9]+; [0-9]+ [0-9]+ ($1) " || [ $? = 1 ]
}

extension_entries='(EXTENSION -|COMMENT - EXTENSION) pg_quorum'

# drop_script DUMP LIST: BEGIN, and what pg_restore --clean does before its first entry. Keys and indexes
# go with their tables, since those of partitions and asynchronous tables cannot be dropped by themselves.
# Rows have no catalog, which tells them from the tables of a schema "DATA".
drop_script()
{
	pg_restore --clean --if-exists -1 -f - -L <(entries_without 'CONSTRAINT|INDEX|BLOBS' <<<"$2" |
		LC_ALL=C grep -aEv '^[0-9]+; 0 [0-9]+ TABLE DATA ') "$1" | LC_ALL=C awk '
		!in_name && /^-- ([A-Za-z]+ for )?Name: / { ended = 1 }
		!ended { print; in_name = (in_name + gsub(/"/, "")) % 2 }
		ended && /^\\unrestrict / { last = $0 }
		END { print last }'
}

# restore_over DUMP LIST. The only COMMIT is at the end of the second script. Restored tables may be ordinary ones until finish_restore().
restore_over()
{
	say "pg_restore --clean --if-exists -1 -f - $1 | psql, leaving out the extension"
	{ drop_script "$@" && echo 'SET LOCAL quorum.mixed_transactions = allow;' &&
		pg_restore -1 -f - -L <(echo "$2") "$1" | LC_ALL=C sed '1,/^BEGIN;$/{/^BEGIN;$/d}'; } |
		filtering_errors psql -X -q -v ON_ERROR_STOP=1 -o /dev/null "${server[@]}" "${database[@]}"
}

restore_without_extension()
{
	local dump=$1 list schema

	# The list does not quote names, so only pg_restore can tell our rows from those of a schema "quorum old".
	list=$(pg_restore -l "$dump" | LC_ALL=C grep -avxFf <(pg_restore -l -a -n quorum "$dump" | entries_without 'SEQUENCE SET') |
		entries_without '(TABLE DATA pg_catalog|ACL pg_catalog [A-Z]+) pg_quorum_[a-z_.]+' |
		entries_without "$extension_entries"'|TRIGGER .* (!pg_quorum_[a-z]+|quorum_fence)|(DEFAULT )?ACL quorum [A-Z]+|ACL - SCHEMA quorum')
	schema=$(pg_restore -s -f - -L <(echo "$list") "$dump")
	if LC_ALL=C grep -aEq '\bquorum\.(counter|amount|tags|hlc|lamport|vclock|next_id)\b' <<<"$schema" &&
		[ "$(ask "SELECT to_regnamespace('quorum') IS NULL")" = t ]; then
		sql plain "$stand_ins" -1 -f -
	fi
	if [ -n "$clean" ]; then
		restore_over "$dump" "$list"
	else
		run pg_restore "${server[@]}" "${database[@]}" -1 -L <(echo "$list") "$dump"
	fi
}

restore()
{
	local dump=$1 has_extension list

	[ ${#database[@]} != 0 ] || database=(-d "$(in_database "$(ask 'SELECT current_database()')")")
	use_programs_of_server
	has_extension=$(ask "SELECT to_regclass('quorum.status') IS NOT NULL")
	if [ "$has_extension" = f ]; then
		restore_without_extension "$dump"
		return
	fi
	[ "$(ask "SELECT cluster_id IS NOT NULL AND current_database() = current_setting('quorum.database') FROM quorum.status")" = t ] ||
		in_further_database || die 'this database has the extension, but no cluster; call quorum.create_cluster() first, or use pg_restore'
	list=$(restorable_entries "$dump")
	list=$(without_users_of_old_names "$dump" "$list")
	if [ -n "$clean" ]; then
		restore_over "$dump" "$(entries_without "$extension_entries" <<<"$list")"
	else
		run pg_restore "${server[@]}" "${database[@]}" -e -L <(echo "$list") "$dump"
	fi || fail_restore "$dump"
	sql plain 'SELECT quorum.finish_restore()' >/dev/null
}

# Containers that start together have the same process ids, directories and ports.
require_local_server()
{
	local dir there

	dir=$(ask 'SHOW data_directory')
	there=$(ask "SELECT pg_read_file('/proc/sys/kernel/hostname') || pg_read_file('postmaster.pid')" | sed -n 1,5p)
	[ "$(cat /proc/sys/kernel/hostname "$dir/postmaster.pid" 2>/dev/null | sed -n 1,5p)" = "$there" ] ||
		die "run this command on the server's machine, as the owner of $dir${1:-}"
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
		use_programs_of_directory "$dir"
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

# They come before the home database, whose version is that of the member. Workers do it, since
# some databases allow no connections.
update_further_databases()
{
	[ "$(ask "SELECT databases <> 'home' FROM quorum.status")" = t ] || return 0
	sql plain "SELECT quorum._visit(d, 'ALTER EXTENSION pg_quorum UPDATE') FROM quorum._further_databases() d
WHERE quorum._visit(d, 'SELECT 1 FROM pg_extension WHERE extname = ''pg_quorum''') IS NOT NULL" >/dev/null
}

upgrade()
{
	local attempt committed heard safe started

	[ -n "$restart" ] || require_local_server '; or give --restart COMMAND'
	started=$(ask 'SELECT pg_postmaster_start_time()')
	# with one or two voters no restart is without a pause
	safe=$(ask "SELECT count(*) < 3 OR count(*) / 2 < count(*) FILTER (WHERE reachable AND node_name <> current_setting('quorum.node_name'))
		FROM quorum.members WHERE is_voter")
	[ "$safe" = t ] || die 'the cluster would lose its majority while this server restarts; see pg_quorum status'
	# The lead would return to the one writer, whose shutdown hands over both.
	if ! has_one_writer && [ "$(ask "SELECT role = 'leader' AND (SELECT count(*) > 1 FROM quorum.members WHERE is_voter) FROM quorum.status")" = t ]; then
		sql plain 'SELECT quorum.transfer_leadership()' >/dev/null || true	# the shutdown tries again
	fi
	restart_server >/dev/null || die 'could not restart the server; --restart COMMAND says how to'
	await 'this server does not come back; see its log' 'SELECT true'
	[ "$(ask 'SELECT pg_postmaster_start_time()')" != "$started" ] || die 'the command has not restarted this server'
	# Each member for itself, and first, since catching up may need it. The apply worker can cancel it.
	for attempt in 1 2 3; do
		update_further_databases && sql plain 'ALTER EXTENSION pg_quorum UPDATE' && break
		[ "$attempt" -lt 3 ] || die 'could not update the extension'
	done
	if (require_local_server) 2>/dev/null; then
		directory=$(ask 'SHOW data_directory')
		ask "$files_with_old_settings" | rename_settings
	fi
	[ "$(ask "SELECT role = 'stopped' AND cluster_id IS NULL FROM quorum.status")" = f ] || return 0	# no cluster
	# Until then, a member may not have connected yet, or its report may be from before its own update.
	heard="to_timestamp($(ask 'SELECT extract(epoch FROM now()) + 3'))"
	await 'this server does not reach a majority; see quorum.status' 'SELECT has_quorum FROM quorum.status'
	# While others write, it may never have applied the newest entry.
	committed=$(ask 'SELECT greatest(commit_index, (SELECT max(applied_index) FROM quorum.members)) FROM quorum.status')
	await 'this server does not catch up; see quorum.status' "SELECT has_quorum AND applied_index >= $committed FROM quorum.status"
	# After the last member, the cluster's version rises. An update that is still due elsewhere shows in health.
	await "the cluster's version does not rise; see quorum.health" "SELECT quorum.cluster_version() = current_setting('quorum.version')
		OR EXISTS (SELECT FROM quorum.members WHERE version <> current_setting('quorum.version') OR NOT reachable AND now() > $heard)
		OR EXISTS (SELECT FROM quorum._reports() r JOIN quorum.members m USING (node_id), quorum.status s
			WHERE r.node_id <> s.node_id AND r.detail IS NOT NULL AND m.last_contact > $heard)"
	ask "SELECT 'The cluster''s version is ' || quorum.cluster_version() || '.'" >&2
	status
}

# The Makefile inserts the shell files of the other folders here.

# takes FORM LEAST [MOST]: the command has so many arguments. One more might have been meant to name a server.
takes()
{
	local count=$((${#words[@]} - 1))

	[ "$count" -ge "$2" ] && [ "$count" -le "${3:-$2}" ] ||
		die "usage: pg_quorum [-h HOST] [-p PORT] [-d DATABASE] $command${1:+ $1}"
	[[ $1 != MEMBER* ]] || is_connection_string "${words[1]:-none}" ||
		die "MEMBER is a connection string to a member's SQL port, such as 'host=10.0.0.1 user=postgres'"
}

command=${words[0]:-}
case $command in
	status | check) takes '' 0 ;;
	history | settings) takes '' 0 ;;
	drain | undrain | reset) takes NAME 1 ;;
	set) takes 'NAME[=VALUE]' 1 ;;
	hba) takes '[FILE]' 0 1 ;;
	monitor) takes ROLE 1 ;;
	upgrade) takes '[-D DIR]' 0 ;;
	join) takes MEMBER 1 ;;
	clone) takes 'MEMBER DIR --name NAME --address HOST:PORT' 2 ;;
	switchover | rebuild) takes '[NAME]' 0 1 ;;
	backup | mark-copy) takes DIR 1 ;;
	recover) takes 'DIR [TIME]' 1 2 ;;
	restore) takes DUMP 1 ;;
	help) usage; exit 0 ;;
	'') usage; exit 64 ;;
	*) die "unknown command $command; see pg_quorum --help" ;;
esac
[[ $command =~ ^(clone|mark-copy|recover)$ ]] || choose_server
case $command in
	status)
		choose_database
		[ -z "$watch" ] || quiet=1
		while [ -n "$watch" ]; do
			shown=$(status 2>&1) || true
			printf '\033[H\033[2J%s\n' "$shown"
			sleep 1
		done
		require_extension
		status
		;;
	upgrade) upgrade_unless_rolling; upgrade ;;
	mark-copy) mark_copy "${words[1]}" ;;
	clone | backup | recover) "$command" "${words[@]:1}" ;;
	drain | undrain | set | reset | settings | hba | history | monitor)
		choose_database; require_extension; "command_$command" "${words[@]:1}" ;;
	*) choose_database; "$command" "${words[@]:1}" ;;
esac
