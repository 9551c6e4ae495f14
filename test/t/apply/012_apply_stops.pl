# What cannot be applied is never skipped: the apply worker stops there, says
# why, and goes on by itself when the cause is gone. The server goes on, too.
#
# Set-up: replicate_ddl = off, to make one member lack a table or have another.
# Set-up: max_prepared_transactions, for one that is in the way.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "max_prepared_transactions = 1\n");
my $node = $c->node(3);

$c->ready_made;
$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v text);
	CREATE SCHEMA own; SELECT quorum.add_database(except_schemas => '{own}')));
$c->node(1)->safe_psql($db, q(INSERT INTO t SELECT g, 'x' FROM generate_series(1, 20) g));
$c->settle;

sub stops
{
	my ($what, $pattern) = @_;

	$c->wait_until("$what: status says why",
		sub { $c->ask($node, 'SELECT detail FROM quorum.status') =~ $pattern });
	pass("$what: status says why");
	ok($c->log_matches($node, qr/could not apply entry \d+: .*$pattern/), "$what: the server's log too");
	is($node->safe_psql($db, 'SELECT count(*) > 0 FROM t'), 't', "$what: the table can be read");
	my ($state) = $c->try_sql($c->node(1), q(UPDATE t SET v = 'on' WHERE id = 20));
	is($state, '', "$what: the others go on");
}

sub goes_on
{
	my ($what) = @_;

	$c->settle;
	$c->tables_equal('t', "$what: equal when the cause is gone");
	$c->comes_to_be($node, q(SELECT coalesce(detail, 'nothing') FROM quorum.status), 'nothing', "$what: nothing in the status");
}

# --- a lock of a prepared transaction that only this member has ---

$c->ddl('CREATE UNLOGGED TABLE scratch (id int)');
$node->safe_psql($db, q(BEGIN; INSERT INTO scratch VALUES (1); PREPARE TRANSACTION 'local'));
# A member that is up would object.
$node->stop('fast');
$c->wait_for_leader($c->node(1), $c->node(2));
$c->node(1)->safe_psql($db, 'ALTER TABLE scratch ADD v int DEFAULT 2');
$c->restart($node);
ok($c->log_matches($node,
	qr/entry \d+ waits for a lock held by a prepared transaction\n.*HINT: .*quorum\.local_prepared_xacts\(\)/),
	"a prepared transaction: the server's log says what to do");
is($node->safe_psql($db, 'SELECT gid FROM quorum.local_prepared_xacts()'), 'local',
	'a prepared transaction: it is listed there');
is(($c->try_sql($node, q(COMMIT PREPARED 'local')))[2], '', 'a prepared transaction: it can be committed');
goes_on('a prepared transaction');
is($c->ask($node, 'TABLE scratch'), '1|2', 'a prepared transaction: its row has the new column');

# --- a table that is missing here, then one that is different ---

# it is down when the others are asked, or the table would not be added
$node->stop('fast');
$c->only_on($c->node($_), 'CREATE TABLE own.elsewhere (id int PRIMARY KEY)') for 1, 2;
$c->wait_for_leader($c->node(1), $c->node(2));
like(($c->try_sql($c->node(1), q(SELECT quorum.add_table('own.elsewhere'))))[2], qr/WARNING.*"n3" could not be queried/,
	'a member that could not be asked is named');
$c->restart($node);
stops('a table that is missing', qr/elsewhere.* does not exist/);
$c->only_on($node, 'CREATE TABLE own.elsewhere (id bigint PRIMARY KEY)');
stops('a table that is different', qr/defined differently/);
my $before = () = slurp_file($node->logfile) =~ /could not apply entry/g;
# the apply worker cancels a session that is in the way of its next attempt
$c->wait_until('the table is replaced', sub {
	eval { $c->only_on($node, 'BEGIN; DROP TABLE own.elsewhere; CREATE TABLE own.elsewhere (id int PRIMARY KEY); COMMIT'); 1 };
});
goes_on('a table that was missing');
cmp_ok($before, '<', 10, 'the log is not filled with it');

# --- rows that are not what the log makes of them ---

# Without the library nobody watches; the triggers have to be taken away by hand.
sub behind_the_back
{
	my ($sql) = @_;

	$node->stop('fast');
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$c->restart($node);
	$node->safe_psql($db, qq(BEGIN READ WRITE; ALTER TABLE t DISABLE TRIGGER ALL; $sql;
		ALTER TABLE t ENABLE ALWAYS TRIGGER "!pg_quorum_capture";
		ALTER TABLE t ENABLE ALWAYS TRIGGER "!pg_quorum_truncate"; COMMIT));
	$node->stop('fast');
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'\n");
	$c->restart($node);
}

