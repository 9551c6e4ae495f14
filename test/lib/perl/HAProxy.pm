# HAProxy - contrib/haproxy/haproxy.cfg, unchanged, in front of a cluster.
#
#	my $c = QuorumCluster->new(conf => "quorum.writers = one\n");
#	HAProxy::prepare($c->nodes);		# before they start
#	$c->found;
#	my $proxy = HAProxy->new($c);		# until it goes out of scope
#	local $ENV{PGPORT} = $proxy->writer_port;
#
# All ports are on 127.0.0.1, and in the servers' directory of sockets.
package HAProxy;

use strict;
use warnings;

use Carp;
use File::Basename;
use File::Spec;
use IO::Socket::UNIX;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;

my $CONFIGURATION =
  File::Spec->rel2abs(dirname(__FILE__) . '/../../../contrib/haproxy/haproxy.cfg');

# Gives each server a port for health checks.
sub prepare
{
	$_->append_conf('postgresql.conf', sprintf "quorum.http_address = '127.0.0.1:%d'", PostgreSQL::Test::Cluster::get_free_port()) for @_;
}

sub http_port
{
	my ($node) = @_;

	return (slurp_file($node->data_dir . '/postgresql.conf') =~ /^quorum\.http_address = '.*:(\d+)'/mg)[-1]
	  // croak $node->name . ' needs HAProxy::prepare()';
}

sub socket_of
{
	my ($node, $port) = @_;

	return 'unix@' . $node->host . "/.s.PGSQL.$port";
}

# Returns when HAProxy has checked every member, and has a writer.
sub new
{
	my ($class, $c) = @_;
	my $self = bless { owner => $$, map { $_ => PostgreSQL::Test::Cluster::get_free_port() }
		  qw(writer reader replica) }, $class;
	my $dir = PostgreSQL::Test::Utils::tempdir_short();
	my $number = 0;
	local %ENV = %ENV;

	$ENV{"QUORUM_\U$_\E_BIND"} = "127.0.0.1:$self->{$_}," . socket_of($c->node(1), $self->{$_})
	  for qw(writer reader replica);
	$ENV{ 'QUORUM_MEMBER_' . ++$number } = socket_of($_, $_->port) . ' addr 127.0.0.1 port ' . http_port($_) for $c->nodes;
	append_to_file("$dir/stats.cfg", "global\n stats socket $dir/stats\n");
	$self->{process} = IPC::Run::start([ '/usr/sbin/haproxy', '-db', '-f', $CONFIGURATION, '-f', "$dir/stats.cfg" ],
		'>>', "$PostgreSQL::Test::Utils::log_path/haproxy_$self->{writer}.log", '2>&1');
	$c->wait_until('HAProxy has found a writer', sub {
		my $stats = IO::Socket::UNIX->new("$dir/stats") or return 0;

		print $stats "show stat\n";
		my $servers = join '', grep { /^writer,member/ } <$stats>;
		return $servers !~ /\bINI,/ && $servers =~ /\bL7OK,/;
	});
	return $self;
}

sub writer_port { return $_[0]{writer}; }
sub reader_port { return $_[0]{reader}; }
sub replica_port { return $_[0]{replica}; }
sub connstr { my ($self, $port) = @_; return "host=127.0.0.1 dbname=$QuorumCluster::DB port=" . ($port // $self->writer_port); }

# Polls until a new connection to the port, by default the writer's, reaches that member.
sub leads_to
{
	my ($self, $node, $port) = @_;

	return QuorumCluster::poll(sub {
		(run_command([ 'psql', '-XAt', '-d', $self->connstr($port), '-c', 'SHOW quorum.node_name' ]))[0] eq $node->name });
}

sub DESTROY { local $?; $_[0]{process}->kill_kill if $_[0]{process} && $_[0]{owner} == $$; }

1;
