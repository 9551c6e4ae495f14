# pg_quorum upgrade converts what the real first release (9f2a461) has stored, and its dumps restore.
#
# Set-up: no add_database(), which the first release lacks.
# Set-up: quorum.database, since the default hides a converter that looks elsewhere.
# Set-up: quorum.outcome_retention, so that the first release forgets statuses.
# Set-up: quorum.debug_apply_hold, to stop a member with entries that it has not applied.
# Set-up: shared_preload_libraries, since dumps also restore without it.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my ($old_path) = ($ENV{PGQ_RELEASES} // '') =~ m{\b9f2a461=(\S+)/bin\b};
plan skip_all => 'the first release is not in the history of this source tree' unless $old_path;

$QuorumCluster::DB = 'shop';
my $DB = 'shop';
my $tmp = PostgreSQL::Test::Utils::tempdir;
my $c = QuorumCluster->new(nodes => 0, conf => "quorum.database = 'shop'\n");

sub run_sql { return $_[0]->safe_psql($DB, $_[1]); }

# As if that version's files were installed over the other's.
sub install_old { $_->{_install_path} = $old_path for @_; }
sub install_new { $_->{_install_path} = undef for @_; }

sub old_server
{
	my $node = $c->add_node(install_path => $old_path, @_);

	$c->restart($node);
	$node->safe_psql('postgres', 'CREATE DATABASE shop; CREATE ROLE app; CREATE ROLE other');
	run_sql($node, 'CREATE EXTENSION pg_quorum');
	return $node;
}

# Exit code and all output.
sub upgrade
{
	my @arguments = @_;
	my $output = '';

	IPC::Run::run([ 'pg_quorum', 'upgrade', @arguments ], '>&', \$output);
	return ($? >> 8, $output);
}

sub upgrade_says
{
	my ($arguments, $code, $pattern, $what) = @_;
	my ($got, $output) = upgrade(@$arguments);

	return subtest $what => sub { is($got, $code, 'exit code') or diag($output); like($output, $pattern, 'output'); };
}

sub reaped
{
	for my $node (@_)
	{
		my ($pid) = slurp_file($node->data_dir . '/postmaster.pid') =~ /(\d+)/;
		$c->wait_until("pid $pid is reaped", sub { !kill 0, $pid });
	}
}

# --- data of every kind, stored by the first release ---

my $n1 = old_server();
my $n2 = old_server(init => [ extra => [ '--waldir', "$tmp/wal" ] ]);
my $n3 = old_server();

mkdir "$tmp/space";
run_sql($n2, "CREATE TABLESPACE space LOCATION '$tmp/space'");
run_sql($n1, 'SELECT quorum.create_cluster()');
$c->wait_for_leader($n1);
run_sql($_, sprintf "SELECT quorum.join_cluster('%s')", $c->address($n1)) for $n2, $n3;

