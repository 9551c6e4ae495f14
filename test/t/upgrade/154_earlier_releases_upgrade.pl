# Clusters of the real earlier builds (test/releases) are upgraded one member after the
# other, under load. All that they stored is there afterwards, and their programs run.
# The first release, which is upgraded with the cluster stopped, has 151.
# Set-up: quorum.max_log_size, so that a member of either version needs a table sync.
# Set-up: replicate_ddl = off, to make the members differ.
# Set-up: max_prepared_transactions, for one that stays open during an upgrade.
# Set-up: max_worker_processes, which replicating all databases needs.
use strict;
use warnings;

use File::Basename;
use KeyCases;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my %bin_of = map { split /=/ } split ' ', $ENV{PGQ_RELEASES} // '';
my @releases = grep { $bin_of{ $_->[0] } } map { [split] } grep { /^\w/ } split /\n/, slurp_file("$ENV{PGQ_TEST_DIR}/releases");
my $new_bin = $ENV{PGQ_BIN};

plan skip_all => 'this source tree has no git history' unless @releases;

sub extension_dir { return (run_command([ "$_[0]/pg_config", '--sharedir' ]))[0] . '/extension'; }

my ($current) = slurp_file(extension_dir($new_bin) . '/pg_quorum.control') =~ /default_version = '(.*)'/;
my $c;

sub is_before_1_2 { return $_[0] =~ /^1\.[01]$/; }

# ---------- what users store, and the programs they run ----------

sub as_kim
{
	my ($node, $sql) = @_;

	return $node->safe_psql($db, "SET search_path = public, quorum;\n$sql", extra_params => [ '-U', 'kim' ]);
}

sub store_everything
{
	my ($node) = @_;
	my %kept;

	$c->ddl($QuorumCluster::LOAD_SCHEMA . q(
		CREATE ROLE kim LOGIN;
		CREATE TYPE mood AS ENUM ('low', 'high');
		CREATE TABLE event (id serial PRIMARY KEY, what text, mood mood DEFAULT 'low', at quorum.hlc DEFAULT quorum.hlc_now(),
			tick quorum.lamport DEFAULT quorum.lamport_tick('events'), seen quorum.vclock DEFAULT quorum.vclock_tick('{}', 'n1'));
		CREATE INDEX ON event (at);
		CREATE TABLE part (id int PRIMARY KEY) PARTITION BY HASH (id);
		CREATE TABLE part_0 PARTITION OF part FOR VALUES WITH (MODULUS 1, REMAINDER 0);
		CREATE TABLE filler (body text);
		ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
		CREATE TABLE visits (page text PRIMARY KEY, n int NOT NULL);
		CREATE TABLE "Login" (id serial PRIMARY KEY, name text UNIQUE);
		CREATE TABLE job (name text PRIMARY KEY, token bigint);
		CREATE TABLE "it's" (id int PRIMARY KEY);
		CREATE VIEW odd AS SELECT id FROM "it's" WHERE id::text = 'x';	-- its digest is another in 1.2
		CREATE VIEW watch AS SELECT count(*) AS checks FROM quorum.health, quorum.members;
		CREATE FUNCTION step(ctx jsonb) RETURNS jsonb LANGUAGE sql
			AS $$ INSERT INTO public.event (what) VALUES (ctx->>'key') RETURNING NULL::jsonb $$;
		GRANT CREATE ON SCHEMA public TO kim;
		GRANT ALL ON ALL TABLES IN SCHEMA public TO kim;
		GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO kim;
		SELECT quorum.fence_table('job', 'name', 'token');
		SELECT quorum.remove_table('visits');
		SELECT quorum.add_table('visits', asynchronous => true);
		SELECT quorum.set_merge('visits', 'n', 'counter');
		INSERT INTO part VALUES (1), (2);));
	$node->safe_psql($db, q(INSERT INTO visits VALUES ('/', 1)));
	@kept{qw(lease xact token)} = split /\n/, as_kim($node, q(
		SELECT quorum.lease_open('1 h', 'kept') AS lease \gset
		SELECT :'lease';
		BEGIN;
		SET LOCAL quorum.idempotency_key = 'order 1';
		INSERT INTO event (what) VALUES ('order 1');
		SELECT quorum.current_xact_id();
		COMMIT;
		SELECT quorum.advisory_lock('kept', :'lease') AS token \gset
		INSERT INTO job VALUES ('kept', :token);
		SELECT :token;
		SELECT FROM quorum.register_set('switch', '"on"');
		SELECT FROM quorum.start_saga('waiting', ARRAY['step', NULL, 'step'], ARRAY[NULL, NULL, NULL]);));
	$c->wait_until('the saga waits', sub { $c->ask($node, q(SELECT step FROM quorum.sagas WHERE name = 'waiting')) eq '2' });
	$c->merged;
	$kept{causal} = $node->safe_psql($db, 'INSERT INTO part VALUES (0); SELECT quorum.current_token()');
	$kept{rows} = $node->safe_psql($db, 'TABLE event ORDER BY id');
	return \%kept;
}

