# WireClient - a session that sends protocol messages as given, and shows all replies.
#
#	my $client = WireClient->new($node);
#	$client->post(bound('UPDATE t SET v = $1', 7), SYNC);
#	is($client->replies, '1 2 n UPDATE_1 ready:I');
package WireClient;

use strict;
use warnings;

use Exporter 'import';
use IO::Socket::UNIX;
use PlainQuery;

our @EXPORT = qw(simple bound parse about bind_to execute SYNC FLUSH);

sub simple { return PlainQuery::message('Q', "$_[0]\0"); }
sub parse { return PlainQuery::message('P', pack 'Z*Z*n', $_[1] // '', $_[0], 0); }
sub execute { return PlainQuery::message('E', pack 'Z*N', '', $_[0] // 0); }
sub SYNC { return PlainQuery::message('S', ''); }
sub FLUSH { return PlainQuery::message('H', ''); }

# Describe (D) or Close (C) of a statement.
sub about { return PlainQuery::message($_[0], "S$_[1]\0"); }

# The unnamed portal of this statement. binary: the format of the results.
sub bind_to
{
	my ($name, $binary, @values) = @_;

	return PlainQuery::message('B', pack('Z*Z*nn(N/a*)*', '', $name, 0, scalar @values, @values) . pack('nn', 1, $binary));
}

# What PQsendQueryParams sends, without Sync.
sub bound
{
	my ($sql, @values) = @_;

	return parse($sql) . bind_to('', 0, @values) . PlainQuery::message('D', "P\0") . execute();
}

sub new
{
	my ($class, $node) = @_;
	my $self = bless { buffer => '', address => $node->host . '/.s.PGSQL.' . $node->port }, $class;

	$self->{socket} = IO::Socket::UNIX->new(Peer => $self->{address}) or die "cannot connect: $!";
	$self->post(PlainQuery::message('', pack 'nn(Z*)*', 3, 0, user => scalar getpwuid $>, database => 'postgres', ''));
	$self->replies;
	return $self;
}

sub post { my $self = shift; print { $self->{socket} } @_; return $self; }
sub pid { return unpack 'N', $_[0]{key}; }

sub cancel
{
	my ($self) = @_;

	print { IO::Socket::UNIX->new(Peer => $self->{address}) } PlainQuery::message('', pack('nn', 1234, 5678) . $self->{key});
}

# One word for each message, up to one of that type. Rows are in brackets; of errors only the SQLSTATE is shown.
sub replies
{
	my ($self, $last) = @_;
	my @words;

	while (my ($type, $body) = PlainQuery::next_message($self->{socket}, \$self->{buffer}, 120))
	{
		my %field = $type =~ /[EN]/ ? map { unpack 'a a*' } split /\0/, $body : ();

		$self->{key} = $body if $type eq 'K';
		$self->{error} = join "\n", grep { defined } @field{qw(M D)} if $type eq 'E';
		push @words,
			$type eq 'D' ? '[' . PlainQuery::row_text($body) . ']'
		  : $type eq 'C' ? unpack('Z*', $body) =~ tr/ /_/r
		  : $type eq 'Z' ? "ready:$body"
		  : $type eq 'E' ? "error:$field{C}"
		  : $type eq 'N' ? "notice:$field{M}"
		  : $type eq 'A' ? 'notify:' . unpack('x4 Z*', $body)
		  : $type eq 'S' ? ()
		  : $type;
		last if $type eq ($last // 'Z');
	}
	return "@words";
}

sub run { return $_[0]->post(simple($_[1]))->replies; }

1;
