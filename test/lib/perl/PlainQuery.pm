# PlainQuery - statements on a new connection, without starting psql. Tests poll tens of
# thousands of times, and starting psql costs more than the server spends on the answer.
package PlainQuery;

use strict;
use warnings;

use IO::Socket::UNIX;

# The next connection should not meet the process of this one, which is given so long to end.
my $LEAVING_S = 0.05;

my $USER = getpwuid $>;

sub message { return $_[0] . pack('N', 4 + length $_[1]) . $_[1]; }

sub is_readable
{
	my ($socket, $timeout_s) = @_;

	vec(my $sockets = '', fileno $socket, 1) = 1;
	return select($sockets, undef, undef, $timeout_s) > 0;
}

# The type and body of the next message; nothing if the server is gone or silent.
sub next_message
{
	my ($socket, $buffer, $timeout_s) = @_;

	until (length $$buffer >= 5 && length $$buffer > unpack 'xN', $$buffer)
	{
		is_readable($socket, $timeout_s) && sysread($socket, $$buffer, 65536, length $$buffer) or return;
	}
	return unpack 'a x4 a*', substr($$buffer, 0, 1 + unpack('xN', $$buffer), '');
}

sub row_text
{
	my ($count, $rest) = unpack 'n a*', $_[0];
	my @values;

	for (1 .. $count)
	{
		my $length = unpack 'l>', $rest;
		(my $value, $rest) = unpack 'x4 a' . ($length < 0 ? 0 : $length) . ' a*', $rest;
		push @values, $value;
	}
	return join '|', @values;
}

# The statements as psql would send them; none if it takes psql, for its own commands and variables, say.
sub statements
{
	my ($sql) = @_;
	my ($depth, @statements) = (0, '');

	return if "$sql @{[ $ENV{PGOPTIONS} // '' ]}" =~ /\b(?:STDIN|STDOUT|ATOMIC|LISTEN|standard_conforming_strings|client_encoding)\b/i || utf8::is_utf8($sql);
	while ($sql =~ m{\G(--.*|/\*(?s:.*?)\*/|[Ee]'(?:[^'\\]+|\\(?s:.)|'')*'|'[^']*'|"[^"]*"|\w[\w\$]*\s*|\s+|(\$\w*\$)(?s:.*?)\2|::|:['"]?[A-Z]|(?s:.))}g)
	{
		my $token = $1;

		return if $token =~ /^(?:\\|:[^:])/;
		$depth += ($token eq '(') - ($token eq ')');
		$statements[-1] .= $token unless $statements[-1] eq '' && $token =~ /^(?:\s|--)/;
		push @statements, '' if $token eq ';' && $depth == 0;
	}
	return grep { $_ ne '' } @statements;
}

# An error or notice, as psql prints it with VERBOSITY verbose.
sub report_text
{
	my %field = map { unpack 'a a*' } split /\0/, $_[0];
	my %label = (D => 'DETAIL', H => 'HINT', q => 'QUERY', W => 'CONTEXT', s => 'SCHEMA NAME', t => 'TABLE NAME',
		c => 'COLUMN NAME', d => 'DATATYPE NAME', n => 'CONSTRAINT NAME', R => 'LOCATION');

	return "$field{S}:  $field{C}: $field{M}", map { "$label{$_}:  $field{$_}" } grep { defined $field{$_} } qw(D H q W s t c d n R);
}

# Does it take psql, for libpq's environment or a connection string?
sub needs_libpq
{
	my ($node, $db) = @_;

	return $node->host !~ m{^/} || $db =~ /\W/ || grep { $ENV{"PG$_"} } qw(USER CLIENTENCODING TZ DATESTYLE);
}

# A connection whose start-up packet is sent; undef, with $!, if nobody listens.
sub dial
{
	my ($node, $db) = @_;
	my @start = (user => $USER, database => $db, application_name => $ENV{PGAPPNAME} // '', options => $ENV{PGOPTIONS} // '');
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or return undef;

	local $SIG{PIPE} = 'IGNORE';
	syswrite $socket, message('', pack('nn(Z*)*', 3, 0, @start, ''));
	return { socket => $socket, buffer => '' };
}

sub hang_up
{
	my ($connection) = @_;

	local $SIG{PIPE} = 'IGNORE';
	syswrite $connection->{socket}, message('X', '');
	is_readable($connection->{socket}, $LEAVING_S);
}

# Sends the statements one by one, up to the first that fails. Returns what run() does.
sub converse
{
	my ($connection, $timeout_s, @statements) = @_;
	my ($status, $failed, @rows, @reports) = (-1);

	local $SIG{PIPE} = 'IGNORE';
	while (1)
	{
		if ($connection->{is_ready})
		{
			$status = $failed ? 3 : @statements ? 2 : 0;
			last if $status != 2;
			print { $connection->{socket} } message('Q', shift(@statements) . "\0");
			$connection->{is_ready} = 0;
		}
		my ($type, $body) = next_message($connection->{socket}, \$connection->{buffer}, $timeout_s) or last;

		return if $type eq 'R' && unpack('N', $body) != 0;
		$failed = 1 if $type eq 'E';
		$connection->{reported}{$1} = $2 if $type eq 'S' && $body =~ /^(.*?)\0(.*)\0/s;
		push @reports, report_text($body) if $type eq 'E' || $type eq 'N';
		push @rows, row_text($body) if $type eq 'D' && unpack('n', $body) > 0;
		$connection->{is_ready} = $type eq 'Z';
	}
	push @reports, 'server closed the connection unexpectedly, or is silent' if $status == 2;
	return ($status, join("\n", @rows), join("\n", @reports));
}

# The exit status, output and error output of psql -At with ON_ERROR_STOP: 3 after an error, 2 for a lost or silent
# connection, -1 for none. An empty list: nothing was run, and it takes psql, for a password too.
sub run
{
	my ($node, $db, $sql, $timeout_s) = @_;

	return if needs_libpq($node, $db);
	my @statements = statements($sql) or return;
	my $connection = dial($node, $db) or return (-1, '', "$!");
	my @result = converse($connection, $timeout_s, @statements);

	hang_up($connection) if $connection->{is_ready};
	return @result;
}

1;
