# Applications that never retry write one row on all members, through psycopg, JDBC and node-postgres,
# directly and behind PgBouncer. None of them gets an error, and each transaction counts once.
# With one writer they connect through HAProxy, and need no replay.
#
# A program in replay/ takes a workload, a number of rounds and the members' ports. It runs two connections
# to each port, and prints how much they have added to the counter.
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use HAProxy;
use Members;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir_short();
my $user = getpwuid($<);
my $c = QuorumCluster->new(nodes => 3, conf => "listen_addresses = '127.0.0.1'\n$Members::CONF");

HAProxy::prepare($c->nodes) if $Members::ONE_WRITER;
$c->found;
$c->ddl('CREATE TABLE counter (id int PRIMARY KEY, n int); CREATE TABLE entry (id serial PRIMARY KEY, done bool);
	INSERT INTO counter VALUES (1, 0)');

my $proxy = $Members::ONE_WRITER && HAProxy->new($c);
my %ports = (direct => [ map { $proxy ? $proxy->writer_port : $_->port } $c->nodes ], PgBouncer => [ map { PostgreSQL::Test::Cluster::get_free_port() } $c->nodes ]);
append_to_file("$dir/users", qq("$user" ""\n));
my @poolers = map {
	append_to_file("$dir/$_.ini", "[databases]\n$db = host=127.0.0.1 port=$ports{direct}[$_]\n[pgbouncer]\npool_mode = transaction\n"
		  . "listen_addr = 127.0.0.1\nlisten_port = $ports{PgBouncer}[$_]\nunix_socket_dir =\nauth_type = trust\nauth_file = $dir/users\n"
		  . "ignore_startup_parameters = extra_float_digits\n");
	IPC::Run::start([ '/usr/sbin/pgbouncer', "$dir/$_.ini" ], '>>', "$PostgreSQL::Test::Utils::log_path/poolers.log", '2>&1');
} 0 .. 2;
END { local $?; $_->kill_kill for grep { $_ } @poolers; }

system_or_bail('javac', '-d', $dir, "$FindBin::Bin/replay/Writers.java");
my %programs = (
	psycopg => [ '/usr/bin/python3', "$FindBin::Bin/replay/writers.py" ],
	JDBC => [ 'java', '-cp', "/usr/share/java/postgresql.jar:$dir", 'Writers' ],
	'node-postgres' => [ 'node', "$FindBin::Bin/replay/writers.js" ]);

sub replays { my $sum = 0; $sum += $c->ask($_, 'SELECT succeeded FROM quorum.stat_replay') for $c->nodes; return $sum; }

# Statements and batches need no setting. Sessions that began without this one are closed.
foreach my $workload (qw(statement batch block))
{
	$c->ddl("ALTER DATABASE $db SET quorum.replay = transaction") if $workload eq 'block' && !$proxy;
	foreach my $way (sort keys %ports)
	{
		run_command([ 'psql', '-X', '-d', $_->connstr($db), '-c', q(SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
			WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()) ]) for $c->nodes;
		foreach my $name (sort keys %programs)
		{
			my $what = "$name, $way, $workload";
			my $before = replays();

			$c->ddl('UPDATE counter SET n = 0; DELETE FROM entry');
			local @ENV{qw(NODE_PATH PGHOST PGUSER PGDATABASE POOLED)} = ("$ENV{CLIENT_CACHE}/pg/node_modules", '127.0.0.1', $user, $db, $way eq 'direct' ? '' : 1);
			my ($added, $errors) = run_command([ @{ $programs{$name} }, $workload, 30, @{ $ports{$way} } ]);
			$c->settle;
			is($errors, '', "$what: no error");
			is($c->ask($c->node(1), 'SELECT n, (SELECT count(*) FROM entry WHERE done IS NOT TRUE) FROM counter'), "$added|0", "$what: each counts once");
			cmp_ok(replays(), $proxy ? '==' : '>', $before, "$what: several writers conflict, one does not");
		}
	}
}
$c->tables_equal($_, 'at the end') for qw(counter entry);

done_testing();
