# LifeRun - the fault test's cluster through the events of a whole life, two at a time, under the
# clients of LifeClients.pm (test/t/random/README.md).
#
#	my $life = LifeRun->new(nodes => 3, witness => 1);
#	my @lines = $life->round($seed);	# what is wrong afterwards
#
# An event is a list of steps: what happens, and what the manual has an administrator do about it. A step returns
# false if it cannot be taken yet, for lack of a majority say. The other event then goes on.
package LifeRun;

use strict;
use warnings;

use parent 'LifeSteps';

use Carp;
use Defaults;
use File::Basename;
use File::Path qw(rmtree);
use LifeClients;
use LifeSettings;
use List::Util qw(first shuffle uniq);
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReaders;
use Test::More;

BEGIN { *pick = \&FaultRun::pick; *now = \&QuorumCluster::now; }

# How long a step may take before it counts as stuck. With all databases, a table sync copies up to
# seven of them, and begins again if the administrator drops or renames one.
sub patience { return $_[0]{has_all_databases} ? 360 : 120; }

# The two rules of the one writer (doc/internals/architecture.md) promise 10 s for one that cannot serve, and about
# 2 s for one that is killed. The rest is for a machine that runs other tests.
my $CHANGE_S = 15;
my $PAUSE_S = 8;

# Health takes this long to show what has happened.
my $NEWS_S = 4;

# Among an event's steps: here the other one begins.
my $PEAK = sub { 1 };

# POSIX shared memory would outlive a server that is killed and wiped.
my $CONF = q(
dynamic_shared_memory_type = mmap
wal_level = logical
max_wal_size = '64MB'
min_wal_size = '32MB'
max_prepared_transactions = 50
wal_retrieve_retry_interval = '1s'
);
my $HASTY_CONF = "quorum.commit_timeout = '5s'\nquorum.auto_repair_interval = 0\n";

# With install_path, the cluster begins with that release, and is upgraded in its first round. With is_single, it begins with one writer.
# With databases, it replicates all of them, and with few_slots it cannot run a worker for each.
# With defaults, it has no settings (Defaults.pm), and the clients of DefaultClients.pm work beside
# the others.
sub new
{
	my ($class, %args) = @_;
	my $has_peers = ($args{defaults} // '') eq 'peers';
	my $slots = $args{few_slots} ? 14 : $args{databases} ? 30 : 20;
	my $self = $class->SUPER::new(%args, conf => $CONF . ($has_peers ? '' : Defaults::secret_conf())
		  . ($args{defaults} ? '' : "${HASTY_CONF}max_worker_processes = $slots"));
	my $c = $self->{cluster};

	@$self{qw(is_old is_single has_all_databases few_slots)} =
	  ($args{install_path}, ($c->{databases}) x 2, $args{few_slots});
	$self->configure($_, 'quorum.peers' => join ', ', map { $c->address($_) } $c->nodes) for $c->nodes;
	$c->ddl('ALTER TABLE fault_filler ALTER body SET STORAGE EXTERNAL');
	$self->create('CREATE TABLE life_a (id int); CREATE TABLE life_b (id int)');
	$c->ddl('INSERT INTO life_a VALUES (1); INSERT INTO life_b VALUES (2)');
	$c->ddl("CREATE FUNCTION reach_xid_limit(text) RETURNS void AS '$ENV{PGQ_TEST_DIR}/xid_limits.so' LANGUAGE c");
	$c->ddl("CREATE FUNCTION skip_xids(int) RETURNS void AS '$ENV{PGQ_TEST_DIR}/xid_limits.so' LANGUAGE c");
	$self->differ_on_purpose;
	$self->{clients} = LifeClients->new($c, $self->data_nodes);
	$self->default_clients if $self->{defaults};
	$c->wait_until('there is one writer', sub { $self->set_writers($c->node(1), 1) }) if $args{is_single} && !$self->{is_single};
	return $self;
}

# Health has to be ok after each round, so the declaration has to survive every event.
sub differ_on_purpose
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my $node = ($self->data_nodes)[-1];

	$self->configure($node, geqo_seed => 0.5);
	$node->reload;
	$c->wait_until('health names the setting', sub { $self->holds($c->node(1), q(count(*) = 1 FROM quorum.health WHERE detail ~ '^geqo_seed')) });
	$c->ddl(q(SELECT quorum.allow_drift('settings', 'geqo_seed')));
}

sub finish
{
	my ($self) = @_;
	my @nodes = ($self->{cluster}->nodes, $self->{clients}{publisher});

	$self->{cluster}->resume($_), $_->stop('immediate') for @nodes;
	$self->{slot_readers}->stop if $self->{slot_readers};
	$self->{clients}->stop;    # after a failure; they hold the pipe to the links open
	$self->default_clients->stop if $self->{defaults};
	$self->{links}->stop;
	rmtree([ map { $_->basedir } @nodes ]) if Test::More->builder->is_passing;
}

# The events last for the whole round.
sub was_disturbed { return 1; }

# ---------- the two rules of the one writer ----------

# The first member other than $former on which a client commits in each database. Dies if that takes longer than the bound.
sub next_writer
{
	my ($self, $former, $bound_s, $why) = @_;
	my @others = grep { $_ != $former } $self->data_nodes;
	my $takes_writes = sub {
		my ($node) = @_;

		$self->holds($node, 'quorum.is_writer()') && !grep { !$self->in($_)->does($node, 'INSERT INTO life_written VALUES (1)') } $self->{clients}->database_names($node);
	};

	return QuorumCluster::poll(sub { first { $takes_writes->($_) } @others }, $bound_s, 100_000)
	  // croak "no other member takes writes within $bound_s s, although " . $former->name . " $why";
}

