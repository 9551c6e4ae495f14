# lib.sh - what the scripts in this directory share. Sourced, never run.
#
# Nothing here writes into the work tree, and nothing installs into the system,
# ensure_packages() apart.

repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)

say()
{
	printf '%s\n' "$*" >&2
}

die()
{
	say "$(basename "$0"): $*"
	exit 1
}

# Servers refuse to run as root: then they run as "postgres", who comes with
# the packaged server. as_server CMD... runs CMD as whoever runs servers.
if [ "$(id -u)" = 0 ]; then
	server_user=postgres
	as_server()
	{
		runuser -u "$server_user" -- "$@"
	}
else
	server_user=$(id -un)
	as_server()
	{
		"$@"
	}
fi

# Long-lived things that are fetched and built outside the repository.
cache_dir()
{
	if [ -n "${PGQ_CACHE:-}" ]; then
		echo "$PGQ_CACHE"
	elif [ "$(id -u)" = 0 ]; then
		echo /var/cache/pg_quorum	# /root is closed to the servers' user
	else
		echo "${XDG_CACHE_HOME:-$HOME/.cache}/pg_quorum"
	fi
}

# Where things are built that are kept between runs: this user's alone, since what lies
# there is run as root, or as the servers' user.
build_dir()
{
	local dir=${PGQ_BUILD:-$(cache_dir)/build}

	mkdir -p "$dir"
	[ -O "$dir" ] && [ ! -L "$dir" ] || die "$dir belongs to another user; set PGQ_BUILD"
	chmod go-w "$dir"
	echo "$dir"
}

# pg_config of the server to test against: $PG_CONFIG, else Debian's 15.
find_pg_config()
{
	local debian=/usr/lib/postgresql/15/bin/pg_config

	if [ -n "${PG_CONFIG:-}" ]; then
		command -v "$PG_CONFIG" || die "PG_CONFIG=$PG_CONFIG is not there"
	elif [ -x "$debian" ]; then
		echo "$debian"
	else
		command -v pg_config || die "no pg_config found; set PG_CONFIG"
	fi
}

install_packages()
{
	local sudo=

	if [ "$(id -u)" != 0 ]; then
		command -v sudo >/dev/null ||
			die "missing packages: $*. Install them as root, or install sudo."
		sudo=sudo
	fi
	command -v apt-get >/dev/null || die "missing: $* (and this is not a Debian system)"
	say "installing: $*"
	{
		flock 9	# apt-get does not wait for another one
		$sudo env DEBIAN_FRONTEND=noninteractive apt-get -q update 9<&- &&
			$sudo env DEBIAN_FRONTEND=noninteractive apt-get -q -y \
				--no-install-recommends install "$@" 9<&-
	} 9<"$repo/test/lib/tools/lib.sh" >&2 || die "apt-get could not install: $*"
}

# The first Debian archive this machine knows, from either format of entry.
mirror_of_this_machine()
{
	{
		sed -n 's/^URIs:[[:space:]]*\([^ ]*\).*/\1/p' /etc/apt/sources.list.d/*.sources || true
		sed -n 's/^deb[[:space:]]\+\(\[[^]]*\][[:space:]]*\)\?\([^ ]*\).*/\2/p' \
			/etc/apt/sources.list /etc/apt/sources.list.d/*.list || true
	} 2>/dev/null | sed -n '/security/d; \:/debian/*$:{p;q}'
}

# debian_source SUITE ARGUMENT...: "apt-get source" into the current directory, from
# this machine's mirror. A private apt state leaves the system's unchanged.
debian_source()
{
	local suite=$1 state mirror apt

	shift
	state=$(cache_dir)/apt/$suite
	mirror=$(mirror_of_this_machine)
	[ -n "$mirror" ] || die "no Debian archive in this machine's apt configuration"
	mkdir -p "$state/state/lists/partial" "$state/cache/archives/partial"
	echo "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$state/sources.list"
	apt=(apt-get -q -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=/dev/null
		-o Dir::State="$state/state" -o Dir::State::status=/var/lib/dpkg/status
		-o Dir::Cache="$state/cache" -o APT::Sandbox::User="$(id -un)")
	"${apt[@]}" update && "${apt[@]}" source "$@"
}

# Install what is missing, and touch nothing where all is there. Looks at the
# things themselves, so that another packaging of them is as good.
ensure_packages()
{
	local want=()

	command -v gcc >/dev/null && command -v make >/dev/null || want+=(build-essential)
	[ -e /usr/include/uv.h ] || want+=(libuv1-dev)
	[ -e /usr/include/openssl/evp.h ] || want+=(libssl-dev)
	[ -e /usr/include/microhttpd.h ] || want+=(libmicrohttpd-dev)
	command -v curl >/dev/null || want+=(curl)
	command -v git >/dev/null || want+=(git)
	command -v openssl >/dev/null || want+=(openssl)
	command -v tcpdump >/dev/null || want+=(tcpdump)
	[ -x /usr/sbin/haproxy ] || want+=(haproxy)
	[ -x /usr/sbin/pgbouncer ] || want+=(pgbouncer)
	perl -MIPC::Run -e1 2>/dev/null || want+=(libipc-run-perl)
	perl -MIO::Socket::SSL -e1 2>/dev/null || want+=(libio-socket-ssl-perl)
	command -v prove >/dev/null || want+=(perl)
	[ -e /usr/share/i18n/locales/de_DE ] || want+=(locales)
	if [ -z "${PG_CONFIG:-}" ]; then
		[ -x /usr/lib/postgresql/15/bin/postgres ] || want+=(postgresql-15)
		[ -e /usr/include/postgresql/15/server/postgres.h ] ||
			want+=(postgresql-server-dev-15)
		[ -e /usr/share/postgresql/15/extension/pgtap.control ] ||
			want+=(postgresql-15-pgtap)
		command -v pg_prove >/dev/null || want+=(libtap-parser-sourcehandler-pgtap-perl)
		[ -e /usr/share/postgresql/15/extension/pg_cron.control ] ||
			want+=(postgresql-15-cron)
	fi
	[ ${#want[@]} = 0 ] || install_packages "${want[@]}"
	[ "$(gcc -dumpversion | cut -d. -f1)" -ge 16 ] ||
		die "the tests need GCC 16 or later as gcc in the PATH, and this one is $(gcc -dumpversion)"
}

# Install those of these Debian packages that are missing.
require_packages()
{
	local package want=()

	for package; do
		[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || want+=("$package")
	done
	[ ${#want[@]} = 0 ] || install_packages "${want[@]}"
}

# A new directory that the servers' user owns and everybody can enter. Short,
# since the path of a socket has to fit into 107 bytes.
new_work_dir()
{
	local dir

	dir=$(mktemp -d "${PGQ_TMP:-/tmp}/pgq-$1.XXXXXX") || die "no work directory"
	chmod 0755 "$dir"
	chown "$server_user" "$dir"
	echo "$dir"
}

# The TAP files that the arguments name, relative to test/: a file by its path or its name alone, or a folder.
tap_files()
{
	local what

	for what; do
		what=${what##*test/}
		if [ -e "$repo/test/$what" ]; then
			(cd "$repo/test" && find "$what" -name '*.pl' | sort)
		else
			(cd "$repo/test" && find t -name "${what##*/}")
		fi
	done
}
