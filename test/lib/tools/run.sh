#!/bin/bash
# run.sh regress|isolation|pgtap|surface|tap|unit|sim [FILE...] - run one layer of the
# tests, or some files of it, on a private staged server (stage.sh).
#
#	test/lib/tools/run.sh regress sql/status.sql
#	test/lib/tools/run.sh tap test/t/rows/001_statements.pl
#	test/lib/tools/run.sh surface --append	list what is public and not listed yet
#	test/lib/tools/run.sh surface --write	write doc/reference (make reference)
#
# Prints one line, "LAYER: N passed, N failed", which counts test cases, and on failure
# what failed and where everything is kept. A failed assertion or a sanitizer's report
# in any server's log fails the run. Sockets, ports, data and logs are private to the
# run, so that any number of them can go on side by side.
#	PGQ_STAGE	use this stage, made before by stage.sh
#	PGQ_EXTENSIONS	folders with control files and scripts for the servers of layer tap
#	PGQ_KEEP=1	keep the work directory of a run that passed, too
#	PGQ_RESULTS	append "LAYER PASSED FAILED" to this file
#	TAP_JOBS	so many files of layer tap at a time
#	TAP_SLOWEST	print so many of the slowest files of layer tap
#	PROGRESS_SECONDS	how often layer tap says how many files are done (30)
#	VERBOSE=1	show the output of the runners as it comes
# and those of stage.sh.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

layer=${1:?usage: run.sh regress|isolation|pgtap|surface|tap|unit|sim [FILE...]}
shift
work=$(new_work_dir "$layer")
log=$work/output
: >"$log"
passed=0
failed=0

# Everything that runs in our work directory, data directories included.
processes_of_run()
{
	find /proc/[0-9]*/cwd -maxdepth 0 \( -lname "$work" -o -lname "$work/*" \) 2>/dev/null | cut -d/ -f3 | grep -vx $$ || true
}

clean_up()
{
	local pids

	cd /
	pids=$(processes_of_run)
	[ -z "$pids" ] || kill -9 $pids 2>/dev/null || true
	[ "${finished:-no}" = yes ] || failed=$((failed + 1))
	echo "$layer: $passed passed, $failed failed"
	[ -z "${PGQ_RESULTS:-}" ] || echo "$layer $passed $failed" >>"$PGQ_RESULTS"
	if [ "$failed" != 0 ]; then
		say "$layer: everything is kept in $work, output first"
	elif [ -z "${PGQ_KEEP:-}" ]; then
		rm -rf "$work"
	fi
}
trap clean_up EXIT
trap 'exit 130' INT TERM

# cmd > log, shown as it comes if so wanted; its status is ours.
logged()
{
	if [ -n "${VERBOSE:-}" ]; then
		"$@" 2>&1 | tee -a "$log" >&2
	else
		"$@" >>"$log" 2>&1
	fi
}

count()
{
	grep -cE "$1" "$log" || true
}

need_stage()
{
	stage=${PGQ_STAGE:-}
	if [ -z "$stage" ]; then
		ensure_packages
		stage=$work/stage
		mkdir "$stage"
		"$repo/test/lib/tools/stage.sh" "$stage" >/dev/null
	fi
	pg_config=$(find_pg_config)
	bin=$stage$("$pg_config" --bindir)
	pgxs_tests=$(dirname "$(dirname "$("$pg_config" --pgxs)")")/test
}

# What the servers' user reads and writes is a copy: the repository may lie
# where only its owner can look.
copy_tests()
{
	local part

	mkdir "$work/run"
	for part in Makefile pg_quorum.control README.md contrib doc sql expected specs test; do
		[ ! -e "$repo/$part" ] || cp -r "$repo/$part" "$work/run/"
	done
	chmod -R a+rX "$work/run"
	chown -R "$server_user" "$work/run"
}

free_port()
{
	perl -MIO::Socket::INET -e 'print IO::Socket::INET->new(Listen => 1,
		LocalAddr => "127.0.0.1")->sockport'
}

