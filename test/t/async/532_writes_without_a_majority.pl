# An application with asynchronous tables starts and writes without a majority: its IF NOT EXISTS
# statements pass, and its logical messages are delivered.
#
# Set-up: wal_level, for a feed and slots.
# Set-up: max_prepared_transactions, for a message that is prepared.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "wal_level = logical\nmax_prepared_transactions = 2\n")->found;
my ($n1, $n2) = $c->nodes;

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub emit { return "SELECT pg_logical_emit_message(true, 'outbox', '$_[0]')"; }

sub decoded
{
	run($_[0], 'CHECKPOINT');	# a slot reads only flushed WAL
	return run($_[0], q(SELECT string_agg(substring(data, 'content:(.*)'), ' ') )
		  . q(FROM pg_logical_slot_get_changes('s' || current_setting('port'), NULL, NULL)));
}

my @start = ('CREATE SCHEMA IF NOT EXISTS app', 'CREATE TABLE IF NOT EXISTS owner (id int PRIMARY KEY)',
	'CREATE TABLE IF NOT EXISTS pet (id int PRIMARY KEY, owner int REFERENCES owner)',
	'CREATE TABLE IF NOT EXISTS visit (id int PRIMARY KEY)', 'CREATE SEQUENCE IF NOT EXISTS app.ticket',
	'CREATE EXTENSION IF NOT EXISTS plpgsql', 'CREATE MATERIALIZED VIEW IF NOT EXISTS app.summary AS SELECT 1',
	q(ALTER TYPE mood ADD VALUE IF NOT EXISTS 'ok'), 'DROP TABLE IF EXISTS app.former', 'DROP ROLE IF EXISTS former',
	'ALTER TABLE IF EXISTS app.former ADD v int', 'GRANT SELECT ON owner, visit TO app', 'GRANT USAGE ON SCHEMA app TO app',
	'GRANT SELECT ON ALL SEQUENCES IN SCHEMA app TO app', 'GRANT pg_monitor TO app',
	map {
		("ALTER TABLE $_ ADD IF NOT EXISTS v int, DROP IF EXISTS former", "CREATE INDEX IF NOT EXISTS ${_}_v ON $_ (v)",
			"CREATE INDEX CONCURRENTLY IF NOT EXISTS ${_}_v ON $_ (v)", "DROP TRIGGER IF EXISTS former ON $_")
	} 'owner', 'visit');

run($n1, $_) for 'CREATE ROLE app', 'CREATE TYPE mood AS ENUM ()', @start, q(SELECT quorum.add_table('visit', asynchronous => true)),
  'REVOKE ALL ON owner FROM PUBLIC', 'CREATE PUBLICATION p FOR TABLE owner', q(SELECT quorum.create_feed('f', 'p'));
$c->settle;
run($_,
	q(SELECT pg_create_logical_replication_slot('s' || current_setting('port'), 'test_decoding')))
  for $c->nodes;

