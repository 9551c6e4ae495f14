# Code that runs inside a statement: triggers, defaults, constraints, scripts of extensions.
# Its changes arrive once and in their place, and no other member runs it for its own result.
#
# Set-up: replicate_ddl = off, to see that it allows an update of a system catalog.
use strict;
use warnings;

use MemberDiff;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($n1, $n2) = $c->nodes;

$c->found;
$n2->safe_psql($db, 'CREATE TEMP TABLE other_oids (a text)') for 1 .. 3;
$n1->safe_psql($db, q(
	CREATE TABLE audit (what text);
	CREATE FUNCTION noted() RETURNS int LANGUAGE sql AS $$ INSERT INTO public.audit VALUES ('call') RETURNING 1 $$;
	CREATE FUNCTION on_n1() RETURNS bool STABLE LANGUAGE sql AS $$ SELECT current_setting('quorum.node_name') = 'n1' $$));
my $diff = MemberDiff->new($c);

sub same_after
{
	my ($what, $sql) = @_;
	my ($state, undef, $err) = $c->try_sql($n1, $sql, on_error_stop => 1);
	my $stopped = $diff->standstill;

	is($state, '', "$what: runs") or diag($err);
	die "$what: $stopped->{detail}" if $stopped;
	is(join("\n", $diff->rows, $diff->objects), '', "$what: members are equal");
}

# The statements run while an event trigger with this body exists.
sub with_event_trigger
{
	my ($event, $options, $body, $sql) = @_;

	return qq(CREATE FUNCTION on_event() RETURNS event_trigger $options LANGUAGE plpgsql AS \$\$ BEGIN $body; END \$\$;
		CREATE EVENT TRIGGER on_event ON $event EXECUTE FUNCTION on_event();
		$sql; RESET ROLE; DROP EVENT TRIGGER on_event; DROP FUNCTION on_event);
}

# --- triggers of statements ---

same_after('AFTER TRUNCATE fills the tables again', q(
	CREATE TABLE seed (id int PRIMARY KEY); INSERT INTO seed VALUES (1);
	CREATE TABLE part (id int) PARTITION BY LIST (id);
	CREATE TABLE part_1 PARTITION OF part FOR VALUES IN (1); CREATE TABLE part_2 PARTITION OF part FOR VALUES IN (2);
	CREATE FUNCTION refill() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN INSERT INTO seed VALUES (1); INSERT INTO part VALUES (1); RETURN NULL; END $$;
	CREATE TRIGGER " first" AFTER TRUNCATE ON seed EXECUTE FUNCTION refill();
	ALTER TABLE seed ENABLE ALWAYS TRIGGER " first";
	TRUNCATE seed, part_1));
same_after('a partition is truncated in the middle of an INSERT', q(
	CREATE FUNCTION fresh() RETURNS int LANGUAGE sql AS 'TRUNCATE part_2; SELECT 2'; INSERT INTO part VALUES (fresh())));
