# Drivers take an error of class 40 for a rollback. So a commit whose outcome is unknown ends the
# session with 08007, unless the client has prepared for a retry of this very transaction.
#
# Set-up: max_prepared_transactions, for the endings in two phases.
# Set-up: quorum.writers, since only then nextval() needs the cluster.
# Set-up: quorum.election_timeout, so that the origin keeps the lead while the other is paused.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, defaults => 1,
	conf => "max_prepared_transactions = 5\nquorum.writers = all\nquorum.election_timeout = 20s")
  ->found;
my ($origin, $other) = $c->nodes;

local $SIG{PIPE} = 'IGNORE';
$c->ddl(q{
	CREATE TABLE pay (id int);
	CREATE TABLE stamped (id int, xact text DEFAULT quorum.current_xact_id());
	CREATE SEQUENCE invoice;
	CREATE TABLE audited (id int);
	CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN PERFORM quorum.current_xact_id(); RETURN NULL; END';
	CREATE TRIGGER audit AFTER INSERT ON audited FOR EACH ROW EXECUTE FUNCTION audit()});

my $FAILS = 'SET quorum.debug_fail_decided = on';
my $PAY = 'INSERT INTO pay VALUES (#)';
my $ASK = 'SELECT quorum.current_xact_id()';
my $KEY = q(SET LOCAL quorum.idempotency_key = 'key #');
my ($ENDED, $KEPT) = ('08007 and the session ends', '40003 and the session goes on');
my $id = 0;

sub outcome
{
	my ($replies) = @_;

	return $replies !~ /error:(\w+)/ ? $replies
	  : "$1 and the session " . (index($replies, 'ready:') >= 0 ? 'goes on' : 'ends');
}

