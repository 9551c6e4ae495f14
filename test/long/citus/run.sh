#!/bin/bash
# run.sh - citus.pl, with the Citus that is installed in the server of PG_CONFIG.
set -euo pipefail
. "$(dirname "$0")/../../lib/tools/lib.sh"

pg_config=$(find_pg_config)
if [ ! -e "$("$pg_config" --sharedir)/extension/citus.control" ]; then
	echo "check-citus: skipped, nothing was tested: the PostgreSQL of $pg_config has no Citus."
	echo "Install Citus there, or name another server: make check-citus PG_CONFIG=..."
	exit 0
fi
export VERBOSE=${VERBOSE-1}
exec "$repo/test/lib/tools/run.sh" tap test/long/citus/citus.pl
