# Schemas of Debian packages: installed, dumped, and restored in each way. After each
# restore the dump has to be the same again, rows and sequence values included.
declare -A scripts=(
	[bacula-director-pgsql]=usr/share/dbconfig-common/data/bacula-director-pgsql/install/pgsql
	[ejabberd]=usr/share/ejabberd/sql/pg.sql
	[icinga2-ido-pgsql]=usr/share/icinga2-ido-pgsql/schema/pgsql.sql
	[pdns-backend-pgsql]=usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql
	[request-tracker5]=usr/share/request-tracker5/etc/schema.Pg
	[roundcube-core]=usr/share/roundcube/SQL/postgres.initial.sql
	[zabbix-server-pgsql]='usr/share/zabbix-server-pgsql/schema.sql.gz usr/share/zabbix-server-pgsql/images.sql.gz
		usr/share/zabbix-server-pgsql/data.sql.gz'
)

install_client()
{
	need_files_of "${!scripts[@]}"
}

load()
{
	(cd "$cache/$schema" && zcat -f ${scripts[$schema]}) |
		sql -c "CREATE SCHEMA \"$schema\"" -c "SET search_path = \"$schema\"" -f -
}

# Without what is drawn at random: the key of \restrict, and the numbers of replicated tables.
sorted_dump()
{
	pg_dump -n "$schema" | grep -vE '^\\(un)?restrict' | sed 's/quorum.capture(.*//' | sort
}

dump()
{
	pg_dump -n "$schema" -Fc -f archive && pg_dump -n "$schema" -f script && sorted_dump >expected
}

restore()
{
	"$@" -d "$PGDATABASE" >/dev/null && sorted_dump | diff expected -
}

drop_and_restore()
{
	sql -c "DROP SCHEMA \"$schema\" CASCADE" && restore "$@"
}

run_client()
{
	for schema in ${TESTS:-${!scripts[@]}}; do
		step "$schema: install" load
		step "$schema: pg_dump" dump
		step "$schema: psql -f" drop_and_restore sql -f script
		step "$schema: pg_restore -j" drop_and_restore pg_restore -e -j 3 archive
		step "$schema: pg_restore --clean -1" restore pg_restore --clean -1 archive
	done
}
