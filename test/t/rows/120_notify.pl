# NOTIFY reaches listeners on every member, with its transaction and in commit order.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);

$c->ready_made;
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

# Each place is SQL with @ for the call. It reaches the cluster, or is refused.
for (
	[ 1, q(CREATE FUNCTION pg_temp.f(a bool = @) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN a; END'; SELECT pg_temp.f()) ],
	[ 1, 'PREPARE p(bool) AS SELECT $1; EXPLAIN ANALYZE EXECUTE p(@)' ],
	[ 1, 'PREPARE p(bool) AS SELECT $1; CREATE TEMP TABLE u AS EXECUTE p(@)' ],
	[ 1, "ALTER TABLE t ALTER b SET DEFAULT @; COPY t (a) FROM STDIN;\n1\n\\.\n" ],
	[ 0, 'CREATE TEMP TABLE u (a int CHECK (@)); INSERT INTO u VALUES (1)' ],
	[ 0, 'CREATE DOMAIN pg_temp.d int CHECK (@); SELECT 1::pg_temp.d' ],
	[ 0, 'CREATE TRIGGER w BEFORE UPDATE ON t FOR EACH ROW WHEN (@) EXECUTE FUNCTION suppress_redundant_updates_trigger(); UPDATE t SET a = 2' ],
	[ 0, "COPY t (a) FROM STDIN WHERE @;\n1\n\\.\n" ])
{
	my ($is_replaced, $place) = @$_;
	my $what = $place =~ s/\n.*//sr;
	my $schema = $is_replaced ? '' : 'quorum.';
	my $run = sub {
		my ($call) = @_;
		my $sql = $place =~ s/@/(${call}::text IS NOT NULL)/r;

		return join ' ', $c->try_sql($c->node(2), "CREATE TEMP TABLE t AS SELECT 1 AS a, true AS b; $sql; SELECT 'held ' || count(*) FROM quorum.locks");
	};

	unlike($run->("${schema}pg_notify('item', 'place')"), qr/WARNING|ERROR/, "no complaint: $what");
	everybody_hears('place', $what);
	like($run->("${schema}pg_advisory_lock(1)"), qr/held 1/, "a lock of the cluster: $what");
	next if $is_replaced;
	like($run->(q(pg_notify('other', ''))), qr/^0A000.*ERROR.*this server alone/s,
		"PostgreSQL's function is refused: $what");
	like($run->('pg_advisory_lock(1)'), qr/^0A000.*this server alone.*quorum\.pg_advisory_lock/s,
		"so is its lock: $what");
}
is($c->node(2)->safe_psql($db, q(BEGIN; CREATE FUNCTION nextval(text) RETURNS int RETURN -1; PREPARE p(int) AS SELECT $1; EXECUTE p(nextval('s')); ROLLBACK)),
	-1, "a user's function of the same name is not replaced");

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
