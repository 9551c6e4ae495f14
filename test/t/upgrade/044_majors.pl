# A major upgrade without downtime: servers of newer majors join a running cluster and
# replace its members one after the other, under load. test/lib/tools/majors.sh stages the
# other majors and names them: PGQ_MAJORS="17=/path/bin 18=/path/bin".
#
# Set-up: replicate_ddl = off, to make the members differ.
use strict;
use warnings;

use Company;
use File::Basename;
use KeyCases;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

plan skip_all => 'run by test/lib/tools/majors.sh (make check-upgrade)'
  unless $ENV{PGQ_MAJORS};

my $db = $QuorumCluster::DB;
my %path = map { my ($major, $bin) = split /=/; ($major => dirname($bin)) } split ' ', $ENV{PGQ_MAJORS};
my @init = (init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ]);
my $c = QuorumCluster->new(nodes => 0);
$c->add_node(@init) for 1 .. 3;
my @old = $c->nodes;
my @tables = qw(load load_counter kinds person);

# One transaction. It is retried if no member of the oldest major could try it in time.
sub change_schema
{
	my ($node, $sql) = @_;
	my @result;

	$c->settle;
	QuorumCluster::poll(sub { @result = $c->try_sql($node, "BEGIN; $sql; COMMIT"); $result[0] !~ /55000|40001/ });
	return @result;
}

# Every member writes what the others have to store; DDL and sequences from each.
sub everybody_writes
{
	my ($when) = @_;

	for my $node ($c->nodes)
	{
		my $name = $node->name . '_' . $when;

		my ($state, undef, $err) = change_schema($node, qq~
			INSERT INTO kinds (i, n, t, ts, d, iv, b, u, j, a, m, r, mr, bits, net, by, big)
			VALUES (1, 1.50, '$name', '2026-12-17 12:00+01', '2026-12-17', '1 mon 2 days 03:04', true, gen_random_uuid(),
				'{"k": [1, null]}', '{{1,2},{3,4}}', 'sad', '[1,5)', '{[1,3),[5,8)}', B'101', '10.0.0.0/8', '\\x00ff',
				(SELECT string_agg(md5(g::text), '') FROM generate_series(1, 2000) g));
			INSERT INTO person (name) VALUES ('$name');
			UPDATE person SET name = name || '!' WHERE name = '$name';
			ALTER TABLE person ADD COLUMN "$name" int DEFAULT 7;
			CREATE INDEX "i_$name" ON person ("$name");
			CREATE MATERIALIZED VIEW "m_$name" AS SELECT 1~);
		is($state, '', "$when: $name writes and changes the schema") or diag($err);
	}
	Company::works_everywhere($c, $when);
	$c->comes_to_be($c->node(1), 'SELECT count(*) FROM pg_matviews WHERE NOT ispopulated', 0, "$when: materialized views are filled");
	$c->tables_equal(\@tables, "$when: all equal");
}

sub add_major
{
	my ($major, $name) = @_;
	my $node = $c->add_node(name => $name, install_path => $path{$major}, @init);

	$c->restart($node);
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->join_node($node, $c->node(1));
	is(substr($node->safe_psql($db, 'SHOW server_version_num'), 0, 2), $major, "PostgreSQL $major has joined as $name");
	return $node;
}

$c->restart(@old);
Company::create($old[0], 1);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $c->alive;
$old[0]->safe_psql($db, $QuorumCluster::LOAD_SCHEMA);
$old[0]->safe_psql($db, q(
	CREATE TYPE mood AS ENUM ('sad', 'ok');
	CREATE TABLE kinds (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, i smallint, n numeric(10, 2), t text COLLATE "C",
		ts timestamptz, d date, iv interval, b boolean, u uuid, j jsonb, a int[], m mood, r int4range, mr int4multirange,
		bits bit(3), net cidr, by bytea, big text, twice int GENERATED ALWAYS AS (i * 2) STORED);
	CREATE TABLE person (id serial PRIMARY KEY, name varchar(80) UNIQUE)));

