# A holder that stands still beyond its lease and wakes up: its write is refused,
# whether or not it presents its token. And the fence
# of a table, across servers.
#
# Set-up: quorum.lease_timeout, since leases have to run out.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => q(
quorum.lease_timeout = '1s'
));

$c->ready_made;
$c->ddl(q(
	CREATE TABLE account (id int PRIMARY KEY, v int NOT NULL, who text);
	CREATE TABLE job (id int PRIMARY KEY, resource text, token bigint);
	CREATE TABLE own (id int PRIMARY KEY, v int);
	SELECT quorum.remove_table('own');
));
$c->node(1)->safe_psql($db, "INSERT INTO account VALUES (1, 0, 'nobody')");
$c->settle;

sub session { return $c->session(@_); }
sub state_of_error { return $c->state_of_error(@_); }

# One round: a holder on a server that stands still reads, another server's
# session gets the lock and changes the row, the holder goes on and writes what it
# had in mind. How often each of the two counted.
sub round
{
	my ($fenced) = @_;
	my $leader = $c->wait_for_leader;
	my ($node, $other) = $c->others($leader);
	my $holder = session($node);
	my $rival = session($other);
	my $guard = sub { $fenced ? "SELECT quorum.check_fence('account', $_[0]);" : '' };

	$other->safe_psql($db, "UPDATE account SET v = 0, who = 'nobody'");
	$c->settle;
	my $token = $holder->query("SELECT quorum.advisory_lock('account')");
	my $v = $holder->query('SELECT v FROM account WHERE id = 1');

	$c->pause($node);
	my $later = $rival->query("SELECT quorum.advisory_lock('account')");
	cmp_ok($later, '>', $token, 'the lease has run out: the lock goes to another');
	my $w = $rival->query('SELECT v FROM account WHERE id = 1');
	is(state_of_error($rival, 'BEGIN; ' . $guard->($later) . " UPDATE account SET v = $w + 1, who = 'rival'; COMMIT"), '',
		'the rival counts');
	$c->resume($node);
	$c->settle;
	my $state = state_of_error($holder, 'BEGIN; ' . $guard->($token) . " UPDATE account SET v = $v + 1, who = 'holder'; COMMIT");
	$holder->query('ROLLBACK');
	my $result = $rival->query("SELECT v || ' ' || who FROM account WHERE id = 1");
	is($holder->query("SELECT count(*) FROM quorum.lost_locks()"), '1', 'the holder can ask what it has lost');
	is($holder->query("SELECT quorum.advisory_unlock('account')"), 'f', 'and has nothing to unlock');
	is($rival->query("SELECT quorum.advisory_unlock('account')"), 't', 'the rival has');
	$_->quit for $holder, $rival;
	$c->settle;
	return ($state, $result);
}

my ($state, $result) = round(0);
is($state, 'Q0001', 'without check_fence the late write is refused');
is($result, '1 rival', "and the rival's update stays");
($state, $result) = round(1);
is($state, 'Q0001', 'with a fence it is refused');
is($result, '1 rival', 'and no update is lost');
is($c->ask($c->node(1), "SELECT count(*) > 0 FROM quorum.lock_history WHERE key = 'account' AND cause ~ 'expired'"), 't',
	'the history tells');

# --- decided at COMMIT, in log order, wherever the lock goes meanwhile ---

my ($a, $b) = map { session($c->node($_)) } 1, 2;
my $token = $a->query("SELECT quorum.advisory_lock('race')");
$a->query("SELECT quorum.advisory_unlock('race')");
$a->query("BEGIN; SELECT quorum.check_fence('race', $token); UPDATE account SET v = 100 WHERE id = 1;");
my $later = $b->query("SELECT quorum.advisory_lock('race')");
is(state_of_error($a, 'COMMIT'), 'Q0001', 'granted elsewhere before the COMMIT: Q0001');
is(state_of_error($a, "SELECT quorum.check_fence('race', $token)"), 'Q0001', 'and at once from then on');
is(state_of_error($b, "BEGIN; SELECT quorum.check_fence('race', $later); UPDATE account SET v = 200 WHERE id = 1; COMMIT"), '',
	'the newer token passes');
$c->settle;
is(state_of_error($a, "BEGIN; SELECT quorum.check_fence('race', $later); UPDATE account SET v = 300 WHERE id = 1; COMMIT"), '',
	'for a session of another server, too');
is(state_of_error($a, "BEGIN; SELECT quorum.check_fence('race', $later); INSERT INTO own VALUES (1, 1); COMMIT"), '',
	'a table of this server alone can be guarded');
