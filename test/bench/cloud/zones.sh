#!/bin/bash
# zones.sh COMMAND... - run a command in a network namespace of its own, where ./wire delays all
# packets.
#
# The command also gets the flushes of ./volume.so. Only root can open the TUN device.
set -euo pipefail

if [ -z "${PGQ_IN_NAMESPACE:-}" ]; then
	PGQ_IN_NAMESPACE=1 exec unshare --net "$0" "$@"
fi
export CLOUD=$PWD/cloud
truncate -s 32 "$CLOUD"
chown --reference=. "$CLOUD"
ip link set lo up
ip tuntap add wire mode tun
ip link set wire up mtu 9000 txqueuelen 4096
for setting in route_localnet accept_local; do
	echo 1 >"/proc/sys/net/ipv4/conf/wire/$setting"
done

# What a process sends goes to the wire, although its address is local. What the wire gives back is
# delivered.
ip route add default dev wire src 127.0.0.1 table 1
ip rule add pref 1 iif lo lookup 1
ip rule add pref 2 lookup local
ip rule del pref 0

./wire wire &
trap 'kill $!' EXIT
LD_PRELOAD=$PWD/volume.so "$@"
