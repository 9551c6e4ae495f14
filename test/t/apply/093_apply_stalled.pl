# A member that cannot apply an entry harms nobody: it does not lead, takes no
# writes, says so wherever somebody looks, and there is a way out that marks what
# differs. The same entry on all members does not end the cluster either.
#
# Set-up: replicate_ddl = off, to repair a member that has stopped.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $c->nodes;

$c->ready_made;
$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE other (id int PRIMARY KEY, v int);
	CREATE TABLE plain (a int); SELECT quorum.remove_table('plain')));
$n1->safe_psql($db, 'INSERT INTO t SELECT g, 0 FROM generate_series(1, 20) g');
$c->settle;

# Which server libpq takes for writing, of those in this order.
sub writable
{
	my (@nodes) = @_;
	my ($out, $err) = ('', '');

	IPC::Run::run([ 'psql', '-XAtq', '-c', 'SELECT quorum.status.node_name FROM quorum.status',
			sprintf('host=%s port=%s dbname=%s target_session_attrs=read-write',
				join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes), $db) ],
		'>', \$out, '2>', \$err);
	chomp $out;
	return $out || $err;
}

sub fails_on
{
	my ($table, @nodes) = @_;

	$c->fail_apply($_, $table) for @nodes;
}

my $stopped = q(SELECT string_agg(node_name, ',' ORDER BY node_name) FROM quorum.members WHERE stopped_index IS NOT NULL);

# --- one member ---

is(writable($n3, $n1), 'n3', 'a member in order takes writes');
my $old = $n3->background_psql($db, on_error_stop => 0);
$old->query('\set VERBOSITY verbose');
is($old->query('SHOW transaction_read_only;'), 'off', 'as its sessions say');

$n1->safe_psql($db, q(SELECT quorum.transfer_leadership('n3')));
fails_on('t', $n3);

