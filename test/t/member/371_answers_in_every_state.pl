# Each question about the cluster, in each state of a server that is, was or is to be a member, gets
# the cluster's answer or an error. Views and functions are taken from the catalog. A witness follows changes of roles.
# Each kind of operation has the outcome that StateMatrix.pm lists; 550_answers_in_rare_states.pl
# has its other rows.
#
# Set-up: max_prepared_transactions, wal_level, for a prepared transaction and a feed.
# Set-up: quorum.peers, quorum.secret_file, for a server that has yet to join.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: quorum.debug_apply_fails, to stop a member.
# Set-up: replicate_ddl = off, for roles on the witness.
use strict;
use warnings;

use File::Path qw(rmtree);
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use StateMatrix;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1,
	conf => "max_prepared_transactions = 2\nwal_level = logical\nquorum.secret_file = '$secret'\nquorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE app LOGIN; GRANT ALL ON t TO app; CREATE PUBLICATION p FOR TABLE t;
	SELECT quorum.create_feed('feed', 'p')));
$c->ddl($StateMatrix::SCHEMA);

# Changes each answer, so that an old one does not pass.
my ($round, $lease, $xact, $held, $elected) = 0;
sub go_on
{
	$n1->safe_psql($db, "ROLLBACK PREPARED 'g$round'; SELECT quorum.lease_close('$lease')") if $round;
	$round++;
	$lease = $n1->safe_psql($db, "SELECT quorum.lease_open('10 min', 'l$round')");
	$xact = $n1->safe_psql($db, "SET quorum.idempotency_key = 'k$round'; INSERT INTO t VALUES (-$round); SELECT quorum.last_xact_id()");
	($held, $elected) = split /\n/, $n1->safe_psql($db, "SELECT quorum.advisory_lock('held', '$lease');
		SELECT quorum.election_campaign('chief', 'v$round', lease => '$lease')");
	$n1->safe_psql($db, "SELECT quorum.register_set('r$round', '1');
		SELECT quorum.start_saga('s$round', '{NULL}'); CREATE TABLE t$round ();
		BEGIN; INSERT INTO t VALUES ($round); PREPARE TRANSACTION 'g$round'");
}

# These describe the server that is asked, and have to answer in any state.
my @own = qw(add_table_progress clock_status drift dump health index_job join_progress lamport_counters maintenance_jobs members metrics
  status transaction_progress verify_progress waits write_set_usage kept_rows);
our @own_calls = qw(check_database _cluster cluster_version);
my @relations = split /\n/, $n1->safe_psql($db, q(SELECT relname FROM pg_class WHERE relnamespace = 'quorum'::regnamespace AND relname !~ '^_'
	AND (relkind = 'v' AND relname NOT IN (SELECT name FROM quorum._own_table)
		OR has_table_privilege('public', oid, 'SELECT')) ORDER BY 1));
push @own, grep { /^stat_/ } @relations;
my %is_own = map { $_ => 1 } @own;

# The functions that tell of the cluster's state, each with a call.
sub calls
{
	return (election_leader => "value FROM quorum.election_leader('chief')", register_get => "quorum.register_get('r$round')",
		xact_status => "quorum.xact_status('$xact')",
		lease_renew => "quorum.lease_renew('$lease') IS NULL", check_fence => "quorum.check_fence('held', $held) IS NULL",
		election_check_fence => "quorum.election_check_fence('chief', $elected) IS NULL",
		feed_changes => "count(*) FROM quorum.feed_changes('feed')");
}

sub questions
{
	my %calls = calls();

	return ((map { "SELECT count(*) FROM quorum.$_" } grep { !$is_own{$_} } @relations), 'SELECT gid FROM pg_prepared_xacts',
		map { "SELECT $calls{$_}" } sort keys %calls);
}

# The other functions that are not immutable. These describe the server, the session or their arguments.
my @local_functions = qw(capture_copied_rows check_database cluster_version current_token current_xact_id current_xact_id_if_assigned currval
  election_observe hlc_in_range_interval hlc_mi_interval hlc_now hlc_observe hlc_pl_interval interval_pl_hlc is_writer lamport_drop lamport_observe
  lamport_tick lamport_value last_xact_id lastval lock_safe_time lost_locks next_id pg_get_publication_tables pg_sequence_last_value prepare_gid
  hlc_mi_interval_operand hlc_pl_interval_operand hlc_watermark interval_pl_hlc_operand
  discard_kept_rows kept_record local_prepared_xacts pg_current_wal_lsn pg_current_wal_flush_lsn
  pg_logical_slot_peek_changes pg_logical_slot_peek_binary_changes
  read_info require_version snapshot_index table_digest transaction_hlc transaction_was_duplicate vclock_recv vclock_send);

# These have checks of their own below.
my @guards = qw(dumped_state require_writer verify);

# These change something, or wait for it.
my @commands = qw(add_database add_schema add_table advisory_lock advisory_lock_many advisory_lock_shared advisory_unlock advisory_unlock_all
  advisory_unlock_shared advisory_unlock_token advisory_xact_lock advisory_xact_lock_shared alter_member break_lock cancel_maintenance_job cancel_saga confirm_feed
  create_cluster create_feed drop_feed election_campaign election_resign execute_ddl execute_on fail_step fence_table finish_restore finish_step
  force_new_cluster join_cluster join_token lease_close lease_open leave_cluster move_writer nextval
  pg_advisory_lock pg_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_all pg_advisory_unlock_shared pg_advisory_xact_lock
  pg_advisory_xact_lock_shared pg_logical_emit_message pg_notify pg_try_advisory_lock pg_try_advisory_lock_shared pg_try_advisory_xact_lock
  pg_try_advisory_xact_lock_shared rebuild register_cas register_delete register_set remove_member remove_schema remove_table resolve_conflict
  resolve_prepared_xacts resync_large_objects resync_table retry_saga run_saga set_merge
  set_merge_function
  set_databases set_writers setval skip_entry skip_step start_saga transfer_leadership try_advisory_lock try_advisory_lock_shared try_advisory_xact_lock
  try_advisory_xact_lock_shared allow_drift disallow_drift declare_local
  undeclare_local fail_permanently set_saga_retry unfence_table wait_for wait_sent
  grant_read revoke_read alter_system drain set_hba_rules set_up_monitoring
  pg_copy_logical_replication_slot pg_logical_slot_get_changes pg_logical_slot_get_binary_changes
  pg_replication_slot_advance);

# $timeout: for each question. They are rolled back, since a transaction that has checked a fence commits as a write.
sub answers
{
	my ($node, $timeout) = @_;
	my $session = PlainSession->new($node, '-c statement_timeout=' . ($timeout // '1min'));

	return map {
		my $result = $session->run("BEGIN; $_");

		$session->must('ROLLBACK');
		'is ' . ($result->{state} || $result->{rows});
	} questions();
}

# $refusal: what may come in place of the answer. A removed member has always had 25006 for requests.
sub examine
{
	my ($node, $state, $refusal) = @_;
	my @questions = questions();
	my $wrong;

	$refusal //= '55000';
	QuorumCluster::poll(sub {
		my ($right, $got) = map { [ answers($_) ] } $n1, $node;

		$wrong = join '', map { "$questions[$_] $got->[$_], and in the cluster $right->[$_]\n" }
		  grep { $right->[$_] =~ /^is \d\w{4}$/ || ($got->[$_] ne $right->[$_] && $got->[$_] !~ /^is ($refusal)$/) } 0 .. $#questions;
		return $wrong eq '';
	}, 15, 1_000_000);
	is($wrong, '', "$state: no wrong answer");
	describes_itself($node, $state);
}

# One that lags may wait in vain. Its views, and what reads them, may answer as of its applied index.
# The registers that it lists are those that it has accepted.
sub examine_lagging
{
	my ($node, $state, $former, $right) = @_;
	my @questions = questions();
	my @got = answers($node, '1s');

	is(join('', map { "$questions[$_] $got[$_], and in the cluster $right->[$_]\n" } grep {
		$got[$_] ne $right->[$_] && $got[$_] !~ /^is (55000|25006|57014|Q0010)$/
		  && "$questions[$_] $got[$_]" !~ /quorum\.registers is \d$/
		  && ($got[$_] ne $former->[$_] || $questions[$_] !~ /FROM quorum\./) } 0 .. $#questions), '', "$state: no wrong answer");
	describes_itself($node, $state);
}

sub describes_itself
{
	my ($node, $state) = @_;

	# A query of no relation that does more than call a function counts as a read, and may wait.
	is(($c->try_sql($node, join '', map({ "SELECT count(x) FROM quorum.$_ x;" } @own),
		map { "SELECT quorum.$_();" } @own_calls))[2], '', "$state: it describes itself");
}

sub cannot_finish
{
	$c->fails_with($_[0], "$_ PREPARED 'g$round'", '08006', undef,
		"$_[1]: $_ PREPARED does not deny the transaction") for qw(COMMIT ROLLBACK);
}

sub gives_no_all_clear
{
	my ($node, $state) = @_;

	$c->fails_with($node, "SELECT quorum.$_()", '55000', undef, "$state: $_() does not pass") for qw(require_writer verify);
	$c->fails_with($node, 'TABLE pg_prepared_xacts', '55000', qr/HINT/, "$state: no list of prepared transactions");
}

sub gives_no_backup
{
	my ($node, $state, $reason) = @_;

	command_fails_like([ 'pg_dump', '-d', $node->connstr($db) ], $reason, "$state: it gives no dump of an empty database");
	command_fails_like([ 'pg_quorum', '-d', $node->connstr($db), 'backup', "$secret.backup" ], qr/back up another one/, "$state: nor a base backup");
}

sub check_is_critical { is(system_log('pg_quorum', '-d', $_[0]->connstr($db), 'check') >> 8, 2, "$_[1]: pg_quorum check is critical"); }
sub join_as { $_[0]->safe_psql($db, sprintf "SELECT quorum.join_cluster('%s', kind => '%s')", $c->address($n1), $_[1]); }

StateMatrix::check($n2, 'serving');
go_on();
examine($n2, 'data member', 'none');

is_deeply([ sort split /\n/, $n1->safe_psql($db, q(SELECT DISTINCT proname FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND proname !~ '^_'
		AND provolatile <> 'i' AND prorettype <> 'trigger'::regtype)) ],
	[ sort @local_functions, @guards, @commands, keys %{ { calls() } } ], 'each public function is in one of the lists of this test');

# --- a data member that falls behind ---

my $y = $c->add_node(name => 'y', conf => "quorum.debug_apply_fails = 'poison'\n");
$y->start;
$y->safe_psql($db, 'CREATE EXTENSION pg_quorum');
join_as($y, 'data');
$c->ddl('CREATE TABLE poison (id int PRIMARY KEY)');
my @former = answers($n1);
$n1->safe_psql($db, 'INSERT INTO poison VALUES (1)');
$c->wait_until('it has stopped', sub { $c->ask($y, 'SELECT count(stopped_index) FROM quorum.members') });
go_on();
my @right = answers($n1);
examine_lagging($y, 'stopped', \@former, \@right);
StateMatrix::check($y, 'cannot_apply');

$y->stop;
$y->append_conf('postgresql.conf', "quorum.debug_apply_fails = ''\n");
$y->start;
$c->settle;
$y->stop;
@former = @right;
go_on();
@right = answers($n1);
$_->stop for $n1, $n2;
$y->start;
examine_lagging($y, 'in a minority', \@former, \@right);
StateMatrix::check($y, 'minority');
$y->stop;
$_->start for $n1, $n2;
$c->wait_for_leader;

# Clients are let in while the workers start.
for my $point (qw(log-opened apply-starting))
{
	local @own_calls = grep { $_ ne 'check_database' } @own_calls;    # It reads the schema, and so waits for the log's replay.

	$c->hold_at($y, $point);
	$y->start;
	$c->wait_held_at($y, $point);
	examine_lagging($y, "held at $point", \@former, \@right);
	is($y->safe_psql($db, $_), $n1->safe_psql($db, $_), "held at $point: $_")
	  for 'SELECT cluster_id FROM quorum.status', 'SELECT node_name FROM quorum.members ORDER BY 1';
	StateMatrix::check($y, $point eq 'log-opened' ? 'minority' : 'apply_starting');
	$y->stop('immediate');
	$c->release_at($y, $point);
}

my $meta = $y->data_dir . '/pg_quorum/log/meta';
my $garbage = "\xa5" x -s $meta;
truncate $meta, 0;
append_to_file($meta, $garbage);
$y->start;
$c->wait_until('it is fenced', sub { $c->ask($y, 'SELECT role FROM quorum.status') eq 'fenced' });
examine($y, 'fenced');
StateMatrix::check($y, 'fenced');
cannot_finish($y, 'fenced');
gives_no_all_clear($y, 'fenced');
$y->stop('immediate');
$c->remove_node($y);
$n1->safe_psql($db, q(SELECT quorum.remove_member('y')));

# --- one server through its life ---

# The other peer is a server of this test that has not started yet.
my ($x, $w) = map { $c->add_node(name => $_) } qw(x w);
$x->append_conf('postgresql.conf', sprintf "quorum.peers = '%s, %s'\n", $c->address($x), $c->address($w));
$x->start;
$c->fails_with($x, 'TABLE pg_prepared_xacts', '55000', qr/HINT/, 'wiped: no list of prepared transactions, from the start');
$c->wait_until('it has the extension', sub { ($c->try_sql($x, 'CREATE EXTENSION IF NOT EXISTS pg_quorum; TABLE quorum.status'))[1] });
examine($x, 'wiped');
StateMatrix::check($x, 'awaiting_peers');
cannot_finish($x, 'wiped');
gives_no_all_clear($x, 'wiped');
gives_no_backup($x, 'wiped', qr/has not joined/);
check_is_critical($x, 'wiped');
like((run_command([ 'pg_quorum', '-d', $x->connstr($db), 'check' ]))[0], qr/waiting for a cluster.*is a loopback address/s, 'wiped: and shows obstacles, too');

# Those that answer describe the server or the session. Those that would change its membership are left out.
my @calls = split /\n/, $x->safe_psql($db, q(SELECT proname FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND pronargs = pronargdefaults
	AND proname !~ '^_|^(create|force_new|leave)_cluster$' ORDER BY 1));
is(join(' ', grep { ($c->try_sql($x, "SELECT quorum.$_()"))[0] eq '' } @calls),
	'capture_copied_rows check_database cluster_version current_token current_xact_id_if_assigned '
	  . 'discard_kept_rows hlc_now hlcmultirange is_writer '
		  . 'last_xact_id local_prepared_xacts next_id '
	  . 'pg_advisory_unlock_all pg_current_wal_flush_lsn pg_current_wal_lsn '
	  . 'read_info resolve_prepared_xacts snapshot_index transaction_hlc transaction_was_duplicate',
	'wiped: other functions without arguments fail');

# Its table sync waits for this lock. It has the default of max_prepared_transactions, as a new server may.
$x->append_conf('postgresql.conf', "quorum.peers = ''\nmax_prepared_transactions = 0\n");
$x->restart;
my @holders = map { $c->session($_) } $n1, $n2;
$_->query('BEGIN; LOCK quorum.resync_state') for @holders;
my $joining = $c->session($x);
$joining->query_until(qr/go/, sprintf "\\echo go\nSELECT quorum.join_cluster('%s', kind => 'read_only');\n", $c->address($n1));
$c->wait_until('it loads', sub { $c->ask($x, 'SELECT count(source) FROM quorum.join_progress') });
examine($x, 'joining');
StateMatrix::check($x, 'joining');
cannot_finish($x, 'joining');
gives_no_all_clear($x, 'joining');
gives_no_backup($x, 'joining', qr/still loading/);
$_->quit for @holders;
$joining->query('SELECT');
$joining->quit;
$c->fails_with($x, 'TABLE pg_prepared_xacts', '55000', qr/lacks 1 of them/, 'a member without room does not deny a prepared transaction');
$x->append_conf('postgresql.conf', "max_prepared_transactions = 2\n");
$x->restart;
$c->wait_until('it has room', sub { $c->ask($x, 'SELECT count(*) FROM pg_prepared_xacts') });
$c->wait_until('the others know', sub { $c->ask($n1, q(SELECT count(*) FROM quorum.health WHERE check_name = 'prepared' AND node_name = 'x')) eq '0' });

go_on();
examine($x, 'read-only', '55000|Q0010');    # it has joined after the feed began
StateMatrix::check($x, 'read_only');
{
	local $ENV{PGAPPNAME} = 'pg_quorum x';
	$c->fails_with($x, $_, '25006', qr/is read-only/, "read-only: a member's application_name does not allow $_")
	  for 'SET ROLE app; INSERT INTO public.t VALUES (100)', 'CREATE TABLE public.u ()', q(SELECT quorum.register_set('x', '1'));
}
$c->fails_with($x, "\\connect template1\nCREATE ROLE kim", '25006', qr/is read-only/, 'read-only: nor does another database');

$n1->safe_psql($db, q(SELECT quorum.remove_member('x')));
$c->wait_until('it knows', sub { $c->ask($x, 'SELECT role FROM quorum.status') eq 'removed' });
go_on();
examine($x, 'removed', '55000|25006');
StateMatrix::check($x, 'removed');
cannot_finish($x, 'removed');
is($c->ask($x, 'SET quorum.allow_stale_state = on; SELECT count(*) FROM quorum.sagas'), $round - 1, 'removed: it shows what it has on request');
command_ok([ 'pg_dump', '-f', '/dev/null', '-d', $x->connstr($db) ], 'removed: it can be dumped');

$x->stop;
rmtree($x->data_dir . '/pg_quorum');
$x->start;
examine($x, 'without its log');
StateMatrix::check($x, 'wiped_log');
check_is_critical($x, 'without its log');
$x->stop('immediate');
$c->remove_node($x);

$n2->backup('copy');
my $copy = PostgreSQL::Test::Cluster->new('copy');
$copy->init_from_backup($n2, 'copy', has_streaming => 1);
$c->adopt_node($copy, PostgreSQL::Test::Cluster::get_free_port());
$c->remove_node($copy);
$copy->start;
examine($copy, 'standby', '55000|25006');
StateMatrix::check($copy, 'standby');
gives_no_all_clear($copy, 'standby');
$copy->promote;
go_on();
examine($copy, 'copy');
StateMatrix::check($copy, 'stopped');
$c->fails_with($copy, 'INSERT INTO t VALUES (100)', '55000', qr/this member is stopped.*is a copy/s, 'copy: its errors agree with its role');
cannot_finish($copy, 'copy');
$copy->stop('immediate');

# --- a witness ---

my $roles = 'CREATE ROLE ops LOGIN SUPERUSER; CREATE ROLE steward LOGIN IN ROLE quorum_admin; CREATE ROLE leaver LOGIN';
$c->ddl("$roles; CREATE ROLE hr CREATEROLE");
$w->start;
$c->only_on($w, "CREATE EXTENSION pg_quorum; $roles; CREATE ROLE keeper LOGIN SUPERUSER");
join_as($w, 'witness');
examine($w, 'witness');
StateMatrix::check($w, 'witness');
gives_no_backup($w, 'witness', qr/is a witness/);
$n1->safe_psql($db, "ROLLBACK PREPARED 'g$round'");

my $ROLES = q(SELECT rolname, rolsuper, rolcanlogin, rolpassword, rolvaliduntil, pg_has_role(oid, 'quorum_admin', 'MEMBER') FROM pg_authid
	WHERE rolname !~ '^(pg_|quorum_|app|hr|keeper)' ORDER BY 1);
sub follows { $c->settle; is($w->safe_psql($db, $ROLES), $n1->safe_psql($db, $ROLES), "the witness follows $_[0]"); }

for my $sql (q(ALTER ROLE CURRENT_USER PASSWORD 'new'), q(SET ROLE steward; ALTER ROLE CURRENT_USER PASSWORD 'own'),
	q(SET timezone = 'Asia/Tokyo'; ALTER ROLE ops NOSUPERUSER PASSWORD 'plain' VALID UNTIL '2001-02-03'), 'GRANT quorum_admin, hr TO app, leaver',
	'REVOKE quorum_admin FROM app, steward', 'ALTER GROUP quorum_admin DROP USER app, leaver', 'ALTER ROLE ops RENAME TO ops2',
	q(BEGIN; ALTER ROLE ops2 NOLOGIN; PREPARE TRANSACTION 'r'; COMMIT PREPARED 'r'), 'CREATE ROLE brief; DROP ROLE brief, leaver')
{
	$n1->safe_psql($db, $sql);
	follows($sql);
}
$c->ddl(q(SET ROLE hr; CREATE ROLE keeper; ALTER ROLE keeper PASSWORD 'mine'));
is($c->ask($w, q(SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'keeper')), 't', 'but its own role does not follow a later namesake');

for my $rights ('SUPERUSER', 'IN ROLE quorum_admin')
{
	$c->only_on($w, "CREATE ROLE app LOGIN PASSWORD 'old' $rights");
	$c->ddl(q(SET ROLE app; ALTER ROLE CURRENT_USER PASSWORD 'mine'));
	is($c->ask($w, q(SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'app')), 't', "an ordinary role does not open a namesake that is $rights");
	$c->only_on($w, 'DROP ROLE app');
}

$c->ddl('CREATE ROLE app_team ADMIN hr');
for ([ '', 't' ], map { [ $_, 'f' ] } 'SUPERUSER', 'IN ROLE quorum_admin', 'IN ROLE pg_read_server_files')
{
	my ($rights, $is_member) = @$_;

	$c->only_on($w, "CREATE ROLE app; CREATE ROLE app_team $rights");
	$c->ddl('SET ROLE hr; GRANT app_team TO app; REVOKE app_team FROM app; ' . ($rights =~ /admin/ ? 'ALTER GROUP app_team ADD USER app' : 'GRANT app_team TO app'));
	is($c->ask($w, q(SELECT pg_has_role('app', 'app_team', 'MEMBER'))), $is_member, 'the grant of an ordinary role whose namesake is ' . ($rights || 'ordinary'));
	$c->only_on($w, 'DROP ROLE app, app_team');
}

my $groups = 'CREATE ROLE app_admins IN ROLE quorum_admin; CREATE ROLE clerk LOGIN IN ROLE app_admins; CREATE ROLE app_shell LOGIN IN ROLE pg_execute_server_program';
$c->ddl($groups);
$c->only_on($w, "$groups; GRANT CONNECT ON DATABASE $db TO app_admins");
$c->ddl('DROP ROLE app_admins');
follows('the end of a group that it cannot drop');

$c->leave_behind($w, sub { $n1->safe_psql($db, q(ALTER ROLE CURRENT_USER PASSWORD 'newer'; ALTER ROLE ops2 RENAME TO ops3; GRANT quorum_admin TO ops3; DROP ROLE steward)) });
$w->start;
follows('what it has missed');

$c->leave_behind($w, sub {
	$n1->safe_psql($db, q(ALTER ROLE CURRENT_USER PASSWORD 'newest'; ALTER ROLE ops3 LOGIN; REVOKE quorum_admin FROM ops3; DROP ROLE app_shell));
	$c->settle;
	$_->safe_psql($db,
		'SET allow_system_table_mods = on; UPDATE quorum._schema_log SET statements = NULL')
	  for $n1, $n2;
});
$w->start;
follows('also when those statements were pruned');
is($c->ask($w, q(SELECT rolcanlogin FROM pg_roles WHERE rolname = 'app_shell')), 'f', 'a role that was dropped meanwhile runs no programs there');

# As if initdb had been given another name there.
my $superuser = $c->ask($w, 'SELECT quote_ident(current_user)');
$c->only_on($w, "UPDATE pg_authid SET rolname = 'app_founder' WHERE oid = 10; CREATE ROLE $superuser SUPERUSER LOGIN");
$c->ddl('CREATE ROLE app_founder SUPERUSER; ALTER ROLE app_founder NOSUPERUSER');
$w->restart;
$c->ddl('ALTER ROLE clerk NOLOGIN');
is($c->ask($w, q(SELECT rolsuper, rolcanlogin FROM pg_roles WHERE rolname IN ('app_founder', 'clerk') ORDER BY rolname)), "t|f\nf|f",
	'the role of its workers is locked out instead of demoted, and it goes on');

$_->stop('immediate') for $c->alive;
done_testing();
