# A member whose table differs gets it again from another one: while everybody
# writes, on request of any member, and where it has stopped because of it.
#
# Set-up: max_prepared_transactions, for one that ends during a repair.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "max_prepared_transactions = 1\n");
my ($one, $two, $three) = $c->nodes;

sub resync
{
	my ($node, $args, $what) = @_;
	my ($state, undef, $err) = $c->try_sql($node, "SELECT quorum.resync_table($args)");

	is($state, '', "$what: succeeds") or diag($err);
	return $err;
}

$c->found;
$c->ddl($QuorumCluster::LOAD_SCHEMA);
$c->ddl(q(
	CREATE TABLE t (id int PRIMARY KEY, v text, w int GENERATED ALWAYS AS (id * 2) STORED, u int UNIQUE);
	CREATE TABLE child (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE);
	CREATE TABLE cut (a int, b text, v int, PRIMARY KEY (a, b)) PARTITION BY RANGE (a);
	CREATE TABLE cut_1 PARTITION OF cut FOR VALUES FROM (0) TO (100);
	CREATE TABLE cut_2 PARTITION OF cut FOR VALUES FROM (100) TO (200);
));
my @tables = qw(load load_counter t child cut);
$one->safe_psql($db, q(INSERT INTO t (id, v, u) SELECT g, 'row ' || g, g FROM generate_series(1, 2000) g;
	INSERT INTO child (t) SELECT id FROM t WHERE id % 10 = 0;
	INSERT INTO cut SELECT g, 'b' || g, g FROM generate_series(0, 199) g; INSERT INTO load_counter SELECT g, 0 FROM generate_series(1, 20) g));
$c->settle;

# --- who is right has to be known ---

$c->fails_with($one, q(SELECT quorum.resync_table('t')), '55000', qr/not known which member has the right rows/, 'nothing is marked');
$c->fails_with($one, q(SELECT quorum.resync_table('t', 'n9')), '42704', qr/n9/, 'from nobody');
$c->fails_with($one, q(SELECT quorum.resync_table('t', 'n1')), '22023', qr/its own source/, 'from itself');
$c->fails_with($one, q(SELECT quorum.resync_table('pg_class')), '55000', qr/not a replicated table/, 'no replicated table');
$c->fails_with($one, q(SELECT quorum._resync(1, 1, 2)), '42501', qr/part of the log/, 'parts of the log');

# --- under load, by a third member ---

my $load = $c->start_load(clients => 6);
$c->wait_until('the load runs', sub { $c->acknowledged($load) > 50 });
$c->behind_the_back($two, q(UPDATE t SET v = 'wrong', u = -id WHERE id % 100 = 0; DELETE FROM t WHERE id BETWEEN 500 AND 550;
	INSERT INTO t (id, v, u) VALUES (5000, 'too many', 1234567); UPDATE t SET u = 500 WHERE id = 1;
	DELETE FROM child WHERE t = 10; UPDATE cut SET v = -1 WHERE a IN (7, 150); INSERT INTO load (run, client, n, part) VALUES (-1, 1, 1, 1)));
is($three->safe_psql($db, q(SELECT string_agg(DISTINCT node_name, ',') FROM quorum.verify() WHERE NOT same)), 'n2', 'one differs');
resync($three, q('t'), 'of what is marked');
resync($two, q('load'), 'there, under load');
resync($one, q('child'), 'from elsewhere');
resync($one, q('cut', 'n1', 'n2'), 'with both named');
is($one->safe_psql($db, 'SELECT count(*) FROM quorum.differences'), '0', 'no marks are left');
is($one->safe_psql($db, 'SELECT bool_and(same) FROM quorum.verify()'), 't', 'all are the same, with the load going on');
my $done = $c->acknowledged($load);
$c->wait_until('the load goes on', sub { $c->acknowledged($load) > $done + 50 });

