# After the last member, pg_quorum upgrade returns when the cluster's version has risen,
# also if what it has heard of the others is out of date. It does not wait for members
# that are not updated or not reached.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 5);
my ($n1, $n2, $n3, $n4, $n5) = $c->nodes;
my $UPDATE = 'ALTER EXTENSION pg_quorum UPDATE';

# The version that the command reports. $then runs between the restart and the update.
sub upgrade
{
	my ($node, $then) = @_;
	my $restart = sprintf 'pg_ctl restart -D %s -l %s && %s', $node->data_dir, $node->logfile, $then;
	my $running = grep { $_->{_pid} } $c->nodes;

	$c->comes_to_be($node, 'SELECT count(*) FROM quorum.members WHERE reachable', $running, "$running members are reached");
	my (undef, $said) = run_command([ 'pg_quorum', '-q', '-d', $node->connstr($db), 'upgrade', '--restart', $restart ]);
	$node->_update_pid(1);
	return $said =~ /The cluster's version is ([\d.]+)\.$/m ? $1 : $said;
}

sub psql_command
{
	my ($node, $sql) = @_;

	return sprintf 'psql -XAtq -h %s -p %d -d %s -c "%s"', $node->host, $node->port, $db, $sql;
}

my $old = QuorumCluster::last_release();

$c->found(version => $old);
my $current = $n1->safe_psql($db, 'SHOW quorum.version');

$n5->stop;
$_->safe_psql($db, $UPDATE) for $n2, $n3, $n4;
is(upgrade($n1, 'true'), $old, 'it returns while a member is not reached');
$n5->start;
is(upgrade($n2, 'true'), $old, 'and while one is not updated');

# n5 is updated just after it has told n3 that it is not.
my $heard = psql_command($n3, q(SELECT count(*) FROM quorum._reports() WHERE detail ~ 'ALTER EXTENSION'));
my $when_told = qq{for _ in \$(seq 1000); do [ "\$($heard)" = 1 ] && break; done};
is(upgrade($n3, "$when_told; " . psql_command($n5, $UPDATE)), $current,
	'it waits for the version when the member before was updated a moment ago');

done_testing();