# A join fails unless each of these has the same digest after a dump, and in a newer major.
$old[0]->safe_psql($db, q{
	CREATE SCHEMA varied; SET search_path = varied;
	CREATE TABLE t (id serial PRIMARY KEY,
		u text COLLATE ucs_basic UNIQUE, r numeric(5, 2) DEFAULT 1,
		v varchar(3) DEFAULT NULL CHECK (v IN ('a', 'b')), who name DEFAULT current_user,
		at timestamp(3) DEFAULT (now() AT TIME ZONE 'UTC'),
		a bigint[] DEFAULT ARRAY[1, 2]::bigint[],
		span int4range, EXCLUDE USING gist (span WITH &&));
	CREATE TABLE heir (n int NOT NULL CHECK (n BETWEEN 1 AND 2.5)) INHERITS (t);
	CREATE TABLE p (k int PRIMARY KEY, t int REFERENCES t) PARTITION BY RANGE (k);
	CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (-1) TO (MAXVALUE);
	CREATE INDEX ON t (lower(v) text_pattern_ops DESC) INCLUDE (r) WHERE r > 0;
	CREATE STATISTICS st ON r, (id + 1) FROM t;
	CREATE VIEW v AS WITH w AS MATERIALIZED (SELECT id, NULL AS nothing, 'x' AS x FROM ONLY t)
		SELECT w.*, extract(year FROM at), substring(u FROM 2),
			ROW(1, 'a')::text, r::float8 * 2 AS d,
			CASE WHEN v = ANY (ARRAY['a', 'b']) THEN 1::bigint ELSE 2 END, coalesce(v, 'z')
		FROM w JOIN t USING (id) LEFT JOIN LATERAL (VALUES (1), (2.5)) l(n) ON true;
	CREATE RULE r AS ON UPDATE TO v DO INSTEAD UPDATE ONLY t x SET r = 1 WHERE x.id = old.id;
	CREATE POLICY own ON t USING (who = current_user AND id IN (SELECT k FROM p));
	CREATE FUNCTION f(n bigint DEFAULT 1) RETURNS int SET search_path = 'a b', varied
		BEGIN ATOMIC INSERT INTO p AS q VALUES (n) ON CONFLICT (k) DO UPDATE SET t = q.k
		RETURNING k; END;
	CREATE AGGREGATE total(int) (SFUNC = int4pl, STYPE = int, INITCOND = 0);
	CREATE DOMAIN d AS varchar(5) NOT NULL DEFAULT 'a' CHECK (VALUE ~ '^a');
	CREATE TYPE c AS (d d, u text COLLATE "POSIX"); COMMENT ON COLUMN c.d IS 'd';
	CREATE TYPE span AS RANGE (subtype = text, collation = ucs_basic);
	CREATE COLLATION o FROM "C"; CREATE TEXT SEARCH CONFIGURATION ts (COPY = english);
	CREATE PUBLICATION varied FOR TABLE ONLY t (id, r) WHERE (id > 0);
	ALTER DEFAULT PRIVILEGES IN SCHEMA varied GRANT ALL ON TABLES TO pg_monitor});
$old[0]->safe_psql($db, 'SELECT quorum.create_cluster(); SELECT quorum.add_database()');
$c->join_node($_) for @old[ 1, 2 ];

my @new;
push @new, add_major($_, "pg$_") for sort keys %path;
everybody_writes('mixed');
$c->comes_to_be($_, 'SELECT count(*) FROM quorum._reports()', scalar($c->nodes), $_->name . ' hears from all') for $c->nodes;
$c->comes_to_be($old[0], q(SELECT state FROM quorum.health WHERE check_name = 'versions'), 'warning', 'quorum.health shows the unfinished upgrade');

# Majors differ in their settings, defaults and contrib. Only what was chosen counts.
$old[0]->safe_psql($db, 'ALTER SYSTEM SET geqo = off; SELECT pg_reload_conf()');
$new[-1]->safe_psql($db, 'CREATE DATABASE side');
$new[-1]->safe_psql('side', 'CREATE TABLE t (n int)');
$c->comes_to_be($_, q(SELECT string_agg(DISTINCT name, ' '), count(*) FILTER (WHERE name = 'geqo') FROM quorum.drift),
	'geqo side|' . $c->nodes, $_->name . ' compares the configurations of all majors') for $old[0], $new[-1];
$old[0]->safe_psql($db, 'ALTER SYSTEM RESET geqo; SELECT pg_reload_conf()');
$new[-1]->safe_psql($db, 'DROP DATABASE side');

# or a member that fell behind would drop and recreate its tables
# (Unlike a digest, a fingerprint has the printed expressions of schema varied, which a
# dump changes.)
my $definitions = q(SELECT rel::text, md5(quorum._table_fingerprint(rel)) FROM quorum.tables
	WHERE rel::text NOT LIKE 'varied.%' ORDER BY 1);
is($_->safe_psql($db, $definitions), $old[0]->safe_psql($db, $definitions), $_->name . ' finds the table definitions equal') for @new;

