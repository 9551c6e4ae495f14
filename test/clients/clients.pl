# Each client of $CLIENTS (driver.sh) has the same result, test by test, on a plain server
# and on one member of a cluster whose whole database is replicated; and leaves the
# members equal, among them one that was down meanwhile and one that joins afterwards.
# CLIENT/cluster.pl, if there is one, returns a function with further tests of the cluster.
# The table at the end has both columns.
use strict;
use warnings;

use Dealer;
use FindBin;
use lib $FindBin::Bin;
use Members;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my @init = (extra => [ '--encoding=UTF8', '--locale=C.UTF-8' ]);
my $conf = "log_statement = none\ntimezone = 'UTC'\nmax_connections = 80\nshared_buffers = '64MB'\n";

our $dealer;

# Returns { passed => { name => 1 }, failed => { name => reason }, seconds }.
sub run_client
{
	my ($client, $side, @nodes) = @_;
	my $log = "$PostgreSQL::Test::Utils::log_path/$client-$side.out";
	my $dir = PostgreSQL::Test::Utils::tempdir();
	my $start = time;
	my (%passed, %failed, %seen);
	local %ENV = ($nodes[0]->_get_env, HOME => $dir, PGDATABASE => $db, PGUSER => scalar getpwuid($<),
		CLIENT_PORTS => join ' ', map { $_->port } @nodes);

	$ENV{PGPORT} = $dealer->port if $dealer;
	is(system("cd $dir && timeout 1h $FindBin::Bin/driver.sh $client run_client >$log 2>&1"), 0, "$client, $side: runs to its end")
	  or diag(join "\n", QuorumCluster::tail_of($log, 20));
	for (split /\n/, slurp_file($log))
	{
		my ($not, $name, $reason) = /^(not )?ok (.*?)(?: # (.*))?$/ or next;

		$name .= " ($seen{$name})" if $seen{$name}++;
		$not ? ($failed{$name} = $reason // '') : ($passed{$name} = 1);
	}
	return { passed => \%passed, failed => \%failed, seconds => time - $start };
}

sub settings_of
{
	my ($client, $libraries) = @_;

	return $conf . `$FindBin::Bin/driver.sh $client server_settings '$libraries'`;
}

sub on_plain_server
{
	my ($client) = @_;
	my $node = PostgreSQL::Test::Cluster->new("$client-plain");

	$node->init(@init);
	$node->append_conf('postgresql.conf', settings_of($client, ''));
	$node->start;
	my $result = run_client($client, 'plain', ($node) x 3);
	$node->stop('immediate');
	return $result;
}

sub on_cluster
{
	my ($client) = @_;
	my $c = QuorumCluster->new(nodes => 0, prefix => "$client-",
		conf => "max_worker_processes = 16\nquorum.max_log_size = '16MB'\n" . settings_of($client, 'pg_quorum,'));
	my $more = "$FindBin::Bin/$client/cluster.pl";
	my $result;

	$c->add_node(init => \@init) for 1 .. 4;
	$c->found;
	Members::catches_up($c, $client, $c->node(4), sub {
		$c->ddl('DROP TABLE log_filler');	# clients expect an empty database
		local $dealer = $ENV{DEAL} && Dealer->new($c);
		$result = run_client($client, 'cluster', reverse $c->alive);
		$c->ddl('CREATE TABLE log_filler (body text); ALTER TABLE log_filler ALTER body SET STORAGE EXTERNAL');
	});
	(do $more or die "$more: $@$!")->($c) if -e $more;
	Members::equal_after_join($c, $client, init => \@init);
	$_->stop('immediate') for $c->nodes;
	return $result;
}

sub needs_one_member
{
	my ($client, $test) = @_;
	my $list = "$FindBin::Bin/$client/one_member.list";

	return -e $list && slurp_file($list) =~ /^\Q$test\E$/m;
}

sub column
{
	my ($result) = @_;
	my $passed = keys %{ $result->{passed} };

	return sprintf '%d/%d %5d s', $passed, $passed + keys %{ $result->{failed} }, $result->{seconds};
}

my @table = ([qw(client plain cluster)]);
for my $client (split ' ', $ENV{CLIENTS})
{
	my ($plain, $cluster) = (on_plain_server($client), on_cluster($client));
	my @worse = (grep({ !exists $plain->{failed}{$_} } keys %{ $cluster->{failed} }),
		grep { !$cluster->{passed}{$_} && !exists $cluster->{failed}{$_} } keys %{ $plain->{passed} });

	@worse = grep { !needs_one_member($client, $_) } @worse if $ENV{DEAL};
	cmp_ok(scalar keys %{ $plain->{passed} }, '>', 20 * keys %{ $plain->{failed} }, "$client works on a plain server");
	diag("plain: $_: $plain->{failed}{$_}") for sort keys %{ $plain->{failed} };
	is(scalar @worse, 0, "$client: no test fails on the cluster alone");
	diag("cluster: $_: " . ($cluster->{failed}{$_} // 'not run')) for splice @worse, 0, 50;
	push @table, [ $client, column($plain), column($cluster) ];
}
diag(sprintf '%-16s %20s %20s', @$_) for @table;

done_testing();
