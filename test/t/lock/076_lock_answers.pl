# What sessions are told is true: an error means that nothing was acquired, or says
# that it took effect; a lock that is lost is not called safe, nor acquired again by
# counting, however late this server hears of it.
#
# Set-up: quorum.lease_timeout, since leases have to run out.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, faults => 1, conf => q(
quorum.lease_timeout = '2s'
));

$c->ready_made;
$c->ddl('CREATE TABLE seen (id int PRIMARY KEY); CREATE SEQUENCE counter');

my $leader = $c->wait_for_leader;
my ($here, $there) = $c->others($leader);

sub worker_pid
{
	my ($node, $kind) = @_;

	return $node->safe_psql($db, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum $kind worker'");
}

sub session { return $c->session(@_); }
sub state_of_error { return $c->state_of_error(@_); }

sub is_free
{
	my ($key, $what) = @_;

	ok(QuorumCluster::poll(sub { $c->ask($there, "SELECT quorum.try_advisory_lock('$key') > 0") eq 't' }, 30), $what);
}

# --- the request is in the log, and this server does not get to apply it ---

my $s = session($here);
my $lease = $here->safe_psql($db, q(SELECT quorum.lease_open('10 min')));
my $spare = $here->safe_psql($db, q(SELECT quorum.lease_open('10 min')));
$here->safe_psql($db, "SELECT quorum.advisory_lock('kept', '$lease')");
my $held = $here->safe_psql($db, "SELECT quorum.advisory_lock('held', '$lease')");
$c->settle;
# what sessions do at first may need what the apply worker does
$s->query(q(SELECT count(*) FROM quorum.locks));
$s->query(q(SELECT quorum.try_advisory_lock('warm'), quorum.advisory_unlock('warm')));
$c->settle;
my $apply = worker_pid($here, 'apply');
kill 'STOP', $apply;
# rows that whoever is given a lock has to see
$there->safe_psql($db, 'INSERT INTO seen VALUES (1)');
$s->query(q(SET statement_timeout = '1s'));
is(state_of_error($s, "SELECT quorum.advisory_lock('one', '$lease')"), '57014', 'a lock under a lease: not acquired');
is(state_of_error($s, "SELECT quorum.advisory_lock_many('{two,three}', '$lease')"), '57014', 'nor several');
is(state_of_error($s, "SELECT quorum.advisory_lock('four')"), '57014', 'nor a lock of the session');
is(state_of_error($s, "SELECT quorum.election_campaign('boss', 'here')"), '57014', 'nor an election');
is(state_of_error($s, "SELECT quorum.election_campaign('boss 2', 'here', '1 min', '$lease')"), '57014', 'nor that of a lease');
is(state_of_error($s, "SELECT quorum.advisory_unlock_token('held', $held)"), '40003', 'a lock was released');
is(state_of_error($s, "SELECT quorum.lease_close('$spare')"), '40003', 'a lease was closed');
my $token = $there->safe_psql($db, "SELECT quorum.advisory_lock('five', '$lease')");
is(state_of_error($s, "SELECT quorum.advisory_unlock_token('five', $token)"), '57014',
	'a token that this server has not heard of yet is not called bad');
is(state_of_error($s, "SELECT quorum.check_fence('five', $token)"), '57014', 'nor stale');
is($s->query("SELECT quorum.advisory_unlock_token('five', $token + 1000000000)"), 'f', 'one that is made up is');
is(state_of_error($s, "SELECT quorum.advisory_lock_many('{more,kept}', '$lease')"), '40003', 'a second hold of a lease stays, and says so');

# without a statement_timeout that would end these waits
for ([ lock_timeout => '55P03', q(advisory_lock('six')) ], [ lock_timeout => '55P03', "advisory_lock('seven', '$lease')" ],
	[ 'quorum.commit_timeout' => '55000', q(try_advisory_lock('eight')) ], [ 'quorum.commit_timeout' => '(40003|55000)', q(lease_open('1 s')) ],
	[ 'quorum.read_timeout' => '55000', "check_fence('five', $token)" ])
{
	my ($setting, $state, $call) = @$_;

	like(($c->try_sql($here, "SET statement_timeout = '30s'; SET $setting = '200ms'; SELECT quorum.$call"))[0], qr/^$state$/, "$setting ends " . $call =~ s/, .*/)/r);
}
is_free($_, "$_ is free") for qw(one two three four held six seven eight);
is(($c->try_sql($there, "SELECT quorum.lease_renew('$spare')"))[0], '22023', 'the lease is closed');
ok(QuorumCluster::poll(sub { $c->ask($there, "SELECT quorum.election_campaign('$_', NULL, '0') > 0") eq 't' }, 30),
	"$_ is vacant") for 'boss', 'boss 2';
