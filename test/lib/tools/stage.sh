#!/bin/bash
# stage.sh DIR - put a private copy of the server tree, with pg_quorum built
# from the current tree installed in it, into DIR, and print its bin directory.
#
# A PostgreSQL tree can be moved: binaries find lib and share from where they
# themselves lie. So real copies of the binaries and links to the rest make a
# server into which an extension can be installed without touching the system.
#
# The extension is built in a scratch directory that is kept, so that only what
# changed is compiled again; one a server version and user, under a lock. Set
#	PGQ_BUILD	to have a scratch directory of your own
#	PGQ_REV		to build that commit instead of the work tree's files
#	PG_CONFIG	to build for another server
#	PGQ_CHECKS	assert: with our assertions, whatever the server, and wait points (the default)
#				sanitize: also with AddressSanitizer and UBSan
#				valgrind: as assert; a server that starts with PGQ_VALGRIND=1 runs under Valgrind
#				coverage: as assert, with the counters of gcov
#				none: as users build it (always so with PGQ_REV)
set -euo pipefail
. "$(dirname "$0")/lib.sh"

stage=${1:?usage: stage.sh DIR}
pg_config=$(find_pg_config)
checks=${PGQ_CHECKS:-assert}
[ -z "${PGQ_REV:-}" ] || checks=none
werror=-Werror
case $checks in
	none) flags= ;;
	# A server without assertions has ExceptionalCondition() for this very purpose.
	assert | valgrind) flags=-DUSE_ASSERT_CHECKING ;;
	coverage) flags='-DUSE_ASSERT_CHECKING --coverage -O0 -fprofile-update=atomic -fprofile-info-section -fdata-sections' werror= ;;
	sanitize)
		flags='-DUSE_ASSERT_CHECKING -fsanitize=address,undefined'
		werror=	# gcc warns falsely about instrumented code
		;;
	*) die "PGQ_CHECKS is assert, sanitize, valgrind, coverage or none, not $checks" ;;
esac
# Releases were written for an older GCC, which only warned of some things that are errors now.
[ -z "${PGQ_REV:-}" ] || flags=-fpermissive werror=
export COPT="${COPT:-} $flags"
build=$(build_dir)/$("$pg_config" --version | tr -c 'A-Za-z0-9.\n' _)
build+=-$({ "$pg_config" --configure; echo "$COPT"; } | cksum | cut -d' ' -f1)
build+=${PGQ_REV:+-$(git -C "$repo" rev-parse --short "$PGQ_REV")}

[ "$checks" = none ] || COPT+=' -DPGQ_WAIT_POINTS'

parts=(Makefile pg_quorum.control src)
wait_points=test/lib/tools/wait_point.c
if [ -z "${PGQ_REV:-}" ]; then
	parts+=("$wait_points")
else
	# Up to 1.1 the frame of the SQL script is a folder beside src. Up to 1.3 src has wait points.
	parts+=($(git -C "$repo" ls-tree --name-only "$PGQ_REV" sqlsrc "$wait_points"))
fi
next_format=next_format.so
[ -z "${PGQ_REV:-}" ] || next_format=

# Bring $2 to the content of $1, leaving alone the times of files that are the
# same, since make goes by them.
sync_tree()
{
	local from=$1 to=$2 file

	(cd "$from" && find "${parts[@]}" -type f \
		\( -name '*.[ch]' -o -name '*.sql' -o -name '*.sh' -o -name '*.pl' -o -name Makefile -o -name '*.control' \) -print0 |
		perl -MFile::Compare -0nle 'BEGIN { $to = shift } print if compare($_, "$to/$_")' "$to" | xargs -0r cp --parents -t "$to")
	while IFS= read -r -d '' file; do
		[ -e "$from/$file" ] || rm -f "$to/$file" "${to:?}/${file%.c}".[od]
	done < <(cd "$to" && find "${parts[@]}" -type f \
		\( -name '*.[ch]' -o -name '*.sql' \) -print0)
}

