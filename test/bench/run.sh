#!/bin/bash
# run.sh - pg_quorum against the alternatives, side by side on this machine (bench.pl).
#	BENCH=full	also Galera and scaling; writes the tables into doc/performance.md
#	BENCH=tmpfs	data in /dev/shm: the protocol and CPU alone
#	PARTS		some of "goals cost members async larger galera scaling reads"
#	SECONDS_EACH	length of one measurement (2)
#	ROUNDS		measurements of each side (3)
#	CONF		more settings for the members
set -euo pipefail
. "$(dirname "$0")/lib.sh"

case "${BENCH:-} ${PARTS:-}" in
	tmpfs*) export PGQ_TMP=/dev/shm ;;&
	'full ' | *galera*)
		[ -x /usr/sbin/mariadbd ] && command -v sysbench >/dev/null ||
			install_packages mariadb-server galera-4 sysbench rsync lsof ;;
esac
bench_begin bench bench.pl
as_server env PATH="$bin:$PATH" perl bench.pl | tee results | grep --line-buffered -v '^<!--'
[ "${BENCH:-}" != full ] ||
	perl -0pi -e 'BEGIN { %new = `cat results` =~ /<!-- (\w+) -->(.*?)<!-- end -->/gs }
		s{(<!-- (\w+) -->)(.*?)(<!-- end -->)}{$1 . ($new{$2} // $3) . $4}gse' "$repo/doc/performance.md"
