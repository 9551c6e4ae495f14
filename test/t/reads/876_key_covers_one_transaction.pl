# An idempotency key covers one transaction. However a used key comes to be the session's value,
# a write under it fails, and never succeeds without an effect.
#
# Set-up: max_prepared_transactions, for a key in a prepared transaction.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, defaults => 1,
	conf => 'max_prepared_transactions = 2')->found;
my $node = $c->node(1);
my $NAME = 'quorum.idempotency_key';
my ($SET, $LOCAL) = map { "$_ $NAME = 'key #'" } 'SET', 'SET LOCAL';
my $OTHER = "SET LOCAL $NAME = 'other #'";
my $PAY = 'INSERT INTO pay VALUES (#)';
my $id = 0;

$c->ddl(qq{
	CREATE TABLE pay (id int);
	CREATE SEQUENCE invoice;
	CREATE PROCEDURE twice(n int) LANGUAGE plpgsql AS
		'BEGIN INSERT INTO pay VALUES (n); COMMIT; INSERT INTO pay VALUES (n); END';
	CREATE FUNCTION scoped(n int) RETURNS void LANGUAGE plpgsql SET $NAME = '' AS \$\$ BEGIN
		PERFORM set_config('$NAME', 'key ' || n, true); INSERT INTO pay VALUES (n); END \$\$});

