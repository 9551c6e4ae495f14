#!/bin/bash
# majors.sh upgrade|model|copies|clients|all [FILE...] - tests with other major versions of
# PostgreSQL.
#
#	upgrade	all majors in one cluster, and pg_upgrade (make check-upgrade)
#	model	the model test, on those majors that can be had (make check-model)
#	copies	the tests that end with a join and a rebuild, which then also go to the newer
#			majors; or only FILE... (make check-copies)
#	clients	likewise for the clients that FILE... names (make check-clients MAJORS=18)
#	all		every suite that needs a server on each major, then the above; of the
#			TAP tests only FILE..., if given (make check-majors)
#
# MAJORS="17 18" selects the versions; find-postgres.sh says where they come from.
set -uo pipefail
. "$(dirname "$0")/lib.sh"

mode=${1:-}
case $mode in
	upgrade | model | copies | clients | all) shift ;;
	*) die "usage: majors.sh upgrade|model|copies|clients|all [FILE...]" ;;
esac
tools=$repo/test/lib/tools
ensure_packages
default=$("$(find_pg_config)" --version | grep -oE '[0-9]+' | head -n 1)
stages=$(PGQ_TMP=/tmp new_work_dir majors)	# too large for a PGQ_TMP in memory
trap 'rm -rf "$stages"' EXIT
trap 'exit 130' INT TERM

# Builds for one major and runs its suites. In a subshell.
test_major()
{
	local major=$1 layer status=0

	shift
	export PGQ_STAGE=$stages/$major
	"$tools/stage.sh" "$PGQ_STAGE" >"$stages/$major.bin" || return 1
	cp "$tools"/extensions/* "$("$(cat "$stages/$major.bin")/pg_config" --sharedir)/extension/"
	perl "$repo/test/source/layers/statements.pl" "$repo/src" "$PG_CONFIG" || status=1
	[ "$mode" = all ] || return $status
	for layer in regress isolation pgtap; do
		"$tools/run.sh" "$layer" || status=1
	done
	TAP_JOBS=${TAP_JOBS:-3} "$tools/run.sh" tap "$@" || status=1
	return $status
}

status=0
newer=
for major in ${MAJORS:-16 17 18}; do
	[ "$major" != "$default" ] || continue
	if ! pg_config=$("$tools/find-postgres.sh" "$major"); then
		[ "$mode" = model ] || exit 1
		continue
	fi
	PG_CONFIG=$pg_config test_major "$major" "$@" | sed -u "s/^/PostgreSQL $major, /" || status=1
	if [ "$major" -gt "$default" ] && [ -s "$stages/$major.bin" ]; then
		newer+="$major=$(cat "$stages/$major.bin") "
	fi
done

if [ "$mode" = model ]; then
	PGQ_MAJORS=$newer "$tools/run.sh" tap test/t/random/189_members_equal_a_plain_server.pl ||
		status=1
elif [ "$mode" = clients ]; then
	PGQ_MAJORS=$newer "$repo/test/long/clients/run.sh" "$@" || status=1
elif [ "$mode" = copies ]; then
	[ $# -gt 0 ] || set -- test/t/copy/975_odd_schemas_are_copied.pl \
		test/t/random/095_random.pl test/t/ddl/025_ddl_migrations.pl
	PGQ_MAJORS=$newer "$tools/run.sh" tap "$@" || status=1
elif [ -n "$newer" ]; then
	PGQ_MAJORS=$newer "$tools/run.sh" tap test/t/upgrade/044_majors.pl \
		test/t/upgrade/045_pg_upgrade.pl \
		test/t/subscription/813_subscriptions_through_a_clusters_life.pl \
		test/t/majors/968_results_are_equal_on_all_majors.pl |
		sed "s/^/major upgrade, /" || status=1
else
	echo "major upgrade: no PostgreSQL newer than $default"
	[ "$mode" = all ] || status=1
fi
exit $status
