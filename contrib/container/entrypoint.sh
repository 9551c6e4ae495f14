#!/bin/bash
# entrypoint.sh [OPTION...] - start PostgreSQL with pg_quorum in a container, and make its data
# directory if there is none. The options are those of postgres: -c quorum.peers=...
# Anything else is run as a command.
#
# It takes the variables and init scripts of the official image (doc/operating/containers.md), whose
# own entry point would run the scripts on every member, and not again after one has failed.
#
# It can be killed at any point. PGDATA may be a mount point, so the data directory is made in its
# folder "initializing". It is moved up before the init scripts run, since these may name it by its
# usual path. From then until the scripts have succeeded, the file "unfinished" marks it.
set -euo pipefail

secrets=/run/secrets
own_secrets=/run/postgresql/secrets
script_folder=/docker-entrypoint-initdb.d

say()
{
	echo "entrypoint.sh: $*" >&2
}

die()
{
	say "$@"
	exit 1
}

# Compose mounts secrets with the owner and mode that they have on the host.
copy_secrets()
{
	local name

	rm -rf "$own_secrets"
	install -d -o postgres -g postgres /run/postgresql
	install -d -o postgres -g postgres -m 0700 "$own_secrets"
	for name in quorum quorum.old postgres_password; do
		[ ! -f "$secrets/$name" ] || install -o postgres -g postgres -m 0600 "$secrets/$name" "$own_secrets"
	done
}

# Without what editors add.
first_line()
{
	LC_ALL=C sed '1!d; s/^\xef\xbb\xbf//; s/\r$//' "$1"
}

# Afterwards each is set, if only to nothing.
read_variables()
{
	local name file value content

	for name in POSTGRES_{USER,PASSWORD,DB,HOST_AUTH_METHOD,INITDB_ARGS,INITDB_WALDIR}; do
		file=${name}_FILE value=${!name:-}
		# An existing data directory needs no variable, so there a file may be missing.
		if [ -n "${!file:-}" ] && [[ -r ${!file} || ! -e $PGDATA/PG_VERSION || -e $mark ]]; then
			content=$(first_line "${!file}")
			[ "${value:=$content}" = "$content" ] || die "set either $name or $file"
		fi
		export "$name=$value"
		unset "$file"
	done
}

# Prints nothing for a setting of the extension that is not given.
setting()
{
	postgres -C "$1" "${server_options[@]}" 2>/dev/null || true
}

# Without the library, each container would be a server by itself, and take writes.
require_library()
{
	[ -z "$(setting quorum.peers)" ] || [[ $(setting shared_preload_libraries) == *pg_quorum* ]] ||
		die "quorum.peers is set, but shared_preload_libraries lacks pg_quorum; add it with -c"
}

# empty_wal_directory DATA_DIRECTORY: that of POSTGRES_INITDB_WALDIR, which initdb wants empty
empty_wal_directory()
{
	[[ ! -L $1/pg_wal || ! -d $1/pg_wal ]] || find "$1/pg_wal/" -mindepth 1 -delete
}

remove_unfinished()
{
	empty_wal_directory "$unfinished"
	rm -rf "$unfinished" "$unfinished.copy"
}

# Prints nothing if the directory has no control file.
system_identifier()
{
	LC_ALL=C pg_controldata "$1" 2>/dev/null | sed -n 's/^Database system identifier: *//p' || true
}

move_into_place()
{
	system_identifier "$unfinished" >"$mark"
	sync "$mark" "$volume"
	find "$unfinished" -mindepth 1 -maxdepth 1 -exec mv -t "$volume" {} +
	rmdir "$unfinished"
	chmod 00700 "$volume"
	PGDATA=$volume
}

# Empties a data directory whose scripts have not succeeded. The mark goes last, so that this can be
# repeated. A data directory that an administrator has put there since has another identifier, and stays.
remove_marked()
{
	local found

	[ -e "$mark" ] || return 0
	found=$(system_identifier "$volume")
	if [ -z "$found" ] || [ "$found" = "$(<"$mark")" ]; then
		say "the last start has not finished the data directory, so it is made again"
		empty_wal_directory "$volume"
		remove_unfinished
		find "$volume" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name "${mark##*/}" -exec rm -rf {} +
		sync "$volume"
	fi
	rm "$mark"
}

