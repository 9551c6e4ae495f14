# Servers with the same lines in their configuration form one cluster, whatever is killed
# when. A wiped member replaces itself, and two wiped members found no other cluster.
#
#	ROUNDS		times that a cluster is formed under kills (make check-forming)
#
# Set-up: quorum.peers, quorum.secret_file, quorum.database, quorum.cluster_id, which are the subject.
# Set-up: quorum.writers = all, so that every server takes clients. databases/710 forms a cluster
# with one writer.
# Set-up: no add_database(), since the servers call it.
# Set-up: quorum.http_address, to ask for readiness.
# Set-up: quorum.lease_timeout, so that a lost member is replaced soon.
# Set-up: quorum.copy_conninfo, to keep servers from joining.
# Set-up: replicate_ddl = off, to remove what obstructs one server.
use strict;
use warnings;

use File::Path qw(rmtree);
use HTTP::Tiny;
use List::Util qw(shuffle uniq);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB = 'shop';
my $seed = $ENV{SEED} // int rand 1e6;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my @ports = map { PostgreSQL::Test::Cluster::get_free_port() } 0 .. 3;
my @addresses = map { "127.0.0.1:$_" } @ports;
my $http = PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 0);
my $made = 0;

note("SEED=$seed");
srand $seed;
append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;

