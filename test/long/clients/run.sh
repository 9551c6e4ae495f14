#!/bin/bash
# run.sh [CLIENT|failover|replay|two-phase|cost|outages]... - third-party clients against a plain server and against
# a cluster; all by default. DEAL=1: with connections to all members in turn.
# WRITERS=one: with one writer, behind HAProxy.
# DEFAULTS=peers or DEFAULTS=tables: nobody sets anything (test/lib/perl/Defaults.pm).
# The first implies WRITERS=one.
# Clients that make their own databases always have a cluster from quorum.peers;
# HOMES names the home databases to try.
# See test/long/clients/README.md.
set -euo pipefail
. "$(dirname "$0")/../../lib/tools/lib.sh"

cd "$repo/test/long/clients"
all="$(dirname -- */client.sh | xargs) failover replay two-phase"
case ${WRITERS:-all}${DEAL:+,dealt} in
	all | all,dealt) all+=" cost" ;;
	one) all+=" outages" ;;
	*) die "WRITERS is \"all\" or \"one\", and DEAL needs \"all\"" ;;
esac
case ${DEFAULTS:-} in
	'') ;;
	peers)
		[ -z "${DEAL:-}" ] || die "DEAL needs several writers"
		# The steps of pgbackrest change settings, and quorum.database would be one.
		all="$(dirname -- */client.sh | grep -vx pgbackrest | xargs) outages"
		export WRITERS=one HOMES=postgres
		;;
	tables)
		[ "${WRITERS:-all}" = all ] || die "with DEFAULTS=tables all members write"
		# These keep their tables in the schema public.
		all='knex laravel optuna pgbench pgvector redmine sequelize typeorm'
		;;
	*) die 'DEFAULTS is "tables" or "peers"' ;;
esac
files=()
export CLIENTS= GUIDES= PGQ_EXTENSIONS= CLIENT_CACHE=$(cache_dir)/clients VERBOSE=${VERBOSE-1}
for name in ${*:-$all}; do
	[[ " $all " = *" $name "* ]] || die "unknown client \"$name\"; there are: $all"
	case $name in
		outages)
			export RECONNECTING=${TESTS:-$(grep -l '^keep_working(' -- */client.sh | xargs dirname)}
			for client in $RECONNECTING; do
				./driver.sh "$client" install_client >&2
			done
			files+=(test/long/clients/outages.pl)
			;;
		replay)
			./driver.sh pg install_client >&2
			;&
		two-phase)
			require_packages python3-psycopg
			;&
		failover)
			require_packages pgbouncer libpostgresql-jdbc-java
			command -v javac >/dev/null || install_packages default-jdk-headless
			;&
		cost)
			files+=("test/long/clients/$name.pl")
			;;
		*)
			./driver.sh "$name" install_client >&2
			[ "$name" != pgq ] || files+=(test/long/clients/pgq/events.pl)
			if grep -q '^follow_guide(' "$name/client.sh"; then
				GUIDES+=" $name"
			else
				CLIENTS+=" $name"
			fi
			[ ! -d "$CLIENT_CACHE/$name/extension" ] || PGQ_EXTENSIONS+=" $CLIENT_CACHE/$name/extension"
			;;
	esac
done
exec "$repo/test/lib/tools/run.sh" tap "${files[@]}" \
	${CLIENTS:+test/long/clients/clients.pl} ${GUIDES:+test/long/clients/guides.pl}
