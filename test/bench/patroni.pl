# patroni.pl - how long a client's commits pause when the one writer changes, and how many acknowledged
# ones are lost, here and under Patroni. run.sh starts it. SIDES is a pattern for the sides to measure.
#
# A side (OneWriter.pm, Patroni.pm) has servers, the paths of its health checks, and three methods: start()
# for a killed server, move(), and successor(), which is false until the cluster has recovered.
#
# Most of the time is spent waiting, so the clusters run at once. Each is a job: this script with the
# job's number, in a directory of that name.
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Bench;
use List::Util qw(max sum0 uniq);
use OneWriter;
use Outage;
use Patroni;
use Time::HiRes qw(sleep);

my $rounds = $ENV{ROUNDS} // 3;
my @EVENTS = ('killed', 'frozen', 'cut off', 'moved');

# An event falls anywhere within a side's cycle of checks, which takes so many seconds.
my %OURS = (name => 'pg_quorum', class => 'OneWriter', cycle => 1);
my %DEFAULTS = (name => 'Patroni, defaults', class => 'Patroni', cycle => 10);
my %SHORTEST = (name => 'Patroni, shortest timeouts', class => 'Patroni', cycle => 1, options => [ ttl => 20, loop_wait => 1, retry_timeout => 3 ]);
my @jobs = grep { $_->{name} =~ ($ENV{SIDES} // '.') } (
	{ %OURS, events => [qw(killed frozen moved)] },
	{ %OURS, events => ['cut off'], options => [ links => 1 ] },
	{ %DEFAULTS, events => [qw(moved frozen)] },
	{ %DEFAULTS, events => [ 'killed', 'cut off' ] },
	{ %SHORTEST, events => [ 'moved', 'killed', 'frozen', 'cut off' ] });

my $side;
my %cause = (
	killed => sub { kill 'KILL', pids($_[0]) },
	frozen => sub { kill 'STOP', pids($_[0]) },
	'cut off' => sub { change_links('cut', $_[0]) },
	moved => sub { $side->move(@_) });

# By a restart, since Patroni can keep an outdated copy of etcd's keys after a freeze, and then never names a synchronous standby again.
sub bring_back
{
	my ($server) = @_;

	kill 'KILL', pids($server);
	change_links('mend', $server);
	$side->start($server);
}

# Waits until the cluster has recovered. Returns the writer, and a server that could take its place.
sub settled
{
	my (@writers, $successor);

	poll('the cluster has recovered', sub {
		sleep 0.5;
		@writers = grep { answers($_->{http}, $side->{writer_path}) } @{ $side->{servers} };
		return @writers == 1 && ($successor = eval { $side->successor(@writers) });
	});
	return (@writers, $successor);
}

# Returns the writer's port.
sub start_haproxy
{
	my ($port, $number) = (free_port(), 0);
	local %ENV = (%ENV, QUORUM_WRITER_BIND => "127.0.0.1:$port", QUORUM_READER_BIND => '127.0.0.1:' . free_port(),
		QUORUM_REPLICA_BIND => '127.0.0.1:' . free_port(),
		QUORUM_WRITER_PATH => $side->{writer_path}, QUORUM_READER_PATH => $side->{reader_path},
		map { ('QUORUM_MEMBER_' . ++$number, "127.0.0.1:$_->{port} port $_->{http}") } @{ $side->{servers} });

	spawn('haproxy', qw(/usr/sbin/haproxy -db -f), "$FindBin::Bin/haproxy.cfg");
	return $port;
}

# The writer comes first, which is the worst place for a server that does not answer.
sub host_list
{
	my @servers = uniq @_, @{ $side->{servers} };

	return 'postgresql://' . join(',', map { "127.0.0.1:$_->{port}" } @servers) . '?target_session_attrs=read-write';
}

# A client's acknowledged commits so far.
sub commits { return map { /(\S+) (\S+) (\d+)\n/ ? { time => $1, key => $2, port => $3 } : () } split /^/, read_file("$_[0].out"); }

sub await_commits
{
	my ($counts, @clients) = @_;

	for my $client (@clients)
	{
		poll("the client commits by $client", sub { sleep 0.3; grep({ $counts->($_->{port}) } commits($client)) >= 50 });
	}
}

# Prints a line for each client: row, column, longest pause, commits lost and acknowledged. Returns the former writer.
sub measure
{
	my ($job, $event, $proxy_port) = @_;
	my ($writer, $successor) = settled();
	my %conninfo = (HAProxy => "host=127.0.0.1 port=$proxy_port", $side->isa('OneWriter') ? ('host list' => host_list($writer)) : ());
	my @clients = reverse sort keys %conninfo;
	my @pids = map { spawn($_, '/usr/bin/python3', "$FindBin::Bin/pulse.py", $conninfo{$_}) } @clients;

	await_commits(sub { $_[0] == $writer->{port} }, @clients);
	sleep rand $job->{cycle};
	$cause{$event}->($writer, $successor);
	await_commits(sub { $_[0] != $writer->{port} }, @clients);
	kill 'KILL', @pids;
	waitpid $_, 0 for @pids;
	for my $client (@clients)
	{
		my @commits = commits($client);
		my %is_stored = map { $_ => 1 } split /\n/, sql({ port => $commits[-1]{port} }, 'TABLE pulse');
		my $pause = max map { $commits[$_]{time} - $commits[ $_ - 1 ]{time} } 1 .. $#commits;

		print join("\t", "$job->{name}, by $client", $event, $pause, scalar(grep { !$is_stored{ $_->{key} } } @commits), scalar @commits), "\n";
	}
	return $writer;
}

sub run_job
{
	my ($job) = @_;
	my @events = (@{ $job->{events} }) x $rounds;

	$side = $job->{class}->new(@{ $job->{options} // [] });
	sql((settled())[0], 'CREATE TABLE pulse (id uuid PRIMARY KEY)');
	my $proxy_port = start_haproxy();
	write_file('formed', '');
	poll('all clusters have formed', sub { !grep { !-e "../$_/formed" } keys @jobs });
	while (my $event = shift @events)
	{
		my $former = measure($job, $event, $proxy_port);

		bring_back($former) if @events && $event ne 'moved';
	}
}

sub print_table
{
	my @results = @_;

	print "<!-- patroni -->\n| pause in seconds, ", $rounds == 1 ? 'one round' : "median (worst) of $rounds", ' | ', join(' | ', @EVENTS), " | commits lost |\n";
	print '| --- ' x (@EVENTS + 2), "|\n";
	for my $row (uniq map { $_->[0] } @results)
	{
		my @own = grep { $_->[0] eq $row } @results;

		print "| $row";
		for my $event (@EVENTS)
		{
			my @pauses = map { $_->[2] } grep { $_->[1] eq $event } @own;

			printf ' | %.2f%s', median(@pauses), $rounds == 1 ? '' : sprintf ' (%.2f)', max(@pauses);
		}
		printf " | %d of %d |\n", sum0(map { $_->[3] } @own), sum0(map { $_->[4] } @own);
	}
	print "\n<!-- end -->\n";
}

if (@ARGV)
{
	umask 077;    # Patroni's files have the password
	my $failure = eval { run_job($jobs[ $ARGV[0] ]); '' } // $@ . `tail -n 15 *.log`;

	end_processes();
	die $failure if $failure;
	exit;
}
my %job_of = map { spawn("job$_", 'sh', '-c', "mkdir $_ && cd $_ && exec perl ../patroni.pl $_") => $_ } keys @jobs;
while ((my $pid = wait) > 0)
{
	die "$jobs[ $job_of{$pid} ]{name}: " . read_file("job$job_of{$pid}.log") if $?;
}
print_table(map { [ split /\t/ ] } map { split /\n/, read_file("job$_.out") } keys @jobs);
