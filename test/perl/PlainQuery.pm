# PlainQuery - statements on a new connection, without starting psql. Tests poll tens of
# thousands of times, and starting psql costs more than the server spends on the answer.
package PlainQuery;

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;

# The next connection should not meet the process of this one, which is given so long to end.
my $LEAVING_S = 0.05;

sub message { return $_[0] . pack('N', 4 + length $_[1]) . $_[1]; }

# The type and body of the next message; nothing if the server is gone or silent.
sub next_message
{
	my ($socket, $buffer, $timeout_s) = @_;

	until (length $$buffer >= 5 && length $$buffer > unpack 'xN', $$buffer)
	{
		IO::Select->new($socket)->can_read($timeout_s) && sysread($socket, $$buffer, 65536, length $$buffer) or return;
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
	while ($sql =~ m{\G(--.*|/\*(?s:.*?)\*/|[Ee]'(?:[^'\\]+|\\(?s:.)|'')*'|'[^']*'|"[^"]*"|\w[\w\$]*|(\$\w*\$)(?s:.*?)\2|::|:['"]?[A-Z]|(?s:.))}g)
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

# The exit status, output and error output of psql -At with ON_ERROR_STOP: 3 after an error, 2 for a lost or silent
# connection, -1 for none. An empty list: nothing was run, and it takes psql, for libpq's environment or a password too.
sub run
{
	my ($node, $db, $sql, $timeout_s) = @_;
	my ($buffer, $status, @rows, @reports) = ('', -1);
	my @statements = statements($sql) or return;

	return if $node->host !~ m{^/} || $db =~ /\W/ || grep { $ENV{"PG$_"} } qw(USER CLIENTENCODING TZ DATESTYLE);
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or return (-1, '', "$!");
	my @start = (user => scalar getpwuid $>, database => $db, application_name => $ENV{PGAPPNAME} // '', options => $ENV{PGOPTIONS} // '');
	my $failed;

	local $SIG{PIPE} = 'IGNORE';
	syswrite $socket, message('', pack('nn(Z*)*', 3, 0, @start, ''));
	while (my ($type, $body) = next_message($socket, \$buffer, $timeout_s))
	{
		return if $type eq 'R' && unpack('N', $body) != 0;
		$failed = 1 if $type eq 'E';
		push @reports, report_text($body) if $type eq 'E' || $type eq 'N';
		push @rows, row_text($body) if $type eq 'D' && unpack('n', $body) > 0;
		next if $type ne 'Z';
		$status = $failed ? 3 : @statements ? 2 : 0;
		print {$socket} $status == 2 ? message('Q', shift(@statements) . "\0") : message('X', '');
		next if $status == 2;
		IO::Select->new($socket)->can_read($LEAVING_S);
		last;
	}
	push @reports, 'server closed the connection unexpectedly, or is silent' if $status == 2;
	return ($status, join("\n", @rows), join("\n", @reports));
}

1;