kill 'CONT', $apply;
$c->settle;
is($s->query("SELECT quorum.election_resign('boss')"), 'f', 'the session leads nothing');
is($s->query("SELECT quorum.advisory_unlock('four')"), 'f', 'and holds nothing');
$s->quit;

# --- the campaign was won, and saying so failed ---

$s = session($here);
$here->safe_psql($db, q(
	SET allow_system_table_mods = on;
	ALTER FUNCTION quorum._submit_statement(text) RENAME TO kept;
	CREATE FUNCTION quorum._submit_statement(sql text) RETURNS text LANGUAGE plpgsql AS
		$$ BEGIN RAISE EXCEPTION USING ERRCODE = '54000'; END $$;
));
is(state_of_error($s, q(SELECT quorum.election_campaign('boss', 'x'))), '54000', 'an error after the election');
is(state_of_error($s, "SELECT quorum.election_campaign('boss 2', 'x', '1 min', '$lease')"), '54000', 'under a lease, too');
$here->safe_psql($db, q(
	SET allow_system_table_mods = on;
	DROP FUNCTION quorum._submit_statement(text);
	ALTER FUNCTION quorum.kept(text) RENAME TO _submit_statement;
));
is($s->query("SELECT quorum.election_resign('boss')"), 'f', 'nothing is led after that');
ok(QuorumCluster::poll(sub { $c->ask($there, "SELECT quorum.election_campaign('$_', NULL, '0') > 0") eq 't' }, 30),
	"$_ is vacant") for 'boss', 'boss 2';
is(state_of_error($s, q(SELECT quorum.election_campaign('boss', repeat('x', 1048577)))), '54000', 'a value that is too long');

# what a former leader says of itself comes too late
$token = $s->query(q(SELECT quorum.election_campaign('boss', 'first')));
is($s->query("SELECT quorum.election_resign('boss')"), 't', 'resigned');
my $second = $there->background_psql($db);
my $later = $second->query(q(SELECT quorum.election_campaign('boss', 'second')));
$s->query(q(SELECT quorum.election_observe('boss')));
$s->query("SELECT quorum._submit_statement(\$\$SELECT quorum._election_value('boss', $token, 'late')\$\$)");
unlike($s->query('SELECT 1') . $s->query('SELECT 2'), qr/"token":$token\b/, 'it is not told');
# psql would print later notifications among the results of other queries
$s->query('UNLISTEN *');
is($s->query(q(SELECT token, value FROM quorum.election_leader('boss'))), "$later|second", 'nor does it count');
$second->quit;

# --- lost while this server was not there, and it hears of its renewal first ---

$token = $s->query(q(SELECT quorum.advisory_lock('away')));
is($s->query(q(SELECT quorum.lock_safe_time() > '0')), 't', 'held, and safe');
my $unaware = session($here);
$unaware->query(q(SELECT quorum.advisory_lock('given up'), quorum.advisory_lock('cancelled')));
$c->settle;
$apply = worker_pid($here, 'apply');
my $raft = worker_pid($here, 'raft');
kill 'STOP', $apply, $raft;
my $rival = session($there);
cmp_ok($rival->query(q(SELECT quorum.advisory_lock('away'))), '>', $token, 'another one has got it');
kill 'CONT', $raft;
$c->wait_until('it is back', sub {
	$c->ask($leader, sprintf "SELECT m.match_index = s.last_index FROM quorum.members m, quorum.status s WHERE m.node_name = '%s'", $here->name) eq 't' });
is($s->query(q(SELECT quorum.lock_safe_time() > '0')), 'f', 'nothing is safe');
$s->query("SET quorum.commit_timeout = '2s'");
is(state_of_error($s, q(SELECT quorum.advisory_lock('away'))), '55000', 'nor acquired again by counting');
$s->query('RESET quorum.commit_timeout');
is($unaware->query(q(SELECT quorum.advisory_unlock('given up'))), 'f', 'an unlock does not say that its lock was held');
$unaware->query(q(SET statement_timeout = '100ms'));
is(state_of_error($unaware, q(SELECT quorum.advisory_unlock('cancelled'))), '57014', 'one that waits to know can be cancelled');
$unaware->quit;
kill 'CONT', $apply;
$c->settle;
is($s->query(q(SELECT quorum.lock_safe_time() > '0')), 'f', 'nor when it is known to be lost');
is($s->query(q(SELECT count(*) FROM quorum.lost_locks())), '1', 'which can be asked');
is($s->query(q(SELECT quorum.try_advisory_lock('away') IS NULL)), 't', 'it is the other one\'s');
$_->quit for $s, $rival;

# --- lost to quorum.lock_max_hold, while the tables here lag ---

