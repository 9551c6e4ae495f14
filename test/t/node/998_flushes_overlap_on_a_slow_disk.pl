# On a slow disk, a member begins the next flush of its log before the last has ended, unless a lone
# client writes. Such a log outlasts a full disk, an error of the disk, and the crash of
# all members.
use strict;
use warnings;

use LogRecords;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, faults => 1)->found;

$c->ddl($QuorumCluster::LOAD_SCHEMA . 'INSERT INTO load_counter '
	  . 'SELECT g, 0 FROM generate_series(0, 3) g; CREATE TABLE lone (n int)');
$c->fault($_, 'slow') for $c->nodes;

sub last_index { return $c->ask($_[0], 'SELECT commit_index FROM quorum.status'); }

# Has an entry after this index begun a block while an earlier block was not yet durable?
sub has_overlapped
{
	my ($node, $index) = @_;

	return grep { $_->{index} > $index && $_->{at} % 4096 == 0
		  && $_->{at} - $_->{batch_start} >= 4096 && $_->{is_padded} }
	  LogRecords::of_node($node);
}

sub wait_for_overlap
{
	my $leader = $c->wait_for_leader;
	my $index = last_index($leader);

	ok(QuorumCluster::poll(sub { has_overlapped($leader, $index) }), "$_[0]: flushes overlap");
	return $leader;
}

my $load = $c->start_load(clients => 6);
my $leader = wait_for_overlap('several clients');

$c->fault($leader, 'full');
$c->wait_until('the disk is found full',
	sub { slurp_file($leader->logfile) =~ /no space for the log/ });
$c->no_fault($leader, 'full');
$c->wait_until('there is space again',
	sub { slurp_file($leader->logfile) =~ /space for the log of this member again/ });
$leader = wait_for_overlap('after a full disk');

$c->fault($leader, 'eio');
$c->wait_until('the log has failed',
	sub { slurp_file($leader->logfile) =~ /the log cannot be written/ });
$c->no_fault($leader, 'eio');
$c->kill9($leader);
$c->restart($leader);
wait_for_overlap('after an error');

$c->kill9($c->nodes);
$c->restart($c->nodes);
$leader = wait_for_overlap('after a crash of all');

my $operations = $c->stop_load($load);
$c->settle;
is_deeply([ $c->judge_load($load, $operations, $leader) ], [],
	'what was acknowledged is there, and nothing that was refused');
$c->tables_equal([qw(load load_counter)], 'all members agree');
unlike(slurp_file($_->logfile), qr/damaged/, $_->name . ' has taken no unfinished round for damage')
  for $c->nodes;

ok( QuorumCluster::poll(sub {
		$leader->safe_psql($db, 'INSERT INTO lone VALUES (1);' x 30);
		return !grep { $_->{is_padded} } (LogRecords::of_node($leader))[ -10 .. -1 ];
	}),
	'the entries of a lone client fill no block each');

done_testing();
