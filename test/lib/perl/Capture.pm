# Capture - runs a test in a network namespace of its own, and records every packet in it.
#
#	use Capture;					# first, since it starts the test again in the namespace
#	my $capture = Capture->start;
#	...
#	my ($bytes, $dropped) = $capture->stop;
#
# The namespace has only a loopback interface. It belongs to a user namespace, so no root is needed.
package Capture;

use strict;
use warnings;

use Carp;
use File::Temp;
use IPC::Run;
use Socket;
use Time::HiRes qw(usleep);

# From Linux's headers.
use constant { SIOCSIFFLAGS => 0x8914, IFF_UP => 1 };

my $BUFFER_KB = 256 * 1024;	# holds a base backup, in case tcpdump gets no processor meanwhile

sub import
{
	exec qw(unshare --user --map-current-user --keep-caps --net), $^X, (map { "-I$_" } @INC), $0
	  or croak "unshare: $!"
	  unless $ENV{PGQ_IN_NAMESPACE}++;
	socket(my $any, AF_INET, SOCK_DGRAM, 0) or croak "socket: $!";
	ioctl($any, SIOCSIFFLAGS, my $request = pack 'Z16 s x22', 'lo', IFF_UP)
	  or croak "loopback interface: $!";
}

# The kernel shows each packet of a loopback interface twice, and "inbound" keeps one of them.
sub start
{
	my $self = bless { file => File::Temp->new, said => '', bytes => '' }, $_[0];

	$self->{tcpdump} = IPC::Run::start([ qw(tcpdump -n -i lo -U -w - -B), $BUFFER_KB, 'inbound' ],
		'>', "$self->{file}", '2>', \$self->{said});

	# tcpdump says that it listens, but misses the first packets after that.
	$self->await_mark('the capture begins here');
	return $self;
}

# Sends packets with this text until the recording has one.
sub await_mark
{
	my ($self, $text) = @_;

	socket(my $sender, AF_INET, SOCK_DGRAM, 0) or croak "socket: $!";
	while (rindex($self->{bytes}, $text) < 0)
	{
		$self->{tcpdump}->pump_nb;
		croak "tcpdump: $self->{said}" unless $self->{tcpdump}->pumpable;
		send $sender, $text, 0, sockaddr_in(9, INADDR_LOOPBACK);
		usleep 100_000;
		1 while sysread $self->{file}, $self->{bytes}, 2**24, length $self->{bytes};
	}
}

# Returns the recording in the format of pcap, and the number of packets that it lacks.
sub stop
{
	my ($self) = @_;

	# When it is told to end, tcpdump discards the packets that it has not read yet.
	$self->await_mark('the capture ends here');
	$self->{tcpdump}->signal('TERM');
	(delete $self->{tcpdump})->finish;
	return ($self->{bytes}, $self->{said} =~ /^(\d+) packets? dropped by kernel/m);
}

sub DESTROY { $_[0]{tcpdump}->signal('KILL') if $_[0]{tcpdump}; }

1;
