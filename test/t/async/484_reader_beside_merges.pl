# A reader may hold up a schema change until a session waits for the log. The merge worker is no session.
#
# Set-up: quorum.max_apply_delay, so that only a waiting session ends the reader.
# Set-up: quorum.schema_check_interval, so that schemas are compared only in the last case.
# Set-up: quorum.max_member_lag, so that the member takes writes however long it is held up.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $WATCH_S = 2;
my $c = QuorumCluster->new(nodes => 2,
	conf => "quorum.max_apply_delay = '1h'\nquorum.schema_check_interval = 0\nquorum.max_member_lag = 0\n")->found;
my ($n1, $n2) = $c->nodes;
my $columns = 0;

$c->ddl(q(CREATE TABLE report (); CREATE TABLE synchronous ();
	CREATE TABLE events (id int PRIMARY KEY); SELECT quorum.add_table('events', asynchronous => true)));
$n2->safe_psql($db, 'INSERT INTO events VALUES (1)');
$c->merged;

sub reader_survives
{
	my ($event, $watch_s) = @_;
	my $reader = $c->session($n2);
	my $is_held_up = sub {
		$c->ask($n2, q(SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
			WHERE relation = 'report'::regclass AND NOT granted AND backend_type = 'pg_quorum apply worker'));
	};

	$reader->query_safe('BEGIN; TABLE report');
	$c->untried($n1, 'ALTER TABLE report ADD c' . ++$columns . ' int', $n2);
	$c->wait_until('the reader holds up the change', $is_held_up);
	$event->();
	my $is_canceled = QuorumCluster::poll(sub { $is_held_up->() eq '0' }, $watch_s);
	$reader->quit;
	$c->merged;
	return !$is_canceled;
}

ok(reader_survives(sub {
	$n2->safe_psql($db, 'INSERT INTO events VALUES (2)');
	# One batch is under way at a time, and one without rows may have come first.
	$c->wait_until('a batch is sent', sub { $c->ask($n2, 'SELECT count(*) FROM quorum.async_sending') || $c->ask($n1, 'SELECT id FROM events WHERE id = 2') });
}, $WATCH_S), 'a reader outlasts a write to an asynchronous table');
ok(reader_survives(sub { $c->restart_merge_worker($n2) }, $WATCH_S), '... and the start of a merge worker');
ok(!reader_survives(sub { $n2->safe_psql($db, 'INSERT INTO synchronous DEFAULT VALUES') }), '... but not a write to a synchronous table');
ok(reader_survives(sub {
	my $offset = -s $n2->logfile;

	$_->safe_psql($db, 'ALTER SYSTEM SET quorum.schema_check_interval = 1; SELECT pg_reload_conf()')
	  for $n1, $n2;
	$n2->wait_for_log(qr/has not applied the log that far/, $offset);
}, $WATCH_S), 'it outlasts a comparison of schemas, which gives up on that member');

done_testing();
