# A standby's tables go on by WAL, while its log stays that of its base backup. It joins
# with them only if the cluster has committed what they have.
use strict;
use warnings;
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new;
my ($n1, $n2, $n3) = $c->nodes;

sub crash { $_->stop('immediate') for @_; }

sub commit
{
	my ($node, $table, $count) = @_;

	$c->wait_for_leader;
	$node->safe_psql($db, "INSERT INTO $table DEFAULT VALUES;" x $count);
	$c->settle;
}

sub is_refused
{
	my ($standby, $what) = @_;

	$c->fails_with($standby, $c->join_sql($n2), '55000', qr/history has split/, "$what: it cannot join with its tables");
	is($c->ask($standby, 'SELECT count(*) FROM earlier'), 20, "$what: and keeps them");
	$standby->stop;
	$n2->psql($db, sprintf "SELECT quorum.remove_member('%s')", $standby->name);
}

$c->found;
$c->ddl('CREATE TABLE earlier (id serial PRIMARY KEY); CREATE TABLE later (id serial PRIMARY KEY)');
$_->safe_psql($db, q(SELECT pg_create_physical_replication_slot('keeps_wal', true))) for $n1, $n3;
my ($ahead, $behind, $ahead_later, $behind_later) = map { $c->copy_of($n1, $_, has_streaming => 1) } qw(ahead behind ahead_later behind_later);
my $sound = $c->copy_of($n3, 'sound', has_streaming => 1);

# n2 forgets the commits that it has made with n1, and goes on with n3.
crash($n2);
$c->copy_dir($n2->data_dir, $n2->basedir . '/snapshot');
$c->restart($n2);
$c->settle;
crash($n3);
commit($n1, 'earlier', 20);
$c->catch_up_and_promote($_, $n1) for $ahead, $behind;
crash($n1, $n2);
$c->restart($n1, $n2);
$c->wait_until('n1 has the first entry of the next term', sub { $c->ask($n1, q(SET quorum.read_consistency = strong; SELECT count(*) FROM earlier)) });
$c->catch_up_and_promote($_, $n1) for $ahead_later, $behind_later;
crash($n1, $n2);
$c->copy_dir($n2->basedir . '/snapshot', $n2->data_dir);
$c->restart($n2, $n3);
commit($n2, 'later', 1);
$n2->safe_psql($db, q(SELECT quorum.remove_member('n1')));

is_refused($ahead, 'a standby of the other side, with more entries than the cluster');
is_refused($ahead_later, 'and one that has followed an election since');
commit($n2, 'later', 40);
is_refused($behind, 'one with fewer');
is_refused($behind_later, 'with fewer, and an election since');

$c->adopt_node($sound, $c->raft_port($sound));
$c->catch_up_and_promote($sound, $n3);
$c->join_node($sound, $n2);
$c->settle;
$c->tables_equal([qw(earlier later)], 'a standby of this side joins, however many elections it has followed', $n2, $sound);

# --- the log in a base backup ends with entries that are never committed ---

$c->wait_until('n3 leads', sub { $c->ask($n3, q(SELECT quorum.transfer_leadership('n3'); SELECT 1)) });
my @writers = map { PlainSession->new($n3) } 1 .. 6;

$c->pause($_) for $n2, $sound;
$writers[$_]->post("INSERT INTO earlier VALUES ($_)") for keys @writers;
$c->poll_no_quorum($n3);
$c->kill9($n2, $sound);
my ($with_tail, $overwritten, $emptied) = map { $c->copy_of($n3, $_, has_streaming => 1) } qw(with_tail overwritten emptied);

crash($n3);
$c->copy_dir($_->data_dir, $_->basedir . '/snapshot') for $n2, $n3;
$c->restart($n2, $sound);
commit($n2, 'later', 1);
$c->restart($n3);
$c->settle;
$c->catch_up_and_promote($_, $n3) for $overwritten, $with_tail;
$c->join_node($with_tail, $n2);
$c->settle($c->alive, $with_tail);
$c->tables_equal([qw(earlier later)], 'they are not taken for the commits of its tables', $n2, $with_tail);

# --- the original has made ordinary tables of them ---

$n3->safe_psql($db, 'SELECT quorum.leave_cluster()');
$n3->safe_psql($db, 'BEGIN; DROP EXTENSION pg_quorum CASCADE; CREATE EXTENSION pg_quorum; COMMIT');
$c->catch_up_and_promote($emptied, $n3);
$c->fails_with($emptied, $c->join_sql($n2), '55000', qr/gone on outside/, 'a standby that has followed does not join');

# --- the cluster is set back, and commits those entries after all ---

crash($n2, $n3, $sound, $with_tail, $emptied);
$c->copy_dir($_->basedir . '/snapshot', $_->data_dir) for $n2, $n3;
$c->restart($n2, $n3);
commit($n2, 'later', 5);
is($c->ask($n2, 'SELECT count(*) FROM earlier'), scalar @writers, 'the cluster has the entries that the backup\'s log ends with');
$c->fails_with($overwritten, $c->join_sql($n2), '55000', qr/history has split/, 'they do not hide that a standby has others');

done_testing();