# again and again, of the table that is written most
for my $round (1 .. 5)
{
	# the hot row last: a transaction that holds it during the scan is aborted every time
	$c->behind_the_back($two, q(DELETE FROM load WHERE n % 7 = 3; UPDATE load_counter SET v = v + 1000000 WHERE id = 3));
	resync($c->node(1 + $round % 3), q('load_counter', 'n3', 'n2'), "round $round: a hot table");
	resync($c->node(1 + $round % 3), q('load', 'n1', 'n2'), "round $round: a growing table");
}
my $ops = $c->stop_load($load);
my %errors;
for my $op (values %$ops)
{
	$errors{ $op->{state} }++ if $op->{verdict} ne 'A' && $op->{state} !~ /^(?:40001|open)$/;
}
# a member that meets a row that it lost stops until it is repaired; nobody sees more than a retry
is_deeply(\%errors, {}, 'no client saw any of it');
$c->settle;
$c->tables_equal(\@tables, 'all equal');
is($_->safe_psql($db, 'SELECT defects FROM quorum.stat_replication'), '0', $_->name . ' had no defect') for $c->nodes;

# --- a member that has stopped because of it ---

$c->behind_the_back($three, q(DELETE FROM t WHERE id = 77));
$one->safe_psql($db, q(UPDATE t SET v = 'after' WHERE id = 77; INSERT INTO t (id, v, u) VALUES (6000, 'more', 6000); TRUNCATE cut));
$one->safe_psql($db, q(INSERT INTO cut VALUES (5, 'x', 1)));
$c->wait_until('it has stopped', sub { $c->ask($three, 'SELECT detail FROM quorum.status') =~ /row to be updated is missing/ });
resync($three, q('t'), 'there, where the others are known to be right');
resync($three, q('t', 'n1'), 'there');
$c->settle;
$c->tables_equal(\@tables, 'it goes on, and all are equal');
$c->comes_to_be($three, q(SELECT coalesce(detail, 'nothing') FROM quorum.status), 'nothing', 'nothing in its status');
is($one->safe_psql($db, 'SELECT bool_and(same) FROM quorum.verify()'), 't', 'says quorum.verify, too');

# --- the same, with schema statements between it and the source ---

$c->ddl(q(CREATE TABLE price (id int PRIMARY KEY, cents bigint); INSERT INTO price VALUES (1, 5), (2, 6)));
for my $change ('ALTER TABLE price ALTER cents TYPE bigint USING cents * 100', 'ALTER TABLE price ADD note text; CREATE ROLE later')
{
	$c->behind_the_back($three, 'DELETE FROM price WHERE id = 2');
	$one->safe_psql($db, 'UPDATE price SET cents = cents + 1 WHERE id = 2');
	$c->wait_until('it has stopped', sub { $c->ask($three, 'SELECT detail FROM quorum.status') =~ /row to be updated is missing/ });
	$one->safe_psql($db, $change);
	resync($three, q('price', 'n1'), $change);
	is($c->ask($three, 'SELECT cents FROM price WHERE id = 1'), '500', 'no statement runs on rows that reflect it');
	$c->comes_to_be($one, 'SELECT count(stopped_index) FROM quorum.members', '0', 'it is not stopped any more');
	$c->settle;
	$c->tables_equal([ @tables, 'price' ], 'all are equal');
}
$c->schemas_equal('and so are their schemas');

# --- the source's rows must not have changes that the target would apply again ---

sub stop_at_update
{
	my ($sql, @nodes) = @_;

	$c->behind_the_back($_, 'DELETE FROM bag WHERE id = 1') for @nodes;
	$one->safe_psql($db, "UPDATE bag SET v = v + 1 WHERE id = 1; $sql");
	return map { my $node = $_; $c->wait_until('it has stopped', sub { $c->ask($node, 'SELECT detail FROM quorum.status') =~ /stopped at entry (\d+)/ && $1 }) } @nodes;
}

