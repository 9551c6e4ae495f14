# Values that name objects reach every member: by the log, a merge, a join and a catch-up.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "quorum.max_log_size = '16MB'\n")->found;
my $source = $c->node(1);
my @tables = qw(audit visits hooks keyed unkeyed);

$c->ddl(q(
	CREATE ROLE app; CREATE SCHEMA private; CREATE TABLE private.secret ();
	CREATE TABLE base (n int); CREATE INDEX old ON base (n); CREATE VIEW older AS SELECT; CREATE VIEW unnamed AS SELECT;
	CREATE DOMAIN relation AS regclass; CREATE TYPE mention AS (n int, rels relation[]);
	CREATE TABLE audit (id int PRIMARY KEY, rel regclass, mention mention);
	CREATE TABLE visits (id int PRIMARY KEY, rel regclass, rels regclass[]);
	ALTER TABLE audit OWNER TO app; ALTER TABLE visits OWNER TO app;
	SELECT quorum.add_table('visits', asynchronous => true);
	CREATE FUNCTION hook(int) RETURNS int LANGUAGE sql RETURN 1;
	CREATE OPERATOR @@@@ (FUNCTION = int4pl, LEFTARG = int, RIGHTARG = int);
	CREATE TABLE hooks (call regproc, calls regproc[], operator regoper);
	CREATE TABLE keyed (rel regclass PRIMARY KEY);
	CREATE TABLE unkeyed (id int, mention mention)));

# --- the owner of the tables has no USAGE on the schema ---

is(($c->try_sql($source, q(INSERT INTO audit VALUES (1, 'private.secret', '(1,{private.secret})'))))[2], '', 'a row names what its owner cannot');
$source->safe_psql($db, q(INSERT INTO visits VALUES (1, 'private.secret', '{private.secret}')));
$c->wait_until('it is merged', sub { $c->ask($c->node(2), 'SELECT (SELECT count(*) FROM visits) + (SELECT count(*) FROM quorum.conflicts)') });
$c->settle;
is($c->ask($c->node(2), 'SELECT a.rel, mention, v.rel, rels FROM audit a, visits v'),
	'private.secret|(1,{private.secret})|private.secret|{private.secret}', 'the other member has such rows');

# --- a join, after names were overloaded, and while what rows name is dropped ---

$c->ddl(q(
	INSERT INTO hooks VALUES ('hook', '{hook,-}', '@@@@');
	INSERT INTO keyed VALUES ('old'), ('keyed_pkey');
	INSERT INTO unkeyed VALUES (1, '(1,{older})'), (2, '(2,{keyed_pkey})')));
$c->ddl(q(
	CREATE FUNCTION hook(text) RETURNS int LANGUAGE sql RETURN 2;
	CREATE OPERATOR @@@@ (FUNCTION = textcat, LEFTARG = text, RIGHTARG = text)));
my $late = $c->add_node;
my $has_extension = $c->copy_extension($late);

$c->hold_at($late, 'join-table');
$late->start;
$late->safe_psql($db, 'CREATE EXTENSION pg_quorum') if !$has_extension;
my $joiner = $c->session($late);
$joiner->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($source) . ";\n");
for my $drop (q(DELETE FROM keyed WHERE rel = 'old'::regclass; DROP INDEX old), 'DELETE FROM unkeyed WHERE id = 1; DROP VIEW older')
{
	$c->wait_held_at($late, 'join-table');
	$source->safe_psql($db, $drop);
	$c->settle($source, $c->node(2));
	$c->hold_at($late, 'tablesync-attempt');
	$c->release_at($late, 'join-table');
	$c->wait_held_at($late, 'tablesync-attempt');
	$c->hold_at($late, 'join-table');
	$c->release_at($late, 'tablesync-attempt');
}
$c->wait_held_at($late, 'join-table');
$source->safe_psql($db, 'DROP VIEW unnamed');
$c->settle($source, $c->node(2));
$c->release_at($late, 'join-table');
$c->wait_until('it has joined', sub { $c->ask($late, 'SELECT role FROM quorum.status') eq 'follower' });
$joiner->{run}->kill_kill;    # join_cluster() may have given up waiting
$c->settle;
$c->tables_equal(\@tables, 'a new member has the same rows');
is($late->safe_psql($db, 'SELECT call::regprocedure, calls::regprocedure[], operator::regoperator FROM hooks'),
	'hook(integer)|{hook(integer),-}|@@@@(integer,integer)', 'and the same function and operator of several');
is($late->safe_psql($db, 'SELECT attempts FROM quorum.join_progress'), 3, 'only the drop of what a row named made it begin again');

# --- a catch-up, after an index was built concurrently ---

$c->leave_behind($late, sub {
	$source->safe_psql($db, 'CREATE INDEX CONCURRENTLY new ON base (n)');
	$c->wait_until('the other member has built it', sub { $c->ask($c->node(2), q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('new'))) eq 't' });
	$source->safe_psql($db, q(INSERT INTO keyed VALUES ('new')));
});
$late->start;
$c->settle;
$c->tables_equal(\@tables, 'a member that fell behind has the same rows');
is($late->safe_psql($db, q(SELECT indisvalid FROM pg_index JOIN keyed ON rel = indexrelid WHERE indrelid = 'base'::regclass)), 't', 'and the index');

# --- PostgreSQL cannot read an aclitem of a dropped role ---

$c->leave_behind($late, sub {
	$source->safe_psql($db, q(CREATE ROLE gone; CREATE TABLE saved_rights (item aclitem);
		INSERT INTO saved_rights VALUES ('gone=r/app'); DROP ROLE gone));
});
$late->start;
$c->wait_until('the catch-up fails', sub { $late->log_contains(qr/table sync failed: role "\d+" does not exist/) });
like(slurp_file($late->logfile), qr/table sync failed: role .*\n.*CONTEXT:  copying the rows of public.saved_rights/, 'the log names the table');
$source->safe_psql($db, 'TRUNCATE saved_rights');
$late->reload;
$c->wait_until('it catches up', sub { $c->ask($late, 'SELECT count(*) FROM saved_rights') eq '0' });
$c->tables_equal(\@tables, 'it catches up without that row');

$_->stop('immediate') for $c->nodes;
done_testing();
