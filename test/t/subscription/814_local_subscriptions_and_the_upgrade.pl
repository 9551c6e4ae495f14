# Which subscriptions follow the writer: one from the last release that is on a reader does, once
# the cluster is upgraded. One with an ordinary table does not, nor one that was to stay local.
#
# Set-up: wal_retrieve_retry_interval, so that a worker that has failed starts again soon.
# Set-up: wal_level and max_prepared_transactions, for a slot and a prepared statement.
# Set-up: replicate_ddl = off, which makes a subscription local.
# Set-up: quorum.writers, since only with one writer do subscriptions follow.
# Set-up: max_worker_processes, for the workers of the subscription.
use strict;
use warnings;

use QuorumCluster;
use Subscribing;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf =>
	  "quorum.writers = one\nmax_worker_processes = 16\nwal_level = logical\n"
	  . "max_prepared_transactions = 1\nwal_retrieve_retry_interval = '200ms'\n")
  ->found(version => QuorumCluster::last_release());
my ($n1, $n2, $n3) = $c->nodes;
my $source = Subscribing::publisher('source');
my $conninfo = $source->connstr($db);
my $HEALTH = q(SELECT coalesce(string_agg(detail, '; ' ORDER BY detail), 'ok') FROM quorum.health )
  . q(WHERE check_name = 'subscription');
my $HERE =
  q(SELECT coalesce(string_agg(subname, ' ' ORDER BY subname), 'none') FROM pg_subscription);

sub on_writer { return Subscribing::on_writer($c, $db, @_) }
sub flows { return Subscribing::flows($c, $source, $_[0], $db) }

sub is_on
{
	my ($node, $what) = @_;

	return subtest $what => sub {
		$c->comes_to_be($_, $HERE, $_ == $node ? 'events' : 'none', $_->name) for $c->alive;
	};
}

$source->safe_psql($db, 'CREATE TABLE event (n int); CREATE TABLE note AS SELECT 1 AS n;
	CREATE PUBLICATION events FOR TABLE event');
on_writer('CREATE TABLE event (n int)', 'CREATE TABLE note (n int)',
	q(SELECT quorum.remove_table('note')));
Subscribing::move($c, $n1);
$c->settle;
$n2->safe_psql($db, "CREATE SUBSCRIPTION events CONNECTION \$\$$conninfo\$\$ PUBLICATION events");
flows("on a reader, before the upgrade, row $_") for 1, 2;

$_->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE') for $n1, $n2;
$c->comes_to_be($n2, $HEALTH,
	'subscription events does not follow the writer, and stops when this member does',
	'health warns meanwhile');
flows('during the upgrade');
$source->stop('immediate');
$n3->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
Subscribing::move($c, $n1);
is_on($n1, 'it goes to the writer');
$c->comes_to_be($n1, $HEALTH, 'subscription events is enabled, but does not run',
	'health tells that it cannot reach the publisher');
$source->start;
flows('after the upgrade');

# --- an ordinary table ---

$source->safe_psql($db, 'ALTER PUBLICATION events ADD TABLE note');
on_writer('ALTER SUBSCRIPTION events REFRESH PUBLICATION');
$c->comes_to_be($n1, 'TABLE note', 1, 'an ordinary table is copied');
$c->comes_to_be($n1, $HEALTH,
	'subscription events does not follow the writer, and stops when this member does',
	'health tells the price');
Subscribing::move($c, $n3);
flows('it goes on where it is');
is_on($n1, 'which is a reader now');
$source->safe_psql($db, 'ALTER PUBLICATION events DROP TABLE note');
$n1->safe_psql($db, 'ALTER SUBSCRIPTION events REFRESH PUBLICATION');
is_on($n3, 'without that table it follows again');
flows('and misses nothing');

# --- by choice ---

$c->only_on($n2, q(CREATE SUBSCRIPTION events CONNECTION 'dbname=other' PUBLICATION p
	WITH (connect = off, slot_name = NONE)));
$c->comes_to_be($n2, $HEALTH,
	'subscription events of this member has the name of one that follows the writer',
	'health tells of equal names');
$n2->safe_psql($db, 'ALTER SUBSCRIPTION events RENAME TO mine');
Subscribing::move($c, $n2);
flows('beside a local one');
Subscribing::move($c, $n3);
$c->comes_to_be($n2, $HERE, 'mine', 'which stays');
$n2->safe_psql($db, 'DROP SUBSCRIPTION mine');

# --- a slot, and a prepared transaction ---

on_writer(q(SELECT pg_create_logical_replication_slot('spy', 'test_decoding')),
	"ALTER SUBSCRIPTION events CONNECTION \$\$$conninfo password=hush_hush\$\$",
	'CREATE TABLE seen AS SELECT 1');
my $decoded;

# A slot reads only what has been flushed.
QuorumCluster::poll(sub {
	$decoded = on_writer(q(SELECT data FROM pg_logical_slot_peek_changes('spy', NULL, NULL)));
	$decoded =~ /public\.seen/;
});
like($decoded, qr/public\.seen/, 'a slot delivers rows');
unlike($decoded, qr/hush_hush/, 'but no connection string');
on_writer(q(SELECT pg_drop_replication_slot('spy')));
Subscribing::move($c, $n3);
$c->fails_with($n3, q(BEGIN; ALTER SUBSCRIPTION events SET (binary); PREPARE TRANSACTION 'p'),
	'0A000', undef, 'a statement on a subscription cannot be prepared');

# --- all members write ---

flows('on the last writer');
on_writer(q(SELECT quorum.set_writers('all')));
flows('while all members write');
is_on($n3, 'it stays with the former writer');
$n3->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->wait_until('it knows that it has left',
	sub { $c->ask($n3, 'SELECT role FROM quorum.status') eq 'removed' });
$n3->safe_psql($db, 'DROP EXTENSION pg_quorum');
is($n3->safe_psql($db, $HERE), 'none', 'a member that leaves does not keep it');
$n3->stop;
$c->remove_node($n3);
flows('another one takes it');
is($c->ask($n1, 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0,
	'the members are equal');

done_testing();