sub check_everything
{
	my ($node, $kept, $what) = @_;

	return subtest $what => sub {
		my $as_kim = sub { as_kim($node, @_) };

		is($as_kim->(q(SELECT * FROM event WHERE what IN ('order 1', 'waiting/1') ORDER BY id)), $kept->{rows}, 'rows and clocks');
		is($as_kim->("SELECT quorum.xact_status('$kept->{xact}')"), 'committed', 'transaction status');
		is($as_kim->("SELECT quorum.wait_for('$kept->{causal}')"), 't', 'causal token');
		is($as_kim->(q(SET quorum.idempotency_key = 'order 1'; INSERT INTO event (what) VALUES ('order 1');
			SELECT count(*) FROM event WHERE what = 'order 1')), 1, 'idempotency key');
		is($node->safe_psql($db, q(SELECT token FROM quorum.locks WHERE key = 'kept' AND granted)), $kept->{token}, 'lock and token');
		is($as_kim->("SELECT quorum.lease_renew('$kept->{lease}') > '0'"), 't', 'lease');
		$c->fails_with($node, q(UPDATE job SET token = 1), 'Q0001', undef, 'fenced table');
		is($as_kim->(q(SELECT value FROM quorum.register_get('switch'))), '"on"', 'register');
		is($as_kim->(q(SELECT owner, state, step FROM quorum.sagas WHERE name = 'waiting')), 'kim|running|2', 'saga');
		is($as_kim->('SELECT checks > 0 FROM watch'), 't', "a user's view of our views");
	};
}

# Calls as an application of 1.0 makes them. Each run leaves a trace on all members.
# Under strong reads, the start_saga() of 1.0 can fail with 40001.
my $runs = 0;

sub run_program
{
	my ($node, $kept) = @_;
	my $key = 'run ' . ++$runs;
	my $table = "made_$runs";

	is(as_kim($node, qq(
		SET quorum.read_consistency = strong;
		CREATE TABLE $table (id serial PRIMARY KEY, v text);
		INSERT INTO $table (v) SELECT g::text FROM generate_series(1, 3) g;
		ALTER TABLE $table ADD w int DEFAULT 7;
		CREATE INDEX CONCURRENTLY ON $table (v);
		UPDATE visits SET n = n + 1;
		INSERT INTO event (what) VALUES ('$key') RETURNING at > ALL (SELECT at FROM event);
		SELECT quorum.advisory_lock('$key') > $kept->{token}, pg_try_advisory_lock($runs), quorum.try_advisory_lock('kept') IS NULL;
		SELECT quorum.register_set('$key', '1');
		RESET quorum.read_consistency;
		SELECT quorum.start_saga('$key', ARRAY['step'], ARRAY[NULL]);
		NOTIFY news, '$key';)), "t\nt|t|t\n1\nt", 'the program runs on ' . $node->name);
	$c->wait_until('its saga is done', sub { $c->ask($node, "SELECT state FROM quorum.sagas WHERE name = '$key'") eq 'done' });
}

