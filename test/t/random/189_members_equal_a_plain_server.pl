# A member that serves holds what a plain server holds after the same statements, however it has
# come by its state. The statements are random (RandomObjects.pm), and so is what happens to
# the members meanwhile, sabotage included (Saboteur.pm). After each step pg_dumpall is the judge (Model.pm).
# With an even seed the cluster has one writer, and the OIDs of types must be equal too. Every second such
# cluster replicates all databases, which are copied, renamed and dropped between the other statements.
#
#	MODEL_SECONDS	go on for so long; else each kind of step is taken once
#	MODEL_STEPS		a pattern for the kinds of step, such as sabotaged
#	PGQ_SEED		the same statements and steps again; new ones where only the time is given
#	DATABASES		all: the cluster replicates all databases, whatever the seed
#	PGQ_MAJORS		further majors for the members, as for 044_majors.pl
# (make check-model)
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.database, for an odd name.
# Set-up: max_worker_processes, so that at times there are fewer free slots than databases.
# Set-up: timezone, client_encoding, datestyle, intervalstyle, to differ between the servers.
# Set-up: quorum.debug_always_busy, so that some members prefetch although the tables are small.
use strict;
use warnings;

use Copying;
use File::Basename;
use IPC::Run;
use List::Util qw(min shuffle);
use Model;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RandomObjects;
use Saboteur;
use Subscribing;
use Test::More;

BEGIN { *pick = \&RandomSql::pick; }

my $seconds = $ENV{MODEL_SECONDS};
my $seed = $ENV{PGQ_SEED} // ($seconds ? int(rand(2**21)) : 1);
my $has_databases = $ENV{DATABASES} ? $ENV{DATABASES} eq 'all' : $seed % 4 == 0;
my $one_writer = $has_databases || $seed % 2 == 0;
my @newer = map { dirname((split /=/)[1]) } split ' ', $ENV{PGQ_MAJORS} // '';
my @init = (extra => [ '--encoding=UTF8', '--locale=C' ]);

diag("seed $seed") if $seconds;
srand($seed);
my $db = $QuorumCluster::DB = pick('shop-prod', 'Shop Floor', 'postgres');
# with those for subscriptions
my $few_slots = 8 + ($one_writer ? 2 : 0) + ($has_databases ? 1 : 0);
my @paths = (undef, pick(undef, @newer), pick(@newer));
my $c = QuorumCluster->new(nodes => 0, wait_points => 1, databases => $has_databases && 'all',
	conf => $QuorumCluster::COMPARING . "quorum.database = '$db'\nquorum.max_log_size = '16MB'\n"
	  . ($seed % 5 < 2 ? "max_worker_processes = $few_slots\n"
		  : "max_worker_processes = 24\n" x $one_writer));
my $model = Model->new($c);
my $sql = RandomObjects->new;
my $saboteur = Saboteur->new($c, $model, $sql);
my ($servers, $batches) = (0, 0);

# The further database in which a step may harm a member. It is neither dropped nor renamed during the step.
my $kept;

# The test's own sessions print alike on all servers.
$ENV{PGCLIENTENCODING} = 'UTF8';
$ENV{PGOPTIONS} = '-c timezone=UTC -c datestyle=ISO -c intervalstyle=postgres -c search_path=public';

sub start_with_database
{
	my ($node) = @_;

	$node->start;
	$node->safe_psql('template1', qq(CREATE DATABASE "$db")) if $db ne 'postgres';
}

# Its log was longer than that of the cluster which the server joins.
sub dissolve_own_cluster
{
	my ($node) = @_;

	$node->safe_psql($db, q(
		SELECT quorum.create_cluster(); SELECT quorum.add_database(); CREATE TABLE past (id serial PRIMARY KEY);
		DO 'BEGIN FOR i IN 1..2000 LOOP INSERT INTO past DEFAULT VALUES; COMMIT; END LOOP; END';
		DROP TABLE past; SELECT quorum.leave_cluster()));
}

