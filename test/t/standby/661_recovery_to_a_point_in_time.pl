# Point-in-time recovery from the backup of a member that was down at the target time. PostgreSQL's
# own target gives too few rows, and force_new_cluster() refuses. "pg_quorum recover" gives
# all rows.
#
# Set-up: log_timezone, for a zone whose abbreviation also stands for another one.
use strict;
use warnings;

use IPC::Run ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($one, $two, $three) = $c->nodes;
my $copies = 0;

# A server of a backup, which is not started yet.
sub restored
{
	my ($source, $backup, $conf) = @_;
	my $node = PostgreSQL::Test::Cluster->new('copy' . ++$copies);

	$node->init_from_backup($source, $backup, has_restoring => 1, standby => 0);
	chmod 0600, $node->data_dir . '/pg_quorum/secret';
	$node->{_name} = $source->name;
	$c->adopt_node($node, PostgreSQL::Test::Cluster::get_free_port());
	$node->append_conf('postgresql.conf', "archive_mode = off\n$conf");
	return $node;
}

# Returns the exit status of "pg_quorum recover", and what it has printed.
sub recover
{
	my $output;

	IPC::Run::run([ 'pg_quorum', 'recover', @_ ], '>&', \$output);
	note $output;
	return ($? >> 8, $output);
}

sub start_recovered
{
	my ($node) = @_;

	$c->restart($node);
	$c->wait_until('recovery has ended', sub { $c->ask($node, 'SELECT detail FROM quorum.status') =~ /or a copy/ });
}

# Returns the number of rows, and the messages of force_new_cluster().
sub forced
{
	my ($node) = @_;

	start_recovered($node);
	my ($state, undef, $messages) = $c->try_sql($node, 'SET client_min_messages = notice; SELECT quorum.force_new_cluster()');
	die $messages if $state ne '';
	return ($node->safe_psql($db, 'SELECT count(*) FROM t'), $messages);
}

# A time that is further from all commits than the precision of the command.
sub between_commits
{
	my ($node) = @_;

	return $node->safe_psql($db, 'SELECT pg_sleep(0.03); SELECT now(); SELECT pg_sleep(0.03)') =~ s/\n//gr;
}

sub insert
{
	my ($node, $rows) = @_;

	$node->safe_psql($db, "INSERT INTO t DEFAULT VALUES;\n" x $rows);
}

sub archive
{
	my ($node) = @_;
	my $last = $node->safe_psql($db, q(SELECT pg_create_restore_point('') IS NULL; SELECT pg_walfile_name(pg_switch_wal()))) =~ s/.*\n//r;

	$c->wait_until('the WAL is archived', sub { $c->ask($node, "SELECT last_archived_wal >= '$last' FROM pg_stat_archiver") eq 't' });
}

$three->enable_archiving;

# backup_label then has its time in CST, which date(1) takes for an American zone, 14 hours later.
$three->append_conf('postgresql.conf', "log_timezone = 'Asia/Shanghai'\n");
$c->found;
$c->ddl('CREATE TABLE t (at timestamptz DEFAULT now())');
my $too_early = $one->safe_psql($db, q(SELECT now() - interval '1 min'));
$three->backup('base');
insert($one, 3);
$c->settle;
my $while_up = between_commits($one);
insert($three, 2);
$c->settle;

# The command reads the archive in windows of a few segments.
archive($three) for 1 .. 9;
$three->stop;
$c->wait_until('another member leads', sub { $c->leader($one, $two) });
$c->wait_until('the member has been down for seconds', sub { $c->ask($one, q(SELECT now() - max(at) > '2.5 s' FROM t)) eq 't' });
insert($one, 10);
my $while_down = between_commits($one);
insert($one, 5);

# The member commits something of its own before it has caught up.
$three->append_conf('postgresql.conf', "quorum.debug_apply_hold = on\n");
$c->restart($three);
$three->safe_psql('template1', 'CREATE TABLE own (); DROP TABLE own');
$c->hold_apply($three, 'off');
$c->settle;
archive($three);
my $after_archive = between_commits($one);
$_->stop('immediate') for $one, $two, $three;

my $by_setting = "recovery_target_time = '$while_down'\nrecovery_target_action = promote\n";
my $copy = restored($three, 'base', $by_setting);
start_recovered($copy);
$c->fails_with($copy, 'SELECT quorum.force_new_cluster()', '55000',
	qr/commits only up to .*recovery_target_time is.*pg_quorum recover/s,
	'no cluster begins with tables that end before recovery_target_time');
$copy->stop;
$copy->append_conf('postgresql.conf', "recovery_target_time = ''");
my ($rows, $messages) = forced($copy);
is($rows, 5,
	'without the setting it does, and lacks the commits of the time when the member was down');
$copy->stop('immediate');

$copy = restored($three, 'base',
	"${by_setting}archive_mode = on\nrecovery_end_command = 'touch ''it has ended'''\n");
my ($status, $output) = recover($copy->data_dir);
is($status, 0, 'the command takes the time from that setting');
unlike($output, qr/warning/, 'and has no doubt');
($rows, $messages) = forced($copy);
is($rows, 15, 'the copy has each commit before the target, and none after it');
my ($reached) = $messages =~ /NOTICE: .*have the cluster's commits up to (.*)/ or diag($messages);
is($copy->safe_psql($db, "SELECT '$reached' BETWEEN max(at) - interval '1 s' AND '$while_down' FROM t"), 't', 'force_new_cluster() says how far it reaches');
unlike(slurp_file($copy->data_dir . '/postgresql.auto.conf'), qr/recovery_/,
	'the target is gone, which would stop the recovery of a later backup');
ok(-e $copy->data_dir . '/it has ended', "the backup's own recovery_end_command has run");

# The new cluster continues the archive on another timeline, which a later recovery follows.
$c->wait_until('it takes writes', sub { ($c->try_sql($copy, 'INSERT INTO t DEFAULT VALUES'))[0] eq '' });
my $on_new_timeline = between_commits($copy);
insert($copy, 3);
archive($copy);
$copy->stop('immediate');
$copy = restored($three, 'base', '');
is((recover($copy->data_dir, $on_new_timeline))[0], 0, 'the command follows a change of timeline');
is((forced($copy))[0], 16, 'and stops there');
$copy->stop('immediate');

$copy = restored($three, 'base', "recovery_target_timeline = current\n");
for my $case ([ $after_archive, qr/has no commit after.*another member/s, 'a time after the end of the archive' ],
	[ $too_early, qr/backup was taken after/, 'a time before the backup' ], [ 'teatime', qr/is not a time/, 'something that is no time' ],
	[ '2030-01-01 12:00', qr/needs a time zone/, 'a time without a zone' ],
	[ '2100-01-01 12:00 Asia/Tokyo', qr/no commit after 2100-01-01 03:00:00.0+ UTC/, 'a later time in a named zone' ])
{
	($status, $output) = recover($copy->data_dir, $case->[0]);
	ok($status == 64 && $output =~ $case->[1], "$case->[2] is refused");
}
like((recover($three->data_dir, $while_up))[1], qr/is not a base backup/, 'so is the directory of a member');
recover($copy->data_dir, $_) for $while_down, $while_up;
is((forced($copy))[0], 3, 'a second call replaces the target');
unlike(slurp_file($copy->data_dir . '/postgresql.auto.conf'), qr/recovery_/,
	'and leaves nothing either');

done_testing();