# The disk is the test machine's. A shortage of worker slots may be intended.
sub complaints
{
	my ($self) = @_;
	my $excused = $self->{few_slots} ? 'disk, workers' : 'disk';

	return $self->rows_on_members("SELECT * FROM quorum.health WHERE state <> 'ok' AND check_name <> ALL ('{$excused}')");
}

# Rule B. If health is all ok, this kills the writer, and starts it again after the failover. Unless
# clients are running, the successor must be the one that health has named, and have the same contents.
sub fail_over_if_ok
{
	my ($self, $is_quiet) = @_;

	return 1 if !$self->{is_single} || QuorumCluster::poll(sub { scalar $self->complaints }, $is_quiet ? 0 : $NEWS_S, 500_000);
	my $writer = $self->writer(0) // return 1;
	my @before = $is_quiet ? $self->{clients}->contents($writer) : ();
	my $named = $self->attempt($writer, q(SELECT detail FROM quorum.health WHERE check_name = 'successor'));

	note('health is ok, so ' . $writer->name . ' is killed');
	$self->down($writer);
	my $next = $self->next_writer($writer, $PAUSE_S, 'was killed while health was ok');

	if ($is_quiet)
	{
		my %had = map { $_ => 1 } @before;
		my @changed = ((grep { !delete $had{$_} } uniq $self->{clients}->contents($next)), map { "no longer: $_" } sort keys %had);

		croak $next->name . " has taken over, but health said: $named" if $named ne $next->name . ' would take over';
		croak join "\n", $next->name . ' has other contents than ' . $writer->name, @changed if @changed;
	}
	return $self->up($writer);
}

# Rule A. The steps of an event in which the writer goes on running, but clients cannot write there.
sub cannot_serve
{
	my ($self, $node, $why, $begin, $end) = @_;

	return (sub { $self->make_writer($node) && !$self->complaints }, sub { $begin->(); $self->next_writer($node, $CHANGE_S, $why) },
		$PEAK, $self->awhile, sub { $end->(); 1 });
}

# A step that lets this member lead, kills the writer, and requires a third member to take over.
sub is_passed_over
{
	my ($self, $node, $why) = @_;

	return sub {
		return 1 if !$self->{is_single} || $self->data_nodes < 3;
		my $writer = $self->writer($node) // return 0;
		my $place = sprintf q(SELECT fitness <> 'fit' FROM quorum._writer_candidates() JOIN quorum.members USING (node_id) WHERE node_name = '%s'), $node->name;

		return 0 if ($self->attempt($writer, $place) // '') ne 't';
		$self->does($writer, sprintf "SELECT quorum.transfer_leadership('%s')", $node->name);
		$self->down($writer);
		$self->next_writer($writer, $PAUSE_S, 'was killed') != $node or croak $node->name . " has become the writer, although $why";
		return $self->up($writer);
	};
}

# ---------- the events ----------

sub full
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};

	return $self->cannot_serve($node, 'has a full volume', sub { $self->{clients}->expect('53100'); $c->fault($node, 'full_tables') },
		sub { $c->no_fault($node, 'full_tables') });
}

# Autovacuum would end the stop before the writer has changed.
sub wrapped
{
	my ($self, $node) = @_;
	my $set_limit = sub { $self->{clients}->must($node, "SELECT reach_xid_limit('$_[0]')") };
	my $autovacuum = sub { $self->{clients}->must($node, "ALTER SYSTEM SET autovacuum = $_[0]; SELECT pg_reload_conf()") };

	return $self->cannot_serve($node, 'has a wraparound stop', sub { $self->{clients}->expect('54000'); $autovacuum->('off'); $set_limit->('stop') },
		sub { $set_limit->('none'); $autovacuum->('on') });
}

sub deaf
{
	my ($self, $node) = @_;

	$self->{clients}->expect('08006');
	return $self->cannot_serve($node, 'has a postmaster that hangs', sub { kill 'STOP', $node->{_pid}; $node->{is_paused} = 1 },
		sub { kill 'CONT', $node->{_pid}; delete $node->{is_paused} });
}

sub forkless
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};

	$self->{clients}->expect('08006');
	return $self->cannot_serve($node, 'cannot fork', sub { $c->fault($node, 'no_fork') }, sub { $c->no_fault($node, 'no_fork') });
}

# The writer is millions of transaction ids ahead, as in an old database. The others cannot follow
# while they are near a wraparound, and autovacuum would end that.
sub aged
{
	my ($self, $node) = @_;
	my @others = grep { $_ != $node } $self->data_nodes;
	my $limit = sub {
		my $sql = "ALTER SYSTEM SET autovacuum = $_[1]; SELECT pg_reload_conf(), reach_xid_limit('$_[0]')";

		return map { my $other = $_; sub { $self->does($other, $sql) } } @others;
	};
	my $warns = q(state = 'warning' AND detail ~ '^no member could take over.*use up transaction ids' FROM quorum.health WHERE check_name = 'successor');

	return (sub { $self->make_writer($node) && !$self->complaints }, $limit->('warning', 'off'),
		sub { $self->does($node, 'SELECT skip_xids(2000000); INSERT INTO life_written VALUES (1)') },
		sub { $self->fail_over_if_ok(0) }, sub { $self->holds($node, $warns) }, $PEAK, $self->awhile, $limit->('none', 'on'));
}

