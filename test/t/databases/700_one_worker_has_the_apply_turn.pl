# Each database has its own apply worker, and only the one with the apply turn applies entries.
# The further databases are copies of one template, so their tables have the same OIDs and numbers.
#
# Set-up: quorum.auto_repair = off, so that a member stays at the entry that it cannot apply.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(databases => 'all', wait_points => 1);
my ($writer, $reader, $other) = $c->nodes;
my @databases = qw(postgres a b c);
my $TABLE = 'CREATE TABLE step (n int PRIMARY KEY, made_in name DEFAULT current_database())';

$writer->start;
$writer->safe_psql('postgres', "$TABLE; CREATE DATABASE a");
$writer->safe_psql('a', "$TABLE; CREATE TABLE fragile (n int PRIMARY KEY)");
$writer->safe_psql('postgres', "CREATE DATABASE $_ TEMPLATE a") for qw(b c);
$writer->stop;
$c->found;

my %session = map { $_ => $c->in($_)->session($writer) } @databases;
my $steps = 0;

sub write_steps { $session{$_}->query_safe('INSERT INTO step VALUES (' . ++$steps . ')') for @_; }
sub steps_on { my ($node) = @_; return join ' ', sort { $a <=> $b } map { split /\n/, $node->safe_psql($_, 'SELECT n FROM step') } @databases; }

sub worker_of
{
	return $reader->safe_psql('postgres', "SELECT pid FROM pg_stat_activity, pg_database d WHERE backend_type = 'pg_quorum apply worker'
		AND d.datname = '$_[0]' AND (datid = d.oid OR application_name = 'database ' || d.oid)");
}

sub all_steps_arrive
{
	my ($what) = @_;

	$c->settle;
	is(steps_on($reader), join(' ', 1 .. $steps), $what);
}

write_steps((@databases) x 5);
all_steps_arrive('entries of four databases are applied as they come');

$c->hold_apply($reader, 'on');
write_steps(map { $databases[ rand @databases ] } 1 .. 200);
$c->hold_apply($reader, 'off');
all_steps_arrive('and so is a backlog of them');
is($reader->safe_psql($_, 'SELECT string_agg(DISTINCT made_in, \',\') FROM step'), $_, "database $_ has its own rows only") for @databases;

# Holds the worker of database b in an entry, behind which entries of all databases wait. Returns the worker's pid.
sub hold_worker_of_b
{
	$c->hold_at($reader, 'apply-row', '*fragile 1');
	$session{b}->query_safe("INSERT INTO fragile VALUES ($steps)");
	write_steps(@databases);
	return $c->wait_held_at($reader, 'apply-row');
}

my $before = $steps;
my $pid = hold_worker_of_b();
is($pid, worker_of('b'), "an entry is applied by its database's worker");
$c->comes_to_be($reader, 'SELECT commit_index - applied_index >= 5 FROM quorum.status', 't', 'later entries are committed');
is(steps_on($reader), join(' ', 1 .. $before), 'but no other worker applies them meanwhile');
$reader->safe_psql('postgres', "SELECT pg_terminate_backend($pid, 60000)");
$c->release_at($reader, 'apply-row');
all_steps_arrive('a worker that is terminated with the turn is replaced');

hold_worker_of_b();
$pid = worker_of('b');
$reader->safe_psql('postgres', 'SELECT pg_terminate_backend(' . worker_of('postgres') . ', 60000)');
$c->wait_until("home's new worker has ended the former one of b", sub { worker_of('b') ne $pid });
$c->release_at($reader, 'apply-row');
all_steps_arrive("home's worker restarts while another has the turn");

hold_worker_of_b();
$c->kill9($reader);
$c->release_at($reader, 'apply-row');
$c->restart($reader);
all_steps_arrive("a crash in a further database's entry loses and repeats nothing");

# An entry that fails stops all databases.
$before = $steps;
# commits warn of that member
$_->query_safe('SET client_min_messages = error') for values %session;
$c->fail_apply($reader, 'fragile');
$session{c}->query_safe('INSERT INTO fragile VALUES (1)');
write_steps(@databases);
$c->comes_to_be($reader, q(SELECT detail LIKE '%stopped at entry%"fragile"%' FROM quorum.status), 't', 'the status reports a failed entry of a further database');
is($reader->safe_psql('postgres', "SELECT count(*) FROM step WHERE n > $before"), 0, 'home does not go past that entry');
$reader->safe_psql('postgres', 'SELECT pg_terminate_backend(' . worker_of('c') . ', 60000)');
$c->fail_apply($reader, '');
all_steps_arrive('the member goes on when the cause is gone');
$c->comes_to_be($reader, 'SELECT detail IS NULL FROM quorum.status', 't', 'and another worker takes the report back');

$_->quit for values %session;
$c->databases_equal('all members are equal');
done_testing();
