#!/usr/bin/perl
#
# timers.pl SRC - is periodic work left to the runner of chores (src/node/chore.h)?
#
# A private timer is a static variable that is set to a time plus something. It brings its own
# rules for failures, states and sleeping, which a row of a table of chores gets for nothing.
#
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;

use Layers;

read_layers(shift);

# Each exception is the beginning of a path, with its reason. The lists are not meant to grow.
my %may_have_timer = (
	'node/raft_worker/' =>
	  'the event loop of the Raft worker has no transactions, and must not wait',
	'features/lock/hot/hot_worker.c' => 'it runs in the Raft worker',
	'apply/cluster_version.c' => 'the apply worker must do this between two entries',
	'apply/apply_ahead.c' => 'a session polls while it waits for one request',
	'copy/tablesync.c' => 'a pause between the attempts of one table sync',
	'features/reads/read_async.c' => 'a session limits its own waits',
	'features/reads/read_default.c' => 'a session decides about its own waits',
	'features/register/register_turn.c' => "the end of a session's turn",
	'features/writer/postmaster_probe.c' => 'one probe spans several rounds of the writer worker');
my %may_set_lock_timeout = (
	'node/chore.c' => 'the runner',
	'lib/commit_queue.c' => "it divides a session's wait into turns",
	'ddl/own_update.c' => "it spreads the session's lock_timeout over many locks",
	'features/maintenance/job_worker.c' => 'the limit changes between the phases of one job');

my (@wrong, %is_used);

sub judge
{
	my ($exceptions, $file, $complaint) = @_;
	my ($path) = grep { index($file, $_) == 0 } keys %$exceptions;

	if (defined $path) { $is_used{$path} = 1; }
	else { push @wrong, "src/$file: $complaint"; }
	return;
}

foreach my $file (below_src('*.[ch]'))
{
	my $code = without_comments($file);

	foreach my $name ($code =~ /^\s*static (?:u?int64|TimestampTz)\s+(\w+)/mg)
	{
		judge(\%may_have_timer, $file, "$name is a private timer; add a row to a table of chores")
		  if $code =~ /\b$name = [^;\/]*(?:_us(?:\(\))? \+|TimestampTzPlus)/;
	}
	judge(\%may_set_lock_timeout, $file, 'sets LockTimeout; give a chore lock_timeout_ms')
	  if $code =~ /\bLockTimeout\s*=[^=]/;
}
push @wrong, map { "$_ needs no exception in timers.pl" }
  grep { !$is_used{$_} } sort map { keys %$_ } \%may_have_timer, \%may_set_lock_timeout;
conclude('timers', @wrong);