$a->query("BEGIN; SELECT quorum.check_fence('race', $later); INSERT INTO own VALUES (2, 1);");
$b->query("SELECT quorum.advisory_unlock('race')");
$later = $b->query("SELECT quorum.advisory_lock_shared('race')");
is(state_of_error($a, 'COMMIT'), 'Q0001', 'against a shared grant as well');
is($a->query('SELECT count(*) FROM own'), '1', 'nothing of it is there');
# the token of a grant that this server has not seen yet
is(state_of_error($a, "BEGIN; SELECT quorum.check_fence('race', $later); COMMIT"), '', 'a token goes from hand to hand');
$a->query("SELECT quorum.advisory_lock_shared('race')");
is(state_of_error($b, "BEGIN; SELECT quorum.check_fence('race', $later); COMMIT"), '', 'shared grants do not mind each other');
$_->query('SELECT quorum.advisory_unlock_all()') for $a, $b;

# --- a table that refuses old tokens ---

$a->query(q(SELECT quorum.fence_table('job', 'resource', 'token')));
$c->settle;
is(state_of_error($a, "INSERT INTO job VALUES (1, 'r', 35)"), '', 'token 35 on one server');
$c->settle;
my $text;
{
	$b->{stderr} = '';
	$b->query("INSERT INTO job VALUES (2, 'r', 34)");
	$text = $b->{stderr};
}
like($text, qr/Q0001.*34 < 35: rejected/, 'token 34 on another one: rejected');
is(state_of_error($b, "INSERT INTO job VALUES (2, 'r', 36)"), '', 'token 36 is newer');
# side by side on two servers: one of the two is refused, whatever comes first
for my $round (1 .. 10)
{
	my ($old, $new) = (100 * $round, 100 * $round + 1);
	$c->settle;
	$a->query("BEGIN; INSERT INTO job VALUES ($old, 'r', $old);");
	$b->query("BEGIN; INSERT INTO job VALUES ($new, 'r', $new);");
	my ($one, $two) = $round % 2 ? ($a, $b) : ($b, $a);
	my @states = (state_of_error($one, 'COMMIT'), state_of_error($two, 'COMMIT'));
	$_->query('ROLLBACK') for $a, $b;
	is_deeply(\@states, [ '', '40001' ], "round $round: the second one is refused") or last;
	next if $round % 2;
	# as soon as that is applied where it is tried again
	my $again = '40001';
	QuorumCluster::poll(sub {
		$again = state_of_error($a, "INSERT INTO job VALUES ($old + 50, 'r', $old)");
		return $again ne '40001' });
	is($again, 'Q0001', 'its retry sees the newer token');
}

# the text of a resource depends on the session
sub shift_in { return "SET TimeZone = '$_[0]'; INSERT INTO shift VALUES ('2026-01-01 00:00Z', $_[1])" }
$a->query('CREATE TABLE shift (at timestamptz, token int); ' . shift_in('Asia/Tokyo', 35) . q(; SELECT quorum.fence_table('shift', 'at', 'token')));
is(join(' ', map { state_of_error($a, shift_in(@$_)) || 'ok' } [ 'Europe/Berlin', 34 ], [ 'Europe/Berlin', 37 ], [ 'UTC', 36 ], [ 'Asia/Tokyo', 36 ]),
	'Q0001 ok Q0001 Q0001', 'a resource is the same in all time zones');
is(state_of_error($a, q(CREATE ROLE clerk; CREATE TABLE desk (name text, token int); ALTER TABLE desk OWNER TO clerk;
	SELECT quorum.fence_table('desk', 'name', 'token'); INSERT INTO desk VALUES ('d', 2))), '', 'a superuser fences the table of another role');
is(state_of_error($a, q(INSERT INTO desk VALUES ('d', 1))), 'Q0001', 'and the fence holds');

# the session has a plan for the former columns
$a->query('ALTER TABLE desk ALTER token TYPE bigint');
is(state_of_error($a, q(UPDATE desk SET token = 3)), '', 'the token gets another type');
$a->query('ALTER TABLE desk RENAME token TO former; ALTER TABLE desk ADD token bigint');
is(state_of_error($a, q(UPDATE desk SET token = 1)), 'Q0001', 'a new column of its name is the token');

# rows that fence_table's own query could miss
for my $isolation ('REPEATABLE READ', 'SERIALIZABLE')
{
	$a->query("CREATE TABLE shelf (name text, token int); BEGIN ISOLATION LEVEL $isolation; SELECT 1");
	$c->settle;
	$b->query(q(INSERT INTO shelf VALUES ('s', 35)));
	$c->settle;
	is(join(' ', map { state_of_error($a, $_) || 'ok' } q(SELECT quorum.fence_table('shelf', 'name', 'token'); COMMIT), q(INSERT INTO shelf VALUES ('s', 34))),
		'ok Q0001', "rows after the snapshot of $isolation count as seen");
	$a->query('DROP TABLE shelf, shelf_fence');
}
$a->query(q(GRANT CREATE ON SCHEMA public TO clerk; SET ROLE clerk;
	CREATE TABLE shelf AS SELECT 's' AS name, 35 AS token; ALTER TABLE shelf ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY));
