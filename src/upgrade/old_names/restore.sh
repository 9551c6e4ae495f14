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

# The functions of awk that read the script of pg_restore -v. For each entry, code[] gets the
# statements without comments, constants and quotes, and body[] the functions' bodies in strings.
read_script='
function read_line(rest,    at, token) {
	if (quote == "" && rest ~ /^--/) {
		if (rest ~ /^-- TOC entry [0-9]+ /) entry = substr(rest, 14) + 0
		return
	}
	for (rest = rest " "; rest != ""; ) {
		if (quote == "") {
			if (!match(rest, /["\047]|[$][_A-Z]*[$]/)) break
			code[entry] = code[entry] substr(rest, 1, RSTART - 1)
			quote = substr(rest, RSTART, RLENGTH)
			rest = substr(rest, RSTART + RLENGTH)
			quoted = ""
		}
		if (!(at = index(rest, quote))) {
			quoted = quoted rest
			return
		}
		token = quoted substr(rest, 1, at - 1)
		rest = substr(rest, at + length(quote))
		if (quote == "\"") gsub(/[^a-z0-9_]/, "_", token)
		else if (quote != "\047") { body[entry] = token; token = "?" }
		else if (rest !~ /^::"?reg/) token = "?"
		code[entry] = code[entry] token
		quote = ""
	}
	code[entry] = code[entry] rest
}

function first_word(text, pattern) {
	if (!match(" " text " ", "[^a-zA-Z0-9_.](" pattern ")[^a-zA-Z0-9_]")) return ""
	return substr(text, RSTART, RLENGTH - 2)
}'

# The functions of awk that return the removed name which an entry uses, or "". pg_dump writes the
# schema of each object, and the alias of each column unless the query has only one relation.
find_old_name='
function old_object(text) {
	return first_word(text, "quorum[.](outcome|transaction_token|_idempotency|sequence_claim" \
		"|latch(es|_create|_count_down|_await|_drop)?|semaphore_(acquire|release)|_member_name)")
}

function old_column(text, view, columns,    aliases, rest, found) {
	if (first_word(text, "quorum[.]" view) == "") return ""
	aliases = view
	for (rest = text; match(rest, "quorum[.]" view " [a-z0-9_]+"); ) {
		found = substr(rest, RSTART, RLENGTH)
		aliases = aliases "|" substr(found, index(found, " ") + 1)
		rest = substr(rest, RSTART + RLENGTH)
	}
	# These only give a name: to a result, to the column of another table, or to an argument.
	gsub(/ AS [a-z0-9_]+|INSERT INTO [^ ]+ [(][^)]*[)]/, " ", text)
	gsub("[ (](" columns ") [a-z]", " ", text)
	found = first_word(text, "((" aliases ")[.])?(" columns ")")
	sub(/.*[.]/, "", found)
	return found == "" ? "" : "quorum." view "." found
}

function old_name(text,    found) {
	if (text !~ /quorum/) return ""
	if (text ~ /quorum[.]join_cluster[(][^,]*, (true|false)[)]/)
		return "quorum.join_cluster(address, true)"
	if (text ~ /quorum[.]resync_table[(][^;]* (from|member) =>/)
		return "quorum.resync_table(rel, \"from\", member)"
	if (text ~ / SET quorum_sequence_stride TO /) return "quorum.sequence_stride"
	if ((found = old_object(text)) != "") return found
	if ((found = old_column(text, "idempotency", "token")) != "") return found
	if ((found = old_column(text, "join_progress", "table")) != "") return found
	return old_column(text, "stat_replication",
		"sessions_doomed|outcome_unknown|turn_waits|turn_wait_ms|raft_longest_turn_ms")
}'

# users_of_old_names DUMP LIST: prints "VERDICT ID DESCRIPTION" for each entry of LIST that uses a
# removed name, itself or through another entry. VERDICT is "omit", "refuse" if the rows of a table
# or their protection depend on the entry, or "warn" for a body that PostgreSQL does not check.
users_of_old_names()
{
	local script dependencies

	script=$(pg_restore -v -s -f - "$1" 2>/dev/null) || die "could not read $1"
	dependencies=$(pg_restore -v -l "$1") || exit
	printf '%s\n' "$2" NEXT "$dependencies" NEXT "$script" |
		LC_ALL=C awk "$read_script $find_old_name"'
		function omit(id, why) {
			if (id in name && !(id in reason)) { reason[id] = why; is_growing = 1 }
		}
		part < 2 && $0 == "NEXT" { part++; next }
		part == 0 && /^[0-9]/ {
			ids[++count] = id = $1 + 0
			sub(/^[0-9]+; [0-9]+ [0-9]+ /, ""); sub(/ [^ ]*$/, "")
			name[id] = $0; id_of[$0] = id
		}
		part == 1 && /^[0-9]/ { id = $1 + 0 }
		part == 1 && /^;\tdepends on:/ { needs[id] = substr($0, 14) }
		part == 2 { read_line($0) }
		END {
			for (id in code) if ((found = old_name(code[id])) != "") omit(id, "uses " found)
			while (is_growing) {
				is_growing = 0
				for (id in needs)
					for (i = split(needs[id], needed); i > 0; i--)
						if (needed[i] in reason) omit(id, "needs " name[needed[i]])
				# A view in a circle of dependencies is an empty one until a rule defines it.
				for (i = 1; i <= count; i++)
					if (ids[i] in reason && name[ids[i]] ~ /^RULE .* _RETURN$/) {
						view = substr(name[ids[i]], 6, length(name[ids[i]]) - 13)
						omit(id_of["VIEW " view], reason[ids[i]])
						omit(id_of["MATERIALIZED VIEW " view], reason[ids[i]])
					}
			}
			for (i = 1; i <= count; i++) {
				id = ids[i]
				if (id in reason) {
					is_vital = name[id] ~ /^(TABLE|DEFAULT|(CHECK |FK )?CONSTRAINT|POLICY) /
					print is_vital ? "refuse" : "omit", id, name[id], reason[id]
				} else if (name[id] !~ /^FUNCTION quorum_kept/ &&
					(found = old_name(body[id])) != "")
					print "warn", id, name[id], "mentions " found
			}
		}'
}

successors='The changelog of pg_quorum 1.4 has the table of successors, under "Removed names".'
way_through_1_3="To restore it whole, start a new server without quorum.peers. There, run
CREATE EXTENSION pg_quorum VERSION '1.3', then SELECT quorum.create_cluster(), then this command,
and then ALTER EXTENSION pg_quorum UPDATE. Let the other members join afterwards."

# without_users_of_old_names DUMP LIST: LIST without the entries that this version cannot take. It
# names them, and saves their definitions. If a table needs one of them, it exits.
without_users_of_old_names()
{
	local users='' omitted file

	if [ "$(ask "SELECT to_regclass('quorum.latch') IS NULL")" = t ]; then
		users=$(users_of_old_names "$@") || exit
	fi
	with_verdict() { LC_ALL=C sed -En "s/^$1 ([0-9]+) (.*)/$2/p" <<<"$users"; }

	[ -z "$(with_verdict refuse '\1')" ] ||
		die "nothing was restored, because a table of this dump needs a name that has been removed:
$(with_verdict '(refuse|omit)' '  \3')
$way_through_1_3"
	warn_each "$(with_verdict warn '\2, which has been removed')"
	omitted=$(with_verdict omit '^\1;')
	if [ -n "$omitted" ]; then
		file=$(mktemp --suffix=.sql -- "${1%/}.left-out.XXX" 2>/dev/null ||
			mktemp --suffix=.sql -t pg_quorum.left-out.XXX) || exit
		pg_restore -f "$file" -L <(LC_ALL=C grep -af <(echo "$omitted") <<<"$2") "$1" ||
			die 'could not save the definitions of the objects that use removed names'
		warn_each "$(with_verdict omit 'left out: \2')
their definitions are in $file; give them the new names, and run that file with psql"
	fi
	[ -z "$users" ] || warn_each "$successors"
	LC_ALL=C grep -avf <(echo "${omitted:-^;}") <<<"$2" || [ $? = 1 ]
}

# fail_restore DUMP: exits after a restore has failed. The text of a dump does not tell whether its
# values of these row types have the removed columns.
fail_restore()
{
	local status=$?
	local views='idempotency|join_progress|stat_replication'
	local column='^    [^ ]+ quorum\.('$views')(\[\])?(,| [A-Z]|$)'

	LC_ALL=C grep -aEq "$column" < <(pg_restore -s -f - "$1" 2>/dev/null) || exit "$status"
	die "the restore has failed. In a dump from before 1.4, rows of the extension's views have
columns that have been removed. $way_through_1_3"
}
