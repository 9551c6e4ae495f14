# Statements that triggers and functions run within others change the same few rows, at random: in an
# asynchronous table, then in synchronous ones. One member writes, so the other must get the same rows, and no conflict.
#	PGQ_SEED		other statements
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($origin, $other) = $c->nodes;
my $seed = $ENV{PGQ_SEED} // time;

$c->ddl(<<'SQL');
CREATE TABLE nested (trial int, id int, v int, PRIMARY KEY (trial, id));
SELECT quorum.add_table('nested', asynchronous => true);

CREATE FUNCTION change(t int, chance float) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	a int := floor(random() * 3);
	b int := floor(random() * 3);
	n int := random() * 1e9;
	depth int := current_setting('test.depth');
	statements text[] := ARRAY[
		'INSERT INTO nested VALUES ($1, $2, $4)',
		'INSERT INTO nested VALUES ($1, $2, $4), ($1, $3, $4) ON CONFLICT DO NOTHING',
		'INSERT INTO nested VALUES ($1, $2, $4) ON CONFLICT (trial, id) DO UPDATE SET id = $3, v = $4',
		'UPDATE nested SET v = $4 WHERE trial = $1 AND id <= $2',
		'UPDATE nested SET v = v WHERE trial = $1',
		'UPDATE nested SET id = $3 WHERE trial = $1 AND id = $2',
		'UPDATE nested SET id = (id + 1) % 3 WHERE trial = $1',
		'DELETE FROM nested WHERE trial = $1 AND id IN ($2, $3)',
		'WITH gone AS (DELETE FROM nested WHERE trial = $1 AND id = $2 RETURNING 1) INSERT INTO nested SELECT $1, $3, $4 FROM gone'];
BEGIN
	IF depth < 4 AND random() < chance AND (SELECT count(*) FROM nested WHERE trial = t) < 6 THEN
		PERFORM set_config('test.depth', (depth + 1)::text, true);
		EXECUTE statements[1 + floor(random() * cardinality(statements))] || ' RETURNING change($1, 0.4)' USING t, a, b, n;
		PERFORM set_config('test.depth', depth::text, true);
	END IF;
EXCEPTION WHEN unique_violation OR triggered_data_change_violation OR cardinality_violation OR invalid_column_reference THEN
	IF current_setting('test.on_error', true) = 'raise' THEN RAISE; END IF;
END $$;

-- A plain server fails an assertion in heap_update() if a BEFORE UPDATE trigger has changed the row and rolled that back.
CREATE FUNCTION change_or_fail(t int, chance float) RETURNS void SET test.on_error = 'raise' RETURN change(t, chance);

CREATE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	IF tg_when = 'BEFORE' AND tg_op = 'UPDATE' THEN
		PERFORM change_or_fail(old.trial, 0.4);
	ELSE
		PERFORM change(coalesce(new.trial, old.trial), 0.4);
	END IF;
	RETURN coalesce(new, old);
END $$;
CREATE TRIGGER before BEFORE INSERT OR UPDATE OR DELETE ON nested FOR EACH ROW EXECUTE FUNCTION meddle();
CREATE TRIGGER z_after AFTER INSERT OR UPDATE OR DELETE ON nested FOR EACH ROW EXECUTE FUNCTION meddle();
SQL

for (
	[ 'asynchronous', '' ],
	[ 'synchronous', q(SELECT quorum.add_table('nested', asynchronous => false)) ],
	[ 'without a key', 'ALTER TABLE nested DROP CONSTRAINT nested_pkey; CREATE INDEX ON nested (trial)' ])
{
	my ($kind, $preparation) = @$_;

	$c->ddl("$preparation; SET test.depth = 4; DELETE FROM nested");
	$origin->safe_psql($db, "SET test.depth = 0; SELECT setseed($seed % 1e6 / 1e6);"
		  . join '', map { "SELECT change($_, 1) FROM generate_series(1, 2);" } (1 .. 500) x 2);
	$c->merged;
	cmp_ok($origin->safe_psql($db, 'SELECT count(*) FROM nested'), '>', 100, "$kind: rows remain");
	$c->tables_equal('nested', "$kind: the members agree (seed $seed)");
}
is($other->safe_psql($db, 'SELECT count(*) FROM quorum.conflicts'), 0, "no change conflicts with its own member's (seed $seed)");

done_testing();
