#!/bin/bash
# next-version.sh [VERSION] - freeze HEAD as a release, and begin the next
# version: by default the next minor one. Run as make next-version.
set -euo pipefail
cd "$(dirname "$0")/../../.."

released=$(sed -n "s/^default_version = '\(.*\)'/\1/p" pg_quorum.control)
next=${1:-${released%.*}.$((${released#*.} + 1))}

if ! [[ $next =~ ^[0-9]+\.[0-9]{1,2}$ ]] || ! printf '%s\n' "$released" "$next" | sort -CVu; then
	echo "the next version must have the form MAJOR.MINOR, and be above $released" >&2
	exit 1
fi
if [ -n "$(git status --porcelain --untracked-files=no)" ]; then
	echo "HEAD becomes the release: commit or stash your changes first" >&2
	exit 1
fi

# The scripts as this release builds them never change again.
MAKEFLAGS='' make -s scripts
mv pg_quorum--"$released".sql pg_quorum--*--"$released".sql src/upgrade/released/

# The next update script is derived from this install script, and the converter reads that of 1.0.
former=$(tail -n 1 test/releases | cut -f 2)
rm "src/upgrade/released/pg_quorum--$former.sql"

# What stands below the first empty line concerns only the former release.
sed -i '/^$/,$d' src/upgrade/update/before.sql src/upgrade/update/after.sql \
	test/long/compat/differences.list

# Only the last release is upgraded while its cluster runs.
sed -i 's/\trolling$/\tstopped/' test/releases
printf '%s\t%s\trolling\n' "$(git rev-parse --short HEAD)" "$released" >>test/releases
name=PGQ_V${released/./_}
sed -i -e "s/^\(#define PGQ_LAST_RELEASE\t\).*/\1$name/" \
	-e "/^#define $name\t/a #define PGQ_V${next/./_}\t$((${next%.*} * 100 + 10#${next#*.}))" \
	src/node/version.h

sed -i "s/^default_version = .*/default_version = '$next'/" pg_quorum.control
sed -i "/meta-spec/,\$!s/\"version\": \"$released.0\"/\"version\": \"$next.0\"/" META.json
sed -i "0,/^## /s//## $next\n\n&/" CHANGELOG.md
sed -i "1i pg-quorum ($next.0) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n$(grep -m1 -o '^ -- .*>' debian/changelog)  $(date -R)\n" debian/changelog
git add -u
git add src/upgrade/released
echo "$released is frozen, and this is $next: review and commit"
