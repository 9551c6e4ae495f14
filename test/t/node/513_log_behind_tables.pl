# A log can be older than its server's tables, or missing. However late the apply worker reports the
# tables' index, no entry is taken for applied because the log has reached that index again.
use strict;
use warnings;
use File::Path qw(rmtree);
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $role = 'SELECT role FROM quorum.status';
my $rows = 'SELECT array_agg(n ORDER BY n) FROM t';
my $c;

sub keep_log { $c->copy_dir($_[0]->data_dir . '/pg_quorum', $_[0]->basedir . '/old_log'); }
sub set_log_back { $c->copy_dir($_[0]->basedir . '/old_log', $_[0]->data_dir . '/pg_quorum'); }
sub snapshot { $c->copy_dir($_[0]->data_dir, $_[0]->basedir . '/snapshot'); }
sub set_back { $c->copy_dir($_[0]->basedir . '/snapshot', $_[0]->data_dir); }
sub insert { my $node = shift; $node->safe_psql($db, "INSERT INTO t VALUES ($_)") for @_; }

sub start_held
{
	my ($node) = @_;

	$c->hold_at($node, 'apply-starting');
	$node->start;
	$c->wait_held_at($node, 'apply-starting');
}

# Gives the statement a head start over the held apply worker.
sub ahead_of_apply_worker
{
	my ($node, $sql, $head_start_s) = @_;
	my $session = PlainSession->new($node);

	$session->post($sql);
	my $early = $session->result($head_start_s // 3);
	$c->release_at($node, 'apply-starting');
	return $early // $session->result(2 * $QuorumCluster::PATIENCE_S);
}

# --- the only member, whose election fills the gap ---

$c = QuorumCluster->new(nodes => 1, wait_points => 1, prefix => 'sole')->found;
my ($sole) = $c->nodes;

$c->ddl('CREATE TABLE t (n int PRIMARY KEY)');
$sole->stop;
keep_log($sole);
$c->restart($sole);
insert($sole, 1);
$sole->stop;
set_log_back($sole);
start_held($sole);
is(ahead_of_apply_worker($sole, 'INSERT INTO t VALUES (2)')->{state}, '55000', 'a write that waited for the apply worker is refused');
is($c->ask($sole, $role), 'fenced', 'the member is fenced');
$sole->stop('immediate');

# --- two members: the other one lacks the commits as well, and writes new ones in their place ---

$c = QuorumCluster->new(nodes => 2, wait_points => 1, prefix => 'pair')->found;
my ($n1, $n2) = $c->nodes;

$c->ddl('CREATE TABLE t (n int PRIMARY KEY)');
$c->settle;
$_->stop for $n2, $n1;
keep_log($n1);
snapshot($n2);
$c->restart($n1, $n2);
$c->wait_for_leader;
insert($n1, 1 .. 3);
$c->settle;
$_->stop for $n2, $n1;
set_log_back($n1);
snapshot($n1);
set_back($n2);

start_held($n1);
$n2->start;
$c->wait_until('the member with an apply worker leads', sub { $c->ask($n2, $role) eq 'leader' });
insert($n2, 11 .. 20);
$c->release_at($n1, 'apply-starting');
$c->comes_to_be($n1, $role, 'fenced', 'a member is fenced although its log has grown past its tables');
is($c->ask($n1, $rows), '{1,2,3}', 'it takes none of the new entries');
$n1->restart;
$c->comes_to_be($n1, $role, 'stopped', 'it stays out after a restart');
is($c->ask($n1, $rows), '{1,2,3}', 'with its tables as they were');
$_->stop('immediate') for $n1, $n2;

# --- the same member as the survivor ---

set_back($n1);
start_held($n1);
is(ahead_of_apply_worker($n1, 'SELECT quorum.force_new_cluster()', 8)->{error}, '', 'a new cluster is forced before the apply worker has started');
is($c->ask($n1, "INSERT INTO t VALUES (4); $rows"), '{1,2,3,4}', 'it goes on behind the tables');
$n1->stop('immediate');

# --- no log, and a transaction that changes the extension ---

$c = QuorumCluster->new(nodes => 1, wait_points => 1, prefix => 'logless');
my ($logless) = $c->nodes;

$logless->start;
$logless->safe_psql($db, $_)
	for "CREATE EXTENSION pg_quorum VERSION '${\ QuorumCluster::last_release()}'",
	'SELECT quorum.create_cluster()', 'SELECT quorum.add_database()',
	'CREATE TABLE t (n int PRIMARY KEY)';
insert($logless, 1 .. 20);
$logless->stop;
rmtree($logless->data_dir . '/pg_quorum');
snapshot($logless);

my ($drop, $create) = ('DROP EXTENSION pg_quorum CASCADE', 'CREATE EXTENSION pg_quorum');
my %cases = (
	'updates the extension' => [ undef, 'ALTER EXTENSION pg_quorum UPDATE' ],
	'creates it again' => [ $drop, $create ],
	'drops and creates it' => [ undef, "$drop; $create" ]);

for my $name (sort keys %cases)
{
	my ($before, $change) = @{ $cases{$name} };
	my $transaction = "BEGIN; $change; SELECT quorum.create_cluster(); COMMIT";
	my $has_looked = $before ? 'SELECT NOT EXISTS (TABLE pg_replication_origin)' : 'SELECT applied_index > 0 FROM quorum.status';

	set_back($logless);
	start_held($logless);
	$logless->safe_psql($db, $before) if $before;
	$c->fails_with($logless, $transaction, '55000', qr/apply worker has not started/, "a transaction that $name cannot create a cluster yet");
	$c->release_at($logless, 'apply-starting');
	$c->wait_until('the apply worker has looked at the tables', sub { $c->ask($logless, $has_looked) eq 't' });
	$logless->safe_psql($db, $transaction);
	$c->wait_until('the cluster has a version', sub { $c->ask($logless, 'TABLE quorum._version') });
	$logless->safe_psql($db, 'SELECT quorum.add_database()');
	is($c->ask($logless, 'INSERT INTO t VALUES (21); SELECT count(*) FROM t'), 21, 'afterwards it can');
	$logless->stop('immediate');
}

done_testing();
