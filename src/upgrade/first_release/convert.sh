# shellcheck shell=bash disable=SC2154,SC2034 # it shares variables with the other parts
#
# The part of "pg_quorum upgrade" that converts a stopped server of the first release to 1.1.
# The Makefile inserts it into the shell command, beside src/upgrade/stopped/stopped.sh.

# Is this database's extension the first release's, or half converted?
is_first_release="EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_quorum'
	AND (extnamespace <> 'pg_catalog'::regnamespace
		OR to_regprocedure('quorum._image_begin()') IS NOT NULL))"

# The files are converted together with the first database.
convert_database()
{
	local steps=("CALL pg_temp.upgrade($with_files)")

	if [ -n "${is_trial:-}" ]; then
		steps=(BEGIN 'CALL pg_temp.convert(false)' ROLLBACK)
	else
		with_files=false
	fi
	single_user "$1" "$update_steps" "DO \$\$ BEGIN
		EXECUTE pg_read_file(setting || '/extension/pg_quorum_convert.sql')
		FROM pg_config WHERE name = 'SHAREDIR'; END \$\$" "${steps[@]}"
}

# convert_first_release DATABASE...: the home database comes first, since the files belong to it.
convert_first_release()
{
	local name names=() with_files=true

	for name; do
		if [ "$name" = "$home" ]; then names=("$name" "${names[@]}"); else names+=("$name"); fi
	done
	change_databases convert convert_database "${names[@]}"
}
