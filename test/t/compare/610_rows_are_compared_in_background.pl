# Rows are compared in the background: what is found, what is not mistaken for a difference, and
# what the comparison leaves alone.
#
# Set-up: quorum.auto_repair, so that the marks stay.
# Set-up: quorum.verify_rate, which is off in other tests.
# Set-up: quorum.verify_interval, so that one round follows another.
# Set-up: replicate_ddl = off, to change a system catalog on one server.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.auto_repair = off\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

sub configure
{
	my ($setting) = @_;

	$_->append_conf('postgresql.conf', $setting), $_->reload for $c->alive;
}

my $marks = q(SELECT coalesce(string_agg(rel || ' ' || node_name, ', ' ORDER BY rel::text COLLATE "C", node_name), 'none')
	FROM quorum.differences);

sub progress_of { return "SELECT $_[1] FROM quorum.verify_progress WHERE rel = '$_[0]'::regclass" }

# Returns when each table has been passed over from its beginning to its end since this call.
sub whole_round
{
	my (@tables) = @_;
	my $among = @tables ? 'AND rel = ANY (' . "'{@{[ join ',', @tables ]}}'::regclass[])" : '';

	for (1 .. 2)
	{
		my $since = $n1->safe_psql($db, 'SELECT now()');

		$c->wait_until('the tables are compared', sub {
			$c->ask($n1, "SELECT count(*) FROM quorum.verify_progress WHERE (compared_at > '$since') IS NOT TRUE $among") eq '0' }, 120);
	}
}

