# contrib/haproxy/haproxy.cfg at HAProxy's start, at a reload, and while a member's name is missing.
#
# The members and the name server are stand-ins, so that the test decides when a check is answered.
# A member greets each connection with its number. Member 2 is the writer, and 1 cannot be read.
use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use IO::Socket::UNIX;
use IPC::Run;
use POSIX qw(_exit);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir_short();
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() }
  qw(writer reader replica dns sql1 sql2 http1 http2);

sub listener { return IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port{ $_[0] }", ReuseAddr => 1, @_[ 1 .. $#_ ]) // die "$_[0]: $!"; }

# A member's name exists while there is a file of that name. Only questions for IPv4 get an address.
sub answer_question
{
	my ($socket) = @_;
	my $peer = $socket->recv(my $query, 512);
	my ($id, $question, $type) = $query =~ /^(..).{10}([^\0]*\0(..)..)/s or return;
	my $exists = -e "$dir/" . unpack('C/a', $question);
	my $record = $exists && $type eq "\0\1" ? pack('nnnNnC4', 0xc00c, 1, 1, 1, 4, 127, 0, 0, 1) : '';

	$socket->send($id . pack('n5', $exists ? 0x8180 : 0x8183, 1, $record ? 1 : 0, 0, 0) . $question . $record, 0, $peer);
}

# Checks get no answer while the file "silent" exists.
sub serve
{
	my %socket = ((map { $_ => listener($_, Listen => 50) } qw(sql1 sql2 http1 http2)), dns => listener('dns', Proto => 'udp'));
	my %name_of = reverse %socket;
	my ($parent, @sessions) = ($$);
	my $pid = fork // die "fork: $!";

	return $pid if $pid;
	$SIG{PIPE} = 'IGNORE';
	while (getppid() == $parent)
	{
		for my $ready (IO::Select->new(@socket{ grep { !/http/ || !-e "$dir/silent" } keys %socket })->can_read(0.02))
		{
			my ($kind, $member) = $name_of{$ready} =~ /(\D+)(\d?)/;

			answer_question($ready), next if $kind eq 'dns';
			my $client = $ready->accept or next;

			print({$client} "$member\n"), push(@sessions, $client), next if $kind eq 'sql';
			$client->sysread(my $request, 1000);
			append_to_file("$dir/checked$member", '.');
			print $client 'HTTP/1.0 ' . ($member == 2 || -e "$dir/all" ? 200 : 503) . " -\r\n\r\n-\n";
		}
	}
	_exit(0);
}

my $server = serve();
my @proxies;

END { local $?; $_->kill_kill for @proxies; kill 'KILL', $server if $server; }

# It asks our name server alone. A stall of this machine must not make a member fail its checks.
append_to_file("$dir/haproxy.cfg", slurp_file("$ENV{PGQ_TEST_DIR}/../contrib/haproxy/haproxy.cfg")
	  =~ s/parse-resolv-conf/nameserver test 127.0.0.1:$port{dns}/r =~ s/(timeout (?:check|connect)) 1s/$1 1m/gr =~ s/fall 3/fall 100/r
	  . "global\n stats socket $dir/stats\n");

sub ask_proxy
{
	my $stats = IO::Socket::UNIX->new("$dir/stats") or return '';

	print $stats "$_[0]\n";
	return join '', <$stats>;
}

# Starts HAProxy, in the place of the one that runs.
sub start_proxy
{
	my ($domain, %variables) = @_;
	my @former = ask_proxy('show info') =~ /^Pid: (\d+)/m;
	local %ENV = (%ENV, %variables, map { ("QUORUM_\U$_\E_BIND" => "127.0.0.1:$port{$_}") }
		  qw(writer reader replica));

	$ENV{"QUORUM_MEMBER_$_"} = ($domain ? "member$_.$domain" : '127.0.0.1') . qq(:$port{"sql$_"} port $port{"http$_"}) for 1, 2;
	push @proxies, IPC::Run::start([ '/usr/sbin/haproxy', '-db', '-f', "$dir/haproxy.cfg", map { ('-sf', $_) } @former ],
		'>>', "$PostgreSQL::Test::Utils::log_path/631_haproxy_proxy.log", '2>&1');
	QuorumCluster::poll(sub { ask_proxy('show info') =~ /^Pid: (\d+)/m && !grep { $_ == $1 } @former }) or die 'HAProxy does not start';
}

sub stop_proxies { $_->kill_kill for splice @proxies; }
sub open_session { return IO::Socket::INET->new("127.0.0.1:$port{ $_[0] }") // die "connect: $!"; }
sub member_of { return (readline($_[0]) // 'none') =~ s/\n//r; }
sub is_closed { return scalar IO::Select->new($_[0])->can_read(0); }

sub session_on
{
	my ($member) = @_;

	return QuorumCluster::poll(sub { my $session = open_session('writer'); member_of($session) eq $member && $session })
	  // die "the writer's port does not lead to member $member";
}

# Returns when HAProxy has checked member 1 a few more times.
sub await_checks
{
	unlink "$dir/checked1";
	QuorumCluster::poll(sub { (-s "$dir/checked1" // 0) >= 5 }) or die 'member 1 is not checked';
}

# --- before the first checks ---

append_to_file("$dir/silent", '');
start_proxy(undef, QUORUM_RELOAD_GRACE => '1s');
is(member_of(open_session($_)), 'none', "the $_ port leads to no member that has not been checked")
  for qw(writer reader replica);
my @early = map { open_session($_) } qw(writer reader reader);
unlink "$dir/silent";
like(join(' ', map { member_of($_) } @early), qr/^((2|none) ?){3}$/, 'nor to a wrong one when the answers come');
my $session = session_on(2);

# --- a reload ---

start_proxy();
like(member_of(open_session('writer')), qr/^(2|none)$/, 'nor after a reload');
ok(QuorumCluster::poll(sub { is_closed($session) }), 'the old process, which checks nothing, closes its connections');
stop_proxies();

# --- names that are missing ---

append_to_file("$dir/member2", '');
start_proxy('test', QUORUM_DNS => 'on');
$session = session_on(2);
append_to_file("$dir/member1", '');
await_checks();
ok(!is_closed($session), "a reader's name that appears after the start does not disturb the writer's clients");

# By default HAProxy gives up an address after 30 s.
$session = session_on(2);
unlink "$dir/member1";
my $missing_since = QuorumCluster::now();
QuorumCluster::poll(sub { ask_proxy('show stat') =~ /^writer,member1,.*MAINT/m || QuorumCluster::now() > $missing_since + 35 });
append_to_file("$dir/member1", '');
await_checks();
ok(!is_closed($session), 'nor does one that returns after a long time');

append_to_file("$dir/all", '');
session_on(1);
ok(QuorumCluster::poll(sub { is_closed($session) }), 'with several writers, all clients still move to the first member');

done_testing();
