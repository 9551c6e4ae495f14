#!/bin/bash
# driver.sh CLIENT FUNCTION - calls that function of CLIENT/client.sh.
#
# install_client runs in $cache, outside the repository, and is idempotent. The servers
# get the control files and scripts that it puts into $cache/extension.
# run_client runs as the servers' user in an empty directory. libpq's variables name an
# empty database; CLIENT_PORTS has the ports of all three members (of a plain server, or
# with WRITERS=one: PGPORT three times). It prints "ok NAME" or "not ok NAME # reason" for each
# test, and fails only if it did not run to its end.
# server_settings prints lines for postgresql.conf. Its argument has the libraries to preload first.
#
# A client that reconnects also has keep_working, for outages.pl. It does pieces of work, numbered
# from 1, until the file "stop" exists, and prints "done NUMBER", "failed ERROR" or "wrong RESULT"
# for each. stored_work prints the numbers that the database has, in its order.
#
# A client that makes its own databases and roles has follow_guide in place of run_client, for guides.pl.
# It begins as the superuser in the database "postgres". Other roles need their passwords. It may call outage.
set -euo pipefail
. "$(dirname "$0")/../../lib/tools/lib.sh"

here=$repo/test/long/clients/$1
cache=$CLIENT_CACHE/$1
export NODE_PATH=$cache/node_modules PYTHONPATH=$repo/test/long/clients \
	PYTHONDONTWRITEBYTECODE=1 LC_ALL=C.UTF-8

# Unpacks a Debian source package as $cache/source.
need_source()
{
	[ ! -d source ] || return 0
	require_packages dpkg-dev
	debian_source bookworm "$1"
	mv "$1"-*/ source
}

# Unpacks Debian packages as $cache/PACKAGE, without installing them.
need_files_of()
{
	local package

	for package; do
		[ -d "$package" ] || { apt-get -qq download "$package" && dpkg -x "$package"_*.deb "$package"; }
	done
}

# The same for a server, whose package would set up and start a service. Installs its libraries and Ruby modules.
need_program()
{
	local packages

	need_files_of "$1"
	mapfile -t packages < <(dpkg-deb -f "$1"_*.deb Depends | tr -d ' ' | tr , '\n' | grep -v '|' | grep -oE '^(lib|ruby-)[a-z0-9.+-]*')
	require_packages "${packages[@]}"
}

need_modules()
{
	[ "$(cat modules 2>/dev/null)" != "$*" ] || return 0
	command -v npm >/dev/null || install_packages npm
	npm install --prefix . --no-audit --no-fund --ignore-scripts --legacy-peer-deps --loglevel=error "$@"
	echo "$*" >modules
}

# need_conda DIRECTORY PACKAGE...: from conda-forge, for what Debian 12 lacks.
need_conda()
{
	[ ! -d "$1/bin" ] || return 0
	command -v micromamba >/dev/null || die "$2 comes from conda-forge, which takes micromamba"
	micromamba create -q -y -p "$cache/$1" --override-channels -c conda-forge "${@:2}"
}

# step NAME COMMAND...: one test, which passes if the command succeeds.
step()
{
	local name=$1 output

	shift
	if output=$("$@" 2>&1); then
		echo "ok $name"
	else
		echo "not ok $name # $(grep -m 1 -A 1 -i error <<<"$output" | tr '\n' ' ' || tail -n 1 <<<"$output")"
		printf '%s\n' "$output" | sed 's/^/# /'
	fi
}

# outage kill|stop|move: the writer changes in that way, or the plain server is restarted. Returns when PGPORT takes writes again.
outage()
{
	echo "$1" >"$HOME/outage.new"
	mv "$HOME/outage.new" "$HOME/outage"
	while [ -e "$HOME/outage" ]; do
		sleep 0.1
	done
}

# repeat_work COMMAND: for keep_working. The command gets the number.
repeat_work()
{
	local n output

	for ((n = 1; ; n++)); do
		[ ! -e stop ] || return 0
		if output=$("$1" $n 2>&1); then
			echo "done $n"
		else
			echo "failed $output"
		fi
		sleep 0.5
	done
}

# with_several_writers NAME=VALUE...: the settings of pg_quorum that steps on different members get,
# unless the run has none.
with_several_writers()
{
	[ "${WRITERS:-}" = one ] || [ -n "${DEFAULTS:-}" ] ||
		export PGOPTIONS="${PGOPTIONS:-} ${*/#/-c quorum.}"
}

sql()
{
	psql -XAtq -v ON_ERROR_STOP=1 "$@"
}

# returns EXPECTED QUERY [OPTION...]
returns()
{
	diff <(echo "$1") <(sql -c "$2" "${@:3}")
}

# Below those of the test's servers. Zabbix takes none above 32767.
free_port()
{
	perl -MIO::Socket::INET -e 'do { $port = 8000 + int rand 2000 } until IO::Socket::INET->new(Listen => 1, LocalAddr => "127.0.0.1:$port"); print $port'
}

# start_server DIRECTORY PORT [OPTION...]: a further server, until the driver exits.
start_server()
{
	pg_ctl -s -w -D "$1" -l "$1.log" -o "-p $2 -k $PGHOST -c listen_addresses= ${*:3}" start >/dev/null
}

stop_servers()
{
	local file

	jobs -pr | xargs -r kill || true
	for file in */postmaster.pid; do
		[ ! -e "$file" ] || pg_ctl -s -D "${file%/*}" -m immediate stop
	done
}

# eventually COMMAND...: tries for a minute.
eventually()
{
	local end=$((SECONDS + 60))

	until "$@" >/dev/null 2>&1 || [ $SECONDS -gt $end ]; do
		sleep 0.3
	done
	[ $SECONDS -le $end ] || "$@"
}

server_settings()
{
	:
}

stored_work()
{
	sql -c 'SELECT n FROM work ORDER BY id'
}

. "$here/client.sh"
if [ "$2" = install_client ]; then
	umask 022
	mkdir -p "$cache"
	cd "$cache"
elif [[ $2 =~ ^(run_client|keep_working|follow_guide)$ ]]; then
	trap stop_servers EXIT
fi
"${@:2}"
