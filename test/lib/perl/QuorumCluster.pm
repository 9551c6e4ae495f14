# QuorumCluster - several servers with pg_quorum for one test, on top of
# PostgreSQL::Test::Cluster.
#
#	my $c = QuorumCluster->new(nodes => 3);
#	$c->found;						# start, create, join, add_database()
#	$c->ddl($schema);				# on one member; waits until all have it
#	$c->node(2)->safe_psql('postgres', 'INSERT ...');
#	$c->settle;						# all have applied what is committed
#	$c->tables_equal('accounts', 'after the insert');
#
# ready_made() in the place of found() is faster, and suits a test whose subject is not
# how servers join or start.
#
# That is how users do it. Most tests look at each member's own state, and at conflicts between
# members, so the servers get the few settings of $OBSERVING_CONF; new(defaults => 1) gives them
# none. A test that departs further says so in its header, a line for each departure
# (test/source/layers/setup.pl):
#
#	# Set-up: no add_database(), since add_table() is the subject.
#	# Set-up: replicate_ddl = off, to make the members differ.
#	# Set-up: quorum.max_log_size, so that the log is cut.
#
# Nodes are called n1, n2, ... and counted from 1. Nothing here sleeps for a
# fixed time: poll() asks again until it holds or a bound is reached.
package QuorumCluster;

use strict;
use warnings;

use Carp;
use Fcntl qw(LOCK_EX);
use File::Find;
use List::Util qw(max min);
use Observer;
use PlainQuery;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use SavedCluster;
use Test::More;
use Time::HiRes qw(usleep clock_gettime CLOCK_MONOTONIC);

