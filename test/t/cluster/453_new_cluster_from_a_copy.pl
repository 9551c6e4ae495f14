# A new cluster from a standby, backup or snapshot that was taken in the middle of something.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.debug_apply_hold, quorum.debug_apply_fails, for a commit that is only in a member's log.
# Set-up: max_prepared_transactions, quorum.mixed_transactions, for one with an ordinary table.
# Set-up: quorum.secret_file, to halt a member.
use strict;
use warnings;

use File::Path qw(rmtree);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.max_log_size = '16MB'\nmax_prepared_transactions = 2\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $FORCE = 'SELECT quorum.force_new_cluster()';

sub copy_of
{
	my ($source, $name, %how) = @_;
	my $node = PostgreSQL::Test::Cluster->new($name);

	$source->backup($name);
	$node->init_from_backup($source, $name, %how);
	chmod 0600, $node->data_dir . '/pg_quorum/secret';
	$c->remove_node($c->adopt_node($node, PostgreSQL::Test::Cluster::get_free_port()));
	$node->start;
	return $node;
}

sub follow { $n3->safe_psql($db, 'CHECKPOINT'); $n3->wait_for_catchup($_[0], 'replay', $n3->lsn('flush')); }

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE u (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0); INSERT INTO u VALUES (1, 0)));

# --- a catch-up ---

my $early = copy_of($n3, 'early', has_streaming => 1);
$c->ddl('CREATE TABLE leaves AS SELECT lo_create(7)');
$c->leave_behind($n3, sub { $n1->safe_psql($db, q(SELECT quorum.remove_table('leaves'); COMMENT ON TABLE t IS 'missed')) });
$c->hold_at($n3, 'statement-applied', '*COMMENT*');
$n3->start;
$c->wait_held_at($n3, 'statement-applied');
$c->fails_with($n3, $_, '55000', qr/being loaded/, "the member refuses what it has emptied: $_")
  for 'TABLE leaves', 'INSERT INTO leaves VALUES (8)', 'SELECT lo_get(7)', 'TABLE pg_largeobject_metadata';
follow($early);
$c->fails_with($early, 'TABLE t', '55000', qr/being loaded/, 'a standby does not show the emptied tables');
$early->promote;
$c->fails_with($early, $FORCE, '55000', qr/tables are incomplete/, 'nor begin a cluster with them');
$early->restart;
$c->fails_with($early, 'TABLE t', '55000', qr/being loaded/, 'they stay closed');
like(($c->try_sql($early, 'DROP EXTENSION pg_quorum CASCADE'))[2], qr/WARNING: .*tables of this server lack rows/, 'and do not become ordinary ones in silence');
$early->stop('immediate');

my $late = copy_of($n3, 'late', has_streaming => 1);
$c->release_at($n3, 'statement-applied');
$c->settle;
follow($late);
$late->promote;
like($c->ask($late, "$FORCE; TABLE t"), qr/^1\|0$/m, 'a backup of that time will do if its WAL goes further');
$late->stop('immediate');

# --- a member that is removed during its catch-up ---

$c->leave_behind($n3, sub { });
$c->hold_at($n3, 'catch-up-loaded');
$n3->start;
$c->wait_held_at($n3, 'catch-up-loaded');
$n1->safe_psql($db, q(SELECT quorum.remove_member('n3')));
$c->wait_until('it knows', sub { $c->ask($n3, 'SELECT role FROM quorum.status') eq 'removed' });
$c->release_at($n3, 'catch-up-loaded');
$c->log_matches($n3, qr/table sync failed: this server takes no part/);
$c->comes_to_be($n3, 'SELECT *, (SELECT detail FROM quorum.status) FROM t', '1|0|this member was removed from its cluster', 'it serves reads');
$n3->restart;
$c->join_node($n3);
$c->settle;

# --- a prepared transaction with an ordinary table, on a member that is halted for a while ---

$c->ddl(q(CREATE TABLE w (gid text); CREATE TABLE own (gid text); SELECT quorum.remove_table('own')));
$n3->safe_psql($db, q(SET quorum.mixed_transactions = allow;
	BEGIN; INSERT INTO w VALUES ('both'); INSERT INTO own VALUES ('both'); PREPARE TRANSACTION 'both';
	BEGIN; INSERT INTO w VALUES ('plain'); PREPARE TRANSACTION 'plain'));
