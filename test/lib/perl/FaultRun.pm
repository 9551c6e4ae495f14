# FaultRun - clients on all nodes of a cluster, faults all the while, and what
# the checkers make of the history (test/long/fault/README.md).
#
#	my $f = FaultRun->new(nodes => 3);
#	my $f = FaultRun->new(nodes => 3, witness => 1);	# the last is one, and n2 is preferred
#	my $f = FaultRun->new(nodes => 3, defaults => 'tables');	# no settings (Defaults.pm)
#	$f->run(workload => 'append', faults => [ 'kill', 'partition' ], seconds => 20, seed => 7);
#
# run() is one test: nothing wrong in the history, everything goes on after the
# faults, all servers agree.
package FaultRun;

use strict;
use warnings;

use Carp;
use DefaultClients;
use Defaults;
use FaultBookings;
use FaultCausal;
use FaultWatermark;
use IO::Handle;
use IO::Select;
use IPC::Open2;
use IPC::Run;
use Links;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);

my $DB = $QuorumCluster::DB;

# A fault lasts a second or so, and has to cause elections, table syncs and the loss of locks.
my $HASTY_CONF = q(
quorum.heartbeat_interval = '50ms'
quorum.election_timeout = '500ms'
quorum.lease_timeout = '2s'
quorum.max_log_size = '16MB'
quorum.writer_timeout = '1500ms'
);
my $CONF = "max_prepared_transactions = 5\nlock_timeout = '10s'\n";

# The default time-outs are longer than those, so a cluster without settings gets longer faults.
my $DEFAULT_PACE = 2;

my $SCHEMA = q(
	CREATE TABLE fault_list (k int PRIMARY KEY, v int[] NOT NULL);
	CREATE TABLE fault_item (grp int, k int, tag text, v int[] NOT NULL, PRIMARY KEY (grp, k));
	CREATE TABLE fault_register (k int PRIMARY KEY, v int NOT NULL);
	CREATE TABLE fault_set (k int, e int, PRIMARY KEY (k, e));
	CREATE TABLE fault_guarded (k int PRIMARY KEY, v int[] NOT NULL);
	CREATE TABLE fault_pair (pair int, half int, balance bigint NOT NULL, PRIMARY KEY (pair, half));
	CREATE TABLE fault_job (id int PRIMARY KEY, resource text NOT NULL, token bigint NOT NULL);
	CREATE TABLE fault_prepared (run int PRIMARY KEY);
	CREATE TABLE fault_filler (round int, i int, body text, PRIMARY KEY (round, i));
);
my @TABLES = qw(fault_list fault_item fault_register fault_set fault_bank fault_bank_odd fault_guarded fault_pair fault_job fault_filler);
# What the log changes beside them.
my @OWN_TABLES = qw(fault_job_fence quorum.lock_grant quorum.lock_memory quorum.lock_lease quorum.lock_loss
  quorum.election_value);
my $ACCOUNTS = 8;

# How many this process has recorded, on any cluster.
my $histories = 0;

