# A cluster of the real last release (PGQ_RELEASES) is upgraded one member after the other, under
# load. All that it stored is there afterwards, and its programs run. Older releases have 155.
# Set-up: quorum.max_log_size, so that a member of either version needs a table sync.
# Set-up: max_prepared_transactions, for one that stays open during an upgrade.
# Set-up: max_worker_processes, which replicating all databases needs.
use strict;
use warnings;

use File::Basename;
use KeyCases;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Upgrades;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $new_bin = $ENV{PGQ_BIN};
my ($release) = grep { $_->{how} eq 'rolling' } releases($ENV{PGQ_RELEASES});

plan skip_all => 'the last release is not built' unless $release;

my ($commit, $version, $old_bin) = @$release{qw(commit version bin)};
my $current = current_version();

# ---------- changing the version of one member ----------

sub wait_until_reached
{
	$c->wait_until('all members reach each other', sub {
		!grep { $c->ask($_, 'SELECT bool_and(reachable) FROM quorum.members') ne 't' } $c->alive });
}

# Clients of the other members go on meanwhile, and must notice nothing.
sub upgrade
{
	my ($node, $what) = @_;
	my $load = $c->start_load(clients => 2, mode => 'insert', nodes => [ $c->others($node) ]);

	$c->wait_until('the load runs', sub { $c->acknowledged($load) > 10 });
	wait_until_reached();
	$c->hold_at($node, 'apply-late');
	my ($code, $said) = pg_quorum('-d', $node->connstr($db), 'upgrade', '--restart',
		"$new_bin/pg_ctl restart -p $new_bin/postgres -D " . $node->data_dir . ' -l '
		  . $node->logfile);

	is($code, 0, $what) or diag($said);
	$c->release_at($node, 'apply-late');
	uses_files($node, $new_bin);
	$node->_update_pid(1);
	my $ops = $c->stop_load($load);

	$c->settle;
	is(join(' ', map { $_->{state} } grep { $_->{verdict} ne 'A' } values %$ops), '',
		'no commit has failed');
	is($node->safe_psql($db, "SELECT count(*) FROM load WHERE run = $load->{run} AND part = 1"),
		keys %$ops, 'and none is missing');
	return $said;
}

# The second member inserts a name before it has seen that the first has committed it.
sub duplicate_is_refused
{
	my ($commit, $second, $name, $what) = @_;

	is((KeyCases::unseen($c, $commit, $second, qq(INSERT INTO "Login" VALUES (0, '$name'))))[0],
		'40001', $what);
}