# The volumes of all members are full, and a DROP TABLE has to work. The other event meets the recovery.
sub crammed
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my $ballast = q(CREATE TABLE IF NOT EXISTS life_ballast AS SELECT repeat('x', 1000) FROM generate_series(1, 1000));

	# On a full volume PostgreSQL can refuse connections, also those that a register needs.
	$self->{clients}->expect($_) for '53100', '08006';
	return (sub { $self->make_writer($node) && $self->does($node, $ballast) && !$self->complaints }, sub { $c->fill_volume($_) for $c->nodes; 1 },
		$self->awhile, sub { $self->does(scalar $self->writer(0), 'DROP TABLE IF EXISTS life_ballast') },
		sub { $c->no_fault($_, 'volume') for $c->nodes; 1 }, $PEAK,
		sub { !grep { !$self->holds($_, q(to_regclass('life_ballast') IS NULL)) } $self->data_nodes });
}

# An empty server cannot join yet, and is the first in a client's host list. It has to send the client on.
sub unjoined
{
	my ($self, $node) = @_;
	my @hosts = ($node, grep { $_ != $node } $self->data_nodes);
	my $links = sub { $_[0] == $node || $_[1] == $node };
	my $database = $self->draw_database;
	my $role = q(DO $$BEGIN IF to_regrole('life_client') IS NULL THEN CREATE ROLE life_client LOGIN; END IF; END$$; GRANT INSERT ON life_written TO life_client);
	my $list = sprintf 'host=%s port=%s dbname=%s user=life_client target_session_attrs=read-write connect_timeout=10',
	  join(',', map { $_->host } @hosts), join(',', map { $_->port } @hosts), $database;
	my $commits = sub {
		my ($out, $err) = run_command([ 'psql', '-X', '-d', $list, '-c', 'INSERT INTO life_written VALUES (1)' ]);

		croak $node->name . " has locked a client out: $err" if $err =~ /does not exist/;
		return $out eq 'INSERT 0 1';
	};

	return (sub { $self->in($database)->does(scalar $self->writer(0), $role) }, sub { !grep { !$self->is_current($_) } @hosts },
		sub { $self->links_where('refuse', $links); $self->replace_disk($node) && $self->up($node) }, $commits,
		sub { $self->links_where('mend', $links); 1 }, $PEAK, sub { $self->is_member($node) });
}

sub lagging
{
	my ($self, $node) = @_;
	my $other = pick(grep { $_ != $node } $self->data_nodes);
	my $hold = sub { $self->does($node, "ALTER SYSTEM SET quorum.debug_apply_hold = $_[0]; SELECT pg_reload_conf()") };

	return (sub { $self->make_writer($other) && $hold->('on') }, $self->is_passed_over($node, 'it has a backlog'),
		$PEAK, $self->awhile, sub { $hold->('off') });
}

# It concerns whichever member is the writer, at a random step of the other event.
sub failed_over
{
	my ($self) = @_;

	return ($PEAK, $self->awhile, sub { $self->fail_over_if_ok(0) });
}

sub killed
{
	my ($self, $node) = @_;

	return (sub { $self->down($node) }, $PEAK, $self->awhile, sub { $self->up($node) });
}

sub paused
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};

	return (sub { $c->pause($node); $node->{is_paused} = 1 }, $PEAK, $self->awhile, sub { $c->resume($node); delete $node->{is_paused} });
}

sub partitioned
{
	my ($self, $node) = @_;
	my $links = sub { $_[0] == $node || $_[1] == $node };
	my $how = pick('cut', 'refuse');
	my $cut = sub { $self->links_where($how, $links); 1 };

	# The other event may mend a link that both have cut.
	return ($cut, sub { $cut->() && !$self->holds($node, 'has_quorum FROM quorum.status') },
		$PEAK, $self->awhile, sub { $self->links_where('mend', $links); 1 });
}

sub hung
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my $fault = pick('hung', 'hung_wal');

	return (sub { $c->fault($node, $fault) }, sub { !$self->holds($node, 'has_quorum FROM quorum.status') },
		$PEAK, $self->awhile, sub { $c->no_fault($node, $fault); 1 });
}

