# The clients of $RECONNECTING work side by side, each as one process, through ten outages: of a
# plain server that is killed and restarted, and of a cluster whose writer changes. On both, each goes
# on after every outage, gets no wrong result, and finds all acknowledged work once and in order.
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use HAProxy;
use Members;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $OUTAGES = 10;
my $db = $QuorumCluster::DB;
my @init = (extra => [ '--encoding=UTF8', '--locale=C.UTF-8' ]);
my $conf = "max_connections = 100\n";
my @clients = split ' ', $ENV{RECONNECTING};

$QuorumCluster::PATIENCE_S = 300;

# A client has a role and a schema of its name.
sub start_client
{
	my ($name, $side) = @_;
	my $client = { name => $name, dir => PostgreSQL::Test::Utils::tempdir(), log => "$PostgreSQL::Test::Utils::log_path/$name-$side-outages.out" };
	local @ENV{qw(HOME PGUSER)} = ($client->{dir}, $name);

	$client->{process} = IPC::Run::start([ 'env', '-C', $client->{dir}, "$FindBin::Bin/driver.sh", $name, 'keep_working' ], '>', $client->{log}, '2>&1');
	return $client;
}

sub reports
{
	my ($client, $kind) = @_;
	my @reports = slurp_file($client->{log}) =~ /^(?:$kind) (.*)\n/mg;

	return @reports;
}

# Two pieces of work each, since the first may be from before the outage. A client that fails is not waited for again.
sub wait_for_work
{
	my ($when, @running) = @_;

	$_->{goal} = reports($_, 'done|wrong') + 2 for @running;
	for my $client (grep { !$_->{stuck} } @running)
	{
		my $has_worked = sub { reports($client, 'done|wrong') >= $client->{goal} };

		QuorumCluster::poll(sub { $has_worked->() || !$client->{process}->pumpable });
		$client->{stuck} = $when unless $has_worked->();
	}
}

sub judge
{
	my ($client, $side) = @_;
	my $what = "$client->{name}, $side";
	my @done = reports($client, 'done');
	my %is_done = map { $_ => 1 } @done;
	local $ENV{PGUSER} = $client->{name};
	my ($stored) = run_command([ "$FindBin::Bin/driver.sh", $client->{name}, 'stored_work' ]);

	is($client->{stuck}, undef, "$what: goes on after each outage") or diag(join "\n", QuorumCluster::tail_of($client->{log}, 10));
	is((reports($client, 'wrong|not ok'))[0], undef, "$what: gets no wrong result");
	is((grep { /read-only|serialize/ } reports($client, 'failed'))[0], undef, "$what: gets neither 25006 nor 40001");
	is_deeply([ grep { $is_done{$_} } split ' ', $stored ], \@done, "$what: acknowledged work is stored once, in order");
	diag(sprintf '%-26s %5d done %5d failed', $what, scalar @done, scalar reports($client, 'failed'));
}

sub work_through
{
	my ($side, $node, $port, $outage) = @_;
	local %ENV = ($node->_get_env, PGDATABASE => $db, PGPORT => $port, CLIENT_PORTS => "$port $port $port");

	$node->safe_psql($db, qq(CREATE USER "$_" SUPERUSER; CREATE SCHEMA AUTHORIZATION "$_")) for @clients;
	my @running = map { start_client($_, $side) } @clients;
	wait_for_work('at its start', @running);
	for my $n (1 .. $OUTAGES)
	{
		$outage->($n);
		wait_for_work("after outage $n", @running);
	}
	append_to_file("$_->{dir}/stop", '') for @running;
	$_->{stuck} ? $_->{process}->kill_kill : $_->{process}->finish for @running;
	judge($_, $side) for @running;
}

my $alone = QuorumCluster->new(nodes => 0);
my $plain = $alone->add_node(name => 'plain', init => \@init, conf => "${conf}shared_preload_libraries = ''\n");
$plain->start;
work_through('plain', $plain, $plain->port, sub { $alone->kill9($plain); $alone->restart($plain); });
$plain->stop('immediate');

my $c = QuorumCluster->new(nodes => 0, defaults => $Members::DEFAULTS,
	conf => $conf . $Members::CONF);
HAProxy::prepare(map { $c->add_node(init => \@init) } 1 .. 3);
Members::found($c);
my $proxy = HAProxy->new($c);
work_through('cluster', $c->writer, $proxy->writer_port, sub { Members::change_writer($c, (qw(kill kill move kill stop))[ $_[0] % 5 ]) });
Members::equal_after_join($c, 'outages');

done_testing();
