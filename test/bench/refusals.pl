# How many SERIALIZABLE transactions of the order-entry load are refused, with quorum.serializable = cluster
# and with local. Twelve clients write on three members, and do not retry.
#
#	VERBOSE=1 test/lib/tools/run.sh tap test/bench/refusals.pl
#	TRANSACTIONS	of each client in one round (250)
#	ROUNDS			of each side (3)
#	OPTIONS			of the sessions (-c enable_seqscan=off). If the small tables are scanned,
#					PostgreSQL's own check refuses most transactions, on either side.
#
# Set-up: quorum.replay = off, so that each refusal is counted.
use strict;
use warnings;

use FindBin;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $dir = "$FindBin::RealBin/order-entry";
my %weights = (order => 45, pay => 43, look => 8, deliver => 4);
my @scripts = sort keys %weights;
my $c = QuorumCluster->new(nodes => 3, conf => "shared_buffers = 256MB\nlog_min_messages = fatal\n")->found;
my %count;

$ENV{OPTIONS} //= '-c enable_seqscan=off';

$c->ddl(slurp_file("$dir/$_.sql")) for qw(schema queue);
$_->safe_psql($QuorumCluster::DB, 'VACUUM ANALYZE') for $c->nodes;

sub run_round
{
	my ($scope) = @_;
	my @outputs = ('') x $c->nodes;
	local $ENV{PGOPTIONS} = "$ENV{OPTIONS} -c default_transaction_isolation=serializable -c quorum.serializable=$scope -c quorum.replay=off";

	$_->finish || die "pgbench has failed: @outputs" for map {
		IPC::Run::start([ qw(pgbench -n -M prepared -c 4 -D wlo=1 -D whi=12 --max-tries=1 -t), $ENV{TRANSACTIONS} || 250,
			(map { ('-f', "$dir/$_.sql\@$weights{$_}") } @scripts), $c->node($_ + 1)->connstr($QuorumCluster::DB) ], '>&', \$outputs[$_])
	} 0 .. $#outputs;
	for my $output (@outputs)
	{
		while ($output =~ m{^SQL script \d+: \S*/(\w+)\.sql.*?^ - (\d+) transactions.*?failed transactions: (\d+)}gms)
		{
			$count{$scope}{$_}{all} += $2 + $3, $count{$scope}{$_}{refused} += $3 for $1, 'total';
		}
	}
	$c->settle;
}

sub share { my $n = $count{ $_[0] }{ $_[1] }; return 100 * $n->{refused} / $n->{all}; }

for (1 .. $ENV{ROUNDS} || 3) { run_round($_) for qw(local cluster); }
diag(sprintf '%-8s refused: local %.1f %%, cluster %.1f %%', $_, share('local', $_), share('cluster', $_)) for @scripts, 'total';
cmp_ok(share('cluster', 'total') - share('local', 'total'), '<=', 4, 'at most 4 points more are refused');

done_testing();
