# NOTIFY reaches listeners on every member, with its transaction and in commit order.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);

$c->found;
$c->ddl(q(CREATE TABLE item (id int PRIMARY KEY, seen int);
	CREATE FUNCTION told() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('item', NEW.id::text); RETURN NEW; END $$;
	CREATE TRIGGER told AFTER INSERT ON item FOR EACH ROW EXECUTE FUNCTION told();
	CREATE FUNCTION tell(text) RETURNS void LANGUAGE sql AS $$ SELECT pg_notify('item', $1) $$));

my @listeners = map { $_->background_psql($db) } $c->nodes;
$_->query('LISTEN item') for @listeners;
my %heard;

# All payloads so far, by listener; psql tells with the answer to the next query.
sub heard
{
	my ($s) = @_;

	$heard{$s} .= $s->query('SELECT 1');
	return join ' ', $heard{$s} =~ /"item" with payload "([^"]*)"/g;
}

sub everybody_hears
{
	my ($expected, $what) = @_;

	for my $i (1 .. 3)
	{
		my $s = $listeners[ $i - 1 ];

		QuorumCluster::poll(sub { length heard($s) >= length $expected }, 20);
		is(heard($s), $expected, "$what: member $i");
		$heard{$s} = '';
	}
}

$c->node(1)->safe_psql($db, q(NOTIFY item, 'statement'));
everybody_hears('statement', 'NOTIFY by itself');

$c->node(2)->safe_psql($db, q(
	BEGIN; INSERT INTO item VALUES (1), (2); ROLLBACK;
	BEGIN; INSERT INTO item VALUES (3); SAVEPOINT s; INSERT INTO item VALUES (4); ROLLBACK TO s;
	SELECT tell('sql'), tell('sql'); INSERT INTO item VALUES (5); COMMIT;
	SELECT tell('sql')));
everybody_hears('3 sql 5 sql', 'what committed, in order, equal ones of one transaction once');

$c->node(2)->safe_psql($db, q(CREATE PROCEDURE take(text) LANGUAGE sql AS ''; PREPARE take(text) AS SELECT $1;
	CALL take(pg_notify('item', 'call')::text); EXECUTE take(pg_notify('item', 'execute')::text)));
everybody_hears('call execute', 'arguments that are not planned');

# the row is there when its notification is
$c->node(3)->safe_psql($db, 'INSERT INTO item VALUES (6)');
QuorumCluster::poll(sub { heard($listeners[0]) eq '6' }, 20);
is($c->ask($c->node(1), 'SELECT count(*) FROM item WHERE id = 6'), '1', 'the row is there when its notification is');
everybody_hears('6', 'from the third member');

# many writers: the same order everywhere
my @writers = map { my $n = $_; IPC::Run::start([ 'psql', '-Xqd', $c->node($n)->connstr($db), '-f', '-' ], '<',
	\join('', map { 'INSERT INTO item VALUES (' . (1000 * $n + $_) . ");\n" } 1 .. 40), '>', \my $out) } 1 .. 3;
$_->finish for @writers;
$c->settle;
my @order = map { my $s = $_; QuorumCluster::poll(sub { split(' ', heard($s)) >= 120 }, 20); heard($s) } @listeners;
is(scalar(split ' ', $order[0]), 120, 'every notification, once');
is($order[$_], $order[0], 'in the same order on member ' . ($_ + 1)) for 1, 2;

# without a quorum a notification is this server's own
$c->kill9($c->node($_)) for 2, 3;
$c->wait_until('no quorum, and no election is waited for', sub { $c->ask($c->node(1), 'SHOW transaction_read_only') eq 'on' });
my ($state, $out, $err) = $c->try_sql($c->node(1), q(SELECT pg_notify('item', 'alone')));
is($state, '', 'no quorum: NOTIFY does not fail') or diag($err);
$heard{$listeners[0]} = '';
like(heard($listeners[0]), qr/alone/, 'and is heard here');

$_->quit for $listeners[0];
done_testing();
