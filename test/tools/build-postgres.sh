#!/bin/bash
# build-postgres.sh MAJOR [assert|tests] - build a PostgreSQL from Debian's source
# package and print the path of its pg_config; or, for tests, only unpack its own
# regression and isolation suites, and print where they are.
#
# 15 comes from bookworm, 17 from trixie, 18 from sid. Built once; asked
# again, it answers from the cache (lib.sh, cache_dir). Nothing is installed
# into the system but bison and flex for 17 and later, whose tarballs come
# without the generated parsers.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

major=${1:?usage: build-postgres.sh MAJOR [assert]}
flavour=${2:-plain}
jobs=${JOBS:-2}
cache=$(cache_dir)
prefix=$cache/pg$major-$flavour
src=$cache/src/$major

case $major in
	15) suite=bookworm ;;
	17) suite=trixie ;;
	18) suite=sid ;;
	*) die "Debian has no suite with PostgreSQL $major" ;;
esac

answer=$prefix/bin/pg_config
[ "$flavour" != tests ] || answer=$prefix
if [ -e "$prefix/.done" ]; then
	echo "$answer"
	exit 0
fi
mkdir -p "$src"
exec 9>"$cache/.lock-$major-$flavour"
flock 9
if [ -e "$prefix/.done" ]; then
	echo "$answer"
	exit 0
fi
log=$cache/pg$major-$flavour.log
say "building PostgreSQL $major ($flavour); log in $log"

fetch()
{
	# a tarball that lies there already, perhaps put there by hand, will do
	ls "$src"/postgresql-"$major"_*.orig.tar.* >/dev/null 2>&1 ||
		(cd "$src" && debian_source "$suite" --download-only "postgresql-$major")
}

build()
{
	local tree options=(--without-icu --without-readline --without-zlib
		--enable-tap-tests --enable-debug)

	tree=$(mktemp -d "$cache/build-$major.XXXXXX")
	tar -xf "$src"/postgresql-"$major"_*.orig.tar.* -C "$tree" --strip-components=1
	[ "$flavour" != assert ] || options+=(--enable-cassert)
	cd "$tree"
	./configure --prefix="$prefix" "${options[@]}" CFLAGS="-O1 -g -fno-omit-frame-pointer"
	make -s -j"$jobs" world-bin
	rm -rf "$prefix"
	make -s install-world-bin
	cd "$cache"
	rm -rf "$tree"
}

# pgTAP is SQL only: the packaged files fit every major.
borrow_pgtap()
{
	local from=/usr/share/postgresql/15/extension

	if ls "$from"/pgtap* >/dev/null 2>&1; then
		cp "$from"/pgtap* "$("$prefix/bin/pg_config" --sharedir)/extension/"
	fi
}

# in a shell of its own: -e counts for nothing inside a condition
export -f fetch build borrow_pgtap debian_source cache_dir mirror_of_this_machine die say
export cache prefix src suite major flavour jobs

if [ "$flavour" = tests ]; then
	bash -euo pipefail -c 'fetch; mkdir -p "$prefix"
		tar -xf "$src"/postgresql-"$major"_*.orig.tar.* -C "$prefix" --strip-components=3 --wildcards \
			"*/src/test/regress" "*/src/test/isolation"' >"$log" 2>&1 9>&- ||
		{ tail -n 20 "$log" >&2; die "no sources; all of it is in $log"; }
	chmod -R a+rX "$prefix"
	touch "$prefix/.done"
	echo "$answer"
	exit 0
fi
if [ "$major" -ge 17 ]; then
	missing=()
	for tool in bison flex; do
		command -v $tool >/dev/null || missing+=($tool)
	done
	[ ${#missing[@]} = 0 ] || install_packages "${missing[@]}"
fi

bash -euo pipefail -c 'fetch; build; borrow_pgtap' >"$log" 2>&1 9>&- ||
	{ tail -n 20 "$log" >&2; die "the build failed; all of it is in $log"; }
chmod -R a+rX "$prefix"
touch "$prefix/.done"
echo "$answer"
