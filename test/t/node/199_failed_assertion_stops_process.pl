# Test builds have our assertions, also where the server has none, and one that
# fails stops its process.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1);
my $node = $c->node(1);

$c->restart($node);

# The function asserts that it is declared with as many columns as it fills in.
# With fewer it would do no other harm.
$node->safe_psql($QuorumCluster::DB, q(
	CREATE FUNCTION too_few_columns(OUT node_id bigint, OUT clock point)
	AS 'pg_quorum', 'quorum_clock_state' LANGUAGE C));
my (undef, $out, $err) = $c->try_sql($node, 'SELECT node_id FROM too_few_columns()');

like($err, qr/server closed the connection unexpectedly/, 'a failed assertion ends the session');
ok($c->log_matches($node, qr/^TRAP: .*desc->natts.*result_row\.h/m), 'the log says which');
ok($c->log_matches($node, qr/was terminated by signal 6/), 'the process has aborted');

# run.sh fails every run in whose logs it finds such a report.
$node->stop('immediate');
truncate $node->logfile, 0 or die "could not truncate the log: $!";

done_testing();
