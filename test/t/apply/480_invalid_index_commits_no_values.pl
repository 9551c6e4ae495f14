# A member that has given up a unique or exclusion index commits no values for it, and quorum.health says so.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($sound, $odd) = $c->nodes;
my $HEALTH = q(SELECT node_name, state, detail, hint ~ 'REINDEX' FROM quorum.health WHERE check_name IN ('indexes', 'schema'));
my $INVALID = 'warning|it commits no new values for invalid indexes: public.booking_apart, public.item_n, public.part_1_n|t';

sub state_of { return ($c->try_sql(@_))[0]; }

# It fails for the row with id 1, except on the first member.
$c->ddl(q(
	CREATE FUNCTION picky(id int, n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
		$$ BEGIN RETURN n / (id <> 1 OR current_setting('quorum.node_name') = 'n1')::int; END $$;
	CREATE TABLE item (id int PRIMARY KEY, n int, note text); CREATE UNIQUE INDEX item_n ON item (picky(id, n));
	CREATE TABLE booking (id int PRIMARY KEY, n int, CONSTRAINT booking_apart EXCLUDE USING gist (int4range(picky(id, n), n + 5) WITH &&));
	CREATE TABLE part (id int PRIMARY KEY, n int) PARTITION BY LIST (id); CREATE TABLE part_1 PARTITION OF part DEFAULT;
	CREATE UNIQUE INDEX part_1_n ON part_1 (n) WHERE picky(id, n) > 0;
	CREATE TABLE other (id int PRIMARY KEY, n int); CREATE INDEX ON other (picky(id, n)); CREATE UNIQUE INDEX other_n ON other (id, abs(n));
	INSERT INTO item VALUES (8, 8), (9, 9)));

# --- the apply worker gives the indexes up ---

my ($earlier, $later) = map { $c->session($odd) } 1, 2;
$earlier->query('BEGIN; INSERT INTO booking VALUES (2, 2)');
$later->query('BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO item VALUES (7, 7)');
$c->ddl(join '', map { "INSERT INTO $_ VALUES (1, 1);" } qw(item booking part other));
is($c->state_of_error($earlier, 'COMMIT'), '55000', 'an overlap that was written while the index was valid does not commit');
is($c->state_of_error($later, 'INSERT INTO item VALUES (2, 1); COMMIT'), '55000', 'nor a duplicate of a transaction that had begun by then');
$c->fails_with($odd, $_, '55000', qr/index "public\.\w+" is invalid on this member.*HINT: .*REINDEX/s, "refused: $_")
  for 'INSERT INTO item VALUES (3, 1)', 'UPDATE item SET n = 1 WHERE id = 9', 'INSERT INTO part VALUES (3, 1)';
is(state_of($odd, $_), '', "allowed: $_")
  for q(UPDATE item SET note = 'x' WHERE id = 9), 'DELETE FROM item WHERE id = 8', 'INSERT INTO item VALUES (4, NULL)',
  'INSERT INTO part VALUES (4, 0)', 'INSERT INTO other VALUES (4, 4)';
is(state_of($sound, 'INSERT INTO item VALUES (5, 5)'), '', 'the other member takes new values');
$c->settle;
is($c->ask($sound, 'SELECT count(*) FROM item WHERE n = 1'), 1, 'and has no duplicate');
is($c->ask($odd, "SET ROLE pg_monitor; $HEALTH"), "n2|$INVALID", 'health names the indexes at once') or die;
$c->comes_to_be($sound, $HEALTH, "n2|$INVALID", 'and soon on the other member');

# --- other statements that meet such an index ---

$c->ddl(q(CREATE TABLE leaf (id int, n int); CREATE UNIQUE INDEX leaf_ccnew ON leaf (id, picky(id, n));
	CREATE TABLE tree (LIKE leaf INCLUDING ALL) PARTITION BY LIST (id);
	CREATE TABLE bare (LIKE leaf) PARTITION BY LIST (id); CREATE INDEX ON bare (n);
	CREATE MATERIALIZED VIEW shown AS TABLE leaf; CREATE UNIQUE INDEX ON shown (id); CREATE UNIQUE INDEX ON shown (picky(id, n))));
$c->untried($sound, 'INSERT INTO leaf VALUES (1, 1); REFRESH MATERIALIZED VIEW CONCURRENTLY shown', $odd);
$c->settle;
is(state_of($odd, 'INSERT INTO leaf VALUES (3, 3)'), '55000', 'a name like those of REINDEX CONCURRENTLY exempts no index');
$c->fails_with($sound, "ALTER TABLE $_", '22012', qr/Member "n2"/, "a member objects to building it: $_")
  for 'leaf ADD copy int GENERATED ALWAYS AS (n) STORED', 'tree ATTACH PARTITION leaf DEFAULT';
$c->ddl('UPDATE leaf SET id = 2');
is(state_of($odd, 'REFRESH MATERIALIZED VIEW CONCURRENTLY shown'), '55000', 'a materialized view gets no new value');
is(state_of($odd, 'REFRESH MATERIALIZED VIEW shown'), '', 'unless its index is built again');
$c->fails_with($_, 'ALTER TABLE tree ATTACH PARTITION leaf DEFAULT', '55000', qr/"leaf_ccnew" is invalid/,
	'it cannot become part of a partitioned index, from ' . $_->name) for $sound, $odd;
is(state_of($sound, 'ALTER TABLE bare ATTACH PARTITION leaf DEFAULT'), '', 'its table can be attached where it would not');
$c->fails_with($sound, 'ALTER TABLE tree ATTACH PARTITION bare DEFAULT', '55000', qr/"leaf_ccnew" is invalid/, 'but not by way of that one');
$c->ddl('DROP TABLE tree, bare CASCADE');

# --- a server that joins cannot build them ---

my $new = $c->add_node;
$new->start;
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum;' . $c->join_sql($sound));
is(state_of($new, 'INSERT INTO item VALUES (6, 5)'), '55000', 'a new member refuses a duplicate');
is($c->ask($new, "$HEALTH AND node_name = 'n3'"), "n3|$INVALID", 'and says why');

# --- the way out ---

$c->ddl(q(CREATE OR REPLACE FUNCTION picky(id int, n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n; END'));
$_->safe_psql($db, 'REINDEX INDEX CONCURRENTLY item_n; REINDEX INDEX booking_apart; REINDEX INDEX part_1_n') for $odd, $new;
is(state_of($odd, 'INSERT INTO item VALUES (6, 1)'), '23505', 'after REINDEX the member finds the duplicate');
is(state_of($odd, 'INSERT INTO item VALUES (6, 6)'), '', 'and takes other values');
$c->ddl('SELECT quorum.verify()');
$c->comes_to_be($_, $HEALTH, '', 'health is ok on ' . $_->name) for $c->nodes;

# --- REINDEX CONCURRENTLY has an invalid index beside the valid one ---

$earlier->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$later->query_until(qr/begun/, "\\echo begun\nREINDEX INDEX CONCURRENTLY other_n;\n");
$c->wait_until('it waits', sub { $c->ask($odd, 'SELECT phase FROM pg_stat_progress_create_index') eq 'waiting for old snapshots' });
is(state_of($odd, 'INSERT INTO other VALUES (5, 5)'), '', 'writers go on during REINDEX CONCURRENTLY');
is($c->ask($odd, $HEALTH), '', 'and health is ok');
$odd->safe_psql($db, 'SELECT pg_cancel_backend(pid) FROM pg_stat_progress_create_index');
$c->wait_until('it has ended', sub { $c->ask($odd, 'SELECT count(*) FROM pg_stat_progress_create_index') eq '0' });
$_->quit for $earlier, $later;
$c->ddl('CREATE TABLE others (LIKE other) PARTITION BY LIST (id); CREATE UNIQUE INDEX ON others (id, abs(n))');
is(state_of($sound, 'ALTER TABLE others ATTACH PARTITION other DEFAULT'), '', 'what a canceled one leaves does not prevent an attach');
is(state_of($sound, 'BEGIN; CREATE TABLE unused PARTITION OF others FOR VALUES IN (0); CREATE INDEX ON others (n);
	CREATE TABLE top (LIKE others INCLUDING ALL) PARTITION BY LIST (id); ALTER TABLE top ATTACH PARTITION others DEFAULT; COMMIT'), '',
	'nor do indexes of the same transaction');

done_testing();