sub members_agree
{
	my ($what) = @_;

	$c->merged;
	$c->settle;
	$c->tables_equal([ qw(event part visits job load filler), map { "made_$_" } 1 .. $runs ], $what);
}

# ---------- changing the version of one member ----------

sub uses_files
{
	my ($node, $bin) = @_;

	$node->{_install_path} = dirname($bin);
}

sub wait_until_reached
{
	$c->wait_until('all members reach each other', sub {
		!grep { $c->ask($_, 'SELECT bool_and(reachable) FROM quorum.members') ne 't' } $c->alive });
}

# Clients of the other members go on meanwhile, and must notice nothing.
sub upgrade
{
	my ($node, $bin, $what) = @_;
	my $load = $c->start_load(clients => 2, mode => 'insert', nodes => [ $c->others($node) ]);

	$c->wait_until('the load runs', sub { $c->acknowledged($load) > 10 });
	wait_until_reached();
	$c->hold_at($node, 'apply-late');
	command_ok([ "$bin/pg_quorum", '-d', $node->connstr($db), 'upgrade', '--restart',
		"$bin/pg_ctl restart -p $bin/postgres -D " . $node->data_dir . ' -l ' . $node->logfile ], $what);
	$c->release_at($node, 'apply-late');
	uses_files($node, $bin);
	$node->_update_pid(1);
	my $ops = $c->stop_load($load);

	$c->settle;
	is(join(' ', map { $_->{state} } grep { $_->{verdict} ne 'A' } values %$ops), '', 'no commit has failed');
	is($node->safe_psql($db, "SELECT count(*) FROM load WHERE run = $load->{run} AND part = 1"), keys %$ops, 'and none is missing');
}

# The second member inserts a name before it has seen that the first has committed it.
sub duplicate_is_refused
{
	my ($commit, $second, $name, $what) = @_;

	is((KeyCases::unseen($c, $commit, $second, qq(INSERT INTO "Login" VALUES (0, '$name'))))[0], '40001', $what);
}

# Each adds a row if there is none. Returns the SQLSTATE of the second COMMIT.
sub write_skew
{
	my ($key, @nodes) = @_;

	$c->settle;
	my @sessions = map { $c->session($_) } @nodes;

	$sessions[$_]->query_safe(qq(BEGIN ISOLATION LEVEL SERIALIZABLE;
		INSERT INTO event (what) SELECT '$key' WHERE NOT EXISTS (SELECT FROM event WHERE what = '$key'))) for 0, 1;
	$sessions[0]->query_safe('COMMIT');
	my $state = $c->state_of_error($sessions[1], 'COMMIT');

	$_->quit for @sessions;
	return $state;
}

# Keeps the member away until the others have cut their logs.
sub force_table_sync
{
	my ($late, $what, $missed_sql, $on_return) = @_;
	my ($writer) = $c->others($late);
	my $offset = -s $late->logfile;

	$late->stop if $late->{_pid};
	$c->wait_for_leader;
	$writer->safe_psql($db, 'INSERT INTO filler VALUES (1)');
	my @missed = $c->log_segments($c->others($late));

	$writer->safe_psql($db, $missed_sql) if $missed_sql;
	$writer->safe_psql($db, "INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;\n" x 12 . 'INSERT INTO filler VALUES (1)');
	$c->wait_until('the log is cut', sub {
		$writer->safe_psql($db, "INSERT INTO filler SELECT repeat('x', 500000); DELETE FROM filler WHERE length(body) > 1");
		!grep { -e } @missed });
	$late->start;
	$on_return->() if $on_return;
	members_agree($what);
	ok($late->log_contains(qr/starting table sync/, $offset), 'by a table sync');
}

sub update_when_asked
{
	my ($node) = @_;

	$c->wait_until('it asks for its update', sub { $c->ask($node, 'SELECT detail FROM quorum.status') =~ /ALTER EXTENSION pg_quorum UPDATE/ });
	$node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
}

