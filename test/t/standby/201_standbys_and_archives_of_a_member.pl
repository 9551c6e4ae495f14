# A member's synchronous standby holds up its clients, and nothing else. A copy of a
# member leaves that member's WAL archive alone.
#
# Set-up: archive_mode, archive_command, synchronous_standby_names, which are the subject.
# Set-up: quorum.mixed_transactions, for a commit that the local WAL must keep.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $archives = PostgreSQL::Test::Utils::tempdir;
my $c = QuorumCluster->new(nodes => 0);

sub archive_in { mkdir "$archives/$_[0]"; return "archive_mode = on\narchive_command = 'cp %p $archives/$_[0]/%f'\n"; }

my $one = $c->add_node(conf => archive_in('n1'), init => [ allows_streaming => 1, extra => ['--wal-segsize=1'] ]);
my $two = $c->add_node;
$c->found;
$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE strict LOGIN; GRANT SELECT ON t TO strict;
	ALTER ROLE strict SET quorum.read_consistency = strong));
$c->wait_until('the command is noted', sub { -e $one->data_dir . '/pg_quorum/archive' });
$one->backup('base');

sub copy_of_one
{
	my ($name, %how) = @_;
	my $node = PostgreSQL::Test::Cluster->new($name);

	$node->init_from_backup($one, 'base', %how);
	chmod 0600, $node->data_dir . '/pg_quorum/secret';
	return $node;
}

# --- a standby ---

my $standby = copy_of_one('standby', has_streaming => 1);
$standby->append_conf('postgresql.conf', "recovery_min_apply_delay = '50ms'\n");
$standby->start;
$one->safe_psql($db, q(ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()));
$c->comes_to_be($one, 'SELECT sync_state FROM pg_stat_replication', 'sync', 'the standby is synchronous');
my @missing = grep {
	$c->ask($one, "SET synchronous_commit = remote_apply; INSERT INTO t VALUES ($_)");
	$c->ask($standby, "SELECT count(*) FROM t WHERE id = $_") ne '1';
} 1 .. 10;
is("@missing", '', 'under remote_apply it has each row when COMMIT returns');

$c->fails_with($standby, "\\connect - strict\nTABLE t", '55000', qr/is a standby.*HINT:.*read_consistency = eventual/s, 'it makes no strong reads');
is(($c->try_sql($standby, "\\connect - strict\nSET quorum.read_consistency = eventual; SELECT count(*) FROM t"))[1], 10, 'and the hint helps');
is($c->ask($standby, 'SHOW archive_mode'), 'on', 'under its primary\'s name it may succeed it in the archive');

$c->ddl(q(CREATE TABLE mine (id int)));
$c->ddl(q(SELECT quorum.remove_table('mine')));
$standby->stop;
my $id = 100;
for my $case ([ 'a replicated row', 'INSERT INTO t VALUES (11)' ], [ 'a schema change', 'ALTER TABLE t ADD v int' ],
	[ 'a mixed transaction', 'INSERT INTO t VALUES (12); INSERT INTO mine VALUES (1)' ],
	[ 'a transaction with an id', 'SELECT quorum.current_xact_id(); INSERT INTO mine VALUES (2)' ])
{
	my ($what, $sql) = @$case;
	my $session = $c->session($one);
	my $waiting = q(FROM pg_stat_activity WHERE wait_event = 'SyncRep');

	$session->query_until(qr/begun/, "SET quorum.mixed_transactions = allow; BEGIN; $sql;\n\\echo begun\nCOMMIT;\n");
	$c->comes_to_be($one, "SELECT string_agg(backend_type, ',') $waiting", 'client backend', "$what waits for an absent standby");
	$two->safe_psql($db, 'INSERT INTO t VALUES (' . ++$id . ')');
	$c->comes_to_be($one, "SELECT count(*) FROM t WHERE id = $id", 1, '... while the member applies the log');
	is(($c->try_sql($one, 'SET synchronous_commit = local; DELETE FROM t WHERE id = ' . $id))[0], '', '... and commits for others');
	$c->ask($one, "SELECT pg_cancel_backend(pid) $waiting");
	$session->query('SELECT');
	like($session->{stderr}, qr/WARNING:.*canceling wait for synchronous replication/, '... until it is canceled');
	$session->quit;
}
is($c->ask($one, 'SELECT count(*), (SELECT count(*) FROM mine) FROM t'), '12|2', 'all of them are committed');
$one->safe_psql($db, q(ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()));

# --- a clone ---

sub fill_segment
{
	my ($node) = @_;

	return $node->safe_psql($db, q(SET synchronous_commit = local; CREATE TEMP TABLE x (); SELECT pg_walfile_name(pg_switch_wal())));
}

my $warned = q(SELECT node_name, state FROM quorum.health WHERE check_name = 'archive');
my $clone = $c->adopt_node(copy_of_one('clone'), PostgreSQL::Test::Cluster::get_free_port());
$c->restart($clone);
is($c->ask($clone, 'SHOW archive_mode'), 'off', 'a clone with its source\'s archive_command does not archive');
ok($c->log_matches($clone, qr/WARNING:  WAL is not archived.*HINT:  Give this server an archive of its own/s), '... and says so');
my $identifier = 'SELECT system_identifier FROM pg_control_system()';
my ($of_source, $of_clone) = map { $_->safe_psql($db, $identifier) } $one, $clone;
isnt($of_clone, $of_source, '... has a system identifier of its own');
$c->join_node($clone, $one);
$c->comes_to_be($two, $warned, 'clone|warning', '... in every member\'s health, too');
$clone->stop('immediate');
$c->restart($clone);
is($c->ask($clone, "$identifier WHERE current_setting('archive_mode') = 'off'"), $of_clone, '... and stays so after a crash');
$clone->stop;
$clone->append_conf('postgresql.conf', archive_in('clone'));
$c->restart($clone);
my $segment = fill_segment($clone);
ok(QuorumCluster::poll(sub { -e "$archives/clone/$segment" }), 'with an archive of its own it does');
$c->comes_to_be($two, "SELECT count(*) FROM ($warned) w", 0, '... and the warning is gone');

for my $case ([ 'a backup that starts without recovery, under its source\'s name', '' ],
	[ 'a standby with another name', "quorum.node_name = 'other'\n", has_streaming => 1 ])
{
	my ($what, $conf, %how) = @$case;
	my $copy = copy_of_one('copy' . ++$id, %how);

	$copy->append_conf('postgresql.conf', $conf . sprintf "quorum.address = '127.0.0.1:%d'\n", PostgreSQL::Test::Cluster::get_free_port());
	$copy->start;
	$copy->restart;
	is($c->ask($copy, 'SHOW archive_mode'), 'off', "$what does not archive");
	$copy->stop('immediate');
}
$one->stop;
$c->restart($one);
$segment = fill_segment($one);
ok(QuorumCluster::poll(sub { -e "$archives/n1/$segment" }), 'the source goes on archiving');

$_->stop('immediate') for $c->nodes;
done_testing();
