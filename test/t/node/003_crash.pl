# Random crash points under load: one, two or all servers are killed with
# kill -9, again and again. What was acknowledged is there, what was refused is
# not, what is unknown is there as a whole or not at all, and all servers agree.
#
#	ROUNDS=n	how many (make check-crash ROUNDS=100)
#	PGQ_SEED=n	the run with this seed again, as far as processes allow
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);

my $db = $QuorumCluster::DB;
my $rounds = $ENV{ROUNDS} // 6;
my $seed = $ENV{PGQ_SEED} // int(rand(2**31));
my $c = QuorumCluster->new(nodes => 3);

srand($seed);
diag("seed $seed");
$c->found;
$c->ddl($QuorumCluster::LOAD_SCHEMA);
$c->node(1)->safe_psql($db, 'INSERT INTO load_counter SELECT g, 0 FROM generate_series(0, 3) g');
$c->settle;

my %seen = (A => 0, R => 0, U => 0);
my $acknowledged_present = 0;

for my $round (1 .. $rounds)
{
	my $load = $c->start_load(clients => 6);
	my @victims = (sort { rand() <=> 0.5 } $c->nodes)[ 0 .. int(rand(3)) ];
	my $enough = 30 + int(rand(300));
	my $checkpoint = rand() < 0.3;
	my $what = join ' and ', map { $_->name } @victims;

	$c->wait_until("$enough acknowledged", sub { $c->acknowledged($load) >= $enough });
	$c->ask($victims[0], 'CHECKPOINT') if $checkpoint;
	usleep(int(rand(30_000)));
	# two crashes need not be at one moment
	if (@victims > 1 && rand() < 0.5)
	{
		for my $victim (@victims)
		{
			$c->kill9($victim);
			usleep(int(rand(200_000)));
		}
	}
	else
	{
		$c->kill9(@victims);
	}
	if (@victims == 1)
	{
		my $before = $c->acknowledged($load);
		$c->wait_until('writes go on with one server down',
			sub { $c->acknowledged($load) > $before + 50 });
	}
	$c->restart(@victims);
	$c->wait_for_leader;
	my $before = $c->acknowledged($load);
	$c->wait_until('writes go on with all servers up',
		sub { $c->acknowledged($load) > $before + 20 });
	my $ops = $c->stop_load($load);
	$c->settle;

	$seen{ $_->{verdict} }++ for values %$ops;
	my @wrong = $c->judge_load($load, $ops, $c->node(1 + int(rand(3))));
	is_deeply([ @wrong[ 0 .. ($#wrong > 9 ? 9 : $#wrong) ] ], [],
		"round $round, $what killed: the record holds");
	$c->tables_equal([ 'load', 'load_counter' ], "round $round: all servers agree");
	last unless Test::More->builder->is_passing;
}
diag(sprintf '%d acknowledged, %d refused, %d unknown', @seen{qw(A R U)});
cmp_ok($seen{A}, '>', 0, 'there was something to lose');

for my $node ($c->nodes)
{
	unlike(slurp_file($node->logfile), qr/PANIC|TRAP:|was terminated by signal (6|11)/,
		$node->name . ' logged no crash of its own making');
}

done_testing();