$c->ddl('CREATE TABLE bag (id int, v int); INSERT INTO bag VALUES (1, 0); CREATE UNLOGGED TABLE own (id int)');
$c->hold_at($three, 'apply-row', '*: price *');
stop_at_update('UPDATE price SET cents = 1; INSERT INTO bag VALUES (2, 0)', $two, $three);
resync($three, q('bag', 'n1'), 'the first of two');
$c->wait_held_at($three, 'apply-row');
$c->wait_until('the second knows', sub { $c->ask($two, 'SELECT count(stopped_index) FROM quorum.members') eq '1' });
$c->fails_with($two, q(SELECT quorum.resync_table('bag', 'n3')), '55000', qr/still catching up/, 'a table that is ahead is no source');
$c->release_at($three, 'apply-row');
resync($two, q('bag', 'n1'), 'the second of two');
$c->settle;

$three->safe_psql($db, q(BEGIN; INSERT INTO own VALUES (3); INSERT INTO bag VALUES (3, 0); PREPARE TRANSACTION 'both'));
$c->settle;
my ($stopped_at) = stop_at_update(q(COMMIT PREPARED 'both'), $three);
$c->fails_with($three, q(SELECT quorum.resync_table('bag', 'n1')), '55000', qr/prepared transaction .* has already ended/,
	'nor one with the rows of a transaction that is prepared here with ordinary tables');
$three->safe_psql($db, "SELECT quorum.skip_entry($stopped_at, 'test')");
$c->settle;
resync($one, q('bag', 'n1', 'n3'), 'when that has ended');
is($c->ask($_, 'SELECT array_agg(id ORDER BY id) FROM bag'), '{1,2,3}', $_->name . ' has each row once') for $c->nodes;
is($c->ask($three, 'TABLE own'), 3, 'the ordinary table has its row, too');

# --- the source has exchanged the names that a column refers to ---

$c->ddl(q(CREATE VIEW a AS SELECT; CREATE VIEW b AS SELECT; CREATE TABLE named AS SELECT 'a'::regclass AS rel; CREATE TABLE bare ()));
$c->hold_at($three, 'apply-row', '*: price *');
$one->safe_psql($db, 'UPDATE price SET cents = 2');
$c->wait_held_at($three, 'apply-row');
my $before = $c->state_of($one)->{applied};
my $repairer = $c->session($one);
$repairer->query_until(qr/begun/, "\\echo begun\nSELECT quorum.resync_table('named', 'n1', 'n3');\n");
$c->wait_until('the repair is in the log', sub { $c->state_of($one)->{applied} > $before });
$three->stop('immediate');
$one->safe_psql($db, 'BEGIN; ALTER VIEW a RENAME TO c; ALTER VIEW b RENAME TO a; ALTER VIEW c RENAME TO b; COMMIT');
$c->release_at($three, 'apply-row');
$three->start;
$repairer->query('SELECT');
$repairer->quit;
$c->settle;
is($c->ask($three, 'TABLE named'), 'b', 'the repair does not store them under the former names');
resync($one, q('bare', 'n1', 'n3'), 'a table without columns');

# --- a unique index has let a duplicate in, and the source is a read-only member ---

my $MAKE_READY = q(UPDATE pg_index SET indisready = %s WHERE indrelid = 'price'::regclass);
$c->ddl(q(SELECT quorum.alter_member('n3', kind => 'read_only')));
$c->behind_the_back($two, sprintf "$MAKE_READY; INSERT INTO price SELECT * FROM price WHERE id = 1; $MAKE_READY", 'false', 'true');
resync($one, q('price', 'n3', 'n2'), 'from a read-only member');
$c->tables_equal('price', 'the duplicate is gone');
$c->ddl(q(SELECT quorum.alter_member('n3', kind => 'data')));
$c->wait_until('it votes', sub { $c->ask($one, 'SELECT bool_and(is_voter) FROM quorum.members') eq 't' });

# --- what goes wrong is undone, and stops nobody ---

