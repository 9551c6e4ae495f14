#!/bin/bash
# release.sh DIR - build each commit of test/releases from the git history, and
# stage a server with it in DIR/COMMIT (stage.sh). DIR/COMMIT/source gets its tests and manual.
#
# Prints "COMMIT=BINDIR ...". run.sh passes that to every TAP file that mentions
# PGQ_RELEASES, in the variable of that name. BINDIR's parent is an install_path
# for PostgreSQL::Test::Cluster. A source tree without history has no releases.
# RELEASES names the commits, if only some are wanted.
set -euo pipefail
# shellcheck source=test/lib/tools/lib.sh
. "$(dirname "$0")/lib.sh"

dir=${1:?usage: release.sh DIR}

while read -r commit _; do
	[[ " ${RELEASES:-$commit} " == *" $commit "* ]] || continue
	if ! git -C "$repo" cat-file -e "$commit^{commit}" 2>/dev/null; then
		say "release $commit is not in the history of this source tree"
		continue
	fi
	# Without optimization it builds in a third of the time.
	bin=$(PGQ_REV=$commit COPT='-O0 -g0' "$repo/test/lib/tools/stage.sh" "$dir/$commit" </dev/null)
	mkdir -p "$dir/$commit/source"
	git -C "$repo" archive "$commit" | tar -x -C "$dir/$commit/source" --anchored --exclude=src
	printf '%s=%s ' "$commit" "$bin"
done < <(grep -v '^#' "$repo/test/releases")
