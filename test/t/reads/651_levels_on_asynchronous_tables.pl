# Read and write levels on asynchronous tables.
#
# Set-up: max_prepared_transactions, since COMMIT PREPARED makes such changes visible too.
# Set-up: quorum.read_timeout, so that a slow machine causes no error.
use strict;
use warnings;

use PlainQuery;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 1\nquorum.read_timeout = '3min'");

$c->ready_made;
$c->ddl(q(CREATE TABLE post (id int PRIMARY KEY, n quorum.counter DEFAULT 0); SELECT quorum.add_table('post', asynchronous => true);
	CREATE TABLE comment (id int PRIMARY KEY);
	CREATE FUNCTION has_post(wanted int) RETURNS bigint STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM post WHERE id = wanted); END'));
my ($n1, $n2, $n3) = $c->nodes;
my $id = 0;

sub token_after { return $_[0]->safe_psql($db, "$_[1];\nSHOW quorum.causal_token") =~ s/.*\n//sr; }
sub at_level { return "SET quorum.read_consistency = $_[0]; SET quorum.max_staleness = 0; SET quorum.causal_token = '${\ ($_[1] // '')}';\n"; }

sub output_and_warnings
{
	my ($node, $sql) = @_;
	my (undef, $out, $err) = $node->psql($db, $sql);

	return "$out|$err";
}

# --- without any fault ---

my %reads = (
	'a query' => 'SELECT count(*) FROM post WHERE id = %d',
	'a stable function' => 'SELECT has_post(%d)',
	'COPY' => 'COPY (SELECT count(*) FROM post WHERE id = %d) TO STDOUT',
	'REPEATABLE READ' => 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM comment LIMIT 0; SELECT count(*) FROM post WHERE id = %d; COMMIT',
	'a transaction that has written' => 'BEGIN; INSERT INTO post VALUES (-1); SELECT count(*) FROM post WHERE id = %d; ROLLBACK');
for my $level (qw(strong bounded_staleness causal read_your_writes))
{
	for my $way (sort keys %reads)
	{
		next if $level eq 'bounded_staleness' && $way eq 'REPEATABLE READ';    # no snapshot stays that fresh
		my $token = token_after($n1, 'INSERT INTO post VALUES (' . ++$id . ')');
		my $sql = at_level($level, $level =~ /causal|your/ ? $token : '') . sprintf $reads{$way}, $id;
		my $seen;

		# On a slow machine, a snapshot that has to stay may be taken too early.
		QuorumCluster::poll(sub { ($seen = output_and_warnings($n2, $sql)) !~ /snapshot is older|could not be requested/ });
		like($seen, qr/^\n?1\|$/, "$level shows an acknowledged row to $way");
	}
}
for my $level (qw(applied_all applied_quorum))
{
	$n1->safe_psql($db, "SET quorum.applied_timeout = 0; SET quorum.write_consistency = $level; INSERT INTO post VALUES (" . ++$id . ')');
	cmp_ok(scalar(grep { $_->safe_psql($db, "SELECT has_post($id)") } $c->nodes), '>=', $level eq 'applied_all' ? 3 : 2,
		"$level returns when the row is visible");
}

# --- clients that share a server connection, as behind PgBouncer ---

$c->merged;
my $shared = PlainQuery::dial($n2, $db);
PlainQuery::converse($shared, $QuorumCluster::PATIENCE_S, 'SET quorum.read_consistency = causal', 'TABLE comment');
for my $transaction ([ 'TABLE comment' ], [ 'BEGIN', 'TABLE comment', 'COMMIT' ], [ 'BEGIN', 'TABLE comment', 'ROLLBACK' ],
	[ 'DO $$BEGIN PERFORM FROM comment; COMMIT; END$$' ])
{
	$shared->{reported} = {};
	PlainQuery::converse($shared, $QuorumCluster::PATIENCE_S, @$transaction);
	like($shared->{reported}{'quorum.causal_token'}, qr/^A/, "a further client gets the token after @$transaction");
}
PlainQuery::hang_up($shared);

# --- changes that are not sent ---

$c->merged;
my %holder = map { $_->name => $c->hold_changes($_) } $n1, $n3;
my $token = token_after($n1, 'INSERT INTO post VALUES (100); INSERT INTO comment VALUES (100)');
my $both = token_after($n3, "SET quorum.causal_token = '$token'; INSERT INTO post VALUES (101)");
my %tokens = (
	'the writer' => $token,
	'a session that has read the row' => token_after($n1, at_level('causal') . 'SELECT count(*) FROM post'),
	'COMMIT PREPARED' => token_after($n1, q(BEGIN; INSERT INTO post VALUES (102); PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p')));
my $briefly = "SET quorum.read_timeout = '300ms';";

# A member that is too slow to answer within the time-out counts as one that cannot be asked.
sub has_to_wait
{
	my ($sql, $members, $what) = @_;
	my $seen;

	QuorumCluster::poll(sub { ($seen = output_and_warnings($n2, "$briefly $sql")) !~ /could not be requested|No leader|are at entry/ });
	like($seen, qr/could not be reached.*not been sent by $members yet/s, $what);
}

has_to_wait(at_level('causal', $tokens{$_}) . 'TABLE post', '"n1"', "the token of $_ waits for them") for sort keys %tokens;
has_to_wait(at_level('causal', $both) . 'COPY post TO STDOUT', '"n1", "n3"', 'a token covers several members');
has_to_wait(at_level('strong') . 'TABLE post', '"n1", "n3"', 'strong waits for all members');
is($n2->safe_psql($db, at_level('strong') . 'SELECT count(*) FROM comment'), 1, 'synchronous tables do not wait');
is($n2->safe_psql($db, at_level('causal') . 'SELECT has_post(100)'), 0, 'nor does a session without the token');

# The hold also stops n1 from merging. If a periodic batch of n2 has come before the token, n1 rightly waits for that.
like(output_and_warnings($n1, "SET quorum.read_timeout = '5s';" . at_level('causal', $token) . 'SELECT has_post(100)'),
	qr/\A1\||have not been merged on this server/, 'the member that has them does not wait until they are sent');
is($n2->safe_psql($db, "SELECT quorum.wait_for('$token', '100ms')"), 'f', 'wait_for does');
$c->fails_with($n2, "SET quorum.causal_token = '" . ($both =~ s/^(.{44}).{16}/$1/r) . "'", '22023', qr/not issued/, 'a token cannot lose a member');
like(output_and_warnings($n1, "SET quorum.applied_timeout = '100ms'; SET quorum.write_consistency = applied_all; INSERT INTO post VALUES (103)"),
	qr/WARNING: .*committed, but was not applied on every member/, 'applied_all warns after its time-out');
$_->quit for values %holder;
is($n2->safe_psql($db, at_level('causal', $both) . 'SELECT count(*) FROM post WHERE id IN (100, 101)'), 2, 'then the rows are there');
is($n2->safe_psql($db, "SELECT quorum.wait_for('$token', '3min')"), 't', 'and wait_for says so');
is(length token_after($n2, at_level('causal', $both) . 'TABLE post'), 66, 'the token is then as short as one of synchronous tables');

# --- a token that comes after the snapshot ---

my $early = $c->session($n1);
$holder{n1} = $c->hold_changes($n1);
$early->query_safe('SET quorum.replay = off; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$token = token_after($n1, 'INSERT INTO post VALUES (104)');
is($c->state_of_error($early, at_level('causal', $token) . 'TABLE post'), '40001', 'a snapshot can be too early for changes of its own member');
$_->quit for $early, $holder{n1};

# --- a writer that lags ---

$c->merged;
$c->hold_apply($n1, 'on');
$token = token_after($n1, 'INSERT INTO post VALUES (105)');
is($n2->safe_psql($db, at_level('causal', $token) . 'SELECT has_post(105)'), 1, 'a reader does not wait for the merge of the writer');
is($n1->safe_psql($db, at_level('causal', $token) . 'SELECT has_post(105); SELECT has_post(105)'), "1\n1", 'nor does the writer');
$c->hold_apply($n1, 'off');

# --- a transaction that holds up the merge itself ---

$c->merged;
my $locker = $c->session($n2);
$locker->query_safe('BEGIN; UPDATE post SET n = n + 1 WHERE id = 1');
$n1->safe_psql($db, 'UPDATE post SET n = n + 1 WHERE id = 1');
like($c->error_of($locker, 'SET LOCAL quorum.read_consistency = strong; TABLE post; COMMIT'), qr/WARNING: .*may lack changes.*locks of this transaction(?!.*ERROR)/s,
	'a transaction does not wait for a merge that waits for it');
$locker->quit;
$c->merged;

# --- members that cannot be asked ---

my $leader = $c->wait_for_leader;
my ($away, $reader) = $c->others($leader);
my $name = $away->name;
my $sent = token_after($away, 'INSERT INTO post VALUES (200)');
$reader->safe_psql($db, "SELECT quorum.wait_for('$sent')");
my $holder = $c->hold_changes($away);
$token = token_after($away, 'INSERT INTO post VALUES (201)');
my $warning = qr/^1\|.*WARNING: +asynchronous tables may lack changes.*from "$name"/s;
my $count = 'SELECT count(*) FROM post WHERE id >= 200';

$c->pause($away);
like(output_and_warnings($reader, at_level('strong') . $count), $warning, 'a member that stands still causes a warning');
$c->kill9($away);
like(output_and_warnings($reader, at_level($_, $token) . $count), $warning, "so does one that is down, under $_") for qw(strong bounded_staleness causal);
is(output_and_warnings($reader, at_level('causal', $sent) . $count), '1|', 'but not for changes that it has sent');
is(output_and_warnings($reader, at_level('strong') . 'SELECT count(*) FROM comment'), '1|', 'nor for synchronous tables');
like(output_and_warnings($reader, 'SET quorum.applied_timeout = 0; SET quorum.write_consistency = applied_all; INSERT INTO post VALUES (150)'),
	qr/WARNING: .*is committed.*"$name"/s, 'applied_all warns, and does not wait for it');
is($leader->safe_psql($db, 'SELECT has_post(150)'), 1, 'but for the others');
$c->restart($away);
$c->wait_until('it can be asked', sub { ($count = output_and_warnings($reader, at_level('causal', $token) . 'SELECT count(*) FROM post WHERE id = 201')) !~ /WARNING/ });
is($count, '1|', 'the token covers changes from before a crash');

done_testing();
