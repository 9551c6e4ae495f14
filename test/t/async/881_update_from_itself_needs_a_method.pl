# An UPDATE that computes a column of an asynchronous table from itself is refused until the
# column's merge method has been chosen.
#
# Set-up: quorum.writers = all, so that both members can change the schema.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, defaults => 1, conf => "quorum.writers = all\n")->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE TYPE pair AS (x int, y int);
	CREATE DOMAIN clicks AS quorum.counter;
	CREATE TABLE t (id int PRIMARY KEY, n int, a int, word varchar(20), doc jsonb, list int[],
		p pair, twice int GENERATED ALWAYS AS (2 * n) STORED, hits quorum.counter, clicks clicks,
		tags quorum.tags);
	CREATE TABLE "Ann's table" (id int PRIMARY KEY, "it's ""n""" int);
	CREATE TABLE later (id int PRIMARY KEY, n int);
	SELECT quorum.add_table(t, asynchronous => true)
	FROM unnest('{t,"\"Ann''s table\""}'::regclass[]) t;
	CREATE VIEW renamed AS SELECT id, n AS m, n + 1 AS next FROM t;
	CREATE VIEW ruled AS SELECT id, n FROM t;
	CREATE RULE pass AS ON UPDATE TO ruled DO INSTEAD UPDATE t SET n = NEW.n WHERE id = OLD.id;
	CREATE FUNCTION by_sql() RETURNS void LANGUAGE sql AS 'UPDATE t SET n = n + 1';
	CREATE FUNCTION by_plpgsql() RETURNS void LANGUAGE plpgsql
		AS 'BEGIN UPDATE t SET n = n + 1; END'));

my ($one, $two) = map { PlainSession->new($_) } $n1, $n2;

# The column that the statement is refused for, or 'ok'.
sub verdict
{
	my $result = $_[0]->run($_[1]);

	return $result->{state} eq '0A000' && $result->{error} =~ /compute column "(.*?)" of/ ? $1
	  : $result->{error} || 'ok';
}

$one->must('INSERT INTO t (id, n, a) VALUES (1, 0, 0)');
my $upsert = 'INSERT INTO t (id, n) VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET';
my $merge =
  'MERGE INTO t USING (SELECT 1 AS id, 1 AS k) s ON s.id = t.id WHEN MATCHED THEN UPDATE SET';
my @increments = (
	'UPDATE t SET n = n + 1',
	'UPDATE t SET n = coalesce(n, 0) + 1',
	'UPDATE t SET n = coalesce(n, 0)',
	'UPDATE t SET n = CASE WHEN n = 0 THEN 1 ELSE n END',
	'UPDATE t SET n = twice / 2 + 1',
	q(UPDATE t SET n = (to_jsonb(t) ->> 'n')::int + 1),
	'UPDATE t SET (a, n) = (1, n + 1)',
	'UPDATE t SET (a, n) = (SELECT 1, n + 1)',
	'UPDATE t SET (a, n) = (SELECT g, g + 1 FROM generate_series(0, 999) g WHERE g = n)',
	'UPDATE t SET n = (SELECT max(n) + 1 FROM t)',
	'UPDATE t SET n = (SELECT m FROM renamed) + 1',
	'UPDATE t SET n = old.n + 1 FROM t old WHERE old.id = t.id',
	'UPDATE t SET n = next FROM renamed',
	'UPDATE t SET n = k FROM (SELECT 0 AS k WHERE false UNION SELECT n + 1 FROM t) s',
	'UPDATE t SET n = k FROM t old, LATERAL (VALUES (old.n + 1), (0)) v(k)',
	'UPDATE t SET n = k FROM t old, abs(old.n + 1) k',
	'WITH old AS (SELECT n AS k FROM t), new AS (SELECT k + 1 AS k FROM old) UPDATE t '
	  . 'SET n = k FROM new',
	'WITH RECURSIVE r(i, j) AS (SELECT n, 0 FROM t UNION SELECT i, i + 1 FROM r) UPDATE t '
	  . 'SET n = j FROM r',
	'WITH done AS (UPDATE t SET n = n + 1 RETURNING id) TABLE done',
	"$upsert n = t.n + excluded.n",
	'INSERT INTO t (id, n) SELECT id, n + 1 FROM t ON CONFLICT (id) DO UPDATE SET n = excluded.n',
	"$merge n = n + k",
	'UPDATE renamed SET m = m + 1',
	'UPDATE ruled SET n = n + 1',
	'SELECT by_sql()',
	'SELECT by_plpgsql()');

