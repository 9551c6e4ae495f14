#!/usr/bin/perl
#
# layers.pl SRC - does every file include only what its layer may know?
#
# README.md says the same in words.
#
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Layers;

my $src = read_layers(shift);

# What other folders may include, besides FOLDER/FOLDER.h and all of pg and lib. The rest
# is private.
my %public = map { $_ => 1 } (map { m{(\w+)$} ? "$_/$1.h" : () } layers()), qw(
  compat.h settings.h feature.h hooks.h xact_state/state.h xact_state/plain_read.h
  copy/kept_rows.h copy/unverified.h copy/tablesync_source.h rows/loading/tablesync_progress.h
  compare/verify.h compare/table_part.h raft/history.h log/rlog.h log/rlog_place.h
  entry/certify.h entry/held.h entry/recheck.h entry/space_effect.h entry/writeset.h
  node/apply_conflict.h node/databases/apply_turn.h node/databases/database_news.h
  node/databases/databases.h node/flow_control.h node/formation.h node/listeners.h
  node/log_cursor.h node/log_room.h node/mailbox.h node/own_address.h
  member/cause.h member/mode_choice.h member/permits.h member/state.h node/require.h
  node/plan_basis.h node/preload_guard.h node/prepared_state.h node/report.h
  node/snapshot_index.h node/starting.h node/stats.h node/status.h node/status_log.h
  node/timeouts.h node/version.h node/writer/unlogged.h node/writer/writer.h
  node/writer/writer_fitness.h node/writer/session_errors.h node/clock/clock_shmem.h
  node/clock/hlc_type.h node/clock/watermark.h node/unsent.h node/raft_worker/entry_kind.h
  node/raft_worker/former_member.h node/remote/member_conn.h node/remote/member_role.h
  node/remote/remote.h node/remote/sql_probe.h rows/capture.h rows/citus.h rows/delivery.h
  rows/internal_entry.h rows/key_history.h rows/keys.h rows/log_command.h rows/packed_value.h
  rows/locks/row_window.h rows/large/large_object.h rows/large/large_xact.h rows/own_copy.h
  rows/own_relations.h rows/schema_log.h rows/session.h rows/large/staged_rows.h
  rows/tables.h rows/tally.h rows/uncaptured.h rows/writeset_build.h rows/writeset_put.h
  rows/store/apply_handover.h rows/store/apply.h rows/store/apply_bulk.h
  rows/serializable/serializable.h apply/apply_worker.h apply_entry/prefetch.h
  ddl/index_jobs/forced_index.h rows/store/position.h rows/store/commit_time.h
  ddl/index_jobs/concurrent_index.h rows/locks/ddl_lock.h ddl/remote/ddl_trial.h
  ddl/object_origin.h ddl/other_extensions.h ddl/tables/designation.h ddl/tables/schema_commands.h
  ddl/statement_summary.h ddl/tables/table_commands.h ddl/type_oids.h ddl/values/view_rows.h
  rows/copied_tables.h rows/ddl_record.h rows/due_tables.h rows/forget_database.h rows/truncate.h
  rows/cluster_query.h repair/heal.h copy/last_term.h cluster/leave_cluster.h cluster/log_secrets.h
  repair/repair.h apply_entry/repair_ahead.h compare/result_check.h repair/skip_entry.h
  databases/database_sessions.h databases/database_statements.h
  databases/database_names.h databases/local_database.h
  prepared/inherited.h rows/prepared_table.h rows/record_scan.h rows/cover.h
  compare/schema_check.h node/databases/surveyed.h compare/verify_background.h cluster/setup.h
  copy/tablesync.h rows/loading/tablesync_guard.h rows/loading/tablesync_stale.h
  features/reads/idempotency.h features/reads/read.h features/sequence/sequence_blocks.h
  features/role_objects/read_rights.h features/role_objects/role_quota.h
  features/lock/machine/lock_payload.h features/lock/machine/lockstate.h
  node/chore.h background/job_slots.h background/surveys.h);

# What plain C may use of lib.
my %plain_lib = map { $_ => 1 } qw(lib/bytes.h lib/crc32c.h lib/format.h lib/hlc.h lib/splitmix.h);

# These run in the simulator or in unit tests, too.
my $plain_c = qr{^(?:raft|log|entry|features/lock/machine)/};