$s = session($here);
$s->query(q(SELECT quorum.advisory_lock('kept long')));
$s->query(q(SET quorum.lock_max_hold = '2s'; SELECT quorum.advisory_lock('brief')));
$c->settle;
kill 'STOP', $apply;
is_free('brief', 'a lock has reached its limit');
is($s->query(q(SELECT quorum.advisory_unlock('brief'))), 'f', 'and its unlock says so');
kill 'CONT', $apply;
$c->settle;
is($s->query(q(SELECT quorum.advisory_unlock('kept long'))), 't', 'unlike that of a lock without a limit');
$s->quit;

# --- broken within its safe time, while the tables here lag ---

$here->safe_psql($db, q(ALTER SYSTEM SET quorum.lease_timeout = '1min'; SELECT pg_reload_conf()));
$c->wait_until('the lease is long', sub {
	$c->ask($here, q(SELECT quorum.advisory_xact_lock('long') > 0 AND quorum.lock_safe_time() > '10s')) eq 't' });
my $watcher = PlainSession->new($here);

# Releases that wait together go into one entry. An unlock waits a second for the leader, so a slower attempt does not count.
sub unlocks_after_break
{
	my @keys = @_;
	my %holder = map { $_ => PlainSession->new($here) } @keys;
	my $pids = join ', ', map { $_->must('SELECT pg_backend_pid()') } values %holder;
	my @answers;

	$c->wait_until('the leader answers in time', sub {
		$holder{$_}->must("SELECT quorum.advisory_lock('$_')") for @keys;
		$c->settle;
		kill 'STOP', $apply;
		$leader->safe_psql($db, q(SELECT quorum.break_lock('broken', 'a test')));
		my $begun = QuorumCluster::now();
		kill 'STOP', $raft;
		$holder{$_}->post("SELECT quorum.advisory_unlock('$_')") for @keys;
		$c->wait_until('all are posted', sub {
			$watcher->must("SELECT count(*) FROM pg_stat_activity
				WHERE pid IN ($pids) AND query ~ 'unlock' AND (wait_event_type = 'Extension' OR state = 'idle')") == @keys });
		kill 'CONT', $raft;
		@answers = map { $holder{$_}->result($QuorumCluster::PATIENCE_S) } @keys;
		kill 'CONT', $apply;
		return QuorumCluster::now() - $begun < 1;
	});
	return join ', ', map { $_->{rows} . ($_->{notices} =~ /was taken away/ ? ' and a warning' : '') } @answers;
}

is(unlocks_after_break('broken'), 'f and a warning', 'the unlock of a broken lock says so');
is(unlocks_after_break(qw(before broken after)), 't, f and a warning, t', 'also beside the releases of other locks');

# --- a member that has stopped at an entry takes no lock from the others, and says so ---

$here->safe_psql($db, q(ALTER SYSTEM SET quorum.debug_apply_fails = 'seen'));
$here->reload;
$c->wait_until('it has stopped', sub {
	$there->safe_psql($db, 'UPDATE seen SET id = id + 1');
	$c->ask($here, 'SELECT count(stopped_index) FROM quorum.members') eq '1' });
$token = $there->safe_psql($db, "SELECT quorum.advisory_xact_lock('fence')");
is(($c->try_sql($here, "SET statement_timeout = '30s'; SELECT $_"))[0], '55000', 'stopped: ' . s/\(.*//r)
  for 'pg_try_advisory_lock(7)', q(quorum.advisory_lock('fence')),
  "quorum.check_fence('fence', $token)", q(quorum.lease_open('1 s'));
is(($c->try_sql($here, q(SET statement_timeout = '30s'; SELECT setval('counter', 5))))[0], '25006', 'stopped: setval');
is(($c->try_sql($there, "SELECT quorum.check_fence('fence', $token)"))[0], '', 'it has made no token stale');
is($here->safe_psql($db, "SELECT quorum.lease_renew('$lease') > '0'"), 't', 'a lease can still be renewed there');
$here->safe_psql($db, 'ALTER SYSTEM RESET quorum.debug_apply_fails');
$here->reload;

# --- the member's log fails at the entry that grants a lock ---

for ([ 'an advisory lock', q(SELECT quorum.advisory_lock('failing')) ],
	[ 'a locking clause', 'SET quorum.row_locks = cluster; SELECT FROM seen FOR UPDATE' ])
{
	my ($what, $sql) = @$_;

	$c->settle;
	$s = session($here);
	$c->fault($here, 'eio');
	is(state_of_error($s, $sql), '55000',
		"$what on a member whose log fails: not acquired, and no outcome is unknown");
	$s->quit;
	$c->no_fault($here, 'eio');
	$here->stop('fast');
	$c->restart($here);
	$c->wait_for_leader;
}
is_free('failing', 'that lock is free');

$c->settle;
$c->tables_equal([qw(quorum.lock_grant quorum.lock_memory quorum.lock_lease quorum.lock_loss quorum.election_value)],
	'tables equal');

done_testing();