$n3->append_conf('postgresql.conf', "quorum.secret_file = 'missing'");
$n3->restart;
$c->comes_to_be($n3, q(SELECT count(*) FROM pg_locks WHERE pid IS NULL AND locktype = 'transactionid'), 1,
	'a halted member keeps what it could not prepare again');
$n3->append_conf('postgresql.conf', "quorum.secret_file = ''");
$n3->restart;
$c->settle;

# --- a repair, which leaves a table ahead of the others ---

$c->behind_the_back($n3, 'DELETE FROM t; DELETE FROM u');
$n1->safe_psql($db, 'UPDATE t SET v = 1; UPDATE u SET v = 1;' . 'UPDATE t SET v = v + 1;' x 30);
$c->wait_until('it has stopped', sub { $c->ask($n3, 'SELECT detail FROM quorum.status') =~ /stopped at/ });
$n3->safe_psql($db, q(SELECT quorum.resync_table('t', 'n1')));
$c->hold_at($n3, 'log-opening');    # for the copy
my $ahead = copy_of($n3, 'ahead');
$c->wait_held_at($ahead, 'log-opening');
$c->fails_with($ahead, q(SET lock_timeout = '10s'; DROP EXTENSION pg_quorum), '55006', qr/"both" is prepared/, 'so does a backup that has yet to learn its id');
$c->release_at($_, 'log-opening') for $n3, $ahead;
$c->fails_with($ahead, 'DROP EXTENSION pg_quorum', '55006', qr/"both" is prepared/, 'and afterwards');
$ahead->safe_psql($db, $FORCE);
is($c->ask($ahead, q(COMMIT PREPARED 'both'; TABLE w UNION ALL TABLE own)), "both\nboth", 'and commits all of it');
$n1->safe_psql($db, q(ROLLBACK PREPARED 'both'; ROLLBACK PREPARED 'plain'));
my $clone = copy_of($ahead, 'clone');
$c->join_node($clone, $ahead);
$ahead->safe_psql($db, 'INSERT INTO t VALUES (2, 0)');
$c->settle($ahead, $clone);
$c->tables_equal('t', 'entries of the new cluster are not taken for those that the table has', $ahead, $clone);

# --- a backup of the old cluster whose WAL goes past the call: that leaves the directory pg_quorum as it was ---

$clone->stop;
$c->copy_dir($n3->backup_dir . '/ahead/pg_quorum', $clone->data_dir . '/pg_quorum');
$clone->start;
$c->fails_with($clone, $c->join_sql($n1), '55000', qr/have gone on outside their cluster/, 'it does not join the old cluster');
$_->stop('immediate') for $ahead, $clone, $n3;

# --- the server has another id afterwards, as after pg_upgrade ---

$c->wait_until('n1 leads', sub { $c->ask($n1, q(SELECT quorum.transfer_leadership('n1'); SELECT 1)) });
$c->ddl(q(SELECT quorum.register_set('r', '1')));
my $without_log = copy_of($n2, 'without_log');
$without_log->stop;
rmtree($without_log->data_dir . '/pg_quorum');
$without_log->start;
$without_log->safe_psql($db, $FORCE);
$c->comes_to_be($without_log, q(SELECT value FROM quorum.register_get('r')), 1, 'it keeps its registers');
$without_log->stop('immediate');

# --- a snapshot whose tables lack an acknowledged commit ---

$c->hold_apply($n2, 'on');
$n1->safe_psql($db, 'INSERT INTO t VALUES (3, 0)');
$_->stop('immediate') for $n2, $n1;
$n2->append_conf('postgresql.auto.conf', "quorum.debug_apply_hold = off\nquorum.debug_apply_fails = 't'");
system_or_bail('pg_quorum', 'mark-copy', $n2->data_dir);
$n2->start;
$n2->safe_psql($db, $FORCE);
$c->fails_with($n2, 'SELECT quorum.leave_cluster()', '25006', qr/cannot apply entry/, 'the last member does not wait to leave while it cannot apply that');
$c->fail_apply($n2, '');
$c->comes_to_be($n2, 'SELECT count(*) FROM t WHERE id = 3', 1, 'a marked snapshot has it from its log');

done_testing();
