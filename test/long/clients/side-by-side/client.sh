# shellcheck disable=SC2154 # driver.sh sets $here
# Gitea, Redmine and Zabbix on one server, each with the role and database that its installation guide makes.
# Gitea and Zabbix keep running through the outages. The programs' own folders here have the steps.
install_client()
{
	local name

	for name in gitea redmine zabbix; do
		"$here/../driver.sh" $name install_client
	done
}

# as PROGRAM FUNCTION [FOLDER]: that function of the program's client.sh, with its role and database.
as()
{
	mkdir -p "$1"
	PGUSER=$1 PGPASSWORD=secret PGDATABASE=$1 env -C "${3:-$1}" "$here/../driver.sh" "$1" "$2"
}

pieces_done()
{
	sed -n 's/^done //p' "$1.out"
}

has_done()
{
	[ "$(pieces_done "$1" | wc -l)" -ge "$2" ]
}

# Two pieces of work, since the first may be from before the outage.
goes_on()
{
	eventually has_done "$1" $(($(pieces_done "$1" | wc -l) + 2))
}

has_stored_all()
{
	diff <(pieces_done "$1") <(as "$1" stored_work | grep -Fxf <(pieces_done "$1"))
}

follow_guide()
{
	local name how

	step "Gitea's database" sql -c "CREATE ROLE gitea WITH LOGIN PASSWORD 'secret'" \
		-c "CREATE DATABASE gitea WITH OWNER gitea TEMPLATE template0 ENCODING UTF8 LC_COLLATE 'C.UTF-8' LC_CTYPE 'C.UTF-8'"
	as gitea keep_working >gitea.out 2>&1 &
	step "Zabbix's role" sql -c "CREATE USER zabbix PASSWORD 'secret'"
	step "Zabbix's database" createdb -O zabbix -E Unicode -T template0 zabbix
	step "Zabbix's schema and data" as zabbix load
	as zabbix keep_working >zabbix.out 2>&1 &
	step "Redmine's database" sql -c "CREATE ROLE redmine LOGIN ENCRYPTED PASSWORD 'secret' NOINHERIT VALID UNTIL 'infinity'" \
		-c "CREATE DATABASE redmine WITH ENCODING='UTF8' OWNER=redmine"
	# Since PostgreSQL 15 an owner with NOINHERIT cannot create tables in the schema public, on any server.
	step "Redmine's schema" sql -d redmine -c 'GRANT ALL ON SCHEMA public TO redmine'
	as redmine migrate

	for how in '' kill move; do
		[ -z "$how" ] || outage $how
		for name in gitea zabbix; do
			step "$name works${how:+ after the $how}" goes_on $name
		done
	done
	as redmine use redmine/redmine

	touch gitea/stop zabbix/stop
	wait
	for name in gitea zabbix; do
		grep -E '^(not )?ok ' $name.out || true
		step "$name has stored its acknowledged work once, in order" has_stored_all $name
	done
}
