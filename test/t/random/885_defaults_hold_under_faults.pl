# Nobody has set anything, tables are designated, and all members write. Under faults, rows are
# linearizable registers, a queue hands out each job once, and ids ascend (DefaultClients.pm).
# Before that, each checker shows that it can fail.
#
#	FAULT_SECONDS, PGQ_SEED		of the run under faults
# (make check-fault DEFAULTS=tables)
use strict;
use warnings;

use FaultRun;
use Test::More;

my $seed = $ENV{PGQ_SEED} // int(rand(2**31));
my $f = FaultRun->new(nodes => 3, defaults => 'tables');
my ($c, $clients) = ($f->{cluster}, $f->default_clients);
my %FINDINGS = (
	'eventual reads are not linearizable' => qr/^ANOMALY .*lineariz/m,
	'certified locks hand a job to two workers' => qr/^job \d+ was handed to two workers/m,
	'ids with a CACHE go back' => qr/^fault_cached: value \d+ of n\d came after/m);
my @found;

QuorumCluster::poll(sub {
	$f->run_defaults(faults => ['none'], seconds => 2, seed => $seed, lie => 1,
		findings => \@found);
	return !grep { join("\n", @found) !~ $_ } values %FINDINGS;
});
like(join("\n", @found), $FINDINGS{$_}, "the checkers find that $_") for sort keys %FINDINGS;

# No setting makes the cluster do these, so the records of that run are falsified.
my ($twice, $lost) = map { $_->{id} } grep { $_->{verdict} eq 'A' }
  FaultClient::entries($clients->{journal}, 'job');
my ($draw) = FaultClient::entries($clients->{journal}, 'draw');

$c->ddl("INSERT INTO fault_finished VALUES ($twice, 0);
	DELETE FROM fault_finished WHERE job = $lost");
FaultClient->new($c->node(1), $clients->{journal})->note(draw => $draw);
my $findings = join "\n", $clients->judge_journal;

like($findings, qr/^job $twice was done 2 times/m, 'the checkers find a job that was done twice');
like($findings, qr/^job $lost is lost/m, 'the checkers find a lost job');
like($findings, qr/^$draw->{table}: value \d+ was given 2 times/m,
	'the checkers find an id that was given twice');

$f->run_defaults(faults => ['all'], seconds => $ENV{FAULT_SECONDS} || 8, seed => $seed);
$f->finish;

done_testing();
