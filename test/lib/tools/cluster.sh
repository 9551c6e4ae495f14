#!/bin/bash
# cluster.sh cluster|cluster-stop|demo|demo-asynchronous - three servers with pg_quorum on this
# machine, on free ports of the loopback address, in a private directory.
#
# cluster leaves them running and says how to reach them; cluster-stop ends
# them and removes everything. demo shows what the extension is for and cleans
# up after itself. Nothing is installed but packages that are missing.
#
# For a member n1, n2 or n3 of the running cluster (doc/tutorial.md):
#	cluster.sh psql n1 [OPTION...]	a session
#	cluster.sh psql writer [OPTION...]	a session on the member that takes writes, once there is one
#	cluster.sh kill n1		kill -9
#	cluster.sh start n1		starts it, and waits until it is ready if a majority runs
#
# WRITERS=one gives the cluster one writer. PGQ_BIN names the programs of a server that has pg_quorum already.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# where the running cluster of this user is
state=$(build_dir)/running-cluster

start_time=$(date +%s%N)

# One line of the story, with the seconds since the beginning.
tell()
{
	local ms=$((($(date +%s%N) - start_time) / 1000000))

	printf '%3d.%03d  %s\n' $((ms / 1000)) $((ms % 1000)) "$*"
}

free_ports()
{
	perl -MIO::Socket::INET -e 'my @s = map { IO::Socket::INET->new(Listen => 1,
		LocalAddr => "127.0.0.1") } 1 .. shift; print join " ", map { $_->sockport } @s' "$1"
}

sql()
{
	local i=$1
	shift
	as_server env PGPASSFILE="$work/pgpass" "$bin/psql" -X -q -A -t -v ON_ERROR_STOP=1 -h 127.0.0.1 -p "${pg_port[$i]}" \
		-U postgres -d postgres "$@"
}

# sql, or nothing at all when the server cannot answer now
ask()
{
	PGCONNECT_TIMEOUT=2 sql "$@" 2>/dev/null || true
}

control()
{
	local i=$1
	shift
	as_server "$bin/pg_ctl" -s -D "$work/n$i" -l "$work/n$i.log" "$@"
}

# wait_for BOUND_S WHAT COMMAND...: until it succeeds
wait_for()
{
	local end=$(($(date +%s) + $1)) what=$2

	shift 2
	until "$@"; do
		[ "$(date +%s)" -lt "$end" ] || die "gave up waiting until $what; see $work/*.log"
		sleep 0.02
	done
}

# prepare_servers [WRITERS]
prepare_servers()
{
	local ports i

	[ -n "${PGQ_BIN:-}" ] || ensure_packages
	bin=${PGQ_BIN:-$(PGQ_CHECKS=${PGQ_CHECKS:-none} "$repo/test/lib/tools/stage.sh" "$work/stage")}
	read -r -a ports <<<"$(free_ports 9)"
	for i in 1 2 3; do
		pg_port[i]=${ports[i - 1]}
		raft_port[i]=${ports[i + 2]}
		http_port[i]=${ports[i + 5]}
	done
	# other users of the machine reach the ports, too
	password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
	(umask 077 && echo "*:*:*:*:$password" >"$work/pgpass" && echo "$password" >"$work/password")
	chown "$server_user" "$work/pgpass" "$work/password"
	as_server "$bin/initdb" -A scram-sha-256 --pwfile="$work/password" -N -U postgres -D "$work/n1" --encoding=UTF8 --no-locale >"$work/initdb.log"
	as_server cp -r "$work/n1" "$work/n2"
	as_server cp -r "$work/n1" "$work/n3"
	for i in 1 2 3; do
		# copies have one system identifier; nothing here minds
		as_server tee -a "$work/n$i/postgresql.conf" >/dev/null <<-CONF
			port = ${pg_port[$i]}
			listen_addresses = '127.0.0.1'
			unix_socket_directories = '$work'
			shared_preload_libraries = 'pg_quorum'
			max_prepared_transactions = 10
			quorum.database = 'postgres'
			${1:+quorum.writers = $1}
			quorum.node_name = 'n$i'
			quorum.address = '127.0.0.1:${raft_port[$i]}'
			quorum.http_address = '127.0.0.1:${http_port[$i]}'
		CONF
		chmod 0700 "$work/n$i"
	done
}

leads()
{
	[ "$(ask "$1" -c 'SELECT role FROM quorum.status')" = leader ]
}