names_of()
{
	local file

	for file; do
		file=${file##*/}
		echo "${file%.*}"
	done
}

# $1: the runner; $2: folder; $3: suffix; $4: name of the test that comes first
run_pg_regress()
{
	local runner=$1 folder=$2 suffix=$3 first=$4 conf=$work/run/test/private.conf
	local status=0
	shift 4

	copy_tests
	[ $# -gt 0 ] || set -- "$work/run/$folder"/*."$suffix"
	[ -e "$work/run/$folder/$first.$suffix" ] || die "no $folder/$first.$suffix"
	{
		cat "$work/run/test/regress.conf"
		echo "quorum.address = '127.0.0.1:$(free_port)'"
		echo "unix_socket_permissions = 0777"
	} >"$conf"
	mkdir "$work/run/out"
	chown "$server_user" "$work/run/out"
	cd "$work/run"
	# After a crash a later file may wait for a lock forever.
	logged as_server env PATH="$bin:$PATH" timeout --foreground 600 "$runner" --bindir="$bin" \
		--temp-instance="$work/run/tmp_check" --temp-config="$conf" \
		--inputdir="$work/run" --outputdir="$work/run/out" \
		--use-existing --dbname=postgres --no-locale --encoding=UTF8 \
		"$first" $(names_of "$@" | grep -vx "$first" | sort -u) || status=$?
	passed=$(count '(^ok |\.\.\. ok)')
	failed=$(count '(^not ok |\.\.\. FAILED)')
	[ "$status" = 0 ] || [ "$failed" -gt 0 ] || failed=1
	[ "$failed" = 0 ] || cat "$work/run/out/regression.diffs" >&2 2>/dev/null || true
}

# Tests of one file whose names differ only in their numbers (of a round, a seed, a
# member) are one case, so that the count does not depend on how often a loop ran.
count_tap_cases()
{
	awk '/^\[[0-9:]+\] / { file = $2 }
		/^(not )?ok [0-9]/ {
			name = $0
			sub(/^(not )?ok [0-9]+ */, "", name)
			gsub(/[0-9]+/, "N", name)
			bad[file, name ~ /^-/ ? name : NR] += /^not/
		}
		/^ok [0-9]+ # [Ss][Kk][Ii][Pp]|^\[.* skipped: / { print "  " file ": " $0 >"/dev/stderr" }
		END { for (name in bad) n[bad[name] > 0]++; print n[0] + 0, n[1] + 0 }' "$log"
}

# A server restarts after a crash, and the test may well pass.
check_server_logs()
{
	local report='^TRAP: |assertion failed at |[Aa]ssertion [`"].* failed|terminated by signal 11'
	local files

	report+='|ERROR: AddressSanitizer|: runtime error: |write past chunk end|problem in alloc set|VALGRINDERROR-BEGIN'
	files=$(grep -rlsE --include='*.log' "$report" "$work/run") || [ -n "$files" ] || return 0
	say "reports in these logs:" $files
	# the first with its backtrace, then one for each place
	grep -a -m 1 -A 20 -E "$report" "${files%%$'\n'*}" >&2
	grep -ahE "$report" $files | sed -E 's/0x[0-9a-f]+|PID:? [0-9]+|^==[0-9]+==|^[0-9: .-]+ [A-Z]+ [^ ]+//g' |
		sort -u | sed -n 1,40p >&2
	failed=$((failed + 1))
}

# make_part PART TARGET: make in test/PART, in a directory that is kept between runs.
# It is emptied when a source or header is not what and where it was built from: the times of
# files say nothing across checkouts. Sets built; the caller's subshell holds the lock.
make_part()
{
	local make sources sum

	built=$(build_dir)/test-${1##*/}-$2
	make=(make -s -j"${JOBS:-2}" -C "$repo/test/$1" BUILD="$built" PG_CONFIG="$(find_pg_config)" "$2")
	exec 9>"$built.lock"
	flock 9
	sources=$("${make[@]}" -n -B | grep -oE '/[^ ]+\.c\b' | sort -u |
		xargs -r gcc -MM -MG -I"$repo/src" -I"$repo/test/unit/raft" -I"$repo/test/sim" |
		grep -oE '/[^ ]+\.[ch]\b' | sort -u) || true
	sum=$({ find_pg_config; echo "$repo"; cat "$repo/test/$1/Makefile" $sources; } | cksum)
	[ "$sum" = "$(cat "$built.sum" 2>/dev/null)" ] || rm -rf "$built"
	echo "$sum" >"$built.sum"
	"${make[@]}"
}

run_prove()
{
	local status=0

	logged as_server env PATH="$bin:$PATH" LC_ALL=C LANG=C.UTF-8 "$@" || status=$?
	read -r passed failed < <(count_tap_cases)
	[ "$status" = 0 ] || [ "$failed" -gt 0 ] || failed=1
	[ "$failed" = 0 ] || sed -n '/^Test Summary Report/,$p' "$log" >&2
	[ "$failed" = 0 ] || grep -B1 -A12 '^ *not ok' "$log" | head -n 120 >&2 || true
	# A test's reasons come at once, and so stand far from its result.
	[ "$failed" = 0 ] ||
		grep -A8 '^#   Failed test' "$log" | grep '^#' | cut -c1-400 | head -n 60 >&2 || true
}

# $1: the number of files. prove prints a file's name when that has ended. clean_up ends the loop.
show_progress()
{
	while sleep "${PROGRESS_SECONDS:-30}" && [ -e "/proc/$$" ]; do
		say "  tap: $(count '^\[[0-9:]+\] .*\.pl ') of $1 files done after $((SECONDS / 60)) min $((SECONDS % 60)) s," \
			"$(count '^Dubious, ') of them with failures"
	done &
	disown
}

# prove names a file before its results, and ends the results of a file that passed with its time.
show_slowest()
{
	echo "the slowest files:"
	awk '/^\[[0-9:]+\] .*\.pl / { file = $2 } /^ok +[0-9]+ ms / { printf "%6.0f s  test/%s\n", $2 / 1000, file }' "$log" |
		sort -rn | sed -n "1,$1p"
}

run_tap()
{
	local file

	copy_tests
	[ $# -gt 0 ] || set -- $("$repo/test/lib/tools/suite.pl" world)
	for file; do
		[ -n "$(tap_files "$file")" ] || die "no test $file"
	done
	set -- $(tap_files "$@")
	cd "$work/run/test"
	(make_part lib/tools tools && cp "$built"/* .)
	find lib/tools/extensions ${PGQ_EXTENSIONS:-} -type f \
		-exec cp --remove-destination -t "$("$bin/pg_config" --sharedir)/extension" {} +
	(make_part long/fault tools && cp -r "$built" fault-tools)
	if grep -qs PGQ_RELEASES "$@"; then
		PGQ_RELEASES=$("$repo/test/lib/tools/release.sh" "$stage/releases")
		export PGQ_RELEASES
	fi
	mkdir state
	chown "$server_user" state
	mkdir path
	cp lib/tools/initdb path
	[ $# = 1 ] || show_progress $#
	run_prove env PATH="$work/run/test/path:$bin:$PATH" PGQ_BIN="$bin" PGQ_TEMPLATES="$work/run/test/state/templates" \
		PG_REGRESS="$pgxs_tests/regress/pg_regress" \
		TESTDIR="$work/run/test/state" TESTDATADIR="$work/run/test/state/tmp_check" \
		TESTLOGDIR="$work/run/test/state/tmp_check/log" PGQ_TEST_DIR="$work/run/test" \
		PGQ_LOAD="$work/run/test/load" PGQ_FAULT_LIBRARY="$work/run/test/faults.so" \
		PGQ_FAULT_TOOLS="$work/run/test/fault-tools" \
		prove -v --timer -j "${TAP_JOBS:-1}" -I "$pgxs_tests/perl" -I "$work/run/test/lib/perl" "$@"
	[ -z "${TAP_SLOWEST:-}" ] || show_slowest "$TAP_SLOWEST"
}

start_server()
{
	local data=$work/run/data

	as_server "$bin/initdb" -A trust -N -D "$data" --no-locale --encoding=UTF8 >>"$log" 2>&1
	{
		cat "$work/run/test/regress.conf"
		echo "quorum.address = '127.0.0.1:$(free_port)'"
		echo "listen_addresses = ''"
		echo "unix_socket_directories = '$work/run'"
		echo "unix_socket_permissions = 0700"
	} | as_server tee -a "$data/postgresql.conf" >/dev/null
	as_server "$bin/pg_ctl" -D "$data" -l "$work/run/server.log" -w start >>"$log" 2>&1 ||
		{ tail -n 20 "$work/run/server.log" >&2; die "the server did not start"; }
}

run_pgtap()
{
	local psql=("$bin/psql" -X -q -h "$work/run" -d postgres)

	copy_tests
	[ $# -gt 0 ] || set -- "$repo"/test/pgtap/*.sql
	cd "$work/run"
	start_server
	logged as_server "${psql[@]}" -v ON_ERROR_STOP=1 -f sql/init.sql \
		-c 'CREATE EXTENSION pgtap' || die "set-up failed, see $log"
	run_prove prove -v --timer --exec "${psql[*]} -A -t -P pager=off -v ON_ERROR_STOP=1 -f" \
		$(for file; do echo "test/pgtap/${file##*/}"; done)
	as_server "$bin/pg_ctl" -D "$work/run/data" -m fast -w stop >>"$log" 2>&1 || failed=$((failed + 1))
}

# Is everything in test/source/surface/public.list there, and everything public listed and in the
# reference?
run_surface()
{
	local psql=("$bin/psql" -X -q -A -t -h "$work/run" -d postgres -v ON_ERROR_STOP=1)
	local errcodes append= write=

	case "$*" in
		'') ;;
		--append) append=$1 ;;
		--write) write=$1 ;;
		*) die "layer surface takes --append or --write" ;;
	esac
	errcodes=$("$pg_config" --sharedir)/errcodes.txt
	copy_tests
	cd "$work/run"
	start_server
	as_server "${psql[@]}" -c 'CREATE EXTENSION pg_quorum' \
		-f test/source/surface/catalog.sql >"$work/catalog"
	as_server "${psql[@]}" -f test/source/surface/reference.sql >"$work/reference"
	as_server "$bin/pg_ctl" -D "$work/run/data" -m fast -w stop >>"$log" 2>&1
	perl "$repo/test/source/surface/surface.pl" "$repo" "$errcodes" $append \
		<"$work/catalog" >>"$log"
	perl "$repo/test/source/surface/reference.pl" "$repo" "$errcodes" $write \
		<"$work/reference" >>"$log"
	read -r passed failed < <(count_tap_cases)
}

