# A transaction notes what others change in the catalogs, to tell whether a plan is too old (src/node/plan_basis.c).
# Its memory does not grow while they change the same objects again and again.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1);

$c->found;
my ($long, $other) = map { PlainSession->new($c->node(1)) } 1, 2;

$other->must('SET synchronous_commit = off; CREATE TEMP TABLE t (); CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1');

# In portions, since an overflow of PostgreSQL's queue counts as one change.
sub bytes_after
{
	my ($statement, $portions) = @_;
	my $bytes;

	for (1 .. $portions)
	{
		$other->must("DO 'BEGIN FOR i IN 1..100 LOOP $statement; COMMIT; END LOOP; END'");
		$bytes = $long->must(q(SELECT sum(used_bytes) FROM pg_backend_memory_contexts
			WHERE name IN ('TopTransactionContext', 'pg_quorum catalog changes')));
	}
	return $bytes;
}

for my $statement ('ALTER TABLE t SET (fillfactor = 50)', 'ALTER FUNCTION pg_temp.f COST 5')
{
	$long->must('BEGIN');
	my $before = bytes_after($statement, 2);
	cmp_ok(bytes_after($statement, 20) - $before, '<', 2000, "less than a byte for each $statement");
	$long->must('COMMIT');
}

done_testing();