our $DB = 'postgres';
our $HOME;	# the home database, while in() has set $DB to another
our $PATIENCE_S = ($ENV{PGQ_CHECKS} // '') eq 'sanitize' ? 300 : 60;

# For the random tests: the background comparison runs all the time, at a few steps a second.
our $COMPARING = "quorum.verify_rate = '256kB'\nquorum.verify_interval = '2s'\n";

# PostgreSQL's modules bail out when a server does not start. That is to end this
# file only, while prove would drop all others.
{
	no warnings 'redefine';
	*Test::Builder::BAIL_OUT = sub { croak $_[1] };
}

# Most calls need no psql, whose start would take a fifth of the tests' time.
{
	my $by_psql = \&PostgreSQL::Test::Cluster::safe_psql;

	no warnings 'redefine';
	*PostgreSQL::Test::Cluster::safe_psql = sub {
		my ($node, $db, $sql, @more) = @_;
		my ($status, $out, $err) = @more ? () : Observer::run($node, $db, $sql);

		return $by_psql->(@_) unless defined $status;
		croak "error running SQL: '$err'\nwhile running '$sql' on " . $node->name if $status != 0;
		print "$err\n" if $err ne '';
		return $out;
	};
}

# The observer would hold up a smart shutdown, and may learn of a reload later than a new session.
for my $name (qw(psql reload stop))
{
	my $method = PostgreSQL::Test::Cluster->can($name);

	no strict 'refs';
	no warnings 'redefine';
	*{"PostgreSQL::Test::Cluster::$name"} = sub {
		$name eq 'psql' ? Observer::make_room_for($_[0], $_[2]) : Observer::leave($_[0]);
		goto &$method;
	};
}

# A session's time limit is for each query, not for all of a long test.
{
	my $start = \&PostgreSQL::Test::Cluster::background_psql;

	no warnings 'redefine';
	*PostgreSQL::Test::Cluster::background_psql = sub {
		my $session = $start->(@_);

		$session->set_query_timer_restart;
		return $session;
	};
}

# Of what PostgreSQL::Test::Cluster sets, logging stays, and fsync = off: no test
# cuts the power, and the log of pg_quorum is synced regardless.
my $BASE_CONF = q(
shared_preload_libraries = 'pg_quorum'

# PostgreSQL's defaults, which PostgreSQL::Test::Cluster overrides
restart_after_crash = on
wal_level = replica
max_wal_senders = 10
wal_retrieve_retry_interval = '5s'

# many servers share one machine
shared_buffers = '32MB'

log_line_prefix = '%m [%p] %b %a '
log_statement = none
);

# With these, a test can write on any member, and a query shows what its member has applied, also
# without a majority. Sessions of different members do not wait for each other's rows, so that a
# test can make them conflict.
#
# The background comparison writes log entries and sets marks at moments that no test chooses.
# Its own tests and the random ones turn it on.
#
# With few worker slots, the tests also show that jobs share them, and a server needs less memory.
my $OBSERVING_CONF = q(
quorum.writers = all
quorum.read_consistency = eventual
quorum.row_locks = certified
quorum.verify_rate = 0
max_worker_processes = 8
);

# PGQ_DEFAULT_LEVELS=1 shows what else a test needs those two settings for.
$OBSERVING_CONF =~ s/^quorum\.(?:read_consistency|row_locks) .*\n//mg if $ENV{PGQ_DEFAULT_LEVELS};

my $ALL_DATABASES_CONF = "quorum.writers = one\nquorum.databases = all\nmax_worker_processes = 24\n";

# For a file that stops or damages a member on purpose, and looks at that state or repairs it by
# hand. It holds for the servers that are made afterwards.
sub without_auto_repair { $BASE_CONF .= "quorum.auto_repair = off\n"; }

# nodes => how many; conf => text for all; prefix => of the names; faults => 1
# for servers whose disk and clock can be made to fail (fault, no_fault); wait_points => 1
# for servers whose processes can be held (hold_at); one_port => 1 for servers that have the same
# port, each on a host of its own; databases => 'all' for a cluster with one writer that replicates
# every database (in, databases_equal); defaults => 1 for servers that have no setting of pg_quorum
# but their names and addresses
sub new
{
	my ($class, %args) = @_;
	my $self = bless {
		prefix => $args{prefix} // 'n',
		conf => ($args{defaults} ? '' : $OBSERVING_CONF)
		  . ($args{databases} ? $ALL_DATABASES_CONF : '') . ($args{conf} // ''),
		defaults => $args{defaults},
		databases => $args{databases},
		faults => $args{faults},
		wait_points => $args{wait_points},
		address => [ $args{one_port} ? (own_host => 1, port => PostgreSQL::Test::Cluster::get_free_port()) : () ],
		nodes => [],
		raft_port => {},
		dead => {},
	}, $class;

	$self->add_node for 1 .. ($args{nodes} // 3);
	return $self;
}

# A new server, initialised and not started. conf => text, name => node name,
# init => what PostgreSQL::Test::Cluster->init takes, install_path => of another server.
sub add_node
{
	my ($self, %args) = @_;
	my $name = $args{name} // $self->{prefix} . (@{ $self->{nodes} } + 1);
	my $node = PostgreSQL::Test::Cluster->new($name, install_path => $args{install_path}, @{ $self->{address} });
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	$node->init(@{ $args{init} // [] });
	$self->{has_default_init}{$name} = !$args{init} && !$args{install_path};
	mkdir $node->data_dir . '/wait_points', 0700 if $self->{wait_points} || $ENV{PGQ_APPLY_LATE};
	append_to_file($node->data_dir . '/wait_points/apply-late', '') if $ENV{PGQ_APPLY_LATE};
	$node->append_conf('postgresql.conf', $BASE_CONF . $self->{conf});
	$node->append_conf('postgresql.conf',
		"quorum.node_name = '$name'\nquorum.address = '127.0.0.1:$port'\n");
	$node->append_conf('postgresql.conf', $args{conf}) if $args{conf};
	$self->{raft_port}{$name} = $port;
	push @{ $self->{nodes} }, $node;
	return $node;
}

# A server that was made elsewhere, of a copy say: with a name and port of its own.
sub adopt_node
{
	my ($self, $node, $port) = @_;

	$node->append_conf('postgresql.conf', sprintf "quorum.node_name = '%s'\nquorum.address = '127.0.0.1:%d'\n",
		$node->name, $port);
	$self->{raft_port}{ $node->name } = $port;
	push @{ $self->{nodes} }, $node;
	return $node;
}

# A server from a new base backup, under this name; the options are those of init_from_backup. It is not started, nor asked.
sub copy_of
{
	my ($self, $source, $name, %options) = @_;
	my $node = PostgreSQL::Test::Cluster->new($name);

	$source->backup($name);
	$node->init_from_backup($source, $name, %options);
	chmod 0600, $node->data_dir . '/pg_quorum/secret';
	$self->remove_node($self->adopt_node($node, PostgreSQL::Test::Cluster::get_free_port()));
	return $node;
}

sub catch_up_and_promote
{
	my ($self, $standby, $source) = @_;

	$standby->start;
	$source->safe_psql($DB, 'CHECKPOINT');
	$source->wait_for_catchup($standby, 'replay', $source->lsn('flush'));
	$standby->promote;
}

# It is gone for good: not asked any more. Its address can be used again.
sub remove_node
{
	my ($self, $node) = @_;

	$self->{nodes} = [ grep { $_->name ne $node->name } @{ $self->{nodes} } ];
}

# Before the server's first start.
sub set_raft_port
{
	my ($self, $node, $port) = @_;

	$node->append_conf('postgresql.conf', "quorum.address = '127.0.0.1:$port'");
	$self->{raft_port}{ $node->name } = $port;
}

sub node { return $_[0]{nodes}[ $_[1] - 1 ]; }
sub nodes { return @{ $_[0]{nodes} }; }
sub alive { my $self = shift; return grep { defined $_->{_pid} } $self->nodes; }
sub raft_port { my ($self, $node) = @_; return $self->{raft_port}{ $node->name }; }
sub address { my ($self, $node) = @_; return '127.0.0.1:' . $self->raft_port($node); }
sub others { my ($self, $not) = @_; return grep { $_->name ne $not->name } $self->nodes; }

# Of the server that is tested.
sub major { return (`pg_config --version` =~ /(\d+)/)[0]; }

# Were all live servers built with ICU?
sub has_icu
{
	return !grep { $_->safe_psql($DB, q(SELECT count(*) FROM pg_collation WHERE collname = 'und-x-icu')) eq '0' } $_[0]->alive;
}

# The SQL, with "C" in the place of its ICU collations if a server has no ICU.
sub icu_or_c
{
	my ($self, $sql) = @_;

	return $self->has_icu ? $sql : $sql =~ s/\(provider = icu[^)]*\)/FROM "C"/gr =~ s/"und-x-icu"/"C"/gr;
}

# True, and a skipped test, if a server has no ICU.
sub skips_icu
{
	my ($self, $what) = @_;

	return !$self->has_icu && Test::More->builder->skip("$what: a server has no ICU");
}

sub now { return clock_gettime(CLOCK_MONOTONIC); }

# Calls the code until it returns true; that value, or undef past the bound.
# The default bound only ends a hang. A condition can need a whole table sync on a busy machine,
# so it gets more time than one statement does.
# The calls get rarer in a long wait, unless a step is given without a maximum.
sub poll
{
	my ($code, $bound_s, $step_us, $max_step_us) = @_;
	my $start = now();
	my $end = $start + ($bound_s // 3 * $PATIENCE_S);

	while (1)
	{
		my $value = $code->();
		return $value if $value;
		return undef if now() > $end;
		usleep(min(max($step_us // 60_000, (now() - $start) * 100_000), $max_step_us // $step_us // 400_000));
	}
}

# Like poll, and a failed test with the state of all nodes when it never holds.
sub wait_until
{
	my ($self, $what, $code, $bound_s) = @_;
	my $value = poll($code, $bound_s);

	return $value if $value;
	diag("gave up waiting until: $what");
	$self->show_state;
	croak "gave up waiting until: $what";
}

sub show_state
{
	my ($self) = @_;
	local $DB = $HOME // $DB;

	for my $node ($self->alive)
	{
		my (undef, $out, $err) = $node->psql($DB, 'SELECT * FROM quorum.status',
			extra_params => ['-x'], timeout => 5, timed_out => \my $late);
		diag($node->name . ":\n" . ($out // '') . ($err // ''));
		diag(join '', map { "  log: $_\n" } tail_of($node->logfile, 15));
	}
}

sub tail_of
{
	my ($file, $count) = @_;
	my @lines = split /\n/, slurp_file($file);

	return @lines > $count ? @lines[ -$count .. -1 ] : @lines;
}

# A folder with the files that CREATE EXTENSION changes in a new data directory. The first test that needs it makes it.
sub extension_template
{
	my $template = "$ENV{PGQ_TEMPLATES}/extension";

	open my $lock, '>', "$template.lock" or croak "$template.lock: $!";
	flock $lock, LOCK_EX;
	return $template if -d $template;
	my $node = QuorumCluster->new(nodes => 1, prefix => 'template', conf => "autovacuum = off\n")->node(1);

	$node->start;
	my $database = $node->safe_psql($DB, "CREATE EXTENSION pg_quorum; SELECT oid FROM pg_database WHERE datname = '$DB'");

	$node->stop;
	system_or_bail('rm', '-r', grep { !m{/(?:base|base/$database|global|pg_wal|pg_xact|pg_multixact|pg_stat)$} } glob $node->data_dir . '/{,base/}*');
	system_log('fallocate', '--dig-holes', $_) for glob $node->data_dir . '/pg_wal/0*';
	rename $node->data_dir, $template or croak "$template: $!";
	return $template;
}

# Can this server take files that were made on another? Not if it has run, or if anything about it
# could make the extension's script run differently.
sub can_take_copy
{
	my ($self, $node) = @_;
	my $data = $node->data_dir;

	return 0 if !$ENV{PGQ_TEMPLATES} || $ENV{PGQ_VALGRIND} || $ENV{PGQ_DISCARD_CACHES} || $ENV{PGOPTIONS} || $ENV{TEMP_CONFIG};
	return 0 if $DB ne 'postgres' || !$self->{has_default_init}{ $node->name } || -e "$data/postmaster.opts";
	my ($settings) = slurp_file("$data/postgresql.conf") =~ /\Q$BASE_CONF\E(.*)/s or return 0;

	return !grep { !/^(?:quorum\.(?!database\b|peers)|max_|log_|wal_level|autovacuum|deadlock_timeout|shared_buffers)/ } $settings =~ /^\s*(\w\S*)/mg;
}

# Gives a server the extension by copying, at a tenth of the cost of the script. False if it cannot take a copy.
sub copy_extension
{
	my ($self, $node) = @_;

	return 0 unless $self->can_take_copy($node);
	system_or_bail('cp', '-r', '--preserve=mode', glob(extension_template() . '/*'), $node->data_dir);
	return 1;
}

# The version of the last release. Its catalog is the only earlier one that the library runs.
sub last_release
{
	return (PostgreSQL::Test::Utils::slurp_file("$ENV{PGQ_TEST_DIR}/releases")
		  =~ /^\w+\t(\S+)/mg)[-1];
}

# Start all, create the extension, create the cluster on the first, join the rest,
# and replicate the database, unless add_database => 0. With version, the extension has that one.
sub found
{
	my ($self, %args) = @_;
	my ($first, @rest) = $self->nodes;
	my @without_extension = grep { $args{version} || !$self->copy_extension($_) } $self->nodes;

	$self->restart($self->nodes);
	$_->safe_psql($DB, 'CREATE EXTENSION pg_quorum' . ($args{version} ? " VERSION '$args{version}'" : '')) for @without_extension;
	$first->safe_psql($DB, 'SELECT quorum.create_cluster()');
	$self->wait_until('the first member leads',
		sub { $self->ask($first, 'SELECT role FROM quorum.status') eq 'leader' });
	$self->join_node($_) for @rest;
	$self->ddl('SELECT quorum.add_database()') if $args{add_database} // 1;

	# The history's entry about the last join would otherwise come in the middle of the test.
	poll(sub { $self->ask($first, q(SELECT EXISTS (SELECT FROM quorum.members m WHERE NOT EXISTS (
		SELECT FROM quorum._known_members,
			jsonb_to_recordset(members) k(node_id bigint, is_voter boolean)
		WHERE (k.node_id, k.is_voter) = (m.node_id, m.is_voter))))) ne 't' }, 5)
	  if @rest && !$args{version} && !$first->install_path;
	return $self;
}

# As found(), but the servers are copies of a cluster that was founded and stopped (SavedCluster.pm).
# So they have been restarted since they joined. Servers that cannot take a copy are founded as usual.
sub ready_made
{
	my ($self, %args) = @_;
	my $first = $self->node(1);

	croak 'a ready-made cluster has the members n1, n2 and n3' if join(' ', map { $_->name } $self->nodes) ne 'n1 n2 n3';
	return $self->found(%args)
	  if $self->{defaults} || grep { !$self->can_take_copy($_) } $self->nodes;
	my @ports = SavedCluster::take_slot();
	my $original = SavedCluster::original($self->{databases}, @ports);

	for my $node ($self->nodes)
	{
		system_or_bail('cp', '-r', '--preserve=mode', glob("$original/" . $node->name . '/*'), $node->data_dir);
		$self->set_raft_port($node, shift @ports);
	}
	$self->restart($self->nodes);

	# Tests rely on the first server leading, as it does after found(). The lead follows the one writer.
	$self->wait_until('the first member writes', sub {
		$self->writer == $first || $self->ask($first, q(SELECT quorum.move_writer('n1')));
	}) if $self->{databases};
	$self->wait_until('the first member leads', sub {
		my $leader = $self->leader or return 0;

		$self->ask($leader, q(SELECT quorum.transfer_leadership('n1'))) if $leader != $first;
		return $leader == $first;
	});
	$self->settle;
	$self->ddl('SELECT quorum.add_database()') if $args{add_database} // 1;
	return $self;
}

# Schema statements, run once, on the first live member, or with all databases on the writer. Returns when all live ones have them.
sub ddl
{
	my ($self, $sql) = @_;

	($self->{databases} ? $self->writer : ($self->alive)[0])->safe_psql($DB, $sql);
	$self->settle;
}

sub join_node
{
	my ($self, $node, $via) = @_;

	$via //= $self->node(1);
	$node->safe_psql($DB, $self->join_sql($via));
}

# As "pg_quorum clone": the server gets the files of a base backup of that member, and joins with them.
sub clone_node
{
	my ($self, $node, $via) = @_;
	my $data = $node->data_dir;

	$via //= $self->node(1);
	$node->stop('immediate') if defined $node->{_pid};
	system_or_bail('pg_basebackup', '-d', $via->connstr, '-D', "$data.new", '-c', 'fast', '--no-sync', '--no-manifest');
	system_or_bail('cp', glob("$data/*.conf"), "$data.new");
	system_or_bail('rm', '-r', $data);
	rename "$data.new", $data or croak "$data: $!";
	$self->restart($node);
	$self->join_node($node, $via);
}

# The same cluster, but its helpers run their SQL in that database:
#
#	$c->in('app')->ddl('CREATE TABLE t (id int)');
#	$c->in('app')->tables_equal('t', 'all have the rows');
sub in { return bless { cluster => $_[0], database => $_[1] }, 'QuorumCluster::InDatabase'; }

# For in(): the code runs with that database as $DB.
sub call { return $_[1]->(); }

sub home { return $_[0]->in($HOME // $DB); }

package QuorumCluster::InDatabase
{
	sub DESTROY { }

	sub AUTOLOAD
	{
		my ($self, @arguments) = @_;
		my $method = our $AUTOLOAD =~ s/.*:://r;
		local $HOME = $HOME // $DB;
		local $DB = $self->{database};

		return $self->{cluster}->$method(@arguments);
	}
}

# The statement by which a new server joins through that member.
sub join_sql
{
	my ($self, $via, %more) = @_;

	return sprintf "SELECT quorum.join_cluster('%s', '%s'%s)", $self->address($via),
	  $via->safe_psql($DB, 'SELECT quorum.join_token()'), $more{replace} ? ', replace => true' : '';
}

# SQL on one server alone: its schema statements do not travel.
sub only_on
{
	my ($self, $node, $sql) = @_;
	local $ENV{PGOPTIONS} = ($ENV{PGOPTIONS} // '') . ' -c quorum.replicate_ddl=off';

	return $node->safe_psql($DB, $sql);
}

sub add_tables
{
	my ($self, @tables) = @_;

	$self->node(1)->safe_psql($DB, "SELECT quorum.add_table('$_')") for @tables;
	$self->settle;
}

# One value, or '' when it cannot be had now: of no node (leader() between two
# leaders) either.
sub ask
{
	my ($self, $node, $sql) = @_;

	return '' unless defined $node;
	my ($status, $out) = Observer::run($node, $DB, $sql, 15);

	($status, $out) = $node->psql($DB, $sql, timeout => 15, timed_out => \my $late) unless defined $status;
	return (defined $status && $status == 0 && defined $out) ? $out : '';
}

# What quorum.status says on a node: { role, leader, commit, applied }, or undef.
sub state_of
{
	my ($self, $node) = @_;
	local $DB = $HOME // $DB;
	my %state;

	@state{qw(role leader commit applied)} = split /\|/,
	  $self->ask($node, 'SELECT role, leader, commit_index, applied_index FROM quorum.status');
	return defined $state{applied} ? \%state : undef;
}

sub leader_by_states
{
	my ($nodes, @states) = @_;

	return undef if grep { !defined } @states;
	my ($at) = grep { $states[$_]{role} eq 'leader' } 0 .. $#$nodes;
	return undef unless defined $at;
	return undef if grep { $_->{leader} ne $nodes->[$at]->name } @states;
	return $nodes->[$at];
}

# The node that calls itself leader and whom all live ones name as such.
sub leader
{
	my ($self, @among) = @_;
	my @nodes = @among ? @among : $self->alive;

	return leader_by_states(\@nodes, map { $self->state_of($_) } @nodes);
}

sub wait_for_leader
{
	my ($self, @among) = @_;

	return $self->wait_until('there is a leader', sub { $self->leader(@among) });
}

# The one writer, as soon as all live nodes (or those given) name the same among them.
sub writer
{
	my ($self, @among) = @_;
	local $DB = $HOME // $DB;

	return $self->wait_until('there is a writer', sub {
		my @nodes = @among ? @among : $self->alive;
		my %named = map { $self->ask($_, 'SELECT writer FROM quorum.status') => 1 } @nodes;

		return keys %named == 1 && (grep { $named{ $_->name } } @nodes)[0];
	});
}

# All live nodes (or those given) have applied all that is committed.
sub settle
{
	my ($self, @among) = @_;
	local $DB = $HOME // $DB;
	my @nodes = @among ? @among : $self->alive;
	my @states;

	$self->wait_until('there is a leader', sub { leader_by_states(\@nodes, @states = map { $self->state_of($_) } @nodes) });
	# a follower may know of a commit before the leader does
	my $index = max map { $_->{commit} || 0 } @states;

	for my $node (@nodes[ grep { ($states[$_]{applied} || -1) < $index } 0 .. $#nodes ])
	{
		$self->wait_until($node->name . " has applied entry $index",
			sub {
				$self->ask($node, "SELECT applied_index >= $index FROM quorum.status") eq 't';
			});
	}
	return $index;
}

# All live members have done the maintenance that was asked for so far. The origin of a request
# knows first, and from then on its health names each member that has not caught up.
sub maintained
{
	my ($self) = @_;
	my $left = q(SELECT count(*) FROM quorum.health WHERE check_name = 'maintenance');

	return $self->wait_until('no maintenance is left', sub { !grep { $self->ask($_, $left) ne '0' } $self->alive });
}

# One text that two tables share exactly when they hold the same rows.
sub digest
{
	my ($self, $node, $table) = @_;

	return ($self->digests($node, $table))[0];
}

# Of several tables, with one connection.
sub digests
{
	my ($self, $node, @tables) = @_;

	return split /\n/, $node->safe_psql($DB, join ";\n", map { qq(
		SELECT count(*) || ':' || coalesce(sum(hashtextextended(t::text COLLATE "C", 0))::text, '') FROM $_ t) } @tables);
}

sub tables_equal
{
	my ($self, $tables, $what, @among) = @_;
	my @nodes = @among ? @among : $self->alive;
	my @tables = ref $tables ? @$tables : $tables;
	my ($first, @rest) = map { [ $self->digests($_, @tables) ] } @nodes;
	my $good = @$first == @tables;

	for my $i (0 .. $#rest)
	{
		for my $t (0 .. $#tables)
		{
			next if ($rest[$i][$t] // '') eq $first->[$t];
			$good = 0;
			diag(sprintf '%s differs: %s on %s, %s on %s', $tables[$t], $first->[$t],
				$nodes[0]->name, $rest[$i][$t] // 'nothing', $nodes[ $i + 1 ]->name);
		}
	}
	return ok($good, $what);
}

# All of the schema that users see, as text, but for what is each server's own
# (values of sequences).
my $shape = q(
	WITH mine AS (SELECT * FROM pg_class WHERE relnamespace IN (SELECT oid FROM pg_namespace
		WHERE nspname !~ '^(pg_|quorum|information_schema)'))
	SELECT string_agg(line, E'\n' ORDER BY line COLLATE "C") FROM (
		SELECT concat_ws(' ', 'relation', c.oid::regclass, relkind, relpersistence, relowner::regrole, relacl, relrowsecurity,
			relforcerowsecurity, relreplident, reloptions, obj_description(c.oid, 'pg_class'), pg_get_expr(relpartbound, c.oid)) AS line FROM mine c
		UNION ALL
		SELECT concat_ws(' ', 'column', c.oid::regclass, attname, format_type(atttypid, atttypmod), attnotnull, pg_get_expr(adbin, adrelid),
			attidentity, attgenerated, attstorage, attstattarget, attacl, col_description(c.oid, attnum))
			FROM mine c JOIN pg_attribute a ON a.attrelid = c.oid LEFT JOIN pg_attrdef ON adrelid = c.oid AND adnum = attnum
			WHERE attnum > 0 AND NOT attisdropped AND relkind IN ('r', 'p', 'v')
		UNION ALL
		SELECT concat_ws(' ', 'index', pg_get_indexdef(indexrelid), indisvalid, indisready, indisreplident)
			FROM mine c JOIN pg_index ON indrelid = c.oid
		UNION ALL
		SELECT concat_ws(' ', 'constraint', conrelid::regclass, conname, pg_get_constraintdef(o.oid), convalidated)
			FROM mine c JOIN pg_constraint o ON conrelid = c.oid
		UNION ALL
		SELECT concat_ws(' ', 'trigger', pg_get_triggerdef(t.oid), tgenabled) FROM mine c JOIN pg_trigger t ON tgrelid = c.oid WHERE NOT tgisinternal
		UNION ALL
		SELECT concat_ws(' ', 'policy', polrelid::regclass, polname, pg_get_expr(polqual, polrelid)) FROM mine c JOIN pg_policy ON polrelid = c.oid
		UNION ALL
		SELECT concat_ws(' ', 'rule', pg_get_ruledef(r.oid)) FROM mine c JOIN pg_rewrite r ON ev_class = c.oid
		UNION ALL
		SELECT concat_ws(' ', 'statistics', pg_get_statisticsobjdef(s.oid), stxstattarget) FROM pg_statistic_ext s
		UNION ALL
		SELECT concat_ws(' ', 'enum', enumtypid::regtype, enumlabel, rank() OVER (PARTITION BY enumtypid ORDER BY enumsortorder)) FROM pg_enum
		UNION ALL
		SELECT concat_ws(' ', 'function', p.oid::regprocedure, md5(prosrc), proowner::regrole, proacl)
			FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname !~ '^(pg_|quorum|information_schema)'
		UNION ALL
		SELECT concat_ws(' ', 'schema', nspname, nspowner::regrole, nspacl) FROM pg_namespace WHERE nspname !~ '^pg_(toast_)?temp'
		UNION ALL
		SELECT concat_ws(' ', 'type', t.oid::regtype, typtype, obj_description(t.oid, 'pg_type'))
			FROM pg_type t WHERE typnamespace IN (SELECT relnamespace FROM mine) AND typtype IN ('d', 'e', 'r')
		UNION ALL
		SELECT concat_ws(' ', 'extension', extname, extversion, extnamespace::regnamespace) FROM pg_extension
		UNION ALL
		SELECT concat_ws(' ', 'role', rolname, rolsuper, rolcanlogin, rolcreaterole, md5(rolpassword), rolvaliduntil) FROM pg_authid WHERE rolname <> 'quorum_member'
		UNION ALL
		SELECT concat_ws(' ', 'member', roleid::regrole, member::regrole, admin_option) FROM pg_auth_members
		UNION ALL
		SELECT concat_ws(' ', 'setting', setrole::regrole, setconfig) FROM pg_db_role_setting
		UNION ALL
		SELECT concat_ws(' ', 'default rights', defaclrole::regrole, defaclnamespace::regnamespace, defaclobjtype, defaclacl) FROM pg_default_acl
		UNION ALL
		SELECT concat_ws(' ', 'publication', pubname, puballtables, prrelid::regclass, pg_get_expr(prqual, prrelid)) FROM pg_publication LEFT JOIN pg_publication_rel ON prpubid = pg_publication.oid
		UNION ALL
		SELECT concat_ws(' ', 'event trigger', evtname, evtevent, evtfoid::regproc, evtenabled) FROM pg_event_trigger
		UNION ALL
		SELECT concat_ws(' ', 'text search', cfgnamespace::regnamespace, cfgname) FROM pg_ts_config
		UNION ALL
		SELECT concat_ws(' ', 'cast', castsource::regtype, casttarget::regtype, castcontext) FROM pg_cast WHERE oid >= 16384
		UNION ALL
		SELECT concat_ws(' ', 'operator', oid::regoperator, oprcode) FROM pg_operator WHERE oid >= 16384
		UNION ALL
		SELECT concat_ws(' ', 'replicated', table_id, rel) FROM quorum.tables
	) x);

# Every live server has the same schema; says what differs.
sub schemas_equal
{
	my ($self, $what) = @_;
	my ($one, @others) = $self->alive;
	my %here = map { $_ => 1 } split /\n/, $one->safe_psql($DB, $shape);
	my $good = 1;

	for my $node (@others)
	{
		my %there = map { $_ => 1 } split /\n/, $node->safe_psql($DB, $shape);
		my @lines = ((map { $one->name . " only: $_" } grep { !$there{$_} } sort keys %here),
			(map { $node->name . " only: $_" } grep { !$here{$_} } sort keys %there));

		$good = 0 if @lines;
		diag($_) for @lines[ 0 .. ($#lines > 20 ? 20 : $#lines) ];
	}
	return ok($good, $what);
}

# All live nodes (or those given) have the same databases, with the same schemas, rows and large objects.
# Only the OID of the home database may differ. The contents of one that allows no connections are not compared.
sub databases_equal
{
	my ($self, $what, @among) = @_;
	my @nodes = @among ? @among : $self->alive;

	$self->settle(@nodes);
	my ($first, @rest) = map { +{ map { $_ => 1 } $self->all_contents($_) } } @nodes;
	my @lines = map {
		my ($other, $name) = ($rest[$_], $nodes[ $_ + 1 ]->name);
		((map { $nodes[0]->name . " only: $_" } grep { !$other->{$_} } sort keys %$first), (map { "$name only: $_" } grep { !$first->{$_} } sort keys %$other));
	} 0 .. $#rest;

	diag($_) for @lines[ 0 .. min($#lines, 20) ];
	return ok(!@lines, $what);
}

sub all_contents
{
	my ($self, $node) = @_;
	my $valid = q(FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2);
	my $rows = q{
		SELECT concat_ws(' ', 'rows', c.oid::regclass, (xpath('//d/text()', query_to_xml(format(
			'SELECT count(*) || '':'' || coalesce(sum(hashtextextended((t.*)::text COLLATE "C", 0)), 0) AS d FROM ONLY %s t', c.oid::regclass), false, true, '')))[1])
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relispopulated AND nspname !~ '^(pg_|quorum$|information_schema)';
		SELECT concat_ws(' ', 'large object', oid, lomowner::regrole, md5(lo_get(oid))) FROM pg_largeobject_metadata};
	my @lines = split /\n/, $node->safe_psql($HOME // $DB, qq(
		SELECT concat_ws(' ', 'database', datname, CASE WHEN datname <> current_database() THEN oid END, datdba::regrole, encoding,
			datcollate, datctype, datistemplate, datallowconn, datconnlimit, ARRAY(SELECT unnest(datacl)::text ORDER BY 1),
			shobj_description(oid, 'pg_database')) $valid));

	for my $database (split /\n/, $node->safe_psql($HOME // $DB, "SELECT datname $valid AND datallowconn"))
	{
		push @lines, map { "in $database: $_" } split /\n/, $node->safe_psql($database, "$shape;$rows");
	}
	return @lines;
}

# (SQLSTATE or '' for success, output, all of stderr). Each statement on its own.
sub try_sql
{
	my ($self, $node, $sql, %more) = @_;
	my $is_plain = ($more{on_error_stop} // 1) && !grep { !/^(?:on_error_stop|timeout)$/ } keys %more;

	Observer::make_room_for($node, $sql);
	my ($status, $out, $err) = $is_plain ? PlainQuery::run($node, $DB, $sql, $more{timeout} // $PATIENCE_S) : ();

	($status, $out, $err) = $node->psql($DB, "\\set VERBOSITY verbose\n$sql", timeout => $PATIENCE_S, %more) if ($status // -1) < 0;
	my ($state) = $err =~ /(?:ERROR|FATAL|PANIC):\s+([0-9A-Z]{5}):/;

	$state = $status ? 'XX' . ($status // '') : '' unless defined $state;
	return ($state, $out, $err);
}

# The statement fails with this SQLSTATE, and the text matches.
sub fails_with
{
	my ($self, $node, $sql, $state, $pattern, $what) = @_;
	my ($got, undef, $err) = $self->try_sql($node, $sql);

	return subtest $what => sub {
		is($got, $state, "SQLSTATE $state");
		like($err, $pattern, 'text') if $pattern;
	};
}

# What a view of something asynchronous says in the end: polls until it is that,
# and compares.
sub comes_to_be
{
	my ($self, $node, $sql, $wanted, $what, $bound_s) = @_;
	my $got;

	poll(sub { ($got = $self->ask($node, $sql)) eq $wanted }, $bound_s);
	return is($got, $wanted, $what);
}

# A session that stays, and what went wrong with a statement in it: its text.
sub session
{
	my ($self, $node) = @_;
	my $session = $node->background_psql($DB, on_error_stop => 0);

	$session->query('\set VERBOSITY verbose');
	return $session;
}

sub error_of
{
	my ($self, $session, $sql) = @_;

	$session->{stderr} = '';
	$session->query($sql);
	return $session->{stderr};
}

# Its SQLSTATE, '' for none.
sub state_of_error
{
	return error_of(@_) =~ /(?:ERROR|FATAL):\s+(\w{5})/ ? $1 : '';
}

# 1 once the server has noticed that it is cut off.
sub poll_no_quorum
{
	my ($self, $node) = @_;

	return poll(sub { $self->ask($node, 'SELECT has_quorum FROM quorum.status') eq 'f' }) ? 1 : 0;
}

# Waits until the members have confirmed what they have copied in this database, and returns whether
# they have. Tables with a mark do not count, nor does a schema that differs somewhere. Nothing is
# awaited while a member cannot take part.
sub copies_confirmed
{
	my ($self) = @_;
	my $state = q(SELECT CASE WHEN NOT EXISTS (SELECT FROM quorum._unconfirmed
			WHERE table_id NOT IN (SELECT table_id FROM quorum.difference
				UNION SELECT -1 FROM quorum._schema_difference
				WHERE quorum._is_mendable(object, problem))) THEN 'confirmed'
		WHEN (SELECT has_quorum FROM quorum.status) AND NOT EXISTS (SELECT FROM quorum.members
			WHERE kind <> 'witness' AND (NOT reachable OR stopped_index IS NOT NULL))
			THEN 'due' END);
	my @states;

	return 0 if grep { -e $_->data_dir . '/wait_points/copies-compared' } $self->nodes;
	poll(sub { !grep { $_ eq 'due' } @states = map { $self->ask($_, $state) } $self->alive });
	return !grep { $_ ne 'confirmed' } @states;
}

# Change a replicated table on one server only, as a broken disk might: the
# triggers that would notice are away while it is done. Copies are confirmed first, or else the
# other members might not outvote this one.
sub behind_the_back
{
	my ($self, $node, $sql) = @_;

	$self->copies_confirmed;
	$self->wait_until('nobody else is in the way', sub {
		my ($state, undef, $err) = $self->try_sql($node, qq(SET quorum.replicate_ddl = off; BEGIN;
			UPDATE pg_trigger SET tgenabled = 'D' WHERE tgname LIKE '!pg_quorum%';
			$sql;
			UPDATE pg_trigger SET tgenabled = 'A' WHERE tgname LIKE '!pg_quorum%';
			COMMIT), on_error_stop => 1);
		croak $err if $state ne '' && $state ne '40001';
		return $state eq '';
	});
}

# --- asynchronous tables ---

# Everything that live members have written is merged on all of them.
sub merged
{
	my ($self) = @_;

	for my $left ('async_change WHERE row_id <> 0', 'async_batch')
	{
		for my $node ($self->alive)
		{
			my ($fewest, $count) = (~0);

			# A backlog may take any time, as long as it shrinks.
			while ($fewest > 0)
			{
				$self->wait_until($node->name . " has less in $left",
					sub { ($count = $self->ask($node, "SELECT count(*) FROM quorum.$left")) ne '' && $count < $fewest });
				$fewest = $count;
			}
		}
		$self->settle if $left =~ /change/;
	}
}

sub restart_merge_worker
{
	my ($self, $node) = @_;
	my $workers = q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum merge worker');
	my $pid = $self->wait_until('a merge worker runs', sub { $self->ask($node, $workers) });

	$node->safe_psql($DB, "SELECT pg_terminate_backend($pid)");
	$self->wait_until('another one runs', sub { $self->ask($node, "$workers AND pid <> $pid") });
}

# The member neither sends nor merges until the returned session quits.
sub hold_changes
{
	my ($self, $node) = @_;
	my $holder = $node->background_psql($DB);

	$holder->query_safe('BEGIN; LOCK TABLE quorum.async_sending IN EXCLUSIVE MODE');
	return $holder;
}

# Returns when the setting holds for the next entry. The apply worker reads settings between
# its rounds, and a round can take long, so what a session shows is not enough.
sub set_for_apply
{
	my ($self, $node, $name, $value) = @_;
	my $sleeps = q(EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker' AND wait_event_type = 'Extension'));

	$sleeps = 'true' if $value eq '' || $value eq 'off';    # it gets work to do
	$node->safe_psql($DB, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()");

	# A new session has the value only after the postmaster has signaled all others.
	$self->wait_until('the apply worker of ' . $node->name . " has read $name",
		sub { $node->safe_psql($DB, "SELECT current_setting('$name'), $sleeps") eq "$value|t" });
}

# hold_apply($node, 'on' or 'off'): the member receives entries, but applies none.
sub hold_apply { return $_[0]->set_for_apply($_[1], 'quorum.debug_apply_hold', $_[2]) }

# untried($node, $sql, @members): these members miss the trial of a schema change, and then apply it from the log.
sub untried
{
	my ($self, $node, $sql, @members) = @_;

	$self->hold_apply($_, 'on') for @members;
	$node->safe_psql($DB, "SELECT quorum.current_xact_id();\n$sql");
	$self->hold_apply($_, 'off') for @members;
}

# fail_apply($node, $table or ''): the member stops at the next change of that table.
sub fail_apply { return $_[0]->set_for_apply($_[1], 'quorum.debug_apply_fails', $_[2]) }

# --- processes ---

# Pids that work in the data directory: the postmaster and all of its children.
sub pids
{
	my ($self, $node) = @_;
	my $dir = $node->data_dir;
	my @pids;

	for my $proc (glob '/proc/[0-9]*')
	{
		my $cwd = readlink("$proc/cwd");
		push @pids, $proc =~ /(\d+)$/ if defined $cwd && $cwd =~ /^\Q$dir\E(?: \(deleted\))?$/;
	}
	return @pids;
}

# As a power cut would leave the server: every process gone. A backend that was
# forked while we looked survives the first round, so until none is left.
sub kill9
{
	my ($self, @nodes) = @_;

	Observer::leave($_) for @nodes;
	$self->pause($_) for @nodes;	# or sessions would outlive the postmaster, and end in order
	$self->kill9_postmaster($_) for grep { defined $_->{_pid} } @nodes;
	for my $node (@nodes)
	{
		$self->wait_until($node->name . ' is dead',
			sub { my @pids = $self->pids($node); kill 'KILL', @pids; return !@pids; });
	}
}

# Only the postmaster: its children find out by themselves, and have to.
sub kill9_postmaster
{
	my ($self, $node) = @_;

	kill 'KILL', $node->{_pid};
	Observer::leave($node);
	$self->{dead}{ $node->name } = $node->{_pid};
	$node->{_pid} = undef;
}

# Kills one process, and returns when its server has recovered. The server still answers until it has noticed.
sub crash
{
	my ($self, $node, $pid) = @_;
	my $offset = -s $node->logfile;

	kill 'KILL', $pid or croak "process $pid: $!";
	$self->wait_until($node->name . ' has recovered',
		sub { slurp_file($node->logfile, $offset) =~ /reinitializing/ && $self->ask($node, 'SELECT 1') });
}

sub no_process_left
{
	my ($self, $node, $bound_s) = @_;

	return poll(sub { !$self->pids($node) }, $bound_s);
}

# The pid of a dead postmaster keeps the next one from starting until it is
# reaped, which process 1 of a container does in its own time.
sub restart
{
	my ($self, @nodes) = @_;

	for my $node (@nodes)
	{
		my $dead = delete $self->{dead}{ $node->name };
		$self->wait_until("pid $dead is reaped", sub { !kill 0, $dead }) if $dead;
		local %ENV = (%ENV, LD_PRELOAD => $ENV{PGQ_FAULT_LIBRARY},
			PGQ_FAULTS => $self->fault_dir($node),
			PGQ_LINKS => $self->{links}{ $node->name } // '') if $self->{faults};
		$self->wait_until($node->name . ' starts', sub { $node->start(fail_ok => 1) });
	}
}

# The files that hold these members' logs. One that has had no entry since a table sync has none, so we wait.
sub log_segments
{
	my ($self, @nodes) = @_;
	my $segments = sub { my @files = glob $_[0]->data_dir . '/pg_quorum/log/log-*'; @files };

	$self->wait_until('each has a log', sub { !grep { !$segments->($_) } @nodes });
	return map { $segments->($_) } @nodes;
}

# Stops the member, runs the code, and has the others truncate their logs behind
# that. The cluster needs a small quorum.max_log_size. $how: instead of stopping it.
sub leave_behind
{
	my ($self, $late, $code, $how) = @_;
	my @others = $self->others($late);

	$self->ddl('CREATE TABLE IF NOT EXISTS log_filler (body text); ALTER TABLE log_filler ALTER body SET STORAGE EXTERNAL');
	($how // sub { $late->stop; $self->wait_for_leader })->();
	$others[0]->safe_psql($DB, 'INSERT INTO log_filler VALUES (NULL); DELETE FROM log_filler');
	my @missed = $self->log_segments(grep { !-e $_->data_dir . '/pg_quorum/witness' } @others);
	$code->();
	$self->wait_until('the log is cut', sub {
		$others[0]->safe_psql($DB, q(INSERT INTO log_filler SELECT repeat('x', 1000000); DELETE FROM log_filler;) x 4);
		return !grep { -e } @missed;
	});
}

# The cluster as it is now, to come back to.
sub save
{
	my ($self, $dir) = @_;

	$_->stop('fast') for $self->nodes;
	mkdir $dir;
	$self->copy_dir($_->data_dir, "$dir/" . $_->name) for $self->nodes;
	$self->restart($self->nodes);
	$self->settle;
}

sub restore
{
	my ($self, $dir) = @_;

	$self->kill9($self->nodes);
	$self->copy_dir("$dir/" . $_->name, $_->data_dir) for $self->nodes;
	$self->restart($self->nodes);
	$self->settle;
}

sub copy_dir
{
	my ($self, $from, $to) = @_;

	system('rm', '-rf', $to) == 0 && system('cp', '-a', $from, $to) == 0 or croak "could not copy $from to $to";
}

# --- wait points (src/lib/wait_point.h) ---

# From now on, over restarts too, processes wait at that point. With a shell pattern, only those
# whose "PROCESS: SUBJECT" matches. PROCESS is a worker's backend_type, or else application_name.
sub hold_at
{
	my ($self, $node, $point, $pattern) = @_;
	my $file = $node->data_dir . "/wait_points/$point";

	$self->{wait_points} or croak 'this cluster needs wait_points => 1';
	append_to_file("$file-new", $pattern // '*');
	rename "$file-new", $file or croak "$file: $!";
}

# Creates wait_point(name), by which a test's own SQL has one.
sub declare_wait_point
{
	return $_[0]->ddl(q(CREATE FUNCTION public.wait_point(text) RETURNS int LANGUAGE c STRICT AS 'pg_quorum', 'wait_point_in_sql'));
}

# The pids that wait there now.
sub held_at
{
	my ($self, $node, $point) = @_;

	return grep { readlink "/proc/$_/cwd" } map { /(\d+)$/ } glob $node->data_dir . "/wait_points/$point.*";
}

# The pid of one, as soon as there is one.
sub wait_held_at
{
	my ($self, $node, $point) = @_;

	return $self->wait_until($node->name . " is held at $point", sub { ($self->held_at($node, $point))[0] });
}

# Returns when they have left.
sub release_at
{
	my ($self, $node, $point) = @_;

	unlink $node->data_dir . "/wait_points/$point";
	$self->wait_until($node->name . " has left $point", sub { !$self->held_at($node, $point) });
}

# --- faults (test/lib/tools/faults.c) ---

sub fault_dir
{
	my ($self, $node) = @_;
	my $dir = $node->basedir . '/faults';

	mkdir $dir;
	return $dir;
}

# fault($node, 'full') or fault($node, clock => microseconds)
sub fault
{
	my ($self, $node, $name, $value) = @_;
	my $file = $self->fault_dir($node) . "/$name";

	open my $out, '>', "$file.new" or croak "$file: $!";
	print $out $value // '';
	close $out;
	rename "$file.new", $file or croak "$file: $!";
}

# The server's volume gets the size of the files that it has now. The WAL lies elsewhere.
sub fill_volume
{
	my ($self, $node) = @_;
	my $used = 0;

	no warnings 'File::Find';    # files come and go
	find({ no_chdir => 1, wanted => sub { m{/pg_wal$} ? ($File::Find::prune = 1) : -f && ($used += 4096 * int((4095 + -s _) / 4096)) } }, $node->data_dir);
	$self->fault($node, volume => $used);
}

sub no_fault
{
	my ($self, $node, $name) = @_;

	unlink $self->fault_dir($node) . "/$name";
}

sub pause
{
	my ($self, $node) = @_;

	kill 'STOP', $self->pids($node);
}

sub resume
{
	my ($self, $node) = @_;

	kill 'CONT', $self->pids($node);
}

sub log_matches
{
	my ($self, $node, $pattern, $bound_s) = @_;

	return poll(sub { slurp_file($node->logfile) =~ $pattern }, $bound_s);
}

# With this on, any load makes members apply in parallel, and leaders hold entries back from idle ones.
sub always_busy
{
	my ($self, $value) = @_;

	$_->safe_psql($DB, "ALTER SYSTEM SET quorum.debug_always_busy = $value; SELECT pg_reload_conf()") for $self->alive;
}

# How often that has happened so far: entries applied in parallel, and delays.
sub busy_counts
{
	my $logs = join '', map { slurp_file($_->logfile) } $_[0]->nodes;

	return map { scalar(() = $logs =~ /$_/g) } 'was applied in parallel', 'held back from idle member';
}

# --- load in the background (test/lib/tools/load.c) ---

our $LOAD_SCHEMA = q(
	CREATE TABLE load (run int, client int, n int, part int, node text,
		PRIMARY KEY (run, client, n, part));
	CREATE TABLE load_counter (id int PRIMARY KEY, v bigint NOT NULL);
);

my $runs = 0;

# clients => how many; mode => mixed | insert; nodes => [...]. Returns a handle.
# The clients take all the CPU time they can get: give pause_ms to those that race with nothing.
sub start_load
{
	my ($self, %args) = @_;
	my @nodes = @{ $args{nodes} // [ $self->nodes ] };
	my $run = ++$runs;
	# load appends, and other tests of the run leave files in the same directory
	my $file = "$PostgreSQL::Test::Utils::tmp_check/load_$$\_$run";
	my @cmd = ($ENV{PGQ_LOAD} // croak('PGQ_LOAD is not set'),
		'-r', $run, '-c', $args{clients} // 3 * @nodes, '-m', $args{mode} // 'mixed',
		'-p', $args{pause_ms} // 0, '-o', $file, map { $_->connstr($DB) } @nodes);
	my $pid = fork // croak "fork: $!";

	if ($pid == 0)
	{
		exec @cmd or die "exec $cmd[0]: $!";
	}
	return { pid => $pid, file => $file, run => $run,
		clients => $args{clients} // 3 * @nodes, nodes => \@nodes };
}

# Ends within some seconds; a client that hangs is cut off there.
sub stop_load
{
	my ($self, $load) = @_;

	kill 'TERM', $load->{pid};
	waitpid $load->{pid}, 0;
	return $self->read_load($load);
}

# Its clients stand still, or go on.
sub hold_load { my ($self, $load) = @_; kill 'STOP', clients_of($load); }
sub release_load { my ($self, $load) = @_; kill 'CONT', clients_of($load); }

sub clients_of
{
	my ($load) = @_;
	my @pids;

	for my $proc (glob '/proc/[0-9]*')
	{
		open my $stat, '<', "$proc/stat" or next;
		my ($pid, $parent) = (<$stat> // '') =~ /^(\d+) \(.*\) \S (\d+)/ or next;
		push @pids, $pid if $parent == $load->{pid};
	}
	return @pids;
}

# What each operation came to: "client n" => { verdict, state, start, end, node, hint },
# where verdict is A(cknowledged), R(efused) or U(nknown). Begun and not ended
# counts as unknown.
sub read_load
{
	my ($self, $load) = @_;
	my %op;

	open my $in, '<', $load->{file} or return {};
	while (my $line = <$in>)
	{
		next unless $line =~ /\n\z/;
		chomp $line;
		my ($kind, $time_us, $client, $n, $state, $hint) = split / /, $line, 6;
		my $key = "$client $n";
		if ($kind eq 'S')
		{
			$op{$key} = { verdict => 'U', state => 'open', start => $time_us / 1e6,
				node => $load->{nodes}[ $client % @{ $load->{nodes} } ] };
			next;
		}
		@{ $op{$key} }{qw(verdict state end hint)} = ($kind, $state, $time_us / 1e6, $hint);
	}
	close $in;
	return \%op;
}

# What the client was told against what is there. Returns what is wrong.
sub judge_load
{
	my ($self, $load, $ops, $node) = @_;
	my %rows;
	my @wrong;
	my %asked;

	for my $line (split /\n/, $node->safe_psql($DB, "
		SELECT client || ' ' || n, string_agg(part::text, ',' ORDER BY part)
		FROM load WHERE run = $load->{run} GROUP BY 1"))
	{
		my ($key, $parts) = split /\|/, $line;
		$rows{$key} = $parts;
		push @wrong, "$key: parts $parts" if $parts ne '1,2';
		push @wrong, "$key: never asked for" unless $ops->{$key};
	}
	for my $key (keys %$ops)
	{
		my $op = $ops->{$key};
		push @wrong, "$key: acknowledged, and lost" if $op->{verdict} eq 'A' && !$rows{$key};
		push @wrong, "$key: refused with $op->{state}, and present"
		  if $op->{verdict} eq 'R' && $rows{$key};
		# the id of an unknown one tells the truth later
		if (($op->{hint} // '') =~ /xact_status\('([^']+)'\)/)
		{
			my $outcome = $node->safe_psql($DB, "SELECT quorum.xact_status('$1')");
			my $expected = $rows{$key} ? 'committed' : 'aborted|unknown';
			push @wrong, "$key: outcome says $outcome" unless $outcome =~ /^(?:$expected)$/;
		}
		push @wrong, "$key: refused with $op->{state}"
		  if $op->{verdict} eq 'R' && $op->{state} !~ /^(?:40001|55000|57P0[123]|25P02|lost|57014)$/;
	}
	my $sum = $node->safe_psql($DB, 'SELECT sum(v) FROM load_counter');
	my $present = $node->safe_psql($DB, "SELECT count(DISTINCT (run, client, n)) FROM load");
	push @wrong, "counters stand at $sum, and $present operations are present" if $sum != $present;
	return @wrong;
}

sub acknowledged
{
	my ($self, $load) = @_;

	return 0 unless -e $load->{file};
	return scalar(() = PostgreSQL::Test::Utils::slurp_file($load->{file}) =~ /^A .*\n/mg);
}

1;