configuration_checksum()
{
	cat "$PGDATA"/*.conf | cksum
}

# Gives the server that database, unless its arguments name another.
set_database()
{
	local name=${1//\\/\\\\}

	echo "quorum.database = '${name//\'/\'\'}'" >>"$PGDATA/postgresql.conf"
}

run_initdb()
{
	local method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256} options

	[ -n "$POSTGRES_PASSWORD" ] || [ ! -e "$secrets/postgres_password" ] || POSTGRES_PASSWORD=$(first_line "$secrets/postgres_password")
	[ -n "$POSTGRES_PASSWORD" ] || [ "$method" = trust ] ||
		die "a new server needs a password for role $POSTGRES_USER, in /run/secrets/postgres_password or POSTGRES_PASSWORD"
	# The official image lets the shell read them. Without quotes or variables that gains nothing,
	# and fails on the ";" of an ICU locale.
	if [[ $POSTGRES_INITDB_ARGS == *[\'\"\\\$]* ]]; then
		eval "options=($POSTGRES_INITDB_ARGS)"
	else
		read -d '' -ra options <<<"$POSTGRES_INITDB_ARGS" || true
	fi
	[ -z "$POSTGRES_INITDB_WALDIR" ] || options+=(--waldir "$POSTGRES_INITDB_WALDIR")

	initdb -D "$PGDATA" -U "$first_role" --auth-local=trust --auth-host="${method%% *}" --pwfile=<(printf '%s\n' "$POSTGRES_PASSWORD") \
		--data-checksums --no-instructions "${options[@]}"
	echo "host all,replication all all $method" >>"$PGDATA/pg_hba.conf"
	cat >>"$PGDATA/postgresql.conf" <<-END
		shared_preload_libraries = 'pg_quorum'
		listen_addresses = '*'
		quorum.listen_address = '*'
		quorum.http_address = '8008'
	END
	set_database "${POSTGRES_DB:-$POSTGRES_USER}"
}

# Sets decision to "found" or "join". A scratch copy of the server asks the peers, and ends when it knows.
# A server that joins takes the cluster's database and first role, since it could not join with others.
ask_peers()
{
	local copy=$PGDATA.copy database role

	say "asking the peers whether this server founds the cluster; \"pg_quorum status\" says what it waits for"
	cp -aL "$PGDATA" "$copy"
	install -D -m 0600 /dev/null "$copy/pg_quorum/dry_run"
	postgres -D "$copy" "${server_options[@]}" -c listen_addresses= -c archive_mode=off -c fsync=off &
	wait $!
	read -r decision <"$copy/pg_quorum/dry_run" || die "the server was stopped before its peers had answered"
	database=$(sed -n 2p "$copy/pg_quorum/dry_run")
	role=$(sed -n 3p "$copy/pg_quorum/dry_run")
	rm -rf "$copy"
	if [ "${role:-$first_role}" != "$first_role" ]; then
		say "the cluster was initialized with role $role, so this server is, too"
		first_role=$role
		remove_unfinished
		run_initdb
	fi
	[ -z "$database" ] || set_database "$database"
}

# Scripts for the official image know this by its name, and as "${psql[@]}".
docker_process_sql()
{
	psql -X -w -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" -d "${POSTGRES_DB:-postgres}" "$@"
}

# Programs rely on role postgres, whatever POSTGRES_USER is. A script may have created it already.
add_role_postgres()
{
	docker_process_sql -d postgres <<-'END'
		\getenv password PGPASSWORD
		-- The password must not reach the server's log.
		SET log_statement = none;
		SET log_min_duration_statement = -1;
		SET log_min_error_statement = panic;
		SELECT format('CREATE ROLE postgres LOGIN SUPERUSER CREATEDB CREATEROLE REPLICATION BYPASSRLS PASSWORD %L', :'password')
		WHERE to_regrole('postgres') IS NULL \gexec
	END
}

# run_scripts [FILE...]: creates POSTGRES_DB, runs them, and adds role postgres, on a server that is alone
run_scripts()
(
	PGHOST=$(setting unix_socket_directories) PGPORT=$(setting port)
	export PGHOST PGPORT PGPASSWORD=$POSTGRES_PASSWORD
	unset PGHOSTADDR
	pg_ctl -w -t 600 start -o "${server_options[*]@Q} -c listen_addresses= -c quorum.peers= -c quorum.http_address="
	docker_process_sql -U "$first_role" -d postgres -v name="$POSTGRES_DB" <<-'END'
		SELECT format('CREATE DATABASE %I', :'name') WHERE :'name' NOT IN (SELECT datname FROM pg_database) \gexec
	END
	(
		set +u
		psql=(docker_process_sql) scripts_left=$#
		trap '(($? || !scripts_left)) || die "$script has called exit, which would skip the scripts after it; make it executable"' EXIT
		for script; do
			scripts_left=$((scripts_left - 1))
			say "running $script"
			# shellcheck disable=SC1090 # the user's
			case $script in
				*.sh) if [ -x "$script" ]; then "$script"; else . "$script"; fi ;;
				*.sql) "${psql[@]}" -f "$script" ;;
				*.gz) gzip -dc "$script" | "${psql[@]}" ;;
				*.xz) xz -dc "$script" | "${psql[@]}" ;;
				*.zst) zstd -dc "$script" | "${psql[@]}" ;;
			esac
		done
	)
	# A server that joins gets the cluster's roles, with the rights and passwords that they have now.
	[ "$decision" = join ] || add_role_postgres
	pg_ctl -w -t 600 -m fast stop
)

# Would a cluster that this server founds replicate all databases? See src/member/mode_choice.h.
wants_all_databases()
{
	local databases writers

	databases=$(setting quorum.databases) writers=$(setting quorum.writers)
	[[ ${databases,,} = all ||
		(${databases,,} != home && ${writers,,} != all && -n $(setting quorum.peers)) ]]
}

initialize()
{
	local is_database_wanted=$POSTGRES_DB$POSTGRES_USER scripts=() decision=found
	local first_role file has_peers replicated configuration

	[ ! -e "$script_folder" ] || [[ -r $script_folder && -x $script_folder ]] || die "$script_folder cannot be read"
	for file in "$script_folder"/*; do
		[[ ! $file =~ \.(sh|sql(\.(gz|xz|zst))?)$ ]] || scripts+=("$file")
	done
	first_role=${POSTGRES_USER:=postgres}
	run_initdb
	require_library
	has_peers=$(setting quorum.peers)
	if [ -n "$has_peers" ] && [[ ${#scripts[@]} != 0 || $POSTGRES_USER != postgres || ${POSTGRES_DB:-postgres} != postgres ]]; then
		ask_peers
	fi
	replicated=$(postgres -C quorum.database "${server_options[@]}")
	: "${POSTGRES_DB:=$replicated}"
	if wants_all_databases; then
		say "a new cluster replicates all databases, and $replicated is the home database"
		[ "$decision" != join ] || is_database_wanted=	# it comes from the cluster
	else
		[ "$POSTGRES_DB" = "$replicated" ] || say "warning: database $POSTGRES_DB is not replicated, since quorum.database is $replicated"
		[ "$replicated" = postgres ] || say "database $replicated is replicated, and database postgres is not"
	fi

	# The server creates that one itself, with the cluster's locale.
	[ -z "$has_peers" ] || [ "$POSTGRES_DB" != "$replicated" ] || is_database_wanted=
	if [ "$decision" = join ]; then
		say "the cluster exists, so the init scripts are skipped"
		scripts=()
	fi
	move_into_place
	configuration=$(configuration_checksum)
	if [[ -n ${scripts[*]}$is_database_wanted || ($decision = found && $POSTGRES_USER != postgres) ]]; then
		run_scripts "${scripts[@]}"
	fi
	[ -z "$has_peers" ] || [ "$configuration" = "$(configuration_checksum)" ] ||
		say "warning: the init scripts have changed the configuration of this server, but not that of the other members; see quorum.health"
	sync "$PGDATA"/*.conf "$PGDATA"
}

stop_temporary_servers()
{
	local folder

	for folder in "$unfinished.copy" "$volume"; do
		[ ! -e "$folder/postmaster.pid" ] || pg_ctl -D "$folder" -m immediate stop || true
	done
}

make_data_directory()
{
	local other

	for other in "$(dirname "$PGDATA")"/{,*/docker/}PG_VERSION; do
		[ ! -e "$other" ] || die "the volume has a data directory of the official image; set PGDATA=${other%/*}"
	done
	mkdir -p "$PGDATA"
	remove_unfinished
	[ -z "$(ls -A -I lost+found "$PGDATA")" ] || die "$PGDATA is in use and is no data directory"

	trap stop_temporary_servers EXIT
	trap 'exit 130' INT TERM
	PGDATA=$unfinished initialize
	trap - EXIT INT TERM
	rm -f "$mark"
	sync "$PGDATA"
}