# SQL of the extension's own runs through lib/internal_sql.h. These run what others have written:
my %runs_others_sql = map { $_ => 1 } (
	'lib/internal_sql.c',
	'ddl/ddl.c', 'ddl/remote/apply_ddl.c',				# statements of users, as those users
	'copy/tablesync_schema.c',			# another member's dump, which sets roles itself
	# cursors, between internal_sql_switch_role() and internal_sql_restore_role()
	'repair/repair_rows.c',
	'features/saga/run_saga.c',					# the client's own saga, as the client
	'features/saga/saga_worker.c',			# connected as the role whose saga it is
);

# What has one place: the code, the files that may have it, and the advice.
my @one_place = (
	[qr/\b(?:Register(?:Xact|SubXact|ResourceRelease)|CacheRegister\w+)Callback\(|^\s*\w+_hook\s*=/,
		qr{^(?:hooks|pg/unchecked_input)\.c}, 'hooks and callbacks are installed in src/hooks.c'],
	[qr/\bwriteset_contents\.facts\b/, qr{^rows/delivery\.c},
		'only src/rows/delivery.c concludes how a transaction reaches the others'],
	[qr/\b(?:(?:T_)?AlterTable(?:Stmt|Cmd)|AT_[A-Z][a-z]\w*)\b/,
		qr{^(?:ddl/statements/|ddl/ddl_ops\.c|compat\.h)},
		'only src/ddl/statements takes ALTER TABLE apart; see ddl/statement_summary.h'],
	[qr{^#include "libpq/(?:libpq|libpq-be|auth)\.h"}, qr{^pg/client_socket\.h},
		'it needs the headers of Kerberos; include pg/client_socket.h'],
	[qr/\bnode_shared\b/, qr{^node/}, 'the layout of shared memory is private to src/node'],
	[qr/^\t.*\b(?:WaitLatch\w*|pg_usleep)\(/, qr{^(?:lib/sleep\.c|pg/)}, 'wait by lib/sleep.h'],
	[qr/\bAsync_Notify\(/, qr{^rows/notify\.c},
		'a full NOTIFY queue must not stop the apply worker: use notify_deliver()'],
	[qr/\bDefineCustom\w+\("/, qr{^(?:settings\.c|features/)},
		"the kernel's settings are in src/settings.c"]);

sub is_public { return $public{ $_[0] } || $_[0] =~ m{^(?:pg|lib)/}; }

# Why the file may not include this header of ours, if so.
sub objection
{
	my ($file, $header) = @_;
	my ($own, $other) = (layer_of($file), layer_of($header));

	return 'is private, and this header is public'
	  if is_public($file) && $file =~ /\.h$/ && !is_public($header);
	return if $own eq $other;
	return 'is not plain C' if $file =~ $plain_c && $other eq 'lib' && !$plain_lib{$header};
	return 'is of a higher layer' if is_above($header, $file);
	return is_public($header) ? undef : 'is private (or missing from the list in layers.pl)';
}

my @wrong = map { "src/$_ has no README.md" }
  grep { -d "$src/$_" && !-e "$src/$_/README.md" } layers();

foreach my $file (below_src('*.[ch]'))
{
	my $number = 0;

	foreach my $line (split /\n/, slurp($file))
	{
		my $at = "src/$file:" . ++$number;

		push @wrong, "$at: SPI without lib/internal_sql.h"
		  if $line =~ /\bSPI_(?:execute|exec|prepare|cursor_open)\w*\(/ && !$runs_others_sql{$file};
		push @wrong, map { "$at: $_->[2]" }
		  grep { $line =~ $_->[0] && $file !~ $_->[1] } @one_place;
		push @wrong, "$at: $1 is missing from features/features.c"
		  if $line =~ /^const Feature (\w+)_feature\b/ && !is_listed("features/$1");
		my ($header) = $line =~ /^\s*#\s*include\s+["<]([^">]+)[">]/ or next;

		push @wrong, "$at: $header is not plain C"
		  if $file =~ $plain_c && $header =~ m{^(?:postgres|uv|c|time)\.h$|^sys/time};
		my $why = -e "$src/$header" && objection($file, $header);

		push @wrong, "$at: $header $why" if $why;
	}
}

conclude('layers', @wrong);
