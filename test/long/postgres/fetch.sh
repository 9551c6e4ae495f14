#!/bin/bash
# fetch.sh MAJOR - unpack PostgreSQL's regression and isolation suites from Debian's
# source package into the cache (lib.sh, cache_dir), and print where they are.
set -euo pipefail
. "$(dirname "$0")/../../lib/tools/lib.sh"

major=${1:?usage: fetch.sh MAJOR}
case $major in
	15) suite=bookworm ;;
	17) suite=trixie ;;
	18) suite=sid ;;
	*) die "Debian has no suite with PostgreSQL $major" ;;
esac
tests=$(cache_dir)/pg$major-tests
src=$(cache_dir)/src/$major

mkdir -p "$src" "$tests"
exec 9>"$tests/.lock"
flock 9
if [ ! -e "$tests/.done" ]; then
	ls "$src"/postgresql-"$major"_*.orig.tar.* >/dev/null 2>&1 ||
		(cd "$src" && debian_source "$suite" --download-only "postgresql-$major" >&2)
	tar -xf "$src"/postgresql-"$major"_*.orig.tar.* -C "$tests" --strip-components=3 --wildcards \
		"*/src/test/regress" "*/src/test/isolation"
	chmod -R a+rX "$tests"
	touch "$tests/.done"
fi
echo "$tests"
