#!/bin/bash
# run.sh [CLIENT|failover|replay|two-phase|cost]... - third-party clients against a plain server and against
# a cluster; all by default. DEAL=1: with connections to all members in turn.
# See doc/internals/testing.md.
set -euo pipefail
. "$(dirname "$0")/../tools/lib.sh"

cd "$repo/test/clients"
all="$(dirname -- */client.sh | xargs) failover replay two-phase cost"
files=()
[ -z "${DEAL:-}" ] || require_packages haproxy
export CLIENTS= PGQ_EXTENSIONS= CLIENT_CACHE=$(cache_dir)/clients VERBOSE=${VERBOSE-1}
for name in ${*:-$all}; do
	case $name in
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
			files+=("test/clients/$name.pl")
			;;
		*)
			[ -e "$name/client.sh" ] || die "unknown client \"$name\"; there are: $all"
			./driver.sh "$name" install_client >&2
			CLIENTS+=" $name"
			[ ! -d "$CLIENT_CACHE/$name/extension" ] || PGQ_EXTENSIONS+=" $CLIENT_CACHE/$name/extension"
			;;
	esac
done
exec "$repo/test/tools/run.sh" tap "${files[@]}" ${CLIENTS:+test/clients/clients.pl}
