# Outage - what the benchmarks of failover share: processes, health checks, and links to cut.
# It needs links and faults.so in the directory of the script.
package Outage;

use strict;
use warnings;

use Bench;
use Cwd;
use Exporter 'import';
use FindBin;
use HTTP::Tiny;
use IO::Socket::INET;
use IPC::Open2;
use POSIX ();

our @EXPORT = qw(free_port answers spawn end_processes pids pg_ctl start_again start_links link_environment change_links);

my (@relays, @reserved);

# It stays bound, so that no other cluster draws it and no connection starts from it. A server can still listen there.
sub free_port
{
	push @reserved, IO::Socket::INET->new(LocalAddr => '127.0.0.1', Proto => 'tcp', ReuseAddr => 1);
	return $reserved[-1]->sockport;
}

sub answers
{
	my ($port, $path) = @_;

	return HTTP::Tiny->new(no_proxy => '127.0.0.1', timeout => 2)->get("http://127.0.0.1:$port$path")->{success};
}

# Runs a command in the background, with its output in NAME.out and its errors in NAME.log. Returns the pid.
sub spawn
{
	my ($name, @command) = @_;
	open my $out, '>', "$name.out" or die "$name.out: $!";
	my $pid = fork // die "fork: $!";

	return $pid if $pid;
	POSIX::setsid();    # as servers do, since Linux shares the CPU among sessions
	open STDOUT, '>&', $out;
	open STDERR, '>>', "$name.log";
	exec @command or POSIX::_exit(127);
}

# All others that run in the current directory or below it.
sub end_processes
{
	my $dir = getcwd();

	kill 'KILL', grep { $_ != $$ } map { /(\d+)$/ } grep { (readlink("$_/cwd") // '') =~ m{^\Q$dir\E(/|$)} } glob '/proc/[0-9]*';
}

# With the process that manages it, if there is one.
sub pids
{
	my ($server) = @_;

	return $server->{pid} // (), map { /(\d+)$/ } grep { (readlink("$_/cwd") // '') eq $server->{data} } glob '/proc/[0-9]*';
}

sub pg_ctl
{
	my ($server, $action) = @_;
	local %ENV = (%ENV, link_environment($server));

	return run('pg_ctl', '-D', $server->{data}, '-l', "$server->{data}.log", $action);
}

sub start_again
{
	my ($server) = @_;

	poll('the killed server starts', sub { kill 'KILL', pids($server); eval { pg_ctl($server, 'start'); 1 } });
}

# From their next start, the servers reach these ports of each other through
# test/long/fault/links.c.
sub start_links
{
	my ($cluster, @ports) = @_;
	my %server = map { $_->{name} => $_ } @$cluster;

	for my $port (@ports)
	{
		open2(my $out, my $in, "$FindBin::Bin/links", map { "$_->{name}=$_->{$port}" } @$cluster);
		push @{ $server{$1}{via} }, "$server{$2}{$port}=$3" while readline($out) =~ /^link (\S+) (\S+) (\d+)$/;
		push @relays, { in => $in, out => $out, names => [ keys %server ] };
	}
}

sub link_environment
{
	my ($server) = @_;

	return unless $server->{via};
	return (LD_PRELOAD => "$FindBin::Bin/faults.so", PGQ_FAULTS => $FindBin::Bin, PGQ_LINKS => join ',', @{ $server->{via} });
}

sub change_links
{
	my ($verb, $server) = @_;

	for my $relay (@relays)
	{
		for my $link (map { ("$server->{name} $_", "$_ $server->{name}") } grep { $_ ne $server->{name} } @{ $relay->{names} })
		{
			syswrite $relay->{in}, "$verb $link\n";
			readline($relay->{out}) eq "ok\n" or die "links refuses: $verb $link\n";
		}
	}
}

1;
