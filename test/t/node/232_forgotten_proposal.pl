# A member does not learn that its transaction is committed, and repeats the proposal
# when the leader no longer has the entry nor remembers its id. That must not be taken
# for a conflict: the client would do the work again.
#
# Set-up: quorum.election_timeout, so that the member forwards its proposal before it misses the leader.
use strict;
use warnings;

use FaultRun;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $f = FaultRun->new(nodes => 3, conf => "quorum.election_timeout = '5s'");
my $c = $f->{cluster};
my ($n1, $n2, $n3) = $c->nodes;

$c->ddl('CREATE TABLE t (n int); CREATE TABLE filler (body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL');
my $session = $c->session($n3);
$session->query_safe('SET quorum.commit_timeout = 0; BEGIN; '
	  . 'INSERT INTO t VALUES (1) RETURNING quorum.current_xact_id()');
$f->links_where('cut', sub { $_[1] == $n3 });
$session->query_until(qr/sent/, "\\echo sent\nCOMMIT;\n");
$c->comes_to_be($n1, 'SELECT count(*) FROM t', '1', 'the transaction is committed');
$f->links_where('refuse', sub { $_[1] == $n3 });

my @segments = map { glob $_->data_dir . '/pg_quorum/log/log-*' } $n1, $n2;
$c->wait_until('the log is cut', sub {
	$n1->safe_psql($db, q(INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;) x 4);
	return !grep { -e } @segments;
});
for my $node ($n2, $n1)
{
	$node->stop;
	$c->restart($node);
	$c->settle($n1, $n2);
}
$f->mend;

is($c->state_of_error($session, 'SELECT'), '40003', 'its session reports an unknown status');
$session->quit;
$c->settle;
is($c->ask($_, 'SELECT count(*) FROM t'), '1', 'and it took effect once on ' . $_->name) for $c->nodes;
$f->finish;

done_testing();
