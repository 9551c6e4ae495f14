# quorum.status has two more columns in 1.2, so its row type differs between members during the upgrade.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($new, $old) = $c->nodes;

$c->found(version => '1.1');
$c->ddl('CREATE TABLE history (id int PRIMARY KEY, status quorum.status, several quorum.status[])');
$new->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');

sub record { return "INSERT INTO history SELECT $_[0], s, ARRAY[s] FROM quorum.status s"; }

$c->fails_with($new, record(0), '0A000', qr/whole row of quorum.status requires version 1\.2/, 'a value that the old member cannot hold');
$old->safe_psql($db, record(1));
$c->comes_to_be($new, 'SELECT (status).node_name, several[1].writers IS NULL FROM history', 'n2|t', 'a value of the old member arrives');
$new->safe_psql($db, 'INSERT INTO history SELECT 2, status, several FROM history');
$c->comes_to_be($old, 'SELECT (status).node_name FROM history WHERE id = 2', 'n2', '... and can be sent back');

$old->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
$c->wait_until('the whole row can be stored', sub { ($c->try_sql($new, record(3)))[0] eq '' });
$c->comes_to_be($old, 'SELECT (status).writers FROM history WHERE id = 3', 'all', 'after the upgrade all columns arrive');
$c->tables_equal(['history'], 'the members have the same rows');

done_testing();
