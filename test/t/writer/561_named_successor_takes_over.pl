# Health says which member would take over, and that one does: the member of highest priority,
# unless it has a backlog or its rows are marked as different. Health is critical when a majority
# is in contact, but cannot commit.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.max_member_lag, so that nothing but the succession passes over a member with a backlog.
# Set-up: quorum.max_log_size, so that a member has to copy the tables.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.writers = one\nquorum.max_member_lag = 0\nquorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $successor = q(SELECT state, detail FROM quorum.health WHERE check_name = 'successor');

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub prefer { my ($best) = @_; sql($c->writer, sprintf q(SELECT quorum.alter_member('%s', priority => %d)), $_->name, $_ == $best) for $c->nodes; }
sub move_to { sql($_[0], sprintf q(SELECT quorum.move_writer('%s')), $_[0]->name); }

sub all_name
{
	my ($node, $what) = @_;
	my $wanted = 'ok|' . $node->name . ' would take over';

	return ok(QuorumCluster::poll(sub { !grep { $c->ask($_, $successor) ne $wanted } $c->alive }), $what);
}

# The member that takes writes after the kill. The lead is with $leader before, so that no election decides.
sub after_kill
{
	my ($writer, $leader, $then) = @_;

	sql($leader, sprintf q(SELECT quorum.transfer_leadership('%s')), $leader->name);
	$c->kill9($writer);
	$then->() if $then;
	return QuorumCluster::poll(sub { join ' ', map { $_->name } grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->alive }, 20);
}

$c->writer;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0); CREATE ROLE app');

# ---------- priority ----------

all_name($n2, 'among equals, all members name the oldest as the successor');
is(sql($n3, "SET ROLE app; $successor"), 'ok|n2 would take over', 'any role can ask');
prefer($n3);
all_name($n3, 'otherwise the one of highest priority');
is(after_kill($n1, $n2), 'n3', 'and that one takes over, although another leads');
$c->restart($n1);

# ---------- a backlog ----------

prefer($n1);
all_name($n1, 'a member that has returned can be the successor');
$c->hold_apply($n1, 'on');
sql($n3, 'UPDATE t SET v = 1');
all_name($n2, 'but not with a backlog');
is(after_kill($n3, $n1), 'n2', 'a current member takes over, although the one with the backlog leads');
$c->comes_to_be($n2, $successor =~ s/detail FROM/detail ~ 'no majority' FROM/r, 'warning|t', 'two members could not fail over again');
$c->restart($n3);
$c->hold_apply($n3, 'on');
sql($n2, 'UPDATE t SET v = 2');
$c->comes_to_be($n2, $successor, 'warning|n3 would take over, but it has to apply its backlog first', 'health warns if all readers have a backlog');
$c->hold_apply($_, 'off') for $n1, $n3;

# ---------- rows that differ ----------

move_to($n1);
$c->behind_the_back($n1, 'UPDATE t SET v = -1 WHERE id = 1');
$c->try_sql($n2, q(SELECT quorum.verify('t')));
$c->comes_to_be($n2, 'SELECT writer FROM quorum.status', 'n2', 'a writer whose rows are marked as different is replaced');
all_name($n3, 'a marked member is not the successor, in spite of its priority');
is($c->ask($n3, q(SELECT state, detail FROM quorum.health WHERE check_name = 'writer' AND node_name = 'n1')),
	'warning|it is a last choice as writer, since its rows are marked as different', 'health says why');
$c->fails_with($n2, q(SELECT quorum.move_writer('n1')), '55000', qr/rows are marked as different.*resync_table/s, 'the writer cannot be moved there');