found_cluster()
{
	local i

	for i in 1 2 3; do
		control "$i" -w start || die "server $i did not start; see $work/n$i.log"
	done
	tell "three PostgreSQL servers run"
	for i in 1 2 3; do
		sql "$i" -c 'CREATE EXTENSION pg_quorum'
	done
	sql 1 -c 'SELECT quorum.create_cluster()' >/dev/null
	wait_for 30 "server 1 leads" leads 1
	tell "n1 has founded a cluster of one: SELECT quorum.create_cluster()"
	token=$(sql 1 -c 'SELECT quorum.join_token()')
	for i in 2 3; do
		sql "$i" -c "SELECT quorum.join_cluster('127.0.0.1:${raft_port[1]}', '$token')" >/dev/null
		tell "n$i has joined it: SELECT quorum.join_cluster('127.0.0.1:${raft_port[1]}', token)"
	done
}

replicated_table()
{
	local i

	# on one server: schema changes reach the others
	sql 1 -c 'CREATE TABLE accounts (id int PRIMARY KEY, owner text, balance numeric NOT NULL DEFAULT 0)'
	sql 1 -c "SELECT quorum.add_table('accounts')" >/dev/null
	for i in 1 2 3; do
		wait_for 30 "n$i knows the table" table_known "$i"
	done
	tell "table accounts is replicated: SELECT quorum.add_table('accounts')"
}

table_known()
{
	[ "$(ask "$1" -c "SELECT count(*) FROM quorum.tables")" = 1 ]
}

stop_servers()
{
	local dir

	for dir in "$work"/n[123]; do
		[ ! -e "$dir/postmaster.pid" ] || as_server "$bin/pg_ctl" -s -D "$dir" -m immediate stop || true
	done
}

# --- demo ---

demo_failed()
{
	local status=$?

	stop_servers 2>/dev/null || true
	if [ "$status" = 0 ]; then
		rm -rf "$work"
	else
		say "the demo failed; logs are in $work"
	fi
	exit "$status"
}

digest()
{
	ask "$1" -c "SELECT count(*) || ' rows, md5 ' || md5(string_agg(a::text, ',' ORDER BY id)) FROM accounts a"
}

all_applied()
{
	local index i

	index=$(ask "$new_leader" -c 'SELECT commit_index FROM quorum.status')
	[ -n "$index" ] || return 1
	for i in 1 2 3; do
		[ "$(ask "$i" -c "SELECT applied_index >= $index FROM quorum.status")" = t ] || return 1
	done
}

find_leader()
{
	local i

	for i in "$@"; do
		if leads "$i"; then
			new_leader=$i
			return 0
		fi
	done
	return 1
}