sub last_outcome
{
	my $client = shift;

	return outcome((map { $client->run(s/#/$id/gr) } @_)[-1]);
}

sub stored
{
	$c->settle;
	return $c->ask($other, "SELECT count(*) FROM (SELECT id FROM pay UNION ALL
		SELECT id FROM stamped UNION ALL SELECT id FROM audited) s WHERE id = $id");
}

# --- a failure after the decision ---

for my $case (
	[ 'a statement', $ENDED, $FAILS, $PAY ],
	[ 'COMMIT', $ENDED, $FAILS, 'BEGIN', $PAY, 'COMMIT' ],
	[ 'COMMIT in a procedure', $ENDED, $FAILS, "DO 'BEGIN $PAY; COMMIT; $PAY; END'" ],
	[ 'a schema statement', $ENDED, $FAILS, "CREATE TABLE made (); $PAY" ],
	[ 'an id that an earlier transaction has asked for', $ENDED, $ASK, $FAILS, $PAY ],
	[ 'an id that a default stores', $ENDED, $FAILS, 'INSERT INTO stamped VALUES (#)' ],
	[ 'an id that a trigger asks for', $ENDED, $FAILS, 'INSERT INTO audited VALUES (#)' ],
	[ 'the key of an earlier transaction', $ENDED,
		"BEGIN; $KEY; DELETE FROM pay WHERE false; COMMIT", $FAILS, $PAY ],
	[ 'a key that was rolled back', $ENDED,
		$FAILS, "BEGIN; SAVEPOINT s; $KEY; $PAY; ROLLBACK TO s; $PAY; COMMIT" ],
	[ 'a key', $KEPT, $FAILS, "BEGIN; $KEY; $PAY; COMMIT" ],
	[ 'an id that the client has asked for', $KEPT, $FAILS, 'BEGIN', uc $ASK, $PAY, 'COMMIT' ],
	[ 'one that it has asked for if assigned', $KEPT,
		$FAILS, 'BEGIN', $PAY, 'SELECT quorum.current_xact_id_if_assigned()', 'COMMIT' ])
{
	my ($what, $wanted, @statements) = @$case;

	$id++;
	is(last_outcome(WireClient->new($origin), @statements) . ', ' . stored(), "$wanted, 1", $what);
}

my $client = WireClient->new($origin);

$id++;
$client->run($FAILS);
$client->post(bound('INSERT INTO pay VALUES ($1)', $id), SYNC);
is(outcome($client->replies) . ', ' . stored(), "$ENDED, 1", 'the extended protocol');

$id++;
$client = WireClient->new($origin);
last_outcome($client, $FAILS, $KEY =~ s/ LOCAL//r, $PAY);
like(last_outcome($client, $PAY) . ', ' . stored(), qr/INSERT_0_0 ready:I, 1$/,
	'a retry loop under a key pays once');

my (undef, undef, $err) = $origin->psql($db, "\\set VERBOSITY verbose\n$FAILS; DELETE FROM pay");
my ($xact) = $err =~ /FATAL:  08007: .*HINT: .*xact_status\('([^']+)'\)/s;

ok($xact, 'libpq passes on the SQLSTATE and the id') or diag $err;
$c->comes_to_be($other, "SELECT quorum.xact_status('$xact')", 'committed', 'whose status tells');

# The statement commits in another session, which does not get the settings for tests.
$origin->safe_psql($db, "ALTER SYSTEM $FAILS; SELECT pg_reload_conf()");
$c->wait_until('it is on',
	sub { $origin->safe_psql('template1', 'SHOW quorum.debug_fail_decided') eq 'on' });
(undef, undef, $err) = $origin->psql('template1', "\\set VERBOSITY verbose\nCREATE ROLE passed");
like($err, qr/FATAL:  08007: the statement was passed/, 'a statement from another database');
$origin->safe_psql($db, 'ALTER SYSTEM RESET quorum.debug_fail_decided; SELECT pg_reload_conf()');
$c->wait_until('it is off',
	sub { $origin->safe_psql('template1', 'SHOW quorum.debug_fail_decided') eq 'off' });
$c->comes_to_be($other, q(SELECT to_regrole('passed')), 'passed', 'which has taken effect');

# --- no majority answers ---

# Returns what the last statement gives while the other member is paused.
sub without_majority
{
	my ($client, @statements) = @_;
	my $last = pop @statements;

	last_outcome($client, 'RESET ALL', @statements);
	$c->settle;
	$client->run(q(SET quorum.commit_timeout = '500ms'));
	$c->pause($other);
	my $outcome = last_outcome($client, $last);
	$c->resume($other);
	return $outcome;
}

$id++;
is(without_majority(WireClient->new($origin), "BEGIN; $PAY", 'COMMIT'), $ENDED, 'a time-out');
$c->comes_to_be($other, "SELECT count(*) FROM pay WHERE id = $id", 1, 'and the row is there');

$id++;
is(without_majority(WireClient->new($origin), "BEGIN; $PAY", q(PREPARE TRANSACTION 'p')), $ENDED,
	'PREPARE TRANSACTION');
$c->comes_to_be($origin, 'SELECT gid FROM pg_prepared_xacts', 'p', 'and it is prepared');
$client = WireClient->new($origin);
is(without_majority($client, q(COMMIT PREPARED 'p')), '08007 and the session goes on',
	'COMMIT PREPARED');
is(last_outcome($client, 'RESET ALL', q(COMMIT PREPARED 'p')) . ', ' . stored(),
	'COMMIT_PREPARED ready:I, 1', 'which can be repeated');

$id++;
is(without_majority($client, "BEGIN; $PAY", q(PREPARE TRANSACTION 'r'), q(ROLLBACK PREPARED 'r')),
	'08007 and the session goes on', 'ROLLBACK PREPARED');
$c->comes_to_be($origin, 'SELECT count(*) FROM pg_prepared_xacts', 0, 'and it is rolled back');

is(without_majority($client, 'SET quorum.read_consistency = eventual',
		q(INSERT INTO pay VALUES (nextval('invoice')))),
	'55000 and the session goes on', 'a doubt about values of a sequence is none about the INSERT');

# --- quorum.xa_errors ---

$c->fails_with($origin, $_, '42704', qr/has been removed.*HINT/s, $_)
  for 'SET quorum.xa_errors = on', 'SHOW quorum.xa_errors',
  'ALTER SYSTEM SET quorum.xa_errors = on';
my ($state, $out, $warnings) = $c->try_sql($origin, q(
	CREATE ROLE manager; ALTER ROLE manager SET "quorum.xa_errors" TO 'on';
	CREATE FUNCTION managed() RETURNS int SET "quorum.xa_errors" TO 'on' RETURN 1;
	SELECT managed()));
is("$state$out", 1, 'a dump that has the setting is restored, and its function works');
like($warnings, qr/WARNING.*xa_errors has been removed/, 'with a warning');
$c->settle;

done_testing();
