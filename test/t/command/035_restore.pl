# What an administrator has after a disaster: a base backup rolled forward to a point in
# time, a standby that was promoted. (For pg_upgrade see 045_pg_upgrade.pl.) Each
# comes back as a member, or as the beginning of a new cluster, without a file touched by hand.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($one, $two, $three) = $c->nodes;

sub status { my ($node, $column) = @_; return $c->ask($node, "SELECT $column FROM quorum.status"); }
sub write_t { my ($node, $v) = @_; return ($c->try_sql($node, "INSERT INTO t (v) VALUES ('$v')"))[0]; }

# A server of that backup, under its original's name.
sub server_of
{
	my ($source, $backup, %how) = @_;
	my $node = PostgreSQL::Test::Cluster->new($backup);

	$node->init_from_backup($source, $backup, %how);
	chmod 0600, $node->data_dir . '/pg_quorum/secret';	# pg_basebackup had kept it so
	$node->{_name} = $source->name;
	$c->adopt_node($node, PostgreSQL::Test::Cluster::get_free_port());
	$node->append_conf('postgresql.conf', "archive_mode = off\n");
	return $node;
}

sub is_forced
{
	my ($node, $what) = @_;
	my ($state, $id, $err) = $c->try_sql($node, 'SELECT quorum.force_new_cluster()');

	is($state, '', "$what begins a new cluster") or diag($err);
	is(write_t($node, 'forced'), '', '... and takes writes');
	$c->kill9($node);
	$c->restart($node);
	$c->wait_until('it leads', sub { status($node, 'role') eq 'leader' });
	$c->comes_to_be($node, 'SELECT cluster_id FROM quorum.status', $id, '... the same after a crash');
	is(write_t($node, 'again'), '', '... and takes writes');
}

$one->enable_archiving;
$c->found;
$c->ddl('CREATE TABLE t (id serial PRIMARY KEY, v text)');
write_t($one, 'first');
$c->settle;

# --- a clone, by the command of doc/operating/members.md ---

my $clone = PostgreSQL::Test::Utils::tempdir_short() . '/new';
my $port = PostgreSQL::Test::Cluster::get_free_port();
my $raft_port = PostgreSQL::Test::Cluster::get_free_port();
my ($host, $source) = ($one->host, $one->port);
command_ok([ 'sh', '-c', qq(pg_basebackup -h $host -p $source -D $clone -X stream -c fast &&
	printf "quorum.node_name = 'new'\nquorum.address = '127.0.0.1:$raft_port'\nport = $port\narchive_mode = off\n" >> $clone/postgresql.auto.conf &&
	pg_ctl -D $clone -l $clone/log -w start >$clone/out &&
	pg_quorum join -D $clone 'host=$host port=$source') ], 'one command clones a member');
$c->comes_to_be($one, q(SELECT is_voter FROM quorum.members WHERE node_name = 'new'), 't', 'and the clone votes');
$one->safe_psql($db, q(SELECT quorum.remove_member('new')));
system_or_bail('pg_ctl', '-D', $clone, '-m', 'immediate', 'stop');

# --- one member: a backup of its own, which the log takes further ---

$three->backup('member');
write_t($_, 'after the backup') for $two, $three;
$c->kill9($three);
$c->remove_node($three);
my $again = server_of($three, 'member');
$c->restart($again);
$c->wait_until('it says what it is', sub { status($again, 'detail') =~ /data directory is that of member "n3", or a copy/ });
isnt(write_t($again, 'no'), '', 'its tables are closed to writers');
$again->safe_psql($db, $c->join_sql($one, replace => 1));
is(write_t($again, 'joined'), '', 'a backup of a member takes its place');
ok($c->log_matches($again, qr/nothing is copied/), 'and no table was copied');
$c->settle;
$c->tables_equal('t', 'it has what came after the backup');

# --- the whole cluster, to a point in time ---

$one->backup('rolled_forward');
$one->backup('standby');
my $standby = server_of($one, 'standby', has_streaming => 1);
$c->restart($standby);
like(status($standby, 'detail'), qr/standby of a member/, 'a standby says what it is');
is(status($standby, 'role'), 'standby', 'in column role, too');
like($standby->safe_psql($db, 'SELECT state, detail FROM quorum.health'), qr/^ok\|.*standby of a member/, 'and nothing is wrong with that');
write_t($one, 'before');
my $rows = $one->safe_psql($db, 'SELECT count(*) FROM t');
my $token = $one->safe_psql($db, q(SELECT quorum.advisory_lock('k')));
$c->settle($one, $two, $again);
$one->safe_psql($db, q(SELECT pg_create_restore_point('good')));
$two->safe_psql($db, 'DELETE FROM t');	# the disaster
$c->settle($one, $two, $again);
$one->safe_psql($db, 'SELECT pg_switch_wal()');
$one->wait_for_catchup($standby, 'replay', $one->lsn('flush'));

my $restored = server_of($one, 'rolled_forward', has_restoring => 1, standby => 0);
$restored->append_conf('postgresql.conf', "recovery_target_name = 'good'\nrecovery_target_action = promote\n");
$c->kill9($one, $two);
$c->restart($restored);
$c->wait_until('it says what it is', sub { status($restored, 'detail') =~ /data directory is that of member "n1", or a copy/ });
is($restored->safe_psql($db, 'SELECT count(*) FROM t'), $rows, 'its tables are what they were');
is(status($again, 'has_quorum'), 'f', 'the old cluster does not take it for a member that it lost');
is_forced($restored, 'a backup that was rolled forward');
is($restored->safe_psql($db, 'SELECT count(*), count(DISTINCT id) FROM t'), ($rows + 2) . '|' . ($rows + 2), 'with all that there was');
cmp_ok($restored->safe_psql($db, q(SELECT quorum.advisory_lock('l'))), '>', $token, 'fencing tokens go on');

$restored->backup('second');
my $second = PostgreSQL::Test::Cluster->new('second');
$second->init_from_backup($restored, 'second');
chmod 0600, $second->data_dir . '/pg_quorum/secret';
$c->restart($c->adopt_node($second, PostgreSQL::Test::Cluster::get_free_port()));
$c->join_node($second, $restored);
is(write_t($second, 'cloned'), '', 'the other servers join the restored one as clones');
$c->settle($restored, $second);
$c->tables_equal('t', 'with the same rows', $restored, $second);

# --- a standby that was promoted ---

$standby->promote;
$c->wait_until('it says what it is', sub { status($standby, 'detail') =~ /data directory is that of member "n1", or a copy/ });
is_forced($standby, 'a standby that was promoted');

for my $node ($c->nodes)
{
	unlike(slurp_file($node->logfile), qr/PANIC|TRAP:|was terminated by signal/, $node->name . ' logged no crash');
}

done_testing();
