# A server joins although indexes are invalid at the source, and although an owner's
# functions in indexes, statistics and materialized views fail or never return. Rows may name indexes.
#
# Set-up: quorum.max_evaluation_time, so that a function that never returns is ended soon.
# Set-up: replicate_ddl = off, to make indexes invalid.
use strict;
use warnings;

use MemberDiff;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1)->found;
my $source = $c->node(1);

$c->ddl(q(
	CREATE ROLE cook;
	GRANT CREATE ON SCHEMA public TO cook;
	SET ROLE cook;
	CREATE FUNCTION moody(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END';
	CREATE FUNCTION endless(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END';
	CREATE TABLE stock (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (n * 2) STORED) PARTITION BY LIST (id);
	CREATE TABLE stock_1 PARTITION OF stock DEFAULT;
	INSERT INTO stock VALUES (1, 1), (2, 2);
	CREATE INDEX by_constant ON stock ((n + moody(0)), id) WHERE n > moody(0);
	CREATE INDEX by_row ON stock_1 (moody(n));
	CREATE STATISTICS of_constant ON (n + moody(0)) FROM stock_1;
	ALTER TABLE stock_1 CLUSTER ON by_row;
	CREATE TABLE tick (n int);
	INSERT INTO tick VALUES (1);
	CREATE INDEX endless_constant ON tick (n) WHERE n > endless(0);
	CREATE INDEX endless_row ON tick (endless(n));
	CREATE INDEX sound ON stock (n);
	ALTER TABLE stock_1 ADD CONSTRAINT apart EXCLUDE (abs(n) WITH =);
	COMMENT ON CONSTRAINT apart ON stock_1 IS 'kept';
	CREATE MATERIALIZED VIEW moods AS SELECT moody(1);
	CREATE TABLE large AS SELECT g AS n, repeat('x', 1900) AS filler FROM generate_series(1, 4500) g;
	CREATE INDEX of_large ON large (n);
	CREATE TABLE pair (id int PRIMARY KEY, n int);
	INSERT INTO pair VALUES (1, 2);
	CREATE MATERIALIZED VIEW grouped AS SELECT id, n FROM pair GROUP BY id;
	CREATE TABLE lang AS SELECT 'english'::regconfig AS config;
	CREATE FUNCTION words(text) RETURNS tsvector LANGUAGE sql IMMUTABLE AS 'SELECT to_tsvector(config, $1) FROM public.lang';
	CREATE TABLE doc AS SELECT 'cats' AS body;
	CREATE INDEX ON doc USING gin (words(body));
	CREATE TYPE finding AS (rels regclass[], type regtype);
	CREATE TABLE bloat (rel regclass PRIMARY KEY, n int, note text) PARTITION BY LIST (rel);
	CREATE TABLE bloat_1 PARTITION OF bloat DEFAULT;
	CREATE INDEX bloat_mood ON bloat_1 (moody(n));
	CREATE TABLE report (rel regclass REFERENCES bloat, found finding, remark text);
	CREATE INDEX report_endless ON report (endless(length(remark)));
	CREATE INDEX report_remark ON report (remark);
	INSERT INTO bloat SELECT rel, 1, (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 300) g)
		FROM unnest('{pair_pkey, bloat_pkey, bloat_mood, grouped}'::regclass[]) rel;
	INSERT INTO report VALUES ('pair_pkey', ('{of_large, sound}', 'grouped'), repeat('x', 5000));
	ALTER TABLE report ALTER remark SET STORAGE EXTERNAL;
	CREATE MATERIALIZED VIEW largest AS SELECT 'pair'::regclass, indexrelid::regclass FROM pg_index WHERE indrelid = 'large'::regclass;
));
$c->fails_with($source, 'CREATE INDEX CONCURRENTLY failed ON tick ((1 / (n - 1)))', '22012', undef, 'an index of the source alone');
$c->ddl(q(
	CREATE OR REPLACE FUNCTION moody(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RAISE out_of_memory; END';
	CREATE OR REPLACE FUNCTION endless(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
		'BEGIN LOOP BEGIN LOOP END LOOP; EXCEPTION WHEN query_canceled THEN END; END LOOP; END';
));
$c->only_on($source, q(UPDATE pg_index SET indisvalid = false WHERE indexrelid IN ('stock_1_n_idx'::regclass, 'apart'::regclass)));

my $new = $c->add_node(conf => "quorum.max_evaluation_time = '300ms'\n");
$new->start;
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my ($state, undef, $err) = $c->try_sql($new, $c->join_sql($source), timeout => 180);
is($state, '', 'it joins') or die $err;
is($c->ask($new, q(SELECT indisvalid FROM pg_index WHERE indexrelid = 'of_large'::regclass)), 't', 'with the index of a large table');
$c->settle;
is($new->safe_psql($db, 'TABLE moods'), '1', 'a materialized view has the rows of the source');
$c->comes_to_be($new, 'TABLE grouped', '1|2', 'one that needs a primary key is filled afterwards');
is($new->safe_psql($db, 'SELECT rel, found, length(note) FROM report JOIN bloat USING (rel); TABLE largest'),
	qq(pair_pkey|("{of_large,sound}",grouped)|9600\npair|of_large), 'values name indexes, and what else is created late');
is($new->safe_psql($db, q(SET enable_seqscan = off; SELECT body FROM doc WHERE words(body) @@ 'cat')), 'cats',
	'a table whose values name other objects is filled before any index is built');
unlike(slurp_file($new->logfile), qr/CREATE INDEX CONCURRENTLY/, 'no index was left to the index worker');
is($new->safe_psql($db, 'SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid ORDER BY 1') =~ tr/\n/ /r,
	'bloat_mood by_row endless_constant endless_row report_endless report_remark stock_1_expr_id_idx',
	'the indexes with such functions or oversized keys are invalid, and no others');
is($new->safe_psql($db, q(SELECT to_regclass('failed'))), '', 'the remains of a failed statement are not copied');

$c->ddl(q(
	CREATE OR REPLACE FUNCTION moody(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END';
	CREATE OR REPLACE FUNCTION endless(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END';
	DROP INDEX failed, report_remark;
));
$_->safe_psql($db, 'REINDEX TABLE stock_1; REINDEX TABLE tick; REINDEX TABLE bloat_1; REINDEX TABLE report') for $c->nodes;
$c->tables_equal([qw(stock tick bloat report)], 'the rows have come');
is(join("\n", MemberDiff->new($c)->schema), '', 'after REINDEX both members have the same indexes');
$c->fails_with($new, 'DROP FUNCTION endless', '2BP01', qr/index endless_constant depends/, 'which depend on their functions');

$_->stop('immediate') for $c->nodes;
done_testing();