is(state_of_error($a, q(SELECT quorum.fence_table('shelf', 'name', 'token'); RESET ROLE; INSERT INTO shelf VALUES ('s', 34))),
	'Q0001', 'so do rows that a policy hides from the owner');

# children that inherit, and rows that a new child or partition brings along
sub states { my ($session, @sql) = @_; return join ' ', map { state_of_error($session, $_) || 'ok' } @sql; }
is(states($a, q(CREATE TABLE task (name text, token int); CREATE TABLE early (more int) INHERITS (task); ALTER TABLE task OWNER TO clerk;
	ALTER TABLE early OWNER TO clerk; SELECT quorum.fence_table('task', 'task.name', 'token')),
	q(SET ROLE clerk; CREATE TABLE later () INHERITS (early); CREATE TEMP TABLE brief () INHERITS (task);
	CREATE TABLE adopted (token int, name text); INSERT INTO adopted VALUES (50, 'a'), (40, 'a'), (NULL, 'a'), (1, 't'); INSERT INTO task VALUES ('t', 35)),
	'ALTER TABLE adopted INHERIT task; RESET ROLE', q(INSERT INTO brief VALUES ('t', 34))), 'ok ok ok Q0001', 'a fenced table gets children');
$c->settle;
is(states($b, map { "INSERT INTO $_ (name, token) VALUES ('t', 34)" } qw(early later adopted)), 'Q0001 Q0001 Q0001', 'the fence covers them');
is(states($b, q(INSERT INTO later VALUES ('t', 36)), q(INSERT INTO task VALUES ('t', 35)), 'UPDATE task SET token = 35 WHERE token = 36'),
	'ok Q0001 Q0001', 'their tokens count for the parent');
is(states($b, q(INSERT INTO task VALUES ('a', 49))), 'Q0001', 'so do those that a child had before');
is(states($b, q(SELECT quorum.fence_table('later', 'more', 'token')), q(INSERT INTO later VALUES ('u', 9, 1)), q(INSERT INTO later VALUES ('v', 8, 1)),
	q(INSERT INTO later VALUES ('u', 8, 2))), 'ok ok Q0001 Q0001', 'a child can have a fence of its own as well');
is(states($b, 'ALTER TABLE adopted NO INHERIT task', q(INSERT INTO adopted VALUES (1, 't'))), 'ok ok', 'a former child is not fenced');
$c->settle;
is($a->query(q(SELECT quorum.unfence_table('task'); SELECT string_agg(tgrelid::regclass::text, ' ') FROM pg_trigger
	WHERE tgname ~ 'fence' AND tgrelid::regclass::text IN ('early', 'later', 'adopted', 'brief'))) =~ s/^\s+//r, 'later', 'unfence_table leaves only that');
$a->query(q(CREATE TABLE parted (part int, name text, token int) PARTITION BY LIST (part);
	CREATE TABLE middle PARTITION OF parted FOR VALUES IN (1, 2) PARTITION BY LIST (part); CREATE TABLE part1 PARTITION OF middle FOR VALUES IN (1);
	SELECT quorum.fence_table('parted', 'name', 'token'); CREATE TABLE part2 AS SELECT 2 AS part, 'p' AS name, 35 AS token));
is(states($a, 'ALTER TABLE middle ATTACH PARTITION part2 FOR VALUES IN (2)'), 'ok', 'a partition with rows is attached');
$c->settle;
is(states($b, map { "INSERT INTO parted VALUES (1, 'p', $_)" } 34, 35), 'Q0001 ok', 'its tokens count as seen');

# a second hold, taken with the setting off
$a->query('SELECT pg_advisory_lock(5); SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(5), pg_advisory_unlock(5)');
is($b->query('SELECT pg_try_advisory_lock(5)'), 'f', 'its unlock leaves the first hold in the cluster');
$a->query('SELECT pg_advisory_unlock(5)');
$c->wait_until('the last unlock releases it', sub { $b->query('SELECT pg_try_advisory_lock(5)') eq 't' });
$b->query('SELECT pg_advisory_unlock(5)');
$_->quit for $a, $b;
$c->settle;
$c->tables_equal([qw(account job job_fence parted_fence quorum.lock_grant quorum.lock_memory quorum.lock_loss)], 'tables equal');

done_testing();
