# A schema change carries the digests of what it has touched. A member whose result differs objects
# in the trial, and is marked if the change is committed nevertheless.
#
# Set-up: replicate_ddl = off, to make the members differ.
# Set-up: quorum.auto_repair and quorum.schema_check_interval, since the test looks at members while they differ.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.auto_repair = off\nquorum.schema_check_interval = 0\n")->ready_made;
my ($origin, $second, $third) = $c->nodes;
my $OWN = q(SELECT string_agg(object || ' ' || problem, ', ') FROM quorum._own_schema_differences());

# A member that has just been restarted may fail to answer, which gives a row without an object.
sub blamed
{
	my $names;

	$c->settle;
	$c->wait_until('all members answer', sub {
		return 0 if $c->ask($origin, 'SELECT bool_and(reachable) FROM quorum.members') ne 't';
		$names = $origin->safe_psql($db, q(SELECT string_agg(DISTINCT CASE WHEN object IS NULL THEN '?' ELSE node_name END, ' ') FROM quorum._compare_schemas()));
		return $names !~ /\?/;
	});
	return $names;
}

$c->ddl(q(
	CREATE ROLE kim; CREATE SCHEMA other; CREATE TYPE mood AS ENUM ('a', 'b'); CREATE SEQUENCE s;
	CREATE DOMAIN positive AS int CONSTRAINT above CHECK (VALUE > 0);
	CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
	CREATE FUNCTION other.f(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
	CREATE FUNCTION fires() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
	CREATE TABLE t (id int PRIMARY KEY, a int DEFAULT f(1), b numeric CONSTRAINT small CHECK (b::int < 10));
	CREATE INDEX t_a ON t (a); CREATE POLICY mine ON t USING (a > 0);
	CREATE TRIGGER fires BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION fires();
	CREATE VIEW v AS SELECT id FROM t WHERE a = f(1);
	CREATE TABLE spare (id int, a int, b numeric CONSTRAINT as_int CHECK (b::int < 10) CONSTRAINT as_bigint CHECK (b::bigint < 10))));

# --- before the decision ---

my $ALTER = 'ALTER TABLE t ALTER b SET STATISTICS 10';

for (
	[ map({ "UPDATE pg_attribute SET attnotnull = $_ WHERE attrelid = 't'::regclass AND attname = 'a'" } qw(true false)), $ALTER, 'table public.t differs' ],
	[ map({ "UPDATE pg_class SET relname = '$_' WHERE relname IN ('t_a', 'gone')" } qw(gone t_a)), $ALTER, 'index t_a of table public.t is missing' ],
	[ map({ "UPDATE pg_constraint SET conbin = (SELECT conbin FROM pg_constraint WHERE conname = '$_') WHERE conname = 'small'" } qw(as_bigint as_int)),
		$ALTER, 'constraint small of table public.t differs' ],
	[ map({ "UPDATE pg_trigger SET tgenabled = '$_' WHERE tgname = 'fires'" } qw(D O)), 'GRANT SELECT ON t TO kim', 'trigger fires of table public.t differs' ],
	[ map({ "UPDATE pg_policy SET polpermissive = $_" } qw(false true)), q(COMMENT ON COLUMN t.a IS 'a'), 'policy mine of table public.t differs' ],
	[ map({ "CREATE OR REPLACE VIEW v AS SELECT id FROM t WHERE a = $_" } 'other.f(1)', 'f(1)'),
		'GRANT SELECT ON ALL TABLES IN SCHEMA public TO PUBLIC', 'the query of view public.v differs' ],
	[ 'ALTER FUNCTION f COST 5', 'ALTER FUNCTION f COST 100', 'GRANT EXECUTE ON FUNCTION f TO kim', 'function public.f(integer) differs' ],
	[ map({ "UPDATE pg_namespace SET nspacl = $_ WHERE nspname = 'other'" } q(acldefault('n', nspowner) || makeaclitem(0, nspowner, 'USAGE', false)), 'NULL'),
		q(COMMENT ON SCHEMA other IS 'x'), 'schema other differs' ],
	[ q(COMMENT ON TYPE mood IS 'x'), 'COMMENT ON TYPE mood IS NULL', q(ALTER TYPE mood ADD VALUE 'c'), 'type public.mood differs' ],
	[ map({ "ALTER DOMAIN positive RENAME CONSTRAINT $_" } 'above TO beyond', 'beyond TO above'), 'ALTER DOMAIN positive SET DEFAULT 1', 'type public.positive differs' ],
	[ map({ "UPDATE pg_sequence SET seqcycle = $_ WHERE seqrelid = 's'::regclass" } qw(true false)), 'ALTER SEQUENCE s OWNER TO kim', 'sequence public.s differs' ],
	[ 'ALTER ROLE kim CREATEDB', 'ALTER ROLE kim NOCREATEDB', 'ALTER ROLE kim CONNECTION LIMIT 5', 'role kim differs' ])
{
	my ($damage, $mend, $statement, $finding) = @$_;

	$c->settle;
	$c->behind_the_back($third, $damage);
	$c->fails_with($origin, $statement, '0A000', qr/where \Q$finding\E\n.*Member "n3"/s, "refused, since $finding");
	$c->behind_the_back($third, $mend);
	is(($c->try_sql($origin, $statement))[2], '', 'and accepted once the member is mended');
}

$c->ddl('CREATE TABLE base (id int); CREATE VIEW reader AS SELECT 1 AS id');
$c->only_on($third, 'CREATE OR REPLACE VIEW reader AS SELECT id FROM base');
$c->fails_with($origin, 'DROP TABLE base CASCADE', '0A000', qr/view public.reader was dropped, but not at the origin/, 'CASCADE reaches further on a member');
$c->only_on($third, 'CREATE OR REPLACE VIEW reader AS SELECT 1 AS id; CREATE VIEW own AS TABLE base');
is(($c->try_sql($origin, 'DROP TABLE base CASCADE'))[0], '', 'but may take a local object with it');
is(blamed(), '', 'no member differs after the refusals');

# --- after the decision ---

# The other members get the default's value, and so read the bound in another time zone.
$c->ddl(q(CREATE FUNCTION moves() RETURNS int STABLE LANGUAGE sql AS $$SELECT length(set_config('TimeZone', 'Asia/Tokyo', true))$$;
	CREATE TABLE times (id int, at timestamptz); INSERT INTO times VALUES (1); GRANT CREATE ON SCHEMA public TO kim));
my $ODD = q(SET TimeZone = 'UTC'; ALTER TABLE times ADD n int DEFAULT moves(), ADD CONSTRAINT late CHECK (at > '2020-01-01'));
my $FINDING = 'constraint late of table public.times differs';

$c->fails_with($origin, $ODD, '0A000', qr/\Q$FINDING/, 'a statement that has another result elsewhere is refused');
$c->fails_with($origin, 'SET ROLE kim; SET quorum.require_same_result = off', '42501', undef, 'an ordinary role cannot override that');
$origin->safe_psql($db, "SET quorum.require_same_result = off; $ODD");
my $entry = $origin->safe_psql($db, 'SELECT max(entry) FROM quorum._schema_log');
$c->ddl('INSERT INTO times (id) VALUES (2)');
$third->stop;
$c->restart($third);
is($_->safe_psql($db, 'SELECT log_index, object, problem FROM quorum._own_schema_differences()'), "$entry|" . ($FINDING =~ s/ (?=differs)/|/r),
	'a superuser can, and ' . $_->name . ' is marked') for $second, $third;
$c->tables_equal('times', 'the marked members go on applying');
is(blamed(), 'n2 n3', 'the comparison blames the majority');
is($origin->safe_psql($db, $OWN), '', 'and not the origin');
$c->comes_to_be($origin, q(SELECT string_agg(node_name, ' ' ORDER BY node_name) FROM quorum.health WHERE check_name = 'schema' AND state = 'critical'),
	'n2 n3', 'so does health');

$c->ddl('ALTER TABLE times DROP CONSTRAINT late');
is(blamed(), '', 'members that are equal again');
is($_->safe_psql($db, $OWN), '', 'lose their marks') for $second, $third;

# --- the logged digests against the majority ---

$c->only_on($_, 'ALTER FUNCTION f STRICT') for $second, $third;
is(blamed(), 'n2 n3', 'two members that were changed alike do not outvote the one that has what was logged');
$c->only_on($_, 'ALTER FUNCTION f CALLED ON NULL INPUT') for $second, $third;
$c->only_on($origin, 'ALTER FUNCTION f STRICT');
is(blamed(), 'n1', 'nor is the origin always right');
$c->ddl('ALTER ROLE kim RENAME TO lee');
is(blamed(), 'n1', 'the majority decides once the logged digest is out of date');
$c->only_on($origin, 'ALTER FUNCTION f CALLED ON NULL INPUT');

is(blamed(), '', 'in the end all members agree');

done_testing();