# Each adds a row if there is none. Returns the SQLSTATE of the second COMMIT.
sub write_skew
{
	my ($key, @nodes) = @_;

	$c->settle;
	my @sessions = map { $c->session($_) } @nodes;

	$sessions[$_]->query_safe(qq(BEGIN ISOLATION LEVEL SERIALIZABLE;
		INSERT INTO event (what) SELECT '$key'
		WHERE NOT EXISTS (SELECT FROM event WHERE what = '$key'))) for 0, 1;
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
	$writer->safe_psql($db,
		"INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;\n" x 12
		  . 'INSERT INTO filler VALUES (1)');
	$c->wait_until('the log is cut', sub {
		$writer->safe_psql($db, "INSERT INTO filler SELECT repeat('x', 500000);
			DELETE FROM filler WHERE length(body) > 1");
		!grep { -e } @missed });
	$late->start;
	$on_return->() if $on_return;
	members_agree($what);
	ok($late->log_contains(qr/starting table sync/, $offset), 'by a table sync');
}

sub update_when_asked
{
	my ($node) = @_;

	$c->wait_until('it asks for its update', sub {
		$c->ask($node, 'SELECT detail FROM quorum.status') =~ /ALTER EXTENSION pg_quorum UPDATE/;
	});
	$node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
}

sub rolling_upgrade
{
	check_released_scripts($old_bin);
	$c = QuorumCluster->new(wait_points => 1, nodes => 0, prefix => "r${commit}_",
		conf => "quorum.max_log_size = '16MB'\n");
	$c->add_node(install_path => dirname($old_bin)) for 1 .. 3;
	my ($one, $two, $three) = $c->found->nodes;
	my $kept = store_everything($one);
	my $dump = $one->basedir . '/dump';

	is($c->ask($one, 'SELECT DISTINCT version FROM quorum.members'), $version,
		"the cluster runs $version");
	command_ok([ "$old_bin/pg_dump", '-Fc', '-f', $dump, '-d', $one->connstr($db) ],
		'it is dumped');

	check_old_names($one, upgrade($one, 'the first member is upgraded'));
	check_everything($one, $kept, 'it has everything');
	is($c->ask($one, 'SELECT quorum.cluster_version()'), $version, "the cluster's version stays");
	$c->fails_with($one, "SELECT quorum.require_version('$current', 'something new')", '0A000',
		qr/something new requires.*Member "${\ $two->name}" has version \Q$version\E/s,
		'what is new names the members behind');
	run_program($_, $kept) for $one, $two;

	# The new library on the old catalog, and in the lead, where the background jobs run.
	$two->stop;
	uses_files($two, $new_bin);
	$two->start;
	wait_until_reached();
	$c->wait_until('it leads',
		sub { $c->ask($two, "SELECT quorum.transfer_leadership('${\ $two->name}');
			SELECT role FROM quorum.status") =~ /leader/ });
	check_everything($two, $kept, 'the new library runs the old catalog');
	run_program($_, $kept) for $two, $three;
	$c->comes_to_be($three, q(SELECT node_name FROM quorum.health
			WHERE detail ~ 'run ALTER EXTENSION' AND state = 'warning'),
		$two->name, 'the old version shows that its update is due');

	# It goes back, since its extension is not updated, and is then upgraded while it is stopped.
	$two->stop;
	uses_files($two, $old_bin);
	$two->start;
	$c->settle;
	check_everything($two, $kept, 'a member goes back to the old files');
	run_program($two, $kept);
	$two->stop;
	uses_files($two, $new_bin);
	like((pg_quorum('upgrade', '-D', $two->data_dir))[1], qr/is upgraded/,
		'a stopped one is upgraded');
	$two->start;
	$c->settle;
	run_program($_, $kept) for $two, $three;
	force_table_sync($three, 'a member of the old version catches up from the new');
	check_everything($three, $kept, 'and has everything');

	force_table_sync($two, 'a member of the new version catches up',
		'REVOKE DELETE ON part FROM kim');
	is($c->ask($one, 'SELECT bool_and(same) FROM quorum.verify()'), 't',
		'members of both versions can be compared');
	is($c->ask($one, 'SELECT quorum.cluster_version()'), $version,
		"the last member holds the cluster's version back");

	for my $pair ([ $one, $three ], [ $three, $one ])
	{
		my ($first, $second) = @$pair;

		duplicate_is_refused(sub { $first->safe_psql($db,
				qq(INSERT INTO "Login" (name) VALUES ('${\ $first->name}'))) },
			$second, $first->name, 'the keys of both versions meet on ' . $second->name);
		is(write_skew('skew ' . $first->name, $first, $second), '40001',
			'SERIALIZABLE holds on ' . $second->name);
	}
	my $spanning = $c->session($one);
	$spanning->query_safe(q(BEGIN; INSERT INTO "Login" (name) VALUES ('before')));

	# A backup of the old version, for later.
	$three->stop;
	$c->copy_dir($three->data_dir, $three->basedir . '/saved');
	$three->start;

	upgrade($three, 'the last member is upgraded');
	is($c->ask($_, 'SELECT quorum.cluster_version()'), $current,
		"the cluster's version has risen on " . $_->name) for $c->nodes;
	$c->comes_to_be($two, q(SELECT state FROM quorum.health WHERE check_name = 'versions'), 'ok',
		'health agrees');
	duplicate_is_refused(sub { is($c->error_of($spanning, 'COMMIT'),
			'', 'a transaction from before that commits') },
		$two, 'before', 'and its keys meet those that are made now');
	$spanning->quit;

	# The old library on a member, now that it is too late.
	$three->stop;
	uses_files($three, $old_bin);
	$three->start;
	$c->comes_to_be($three,
		"SELECT s::text ~ 'install pg_quorum $current or later' FROM quorum.status s", 't',
		'a member that has gone back starts no worker, and says why');
	isnt(($c->try_sql($three, q(SET quorum.commit_timeout = '1s'; INSERT INTO part VALUES (3))))[0],
		'', 'and cannot commit');
	$three->stop('immediate');

	# Its backup, under the new library.
	$c->copy_dir($three->basedir . '/saved', $three->data_dir);
	uses_files($three, $new_bin);
	$three->start;
	update_when_asked($three);
	$c->comes_to_be($three, 'SELECT quorum.cluster_version()', $current,
		'a backup of the old version catches up once it is updated');

	$three->stop;
	$c->copy_dir($three->basedir . '/saved', $three->data_dir);
	force_table_sync($three, 'a member that has missed the rise catches up', undef,
		sub { update_when_asked($three) });
	is($c->ask($three, 'SELECT count(*) FROM quorum._schema_difference'), 0,
		'without a difference in its schema');

	$c->kill9($_) for $c->nodes;
	$c->restart($c->nodes);
	$c->wait_for_leader;
	check_everything($two, $kept, 'everything is there after kill -9 of all members');
	run_program($three, $kept);
	$c->merged;

	my $late = $c->add_node(install_path => dirname($old_bin));

	$late->start;
	$late->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->fails_with($late, $c->join_sql($one), '0A000', qr/newer version of pg_quorum, \Q$current\E/,
		'a server of the old version cannot join');
	$late->stop;
	uses_files($late, $new_bin);
	$late->start;
	$late->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
	$c->join_node($late, $one);
	is($c->ask($late, "SELECT quorum.require_version('$current'), quorum.cluster_version()"),
		"|$current", 'upgraded, it joins');
	check_everything($late, $kept, 'and has everything');
	as_kim($late, q(SELECT quorum.finish_step('waiting', 2, '{}')));
	$c->comes_to_be($late, q(SELECT state FROM quorum.sagas WHERE name = 'waiting'), 'done',
		'a saga of the old version ends');

	$one->safe_psql($db, q(SELECT quorum.set_writers('one')));
	$c->settle;
	$c->fails_with($late, 'DELETE FROM part', '25006', qr/not the cluster's writer/,
		'the running cluster switches to one writer');
	run_program($one, $kept);
	$late->safe_psql($db, q(SELECT quorum.set_writers('all')));
	run_program($late, $kept);
	members_agree('all members have the same rows');
	is($c->ask($late, 'SELECT n FROM visits'), 1 + $runs,
		'every asynchronous change has counted once');
	ok(!$_->log_contains(qr/terminated by signal (?!9)|cannot be understood/),
		$_->name . ' has understood everything') for $c->nodes;
	$_->stop('immediate') for $c->nodes;
	check_dump($dump, $kept, "d${commit}_");
}

# As the manual says. The writer has database "app", whose extension is still of the
# earlier release.
sub replicate_all_databases
{
	my ($writer, @others) = @_;
	my $insert = 'SET ROLE owner; INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM t';

	$writer->safe_psql($db, "SELECT quorum.remove_member('${\ $_->name}')") for @others;
	$writer->safe_psql($db, q(SELECT quorum.set_databases('all')));
	is($writer->safe_psql('app', $insert), 2, 'it then replicates all databases');
	for my $node (@others)
	{
		$c->comes_to_be($node, 'SELECT role FROM quorum.status', 'removed',
			$node->name . ' was removed for that');
		command_ok([ "$new_bin/pg_quorum", '-d', $node->connstr($db), 'join',
			$writer->connstr($db) ], 'and joins again');
	}
	$c->databases_equal('all members have all databases');
	is($_->safe_psql('app', q(SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum')),
		$current, 'with the new version on ' . $_->name) for $c->nodes;
	$c->kill9($writer);
	is($c->in('app')->writer(@others)->safe_psql('app', $insert), 3,
		'the further database outlives its first server');
	$c->restart($writer);
}

# The role of writer and a prepared transaction pass between the versions, in both directions.
sub upgrade_with_one_writer
{
	$c = QuorumCluster->new(nodes => 0, prefix => "w${commit}_",
		conf => "max_prepared_transactions = 2\nmax_worker_processes = 24\n");
	$c->add_node(install_path => dirname($old_bin)) for 1 .. 3;
	my ($one, $two, $three) = $c->found->nodes;
	my $rows = 0;
	my $writer = sub { $c->wait_until('there is a writer', sub {
		(grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->nodes)[0];
	}) };

	$three->safe_psql($db, 'CREATE DATABASE app');
	$three->safe_psql('app', q(CREATE EXTENSION pg_quorum; CREATE ROLE owner;
		CREATE TABLE t (id serial PRIMARY KEY, n quorum.counter);
		ALTER TABLE t OWNER TO owner; INSERT INTO t DEFAULT VALUES));
	$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY); SELECT quorum.set_writers('one')));
	for my $node ($one, $two, $three)
	{
		$writer->()->safe_psql($db,
			q(BEGIN; INSERT INTO t DEFAULT VALUES; PREPARE TRANSACTION 'open'));
		$node->stop;
		uses_files($node, $new_bin);
		$node->start;
		$c->settle;
		$node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
		for my $next ($node, $three)
		{
			$c->wait_until($next->name . ' is the writer',
				sub { ($c->try_sql($next, "SELECT quorum.move_writer('${\ $next->name}')"))[0]
					  eq '' });
			$next->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
		}
		$three->safe_psql($db, q(COMMIT PREPARED 'open'));
		$rows += 3;
		$c->comes_to_be($_, 'SELECT count(*) FROM t', $rows,
			'with one writer, all rows reach ' . $_->name) for $c->nodes;
	}
	$c->comes_to_be($one, 'SELECT quorum.cluster_version(), writers FROM quorum.status',
		"$current|one", 'the upgraded cluster keeps its mode');
	replicate_all_databases($three, $one, $two);
	$_->stop('immediate') for $c->nodes;
}

rolling_upgrade();
upgrade_with_one_writer();
done_testing();
