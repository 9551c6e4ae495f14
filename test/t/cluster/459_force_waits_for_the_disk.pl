# The last member has received commits that its disk has not stored yet.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(faults => 1)->found;
my ($n1, $n2, $last) = $c->nodes;

sub last_index { return $c->ask($_[0], 'SELECT last_index FROM quorum.status'); }

$c->ddl('CREATE TABLE t (body text)');
$n1->safe_psql($db, q(SELECT quorum.transfer_leadership('n1')));
$c->settle;
$c->fault($last, 'hung');

# The first is large enough to be written in the background, and the second waits for it.
for my $hashes (12_000, 1)
{
	$n1->safe_psql($db, "INSERT INTO t SELECT string_agg(md5(g::text), '') FROM generate_series(1, $hashes) g");
	my $index = last_index($n1);
	$c->wait_until('it has received the entry', sub { last_index($last) >= $index });
}
$c->kill9($n1, $n2);
$c->wait_until('no quorum', sub { $c->ask($last, 'SELECT has_quorum FROM quorum.status') eq 'f' });
$c->fails_with($last, 'SELECT quorum.force_new_cluster()', '58030', qr/not on disk yet/, 'it is not forced before they are stored');
$c->no_fault($last, 'hung');
$c->comes_to_be($last, 'SELECT quorum.force_new_cluster() IS NOT NULL', 't', 'but afterwards');
$c->comes_to_be($last, 'SELECT count(*) FROM t', 2, 'and has them');

done_testing();
