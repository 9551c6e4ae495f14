# What a session may do after its PREPARE TRANSACTION, in both protocols, and what may happen to it.
#
# Set-up: max_prepared_transactions, which is the subject.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => 'max_prepared_transactions = 10')->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $listed = q(SELECT coalesce(string_agg(gid || ':' || owner, ',' ORDER BY gid), '') FROM pg_prepared_xacts);
my $me = $n1->safe_psql($db, 'SELECT current_user');
my $client = WireClient->new($n2);
my $commits = 0;

$c->ddl(q(CREATE TABLE account (id int PRIMARY KEY, amount int); INSERT INTO account SELECT g, 0 FROM generate_series(1, 20) g;
	CREATE TABLE child (id int PRIMARY KEY, account int REFERENCES account DEFERRABLE INITIALLY DEFERRED);
	CREATE ROLE ann; CREATE ROLE bob; GRANT ann TO bob; ALTER ROLE bob NOINHERIT; GRANT ALL ON account TO ann;
	CREATE EXTENSION postgres_fdw));

# In another database, the view does not wait.
sub natives { return $n2->safe_psql('template1', 'SELECT count(*) FROM pg_prepared_xacts'); }

sub prepare
{
	my ($gid, $sql) = @_;

	$client->run('BEGIN; UPDATE account SET amount = amount + 1 WHERE id = 1;' . ($sql // ''));
	return $client->run("PREPARE TRANSACTION '$gid'");
}

sub is_committed
{
	my ($what) = @_;

	$commits++;
	$c->settle;
	return is(join(' ', map { $c->ask($_, "SELECT amount, ($listed), (SELECT count(*) FROM quorum._prepared) FROM account WHERE id = 1") } $c->nodes),
		join(' ', ("$commits||0") x 3), $what);
}

# --- COMMIT PREPARED comes next ---

$client->post(parse("COMMIT PREPARED 'a';", 'finish'), SYNC)->replies;
for my $case ([ 'a query', simple("COMMIT PREPARED 'a'"), '' ], [ 'lower case', simple(" commit prepared 'a' ;\n"), '' ],
	[ 'the extended protocol', bound("COMMIT PREPARED 'a'") . SYNC, '1 2 n ' ], [ 'a named statement', bind_to('finish', 0) . execute() . SYNC, '2 ' ])
{
	my ($what, $messages, $before) = @$case;

	is(prepare('a'), 'PREPARE_TRANSACTION ready:I', "$what: the client is told that it is idle");
	is($client->post($messages)->replies, "${before}COMMIT_PREPARED ready:I", "$what: COMMIT PREPARED");
	is_committed("$what: all members have it");
}

$client->run('BEGIN; UPDATE account SET amount = amount + 1 WHERE id = 1');
is($client->post(bound("PREPARE TRANSACTION 'a'"), SYNC)->replies, '1 2 n PREPARE_TRANSACTION ready:I', 'PREPARE by the extended protocol');
$c->fails_with($n2, q(SET lock_timeout = '50ms'; UPDATE account SET amount = 0 WHERE id = 1), '55P03', undef, 'a writer waits for it');
is($c->ask($n2, 'SELECT amount FROM account WHERE id = 1'), $commits, 'a reader does not see it');
my $waiter = WireClient->new($n2);
$waiter->run('SET quorum.replay = off');
$waiter->post(simple('UPDATE account SET amount = amount + 1 WHERE id = 1'));
$c->wait_until('it waits', sub { $c->ask($n2, 'SELECT count(*) FROM pg_locks WHERE NOT granted') eq '1' });
$client->run("COMMIT PREPARED 'a'");
is($waiter->replies, 'UPDATE_1 ready:I', 'a writer that has waited commits');
$commits++;
is_committed('on top of the prepared change');

# --- something else comes next ---

for my $case (
	[ 'a query', simple('SELECT amount FROM account WHERE id = 1'), sub { "T [$commits] SELECT_1 ready:I" } ],
	[ 'COMMIT', simple('COMMIT'), sub { 'notice:there is no transaction in progress COMMIT ready:I' } ],
	[ 'ROLLBACK', simple('ROLLBACK'), sub { 'notice:there is no transaction in progress ROLLBACK ready:I' } ],
	[ 'another name', simple("COMMIT PREPARED 'ab'"), sub { 'error:42704 ready:I' } ],
	[ 'a continued literal', simple("COMMIT PREPARED 'a'\n'b'"), sub { 'error:42704 ready:I' } ],
	[ 'a block', simple("COMMIT PREPARED 'a'; SELECT 1"), sub { 'error:25001 ready:I' } ],
	[ 'Parse alone', parse("COMMIT PREPARED 'a'") . SYNC, sub { '1 ready:I' } ],
	[ 'Bind alone', bind_to('finish', 0) . SYNC, sub { '2 ready:I' } ],
	[ 'Bind of another statement', parse('SELECT 7') . bind_to('', 0) . execute() . SYNC, sub { '1 2 [7] SELECT_1 ready:I' } ])
{
	my ($what, $messages, $replies) = @$case;

	prepare('a');
	is($client->post($messages)->replies, $replies->(), "$what runs outside the transaction");
	is(natives(), 1, "$what: which is prepared natively");
	$client->run("COMMIT PREPARED 'a'");
	is_committed("$what: and can be committed");
}

prepare('a');
is($client->run("ROLLBACK PREPARED 'a'"), 'ROLLBACK_PREPARED ready:I', 'ROLLBACK PREPARED');

prepare('a');
is($client->post(bind_to('finish', 0, 'stray') . execute() . SYNC)->replies, 'error:08P01 ready:I', 'an error before COMMIT PREPARED leaves the session idle');
is($c->ask($n2, $listed), "a:$me", '... and the transaction prepared');
$client->run("COMMIT PREPARED 'a'");
is_committed('... and complete');

# --- others need it ---

prepare('a');
is($c->ask($n2, $listed), "a:$me", 'pg_prepared_xacts shows it');
$client->run("COMMIT PREPARED 'a'");
is_committed('... and commits it as usual');

for my $node ($n2, $n3)
{
	prepare('a');
	$node->safe_psql($db, "COMMIT PREPARED 'a'");
	is_committed('another session commits it on ' . $node->name);
	is($client->run("COMMIT PREPARED 'a'"), 'error:42704 ready:I', 'the first decision counts on ' . $node->name);
}

# The rival's entry is in the log, but this member has not seen it.
prepare('a');
$c->settle;
$c->hold_apply($n2, 'on');
$n3->safe_psql($db, "ROLLBACK PREPARED 'a'");
$client->post(simple("COMMIT PREPARED 'a'"));
$c->wait_until('it waits', sub { $c->ask($n2, 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $client->pid) eq 'Extension' });
$c->hold_apply($n2, 'off');
is($client->replies, 'error:42704 ready:I', 'a decision that comes second is refused');

# A DDL lock lies between the two entries.
prepare('a');
$c->settle;
$c->hold_apply($n2, 'on');
my $changer = WireClient->new($n3);
my $before = $c->state_of($n3)->{commit};
$changer->post(simple('ALTER TABLE account ADD note text'));
$c->wait_until('the DDL lock is in the log', sub { $c->state_of($n3)->{commit} > $before });
$client->post(simple("COMMIT PREPARED 'a'"));
$c->wait_until('the decision is in the log', sub { $c->state_of($n3)->{commit} > $before + 1 });
$c->hold_apply($n2, 'off');
is($client->replies, 'COMMIT_PREPARED ready:I', 'a decision follows an earlier DDL lock');
is($changer->replies, 'ALTER_TABLE ready:I', '... whose statement follows');
is_committed('... and all members have it');

# --- the session ends ---

for my $how ('disconnects', 'is terminated', 'crashes')
{
	prepare('a');
	close $client->{socket} if $how eq 'disconnects';
	$n2->safe_psql($db, 'SELECT pg_terminate_backend(' . $client->pid . ')') if $how eq 'is terminated';
	$c->kill9($n2), $c->restart($n2) if $how eq 'crashes';
	$c->comes_to_be($n2, $listed, "a:$me", "it stays prepared if its session $how");
	$client = WireClient->new($n2);
	$client->run("COMMIT PREPARED 'a'");
	is_committed("... and commits, after its session $how");
}

prepare('a');
$client->run("COMMIT PREPARED 'a'");
$c->kill9($n2);
$c->restart($n2);
is_committed('a crash after the commit neither loses nor repeats it');
$client = WireClient->new($n2);

# --- what PREPARE does besides ---

is(prepare('a', 'INSERT INTO child VALUES (1, 99)'), 'error:23503 ready:I', 'a deferred constraint fails PREPARE, which ends the block');
is(prepare('a', 'NOTIFY x'), 'error:0A000 ready:I', 'so does NOTIFY');
is(prepare('a', 'DECLARE held CURSOR WITH HOLD FOR SELECT 1'), 'error:0A000 ready:I', 'and a cursor WITH HOLD');
$n3->safe_psql($db, "BEGIN; UPDATE account SET amount = 1 WHERE id = 2; PREPARE TRANSACTION 'taken'");
is(prepare('taken'), 'error:42710 ready:I', 'and a name in use');
$n3->safe_psql($db, "ROLLBACK PREPARED 'taken'");

$c->ddl(sprintf q(CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%d', dbname 'template1');
	CREATE USER MAPPING FOR PUBLIC SERVER self; CREATE FOREIGN TABLE far (datname name) SERVER self OPTIONS (schema_name 'pg_catalog', table_name 'pg_database')),
	$n1->host, $n1->port);
is(prepare('a', 'SELECT count(*) FROM far'), 'error:0A000 ready:I', 'a foreign-data wrapper can still refuse');

is($client->run("BEGIN; UPDATE account SET amount = amount + 1 WHERE id = 1; PREPARE TRANSACTION 'a'; SELECT amount FROM account WHERE id = 1"),
	"BEGIN UPDATE_1 PREPARE_TRANSACTION T [$commits] SELECT_1 ready:I", 'a statement in the same query string runs outside it');
$client->run("COMMIT PREPARED 'a'");
is_committed('... and it can be committed');

is($client->post(bound('BEGIN'), bound('UPDATE account SET amount = amount + 1 WHERE id = 1'), bound("PREPARE TRANSACTION 'a'"), SYNC,
		bound("COMMIT PREPARED 'a'"), SYNC)->replies . ' ' . $client->replies,
	'1 2 n BEGIN 1 2 n UPDATE_1 1 2 n PREPARE_TRANSACTION ready:I 1 2 n COMMIT_PREPARED ready:I', 'a pipeline');
is_committed('... commits too');

prepare('a', q(SET LOCAL work_mem = '7MB'; SET lock_timeout = '9s'));
$client->run("COMMIT PREPARED 'a'");
is($client->run(q(SELECT current_setting('work_mem'), current_setting('lock_timeout'))), 'T [4MB|9s] SELECT_1 ready:I', 'SET LOCAL ends, and SET stays');
is_committed('... with the commit');

$client->run('SET SESSION AUTHORIZATION bob');
$client->run('BEGIN; SET LOCAL ROLE ann; UPDATE account SET amount = amount + 1 WHERE id = 1');
$client->run("PREPARE TRANSACTION 'a'");
is($client->run("COMMIT PREPARED 'a'"), 'error:42501 ready:I', 'a role that has not prepared it cannot commit it');
is($c->ask($n2, $listed), 'a:ann', 'its owner is the role of SET LOCAL');
$client->run('RESET SESSION AUTHORIZATION');
$client->run("COMMIT PREPARED 'a'");
is_committed('a superuser can');

# --- a member gets both entries in one batch ---

$c->hold_apply($n3, 'on');
for my $how (qw(COMMIT ROLLBACK COMMIT))
{
	prepare('a');
	$client->run("$how PREPARED 'a'");
}
prepare('a');
$commits += 2;
$c->hold_apply($n3, 'off');
is($c->ask($n3, $listed), "a:$me", 'of a name that a batch uses four times, the undecided one stays');
$n3->safe_psql($db, "COMMIT PREPARED 'a'");
is_committed('... and the decided ones count');

$c->tables_equal('account', 'the members agree');
unlike(slurp_file($_->logfile), qr/could not apply|not in pg_prepared_xacts|Please report/, $_->name . ' has never stopped') for $c->nodes;

done_testing();
