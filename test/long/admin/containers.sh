#!/bin/bash
# containers.sh - the entry point of contrib/container, started as compose.yaml and statefulset.yaml
# start it (make check-containers).
#
# No container engine takes part. A container is a set of namespaces around a staged server
# (stage.sh); its arguments, host name, probes and the secret's mode are read from those files.
# HAProxy runs on the client's machine, with their variables and a name server of its own.
# 391_init_scripts_run_once.pl has the variables and init scripts of the official image.
set -euo pipefail
# shellcheck source=test/long/admin/machines.sh
. "$(dirname "$0")/machines.sh" containers

ensure_packages
require_packages tini python3-yaml dnsmasq-base
files=$repo/contrib/container
stage=${PGQ_STAGE:-$work/stage}
[ -n "${PGQ_STAGE:-}" ] || "$repo/test/lib/tools/stage.sh" "$stage" >/dev/null
[[ $stage != /dev/shm/* ]] || die "PGQ_STAGE must not lie in /dev/shm, since each container has its own"
bin=$stage$("$(find_pg_config)" --bindir)
members=(db-0 db-1 db-2)
declare -A address=([client]=10.0.0.9 [db-0]=10.0.0.10 [db-1]=10.0.0.11 [db-2]=10.0.0.12 [twin]=10.0.0.13)
password='open sesame'
install -D "$files/entrypoint.sh" "$work/image/entrypoint.sh"
image=$work/image:$bin	# the folders with a container's programs
proxy_configuration=$repo/contrib/haproxy/haproxy.cfg

# manifest FILE EXPRESSION: in Python, of the file's "documents" and "d", the last; a list gives a line for each element
manifest()
{
	/usr/bin/python3 -c 'import sys, yaml
documents = list(yaml.safe_load_all(open(sys.argv[1])))
d = documents[-1]
value = eval(sys.argv[2])
print(*(value if isinstance(value, list) else [value]), sep="\n")' "$files/$1" "$2"
}

# instruction NAME: the words of that line of the Dockerfile
instruction()
{
	sed -n "s/^$1 .*\[\"\(.*\)\"\]$/\1/p" "$files/Dockerfile" | sed 's/", "/\n/g'
}

mapfile -t entry_point < <(instruction ENTRYPOINT)
mapfile -t health_check < <(instruction HEALTHCHECK)

# inside MACHINE COMMAND...: as $user, with host name $name, in new namespaces
inside()
{
	# shellcheck disable=SC2016 # for the inner shell
	ip netns exec "$net-$1" unshare --uts --ipc --pid --fork --mount-proc bash -ec '
		hostname "$1"
		mount --bind "$0.hosts" /etc/hosts
		mount -t tmpfs none /dev/shm
		mount -t tmpfs -o mode=0755 none /run
		mkdir -p /run/secrets /run/postgresql "$0.run" "$0.volume"
		chown postgres: "$0.run"
		mount --bind "$0.run" /run/postgresql
		mount --bind -o ro "$2" /run/secrets
		mount --bind "$0.volume" /var/lib/postgresql
		exec setpriv --reuid "$3" --regid "$3" --init-groups "${@:4}"' \
		"$work/$1" "${name:-$1}" "$secrets" "$user" \
		env -i PATH="$image:/usr/bin:/bin" LANG=C.UTF-8 PGDATA=/var/lib/postgresql/data POSTGRES_INITDB_ARGS=--no-sync \
		POSTGRES_INITDB_WALDIR="$wal" "${@:2}"
}

start()
{
	local machine

	for machine; do
		if [ "$user" != root ]; then	# as fsGroup does
			install -d -g postgres -m 2775 "$machine.volume"
			chmod -R g+rwX "$machine.volume"
		fi
		inside "$machine" "${entry_point[@]}" "${arguments[@]//MACHINE/$machine}" >>"$machine.log" 2>&1 &
		disown
	done
}

wipe()
{
	local machine

	for machine; do
		power_off "$machine"
		rm -rf "$machine.volume" "$machine.run"
	done
}

# In place, since the files are mounted.
publish_names()
{
	local machine member

	for machine in "${machines[@]}"; do
		{
			echo '127.0.0.1 localhost'
			for member; do
				echo "${address[$member]} $member$domain $member$domain.test.svc.cluster.local"
			done
		} >"$machine.hosts"
	done
	[ ! -e dns.pid ] || kill -HUP "$(<dns.pid)"
}

# start_proxy VARIABLE=VALUE...
start_proxy()
{
	power_off client
	echo 'nameserver 127.0.0.1' >resolv.conf
	from_client dnsmasq -C /dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts="$work/client.hosts" --pid-file="$work/dns.pid"
	from_client "$@" sh -ec 'mount --bind resolv.conf /etc/resolv.conf; exec "$@"' - haproxy -db -f "$proxy_configuration" >>proxy.log 2>&1 &
	disown
}

from_client()
{
	ip netns exec "$net-client" env PGPASSWORD="$password" PGUSER=postgres PGCONNECT_TIMEOUT=10 "$@"
}

sql()
{
	from_client "$bin/psql" -XAtq -h "${address[$1]}" -d shop -c "$2"
}

# by_proxy PORT SQL
by_proxy()
{
	PGPORT=$1 sql client "$2"
}

detail()
{
	sql "$1" 'SELECT cluster_id, detail FROM quorum.status'
}

voters()
{
	local member

	for member in "${members[@]}"; do
		sql "$member" "SELECT cluster_id, (SELECT string_agg(node_name || CASE WHEN is_voter AND reachable THEN '' ELSE '?' END, ' ' ORDER BY node_name)
			FROM quorum.members), writer FROM quorum.status" 2>&1
	done | uniq -c
}

all_vote()
{
	eventually "$1" "^ *3 ${cluster:-[-0-9a-f]+}\|db-0 db-1 db-2\|db-[012]$" voters
}

# Compose's own check of a file needs no engine.
compose=$(cache_dir)/compose/bin/docker-compose
if [ ! -x "$compose" ] && command -v micromamba >/dev/null; then
	micromamba create -q -y -p "${compose%/bin/*}" --override-channels -c conda-forge docker-compose
fi
[ -x "$compose" ] || compose=$(command -v docker-compose) || compose=''
if [ -n "$compose" ]; then
	echo PG_MAJOR=18 >compose.env
	eventually 'Compose accepts compose.yaml, and builds for the major of .env' 'args:[[:space:]]+PG_MAJOR: "18"' \
		"$compose" --env-file "$work/compose.env" -f "$files/compose.yaml" config
else
	say 'skipped - the check of compose.yaml needs docker-compose 2 or micromamba'
fi

for machine in client "${members[@]}" twin; do
	add_machine "$machine" "${address[$machine]}"
done

# --- Compose: root, and secrets as a person on the host has saved them ---

user=root wal=/var/lib/postgresql/wal domain='' cluster='' secrets=$work/compose-secrets
mapfile -t arguments < <(manifest compose.yaml 'd["services"]["db-0"]["command"]')
eventually 'compose.yaml gives each member its name' '^db-0.db-1.db-2$' manifest compose.yaml '[s["hostname"] for s in d["services"].values() if "command" in s]'
mkdir "$secrets"
eventually 'without a password there is no server' 'needs a password' inside db-0 "${entry_point[@]}" "${arguments[@]}"
eventually 'another command is run as it is' '^pg_quorum [0-9]' inside db-0 "${entry_point[@]}" pg_quorum --version
printf '\xef\xbb\xbf%s\r\n' "$password" >"$secrets/postgres_password"
openssl rand -hex 16 >"$secrets/quorum"
chown 1000 "$secrets"/*
chmod 0600 "$secrets/postgres_password"

mapfile -t variables < <(manifest compose.yaml '["=".join(v) for v in d["services"]["proxy"]["environment"].items()]')
start_proxy "${variables[@]}"
start db-2
eventually 'a container is killed in initdb, and leaves its directory for WAL behind' '^[0-9]+$' sh -c 'cat db-2.volume/data/initializing/PG_VERSION'
power_off db-2
start db-2 db-1 db-0
eventually 'a name that does not resolve is named' '^\|waiting for a cluster: db-1:7432 does not answer: could not look up' detail db-0
eventually 'the health check fails meanwhile' 503 inside db-0 "${health_check[@]}"
publish_names "${members[@]}"
all_vote 'when the names resolve, the three form a cluster, each under its host name'
eventually 'and the health check passes' '^passed$' inside db-0 sh -c '"$@" >/dev/null && echo passed' - "${health_check[@]}"
eventually 'HAProxy, which has started first, finds the one writer' '^one\|t$' by_proxy 5000 'SELECT writers, quorum.is_writer() FROM quorum.status'
eventually 'a wrong password is refused' 'password authentication failed' from_client env PGPASSWORD=wrong "$bin/psql" -h "${address[db-0]}" shop
eventually "the command does not take another container's server for its own" "on the server's machine" \
	inside db-0 env PGPASSWORD="$password" pg_quorum -h db-1 -U postgres upgrade
wipe "${members[@]}"

# --- Kubernetes: not root; the secret is root's, behind links, and readable by the group ---

pod='d["spec"]["template"]["spec"]'
user=postgres wal='' domain=.$(manifest statefulset.yaml 'd["spec"]["serviceName"]') secrets=$work/pod-secrets
mapfile -t arguments < <(manifest statefulset.yaml "${pod}['containers'][0]['args']")
ready=$(manifest statefulset.yaml "'{port}{path}'.format(**${pod}['containers'][0]['readinessProbe']['httpGet'])")
alive=$(manifest statefulset.yaml "${pod}['containers'][0]['livenessProbe']['tcpSocket']['port']")
mode=$(manifest statefulset.yaml "'%o' % ${pod}['volumes'][0]['secret']['defaultMode']")
declare -A service_port
for service in db db-read; do
	service_port[$service]=$(manifest statefulset.yaml "[d['spec']['ports'][0]['targetPort']
		for d in documents if d['kind'] == 'Service' and d['metadata']['name'] == '$service']")
done
mkdir -p "$secrets/..data"
printf %s "$password" >"$secrets/..data/postgres_password"
openssl rand -hex 16 | tr -d '\n' >"$secrets/..data/quorum"
ln -s -t "$secrets" ..data/quorum ..data/postgres_password
chgrp postgres "$secrets"/..data/*
chmod 0644 "$secrets"/..data/*

# by_service NAME SQL
by_service()
{
	by_proxy "${service_port[$1]}" "$2"
}

probes()
{
	from_client curl -s --noproxy '*' -o /dev/null -w '%{http_code}' "http://${address[$1]}:$ready"
	from_client bash -c ": </dev/tcp/${address[$1]}/$alive" && echo ' alive'
}

publish_names "${members[@]}"
mapfile -t variables < <(manifest statefulset.yaml "[v['name'] + '=' + v['value'].replace('\$(NAMESPACE)', 'test')
	for d in documents if d['kind'] == 'Deployment' for v in ${pod}['containers'][0]['env'] if 'value' in v]")
proxy_configuration=$work/config-map.cfg
manifest statefulset.yaml "[d['data']['haproxy.cfg'] for d in documents if d['kind'] == 'ConfigMap']" >"$proxy_configuration"
start_proxy "${variables[@]}"
start db-1 db-0
eventually "a secret with Kubernetes' default mode is refused by name" 'group or world access.*0640 if root owns it' detail db-0
chmod "$mode" "$secrets"/..data/*
eventually "with the manifest's mode, two pods wait for the third" "db-2$domain:7432 does not answer" detail db-0
eventually 'they are alive, and not ready' '^503 alive$' probes db-0
start db-2
all_vote 'three pods form a cluster, although their names have a domain'
eventually 'and are ready' '^200 alive$' probes db-0
cluster=$(sql db-0 'SELECT cluster_id FROM quorum.status')
eventually 'service db takes writes' '^$' by_service db 'CREATE TABLE t (id serial PRIMARY KEY)'

while [ ! -e stop ] && [ -e "/proc/$$" ]; do
	by_service db 'INSERT INTO t DEFAULT VALUES RETURNING id' 2>/dev/null || true
	sleep 0.5
done >acknowledged &
writer=$!

# move MACHINE ADDRESS: the pod is made again, and the name follows only when it runs
move()
{
	set_address "$1" "$2"
	address[$1]=$2
	start "$1"
	eventually "$1 runs at a new address" alive probes "$1"
	publish_names "${members[@]}"
}

id=$(sql db-1 'SELECT node_id FROM quorum.status')
power_off db-1
move db-1 10.0.0.21
all_vote 'its name is followed there'
eventually 'it is the same member' "^$id$" sql db-1 'SELECT node_id FROM quorum.status'
eventually 'service db-read follows it, too' '^db-1$' by_service db-read 'SHOW quorum.node_name'

wipe db-0
move db-0 10.0.0.20
all_vote 'the first pod, without its volume, replaces itself under load'
eventually 'and service db leads to the next writer' '^[0-9]+$' sed -n "$(($(wc -l <acknowledged) + 2))p" acknowledged

name=db-1 start twin
eventually 'a second server with the name of a member waits' "^\|the cluster has a member with this server's name" detail twin
wipe twin

touch stop
wait $writer
for member in "${members[@]}"; do
	eventually "$member has every acknowledged row" "^$(wc -l <acknowledged)$" \
		sql "$member" "SELECT count(*) FROM t WHERE id IN ($(paste -s -d , acknowledged))"
done

set_cable db-2 down
wipe db-0 db-1
start db-0 db-1
for member in db-0 db-1; do
	eventually "$member, wiped, waits for a third that is cut off" "^\|waiting for a cluster: db-2$domain:7432 does not answer" detail "$member"
done
set_cable db-2 up
eventually 'and then says what to do' '^\|.*no majority.*force_new_cluster' detail db-0
cluster=$(sql db-2 'SELECT quorum.force_new_cluster()' 2>/dev/null)
all_vote 'after that call both join'
eventually 'with all rows' '^t$' sql db-0 "SELECT count(*) >= $(wc -l <acknowledged) FROM t"

for member in "${members[@]}"; do
	read -r pid < <(ip netns pids "$net-$member" | xargs ps -o pid= -o comm= | awk '$2 == "tini" { print $1 }')
	kill -s "$(sed -n 's/^STOPSIGNAL //p' "$files/Dockerfile")" "$pid"
	eventually "the stop signal shuts $member down cleanly" 'database system is shut down' tail -n 1 "$member.log"
done

# --- certificates instead of the secret, and IPv6 ---

wipe "${members[@]}"
for machine in "${machines[@]}"; do
	address[$machine]=fd00::${address[$machine]##*.}
	set_address "$machine" "${address[$machine]}"
done
publish_names "${members[@]}"
arguments+=(-c quorum.listen_address=:: -c 'quorum.http_address=[::]:8008')
rm "$secrets/quorum"
key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
openssl req -x509 "${key[@]}" -subj /CN=authority -keyout ca.key -out "$secrets/ca.crt" 2>/dev/null
for member in "${members[@]}"; do
	openssl req -x509 "${key[@]}" -subj "/CN=$member" -CA "$secrets/ca.crt" -CAkey ca.key \
		-keyout "$secrets/$member.key" -out "$secrets/$member.crt" 2>/dev/null
done
chgrp postgres "$secrets"/*.key
chmod "$mode" "$secrets"/*.key
arguments+=(-c quorum.ssl=on -c ssl=on -c ssl_ca_file=/run/secrets/ca.crt -c ssl_cert_file=/run/secrets/MACHINE.crt -c ssl_key_file=/run/secrets/MACHINE.key)
cluster=''
start "${members[@]}"
all_vote 'pods with certificates and no secret form a cluster, over IPv6'
eventually 'in which TLS is on' '^require$' sql db-1 'SHOW quorum.ssl'
eventually 'and pods are ready' '^200$' from_client curl -s --noproxy '*' -o /dev/null -w '%{http_code}' "http://[${address[db-1]}]:$ready"

eventually 'no server has crashed' '^$' grep -hE '^TRAP: |assertion failed|terminated by signal' db-0.log db-1.log db-2.log twin.log
