# SlotConsumer - reads a slot of test_decoding by the replication protocol, a few changes at a time.
#
# It resumes as Debezium does. It stores the end of the last whole transaction and the LSN of the
# last change, starts again at the former, and skips the next transaction up to an equal LSN.
#
#	my $consumer = SlotConsumer->new('name', 'database');
#	$consumer->create($writer) or die $consumer->{error};
#	$consumer->read($node, 5);		# false, with {error}, if the server refuses or goes away
#	$consumer->{seen}{'table public.t: INSERT: id[integer]:1'}		# how often
package SlotConsumer;

use strict;
use warnings;

use IO::Socket::UNIX;
use PlainQuery;
use QuorumCluster;

sub new
{
	my ($class, $slot, $database) = @_;

	return bless { slot => $slot, database => $database, commit => 0, change => 0, seen => {},
		faults => [], resumed => 0 }, $class;
}

sub lsn_text { return sprintf '%X/%X', $_[0] >> 32, $_[0] & 0xffffffff; }
sub post { local $SIG{PIPE} = 'IGNORE'; print { $_[0]{socket} } PlainQuery::message($_[1], $_[2]); }

# The next message, or nothing after an error or that many seconds.
sub receive
{
	my ($self, $timeout_s) = @_;
	my ($type, $body) = eval {
		PlainQuery::next_message($self->{socket}, \$self->{buffer}, $timeout_s)
	};

	return ($type, $body) if defined $type && $type ne 'E';
	my %field = map { unpack 'a a*', $_ } split /\0/, $body // '';

	$self->{error} = defined $type ? "$field{C} $field{M}" : 'no answer';
	return;
}

sub await
{
	my ($self, $wanted) = @_;

	while (my ($type) = $self->receive(60))
	{
		return 1 if $type eq $wanted;
	}
	return 0;
}

sub command
{
	my ($self, $node, $command, $answer) = @_;

	@$self{qw(buffer error)} = ('', 'no connection');
	$self->{socket} = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port)
	  or return 0;
	$self->post('', pack 'nn(Z*)*', 3, 0, user => scalar getpwuid $>, database => $self->{database},
		replication => 'database', '');
	$self->await('Z') or return 0;
	$self->post('Q', "$command\0");
	return $self->await($answer);
}

sub create
{
	my ($self, $node) = @_;
	my $is_done = $self->command($node,
		"CREATE_REPLICATION_SLOT $self->{slot} LOGICAL test_decoding", 'Z');

	delete $self->{socket};
	return $is_done;
}

# Takes up to that many changes of a whole transaction, and returns how many.
sub take
{
	my ($self, $changes, $end, $limit) = @_;
	my ($last_taken) = grep { $changes->[$_][0] == $self->{change} } 0 .. $#$changes;
	my @rest = @$changes[ ($last_taken // -1) + 1 .. $#$changes ];
	my @taken = splice @rest, 0, $limit;
	my $before = $self->{commit};

	for my $lsn ((map { $_->[0] } @$changes), $end)
	{
		push @{ $self->{faults} }, lsn_text($lsn) . ' follows ' . lsn_text($before)
		  if $lsn <= $before;
		$before = $lsn;
	}
	$self->{resumed}++ if defined $last_taken;
	$self->{seen}{ $_->[1] }++ for @taken;
	$self->{change} = $taken[-1][0] if @taken;
	$self->{commit} = $end unless @rest;
	return scalar @taken;
}

# Reads until it has that many changes, or for as long as $seconds. It confirms what it has stored.
sub read
{
	my ($self, $node, $limit, $seconds) = @_;
	my $start = "START_REPLICATION SLOT $self->{slot} LOGICAL " . lsn_text($self->{commit});
	my $is_well = $self->command($node, "$start (\"only-local\" '1')", 'W');
	my $end = QuorumCluster::now() + ($seconds // 2);
	my $changes;

	while ($is_well && $limit > 0 && QuorumCluster::now() < $end)
	{
		my ($type, $body) = $self->receive(0.5)
		  or do { $is_well = $self->{error} eq 'no answer'; next };
		next if $type ne 'd';
		my ($kind, $lsn) = unpack 'a Q>', $body;
		my $text = $kind eq 'w' ? substr $body, 25 : '';

		if ($text =~ /^BEGIN/) { $changes = []; }
		elsif ($text =~ /^COMMIT/)
		{
			$limit -= $self->take($changes, $lsn, $limit);
			undef $changes;
		}
		elsif ($changes && $kind eq 'w') { push @$changes, [ $lsn, $text ]; }
		elsif (!$changes && $lsn > $self->{commit}) { $self->{commit} = $lsn; }
		$self->post('d', pack 'a Q> Q> Q> Q> C', 'r', ($self->{commit}) x 3, 0, 0) unless $changes;
	}

	# The slot is free once the server has answered the end of the stream.
	if ($is_well)
	{
		$self->post('c', '');
		$is_well = $self->await('Z');
	}
	delete $self->{socket};
	return $is_well;
}

# How often it has got the insert of each id of that table.
sub ids
{
	my ($self, $table) = @_;
	my %ids;

	/^table \w+\.$table: INSERT: id\[\w+\]:(\d+)/ and $ids{$1} += $self->{seen}{$_}
	  for keys %{ $self->{seen} };
	return \%ids;
}

1;