# The other event meets its return.
sub absent
{
	my ($self, $node) = @_;
	my $fill = q(INSERT INTO fault_filler VALUES (0, 0, repeat('x', 2000000)) ON CONFLICT DO NOTHING; DELETE FROM fault_filler;) x 2;
	my ($missed, $began);

	return (sub { $self->down($node) },
		sub {
			my $writer = $self->writer($node);

			# Its absence may be what keeps the other event from ending.
			return now() > ($began //= now()) + 10 if !$self->does($writer, $fill);
			$missed //= [ map { glob $_->data_dir . '/pg_quorum/log/log-*' } grep { $_ == $writer || !$_->{is_touched} } $self->data_nodes ];
			return !grep { -e } @$missed;
		},
		sub { $self->up($node) }, $PEAK, $self->names_exchanged($node));
}

# Half of the empty disks have the member's instance id, as an image from before its join does.
sub wiped
{
	my ($self, $node) = @_;
	my ($directory, $is_image, $id) = ($node->data_dir . '/pg_quorum', rand() < 0.5);
	my $own_id = sub { $self->attempt($node, 'SELECT node_id FROM quorum.status') };
	my $wipe = sub {
		my $instance = $is_image && slurp_file("$directory/instance");

		$self->replace_disk($node);
		mkdir($directory, 0700) and append_to_file("$directory/instance", $instance) if $is_image;
		return $self->up($node);
	};

	return (sub { $id = $own_id->() }, $wipe, $self->names_exchanged($node), shuffle($PEAK, sub { $self->is_member($node) }),
		sub { ($own_id->() || return 0) != $id
			  or croak $node->name . ' has its former id, without that log' });
}

sub removed
{
	my ($self, $node) = @_;
	my $remove = sprintf q(SELECT quorum.remove_member(node_name) FROM quorum.members WHERE node_name = '%s'), $node->name;
	my $there = $self->in($self->draw_database);

	return (sub { $self->does($self->peer($node), $remove) }, sub { $self->holds($node, q(role = 'removed' FROM quorum.status)) },
		sub { $there->does($node, $_) for 'ALTER SEQUENCE life_sequence RESTART',
			'REFRESH MATERIALIZED VIEW life_count'; 1 },
		$PEAK, $self->awhile, sub { $self->rejoin($node, 'false') });
}

# All others are removed by calls that are made at once, and join again. The other event hits the one that stays.
sub deserted
{
	my ($self, $node) = @_;
	my @others = $self->{cluster}->others($node);
	my $remove_all = sub {
		my @calls = map { PlainSession->new($node) } @others;

		$_->{is_touched} = 1 for @others;
		$calls[$_]->post(sprintf q(SELECT quorum.remove_member('%s')), $others[$_]->name) for keys @others;
		$_->result($self->patience) for @calls;
		return !grep { !$self->holds($_, q(role = 'removed' FROM quorum.status)) } @others;
	};

	return ($remove_all, $PEAK, $self->awhile, map { my $other = $_; sub { $self->rejoin($other, 'false') } } @others);
}

# The cluster begins to replicate all databases, for which it may have only one member. The clients use them from the next round on.
sub widened
{
	my ($self, $node) = @_;
	my ($remove_all, @rest) = $self->deserted($node);

	return ($remove_all, sub { $self->{has_all_databases} = $self->does($node, q(SELECT quorum.set_databases('all'))) }, @rest);
}

sub backup
{
	my ($self, $node) = @_;

	return (sub { $node->backup('earlier'); 1 }, $self->awhile,
		sub { $self->replace_disk($node, $node->backup_dir . '/earlier') && $self->up($node) }, $PEAK, sub { $self->rejoin($node, 'true') });
}

# A base backup with all WAL since, as a standby has it. It is made of a leader that is cut off, so its log ends with an entry that is overwritten.
sub recovered
{
	my ($self, $node) = @_;
	my ($c, $copy) = ($self->{cluster}, $node->backup_dir . '/recovered');
	my $links = sub { $_[0] == $node || $_[1] == $node };
	my $insert = sub { sprintf 'INSERT INTO fault_set VALUES (%d, 0) ON CONFLICT DO NOTHING', rand(2**30) };

	return (sub { $self->make_writer($node) && $self->does($node, sprintf "SELECT quorum.transfer_leadership('%s')", $node->name) },
		sub { $self->does($node, $insert->()) },
		sub { $self->links_where('refuse', $links); $self->does($node, $insert->()); 1 },
		sub { $self->does($node, q(SELECT pg_create_physical_replication_slot('keeps_wal', true))) },
		sub { $node->backup('recovered'); 1 },
		sub { $self->does(scalar $self->writer($node), $insert->()) },
		sub { $self->links_where('mend', $links); 1 }, sub { $self->is_current($node) }, $self->awhile,
		sub {
			$self->down($node);
			$c->copy_dir($node->data_dir . '/pg_wal', "$copy/pg_wal");
			return $self->replace_disk($node, $copy) && $self->up($node);
		},
		$PEAK, sub { $self->rejoin($node, 'true') });
}

# A base backup has changes that the member sends only under its next id. It is put back when the log of that is gone.
sub outlived
{
	my ($self, $node) = @_;
	my $links = sub { $_[0] == $node || $_[1] == $node };
	my $clients = $self->{clients};
	my ($remove, $knows) = $self->removed($node);
	my ($goes_down, $log_is_cut) = $self->absent($node);

	return (sub { $self->links_where('refuse', $links); 1 },
		sub { $clients->operate($node, 'async', $clients->{first_id} + 900_000); 1 },
		sub { $node->backup('outlived'); 1 }, $remove, sub { $self->links_where('mend', $links); 1 }, $knows,
		sub { $self->rejoin($node, 'false') }, sub { $self->holds($node, 'quorum.wait_sent()') }, $goes_down, $log_is_cut,
		sub { $self->replace_disk($node, $node->backup_dir . '/outlived') && $self->up($node) }, $PEAK, sub { $self->rejoin($node, 'true') });
}

# Without the mark that the manual prescribes, it is safe only once all others have what it has acknowledged.
sub snapshot
{
	my ($self, $node) = @_;
	my ($c, $copy) = ($self->{cluster}, $node->backup_dir . '/snapshot');
	my @put_back = (sub { $self->down($node); $c->copy_dir($node->data_dir, $copy); $self->up($node) }, sub { $self->is_current($node) },
		$self->awhile, sub { $self->replace_disk($node, $copy) });

	return (@put_back, sub { !grep { $_ != $node && !$self->is_current($_) } $self->data_nodes }, sub { $self->up($node) }, $PEAK)
	  if rand() < 0.5;
	return (@put_back, sub { system_or_bail('pg_quorum', 'mark-copy', $node->data_dir); $self->up($node) }, $PEAK, sub { $self->rejoin($node, 'true') });
}

sub damaged
{
	my ($self, $node) = @_;
	my $name = $node->name;
	my $other = pick(grep { $_ != $node } $self->data_nodes);
	my $own = "FROM quorum.members WHERE node_name = '$name'";
	my $there = $self->in(my $database = $self->draw_database);
	my $key = sub { $database eq $QuorumCluster::DB ? sprintf q(SET LOCAL quorum.idempotency_key = '%f';), now() : '' };
	my $skip = "SELECT quorum.skip_entry(stopped_index, 'damage') $own AND stopped_reason ~ 'life_victim'";

	# Between two data members the background comparison would mark both, before the skipped entry has named the right one.
	# And a member that heals itself would not stay stopped for skip_entry(), nor marked for long enough to be passed over.
	return (sub { $self->configure_all('quorum.verify_rate' => 0, 'quorum.auto_repair' => 'off') }, $self->awhile,
		sub { $self->make_writer($node) && $self->{cluster}->in($database)->behind_the_back($node, 'DELETE FROM life_victim') },
		sub { $self->make_writer($other) && $there->does($other, 'BEGIN; ' . $key->() . 'UPDATE life_victim SET n = n + 1; COMMIT') },
		sub { $self->does($node, $skip) && $self->holds($node, "differs AND stopped_index IS NULL $own") },
		$self->is_passed_over($node, 'its rows are marked as different'), $PEAK, $self->awhile,
		sub {
			my $peer = $self->peer($node);

			$there->does($peer, "SELECT quorum.verify('life_victim'); SELECT quorum.resync_table('life_victim') WHERE EXISTS (TABLE quorum.differences)")
			  && $there->holds($peer, 'count(*) = 0 FROM quorum.differences');
		},
		sub { $self->configure_all('quorum.verify_rate' => '256kB', 'quorum.auto_repair' => 'on') });
}

# No entry touches the lost row, so only the background comparison can find it. Two data members cannot tell which of them is right.
sub sabotaged
{
	my ($self, $node) = @_;
	my $other = pick(grep { $_ != $node } $self->data_nodes);
	my $name = $node->name;
	my $cannot_heal = "detail ~ '^cannot heal' FROM quorum.health WHERE check_name = 'repair' AND node_name = '$name'";
	my $repair = sprintf q(SELECT quorum.resync_table('life_victim', source => '%s', target => '%s')), $other->name, $name;
	my $there = $self->in(my $database = $self->draw_database);

	return (sub { $self->make_writer($node) && $self->{cluster}->in($database)->behind_the_back($node, 'DELETE FROM life_victim') }, $PEAK, $self->awhile,
		$self->data_nodes > 2 ? () : (sub { $self->holds($other, $cannot_heal) }, sub { $there->does($other, $repair) }),
		sub { $there->holds($node, 'EXISTS (TABLE life_victim) AND NOT EXISTS (TABLE quorum.differences)') });
}

# The function of a unique index fails there for one row, whose value is then written again.
sub unindexed
{
	my ($self, $node) = @_;
	my $other = pick(grep { $_ != $node } $self->data_nodes);
	my $function = q(CREATE OR REPLACE FUNCTION life_key(id int) RETURNS int IMMUTABLE RETURN 1 / (id <> 1 OR current_setting('quorum.node_name') <> '%s')::int);
	my $prepare = sprintf "$function; CREATE TABLE IF NOT EXISTS life_unique (id int PRIMARY KEY); TRUNCATE life_unique;
		CREATE UNIQUE INDEX IF NOT EXISTS life_once ON life_unique (life_key(id)); INSERT INTO life_unique VALUES (1)", $node->name;
	my $there = $self->in($self->draw_database);

	return (sub { $self->make_writer($other) && $there->does($other, $prepare) }, sub { $self->make_writer($node) && $self->is_current($node) },
		$PEAK, $self->awhile,
		sub { !$there->does($node, 'INSERT INTO life_unique VALUES (2)') or croak $node->name . ' has committed a duplicate' },
		sub { $self->holds($node, q(detail ~ 'life_once' FROM quorum.health WHERE check_name = 'indexes')) },
		sub { $there->does(scalar $self->writer(0), sprintf $function, '') }, sub { $there->does($node, 'REINDEX INDEX life_once') });
}

# The writer's maintenance is repeated by a member that is killed meanwhile, whatever else happens to it.
sub maintained
{
	my ($self, $node) = @_;
	my $table = 'life_maintained' . int(rand(1e9));
	my $there = $self->in($self->draw_database);
	my $maintain = sub {
		my $writer = $self->writer($node) // return 0;

		$there->does($writer, "SET quorum.replicate_maintenance = on; CREATE TABLE IF NOT EXISTS $table AS SELECT 1 AS id; CREATE INDEX IF NOT EXISTS ${table}_id ON $table (id);
			VACUUM FULL $table; REINDEX TABLE $table; ANALYZE $table") && $there->holds($writer, q(count(*) = 0 FROM quorum.maintenance_jobs WHERE state = 'sending'));
	};
	my $is_asked;

	return (sub { $self->down($node) }, $PEAK, $self->awhile, sub { $is_asked = QuorumCluster::poll($maintain, 3); 1 }, sub { $self->up($node) },
		sub { !$is_asked || $there->holds($node, "count(*) = 1 FROM pg_stats WHERE tablename = '$table'") },
		sub { $there->does(scalar $self->writer(0), "DROP TABLE IF EXISTS $table") });
}

# One member, or all. They move back afterwards, since the links know only the first addresses.
sub moved
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my @nodes = $self->{is_mild} && rand() < 0.5 ? $c->nodes : $node;
	my %first = map { $_->name => $c->address($_) } $c->nodes;
	my $move = sub {
		my %address = (%first, @_);

		$self->configure($_, 'quorum.address' => $address{ $_->name }, 'quorum.peers' => join ', ', @address{ sort keys %address }) for @nodes;
		$c->no_fault($_, 'hung'), $c->no_fault($_, 'hung_wal') for @nodes;
		return $self->down(@nodes) && $self->up(@nodes);
	};

	return (sub { $move->(map { $_->name => '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } @nodes) }, $PEAK,
		sub { $self->holds($node, 'has_quorum FROM quorum.status') }, $self->awhile, sub { $move->() });
}

sub demoted
{
	my ($self, $node) = @_;
	my $becomes = sub { $self->does($self->peer($node), sprintf "SELECT quorum.alter_member('%s', kind => '%s')", $node->name, @_) };

	return (sub { $becomes->('read_only') }, $PEAK, $self->awhile, sub { $becomes->('data') });
}

sub configured { return LifeSettings::configured(@_, $PEAK); }
sub drained { return LifeSettings::drained(@_, $PEAK); }

sub appointed
{
	my ($self, $node) = @_;

	return (shuffle($PEAK, sub { $self->make_writer($node) }), $self->awhile);
}

# From one writer to all, or back.
sub switched
{
	my ($self, $node) = @_;
	my $is_single;

	return (shuffle($PEAK, sub { $self->set_writers($node, $is_single //= !$self->{is_single}) }), $self->awhile);
}

# The member of the other event comes last.
sub upgraded
{
	my ($self, $first) = @_;
	my @steps;

	for my $node ($first, sort { $a->{is_touched} <=> $b->{is_touched} } $self->{cluster}->others($first))
	{
		push @steps, sub { $self->{running} == 1 && $self->is_member($node) } if $node != $first && $node->{is_touched};
		push @steps, sub { $node->stop; $node->{_install_path} = dirname($ENV{PGQ_BIN}); $self->up($node) },
		  sub { $self->does($node, 'ALTER EXTENSION pg_quorum UPDATE') }, $node == $first ? $PEAK : ();
	}
	return (@steps, sub { delete $self->{is_old} });
}

# All others lose their disks. The other event hits the survivor.
sub forced
{
	my ($self, $node) = @_;
	my @lost = $self->{cluster}->others($node);

	return (
		sub {
			my $since = now();

			$self->is_current($node) or return 0;
			$self->down(@lost);
			$self->{clients}->majority_lost($since);
			$self->replace_disk($_) for @lost;
			return $self->up(@lost);
		},
		sub { $self->holds($node, q(state = 'critical' AND detail ~ '^1 of' AND hint ~ 'force_new_cluster' FROM quorum.health WHERE check_name = 'quorum')) },
		shuffle($PEAK, sub { $self->force($node) }));
}

# All others are set back while it is down, and go on without its last commits. It returns as a member, as a copy, or with a log
# that lacks them too, also as a copy. Either side is kept afterwards.
sub diverged
{
	my ($self, $node) = @_;
	my ($c, $clients) = @$self{qw(cluster clients)};
	my @others = $c->others($node);
	my ($keeps_majority, $key, $copied, $current, $split, $reached) = (rand() < 0.5, int(rand(2**30)));
	my $mark = sub { $self->does($_[0], "INSERT INTO fault_set VALUES ($key, $_[1]) ON CONFLICT DO NOTHING; CHECKPOINT") };
	my $has_only = sub { $self->holds($_[0], "array_agg(e) = '{$_[1]}' FROM fault_set WHERE k = $key") };
	my $is_named = sprintf q(state = 'critical' AND detail ~ 'split at entry \d+: member "%s" has commits' FROM quorum.health WHERE check_name = 'history'), $node->name;
	my $all_name_it = sub { !grep { !$self->holds($_, $is_named) } $c->nodes };
	my ($log, $old_log) = ($node->data_dir . '/pg_quorum', $node->backup_dir . '/old_log');
	my @as_copy = (sub { $self->up_as_hasty_copy($node) }, $PEAK, sub { $self->holds($node, $is_named) || $self->rejoin($node, 'true') }, $all_name_it);
	my $cluster_has_overtaken = sub { $self->holds(scalar $self->writer($node), "commit_index > $reached FROM quorum.status") };
	my %returns = (
		member => [ shuffle($PEAK, sub { $self->up($node) }), $all_name_it ],
		copy => \@as_copy,
		copy_with_old_log => [ sub { $c->copy_dir($old_log, $log); 1 }, $cluster_has_overtaken, @as_copy ],
		old_log => [
			sub { $c->copy_dir($old_log, $log); $c->hold_at($node, 'apply-starting'); $self->up($node) }, $self->awhile,
			sub { $c->release_at($node, 'apply-starting'); 1 }, $PEAK ]);
	my $way = $keeps_majority ? pick(sort keys %returns) : 'member';

	note($node->name . " will return: $way");
	return (
		$way =~ /old_log/ ? sub { $self->down($node); $c->copy_dir($log, $old_log); $self->up($node) } : (),
		sub { $copied = now(); $self->down(@others); $c->copy_dir($_->data_dir, $_->backup_dir . '/snapshot') for @others; $self->up(@others) },
		$self->awhile, sub { $current = now(); $self->make_writer($node) && $mark->($node, 1) && $self->is_current($node) },
		sub { $reached = $c->ask($node, 'SELECT commit_index FROM quorum.status') },
		sub {
			$self->down($c->nodes);
			$split = now();
			$clients->set_back($copied) if $keeps_majority;
			$self->replace_disk($_, $_->backup_dir . '/snapshot') for @others;
			return $self->up(@others);
		},
		sub { $mark->(scalar $self->writer($node), 2) }, @{ $returns{$way} },
		sub { $self->holds($node, q(role = 'fenced' FROM quorum.status)) && $has_only->($node, 1) }, $self->awhile,
		$keeps_majority ? sub { $self->replace_disk($node) && $self->up($node) }
		: (sub { $self->replace_disk($_) for @others; $clients->were_set_back($split, @others); $clients->majority_lost($current); 1 },
			sub { $self->force($node) }, sub { $self->up(@others) }),
		sub { !grep { !$has_only->($_, $keeps_majority ? 2 : 1) } $self->data_nodes });
}

# mild: no data is lost or copied. takes_vote: until a majority acts. first: it cannot begin during another event.
# one_writer: it is drawn only if the cluster has that. meets_mild: the other event must be a mild one.
# one_database: a cluster that replicates all databases refuses it. whole_database: its new table
# has to be replicated. needs_setting: a run without settings cannot bring it about.
my %EVENTS = (
	killed => { mild => 1 },
	paused => { mild => 1 },
	partitioned => { mild => 1 },
	hung => { mild => 1 },
	moved => {},
	absent => {},
	wiped => { takes_vote => 1 },
	removed => { takes_vote => 1 },
	backup => { takes_vote => 1, needs_tables => 1 },
	snapshot => { takes_vote => 1, needs_tables => 1 },
	demoted => { takes_vote => 1, needs_tables => 1 },
	configured => { needs_setting => 1 },
	drained => { needs_tables => 1, first => 1 },
	appointed => { needs_tables => 1, one_writer => 1 },
	failed_over => { one_writer => 1 },
	map({ $_ => { needs_tables => 1, one_writer => 1, first => 1, meets_mild => 1 } } qw(full wrapped deaf forkless lagging aged crammed)),
	unjoined => { takes_vote => 1, needs_tables => 1, first => 1, meets_mild => 1 },
	maintained => { needs_tables => 1, first => 1, meets_mild => 1 },
	switched => { needs_tables => 1, one_database => 1 },
	recovered => { takes_vote => 1, needs_tables => 1, first => 1 },
	outlived => { takes_vote => 1, needs_tables => 1, first => 1 },
	damaged => { needs_tables => 1, first => 1 },
	sabotaged => { needs_tables => 1, first => 1, meets_mild => 1 },
	unindexed => { needs_tables => 1, first => 1 },
	deserted => { needs_tables => 1, first => 1 },
	widened => { needs_tables => 1, first => 1, one_writer => 1, one_database => 1 },
	forced => { needs_tables => 1, first => 1 },
	diverged => { needs_tables => 1, first => 1 },
	upgraded => { first => 1 });
$EVENTS{$_}{needs_setting} = 1
  for qw(absent outlived damaged sabotaged lagging maintained switched widened upgraded);
$EVENTS{unindexed}{whole_database} = 1;

# ---------- a round ----------

# Only "forced" and "diverged" are to destroy a majority, and no pair the last good copy.
sub can_meet
{
	my ($self, $one, $other) = @_;

	return 0 if $EVENTS{$other}{first};
	return $EVENTS{$other}{mild} if $EVENTS{$one}{meets_mild};
	return $EVENTS{$other}{mild} && $other !~ /partitioned|hung/ if $one =~ /forced|deserted|widened/;
	return $EVENTS{$other}{mild} && $other ne 'hung' if $one eq 'diverged';
	return $EVENTS{$other}{mild} if $one eq 'damaged' && $self->{witness};
	return $self->{cluster}->nodes > 3 || !$EVENTS{$one}{takes_vote} || !$EVENTS{$other}{takes_vote};
}

sub draw_events
{
	my ($self, @names) = @_;
	my $c = $self->{cluster};
	my @possible = grep { $_ ne 'upgraded' && (!$EVENTS{$_}{one_writer} || $self->{is_single}) } sort keys %EVENTS;
	my @nodes;

	@possible = grep { !$EVENTS{$_}{one_database} } @possible if $c->{databases};
	@possible = grep { !$EVENTS{$_}{needs_setting} } @possible if $self->{defaults};
	@possible = grep { !$EVENTS{$_}{whole_database} } @possible if $self->{defaults} eq 'tables';
	$names[0] //= $self->{is_old} ? 'upgraded' : pick(@possible);
	$names[1] //= pick(grep { $self->can_meet($names[0], $_) } @possible);
	$_->{is_touched} = 0 for $c->nodes;
	for my $name (@names)
	{
		push @nodes, @nodes && $names[0] =~ /forced|deserted|widened/ ? $nodes[0] : pick(grep { !$_->{is_touched} } $EVENTS{$name}{needs_tables} ? $self->data_nodes : $c->nodes);
		$nodes[-1]{is_touched} = 1;
	}
	$self->{is_mild} = grep { $EVENTS{$_}{mild} } @names;
	return map { my $name = $names[$_]; +{ name => $nodes[$_]->name . " $name", steps => [ $self->$name($nodes[$_]) ], taken => 0 } } 0, 1;
}

sub take_step
{
	my ($event) = @_;

	return 0 unless @{ $event->{steps} } && $event->{steps}[0]->();
	$event->{has_peaked} = 1 if shift @{ $event->{steps} } == $PEAK;
	note("$event->{name}: step " . ++$event->{taken});
	return 1;
}

sub run_events
{
	my ($self, $one, $other) = @_;

	while ($self->{running} = grep { @{ $_->{steps} } } $one, $other)
	{
		$self->{clients}{databases}->ask_for_change if $self->{cluster}{databases} && rand() < 0.5;
		my @order = !$one->{has_peaked} ? $one : !$other->{has_peaked} ? ($other, $one) : shuffle($one, $other);

		$self->{cluster}->wait_until(join(' or ', map { "$_->{name} gets past step $_->{taken}" } grep { @{ $_->{steps} } } @order),
			sub { take_step($order[0]) || (@order > 1 && take_step($order[1])) }, $self->patience);
	}
}

# Polls until the code returns no complaint; else the last ones.
sub in_the_end
{
	my ($self, $code) = @_;
	my @lines;

	QuorumCluster::poll(sub { !(@lines = $code->()) }, $self->patience, 300_000);
	return @lines;
}

sub rows_on_members
{
	my ($self, $sql) = @_;

	return map { my $name = $_->name; map { "$name: $_" } split /\n/, $self->attempt($_, $sql) // 'no answer' } $self->{cluster}->nodes;
}

# All members have to name the one that takes writes.
sub doubts_about_writer
{
	my ($self) = @_;
	my $writers = join ' and ', map { $_->name } grep { $self->holds($_, 'quorum.is_writer()') } $self->data_nodes;

	return $self->rows_on_members("SELECT writers, writer, 'but writes go to: $writers' FROM quorum.status WHERE writer IS DISTINCT FROM '$writers'");
}

# Their checkers allow for no lost commit, so a round that may lose some is not held against them.
sub judge_default_clients
{
	my ($self) = @_;
	my $clients = $self->{clients};

	# ON CONFLICT gives 42P10 on a member that is loading the table, which gets its
	# indexes afterwards.
	my @lines = $self->default_clients->judge(sub {
		$clients->is_expected($_[0]) || $_[0] =~ /^(?:lost|42P10|57014|57P0\d|08\w+)$/;
	});

	note($self->default_clients->summary);
	return ($clients->{has_lost_commits} ? () : @lines), Defaults::settings_made($self->{cluster});
}

# Only the long runs have them. No slot survives a new cluster, and none is shared while all write.
sub start_slot_readers
{
	my ($self, @events) = @_;
	my $c = $self->{cluster};

	return if !$ENV{LIFE_SECONDS} || !$self->{is_single}
	  || grep {
		$_->{name} =~ /switched|widened|upgraded|forced|diverged|deserted|recovered|outlived/
	  } @events;
	$self->{slot_readers} = SlotReaders->new($c, 'life_row', 'id bigint', $QuorumCluster::DB,
		$c->{databases} ? $LifeDatabases::KEPT : ());
}

# The names of the events are drawn, unless they are given.
sub round
{
	my ($self, $seed, @names) = @_;
	my ($c, $clients) = @$self{qw(cluster clients)};
	my $voters = $c->nodes;

	$c->wait_until('there is one writer', sub { $self->set_writers($c->node(1), 1) })
	  if !$self->{is_single} && grep { $EVENTS{$_}{one_writer} } @names;
	$clients->use_databases if $self->{has_all_databases} && !$c->{databases};
	srand($seed);
	my @events = $self->draw_events(@names);
	note($self->{title} = join(' and ', map { $_->{name} } @events) . ($c->{databases} ? ', with all databases' : $self->{is_single} ? ', with one writer' : ''));
	$clients->note_writers($self->{is_single});    # by now all members know of a switch
	$self->default_clients->start($seed) if $self->{defaults};
	$self->start_slot_readers(@events);
	$clients->start($seed);
	$c->wait_until('the clients run', $self->awhile);
	$self->run_events(@events);

	# Prepared transactions are still open: the cluster has to get going in spite of them.
	my $ended = now();
	my @lines =
	  $self->in_the_end(sub { $self->rows_on_members(qq(SELECT role, detail FROM quorum.status
		WHERE NOT has_quorum OR detail ~ 'table sync' OR (SELECT count(*) FROM quorum.members WHERE is_voter AND reachable) <> $voters)) });
	$clients->{databases}->ask_for_change if $c->{databases};
	@lines = $self->in_the_end(sub { map { "no $_ is acknowledged" } $clients->kinds_missing($ended) }) if !@lines;
	@lines = $self->in_the_end(sub { $self->doubts_about_writer }) if !@lines && $self->{is_single};
	$clients->stop;
	push @lines, $self->default_clients->stop if $self->{defaults};
	return @lines if @lines;

	@lines = $self->judge_default_clients if $self->{defaults};
	push @lines, $clients->judge(!grep { !$_->{is_touched} } $self->data_nodes);
	push @lines, $_->judge(sub { $_[0]{is_touched} }) for delete $self->{slot_readers} // ();
	push @lines, map { $clients->must_everywhere($_, sprintf q(SELECT '%s has lost the row that was repaired' WHERE (SELECT id FROM life_victim) IS DISTINCT FROM 1), $_->name) } $self->data_nodes;
	push @lines, 'the members have different idempotency keys' if uniq(map { $clients->must($_, 'SELECT count(*) FROM quorum.idempotency') } $self->data_nodes) > 1;
	push @lines, $clients->must_everywhere(pick($self->data_nodes), 'SELECT * FROM quorum.verify() WHERE same IS NOT TRUE');
	return @lines if @lines;

	@lines = $self->in_the_end(sub { $self->complaints });
	return @lines if @lines || !$self->{is_single};

	# Health has promised that a failover would work.
	$self->fail_over_if_ok(1);
	return $self->in_the_end(sub { $self->complaints });
}

1;