$c->ddl(q(
	SELECT quorum.add_schema('public');
	CREATE TABLE item (id serial PRIMARY KEY, gone int, name text, big text, price numeric, tags text[],
		twice numeric GENERATED ALWAYS AS (2 * price) STORED);
	ALTER TABLE item DROP COLUMN gone;
	CREATE TABLE event (at quorum.hlc PRIMARY KEY DEFAULT quorum.hlc_now(), n bigint GENERATED ALWAYS AS IDENTITY,
		l quorum.lamport DEFAULT quorum.lamport_tick('events'), v quorum.vclock, note text);
	CREATE INDEX ON event (l);
	CREATE TABLE part (k int PRIMARY KEY, v uuid DEFAULT gen_random_uuid()) PARTITION BY RANGE (k);
	CREATE TABLE part_low PARTITION OF part FOR VALUES FROM (0) TO (1000);
	CREATE TABLE part_high PARTITION OF part FOR VALUES FROM (1000) TO (2000);
	CREATE TABLE again (id serial PRIMARY KEY);
	SELECT quorum.execute_ddl('CREATE SCHEMA fenced; GRANT USAGE ON SCHEMA fenced TO app; GRANT CREATE ON SCHEMA public TO app;
		CREATE TABLE fenced.guarded (resource text PRIMARY KEY, token bigint); GRANT ALL ON fenced.guarded TO app');
	SELECT quorum.add_table('fenced.guarded');
	SELECT quorum.fence_table('fenced.guarded', 'resource', 'token');
	GRANT ALL ON ALL TABLES IN SCHEMA public TO app;
	GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO app));
my @tables = qw(item event part again fenced.guarded fenced.guarded_fence);

run_sql($_, q(
	CREATE SCHEMA here;
	CREATE SEQUENCE here.own;
	CREATE VIEW here.recent AS SELECT at, l FROM event WHERE at OPERATOR(quorum.>) '2020-01-01'::timestamptz::quorum.hlc;
	CREATE VIEW here.watch WITH (security_barrier) AS
		SELECT m.node_name, differs, turn_waits, outcome_unknown FROM quorum.members m, quorum.stat_replication;
	CREATE VIEW here.keys AS SELECT key, quorum.outcome(token) FROM quorum.idempotency;
	CREATE VIEW here.on_keys AS SELECT count(*) FROM here.keys;
	CREATE FUNCTION here.remaining(text) RETURNS bigint RETURN (SELECT remaining FROM quorum.latches WHERE name = $1);
	CREATE FUNCTION here.state() RETURNS SETOF quorum.status LANGUAGE sql AS 'TABLE quorum.status';
	CREATE TABLE here.sent (token text DEFAULT quorum.transaction_token());
	GRANT SELECT ON quorum.idempotency, quorum.leases TO app;
	GRANT EXECUTE ON FUNCTION quorum.break_lock(text, text), quorum.resync_table(regclass, text, text) TO app;
	REVOKE EXECUTE ON FUNCTION quorum.latch_drop(text), quorum.lease_close(uuid) FROM PUBLIC)) for $c->nodes;
run_sql($n2, "CREATE TABLE here.stored (at quorum.hlc) TABLESPACE space; INSERT INTO here.stored SELECT quorum.hlc_now()");
run_sql($n2, "SELECT setval('here.own', 500)");
$n2->safe_psql('postgres', 'CREATE EXTENSION pg_quorum; CREATE TABLE clocks AS SELECT quorum.hlc_now()');
run_sql($n3, "ALTER SYSTEM SET quorum.commit_timeout = '7s'");

my (%drawn, %xact, %token, %lease);

# Each round leaves rows, a lease with locks of each kind, a latch and a key.
sub store
{
	my ($node, $r) = @_;

	$lease{$r} = run_sql($node, "SELECT quorum.lease_open('1 hour', '$r')");
	@{ $token{$r} }{qw(lock number shared permit returned election released)} = split /\n/, run_sql($node, qq(
		SET ROLE app;
		SELECT quorum.advisory_lock('lock $r', '$lease{$r}'::uuid);
		SELECT quorum.advisory_lock(hashtext('$r')::bigint, '$lease{$r}'::uuid);
		SELECT quorum.advisory_lock_shared('shared', '$lease{$r}'::uuid);
		SELECT quorum.semaphore_acquire('pool $r', 3, '$lease{$r}', 2);
		SELECT quorum.semaphore_acquire('pool $r', 3, '$lease{$r}', 1);
		SELECT quorum.election_campaign('chair $r', 'value $r', NULL, '$lease{$r}');
		SELECT quorum.advisory_lock('released $r')));
	$drawn{$_}++ for split /\n/, run_sql($node, "SELECT nextval('item_id_seq') FROM generate_series(1, 30)");
	$xact{$r} = (split /\n/, run_sql($node, qq(
		SET ROLE app;
		SELECT quorum.semaphore_release('pool $r', $token{$r}{returned});
		SELECT quorum.latch_create('latch $r', 5), quorum.latch_count_down('latch $r', 2);
		INSERT INTO item (name, big, price, tags)
		SELECT '$r', (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 300) g), i, ARRAY['$r', NULL] FROM generate_series(1, 5) i;
		UPDATE item SET price = price + 1, tags = NULL WHERE name = '$r' AND price < 4;
		UPDATE item SET id = -id WHERE name = '$r' AND price = 5;
		DELETE FROM item WHERE name = '$r' AND price = 2;
		INSERT INTO event (v, note) VALUES ('{"$r": 1}', '$r'), (NULL, '$r too');
		UPDATE event SET note = note || '!' WHERE note = '$r';
		INSERT INTO part (k) SELECT coalesce(max(k), 0) + i FROM part_low, generate_series(1, 3) i GROUP BY i;
		UPDATE part SET k = k + 1000 WHERE k = (SELECT min(k) FROM part);
		INSERT INTO again SELECT FROM generate_series(1, 3);
		INSERT INTO fenced.guarded VALUES ('$r', $token{$r}{lock});
		SET quorum.idempotency_key = 'key $r';
		INSERT INTO item (name) VALUES ('once $r');
		SELECT quorum.transaction_token())))[-1];
}

