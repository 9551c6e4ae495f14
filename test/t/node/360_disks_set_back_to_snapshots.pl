# Members whose disks are set back to a snapshot: either all become equal, or health
# names the split, and no commit is erased without an administrator's call.
#
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $troubles = q(SELECT coalesce(string_agg(check_name || ': ' || detail, '; '), 'none') FROM quorum.health WHERE state <> 'ok' AND check_name <> 'disk');

sub crash { $_->stop('immediate') for @_; }
sub snapshot { $c->copy_dir($_->data_dir, $_->basedir . '/snapshot') for @_; }
sub set_back { $c->copy_dir($_->basedir . '/snapshot', $_->data_dir) for @_; }
sub says { $c->comes_to_be($_[0], "SELECT CASE WHEN detail ~ '$_[1]' THEN 'so' ELSE detail END FROM quorum.status", 'so', $_[2]); }
sub rows { return $c->ask($_[0], "SELECT count(*) FROM t WHERE what = '$_[1]'"); }
sub register { return $c->ask($_[0], "SELECT value FROM quorum.register_get('$_[1]')"); }

sub commit
{
	my ($node, $what, $count) = @_;

	$c->wait_for_leader;
	$node->safe_psql($db, "INSERT INTO t (what) VALUES ('$what')") for 1 .. $count;
	$c->settle;
}

# Afterwards n1 knows how much the others have.
sub await_pings
{
	my $index = $c->settle;

	$c->wait_until('pings have come', sub { $c->ask($n1, "SELECT bool_and(applied_index >= $index) FROM quorum.members WHERE reachable") eq 't' });
}

sub all_have
{
	my ($what, $count) = @_;

	$c->settle;
	is_deeply([ map { rows($_, $what) } $c->nodes ], [ ($count) x 3 ], "$what: all have the commits");
	$c->comes_to_be($n1, $troubles, 'none', "$what: health is ok");
}

$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY, what text);
	CREATE TABLE hits (id int PRIMARY KEY, n quorum.counter); INSERT INTO hits VALUES (1, 0);
	SELECT quorum.register_set('changed', '1'), quorum.register_set('deleted', '1'), quorum.register_set('purged', '1')));
$c->ddl(q(SELECT quorum.add_table('hits', asynchronous => true)));

# --- state beside the log ---

$n2->safe_psql($db, 'UPDATE hits SET n = n + 1');
$n2->stop;
snapshot($n2);
$c->restart($n2);
$c->settle;
$n1->safe_psql($db, q(SELECT quorum.register_delete('purged')));
$c->comes_to_be($n1, q(SELECT FROM quorum._register_purge('0 s'); SELECT count(*) FROM quorum.register WHERE name = 'purged'), 0, 'a register is purged');
$c->comes_to_be($n1, $troubles, 'none', 'a restart leaves no warning');
crash($n3);
$c->settle;
$n2->safe_psql($db, q(UPDATE hits SET n = n + 10;
	SELECT quorum.register_set('changed', '2'), quorum.register_set('new', '3'), quorum.register_delete('deleted')));
$c->merged;
commit($n2, 'one set back', 20);
await_pings();
crash($n2);
set_back($n2);

# --- a loss that a member has learned of outlasts its restart ---

$c->poll_no_quorum($n1);
$c->restart($n2);
says($n2, 'has forgotten entries.*does not vote', 'a member learns that it has lost entries');
$n2->safe_psql($db, 'UPDATE hits SET n = n + 100');
crash($n1, $n2);
$c->restart($n2, $n3);
says($n2, 'has forgotten entries.*does not vote', 'it knows that after a restart');
$c->fails_with($n3, q(SET quorum.commit_timeout = '4s'; INSERT INTO t VALUES (0, 'too early')), '55000', undef, 'and elects no member that lacks them');
$c->restart($n1);
all_have('one set back', 20);
$c->comes_to_be($_, 'SELECT n FROM hits', 111, 'each asynchronous change counts once on ' . $_->name) for $c->nodes;
crash($n1);
is(join(',', map { register($n2, $_) } qw(changed new deleted purged)), '2,3,,', 'registers have recovered, and outlast the member that had them');

# --- two are set back, and the third has everything ---

crash($n2, $n3);
snapshot($n2, $n3);
$c->restart($c->nodes);
commit($n1, 'two set back', 5);
$n1->safe_psql($db, q(SELECT quorum.register_set('changed', '4'), quorum._register_operate('changed', NULL, NULL, NULL, false, current_user, 'rewrite')));
await_pings();
crash($n2, $n3);
set_back($n2, $n3);
$c->poll_no_quorum($n1);
$c->restart($n2, $n3);
all_have('two set back', 5);
is(register($n2, 'changed'), 4, 'and the register');

