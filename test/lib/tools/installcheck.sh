#!/bin/bash
# installcheck.sh BINDIR PG_REGRESS [OPTION...] -- TEST... - run pg_regress against the running
# server that libpq's environment variables name (make installcheck).
#
# Most tests need a cluster, which exists only in the database that quorum.database names. So they
# cannot use pg_regress's usual scratch database. They run only on a spare server: one that preloads
# the library, belongs to no cluster, and has nothing in that database. Such a server founds a
# cluster of one, which is dissolved afterwards. On any other server the tests of the data types
# run in the scratch database contrib_regression, and the server's own data is left alone.
set -euo pipefail

bindir=$1
regress=("$2" --bindir="$bindir" --inputdir="$(dirname "$0")/../../..")
shift 2
while [ "$1" != -- ]; do
	regress+=("$1")
	shift
done
shift

# The expected messages are in English. pg_regress sets that only in a database that it creates.
export PGOPTIONS="${PGOPTIONS:-} -c lc_messages=C"

# ask DATABASE SQL
ask()
{
	"$bindir/psql" -X -q -A -t -v ON_ERROR_STOP=1 -d "$1" -c 'SET client_min_messages = error' -c "$2"
}

has_extension()
{
	[ "$(ask "$database" "SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum'")" = 1 ]
}

# Prints why the server is not spare, or nothing. A user's object has an OID of 16384 or more.
why_not_spare()
{
	if [ -z "$database" ]; then
		echo "pg_quorum is not in shared_preload_libraries"
	elif [ "$(ask postgres "SELECT count(*) FROM pg_database WHERE datname = current_setting('quorum.database')")" = 0 ]; then
		echo "database \"$database\", which quorum.database names, does not exist"
	elif [ -n "$(ask postgres 'SHOW quorum.peers')" ] ||
		{ has_extension && [ -n "$(ask "$database" 'SELECT cluster_id FROM quorum.status')" ]; }; then
		echo "the server belongs to a cluster"
	elif [ "$(ask postgres 'SHOW quorum.writers')" = one ] ||
		[ "$(ask postgres 'SHOW quorum.databases')" = all ]; then
		echo "quorum.writers or quorum.databases asks for one writer"
	else
		ask "$database" "
			SELECT format('database \"%s\" is not empty: it has %s', current_database(), pg_describe_object(classid, objid, 0))
			FROM pg_depend d
			WHERE refclassid = 'pg_namespace'::regclass AND objid >= 16384 AND classid <> 'pg_extension'::regclass
				AND NOT EXISTS (SELECT FROM pg_depend e WHERE (e.classid, e.objid, e.deptype) = (d.classid, d.objid, 'e'))
				AND refobjid IS DISTINCT FROM to_regnamespace('quorum')
			LIMIT 1"
	fi
}

# A new extension has forgotten the tests' idempotency keys and sagas, so the tests can run again.
dissolve_cluster()
{
	has_extension || return 0
	ask "$database" 'SELECT quorum.leave_cluster() FROM quorum.status WHERE cluster_id IS NOT NULL' >/dev/null
	ask "$database" 'DROP EXTENSION pg_quorum CASCADE'
	[ "$had_extension" = no ] || ask "$database" 'CREATE EXTENSION pg_quorum'
}

database=$(ask postgres "SELECT setting FROM pg_settings WHERE name = 'quorum.database'")
reason=$(why_not_spare)
if [ -z "$reason" ]; then
	had_extension=no
	! has_extension || had_extension=yes
	trap dissolve_cluster EXIT
	"${regress[@]}" --use-existing --dbname="$database" "$@"
else
	echo "Only the tests of the data types run, because $reason."
	echo "The others need a server that preloads pg_quorum, is in no cluster, and has an empty quorum.database."
	mapfile -t tests < <(printf '%s\n' "$@" | grep -xE 'clock_(hlc|vclock)')
	[ ${#tests[@]} -gt 0 ] || { echo "None of the tests that REGRESS names can run on this server." >&2; exit 1; }
	scratch=contrib_regression
	[ "$database" != $scratch ] || scratch=contrib_regression_types	# pg_regress drops its database
	"${regress[@]}" --dbname=$scratch --load-extension=pg_quorum "${tests[@]}"
fi
