# Each client of $CLIENTS (driver.sh) has the same result, test by test, on a plain server
# and on one member of a cluster whose whole database is replicated; and leaves the
# members equal, among them one that was down meanwhile and one that joins afterwards.
# With WRITERS=one the client knows only the writer's port of HAProxy. With DEFAULTS nobody sets
# anything (Defaults.pm).
# CLIENT/cluster.pl, if there is one, returns a function with further tests of the cluster.
# With WRITERS=one, CLIENT/one_writer.pl is preferred.
# The table at the end has both columns.
use strict;
use warnings;

use Dealer;
use File::Path qw(rmtree);
use FindBin;
use lib $FindBin::Bin;
use ClientRun;
use HAProxy;
use Members;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my @init = (extra => [ '--encoding=UTF8', '--locale=C.UTF-8' ]);
my $conf = "log_statement = none\ntimezone = 'UTC'\nmax_connections = 80\nshared_buffers = '64MB'\n";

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
	my $result = ClientRun::run($client, 'plain', $node, [ $node->port ]);
	$node->stop('immediate');
	return $result;
}

sub run_on_members
{
	my ($client, $c) = @_;
	my @members = reverse $c->alive;
	my $proxy = $Members::ONE_WRITER && HAProxy->new($c);
	my $dealer = $ENV{DEAL} && Dealer->new($c);

	return ClientRun::run($client, 'cluster', $members[0], [ $proxy ? $proxy->writer_port : map { $_->port } $dealer || $members[0], @members ]);
}

sub on_cluster
{
	my ($client) = @_;
	my $c = QuorumCluster->new(nodes => 0, prefix => "$client-", defaults => $Members::DEFAULTS,
		conf => ($Members::DEFAULTS ? '' : "max_worker_processes = 16\n") . $Members::CONF
		  . settings_of($client, 'pg_quorum,'));
	my ($more) = grep { -e } map { "$FindBin::Bin/$client/$_.pl" } $Members::ONE_WRITER ? 'one_writer' : (), 'cluster';
	my $result;

	$c->add_node(init => \@init) for 1 .. 4;
	HAProxy::prepare($c->nodes) if $Members::ONE_WRITER;
	Members::found($c);
	Members::catches_up($c, $client, $c->node(4), sub {
		$c->ddl('DROP TABLE log_filler');	# clients expect an empty database
		$result = run_on_members($client, $c);
		$c->ddl('CREATE TABLE log_filler (body text); ALTER TABLE log_filler ALTER body SET STORAGE EXTERNAL');
	});
	(do $more or die "$more: $@$!")->($c) if $more;
	Members::equal_after_join($c, $client);
	$_->stop('immediate') for $c->nodes;
	rmtree([ map { $_->basedir } $c->nodes ]) if Test::More->builder->is_passing;    # all clients' would take 20 GB
	return $result;
}

sub needs_one_member
{
	my ($client, $test) = @_;
	my $list = "$FindBin::Bin/$client/one_member.list";

	return -e $list && slurp_file($list) =~ /^\Q$test\E$/m;
}

my @table = ([qw(client plain cluster)]);
for my $client (split ' ', $ENV{CLIENTS})
{
	my ($plain, $cluster) = (on_plain_server($client), on_cluster($client));

	ClientRun::works_on_plain_server($client, $plain);
	ClientRun::is_no_worse($client, $plain, $cluster, sub { $ENV{DEAL} && needs_one_member($client, $_[0]) });
	push @table, [ $client, map { ClientRun::column($_) } $plain, $cluster ];
}
diag(sprintf '%-16s %20s %20s', @$_) for @table;

done_testing();
