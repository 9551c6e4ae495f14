# Clusters of the real older builds (PGQ_RELEASES) are stopped, and "pg_quorum upgrade -D" brings
# each member to this version. All that they stored is there afterwards, and their programs run.
# What is particular to the first release has 151.
# Set-up: quorum.member_kind, for a witness and a read-only member.
# Set-up: quorum.max_log_size, so that a member needs a table sync.
# Set-up: max_prepared_transactions, for those that stay open during the upgrade.
# Set-up: quorum.debug_apply_hold, to stop a member with entries that it has not applied.
use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use File::Basename;
use File::Find;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Upgrades;

my $db = $QuorumCluster::DB;
my $new_bin = $ENV{PGQ_BIN};
my @all = releases($ENV{PGQ_RELEASES});
my @releases = grep { $_->{how} eq 'stopped' } @all;
my ($rolling) = grep { $_->{how} eq 'rolling' } @all;

plan skip_all => 'no older release is built' unless @releases;

my $current = current_version();
my $last = QuorumCluster::last_release();
my $COMMAND = qr/pg_quorum upgrade -D/;
my $VERSION = q(SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum');

# ---------- steps ----------

sub old_cluster
{
	my ($release, $prefix, $nodes) = @_;

	$c = QuorumCluster->new(nodes => 0, prefix => "$prefix$release->{commit}_",
		conf => "quorum.max_log_size = '16MB'\nmax_prepared_transactions = 4\n");
	return map { $c->add_node(install_path => dirname($release->{bin})) } 1 .. $nodes;
}

sub old_server
{
	my ($release, @options) = @_;
	my $node = $c->add_node(install_path => dirname($release->{bin}), @options);

	$c->restart($node);
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	return $node;
}

# The lock file of a killed server counts while its process is a zombie.
sub kill_servers
{
	my @pids = map { $_->{_pid} } @_;

	$c->kill9(@_);
	$c->wait_until('the servers are reaped', sub { !kill 0, @pids });
}

sub command_says
{
	my ($node, $code, $pattern, $what) = @_;
	my ($got, $said) = pg_quorum('upgrade', '-D', $node->data_dir);

	subtest $what => sub {
		is($got, $code, 'exit code') or diag($said);
		like($said, $pattern, 'output');
	};
	return $said;
}

sub upgrade
{
	my ($node, $what) = @_;

	uses_files($node, $new_bin);
	return command_says($node, 0, qr/is upgraded to \Q$current\E/, $node->name . ": $what");
}

sub own_files
{
	my ($node) = @_;
	my %sum_of;

	find({ no_chdir => 1, wanted => sub { $sum_of{$_} = md5_hex(slurp_file($_)) if -f } },
		$node->data_dir . '/pg_quorum');
	return \%sum_of;
}

sub stop_all { $_->stop('immediate') for $c->alive; }

# ---------- a server that is started without the command ----------

sub start_too_early
{
	my ($release) = @_;
	my ($node) = old_cluster($release, 'e', 1);
	my $catalog = "$VERSION; SELECT count(*), sum(xmin::text::bigint) FROM pg_proc";

	$node->start;
	$node->safe_psql($db, $_) for 'CREATE EXTENSION pg_quorum SCHEMA pg_catalog', q(
		SELECT quorum.create_cluster();
		CREATE TABLE t (id int PRIMARY KEY, at quorum.hlc);
		SELECT quorum.add_table('t');
		INSERT INTO t VALUES (1, quorum.hlc_now());
		SELECT quorum.advisory_lock('kept', quorum.lease_open('1 h')), quorum.lamport_tick('n'));
	my ($rows, $objects) = map { $node->safe_psql($db, $_) } 'TABLE t', $catalog;

	command_says($node, 64, qr/stop all members, run $COMMAND/, 'a running old server is refused');
	$node->backup('base');
	$node->stop;
	my ($files, $offset) = (own_files($node), -s $node->logfile);

	uses_files($node, $new_bin);
	$node->start;
	$c->fails_with($node, $_, '55000', qr/earlier version.*$COMMAND/, "$_ names the command")
	  for 'INSERT INTO t VALUES (2)', 'TABLE quorum.members', 'TABLE quorum.locks',
	  'SET quorum.read_consistency = strong; TABLE t', 'SELECT quorum.hlc_now()',
	  'ALTER EXTENSION pg_quorum UPDATE', 'SELECT quorum.force_new_cluster()';
	$c->comes_to_be($node, q(SELECT role, detail ~ 'upgrade -D' FROM quorum.status), 'stopped|t',
		'so does quorum.status');
	ok($node->log_contains(qr/WARNING: .*$COMMAND/, $offset), 'and the log');
	$c->comes_to_be($node,
		q(SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ '^pg_quorum'),
		0, 'no worker runs');
	is($node->safe_psql($db, 'SHOW transaction_read_only'), 'on', 'drivers are sent elsewhere');
	is($node->safe_psql($db, 'TABLE t'), $rows, 'its tables can be read');
	is($node->safe_psql($db, 'CREATE TABLE mine AS SELECT 7; TABLE mine'), 7, 'and others written');
	is($node->safe_psql($db, $catalog), $objects, 'the catalog is as it was');
	$node->stop;
	is_deeply(own_files($node), $files, 'and so are the files');
	ok(!$node->log_contains(qr/terminated by signal/), 'nothing has crashed');

	uses_files($node, $release->{bin});
	$node->start;
	$c->wait_for_leader;
	is($node->safe_psql($db, 'INSERT INTO t VALUES (2); SELECT count(*) FROM t'), 2,
		'the old version still runs on that data');
	$node->stop('immediate');

	# The backup has the member's name, so only its mark keeps it from taking the member's place.
	$c->copy_dir($node->backup_dir . '/base', $node->data_dir);
	$node->append_conf('postgresql.conf', "quorum.outcome_retention = '3d'");
	unlike(upgrade($node, 'a base backup is upgraded'), qr/outcome_retention/,
		'its recovery does not warn of a setting that is converted');
	$node->start;
	$c->fails_with($node, 'INSERT INTO t VALUES (3)', '55000', qr/is stopped/,
		'it is still a copy');
	$node->safe_psql($db, 'SELECT quorum.force_new_cluster()');
	is($node->safe_psql($db, 'TABLE t; INSERT INTO t VALUES (3)'), $rows,
		'and begins a new cluster');
	$node->stop('immediate');
}

# ---------- a cluster with members in every condition ----------

# Each holds locks that the update scripts need. Before 1.1, only the first can be prepared.
sub prepare_transactions
{
	my ($node, $version) = @_;
	my $reads = 'SELECT FROM quorum.status, quorum.stat_replication';
	my %statements = (
		local => "INSERT INTO own VALUES (1); $reads",
		$version eq '1.0' ? () : (
			mixed => "SET LOCAL quorum.mixed_transactions = allow; INSERT INTO own VALUES (2);
				INSERT INTO part VALUES (10); $reads",
			replicated => "SET LOCAL ROLE kim; SET LOCAL quorum.idempotency_key = 'prepared';
				INSERT INTO part VALUES (11);
				SELECT quorum.start_saga('prepared', ARRAY['step'], ARRAY[NULL])"));

	$c->ddl(q(CREATE TABLE own (n int); SELECT quorum.remove_table('own')));
	$node->safe_psql($db, "BEGIN; $statements{$_}; PREPARE TRANSACTION '$_'") for keys %statements;
	return sort keys %statements;
}

sub check_prepared
{
	my ($node, @gids) = @_;

	$node->safe_psql($db, "COMMIT PREPARED '$_'") for @gids;
	is($node->safe_psql($db, 'SELECT sum(n) FROM own'), @gids == 1 ? 1 : 3,
		'prepared transactions commit, with their rows of ordinary tables');
	$c->comes_to_be($_, q(SELECT count(*), (SELECT state FROM quorum.sagas WHERE name = 'prepared')
		FROM part WHERE id >= 10), '2|done', 'and of replicated ones on ' . $_->name)
	  for @gids == 1 ? () : $c->alive;
}

sub whole_cluster
{
	my ($release) = @_;
	my $version = $release->{version};
	my ($one, $two, $three) = old_cluster($release, 'c', 3);

	check_released_scripts($release->{bin});
	$c->found;
	my $kept = store_everything($one);
	my $dump = $one->basedir . '/dump';

	command_ok([ "$release->{bin}/pg_dump", '-Fc', '-f', $dump, '-d', $one->connstr($db) ],
		"a cluster of $version is dumped");
	$one->safe_psql($db, 'CREATE DATABASE closed');
	$one->safe_psql('closed',
		'CREATE EXTENSION pg_quorum; CREATE TABLE t AS SELECT quorum.hlc_now()');
	$one->safe_psql($db, 'ALTER DATABASE closed ALLOW_CONNECTIONS false');

	$c->leave_behind($three, sub { $one->safe_psql($db, 'INSERT INTO part VALUES (3)') });
	my @gids = prepare_transactions($one, $version);

	$c->hold_apply($two, 'on');
	as_kim($one, q(CREATE TABLE late (id serial PRIMARY KEY); INSERT INTO late DEFAULT VALUES;
		UPDATE visits SET n = n + 100;
		SELECT FROM quorum.advisory_lock('late', quorum.lease_open('1 h'))));
	is($c->ask($two, q(SELECT to_regclass('late') IS NULL)), 't', 'a member has not applied all');
	$one->stop;
	kill_servers($two);
	$two->append_conf('postgresql.auto.conf', 'quorum.debug_apply_hold = off');

	my $said = upgrade($one, 'a member with prepared transactions is upgraded');

	command_says($one, 0, qr/nothing to upgrade/, 'a second run is harmless');
	upgrade($two, 'a killed member is upgraded');
	$c->restart($one, $two);
	is($one->safe_psql($db, 'INSERT INTO late DEFAULT VALUES; SELECT quorum.cluster_version()'),
		$last, 'a majority takes writes, and a session waits for that');
	$c->settle;
	is($two->safe_psql($db, q(SELECT count(*), (TABLE quorum._version),
		(SELECT count(*) FROM quorum.locks WHERE key = 'late') FROM late)), "2|$last|1",
		'the entries of the old version are applied');
	$c->fails_with($one, "SELECT quorum.require_version('$current')", '0A000',
		qr/Member "${\ $three->name}" cannot be reached/,
		'what is new names the member that is away');
	check_old_names($one, $said) if $version ne '1.0';
	check_prepared($one, @gids);

	upgrade($three, 'a member behind the log is upgraded');
	my $offset = -s $three->logfile;

	$c->restart($three);
	$c->comes_to_be($_, 'SELECT quorum.cluster_version()', $current,
		'the version rises on ' . $_->name)
	  for $c->nodes;
	ok($three->log_contains(qr/starting table sync/, $offset), 'after a table sync');
	check_everything($_, $kept, $_->name . ' has everything') for $two, $three;
	run_program($_, $kept) for $one, $three;
	members_agree('all members have the same rows');
	is($c->ask($three, 'SELECT n FROM visits'), 101 + $runs,
		'every asynchronous change has counted once');
	is($one->safe_psql($db, 'SELECT bool_and(same) FROM quorum.verify()'), 't',
		'and compare equal');
	$one->safe_psql($db, 'ALTER DATABASE closed ALLOW_CONNECTIONS true');
	is($one->safe_psql('closed', "$VERSION; SELECT count(*) FROM t"), "$current\n1",
		'another database is updated too');
	ok(!$_->log_contains(qr/terminated by signal (?!9)|cannot be understood|cannot apply entry/),
		$_->name . ' has understood everything') for $c->nodes;
	stop_all();
	check_dump($dump, $kept, "d$release->{commit}_");
}

# ---------- the ways in which an upgrade goes wrong, from the newest of these releases ----------

sub one_member_too_early
{
	my ($release, $one, $two, $three) = @_;
	my $runs_old = qr/member "\S+" runs pg_quorum \Q$release->{version}\E.*$COMMAND/;

	$three->stop;
	upgrade($three, 'one member is upgraded while the others run');
	$c->restart($three);
	$c->comes_to_be($three,
		"SELECT detail ~ 'runs pg_quorum.*upgrade -D', has_quorum FROM quorum.status",
		't|f', 'it does not work with them, and says why');
	ok($three->log_contains(qr/WARNING: +$runs_old/), 'also in its log');
	ok($c->log_matches($one, qr/DETAIL: .*$COMMAND/), 'and in theirs');
	$c->comes_to_be($one, q(SELECT node_name FROM quorum.health
		WHERE hint ~ 'skip_entry' AND detail ~ 'upgrade -D.*Do not call skip_entry[(][)]$'),
		$three->name, 'their health warns against its own hint');

	# Until they know that, they ask it to try their schema statements, and get an error.
	$one->safe_psql($db,
		'CREATE TABLE meanwhile (id int PRIMARY KEY); INSERT INTO meanwhile VALUES (1)');
	$c->fails_with($three, 'INSERT INTO t VALUES (9)', '25006',
		qr/version has risen.*Member "${\ $one->name}" has version \Q$release->{version}\E.*$COMMAND/s,
		'it takes no writes, and names the members');
	is($c->ask($three, q(SELECT to_regclass('meanwhile') IS NULL)), 't',
		'the others go on without it');

	my $new = $c->add_node(name => 'newcomer');

	$new->start;
	$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->fails_with($new, $c->join_sql($one), '0A000', qr/runs pg_quorum.*$COMMAND/s,
		'a new server cannot join the old cluster');
	is($c->ask($one, q(SELECT count(*) FROM quorum.members WHERE node_name = 'newcomer')),
		0, 'and leaves no trace there');
	$new->stop('immediate');
	$c->remove_node($new);
}

# Releases have no wait points, so an index holds up the copy of table t.
sub kill_in_table_sync
{
	my ($release, $joiner, $source) = @_;
	my $joining = PlainSession->new($joiner);

	$source->safe_psql($db,
		qq(CREATE FUNCTION slow(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS \$\$ BEGIN
			PERFORM pg_sleep(600) WHERE current_setting('quorum.node_name') = '${\ $joiner->name}'
				AND current_setting('quorum.version') = '$release->{version}';
			RETURN n;
		END \$\$;
		CREATE INDEX ON t (slow(id))));
	$joining->post($c->join_sql($source));
	$c->wait_until('the copy is under way', sub {
		$c->ask($joiner, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep')) });
	kill_servers($joiner);
	uses_files($joiner, $new_bin);
	$c->restart($joiner);
	like(($c->try_sql($joiner, 'TABLE t'))[0], qr/^(55000|42P01)$/,
		'without the command, a member in the middle of a table sync shows no partial table');
	$joiner->stop;
}

sub interrupt_upgrade
{
	my ($node) = @_;
	my $said = '';

	# Database template1 is updated by then.
	my $run = IPC::Run::start([ "$new_bin/pg_quorum", 'upgrade', '-D', $node->data_dir ],
		'>&', \$said);

	$run->pump until $said =~ /update database $db in/;
	$c->wait_until('the backend is killed', sub { kill 'KILL', $c->pids($node) });
	$run->finish;
	like($said, qr/could not update database $db; run pg_quorum upgrade again/,
		'the command is interrupted');
}

sub mishaps
{
	my ($release) = @_;
	my ($one, $two, $three) = old_cluster($release, 'm', 3);

	$c->found->ddl('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
	my ($witness, $reader, $joiner) =
	  map { old_server($release, conf => "quorum.member_kind = $_\n") } qw(witness read_only data);

	$c->join_node($_) for $witness, $reader;
	$one->safe_psql('template1', 'CREATE EXTENSION pg_quorum');

	kill_in_table_sync($release, $joiner, $one);
	one_member_too_early($release, $one, $two, $three);
	$_->stop for $one, $two, $reader;
	interrupt_upgrade($one);
	upgrade($one, 'the next run completes the upgrade');
	upgrade($two, 'a data member is upgraded');
	upgrade($reader, 'a read-only member is upgraded');
	upgrade($joiner, 'a member in the middle of a table sync is upgraded');
	$c->restart($one, $two, $reader, $joiner);

	$one->safe_psql($db, 'INSERT INTO t VALUES (2)');
	$c->comes_to_be($one, q(SELECT node_name FROM quorum.health
		WHERE check_name = 'versions' AND state = 'critical' AND hint ~ 'pg_quorum upgrade'),
		$witness->name, 'the cluster runs, and health names the member that was forgotten');
	my $late = old_server($release);

	$c->fails_with($late, $c->join_sql($one), '0A000', qr/newer version.*$COMMAND/s,
		'a server of the old version cannot join');
	$_->stop for $late, $witness;
	upgrade($witness, 'a witness is upgraded');
	{
		local @ENV{qw(PGDATA QUORUM_UPGRADE)} = ($late->data_dir, 1);

		# Without a socket, the server ends as soon as the entry point has started it.
		my ($said) = run_command([ 'bash', "$ENV{PGQ_TEST_DIR}/../contrib/container/entrypoint.sh",
			'-c', 'listen_addresses=', '-c', 'unix_socket_directories=' ]);

		like($said, qr/is upgraded/,
			"the container's entry point upgrades a server without a cluster");
	}
	uses_files($late, $new_bin);
	$c->restart($witness, $late);
	$c->join_node($late);
	$c->comes_to_be($_, 'SELECT quorum.cluster_version()', $current,
		'the version rises on ' . $_->name)
	  for $c->nodes;
	$c->comes_to_be($_, 'SELECT sum(id), (TABLE meanwhile) FROM t', '3|1',
		$_->name . ' has all rows')
	  for $c->others($witness);
	stop_all();
}

# The upgrade to the last release has reached the catalog of one member, and the library of another.
sub caught_in_a_rolling_upgrade
{
	my ($release) = @_;
	my ($one, $two, $three) = old_cluster($release, 'h', 3);

	$c->found->ddl(q(CREATE TABLE t (id serial PRIMARY KEY); SELECT quorum.set_writers('one')));
	for my $node ($two, $three)
	{
		$node->stop;
		uses_files($node, $rolling->{bin});
		$node->start;
		$c->settle;
	}
	$two->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
	$c->writer->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
	command_says($two, 64, qr/cluster is below \Q$last\E: stop all members/,
		'a member of the last release is refused while its cluster is older');
	$_->stop for $c->nodes;
	upgrade($_, 'the earlier upgrade is completed') for $c->nodes;
	$c->restart($c->nodes);
	$c->comes_to_be($_, 'SELECT quorum.cluster_version()', $current,
		'the version rises on ' . $_->name)
	  for $c->nodes;
	is($c->writer->safe_psql($db, 'INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM t'), 2,
		'and there is a writer again');
	stop_all();
}

# The update cannot see the view, so it must not pass this transaction's locks.
sub prepared_view
{
	my ($release) = @_;

	old_cluster($release, 'v', 0);
	my $node = old_server($release);

	$node->safe_psql($db,
		q(BEGIN; CREATE VIEW v AS SELECT node_name FROM quorum.status;
			PREPARE TRANSACTION 'viewer'));
	$node->stop;
	command_says($node, 64, qr/a prepared transaction has changed.*'viewer'/s,
		'a prepared view of an object that the update changes is refused');
	$node->start;
	is($node->safe_psql($db, "COMMIT PREPARED 'viewer'; $VERSION"), $release->{version},
		'the old version can finish the transaction');
	$node->stop;
	upgrade($node, 'then the server is upgraded');
}

# The archive has a commit from after the target, which must stay out.
sub point_in_time
{
	my ($release) = @_;

	old_cluster($release, 'p', 0);
	my $node = $c->add_node(install_path => dirname($release->{bin}),
		init => [ has_archiving => 1 ]);

	$c->found->ddl('CREATE TABLE t (id int PRIMARY KEY)');
	$node->backup('base');
	$node->safe_psql($db, 'INSERT INTO t VALUES (1); SELECT pg_sleep(0.1)');
	my $target = $node->safe_psql($db, 'SELECT now() FROM pg_sleep(0.1)');

	$node->safe_psql($db, 'INSERT INTO t VALUES (2)');
	my $file = $node->safe_psql($db, 'SELECT pg_walfile_name(pg_switch_wal())');

	$c->wait_until('the WAL is archived', sub { -e $node->archive_dir . "/$file" });
	$node->stop;
	$c->copy_dir($node->backup_dir . '/base', $node->data_dir);
	$node->append_conf('postgresql.conf', "restore_command = 'cp ${\ $node->archive_dir}/%f %p'");
	append_to_file($node->data_dir . '/standby.signal', '');
	command_says($node, 64, qr/is a standby/, 'a standby is left alone');
	unlink $node->data_dir . '/standby.signal';
	is((pg_quorum('recover', $node->data_dir, $target))[0], 0, 'a recovery is prepared');
	upgrade($node, 'the backup recovers, and is upgraded');
	$node->start;
	$node->safe_psql($db, 'SELECT quorum.force_new_cluster()');
	is($node->safe_psql($db, 'INSERT INTO t VALUES (10); SELECT sum(id) FROM t'), 11,
		'it has the commits up to the target');
	stop_all();
}

# Version 1.1 goes on listing the OID of a server's own large object when the cluster uses it again.
sub reused_oid
{
	my ($release) = @_;
	my ($one) = old_cluster($release, 'o', 1);

	$c->found;
	my $two = $c->add_node(install_path => dirname($release->{bin}));

	$two->start;
	$two->safe_psql($db, 'SELECT lo_create(1); CREATE EXTENSION pg_quorum');
	$c->join_node($two);
	$c->comes_to_be($two, 'SELECT quorum.cluster_version()', '1.1',
		'a server with a large object has joined');
	$two->safe_psql($db, q(SELECT lo_unlink(1); SELECT lo_from_bytea(1, 'abc')));
	$c->settle;
	$_->stop for $c->nodes;
	upgrade($_, 'it is upgraded') for $c->nodes;
	$c->restart($c->nodes);
	$c->ddl(q(SELECT lo_put(1, 0, 'A')));
	$two->safe_psql($db, q(SELECT lo_put(1, 1, 'B')));
	$c->settle;
	is($c->ask($_, q(SELECT encode(lo_get(1), 'escape'))), 'ABc',
		'an OID that was used again stays replicated on ' . $_->name) for $c->nodes;
	stop_all();
}

foreach my $release (@releases)
{
	note "release $release->{commit}";
	start_too_early($release);
	next if $release->{commit} eq '9f2a461';
	whole_cluster($release);
	reused_oid($release) if $release->{version} eq '1.1';
	next if $release != $releases[-1] || $release->{version} =~ /^1\.[01]$/;
	prepared_view($release);
	point_in_time($release);
	mishaps($release);
	caught_in_a_rolling_upgrade($release) if $rolling;
}
done_testing();