# The sound member's last report before the kill says that it is unfit.
$c->hold_at($n3, 'writer-checks-itself');
$c->comes_to_be($n1, q(SELECT state FROM quorum.health WHERE check_name = 'successor'), 'warning', 'a marked member is no successor, even if it is the best');
is(after_kill($n2, $n1, sub { $c->release_at($n3, 'writer-checks-itself') }), 'n3', 'a sound member takes over, although the marked one leads');
is(sql($n3, 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v'), 3, 'and builds on the good row');
$c->restart($n2);
$c->settle;
sql($n3, q(SELECT quorum.resync_table('t')));
all_name($n1, 'after its repair the member is the successor again');

# ---------- a member that is copying tables ----------

my $quorum = q(SELECT state, detail FROM quorum.health WHERE check_name = 'quorum');

move_to($n1);
$c->leave_behind($n3, sub { });
$c->hold_at($n3, 'catch-up-loaded');
$c->restart($n3);
$c->wait_held_at($n3, 'catch-up-loaded');
$c->comes_to_be($_, $quorum, 'warning|2 of 3 voting members reached, n1 leads; not counted while copying tables: n3',
	'a member that is copying tables does not count, says ' . $_->name) for $n1, $n2;
$c->comes_to_be($n1, $successor, 'warning|no member could take over: without the writer, 1 of 3 voting members are no majority', 'so there is no successor');

# The member that copies still answers the leader, so has_quorum stays true without n2.
my $writer = q(SELECT state, detail FROM quorum.health WHERE check_name = 'writer' AND node_name IS NULL);
my $raft_worker = sql($n2, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));
my $n4 = $c->add_node;

$n4->start;
sql($n4, 'CREATE EXTENSION pg_quorum');
my $join = $c->join_sql($n1);

kill 'STOP', $raft_worker;
$c->comes_to_be($n1, $quorum, 'critical|2 of 3 voting members reached, n1 leads; not counted while copying tables: n3; no majority can store a commit',
	'it is critical if the other member hangs');
kill 'CONT', $raft_worker;
$c->kill9($n2);
$c->comes_to_be($_, $quorum, 'critical|1 of 3 voting members reached, n1 leads; not counted while copying tables: n3; no majority can store a commit',
	'or is down, says ' . $_->name) for $n1, $n3;
$c->comes_to_be($n1, $writer, 'critical|n1 is the writer, but no majority can store a commit', 'the writer is not said to take writes');
$c->fails_with($n1, q(SET quorum.commit_timeout = '1s'; INSERT INTO t VALUES (3, 0)), '08007',
	undef, 'and indeed commits nothing');
$c->fails_with($n4, $join, '08006', qr/no answer in time.*HINT: .*only while it can commit/s, 'a join that fails for this reason does not blame the port');
$n4->stop;
$c->remove_node($n4);

$c->release_at($n3, 'catch-up-loaded');
$c->comes_to_be($n1, $quorum, 'warning|2 of 3 voting members reached, n1 leads', 'the end of the copy restores the majority');
$c->comes_to_be($n1, 'INSERT INTO t VALUES (4, 0) RETURNING id', 4, 'and commits succeed');
$c->restart($n2);
$c->comes_to_be($n1, $quorum, 'ok|3 of 3 voting members reached, n1 leads', 'all count when they have their tables');

# A member that is rebuilt copies tables too, but keeps its log.
$c->settle;
$c->hold_at($n3, 'rebuild-loaded');
my $rebuilding = $c->session($n3);

$rebuilding->query_until(qr/go/, "\\echo go\nSELECT quorum.rebuild();\n");
$c->wait_held_at($n3, 'rebuild-loaded');
$c->kill9($n2);
$c->comes_to_be($n1, $quorum, 'warning|1 of 3 voting members reached, n1 leads; not counted while copying tables: n3',
	'a majority that depends on a member which is being rebuilt is only a warning');
$c->comes_to_be($n1, 'INSERT INTO t VALUES (5, 0) RETURNING id', 5, 'since commits succeed');
$c->restart($n2);
$c->release_at($n3, 'rebuild-loaded');
$rebuilding->query('SELECT');
$rebuilding->quit;

done_testing();
