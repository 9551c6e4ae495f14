# shellcheck shell=bash
# machines.sh - machines that are network namespaces on one bridge, with a hosts file each.
# Sourced by a test that runs as root, with its name as the argument. Sets work, and enters it.

# shellcheck source=test/lib/tools/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib/tools/lib.sh"

test_name=$1
[ "$(id -u)" = 0 ] || die "network namespaces need root"
require_packages iproute2
work=$(PGQ_TMP=/tmp new_work_dir "$test_name")	# each machine has its own /dev/shm
net=${work##*/}
machines=()
passed=0
cd "$work" || exit

# add_machine NAME ADDRESS. The first has the bridge.
add_machine()
{
	local hub=$net-${machines[0]:-$1}

	ip netns add "$net-$1"
	machines+=("$1")
	if [ ${#machines[@]} = 1 ]; then
		ip -n "$hub" link add name eth0 type bridge
	else
		ip -n "$hub" link add name "$1" type veth peer name eth0 netns "$net-$1"
		ip -n "$hub" link set dev "$1" master eth0 up
	fi
	ip -n "$net-$1" link set lo up
	ip -n "$net-$1" link set eth0 up
	set_address "$1" "$2"
	echo '127.0.0.1 localhost' >"$work/$1.hosts"
}

set_address()
{
	ip -n "$net-$1" -4 address flush dev eth0
	case $2 in
		*:*) ip -n "$net-$1" address add "$2/64" dev eth0 nodad ;;
		*) ip -n "$net-$1" address add "$2/24" dev eth0 ;;
	esac
}

# set_cable NAME up|down
set_cable()
{
	ip -n "$net-${machines[0]}" link set dev "$1" "$2"
}

power_off()
{
	local pids

	while mapfile -t pids < <(ip netns pids "$net-$1") && [ ${#pids[@]} != 0 ]; do
		kill -STOP "${pids[@]}" 2>/dev/null || true	# or a postmaster could see its child die
		kill -9 "${pids[@]}" 2>/dev/null || true
	done
}

# eventually WHAT PATTERN COMMAND...: polls until the output matches
eventually()
{
	local what=$1 pattern=$2 end=$((SECONDS + 180)) output

	shift 2
	until output=$("$@" 2>&1); [[ $output =~ $pattern ]]; do
		[ $SECONDS -lt $end ] || die "not ok - $what: $output"
		sleep 0.3
	done
	passed=$((passed + 1))
	say "ok - $what"
}

clean_up()
{
	local failed=$(($? != 0)) machine

	for machine in "${machines[@]}"; do
		power_off "$machine"
		ip netns delete "$net-$machine" || true
	done
	echo "$test_name: $passed passed, $failed failed"
	if [ $failed = 0 ]; then
		rm -rf "$work"
	else
		say "$test_name: everything is kept in $work"
	fi
}
trap clean_up EXIT
trap 'exit 130' INT TERM
