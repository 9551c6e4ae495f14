# Bench - clusters for the benchmarks, load on them, and what that costs.
#
# A cluster is a list of servers, the leader or primary first. Everything lies in
# the current directory. Servers reach each other by TCP, as they would on separate
# machines; clients use Unix sockets.
package Bench;

use strict;
use warnings;

use Cwd;
use Exporter 'import';
use IO::Socket::INET;
use IPC::Open2;
use List::Util qw(max shuffle sum0 uniq);
use Time::HiRes qw(sleep time);

our @EXPORT = qw(run sql poll median read_file write_file quorum_server make_quorum make_native make_plain make_logical make_galera stop_cluster
  catch_up cpu_time replication_time own_share restart_counting instructions start_load wait_connected finish_loads take_turns load
  order_entry sysbench galera_load);

my $dir = getcwd();
$ENV{PGHOST} = $dir;
my $servers = 0;
my $loads = 0;

# With 1, clients do not retry, and the transactions that fail are counted.
our $TRIES = 1000;

# Where new servers keep their data.
our $DATA = $dir;

sub run
{
	my $out = `@{[ map { quotemeta } @_ ]} 2>>log`;

	die "failed: @_\n$out" . `tail -n 10 log` if $?;
	return $out =~ s/\n$//r;
}

sub write_file
{
	my ($name, $text, $mode) = @_;

	open my $out, $mode // '>', $name or die "$name: $!";
	print $out $text;
}

sub read_file
{
	open my $in, '<', shift or return '';
	local $/;
	return <$in> // '';
}

sub sql
{
	my ($server, @sql) = @_;

	return run(qw(psql -XqAt -v ON_ERROR_STOP=1 -d postgres -p), $server->{port}, map { ('-c', $_) } @sql);
}

sub poll
{
	my ($what, $code) = @_;
	my $end = time + 300;

	until ($code->())
	{
		die "gave up waiting until $what\n" if time > $end;
		sleep 0.02;
	}
}