# The third has restarted, too, and so does not know what they had. They would rather lead.
crash($c->nodes);
set_back($n2, $n3);
$n1->append_conf('postgresql.auto.conf', "quorum.election_timeout = '4s'");
$c->restart($c->nodes);
all_have('two set back', 5);
$n1->safe_psql($db, 'ALTER SYSTEM RESET quorum.election_timeout');

# --- a marked copy does not vote ---

command_fails_like([ 'pg_quorum', 'mark-copy', $n2->data_dir ], qr/a server runs in/, 'a running server is not marked');
command_fails_like([ 'pg_quorum', 'mark-copy', $n2->basedir ], qr/not the data directory of a member/, 'nor another directory');
crash($n2);
set_back($n2);
command_ok([ 'pg_quorum', 'mark-copy', $n2->data_dir ], 'a snapshot is marked');
$c->restart($n2);
$n2->restart;
says($n2, 'or a copy of it', 'it stays out, also after a restart');
$n2->safe_psql($db, $c->join_sql($c->wait_for_leader($n1, $n3), replace => 1));
commit($n2, 'joined again', 1);
all_have('joined again', 1);

# --- a majority goes on without commits that it cannot know of ---

crash($c->nodes);
snapshot($n2);
$c->copy_dir($n1->data_dir, $n1->basedir . '/before_split');
$c->restart($n1, $n2);
commit($n1, 'earlier', 10);
$n1->safe_psql($db, 'CHECKPOINT');    # or the last ones may be in its log alone, until it is forced
crash($n1, $n2);
snapshot($n1);
set_back($n2);
$c->restart($n2, $n3);
commit($n2, 'later', 20);

my $split = q(SELECT state, node_name, detail ~ 'split at entry \d+: member "n1" has commits', hint ~ 'dump.*force_new_cluster'
	FROM quorum.health WHERE check_name = 'history');

sub is_split
{
	my ($what) = @_;

	$c->comes_to_be($_, $split, 'critical|n1|t|t', "$what: health on " . $_->name . ' names the split') for $c->alive;
	$c->comes_to_be($n1, 'SELECT role, has_quorum FROM quorum.status', 'fenced|f', "$what: the minority does not serve");
	is(rows($n1, 'earlier') . ',' . rows($n1, 'later'), '10,0', "$what: and keeps its commits");
}

$c->restart($n1);
is_split('whole logs');
ok($c->log_matches($n1, qr/WARNING:  the history has split at entry \d+: member "n1" has commits/), 'so does its log');
unlike(slurp_file($n1->logfile), qr/this member has forgotten entries/, 'the member that has them is not blamed');
command_like([ 'pg_dump', $n1->connstr($db), '-t', 't' ], qr/earlier/, 'it can be dumped');
crash($c->nodes);
$c->restart($n1);
is_split('alone after a restart');

# The split ends if that member is set back to before it.
crash($n1);
$c->copy_dir($n1->basedir . '/before_split', $n1->data_dir);
$c->restart($n2, $n3);
$c->comes_to_be($_, $split, 'critical|n1|t|t', $_->name . ' remembers the split') for $n2, $n3;
$c->restart($n1);
$c->comes_to_be($_, "SELECT count(*) FROM ($split) s", 0, 'set back to before it: no split on ' . $_->name) for $c->nodes;
commit($n1, 'reunited', 1);
all_have('later', 20);
is(rows($n1, 'earlier'), 0, 'the earlier commits are gone with its disk');

# The same, if it would need a table sync, from members that have never met it and have restarted.
crash($c->nodes);
set_back($n1);
unlink $_->data_dir . '/pg_quorum/history' for $n2, $n3;
$c->restart($n2, $n3);
$c->settle;
$c->leave_behind($n1, sub { }, sub { });
crash($n2, $n3);
$c->restart($n2, $n3);
$c->settle;
$c->restart($n1);
is_split('truncated logs');
$n1->safe_psql($db, q(SELECT quorum.force_new_cluster(); INSERT INTO t (what) VALUES ('earlier')));
is(rows($n1, 'earlier'), 11, 'a new cluster can begin with the earlier commits');
$c->comes_to_be($n1, "SELECT count(*) FROM ($split) s", 0, 'in which there is no split');

# Its tables are not taken for those of the cluster when it joins again.
crash($n1);
set_back($n1);
command_ok([ 'pg_quorum', 'mark-copy', $n1->data_dir ], 'a snapshot of the other history is marked');
$c->restart($n1);
$c->fails_with($n1, $c->join_sql($n2, replace => 1), '55000', qr/history has split/, 'it cannot join with its tables');
$n2->safe_psql($db, q(SELECT quorum.remove_member('n1')));
$c->comes_to_be($n3, "SELECT count(*) FROM ($split) s", 0, 'the split ends with the removal');

done_testing();
