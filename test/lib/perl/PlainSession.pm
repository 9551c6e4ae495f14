# PlainSession - a connection that stays, without psql, for tests with many sessions or statements.
#
#	my $s = PlainSession->new($node);	# a second argument is like PGOPTIONS
#	my $r = $s->run('BEGIN; SELECT 1');	# { rows, tag, state, error, notices, in_transaction }
#	$s->must('COMMIT');					# the rows; dies on an error
#	$s->post($sql); $s->result($timeout_s);	# undef while the answer is not complete
package PlainSession;

use strict;
use warnings;

use Carp;
use IO::Socket::UNIX;
use PlainQuery;
use QuorumCluster;

# The role of new sessions, if it is not that of the operating system.
our $USER;

sub new { return ($_[0]->several($_[1], 1, $_[2]))[0]; }

# They connect side by side.
sub several
{
	my ($class, $node, $count, $options) = @_;
	my @sessions = map {
		my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or croak "cannot connect: $!";
		bless { socket => $socket, buffer => '' }, $class;
	} 1 .. $count;

	$_->write_message('', pack('nn(Z*)*', 3, 0, user => $USER // scalar getpwuid $>,
		database => $QuorumCluster::DB, options => $options // '', '')) for @sessions;
	$_->result($QuorumCluster::PATIENCE_S) or croak 'the server does not answer' for @sessions;
	return @sessions;
}

sub write_message
{
	my ($self, $type, $body) = @_;

	$self->{partial} = { rows => [], state => '', error => '', notices => '' };
	print { $self->{socket} } PlainQuery::message($type, $body);
}

sub post { $_[0]->write_message('Q', "$_[1]\0"); }

sub result
{
	my ($self, $timeout_s) = @_;
	my $result = $self->{partial};

	while (my ($type, $body) = PlainQuery::next_message($self->{socket}, \$self->{buffer}, $timeout_s))
	{
		my %field = $type =~ /[EN]/ ? map { unpack 'a a*', $_ } split /\0/, $body : ();

		push @{ $result->{rows} }, PlainQuery::row_text($body) if $type eq 'D';
		push @{ $result->{rows} }, $body if $type eq 'd';
		$result->{tag} = unpack 'Z*', $body if $type eq 'C';
		$result->{notices} .= "$field{M}\n" if $type eq 'N';
		@$result{qw(state error)} = ($field{C}, join ' ', grep { defined } @field{qw(M D H)}) if $type eq 'E';
		return { %$result, in_transaction => $body ne 'I', rows => join "\n", @{ $result->{rows} } } if $type eq 'Z';
	}
	return undef;
}

sub run
{
	my ($self, $sql) = @_;

	$self->post($sql);
	return $self->result($QuorumCluster::PATIENCE_S) // croak "no answer to: $sql";
}

sub must
{
	my ($self, $sql) = @_;
	my $result = $self->run($sql);

	croak "$result->{state} $result->{error}: $sql" if $result->{state} ne '';
	return $result->{rows};
}

1;
