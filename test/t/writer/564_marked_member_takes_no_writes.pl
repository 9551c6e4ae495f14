# A member whose rows are marked as different takes no write while a sound one is there, even if the
# mark is news to the member that appoints it, or the sound one is unfit for a moment.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a wrong choice is not corrected before the test sees it.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, faults => 1, conf => "quorum.writers = one\nquorum.writer_timeout = '1h'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub admissions { return scalar(() = slurp_file($_[0]->logfile) =~ /this member is now the writer/g); }

sub await_fitness
{
	my ($wanted) = @_;
	my $fitness = q(SELECT string_agg(fitness, ' ' ORDER BY node_id) FROM quorum._writer_candidates());

	$c->wait_until("the members are $wanted", sub { !grep { $c->ask($_, $fitness) ne $wanted } $c->alive });
}

sub move_to { sql($_[0], sprintf q(SELECT quorum.move_writer('%s')), $_[0]->name); }
sub damage { move_to($_[0]); $c->behind_the_back($_[0], 'UPDATE t SET v = -1'); }
sub compare { $c->try_sql($_[0], q(SELECT quorum.verify('t'))); $c->settle; }

sub is_passed_over
{
	my ($what, $marked, $event) = @_;
	my $before = admissions($marked);

	$event->();
	$c->wait_until('a member takes writes', sub { grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->alive });
	is(admissions($marked), $before, $what);
}

# Afterwards all members run, $n1 is the writer, and $n2 is marked.
sub start_over
{
	$c->restart(grep { !$_->{_pid} } $c->nodes);
	await_fitness('fit damaged fit');
	move_to($n1);
}

$c->writer;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)');
damage($n2);
await_fitness('fit fit fit');

is_passed_over('a marked writer does not take its appointment back after a restart', $n2, sub {
	compare($n2);

	# The others must not replace it while it is down.
	$c->hold_at($_, 'writer-checks-itself'), $c->wait_held_at($_, 'writer-checks-itself') for $n1, $n3;
	$c->kill9($n2);
	$c->restart($n2);
	$c->wait_until('it has judged itself', sub {
		$c->ask($n2, q(SELECT count(*) FROM quorum._writer_candidates() WHERE fitness = 'damaged')) eq '1' });
	$c->release_at($_, 'writer-checks-itself') for $n1, $n3;
});

start_over();

is_passed_over('it waits for a sound member whose probe has just failed', $n2, sub {
	$c->fault($n3, 'full_tables');
	await_fitness('fit damaged failing');
	$c->no_fault($n3, 'full_tables');
	$c->kill9($n1);
});

start_over();
sql($n1, q(SELECT quorum.resync_table('t')));
damage($n2);
move_to($n1);
await_fitness('fit fit fit');

is_passed_over('it declines if it was chosen before it was marked', $n2, sub {
	$c->hold_at($_, 'writer-appoints') for $n2, $n3;
	$c->kill9($n1);
	$c->wait_until('a member has chosen', sub {
		grep { $c->ask($_, q(SELECT role FROM quorum.status)) eq 'leader' && $c->wait_held_at($_, 'writer-appoints') } $n2, $n3 });

	# The comparison needs the former writer, which must not take its appointment back.
	$c->hold_at($n1, 'writer-checks-itself');
	$c->restart($n1);
	$c->wait_until('the former writer has a majority', sub { $c->ask($n1, 'SELECT has_quorum FROM quorum.status') eq 't' });
	compare($n2);
	$c->release_at($_, 'writer-appoints') for $n2, $n3;
	$c->wait_until('the appointment has moved', sub { $c->ask($n3, 'SELECT node_id FROM quorum._writer') ne '1' });
	$c->release_at($n1, 'writer-checks-itself');
});

start_over();
$c->fails_with($n1, q(SELECT quorum.move_writer('n2', force => true)), '55000', qr/rows are marked as different/, 'force does not appoint it either');

done_testing();
