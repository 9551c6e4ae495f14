#!/usr/bin/perl
#
# layers.pl SRC - does every file include only what its layer may know?
#
# One check a folder of src. The table in doc/internals/architecture.md says the same in words.
#
use strict;
use warnings;

my $src = shift or die "usage: layers.pl SRC\n";

# From the bottom up. A folder may include the public header of those before it.
my @order = (qw(pg lib raft log entry transport node rows apply ddl membership),
	(map { "features/$_" } qw(role_objects clock lock async consistency sequence two_phase jobs monitor saga register)),
	'first_release');
my %level = map { $order[$_] => $_ } 0 .. $#order;

# These are one layer, and may include one another's public headers.
$level{$_} = $level{rows} for qw(apply ddl membership);

# FOLDER/FOLDER.h, and every header of lib and pg, which are collections of independent tools.
my %public = map { $_ => 1 } qw(log/rlog.h node/session.h node/clock/clock.h node/raft_worker/worker.h
  node/apply_conflict.h node/raft_worker/entry_kind.h rows/keys.h rows/schema_log.h node/remote/remote.h rows/tables.h rows/capture.h apply/apply_worker.h membership/tablesync.h),
  map { m{(\w+)$} && "$_/$1.h" } @order;

# Headers that are included against these rules.
my %excepted = map { $_ => 1 } qw(apply/apply.h apply/forced_index.h ddl/ddl.h ddl/ddl_internal.h ddl/ddl_lock.h ddl/table_commands.h
  features/async/async_change.h features/async/async_tables.h features/async/multileader.h
  features/async/row_image.h features/consistency/read.h features/consistency/token.h
  features/role_objects/role_objects.h features/role_objects/role_quota.h features/sequence/sequence.h
  features/two_phase/txn.h membership/log_secrets.h membership/tablesync.h node/clock/clock_internal.h
  node/clock/hlc_type.h node/shared_state.h rows/packed_value.h rows/session.h);

# What plain C may use of lib.
my %plain_lib = map { $_ => 1 } qw(lib/bytes.h lib/crc32c.h lib/format.h lib/hlc.h lib/splitmix.h);

# These run in the simulator, too.
my %plain_c = map { $_ => 1 } qw(raft log entry);

# SQL of the extension's own runs through lib/internal_sql.h. These run what others have written:
my %runs_others_sql = map { $_ => 1 } (
	'lib/internal_sql.c',
	'ddl/ddl.c', 'ddl/apply_ddl.c',		# statements of users, as those users
	'membership/tablesync_schema.c',			# another member's dump, which sets roles itself
	'membership/repair_rows.c',				# cursors, between internal_sql_switch_role() and internal_sql_restore_role()
	'features/lock/sql/lock_fence_table.c',				# an expression of the table's owner, as who writes the row
	'features/jobs/scheduler.c',						# connected as the role whose saga it is
);

my $failed = 0;

foreach my $dir (grep { !m{/features/$} } glob "$src/*/ $src/features/*/")
{
	my ($folder) = $dir =~ m{((?:features/)?[^/]+)/$};
	my @wrong;

	die "src/$folder has no place in the order of $0\n" unless defined $level{$folder};
	push @wrong, "it has no README.md" unless -e "${dir}README.md";
	foreach my $file (glob "$dir\{,*/}*.[ch]")
	{
		open my $in, '<', $file or die "$file: $!\n";
		my ($path) = $file =~ m{^\Q$src\E/(.*)};
		while (my $line = <$in>)
		{
			push @wrong, "$file:$.: SPI without lib/internal_sql.h"
			  if $line =~ /\bSPI_(?:execute|exec|prepare|cursor_open)\w*\(/ && !$runs_others_sql{$path};
			push @wrong, "$file:$.: hooks and callbacks are installed in src/hooks.c"
			  if $line =~ /\b(?:Register(?:Xact|SubXact|ResourceRelease)|CacheRegister\w+)Callback\(|^\s*\w+_hook\s*=/;
			next unless $line =~ /^\s*#\s*include\s+["<]([^">]+)[">]/;
			my $name = $1;
			my ($other) = $name =~ m{^((?:features/)?[^/]+)/};

			push @wrong, "$file:$.: $name"
			  if $plain_c{$folder} && $name =~ m{^(postgres|uv|c)\.h$|^(uv|time)\.h$|^sys/time};
			# PostgreSQL has a storage/ and a replication/ of its own
			next unless defined $other && -e "$src/$name" && $other ne $folder && !$excepted{$name};
			push @wrong, "$file:$.: $name is of a higher layer" if $level{$other} > $level{$folder};
			push @wrong, "$file:$.: $name is not a public header"
			  unless $public{$name} || $plain_lib{$name} || ($other =~ /^(lib|pg)$/ && !$plain_c{$folder});
		}
		close $in;
	}
	if (@wrong)
	{
		print "src/$folder uses what its layer may not know:\n", map { "  $_\n" } @wrong;
		$failed = 1;
	}
}

printf "layers: %d passed, %d failed\n", 1 - $failed, $failed;
exit($failed ? 1 : 0);
