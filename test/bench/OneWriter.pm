# OneWriter - three members with one writer. It has the methods that patroni.pl asks of a side.
package OneWriter;

use strict;
use warnings;

use Bench;
use Outage;

# A relay accepts connections for a server that was killed, so links are used only on request.
sub new
{
	my ($class, %options) = @_;
	my $servers = make_quorum(3, "quorum.writers = one\ndynamic_shared_memory_type = mmap\n" . ($ENV{CONF} // ''));

	start_links($servers, qw(port raft)) if $options{links};
	for my $server (@$servers)
	{
		$server->{http} = free_port();
		write_file("$server->{data}/postgresql.conf", "quorum.http_address = '127.0.0.1:$server->{http}'\n", '>>');
		pg_ctl($server, 'restart');
	}
	return bless { servers => $servers, writer_path => '/writer', reader_path => '/readable' }, $class;
}

sub start { start_again($_[1]); }

sub successor
{
	my ($self, $writer) = @_;
	my @others = grep { $_ != $writer && answers($_->{http}, '/ready') } @{ $self->{servers} };

	return @others == 2 && answers($writer->{http}, '/leader') && $others[0];
}

sub move
{
	my ($self, $from, $to) = @_;

	sql($to, "SELECT quorum.move_writer('$to->{name}')");
}

1;