is(verdict($one, $_), 'n', "refused: $_") for @increments;
is(verdict($one, "UPDATE t SET $_"), $_ =~ s/\W.*//r, "refused: SET $_")
  for q(word = word || 'x'), q(doc = jsonb_set(doc, '{a}', '1')), q(doc['a'] = '1'),
  'list[1] = 1', 'p.x = 1';
is($one->must('SELECT n FROM t'), 0, 'none of those has changed anything');

is(verdict($one, $_), 'ok', "allowed: $_") for (map { "UPDATE t SET $_" }
	'n = n, word = word', 'n = a + 1', 'n = a, a = n',
	'n = 5 WHERE n = 4', 'id = id * 1', 'n = DEFAULT',
	'n = coalesce(a, n)', 'n = CASE WHEN id = 1 THEN 0 ELSE n END', '(a, n) = (SELECT n + 1, 0)',
	'n = k FROM (SELECT id, n, a + 1 AS k FROM t WHERE n >= 0) s', 'n = (SELECT max(n) FROM later)',
	q(hits = hits + 1, clicks = clicks + 1, tags = tags || '{a}')),
  "$upsert n = excluded.n + 1", "$merge n = k", 'UPDATE renamed SET m = m',
  'UPDATE later SET n = n + 1';

# --- the choice ---

my $odd = q(UPDATE "Ann's table" SET "it's ""n""" = "it's ""n""" + 1);
my ($call) = $one->run($odd)->{error} =~ /(SELECT quorum\.set_merge\(.*'counter'\))/;
$one->must($call // 'SELECT');
ok($call && verdict($one, $odd) eq 'ok', 'the hint has a call that allows the statement');

$one->must('PREPARE bump AS UPDATE t SET a = a + 1');
is(verdict($one, q(BEGIN; SELECT quorum.set_merge('t', 'a', 'latest'); )
	  . q(SAVEPOINT s; EXPLAIN EXECUTE bump; ROLLBACK)),
	'ok', 'a choice holds in its transaction');
is(verdict($one, 'EXECUTE bump'), 'a', 'and is forgotten with its rollback, also by a cached plan');

$two->must('PREPARE bump AS UPDATE later SET n = n + 1; EXECUTE bump');
$one->must(q(SELECT quorum.add_table('later', asynchronous => true)));
$c->settle;
is(verdict($two, 'EXECUTE bump'), 'n', 'a cached plan is refused once its table is asynchronous');
$one->must(q(SELECT quorum.set_merge('later', 'n', 'counter')));
$c->settle;
is(verdict($two, 'EXECUTE bump'), 'ok', 'and allowed by a choice on another member');
$c->ddl('ALTER TABLE later ALTER n TYPE text');
is(verdict($two, q(UPDATE later SET n = n || 'x')), 'n',
	'a method that does not fit the new type is no choice');

$one->must(q(SELECT quorum.set_merge('t', 'n', 'latest')));
is(join(',', grep { verdict($one, $_) ne 'ok' } @increments), '',
	'the method "latest" allows all of those statements');
$c->ddl('ALTER TABLE t RENAME n TO renamed; ALTER TABLE t RENAME a TO n');
is(verdict($two, 'UPDATE t SET renamed = renamed + 1'), 'ok',
	'the choice follows a renamed column');
is(verdict($two, 'UPDATE t SET n = n + 1'), 'n', 'and not its name');

done_testing();
