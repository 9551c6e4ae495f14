# Dealer - deals new connections over the members of a cluster in turn, by HAProxy.
#
#	my $dealer = Dealer->new($c);		# until it goes out of scope
#	local $ENV{PGPORT} = $dealer->port;
package Dealer;

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;

# Sets the database as doc/using/applications.md says for applications that write on all members,
# unless the cluster is to have no settings.
sub new
{
	my ($class, $c) = @_;
	my $self = bless { port => PostgreSQL::Test::Cluster::get_free_port(), dir => PostgreSQL::Test::Utils::tempdir() }, $class;
	my $sockets = 'unix@' . $c->node(1)->host . '/.s.PGSQL.';

	$c->ddl(join '', map { "ALTER DATABASE $QuorumCluster::DB SET quorum.$_;" } 'replay = transaction', 'row_locks = adaptive',
		'read_consistency = strong') if !$c->{defaults};
	append_to_file("$self->{dir}/conf", join "\n  ", 'listen members', "bind $sockets$self->{port}", 'balance roundrobin',
		(map { "timeout $_ 1h" } qw(connect client server)), (map { 'server ' . $_->name . " $sockets" . $_->port } $c->alive), "\n");
	$self->{proxy} = IPC::Run::start([ '/usr/sbin/haproxy', '-db', '-f', "$self->{dir}/conf" ]);
	$c->wait_until('HAProxy listens', sub { -S $c->node(1)->host . "/.s.PGSQL.$self->{port}" });
	return $self;
}

sub port { return $_[0]{port}; }
sub DESTROY { local $?; $_[0]{proxy}->kill_kill if $_[0]{proxy}; }

1;
