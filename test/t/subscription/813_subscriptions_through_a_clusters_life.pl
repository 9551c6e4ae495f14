# A server with running subscriptions in two databases founds a cluster. They go on through a join,
# a clone, rebuilds, a dump and restore, and a forced cluster, until the last member has left.
# With PGQ_MAJORS (make check-upgrade), the member that joins has the newest major.
#
# Set-up: wal_retrieve_retry_interval, so that a worker that has failed starts again soon.
# Set-up: no add_database(), since the founding replicates all databases.
use strict;
use warnings;

use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Subscribing;
use Test::More;

my $home = $QuorumCluster::DB;
my ($newest) = ($ENV{PGQ_MAJORS} // '') =~ /=(\S+)\s*$/;
my @init = (init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ]);
my $c = QuorumCluster->new(nodes => 0, databases => 'all',
	conf => "wal_retrieve_retry_interval = '200ms'\n");
my $n1 = $c->add_node(@init);
my $source = Subscribing::publisher('source');
my $conninfo = $source->connstr($home);
my $HEALTH = q(SELECT coalesce(string_agg(detail, '; ' ORDER BY detail), 'ok') FROM quorum.health )
  . q(WHERE check_name = 'subscription');

sub on_writer { return Subscribing::on_writer($c, @_) }
sub shows { return Subscribing::shows($c, @_) }
sub flows { return Subscribing::flows($c, $source, $_[0], $home, 'app') }

$source->safe_psql($home, 'CREATE TABLE event (n int); CREATE PUBLICATION events FOR TABLE event');
$n1->start;
$n1->safe_psql($home, 'CREATE DATABASE app; CREATE EXTENSION pg_quorum');
$n1->safe_psql($_, "CREATE TABLE event (n int);
	CREATE SUBSCRIPTION $_ CONNECTION \$\$$conninfo\$\$ PUBLICATION events") for $home, 'app';
flows("before the founding, row $_") for 1, 2;

# The publisher forgets what was confirmed, so only the server's origins know how far it has come.
$n1->safe_psql('app', 'ALTER SUBSCRIPTION app DISABLE');
$source->stop('immediate');
$source->start;
$n1->safe_psql($home, 'SELECT quorum.create_cluster()');
$c->in($_)->comes_to_be($n1, 'SELECT name FROM quorum._subscription', $_,
	"the cluster has that of $_") for $home, 'app';

my $n2 = $c->add_node(@init, install_path => $newest && dirname($newest));
$n2->start;
$n2->safe_psql($home, 'CREATE EXTENSION pg_quorum');
$c->join_node($n2);
Subscribing::move($c, $n2);
on_writer('app', 'ALTER SUBSCRIPTION app ENABLE');
flows('on a member that has joined');

Subscribing::move($c, $n1);
flows('back on the founder');
my $n3 = $c->add_node(@init);
$c->clone_node($n3, $n1);
$c->comes_to_be($n3, 'SELECT count(*) FROM pg_subscription', 0,
	'a clone of the writer gives up its copies');
flows('beside that clone');

# It has its copies until it starts again.
$c->kill9($n1);
$c->writer;
$c->restart($n1);
$c->wait_until('it is rebuilt',
	sub { ($c->try_sql($n1, q(SELECT quorum.rebuild('n3')), timeout => 180))[0] eq '' });
Subscribing::move($c, $n1);
flows('on a member that was rebuilt');

# --- a dump of the writer, restored in another database ---

my $dump = PostgreSQL::Test::Utils::tempdir() . '/app.sql';
on_writer('app', 'ALTER SUBSCRIPTION app DISABLE');
system_or_bail('pg_dump', '-f', $dump, $n1->connstr('app'));
on_writer('app', 'ALTER SUBSCRIPTION app SET (slot_name = NONE)', 'DROP SUBSCRIPTION app');
$c->comes_to_be($source, q(SELECT active FROM pg_replication_slots WHERE slot_name = 'app'), 'f',
	'its slot is free');
$source->safe_psql($home, q(SELECT pg_replication_slot_advance('app', pg_current_wal_lsn())));
on_writer($home, 'DROP DATABASE app WITH (FORCE)', 'CREATE DATABASE app');
system_or_bail('psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', $dump, $c->writer->connstr('app'));
Subscribing::move($c, $n3);
on_writer('app', 'ALTER SUBSCRIPTION app ENABLE',
	'ALTER SUBSCRIPTION app REFRESH PUBLICATION WITH (copy_data = off)');
flows('after a restore');
shows($home, $HEALTH, 'ok', 'health has no objection');

# --- the others are lost ---

Subscribing::move($c, $n1);
flows('on the last writer');
for my $lost ($n1, $n2)
{
	$lost->stop('immediate');
	$c->remove_node($lost);
}
$c->wait_until('the cluster is forced',
	sub { ($c->try_sql($n3, 'SELECT quorum.force_new_cluster()'))[0] eq '' });
shows($home, $HEALTH, join('; ', map { "subscription $_ was disabled, "
	  . "since this new cluster may lack transactions that the publisher will not send again" }
	'app in database "app"', $home), 'a forced cluster does not go on with a gap');
on_writer($home, "ALTER SUBSCRIPTION $home ENABLE");
Subscribing::flows($c, $source, 'until it is told to', $home);

# That of app has not run here, so its origin has yet to be moved.
$source->stop('immediate');
$source->start;
$n3->safe_psql($home, 'SELECT quorum.leave_cluster()');
$n3->safe_psql($home, 'DROP EXTENSION pg_quorum');
$c->wait_until('it is enabled',
	sub { ($c->in('app')->try_sql($n3, 'ALTER SUBSCRIPTION app ENABLE'))[0] eq '' });
flows('the last member keeps its subscriptions');

done_testing();
