# DefaultClients - programs that were written for one server, and know no setting of pg_quorum. On
# all members and side by side, they use rows as registers (workload "row" of test/long/fault), work
# off a queue (FaultQueue.pm), and draw ids (FaultIds.pm).
#
#	my $clients = DefaultClients->new($run);	# a FaultRun
#	$clients->start($seed); ...; my @wrong = $clients->stop;
#	push @wrong, $clients->judge(sub { $_[0] eq '40001' });	# which SQLSTATEs are proper answers
package DefaultClients;

use strict;
use warnings;

use Carp;
use FaultClient;
use FaultIds;
use FaultQueue;
use List::Util qw(uniq);
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;

our @TABLES = ('fault_register', @FaultQueue::TABLES, @FaultIds::TABLES);

# Those of the registers leave CPU time to the others.
my $REGISTER_PAUSE_US = 30_000;

sub new
{
	my ($class, $run) = @_;

	$run->create($FaultQueue::SCHEMA . $FaultIds::SCHEMA);
	return bless { run => $run, cluster => $run->{cluster}, pids => [] }, $class;
}

# A process that calls the code again and again, with its client and a number that is unique in
# the run.
sub spawn
{
	my ($self, $node, $seed, $code) = @_;
	my ($parent, $number) = ($$, scalar @{ $self->{pids} });
	my $pid = fork // croak "fork: $!";

	return push @{ $self->{pids} }, $pid if $pid;
	my $client = FaultClient->new($node, $self->{journal});

	srand($seed + $number);
	eval { $code->($client, $number += 100)
		  until -e "$self->{journal}.closed" || getppid != $parent; 1 } or warn $@;
	POSIX::_exit($@ ? 1 : 0);
}

# Returns when each member that takes writes has done a job and drawn an id, so that even a short
# run has something to judge. With lie, sessions choose eventual reads and certified locks, and ids
# with a CACHE are required to ascend: every checker must then find something.
sub start
{
	my ($self, $seed, %args) = @_;
	my ($c, $run) = @$self{qw(cluster run)};
	my @nodes = $run->data_nodes;

	$c->ddl(join ';', map { "DELETE FROM $_" } @TABLES);
	local $ENV{PGOPTIONS} = $args{lie}
	  ? '-c quorum.read_consistency=eventual -c quorum.row_locks=certified' : '';
	$self->{is_lie} = $args{lie};
	$self->{registers} = $run->start_client('row',
		[ qw(-n -l strong -p), $REGISTER_PAUSE_US, '-c', 2 * @nodes, '-s', $seed ],
		$c->{databases}, @nodes);
	$self->{journal} = "$self->{registers}{file}.journal";
	append_to_file($self->{journal}, '');
	for my $node (@nodes)
	{
		$self->spawn($node, $seed, $_) for \&FaultQueue::work, \&FaultQueue::work, \&FaultIds::work;
	}
	for my $kind (qw(attempt draw))
	{
		$c->wait_until("the journal has an entry \"$kind\" of each writer",
			sub { uniq(map { $_->{member} } FaultClient::entries($self->{journal}, $kind))
				  >= ($c->{databases} ? 1 : @nodes) });
	}
}

# Returns what is wrong.
sub stop
{
	my ($self) = @_;
	my @pids = splice @{ $self->{pids} } or return;

	append_to_file("$self->{journal}.closed", '');
	return $self->{run}->stop_client($self->{registers}),
	  map { waitpid($_, 0) && $? == 0 ? () : 'a client has failed' } @pids;
}

# After stop(), on a cluster that is whole. Returns what is wrong.
sub judge
{
	my ($self, $is_expected) = @_;
	my ($c, $run) = @$self{qw(cluster run)};
	my %texts = map { $_->{state} => $_->{text} } FaultClient::entries($self->{journal}, 'error');

	# Drivers take class 40 for a rollback, so it must not stand for an unknown outcome.
	my $is_proper = sub { $_[0] ne '40003' && $is_expected->($_[0]) };

	$c->wait_until('no job stays locked', sub { FaultQueue::drain($c) });
	$c->settle;
	return $run->judge_client($self->{registers}, $is_proper),
	  (map { "SQLSTATE $_: $texts{$_}" } grep { !$is_proper->($_) } sort keys %texts),
	  $self->judge_journal;
}

sub judge_journal
{
	my ($self) = @_;
	my $was_disturbed = sub { $self->{run}->was_disturbed(@_) };

	return uniq(map { FaultQueue::judge($self->{journal}, $_, $was_disturbed) }
		  $self->{run}->data_nodes),
	  FaultIds::judge($self->{journal}, $self->{is_lie});
}

sub summary
{
	my ($self) = @_;

	return sprintf '%d attempts at jobs, %d draws of ids',
	  map { scalar(() = FaultClient::entries($self->{journal}, $_)) } qw(attempt draw);
}

1;
