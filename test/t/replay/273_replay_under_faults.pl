# Histories under faults, with blocks replayed and hot rows locked: nothing is done twice, nothing that a
# client has read turns out to be wrong, and no lock outlasts its member. Distant members get their share.
#
# Set-up: quorum.replay and quorum.row_locks, which are the subject.
use strict;
use warnings;

use FaultRun;
use IO::Select;
use Test::More;
use WireClient;

my $seed = $ENV{PGQ_SEED} // int(rand(2**31));
my $f = FaultRun->new(conf => "quorum.replay = transaction\nquorum.row_locks = adaptive\n");
my ($replays, $requests) = (0, 0);

foreach my $workload (qw(append bank))
{
	$f->run(workload => $workload, faults => ['all'], seconds => $ENV{FAULT_SECONDS} || 5, seed => $seed++) or last;
}

# Faults restart servers, and their counters.
QuorumCluster::poll(sub {
	$f->run(workload => 'bank', faults => ['none'], seconds => 1, seed => $seed++);
	$replays += $f->{cluster}->ask($_, 'SELECT attempts FROM quorum.stat_replay') for $f->{cluster}->nodes;
	$requests += $f->{cluster}->ask($_, 'SELECT requests FROM quorum.stat_hot_rows') for $f->{cluster}->nodes;
	return $replays && $requests;
});
ok($replays && $requests, 'these clients are replayed, and lock hot rows');

# --- distance ---

# Each client updates one row as fast as it can. Returns their shares of so many commits.
sub race
{
	my ($commits, @clients) = @_;
	my $update = simple('UPDATE fault_register SET v = v + 1 WHERE k = -1');
	my %of = map { $_->post($update)->{socket} => $_ } @clients;
	my $running = IO::Select->new(map { $_->{socket} } @clients);
	my %won;

	while (my @ready = $running->can_read(120))
	{
		foreach my $client (@of{@ready})
		{
			$client->replies eq 'UPDATE_1 ready:I' or die $client->{error};
			$won{$client}++;
			--$commits > 0 ? $client->post($update) : $running->remove($client->{socket});
		}
	}
	return map { $won{$_} // 0 } @clients;
}

my @clients = map { WireClient->new($_) } $f->{cluster}->nodes;
$f->{cluster}->ddl('INSERT INTO fault_register VALUES (-1, 0)');
$f->links_where('slow', sub { 1 }, 30);
race(6, @clients);
my @shares = race(45, @clients);
is(scalar(grep { $_ >= 45 / 5 } @shares), 3, 'at a round trip of 60 ms, each member gets a fifth of the commits of a hot row')
  or diag("@shares");
note("shares: @shares");
$f->mend;
$f->finish;

done_testing();
