# What saves round trips between members: early commits, trials that share a connection, sequences
# in few blocks, and row locks that end with their transaction's entry. Messages are held and
# entries counted.
#
# Set-up: quorum.election_timeout, so long that cut links cause no election.
# Set-up: replicate_ddl = off, to make the members differ.
use strict;
use warnings;

use IPC::Run;
use Links;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(faults => 1, conf => "quorum.election_timeout = '30s'\n");
my $links = Links->new($c);

$c->found;
$c->ddl('CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0)');
my $leader = $c->wait_for_leader;
my ($follower, $third) = $c->others($leader);

sub last_index { return $c->ask($leader, 'SELECT last_index FROM quorum.status'); }

# Starts the statement, and returns when the leader has appended its entry.
sub start_commit
{
	my ($node, $sql) = @_;
	my $before = last_index();
	my $psql = IPC::Run::start([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-c', $sql, $node->connstr($db) ]);

	$c->wait_until('the leader has the entry', sub { last_index() > $before });
	return $psql;
}

# --- a follower commits although the leader gets no acknowledgement ---

$links->where('cut', sub { $_[0] == $leader });
my $commit = start_commit($follower, 'UPDATE counter SET n = 1');
$links->where('cut', sub { $_[1] == $leader });
$links->where('mend', sub { $_[0] == $leader });
ok($commit->finish, 'a follower commits after one round trip');
is($c->ask($leader, 'SELECT commit_index < last_index FROM quorum.status'), 't', 'before the leader does');
$links->mend;
is($_->safe_psql($db, 'SET quorum.read_consistency = strong; SELECT n FROM counter'), '1', 'a strong read sees it on ' . $_->name) for $leader, $third;

# --- so do all members, if the leader's session waits for them ---

$links->where('cut', sub { $_[1] == $leader });
$commit = start_commit($leader, 'SET quorum.write_consistency = applied_all; UPDATE counter SET n = 2');
$c->comes_to_be($_, 'SELECT n FROM counter', '2', $_->name . ' applies an awaited entry without a second message') for $follower, $third;
$links->mend;
ok($commit->finish, 'and it commits on the leader');

# --- trials ---

my $TRIAL_SESSION = q(FROM pg_stat_activity WHERE application_name = 'pg_quorum trial');
my $TAKEN = 'CREATE VIEW taken AS SELECT 1';

$c->only_on($third, $TAKEN);
$c->fails_with($follower, $TAKEN, '42P07', qr/"taken" already exists.*Member "${\ $third->name}" cannot execute/s, 'a member objects');
$c->fails_with($follower, "$TAKEN, '${\ ('x' x 1_100_000)}'::text", '42P07', qr/already exists/,
	'also to a statement of over a megabyte');
$c->ask($third, "SELECT pg_terminate_backend(pid, 60000) $TRIAL_SESSION");
$c->fails_with($follower, $TAKEN, '42P07', qr/already exists/, 'and after its sessions were ended');

$c->only_on($_, q(CREATE FUNCTION is_small(int) RETURNS bool IMMUTABLE RETURN true)) for $leader, $follower;
$c->only_on($third, q(CREATE FUNCTION is_small(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RAISE ''%'', repeat(''x'', 3000); END'));
$c->fails_with($follower, 'CREATE INDEX ON counter (n) WHERE is_small(1)', 'P0001', qr/x{3000}/, 'a long objection arrives whole');

# A slow machine may let a trial session time out.
ok(QuorumCluster::poll(sub {
	my $session = $c->session($follower);
	my @pids = map {
		$session->query_safe("COMMENT ON TABLE counter IS 'trial $_'");
		$c->ask($third, "SELECT pid $TRIAL_SESSION");
	} 1, 2;

	$session->quit;
	return $pids[0] =~ /^\d+$/ && $pids[0] eq $pids[1];
}), "a session's second trial opens no connection");

# --- a cluster row lock ---

my $session = $c->session($follower);
$session->query('SET quorum.row_locks = cluster; UPDATE counter SET n = 3 WHERE id = 1');
$session->query('BEGIN; UPDATE counter SET n = 4 WHERE id = 1');
my $index = $c->settle;
$links->where('cut', sub { $_[0] == $leader });
$session->query_until(qr/sent/, "\\echo sent\nCOMMIT;\n");
$c->comes_to_be($leader, "SELECT last_index - $index FROM quorum.status", '2', "a row lock is released in the round of its transaction's entry");
$links->mend;
$session->query('SELECT');
$session->quit;

# --- sequences ---

sub entries_of
{
	my ($sql) = @_;
	my $before = $c->settle;

	$follower->safe_psql($db, $sql);
	return $c->settle - $before;
}

my $sequences = 0;
sub new_sequence { $c->ddl('CREATE SEQUENCE s' . ++$sequences); return "s$sequences"; }
sub first_block { my $name = new_sequence(); return $follower->safe_psql($db, "SELECT nextval('$name') \\gset\nSELECT last_value FROM $name"); }

ok(QuorumCluster::poll(sub { first_block() == 1 }), 'nearby, the first block has one value');
$links->where('slow', sub { 1 }, 30);
ok(QuorumCluster::poll(sub { first_block() == 32 }, 60, 500_000), 'at a distance it has 32');
is(entries_of("SELECT nextval('s$sequences') FROM generate_series(1, 20)"), 0, 'so the next values need no entry');
my $unclaimed = $c->settle;
$follower->safe_psql($db, "SELECT nextval('s$sequences') FROM generate_series(1, 4)");
is(QuorumCluster::poll(sub { $c->settle - $unclaimed }), 1, 'and the next block is claimed before they are used up');

my $bulk = new_sequence();
cmp_ok(entries_of("SELECT nextval('$bulk') FROM generate_series(1, 5000)"), '<=', 5, '5,000 values take a few claims');

$links->mend;
$c->tables_equal('counter', 'at the end');
done_testing();
