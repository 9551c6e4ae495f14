# Scripts, tables and caches of other extensions, through a catch-up and a join.
# test/lib/tools/extensions has the extension; make check-clients tries real ones.
#
# Set-up: dynamic_library_path, for the functions in C.
# Set-up: shared_preload_libraries, for a provider of security labels.
# Set-up: replicate_ddl = off, to give one member another label.
# Set-up: quorum.max_log_size, so that a member needs a table sync.
use strict;
use warnings;

use Copying;
use Neighbor;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => $Neighbor::CONF . "shared_preload_libraries = 'pg_quorum, neighbor'\nquorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $path = '"$user", public, app';

$c->ddl($Neighbor::FUNCTIONS . "ALTER DATABASE $db SET search_path = $path");

# --- extensions that cannot work ---

$c->fails_with($n1, "CREATE EXTENSION $_", '0A000', qr/extension "$_" does not work in a cluster.*DETAIL.*HINT/s, "$_ is refused") for qw(pgq timescaledb);
$c->fails_with($n1, 'CREATE EXTENSION pgq_neighbor CASCADE', '0A000', qr/extension "pgq" does not work/, 'and what needs it');

# --- security labels ---

my $labels = q(SELECT string_agg(objtype || ' ' || label, ', ' ORDER BY objtype) FROM pg_seclabels);
my $labeled = 'column secret, database ours, role trusted, schema open, table changed';

$c->ddl(q(CREATE ROLE cleared; CREATE TABLE classified (v int); CREATE TEMP TABLE draft (); SECURITY LABEL ON TABLE draft IS 'mine';
	SECURITY LABEL ON ROLE cleared IS 'trusted'; SECURITY LABEL ON SCHEMA public IS 'open'; SECURITY LABEL ON TABLE classified IS 'new';
	SECURITY LABEL FOR neighbor ON COLUMN classified.v IS 'secret'; SECURITY LABEL ON DATABASE postgres IS 'ours'; DROP TABLE draft));
is($c->ask($n2, $labels), $labeled =~ s/changed/new/r, 'security labels reach the other members');

# --- scripts ---

$c->leave_behind($n3, sub {
	$n1->safe_psql($db, q(SECURITY LABEL ON TABLE classified IS 'changed'));
	$n1->safe_psql($db, q(SET application.region = 'north: 1'; SET enable_hashjoin = off; SET work_mem = '5MB'; SET TimeZone = 'Asia/Tokyo';
		CREATE EXTENSION neighbor));
});
$c->restart($n3);
$c->settle;
my $seen = "$path|north: 1|off|5MB|Asia/Tokyo";
is($c->ask($_, 'SELECT neighbor.seen()'), $seen, 'the script has seen the settings of its origin on ' . $_->name) for $c->nodes;

$c->ddl(q(INSERT INTO neighbor.job VALUES (1, 'a'), (2, 'b')));
$c->ddl(q(BEGIN; SELECT c_delete('neighbor.job', 2); ALTER EXTENSION neighbor UPDATE TO '2'; SELECT c_insert('neighbor.job', 3, 'c'); COMMIT));
is($c->ask($n2, q(SELECT string_agg(id::text, ' ' ORDER BY id) FROM neighbor.job)), '3 100', 'what a script writes from C takes effect once');

$c->ddl(q(CREATE EXTENSION citext VERSION '1.4'; ALTER EXTENSION citext UPDATE; CREATE EXTENSION earthdistance CASCADE));
like($n2->safe_psql($db, q(SELECT encode(statements, 'escape') FROM quorum._schema_log ORDER BY entry DESC LIMIT 3)),
	qr/cube SCHEMA public VERSION '1.*citext UPDATE TO '1/s, 'no version is left to the files of each member');

# --- caches ---

$c->ddl(q(CREATE TRIGGER invalidate AFTER INSERT OR UPDATE OR DELETE ON neighbor.job EXECUTE FUNCTION c_trigger()));
my $reader = $c->session($n2);
$reader->query_safe(q(SELECT c_invalidations('neighbor.job')));
$c->ddl(q(INSERT INTO neighbor.job VALUES (4, 'd')));
is($reader->query_safe(q(SELECT c_invalidations('neighbor.job') > 0)), 't', 'an applied row invalidates the caches of its extension');
$reader->quit;

# --- statements within a script ---

sub script { return "SET application.script = \$script\$$_[0]\$script\$; CREATE EXTENSION any_script"; }
sub on_all { my ($sql) = @_; $c->settle; return join ' ', map { $c->ask($_, $sql) } $c->nodes; }

