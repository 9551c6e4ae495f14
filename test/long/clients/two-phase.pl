# A cluster as a participant of a transaction manager, through psycopg's tpc_*() and JDBC's XAResource.
# With one writer, all calls go through HAProxy.
#
# A program in two-phase/ takes a command, the name of an account, which is also that of the transaction,
# and a port. It prints the SQLSTATE of an error, with XA_CODES behind the code of the XAException.
#	whole, one-phase	adds 1 and commits, in two phases or in one
#	prepare				adds 1, prepares, and disconnects
#	lose				as "whole", but a session on a second port adds 1 before it prepares
#	recover				prints the names of what is prepared
#	commit, rollback	decides
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use HAProxy;
use Members;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir_short();
my $driver = '/usr/share/java/postgresql.jar';
my $c = QuorumCluster->new(nodes => 3, conf => "listen_addresses = '127.0.0.1'\nmax_prepared_transactions = 10\n$Members::CONF");
my ($n1, $n2, $n3) = $c->nodes;

HAProxy::prepare($c->nodes) if $Members::ONE_WRITER;
$c->found;
my $proxy = $Members::ONE_WRITER && HAProxy->new($c);

system_or_bail('javac', '-cp', $driver, '-d', $dir, "$FindBin::Bin/two-phase/Participant.java");
my %programs = (
	psycopg => [ '/usr/bin/python3', "$FindBin::Bin/two-phase/participant.py" ],
	JDBC => [ 'java', '-cp', "$driver:$dir", 'Participant' ]);

sub call
{
	my ($program, $command, $name, @nodes) = @_;
	local @ENV{qw(PGHOST PGUSER PGDATABASE)} = ('127.0.0.1', scalar getpwuid($<), $QuorumCluster::DB);

	$proxy->leads_to($c->writer) if $proxy;
	return join '', run_command([ @{ $programs{$program} }, $command, $name, map { $proxy ? $proxy->writer_port : $_->port } @nodes ]);
}

$c->ddl('CREATE TABLE account (name text PRIMARY KEY, amount int NOT NULL DEFAULT 0)');
foreach my $program (sort keys %programs)
{
	$c->ddl(q(DELETE FROM account; INSERT INTO account VALUES ('contested'), ('dropped'), ('kept'), ('plain')));
	is(call($program, $_, 'plain', $n2), '', "$program: $_") for qw(whole one-phase);
	is(call($program, 'lose', 'contested', $n1, $n2), '40001', "$program: a conflict ends the first phase") unless $proxy;

	is(call($program, 'prepare', $_, $n1), '', "$program: prepares \"$_\"") for qw(kept dropped);
	$c->kill9($n1);
	$c->wait_for_leader;
	is(call($program, 'recover', '', $n2), 'dropped kept', "$program: another member lists them when theirs is dead");
	is(call($program, 'commit', 'kept', $n2), '', "$program: commits there");
	is(call($program, 'rollback', 'dropped', $n3), '', "$program: rolls back on the third");
	is(call($program, 'rollback', 'kept', $n3), '42704', "$program: the first decision counts");

	$c->restart($n1);
	$c->settle;
	is(call($program, 'recover', '', $n1), '', "$program: nothing is prepared on the member that returns");
	is($c->ask($_, q(SELECT string_agg(name || ' ' || amount, ', ' ORDER BY name) FROM account)),
		'contested ' . ($proxy ? 0 : 1) . ', dropped 0, kept 1, plain 2', "$program: the accounts on " . $_->name) for $c->nodes;
	$c->writer->safe_psql($QuorumCluster::DB, q(SELECT quorum.move_writer('n1'))) if $proxy;
}

# HAProxy leads to no member without a majority.
if ($proxy)
{
	done_testing();
	exit;
}

# Without a majority, only XAER_RMFAIL has a manager try again.
my ($nota, $rmfail) = (-4, -7);
local $ENV{XA_CODES} = 1;

call('JDBC', 'prepare', $_, $n1) for qw(kept dropped);
$c->kill9($n2, $n3);
$n1->safe_psql($QuorumCluster::DB, q(ALTER SYSTEM SET quorum.commit_timeout = '1s'; SELECT pg_reload_conf()));
like(call('JDBC', @$_, $n1), qr/^$rmfail 0800[67]$/, "$_->[0] is to be repeated") for [qw(commit kept)], [qw(rollback dropped)];
like(call('JDBC', 'recover', '', $n1), qr/^-\d 55000$/, 'recover fails, rather than list nothing');

$c->restart($n2, $n3);
$c->settle;
is(call('JDBC', $_ eq 'kept' ? 'commit' : 'rollback', $_, $n2), '', "recovery decides \"$_\"") for split ' ', call('JDBC', 'recover', '', $n2);
is(call('JDBC', 'commit', 'kept', $n2), "$nota 42704", 'a further commit finds it finished');
$c->settle;
is($c->ask($n3, q(SELECT string_agg(amount::text, ' ' ORDER BY name), (SELECT count(*) FROM pg_prepared_xacts) FROM account WHERE name IN ('dropped', 'kept'))),
	'0 2|0', 'both have ended as the manager has decided');

done_testing();
