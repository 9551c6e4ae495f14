# A further database is copied long after the snapshot. Whatever the source changes in between, the copy is right.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(nodes => 1, databases => 'all', wait_points => 1)->found;
my $n1 = $c->node(1);
my $further = $c->in('template1');

$further->ddl(q(
	CREATE ROLE red; CREATE ROLE blue; CREATE ROLE unused;
	CREATE TYPE mood AS ENUM ('sad');
	CREATE FUNCTION answer() RETURNS int RETURN 1;
	CREATE TABLE item (id serial PRIMARY KEY, mood mood, n int DEFAULT 1); GRANT SELECT ON item TO red;
	CREATE VIEW ids AS SELECT id FROM item;
	INSERT INTO item (mood) VALUES ('sad');
	CREATE SEQUENCE down INCREMENT -2 CACHE 5; SELECT nextval('down');
	SELECT lo_from_bytea(4711, 'large'), lo_from_bytea(4712, 'gone');
	ALTER LARGE OBJECT 4711 OWNER TO blue; GRANT SELECT ON LARGE OBJECT 4711 TO red; COMMENT ON LARGE OBJECT 4711 IS 'a picture'));

sub equal_everywhere
{
	my ($node, $what) = @_;
	my $details = q(SELECT oid, lomacl, obj_description(oid, 'pg_largeobject') FROM pg_largeobject_metadata ORDER BY 1;
		SELECT relacl FROM pg_class WHERE relname = 'item'; SELECT answer(), pg_get_viewdef('ids'));

	subtest $what => sub {
		$c->databases_equal('schemas and rows');
		is($node->safe_psql('template1', $details), $n1->safe_psql('template1', $details), 'privileges and definitions');
	};
}

# --- a database that has no extension yet ---

# The source is killed between CREATE DATABASE and the installation, and no client comes to that database.
my $creating = $c->session($n1);
$c->hold_at($n1, 'installing-extension');
$creating->query_until(qr/begun/, "\\echo begun\nCREATE DATABASE bare TEMPLATE template0;\n");
$c->wait_held_at($n1, 'installing-extension');
$c->kill9($n1);
$creating->{run}->kill_kill;
$c->release_at($n1, 'installing-extension');
$c->restart($n1);
$c->writer;

my $n2 = $c->add_node;
$c->copy_extension($n2);
$n2->start;
$n2->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
$c->join_node($n2);
$c->in('bare')->ddl('CREATE TABLE first (id int PRIMARY KEY); INSERT INTO first VALUES (1)');
is($c->in('bare')->ask($n2, 'SELECT count(*) FROM quorum.replicated_database'), 1, 'a database that lacked the extension is replicated as a whole');
equal_everywhere($n2, 'the server has joined');
$c->ddl('DROP DATABASE bare');

# --- changes between the snapshot and the copy of a database ---

my $caller = PlainSession->new($n2);

sub rebuild_during
{
	my ($what, $attempts, $sql) = @_;
	my $offset = -s $n2->logfile;

	$c->hold_at($n2, 'database-next');
	$caller->post(q(SELECT quorum.rebuild('n1')));
	$c->wait_held_at($n2, 'database-next');
	$n1->safe_psql('template1', $sql);
	$c->release_at($n2, 'database-next');
	is($caller->result(3 * $QuorumCluster::PATIENCE_S)->{error}, '', "a rebuild ends in spite of $what");
	is($c->ask($n2, 'SELECT outcome, detail, attempts FROM quorum._own_repair'), "repaired||$attempts", "attempt $attempts succeeds");
	unlike(slurp_file($n2->logfile, $offset), qr/table sync failed/, 'nothing fails after the tables are dropped');
	equal_everywhere($n2, 'and the member is equal');
}

rebuild_during('new objects and rows', 1, q(
	DROP ROLE unused; CREATE ROLE green; CREATE TABLE later (id serial PRIMARY KEY); ALTER TABLE later OWNER TO green; INSERT INTO later DEFAULT VALUES;
	ALTER TABLE item ADD more int DEFAULT 7; ALTER TYPE mood ADD VALUE 'glad'; INSERT INTO item (mood) VALUES ('glad'); CREATE INDEX ON item (n);
	SELECT lo_put(4711, 5, 'r'), lo_unlink(4712), lo_from_bytea(4713, 'new'), setval('down', -1001); VACUUM));
rebuild_during('changes that the snapshot hides', 1, q(
	CREATE OR REPLACE VIEW ids AS SELECT id, n FROM item; GRANT INSERT ON item TO blue; ALTER SEQUENCE down INCREMENT -3;
	ALTER TABLE item ALTER n SET NOT NULL, ADD CHECK (n > 0), OWNER TO green;
	BEGIN; CREATE OR REPLACE FUNCTION answer() RETURNS int RETURN 3; ROLLBACK));
rebuild_during('a replaced function', 2, 'CREATE TABLE two AS SELECT 2 AS n; CREATE OR REPLACE FUNCTION answer() RETURNS int RETURN (TABLE two)');
rebuild_during('a replaced default', 2, 'ALTER TABLE item ALTER n SET DEFAULT 2');
rebuild_during('dropped objects', 2, 'DROP TABLE later; DROP INDEX item_n_idx; ALTER TABLE item DROP more, OWNER TO red; DROP ROLE green');
rebuild_during('roles that exchange their names', 2, 'ALTER ROLE red RENAME TO aside; ALTER ROLE blue RENAME TO red; ALTER ROLE aside RENAME TO blue');

$c->ddl(q(SELECT quorum.move_writer('n2')));
$c->wait_until('it writes', sub { $c->writer == $n2 });
is($n2->safe_psql('template1', q(SELECT nextval('down') < -1001, lo_get(4711), lo_from_bytea(0, 'its own') > 0)), 't|\x6c6172676572|t',
	'as the writer, it continues sequences and large objects');
equal_everywhere($n2, 'and the other member follows');

done_testing();