store($n1, 'a');

# The converted logs begin after this entry, which has no equivalent.
run_sql($n1, q(SELECT quorum.execute_ddl('CREATE TABLE fenced.large (id int PRIMARY KEY, filler text)');
	INSERT INTO fenced.large SELECT i, repeat(md5(i::text), 30) FROM generate_series(1, 2500) i));
$c->settle;
$c->add_tables('fenced.large');
push @tables, 'fenced.large';
store($n3, 'b');
my $aborted = (split /\n/, run_sql($n1, "BEGIN; INSERT INTO item (name) VALUES ('no'); SELECT quorum.transaction_token(); ROLLBACK"))[-1];
is(run_sql($n1, "SELECT quorum.outcome('$xact{a}'), quorum.outcome('$aborted')"), 'committed|aborted', 'the first release knows its transactions');
run_sql($n1, "SELECT quorum.advisory_lock('broken', '$lease{a}'::uuid); SELECT quorum.break_lock('broken', 'stuck'); SELECT quorum.verify()");
$c->settle;

for my $format (qw(plain custom))
{
	$n1->command_ok([ 'pg_dump', '-F', $format, '-f', "$tmp/dump.$format", $DB ], "the first release is dumped, $format");
}
my @dumped = $c->digests($n1, @tables);

# n3 stops early; n2 acknowledges the rest, but applies none of it; n1 is killed.
$n3->stop;
$c->wait_for_leader;
run_sql($n1, 'SELECT quorum.transfer_leadership($$n1$$)');
$c->hold_apply($n2, 'on');
run_sql($n1, 'TRUNCATE again RESTART IDENTITY; TRUNCATE part_high');
store($n1, 'c');
run_sql($n1, qq(
	SELECT quorum.semaphore_release('pool b', $token{b}{permit});
	SELECT quorum.lease_close(quorum.lease_open('1 hour'));
	SET ROLE app;
	CREATE TABLE late (id serial PRIMARY KEY, v text CHECK (v <> E'it''s \\\\'));
	INSERT INTO late (v) VALUES ('before');
	ALTER TABLE late ADD COLUMN w int DEFAULT 7;
	INSERT INTO late (v) VALUES ('after');
	SELECT setval('late_id_seq', 4000);
	CREATE INDEX CONCURRENTLY late_v ON late (v)));
push @tables, 'late';

my $state = q(
	SELECT cluster_id FROM quorum.status;
	SELECT node_name, node_id, address, is_voter FROM quorum.members ORDER BY 1;
	SELECT table_id, rel FROM quorum.tables ORDER BY 1;
	TABLE quorum.replicated_schema;
	SELECT key_type, key, mode, lease, token, hold_count, acquired_at FROM quorum.locks WHERE lease IS NOT NULL ORDER BY token;
	SELECT lease, name, ttl, opened_at FROM quorum.leases ORDER BY 1;
	SELECT key_type, key, token, cause, reason FROM quorum.lock_history WHERE lease IS NOT NULL ORDER BY token;
	SELECT token, value FROM unnest('{a,b,c}'::text[]) r, quorum.election_leader('chair ' || r);
	SELECT name, remaining FROM LATCHES ORDER BY 1;
	SELECT key, XACT_ID, committed_at FROM quorum.idempotency ORDER BY 1;
	SELECT * FROM here.recent ORDER BY 1);
