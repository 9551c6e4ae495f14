# shellcheck shell=bash disable=SC2154 # the options and helpers are those of pg_quorum.sh
#
# "pg_quorum recover": point-in-time recovery to a time of the cluster. The Makefile inserts this
# file into the shell command.
#
# PostgreSQL compares recovery_target_time with the time at which the member applied a commit. The
# cluster's time is in the commit record too, as its origin timestamp (src/rows/store/commit_time.h).
# So we read the archive with pg_waldump, and give recovery an LSN as its target.

# The value that the server of $directory will have. Debian keeps postgresql.conf elsewhere.
backup_setting()
{
	local file=$directory/postgresql.conf

	[ -f "$file" ] || file=$directory/postgresql.auto.conf
	postgres -C "$1" -D "$directory" -c config_file="$file"
}

# fetch_wal NAME PATH: from the archive, or else from the backup itself, as recovery does.
#
# In restore_command, %% stands for a percent sign. A control character takes its place while we
# fill in the rest.
fetch_wal()
{
	local line=${restore_command//%%/$'\1'}

	line=${line//%f/$1} line=${line//%p/$2} line=${line//%r/$first_file}
	(cd "$directory" && as_owner sh -c "${line//$'\1'/%}") >"$scratch/complaint" 2>&1 </dev/null ||
		cp "$directory/pg_wal/$1" "$2" 2>/dev/null
}

# wal_name TIMELINE SEGMENT
wal_name()
{
	local per_id=$((0x100000000 / segment_size))

	printf '%08X%08X%08X' "$1" $(($2 / per_id)) $(($2 % per_id))
}

# Fills the array "timelines", whose index is the segment from which recovery reads that timeline.
read_timelines()
{
	local wanted newest=$((16#${first_file:0:8})) parent end begins=0

	wanted=$(backup_setting recovery_target_timeline)
	if [ "$wanted" = latest ]; then
		while fetch_wal "$(printf %08X.history $((newest + 1)))" "$scratch/next"; do
			rm "$scratch/next"
			newest=$((newest + 1))
		done
	elif [ "$wanted" != current ]; then
		newest=$((wanted))
	fi
	if fetch_wal "$(printf %08X.history "$newest")" "$scratch/history"; then
		while read -r parent end _; do
			[[ $parent =~ ^[0-9]+$ ]] || continue
			timelines[begins]=$parent
			begins=$(((16#${end%/*} << 32 | 16#${end#*/}) / segment_size))
		done <"$scratch/history"
	fi
	timelines[begins]=$newest
}

# fetch_segment SEGMENT: stores it under timeline 1, since pg_waldump cannot follow a change of timeline.
fetch_segment()
{
	local begins timeline

	for begins in "${!timelines[@]}"; do
		[ "$begins" -gt "$1" ] || timeline=${timelines[begins]}
	done
	fetch_wal "$(wal_name "$timeline" "$1")" "$scratch/$(wal_name 1 "$1")"
}

# Prints the records that end transactions, from the backup's start to the end of the archive. Only
# a few segments are on disk at a time. The windows overlap, because a record can span segments.
print_commits()
{
	local first=$((16#${first_file:8:8} * (0x100000000 / segment_size) + 16#${first_file:16:8})) next old status

	for ((next = first; ; first += 6)); do
		while [ "$next" -lt $((first + 8)) ] && fetch_segment "$next"; do
			next=$((next + 1))
		done
		[ "$next" -gt "$first" ] || return 0
		status=0
		TZ=UTC LC_ALL=C pg_waldump -r Transaction -p "$scratch" "$(wal_name 1 "$first")" "$(wal_name 1 $((next - 1)))" \
			2>"$scratch/waldump" || status=$?
		# The last record of a window is cut off, so pg_waldump fails. A signal means that the reader has enough.
		[ "$status" -lt 128 ] && ! grep -qi 'broken pipe' "$scratch/waldump" && [ "$next" = $((first + 8)) ] || return 0
		for ((old = first; old < first + 6; old++)); do
			rm "$scratch/$(wal_name 1 "$old")"
		done
	done
}

# find_stop TIME: reads print_commits. Prints the LSN of the first commit that recovery must leave
# out, the times of the cluster's last commit before TIME and of its first one after TIME, and how
# many log entries apart these two are. The values are separated by "|".
#
# A commit without an origin is the server's own, and has only the server's time. One from after
# TIME is a place to stop, unless the member goes on to apply earlier commits of the cluster.
find_stop()
{
	LC_ALL=C awk -v target="$1" '
		function time_after(pattern) { return match($0, pattern) ? substr($0, RSTART + RLENGTH, length(target)) : "" }
		function entry(  digits, number) {
			match($0, /; origin: node [0-9]+, lsn [0-9A-F]+\/[0-9A-F]+/)
			digits = substr($0, RSTART, RLENGTH)
			for (sub(/.*\//, "", digits); digits != ""; digits = substr(digits, 2))
				number = 16 * number + index("123456789ABCDEF", substr(digits, 1, 1))
			return number
		}
		match($0, / lsn: [0-9A-F]+\/[0-9A-F]+/) { lsn = substr($0, RSTART + 6, RLENGTH - 6) }
		(own = time_after("desc: COMMIT(_PREPARED [0-9]+:)? ")) == "" { next }
		{ origin = time_after("; origin: node [1-9][0-9]*, lsn [0-9A-F/]+, at ") }
		origin != "" && origin <= target { before = origin; last = entry(); stop = ""; next }
		stop == "" && (origin != "" || own > target) { stop = lsn }
		origin != "" { after = origin; apart = entry() - last; exit }
		END { print stop "|" before "|" after "|" apart }'
}

# Prints a setting by which the server removes the target when recovery has ended. Each later base
# backup would otherwise have that target, and could not be recovered beyond it.
forget_target_at_end()
{
	local own ours="sed -i '/^recovery_target/d; /^recovery_end_command.*recovery_target/d'"

	ours+=' postgresql.auto.conf && sync postgresql.auto.conf .'
	own=$(backup_setting recovery_end_command)
	[[ $own == "$ours"* ]] || own=$ours${own:+; $own}
	own=${own//\\/\\\\}
	echo "recovery_end_command = '${own//\'/\'\'}'"
}

# recover DIR [TIME]
recover()
{
	local time=${2:-} restore_command first_file segment_size timelines=() began target stop before after apart
	local at_end

	if [ -n "$host$port$cluster$directory" ] || is_connection_string; then
		die 'recover takes a directory of this machine, and no server'
	fi
	[ -f "$1/backup_label" ] || die "$1 is not a base backup that has yet to be started, or its files cannot be read"
	directory=$(readlink -f "$1")
	use_programs_of_directory "$directory"
	restore_command=$(backup_setting restore_command)
	[ -n "$restore_command" ] || die "set restore_command in $directory/postgresql.auto.conf first"
	[ -n "$time" ] || time=$(backup_setting recovery_target_time)
	[ -n "$time" ] || die "name the time: pg_quorum recover $1 '2027-01-04 14:03:00+01'"
	[[ ! $time =~ ^(.*)\ ([A-Za-z_]+/[-+A-Za-z0-9_/]+)$ ]] || [ ! -f "/usr/share/zoneinfo/${BASH_REMATCH[2]}" ] ||
		time="TZ=\"${BASH_REMATCH[2]}\" ${BASH_REMATCH[1]}"
	target=$(TZ=UTC date -d "$time" +@%s.%N 2>/dev/null) || die "\"$time\" is not a time such as '2027-01-04 14:03:00+01'"
	# The shell's zone need not be the server's, and a wrong guess could recover past the accident.
	[ "${target%.*}" = "$(TZ=UTC-1 date -d "$time" +@%s)" ] || die "\"$time\" needs a time zone, as in '2027-01-04 14:03:00+01'"
	target=$(date -u -d "$target" '+%F %T.%6N')
	first_file=$(sed -n 's/^START WAL LOCATION: .*(file \(.*\))$/\1/p' "$directory/backup_label")
	segment_size=$(LC_ALL=C pg_controldata "$directory" | sed -n 's/^Bytes per WAL segment: *//p')
	# The time in backup_label is of no use: its zone is an abbreviation such as CST, which has several meanings.
	began=$(TZ=UTC LC_ALL=C pg_controldata "$directory" | sed -n 's/^Time of latest checkpoint: *//p')
	began=$(date -u -d "$began" '+%F %T')
	[[ $began < $target ]] || die "the backup was taken after $target UTC; restore an earlier one"

	scratch=$(as_owner mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	say "pg_waldump -r Transaction, for each file that this gives: $restore_command"
	read_timelines
	IFS='|' read -r stop before after apart <<<"$(print_commits | find_stop "$target")"
	if [ -z "$stop" ]; then
		cat "$scratch/complaint" >&2
		die "this archive has no commit after $target UTC${before:+; the last one of the cluster is of $before UTC}." \
			"The last message of restore_command is above. If the member was lost earlier, restore a backup of another member. To recover all that it has, set no target."
	fi

	at_end=$(forget_target_at_end)

	# PostgreSQL refuses a second target, even an empty one, once it has read the first.
	say "recovery_target_lsn = '$stop' in $directory/postgresql.auto.conf"
	{
		printf "recovery_target%s = ''\n" '' _name _time _xid
		printf '%s\n' "recovery_target_lsn = '$stop'" 'recovery_target_inclusive = off' \
			'recovery_target_action = promote' "$at_end"
	} | as_owner tee -a "$directory/postgresql.auto.conf" >/dev/null
	as_owner touch "$directory/recovery.signal"
	echo "Recovery will end at $target UTC of the cluster."
	[ -z "$before" ] || echo "The last commit that it includes is of $before UTC."
	[ -z "$after" ] || echo "The first commit that it leaves out is of $after UTC."
	# If the two commits follow each other in the log, the cluster was merely idle.
	if [ "$apart" != 1 ] && [ $(($(date -u -d "$target" +%s) - $(date -u -d "${before:-$began}" +%s))) -gt 2 ]; then
		echo 'pg_quorum: warning: if the cluster was busy just before that time, this member has missed those commits,' \
			'or has got them by a copy of the tables. Compare with a backup of another member.' >&2
	fi
	echo 'Start the server, and when recovery has ended: SELECT quorum.force_new_cluster()'
}