# The pure C parts: each has a Makefile that builds outside the tree and prints
# "N passed, N failed".
run_make()
{
	local part output status counts p f

	ensure_packages
	for part; do
		status=0
		output=$log.${part##*/}
		: >"$output"
		(make_part "$part" "${TARGET:-check}") >"$output" 2>&1 || status=$?
		[ -z "${VERBOSE:-}" ] || cat "$output" >&2
		p=0 f=0
		while read -r counts; do
			p=$((p + ${counts%% passed*}))
			counts=${counts#*, }
			f=$((f + ${counts%% failed*}))
		done < <(grep -oE '[0-9]+ passed, [0-9]+ failed' "$output")
		[ $((p + f)) -gt 0 ] && { [ "$status" = 0 ] || [ $f -gt 0 ]; } || f=$((f + 1))
		say "  $part: $p passed, $f failed"
		grep '^  [a-z_.]*: skipped, ' "$output" >&2 || true
		[ $f = 0 ] || { grep -m 20 -B1 ^FAILED "$output" || true; tail -n 20 "$output"; } >&2
		passed=$((passed + p))
		failed=$((failed + f))
	done
}

case $layer in
	regress)
		need_stage
		run_pg_regress "$pgxs_tests/regress/pg_regress" sql sql init "$@"
		;;
	isolation)
		need_stage
		run_pg_regress "$pgxs_tests/isolation/pg_isolation_regress" specs spec \
			isolation_init "$@"
		;;
	pgtap)
		need_stage
		run_pgtap "$@"
		;;
	surface)
		need_stage
		run_surface "$@"
		;;
	tap)
		need_stage
		run_tap "$@"
		;;
	unit)
		[ $# -gt 0 ] || set -- $(cd "$repo/test" && dirname -- {unit,source,long}/*/Makefile)
		run_make "$@"
		;;
	sim)
		run_make sim
		;;
	*)
		die "no layer $layer"
		;;
esac

check_server_logs
finished=yes
[ "$failed" = 0 ]
