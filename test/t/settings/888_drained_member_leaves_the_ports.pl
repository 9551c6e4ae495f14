# Patroni's routes, HAProxy's port for readers alone, and a drained member: it votes and applies the
# log, but gets no new readers, and is the writer only while no other member can be.
#
# Set-up: quorum.http_address, whose answers are the subject.
use strict;
use warnings;

use HAProxy;
use HTTP::Tiny;
use IO::Socket::IP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1);
my ($n1, $n2, $n3) = $c->nodes;
my $http = HTTP::Tiny->new(no_proxy => '127.0.0.1', keep_alive => 0);

HAProxy::prepare($c->nodes);

# This address takes IPv4 only on a socket for both protocols, as [::] does.
my $has_ipv6 = IO::Socket::IP->new(LocalHost => '::1', Listen => 1);
$n3->append_conf('postgresql.conf', sprintf "quorum.http_address = '[::ffff:127.0.0.1]:%d'",
	HAProxy::http_port($n3)) if $has_ipv6;
$c->found;
$c->ddl('CREATE TABLE t (v text); CREATE ROLE app; CREATE ROLE steward IN ROLE quorum_admin');

# The members that answer with 200.
sub passing
{
	my ($path, $method) = @_;

	return join ' ', map { $_->name } grep {
		$http->request($method // 'GET',
			'http://127.0.0.1:' . HAProxy::http_port($_) . $path)->{status} == 200 } $c->alive;
}

sub passes
{
	my ($path, $wanted, $what, $method) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = passing($path, $method)) eq $wanted });
	is($got, $wanted, "$path: $what");
}

# Polls until new connections to the port reach these members, and no others.
sub reaches
{
	my ($proxy, $port, $wanted, $what) = @_;
	my $got;

	QuorumCluster::poll(sub {
		my @sessions = map {
			$n1->background_psql($db, extra_params => [ '-d', $proxy->connstr($port) ])
		} 1 .. 4;
		my %names = map { scalar $_->query('SHOW quorum.node_name') => 1 } @sessions;

		$_->quit for @sessions;
		return ($got = join ' ', sort keys %names) eq $wanted;
	});
	is($got, $wanted, $what);
}

sub command
{
	my $node = shift;

	return (run_command([ 'pg_quorum', '-d', $node->connstr($db), @_ ]))[0];
}

sub writes
{
	my ($node, $what) = @_;

	$c->comes_to_be($node, 'SELECT quorum.is_writer()', 't', $what);
}

# --- routes ---

$c->wait_until('n1 writes', sub { !($c->try_sql($n1, q(SELECT quorum.move_writer('n1'))))[0] });
passes($_, 'n1', 'the writer') for qw(/primary /master /read-write);
passes('/', 'n1', 'the writer, for the check that HAProxy sends by default', 'OPTIONS');
passes($_, 'n2 n3', 'the readers')
  for qw(/replica /sync /async /quorum /replica?lag=1MB /replica?lag=x);
passes($_, 'n1 n2 n3', 'all') for qw(/ /read-only /read-only-sync /liveness /readiness);

$c->hold_apply($n3, 'on');
$n1->safe_psql($db, 'INSERT INTO t SELECT md5(g::text) FROM generate_series(1, 2000) g');
passes($_, 'n2', 'not a reader that lags') for qw(/replica?lag=1kB /replica?lag=1024);
passes('/replica?lag=1GB', 'n2 n3', 'but one within the limit');
$c->hold_apply($n3, 'off');

my $proxy = HAProxy->new($c);
ok($proxy->leads_to($_, $proxy->replica_port), 'the port for readers alone leads to ' . $_->name)
  for $n2, $n3;
reaches($proxy, $proxy->replica_port, 'n2 n3', 'and not to the writer');

# --- draining a reader ---

$c->fails_with($n1, $_->[0], $_->[1], undef, "refused: $_->[0]")
  for [ q(SET ROLE app; SELECT quorum.drain('n2')), '42501' ],
  [ q(SELECT quorum.drain('n9')), '42704' ],
  [ q(SELECT quorum.drain(NULL)), '22004' ];
my $report = $c->wait_until('a session is on n2', sub {
	my $session = $n1->background_psql($db, on_error_stop => 0,
		extra_params => [ '-d', $proxy->connstr($proxy->replica_port) ]);

	return $session if $session->query('SHOW quorum.node_name') eq 'n2';
	$session->quit;
	return 0;
});
like(command($n3, qw(drain n2)), qr/^ n2 .*it is drained/m,
	'the command drains, and status says so');
passes('/readable', 'n1 n3', 'not the drained member');
reaches($proxy, $proxy->replica_port, 'n3', 'it leaves the port for readers');
reaches($proxy, $proxy->reader_port, 'n1 n3', 'and the other one');
is(scalar $report->query('SELECT count(*) FROM t'), 2000, 'its sessions go on');
$report->quit;
$c->comes_to_be($n1, q(SELECT detail FROM quorum.health WHERE check_name = 'successor'),
	'n3 would take over', 'it is no longer the successor');
$c->fails_with($n1, q(SELECT quorum.move_writer('n2')), '55000', qr/it is drained/,
	'nor a choice for a switchover');

$n2->stop;
$c->comes_to_be($n1, q(SELECT reachable FROM quorum.members WHERE node_name = 'n2'), 'f',
	'it is stopped');
like(command($n1, 'status'), qr/^ n2 .*not reached.*it is drained/m, 'status still says so');
$n2->start;
passes('/ready', 'n1 n2 n3', 'it is back after a restart');
is(passing('/readable'), 'n1 n3', 'and still drained');
undef $proxy;
$proxy = HAProxy->new($c);
ok($proxy->leads_to($n3, $proxy->replica_port), 'HAProxy starts while a member is drained');

# --- the writer ---

$c->kill9($n1);
writes($n3, 'a failover passes it over, and has its vote');
$c->restart($n1);
$n3->safe_psql($db, q(SET ROLE steward; SELECT quorum.drain('n3')));
writes($n1, 'a writer that is drained hands over');
$c->comes_to_be($n2, q(SELECT count(*) > 0 FROM quorum.history
		WHERE event = 'writer' AND cause = 'n3: it is drained'),
	't', 'as the history says');
like($c->ask($n1, q(SELECT detail FROM quorum.health WHERE check_name = 'successor')),
	qr/^n[23] would take over, but it is drained/,
	'health says that only drained members are left');
$c->kill9($n1);
ok(QuorumCluster::poll(sub { passing('/primary') =~ /^n[23]$/ }),
	'one of them writes when no other can');
$c->restart($n1);
writes($n1, 'until another can');

command($n1, undrain => $_) for qw(n2 n3);
passes('/replica', 'n2 n3', 'they serve again');
is($c->ask($n1,
		q(SELECT count(*) FROM quorum.history WHERE detail = 'is drained' AND duration > '0')),
	2, 'the history has for how long they were drained');

$n1->safe_psql($db, q(SELECT quorum.set_writers('all'), quorum.drain('n1')));
passes('/writer', 'n2 n3', 'where all write, a drained member gets no writers either');

done_testing();