# An empty server for that entry of the list; number 3 is not in it.
sub empty_server
{
	my ($entry, $more) = @_;
	my $node = PostgreSQL::Test::Cluster->new('s' . ++$made);

	$node->init;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'\nquorum.database = 'shop'\n"
		  . "quorum.peers = '@{[ join ', ', @addresses[0 .. 2] ]}'\nquorum.secret_file = '$secret'\nquorum.address = '$addresses[$entry]'\n"
		  . "quorum.writers = all\nquorum.lease_timeout = 2s\nrestart_after_crash = on\n"
		  . "log_statement = none\n" . ($more // ''));
	$node->{_name} = $addresses[$entry];	# as it will call itself
	push @{ $c->{nodes} }, $node;
	return $node;
}

sub wipe
{
	for my $node (@_)
	{
		$node->stop('immediate');
		$c->{nodes} = [ grep { $_ != $node } $c->nodes ];
		rmtree($node->data_dir);
	}
}

sub detail { return $c->ask($_[0], 'SELECT detail FROM quorum.status'); }
sub cluster_of { return $c->ask($_[0], 'SELECT cluster_id FROM quorum.status'); }
sub says { my ($node, $pattern, $what) = @_; QuorumCluster::poll(sub { detail($node) =~ $pattern }); like(detail($node), $pattern, $what); }
sub readiness { return HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://127.0.0.1:$http/ready")->{status}; }

sub all_vote
{
	my ($what, @nodes) = @_;
	my $votes = 'SELECT count(*) FILTER (WHERE is_voter AND reachable), count(*), current_setting(\'transaction_read_only\') FROM quorum.members';
	my $n = @nodes;

	$c->wait_until($what, sub { !grep { $c->ask($_, $votes) ne "$n|$n|off" } @nodes }, 3 * $QuorumCluster::PATIENCE_S);
	is(scalar(uniq map { cluster_of($_) } @nodes), 1, $what);
}

# --- in any order, and killed at any moment ---

# Its set-up cannot create the extension.
sub obstruct
{
	my ($node) = @_;

	$node->append_conf('postgresql.auto.conf', "quorum.peers = ''");
	$c->restart($node);
	$node->safe_psql('postgres', "CREATE DATABASE $db; ALTER SYSTEM RESET quorum.peers");
	$node->safe_psql($db, 'CREATE SCHEMA quorum');
	$node->stop;
}

# Clients do not wait for the cluster. Returns the tables that the servers have acknowledged.
sub create_tables_early
{
	return map { ($_->psql($db, sprintf(q(CREATE TABLE early_%1$d (); SELECT 'early_%1$d'), ++$made), timeout => 180))[1] || () } @_;
}

for my $round (1 .. $ENV{ROUNDS} // 1)
{
	my @nodes = map { empty_server($_) } 0 .. 2;
	my @moments = (q(SELECT 1), q(SELECT 1 FROM quorum.status WHERE detail ~ 'founding|joining' OR cluster_id IS NOT NULL),
		q(SELECT 1 FROM quorum.members), q(SELECT 1 FROM quorum.members OFFSET 1), q(SELECT 1 FROM quorum.members WHERE is_voter OFFSET 1));

	# Not in the one round of make check: a client of such a server waits for 30 s.
	my @obstructed = grep { $round > 1 && rand() < 0.04 } @nodes;
	obstruct($_) for @obstructed;
	$c->restart($_) for shuffle @nodes;
	my @tables = create_tables_early(@nodes);
	for my $node (@obstructed)
	{
		ok($c->log_matches($node, qr/"quorum" already exists/), "round $round: a set-up fails");
		$node->safe_psql($db, 'SET quorum.replicate_ddl = off; DROP SCHEMA quorum');
	}
	for my $moment (grep { rand() < 0.7 } @moments)
	{
		my $victim = $nodes[ rand @nodes ];

		$c->wait_until("the moment has come: $moment", sub { grep { $c->ask($_, $moment) ne '' } @nodes }, 3 * $QuorumCluster::PATIENCE_S);
		$c->kill9($victim);
		$c->restart($victim);
		push @tables, create_tables_early($nodes[ rand @nodes ]) if rand() < 0.5;
	}
	all_vote("round $round: three servers form one cluster", @nodes);
	$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES');
	$c->tables_equal('t', "round $round: the whole database is replicated");
	$c->tables_equal($_, "round $round: all have $_") for @tables;
	wipe(@nodes);
}

# --- founding, step by step ---

my $first = empty_server(0, "quorum.http_address = '127.0.0.1:$http'\nquorum.peers = ''\n");

# The founder brings a database, which is not like the one that the others make.
$c->restart($first);
$first->safe_psql('postgres', q(CREATE DATABASE shop TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'));
$first->safe_psql($db, 'CREATE TABLE brought AS SELECT 1 AS id');
$first->stop;
$first->append_conf('postgresql.conf', "quorum.peers = '@{[ join ',', @addresses[0 .. 2] ]}'\n");

my $cannot_copy = "quorum.copy_conninfo = 'host=$secret'\n";
my $second = empty_server(1, "quorum.peers = '$addresses[0], $addresses[1]'\n$cannot_copy");
my $third = empty_server(2, $cannot_copy);
$c->restart($first);
says($first, qr/^waiting for a cluster: 127.0.0.1:\d+ does not answer: .*refused/, 'the first waits for all, and says so');
$c->fails_with($first, $_, '55000', qr/quorum.peers/, "meanwhile: $_") for 'CREATE TABLE early ()', 'SELECT pg_advisory_lock(1)';
$c->restart($second, $third);
$c->fails_with($third, 'CREATE TABLE early ()', '55000', qr/quorum.peers/, 'nor does the first client of an empty server find a plain one');
says($first, qr/$addresses[1] has another quorum.peers/, 'lists must agree');

$second->append_conf('postgresql.conf', "quorum.peers = '@{[ join ',', @addresses[0 .. 2] ]}'\n");
$second->restart;
says($third, qr/set-up by quorum.peers failed: could not connect/, 'a server says why it cannot join');
for my $when ('alone', 'after a restart')
{
	$c->wait_until('it leads', sub { $c->ask($first, 'SELECT has_quorum FROM quorum.status') eq 't' });
	$c->fails_with($first, 'CREATE TABLE early ()', '25006', qr/being founded/, "$when, the founder takes no writes");
	is(readiness(), 503, '... and is not ready');
	$c->kill9($first);
	$c->restart($first);
}
for my $node ($second, $third)
{
	$node->append_conf('postgresql.conf', "quorum.copy_conninfo = ''\n");
	$node->reload;
}
all_vote('then they form it', $first, $second, $third);
is(readiness(), 200, '... and it is ready');
is($c->ask($third, 'SELECT id, getdatabaseencoding() FROM brought'), '1|LATIN1', "... with the founder's rows and encoding");
is($c->ask($third, 'SELECT node_name, detail FROM quorum.status'), "$addresses[2]|", 'servers of one host are named after their addresses');
$c->comes_to_be($first, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'set-up'), 0, 'the set-up workers end');
my $cluster = cluster_of($first);
$c->ddl('CREATE TABLE t (id serial PRIMARY KEY)');

# --- a wiped member, and one more ---

my $acknowledged = 0;
wipe($first);
$first = empty_server(0);
$c->restart($first);
$c->wait_until('it votes', sub {
	$acknowledged++ if $c->ask($second, 'INSERT INTO t DEFAULT VALUES RETURNING 1') eq '1';
	return $c->ask($first, 'SELECT is_voter FROM quorum.members JOIN quorum.status USING (node_id)') eq 't';
}, 3 * $QuorumCluster::PATIENCE_S);
all_vote('the wiped first member replaces itself under load', $first, $second, $third);
$c->settle;
cmp_ok($c->ask($first, 'SELECT count(*) FROM t'), '>=', $acknowledged, '... and has all rows');

my $twin = empty_server(3, "quorum.node_name = '$addresses[2]'\n");
my $third_id = $c->ask($third, 'SELECT node_id FROM quorum.status');
$twin->{_name} = 'twin';
$_->safe_psql($db, q(ALTER SYSTEM SET quorum.lease_timeout = '1h'; SELECT pg_reload_conf())) for $first, $second, $third;
$c->restart($twin);
says($twin, qr/has a member with this server's name/, 'a second server of one name waits');
$third->stop;
$c->comes_to_be($_, "SELECT reachable FROM quorum.members WHERE node_id = $third_id", 'f', '... also while the first one is missed') for $first, $second;
$c->restart($third);
all_vote('... which returns', $first, $second, $third);
is($c->ask($first, "SELECT node_id FROM quorum.members WHERE node_name = '$addresses[2]'"), $third_id, '... as the member that it was');
wipe($twin);
$_->safe_psql($db, 'ALTER SYSTEM RESET ALL; SELECT pg_reload_conf()') for $first, $second, $third;

my $fourth = empty_server(3);
$c->restart($fourth);
all_vote('a server that is not in the list joins', $first, $second, $third, $fourth);
$first->safe_psql($db, "SELECT quorum.remove_member('$addresses[3]')");
$c->wait_until('it knows', sub { detail($fourth) =~ /removed/ });
$fourth->restart;
says($fourth, qr/removed/, 'a removed member stays out');
$c->comes_to_be($fourth, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'set-up'), 0, '... and does not try to return');
wipe($fourth);
$c->restart($fourth = empty_server(3));
says($fourth, qr/was removed from the cluster/, '... nor does it when it is wiped');
wipe($fourth);

# --- two wiped members ---

wipe($first, $second);
$c->poll_no_quorum($third);
($first, $second) = map { empty_server($_) } 0, 1;
$c->restart($first, $second);
says($_, qr/$addresses[2] is a member of a cluster that has no majority/, 'two wiped members wait for the third') for $first, $second;
$third->stop;
says($_, qr/$addresses[2] does not answer/, '... also while it is down') for $first, $second;
is(cluster_of($first) . cluster_of($second), '', '... and found no cluster');

$first->append_conf('postgresql.conf', "quorum.cluster_id = '$cluster'\n");
$first->reload;
$c->wait_until('it is read', sub { $c->ask($first, 'SHOW quorum.cluster_id') eq $cluster });
my $blank = empty_server(2);
$c->restart($blank);
says($first, qr/quorum.cluster_id forbids/, 'quorum.cluster_id keeps three empty servers from founding one');
wipe($blank);
$first->append_conf('postgresql.conf', "quorum.cluster_id = ''\n");
$first->restart;

$c->restart($third);
$third->safe_psql($db, 'SELECT quorum.force_new_cluster()');
all_vote('after force_new_cluster() they join by themselves', $first, $second, $third);
cmp_ok($c->ask($second, 'SELECT count(*) FROM t'), '>=', $acknowledged, '... and have all rows');

$_->stop('immediate') for $c->nodes;
done_testing();
