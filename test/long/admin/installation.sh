#!/bin/bash
# installation.sh - follow doc/operating/installation.md on Debian's PostgreSQL with the
# installed package (package.sh deb), then fail over, upgrade and clone.
#
# Commands and configuration are read from the page. A machine is a network
# namespace with its own host name and PostgreSQL directories.
set -euo pipefail
. "$(dirname "$0")/machines.sh" installation

members=(berlin madrid warsaw)
declare -A address=([berlin]=10.0.0.1 [madrid]=10.0.0.2 [warsaw]=10.0.0.3 [lisbon]=10.0.0.4 [proxy]=10.0.0.9)
private_dirs='/etc/postgresql /var/lib/postgresql /var/log/postgresql /run/postgresql /dev/shm'
conf=/etc/postgresql/15/main

# on HOST COMMANDS. The machine's systemd, if any, is hidden: it manages other servers.
on()
{
	ip netns exec "$net-$1" unshare --uts bash -ec "hostname $1
		mount -t tmpfs none /run
		mount --bind $work/$1.hosts /etc/hosts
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

for host in proxy "${members[@]}" lisbon; do
	add_machine "$host" "${address[$host]}"
	echo "127.0.1.1 $host" >>"$host.hosts"	# as Debian's installer writes it
	for other in "${!address[@]}"; do
		[ "$other" = "$host" ] || echo "${address[$other]} $other" >>"$host.hosts"
	done
	for dir in $private_dirs; do
		install -d -o postgres -g postgres "$work/$host$dir"
	done
done

# --- the page ---

on proxy "$(block 'openssl rand')"
for host in "${members[@]}" lisbon; do
	on "$host" 'pg_createcluster --locale C.UTF-8 --start 15 main -- --no-sync' >/dev/null	# as the server's package does
	{ block shared_preload_libraries; block quorum.http_address; } >"$host$conf/conf.d/quorum.conf"
done
on berlin "$(block 'install -o')"
eventually 'check_database misses the line in pg_hba.conf' 'error.pg_hba.conf' sql berlin 'SELECT * FROM quorum.check_database()'
for host in "${members[@]}" lisbon; do
	block quorum_member >>"$host$conf/pg_hba.conf"
done
on berlin 'pg_ctlcluster 15 main reload'
eventually 'and then nothing' '^0$' sql berlin 'SELECT count(*) FROM quorum.check_database()'
sql berlin "ALTER SYSTEM SET listen_addresses = localhost" >/dev/null
on berlin 'pg_ctlcluster 15 main restart'
eventually 'pg_quorum check reports other obstacles at once' 'listen_addresses' on berlin 'sudo -u postgres pg_quorum check'
sql berlin "ALTER SYSTEM RESET listen_addresses" >/dev/null

for host in warsaw berlin madrid; do
	on "$host" "$(block 'install -o')"
done
eventually 'the three form a cluster' '^3$' sql berlin 'SELECT count(*) FROM quorum.members WHERE is_voter'
eventually 'which takes writes' '^off$' sql berlin 'SHOW transaction_read_only'
while read -r line; do
	sql "${line%%=#*}" "${line#*=# }" >/dev/null
done < <(block 'CREATE ROLE app')
eventually 'pg_quorum is in the PATH, and shows three members' 'berlin.*madrid.*warsaw' on madrid 'sudo -u postgres pg_quorum status'
on madrid 'pg_createcluster --start 15 other -- --no-sync' >/dev/null
eventually 'beside another cluster it takes the one that psql takes' 'berlin.*madrid.*warsaw' on madrid 'sudo -u postgres pg_quorum status'
eventually 'or the one that it is told' 'run CREATE EXTENSION' \
	on madrid 'sudo -u postgres pg_quorum --cluster 15/other status'
on madrid 'pg_dropcluster --stop 15 other'

# as HAProxy's unit of systemd does
block EXTRAOPTS | sed "s|/etc/haproxy/pg_quorum.cfg|$repo/contrib/haproxy/haproxy.cfg|" >haproxy.default
on proxy "mkdir /run/haproxy; set -a; . $work/haproxy.default; haproxy -q -D -f /etc/haproxy/haproxy.cfg \$EXTRAOPTS"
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
victim=$(sql berlin 'SELECT writer FROM quorum.status')
power_off "$victim"
writes_continue 'after the writer was killed'
eventually 'the server restarts' '^$' on "$victim" 'pg_ctlcluster 15 main start >/dev/null'
eventually 'and is ready' '^200$' on proxy "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://$victim:8008/ready"

for host in "${members[@]}"; do
	on "$host" 'sudo -u postgres pg_quorum -q upgrade' >/dev/null
	writes_continue "after pg_quorum upgrade on $host"
done

on berlin 'sudo -u postgres pg_quorum -q switchover berlin' >/dev/null
writes_continue 'after a switchover'
sql berlin "CREATE ROLE dba LOGIN SUPERUSER PASSWORD 'dba'"
echo 'host all,replication dba samenet scram-sha-256' >>"berlin$conf/pg_hba.conf"
on berlin 'pg_ctlcluster 15 main reload'
echo '*:*:*:dba:dba' | install -o postgres -m 0600 /dev/stdin lisbon/var/lib/postgresql/.pgpass
on lisbon "$(block 'install -o' | grep -v restart)"
on lisbon "$(block 'pg_quorum clone')" >/dev/null
eventually 'a clone becomes the fourth voter' '^4$' sql madrid 'SELECT count(*) FROM quorum.members WHERE is_voter'

touch stop
wait $writer || true
for host in "${members[@]}" lisbon; do
	eventually "$host has every acknowledged row" "^$(wc -l <acknowledged)$" \
		sql "$host" "SELECT count(*) FROM t WHERE id IN ($(paste -s -d , acknowledged))"
done