my $old_state = run_sql($n1, $state =~ s/LATCHES/quorum.latches/r =~ s/XACT_ID/token/r);

# Latches are kept in an ordinary table, and the permits of a semaphore as shared locks.
$old_state
  =~ s{^semaphore\|(.*?)\|permit\|(.*?)\|(\d+)}{text|quorum.semaphore/$1/2/0/$3|shared|$2|$3}mg;
$state = $state =~ s/LATCHES/quorum_kept.latch/r =~ s/XACT_ID/xact_id/r;
my @old_rows = $c->digests($n1, @tables);
my $lamport = run_sql($n1, "SELECT quorum.lamport_value('events')");
my $last_token = run_sql($n1, 'SELECT commit_index FROM quorum.status');
is(run_sql($n2, "SELECT to_regclass('late') IS NULL"), 't', 'n2 has not applied the last entries');
$c->kill9($n1, $n2);
reaped($n1, $n2);
$n2->append_conf('postgresql.auto.conf', 'quorum.debug_apply_hold = off');

# --- a refusal and an interruption leave the first release usable ---

$c->restart($n3);
run_sql($n3, 'CREATE MATERIALIZED VIEW here.snapshot AS SELECT node_name FROM quorum.members');
$n3->stop;
upgrade_says([ '-D', $n3->data_dir ], 64, qr/materialized view here.snapshot depends on view quorum.members.*HINT: .*drop the object/s,
	'an object that cannot be kept is named');

my $old_server_state = q(SELECT extversion, extnamespace::regnamespace, quorum.lamport_value('events'), here.remaining('latch b'),
	(SELECT role FROM quorum.status) <> 'stopped', (SELECT increment_by FROM pg_sequences WHERE sequencename = 'item_id_seq')
	FROM pg_extension WHERE extname = 'pg_quorum');
$c->restart($n3);
my $before = run_sql($n3, $old_server_state);
like($before, qr/^1.0\|public\|\d+\|3\|t\|8$/, 'the first release runs after the refusal');
run_sql($n3, 'DROP MATERIALIZED VIEW here.snapshot');
$n3->stop;

# Reading a pipe in place of the archive's horizon holds the converter, with all files staged.
my $horizon = $n3->data_dir . '/pg_quorum/outcomes/horizon';
rename $horizon, "$horizon.kept" or die "$horizon: $!";
system_or_bail('mkfifo', $horizon);
my $converter = IPC::Run::start([ 'pg_quorum', 'upgrade', '-D', $n3->data_dir ], '>&', '/dev/null');
$c->wait_until('the files are staged', sub { -e $n3->data_dir . '/pg_quorum/secret.converted' });
kill 'KILL', $c->pids($n3);
$converter->finish;
rename "$horizon.kept", $horizon or die "$horizon: $!";
$c->restart($n3);
$c->comes_to_be($n3, $old_server_state, $before, 'the first release runs after the converter was killed');
$n3->stop;

# --- conversion ---

install_new($n1, $n2);
{
	local $ENV{PGDATA} = $n2->data_dir;

	upgrade_says([], 0, qr/database shop.*WARNING: .*secret.*database postgres.*is upgraded/s,
		'a killed member is converted, in $PGDATA');
	upgrade_says([], 0, qr/nothing to upgrade/, 'a second run is harmless');
}

$c->restart($n1);
upgrade_says([ '-h', $n1->host, '-p', $n1->port ], 0, qr/is upgraded/,
	'a server that runs the new library on the old data is converted');
$n1->_update_pid(1);
$c->restart($n2);
$c->settle;
$c->comes_to_be($n2, 'SELECT quorum.cluster_version(), count(*) > 0 FROM quorum.clock_status',
	QuorumCluster::last_release() . '|t', 'a majority works without the third member');

# With the same secret, only the instance ids keep the versions apart.
$n3->append_conf('postgresql.conf', sprintf "quorum.secret_file = '%s/pg_quorum/pgsql_tmp.secret'",
	$n1->data_dir);