$c->behind_the_back($two, q(UPDATE t SET v = 'wrong' WHERE id = 5));
my $holder = $two->background_psql($db, on_error_stop => 0);
$two->append_conf('postgresql.conf', "quorum.copy_conninfo = 'port=1 connect_timeout=2'\n");
$two->reload;
$c->wait_until('the setting is read', sub { $c->ask($two, 'SHOW quorum.copy_conninfo') =~ /port=1/ });
$c->fails_with($one, q(SELECT quorum.resync_table('t', 'n1', 'n2')), '55000', qr/could not be repaired on member "n2".*could not connect/s,
	'no connection');
is(($c->try_sql($two, q(INSERT INTO t (id, u) VALUES (7000, 7000))))[0], '', 'the member goes on');
$two->append_conf('postgresql.conf', "quorum.copy_conninfo = ''\n");
$two->reload;
$c->wait_until('the setting is read', sub { $c->ask($two, 'SHOW quorum.copy_conninfo') eq '' });
$holder->quit;
resync($one, q('t', 'n1', 'n2'), 'with a connection');

# --- a crash right after it ---

$c->behind_the_back($two, q(UPDATE t SET v = 'wrong' WHERE id < 50));
resync($one, q('t', 'n3', 'n2'), 'before a crash');
$c->kill9($two);
$c->restart($two);
$c->settle;
$c->tables_equal(\@tables, 'equal after a crash');

# --- tables that resist being compared ---

$c->ddl(q(CREATE EXTENSION ltree; CREATE TABLE path (k ltree PRIMARY KEY, id int); INSERT INTO path SELECT ('a' || g)::ltree, g FROM generate_series(1, 4000) g;
	CREATE ROLE blind; CREATE TABLE unread (id int PRIMARY KEY); INSERT INTO unread VALUES (1), (2); ALTER TABLE unread OWNER TO blind; REVOKE ALL ON unread FROM blind));
for my $table ('path', 'unread')
{
	$c->behind_the_back($two, "DELETE FROM $table WHERE id = 2");
	is($c->ask($one, "SELECT node_name FROM quorum.verify('$table') WHERE NOT same"), 'n2', "$table: the difference is found");
	resync($one, "'$table'", $table);
}
$c->settle;
$c->tables_equal([ 'path', 'unread' ], 'a key with operators of an extension, and an owner without privileges');

# --- it is run again on a disk that was set back, and cannot reach its source ---

my $snapshot = $two->basedir . '/snapshot';
$c->behind_the_back($two, 'DELETE FROM unread WHERE id = 2');
$c->ddl(q(SELECT quorum.verify('unread')));
$two->stop;
$c->copy_dir($two->data_dir, $snapshot);
$two->start;
$c->settle;
resync($one, q('unread', 'n3', 'n2'), 'after a snapshot');
$two->stop;
$c->copy_dir($snapshot, $two->data_dir);
$two->append_conf('postgresql.conf', "quorum.copy_conninfo = 'port=1'\n");
$two->start;
$c->settle;
$two->append_conf('postgresql.conf', "quorum.copy_conninfo = ''\n");
$two->reload;
$c->comes_to_be($one, 'SELECT node_name, rel FROM quorum.differences', 'n2|unread', 'the member is marked');

# --- or its source has been damaged since ---

$c->behind_the_back($two, 'INSERT INTO unread VALUES (2)');
$c->ddl(q(SELECT quorum.verify('unread')));
$c->behind_the_back($three, 'DELETE FROM unread WHERE id = 1');
$c->ddl(q(SELECT quorum.verify('unread')));
$two->stop;
$c->copy_dir($snapshot, $two->data_dir);
$two->start;
$c->settle;
is($c->ask($two, q(SELECT node_name FROM quorum.verify('unread') WHERE same)), 'n1', 'the copy has no vote against the good table');

for my $node ($c->nodes)
{
	unlike(slurp_file($node->logfile), qr/PANIC|TRAP:|was terminated by signal/, $node->name . ' logged no crash');
}

done_testing();
