# The comparison of results neither refuses a sound schema change nor marks a sound member.
#
# Set-up: quorum.auto_repair and quorum.schema_check_interval, since both would remove a wrong mark.
# Set-up: replicate_ddl = off, for an object that is local on one member.
# Set-up: quorum.replay, since a replay would hide a refusal.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "quorum.auto_repair = off\nquorum.schema_check_interval = 0\nquorum.replay = off\n")->found;
my ($origin, $second, $third) = $c->nodes;

sub marks
{
	$c->settle;
	return join '', map { $_->safe_psql($db, 'TABLE quorum._result_mark') } $c->nodes;
}

sub accepted
{
	my ($what, $sql) = @_;

	is(($c->try_sql($origin, "SET client_min_messages = error; $sql"))[2], '', $what);
}

$c->ddl('CREATE ROLE kim; CREATE SCHEMA kims AUTHORIZATION kim; CREATE TABLE t (id int PRIMARY KEY)');

# --- what is dropped ---

# Each case is the objects that exist, and a transaction.
for (
	[ 'a domain with a constraint', 'CREATE DOMAIN d AS int CHECK (VALUE > 0)', 'DROP DOMAIN d' ],
	[ 'a prefix operator', 'CREATE OPERATOR !!! (RIGHTARG = int, FUNCTION = int4abs)', 'DROP OPERATOR !!! (NONE, int)' ],
	[ 'a view replaces a table', 'CREATE TABLE a (id int)', 'DROP TABLE a; CREATE VIEW a AS SELECT 1' ],
	[ 'an index takes the name of a table', 'CREATE TABLE b (id int)', 'DROP TABLE b; CREATE INDEX b ON t (id)' ],
	[ 'an aggregate replaces a function', 'CREATE FUNCTION g(int) RETURNS int RETURN 1',
		'DROP FUNCTION g; CREATE AGGREGATE g(int) (SFUNC = int4pl, STYPE = int)' ],
	[ 'a schema replaces another', 'CREATE SCHEMA blue CREATE TABLE t (id int); CREATE SCHEMA green CREATE TABLE t (id int)',
		'DROP SCHEMA blue CASCADE; ALTER SCHEMA green RENAME TO blue' ],
	[ 'the schema of a table that has lost a constraint is replaced',
		q(CREATE SCHEMA live CREATE TABLE t (id int PRIMARY KEY CONSTRAINT c CHECK (id > 0)); CREATE SCHEMA next CREATE TABLE t (id int)),
		'ALTER TABLE live.t DROP CONSTRAINT c; ALTER SCHEMA live RENAME TO former; ALTER SCHEMA next RENAME TO live' ],
	[ 'a type replaces another',
		'CREATE TYPE e1 AS ENUM (); CREATE TYPE e2 AS ENUM (); CREATE FUNCTION h(e1) RETURNS int RETURN 1; CREATE FUNCTION h(e2) RETURNS int RETURN 2',
		'DROP TYPE e1 CASCADE; ALTER TYPE e2 RENAME TO e1' ],
	[ 'a namesake comes and goes in a savepoint', 'CREATE FUNCTION k() RETURNS int RETURN 1',
		'SAVEPOINT s; DROP FUNCTION k; CREATE FUNCTION k() RETURNS int RETURN 2; DROP FUNCTION k; ROLLBACK TO s; CREATE SEQUENCE s' ],
	[ 'objects come and go', 'SELECT',
		q(CREATE SCHEMA brief; CREATE TYPE brief.r AS RANGE (subtype = int); CREATE TYPE brief.c AS (r brief.r);
			CREATE TABLE brief.t (id serial PRIMARY KEY, c brief.c); CREATE ROLE brief; DROP ROLE brief; DROP SCHEMA brief CASCADE) ],
	[ 'a type and its functions', q(CREATE SCHEMA base; CREATE TYPE base.n;
			CREATE FUNCTION base.n_in(cstring) RETURNS base.n STRICT IMMUTABLE LANGUAGE internal AS 'int4in';
			CREATE FUNCTION base.n_out(base.n) RETURNS cstring STRICT IMMUTABLE LANGUAGE internal AS 'int4out';
			CREATE TYPE base.n (INPUT = base.n_in, OUTPUT = base.n_out, LIKE = int)),
		'DROP SCHEMA base CASCADE' ],
	[ 'a session that quotes all names', 'CREATE TABLE t1 (id int); CREATE FUNCTION q(text) RETURNS int RETURN 1',
		'SET quote_all_identifiers = on; DROP TABLE t1; DROP FUNCTION q' ],
	[ 'an ordinary role with its own path', 'SET ROLE kim; CREATE TYPE kims.text AS ENUM (); CREATE FUNCTION kims.f(kims.text, text) RETURNS int RETURN 1',
		'SET ROLE kim; SET search_path = kims, pg_catalog; CREATE TABLE own (id int CHECK (id > 0)); DROP TYPE text CASCADE' ])
{
	my ($what, $before, $sql) = @$_;

	accepted("before: $what", $before);
	accepted($what, "BEGIN; $sql; COMMIT");
}