sub rolling_upgrade
{
	my ($commit, $version) = @_;
	my $old_bin = $bin_of{$commit};

	is(slurp_file(extension_dir($new_bin) . '/' . basename($_)) eq slurp_file($_), 1, basename($_) . ' is as it was released')
	  for glob extension_dir($old_bin) . '/pg_quorum--*.sql';

	$c = QuorumCluster->new(wait_points => 1, nodes => 0, prefix => "r${commit}_", conf => "quorum.max_log_size = '16MB'\n");
	$c->add_node(install_path => dirname($old_bin)) for 1 .. 3;
	my ($one, $two, $three) = $c->found->nodes;
	my $kept = store_everything($one);
	my $dump = $one->basedir . '/dump';

	is($c->ask($one, 'SELECT DISTINCT version FROM quorum.members'), $version, "the cluster runs $version");
	command_ok([ "$old_bin/pg_dump", '-Fc', '-f', $dump, '-d', $one->connstr($db) ], 'it is dumped');

	upgrade($one, $new_bin, 'the first member is upgraded');
	check_everything($one, $kept, 'it has everything');
	is($c->ask($one, 'SELECT quorum.cluster_version()'), $version, "the cluster's version stays");
	$c->fails_with($one, "SELECT quorum.require_version('$current', 'something new')", '0A000',
		qr/something new requires.*Member "${\ $two->name}" has version \Q$version\E/s, 'what is new names the members behind');
	$c->fails_with($one, "SELECT quorum.alter_member('${\ $one->name}', priority => 1)", '0A000', qr/requires version 1.1/,
		'a priority, which would change the format of the configuration, is refused') if $version eq '1.0';
	$c->fails_with($one, q(BEGIN; INSERT INTO filler VALUES ('x'); PREPARE TRANSACTION 'early'), '0A000', qr/PREPARE TRANSACTION.*requires version 1\.1/,
		'PREPARE TRANSACTION waits for version 1.1') if $version eq '1.0';
	$c->fails_with($one, q(SELECT quorum.set_writers('one')), '0A000', qr/one writer requires version 1\.2/,
		'one writer waits for version 1.2') if is_before_1_2($version);
	run_program($_, $kept) for $one, $two;

	$one->safe_psql($db, "ALTER EXTENSION pg_quorum UPDATE TO '$version'");
	upgrade($one, $old_bin, 'it goes back');
	check_everything($one, $kept, 'and still has everything');

	# The new library on the old catalog, and in the lead, where the background jobs run.
	$two->stop;
	uses_files($two, $new_bin);
	$two->start;
	wait_until_reached();
	$c->wait_until('it leads', sub { $c->ask($two, "SELECT quorum.transfer_leadership('${\ $two->name}'); SELECT role FROM quorum.status") =~ /leader/ });
	check_everything($two, $kept, 'the new library runs the old catalog');
	run_program($_, $kept) for $two, $three;
	$c->comes_to_be($three, q(SELECT node_name FROM quorum.health WHERE detail ~ 'run ALTER EXTENSION' AND state = 'warning'),
		$two->name, 'the old version shows that its update is due');

	upgrade($_, $new_bin, $_->name . ' is upgraded') for $one, $two;
	run_program($_, $kept) for $two, $three;
	force_table_sync($three, 'a member of the old version catches up from the new');
	check_everything($three, $kept, 'and has everything');

	# Until the cluster has version 1.1, nobody keeps the statements that a member misses.
	my $revoke = 'REVOKE DELETE ON part FROM kim';
	force_table_sync($two, 'a member of the new version catches up once its schema is the same', $revoke, sub {
		return if $version ne '1.0';
		$c->comes_to_be($one, q(SELECT node_name FROM quorum.health WHERE state = 'critical' AND detail ~ 'table public.part is not as on'),
			$two->name, 'health names what a member has missed');
		$c->fails_with($two, 'TABLE part', '55000', qr/cannot catch up/, 'and it does not serve');
		$c->only_on($two, $revoke);
	});
	is($c->ask($one, 'SELECT bool_and(same) FROM quorum.verify()'), 't', 'members of both versions can be compared');
	is($c->ask($one, 'SELECT quorum.cluster_version()'), $version, "the last member holds the cluster's version back");

	for my $pair ([ $one, $three ], [ $three, $one ])
	{
		my ($first, $second) = @$pair;

		duplicate_is_refused(sub { $first->safe_psql($db, qq(INSERT INTO "Login" (name) VALUES ('${\ $first->name}'))) },
			$second, $first->name, 'the keys of both versions meet on ' . $second->name);
		is(write_skew('skew ' . $first->name, $first, $second), $version eq '1.0' ? '' : '40001',
			"SERIALIZABLE is as in $version on " . $second->name);
	}
	my $spanning = $c->session($one);
	$spanning->query_safe(q(BEGIN; INSERT INTO "Login" (name) VALUES ('before')));

	# A backup of the old version, for later.
	$three->stop;
	$c->copy_dir($three->data_dir, $three->basedir . '/saved');
	$three->start;

	upgrade($three, $new_bin, 'the last member is upgraded');
	is($c->ask($_, 'SELECT quorum.cluster_version()'), $current, "the cluster's version has risen on " . $_->name) for $c->nodes;
	$c->comes_to_be($two, q(SELECT state FROM quorum.health WHERE check_name = 'versions'), 'ok', 'health agrees');
	duplicate_is_refused(sub { is($c->error_of($spanning, 'COMMIT'), '', 'a transaction from before that commits') },
		$two, 'before', 'and its keys meet those that are made now');
	$spanning->quit;
	is(write_skew('skew', $one, $three), '40001', 'SERIALIZABLE now holds across members');

	# The old library on a member, now that it is too late.
	$three->stop;
	uses_files($three, $old_bin);
	$three->start;
	if ($version eq '1.0')
	{
		$c->comes_to_be($one, q(SELECT node_name FROM quorum.health WHERE check_name = 'versions' AND state = 'critical'),
			$three->name, 'a member that has gone back is named');
	}
	else
	{
		$c->comes_to_be($three, "SELECT s::text ~ 'install pg_quorum $current or later' FROM quorum.status s", 't',
			'a member that has gone back starts no worker, and says why');
	}
	isnt(($c->try_sql($three, q(SET quorum.commit_timeout = '1s'; INSERT INTO part VALUES (3))))[0], '', 'and cannot commit');
	$three->stop('immediate');

	# Its backup, under the new library.
	$c->copy_dir($three->basedir . '/saved', $three->data_dir);
	uses_files($three, $new_bin);
	$three->start;
	update_when_asked($three);
	$c->comes_to_be($three, 'SELECT quorum.cluster_version()', $current, 'a backup of the old version catches up once it is updated');

	$three->stop;
	$c->copy_dir($three->basedir . '/saved', $three->data_dir);
	force_table_sync($three, 'a member that has missed the rise catches up', undef, sub { update_when_asked($three) });
	is($c->ask($three, 'SELECT count(*) FROM quorum._schema_difference'), 0, 'without a difference in its schema');

	$c->kill9($_) for $c->nodes;
	$c->restart($c->nodes);
	$c->wait_for_leader;
	check_everything($two, $kept, 'everything is there after kill -9 of all members');
	run_program($three, $kept);
	$c->merged;

	my $late = $c->add_node(install_path => dirname($old_bin));

	$late->start;
	$late->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->fails_with($late, $c->join_sql($one), '0A000', qr/newer version of pg_quorum, \Q$current\E/, 'a server of the old version cannot join');
	$late->stop;
	uses_files($late, $new_bin);
	$late->start;
	$late->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
	$c->join_node($late, $one);
	is($c->ask($late, "SELECT quorum.require_version('$current'), quorum.cluster_version()"), "|$current", 'upgraded, it joins');
	check_everything($late, $kept, 'and has everything');
	as_kim($late, q(SELECT quorum.finish_step('waiting', 2, '{}')));
	$c->comes_to_be($late, q(SELECT state FROM quorum.sagas WHERE name = 'waiting'), 'done', 'a saga of the old version ends');

	$one->safe_psql($db, q(SELECT quorum.set_writers('one')));
	$c->settle;
	$c->fails_with($late, 'DELETE FROM part', '25006', qr/not the cluster's writer/, 'the running cluster switches to one writer');
	run_program($one, $kept);
	$late->safe_psql($db, q(SELECT quorum.set_writers('all')));
	run_program($late, $kept);
	members_agree('all members have the same rows');
	is($c->ask($late, 'SELECT n FROM visits'), 1 + $runs, 'every asynchronous change has counted once');
	ok(!$_->log_contains(qr/terminated by signal (?!9)|cannot be understood/), $_->name . ' has understood everything') for $c->nodes;
	$_->stop('immediate') for $c->nodes;

	$c = QuorumCluster->new(wait_points => 1, nodes => 1, prefix => "d${commit}_");
	my $node = $c->node(1);

	$node->start;
	$node->safe_psql($db, 'CREATE ROLE kim');
	command_ok([ 'pg_restore', '--exit-on-error', '-d', $node->connstr($db), $dump ], 'the dump restores');
	is($node->safe_psql($db, 'TABLE event ORDER BY id'), $kept->{rows}, 'with its rows');
	$node->stop('immediate');
	$runs = 0;
}

# As the manual says. The writer has database "app", whose extension is still of the earlier release.
sub replicate_all_databases
{
	my ($writer, @others) = @_;
	my $insert = 'SET ROLE owner; INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM t';

	$writer->safe_psql($db, "SELECT quorum.remove_member('${\ $_->name}')") for @others;
	$writer->safe_psql($db, q(SELECT quorum.set_databases('all')));
	is($writer->safe_psql('app', $insert), 2, 'it then replicates all databases');
	for my $node (@others)
	{
		$c->comes_to_be($node, 'SELECT role FROM quorum.status', 'removed', $node->name . ' was removed for that');
		command_ok([ "$new_bin/pg_quorum", '-d', $node->connstr($db), 'join', $writer->connstr($db) ], 'and joins again');
	}
	$c->databases_equal('all members have all databases');
	is($_->safe_psql('app', q(SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum')), $current, 'with the new version on ' . $_->name) for $c->nodes;
	$c->kill9($writer);
	is($c->in('app')->writer(@others)->safe_psql('app', $insert), 3, 'the further database outlives its first server');
	$c->restart($writer);
}

# The role of writer and a prepared transaction pass between the versions, in both directions.
sub upgrade_with_one_writer
{
	my ($commit) = @_;

	$c = QuorumCluster->new(nodes => 0, prefix => "w${commit}_", conf => "max_prepared_transactions = 2\nmax_worker_processes = 24\n");
	$c->add_node(install_path => dirname($bin_of{$commit})) for 1 .. 3;
	my ($one, $two, $three) = $c->found->nodes;
	my $rows = 0;
	my $writer = sub { $c->wait_until('there is a writer', sub { (grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->nodes)[0] }) };

	$three->safe_psql($db, 'CREATE DATABASE app');
	$three->safe_psql('app', q(CREATE EXTENSION pg_quorum; CREATE ROLE owner; CREATE TABLE t (id serial PRIMARY KEY, n quorum.counter);
		ALTER TABLE t OWNER TO owner; INSERT INTO t DEFAULT VALUES));
	$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY); SELECT quorum.set_writers('one')));
	for my $node ($one, $two, $three)
	{
		$writer->()->safe_psql($db, q(BEGIN; INSERT INTO t DEFAULT VALUES; PREPARE TRANSACTION 'open'));
		$node->stop;
		uses_files($node, $new_bin);
		$node->start;
		$c->settle;
		$node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
		for my $next ($node, $three)
		{
			$c->wait_until($next->name . ' is the writer',
				sub { ($c->try_sql($next, "SELECT quorum.move_writer('${\ $next->name}')"))[0] eq '' });
			$next->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
		}
		$three->safe_psql($db, q(COMMIT PREPARED 'open'));
		$rows += 3;
		$c->comes_to_be($_, 'SELECT count(*) FROM t', $rows, 'with one writer, all rows reach ' . $_->name) for $c->nodes;
	}
	$c->comes_to_be($one, 'SELECT quorum.cluster_version(), writers FROM quorum.status', "$current|one",
		'the upgraded cluster keeps its mode');
	replicate_all_databases($three, $one, $two);
	$_->stop('immediate') for $c->nodes;
}

# Version 1.1 goes on listing the OID of a server's own large object when the cluster uses it again.
sub reused_oid
{
	my ($commit) = @_;

	$c = QuorumCluster->new(wait_points => 1, nodes => 0, prefix => "o${commit}_");
	my $one = $c->add_node(install_path => dirname($bin_of{$commit}));
	my $two = $c->found->add_node(install_path => dirname($bin_of{$commit}));

	$two->start;
	$two->safe_psql($db, 'SELECT lo_create(1); CREATE EXTENSION pg_quorum');
	$c->join_node($two);
	$c->comes_to_be($two, 'SELECT quorum.cluster_version()', '1.1', 'a server with a large object has joined');
	$two->safe_psql($db, q(SELECT lo_unlink(1); SELECT lo_from_bytea(1, 'abc')));
	$_->stop for $c->nodes;
	uses_files($_, $new_bin) for $c->nodes;
	$c->restart($c->nodes);
	$c->settle;
	$_->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE') for $c->nodes;
	$c->comes_to_be($_, 'SELECT quorum.cluster_version()', $current, $_->name . ' is upgraded') for $c->nodes;
	$c->ddl(q(SELECT lo_put(1, 0, 'A')));
	$two->safe_psql($db, q(SELECT lo_put(1, 1, 'B')));
	$c->settle;
	is($c->ask($_, q(SELECT encode(lo_get(1), 'escape'))), 'ABc', 'an OID that was used again stays replicated on ' . $_->name) for $c->nodes;
	$_->stop('immediate') for $c->nodes;
}

# The new library on data that needs the converter.
sub start_unconverted
{
	my ($commit) = @_;

	$c = QuorumCluster->new(wait_points => 1, nodes => 0, prefix => "s${commit}_");
	my $node = $c->add_node(install_path => dirname($bin_of{$commit}));

	$node->start;
	$node->safe_psql($db, q(CREATE EXTENSION pg_quorum SCHEMA pg_catalog; SELECT quorum.create_cluster();
		CREATE TABLE t (id int PRIMARY KEY, at quorum.hlc); SELECT quorum.add_table('t'); INSERT INTO t VALUES (1, quorum.hlc_now());
		SELECT quorum.advisory_lock('kept', quorum.lease_open('1 h'))));
	my $rows = $node->safe_psql($db, 'TABLE t');

	$node->stop;
	uses_files($node, $new_bin);
	$node->start;
	$c->fails_with($node, $_, '55000', qr/earlier version.*pg_quorum upgrade/, "$_ says what to run")
	  for 'INSERT INTO t VALUES (2)', 'TABLE quorum.members', 'TABLE quorum.locks', q(SELECT quorum.join_cluster('127.0.0.1:1', replace => true));
	$c->comes_to_be($node, q(SELECT detail ~ 'pg_quorum upgrade' FROM quorum.status), 't', 'so does quorum.status');
	$c->comes_to_be($node, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type LIKE 'pg_quorum%'), 0, 'no worker runs');
	is($node->safe_psql($db, 'TABLE t'), $rows, 'its tables can be read');
	is($node->safe_psql($db, 'CREATE TABLE mine AS SELECT 7; TABLE mine'), 7, 'and others written');
	ok(!$node->log_contains(qr/terminated by signal/), 'nothing has crashed');

	$node->stop;
	uses_files($node, $bin_of{$commit});
	$node->start;
	$c->wait_for_leader;
	is($node->safe_psql($db, 'INSERT INTO t VALUES (2); SELECT count(*) FROM t'), 2, 'the old version still runs on that data');
	$node->stop('immediate');
}

foreach my $release (@releases)
{
	my ($commit, $version, $how) = @$release;

	note "release $commit";
	$how eq 'rolling' ? rolling_upgrade($commit, $version) : start_unconverted($commit);
	reused_oid($commit) if $version eq '1.1';
	upgrade_with_one_writer($commit) unless is_before_1_2($version);
}
done_testing();
