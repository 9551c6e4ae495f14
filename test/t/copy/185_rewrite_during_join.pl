# A table that is rewritten between a table sync's snapshot and its copy does not arrive empty.
# Names that are exchanged in that time do not put rows in the wrong place.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1)->found;
my $source = $c->node(1);

$c->ddl('CREATE TABLE t (id int PRIMARY KEY, cents int); INSERT INTO t SELECT g, 5 FROM generate_series(1, 100) g');

# The new server stands still at its first CREATE TABLE: after the dumps, before the rows.
my $late = $c->add_node;

$late->start;
$late->safe_psql($db, q(CREATE EXTENSION pg_quorum;
	CREATE FUNCTION stall() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_catalog.pg_advisory_xact_lock_shared(1); END';
	CREATE EVENT TRIGGER stall ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION stall();
	ALTER EVENT TRIGGER stall ENABLE ALWAYS));
my ($holder, $joiner) = map { $c->session($late) } 1, 2;

$holder->query('SELECT pg_advisory_lock(1)');
$joiner->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($source) . ";\n");
$c->wait_until('the table sync stands still', sub { $c->ask($late, q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted)) eq '1' });
$source->safe_psql($db, 'ALTER TABLE t ALTER cents TYPE int USING cents * 100');
$holder->quit;
$joiner->query('SELECT');
$joiner->quit;
$c->settle;

is($late->safe_psql($db, 'SELECT count(*), sum(cents) FROM t'), '100|50000', 'the table has its rows, changed once');
ok($late->log_contains(qr/rewritten at the source/), 'because the table sync began again');

# --- each exchange of names meets an attempt of its own ---

$c->ddl(q(CREATE TYPE mood AS ENUM ('a', 'b'); CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE b.a AS SELECT 0 AS a; CREATE TABLE a.a AS SELECT 1 AS a;
	CREATE TABLE a AS SELECT 1 AS a; CREATE TABLE b AS SELECT 2 AS a; CREATE TABLE pair AS SELECT 1 AS a, 2 AS b; CREATE TABLE felt AS SELECT 'a'::mood;
	CREATE VIEW va AS SELECT; CREATE VIEW vb AS SELECT; CREATE ROLE ra; CREATE ROLE rb;
	CREATE TABLE naming AS SELECT 'va'::regclass, '{ra}'::regrole[], 't_pkey'::regclass AS copied_last));
my $third = $c->add_node;
my $has_extension = $c->copy_extension($third);
my @renames = ('TABLE %s RENAME TO %s', 'TABLE pair RENAME %s TO %s', 'SCHEMA %s RENAME TO %s', q(TYPE mood RENAME VALUE '%s' TO '%s'),
	'VIEW v%s RENAME TO v%s', 'ROLE r%s RENAME TO r%s');

$c->hold_at($third, 'join-table');
$third->start;
$third->safe_psql($db, 'CREATE EXTENSION pg_quorum') if !$has_extension;
$joiner = $c->session($third);
$joiner->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($source) . ";\n");
for my $rename (@renames)
{
	$c->wait_held_at($third, 'join-table');
	$source->safe_psql($db, 'BEGIN;' . join('', map { sprintf "ALTER $rename;", @$_ } [qw(a c)], [qw(b a)], [qw(c b)]) . 'COMMIT');
	$c->settle($source, $late);
	$c->hold_at($third, 'tablesync-attempt');
	$c->release_at($third, 'join-table');
	$c->wait_held_at($third, 'tablesync-attempt');
	$c->hold_at($third, 'join-table');
	$c->release_at($third, 'tablesync-attempt');
}
$c->release_at($third, 'join-table');
$c->wait_until('it has joined', sub { $c->ask($third, 'SELECT role FROM quorum.status') eq 'follower' });
$joiner->{run}->kill_kill;    # join_cluster() has given up waiting
$c->settle;
$c->tables_equal([qw(a b pair a.a b.a felt naming)], 'tables, columns, schemas, labels and named objects that exchange their names keep their rows');

$_->stop('immediate') for $c->nodes;
done_testing();
