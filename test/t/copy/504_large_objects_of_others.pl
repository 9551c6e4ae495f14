# add_database() destroys no large object of another member, however that one learns of it.
#
# Set-up: add_database, which the test calls itself.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "quorum.max_log_size = '16MB'\n")->found(add_database => 0);
my ($one, $two, $late) = $c->nodes;
my $saved = PostgreSQL::Test::Utils::tempdir . '/saved';
my $OBJECTS = 'SELECT array_agg(oid ORDER BY oid) FROM pg_largeobject_metadata';

$c->ddl(q(SELECT quorum.add_schema('public'); CREATE TABLE t (n int)));
$_->safe_psql($db, q(SELECT lo_from_bytea(8000, 'same'))) for $c->nodes;

my $adding = PlainSession->new($one);

$adding->must('BEGIN; SELECT quorum.add_database()');
$late->safe_psql($db, q(SELECT lo_from_bytea(9000, 'own')));
like($adding->run('COMMIT')->{error}, qr/other large objects/, 'one that is made before the COMMIT makes that fail');
$c->save($saved);

my %misses = (
	'from the log' => sub { $late->stop; $c->wait_for_leader; $_[0]->() },
	'in a catch-up' => sub { $c->leave_behind($late, $_[0]) });

for my $how (sort keys %misses)
{
	$c->restore($saved);
	$misses{$how}->(sub { $one->safe_psql($db, 'SELECT quorum.add_database(); SELECT lo_create(8001)') });
	$late->start;
	$c->comes_to_be($late, q(SELECT detail ~ 'other large objects' FROM quorum.status), 't', "$how: a member that was away says what it has");
	is($late->safe_psql($db, q(SELECT encode(lo_get(9000), 'escape'), lo_unlink(9000))), 'own|1', "$how: the object can be read and removed");
	$c->settle;
	is($_->safe_psql($db, $OBJECTS), '{8000,8001}', "$how: then " . $_->name . " has the cluster's") for $two, $late;
}

$c->restore($saved);
kill 'STOP', $late->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'));
$late->safe_psql($db, 'INSERT INTO t SELECT lo_unlink(9000)');
$c->kill9($late);
$c->restart($late);
is($late->safe_psql($db, $OBJECTS), '{8000}', 'a local change that commits with replicated rows survives a crash');

$c->settle;
$c->hold_at($one, 'verdict');
$adding = PlainSession->new($one);
$adding->post('SELECT quorum.add_database()');
$c->wait_held_at($one, 'verdict');
$one->stop('immediate');
$c->release_at($one, 'verdict');
$c->hold_at($one, 'apply-starting');
$one->start;
$one->safe_psql($db, 'SELECT lo_create(9000)');
$c->release_at($one, 'apply-starting');
$c->comes_to_be($one, q(SELECT detail ~ 'other large objects' FROM quorum.status), 't', 'the caller is no exception, if it applies its entry after a crash');

done_testing();
