#!/bin/bash
# assert-server.sh - print the path of pg_config of a PostgreSQL 15 with assertions, which
# also describes its memory contexts to Valgrind.
#
# Nobody packages one, so the first call builds it from Debian's source package
# into the cache (lib.sh, cache_dir), which takes five minutes on two cores.
set -euo pipefail
# shellcheck source=test/lib/tools/lib.sh
. "$(dirname "$0")/lib.sh"

prefix=$(cache_dir)/postgres-15-assert

build_server()
{
	debian_source bookworm --download-only postgresql-15 &&
		tar -xf postgresql-15_*.orig.tar.* --strip-components=1 &&
		./configure --prefix="$prefix" --enable-cassert --enable-tap-tests --with-icu --with-ssl=openssl \
			--with-libxml --with-uuid=e2fs --with-lz4 --without-readline CPPFLAGS=-DUSE_VALGRIND \
			CFLAGS='-O1 -g1 -fno-omit-frame-pointer' &&
		env -u MAKELEVEL -u MAKEFLAGS -u COPT make -s -j"${JOBS:-2}" install-world-bin &&
		cp src/tools/valgrind.supp "$prefix/"
}

mkdir -p "$(cache_dir)"
exec 9>"$prefix.lock"
flock 9
if [ ! -e "$prefix/.done" ] || [ ! -e "$prefix/valgrind.supp" ]; then
	ensure_packages
	require_packages bison bzip2 dpkg-dev flex libicu-dev liblz4-dev libxml2-dev pkg-config uuid-dev valgrind zlib1g-dev
	say "building PostgreSQL 15 with assertions in $prefix"
	rm -rf "$prefix" "$prefix.build"
	mkdir "$prefix.build"
	(cd "$prefix.build" && build_server) >"$prefix.log" 2>&1 || die "the build failed, see $prefix.log"
	rm -rf "$prefix.build" "$prefix.log"
	# pgTAP is SQL alone, so that of the packaged server fits.
	cp /usr/share/postgresql/15/extension/pgtap* "$("$prefix/bin/pg_config" --sharedir)/extension/"
	chmod -R a+rX "$prefix"
	touch "$prefix/.done"
fi
echo "$prefix/bin/pg_config"
