# The secret stays where the last release reads it until the extension is updated, and then moves
# by itself.
#
# Set-up: add_database is left out, since the secret does not depend on any table.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found(version => '1.3', add_database => 0);
my ($n1, $n2) = $c->nodes;
my $token = $n1->safe_psql($db, 'SELECT quorum.join_token()');
my $line = pack('H*', $token =~ /^pgq1-(\w+)/) . "\n";

sub content { return slurp_file($_[0]->data_dir . '/pg_quorum/secret'); }

$n2->restart;
$c->comes_to_be($n2, 'SELECT has_quorum FROM quorum.status', 't',
	'a member restarts with the old extension');
is(content($_), $line, $_->name . ' can still go back to the old files') for $n1, $n2;

for my $node ($n1, $n2)
{
	$node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
	ok(QuorumCluster::poll(sub { index(content($node), $line) < 0 }),
		'the update moves the secret of ' . $node->name);
	is($node->safe_psql($db, 'SELECT quorum.join_token()'), $token, 'which stays the same');
}
cmp_ok(length content($n1), '>', 1026,
	'the note in its place is too long for any version to take it for a secret');
$n2->restart;
$c->comes_to_be($n2, 'SELECT has_quorum FROM quorum.status', 't',
	'the members accept each other after a restart');

done_testing();
