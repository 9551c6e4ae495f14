# Wall clocks that are set back do not stop a cluster whose members agree.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, faults => 1);
my ($one, $two, $three) = $c->found->nodes;
my $hour = 3_600_000_000;
my $last = '2001-01-01T00:00:00Z/0@0';

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY)');

# Each of them commits, with a timestamp above all before.
sub commits_go_on
{
	my ($what, @nodes) = @_;

	foreach my $node (@nodes)
	{
		my $out = $c->wait_until($node->name . ' commits', sub {
			$c->ask($node, "SET search_path = public, quorum; SET quorum.commit_timeout = '2s'; INSERT INTO t DEFAULT VALUES;
				SELECT transaction_hlc(), transaction_hlc() > '$last'") });

		($last, my $has_grown) = split /\|/, $out;
		is($has_grown, 't', "$what: " . $node->name . ' commits, and timestamps grow');
	}
}

my $ahead = q(SELECT count(*) FROM quorum.health WHERE check_name = 'clock' AND state = 'warning' AND detail ~ 'by its counter');
my $fenced = q(SELECT count(*) FROM quorum.health WHERE check_name = 'clock' AND state = 'critical');

is($c->ask($one, $ahead), 0, 'at first the hybrid clock shows the time of day');
$c->fault($_, clock => -$hour) for $c->nodes;
commits_go_on('all are set back', $c->nodes);
$c->comes_to_be($_, "SELECT ($ahead), ($fenced)", '1|0', 'health says so on ' . $_->name) for $c->nodes;

# The clock does not number a start now, so the next one gets the next number. Then the file with that number is lost.
sub incarnation_after_start
{
	$c->restart($three);
	$c->settle;
	my $id = $c->wait_until('n3 commits', sub { $c->ask($three, 'BEGIN; INSERT INTO t DEFAULT VALUES; SELECT quorum.current_xact_id(); COMMIT') });

	return (split /-/, $id)[1];
}
$three->stop;
my $forgotten = incarnation_after_start();
$three->stop;
unlink $three->data_dir . '/pg_quorum/boot' or die "boot: $!";
cmp_ok(incarnation_after_start(), '>', $forgotten, 'a member that has forgotten its starts uses no transaction id again');
like(slurp_file($three->logfile), qr/unknown incarnation of this member\n.*from incarnation $forgotten;/, 'it has learned of them from the log');
$c->settle;
$c->tables_equal('t', 'and all have its commits');

$c->no_fault($_, 'clock') for $c->nodes;
commits_go_on('and forward again', $c->nodes);
$c->comes_to_be($one, $ahead, 0, 'which ends the warning');

# The third member is away meanwhile, so its hybrid clock stays behind.
$three->stop;
$c->fault($_, clock => $hour) for $one, $two;
$c->wait_until('the hybrid clock has followed', sub {
	$c->ask($one, 'INSERT INTO t DEFAULT VALUES; SELECT extract(epoch FROM quorum.hlc_physical(quorum.transaction_hlc())) > ' . (time + 3000)) eq 't' });
$c->no_fault($_, 'clock') for $one, $two;
commits_go_on('two were an hour ahead', $one, $two);
$c->kill9($two);
$three->start;
commits_go_on('one of them, and the one that was away', $three, $one);
$c->restart($two);
commits_go_on('all three', $c->nodes);
$c->comes_to_be($one, $fenced, 0, 'no member stays fenced');

my $late = $c->add_node;

$late->start;
$late->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($late);
commits_go_on('a server has joined', $late);
$c->fails_with($one, q(SELECT quorum.hlc_observe(quorum.hlc_make(quorum.hlc_physical(quorum.hlc_now()) + '3 s'))), '22023', undef,
	'a client cannot move the clock further');

$_->stop('immediate') for $c->nodes;
done_testing();
