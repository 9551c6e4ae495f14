# PlainQuery - one statement on a new connection, without starting psql. Tests poll tens of
# thousands of times, and starting psql costs more than the server spends on the answer.
package PlainQuery;

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;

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

# What psql -At prints, or '' on any failure. undef: nothing was run, and it takes psql, for
# several statements, its own commands, libpq's environment or a password.
sub rows
{
	my ($node, $db, $sql, $timeout_s) = @_;
	my ($buffer, $sent, @rows) = ('');

	return undef if $sql =~ /[;\\]|^\s*COPY\b/i || grep { $ENV{"PG$_"} } qw(OPTIONS USER CLIENTENCODING TZ DATESTYLE);
	return undef if $node->host !~ m{^/};
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or return '';
	my @start = (user => scalar getpwuid $>, database => $db, application_name => $ENV{PGAPPNAME} // '');

	local $SIG{PIPE} = 'IGNORE';
	syswrite $socket, message('', pack('nn(Z*)*', 3, 0, @start, ''));
	while (my ($type, $body) = next_message($socket, \$buffer, $timeout_s))
	{
		return undef if $type eq 'R' && unpack('N', $body) != 0;
		return '' if $type eq 'E';
		push @rows, row_text($body) if $type eq 'D' && unpack('n', $body) > 0;
		next if $type ne 'Z';
		print {$socket} $sent ? message('X', '') : message('Q', "$sql\0");
		return join "\n", @rows if $sent++;
	}
	return '';
}

1;
