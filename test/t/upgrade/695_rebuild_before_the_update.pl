# A member is rebuilt while it still has the catalog of the last release, but not from an updated
# source, whose digests it cannot read. An updated member is rebuilt from a source with
# that catalog.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since a member is made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new->found(version => QuorumCluster::last_release());
my ($n1, $n2, $n3) = $c->nodes;

$c->ddl('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
$n1->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
like(($c->try_sql($n3, q(SELECT quorum.rebuild('n1'))))[2],
	qr/has to be upgraded before it is rebuilt/, 'an updated source refuses a member that is not');
for my $case ([ $n3, $n2 ], [ $n1, $n2 ])
{
	my ($member, $source) = map { $_->name } @$case;

	$c->wait_until('no member has the turn to be repaired', sub {
		$c->ask($n2, q(SELECT count(*) FROM quorum.repairs WHERE outcome = 'running')) eq '0' });
	$c->settle;
	$c->behind_the_back($case->[0], 'DELETE FROM t');
	is(($c->try_sql($case->[0], "SELECT quorum.rebuild('$source')"))[0], '',
		"$member is rebuilt from $source");
	$c->comes_to_be($case->[0], 'TABLE t', 1, "$member has the row again");
}

done_testing();