$c->ddl(q(CREATE SCHEMA scratch; CREATE SCHEMA named; SELECT quorum.add_database('{scratch}'), quorum.add_schema('named');
	CREATE TABLE whole (id int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF whole FOR VALUES IN (1); CREATE TABLE plain (id int);
	CREATE TABLE scratch.own (id int PRIMARY KEY); CREATE UNLOGGED TABLE quick (id int); CREATE TABLE doomed ()));
$c->fails_with($n1, script($_), '0A000', qr/is (?:not )?replicated.*HINT/s, "no $_ in a script")
  for 'ALTER TABLE whole DETACH PARTITION part', 'ALTER TABLE whole ATTACH PARTITION scratch.own DEFAULT', 'ALTER TABLE plain SET UNLOGGED',
  'ALTER TABLE quick SET LOGGED', 'ALTER TABLE scratch.own SET SCHEMA public', 'ALTER TABLE scratch.own INHERIT plain',
  'ALTER TABLE plain ADD FOREIGN KEY (id) REFERENCES scratch.own';
my $replacing = q(CREATE OR REPLACE TRIGGER "!pg_quorum_capture" BEFORE UPDATE ON plain FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger());
$c->fails_with($n1, $_, '0A000', qr/belongs to pg_quorum/, 'our trigger is not replaced from within another statement')
  for script($replacing), "CREATE FUNCTION pg_temp.replaces() RETURNS int LANGUAGE sql AS '$replacing; SELECT 1'; CREATE TABLE x AS SELECT pg_temp.replaces()";

$c->ddl(script(q(ALTER TABLE plain DISABLE TRIGGER ALL; ALTER TABLE plain ENABLE TRIGGER ALL; ALTER SCHEMA named RENAME TO renamed;
	DROP TABLE doomed; DO $$ BEGIN PERFORM 1 / 0; EXCEPTION WHEN division_by_zero THEN NULL; END $$;
	CREATE TABLE late (id int); INSERT INTO late SELECT 2 + random() * 1e9; ALTER TABLE whole ATTACH PARTITION late DEFAULT;
	CREATE TEMP TABLE names AS SELECT 'listed' AS name; DO $$ BEGIN EXECUTE (SELECT format('CREATE VIEW %I AS SELECT', name) FROM names); END $$;
	DROP TABLE names)));
$c->schemas_equal('a script leaves the same triggers, and reads what CREATE TABLE AS has stored');
$c->tables_equal('whole', 'a partition that it has made has the same rows');
is(on_all(q(SELECT count(relid), (TABLE quorum.replicated_schema) FROM quorum.replicated_table WHERE table_name = 'doomed')), '0|renamed 0|renamed 0|renamed',
	'all know what it has dropped and renamed');

$c->ddl('DROP EXTENSION any_script; SET search_path = scratch;' . script('CREATE TABLE moving (id int)')
	  . '; ALTER EXTENSION any_script SET SCHEMA public; INSERT INTO public.moving VALUES (1)');
is(on_all('TABLE moving'), '1 1 1', 'a table that moves with its extension becomes replicated');

$c->ddl(q(DROP EXTENSION any_script; CREATE TABLE audit (id serial PRIMARY KEY, tag text); INSERT INTO audit (tag) VALUES ('first');
	CREATE FUNCTION protect() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit (tag) VALUES (tg_tag);
		EXECUTE (SELECT format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', object_identity) FROM pg_event_trigger_ddl_commands()); END $$;
	CREATE EVENT TRIGGER protect ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION protect();
	CREATE FUNCTION make_view() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN CREATE VIEW made AS SELECT; RETURN NULL; END';
	CREATE TRIGGER make_view AFTER INSERT ON plain EXECUTE FUNCTION make_view()));
$c->ddl(script('CREATE TABLE guarded ()') . '; DROP EVENT TRIGGER protect');
is(on_all(q(SELECT relrowsecurity, (SELECT count(*) FROM audit) FROM pg_class WHERE relname = 'guarded')), 't|2 t|2 t|2',
	'what an event trigger does within a script takes effect once on all members');
$c->ddl('DROP EXTENSION any_script;' . script('INSERT INTO plain VALUES (1)'));
is(on_all(q(SELECT to_regclass('made'))), 'made made made', "and so does what a table's trigger does");
$c->ddl('DROP EXTENSION any_script');

# --- objects that are added to an extension, as pgmq does with each queue, or taken from it ---

$c->ddl(q(BEGIN; CREATE EXTENSION tablefunc; CREATE SCHEMA mq; CREATE TYPE mq.state AS ENUM ('new');
	CREATE TABLE mq.queue (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, state mq.state DEFAULT 'new'); CREATE INDEX ON mq.queue (state);
	CREATE UNLOGGED TABLE mq.fast (id int); CREATE VIEW mq.depth AS SELECT count(*) FROM mq.queue; CREATE FUNCTION mq.one() RETURNS int RETURN 1;
	CREATE ROLE consumer; GRANT SELECT, UPDATE (state) ON mq.queue TO consumer;)
	  . join('', map { "ALTER EXTENSION tablefunc ADD $_;" }
		'SCHEMA mq', 'TYPE mq.state', 'TABLE mq.queue', 'SEQUENCE mq.queue_id_seq', 'TABLE mq.fast', 'VIEW mq.depth', 'FUNCTION mq.one')
	  . q(COMMIT; GRANT DELETE ON mq.queue TO consumer; INSERT INTO mq.queue DEFAULT VALUES;
	ALTER EXTENSION tablefunc DROP FUNCTION normal_rand; DROP FUNCTION normal_rand; ALTER EXTENSION neighbor DROP TABLE neighbor.job));

# --- a new member ---

# It publishes all tables, and has two of the cluster's. Its first attempt fails when they are filled, and
# they cannot be truncated then.
my $reused = 'CREATE TABLE keyless (v int); CREATE TABLE parent (id int PRIMARY KEY); CREATE PUBLICATION everything FOR ALL TABLES;';
my $n4 = $c->add_node;
$c->ddl("$reused INSERT INTO keyless VALUES (1)");
$n4->start;
$n4->safe_psql($db, $reused . q(
	CREATE EXTENSION pg_quorum;
	CREATE TABLE child (parent int REFERENCES parent);
	CREATE SCHEMA mine;
	ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC;
	ALTER DEFAULT PRIVILEGES IN SCHEMA mine GRANT INSERT ON TABLES TO PUBLIC;
	CREATE FUNCTION obstruct() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
		IF (SELECT attempts = 1 FROM quorum.join_progress) THEN RAISE 'obstructed'; END IF; END $$;
	CREATE EVENT TRIGGER obstruct ON ddl_command_end WHEN TAG IN ('CREATE TRIGGER') EXECUTE FUNCTION obstruct();
	ALTER EVENT TRIGGER obstruct ENABLE ALWAYS));
like(join('|', $c->try_sql($n4, $c->join_sql($n3))), qr/^\|.*begins again: [^\n]*obstructed/s, 'a join succeeds at its second attempt');
$c->settle;
is($c->ask($n4, 'SELECT count(*) FROM keyless, neighbor.note'), 1, 'tables without a key were emptied, although they are published');
is($c->ask($n4, 'SELECT neighbor.seen()'), $seen, 'the script has seen the settings of its origin in a join');
is($c->ask($n4, q(SELECT string_agg(concat(defaclnamespace::regnamespace, ' ', defaclobjtype), ', ' ORDER BY oid) FROM pg_default_acl)),
	'mine r, neighbor r', "the default privileges are the cluster's, except in a schema of its own");
is($c->ask($n4, q(SELECT (TABLE mq.depth), (TABLE mq.fast), mq.one(), to_regproc('normal_rand'), count(*) FROM neighbor.job)), '1||1||3',
	'it has what was added to an extension, or taken from it');
is($c->ask($n4, q(SELECT has_table_privilege('consumer', 'mq.queue', 'SELECT'), has_column_privilege('consumer', 'mq.queue', 'state', 'UPDATE'))),
	't|t', 'with its privileges');
my $contents = q(SELECT extname, pg_describe_object(classid, objid, 0) FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
	WHERE deptype = 'e' AND extname <> 'pg_quorum' ORDER BY 1, 2);
is($n4->safe_psql($db, $contents), $n1->safe_psql($db, $contents), 'and its extensions have the same contents');
is($c->ask($_, 'SHOW search_path'), "$path, neighbor", "the database's path on " . $_->name) for $c->nodes;
is($c->ask($_, $labels), $labeled, 'the security labels on ' . $_->name) for $n3, $n4;
is($c->ask($n1, 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0, 'the members are equal');
Copying::join_and_rebuild($c, 'extensions', rebuild => $n2);
$c->only_on($n4, q(UPDATE pg_shseclabel SET label = 'other' WHERE label = 'trusted'));
like($c->ask($n1, 'SELECT v FROM quorum.verify() v WHERE NOT same'), qr/cleared/, "verify() compares a role's label");

# --- an asynchronous table is replicated, and its first write says nothing else ---

$c->ddl(q(CREATE TABLE counter (id int PRIMARY KEY); CREATE TABLE ordinary (id int)));
$c->ddl(q(SELECT quorum.add_table('counter', asynchronous => true), quorum.remove_table('ordinary')));
is(($c->try_sql($n1, 'INSERT INTO counter VALUES (1)'))[2], '', 'no notice for an asynchronous table');
is(($c->try_sql($n2, "COPY counter FROM STDIN;\n2\n\\.\n"))[2], '', 'nor for COPY, on another member');
like(($c->try_sql($n1, 'INSERT INTO ordinary VALUES (1)'))[2], qr/table "ordinary" is not replicated/, 'but for an ordinary one');

done_testing();