my $id = 0;
my $script = join ';', grep { !/CONCURRENTLY/ } @start;
for my $writers ('all', 'one')
{
	my $visit = sub { 'INSERT INTO visit VALUES (' . ++$id . ')' };
	my $starts_in_transaction = sub {
		my ($node, $when) = @_;

		$c->fails_with($node, "BEGIN; $script; " . $visit->() . '; COMMIT', '', undef, "$writers: a script and a write, $when");
		$c->fails_with($node, 'BEGIN; ' . $visit->() . "; $script; " . $visit->() . '; COMMIT', '', undef, "$writers: also the write first");
	};

	run($n1, "SELECT quorum.set_writers('$writers')");
	my $writer = $writers eq 'one' ? $c->writer : $n1;
	$starts_in_transaction->($writer, 'with a majority');
	$c->fails_with($writer, "BEGIN; $_; COMMIT", '0A000', qr/cannot change both/, "$writers: but not $_")
	  for 'CREATE INDEX IF NOT EXISTS more ON visit (v); INSERT INTO visit VALUES (0)',
	  'INSERT INTO visit VALUES (0); ALTER TABLE owner ADD IF NOT EXISTS more int', 'INSERT INTO visit VALUES (0); GRANT DELETE ON owner TO PUBLIC';
	if ($writers eq 'one')
	{
		my $reader = $writer == $n1 ? $n2 : $n1;

		$c->fails_with($reader, 'BEGIN; ' . emit('first') . '; ' . $visit->() . '; COMMIT', '', undef, 'a reader emits a message before its write');
		$c->fails_with($reader, emit('lost'), '25006', undef, 'but none alone');
		$c->settle;
		like(decoded($_), qr/(^| )first$/, 'the slot has that message on ' . $_->name) for $c->nodes;
	}
	my $since = $c->settle;
	$n2->stop;
	$c->poll_no_quorum($n1);
	$c->wait_until('no writer closes connections any more', sub { ($c->try_sql($n1, 'CREATE ROLE more'))[0] =~ /^(25006|55000)$/ })
	  if $writers eq 'one';

	$c->fails_with($n1, $_, '', qr/\A(?!.*without CONCURRENTLY).*WARNING.*may be out of date/s, "$writers: $_") for @start;
	$starts_in_transaction->($n1, 'without a majority');
	$c->fails_with($n1, "SET quorum.commit_timeout = '100ms'; $_", '55000', undef, "$writers: but not $_")
	  for 'CREATE TABLE IF NOT EXISTS more ()', 'ALTER TABLE visit ADD IF NOT EXISTS more int',
	  'CREATE INDEX CONCURRENTLY IF NOT EXISTS more ON owner (v)', 'DROP TABLE IF EXISTS pet';
	like(($c->try_sql($n1, "SET quorum.commit_timeout = '100ms'; $_"))[0], qr/^(25006|55000)$/, "$writers: nor $_")
	  for 'REVOKE ALL ON owner FROM PUBLIC', 'REVOKE pg_signal_backend FROM app', 'GRANT DELETE ON owner TO app', 'GRANT pg_signal_backend TO app';
	is(run($n1, q(SELECT to_regclass('more'), 'pet'::regclass)), '|pet', "$writers: those have changed nothing");

	$c->fails_with($n1, 'BEGIN; ' . emit('a') . '; ' . $visit->() . '; ' . emit('b') . '; COMMIT', '', qr/WARNING.*later/,
		"$writers: messages beside an asynchronous write");
	$c->try_sql($n1, 'BEGIN; ' . $visit->()
		  . q(; SET LOCAL quorum.idempotency_key = 'unused'; SAVEPOINT s; ) . emit('lost')
		  . '; ROLLBACK TO s; ' . emit('c') . q(; SET LOCAL quorum.idempotency_key = ''; COMMIT));
	$c->try_sql($n1, 'BEGIN; ' . $visit->() . '; ' . emit('d') . q(; PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'));
	$c->try_sql($n1, 'BEGIN; INSERT INTO visit VALUES (0); ' . emit('lost') . '; ROLLBACK');
	is(decoded($n1), 'a b c d', "$writers: the member's slot has them at once");

	$c->kill9($n1);
	$c->restart($_) for $n1, $n2;
	$c->comes_to_be($n1, 'SELECT count(*) FROM quorum._unsent_message', 0, "$writers: they are sent when the majority is back");
	$c->merged;
	is(decoded($n2), 'a b c d', "$writers: the other member's slot has them");
	is(run($_, "SELECT string_agg(new_row->>'content', ' ') FROM quorum.feed_changes('f', $since)"), 'a b c d',
		"$writers: the feed has each once on " . $_->name) for $c->nodes;
	is(run($n2, 'SELECT count(*) FROM visit'), $id, "$writers: the rows have arrived, too");
	decoded($n1);				# the crash has set the slot back
}

# --- a message that is in the log already is not sent again ---

run($n1, q(SELECT quorum.set_writers('all')));
my $since = $c->settle;
$c->fails_with($n1, 'SET quorum.mixed_transactions = error; BEGIN; INSERT INTO visit VALUES (0); ' . emit('once') . q(; PREPARE TRANSACTION 'p'),
	'', qr/WARNING.*later/, 'with a majority, such a transaction can be prepared');
$c->hold_at($n1, 'verdict');
run($n1, q(COMMIT PREPARED 'p'));
$c->wait_held_at($n1, 'verdict');
$c->kill9($n1);
$c->release_at($n1, 'verdict');
$c->restart($n1);
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum._unsent_message', 0, 'the sender crashes after its entry is decided');
$c->settle;
is(run($_, "SELECT string_agg(new_row->>'content', ' ') FROM quorum.feed_changes('f', $since)"), 'once',
	'the feed has the message once on ' . $_->name) for $c->nodes;

done_testing();
