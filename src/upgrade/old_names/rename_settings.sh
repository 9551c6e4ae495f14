# shellcheck shell=bash disable=SC2034 # the other parts of the command use the query
#
# The part of "pg_quorum upgrade" that renames settings in configuration files. The Makefile
# inserts it into the shell command.

files_with_old_settings="SELECT DISTINCT sourcefile AS answer FROM pg_file_settings
	WHERE lower(name) IN
		('quorum.ddl_gate_timeout', 'quorum.outcome_retention', 'quorum.sequence_stride',
		'quorum.xa_errors')"

# A filter for the messages of a server's start. It drops the warnings about these settings, since
# rename_settings says what becomes of them.
without_old_settings()
{
	LC_ALL=C awk '/^[A-Z]+:  / && !/^(DETAIL|HINT):/ {
		is_old = /^WARNING:.*quorum[.](ddl_gate_timeout|outcome_retention|sequence_stride)/ }
		!is_old'
}

# Reads the names of files. One that cannot be changed is no obstacle, since the library gives
# the value of an old name to its successor.
rename_settings()
{
	local file

	while IFS= read -r file; do
		[ -n "$file" ] || continue
		if as_owner sed -i -E --follow-symlinks '
			s/^(\s*quorum\.)ddl_gate_timeout\b/\1ddl_lock_timeout/I
			s/^(\s*quorum\.)outcome_retention\b/\1xact_status_retention/I
			s/^\s*quorum\.(sequence_stride|xa_errors)\b/#&/I' "$file" </dev/null
		then
			echo "WARNING:  the settings in $file had old names, and were converted" >&2
		else
			echo "WARNING:  the settings in $file have old names; see the changelog" >&2
		fi
	done
}
