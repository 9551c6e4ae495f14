# What an administrator sees: quorum.health is the same from every member, a member that
# lags or stands still is visible everywhere with the reason, and quorum.waits says what
# sessions wait for.
#
# Set-up: quorum.commit_timeout, so that sessions wait for as long as they are looked at.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, faults => 1, wait_points => 1, conf => "quorum.commit_timeout = 0\n");
my ($n1, $n2, $n3) = $c->nodes;

$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE u (id int PRIMARY KEY, v int)');

# how full this machine's disk is does not matter here
my $states = q(SELECT string_agg(concat_ws(' ', check_name, node_name, state), ', ' ORDER BY check_name, node_name)
	FROM quorum.health WHERE check_name <> 'disk');
my $troubles = $states =~ s/<> 'disk'/<> 'disk' AND state <> 'ok'/r;

sub health_of
{
	my ($check, $node, $column) = @_;
	return "SELECT $column FROM quorum.health WHERE check_name = '$check' AND node_name = '" . $node->name . "'";
}

$c->comes_to_be($_, $troubles, '', 'nothing to complain of on ' . $_->name) for $c->nodes;
my $checks = join ', ', (map { my $check = $_; map { "$check n$_ ok" } 1 .. 3 } qw(apply certificates clock contact differences lag)),
  'quorum ok', 'versions ok';
$c->comes_to_be($_, $states, $checks, 'every check has its row on ' . $_->name) for $c->nodes;
$c->comes_to_be($n2, q(SELECT count(*) FROM quorum.health WHERE check_name = 'disk' AND detail ~ 'free'), '3', 'disks of all');

# --- waiting, and lag ---

my $ddl = $c->session($n1);
$ddl->query('BEGIN; ALTER TABLE t ADD COLUMN w int;');
my $writer = $n2->background_psql($db);
$writer->query_until(qr/begun/, "\\echo begun\nINSERT INTO t VALUES (1, 1);\n");
$c->comes_to_be($n2, q(SELECT wait_event, query FROM quorum.waits), 'QuorumDdlLock|INSERT INTO t VALUES (1, 1);', 'a writer waits for a DDL lock');
$ddl->query('COMMIT;');
$ddl->quit;

