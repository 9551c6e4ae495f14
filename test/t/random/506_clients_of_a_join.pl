# Transactions on a joining server begin and commit at random stages of the join.
# Each is refused, or has the cluster's answer and lasts.
#
# Set-up: max_connections, for a session for each transaction.
# Set-up: max_prepared_transactions, for a prepared transaction.
use strict;
use warnings;

use List::Util qw(max);
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1, conf => "max_connections = 60\nmax_prepared_transactions = 2\n")->found;
my $one = $c->node(1);
my @POINTS = qw(tablesync-attempt join-table tablesync-commit tablesync-done);
my $seed = $ENV{PGQ_SEED} // ($ENV{RANDOM_SECONDS} ? int rand 1e9 : 1);
my $end = time + ($ENV{RANDOM_SECONDS} // 0) / 5;
my %drawn = (1 => 1);
my $number = 1000;

note "seed $seed";
$c->ddl('CREATE TABLE t (id serial, n int); INSERT INTO t (n) VALUES (0); CREATE TABLE pending ()');
$one->safe_psql($db, q(BEGIN; INSERT INTO pending DEFAULT VALUES; PREPARE TRANSACTION 'g'));

# A statement, and what holds if its transaction commits: by its answer, its number and the new member.
my %HOLDS = (
	q(SELECT lo_from_bytea(NUMBER, 'x')) => sub { $c->ask($_[2], "SELECT length(lo_get($_[1]))") },
	q(SELECT nextval('t_id_seq')) => sub { !$drawn{ $_[0] }++ },
	'INSERT INTO t (n) VALUES (NUMBER) RETURNING id' => sub { !$drawn{ $_[0] }++ && $c->ask($one, "SELECT n FROM t WHERE id = $_[0]") eq $_[1] },
	'SELECT id FROM t WHERE n = 0' => sub { $_[0] eq 1 },
	'SELECT gid FROM pg_prepared_xacts' => sub { $_[0] eq 'g' });
my @STATEMENTS = sort keys %HOLDS;

sub draw_client
{
	my ($session) = @_;
	my $statement = $STATEMENTS[ rand @STATEMENTS ];
	my $begin = int rand @POINTS + 1;
	my $level = rand() < 0.3 ? 'REPEATABLE READ' : 'READ COMMITTED';

	$number++;
	return { session => $session, statement => $statement, number => $number, results => [],
		steps => [ [ $begin, "BEGIN READ WRITE, ISOLATION LEVEL $level; $statement" =~ s/NUMBER/$number/r ], [ max($begin, int rand @POINTS + 1), 'COMMIT' ] ] };
}

# Takes the steps that are due, unless the server makes it wait. True: it has taken all.
sub go_on
{
	my ($client, $stage) = @_;

	while (my $step = $client->{steps}[ @{ $client->{results} } ])
	{
		return 0 if $step->[0] > $stage;
		$client->{session}->post($step->[1]) unless $step->[2]++;
		push @{ $client->{results} }, $client->{session}->result(0.1) // return 0;
	}
	return 1;
}

sub is_right
{
	my ($client, $new) = @_;
	my ($refusal) = grep { $_->{state} } @{ $client->{results} };

	return $refusal->{state} =~ /^(55000|40001|42P01)$/ if $refusal;
	return $HOLDS{ $client->{statement} }->($client->{results}[0]{rows}, $client->{number}, $new);
}

for (my $round = 0; $round == 0 || time < $end; $round++)
{
	my $new = $c->add_node(name => "new$round");

	$new->start;
	$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	my ($joining, @sessions) = PlainSession->several($new, 41);
	srand $seed + $round;
	my @clients = map { draw_client($_) } @sessions;

	$c->hold_at($new, $_) for @POINTS;
	$joining->post($c->join_sql($one));
	for my $stage (0 .. $#POINTS)
	{
		$c->wait_held_at($new, $POINTS[$stage]);
		go_on($_, $stage) for @clients;
		$c->release_at($new, $POINTS[$stage]);
	}
	$c->wait_until('all clients are done', sub { !grep { !go_on($_, scalar @POINTS) } @clients });
	$joining->result($QuorumCluster::PATIENCE_S);
	$c->settle;
	ok(scalar(grep { ($_->{results}[1]{tag} // '') eq 'COMMIT' } @clients), "join $round: transactions commit");
	my @wrong = map { [ @$_{qw(steps results)} ] } grep { !is_right($_, $new) } @clients;
	is(scalar @wrong, 0, "join $round: none goes wrong") or diag explain \@wrong;
	$new->safe_psql($db, 'SELECT quorum.leave_cluster()');
	$new->stop('immediate');
	$c->remove_node($new);
	$new->clean_node;
}

done_testing();