[ "${1:-}" != postgres ] || shift
[[ ${1:--} == -* ]] || exec "$@"
[[ ! ${1:-} =~ ^(--help|--version|--describe-config|-[V?])$ ]] || exec postgres "$@"
: "${PGDATA:?is not set}"
volume=$PGDATA unfinished=$PGDATA/initializing mark=$PGDATA/unfinished
read_variables

if [ "$(id -u)" = 0 ]; then
	copy_secrets
	as_postgres=(setpriv --reuid postgres --regid postgres --init-groups)
	"${as_postgres[@]}" test -x "$(dirname "$PGDATA")" || install -d -o postgres -g postgres "$(dirname "$PGDATA")"
	install -d -o postgres -g postgres -m 0700 "$PGDATA" ${POSTGRES_INITDB_WALDIR:+"$POSTGRES_INITDB_WALDIR"}
	exec "${as_postgres[@]}" "$0" "$@"
fi
[ ! -d "$own_secrets" ] || secrets=$own_secrets
[ ! -e "$secrets/quorum" ] || set -- -c "quorum.secret_file=$secrets/quorum" "$@"
server_options=("$@")

remove_marked
[ -e "$PGDATA/PG_VERSION" ] || [ -e "$PGDATA/initialized" ] || make_data_directory
# Versions up to 1.2 leave this folder if they are killed while they move it up.
if [ -e "$PGDATA/initialized" ]; then
	find "$PGDATA/initialized" -mindepth 1 -maxdepth 1 -exec mv -t "$PGDATA" {} +
	rmdir "$PGDATA/initialized"
	sync "$PGDATA"
fi
major=$(<"$PGDATA/PG_VERSION")
[ "$major" = "${PG_MAJOR:-$major}" ] || die "the data directory is of PostgreSQL $major; build the image with PG_MAJOR=$major"
# Kubernetes opens a volume to its fsGroup.
chmod 00700 "$PGDATA"
require_library
# Only on request, since the old image cannot run the volume afterwards.
[ -z "${QUORUM_UPGRADE:-}" ] || pg_quorum upgrade -D "$PGDATA"
unset POSTGRES_PASSWORD
exec postgres "$@"
