#!/bin/bash
# package.sh pgxn|vpath|deb - build and install the archive of HEAD (make dist) as
# a user would, and run a cluster on the result.
#
#	pgxn	with the PGXN client, into a stage
#	vpath	in a separate build directory, into a stage
#	deb		as Debian packages, checked by lintian, into an overlay of the system. Needs root.
set -euo pipefail
. "$(dirname "$0")/../../lib/tools/lib.sh"

ensure_packages
pg_config=$(find_pg_config)
work=$(new_work_dir package)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

quietly()
{
	"$@" >>"$work/log" 2>&1 || { tail -n 30 "$work/log" >&2; die "failed: $*"; }
}

# $1: the root directory of the installation
check_installed()
{
	local file

	for file in README.md doc/operating/installation.md doc/operating/status-page.png alerts.yml grafana.json haproxy.cfg; do
		quietly ls "$1$("$pg_config" --docdir)/extension/pg_quorum/$file"*
	done
	! grep -e '-Werror ' "$work/log" || die "a user's build must not treat warnings as errors"
	! grep -e -DUSE_ASSERT_CHECKING "$work/log" || die "a user's build must not have assertions"
	! grep -e -DPGQ_WAIT_POINTS "$work/log" || die "a user's build must not have wait points"
}

# Runs the command, which installs into $DESTDIR, for a stage without the extension.
test_in_stage()
{
	export PGQ_STAGE=$work/stage
	"$repo/test/lib/tools/stage.sh" "$PGQ_STAGE" >/dev/null
	find "$PGQ_STAGE" -not -type d -name 'pg_quorum*' -delete
	DESTDIR=$PGQ_STAGE MAKEFLAGS=-j${JOBS:-2} quietly "$@"
	check_installed "$PGQ_STAGE"
	"$repo/test/lib/tools/run.sh" tap test/t/command/132_command.pl
}

# In a mount namespace of its own, so that nothing else on this machine sees the package.
test_package()
{
	local dir

	mkdir "$work/overlay"
	mount -t tmpfs none "$work/overlay"
	for dir in /usr /etc /var; do
		mkdir -p "$work/overlay$dir/"{upper,work}
		mount -t overlay none -o "lowerdir=$dir,upperdir=$work/overlay$dir/upper,workdir=$work/overlay$dir/work" "$dir"
	done
	mount -t tmpfs none /run
	# container images tend to exclude documentation
	quietly dpkg --path-include='/usr/share/doc/*' -i "$work"/postgresql-15-quorum_*.deb
	check_installed ''
	"$repo/test/long/admin/installation.sh"
	quietly dpkg --purge postgresql-15-quorum
	[ ! -L /usr/bin/pg_quorum ] || die "the package left /usr/bin/pg_quorum behind"
}

require_packages unzip
quietly make -C "$repo" dist DIST_DIR="$work"
unzip -q "$work"/*.zip -d "$work"
cd "$work"/pg_quorum-*/
source=$PWD

case ${1:-} in
	pgxn)
		require_packages pgxnclient
		quietly perl -MJSON::PP -0777 -ne '
			my $meta = decode_json($_);
			$meta->{$_} or die "META.json has no $_\n" for qw(name abstract version maintainer license provides meta-spec);
			-f or die "$_ is not in the archive\n" for map { @$_{qw(file docfile)} } values %{ $meta->{provides} }' META.json
		test_in_stage pgxn install --nosudo --pg_config "$pg_config" "$work"/*.zip
		;;
	vpath)
		mkdir "$work/build"
		files=$(find . | sort)
		test_in_stage make -C "$work/build" -f "$source/Makefile" PG_CONFIG="$pg_config" install
		[ "$(find . | sort)" = "$files" ] || die "the build wrote into the source tree"
		;;
	deb)
		[ "$(id -u)" = 0 ] || die "installing a package needs root"
		require_packages build-essential clang-22 debhelper postgresql-server-dev-all \
			lintian iproute2 sudo
		export PG_SUPPORTED_VERSIONS=installed
		quietly pg_buildext updatecontrol
		quietly dpkg-buildpackage -us -uc
		quietly lintian --fail-on error,warning "$work"/*.changes
		unshare --mount bash -euo pipefail -c "$(declare -p repo work pg_config; declare -f); test_package" "$0"
		;;
	*)
		die "usage: package.sh pgxn|vpath|deb"
		;;
esac