behind_the_back('DELETE FROM t WHERE id = 7');
$c->node(1)->safe_psql($db, q(UPDATE t SET v = 'changed' WHERE id = 7));
stops('a lost row', qr/row to be updated is missing from table "t"/);
# a restart does not make it forget
$node->stop('fast');
$c->restart($node);
stops('a lost row, after a restart', qr/row to be updated is missing from table "t"/);
behind_the_back(q(INSERT INTO t VALUES (7, 'x')));
goes_on('a lost row');

$c->behind_the_back($node, q(INSERT INTO t VALUES (99, 'x')));
$c->node(1)->safe_psql($db, q(INSERT INTO t VALUES (99, 'new')));
stops('a row too many', qr/a row of the log does not fit into table "t": duplicate key value violates unique constraint "t_pkey"/);
$c->behind_the_back($node, q(DELETE FROM t WHERE id = 99));
goes_on('a row too many');
$c->behind_the_back($node, q(DELETE FROM t WHERE id = 9));
$c->node(2)->safe_psql($db, q(DELETE FROM t WHERE id = 9));
stops('a lost row that is deleted', qr/row to be deleted is missing from table "t"/);
$c->behind_the_back($node, q(INSERT INTO t VALUES (9, 'x')));
goes_on('a lost row that is deleted');

# --- a column of another type ---

$c->behind_the_back($node, q(UPDATE pg_attribute SET atttypid = 'int8'::regtype, attlen = 8, attalign = 'd'
	WHERE attrelid = 'own.elsewhere'::regclass AND attname = 'id'));
$c->node(1)->safe_psql($db, 'INSERT INTO own.elsewhere VALUES (1)');
stops('another type', qr/value for column "id" of table "elsewhere" that this member cannot use/);

# A repair that has not begun ends with its caller.
my $repair = q(SELECT quorum.resync_table('t', 'n1'));
$c->hold_at($node, $_) for qw(apply-row repair-requested);
$c->wait_held_at($node, 'apply-row');
for my $end (qw(cancel terminate cancel))
{
	my $caller = $c->session($node);
	my $pid = $caller->query('SELECT pg_backend_pid()');

	$caller->query_until(qr/begun/, "\\echo begun\n$repair;\n");
	$c->wait_until('the repair is requested', sub { grep { $_ == $pid } $c->held_at($node, 'repair-requested') });
	$c->fails_with($node, $repair, '55006', qr/another table of this member is being repaired/, "one repair at a time, until a $end");
	$node->safe_psql($db, "SELECT pg_${end}_backend($pid)");
	$c->wait_until('its caller has ended', sub { !$c->held_at($node, 'repair-requested') });
	eval { $caller->quit };
}
$c->release_at($node, $_) for qw(apply-row repair-requested);

$c->behind_the_back($node, q(UPDATE pg_attribute SET atttypid = 'int4'::regtype, attlen = 4, attalign = 'i'
	WHERE attrelid = 'own.elsewhere'::regclass AND attname = 'id'));
goes_on('another type');
is($c->ask($node, 'TABLE own.elsewhere'), 1, 'another type: the row is there');

# --- the member goes on just after a repair was requested ---

$c->ddl(q(INSERT INTO t VALUES (901, 'x'), (902, 'x')));
$c->behind_the_back($node, 'DELETE FROM t WHERE id IN (901, 902)');
$c->node(1)->safe_psql($db, 'DELETE FROM t WHERE id = 901');
$c->wait_until('it has stopped', sub { $c->ask($node, 'SELECT count(stopped_index) FROM quorum.members') });
$c->hold_at($node, $_) for qw(apply-row repair-requested);
$c->wait_held_at($node, 'apply-row');
$c->behind_the_back($node, q(INSERT INTO t VALUES (901, 'x')));
my $caller = PlainSession->new($node);
$caller->post($repair);
$c->wait_held_at($node, 'repair-requested');
$c->release_at($node, $_) for qw(apply-row repair-requested);
is($caller->result(2 * $QuorumCluster::PATIENCE_S)->{error}, '', 'the repair then goes through the log');
goes_on('a late repair');

# --- the worker itself ---

my $pid = $node->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
my $postmaster = slurp_file($node->data_dir . '/postmaster.pid');
is($node->safe_psql($db, "SELECT pg_terminate_backend($pid)"), 't', 'the apply worker is terminated');
$c->wait_until('another apply worker', sub {
	my $new = $c->ask($node, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
	return $new ne '' && $new ne $pid });
$c->node(2)->safe_psql($db, q(UPDATE t SET v = 'terminated'));
goes_on('a terminated worker');
$pid = $node->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
$node->safe_psql($db, "SELECT pg_cancel_backend($pid)") for 1 .. 3;
$c->node(2)->safe_psql($db, q(UPDATE t SET v = 'cancelled'));
goes_on('a cancelled worker');
unlike(slurp_file($node->logfile), qr/terminating any other active server processes/,
	'none of this restarted the server');

$_->stop('fast') for $c->nodes;
unlike(slurp_file($_->logfile), qr/PANIC|TRAP:|was terminated by signal/, $_->name . ' logged no crash')
  for $c->nodes;

done_testing();
