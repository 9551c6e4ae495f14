# Power cuts under load (make check-power): the disks of one, two or all servers lose
# whatever was not flushed. Unlike kill -9, that shows a missing fsync. Acknowledged
# rows and tables are there afterwards, sequences and fencing tokens do not go back,
# and all servers agree. In half of the rounds the log's flushes are slow, so that they
# overlap and a later one may reach the disk first.
#
#	ROUNDS=n	how many
#	PGQ_SEED=n	the run with this seed again, as far as processes allow
#	CONF	further settings
use strict;
use warnings;

use IO::Socket::UNIX;
use List::Util qw(shuffle);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);

my $db = $QuorumCluster::DB;
my $disks = $ENV{PGQ_DISKS} or die "this test is run by make check-power\n";
my $seed = $ENV{PGQ_SEED} // int(rand(2**31));

# The log is truncated often, which relies on the flushes of PostgreSQL's WAL.
my $c = QuorumCluster->new(nodes => 3, faults => 1,
	conf => "fsync = on\nmax_wal_size = 128MB\nquorum.max_log_size = 16MB\n" . ($ENV{CONF} // '') . "\n");

sub number_of { return $_[0]->name =~ s/^n//r; }

sub disk
{
	my ($verb, $node) = @_;
	my $control = IO::Socket::UNIX->new(Peer => "$disks/control") or die "$disks/control: $!";

	print $control "$verb " . number_of($node) . "\n";
	my $answer = <$control> // 'no answer';
	die "$verb: $answer" unless $answer eq "ok\n";
}

sub witness_of { return $_[0]->basedir . '/unflushed'; }

# The processes stand first: after a real cut, none sees an I/O error.
sub cut_power
{
	my (@nodes) = @_;

	$c->pause($_) for @nodes;
	for my $node (@nodes)
	{
		append_to_file(witness_of($node), 'not flushed');
		disk('cut', $node);
	}
	$c->kill9(@nodes);
}

# Elections and conflicts may get in the way.
sub insist
{
	my ($node, $sql) = @_;

	return $c->wait_until("$sql succeeds", sub { $c->ask($node, $sql) });
}

srand($seed);
diag("seed $seed");
for my $node ($c->nodes)
{
	my $base = "$disks/" . number_of($node) . '/server';

	$c->copy_dir($node->basedir, $base);
	system_or_bail('sync', '--file-system', $base);
	$node->{_basedir} = $base;
}
$c->found;
$c->ddl($QuorumCluster::LOAD_SCHEMA . q(
	INSERT INTO load_counter SELECT g, 0 FROM generate_series(0, 3) g;
	CREATE SEQUENCE numbers;
	CREATE TABLE filler (body text);
	ALTER TABLE filler ALTER body SET STORAGE EXTERNAL));

my %drawn;
my $acknowledged = 0;

for my $round (1 .. $ENV{ROUNDS} // 20)
{
	$round % 4 < 2 ? $c->fault($_, 'slow') : $c->no_fault($_, 'slow') for $c->nodes;
	my $load = $c->start_load(clients => 6);
	my @victims = (shuffle $c->nodes)[ 0 .. ($round % 2 ? 2 : int(rand(2))) ];
	my $victim = $victims[0];
	my $enough = 30 + int(rand(300));
	my $what = "round $round, " . join(' and ', sort map { $_->name } @victims) . ' without power';

	$c->wait_until("$enough acknowledged", sub { $c->acknowledged($load) >= $enough });
	insist($victim, q(WITH gone AS (DELETE FROM filler) INSERT INTO filler VALUES (repeat('x', 1000000)) RETURNING 1))
	  for 1 .. int(rand(25));
	$c->ask($victim, 'CHECKPOINT') if rand() < 0.3;
	$victim->safe_psql($db, "CREATE TABLE made_$round AS SELECT $round AS n");
	$drawn{ insist($victim, q(SELECT nextval('numbers'))) }++;
	my $token = insist($victim, q(SELECT quorum.advisory_xact_lock('before')));
	usleep(int(rand(30_000)));

	cut_power(@victims);
	disk('mount', $_) for @victims;
	ok(!grep({ -s witness_of($_) } @victims), "$what: a write that was not flushed is lost");
	$c->restart(@victims);
	$c->wait_for_leader;
	my $before = $c->acknowledged($load);
	$c->wait_until('writes go on', sub { $c->acknowledged($load) > $before + 20 });
	my $ops = $c->stop_load($load);
	$acknowledged += $c->acknowledged($load);
	$c->settle;

	my @wrong = $c->judge_load($load, $ops, $victim);
	is_deeply([ splice @wrong, 0, 10 ], [], "$what: what was acknowledged is there, and nothing that was refused");
	$c->tables_equal([ qw(load load_counter filler), "made_$round" ], "$what: all servers agree");
	is($drawn{ insist($victim, q(SELECT nextval('numbers'))) }++, 0, "$what: the sequence repeats no value");
	cmp_ok(insist($victim, q(SELECT quorum.advisory_xact_lock('after'))), '>', $token, "$what: fencing tokens grow");
	last unless Test::More->builder->is_passing;
}
diag("$acknowledged transactions were acknowledged");
$c->schemas_equal('the schemas agree');
unlike(slurp_file($_->logfile), qr/PANIC|has forgotten entries|is damaged|was damaged/,
	$_->name . ' has lost nothing that it had flushed') for $c->nodes;

done_testing();