same_after('a row is updated, and a partition truncated, in the middle of its INSERT', q(
	CREATE TABLE routed (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
	CREATE TABLE routed_1 PARTITION OF routed FOR VALUES IN (1); CREATE TABLE routed_2 PARTITION OF routed FOR VALUES IN (2);
	CREATE FUNCTION revisits(id int) RETURNS int LANGUAGE plpgsql AS 'BEGIN
		IF id = 2 THEN UPDATE routed SET n = 1; TRUNCATE routed_2; END IF; RETURN id; END';
	INSERT INTO routed VALUES (2);
	INSERT INTO routed SELECT revisits(g) FROM generate_series(1, 2) g; UPDATE routed SET n = 2));
same_after('ddl_command_end writes to the altered table', with_event_trigger('ddl_command_end', '',
	'INSERT INTO audit VALUES (tg_tag)', 'ALTER TABLE audit ADD a int; ALTER TABLE audit ADD b float8 DEFAULT random()'));
same_after('ddl_command_start writes and changes the schema', with_event_trigger(q(ddl_command_start WHEN TAG IN ('ALTER TABLE')), '',
	q(INSERT INTO audit VALUES (tg_tag); COMMENT ON TABLE seed IS 'a'), 'ALTER TABLE audit ADD c float8 DEFAULT random()'));
same_after('an event trigger has another role and other settings', 'CREATE ROLE app; CREATE SCHEMA app AUTHORIZATION app; ' .
	with_event_trigger(q(ddl_command_end WHEN TAG IN ('CREATE TABLE')), q(SECURITY DEFINER SET search_path = public SET timezone = 'Asia/Tokyo'),
		'GRANT SELECT ON ALL TABLES IN SCHEMA app TO PUBLIC', q(SET ROLE app; CREATE TABLE own (at timestamptz DEFAULT '2020-01-01'))));
same_after('a partition and its schema are renamed in the middle of an INSERT', q(
	CREATE SCHEMA former; ALTER TABLE part_1 SET SCHEMA former;
	CREATE FUNCTION renames() RETURNS int LANGUAGE sql AS
		'ALTER TABLE former.part_1 RENAME TO x; ALTER SCHEMA former RENAME TO latter; ALTER TABLE latter.x SET SCHEMA public; SELECT 1';
	INSERT INTO part VALUES (renames())));
same_after('labels are exchanged in the middle of an INSERT or UPDATE', q(
	CREATE TYPE side AS ENUM ('a', 'b'); CREATE TABLE sides (id int, one side, many side[]);
	CREATE FUNCTION exchanges() RETURNS int LANGUAGE sql AS $$ ALTER TYPE side RENAME VALUE 'a' TO 'c';
		ALTER TYPE side RENAME VALUE 'b' TO 'a'; ALTER TYPE side RENAME VALUE 'c' TO 'b'; SELECT 1 $$;
	INSERT INTO sides VALUES (exchanges(), 'a', '{a}'); UPDATE sides SET id = exchanges() + 1; INSERT INTO sides VALUES (3, 'a', '{b}')));
$c->ddl('DROP TABLE sides; DROP TYPE side');
same_after("an index's function is used again after it has failed in a subtransaction", q(
	CREATE FUNCTION brittle(n int) RETURNS int IMMUTABLE LANGUAGE sql AS $$
		SELECT n / (current_setting('application_name') <> 'breaks')::int FROM pg_am LIMIT 1 $$;
	CREATE TABLE indexed (n int); CREATE UNIQUE INDEX ON indexed (brittle(n));
	DO $$ BEGIN
		INSERT INTO indexed VALUES (1);
		BEGIN SET application_name = breaks; DELETE FROM indexed; EXCEPTION WHEN division_by_zero THEN NULL; END;
		INSERT INTO indexed VALUES (2);
	END $$));

same_after('SET UNLOGGED does nothing to a partitioned table', q(
	DO $$ BEGIN ALTER TABLE part SET UNLOGGED; EXCEPTION WHEN wrong_object_type THEN NULL; END $$; INSERT INTO part VALUES (1)));

# --- defaults and constraints ---

same_after('stable defaults that write, or need the session', q(
	CREATE FUNCTION stable_noted() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN noted(); END';
	SET app.tenant = 7; ALTER TABLE part ADD a int DEFAULT stable_noted(), ADD b text NOT NULL DEFAULT current_setting('app.tenant'),
		ALTER a SET DEFAULT 0, ADD IF NOT EXISTS b text DEFAULT 'second'));
same_after('a default that changes the schema', q(
	CREATE FUNCTION comments() RETURNS float8 LANGUAGE sql AS $$ COMMENT ON TABLE audit IS 'b'; SELECT random() $$;
	ALTER TABLE seed ADD r float8 DEFAULT comments()));
same_after('constraints of a domain', q(CREATE DOMAIN picky AS int; CREATE TABLE typed (a picky, b int, c int CHECK (c > 0 AND on_n1()));
	INSERT INTO typed VALUES (1, 1, 1); ALTER DOMAIN picky ADD CHECK (on_n1() AND noted() = 1);
	ALTER DOMAIN picky ADD CONSTRAINT late CHECK (on_n1()) NOT VALID; ALTER DOMAIN picky VALIDATE CONSTRAINT late));
same_after('a new type validates checks again', 'ALTER TABLE typed ALTER c TYPE bigint');
same_after('columns become such a domain', 'ALTER TABLE typed DROP c; ALTER TABLE typed ALTER b TYPE picky; ALTER TABLE typed ADD d picky');

# --- scripts of extensions ---

same_after('an update script changes rows', q(CREATE EXTENSION scripted; ALTER EXTENSION scripted UPDATE TO '2'));
is($n2->safe_psql($db, q(SELECT extversion, (SELECT count(*) FROM history) FROM pg_extension WHERE extname = 'scripted')), '2|2', 'once');

# --- OIDs ---

same_after('USING computes with OIDs', q(CREATE TYPE mood AS ENUM ('a');
	CREATE TABLE o1 AS SELECT 'a'::mood m; CREATE TABLE o2 AS SELECT '{a}'::mood[] m;
	CREATE TABLE o3 AS SELECT 'mood' m; CREATE TABLE o4 AS SELECT 'seed'::regclass::oid m;
	ALTER TABLE o1 ALTER m TYPE int USING hashenum(m); ALTER TABLE o2 ALTER m TYPE bytea USING array_send(m);
	ALTER TABLE o3 ALTER m TYPE oid USING m::regtype::oid; ALTER TABLE o4 ALTER m TYPE regclass));
$c->fails_with($n1, "CREATE TABLE by_oid (m mood, r regclass) PARTITION BY $_", '0A000', qr/depends on OIDs/, "partitions by $_")
  for 'LIST (hashenum(m))', 'RANGE (r)';
same_after('rows whose key names a dropped table', q(CREATE TABLE registry (rel regclass PRIMARY KEY, n int);
	INSERT INTO registry VALUES ('o1'), ('o2'), ('o3'); DROP TABLE o1; DELETE FROM registry WHERE rel::text ~ '^\d'; ) .
	with_event_trigger('sql_drop', '', 'DELETE FROM registry WHERE rel IN (SELECT objid FROM pg_event_trigger_dropped_objects())', 'DROP TABLE o2'));

# --- system catalogs ---

$c->fails_with($n1, q(UPDATE pg_enum SET enumlabel = 'b'), '0A000', qr/"pg_enum" are not replicated/, 'a catalog that rows depend on');
$c->fails_with($n1, q(UPDATE pg_class SET reltuples = 1 WHERE relname = 'seed'), '0A000',
	qr/"pg_class" are not replicated/, 'another one');
is(($c->try_sql($n1, q(SET quorum.replicate_ddl = off; UPDATE pg_enum SET enumlabel = 'a')))[2], '', 'on purpose');

done_testing();
