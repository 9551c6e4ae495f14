# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# Zabbix: its server runs on each member in turn, stores values and raises a problem.
# It polls nothing: the one host that is monitored sends its values.
install_client()
{
	need_program zabbix-server-pgsql
	need_files_of zabbix-agent
}

load()
{
	zcat "$cache"/zabbix-server-pgsql/usr/share/zabbix-server-pgsql/{schema,images,data}.sql.gz | sql
}

add_host()
{
	sql -1 -c 'UPDATE hosts SET status = 1 WHERE status = 0' -c 'UPDATE drules SET status = 1' -c 'UPDATE actions SET status = 1' \
		-c "INSERT INTO hosts (hostid, host, name) VALUES (900000, 'shop', 'shop')" \
		-c "INSERT INTO items (itemid, hostid, type, value_type, key_, name) VALUES (900000, 900000, 2, 3, 'orders', 'orders')" \
		-c 'INSERT INTO item_rtdata (itemid) VALUES (900000)' \
		-c "INSERT INTO triggers (triggerid, expression, description) VALUES (900000, '{900000}>100', 'too many orders')" \
		-c "INSERT INTO functions (functionid, itemid, triggerid, name, parameter) VALUES (900000, 900000, 900000, 'last', '\$')"
}

send()
{
	"$cache/zabbix-agent/usr/bin/zabbix_sender" -z 127.0.0.1 -p "$trapper" -s shop -k orders -o "$1"
}

# start_zabbix PORT: sets $trapper and $server
start_zabbix()
{
	trapper=$(free_port)
	printf '%s\n' "DBHost=$PGHOST" "DBPort=$1" "DBName=$PGDATABASE" "DBUser=$PGUSER" "DBSchema=$(sql -c 'SELECT current_schema')" ListenIP=127.0.0.1 "ListenPort=$trapper" \
		"LogFile=$PWD/log" "PidFile=$PWD/pid" "SocketDir=$PWD" Start{Pollers,PollersUnreachable,Pingers,Discoverers,HTTPPollers,ProxyPollers,ODBCPollers}=0 \
		Start{Trappers,Preprocessors,HistoryPollers,LLDProcessors,Alerters}=1 StartDBSyncers=2 >zabbix.conf
	"$cache/zabbix-server-pgsql/usr/sbin/zabbix_server" -f -c zabbix.conf >/dev/null &
	server=$!
}

run_client()
{
	local port n=0 server

	step 'schema and data' load
	with_several_writers read_consistency=strong
	step 'a host' add_host
	for port in $CLIENT_PORTS; do
		n=$((n + 1))
		start_zabbix "$port"
		step 'a value over the limit' eventually send 150
		step 'a problem is raised' eventually returns "$n|1" 'SELECT count(*), count(*) - count(r_eventid) FROM problem WHERE objectid = 900000'
		step 'a value below it' send 50
		step 'the problem is resolved' eventually returns "$n|$((2 * n))" 'SELECT count(r_eventid), (SELECT count(*) FROM history_uint) FROM problem WHERE objectid = 900000'
		kill "$server"
		wait "$server" || true
	done
	step 'no query has failed' diff /dev/null <(grep 'query failed' log)
}

# Zabbix keeps a value while the database is down, but drops it after any other error.
store()
{
	send "$1" || return
	eventually returns 1 "SELECT count(*) FROM history_uint WHERE value = $1" || true	# outages.pl will miss it
}

# Without the templates, which are most of the data.
load_essentials()
{
	local scripts=$cache/zabbix-server-pgsql/usr/share/zabbix-server-pgsql

	zcat "$scripts/schema.sql.gz" | sql -1 -f -
	zgrep -E '^INSERT INTO (role|users|usrgrp|hstgrp|config) ' "$scripts/data.sql.gz" | sql
}

keep_working()
{
	returns t "SELECT to_regclass('hosts') IS NOT NULL" >/dev/null || load_essentials
	add_host
	start_zabbix "$PGPORT"
	repeat_work store
}

stored_work()
{
	sql -c 'SELECT value FROM history_uint ORDER BY clock, ns'
}
