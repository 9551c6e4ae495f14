# distance.pl - part "distance" of run.sh: how many round trips a client waits for when the servers are far apart.
#
# All connections between the servers, to peer ports and to SQL ports, pass through
# test/long/fault/links.c, which delays their data. Clients are next to their server. A figure is
# the median time of a statement, divided by the round trip.
use strict;
use warnings;

use lib '.';
use Bench;
use Cwd;
use IPC::Open2;
use List::Util qw(sum0);

my $round_trip_ms = $ENV{ROUND_TRIP_MS} // 60;
my $times = 2 * ($ENV{ROUNDS} // 3) - 1;
my @proxies;

# Restarts the servers so that they reach each other through a proxy.
sub move_apart
{
	my ($cluster) = @_;
	my @ports = map { @$_{qw(port raft)} } @$cluster;
	my %via;

	open2(my $out, my $in, './links', 'any=0', map { "$_=$_" } @ports);
	push @proxies, [ $out, $in ];
	while (readline($out) =~ /^link (\S+) (\S+) (\d+)$/) { $via{$2} = $3 if $1 eq 'any'; }
	for my $port (@ports)
	{
		printf $in "slow any $port %d\n", $round_trip_ms / 2;
		readline $out;
	}
	for my $server (@$cluster)
	{
		my $links = join ',', map { "$_=$via{$_}" } map { @$_{qw(port raft)} } grep { $_ != $server } @$cluster;
		local @ENV{qw(LD_PRELOAD PGQ_FAULTS PGQ_LINKS)} = (getcwd() . '/faults.so', getcwd(), $links);

		run('pg_ctl', '-D', $server->{data}, '-l', "$server->{data}.log", '-o', '-c max_prepared_transactions=2', 'restart');
	}
	return $cluster;
}

# Runs these in one session. Returns the milliseconds of each SQL statement.
sub timed
{
	my ($server, @commands) = @_;

	return sql($server, '\timing on', @commands) =~ /^Time: ([\d.]+) ms/mg;
}

# The same without the first one, which warms the session up.
sub later { return splice @{ [ timed(@_) ] }, 1; }

# What these commands take at the end of a transaction that has changed a row. The UPDATE's wait for
# its read level is left out.
sub ending
{
	my ($server, $prefix, @ends) = @_;
	my @commands = ('BEGIN', "UPDATE ${prefix}_counter SET n = n + 1", @ends);
	my @ms = timed($server, (@commands) x ($times + 1));

	return map { sum0(@ms[ @commands * $_ + 2 .. @commands * ($_ + 1) - 1 ]) } 1 .. $times;
}

# Each takes a server and a prefix for the names of its tables, and returns milliseconds.
my @rows = (
	[ 'COMMIT', sub { ending(@_, 'COMMIT') } ],
	[ 'PREPARE and COMMIT PREPARED',
		sub { ending(@_, "PREPARE TRANSACTION 'far'", "COMMIT PREPARED 'far'") } ],
	[ 'an UPDATE at the default level, with its commit',
		sub { later($_[0], 'SET quorum.read_consistency = auto',
			("UPDATE $_[1]_counter SET n = n + 1") x $times) } ],
	[ 'a strong read', sub { later($_[0], 'SET quorum.read_consistency = strong', ("TABLE $_[1]_counter") x $times) } ],
	[ 'an INSERT with a serial, one in 2 s', sub { later($_[0], ('\! sleep 2', "INSERT INTO $_[1]_0 DEFAULT VALUES") x ($times + 1)) } ],
	[ 'the first 5,000 serial rows', sub { timed($_[0], map { "INSERT INTO $_[1]_$_ SELECT FROM generate_series(1, 5000)" } 1 .. $times) } ],
	[ 'UPDATE with a cluster row lock',
		sub { later($_[0], 'SET quorum.row_locks = cluster', ("UPDATE $_[1]_counter SET n = n + 1 WHERE id = 1") x $times) } ],
	[ 'CREATE TABLE', sub { later($_[0], map { "CREATE TABLE $_[1]_new_$_ (id serial PRIMARY KEY, v text)" } 0 .. $times) } ],
	[ 'ALTER TABLE', sub { later($_[0], map { "ALTER TABLE $_[1]_counter ADD c$_ int" } 0 .. $times) } ],
	[ "... as a session's first statement", sub { map { timed($_[0], "ALTER TABLE $_[1]_counter ADD d$_ int") } 1 .. $times } ],
	[ 'CREATE INDEX on a small table', sub { later($_[0], ("CREATE INDEX ON $_[1]_counter (n)") x ($times + 1)) } ]);

my ($quorum, $native) = (make_quorum(3, $ENV{CONF}), make_native());

for my $cluster ($quorum, $native)
{
	for my $prefix (qw(a b c))
	{
		sql($cluster->[0], "CREATE TABLE ${prefix}_counter (id int PRIMARY KEY, n int); INSERT INTO ${prefix}_counter VALUES (1, 0);"
			  . join '', map { "CREATE TABLE ${prefix}_$_ (id serial PRIMARY KEY);" } 0 .. $times);
	}
	move_apart($cluster);
}
poll('two standbys stream', sub { sql($native->[0], "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == 2 });
my $name;
poll('all members follow one leader', sub {
	my %named = map { sql($_, 'SELECT leader FROM quorum.status WHERE has_quorum AND detail IS NULL') => 1 } @$quorum;

	($name) = keys %named;
	return keys %named == 1 && $name ne '';
});
my ($leader, $follower) = sort { ($b->{name} eq $name) <=> ($a->{name} eq $name) } @$quorum;

# The round trips of each row on this server.
sub column
{
	my ($server, $prefix) = @_;

	return [ map { median($_->[1]->($server, $prefix)) / $round_trip_ms } @rows ];
}

my @columns = (column($leader, 'a'), column($follower, 'b'));
sql($leader, "SELECT quorum.set_writers('one')");
poll('the leader is the writer', sub { sql($leader, 'SELECT quorum.is_writer()') eq 't' });
push @columns, column($leader, 'c'), column($native->[0], 'a');

print "<!-- distance -->\n| round trips of $round_trip_ms ms | on the leader | on a follower | on the one writer | native, on the primary |\n";
print "| --- | --- | --- | --- | --- |\n";
for my $i (0 .. $#rows)
{
	printf "| %s | %.1f | %.1f | %.1f | %.1f |\n", $rows[$i][0], map { $_->[$i] } @columns;
}
print "\n<!-- end -->\n";
stop_cluster($_) for $quorum, $native;
