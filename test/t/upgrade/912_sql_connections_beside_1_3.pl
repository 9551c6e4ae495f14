# A member of 1.3 has no certificate, and binds no connection to the channel if pg_hba.conf trusts
# it. Members query it all the same, and it queries them. Upgraded members encrypt.
#
# Set-up: listen_addresses, since members that do not listen on TCP use Unix sockets.
use strict;
use warnings;

use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($old_bin) = ($ENV{PGQ_RELEASES} // '') =~ /\ba91c8549\w*=(\S+)/;

plan skip_all => 'version 1.3 is not built' unless $old_bin;

my $c = QuorumCluster->new(nodes => 0,
	conf => "listen_addresses = '127.0.0.1'\nlog_connections = on\n");
$c->add_node(install_path => dirname($old_bin)) for 1, 2;
my ($n1, $n2) = $c->found->nodes;

sub upgrade
{
	my ($node) = @_;

	$node->stop;
	$node->{_install_path} = dirname($ENV{PGQ_BIN});
	$c->restart($node);
}

# Registers use SQL connections, and with two members they need the other one.
sub logins
{
	my ($from, $to) = @_;
	my $offset = -s $to->logfile;

	$c->wait_until('a register is written',
		sub { ($c->try_sql($from, q(SELECT quorum.register_set('key', '1'))))[0] eq '' });
	my %kinds = map { (/SSL enabled/ ? 'encrypted' : 'plain') => 1 }
	  slurp_file($to->logfile, $offset) =~ /connection authorized: user=quorum_member (.*)/g;

	return join ' and ', sort keys %kinds;
}

upgrade($n1);
is(logins($n1, $n2), 'plain', 'an upgraded member queries one of 1.3');
is(logins($n2, $n1), 'encrypted', 'a member of 1.3 queries an upgraded one, and encrypts');
upgrade($n2);
is(logins($n1, $n2), 'encrypted', 'upgraded members encrypt');

done_testing();
