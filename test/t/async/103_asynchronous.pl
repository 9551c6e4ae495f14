# Asynchronous tables: written without a quorum, merged by all members alike.
#
# Set-up: no add_database(), since add_table() of ordinary tables is among the subjects.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $c->nodes;

# Each member writes for itself, while two of them are stopped: no quorum anywhere, but one after the other.
sub apart
{
	my @sql = @_;

	for my $i (0 .. 2)
	{
		$_->stop('immediate') for grep { $_ ne $c->node($i + 1) } $c->alive;
		$c->node($i + 1)->start unless defined $c->node($i + 1)->{_pid};
		$c->node($i + 1)->safe_psql($db, $sql[$i]);
	}
	$_->start for grep { !defined $_->{_pid} } $c->nodes;
	$c->wait_for_leader;
	$c->merged;
}

$c->found(add_database => 0);
$n1->safe_psql($db, q(
	CREATE TABLE cart (id int PRIMARY KEY, name text, size int CHECK (size < 100), at timestamptz, views int NOT NULL DEFAULT 0,
		tags text[] NOT NULL DEFAULT '{}', high float, doc jsonb, total quorum.amount);
	INSERT INTO cart SELECT i, 'first', i, '2026-01-01' FROM generate_series(1, 20) i;
	SELECT quorum.add_table('cart', asynchronous => true)));
$n1->safe_psql($db, qq(SELECT quorum.set_merge('cart', '$_->[0]', '$_->[1]')))
  for [ 'views', 'counter' ], [ 'tags', 'set' ], [ 'high', 'greatest' ], [ 'doc', 'set' ],
  [ 'size', 'latest' ];
$c->settle;

$_->safe_psql($db, 'UPDATE cart SET size = size + 1 WHERE id = 10 + (SELECT node_id FROM quorum.status); INSERT INTO cart VALUES (100 + (SELECT node_id FROM quorum.status))') for $c->nodes;
$c->merged;
$c->tables_equal('cart', 'rows are merged');

is($n2->safe_psql($db, 'SELECT count(*), sum(unsent) FROM quorum.async_status'), '3|0', 'nothing waits');
apart(q(UPDATE cart SET name = 'n1', views = views + 1, tags = tags || '{a,b}', high = 3, doc = '{"x": 1}', total = 1.5 WHERE id = 2;
		UPDATE cart SET name = 'n1' WHERE id = 3; DELETE FROM cart WHERE id = 4; INSERT INTO cart VALUES (50, 'n1', 1)),
	q(UPDATE cart SET name = 'n2', views = views + 10, tags = tags || '{c}', high = 5, doc = '{"y": 1}', total = 2.25 WHERE id = 2;
		UPDATE cart SET size = 77 WHERE id = 3; UPDATE cart SET name = 'n2' WHERE id = 4; INSERT INTO cart VALUES (50, 'n2', 1)),
	q(SELECT quorum.wait_sent('100 ms'); UPDATE cart SET views = views + 100, tags = tags || '{b,d}', high = 4, total = 3 WHERE id = 2; DELETE FROM cart WHERE id = 5));
$c->tables_equal('cart', 'rows are merged that each member wrote without a quorum');
is($n3->safe_psql($db, 'SELECT name, views, (SELECT array_agg(t ORDER BY t) FROM unnest(tags) t), high, doc, total FROM cart WHERE id = 2'), 'n2|111|{a,b,c,d}|5|{"x": 1, "y": 1}|6.75',
	'each column by its method');
is($n1->safe_psql($db, 'SELECT name, size FROM cart WHERE id = 3'), 'n1|77', 'column by column');
is($n1->safe_psql($db, 'SELECT string_agg(name, $$,$$ ORDER BY id) FROM cart WHERE id IN (4, 5, 50)'), 'n2,n2', 'the later one wins');
# Which of UPDATE and DELETE reaches the log first is open here; 105 has both orders.
my $conflicts = q(SELECT string_agg(concat_ws('|', key->>'id', replace(kind, 'delete_origin_differs', 'update_deleted'), coalesce(kept->>'name', 'deleted'), coalesce(lost->>'name', 'deleted'), base->>'name', kept_node, lost_node), E'\n' ORDER BY (key->>'id')::int) FROM quorum.conflicts WHERE NOT resolved);
is($n2->safe_psql($db, $conflicts), <<'END' =~ s/\n$//r, 'what lost is shown');
2|update_origin_differs|n2|n1|first|n2|n1
4|update_deleted|n2|deleted|first|n2|n1
50|insert_exists|n2|n1|n2|n1
END
$n2->safe_psql($db, 'SELECT quorum.resolve_conflict(id) FROM quorum.conflicts WHERE key = $${"id": 4}$$');
$c->merged;
is($n1->safe_psql($db, $conflicts) =~ tr/\n//, 1, 'and gone once it is resolved');
is($n1->safe_psql($db, q(UPDATE cart SET name = 'sent' WHERE id = 7; SELECT quorum.wait_sent('30 s'))), 't', 'what was written is in the log');
my $holder = $n1->background_psql($db);
$holder->query('BEGIN; LOCK TABLE quorum.async_sending IN EXCLUSIVE MODE;');
is($n1->safe_psql($db, q(UPDATE cart SET name = 'n1' WHERE id IN (8, 9); SELECT quorum.wait_sent('100 ms'); SELECT unsent FROM quorum.async_status WHERE node_name = 'n1')), "f\n2",
	'not within this time');
$n2->safe_psql($db, 'DELETE FROM cart WHERE id IN (8, 9)');
$holder->query('COMMIT;');
$holder->quit;
$c->merged;
is($n3->safe_psql($db, 'SELECT count(*) FROM cart WHERE id IN (8, 9)'), 0, 'the later DELETE wins');
$c->tables_equal('cart', 'on all members');
$n1->safe_psql($db, 'SELECT quorum.resolve_conflict(id) FROM quorum.conflicts WHERE key->>$$id$$ IN ($$8$$, $$9$$)');
$c->merged;
$c->fails_with($n1, 'TRUNCATE cart', '0A000', qr/Use DELETE/, 'TRUNCATE is refused');
$c->fails_with($n1, 'CREATE TABLE sync (id int PRIMARY KEY); SELECT quorum.add_table($$sync$$); BEGIN; INSERT INTO sync VALUES (2); DELETE FROM cart', '0A000',
	qr/cannot change both.*asynchronous table "cart".*HINT:  Use two transactions\./s, 'and so is a transaction that also writes a synchronous table');
$c->fails_with($n1, "SELECT quorum.set_merge('cart', 'size', 'counter')", '0A000', qr/constraint/, 'no counter with a CHECK');
$c->fails_with($n1, 'CREATE TABLE bad (id serial PRIMARY KEY); SELECT quorum.add_table($$bad$$, asynchronous => true)', '0A000', qr/next_id/, 'no serial');
is($n1->safe_psql($db, $conflicts), $n3->safe_psql($db, $conflicts), 'on all members');
$c->wait_until('timestamps and tombstones that all have seen are forgotten', sub {
	!grep { $c->ask($_, 'SELECT count(*) FROM quorum.async_row') ne '0' } $c->nodes });
done_testing();
