# lib.sh - what the benchmarks share: a work directory, the staged server in it,
# and an end of all that runs there. Sourced.
. "$(dirname "$0")/../lib/tools/lib.sh"

# What is measured is what users install.
export PGQ_CHECKS=none

# For connections by TCP, which any local user could open.
PGPASSWORD=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
export PGPASSWORD

# only what runs in our directory, by pid
bench_clean_up()
{
	local pid

	cd /
	for pid in $(cd /proc && echo [0-9]*); do
		case $(readlink "/proc/$pid/cwd" 2>/dev/null)/ in
			"${work:?}"/*) kill -9 "$pid" 2>/dev/null || true ;;
		esac
	done
	rm -rf "$work"
}

# $1: name of the benchmark; $2: its Perl script. Sets work and bin, goes there.
bench_begin()
{
	ensure_packages
	work=$(new_work_dir "$1")
	trap bench_clean_up EXIT
	trap 'exit 130' INT TERM
	mkdir "$work/stage"
	bin=$("$repo/test/lib/tools/stage.sh" "$work/stage")
	install -m 644 "$repo/test/bench/$2" "$repo/test/bench/Bench.pm" "$work/"
	cd "$work"
}