# The cluster as server $1 sees it, once a second while a file is there.
show_status()
{
	local table

	while [ -e "$work/watched" ]; do
		table=$(ask "$1" -P format=aligned -P tuples_only=off -P footer=off -c "SELECT node_name AS member,
			CASE WHEN reachable THEN role ELSE 'not reached' END AS role, applied_index AS applied,
			round(lag_seconds::numeric, 1) AS \"lag, s\", (SELECT count(*) FROM accounts) AS \"rows here\"
			FROM quorum.members ORDER BY 1")
		printf '\n%s\n\n' "$table"
		sleep 1
	done
}

# Writers on the given servers, until the file $work/stop is there. Each counts
# what was acknowledged to it.
writer()
{
	local i=$1 id=$((${1} * 1000000)) done=0

	while [ ! -e "$work/stop" ]; do
		id=$((id + 1))
		if sql "$i" -c "INSERT INTO accounts VALUES ($id, 'written on n$i', $id)" 2>>"$work/writer$i.err"; then
			done=$((done + 1))
			echo "$done" >"$work/acknowledged$i"
		fi
	done
}

acknowledged()
{
	cat "$work"/acknowledged* 2>/dev/null | awk '{ n += $1 } END { print n + 0 }'
}

more_than()
{
	[ "$(acknowledged)" -gt "$1" ]
}

reached()
{
	[ "$(ask "$2" -c "SELECT reachable FROM quorum.members WHERE node_name = 'n$1'")" = t ]
}

gone()
{
	! kill -0 "$1" 2>/dev/null
}

begin_demo()
{
	work=$(new_work_dir demo)
	trap demo_failed EXIT
	trap 'exit 130' INT TERM
	tell "building pg_quorum and three servers in $work"
	prepare_servers
	found_cluster
}

demo()
{
	local i k pid leader before rows watcher writers=()

	begin_demo
	replicated_table

	for i in 1 2 3; do
		sql "$i" -c "INSERT INTO accounts VALUES ($i, 'written on n$i', 100)"
		tell "a row written on n$i"
	done
	find_leader 1 2 3 || die "no leader"
	leader=$new_leader
	wait_for 30 "all have applied all" all_applied
	for i in 1 2 3; do
		tell "n$i has: $(ask "$i" -c "SELECT string_agg(id || ' ' || owner, ', ' ORDER BY id) FROM accounts")"
	done

	tell "now three clients write without pause, one on each server"
	for i in 1 2 3; do
		writer "$i" &
		writers+=($!)
	done
	wait_for 60 "there are writes" more_than 60
	tell "$(acknowledged) writes acknowledged; the leader is n$leader"

	tell "to watch it in a browser: http://127.0.0.1:${http_port[$((leader % 3 + 1))]}/"
	touch "$work/watched"
	show_status $((leader % 3 + 1)) &
	watcher=$!
	sleep 2
	pid=$(head -n 1 "$work/n$leader/postmaster.pid")
	kill -9 "$pid"
	tell "kill -9 of the leader, n$leader (pid $pid)"
	k=()
	for i in 1 2 3; do [ "$i" = "$leader" ] || k+=("$i"); done
	wait_for 30 "there is a new leader" find_leader "${k[@]}"
	before=$(acknowledged)
	tell "n$new_leader leads now"
	wait_for 30 "writes go on" more_than "$before"
	tell "writes are acknowledged again"
	wait_for 60 "there are more writes" more_than $((before + 40))
	tell "$(acknowledged) writes acknowledged, with two servers of three"

	wait_for 30 "the dead postmaster is gone" gone "$pid"
	wait_for 60 "n$leader starts" control "$leader" -w start 2>/dev/null
	tell "n$leader is started again"
	wait_for 30 "n$leader is reached" reached "$leader" "$new_leader"
	sleep 1
	rm "$work/watched"
	wait "$watcher"
	before=$(acknowledged)
	wait_for 60 "there are more writes" more_than $((before + 20))
	touch "$work/stop"
	wait "${writers[@]}"
	find_leader 1 2 3 || true
	wait_for 60 "all have applied all" all_applied
	tell "the clients stop; $(acknowledged) writes were acknowledged"
	for i in 1 2 3; do
		tell "n$i: $(digest "$i")"
	done
	rows=$(ask 1 -c 'SELECT count(*) FROM accounts')
	[ "$(digest 1)" = "$(digest 2)" ] && [ "$(digest 2)" = "$(digest 3)" ] ||
		die "the tables differ"
	[ "$rows" -ge $(($(acknowledged) + 3)) ] || die "acknowledged rows are missing"
	tell "identical tables on all three, and every acknowledged write is there"
}

# --- demo-asynchronous ---

show()
{
	tell "n$1=# $2"
	sql "$1" -P format=aligned -P tuples_only=off -P footer=off -c "$2"
}

has_views()
{
	[ "$(ask "$1" -c 'SELECT views FROM cart')" = "$2" ]
}

demo_asynchronous()
{
	local i

	begin_demo
	show 1 "CREATE TABLE cart (id int PRIMARY KEY, address text, items quorum.tags, views quorum.counter)"
	show 1 "SELECT quorum.add_table('cart', asynchronous => true)"
	show 1 "INSERT INTO cart VALUES (1, 'Berlin', '{tea}', 0)"
	for i in 2 3; do wait_for 30 "n$i has the row" has_views "$i" 0; done

	for i in 2 3; do control "$i" -m fast stop; done
	tell "n2 and n3 are stopped. n1 has no majority, and takes writes:"
	show 1 "UPDATE cart SET address = 'Madrid', items = items || '{milk}', views = views + 1 RETURNING *"
	control 1 -m fast stop
	control 2 -w start
	wait_for 30 "n2 answers" has_views 2 0
	tell "now n2 runs alone, and has not seen that:"
	show 2 "UPDATE cart SET address = 'Warsaw', items = '{coffee}', views = views + 10 RETURNING *"

	for i in 1 3; do control "$i" -w start; done
	tell "all three run again, and merge"
	for i in 1 2 3; do
		wait_for 60 "n$i has merged" has_views "$i" 11
		show "$i" "TABLE cart"
	done
	tell "the views add up, both changes of the items count, and the address that lost is kept:"
	show 3 "SELECT key, kind, base, kept, kept_node, lost, lost_node FROM quorum.conflicts"
}

# --- cluster ---

# A reboot can take the directory away, and leave the note of it.
has_cluster()
{
	[ -e "$state" ] && [ -d "$(cat "$state")" ]
}

cluster()
{
	local i mode=${WRITERS:-} where='any of them'

	[[ $mode =~ ^(one|all)?$ ]] || die "WRITERS is one or all, not $mode"
	! has_cluster || die "there is one already, in $(cat "$state"); make cluster-stop ends it"
	work=$(new_work_dir cluster)
	tell "building pg_quorum and three servers in $work"
	prepare_servers "$mode"
	# From here on cluster-stop finds the servers, even if this is interrupted.
	echo "$bin" >"$work/bin"
	echo "$work" >"$state"
	found_cluster
	replicated_table
	echo
	echo "Three servers run in $work. To reach them:"
	echo "  test/lib/tools/cluster.sh psql n1    # or n2, n3"
	echo "or, as any client does:"
	echo "  export PGPASSFILE=$work/pgpass"
	for i in 1 2 3; do
		echo "  $bin/psql -h 127.0.0.1 -p ${pg_port[$i]} -U postgres postgres    # n$i"
	done
	if [ "$mode" = one ]; then
		where='the writer'
		echo "Only n1 takes writes, until you kill it or call quorum.move_writer('n2'). This always finds the writer:"
		echo "  $bin/psql 'host=127.0.0.1,127.0.0.1,127.0.0.1 port=${pg_port[1]},${pg_port[2]},${pg_port[3]} user=postgres target_session_attrs=read-write'"
	fi
	echo "Live, in a browser: http://127.0.0.1:${http_port[1]}/"
	cat <<-TEXT
	Try:
	  INSERT INTO accounts VALUES (1, 'me', 100);      -- on $where
	  SELECT * FROM accounts;                          -- on all of them
	  SELECT * FROM quorum.status;
	  SELECT * FROM quorum.health;                     -- \watch 1
	doc/tutorial.md is a tour of 15 minutes.
	Logs are beside the data directories. make cluster-stop ends and removes it all.
	TEXT
}

find_cluster()
{
	has_cluster || die "no cluster of yours is running; make cluster starts one"
	work=$(cat "$state")
	bin=$(cat "$work/bin")
}

is_running()
{
	control "$1" status >/dev/null
}

# The children of a dead postmaster, $2, end by themselves.
has_no_process()
{
	gone "$2" && [ -z "$(find /proc/[0-9]*/cwd -maxdepth 0 -lname "$work/n$1" 2>/dev/null)" ]
}

is_ready()
{
	[ "$(ask "$1" -c "SELECT has_quorum AND (quorum.is_writer() OR writer IS NOT NULL) FROM quorum.status")" = t ]
}

accepts_connection()
{
	"$bin/psql" -X -d "$1" -c '' 2>/dev/null
}

# psql_on_writer [OPTION...]: finds the writer by a host list, as an application does.
psql_on_writer()
{
	local ports target

	find_cluster
	ports=$(sed -n 's/^port = //p' "$work"/n[123]/postgresql.conf | paste -s -d ,)
	target="host=127.0.0.1,127.0.0.1,127.0.0.1 port=$ports user=postgres dbname=postgres"
	target+=" target_session_attrs=read-write connect_timeout=3"
	export PGPASSFILE=$work/pgpass
	wait_for 60 "a member takes writes" accepts_connection "$target"
	exec "$bin/psql" -d "$target" -v PROMPT1="writer%R%x%# " -v PROMPT2="writer%R%x%# " "$@"
}

# on_member psql|kill|start NAME [OPTION...]
on_member()
{
	local i pid

	[[ ${2:-} == n[123] ]] || die "$1 needs a member: n1, n2 or n3"
	i=${2#n}
	find_cluster
	pg_port[i]=$(sed -n 's/^port = //p' "$work/$2/postgresql.conf")
	if [ "$1" = psql ]; then
		PGPASSFILE=$work/pgpass exec "$bin/psql" -h 127.0.0.1 -p "${pg_port[i]}" -U postgres -d postgres \
			-v PROMPT1="$2%R%x%# " -v PROMPT2="$2%R%x%# " "${@:3}"
	fi
	cd "$work"	# the servers' user may not enter the repository
	if [ "$1" = kill ]; then
		is_running "$i" || die "$2 is not running"
		pid=$(head -n 1 "$work/$2/postmaster.pid")
		kill -9 "$pid"
		wait_for 60 "the processes of $2 are gone" has_no_process "$i" "$pid"
		echo "$2 was killed"
	else
		! is_running "$i" || die "$2 is running already"
		wait_for 60 "$2 starts" control "$i" -w start
		if is_running $((i % 3 + 1)) || is_running $(((i + 1) % 3 + 1)); then
			wait_for 60 "$2 is ready" is_ready "$i"
		fi
		echo "$2 is running"
	fi
}

cluster_stop()
{
	find_cluster
	stop_servers
	rm -rf "$work" "$state"
	echo "stopped and removed"
}

case ${1:-} in
	demo) demo ;;
	demo-asynchronous) demo_asynchronous ;;
	cluster) cluster ;;
	cluster-stop) cluster_stop ;;
	psql) if [ "${2:-}" = writer ]; then psql_on_writer "${@:3}"; else on_member "$@"; fi ;;
	kill | start) on_member "$@" ;;
	*) die "usage: cluster.sh demo|demo-asynchronous|cluster|cluster-stop, or psql|kill|start MEMBER" ;;
esac