my $apply = $n3->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
$writer->query('SELECT 1;');
$c->settle;
# stopped while it sleeps: in the middle of something it would hold locks that others need
$c->wait_until('the apply worker sleeps', sub {
	kill STOP => $apply;
	return 1 if $c->ask($n3, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $apply") eq 'Extension';
	kill CONT => $apply;
	return 0; });
$writer->query(q(INSERT INTO u SELECT g, 0 FROM generate_series(1, 1000) g;));
my $behind = $n3->background_psql($db);
$behind->query_until(qr/begun/, "\\echo begun\nINSERT INTO u VALUES (0, 0);\n");
$c->comes_to_be($n3, "SELECT wait_event FROM quorum.waits WHERE query ~ '^INSERT'", 'QuorumCommitOrder', 'a session waits for its commit order');
is($n3->safe_psql($db, q(SELECT a.wait_event FROM pg_stat_activity a JOIN quorum.waits w USING (pid) WHERE a.query ~ '^INSERT')),
	$n3->safe_psql($db, 'SHOW server_version_num') >= 170000 ? 'QuorumCommit' : 'Extension', 'as pg_stat_activity names it');
$c->comes_to_be($_, q(SELECT lag_seconds > 1 AND lag_bytes > 10000 FROM quorum.members WHERE node_name = 'n3'), 't',
	'the lag of n3 in seconds and bytes, seen from ' . $_->name) for $c->nodes;
like($n1->safe_psql($db, health_of('lag', $n3, 'detail')), qr/s behind, \d+ kB/, 'and in quorum.health');
kill CONT => $apply;
$behind->query('SELECT 1;');
$behind->quit;
$c->comes_to_be($n1, q(SELECT sum(lag_seconds), sum(lag_bytes) FROM quorum.members), '0|0', 'no lag is left');

# --- a member that stands still ---

$c->fail_apply($n3, 'u');
$n1->safe_psql($db, 'UPDATE u SET v = 1 WHERE id = 1');
for my $node ($c->nodes)
{
	$c->comes_to_be($node, health_of('apply', $n3, 'state'), 'critical', 'seen from ' . $node->name . ': n3 stands still');
	like($node->safe_psql($db, health_of('apply', $n3, q(detail || ' ' || hint))), qr/^stopped at entry \d+: (?!stopped).*\bu\b.*skip_entry/s, 'why, and what to do');
}
$c->fail_apply($n3, '');
$c->comes_to_be($n1, $troubles, '', 'all is well again');

# --- disk, clock and differences of one member, seen from another ---

$c->fault($n2, disk_free => 7);
$c->comes_to_be($n1, health_of('disk', $n2, 'state'), 'warning', 'a disk is filling up');
$c->fault($n2, disk_free => 3);
$c->comes_to_be($n1, health_of('disk', $n2, 'state'), 'critical', 'and nearly full');
$c->fault($n3, clock => -2_000_000);
$c->comes_to_be($n1, health_of('clock', $n3, 'state'), 'critical', 'a clock is off');
$c->no_fault($n3, 'clock');
$c->comes_to_be($n1, "SELECT ($troubles) IS NULL", 't', 'and right again');
$c->behind_the_back($n3, 'INSERT INTO t VALUES (2, 2)');
$n1->safe_psql($db, q(SELECT quorum.verify('t')));
$c->comes_to_be($n2, health_of('differences', $n3, 'state'), 'critical', 'rows differ');
$n3->safe_psql($db, q(SELECT quorum.resync_table('t')));

# --- members that are away ---

$n3->stop('immediate');
$c->comes_to_be($_, $troubles, 'contact n3 critical, quorum warning', 'one is away, seen from ' . $_->name) for $n1, $n2;
$writer->quit;
$n2->stop('immediate');
$c->comes_to_be($n1, q(SELECT state FROM quorum.health WHERE check_name = 'quorum'), 'critical', 'the majority is gone');
my $lonely = $n1->background_psql($db, on_error_stop => 0);
$lonely->query_until(qr/begun/, "\\echo begun\nINSERT INTO u VALUES (-1, 0);\n");
$c->comes_to_be($n1, "SELECT wait_event FROM quorum.waits WHERE query ~ '^INSERT'", 'QuorumMajority', 'a session waits for the majority');
$n2->start;
$lonely->query('SELECT 1;');
$lonely->quit;
$c->comes_to_be($n2, $troubles, 'contact n3 critical, quorum warning', 'which is back');

# --- a member that joins ---

# The cluster is not a minute old, so we lower the thresholds in a copy of the view's query.
my $impatient = $n1->safe_psql($db, q(SELECT pg_get_viewdef('quorum.health'))) =~ s/;$//r;
$impatient =~ s/lag_seconds > \([16]0\)/lag_seconds > (0)/g or die 'the view has no such thresholds';
my $joiner_lag = qq(SELECT state FROM ($impatient) h WHERE check_name = 'lag' AND node_name = 'n4');

$c->restart($n3);
my $n4 = $c->add_node;
$c->hold_at($n4, $_) for 'tablesync-attempt', 'join-table';
$c->restart($n4);
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my $join = $n4->background_psql($db);
$join->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($n1) . ";\n");
$c->comes_to_be($n1, $joiner_lag, 'warning', 'the age of the cluster is no critical lag of a new member');
$c->release_at($n4, 'tablesync-attempt');
$c->comes_to_be($n1, "$joiner_lag AND detail ~ 'being copied'", 'warning', '... nor while it copies tables');
like((run_command([ 'pg_quorum', '-d', $n1->connstr($db), 'status' ]))[0], qr/^ n4 .*\| tables are being copied/m, 'the command shows that as its trouble');
$c->release_at($n4, 'join-table');
$join->query('SELECT 1;');
$join->quit;
done_testing();
