# ClientRun - one run of a client through driver.sh, and the comparison of two runs.
package ClientRun;

use strict;
use warnings;

use FindBin;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(sleep);

# The client connects to the first of the ports; the others are those of the members. With $outage, the client follows
# its guide, and that function is called for each outage that the client asks for.
# Returns { passed => { name => 1 }, failed => { name => reason }, seconds }. The seconds leave out the outages.
sub run
{
	my ($client, $side, $node, $ports, $outage) = @_;
	my ($port, @member_ports) = @$ports;
	my $log = "$PostgreSQL::Test::Utils::log_path/$client-$side.out";
	my $dir = PostgreSQL::Test::Utils::tempdir();
	my $start = QuorumCluster::now();
	my $process = do {
		local %ENV = ($node->_get_env, HOME => $dir, PGDATABASE => $outage ? 'postgres' : $QuorumCluster::DB, PGUSER => scalar getpwuid($<),
			PGPORT => $port, CLIENT_PORTS => join ' ', @member_ports ? @member_ports : ($port) x 3);

		IPC::Run::start([ 'env', '-C', $dir, 'timeout', '1h', "$FindBin::Bin/driver.sh", $client, $outage ? 'follow_guide' : 'run_client' ], '>', $log, '2>&1');
	};

	while ($outage && $process->pumpable)
	{
		sleep 0.1;
		next unless -e "$dir/outage";
		$start -= QuorumCluster::now();
		$outage->(slurp_file("$dir/outage") =~ s/\n//r);
		$start += QuorumCluster::now();
		unlink "$dir/outage";
	}
	ok($process->finish, "$client, $side: runs to its end") or diag(join "\n", QuorumCluster::tail_of($log, 20));
	return { results_in($log), seconds => QuorumCluster::now() - $start };
}

sub results_in
{
	my ($log) = @_;
	my (%passed, %failed, %seen);

	for (split /\n/, slurp_file($log))
	{
		my ($not, $name, $reason) = /^(not )?ok (.*?)(?: # (.*))?$/ or next;

		$name .= " ($seen{$name})" if $seen{$name}++;
		$not ? ($failed{$name} = $reason // '') : ($passed{$name} = 1);
	}
	return (passed => \%passed, failed => \%failed);
}

sub works_on_plain_server
{
	my ($client, $plain) = @_;

	cmp_ok(scalar keys %{ $plain->{passed} }, '>', 20 * keys %{ $plain->{failed} }, "$client works on a plain server");
	diag("plain: $_: $plain->{failed}{$_}") for sort keys %{ $plain->{failed} };
}

# No test fails, or is missing, on the cluster alone, unless $is_excused says so of its name.
sub is_no_worse
{
	my ($client, $plain, $cluster, $is_excused) = @_;
	my @worse = (grep({ !exists $plain->{failed}{$_} } keys %{ $cluster->{failed} }),
		grep { !$cluster->{passed}{$_} && !exists $cluster->{failed}{$_} } keys %{ $plain->{passed} });

	@worse = grep { !$is_excused->($_) } @worse if $is_excused;
	is(scalar @worse, 0, "$client: no test fails on the cluster alone");
	diag("cluster: $_: " . ($cluster->{failed}{$_} // 'not run')) for splice @worse, 0, 50;
}

sub column
{
	my ($result) = @_;
	my $passed = keys %{ $result->{passed} };

	return sprintf '%d/%d %5d s', $passed, $passed + keys %{ $result->{failed} }, $result->{seconds};
}

1;
