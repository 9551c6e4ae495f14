# quorum.waits and "pg_quorum status" name the member, the process and the query that a session
# waits for. A role for monitoring sees the members' lag by the usual queries.
#
# Set-up: quorum.max_apply_delay and a wait point, so that the reports in the way are not canceled.
# Set-up: quorum.max_member_lag, so that a member which is held stays in service.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1, wait_points => 1,
	conf => "quorum.max_apply_delay = '5min'\nquorum.max_member_lag = 0\n");
my ($n1, $n2, $n3) = $c->nodes;

$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int PRIMARY KEY);
	CREATE ROLE app LOGIN; CREATE ROLE exporter LOGIN IN ROLE pg_monitor');
$c->wait_until('n1 writes', sub { !($c->try_sql($n1, q(SELECT quorum.move_writer('n1'))))[0] });

sub session
{
	my $session = PlainSession->new($_[0]);

	($session->{pid}) = $session->must('SELECT pg_backend_pid()');
	$session->must($_[1]) if $_[1];
	return $session;
}

sub awaited_by
{
	return "SELECT wait_event, awaited_member, awaited_pid, awaited_query FROM quorum.waits "
	  . "WHERE pid = $_[0]{pid}";
}

sub succeeds { is($_[0]->result($QuorumCluster::PATIENCE_S)->{state}, '', $_[1]); }

sub command
{
	my $node = shift;

	return (run_command([ 'pg_quorum', '-d', $node->connstr($db), @_ ]))[0];
}

# --- a schema change behind reports on the readers ---

my %reports = map { $_->name => session($_, 'BEGIN; TABLE t /* report */') } $n2, $n3;
my $client = session($n1);

$c->hold_at($_, 'patient-trial') for $n2, $n3;
$client->post('ALTER TABLE t ADD v int');
$c->wait_until('it waits for a report', sub {
	my ($event, $name, $pid, $query) = split /\|/, $c->ask($n1, awaited_by($client));

	return $query && $event eq 'QuorumMember' && $query =~ /report/
	  && $pid == $reports{$name}{pid} && $name;
});
pass('quorum.waits names member, process and query');
ok(QuorumCluster::poll(sub { command($n1, 'status') =~
	/^Process $client->{pid} waits for member n[23] \(QuorumMember\), process \d+: BEGIN; TABLE t/m
}), 'so does status');
$c->comes_to_be($n1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $client->{pid}",
	QuorumCluster::major() >= 17 ? 'QuorumMember' : 'Extension', 'pg_stat_activity has the event');
$c->comes_to_be($n1, "SET ROLE app;
		SELECT awaited_pid > 0, awaited_query FROM quorum.waits WHERE pid = $client->{pid}",
	't|<insufficient privilege>', "a role without rights sees no other role's query");
$c->comes_to_be($n1,
	"SET ROLE exporter; SELECT awaited_query FROM quorum.waits WHERE pid = $client->{pid}",
	'BEGIN; TABLE t /* report */', 'pg_monitor does');
$c->fails_with($n1, "SET ROLE app; SELECT quorum.$_", '42501', undef, "nor by $_")
  for q(__awaited_for('exporter')), q(_ask_briefly('n2', 'SELECT 1'));
$_->must('ROLLBACK') for values %reports;
succeeds($client, 'the schema change goes on');
$c->release_at($_, 'patient-trial') for $n2, $n3;

# --- a commit that waits for a member to apply it ---

$c->settle;
$c->hold_apply($n3, 'on');
$client->post('SET quorum.write_consistency = applied_all; INSERT INTO u VALUES (1)');
my $apply = $c->ask($n3, 'SELECT quorum._apply_pid()');
ok(QuorumCluster::poll(sub { $c->ask($n1,
		awaited_by($client)) =~ /^QuorumMembersApply\|n3\|$apply\|/ }),
	"a commit waits for that member's apply worker");
$c->hold_apply($n3, 'off');
succeeds($client, 'and goes on');

# --- roles for monitoring ---

my $check =
  q(SELECT state, detail ~ ': exporter$' FROM quorum.health WHERE check_name = 'monitoring');
my $replay_lag =
  q(SELECT CASE WHEN NOT pg_is_in_recovery() OR pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn()
	THEN 0 ELSE extract(epoch FROM now() - pg_last_xact_replay_timestamp()) END);

sub as_exporter { return $_[0]->safe_psql($db, $_[1], extra_params => [qw(-U exporter)]); }