# So that one batch has harmless entries before the one that fails.
my $applier = $c->ask($n3, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
kill 'STOP', $applier;
$n1->safe_psql($db, "INSERT INTO other VALUES (-1); DELETE FROM other WHERE id = -1; UPDATE t SET v = 1 WHERE id = 1");
kill 'CONT', $applier;
$c->comes_to_be($n1, $stopped, 'n3', 'another member shows who stands still');
$c->comes_to_be($n3, $stopped, 'n3', 'and so does that one');
like($n1->safe_psql($db, 'SELECT stopped_reason FROM quorum.members WHERE stopped_index IS NOT NULL'),
	qr/stopped at entry \d+: changes of table "t" cannot be applied/, 'with the reason');
ok($c->log_matches($n1, qr/WARNING: .*member "n3" cannot apply entry \d+/), 'so does the log of the others');
ok($c->log_matches($n3, qr/WARNING: .*could not apply entry \d+/), 'and its own');
unlike(slurp_file($n3->logfile), qr/could not apply entry (\d+):.*could not apply entry (?!\1:)/s, 'which blames no other entry');
$c->wait_until('another leader', sub { $c->ask($n1, 'SELECT leader FROM quorum.status') =~ /^n[12]$/ });
pass('it does not lead any more');
like(($c->try_sql($n1, 'UPDATE t SET v = 2 WHERE id = 1'))[2], qr/WARNING.*does not apply the log/, 'clients elsewhere are warned');

is($old->query('SHOW transaction_read_only;'), 'on', 'a session that was there before sees a read-only server');
is(writable($n3, $n1), 'n1', 'libpq goes elsewhere to write');
is(($c->try_sql($n3, 'UPDATE t SET v = 3 WHERE id = 1'))[0], '25006', 'writes are refused there');
is(($c->try_sql($n3, 'INSERT INTO plain VALUES (1); SET quorum.replicate_ddl = off; CREATE TABLE local_only (a int); DROP TABLE local_only'))[0], '',
	'but for tables that are not replicated');
is($n3->safe_psql($db, 'SELECT count(*) FROM t'), '20', 'and all can be read');
is(($c->try_sql($n3, 'SET quorum.replicate_ddl = off;
	ALTER TABLE t ADD COLUMN here int; ALTER TABLE t DROP COLUMN here; ALTER TABLE other SET (fillfactor = 90)'))[0], '',
	'a superuser may repair the schema there');

my $index = $n3->safe_psql($db, q(SELECT stopped_index FROM quorum.members WHERE node_name = 'n3'));
is(($c->try_sql($n3, "SELECT quorum.skip_entry($index + 1, 'wrong one')"))[0], '55000', 'another entry is not skipped');
is(($c->try_sql($n1, "SELECT quorum.skip_entry($index, 'wrong member')"))[0], '55000', 'nor on another member');
is(($c->try_sql($n1, q(SELECT quorum.resync_table('t', source => 'n3', target => 'n1'))))[0], '55000',
	'it gives no rows for a repair');

fails_on('', $n3);
$c->settle;
$c->comes_to_be($n1, "SELECT coalesce(($stopped), 'none')", 'none', 'when the cause is gone it goes on, and all see it');
is($old->query('SHOW transaction_read_only;'), 'off', 'and takes writes');
$c->tables_equal('t', 'equal again');

# --- two of three pass over an entry: the one that has applied it is right ---

fails_on('t', $n2, $n3);
$n1->safe_psql($db, 'UPDATE t SET v = 77 WHERE id = 7');
$c->comes_to_be($n1, $stopped, 'n2,n3', 'two stand still');
for my $node ($n2, $n3)
{
	$index = $node->safe_psql($db, q(SELECT stopped_index FROM quorum.members WHERE node_name = quorum_node()) =~ s/quorum_node\(\)/current_setting('quorum.node_name')/r);
	is(($c->try_sql($node, "SELECT quorum.skip_entry($index, 'test')"))[0], '', $node->name . ' passes over it');
}
fails_on('', $n2, $n3);
$c->settle;
is($_->safe_psql($db, q(SELECT string_agg(node_name || ' ' || skipped, ',' ORDER BY node_name) FROM quorum.differences WHERE rel = 't'::regclass)),
	'n2 test,n3 test', $_->name . ' shows what differs') for $c->nodes;
is($n2->safe_psql($db, q(SELECT string_agg(node_name, ',' ORDER BY node_name) FROM quorum.verify('t') WHERE NOT same)), 'n2,n3',
	'verify does not blame the one that is right');
$n2->safe_psql($db, q(SELECT quorum.resync_table('t')));
$c->settle;
is($_->safe_psql($db, 'SELECT v FROM t WHERE id = 7'), '77', $_->name . ' has the acknowledged row') for $c->nodes;
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum.differences'), '0', 'nothing is marked any more');

# --- an entry that no member can apply ---

fails_on('other', $n1, $n2, $n3);
# its own member is the origin's, where only what fails after the decision is applied
$c->fails_with($n1, 'SET quorum.debug_fail_decided = on; INSERT INTO other VALUES (1, 1)', '08007',
	undef, 'the origin has not committed it');
$c->comes_to_be($n1, $stopped, 'n1,n2,n3', 'all stand still');
$index = $n1->safe_psql($db, q(SELECT max(stopped_index) FROM quorum.members));
$c->wait_until('a leader even so', sub {
	($c->try_sql($n2, "SELECT quorum.skip_entry($index, 'nobody can', everywhere => true)"))[0] eq '' });
fails_on('', $n1, $n2, $n3);
$c->settle;
$c->tables_equal([ 't', 'other' ], 'all have passed over it');
is($n1->safe_psql($db, 'SELECT count(*) FROM other'), '0', 'and none has it');
is($n3->safe_psql($db, 'SELECT count(*) FROM quorum.differences'), '3', 'the table is marked everywhere');
is($n3->safe_psql($db, q(SELECT bool_and(same) FROM quorum.verify('other'))), 't', 'until they are compared');
is($n3->safe_psql($db, 'SELECT count(*) FROM quorum.differences'), '0', 'and found the same');

# --- waits in COMMIT end ---

# its first write after a start waits for something else
$n3->safe_psql($db, 'UPDATE t SET v = 4 WHERE id = 4');
$c->hold_apply($n3, 'on');
$n1->safe_psql($db, 'UPDATE t SET v = 5 WHERE id = 5');
is(($c->try_sql($n3, q(SET quorum.commit_timeout = '300ms'; UPDATE t SET v = 6 WHERE id = 6)))[0],
	'08007',
	'by quorum.commit_timeout');
$old->{stderr} = '';
$old->query(q(SET statement_timeout = 0;));
my $pid = $old->query('SELECT pg_backend_pid();');
$old->{stdin} .=
  "UPDATE t SET v = 8 WHERE id = 8 RETURNING quorum.current_xact_id();\n\\echo ended\n";
$old->{run}->pump_nb;
$c->wait_until('it waits to commit', sub {
	$old->{run}->pump_nb;
	$c->ask($n3, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid AND query LIKE 'UPDATE%'") eq 'Extension' });
$n3->safe_psql($db, "SELECT pg_cancel_backend($pid)");
$old->{run}->pump until $old->{stdout} =~ /ended\n/;
like($old->{stderr}, qr/40003/, 'by a cancel');
$c->hold_apply($n3, 'off');
$c->settle;
$c->tables_equal('t', 'what was decided is applied all the same');

# --- the cause ends with the worker ---

fails_on('t', $n3);
$n1->safe_psql($db, 'UPDATE t SET v = 9 WHERE id = 9');
$c->comes_to_be($n3, $stopped, 'n3', 'a member stops again');
$applier = $c->ask($n3, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
kill $_, $applier for qw(STOP TERM);
fails_on('', $n3);
kill 'CONT', $applier;
ok(QuorumCluster::poll(sub { writable($n3) eq 'n3' }), 'it takes writes when the next apply worker has applied the entry');

# --- no quorum ---

$_->stop('fast') for $n1, $n2;
$c->comes_to_be($n3, 'SHOW transaction_read_only', 'on', 'a member without a quorum says that it takes no writes');
is(($c->try_sql($n3, 'INSERT INTO plain VALUES (2)'))[0], '', 'but for its own tables');
$old->quit;
$n3->stop('fast');
unlike(slurp_file($_->logfile), qr/PANIC|TRAP:|was terminated by signal/, $_->name . ' logged no crash')
  for $c->nodes;

done_testing();
