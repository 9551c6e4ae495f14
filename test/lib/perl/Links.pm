# Links - the links between a cluster's members, to cut, to slow down and to mend
# (test/long/fault/links.c).
#
#	my $c = QuorumCluster->new(faults => 1);
#	my $links = Links->new($c);		# before the servers start
#	$links->command('cut', $from, $to);
#	$links->where('slow', sub { $_[0] == $node }, 20);
package Links;

use strict;
use warnings;

use Carp;
use IPC::Open2;

sub new
{
	my ($class, $c) = @_;
	my $self = bless { cluster => $c }, $class;
	my %via;

	$self->{pid} = open2($self->{out}, $self->{in}, "$ENV{PGQ_FAULT_TOOLS}/links", map { $_->name . '=' . $c->raft_port($_) } $c->nodes);
	while (my $line = readline $self->{out})
	{
		last if $line eq "ready\n";
		my ($from, $to, $port) = $line =~ /^link (\S+) (\S+) (\d+)$/ or croak "links: $line";
		my ($target) = grep { $_->name eq $to } $c->nodes;
		push @{ $via{$from} }, $c->raft_port($target) . "=$port";
	}
	$c->{links} = { map { $_ => join ',', @{ $via{$_} } } keys %via };
	return $self;
}

sub command
{
	my ($self, $verb, $from, $to, @more) = @_;

	syswrite $self->{in}, join(' ', $verb, $from->name, $to->name, @more) . "\n";
	my $answer = readline $self->{out};
	croak 'links: ' . ($answer // 'gone') unless ($answer // '') eq "ok\n";
}

# All pairs for which the code holds.
sub where
{
	my ($self, $verb, $which, @more) = @_;
	my @nodes = $self->{cluster}->nodes;

	for my $from (@nodes)
	{
		$self->command($verb, $from, $_, @more) for grep { $_ != $from && $which->($from, $_) } @nodes;
	}
}

sub mend { $_[0]->where('mend', sub { 1 }); }

sub stop
{
	my ($self) = @_;

	close $self->{in};
	waitpid $self->{pid}, 0;
}

1;
