#!/bin/bash
# majors.sh short|upgrade|all [FILE...] - tests with other major versions of PostgreSQL.
#
#	upgrade	all majors in one cluster, and pg_upgrade (make check-upgrade)
#	short	the same, and the regression suite on each major (part of make check).
#			Builds without optimization, and skips majors that are not available.
#	all		every suite that needs a server on each major; of the TAP tests only
#			FILE..., if given (make check-majors)
#
# MAJORS="17 18" selects the versions; find-postgres.sh says where they come from.
set -uo pipefail
. "$(dirname "$0")/lib.sh"

mode=${1:-}
case $mode in
	short | upgrade | all) shift ;;
	*) die "usage: majors.sh short|upgrade|all [FILE...]" ;;
esac
tools=$repo/test/tools
ensure_packages
default=$("$(find_pg_config)" --version | grep -oE '[0-9]+' | head -n 1)
stages=$(PGQ_TMP=/tmp new_work_dir majors)	# too large for a PGQ_TMP in memory
trap 'rm -rf "$stages"' EXIT
trap 'exit 130' INT TERM

# Builds for one major and runs its suites. In a subshell.
test_major()
{
	local major=$1 layers= layer status=0

	shift
	export PGQ_STAGE=$stages/$major
	case $mode in
		short) layers=regress && export COPT='-O0 -g0' ;;
		all) layers='regress isolation pgtap' ;;
	esac
	if ! "$tools/stage.sh" "$PGQ_STAGE" >"$stages/$major.bin"; then
		echo "build 0 1" >>"${PGQ_RESULTS:-/dev/null}"
		return 1
	fi
	for layer in $layers; do
		"$tools/run.sh" "$layer" || status=1
	done
	[ "$mode" != all ] || "$tools/run.sh" tap "$@" || status=1
	return $status
}

status=0
export PGQ_MAJORS=
for major in ${MAJORS:-16 17 18}; do
	[ "$major" != "$default" ] || continue
	if ! pg_config=$("$tools/find-postgres.sh" "$major"); then
		[ "$mode" = short ] || exit 1
		echo "PostgreSQL $major: skipped, not available"
		continue
	fi
	PG_CONFIG=$pg_config test_major "$major" "$@" | sed -u "s/^/PostgreSQL $major, /" || status=1
	if [ "$major" -gt "$default" ] && [ -s "$stages/$major.bin" ]; then
		PGQ_MAJORS+="$major=$(cat "$stages/$major.bin") "
	fi
done

if [ "$mode" = all ]; then
	exit $status
elif [ -n "$PGQ_MAJORS" ]; then
	"$tools/run.sh" tap test/t/044_majors.pl test/t/045_pg_upgrade.pl | sed "s/^/major upgrade, /" || status=1
else
	echo "major upgrade: skipped, no PostgreSQL newer than $default"
	[ "$mode" = short ] || status=1
fi
exit $status