$c->restart($n3);
ok($c->log_matches($n3, qr/is another server/), 'a member of the first release is refused by the converted ones');
$n3->stop;
$n3->append_conf('postgresql.conf', "quorum.secret_file = ''");

# A directory in the place of a file stops the converter between its two transactions.
install_new($n3);
my $obstacle = $n3->data_dir . '/pg_quorum/secret';
mkdir $obstacle;
upgrade_says([ '-D', $n3->data_dir ], 64, qr/could not .* "pg_quorum\/secret".*run pg_quorum upgrade again/s, 'the files cannot be installed');
rmdir $obstacle;
upgrade_says([ '-D', $n3->data_dir ], 0, qr/is upgraded/, 'the next run finishes the conversion');
$c->restart($n3);
$c->settle;

# --- everything is there ---

my $catalog = q(
	WITH member AS (SELECT classid, objid FROM pg_depend JOIN pg_extension e ON e.oid = refobjid WHERE extname = 'pg_quorum' AND deptype = 'e')
	SELECT concat_ws(' ', pg_describe_object(classid, objid, 0), obj_description(objid, classid::regclass::name), initprivs,
		(SELECT md5(pg_get_functiondef(oid)) FROM pg_proc WHERE oid = objid AND prokind <> 'a'), md5(pg_get_viewdef(objid)),
		(SELECT string_agg(concat_ws(' ', attname, atttypid::regtype, attnotnull), ',' ORDER BY attnum) FROM pg_attribute WHERE attrelid = objid AND attnum > 0 AND NOT attisdropped),
		(SELECT string_agg(pg_get_indexdef(indexrelid), ',' ORDER BY indexrelid::regclass::text) FROM pg_index WHERE indrelid = objid),
		(SELECT string_agg(tgname || tgenabled::text, ',' ORDER BY tgname) FROM pg_trigger WHERE tgrelid = objid AND NOT tgisinternal))
	FROM member LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (classid, objid, 0)
	UNION ALL SELECT extversion || extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_quorum'
	UNION ALL SELECT nspname FROM pg_namespace WHERE nspname ~ '^quorum(?!_kept$)'
	UNION ALL SELECT count(*)::text FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace ORDER BY 1);
my @fresh = split /\n/, $n1->safe_psql('postgres', "SET search_path = ''; CREATE EXTENSION pg_quorum; $catalog");
is_deeply([ split /\n/, $n2->safe_psql($_, "SET search_path = ''; $catalog") ], \@fresh, "the extension in database $_ equals a fresh one")
  for $DB, 'postgres';

for my $node ($c->nodes)
{
	is_deeply([ $c->digests($node, @tables) ], \@old_rows, $node->name . ' has every acknowledged row');
	is(run_sql($node, $state), $old_state, $node->name . ' has members, locks, leases, elections, latches and keys');
	is(run_sql($node,
			"SELECT " . join(', ', map { "quorum.xact_status('$_')" } @xact{qw(a b c)}, $aborted)),
		'committed|committed|committed|aborted', $node->name . ' knows the transactions');
	$c->comes_to_be($node, "SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('late_v')", 't', $node->name . ' builds the last index');
}
is(run_sql($n2, 'SELECT count(*) FROM here.stored') . $n2->safe_psql('postgres', 'SELECT count(*) FROM clocks'), '11',
	'clock columns in a tablespace and in another database');
is(run_sql($n1, "SET ROLE other; SELECT quorum.lamport_tick('events')::bigint > $lamport"), 't', 'a Lamport counter continues, for any role');
is(run_sql($n2, q(SELECT count(*) FROM here.watch; TABLE here.on_keys; SELECT DISTINCT outcome FROM here.keys;
	SELECT here.remaining('latch c'); SELECT node_name FROM here.state(); INSERT INTO here.sent DEFAULT VALUES;
	SELECT reloptions FROM pg_class WHERE relname = 'watch')),
	"3\n3\ncommitted\n3\nn2\n{security_barrier=true}", "users' views, functions and defaults work");
