# A running server goes from a cluster to one with a shorter log. Neither it nor its sessions
# wait for entries of the former.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($mover, $other) = map { $c->node($_) } 1, 2;
my $FOUND = 'SELECT quorum.create_cluster(); SELECT quorum.add_database(); CREATE TABLE item (id serial PRIMARY KEY)';

for my $node ($mover, $other)
{
	$node->start;
	$node->safe_psql($db, "CREATE EXTENSION pg_quorum; $FOUND");
}
my $old = PlainSession->new($mover);

# Each of these leaves a log index in the memory of the server or the session.
sub use_cluster
{
	my ($what, $peer) = @_;
	my $read = sub { $_[0]->run("SET LOCAL quorum.read_consistency = $_[1]; TABLE item")->{error} };
	my ($new, $visitor) = map { PlainSession->new($_) } $mover, $peer;

	is($read->($new, $_), '', "$what: a new session reads with $_") for qw(strong bounded_staleness);
	is($read->($old, $_), '', "$what: an old session reads with $_") for qw(read_your_writes causal);
	$old->must('INSERT INTO item DEFAULT VALUES');
	my $token = $old->run('SHOW quorum.causal_token')->{rows};
	is($visitor->run("SET quorum.causal_token = '$token'")->{error} . $read->($visitor, 'causal'), '', "$what: its token is this cluster's");

	$old->must('BEGIN; INSERT INTO item DEFAULT VALUES');
	my $id = $old->run('SELECT quorum.current_xact_id()')->{rows};
	is($new->run("SELECT quorum.xact_status('$id', decide => true)")->{rows}, 'aborted', "$what: an open transaction can be aborted");
	isnt($old->run('COMMIT')->{error}, '', "$what: and then does not commit");

	# The view waits for the last grant, up to two seconds each time.
	$new->must("SET statement_timeout = '${QuorumCluster::PATIENCE_S}s'; SELECT pg_advisory_xact_lock(1)");
	$new->post("DO 'BEGIN FOR i IN 1..$QuorumCluster::PATIENCE_S LOOP PERFORM FROM quorum.locks; END LOOP; END'");
	is($new->result(2 * $QuorumCluster::PATIENCE_S)->{error}, '', "$what: quorum.locks does not wait");

	is($old->run(q(SELECT quorum.set_writers('one')))->{error} . $old->run('INSERT INTO item DEFAULT VALUES')->{error}, '',
		"$what: the server becomes the writer");
	$old->run(q(SELECT quorum.set_writers('all')));
	return;
}

sub leave_long_log
{
	$old->must('INSERT INTO item DEFAULT VALUES') for 1 .. 200;
	use_cluster('with a long log', $mover);
	$old->must($_) for q(SELECT quorum.advisory_lock('kept')), 'DROP TABLE item', 'SELECT quorum.leave_cluster()';
	return;
}

leave_long_log();
$old->must('BEGIN; DROP EXTENSION pg_quorum');
$c->comes_to_be($mover, q(SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'), 'Lock',
	'the apply worker waits for DROP EXTENSION');
$old->must('COMMIT');

# With new connections: an idle postmaster of PostgreSQL 15 may take a minute to start the worker again.
$c->wait_until('the position in the log is gone', sub { ($c->try_sql($mover, 'SELECT count(*) FROM pg_replication_origin'))[1] eq '0' });
unlike(slurp_file($mover->logfile), qr/relation "quorum._version" does not exist/, 'and does not then look for its version');
$mover->safe_psql($db, "CREATE EXTENSION pg_quorum; $FOUND");
use_cluster('founded again', $mover);

$old->must('INSERT INTO item DEFAULT VALUES');
my $former_id = $old->run('SELECT quorum.last_xact_id()')->{rows};

leave_long_log();
$old->must($FOUND);
use_cluster('founded again with the same extension', $mover);
is($old->run("SELECT quorum.xact_status('$former_id')")->{rows}, 'unknown', "a commit of the former cluster is not called aborted");

leave_long_log();
$old->must($c->join_sql($other));
use_cluster('joined', $other);
my $holder = PlainSession->new($other);

$holder->must(q(SELECT quorum.advisory_lock('kept')));
is($old->run(q(SELECT quorum.try_advisory_lock('kept') IS NULL))->{rows}, 't', 'a lock of the former cluster does not count');

done_testing();