sub median
{
	my @sorted = sort { $a <=> $b } @_;

	return ($sorted[ $#sorted / 2 ] + $sorted[ @sorted / 2 ]) / 2;
}

# --- clusters ---

sub new_server
{
	my @sockets = map { IO::Socket::INET->new(Listen => 1, LocalAddr => '127.0.0.1') } 1 .. 4;
	my %server = (name => 'n' . ++$servers, data => "$DATA/n$servers");

	@server{qw(port raft sst ist)} = map { $_->sockport } @sockets;
	return \%server;
}

sub start_postgres
{
	my ($server, $conf) = @_;

	unless (-e 'template')
	{
		my $mask = umask 077;

		write_file('password', $ENV{PGPASSWORD});
		umask $mask;
		run(qw(initdb --auth-local=trust --auth-host=scram-sha-256 --pwfile=password -N --no-locale --encoding=UTF8 -D template));
		unlink 'password';
	}
	run('cp', '-a', 'template', $server->{data}) unless -e $server->{data};
	write_file("$server->{data}/postgresql.conf", qq(
		port = $server->{port}
		listen_addresses = '127.0.0.1'
		unix_socket_directories = '$dir'
		unix_socket_permissions = 0700
		max_wal_size = 4GB
		checkpoint_timeout = 1h
		$conf
		), '>>');
	run('pg_ctl', '-D', $server->{data}, '-l', "$server->{data}.log", 'start');
	return $server;
}

# It reads and locks as a cluster with one writer does by default, and as native replication does.
# Part "defaults" measures the others.
sub quorum_server
{
	my ($conf) = @_;
	my $server = new_server();

	start_postgres($server, "shared_preload_libraries = pg_quorum\nquorum.node_name = $server->{name}\n"
		  . "quorum.address = '127.0.0.1:$server->{raft}'\nquorum.max_transaction_size = 1000MB\n"
		  . "quorum.read_consistency = eventual\nquorum.row_locks = certified\n" . ($conf // ''));
	sql($server, 'CREATE EXTENSION pg_quorum');
	$server->{position} = 'SELECT commit_index FROM quorum.status';
	$server->{reached} = 'SELECT applied_index >= %s AND NOT EXISTS (TABLE quorum.async_batch) FROM quorum.status';
	return $server;
}

# All tables of schema public are replicated.
sub make_quorum
{
	my ($members, $conf) = @_;
	my ($first, @others) = map { quorum_server($conf) } 1 .. $members;

	sql($first, 'SELECT quorum.create_cluster()');
	my $token = sql($first, 'SELECT quorum.join_token()');
	sql($_, "SELECT quorum.join_cluster('127.0.0.1:$first->{raft}', '$token')") for @others;
	sql($first, "SELECT quorum.add_schema('public')");
	return [ $first, @others ];
}

# One primary and two standbys, of which any one acknowledges a commit.
sub make_native
{
	my $primary = start_postgres(new_server(), "synchronous_standby_names = 'ANY 1 (*)'\n" . ($_[0] // ''));
	my @standbys = map { new_server() } 1 .. 2;

	$primary->{position} = 'SELECT pg_current_wal_flush_lsn()';
	for my $standby (@standbys)
	{
		run(qw(pg_basebackup -R -N -c fast -h 127.0.0.1 -p), $primary->{port}, '-D', $standby->{data});
		start_postgres($standby, '')->{reached} = "SELECT pg_last_wal_replay_lsn() >= '%s'";
	}
	poll('two standbys stream', sub { sql($primary, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == 2 });
	return [ $primary, @standbys ];
}

sub make_plain { return [ { %{ start_postgres(new_server(), $_[0] // '') }, position => 'SELECT 0' } ]; }

# PostgreSQL's own replication of rows: any one of two subscribers acknowledges a commit.
sub make_logical
{
	my ($schema) = @_;
	my ($publisher, @subscribers) = map { @{ make_plain($_) } } 'wal_level = logical', '', '';

	sql($publisher, $schema, 'CREATE PUBLICATION everything FOR ALL TABLES');
	sql($_, $schema, "CREATE SUBSCRIPTION $_->{name} CONNECTION 'host=127.0.0.1 port=$publisher->{port} dbname=postgres' "
		  . 'PUBLICATION everything WITH (copy_data = false)') for @subscribers;
	# waiting for a subscriber's flush would cost one for each commit
	sql($publisher, "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'", 'ALTER SYSTEM SET synchronous_commit = remote_write',
		'SELECT pg_reload_conf()');
	return [ $publisher, @subscribers ];
}

sub mariadb
{
	my ($server, $sql) = @_;

	return run(qw(mariadb --no-defaults -uroot -N -S), "$server->{data}.sock", '-e', $sql);
}

# Three MariaDB servers, each of which flushes its own commits.
sub make_galera
{
	my ($schema) = @_;
	my @cluster = map { new_server() } 1 .. 3;

	for my $s (@cluster)
	{
		run(qw(mariadb-install-db --no-defaults --auth-root-authentication-method=normal), "--datadir=$s->{data}");
		unless ($s->{pid} = fork)
		{
			open STDERR, '>', "$s->{data}.log";
			exec qw(/usr/sbin/mariadbd --no-defaults --skip-networking --binlog-format=ROW --innodb-autoinc-lock-mode=2
			  --wsrep-on=ON --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-slave-threads=4 --wsrep-node-address=127.0.0.1),
			  "--datadir=$s->{data}", "--socket=$s->{data}.sock", "--wsrep-node-name=$s->{name}",
			  "--wsrep-sst-receive-address=127.0.0.1:$s->{sst}",
			  "--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:$s->{raft};ist.recv_addr=127.0.0.1:$s->{ist}",
			  '--wsrep-cluster-address=gcomm://' . ($s == $cluster[0] ? '' : "127.0.0.1:$cluster[0]{raft}");
		}
		poll('Galera is synced', sub {
			die "MariaDB has ended:\n" . `tail -n 40 $s->{data}.log` if waitpid($s->{pid}, 1) > 0;
			return -S "$s->{data}.sock" && eval { mariadb($s, "SHOW STATUS LIKE 'wsrep_local_state_comment'") =~ /Synced/ };
		});
	}
	mariadb($cluster[0], "CREATE DATABASE sbtest; USE sbtest; $schema");
	return \@cluster;
}

sub stop_cluster
{
	for my $server (@{ $_[0] })
	{
		$server->{pid} ? kill('KILL', $server->{pid}) && waitpid($server->{pid}, 0) : run(qw(pg_ctl -m immediate stop -D), $server->{data});
		run('rm', '-rf', $server->{data});
	}
}

# Returns how many seconds the other servers take to have all that the first one has.
sub catch_up
{
	my ($first, @others) = @{ $_[0] };
	my $begun = time;
	my $position = sql($first, $first->{position});

	for my $server (@others)
	{
		poll('all servers have caught up', sub { sql($server, sprintf $server->{reached}, $position) eq 't' });
	}
	return time - $begun;
}

# --- load ---

# Counters of each thread of the cluster: [ kind of process, CPU in us, context switches, data directory ].
sub sample
{
	my %ours = map { $_->{data} => 1 } @{ $_[0] };
	my %threads;

	for my $process (grep { $ours{ readlink("$_/cwd") // '' } } glob '/proc/[0-9]*')
	{
		my $title = read_file("$process/cmdline");
		my $kind = $title =~ /raft worker|walsender|walreceiver/ ? 'replication' : $title =~ /\[local\]/ ? 'sessions'
		  : $title =~ /apply|startup/ ? 'apply' : $title =~ /merge worker/ ? 'merge' : 'other';

		for my $thread (glob "$process/task/*")
		{
			my ($ns, undef, $switches) = split ' ', read_file("$thread/schedstat") or next;
			$threads{$thread} = [ $kind, $ns / 1000, $switches, readlink("$process/cwd") // '' ];
		}
	}
	my %calls = (calls => 0, fdatasyncs => 0);    # of the whole machine, if run.sh runs perf
	/,(\d+),,(raw_)?syscalls/ and $calls{ $2 ? 'calls' : 'fdatasyncs' } += $1 for split /\n/, read_file('calls');
	return { %calls, threads => \%threads, time => time, flushes => sum0(map { (split ' ', read_file($_))[15] // 0 } glob '/sys/block/*/stat') };
}

# A server's CPU time in seconds, of its processes that run and of those that have ended.
sub cpu_time
{
	my ($postmaster) = read_file("$_[0]{data}/postmaster.pid") =~ /(\d+)/;
	my $ended = sub { sum0((split ' ', read_file("/proc/$postmaster/stat") =~ s/.*\) //sr)[ 13, 14 ]) };
	my ($before, $running);

	do
	{
		$before = $ended->();
		$running = sum0(map { $_->[1] } values %{ sample([ $_[0] ])->{threads} });
	} while $ended->() != $before;
	return $before / 100 + $running / 1e6;
}

# That of the cluster's Raft workers, or WAL senders and receivers.
sub replication_time { return sum0(map { $_->[0] eq 'replication' ? $_->[1] / 1e6 : 0 } values %{ sample($_[0])->{threads} }); }

# How much of the cluster's CPU time during this work is spent in the extension's library itself, by perf's samples.
sub own_share
{
	my ($cluster, $work) = @_;
	my $cpu = sub { sum0(map { cpu_time($_) } @$cluster) };
	my ($perf, $in);

	# It fails if one of the processes has just ended.
	for my $left (reverse 0 .. 9)
	{
		my $pids = join ',', uniq(map { m{^/proc/(\d+)} } keys %{ sample($cluster)->{threads} });

		$perf = open2(my $out, $in, qw(perf record -q -N -e cpu-clock:u -c 1000000 -o samples -p), $pids, qw(-- sh -c), 'echo; cat');
		last if defined readline $out;
		$left or die "perf cannot take samples; see kernel.perf_event_paranoid\n";
	}
	my $before = $cpu->();
	$work->();
	my $ms = 1000 * ($cpu->() - $before);
	close $in;
	waitpid $perf, 0;
	return (() = run(qw(perf script -i samples -F), 'ip,dso') =~ /pg_quorum\.so/g) / $ms;
}

# An application in the shape of TPC-C (order-entry/).
sub order_entry
{
	my ($first_warehouse, $last_warehouse) = @_;

	return join "\n", "\\set wlo $first_warehouse", "\\set whi $last_warehouse",
		'\set kind random(1, 100)', '\if :kind <= 45', read_file('order.sql'),
	  '\elif :kind <= 88', read_file('pay.sql'), '\else', read_file('look.sql'), "\\endif\n";
}

# script: SQL for pgbench, or the name of a built-in one.
sub start_load
{
	my ($server, $script, $clients, $seconds, @options) = @_;
	my $name = 'load' . ++$loads;

	write_file("$name.sql", "$script;\n");
	my $pid = open my $out, '-|', qw(pgbench -n -M prepared -l --log-prefix), $name, "--max-tries=$TRIES", '-p', $server->{port},
	  '-c', $clients, '-T', $seconds, $script =~ / / ? ('-f', "$name.sql") : ('-b', $script), @options, 'postgres' or die $!;
	return { out => $out, pid => $pid, log => "$name.$pid", ends => time + $seconds, server => $server, clients => $clients };
}

sub wait_connected
{
	for my $load (@_)
	{
		poll('the clients are connected', sub {
			die "pgbench has ended before all clients were connected\n" unless readlink "/proc/$load->{pid}/exe";
			return grep({ (readlink($_) // '') =~ /^socket/ } glob "/proc/$load->{pid}/fd/*") >= $load->{clients};
		});
	}
}

# A window has two samples, and the times between which the load ran. Returns tps and
# p99 (ms); and cpu, switches (also by kind of process), flushes and the busiest server's cpu per transaction.
sub evaluate
{
	my ($loads, @windows) = @_;
	my (@latencies, %result, %by_server);
	my $count = 1e-9;

	for my $load (@$loads)
	{
		my $report = join '', readline $load->{out};
		my @left = @windows;

		close $load->{out} && ($TRIES == 1 || $report !~ /failed transactions: [1-9]/) or die "pgbench failed: $report";
		for (split /\n/, read_file($load->{log}))
		{
			my (undef, undef, $us, undef, $end_s, $end_us) = split ' ';
			my $end = $end_s + $end_us / 1e6;

			shift @left while @left && $end >= $left[0]{to};
			next if !@left || $end < $left[0]{from};
			$result{failed}++, next if $us eq 'failed';
			$count++;
			push @latencies, $us if $end - $us / 1e6 >= $left[0]{from};
		}
		unlink $load->{log};
	}
	for my $window (@windows)
	{
		my ($before, $after) = @$window{qw(before after)};

		$result{$_} += ($after->{$_} - $before->{$_}) / $count for qw(flushes calls fdatasyncs);
		while (my ($thread, $counters) = each %{ $after->{threads} })
		{
			my $earlier = $before->{threads}{$thread} // [ '', 0, 0 ];

			$result{$_} += ($counters->[1] - $earlier->[1]) / $count for 'cpu', "cpu $counters->[0]", "cpu @$counters[0, 3]";
			$by_server{ $counters->[3] } += ($counters->[1] - $earlier->[1]) / $count;
			$result{$_} += ($counters->[2] - $earlier->[2]) / $count for 'switches', "switches $counters->[0]";
		}
	}
	return { %result, count => $count, busiest => max(values %by_server), tps => $count / sum0(map { $_->{to} - $_->{from} } @windows),
		p99 => ((sort { $a <=> $b } @latencies)[ 0.99 * @latencies ] // 0) / 1000 };
}

# Measures from when the clients have warmed up until shortly before they end.
sub finish_loads
{
	my ($cluster, @loads) = @_;

	wait_connected(@loads);
	sleep max(0, $loads[0]{ends} - time) * 0.2;
	my $before = sample($cluster);
	sleep max(0, $loads[0]{ends} - time) * 0.9;
	my $after = sample($cluster);
	return evaluate(\@loads, { before => $before, after => $after, from => $before->{time}, to => $after->{time} });
}

# Compares loads of short transactions. A virtual machine changes speed by a third within seconds,
# so the sides keep their connections and alternate every $TURN seconds; the first turns warm up.
# A side is { cluster, loads => [[server, script, clients]], options => PGOPTIONS }.
sub take_turns
{
	my ($seconds, @sides) = @_;
	# Each client completes a transaction during a pause, which must remain a small share.
	my ($TURN, $WARM_UP) = $sides[0]{loads}[0][2] > 100 ? (1, 2) : (0.25, 5);
	my $signal = sub { kill $_[0], map { $_->{pid} } @{ $_[1]{running} } };
	# perl would wait at its exit for those that are stopped
	local $SIG{__DIE__} = sub { $signal->('KILL', $_) for grep { $_->{running} } @sides };

	for my $side (@sides)
	{
		local $ENV{PGOPTIONS} = $side->{options} // '';
		$side->{running} = [ map { start_load(@$_, 300 + 2 * $seconds * @sides) } @{ $side->{loads} } ];
		wait_connected(@{ $side->{running} });
		$signal->('STOP', $side);
	}
	for my $turn (1 - $WARM_UP .. $seconds / $TURN)
	{
		for my $side (shuffle @sides)
		{
			my %window = (before => sample($side->{cluster}), from => time);

			$signal->('CONT', $side);
			sleep $TURN;
			$signal->('STOP', $side);
			$window{to} = time;
			sleep 0.03;    # followers finish their batches
			push @{ $side->{windows} }, { %window, after => sample($side->{cluster}) } if $turn > 0;
		}
	}
	$signal->('ALRM', $_), $signal->('CONT', $_) for @sides;    # pgbench's own timer
	return map { evaluate(delete $_->{running}, @{ $_->{windows} }) } @sides;
}

# All clients on the first server. Adds lag, in seconds.
sub load
{
	my ($cluster, @args) = @_;

	return { %{ finish_loads($cluster, start_load($cluster->[0], @args)) }, lag => catch_up($cluster) };
}

# --- instructions, which do not depend on the machine's load ---

# Under callgrind, where two functions that no load calls begin and end a count. Takes more of its options.
sub restart_counting
{
	my ($server, @options) = @_;

	run(qw(pg_ctl -m fast stop -D), $server->{data});
	system("setsid valgrind -q --tool=callgrind --callgrind-out-file=$server->{data}.counted.%p --zero-before=pg_conf_load_time "
		  . "--dump-before=pg_postmaster_start_time @options postgres -c quorum.read_timeout=0 -D $server->{data} >>$server->{data}.log 2>&1 &");
	poll('it has started', sub { read_file("$server->{data}/postmaster.pid") =~ /^ready/m });
}

# Of the session, for each run of the script. The counts by function stay in file $name.callgrind.
sub instructions
{
	my ($server, $name, $script, $runs, @options) = @_;
	my $WARM_UP = 30;

	write_file("$name.sql", join "\n", '\set run :run + 1', "\\if :run = $WARM_UP", 'SELECT pg_conf_load_time();', '\endif', "$script;",
		"\\if :run = $WARM_UP + $runs - 1", 'SELECT pg_postmaster_start_time();', "\\endif\n");
	run(qw(pgbench -n -M prepared -D run=0 --random-seed=1 -f), "$name.sql", '-t', $WARM_UP + $runs - 1, @options, '-p', $server->{port}, 'postgres');
	rename((glob "$server->{data}.counted.*.1")[0], "$name.callgrind") or die "callgrind has written no counts\n";
	return (read_file("$name.callgrind") =~ /^totals: (\d+)/m)[0] / $runs;
}

sub sysbench { return { tps => run('sysbench', @_) =~ /transactions: +\d+ +\(([\d.]+)/ ? $1 + 0 : undef }; }

# The statement has one parameter, a random id.
sub galera_load
{
	my ($cluster, $statement, $rows, $clients, $seconds) = @_;

	write_file('load.lua', qq(
		function thread_init()
			connection = sysbench.sql.driver():connect()
			statement = connection:prepare("$statement")
			id = statement:bind_create(sysbench.sql.type.INT)
			statement:bind_param(id)
		end
		function event() id:set(sysbench.rand.uniform(1, $rows)); statement:execute() end));
	return sysbench(qw(./load.lua --db-driver=mysql --mysql-user=root), "--mysql-socket=$cluster->[0]{data}.sock",
		"--threads=$clients", "--time=$seconds", 'run');
}

1;