is(run_sql($n2, q(SELECT has_table_privilege('app', 'quorum.idempotency', 'SELECT'), has_table_privilege('app', 'quorum.leases', 'SELECT'),
	has_function_privilege('app', 'quorum.break_lock(text, text)', 'EXECUTE'),
	has_function_privilege('app', 'quorum.resync_table(regclass, text, text)', 'EXECUTE'),
	has_function_privilege('app', 'quorum.lease_close(uuid)', 'EXECUTE'))),
	't|t|t|t|f', 'privileges are as the administrator left them');
is(join(' ', map { run_sql($_, "SELECT current_setting('quorum.commit_timeout'), current_setting('quorum.replicate_ddl')") } $n1, $n3),
	'0|replicated 7s|replicated', 'the old defaults are kept, and so is a chosen value');

# --- the program goes on ---

is(run_sql($n2, qq(SET ROLE app; SET quorum.idempotency_key = 'key $_'; INSERT INTO item (name) VALUES ('twice');
	SELECT quorum.transaction_was_duplicate())), 't', "key $_ still counts once") for qw(a c);
is(run_sql($n3, qq(SET ROLE app;
	SELECT quorum.try_advisory_lock('lock c') IS NULL,
		quorum.election_campaign('chair c', NULL, '0') IS NULL, quorum.lease_renew('$lease{c}') > '0';
	SELECT quorum.check_fence('lock c', $token{c}{lock}), quorum.election_check_fence('chair c', $token{c}{election});
	SELECT quorum.advisory_unlock_token('lock c', $token{c}{lock}),
		quorum.election_resign('chair c', $token{c}{election});
	SELECT quorum.advisory_lock('lock c') > $last_token)),
	"t|t|t\n|\nt|t\nt",
	'locks and offices exclude others until they are released, and tokens grow');
is(run_sql($n3, qq(SELECT quorum.advisory_unlock_token(key, token) FROM quorum.locks
	WHERE key ^@ 'quorum.semaphore/' AND token = $token{c}{permit})), 't',
	'a permit has become a lock');
$c->fails_with($n2, "UPDATE fenced.guarded SET token = 1 WHERE resource = 'c'", 'Q0001', undef, 'a fenced table refuses a stale token');

my $highest = run_sql($n1, 'SELECT max(id) FROM item');
my @values = map { split /\n/, run_sql($_, "SELECT nextval('item_id_seq') FROM generate_series(1, 5)") } $c->nodes;
is(scalar(grep { $drawn{$_}++ || $_ <= $highest } @values), 0, 'a sequence hands out no value twice');
is(run_sql($n2, "SELECT nextval('again_id_seq') > max(id), nextval('late_id_seq') > 4000 FROM again"), 't|t',
	'nor after a restart and a setval() that were not applied');
run_sql($n1, "SELECT nextval('here.own')");
$c->settle;
is(run_sql($n2, "SELECT nextval('here.own')"), 501, "a sequence that was each member's own does not go back");
run_sql($n2,
	q(SET ROLE app; INSERT INTO item (name) VALUES ('d'); INSERT INTO event (note) VALUES ('d')));
$c->ddl('CREATE TABLE newer (id int PRIMARY KEY); INSERT INTO newer VALUES (1)');
push @tables, 'newer';

