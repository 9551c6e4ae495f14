# shellcheck shell=bash
#
# The part of "pg_quorum restore" for dumps that have old names. The Makefile inserts it into the
# shell command.

# The entries of a dump that give privileges on objects which this version lacks.
removed_privileges='ACL quorum (TABLE (_idempotency|latch|latches|sequence_claim)'
removed_privileges+='|COLUMN ((_idempotency|latch|latches|sequence_claim)\.[a-z_]+'
removed_privileges+='|idempotency\.token'
removed_privileges+='|join_progress\."table"|stat_replication\.(sessions_doomed|outcome_unknown'
removed_privileges+='|turn_waits|turn_wait_ms|raft_longest_turn_ms))'
removed_privileges+='|FUNCTION ((outcome|transaction_token|(latch|semaphore)_[a-z_]+)\(.*\)'
removed_privileges+='|join_cluster\(address text, boolean\)'
removed_privileges+='|resync_table\(rel regclass, ("from"|member) .*\)))'

# restorable_entries DUMP: the output of pg_restore -l without those entries, which it names.
restorable_entries()
{
	local list

	list=$(pg_restore -l "$1") || return
	if [ "$(ask "SELECT to_regclass('quorum.latch') IS NULL")" = t ]; then
		LC_ALL=C sed -En "s/^[0-9]+; [0-9]+ [0-9]+ ($removed_privileges) .*/\1/p" <<<"$list" |
			sed 's/^ACL quorum \(.*\)/WARNING: \1 has been removed, and its privileges too./' >&2
		list=$(entries_without "$removed_privileges" <<<"$list")
	fi
	echo "$list"
}

# fail_restore DUMP: exits after a restore has failed. Only the catalog of 1.3 can take objects
# that use old names.
fail_restore()
{
	local status=$?
	local names='outcome|transaction_token|latch[a-z_]*|semaphore_[a-z]+|sequence_claim|idempotency'

	names+='|_idempotency|join_progress|stat_replication|join_cluster|resync_table'
	LC_ALL=C grep -aEq "\bquorum\.($names)\b" < <(pg_restore -s -f - "$1" 2>/dev/null) ||
		exit "$status"
	die 'the restore has failed. If the dump uses a name that has been removed, begin with' \
		"CREATE EXTENSION pg_quorum VERSION '1.3' in an empty database, and run" \
		'ALTER EXTENSION pg_quorum UPDATE after the restore'
}