# The accounts are in one table; in two, whose total shows if they are at different entries; or move between partitions.
my $BANK = 'CREATE TABLE fault_bank (id int NOT NULL, balance bigint NOT NULL CHECK (balance >= 0))';
my $OPENED = "SELECT g, 100 FROM generate_series(0, $ACCOUNTS - 1) g";
my @BANKS = (
	"$BANK; ALTER TABLE fault_bank ADD PRIMARY KEY (id); CREATE TABLE fault_bank_odd (LIKE fault_bank); INSERT INTO fault_bank $OPENED",
	"$BANK; ALTER TABLE fault_bank ADD PRIMARY KEY (id); CREATE TABLE fault_bank_odd (PRIMARY KEY (id)) INHERITS (fault_bank);
		INSERT INTO fault_bank $OPENED WHERE g % 2 = 0; INSERT INTO fault_bank_odd $OPENED WHERE g % 2 = 1",
	"$BANK PARTITION BY LIST ((balance % 2)); CREATE TABLE fault_bank_odd PARTITION OF fault_bank (PRIMARY KEY (id)) FOR VALUES IN (1);
		CREATE TABLE fault_bank_even PARTITION OF fault_bank (PRIMARY KEY (id)) DEFAULT; INSERT INTO fault_bank $OPENED");

# Which checkers judge a workload's history.
my %CHECKERS = (
	append => 'append,session,staleness',
	serial => 'append,session,staleness',
	row => 'register',
	register => 'register',
	set => 'set',
	bank => 'bank',
	pair => 'pair',
	lock => 'lock',
	lease => 'lock',
	election => 'lock,election',
);

# SQLSTATEs that a client may meet under faults. Whatever else comes is a defect.
my $EXPECTED = qr/^(?:40001|40003|40P01|53100|55000|55P03|57014|57P0[123]|25P02|23514|08\w{3}|lost|Q0001)$/;

# There are leases that end while they are used. A ballot needs the clock, which stops on a full disk (doc/using/clocks.md).
my %EXPECTED_TOO = (lease => '22023', election => '22023', register => '58030');

# Those of a run that names none; lease and election by name.
sub workloads
{
	return qw(append serial row set bank pair lock);
}

sub new
{
	my ($class, %args) = @_;
	my $self = bless { tools => $ENV{PGQ_FAULT_TOOLS} // croak('PGQ_FAULT_TOOLS is not set') }, $class;
	my $way = $self->{defaults} = $args{defaults} // '';
	my $c = QuorumCluster->new(nodes => 0, prefix => $args{prefix}, faults => 1, wait_points => 1, databases => $args{databases},
		defaults => $way, conf => ($way ? '' : $HASTY_CONF . $QuorumCluster::COMPARING) . $CONF
			  . ($args{conf} // '') . "\n");

	croak 'a witness needs a setting' if $way && $args{witness};
	@$self{qw(pace one_writer)} = ($way ? $DEFAULT_PACE : 1, $way eq 'peers');
	$c->add_node(install_path => $args{install_path}) for 1 .. $args{nodes} // 3;
	$self->{cluster} = $c;
	$self->{witness} = ($c->nodes)[-1] if $args{witness};
	$self->{witness}->append_conf('postgresql.conf', "quorum.member_kind = witness\n") if $args{witness};
	$self->{links} = Links->new($c);
	$way eq 'peers' ? Defaults::form_by_peers($c) : $c->found(add_database => !$way);
	$c->ddl(sprintf "SELECT quorum.alter_member('%s', priority => 1)", $c->node(2)->name) if $args{witness};
	$self->create($SCHEMA . $BANKS[0]);
	$c->ddl("INSERT INTO fault_pair SELECT g / 2, g % 2, 100 FROM generate_series(0, 5) g;
		SELECT quorum.fence_table('fault_job', 'resource', 'token')");
	return $self;
}

# Where tables are designated one by one, this designates the new ones.
sub designate { Defaults::designate($_[0]{cluster}) if $_[0]{defaults} eq 'tables'; }

# Runs statements that create tables, which are replicated afterwards.
sub create
{
	my ($self, $sql) = @_;

	$self->{cluster}->ddl($sql);
	$self->designate;
}

# Clients go to these. Faults hit a witness like any other member.
sub data_nodes
{
	my ($self) = @_;

	return $self->{witness} ? $self->{cluster}->others($self->{witness}) : $self->{cluster}->nodes;
}

sub links_where { my $self = shift; $self->{links}->where(@_); }
sub mend { $_[0]{links}->mend; }

# --- faults: each does it, and returns what undoes it ---

sub pick { return $_[ int(rand(@_)) ]; }

# The writer or the leader when one can be named quickly, else anybody.
sub leader_or_any
{
	my ($self) = @_;
	my $c = $self->{cluster};

	for my $node ($c->alive)
	{
		my $name = $c->ask($node, sprintf 'SELECT %s FROM quorum.status', $self->{one_writer} ? 'writer' : 'leader');
		my ($leader) = grep { $_->name eq $name } $c->alive;
		return $leader if $leader;
	}
	return pick($c->alive);
}

sub processes_titled
{
	my ($self, $node, $title) = @_;

	return grep {
		my $in;
		open($in, '<', "/proc/$_/cmdline") && (readline($in) // '') =~ $title
	} $self->{cluster}->pids($node);
}

sub worker
{
	my ($self, $node, $which) = @_;

	return ($self->processes_titled($node, qr/pg_quorum $which worker/))[0];
}

# Backends of the clients, and not those of the test itself.
sub client_backends { return $_[0]->processes_titled($_[1], qr/\[local\]/); }

sub signal_clients
{
	my ($self, $signal) = @_;
	my $node = pick($self->{cluster}->nodes);

	for (1 .. 5)
	{
		my $pid = pick($self->client_backends($node));
		kill $signal, $pid if $pid;
		usleep(30_000);
	}
	return sub { };
}

sub kill_some
{
	my ($self, @victims) = @_;
	my $c = $self->{cluster};

	$c->kill9_postmaster($_) for grep { defined $_->{_pid} } @victims;	# the children outlive it for a moment
	$c->kill9(@victims);
	return sub { $c->restart(@victims) };
}

# A killed server lets clients in again while its workers are still starting.
sub start_slowly
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my $point = pick(qw(log-opening log-opened apply-starting));

	$c->kill9($node);
	$c->hold_at($node, $point);
	$c->restart($node);
	return sub { $c->release_at($node, $point) };
}

sub pause_some
{
	my ($self, @victims) = @_;
	my $c = $self->{cluster};

	$c->pause($_) for @victims;
	return sub { $c->resume($_) for @victims };
}

sub cut_off
{
	my ($self, $verb, @victims) = @_;
	my %out = map { $_->name => 1 } @victims;

	$self->links_where($verb, sub { !$out{ $_[0]->name } != !$out{ $_[1]->name } });
	return sub { $self->mend };
}

# A majority for everybody, and no two see the same one: neighbours in a ring.
# With three, one in the middle.
sub cut_ring
{
	my ($self, $verb) = @_;
	my @nodes = sort { rand() <=> 0.5 } $self->{cluster}->nodes;
	my %place = map { $nodes[$_]->name => $_ } 0 .. $#nodes;
	my $reach = @nodes > 3 ? int(@nodes / 4) || 1 : 1;

	$self->links_where($verb, sub {
		my $apart = abs($place{ $_[0]->name } - $place{ $_[1]->name });
		$apart = @nodes - $apart if @nodes > 3 && $apart > @nodes / 2;
		return $apart > $reach;
	});
	return sub { $self->mend };
}

sub set_clocks
{
	my ($self, $range_us) = @_;
	my $c = $self->{cluster};
	my $node = pick($c->nodes);

	$c->fault($node, clock => int((rand(2) - 1) * $range_us));
	return sub { $c->no_fault($node, 'clock') };
}

# The member has a prepared transaction, and comes back in the middle of a round of its apply worker.
sub cut_off_in_round
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my $offset = -s $node->logfile;

	$c->ask($node, q(BEGIN; INSERT INTO fault_prepared VALUES (0); PREPARE TRANSACTION 'away'));
	my $mend = $self->cut_off('refuse', $node);
	$c->hold_at($node, 'apply-before-sync');
	return sub {
		$mend->();
		QuorumCluster::poll(sub { $node->log_contains(qr/needs a table sync/, $offset) }, 3);    # it may need none
		$c->release_at($node, 'apply-before-sync');
		$c->wait_until('it has caught up, and the transaction has ended', sub {
			$c->ask(pick($self->data_nodes), q(ROLLBACK PREPARED 'away'));
			return $c->ask($node, q(SET quorum.read_consistency = strong;
				SELECT count(*) FROM (SELECT FROM fault_prepared WHERE run = 0 UNION ALL SELECT FROM pg_prepared_xacts WHERE gid = 'away') s)) eq '0';
		});
		ok(!$node->log_contains(qr/table sync failed: .*\n.*while deleting tuple .*"_prepared"/, $offset),
			'no table sync waits for a prepared transaction');
	};
}

# While a member is away the log moves on further than it is kept: it gets a table sync.
sub leave_behind
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my $victim = pick($c->nodes);
	my $near = pick(grep { $_ != $victim } $self->data_nodes);
	my @ways = (sub { $self->kill_some($victim) }, sub { $self->cut_off('refuse', $victim) });

	push @ways, sub { $self->cut_off_in_round($victim) } if grep { $_ == $victim } $self->data_nodes;
	my $undo = pick(@ways)->();

	for (1 .. 26)
	{
		my $round = ++$self->{filled};
		# no majority now: the log does not move on, and need not
		last unless $c->ask($near, "INSERT INTO fault_filler SELECT $round, i, repeat(md5((i * $round)::text), 32)
			FROM generate_series(1, 1024) i RETURNING 1");
	}
	$c->ask($near, 'DELETE FROM fault_filler');
	return $undo;
}

# A change of the schema, from any node, while everybody writes.
sub change_schema
{
	my ($self) = @_;
	my $table = $self->{altered} // pick(grep { !/filler/ } @TABLES);
	my $sql = pick(
		"ALTER TABLE $table ADD COLUMN IF NOT EXISTS more int DEFAULT 7",
		"ALTER TABLE $table DROP COLUMN IF EXISTS more",
		"CREATE INDEX IF NOT EXISTS ${table}_more ON $table (more)",
		'CREATE INDEX CONCURRENTLY IF NOT EXISTS fault_item_tag ON fault_item (tag, k)',
		'DROP INDEX CONCURRENTLY IF EXISTS fault_item_tag',
		'CREATE INDEX IF NOT EXISTS fault_set_e ON fault_set (e)',
		'DROP INDEX IF EXISTS fault_set_e');

	$sql = $self->{unnamed}->() if $self->{unnamed} && rand() < 0.5;
	$self->{cluster}->ask(pick($self->{cluster}->alive), $sql);
	return sub { };
}

# A repair of a table that needs none must change nothing that clients see.
sub repair_table
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my $source = pick($self->data_nodes);
	my $target = pick(grep { $_ != $source } $self->data_nodes);
	my $with_rows = join ' UNION ALL ', map { "SELECT '$_' WHERE EXISTS (SELECT FROM $_)" } @TABLES;
	my $table = $self->{altered} // pick(split /\n/, $c->ask($source, $with_rows))
	  // return sub { };

	$c->ask(pick($self->data_nodes), sprintf "SELECT quorum.resync_table('$table', source => '%s', target => '%s')", $source->name, $target->name);
	return sub { };
}

# A member replaces a function while it merges a long batch that calls it. Only workload merge has these objects.
sub change_during_merge
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my $slow = pick($self->data_nodes);

	$c->ask(pick(grep { $_ != $slow } $self->data_nodes),
		"INSERT INTO fault_visit SELECT gen_random_uuid(), '${\ $slow->name}' FROM generate_series(1, 80)");
	$c->ask($slow, 'CREATE OR REPLACE FUNCTION fault_version() RETURNS int IMMUTABLE RETURN ' . int rand 1000);
	return sub { };
}

# A new server joins under load. The links do not reach it, and it leaves at the end of the run.
sub join_member
{
	my ($self) = @_;
	my $c = $self->{cluster};

	return sub { } if !$self->{joined} || @{ $self->{joined} };
	my $node = $c->add_node(name => 'joined' . ++$self->{joins});
	$c->remove_node($node);
	$node->start;
	$node->safe_psql($DB, 'CREATE EXTENSION pg_quorum');
	$self->mend;
	$c->join_node($node, $c->wait_for_leader);
	push @{ $self->{joined} }, $node;
	return sub { };
}

sub signal_worker
{
	my ($self, $signal) = @_;
	my @workers = $self->processes_titled(pick($self->{cluster}->nodes), qr/: pg_quorum /);

	kill $signal, pick(@workers) if @workers;
	return sub { };
}

my %FAULTS = (
	join => sub { $_[0]->join_member },
	tablesync => sub { $_[0]->leave_behind },
	schema => sub { $_[0]->change_schema },
	repair => sub { $_[0]->repair_table },
	'slow-merge' => sub { $_[0]->change_during_merge },
	kill => sub { $_[0]->kill_some(pick($_[0]{cluster}->nodes)) },
	'kill-leader' => sub { $_[0]->kill_some($_[0]->leader_or_any) },
	'kill-all' => sub { $_[0]->kill_some($_[0]{cluster}->nodes) },
	'slow-start' => sub { $_[0]->start_slowly(rand() < 0.5 ? $_[0]->leader_or_any : pick($_[0]{cluster}->nodes)) },
	crash => sub {
		my ($self) = @_;
		my $node = pick($self->{cluster}->nodes);
		my $pid = rand() < 0.3 ? pick($self->client_backends($node)) :
		  $self->worker($node, pick('raft', 'apply'));
		kill 'KILL', $pid if $pid;
		return sub { };
	},
	terminate => sub { $_[0]->signal_clients('TERM') },
	cancel => sub { $_[0]->signal_clients('INT') },
	# The workers that it has started live on.
	'terminate-worker' => sub { $_[0]->signal_worker('TERM') },
	'cancel-worker' => sub { $_[0]->signal_worker('INT') },
	# no space for the log; then a disk that fails, after which only a restart helps
	full => sub {
		my ($self) = @_;
		my $node = rand() < 0.5 ? $self->leader_or_any : pick($self->{cluster}->nodes);
		$self->{cluster}->fault($node, 'full');
		return sub { $self->{cluster}->no_fault($node, 'full') };
	},
	eio => sub {
		my ($self) = @_;
		my $c = $self->{cluster};
		my $node = rand() < 0.5 ? $self->leader_or_any : pick($c->nodes);
		$c->fault($node, 'eio');
		return sub {
			$c->kill9($node);
			$c->no_fault($node, 'eio');
			$c->restart($node);
		};
	},
	restart => sub {
		my ($self) = @_;
		my $node = pick($self->{cluster}->nodes);
		$node->stop('fast', fail_ok => 1) or $self->{cluster}->kill9($node);
		return sub { $self->{cluster}->restart($node) };
	},
	pause => sub { $_[0]->pause_some(pick($_[0]{cluster}->nodes)) },
	'pause-leader' => sub { $_[0]->pause_some($_[0]->leader_or_any) },
	# for so long that the watermark goes on without the member, and its locks are revoked
	absence => sub {
		my ($self) = @_;
		my $node = pick($self->data_nodes);
		my $undo = rand() < 0.5 ? $self->pause_some($node) : $self->cut_off('cut', $node);
		usleep(5_000_000 * $self->{pace});
		return $undo;
	},
	# for longer than anybody waits for it
	'pause-raft' => sub {
		my ($self) = @_;
		my $node = $self->leader_or_any;
		my $pid = $self->worker($node, 'raft');
		kill 'STOP', $pid if $pid;
		usleep(2_000_000 + int(rand(2_000_000)));
		return sub { kill 'CONT', $pid if $pid };
	},
	'pause-worker' => sub {
		my ($self) = @_;
		my $pid = $self->worker(pick($self->{cluster}->nodes), pick('raft', 'apply'));
		kill 'STOP', $pid if $pid;
		return sub { kill 'CONT', $pid if $pid };
	},
	transfer => sub {
		my ($self) = @_;
		my ($from, $to) = map { pick($self->{cluster}->alive) } 1 .. 2;
		$self->{cluster}->ask($from, sprintf "SELECT quorum.%s('%s')",
			$self->{one_writer} ? pick('move_writer', 'transfer_leadership') : 'transfer_leadership', $to->name);
		return sub { };
	},
	isolate => sub { $_[0]->cut_off(pick('cut', 'refuse'), pick($_[0]{cluster}->nodes)) },
	'isolate-leader' => sub { $_[0]->cut_off(pick('cut', 'refuse'), $_[0]->leader_or_any) },
	halves => sub {
		my ($self) = @_;
		my @nodes = sort { rand() <=> 0.5 } $self->{cluster}->nodes;
		$self->cut_off(pick('cut', 'refuse'), @nodes[ 0 .. int($#nodes / 2) ]);
	},
	# nobody hears the victim, or it hears nobody, or one link fails one way
	'one-way' => sub {
		my ($self) = @_;
		my ($way, $a) = (int(rand(3)), $self->leader_or_any);
		my $b = pick($self->{cluster}->others($a));
		$self->links_where(pick('cut', 'refuse'), sub {
			return $way == 0 ? $_[0] == $a : $way == 1 ? $_[1] == $a : $_[0] == $a && $_[1] == $b;
		});
		return sub { $self->mend };
	},
	ring => sub { $_[0]->cut_ring(pick('cut', 'refuse')) },
	silence => sub {
		my ($self) = @_;
		$self->links_where('cut', sub { 1 });
		return sub { $self->mend };
	},
	reset => sub {
		my ($self) = @_;
		$self->links_where('reset', sub { rand() < 0.7 });
		return sub { };
	},
	slow => sub {
		my ($self) = @_;
		my $ms = pick(5, 40, 200);
		$self->links_where('slow', sub { rand() < 0.7 }, $ms);
		return sub { $self->mend };
	},
	clock => sub { $_[0]->set_clocks(300_000) },
	'clock-far' => sub { $_[0]->set_clocks(20_000_000) },
);

# Those that leave all processes as they are.
my %OF_LINKS = map { $_ => 1 } qw(isolate isolate-leader halves one-way ring silence reset slow);

# Names that stand for several.
my %GROUPS = (
	none => [],
	crashes => [qw(kill kill-leader kill-all slow-start crash restart eio)],
	disks => [qw(full eio)],
	pauses => [qw(pause pause-leader pause-worker pause-raft)],
	partitions => [qw(isolate isolate-leader halves one-way ring silence reset)],
	clocks => [qw(clock clock-far)],
);
$GROUPS{all} = [ sort grep { !/^(?:absence|clock-far|tablesync|join|slow-merge)$/ } keys %FAULTS ];

sub faults_named
{
	my ($self, @names) = @_;

	return map {
		$GROUPS{$_} ? @{ $GROUPS{$_} } : $FAULTS{$_} ? $_
		  : croak "no fault $_; there are " . join ' ', sort(keys %FAULTS, keys %GROUPS)
	} @names;
}

sub now_us { return int(QuorumCluster::now() * 1e6); }

sub note_fault
{
	my ($self, $what) = @_;

	push @{ $self->{events} }, [ now_us(), $what ];
}

# Random faults until the time is over; all is whole again in the end. Often two
# at once: then one of them is of the network, and the other one of any kind.
# Where the workload has a second cluster, each fault strikes one of the two.
sub torment
{
	my ($self, $until, @names) = @_;
	my @links = grep { $OF_LINKS{$_} } @names;

	while (QuorumCluster::now() < $until)
	{
		if (!@names)
		{
			usleep(100_000);
			next;
		}
		my @now = (@links && rand() < 0.4 ? pick(@links) : (), pick(@names));
		my @undo;
		$self->note_fault("@now begins");
		for my $name (@now)
		{
			unshift @undo, $FAULTS{$name}->($self->{far} && rand() < 0.6 ? $self->{far} : $self);
			usleep(int(rand(400_000))) if @now > 1;
		}
		usleep($self->{pace} * int(rand() < 0.3 ? rand(4_000_000) : rand(1_500_000)));
		$self->note_fault("@now ends");
		# what is first is not always what was last
		@undo = reverse @undo if rand() < 0.5;
		$_->() for @undo;
		$self->note_fault("@now undone");
		usleep(int(rand() < 0.3 ? rand(50_000) : rand(1_200_000)));
	}
	$self->note_active_times;
}

# --- one run ---

# A line of the client, or undef past the bound.
sub client_says
{
	my ($self, $client, $bound_s) = @_;
	my $end = QuorumCluster::now() + $bound_s;

	while ($client->{buffer} !~ /\n/)
	{
		my $left = $end - QuorumCluster::now();
		return undef if $left <= 0 || !IO::Select->new($client->{out})->can_read($left);
		return undef unless sysread $client->{out}, $client->{buffer}, 65536, length $client->{buffer};
	}
	$client->{buffer} =~ s/^(.*)\n//;
	return $1;
}

sub levels
{
	my ($self, $workload) = @_;

	return 'eventual' unless $self->{has_levels} //= $self->{cluster}->ask($self->{cluster}->node(1),
		"SELECT count(*) FROM pg_settings WHERE name = 'quorum.read_consistency'");
	return $self->{defaults} || $workload =~ /^(?:row|register)$/ ? 'strong'
	  : 'eventual,bounded,ryw,causal,strong';
}

# Seconds between two times in which no fault was at work.
sub calm_us
{
	my ($self, $from, $to) = @_;
	my $calm = $to - $from;

	for my $fault (@{ $self->{active} })
	{
		my ($begin, $end) = @$fault;
		$begin = $from if $begin < $from;
		$end = $to if $end > $to;
		$calm -= $end - $begin if $end > $begin;
	}
	return $calm;
}

# From when to when each fault was at work, for calm_us().
sub note_active_times
{
	my ($self) = @_;
	my $open;

	$self->{active} = [];
	for my $event (@{ $self->{events} })
	{
		$open = $event->[0] if $event->[1] =~ /begins/;
		push @{ $self->{active} }, [ $open, $event->[0] ] if $event->[1] =~ /undone/;
	}
}

# Was a fault at work between these times, in seconds? A member needs a moment to get back
# after one.
sub was_disturbed
{
	my ($self, $from_s, $to_s) = @_;

	return scalar grep { $_->[0] < $to_s * 1e6 && $_->[1] > ($from_s - 1) * 1e6 }
	  @{ $self->{active} };
}

# What a history comes to: counts, and the longest time without success by node,
# and without success or fault.
sub summary
{
	my ($self, $file, $begin_us, $end_us) = @_;
	my (%count, %last, %gap, %calm, %nodes, @done);

	$count{$_} = 0 for qw(ok fail info);
	open my $in, '<', $file or croak "$file: $!";
	while (my $line = <$in>)
	{
		my (undef, undef, $node, undef, $end, $outcome, $level) = split ' ', $line;
		next if $level =~ /^final/;
		$count{$outcome}++;
		push @done, [ $end, $node ] if $outcome eq 'ok';
		$nodes{$node} = 1;
	}
	close $in;
	for my $at ((sort { $a->[0] <=> $b->[0] } @done), map { [ $end_us, $_ ] } keys %nodes)
	{
		for my $who ($at->[1], 'anywhere')
		{
			my $since = $last{$who} // $begin_us;
			my $gap = $at->[0] - $since;
			$gap{$who} = $gap if $gap > ($gap{$who} // 0);
			$last{$who} = $at->[0];
			next if $gap <= ($calm{$who}[0] // 0);
			my $calm = $self->calm_us($since, $at->[0]);
			$calm{$who} = [ $calm, $since - $begin_us ] if $calm > ($calm{$who}[0] // 0);
		}
	}
	my $gaps = join ', ', map { sprintf '%s %.1f s, calm %.1f s (from %.1f s on)', $_, $gap{$_} / 1e6,
		($calm{$_}[0] // 0) / 1e6, ($calm{$_}[1] // 0) / 1e6 } sort keys %gap;
	return "$count{ok} ok, $count{fail} failed, $count{info} unknown; longest without success: $gaps";
}

# The clients have gone: nothing is held any more, no lease is open.
sub locks_left
{
	my ($self) = @_;
	my $c = $self->{cluster};

	for my $node ($c->nodes)
	{
		my $left;
		QuorumCluster::poll(sub {
			$left = $c->ask($node, q(SELECT (SELECT count(*) FROM quorum.locks) + (SELECT count(*) FROM quorum.leases)));
			return $left eq '0';
		}, 60) or return $node->name . " shows $left locks and leases that nobody has";
	}
	return ();
}

# All these members, beginning with the first, as an application names them to find the writer.
sub host_list
{
	my ($first, @all) = @_;
	my @nodes = ($first, grep { $_ != $first } @all);

	return sprintf "host=%s port=%s dbname=$DB target_session_attrs=read-write",
	  join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes);
}

# A prepared transaction stays open for the whole run.
sub begin_one_writer
{
	my ($self) = @_;
	my $c = $self->{cluster};

	$c->ddl(q(SELECT quorum.set_writers('one')));
	$c->writer->safe_psql($DB, "BEGIN; INSERT INTO fault_prepared VALUES ($self->{runs}); PREPARE TRANSACTION 'fault'");
}

# What is wrong, if anything.
sub end_one_writer
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my $committed = QuorumCluster::poll(sub {
		my $writer = $c->writer;
		$c->ask($writer, q(COMMIT PREPARED 'fault'));
		return $c->ask($writer, "SELECT count(*) FROM fault_prepared WHERE run = $self->{runs}");
	});

	$c->ddl(q(SELECT quorum.set_writers('all')));
	return $committed ? () : 'the prepared transaction is lost';
}

# Has one outlasted quorum.max_member_lag? A member that it held back is then out of service.
sub had_long_fault
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my $limit_us = 1000 * $c->node(1)->safe_psql($DB, q(SELECT setting FROM pg_settings WHERE name = 'quorum.max_member_lag'));
	my @times = map { $_->[0] } @{ $self->{events} };

	return scalar grep { $times[$_] - $times[ $_ - 1 ] > $limit_us } 1 .. $#times;
}

# Starts test/long/fault/client with these options. Its connections go to the nodes, or by host
# lists to the writer.
sub start_client
{
	my ($self, $workload, $options, $uses_host_lists, @nodes) = @_;
	my %client = (workload => $workload, buffer => '', states => {},
		file => "$PostgreSQL::Test::Utils::tmp_check/$workload-$$-" . ++$histories . '.hist');

	$client{pid} = open2($client{out}, $client{in}, "$self->{tools}/client",
		'-w', $workload, '-o', $client{file}, @$options,
		map { $_->name . '=' . ($uses_host_lists ? host_list($_, @nodes) : $_->connstr($DB)) }
		  @nodes);
	return \%client;
}

# This and the next return what is wrong.
sub stop_client
{
	my ($self, $client) = @_;

	syswrite $client->{in}, "stop\n";
	return ($self->client_says($client, 60) // '') eq 'stopped' ? () : 'the clients do not end';
}

# Has every node read once more, and the history checked. The function tells whether a SQLSTATE and
# its text are a proper answer.
sub judge_client
{
	my ($self, $client, $is_expected) = @_;
	my @check = ("$self->{tools}/check", '-t', 100 * $ACCOUNTS, $CHECKERS{ $client->{workload} },
		$client->{file});
	my @wrong;

	syswrite $client->{in}, "final\n";
	while (defined(my $line = $self->client_says($client, 60)))
	{
		last if $line eq 'done';
		my ($state, $count, $text) = $line =~ /^state (\S+) (\d+) ?(.*)$/ or next;
		$client->{states}{$state} = $count;
		push @wrong, "SQLSTATE $state: $text" if !$is_expected->($state, $text);
	}
	close $client->{in};
	waitpid $client->{pid}, 0;
	push @wrong, 'no final read of all nodes' if $?;

	my $verdict = `@check 2>&1`;
	return @wrong, $? ? split /\n/, $verdict : ();
}

# Faults for so long. Returns when all is whole again, with the times of beginning and end.
sub torment_and_heal
{
	my ($self, $seconds, @faults) = @_;
	my $begin_us = now_us();

	$self->{events} = [];
	$self->torment(QuorumCluster::now() + $seconds, @faults);
	$self->mend;
	$self->{cluster}->wait_for_leader;
	$self->{cluster}->writer if $self->{one_writer};
	# each node answers again before the clients end
	usleep(300_000);
	return ($begin_us, now_us());
}

# Says what has happened in a run. One test: nothing is wrong, and no server has logged a crash of
# its own.
sub report
{
	my ($self, $what, $seed, $client, $begin_us, $end_us, @wrong) = @_;
	my ($file, $states) = @$client{qw(file states)};
	my %seen;

	open my $out, '>', "$file.faults" or croak "$file.faults: $!";
	printf $out "%d %.3f %s\n", $_->[0], ($_->[0] - $begin_us) / 1e6, $_->[1]
	  for @{ $self->{events} };
	close $out;
	$seen{$_}++ for map { $_->[1] =~ /^(.*) begins/ ? split(' ', $1) : () } @{ $self->{events} };
	diag("$what, seed $seed: " . $self->summary($file, $begin_us, $end_us));
	diag('    faults: ' . join(', ', map { "$_ $seen{$_}" } sort keys %seen)) if %seen;
	diag('    errors: ' . join(', ', map { "$_ $states->{$_}" } sort keys %$states)) if %$states;
	for my $node ($self->{cluster}->nodes)
	{
		my @lines = grep { /PANIC|TRAP:|was terminated by signal (?:6|7|8|11)\b/ }
		  split /\n/, slurp_file($node->logfile);
		push @wrong, $node->name . " logged: $lines[0]"
		  if @lines > ($self->{logged}{ $node->name } // 0);
		$self->{logged}{ $node->name } = @lines;
	}
	push @wrong, Defaults::settings_made($self->{cluster}) if $self->{defaults};
	ok(!@wrong, "$what: nothing wrong (seed $seed)")
	  or diag(join "\n", @wrong[ 0 .. ($#wrong > 80 ? 80 : $#wrong) ], "the history: $file");
	return !@wrong;
}

# workload => name; faults => [...]; seconds => n; seed => n; clients => n;
# levels => 'strong,...'; idle => how many members get no clients. One test.
# one_writer => 1: clients have a host list and no read level, and all their reads must be strong.
# With lie => 1 that is asked although all members write.
sub run
{
	my ($self, %args) = @_;
	my $c = $self->{cluster};
	my $workload = $args{workload};
	my $seed = $args{seed} // int(rand(2**31));
	my @faults = $self->faults_named(@{ $args{faults} // ['all'] });
	my $what = sprintf '%s under %s', $workload, join ' ', @{ $args{faults} // ['all'] };

	$self->{runs}++;
	srand($seed);
	# In a third of the runs, the flushes of the log are slow enough to overlap.
	$seed % 3 == 0 ? $c->fault($_, 'slow') : $c->no_fault($_, 'slow') for $c->nodes;
	# a later run numbers its keys again
	$c->node(1)->safe_psql($DB, join ';', map { "DELETE FROM $_" } grep { !/bank|pair/ } @TABLES);
	$self->create('DROP TABLE fault_bank_odd, fault_bank; ' . $BANKS[ $seed % @BANKS ])
	  if $workload eq 'bank';
	$_->safe_psql($DB, 'SET allow_system_table_mods = on; DELETE FROM quorum.register')
	  for $c->alive;
	$c->settle;
	# or one that is killed, and then cannot open its log, shows the rows of the last run
	$_->safe_psql($DB, 'CHECKPOINT') for $c->alive;
	my @served = $self->data_nodes;
	for (1 .. $args{idle} // 0)
	{
		my $leader = $c->wait_for_leader;
		my $idle = pick(grep { $_ != $leader } @served);
		@served = grep { $_ != $idle } @served;
	}
	local $self->{one_writer} = $args{one_writer} && !$args{lie};
	$self->begin_one_writer if $self->{one_writer};
	$what .= ' with one writer' if $args{one_writer};
	my $forgets = grep { /kill|slow-start|crash|eio|tablesync/ } @faults;
	my $client = $self->start_client($workload, [
		$self->{defaults} ? '-n' : $args{one_writer} ? '-d' : $forgets ? ()
		  : '-a', $args{lie} ? '-e' : (),
		'-c', $args{clients} // 2 * (my @n = $c->nodes), '-s', $seed,
		'-l', $args{one_writer} ? 'strong' : $args{levels} // $self->levels($workload) ],
		$args{one_writer}, @served);
	my @times = $self->torment_and_heal($args{seconds}, @faults);
	my @wrong = $self->stop_client($client);
	push @wrong, $self->end_one_writer if $self->{one_writer};
	$c->settle;
	my $may_lag = $self->had_long_fault;
	push @wrong, $self->judge_client($client, sub {
		my ($state, $text) = @_;

		return $state =~ $EXPECTED || $state eq ($EXPECTED_TOO{$workload} // '')
		  || $may_lag && $state eq '25006' && $text =~ /too far behind/;
	});
	my $good = $self->report($what, $seed, $client, @times, @wrong, $self->locks_left);
	$c->settle;
	$c->tables_equal([ @TABLES, @OWN_TABLES ], "$what: all servers agree", $self->data_nodes);
	$c->tables_equal([ grep { /^quorum\.lock_/ } @OWN_TABLES ], "$what: the witness has the locks") if $self->{witness};
	return $good;
}

sub default_clients { return $_[0]{default_clients} //= DefaultClients->new($_[0]); }

# The workload "defaults" (DefaultClients.pm). It takes faults, seconds, seed and lie as run() does.
# With findings => [], defects go there and fail no test.
sub run_defaults
{
	my ($self, %args) = @_;
	my ($c, $clients) = ($self->{cluster}, $self->default_clients);
	my $what = "registers, a queue and ids under @{ $args{faults} }";
	my @faults = $self->faults_named(map { $_ eq 'all' ? qw(all absence) : $_ } @{ $args{faults} });

	srand($args{seed});
	$clients->start($args{seed}, lie => $args{lie});
	my @times = $self->torment_and_heal($args{seconds}, @faults);
	my @wrong = $clients->stop;

	# A member refuses writes with 25006 if it is not the writer, or far behind.
	push @wrong, $clients->judge(sub { $_[0] =~ $EXPECTED || $_[0] eq '25006' }), $self->locks_left;
	push @{ $args{findings} }, splice @wrong if $args{findings};
	my $good = $self->report($what, $args{seed}, $clients->{registers}, @times, @wrong);
	diag('    ' . $clients->summary);
	return $c->tables_equal(\@DefaultClients::TABLES, "$what: all servers agree", $self->data_nodes)
	  && $good;
}

# Workloads that are SQL scripts: clients on all nodes run theirs again and again, under
# faults, and a query finds what must not be. begin: what it needs, once; again: before each later run; client => SQL of
# one round; far: the settings of a second cluster; gather: collects the history; ended: true when everything has come to rest; wrong: rows are defects.
# In Perl, sessions returns further clients, each as the sub of one round, and judge returns defects in the place of wrong.
# Faults wait for is_going, so that even a short run has something to judge.
my %SCRIPTS = (
	booking => FaultBookings::workload(),
	saga => {
		begin => sub {
			my ($c) = @_;
			$c->ddl(q(CREATE TABLE fault_effect (key text COLLATE "C", n int, PRIMARY KEY (key, n));
				CREATE FUNCTION fault_do(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$ BEGIN
					INSERT INTO public.fault_effect VALUES (ctx->>'key', 1);
					IF hashtext(ctx->>'key') % 7 = 0 OR random() < 0.1 THEN RAISE 'no luck'; END IF;
					RETURN NULL; END $f$;
				CREATE FUNCTION fault_undo(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $f$
					INSERT INTO public.fault_effect VALUES (ctx->>'key', -1) RETURNING NULL::jsonb $f$));
		},
		client => q(SELECT 'saga' || (random() * 1000000)::int AS saga \gset
			SELECT quorum.start_saga(:'saga', array_fill('fault_do'::text, '{3}'), array_fill('fault_undo'::text, '{3}'));
			CALL quorum.run_saga(:'saga');),
		ended => q(SELECT NOT EXISTS (SELECT FROM quorum.saga WHERE state NOT IN ('done', 'compensated'))),
		wrong => q(SELECT saga, step, t.state, done, undone FROM quorum.saga_step t
			JOIN quorum.saga s ON s.name = saga
			CROSS JOIN LATERAL (SELECT count(*) FILTER (WHERE n = 1) AS done, count(*) FILTER (WHERE n = -1) AS undone
				FROM fault_effect WHERE key = saga || '/' || step) e
			WHERE done <> (t.state IN ('done', 'undone'))::int OR undone <> (t.state = 'undone')::int
				OR s.state = 'done' AND t.state <> 'done' OR s.state = 'compensated' AND t.state = 'done'),
		tables => [qw(fault_effect quorum.saga quorum.saga_step)],
	},
	watermark => FaultWatermark::workload(),
	causal => FaultCausal::workload(),
	# Money goes from this cluster to a second one, and to a plain server.
	'two-phase' => {
		far => "max_prepared_transactions = 50\n",
		begin => sub {
			my ($c, $far) = @_;
			my $table = 'CREATE TABLE fault_account (id int PRIMARY KEY, amount int); INSERT INTO fault_account SELECT generate_series(0, 9), 0';
			my $plain = PostgreSQL::Test::Cluster->new('plain');
			my %servers = (far => [ $far->nodes ], plain => [$plain]);

			$plain->init;
			$plain->append_conf('postgresql.conf', "max_prepared_transactions = 50\n");
			$plain->start;
			$plain->safe_psql($DB, $table);
			$far->ddl($table);
			$c->ddl("$table; CREATE EXTENSION postgres_fdw");
			for my $name (sort keys %servers)
			{
				my @nodes = @{ $servers{$name} };

				$c->ddl(sprintf qq(CREATE SERVER $name FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname '$DB', connect_timeout '2');
					CREATE USER MAPPING FOR CURRENT_USER SERVER $name; CREATE USER MAPPING FOR quorum_admin SERVER $name;
					CREATE FOREIGN TABLE fault_$name (id int, amount int) SERVER $name OPTIONS (table_name 'fault_account')),
					join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes));
			}
		},
		client => q(SELECT (random() * 9)::int AS id, (random() * 9)::int AS there, CASE WHEN random() < 0.8 THEN 'far' ELSE 'plain' END AS server \gset
			BEGIN;
			UPDATE fault_account SET amount = amount - 1 WHERE id = :id;
			SELECT quorum.execute_on(:'server', format('SET lock_timeout = ''2s''; UPDATE fault_account SET amount = amount + 1 WHERE id = %s', :there));
			COMMIT;),
		ended => q(SELECT NOT EXISTS (SELECT FROM quorum.prepared_xacts)),
		wrong => q(SELECT * FROM (SELECT sum(amount) AS near FROM fault_account) n, (SELECT sum(amount) AS far FROM fault_far) f,
			(SELECT sum(amount) AS plain FROM fault_plain) p WHERE near + far + plain <> 0 OR far = 0),
		faults => [qw(all tablesync)],
		altered => 'fault_account',
		tables => ['fault_account'],
	},
	# Each transaction notes what it did in an ordinary table of its member, so that the
	# history is exactly what was committed there. Rows from 20 on are deleted at times.
	merge => {
		begin => sub {
			$_[0]->node(1)->safe_psql($DB, q(
				CREATE TABLE fault_cart (id int PRIMARY KEY, v uuid, n quorum.counter DEFAULT 0, tags quorum.tags DEFAULT '{}');
				INSERT INTO fault_cart SELECT generate_series(0, 39);
				SELECT quorum.add_table('fault_cart', asynchronous => true);
				CREATE FUNCTION fault_version() RETURNS int IMMUTABLE RETURN 0;
				CREATE FUNCTION fault_nap(member text) RETURNS int IMMUTABLE STRICT LANGUAGE sql AS $f$
					SELECT count(pg_sleep(0.1)) * 0 FROM pg_stat_get_activity(pg_backend_pid())
					WHERE backend_type = 'pg_quorum merge worker' AND member = current_setting('quorum.node_name') $f$;
				CREATE TABLE fault_visit (id uuid PRIMARY KEY, slow_on text, nap int GENERATED ALWAYS AS (fault_nap(slow_on)) STORED,
					version int GENERATED ALWAYS AS (fault_version()) STORED);
				SELECT quorum.add_table('fault_visit', asynchronous => true);
				CREATE TABLE fault_indexed (id int); CREATE INDEX ON fault_indexed (id);
				CREATE TABLE fault_naming (id uuid PRIMARY KEY, named regclass); SELECT quorum.add_table('fault_naming', asynchronous => true);
				CREATE TABLE fault_moving (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), mover text);
				INSERT INTO fault_moving (mover) VALUES ('n1'), ('n2');
				SELECT quorum.add_table('fault_moving', asynchronous => true);
				CREATE TABLE fault_written (id int, v uuid, replaced uuid);
				CREATE TABLE fault_history (LIKE fault_written);
				SELECT quorum.remove_table('fault_written'); SELECT quorum.remove_table('fault_history');
				CREATE PROCEDURE fault_write(k int) LANGUAGE plpgsql AS $f$
				DECLARE
					old fault_cart := (SELECT c FROM fault_cart c WHERE id = k FOR UPDATE);
					value uuid := CASE WHEN k < 20 OR random() < 0.8 THEN gen_random_uuid() END;
				BEGIN
					IF old.id IS NULL THEN INSERT INTO fault_cart VALUES (k, value);
					ELSIF value IS NULL THEN DELETE FROM fault_cart WHERE id = k;
					ELSE UPDATE fault_cart SET v = value, n = n + 1, tags = tags || left(value::text, 13) WHERE id = k;
					END IF;
					INSERT INTO fault_written VALUES (k, value, old.v);
					INSERT INTO fault_visit VALUES (gen_random_uuid());
					INSERT INTO fault_naming SELECT gen_random_uuid(), indexrelid FROM pg_index WHERE indrelid = 'fault_indexed'::regclass;
				END $f$));
		},
		# Each change carries its whole set, so sets that went on growing would outrun any merge.
		again => sub {
			my ($c, @nodes) = @_;

			$_->safe_psql($DB, 'DELETE FROM fault_written') for @nodes;
			$c->node(1)->safe_psql($DB, q(UPDATE fault_cart SET n = 0, tags = '{}'));
			$c->merged;
		},
		client => qq(BEGIN; CALL fault_write((random() * 19)::int); CALL fault_write((20 + random() * 19)::int); COMMIT; SELECT pg_sleep(0.03);\n) x 5
		  . q(UPDATE fault_moving SET id = DEFAULT WHERE mover = current_setting('quorum.node_name');
			INSERT INTO fault_written SELECT -1 FROM (SELECT FROM fault_moving WHERE (SELECT pg_sleep(0.03)) IS NOT NULL
				AND mover = CASE current_setting('quorum.node_name') WHEN 'n1' THEN 'n2' ELSE 'n1' END FOR SHARE) locked HAVING count(*) <> 1;),
		rising => 'SELECT array_agg(n ORDER BY id) FROM fault_cart WHERE id < 20',
		gather => sub {
			my ($c, @nodes) = @_;
			my $rows = join '', map { "$_\n" } grep { length } map { $_->safe_psql($DB, 'COPY fault_written TO STDOUT') } @nodes;

			$c->merged;
			$c->node(1)->safe_psql($DB, "DELETE FROM fault_history; COPY fault_history FROM STDIN;\n$rows\\.\n");
		},
		ended => 'SELECT NOT EXISTS (SELECT FROM quorum.async_row)',
		wrong => q(SELECT id, 'counter or set' FROM fault_cart c WHERE id < 20
				AND (n <> cardinality(tags) OR n <> (SELECT count(*) FROM fault_history h WHERE h.id = c.id))
			UNION ALL (
				SELECT id, v::text FROM fault_history WHERE v IS NOT NULL
					AND id NOT IN (SELECT (key->'id')::int FROM quorum.conflicts WHERE table_name = 'fault_cart' GROUP BY 1 HAVING count(*) >= 100)
				EXCEPT SELECT id, v::text FROM fault_cart
				EXCEPT SELECT id, replaced::text FROM fault_history
				EXCEPT SELECT (key->'id')::int, lost->>'v' FROM quorum.conflicts WHERE table_name = 'fault_cart')
			UNION ALL SELECT 0, reason FROM quorum.conflicts WHERE kind = 'rejected' AND table_name <> 'fault_naming'
			UNION ALL SELECT 0, node_name || ' is marked for ' || rel FROM quorum.differences
			UNION ALL SELECT DISTINCT id, 'a row with a new key was missed, or seen twice' FROM fault_history WHERE id = -1
			UNION ALL SELECT 0, 'nothing was written' WHERE NOT EXISTS (TABLE fault_history)),
		faults => [qw(crashes terminate-worker terminate-worker cancel-worker cancel-worker partitions pauses clocks tablesync tablesync join join join schema schema schema slow-merge)],
		altered => 'fault_cart',
		# a statement that changes how a table is merged, and does not name it
		unnamed => sub {
			sprintf pick('CREATE OR REPLACE FUNCTION fault_version() RETURNS int IMMUTABLE RETURN %d',
				q(DO $$ BEGIN EXECUTE (SELECT 'ALTER INDEX ' || indexrelid::regclass || ' RENAME TO fault_index_%d'
					FROM pg_index WHERE indrelid = 'fault_indexed'::regclass); END $$)), rand 1000;
		},
		tables => [qw(fault_cart fault_visit fault_naming fault_moving quorum.conflicts)],
	},
);

my $TWICE = q(SELECT backend_type FROM pg_stat_activity WHERE backend_type ~ '^pg_quorum (feed|merge|trial|writer) worker'
	GROUP BY 1 HAVING count(*) > 1);

# One session after the other reads an array of numbers, and writes nothing that would flush the WAL.
sub start_reader
{
	my ($node, $query, $file) = @_;

	return IPC::Run::start([ 'sh', '-c', 'while [ -e "$2.running" ]; do psql -XqAt -d "$1" -c "$3" -c "$3" -c "$3"; sleep 0.02; done', 'sh',
		$node->connstr($DB), $file, $query ], '>', "$file." . $node->name, '2>>', "$file.err");
}

sub start_session
{
	my ($round, $file) = @_;
	my $seed = int(rand(2**31));

	return IPC::Run::start(sub { srand($seed); $round->() while -e "$file.running"; }, '2>>', "$file.err");
}

sub read_that_fell
{
	my ($node, $file) = @_;
	my @reads = split /\n/, slurp_file("$file." . $node->name);

	return 'nothing was read' unless @reads;
	for my $i (1 .. $#reads)
	{
		my ($before, $after) = map { [/\d+/g] } @reads[ $i - 1, $i ];

		return "$reads[$i - 1], then $reads[$i]" if grep { ($after->[$_] // -1) < $before->[$_] } 0 .. $#$before;
	}
	return '';
}

# With findings => [], defects go there and fail no test.
sub run_script
{
	my ($self, %args) = @_;
	my ($c, $workload) = ($self->{cluster}, $SCRIPTS{ $args{workload} });
	my $file = "$PostgreSQL::Test::Utils::tmp_check/$args{workload}-$$.sql";
	my $what = sprintf '%s under %s (seed %d)', $args{workload}, join(' ', @{ $args{faults} }), $args{seed};

	return $self->run_defaults(%args, lie => $ENV{FAULT_LIE}) ? 1 : 0
	  if $args{workload} eq 'defaults';
	return undef unless $workload;
	local $self->{altered} = $workload->{altered};
	local $self->{unnamed} = $workload->{unnamed};
	local $self->{joined} = [];
	local $self->{far} = $workload->{far} && ($self->{second} //= FaultRun->new(prefix => 'far', conf => $workload->{far}));
	my $far = $self->{far} && $self->{far}{cluster};
	$self->{far}{altered} = $workload->{altered} if $far;
	srand($args{seed});
	$workload->{again}->($c, $self->data_nodes) if $workload->{again} && $workload->{begun};
	$workload->{begin}->($c, $far) unless $workload->{begun}++;
	$self->designate;
	$c->settle;
	append_to_file($file, $workload->{client} // '') unless -e $file;
	my @rounds = $workload->{sessions} ? $workload->{sessions}->($c, $self->data_nodes) : ();
	append_to_file("$file.running", '');
	my @clients = map { IPC::Run::start([ 'sh', '-c', 'while [ -e "$2.running" ]; do psql -XqAt -d "$1" -f "$2" || sleep 0.1; done', 'sh',
		$_->connstr($DB), $file ], '>', '/dev/null', '2>>', "$file.err") } ($self->data_nodes) x ($workload->{client} ? 2 : 0);
	push @clients, map { start_session($_, $file) } @rounds;
	my @watched = $workload->{rising} ? $self->data_nodes : ();
	push @clients, map { start_reader($_, $workload->{rising}, $file) } @watched;
	$c->wait_until('the clients have begun', sub { $workload->{is_going}->($c) }) if $workload->{is_going};
	$args{faults} = $workload->{faults} if $workload->{faults} && "@{ $args{faults} }" eq 'all';
	$self->torment(QuorumCluster::now() + $args{seconds}, $self->faults_named(@{ $args{faults} }));
	$_->mend for $self, $self->{far} || ();
	push @{ $c->{nodes} }, @{ $self->{joined} };
	$c->wait_for_leader;
	unlink "$file.running";
	$_->finish for @clients;
	$c->settle;
	$workload->{gather}->($c, $self->data_nodes) if $workload->{gather};
	$c->comes_to_be($c->node(1), $workload->{ended}, 't', "$what: everything ends");
	$c->comes_to_be($_, $TWICE, '', "$what: no worker runs twice on " . $_->name) for $self->data_nodes;
	if ($far)
	{
		$far->comes_to_be($_, 'SELECT count(*) FROM pg_prepared_xacts', 0, "$what: nothing stays prepared on " . $_->name) for $far->nodes;
		$far->settle;
		$far->tables_equal($workload->{tables}, "$what: all servers of the second cluster agree");
	}
	my @wrong = $workload->{judge} ? $workload->{judge}->($c, $self->data_nodes) : $c->node(1)->safe_psql($DB, "SET jit = off; $workload->{wrong}");
	push @{ $args{findings} }, splice @wrong if $args{findings};
	my $good = is(join("\n", @wrong), '', "$what: nothing wrong");
	$good = is(read_that_fell($_, $file), '', "$what: the reads of ${\ $_->name} never go back") && $good for @watched;
	$c->settle;
	$good = $c->tables_equal($workload->{tables}, "$what: all servers agree", $self->data_nodes) && $good;
	for my $node (@{ $self->{joined} })
	{
		$node->safe_psql($DB, 'SELECT quorum.leave_cluster()');
		$node->stop;
		$c->remove_node($node);
	}
	return $good;
}

# Further runs, with a member that has no clients, until entries were applied in parallel and
# held back from an idle member in one of them. Faults decide how soon that is.
sub run_busy
{
	my ($self, %args) = @_;
	my $c = $self->{cluster};
	my @before = $c->busy_counts;
	my ($parallel, $delays);

	$c->always_busy('on');
	for my $round (0 .. 9)
	{
		$self->run(%args, seed => $args{seed} + $round, idle => 1) or last;
		my @now = $c->busy_counts;
		($parallel, $delays) = map { $now[$_] - $before[$_] } 0, 1;
		last if $parallel && $delays;
	}
	$c->always_busy('off');
	cmp_ok($parallel // 0, '>', 0, 'entries were applied in parallel');
	cmp_ok($delays // 0, '>', 0, 'entries were held back from an idle member');
	diag("    $parallel entries in parallel, $delays delays of an idle member") if defined $parallel;
}

sub finish
{
	my ($self) = @_;

	$self->{second}->finish if $self->{second};
	$self->{links}->stop;
}

1;