$c->kill9($c->nodes);
$c->restart($c->nodes);
$c->settle;
my $n4 = $c->add_node;
$c->restart($n4);
$n4->safe_psql('postgres', 'CREATE DATABASE shop');
run_sql($n4, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
$c->settle;
$c->tables_equal(\@tables, 'the members agree after kill -9, and with a new one');
is(run_sql($n4, "SELECT quorum.xact_status('$xact{a}'), quorum.xact_status('$xact{c}')"),
	'committed|committed', 'the new member has the old statuses');
is(run_sql($n1, 'SELECT bool_and(same) FROM quorum.verify()'), 't', 'the consistency check passes');
$_->stop('immediate') for $c->nodes;

# --- a server without a cluster, and a cluster of one whose oldest statuses have expired ---

my $single = old_server();
run_sql($single, "SELECT quorum.lamport_observe('n', 41::quorum.lamport)");
$single->stop;
install_new($single);
upgrade_says([ '-D', $single->data_dir ], 0, qr/is upgraded/,
	'an extension without a cluster is converted');
$c->restart($single);
is(run_sql($single, "SELECT quorum.create_cluster() IS NOT NULL; SELECT quorum.lamport_value('n')"), "t\n42", 'and can found one');
$single->stop('immediate');

my $alone = old_server(conf => "quorum.outcome_retention = '1s'");
my $archive = 'SELECT quorum._outcome_files()';
my $insert = 'INSERT INTO t DEFAULT VALUES; SELECT quorum.transaction_token()';
run_sql($alone, "SELECT quorum.create_cluster(); SELECT quorum.add_schema('public'); CREATE TABLE t (id serial PRIMARY KEY)");
my $expired = run_sql($alone, $insert);
$alone->restart;
$c->wait_for_leader($alone);
my ($incarnation, $index) = run_sql($alone, "$insert; SELECT applied_index FROM quorum.status") =~ /-(\d+)-\d+\n(\d+)/;
$c->wait_until('the statuses have expired', sub {
	run_sql($alone, $archive);
	unpack('x24 Q<', slurp_file($alone->data_dir . '/pg_quorum/outcomes/horizon')) > $index;
});
$alone->append_conf('postgresql.conf', "quorum.outcome_retention = '1d'");
$alone->restart;
$c->wait_for_leader($alone);
my @archived = map { run_sql($alone, "BEGIN; $insert; $_") } qw(COMMIT ROLLBACK COMMIT COMMIT);
run_sql($alone, $archive);
$alone->stop;
install_new($alone);
upgrade_says([ '-D', $alone->data_dir ], 0, qr/\A(?!.*no secret).*is upgraded/s,
	'a cluster of one is converted, with a secret of its own');
$c->restart($alone);
$c->wait_for_leader($alone);
is(run_sql($alone, 'INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM t'), 6, 'and takes writes');

# The log still has these entries, so quorum.xact_status would not look at the status log.
sub logged_status
{
	return run_sql($alone, sprintf "SELECT CASE WHEN committed THEN 'committed' WHEN absent_upto > $index THEN 'aborted' ELSE 'unknown' END
		FROM quorum._xact_status_lookup(%s, 0)", $_[0] =~ s/-/,/gr);
}
is(join(' ', map { logged_status($_) } @archived), 'committed aborted committed committed', 'archived statuses are kept');
is(join(' ', map { logged_status($_) } $expired, "1-$incarnation-1000"), 'unknown aborted', 'an expired commit does not count as aborted');
$alone->stop('immediate');

# --- dumps, without and with the preloaded library ---

my $plain = $c->add_node(conf => "shared_preload_libraries = ''");
$c->restart($plain);
$plain->safe_psql('postgres', 'CREATE ROLE app; CREATE DATABASE shop');
for my $case ([ 'plain', 'psql', '-X', '-v', 'ON_ERROR_STOP=1', '-f' ], [ 'custom', 'pg_restore', '--exit-on-error' ])
{
	my ($format, @command) = @$case;

	# The dump has old names, so it goes through the last release, as the changelog says.
	run_sql($plain, "CREATE EXTENSION pg_quorum VERSION '${\ QuorumCluster::last_release()}'");
	$plain->command_ok([ @command, "$tmp/dump.$format", '-d', $DB ], "the first release's dump restores, $format");
	run_sql($plain, 'ALTER EXTENSION pg_quorum UPDATE');
	is_deeply([ $c->digests($plain, @tables[ 0 .. $#dumped ]) ], \@dumped, 'with all rows');
	is(run_sql($plain, "SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_quorum'"), 'pg_catalog', 'in pg_catalog');
	last if $format eq 'custom';
	$plain->safe_psql('postgres', 'DROP DATABASE shop; CREATE DATABASE shop');
	$plain->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'");
	$plain->restart;
}
$plain->stop;

done_testing();
