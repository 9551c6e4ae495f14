#!/bin/bash
# find-postgres.sh MAJOR - print the path of pg_config of that major version.
#
# An installed server with headers is preferred. Otherwise, if micromamba is
# available, conda-forge's build is installed into the cache (lib.sh, cache_dir).
# Fails with a message if there is neither.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

major=${1:?usage: find-postgres.sh MAJOR}
prefix=$(cache_dir)/postgres-$major

for bin in "/usr/lib/postgresql/$major/bin" "/usr/pgsql-$major/bin"; do
	if [ -x "$bin/postgres" ] && [ -e "$("$bin/pg_config" --includedir-server)/postgres.h" ]; then
		echo "$bin/pg_config"
		exit 0
	fi
done

mkdir -p "$(cache_dir)"
exec 9>"$prefix.lock"
flock 9
if [ ! -e "$prefix/.done" ]; then
	command -v micromamba >/dev/null ||
		die "no PostgreSQL $major: install postgresql-$major and postgresql-server-dev-$major, or micromamba"
	ensure_packages
	rm -rf "$prefix"
	timeout 300 micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "postgresql=$major" >&2 ||
		die "micromamba could not install PostgreSQL $major"
	micromamba env export -p "$prefix" --explicit >"$prefix/packages.txt"	# for stage.sh

	# Its PGXS names conda's compiler, and flags that the system's may not know.
	pgxs=$prefix/lib/pgxs/src
	sed -i -e 's/^CC = .*/CC = gcc/' -e 's/ -Wmissing-variable-declarations//' \
		-e "s|^CPPFLAGS = .*|CPPFLAGS = -D_GNU_SOURCE -isystem $prefix/include|" "$pgxs/Makefile.global"
	# It was configured with an old glibc.
	sed -i '/define HAVE_XLOCALE_H/d' "$prefix/include/server/pg_config.h"

	# It has neither the TAP modules nor pgTAP. Those of the default server fit every major.
	default=$(find_pg_config)
	ln -s "$(dirname "$("$default" --pgxs)")/../test/perl" "$pgxs/test/perl"
	find "$("$default" --sharedir)/extension" -name 'pgtap*' -exec cp -t "$prefix/share/extension" {} +
	chmod -R a+rX "$prefix"
	touch "$prefix/.done"
fi
echo "$prefix/bin/pg_config"
