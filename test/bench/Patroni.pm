# Patroni - three servers under Patroni in synchronous mode, with three members of etcd.
# It has the methods that patroni.pl asks of a side.
package Patroni;

use strict;
use warnings;

use Bench;
use Cwd;
use HTTP::Tiny;
use JSON::PP;
use Outage;

sub address { return "127.0.0.1:$_[0]"; }

sub start_etcd
{
	my @servers = @_;
	my $peers = join ',', map { "$_->{name}=http://" . address($_->{etcd_peer}) } @servers;

	for my $server (@servers)
	{
		my ($client, $peer) = map { 'http://' . address($_) } @$server{qw(etcd etcd_peer)};

		spawn("$server->{name}-etcd", '/usr/bin/etcd', "--name=$server->{name}", "--initial-cluster=$peers", "--listen-client-urls=$client",
			"--advertise-client-urls=$client", "--listen-peer-urls=$peer", "--initial-advertise-peer-urls=$peer");
	}
	poll('etcd has a leader', sub { !grep { !answers($_->{etcd}, '/health') } @servers });
}

sub configure
{
	my ($self, $server, %timeouts) = @_;
	my $login = sub { +{ username => $_[0], password => $ENV{PGPASSWORD} } };
	my $listen = sub { map { $_ => address($_[0]) } qw(listen connect_address) };

	write_file("$server->{name}.yml", encode_json({
		scope => 'bench',
		name => $server->{name},
		restapi => { $listen->($server->{http}), authentication => $login->('bench') },
		# only the other servers' members, so that cutting its links also cuts it off from etcd
		etcd3 => { hosts => [ map { address($_->{etcd}) } grep { $_ != $server } @{ $self->{servers} } ], use_proxies => \1 },
		watchdog => { mode => 'off' },
		bootstrap => {
			dcs => { %timeouts, synchronous_mode => \1, postgresql => { use_pg_rewind => \1 } },
			initdb => [ 'no-locale', { 'auth-local' => 'trust' }, { 'auth-host' => 'scram-sha-256' } ] },
		postgresql => {
			$listen->($server->{port}),
			data_dir => $server->{data},
			pgpass => "$server->{data}.pgpass",
			basebackup => [ { checkpoint => 'fast' } ],
			parameters => { unix_socket_directories => getcwd(), unix_socket_permissions => '0700', dynamic_shared_memory_type => 'mmap' },
			authentication => { superuser => $login->(scalar getpwuid $<), replication => $login->('replicator') } } }));
}

sub new
{
	my ($class, %timeouts) = @_;
	my @servers = map { Bench::new_server() } 1 .. 3;
	my $self = bless { servers => \@servers, writer_path => '/primary', reader_path => '/read-only' }, $class;

	@$_{qw(port http etcd etcd_peer)} = map { free_port() } 1 .. 4 for @servers;
	start_etcd(@servers);
	start_links(\@servers, qw(port http etcd));
	for my $server (@servers)
	{
		$self->configure($server, %timeouts);
		$self->start($server);
		poll('Patroni has a primary', sub { answers($servers[0]{http}, '/primary') });
	}
	return $self;
}

sub start
{
	my ($self, $server) = @_;
	local %ENV = (%ENV, link_environment($server));

	waitpid delete $server->{pid}, 0 if $server->{pid};
	poll('the killed server is gone', sub { !kill 'KILL', pids($server) });
	$server->{pid} = spawn($server->{name}, '/usr/bin/patroni', "$server->{name}.yml");
}

sub successor
{
	my ($self, $writer) = @_;

	return undef if sql($writer, q(SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming')) != 2;
	return (grep { answers($_->{http}, '/synchronous') } @{ $self->{servers} })[0];
}

sub move
{
	my ($self, $from, $to) = @_;
	my $answer = HTTP::Tiny->new(no_proxy => '127.0.0.1')->post("http://bench:$ENV{PGPASSWORD}\@" . address($from->{http}) . '/switchover',
		{ content => encode_json({ leader => $from->{name}, candidate => $to->{name} }) });

	$answer->{success} or die "Patroni does not switch over: $answer->{content}\n";
}

1;
