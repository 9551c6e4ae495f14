#!/bin/bash
# run.sh [FILE...] - clang-tidy on C (.clang-tidy) and shellcheck on scripts (make lint).
#
# Without arguments: every such file of the work tree, committed or not, but those
# of version 1.0. They are listed in exempt.list, so that no history is needed.
# A C file that has passed is checked again when it, a header of its or the linter changes.
# Ends with "lint: N passed, N failed", counting files, and with a status to match.
set -euo pipefail
# shellcheck source=test/lib/tools/lib.sh
. "$(dirname "$0")/../../lib/tools/lib.sh"
cd "$repo"

# C files and shell scripts, without what a build or a test run leaves in the tree.
sources()
{
	local file

	find . \( -name .git -o -name 'tmp_check*' -o -path ./pg_quorum -o -path ./debian/'*/*/*' \) -prune -o \
		-type f -printf '%P\n' | sort | while read -r file; do
		case ${file##*/} in
			*.[ch] | *.sh) echo "$file" ;;
			*.*) ;;
			*) ! head -n 1 "$file" | grep -qaE '^#!.*[/ ](ba|da)?sh\b' || echo "$file" ;;
		esac
	done
}

# A listed file that is gone has moved if an unlisted one has its name; each line excuses one file.
new_sources()
{
	local file
	local -A listed=() gone=()

	while read -r file; do
		listed[$file]=1
		[ -e "$file" ] || gone[${file##*/}]=$((${gone[${file##*/}]:-0} + 1))
	done < <(grep '^[^#]' test/source/lint/exempt.list)
	while read -r file; do
		if [ -n "${listed[$file]:-}" ]; then
			continue
		elif [ "${gone[${file##*/}]:-0}" -gt 0 ]; then
			gone[${file##*/}]=$((${gone[${file##*/}]} - 1))
		else
			echo "$file"
		fi
	done < <(sources)
}

# tidy FILE FLAG...
tidy()
{
	local inputs sum

	inputs=$(gcc -M -MT '' "${@:2}" "$1" | tr -d ":\\") || inputs=
	sum=$({ echo "$tidy_version $*"; xargs cat .clang-tidy <<<"$inputs"; } | sha256sum)
	[ -n "$inputs" ] && [ -e "$passed_before/${sum%% *}" ] ||
		clang-tidy-22 --quiet "$1" -- "${@:2}" || return 1
	touch "$passed_before/${sum%% *}"
}

# Assertions are on, since they tell the analyzer what cannot happen. The analyzer does not know the
# va_start() of C23.
check_file()
{
	local flags=(-x c -std=gnu23 -D_GNU_SOURCE -DUSE_ASSERT_CHECKING -DPGQ_WAIT_POINTS
		'-DPGQ_VERSION="0.0"'
		'-D__builtin_c23_va_start(list,...)=__builtin_va_start(list,0)'
		-Isrc -Itest -Itest/unit/raft -Itest/sim
		-isystem "$server_headers" -isystem "$client_headers")

	case $1 in
		src/*.h) tidy "$1" "${flags[@]}" -include postgres.h ;;
		*.[ch]) tidy "$1" "${flags[@]}" ;;
		*) shellcheck --external-sources --source-path="SCRIPTDIR:$repo:$repo/test/lib/tools" \
			--shell="$(shell_of "$1")" "$1" ;;
	esac
}

# A script without a first line that says so is sourced by bash.
shell_of()
{
	if head -n 1 "$1" | grep -qE '^#!.*[/ ](da)?sh\b'; then echo sh; else echo bash; fi
}

# Prints the verdict; findings go to stderr in one piece.
judge()
{
	local findings

	if findings=$(check_file "$1" 2>&1); then
		echo passed
	else
		say "$(grep -vE '^[0-9]+ warnings? generated' <<<"$findings")"
		echo failed
	fi
}

ensure_packages
command -v clang-tidy-22 >/dev/null || install_packages clang-tidy-22
command -v shellcheck >/dev/null || install_packages shellcheck
server_headers=$("$(find_pg_config)" --includedir-server)
client_headers=$("$(find_pg_config)" --includedir)
tidy_version=$(clang-tidy-22 --version)
passed_before=$(build_dir)/lint
mkdir -p "$passed_before"
find "$passed_before" -type f -mtime +30 -delete
export repo server_headers client_headers tidy_version passed_before
export -f judge tidy check_file shell_of say

# shellcheck disable=SC2016	# $1 is for the shell that xargs starts
verdicts=$(if [ $# -gt 0 ]; then printf '%s\n' "$@"; else new_sources; fi |
	xargs -r -d '\n' -n 1 -P "${JOBS:-2}" bash -c 'judge "$1"' -)
failed=$(grep -c failed <<<"$verdicts" || true)
[ "$failed" = 0 ] || say "lint: if one of these is a file of 1.0 under a new name," \
	"rename it in test/source/lint/exempt.list too"
echo "lint: $(grep -c passed <<<"$verdicts" || true) passed, $failed failed"
[ "$failed" = 0 ]
