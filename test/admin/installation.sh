#!/bin/bash
# installation.sh - follow doc/operating/installation.md on Debian's PostgreSQL with the
# installed package (package.sh deb), then fail over, upgrade and clone.
#
# Commands and configuration are read from the page. A machine is a network
# namespace with its own host name and PostgreSQL directories.
set -euo pipefail
. "$(dirname "$0")/../tools/lib.sh"

work=$(PGQ_TMP=/tmp new_work_dir installation)	# each machine has its own /dev/shm
net=${work##*/}
members=(berlin madrid warsaw)
declare -A address=([berlin]=10.0.0.1 [madrid]=10.0.0.2 [warsaw]=10.0.0.3 [lisbon]=10.0.0.4 [proxy]=10.0.0.9)
private_dirs='/etc/postgresql /var/lib/postgresql /var/log/postgresql /run/postgresql /dev/shm'
conf=/etc/postgresql/15/main
passed=0
cd "$work"

power_off()
{
	local pids

	while pids=$(ip netns pids "$net-$1") && [ -n "$pids" ]; do
		kill -9 $pids 2>/dev/null || true
	done
}

clean_up()
{
	local failed=$(($? != 0)) host

	for host in "${!address[@]}"; do
		power_off "$host"
		ip netns delete "$net-$host" || true
	done
	echo "installation: $passed passed, $failed failed"
	[ $failed = 0 ] && rm -rf "$work" || say "installation: everything is kept in $work"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

# on HOST COMMANDS. The machine's systemd, if any, is hidden: it manages other servers.
on()
{
	ip netns exec "$net-$1" unshare --uts bash -ec "hostname $1
		mount -t tmpfs none /run
		mount --bind $work/hosts /etc/hosts
		for dir in $private_dirs; do mkdir -p \$dir; mount --bind $work/$1\$dir \$dir; done
		$2"
}

# The code block of the page that contains this text.
block()
{
	awk -v text="$1" '/^```/ { if (inside && index(lines, text)) { printf "%s", lines; found = 1; exit }
		inside = !inside; lines = ""; next } { lines = lines $0 "\n" } END { exit !found }' "$repo/doc/operating/installation.md"
}

sql()
{
	on "$1" 'sudo -u postgres psql -XAtq -v ON_ERROR_STOP=1 shop' <<<"$2"
}

# application SQL [PORT]: by default HAProxy's port for writes
application()
{
	on proxy "PGPASSWORD='change me' psql -XAtq -v ON_ERROR_STOP=1 -h ${address[proxy]} -p ${2:-5000} -U app shop" <<<"$1"
}

# eventually WHAT PATTERN COMMAND...: polls until the output matches
eventually()
{
	local what=$1 pattern=$2 end=$((SECONDS + 90)) output

	shift 2
	until output=$("$@" 2>&1); [[ $output =~ $pattern ]]; do
		[ $SECONDS -lt $end ] || die "not ok - $what: $output"
		sleep 0.2
	done
	passed=$((passed + 1))
	say "ok - $what"
}

echo "127.0.0.1 localhost" >hosts
for host in proxy "${members[@]}" lisbon; do
	echo "${address[$host]} $host" >>hosts
	for dir in $private_dirs; do
		install -d -o postgres -g postgres "$work/$host$dir"
	done
	ip netns add "$net-$host"
	if [ $host = proxy ]; then
		ip -n "$net-proxy" link add name eth0 type bridge
	else
		ip -n "$net-proxy" link add name "$host" type veth peer name eth0 netns "$net-$host"
		ip -n "$net-proxy" link set dev "$host" master eth0 up
	fi
	on $host "ip address add ${address[$host]}/24 dev eth0; ip link set eth0 up; ip link set lo up"
done

# --- the page ---

for host in "${members[@]}" lisbon; do
	on "$host" 'pg_createcluster --locale C.UTF-8 --start 15 main -- --no-sync' >/dev/null	# as the server's package does
	{ block shared_preload_libraries; block quorum.http_address | grep -v quorum.ssl; } |
		sed "s/10.0.0.1/${address[$host]}/" >"$host$conf/conf.d/quorum.conf"
	on "$host" "$(block createdb)" >/dev/null
	[ "$host" != berlin ] ||
		eventually 'check_database misses the line in pg_hba.conf' 'error.pg_hba.conf' sql berlin 'SELECT * FROM quorum.check_database()'
	block quorum_member >>"$host$conf/pg_hba.conf"
	on "$host" 'pg_ctlcluster 15 main reload'
done
eventually 'and then only TLS' '^quorum.ssl$' sql berlin 'SELECT object FROM quorum.check_database()'
sql lisbon "ALTER SYSTEM SET listen_addresses = localhost" >/dev/null
on lisbon 'pg_ctlcluster 15 main restart'
eventually 'pg_quorum check reports other obstacles at once' 'listen_addresses' on lisbon 'sudo -u postgres pg_quorum check'

token=
while read -r line; do
	statement=${line#*=# }
	output=$(sql "${line%%=#*}" "${statement/pgq1-5f2c.../$token}")
	[[ $output != pgq1-* ]] || token=$output
done < <(block create_cluster; block 'CREATE ROLE app')
eventually 'pg_quorum is in the PATH, and shows three members' 'berlin.*madrid.*warsaw' on madrid 'sudo -u postgres pg_quorum status'

{ cat /etc/haproxy/haproxy.cfg; block 'listen writes'; } >haproxy.cfg
on proxy "mkdir /run/haproxy; haproxy -q -D -f $work/haproxy.cfg"
for host in "${members[@]}"; do
	eventually "HAProxy reaches $host" "^$host$" application 'SHOW quorum.node_name' 5001
done
eventually 'and sends writes to berlin' '^berlin$' application 'SHOW quorum.node_name'
application 'CREATE TABLE t (id serial PRIMARY KEY)'

# --- life after the page ---

while [ ! -e stop ] && [ -e "/proc/$$" ]; do
	id=$(application 'INSERT INTO t DEFAULT VALUES RETURNING id' 2>/dev/null) && echo "$id"
done >acknowledged &
writer=$!

writes_continue()
{
	eventually "the application writes $1" '^[0-9]+$' sed -n "$(($(wc -l <acknowledged) + 10))p" acknowledged
}

writes_continue 'through HAProxy'
leader=$(sql berlin 'SELECT leader FROM quorum.status')
power_off "$leader"
writes_continue 'after the leader was killed'
eventually 'the server restarts' '^$' on "$leader" 'pg_ctlcluster 15 main start >/dev/null'
eventually 'and is ready' '^200$' on proxy "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://$leader:8008/ready"

for host in "${members[@]}"; do
	on "$host" 'sudo -u postgres pg_quorum -q upgrade' >/dev/null
	writes_continue "after pg_quorum upgrade on $host"
done

sql berlin "CREATE ROLE dba LOGIN SUPERUSER PASSWORD 'dba'"
echo 'host all,replication dba samenet scram-sha-256' >>"berlin$conf/pg_hba.conf"
on berlin 'pg_ctlcluster 15 main reload'
echo '*:*:*:dba:dba' | install -o postgres -m 0600 /dev/stdin lisbon/var/lib/postgresql/.pgpass
on lisbon "$(block 'pg_quorum clone')" >/dev/null
eventually 'a clone becomes the fourth voter' '^4$' sql madrid 'SELECT count(*) FROM quorum.members WHERE is_voter'

touch stop
wait $writer || true
for host in "${members[@]}" lisbon; do
	eventually "$host has every acknowledged row" "^$(wc -l <acknowledged)$" \
		sql "$host" "SELECT count(*) FROM t WHERE id IN ($(paste -s -d , acknowledged))"
done