# The errors and duplicates of these messages in a new session, and the rows that they leave.
sub outcome
{
	my ($options, @messages) = @_;
	my $session = PlainSession->new($node, $options);

	$id++;
	my @seen = map { $_->{state} || ($_->{notices} =~ /has committed before/ ? 'duplicate' : ()) }
	  map { $session->run(s/#/$id/gr) } @messages;
	return join ' ', @seen, 'rows:' . $c->ask($node, "SELECT count(*) FROM pay WHERE id = $id");
}

for my $case (
	[ 'a further write fails', '22023 22023 rows:1', $SET, $PAY, $PAY, "BEGIN; $PAY" ],
	[ 'the same key again is a resend', 'duplicate rows:1', $SET, $PAY, $SET, $PAY ],
	[ 'a duplicate uses the key too', 'duplicate 22023 rows:1', $SET, $PAY, $SET, $PAY, $PAY ],
	[ 'a new key, or none', 'rows:3', $SET, $PAY, "SET $NAME = 'new'", $PAY, "RESET $NAME", $PAY ],
	[ 'DISCARD ALL', 'rows:2', $SET, $PAY, 'DISCARD ALL', $PAY ],
	[ 'SET LOCAL leaves nothing', 'rows:2', "BEGIN; $LOCAL; $PAY; COMMIT", $PAY ],
	[ 'set_config()', 'duplicate 22023 rows:1',
		("SELECT set_config('$NAME', 'key #', false)", $PAY) x 2, $PAY ],
	[ 'reads and temporary tables go on', 'rows:1',
		$SET, $PAY, 'TABLE pay', 'CREATE TEMP TABLE mine AS SELECT 1', 'DELETE FROM mine' ],

	[ 'a failure uses no key', '22012 rows:1', $SET, "$PAY; SELECT 1 / 0", $PAY ],
	[ 'nor does ROLLBACK', 'rows:1', $SET, "BEGIN; $PAY; ROLLBACK", $PAY ],
	[ 'nor ROLLBACK TO', 'rows:1', $SET, "BEGIN; SAVEPOINT s; $PAY; ROLLBACK TO s; COMMIT", $PAY ],

	[ 'a used key comes back after SET LOCAL', '22023 rows:2',
		$SET, $PAY, "BEGIN; $OTHER; $PAY; COMMIT", $PAY ],
	[ 'after a resend by SET LOCAL', 'duplicate 22023 rows:1',
		$SET, $PAY, "BEGIN; $LOCAL; $PAY; COMMIT", $PAY ],
	[ 'after ROLLBACK', '22023 rows:1', $SET, $PAY, "BEGIN; $SET; ROLLBACK", $PAY ],
	[ 'after it was hidden at the commit', '22023 rows:1',
		$SET, "BEGIN; $PAY; $OTHER; COMMIT", $PAY ],
	[ 'after SET LOCAL has used the same key', '22023 rows:1',
		$SET, "BEGIN; $LOCAL; $PAY; COMMIT", $PAY ],
	[ 'an unused one comes back fresh', 'rows:2', $SET, "BEGIN; $OTHER; $PAY; COMMIT", $PAY ],

	[ 'one message is one transaction', '22023 rows:2', "$SET; $PAY; $PAY", $PAY ],
	[ 'unless it commits', '22023 rows:1', "$SET; BEGIN; $PAY; COMMIT; $PAY" ],
	[ 'a transaction has one key', '25001 rows:0', "$SET; $PAY; $OTHER; $PAY" ],
	[ 'a duplicate hides no write under another', 'duplicate 25001 rows:1',
		$SET, $PAY, "BEGIN; $SET; $PAY", "$OTHER; $PAY" ],
	[ 'COMMIT AND CHAIN', '22023 rows:1', $SET, "BEGIN; $PAY; COMMIT AND CHAIN", $PAY ],
	[ 'a procedure that commits', '22023 rows:1', $SET, 'CALL twice(#)' ],
	[ 'PREPARE TRANSACTION uses the key', '22023 rows:1',
		$SET, "BEGIN; $PAY; PREPARE TRANSACTION 'p'", q(COMMIT PREPARED 'p'), $PAY ],
	[ 'after ROLLBACK PREPARED it can be set again', 'rows:1',
		$SET, "BEGIN; $PAY; PREPARE TRANSACTION 'p'", q(ROLLBACK PREPARED 'p'), $SET, $PAY ],

	[ 'other writes fail too', join(' ', ('22023') x 5, 'rows:1'), $SET, $PAY,
		'CREATE TABLE late ()', 'TRUNCATE pay', q(COPY pay FROM '/dev/null'),
		q(SELECT setval('invoice', 5)), q(SELECT pg_logical_emit_message(true, '', '')) ],
	[ 'a schema statement uses the key', '22023 rows:0', $SET, 'CREATE TABLE made ()', $PAY ],
	[ 'an index job needs no key, and uses none', 'rows:1',
		$SET, 'CREATE INDEX CONCURRENTLY built ON pay (id)', $PAY ],
	[ 'setval() does not, even in a resend', 'duplicate duplicate rows:1',
		($SET, q(SELECT setval('invoice', 5)), $PAY) x 2 ],
	[ 'a function may set a key of its own', 'duplicate rows:2',
		'SELECT scoped(#)', 'SELECT scoped(#)', $PAY ])
{
	my ($what, $wanted, @messages) = @$case;

	is(outcome('', @messages), $wanted, $what);
}
is($c->ask($node, q(SELECT indisvalid FROM pg_index WHERE indexrelid = 'built'::regclass)), 't',
	'the index that was built under a key is valid');
$c->fails_with($node, "SET $NAME = 'said'; DELETE FROM pay; DELETE FROM pay", '22023',
	qr/"said" was used by an earlier transaction.*DETAIL.*HINT.*SET LOCAL/s, 'the error says why');

# --- keys that every session or call would find ---

is(outcome("-c $NAME=option", $PAY, $SET, $PAY, "RESET $NAME", $PAY), '22023 22023 rows:1',
	'a connection option fails, also after RESET');

for my $owner ('ROLE CURRENT_USER', "DATABASE $db")
{
	my ($state, undef, $err) = $c->try_sql($node, "ALTER $owner SET $NAME = 'stored'");

	like("$state$err", qr/^WARNING.*writes will fail/, "ALTER $owner warns");
	is(outcome('', $PAY, $PAY), '22023 22023 rows:0', '... and writes fail');
	is(outcome('', 'SET check_function_bodies = off', $PAY, $PAY), 'rows:2',
		'... but for a restore');
	is(outcome('', "SET $NAME = ''", "ALTER $owner RESET $NAME") . ' ' . outcome('', $PAY),
		'rows:0 rows:1', '... until the hint is followed');
}

is(outcome('', "CREATE FUNCTION fixed(int) RETURNS void LANGUAGE sql SET $NAME = 'clause'
		AS 'INSERT INTO pay VALUES (\$1)'", ('SELECT fixed(#)') x 2, $PAY),
	'22023 22023 rows:1', "a function's SET clause fails at each call");

$c->ddl(q(CREATE TABLE visit (id int PRIMARY KEY);
	SELECT quorum.add_table('visit', asynchronous => true)));
is(outcome('', $SET, 'INSERT INTO visit VALUES (#)', $PAY), '0A000 rows:1',
	'an asynchronous table is not written under a key that it could not store');

is(outcome('', "BEGIN; $_; COMMIT"), '25001 rows:0',
	"a key that comes after the last write fails: $_")
  for "$PAY; $LOCAL", "$PAY; $SET", "INSERT INTO visit VALUES (#); $LOCAL",
  "INSERT INTO pay SELECT # WHERE set_config('$NAME', 'key #', true) <> ''";
is(outcome('', "BEGIN; CREATE TEMP TABLE t AS SELECT 1; $LOCAL; $PAY; COMMIT"), 'rows:1',
	'one that follows a temporary table is in time');

is(outcome('', "ALTER SYSTEM SET $NAME = 'all'"), '22023 rows:0', 'ALTER SYSTEM is refused');
$node->append_conf('postgresql.conf', "$NAME = 'file'");
$node->stop;
$c->restart($node);
$c->settle;
is(outcome('', $PAY, $PAY), 'rows:2', 'a key in the configuration file is ignored');
ok($node->log_contains(qr/WARNING.*invalid value for parameter "$NAME": "file"/), 'with a warning');

done_testing();
