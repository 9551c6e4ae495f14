# failover.pl - how long commits pause when the leader of three members fails.
# run.sh starts it, with links and faults.so in the current directory.
#
# One client commits single rows on a follower. The figure of a round is the longest
# time between two of its acknowledged commits. A commit that fails ends the benchmark.
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(max);
use Outage;
use Time::HiRes qw(sleep);

my $rounds = $ENV{ROUNDS} // 5;
my $INSERT = 'INSERT INTO pulse DEFAULT VALUES';
my $cluster = make_quorum(3, $ENV{CONF});

# Waits until all members are well and name the same leader. Returns it, then the others.
sub settled
{
	my $name;

	poll('all members follow one leader', sub {
		my %named = map { sql($_, 'SELECT leader FROM quorum.status WHERE has_quorum AND detail IS NULL') => 1 } @$cluster;

		($name) = keys %named;
		return keys %named == 1 && $name ne '';
	});
	my @members = sort { ($b->{name} eq $name) <=> ($a->{name} eq $name) } @$cluster;
	catch_up(\@members);
	return @members;
}

# In seconds.
sub longest_pause
{
	my ($fail, $mend) = @_;
	my ($leader, @followers) = settled();
	my $survivor = $followers[ rand @followers ];
	my $load = start_load($survivor, $INSERT, 1, 300);

	Bench::wait_connected($load);
	sleep 0.5 + rand 0.5;    # at any moment between two heartbeats
	$fail->($leader);
	sql($survivor, $INSERT);    # returns when there is a new leader
	sleep 0.3;
	kill 'ALRM', $load->{pid};    # pgbench's own timer
	my $report = join '', readline $load->{out};
	close $load->{out} && $report !~ /failed transactions: [1-9]/ or die "pgbench failed: $report";
	sql($survivor, 'SELECT leader FROM quorum.status') ne $leader->{name} or die "the leader has not changed\n";
	$mend->($leader);

	my @ends = map { my @field = split; $field[4] + $field[5] / 1e6 } split /\n/, Bench::read_file($load->{log});
	unlink $load->{log};
	return max(map { $ends[$_] - $ends[ $_ - 1 ] } 1 .. $#ends);
}

sub measure
{
	my ($what, @how) = @_;
	my @pauses = map { longest_pause(@how) } 1 .. $rounds;

	printf "| %s | %.2f | %.2f |\n", $what, median(@pauses), max(@pauses);
}

sql($cluster->[0], 'CREATE TABLE pulse (id uuid PRIMARY KEY DEFAULT gen_random_uuid())');
$| = 1;
print "<!-- failover -->\n| the leader is | median of $rounds pauses, s | worst, s |\n| --- | --- | --- |\n";
measure('killed', sub { kill 'KILL', pids(@_) }, \&start_again);
measure('frozen', sub { kill 'STOP', pids(@_) }, sub { kill 'CONT', pids(@_) });
start_links($cluster, 'raft');
pg_ctl($_, 'restart') for @$cluster;
measure('cut off', sub { change_links('cut', @_) }, sub { change_links('mend', @_) });
print "\n<!-- end -->\n";
stop_cluster($cluster);