# From here on the members give different OIDs to the same object.
$n2->safe_psql($db, 'CREATE TEMPORARY TABLE own ()');
$c->ddl(q(
	CREATE TABLE plain (id int PRIMARY KEY, v text);
	CREATE TABLE pairs (tenant text, id uuid, v int, PRIMARY KEY (tenant, id));
	CREATE TABLE keyless (v int);
	CREATE TABLE parted (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
	CREATE TABLE "Low" PARTITION OF parted FOR VALUES FROM (0) TO (2000);
	CREATE TABLE high (v text, id int NOT NULL);
	ALTER TABLE parted ATTACH PARTITION high FOR VALUES FROM (2000) TO (9000);
	CREATE TABLE childless (id int) PARTITION BY LIST (id);
	CREATE TABLE listed (id int[] PRIMARY KEY, v text);
	CREATE TYPE mood AS ENUM ('a0', 'b');
	CREATE TABLE moods (id int PRIMARY KEY, mood mood);
	CREATE TABLE merging (id int PRIMARY KEY, v int);
	CREATE ROLE nobody;
	CREATE TABLE dropped (); CREATE TABLE names (rel regclass, rels regclass[]); INSERT INTO names VALUES ('dropped', '{dropped, plain}');
	INSERT INTO plain SELECT i, md5(i::text) FROM generate_series(1, 5000) i;
	INSERT INTO pairs SELECT 't"' || i % 2, md5(i::text)::uuid, i FROM generate_series(1, 3000) i;
	INSERT INTO keyless SELECT i FROM generate_series(1, 3000) i;
	INSERT INTO parted SELECT i, md5(i::text) FROM generate_series(1, 4000) i;
	INSERT INTO listed SELECT ARRAY[i], md5(i::text) FROM generate_series(1, 2000) i;
	INSERT INTO moods SELECT i, 'a0' FROM generate_series(1, 10) i;
	CREATE MATERIALIZED VIEW summary AS SELECT count(*) FROM plain;
	SELECT lo_from_bytea(4711, 'large');
	SELECT quorum.add_table('merging', asynchronous => true);
	ANALYZE));
$c->ddl('DROP TABLE dropped');

is($n2->safe_psql($db, q(SELECT boot_val || unit FROM pg_settings WHERE name = 'quorum.verify_rate')), '8192kB', 'the default rate');
is($n2->safe_psql($db, progress_of('plain', 'state, compared_at')), 'waiting|', 'nothing is compared while the rate is 0');

# --- a round ---

configure("quorum.verify_rate = '64MB'");
$c->comes_to_be($n2, q(SELECT string_agg(DISTINCT state, ', ') FROM quorum.verify_progress), 'compared', 'a round follows the start');
$c->settle;
is($n3->safe_psql($db, q(SET ROLE nobody; SELECT string_agg(rel || ' ' || compared_rows, ', ' ORDER BY rel::text COLLATE "C")
		FROM quorum.verify_progress WHERE rel::text !~ '^(quorum|pg_)')),
	'childless 0, keyless 3000, listed 2000, moods 10, names 1, pairs 3000, parted 4000, plain 5000',
	'it has read each row once, and no asynchronous table; any role sees that');
like($n3->safe_psql($db, q(SELECT state, detail FROM quorum.health WHERE check_name = 'comparison')), qr/^ok\|the last round ended at /, 'health says so');
is($n1->safe_psql($db, $marks), 'none', 'equal members are not marked, nor for the OID of a dropped table');

# --- no false alarm ---

configure("quorum.verify_interval = '1s'");
{
	my $since = $n1->safe_psql($db, 'SELECT now()');
	my $i = 0;

	$c->wait_until('all tables are compared under writes and schema changes', sub {
		my $node = $c->node(1 + $i % 3);

		$c->try_sql($node, "UPDATE plain SET v = '$i' WHERE id % 500 = $i; DELETE FROM pairs WHERE v = $i;
			INSERT INTO keyless VALUES ($i); INSERT INTO merging VALUES ($i, 1); UPDATE parted SET id = id + 4000 WHERE id = $i");
		$c->try_sql($node, $i % 2 ? 'ALTER TABLE plain DROP IF EXISTS extra' : 'ALTER TABLE plain ADD IF NOT EXISTS extra int DEFAULT 1');
		return ++$i > 10 && $c->ask($n1, "SELECT bool_and(compared_at > '$since') FROM quorum.verify_progress") eq 't';
	}, 120);
	$c->settle;
	is($n1->safe_psql($db, $marks), 'none', 'writes and schema changes raise no alarm');
}

# One member prints the rows after an enum's label has changed, and the others before.
$c->hold_at($n3, 'digest', '*: moods');
$c->wait_held_at($n3, 'digest');
$n1->safe_psql($db, q(ALTER TYPE mood RENAME VALUE 'a0' TO 'a1'));
$c->comes_to_be($n3, q(SELECT count(*) FROM pg_enum WHERE enumlabel = 'a1'), 1, 'a label is renamed during a step');
$c->release_at($n3, 'digest');
whole_round('moods');
unlike(slurp_file($n3->logfile), qr/of this member differs/, 'and that is not taken for a difference');

# --- a migration is not kept waiting ---

$c->hold_at($n1, 'digest', '*: keyless');
$c->wait_held_at($n1, 'digest');
{
	my $migration = $c->session($n1);

	$migration->query_until(qr/begun/, "\\echo begun\nALTER TABLE keyless ADD extra int;\n");
	$c->comes_to_be($n1, q(SELECT count(*) FROM pg_locks WHERE relation = 'keyless'::regclass AND NOT granted), 1, 'a migration meets a step');
	$c->hold_at($_, 'background-step', '*keyless') for $c->nodes;
	$c->release_at($n1, 'digest');
	$c->comes_to_be($n1, progress_of('keyless', q(state || ' ' || (detail ~ 'was stopped for')::text)), 'retrying true', 'which stops');
	is($n1->safe_psql($db, 'SET ROLE nobody; ' . progress_of('keyless', 'detail IS NULL')), 't', 'a role that may not read the table sees no error text');
	is($c->error_of($migration, 'SELECT extra FROM keyless LIMIT 1'), '', 'the migration ends');
	$migration->quit;
	$c->release_at($_, 'background-step') for $c->nodes;
}

# --- damage ---

configure('quorum.verify_rate = 0');
$c->behind_the_back($n2, q(UPDATE plain SET v = 'wrong' WHERE id = 4321));
$c->behind_the_back($n3, q(DELETE FROM pairs WHERE v = 2999));
$c->behind_the_back($n1, q(INSERT INTO keyless VALUES (-1)));
$c->behind_the_back($n2, q(INSERT INTO high VALUES ('extra', 8999)));
$c->behind_the_back($n3, q(UPDATE listed SET v = 'wrong' WHERE id = '{1500}'));
$c->only_on($n2, q(UPDATE pg_class SET relispopulated = false WHERE oid = 'summary'::regclass));
$n3->safe_psql($db, q(SET quorum.mixed_transactions = allow; SET quorum.replicate_ddl = off;
	DELETE FROM pg_largeobject));
configure("quorum.verify_rate = '64MB'");
my $all_marks = 'keyless n1, listed n3, pairs n3, parted n2, pg_largeobject n3, pg_matviews n2, plain n2';

$c->comes_to_be($n1, $marks, $all_marks, 'each kind of damage is found, on the right member');
my $range = $n1->safe_psql($db, q(SELECT array_to_string(key_ranges, ' OR ') FROM quorum.differences WHERE rel = 'plain'::regclass));

is($n1->safe_psql($db, "SELECT bool_or(id = 4321) AND count(*) <= 50 FROM plain WHERE $range"), 't', 'the mark names a small range with the row');
whole_round();
is($n1->safe_psql($db, $marks), $all_marks, 'ranges that are equal clear no mark');
$n1->safe_psql($db, "SELECT quorum.resync_table('$_')") for qw(plain pairs keyless parted listed);
$n1->safe_psql($db, $_) for 'SELECT quorum.resync_large_objects()', 'REFRESH MATERIALIZED VIEW summary';
$c->ddl('DROP TABLE names');
$c->comes_to_be($n1, 'SELECT bool_and(same) FROM quorum.verify()', 't', 'the usual repairs mend it');

# --- a large table ---

configure("quorum.verify_rate = 0\nquorum.verify_interval = '1d'");
$c->ddl(q(DROP MATERIALIZED VIEW summary; DROP TABLE plain, pairs, parted, listed, moods, childless;
	CREATE EXTENSION pg_buffercache;
	CREATE TABLE big (id int PRIMARY KEY, v text) WITH (fillfactor = 10, autovacuum_enabled = off);
	INSERT INTO big SELECT i, repeat('x', 500) FROM generate_series(1, 2000) i));
$n3->safe_psql($db, 'VACUUM big');
$c->settle;
$n3->stop;
configure("quorum.verify_rate = '128kB'");
$n3->append_conf('postgresql.conf', "quorum.verify_rate = '128kB'");
$c->restart($n3);
$c->wait_until('a pass over the large table has begun', sub { $c->ask($n2, progress_of('big', 'compared_rows > 0')) eq 't' });
pass("a member's start begins a round");

my $leader = $c->wait_for_leader;
my ($successor) = $c->others($leader);

$c->hold_at($_, 'background-step', '*big') for $c->nodes;
configure("quorum.verify_rate = '4MB'");
$c->wait_held_at($leader, 'background-step');
my $rows_before = $leader->safe_psql($db, progress_of('big', 'compared_rows'));

$leader->safe_psql($db, "SELECT quorum.transfer_leadership('" . $successor->name . "')");
$c->wait_held_at($successor, 'background-step');
is($successor->safe_psql($db, q(SELECT next_key FROM quorum._next_comparison() WHERE name = 'public.big')), '{' . ($rows_before + 1) . '}',
	'a new leader goes on with the next range');
my $released = QuorumCluster::now();

$c->release_at($_, 'background-step') for $c->nodes;
$c->comes_to_be($n3, progress_of('big', 'state, compared_rows >= 2000'), 'compared|t', 'and comes to the end');
cmp_ok(QuorumCluster::now() - $released, '>', 1.5, 'at no more than the rate: 13 MB were left, of which two steps need no pause');
cmp_ok($n3->safe_psql($db, q(SELECT count(*) FROM pg_buffercache WHERE relfilenode = pg_relation_filenode('big'))), '<', 500,
	"few of the table's 2000 pages are in shared buffers");

# --- the rate, and what cannot be divided ---

$c->ddl('ALTER TABLE big DROP CONSTRAINT big_pkey');
configure("quorum.verify_rate = '128kB'\nquorum.verify_interval = '1s'");
$c->comes_to_be($n2, progress_of('big', q(detail)), 'public.big is too large for one snapshot, and has no key that divides it',
	'a large table without a key is left out');
like($n2->safe_psql($db, q(SELECT detail FROM quorum.health WHERE check_name = 'comparison')), qr/1 left out/, 'as health says');
is($n1->safe_psql($db, $marks), 'none', 'and nothing is marked');

done_testing();