is($c->ask($n2, $check), 'warning|t', 'health names a role with pg_monitor that sees no lag');
$c->ddl('CREATE SCHEMA quorum_monitor AUTHORIZATION app');
$c->fails_with($n1, q(SELECT quorum.set_up_monitoring('exporter')), '42501', undef,
	"another role's schema is refused");
$c->ddl(q(DROP SCHEMA quorum_monitor; ALTER ROLE exporter SET search_path = "My Own", public));
$c->fails_with($n1, q(SELECT quorum.set_up_monitoring('nobody')), '42704', undef,
	'so is an unknown role');
command($n1, qw(monitor exporter)) for 1, 2;
$c->settle;
is($c->ask($n2, $check), '', 'the command ends the warning');
is(as_exporter($n2, 'SHOW search_path'), 'quorum_monitor, pg_catalog, "My Own", public',
	'the role keeps its schemas');
is(join(' ', map {
	as_exporter($_, 'SELECT pg_is_in_recovery(), count(*) FROM pg_stat_replication')
} $c->nodes),
	'f|2 t|0 t|0', 'it sees a primary and two standbys');
is($c->ask($n2, 'SELECT pg_is_in_recovery()'), 'f', 'other roles do not');
is(($n2->psql($db, 'SELECT pg_is_wal_replay_paused(), pg_get_wal_replay_pause_state()',
	extra_params => [qw(-U exporter)]))[1], 'f|not paused', 'what is asked of a standby works');

# What the role creates would go into the first schema of its path.
$c->fails_with($n1, 'SELECT quorum.set_up_monitoring(current_user)', '0A000', qr/pg_monitor/,
	'a superuser is refused');
$c->ddl(q(CREATE ROLE probe LOGIN; CREATE TABLE beat (at date); ALTER TABLE beat OWNER TO probe));
$n1->safe_psql($db, q(SELECT quorum.alter_system('search_path', 'public, extensions')));
$c->comes_to_be($n1, q(SELECT value FROM quorum._loaded_settings() WHERE key = 'search_path'),
	'public, extensions', 'the servers have a path of their own');
like(($c->try_sql($n1, q(SELECT quorum.set_up_monitoring('probe'))))[2],
	qr/WARNING.*"probe" owns objects/, 'an owner of tables is warned');
is($n1->safe_psql($db, 'SHOW search_path', extra_params => [qw(-U probe)]),
	'quorum_monitor, pg_catalog, public, extensions', "a role keeps the servers' path");

$c->hold_apply($n3, 'on');
$n1->safe_psql($db, 'INSERT INTO u VALUES (2)');
ok(QuorumCluster::poll(sub { as_exporter($n3, $replay_lag) > 2 }), 'the lag shows on the reader');
ok(QuorumCluster::poll(sub { as_exporter($n1, q(SELECT application_name FROM pg_stat_replication
	WHERE replay_lag > '2 s' AND replay_lsn < sent_lsn)) eq 'n3' }), 'and on the writer');
$c->hold_apply($n3, 'off');
ok(QuorumCluster::poll(sub { as_exporter($n3, $replay_lag) == 0 }), 'and goes');

# --- locks, where all members write ---

$c->ddl(q(SELECT quorum.set_writers('all')));
my $holder = session($n2, q(BEGIN; SELECT quorum.advisory_xact_lock('k')));
my $waiter = session($n3);

$waiter->post(q(SELECT quorum.advisory_xact_lock('k')));
$c->comes_to_be($n3, awaited_by($waiter),
	"QuorumLock|n2|$holder->{pid}|BEGIN; SELECT quorum.advisory_xact_lock('k')",
	'a lock has its holder');
ok(QuorumCluster::poll(sub { command($n3, 'status') =~ /waits for member n2 \(QuorumLock\)/ }),
	'which status names too');
$holder->must('COMMIT');
succeeds($waiter, 'and is granted');

$holder->must('BEGIN; ALTER TABLE u ADD w int');
$c->settle;
$waiter->post('INSERT INTO u VALUES (3)');
$c->comes_to_be($n3, awaited_by($waiter),
	"QuorumDdlLock|n2|$holder->{pid}|BEGIN; ALTER TABLE u ADD w int",
	'a DDL lock has its schema change');
$holder->must('ROLLBACK');
succeeds($waiter, 'and ends with it');

# --- a reader that is cut off ---

$_->stop('immediate') for $n1, $n2;
ok(QuorumCluster::poll(sub { as_exporter($n3, $replay_lag) > 2 }),
	'a member without a majority is as old as its last contact');

done_testing();
