# shellcheck shell=bash disable=SC2154 # the options and helpers are those of pg_quorum.sh
#
# "pg_quorum set", "reset", "settings", "hba", "drain" and "undrain". The Makefile inserts this file
# into the shell command.

# show_rows QUERY: as a table, or with -o json as an array
show_rows()
{
	if [ "$output" = json ]; then
		show plain "SELECT jsonb_pretty(coalesce(jsonb_agg(r), '[]')) FROM ($1) r"
	else
		show table "$1"
	fi
}

# sql_with_value STATEMENT VALUE [psql's options]. The value may be a secret, so it reaches psql by
# the environment, which other users cannot read.
sql_with_value()
{
	say "$1"
	PGQ_VALUE=$2 encoding=auto ask $'\n\\getenv value PGQ_VALUE\n'"$1" "${@:3}" >/dev/null
}

command_settings()
{
	show_rows 'SELECT * FROM quorum.settings'
}

# Without a value in the argument, the value is the standard input.
command_set()
{
	local name=$1 value

	# As in postgresql.conf, blanks around the sign mean nothing.
	if [[ $1 =~ ^([^=\ ]*)\ *=\ *(.*)$ ]]; then
		name=${BASH_REMATCH[1]} value=${BASH_REMATCH[2]}
	else
		value=$(cat)
		[ -n "$value" ] || die 'set takes NAME=VALUE, or NAME and the value on the standard input'
	fi
	sql_with_value "SELECT quorum.alter_system(:'name', :'value')" "$value" -v name="$name"
}

command_reset()
{
	sql plain "SELECT quorum.alter_system(:'name', NULL)" -v name="$1" >/dev/null
}

command_hba()
{
	local rules

	if [ $# = 0 ]; then
		rules=$(ask "SELECT value IS NULL FROM quorum.settings WHERE name = 'pg_hba.conf'")
		[ "$rules" != t ] || die 'this role may not read the rules; connect as a superuser'
		show plain "SELECT value FROM quorum.settings WHERE name = 'pg_hba.conf'"
		return
	fi
	rules=$(cat -- "$1") || die "cannot read $1"
	sql_with_value "SELECT quorum.set_hba_rules(string_to_array(:'value', chr(10)))" \
		"${rules//$'\r'/}"
}

command_drain()
{
	sql plain "SELECT quorum.drain(:'name')" -v name="$1" >/dev/null
	status
}

command_undrain()
{
	sql plain "SELECT quorum.drain(:'name', false)" -v name="$1" >/dev/null
	status
}