# Views, privileges and memberships are stored and printed differently.
my $findings = q(SET client_min_messages = error; SELECT node_name, detail FROM quorum.verify() WHERE same IS NOT TRUE ORDER BY 1, 2);
is((change_schema($old[0], q(
	CREATE ROLE maker CREATEROLE; SET ROLE maker; CREATE ROLE made PASSWORD 'x'; RESET ROLE;
	CREATE VIEW names AS SELECT name, 1 AS system_user, name::json AS json FROM person WHERE name IN ('a', 'b') GROUP BY name;
	CREATE TYPE public.json_table AS ENUM (); CREATE TYPE holder AS (u public.json_table);
	CREATE FUNCTION holds(OUT u public.json_table, OUT i int) LANGUAGE sql AS 'SELECT NULL::public.json_table, 1';
	CREATE DOMAIN required AS int NOT NULL;
	CREATE VIEW "q""q" AS SELECT 1 AS id; CREATE VIEW "it's" AS SELECT id, 5 AS n FROM "q""q"; CREATE VIEW odd AS SELECT id, 'a"b' AS n FROM "it's";
	GRANT ALL ON person, names TO made)))[0], '', 'objects that majors describe differently');
is($new[0]->safe_psql($db, $findings), '', 'are the same on all');
$c->only_on($new[0], q(SET quorum.mixed_transactions = allow;
	CREATE OR REPLACE VIEW names AS SELECT name, 2 AS "system_user", name::json AS "json" FROM person WHERE name IN ('a', 'b') GROUP BY name));
is($old[0]->safe_psql($db, $findings), $new[0]->name . '|view public.names differs', 'while a difference is found');
is((change_schema($old[0], 'DROP VIEW names'))[0], '', 'and dropped');

# certification compares hashes that different majors have computed
$old[0]->safe_psql($db, 'INSERT INTO load_counter SELECT g, 0 FROM generate_series(0, 3) g');
$c->settle;
my $load = $c->start_load(clients => scalar $c->nodes);
$c->wait_until('all majors update the same rows', sub { $c->acknowledged($load) > 100 });
$c->stop_load($load);
is($old[0]->safe_psql($db, 'SELECT sum(v) = (SELECT count(*) FROM load WHERE part = 1) FROM load_counter'), 't', 'no update is lost between majors');

# ... also of values, indexes and names that they hash or print differently
my ($failed, undef, $why) = change_schema($old[0], KeyCases::schema($c));
die $why if $failed ne '';
my $keys = KeyCases::all_keys($c, $old[0]);
for my $node (@new)
{
	is_deeply(KeyCases::all_keys($c, $node), $keys, $node->name . ' makes the same keys');
	KeyCases::rows_conflict($c, @$_) for [ $old[0], $node ], [ $node, $old[0] ];
	KeyCases::changes_merge($c, @$_) for [ $old[0], $node ], [ $node, $old[0] ];
}

# what an older member could not follow is refused on the newer one, before it is decided
my ($last) = (sort { $b <=> $a } keys %path);
my ($state, undef, $err) = change_schema($new[-1], $last >= 18 ?
	'CREATE TABLE newer (a int PRIMARY KEY, b int GENERATED ALWAYS AS (a * 2) VIRTUAL)' :
	'CREATE TABLE newer (a int PRIMARY KEY, b text STORAGE external)');
isnt($state, '', 'a statement that PostgreSQL 15 does not know is refused');
like($err, qr/member "\w+" cannot execute/i, 'and says who cannot follow');

my $older = $c->add_node(name => 'older', @init);
$c->restart($older);
$c->fails_with($older, 'CREATE EXTENSION pg_quorum; ' . $c->join_sql($new[-1]), '0A000', qr/runs a newer PostgreSQL.*HINT/s,
	'an old server cannot join through a new one');
$older->stop;
$c->remove_node($older);

# --- all old members are replaced, while the new ones take writes ---

$load = $c->start_load(clients => 4, nodes => [@new]);
$c->wait_until('the load runs', sub { $c->acknowledged($load) > 50 });
push @new, add_major($last, 'another');
for my $node (@old)
{
	if ($node == $old[-1])
	{
		$node->stop('fast');
		$c->fails_with($new[0], 'CREATE TABLE unchecked (id int PRIMARY KEY)', '55000', qr/could not check that PostgreSQL \d+ can/,
			'no schema change while the last old member cannot try it');
		$c->restart($node);
		$c->settle;
	}
	$node->safe_psql($db, 'SELECT quorum.leave_cluster()');
	$node->stop('fast');
	$c->remove_node($node);
	my $done = $c->acknowledged($load);
	$c->wait_until('the load goes on', sub { $c->acknowledged($load) > $done + 20 });
}
my $ops = $c->stop_load($load);
is(scalar(grep { $_->{verdict} ne 'A' && $_->{state} !~ /^(?:40001|open)$/ } values %$ops), 0, 'no client saw any of it');
everybody_writes('after');
is($new[-1]->safe_psql($db, 'SELECT count(*) FROM person'), $new[-1]->safe_psql($db, 'SELECT count(DISTINCT id) FROM person'),
	'no value of a sequence was given out twice');

for my $node ($c->nodes)
{
	unlike(slurp_file($node->logfile), qr/PANIC|TRAP:|was terminated by signal/, $node->name . ' logged no crash');
}

done_testing();