$c->ddl('CREATE SEQUENCE redone');
$c->only_on($origin, 'DROP SEQUENCE redone; CREATE SEQUENCE redone');
accepted('an object that counts as local at the origin only', 'DROP SEQUENCE redone');
is(marks(), '', 'no member is marked');

# --- what a member skips ---

$c->ddl('CREATE DOMAIN amount AS int; CREATE UNLOGGED TABLE kims.own_rows (id int, n amount)');
$c->settle;
$second->safe_psql($db, 'INSERT INTO kims.own_rows VALUES (NULL, -1)');
accepted('a member skips what fails on its local rows', 'ALTER TABLE kims.own_rows ALTER id SET NOT NULL');
$c->untried($origin, 'ALTER DOMAIN amount ADD CONSTRAINT positive CHECK (VALUE > 0)', $second);
$c->comes_to_be($second, q(SELECT convalidated FROM pg_constraint WHERE conname = 'positive'), 'f', 'or leaves a check NOT VALID');
is(marks(), '', 'and is not marked');
$c->ddl('DROP TABLE kims.own_rows; DROP DOMAIN amount');

# --- what is locked ---

SKIP:
{
	skip 'from PostgreSQL 18 on, GRANT locks the table itself', 1 if $origin->pg_version >= 18;
	$c->ddl('CREATE TABLE kims.locked (id int)');
	my ($granter, $holder) = PlainSession->several($origin, 2);

	$granter->must('BEGIN; GRANT SELECT ON kims.locked TO kim');
	$holder->must('BEGIN; LOCK kims.locked');
	is($granter->run('COMMIT')->{state}, '', 'a GRANT commits while another session has locked the table');
	$holder->must('COMMIT');
}

# --- two schema changes side by side ---

# The digest of the table has the name of its trigger's function. The third member misses both
# trials, and so compares the comment's listing when the function has its new name.
$c->ddl(q(CREATE FUNCTION fires() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
	CREATE TRIGGER fires BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION fires()));
$c->settle;
my ($slow, $quick) = PlainSession->several($origin, 2);

$slow->must(q(SET application_name = slow));
$c->hold_apply($third, 'on');
$c->hold_at($origin, 'tried', 'slow*');
$slow->post(q(COMMENT ON TABLE t IS 'slow'));
$c->wait_held_at($origin, 'tried');
$quick->must('ALTER FUNCTION fires RENAME TO renamed');
$c->release_at($origin, 'tried');
is($slow->result($QuorumCluster::PATIENCE_S)->{state}, '', 'a schema change commits after another, whose result its listing lacks');
$c->hold_apply($third, 'off');
is(marks(), '', 'the members ignore that listing');

my $LOGGED = q(SELECT count(*) FROM quorum._logged_results() r (label) WHERE label = 'table public.t');

is($third->safe_psql($db, $LOGGED), 0, 'so does the periodic comparison');
$c->ddl(q(COMMENT ON TABLE t IS 'alone'));
$c->settle;
is($third->safe_psql($db, $LOGGED), 1, 'until the table is listed again');
$c->schemas_equal('the members are equal');

done_testing();
