#!/bin/bash
# entrypoint.sh [OPTION...] - start PostgreSQL with pg_quorum in a container, and make its data
# directory if there is none. The options are those of postgres: -c quorum.peers=...
# Anything else is run as a command.
#
#	/run/secrets/quorum				the cluster's secret
#	/run/secrets/postgres_password	of role postgres, for a new data directory; or POSTGRES_PASSWORD
#	POSTGRES_INITDB_ARGS			more options for initdb
#
# It can be killed at any point: the data directory gets its name when it is complete.
set -euo pipefail

secrets=/run/secrets
own_secrets=/run/postgresql/secrets

die()
{
	echo "entrypoint.sh: $*" >&2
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

make_data_directory()
{
	local new=$PGDATA.new password=${POSTGRES_PASSWORD:-} options

	# the first line, without what editors add
	[ -n "$password" ] || [ ! -e "$secrets/postgres_password" ] ||
		password=$(LC_ALL=C sed '1!d; s/^\xef\xbb\xbf//; s/\r$//' "$secrets/postgres_password")
	[ -n "$password" ] || die "a new server needs a password for role postgres, in /run/secrets/postgres_password or POSTGRES_PASSWORD"
	[ ! -e "$PGDATA" ] || rmdir "$PGDATA" ||
		die "$PGDATA is in use and is no data directory; mount the volume at $(dirname "$PGDATA")"
	read -ra options <<<"${POSTGRES_INITDB_ARGS:-}"

	rm -rf "$new"
	initdb -D "$new" -U postgres --auth-local=trust --auth-host=scram-sha-256 --pwfile=<(printf '%s\n' "$password") \
		--data-checksums --no-instructions "${options[@]}"
	echo 'host all,replication all all scram-sha-256' >>"$new/pg_hba.conf"
	cat >>"$new/postgresql.conf" <<-END
		shared_preload_libraries = 'pg_quorum'
		max_worker_processes = 16
		listen_addresses = '*'
		quorum.listen_address = '*'
		quorum.http_address = '8008'
	END
	sync "$new"/*.conf
	mv -T "$new" "$PGDATA"
	sync "$(dirname "$PGDATA")"
}

[ "${1:-}" != postgres ] || shift
[[ ${1:--} == -* ]] || exec "$@"
: "${PGDATA:?is not set}"

if [ "$(id -u)" = 0 ]; then
	copy_secrets
	install -d -o postgres -g postgres "$(dirname "$PGDATA")"
	exec setpriv --reuid postgres --regid postgres --init-groups "$0" "$@"
fi
[ ! -d "$own_secrets" ] || secrets=$own_secrets

[ -e "$PGDATA/PG_VERSION" ] || make_data_directory
# Kubernetes opens a volume to its fsGroup.
chmod 00700 "$PGDATA"
unset POSTGRES_PASSWORD
[ ! -e "$secrets/quorum" ] || set -- -c "quorum.secret_file=$secrets/quorum" "$@"
exec postgres "$@"
