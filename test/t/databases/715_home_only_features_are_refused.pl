# Each public function, relation and setting works in a further database, or gives 0A000 with a hint.
#
# Set-up: wal_level, for connections of logical replication.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', conf => "wal_level = logical\n");
my ($n1, $n2, $n3) = $c->nodes;
$c->ready_made;

my $further = $c->in('template1');
my $hint = qr/HINT:  Connect to database "postgres"/;

sub session
{
	local $QuorumCluster::DB = $_[1] // 'template1';
	return PlainSession->new($_[0]);
}

$c->ddl('CREATE ROLE app LOGIN');
$further->ddl('CREATE TABLE t (id serial PRIMARY KEY, at quorum.hlc DEFAULT quorum.hlc_now()); GRANT ALL ON t, t_id_seq TO app');

# ---------- the whole surface ----------

# A new name goes into one of these lists, and if it works everywhere also into src/rows/home_only.c.
my %sides = (
	works => [qw(
		add_database add_schema add_table cancel_maintenance_job capture.* check_database cluster_version current_token
		current_xact_id.* currval dumped_state execute_ddl finish_restore hlc.* id_.* interval_pl_hlc.* is_writer lamport_.*
		last_xact_id lastval max min next_id nextval pg_.* read_info remove_schema
		remove_table require_version require_writer resync_large_objects
		resync_table setval table_digest transaction_hlc vclock_.* verify
		wait_for xact_status discard_kept_rows kept_record set_up_monitoring local_prepared_xacts

		add_table_progress clock_status difference differences dump index_job join_progress maintenance_jobs members
		replicated_database replicated_schema replicated_table resync_state staged_rows stat_replay
		stat_replication status tables transaction_progress verify_progress waits write_set_usage
		kept_rows)],
	refused => [qw(
		advisory_.* try_advisory_.* break_lock check_fence election_.* fence_row fence_table inherited_fence_row unfence_table
		lease_.* lock_.* lost_locks leases locks stat_hot_rows
		.*saga.* fail_permanently fail_step finish_step skip_step register.* storage_usage
		grant_read revoke_read read_grants
		async_.* conflicts resolve_conflict set_merge.* wait_sent
		confirm_feed create_feed drop_feed feed_changes feeds snapshot_index
		execute_on prepare_gid prepared_xacts resolve_prepared_xacts
		idempotency transaction_was_duplicate token_key xact_status_log
		alter_member create_cluster force_new_cluster join_cluster join_token leave_cluster move_writer rebuild remove_member
		set_databases set_writers skip_entry transfer_leadership
		alter_system set_hba_rules settings drain history
		allow_drift allowed_drift declare_local disallow_drift drift health metrics repairs
		undeclare_local)]);

# EXPLAIN meets the check, and runs nothing. OFFSET 0 keeps the planner from dropping a strict call.
my $s = session($n1);
my @uses = map { [ split /\|/ ] } split /\n/, $s->must(q{
	SELECT proname, format(CASE prokind WHEN 'p' THEN 'CALL quorum.%1$s(%3$s)' ELSE 'EXPLAIN SELECT quorum.%s(%s) FROM (SELECT %s OFFSET 0) s' END,
		proname, string_agg(CASE WHEN provariadic <> 0 AND n = pronargs THEN 'VARIADIC ' ELSE '' END
			|| 'a' || n, ', ' ORDER BY n),
		string_agg(format(CASE prokind WHEN 'p' THEN 'NULL::%s' ELSE 'NULL::%s AS a%s' END, type::regtype, n), ', ' ORDER BY n) FILTER (WHERE n > 0))
	FROM pg_proc p LEFT JOIN unnest(proargtypes) WITH ORDINALITY a(type, n) ON true
	WHERE pronamespace = 'quorum'::regnamespace AND proname !~ '^_' AND NOT proargtypes::oid[] && '{internal,cstring}'::regtype[]::oid[]
	GROUP BY p.oid, proname, prokind, provariadic
	UNION ALL
	SELECT relname, format('SELECT * FROM quorum.%s', relname) FROM pg_class
	WHERE relnamespace = 'quorum'::regnamespace AND relkind IN ('r', 'v') AND relname !~ '^_'});
my @wrong;

for my $use (@uses)
{
	my ($name, $sql) = @$use;
	my @expected = grep { grep { $name =~ /^$_$/ } @{ $sides{$_} } } keys %sides;
	my $result = $s->run($sql);
	my $got = !$result->{state} ? 'works' :
	  $result->{state} eq '0A000' && $result->{error} =~ /quorum\.$name\b.* not supported in this database/ ? 'refused' : $result->{error};

	push @wrong, "$sql: $got, but listed as (@expected)" if "@expected" ne $got;
}
cmp_ok(scalar @uses, '>', 300, 'all public names are tried');
is(join("\n", @wrong), '', 'each is on one side, and behaves so');

