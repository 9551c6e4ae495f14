# Health goes by the codes of causes. A detail can quote anything, and its words decide nothing.
#
# Set-up: quorum.debug_apply_fails, to stop a member.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($n1, $n2) = $c->nodes;
my $table = 'disk or Raft worker hangs';

sub row { return qq(SELECT $_[1] FROM quorum.health WHERE check_name = '$_[0]' AND node_name = 'n2'); }

$c->ddl(qq(CREATE TABLE "$table" (id int PRIMARY KEY)));
$c->fail_apply($n2, $table);
$n1->safe_psql($db, qq(INSERT INTO "$table" VALUES (1)));
for my $node ($n1, $n2)
{
	my $name = $node->name;

	$c->comes_to_be($node, row(contact => "state, detail ~ '$table'"), 'warning|t', "$name: a member whose error quotes those words does not hang");
	like($c->ask($node, row(apply => 'hint')), qr/skip_entry/, "$name: the advice is that for a stopped member");
}
$c->fail_apply($n2, '');
$c->settle;

my $worker = $n2->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));

kill 'STOP', $worker;
$c->comes_to_be($n2, row(contact => q(state, hint ~ 'Check the storage')), 'critical|t', 'a member that does hang gets the advice for that');
is($c->ask($n2, 'SELECT quorum._causes(0)'), '{hang}', '... by its code');
kill 'CONT', $worker;
$c->comes_to_be($n2, 'SELECT quorum._causes(0)', '{}', 'the code goes with its cause');

$_->stop('immediate') for $c->alive;
done_testing();