build_extension()
{
	local from=$repo

	if [ -n "${PGQ_REV:-}" ]; then
		from=$build/rev
		rm -rf "$from"
		mkdir -p "$from"
		git -C "$repo" archive "$PGQ_REV" "${parts[@]}" | tar -x -C "$from"
	fi
	mkdir -p "$build/tree/src"
	sync_tree "$from" "$build/tree"
	# A file that went away leaves no newer prerequisite behind.
	(cd "$build/tree" && find "${parts[@]}" -name '*.c' -o -name '*.sql' | sort) >"$build/files.new"
	if ! cmp -s "$build/files.new" "$build/files"; then
		rm -f "$build/tree"/*.so "$build/tree"/pg_quorum--*.sql
		mv "$build/files.new" "$build/files"
	fi
	make -s -j"${JOBS:-2}" WERROR=$werror -C "$build/tree" PG_CONFIG="$pg_config" all $next_format >"$build/log" 2>&1 ||
		{ cat "$build/log" >&2; die "the build failed"; }
}

# $1: one of pg_config's directories; $2: cp's way
copy_dir()
{
	local dir

	dir=$("$pg_config" "$1")
	mkdir -p "$stage$dir"
	cp "$2" "$dir/." "$stage$dir/"
}

# Sets bin. A stage is used again as it is, but for the extension.
stage_server()
{
	local prefix translations

	bin=$stage$("$pg_config" --bindir)
	[ ! -x "$bin/postgres" ] || return 0
	prefix=$(dirname "$("$pg_config" --bindir)")
	if [ -e "$prefix/packages.txt" ]; then
		# conda's binaries have their prefix patched in and cannot be moved (find-postgres.sh)
		micromamba create -q -y -p "$stage$prefix" -f "$prefix/packages.txt" >&2
		find "$prefix/share/extension" -name 'pgtap*' -exec cp -s -t "$stage$prefix/share/extension" {} +
		return
	fi
	copy_dir --bindir -rL
	copy_dir --pkglibdir -rs
	copy_dir --sharedir -rs
	# The translations of messages. The system's folder has those of all its programs.
	translations=$("$pg_config" --localedir)
	if [ -d "$translations" ] && [ ! -e "$stage$translations" ]; then
		mkdir -p "$(dirname "$stage$translations")"
		ln -s "$translations" "$stage$translations"
	fi
	# should the system have one
	find "$stage" -not -type d -name 'pg_quorum*' -delete
}

# AddressSanitizer must be the first library of a process, and the server is not linked
# with it. PostgreSQL frees little at exit and measures its stack by addresses; a small
# quarantine keeps fork() cheap. The server keeps the script's name, for pg_ctl restart.
preload_sanitizer()
{
	[ ! -e "$bin/postgres.real" ] || return 0
	mv "$bin/postgres" "$bin/postgres.real"
	cat >"$bin/postgres" <<-END
		#!/bin/bash
		export ASAN_OPTIONS=abort_on_error=1:detect_leaks=0:detect_stack_use_after_return=0:allocator_may_return_null=1:quarantine_size_mb=16
		LD_PRELOAD="$(gcc -print-file-name=libasan.so) \$LD_PRELOAD" exec -a "\$0" "\$0.real" "\$@"
	END
	chmod 0755 "$bin/postgres"
}

link_shared_counts()
{
	local from=$repo/test/lib/tools/shared_counts object=$build/shared_counts.o

	export LDFLAGS_SL="$object -Wl,-T,$from.ld"
	if [ "$from.c" -nt "$object" ] || [ "$from.ld" -nt "$object" ]; then
		rm -f "$build/tree/pg_quorum.so"
		gcc -Wall -Wextra -Werror -fPIC -c -o "$object" "$from.c"
	fi
}

# Only a postmaster begins with -D. assert-server.sh keeps PostgreSQL's suppressions; VALGRIND_OPTS can name others.
wrap_in_valgrind()
{
	local suppressions

	[ ! -e "$bin/postgres.real" ] || return 0
	require_packages valgrind
	suppressions=$(find "$("$pg_config" --bindir)/.." -maxdepth 1 -name valgrind.supp -printf '--suppressions=%p')
	mv "$bin/postgres" "$bin/postgres.real"
	cat >"$bin/postgres" <<-END
		#!/bin/bash
		[ -n "\$PGQ_VALGRIND" ] && [ "\$1" = -D ] || exec -a "\$0" "\$0.real" "\$@"
		exec valgrind --quiet --leak-check=no --vgdb=no --error-markers=VALGRINDERROR-BEGIN,VALGRINDERROR-END $suppressions "\$0.real" "\$@"
	END
	chmod 0755 "$bin/postgres"
}

mkdir -p "$build" "$stage"
stage=$(cd "$stage" && pwd)
exec 9>"$build/.lock"
flock 9
[ "$checks" != coverage ] || link_shared_counts
build_extension
stage_server
[ "$checks" != sanitize ] || preload_sanitizer
[ "$checks" != valgrind ] || wrap_in_valgrind
make -s WERROR=$werror -C "$build/tree" PG_CONFIG="$pg_config" DESTDIR="$stage" install >"$build/log" 2>&1 ||
	{ cat "$build/log" >&2; die "make install into the stage failed"; }
[ -z "$next_format" ] ||
	install -D "$build/tree/$next_format" "$stage$("$pg_config" --pkglibdir)/next_format/pg_quorum.so"
cp "$repo"/test/lib/extension/* "$stage$("$pg_config" --sharedir)/extension/"
chmod 0755 "$stage"
echo "$bin"