$further->fails_with($n1, $_->[0], '0A000', $hint, "refused: $_->[1]") for
  [ 'CREATE TEMP VIEW v AS TABLE quorum.locks; TABLE v', "a user's view of a view of the home database" ],
  [ 'CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM quorum.sagas', 'a materialized view of one' ],
  [ 'COPY quorum.saga TO STDOUT', 'COPY' ],
  [ 'DELETE FROM quorum.saga', 'a change' ],
  [ q(DO 'BEGIN PERFORM quorum.check_database(); PERFORM count(*) FROM quorum.feeds; END'), 'a use after a function that may read everything' ],
  [ q(DO 'BEGIN BEGIN PERFORM quorum._raise_version(''99.0'');
		EXCEPTION WHEN OTHERS THEN END; PERFORM count(*) FROM quorum.feeds; END'), 'a use after such a function has failed' ],
  [ q(SELECT quorum.add_table('t', asynchronous => true)), 'an asynchronous table' ],
  [ q(SET quorum.idempotency_key = 'k'; INSERT INTO t DEFAULT VALUES), 'an idempotency key' ];
$further->fails_with($n1, 'SET quorum.cluster_advisory_locks = on; SELECT pg_advisory_lock(1)', '0A000', qr/HINT:  Turn the setting off/,
	'refused: advisory locks of the cluster');
is($further->ask($n1, 'SELECT count(*) FROM t'), 0, 'nothing that was refused has left a row');

{
	is(($n1->psql('template1', 'IDENTIFY_SYSTEM', replication => 'database'))[0], 0,
		'a replication connection is not refused');
	is(($n1->psql('postgres', 'IDENTIFY_SYSTEM', replication => 'database'))[0], 0,
		'nor one to the home database');
	is(($n1->psql('template1', 'IDENTIFY_SYSTEM', replication => 'true'))[0], 0, 'nor a physical one');
}

# ---------- what works ----------

is($s->run("SELECT count(*) FROM quorum.$_")->{error}, '', "$_ may use what a user may not") for 'check_database()', 'dumped_state()';

my $about = q(SELECT node_name, writer, quorum.is_writer(), quorum.cluster_version(), (SELECT count(*) FROM quorum.members) FROM quorum.status);

is($further->ask($_, $about), $c->ask($_, $about), 'the state of the member is that of the home database') for $n1, $n2;
like($further->ask($n1, $about), qr/^n1\|n1\|t\|1\.\d+\|3$/, 'and is not empty');
is($further->ask($n2, 'SELECT count(*) FROM quorum.tables'), 1, 'quorum.tables shows this database');
is($s->run("SET quorum.read_consistency = $_; TABLE t; RESET ALL")->{state}, '', "read level $_")
  for qw(strong causal read_your_writes bounded_staleness);
is($s->run('SET quorum.row_locks = cluster; INSERT INTO t DEFAULT VALUES; SELECT FROM t FOR UPDATE; RESET ALL')->{state}, '', 'row locks');
is($further->ask($n1, 'SELECT quorum.hlc_watermark() <= quorum.hlc_now()'), 't', 'the watermark');

{
	my $other = session($n1);

	$s->must('SELECT pg_advisory_lock(7)');
	is($other->must('SELECT pg_try_advisory_lock(7)'), 'f', 'an advisory lock excludes other sessions of its database');
	is($c->ask($n1, 'SELECT pg_try_advisory_xact_lock(7)'), 't', 'but not those of another');
	is($s->must('SELECT pg_advisory_unlock(7)') . $other->must('SELECT pg_try_advisory_xact_lock(7)'), 'tt', 'and is released');
}

{
	$c->hold_apply($n2, 'on');
	$s->must('INSERT INTO t DEFAULT VALUES');
	my $token = $s->must('SELECT quorum.current_token()');

	is($further->ask($n2, "SELECT quorum.wait_for('$token', '10 ms')"), 'f', 'a token waits for a member that lags');
	$c->hold_apply($n2, 'off');
	is($further->ask($n2, "SET quorum.read_consistency = causal; SET quorum.causal_token = '$token'; SELECT count(*) FROM t"), 2, 'and brings its rows');
	is($c->ask($n2, "SELECT quorum.wait_for('$token')"), 't', 'it is valid in other databases');
}

# ---------- readers ----------

for my $sql ('INSERT INTO t VALUES (-1)', q(SELECT nextval('t_id_seq')), 'CREATE TABLE u ()', 'CREATE ROLE r', 'TRUNCATE t',
	'NOTIFY x', 'SELECT lo_create(0)', 'SELECT quorum.require_writer()', 'SELECT FROM t FOR UPDATE')
{
	is(($further->try_sql($n2, $sql))[0], '25006', "a reader refuses $sql");
}
is(join(' ', map { $further->ask($_, 'SHOW transaction_read_only') } $c->nodes), 'off on on', 'only the writer shows that it is writable');

my $any = sprintf 'host=%s port=%s dbname=template1 target_session_attrs=read-write', join(',', map { $_->host } $n3, $n2, $n1),
  join(',', map { $_->port } $n3, $n2, $n1);

is($n1->safe_psql('template1', 'SELECT node_name FROM quorum.status', connstr => $any), 'n1', 'libpq finds the writer');

# ---------- a change of writer ----------

$s->must('SET ROLE app; BEGIN; INSERT INTO t DEFAULT VALUES');
my $committed = $s->must('SELECT quorum.current_xact_id()');
$s->must('COMMIT');
like($committed, qr/^\d+-\d+-\d+-[0-9a-f]{16}$/, "a transaction's id proves its role");

$n1->safe_psql('postgres', q(SELECT quorum.move_writer('n2')));
ok(QuorumCluster::poll(sub { $c->ask($n1, q(SELECT count(*) FROM pg_stat_activity WHERE datname = 'template1' AND backend_type = 'client backend'
	AND application_name = '')) eq '0' }), 'the former writer closes the sessions of a further database');
is($n1->safe_psql('template1', 'SELECT node_name FROM quorum.status', connstr => $any), 'n2', 'libpq finds the new writer');

$s = session($n2);
$s->must('SET ROLE app; BEGIN; INSERT INTO t DEFAULT VALUES');
my $open = $s->must('SELECT quorum.current_xact_id()');

$c->kill9($n2);
my $writer = $c->writer($n1, $n3);

$further->comes_to_be($writer, "SET ROLE app; SELECT quorum.xact_status('$open', decide => true)", 'aborted',
	'an ordinary role learns that its transaction was lost with the writer');
is($further->ask($writer, "SET ROLE app; SELECT quorum.xact_status('$committed')"), 'committed', 'and that an earlier one has committed');

done_testing();