# Under the name of another, if that is given.
sub new_server
{
	my ($path, $name) = @_;
	my $conf = ("timezone = 'Asia/Tokyo'\ndatestyle = 'German'\n", "quorum.debug_always_busy = on\n",
		"client_encoding = LATIN1\nintervalstyle = sql_standard\n")[ $servers % 3 ];
	my $node = $c->add_node(name => 'n' . ++$servers, install_path => $path, init => \@init, conf => $conf);

	$node->{member} = $name // $node->name;
	$node->append_conf('postgresql.conf', "quorum.node_name = '$node->{member}'");
	start_with_database($node);
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$node->restart if $db ne 'postgres';
	dissolve_own_cluster($node) if $servers % 2 == 0;
	return $node;
}

sub oldest { return (sort { $a->pg_version->major <=> $b->pg_version->major } @_)[0]; }

# Those that have the test's schema, beside home.
sub further_databases
{
	return $has_databases ? split /\n/, ($model->plain)[0]->safe_psql($db,
		q(SELECT datname FROM pg_database WHERE oid >= 16384 AND datname <> current_database()
			AND datname !~ 'quorum' ORDER BY datname COLLATE "C")) : ();
}

# These have applied what is committed, and done their jobs.
sub wait_for_members
{
	my (@members) = @_;
	my $index = 0;
	my @databases = ($db, further_databases());
	my $ask = sub { $c->in($_[2] // $db)->ask($_[0], "SELECT $_[1] FROM quorum.status WHERE role IN ('leader', 'follower') AND has_quorum") };

	$c->wait_until('there is a leader', sub { ($index) = grep { $_ ne '' } map { $ask->($_, q(CASE role WHEN 'leader' THEN commit_index END)) } @members; $index });
	# a follower may know of a commit before the leader does
	($index) = sort { $b <=> $a } $index, map { $ask->($_, 'commit_index') || 0 } @members;
	for my $node (@members)
	{
		$c->wait_until($node->name . " serves entry $index",
			sub { !grep { $ask->($node, "applied_index >= $index AND NOT EXISTS (TABLE quorum.index_job)", $_) ne 't' } @databases }, 3 * $QuorumCluster::PATIENCE_S);
	}
}

sub make_writer
{
	my ($node) = @_;
	my $move = "SELECT quorum.move_writer('$node->{member}')";

	$c->wait_until($node->name . ' is the writer',
		sub { ($c->home->try_sql($node, $move))[0] eq '' })
	  if $one_writer;
	return $node;
}

sub learn { $sql->learn(join "\n", $model->ask(($model->plain)[0], $RandomObjects::CATALOG)); }

# Random statements, in the current database.
sub run_statements
{
	my ($member, $count) = @_;
	my $changed = 1;

	for (1 .. $count)
	{
		learn() if $changed;
		my $statement = $sql->statement;
		my $instead = $statement =~ /^CREATE INDEX/ && rand() < 0.5 ? $statement =~ s/INDEX/INDEX CONCURRENTLY/r : undef;

		$changed = $model->perform($member, $statement, $instead) && $statement !~ /^(?:INSERT|UPDATE|DELETE|GRANT|REVOKE|COMMENT)/;
	}
}

# The statement comes from any database that it does not concern.
sub change_databases
{
	my ($member) = @_;
	my ($statement, @left) = $sql->databases_statement($kept, grep { $_ ne $kept } further_databases());

	$c->in(pick($db, 'template1', grep { !@left || $_ ne $left[0] } $kept))->call(sub { $model->perform_at_once($member, $statement, @left) });
}

# Random statements, on one of these members. Each ten of them go to a database of their own.
sub work
{
	my ($count, @members) = @_;

	wait_for_members(@members);
	srand($seed * 1000 + ++$batches);
	my $member = make_writer(pick(@members));

	run_statements($member, $count) if !$has_databases;
	for (1 .. ($has_databases ? $count / 10 : 0))
	{
		change_databases($member) if rand() < 0.6;
		$c->in(pick($db, further_databases()))->call(sub { run_statements($member, 10) });
	}
	return $member;
}

sub must
{
	my ($member, $statement) = @_;

	make_writer($member);
	$c->wait_until("it runs $statement", sub { $model->perform($member, $statement) });
}

# ---------- what happens to a member ----------

sub stop_somehow
{
	my ($node) = @_;

	rand() < 0.5 ? $c->kill9($node) : $node->stop('fast');
}

# A client connects as soon as the server lets it, and writes.
sub start_under_client
{
	my ($node) = @_;
	my $script = "CREATE TABLE IF NOT EXISTS model.waited_$batches (id int PRIMARY KEY); "
	  . "INSERT INTO model.waited_$batches VALUES (1) ON CONFLICT DO NOTHING";
	my $client = IPC::Run::start(
		[ 'sh', '-c', 'until psql -XAtq -d "$0" -c "$1"; do sleep 0.02; done', $node->connstr($QuorumCluster::DB), $script ],
		'>&', \my $out, IPC::Run::timer(180));

	$c->restart($node);
	make_writer($node);
	my $done = QuorumCluster::poll(sub { $client->pump_nb if $client->pumpable; !$client->pumpable }, 3 * $QuorumCluster::PATIENCE_S);
	$client->kill_kill;
	$done or $c->wait_until('the client has written: ' . substr($out, -500), sub { 0 }, 0);
	$model->follow($script);
}

sub cut_log
{
	my ($member, @members) = @_;
	my @missed = map { glob $_->data_dir . '/pg_quorum/log/log-*' } @members;
	my $fill = q(INSERT INTO model.filler SELECT repeat(md5(i::text), 32) FROM generate_series(1, 4096) i; TRUNCATE model.filler);

	$c->wait_until('the log is cut', sub { $model->error_of($member, $fill); !grep { -e } @missed }, 3 * $QuorumCluster::PATIENCE_S);
}

sub join_through
{
	my ($new, $via, %more) = @_;
	my ($state, $err);

	# The others may not have noticed yet that the one to be replaced is gone.
	QuorumCluster::poll(sub { ($state, undef, $err) = $c->home->try_sql($new, $c->home->join_sql($via, %more), timeout => 180); $state ne '55006' });
	die $new->name . " cannot join: $err" if $state ne '';
}

sub discard
{
	my ($node) = @_;

	$c->remove_node($node);
	$node->clean_node;
}

# The member takes writes for the deed, and another one does afterwards.
sub harm
{
	my ($deed, $node, $other) = @_;

	wait_for_members($c->nodes);
	learn() if $has_databases;
	Saboteur::unnoticed($node, sub { make_writer($node); $saboteur->$deed($node); make_writer($other) });
}

sub copes
{
	my ($node) = @_;
	my @lines = $saboteur->outcome($node);

	ok(!@lines, 'the member has healed') or diag(join "\n", "seed $seed", map { substr $_, 0, 600 } @lines[ 0 .. min($#lines, 19) ]);
}

# Each way in which a member comes to copy the tables of the others, as a function that prepares the
# copy, and returns the code that makes it.
my %copies = (
	'join' => sub {
		my ($node, @others) = @_;

		return sub {
			$node->stop('immediate');
			discard($node);
			join_through(new_server($node->{_install_path}, $node->{member}), oldest(@others),
				replace => 1);
		};
	},
	'catch-up' => sub {
		my ($node, @others) = @_;

		stop_somehow($node);
		wait_for_members(@others);
		cut_log(make_writer($others[0]), @others);
		return sub { $c->restart($node) };
	},
	'rebuild' => sub {
		my ($node, @others) = @_;
		my $rebuild = sprintf q(SELECT quorum.rebuild('%s')), oldest(@others)->{member};

		return sub {
			$c->wait_until('it is rebuilt',
				sub { ($c->home->try_sql($node, $rebuild, timeout => 180))[0] eq '' });
		};
	});

my %steps = (
	'sabotaged by a damaged file' => sub {
		my ($node, @others) = @_;

		make_writer($others[0]);
		$saboteur->harm_file($node);
		copes($node);
	},
	'sabotaged around a copy' => sub {
		my ($node, @others) = @_;
		my $kind = pick(sort keys %copies);
		my $place = pick(0, 1, 1, 2);    # how many members are harmed before the copy
		my @events = map { my $other = $_; sub { $saboteur->take_rows($other) } } @others;

		$saboteur->note_deed($node, "a $kind follows the harm to $place members");
		splice @events, $place, 0, $copies{$kind}->($node, @others);
		for my $event (@events)
		{
			$event->();
			wait_for_members($c->alive);
		}
		my @lines = $saboteur->lost_rows(sub {
			my $error = $model->error_of(make_writer($others[0]), $_[0]);

			die "the rows cannot be inserted again: $error" if $error;
		});

		ok(!@lines, 'each row is still on some member') or diag(join "\n", "seed $seed", @lines);
	},
	'sabotaged in an object' => sub {
		my ($node, @others) = @_;
		my ($is_killed, $is_alone) = map { rand() < 0.3 } 1, 2;
		my $deed = $seconds && rand() < 0.5 ? 'harm_random_object' : 'harm_known_object';

		# Left alone, the one writer has to hand over by itself.
		$is_alone ? $saboteur->harm_known_object(make_writer($node)) : harm($deed, $node, @others);
		$saboteur->kill_and_restart($node) if $is_killed;
		work(20, @others) if !$is_alone;
		copes($node);
	},
	'sabotaged in rows' => sub {
		my ($node, @others) = @_;
		my $how = pick('changed', 'removed');

		harm('harm_random_row', $node, @others) if rand() < 0.5;
		make_writer($others[0]);
		my $id = $saboteur->harm_row_on_disk($node, $how);

		# Without this, only the background comparison can find the row.
		must($others[0], "UPDATE model.stock SET amount = amount + 1 WHERE id = $id") if rand() < 0.4;
		work(20, @others);
		copes($node);
	},
	'sabotaged by limits' => sub {
		my ($node, @others) = @_;

		stop_somehow($node);
		$saboteur->lower_limits($node);
		must($others[0], q(SET LOCAL maintenance_work_mem = '1MB'; CREATE INDEX stock_note ON model.stock (note)));
		work(10, @others);
		$c->restart($node);
		$saboteur->await_complaint_of_limit($node);
		$saboteur->kill_and_restart($node), $saboteur->await_complaint_of_limit($node) if rand() < 0.5;
		is($c->ask($node, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM model.stock'), $Saboteur::STOCK_ROWS,
			'a member that lacks a resource says so, and keeps its copy');
		$saboteur->restore_limits($node);
		must($others[0], 'DROP INDEX model.stock_note');
		copes($node);
	},
	'sabotaged during its repair' => sub {
		my ($node, @others) = @_;
		my $point = pick('repairing', map { "rebuild-$_" } qw(saving saved dropping loaded));
		my ($killed, $has_limits) = (pick($node, $node, @others), rand() < 0.5);

		make_writer($others[0]);
		$saboteur->during_repair($node, $point,
			sub { $point eq 'repairing' ? $saboteur->harm_row_on_disk($node, 'changed') : harm('harm_known_object', $node, @others) },
			sub {
				work(10, @others);
				$saboteur->lower_limits($node) if $has_limits;
				$saboteur->kill_and_restart($killed);
			});
		work(10, @others);
		$saboteur->restore_limits($node);
		copes($node);
	},
	'restarted' => sub {
		my ($node, @others) = @_;

		stop_somehow($node);
		work(30, @others);
		start_under_client($node);
	},
	'stopped past the log' => sub {
		my ($node, @others) = @_;

		stop_somehow($node);
		cut_log(work(80, @others), @others);
		work(10, @others);
		start_under_client($node);
		isnt($c->ask($node, 'SELECT phase FROM quorum.join_progress'), '', 'it has needed a table sync');
	},
	'wiped' => sub {
		my ($node, @others) = @_;

		$node->stop('immediate');
		discard($node);
		work(30, @others);
		join_through(new_server($node->{_install_path}, $node->{member}), oldest(@others), replace => 1);
	},
	'succeeded by a new one' => sub {
		my ($node, @others) = @_;

		work(30, $node, @others);
		join_through(new_server($node->{_install_path}), oldest(@others));
		$node->safe_psql($db, 'SELECT quorum.leave_cluster()');
		$node->stop('immediate');
		discard($node);
	},
	'repaired' => sub {
		my ($node, @others) = @_;

		# It is to stay stopped until the schema has changed, and then to be repaired by hand.
		$node->append_conf('postgresql.conf', 'quorum.auto_repair = off');
		$node->reload;
		$c->behind_the_back(make_writer($node), 'DELETE FROM model.ledger WHERE id = 1');
		must($others[0], 'UPDATE model.ledger SET cents = cents % 1000 + 1');
		$c->wait_until('it has stopped', sub { $c->ask($node, 'SELECT detail FROM quorum.status') =~ /stopped at entry/ });
		must(work(30, @others), 'ALTER TABLE model.ledger ALTER cents TYPE bigint USING cents * 100');
		$node->safe_psql($QuorumCluster::DB, "SELECT quorum.resync_table('model.ledger', source => '$others[0]{member}')");
		$node->append_conf('postgresql.conf', 'quorum.auto_repair = on');
		$node->reload;
	});

delete @steps{ grep { !/$ENV{MODEL_STEPS}/ } keys %steps } if $ENV{MODEL_STEPS};

sub reads_strongly
{
	my ($node, $database) = @_;

	return QuorumCluster::poll(sub { $c->in($database)->ask($node, 'SET quorum.read_consistency = strong; SELECT count(*) FROM model.ledger') eq '2' });
}

# With one writer, subscriptions bring rows all the time. The model ignores names with "quorum".
my ($publisher, $publishing, @fed);
END { local $?; $publishing->kill_kill if $publishing; }
my $FED = 'fed_to_quorum';

sub subscribe
{
	my $table = "CREATE SCHEMA $FED; CREATE TABLE $FED.event (n int)";

	$publisher = Subscribing::publisher('publisher');
	$publisher->safe_psql('postgres', "$table; CREATE PUBLICATION events FOR ALL TABLES");
	@fed = ($db, $has_databases ? $FED : ());
	$model->perform_at_once($c->writer, "CREATE DATABASE $FED TEMPLATE template0")
	  if $has_databases;
	Subscribing::on_writer($c, $fed[$_], "BEGIN; $table; COMMIT",
		sprintf 'CREATE SUBSCRIPTION %s_%d CONNECTION $$%s$$ PUBLICATION events', $FED, $_,
		$publisher->connstr('postgres')) for 0 .. $#fed;
	$publishing = IPC::Run::start([ 'psql', '-Xq', $publisher->connstr('postgres'), '-c',
		"DO 'BEGIN FOR i IN 1 .. 1000000 LOOP INSERT INTO $FED.event VALUES (i); COMMIT; "
		  . "PERFORM pg_sleep(0.5); END LOOP; END'" ], '>&', \my $out);
}

sub misfed
{
	my $last = $publisher->safe_psql('postgres', "SELECT coalesce(max(n), 0) FROM $FED.event");
	my $is_complete =
	  "SELECT count(*) = $last AND count(DISTINCT n) = $last FROM $FED.event WHERE n <= $last";

	return map {
		my $database = $_;

		map { $_->name . " lacks a published row in $database, or has one twice" }
		  grep { my $node = $_; !QuorumCluster::poll(sub {
			$c->in($database)->ask($node, $is_complete) eq 't';
		  }) } $c->nodes;
	} @fed;
}

sub is_right
{
	my ($what) = @_;

	wait_for_members($c->nodes);
	my @lines = $model->differences($c->nodes);
	my @critical;

	push @lines, misfed() if $publisher;
	# A mark from before a repair may stay until the next comparison.
	QuorumCluster::poll(sub { !(@critical = split /\n/, $c->node(1)->safe_psql($db, q(SELECT * FROM quorum.health WHERE state = 'critical'))) });
	push @lines, map { "quorum.health: $_" } @critical;
	for my $database ($db, further_databases())
	{
		push @lines, map { "in $database: $_" } split /\n/, $c->node(1)->safe_psql($database, 'SELECT object, problem FROM quorum._check_type_oids()');
		push @lines, map { $_->name . " answers no strong read in $database" } grep { !reads_strongly($_, $database) } $c->nodes;
	}
	ok(!@lines, "$what: all members are as the plain server") and return 1;
	diag(join "\n", "seed $seed", map { substr $_, 0, 600 } @lines[ 0 .. min($#lines, 19) ]);
	return 0;
}

# ---------- the run ----------

my %has_plain;
for my $path (grep { !$has_plain{ $_ // '' }++ } @paths)
{
	my $plain = PostgreSQL::Test::Cluster->new('plain' . keys(%{ $model->{plain} }), install_path => $path);

	$plain->init(@init);
	start_with_database($plain);
	$model->add($plain);
}

my $first = new_server($paths[0]);
$first->safe_psql($db, 'SELECT quorum.create_cluster()');
wait_for_members($first);
$first->safe_psql($db, 'SELECT quorum.add_database()');
$first->safe_psql($db, q(SELECT quorum.set_writers('one'))) if $one_writer;
my $schema = $sql->begin_schema . q(CREATE SCHEMA model; CREATE TABLE model.filler (body text);
	CREATE TABLE model.ledger (id int PRIMARY KEY, cents bigint); INSERT INTO model.ledger VALUES (1, 5), (2, 7);) . $Saboteur::SCHEMA;

must($first, $schema);
subscribe() if $one_writer;
if ($has_databases)
{
	$kept = 'original';
	$model->perform_at_once($first, "CREATE DATABASE $kept TEMPLATE " . pick(qw(template0 template1)));
	$c->in($kept)->call(sub { must($first, $schema =~ s/CREATE ROLE \w+;//gr); run_statements($first, 60) });
}
work(150, $first);
join_through(new_server($_), $first) for @paths[ 1, 2 ];

my $good = is_right('joined');
my $until = QuorumCluster::now() + ($seconds // 0);
my @due;

for (my $n = 1; $good && ($n <= keys %steps || QuorumCluster::now() < $until); $n++)
{
	srand($seed * 1000 - $n);
	@due = shuffle sort keys %steps if !@due;
	my ($step, $node, @others) = (shift @due, shuffle $c->nodes);

	# An empty server cannot join a newer major, and no schema statement runs without the oldest.
	my $is_oldest = sub { $node->pg_version->major < oldest(@others)->pg_version->major };

	($node, @others) = (@others, $node) if $step =~ /wiped|new one|repaired|sabotaged/ && $is_oldest->();
	local $model->{lacks_oldest} = $is_oldest->();
	local $model->{harmed} = $step =~ /sabotaged/ && $node->{member};
	note("step $n: " . $node->name . " is $step");
	$kept = pick(further_databases()) if $has_databases;
	$c->in($has_databases && rand() < 0.8 ? $kept : $db)->call(sub { $steps{$step}->($node, @others) });
	$good = is_right("a member is $step") && Test::More->builder->is_passing;
}

# What the steps have left goes through a join and a rebuild, on the newest major.
if ($good)
{
	my $source = oldest($c->nodes);
	my $new = new_server(@newer ? $newer[-1] : undef);

	join_through($new, $source);
	is_right('a last server has joined');
	my ($state, undef, $err) = Copying::try_copy($c->home, $new,
		"SELECT quorum.rebuild('$source->{member}')");
	is($state, '', 'it is rebuilt') or diag($err);
	is_right('it has been rebuilt');
}
note("$model->{performed} statements were performed, $model->{refused} refused");
cmp_ok($model->{refused}, '<', $model->{performed} / 10, 'the cluster has run nearly all that the plain server can');

$_->stop('immediate') for $c->alive, $model->plain, $publisher // ();
done_testing();
