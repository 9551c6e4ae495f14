# A member's log ends before others have joined, or a change of members would leave no majority.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, conf => "quorum.max_log_size = '16MB'\n")->found;
my $n1 = $c->node(1);

sub add_member
{
	my $node = $c->add_node;
	my $has_extension = $c->copy_extension($node);

	$node->start;
	$node->safe_psql($db, ($has_extension ? '' : 'CREATE EXTENSION pg_quorum;') . $c->join_sql($n1));
	return $node;
}

sub snapshot { $_[0]->stop; $c->copy_dir($_[0]->data_dir, $_[0]->basedir . '/snapshot'); }
sub set_back { $_[0]->stop('immediate'); $c->copy_dir($_[0]->basedir . '/snapshot', $_[0]->data_dir); }
sub takes_writes { $c->comes_to_be($_[0], "INSERT INTO t VALUES ($_[1]) ON CONFLICT DO NOTHING; SELECT count(*) FROM t", $_[1], $_[2]); }

$c->ddl('CREATE TABLE t (id int PRIMARY KEY)');
snapshot($n1);
$n1->start;
$c->settle;
my ($n2, $n3) = (add_member(), add_member());

# --- the vote that a majority needs is not given up ---

snapshot($n3);
$c->wait_until('n3 has been silent', sub { $c->ask($n1, q(SELECT last_contact < now() - '2 s'::interval FROM quorum.members WHERE node_name = 'n3')) eq 't' });
for my $change (q(remove_member('n2')), q(alter_member('n2', kind => 'read_only')))
{
	$c->fails_with($n1, "SELECT quorum.$change", '55000', qr/no majority would be left/, "$change is refused while n3 is down");
}
takes_writes($n2, 1, 'the cluster goes on');

# --- n3 does not know the only other member that runs ---

my $n4 = add_member();
$n1->safe_psql($db, q(SELECT quorum.remove_member('n2')));
$n2->stop;
$c->remove_node($n2);
$c->settle;
$n1->stop;
$n3->start;
takes_writes($n3, 2, 'it votes for that member, and follows its log');

$n1->start;
$c->settle;
$c->leave_behind($n3, sub { }, sub { set_back($n3); $c->wait_for_leader });
$c->settle;
$_->stop for $n1, $n4;	# or n4 would know what n3 had, and need all votes
$_->start for $n4, $n3;
takes_writes($n3, 3, 'or copies its tables');

# --- the founder is set back to when it was alone ---

set_back($n1);
$n1->start;
$c->comes_to_be($n1, q(SELECT role, detail ~ 'set back to before member "n[34]" joined' FROM quorum.status), 'stopped|t', 'it does not go on alone');
$c->pause($_) for $n3, $n4;
$n1->restart;
is(($c->try_sql($n1, 'INSERT INTO t VALUES (0)'))[0], '55000', 'nor after a restart');
$c->resume($_) for $n3, $n4;

done_testing();
