# Random schemas and transactions from all members, alone and side by side
# (RandomSql.pm, RandomQueries.pm), under drawn settings (Settings.pm). After each step the members are compared.
# Under an odd seed, or as WRITERS says, a schema has one writer, which moves now and then.
# Beside some of its schema changes, a report runs on each reader.
# Every second such schema lies in several databases, which are copied, renamed and dropped meanwhile.
#
#	RANDOM_SECONDS	how long; a schema lasts for 60 steps
#	PGQ_SEED		the same statements again; new ones where only the time is given
#	DATABASES		all: each schema lies in several databases
#	RANDOM_SHRINK	seconds in which to look for a shorter way to the same failure
#	RANDOM_GO_ON	keep going after a failure, with a cluster as it was at first
#	RANDOM_DIR		where the statements of failures are put
# (make check-random)
#
# Set-up: quorum.apply_ahead_size, so that all transactions of one member are applied ahead of the log.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
use strict;
use warnings;

use Copying;
use MemberDiff;
use QuorumCluster;
use RandomObjects;
use RandomQueries;
use RandomSql;
use Settings;
use Test::More;

BEGIN { *pick = \&RandomSql::pick; }

my $db = $QuorumCluster::DB;
my $seconds = $ENV{RANDOM_SECONDS} || 15;
my $seed = $ENV{PGQ_SEED} // ($ENV{RANDOM_SECONDS} ? int(rand(2**31)) : 200);
my $steps = 60;
my $until = QuorumCluster::now() + $seconds;
my ($c, $saved, $diff, %clusters, %count);

# It holds all tables of a reader for longer than a trial waits.
my $REPORT = <<~'SQL';
	BEGIN;
	SELECT format('SELECT FROM public.%I LIMIT 0', tablename) FROM pg_tables
	WHERE schemaname = 'public' \gexec
	SELECT pg_sleep(0.6);
	COMMIT;
	SQL

# One cluster replicates all databases, and the other only home. Each is founded when it is first needed,
# which does not count toward the time.
sub choose_cluster
{
	my ($has_databases) = @_;
	my $prefix = $has_databases ? 'd' : 'n';

	$saved = "$PostgreSQL::Test::Utils::tmp_check/saved_$prefix";
	if (!($c = $clusters{$prefix}))
	{
		my $began = QuorumCluster::now();

		$c = $clusters{$prefix} = QuorumCluster->new(prefix => $prefix, wait_points => 1, databases => $has_databases && 'all',
			conf => $QuorumCluster::COMPARING . 'quorum.writer_timeout = 60s');
		$c->node(2)->append_conf('postgresql.conf', 'quorum.apply_ahead_size = 0');

		# This member has fewer free worker slots than there are databases.
		$c->node(3)->append_conf('postgresql.conf', 'max_worker_processes = 8');
		$c->found;
		$c->save($saved) if $ENV{RANDOM_SHRINK} || $ENV{RANDOM_GO_ON};
		$until += QuorumCluster::now() - $began;
	}
	$diff = MemberDiff->new($c);
}

# Those that the rounds have made.
sub further_databases
{
	return split /\n/, $c->node(1)->safe_psql($db, q(SELECT datname FROM pg_database WHERE oid >= 16384 AND datconnlimit <> -2 ORDER BY datname COLLATE "C"));
}

sub learn
{
	my ($sql, $catalog, $database) = @_;

	$c->in($database)->call(sub { $sql->learn(join "\n", @{ ($diff->ask_all("SET search_path = public;\n$catalog;\nSET search_path = '';"))[0] }) });
}

# Each script on a member of its own or on the one writer, all at once. What psql said to each.
# A script's comments may name its database, and one that the test's own sessions have to leave.
sub run_scripts
{
	my ($step) = @_;
	my @running;

	for my $i (0 .. $#$step)
	{
		my ($at, $script) = @{ $step->[$i] };
		my $file = "$PostgreSQL::Test::Utils::tmp_check/script$i";
		open my $out, '>:raw', $file or die "$file: $!";
		print $out $script;
		close $out;
		$diff->leave($_) for $script =~ /^-- needs: (.*)$/mg;
		push @running, $c->in($script =~ /^-- in: (.*)$/m ? "$1" : $db)->call(sub { $diff->run_client($c->node($at), "psql -XAtq -v VERBOSITY=verbose -f $file") });
	}
	return map { my $out = $_; join '', <$out> } @running;
}

# A member's name, or all.
sub choose_writer
{
	my ($name) = @_;

	return if $c->ask($c->node(1), 'SELECT coalesce(writer, writers) FROM quorum.status') eq $name;
	$c->ddl($name eq 'all' ? q(SELECT quorum.set_writers('all')) : "SELECT quorum.set_writers('one'); SELECT quorum.move_writer('$name')");
	$diff = MemberDiff->new($c);
}

# If one script is to lose its first attempts, all do.
sub perform
{
	my ($step) = @_;
	my ($writer) = $step->[0][1] =~ /^-- writer: (\w+)$/m;

	choose_writer($writer // 'all');
	return Settings->new((grep { $_->[1] =~ /^-- .*lose$/m } @$step) ? 'lose' : '')->during($c, sub { run_scripts($step) });
}

sub script
{
	my ($sql, $ddl_share) = @_;
	my $settings = Settings->draw;
	my @queries = rand() < 0.3 ? (RandomQueries::planner(), map { "$_;\n" } RandomQueries::transaction()) : ();

	return join '', '-- ' . $settings->name . "\n", $settings->sql, @queries, $sql->transaction($ddl_share);
}

# The lines that the code returns in each database.
sub in_each
{
	my ($code) = @_;

	return map { my $name = $_; map { "in $name: $_" } $c->in($name)->call($code) } $db, further_databases();
}

# A failure, as lines, or nothing.
sub trouble
{
	my ($with_schema, @outputs) = @_;
	my $why = $diff->standstill;

	return ("$why->{node} stands still", $why->{detail}) if $why;
	$c->maintained if $with_schema eq 'all';
	my @lines = $c->{databases} ? $diff->databases : ();
	return ('databases differ', @lines) if @lines;
	@lines = in_each(sub { $diff->rows });
	return ('rows differ', @lines) if @lines;
	@lines = in_each(sub { $with_schema eq 'all' ? $diff->schema : $diff->objects }) if $with_schema;
	return ('objects differ', @lines) if @lines;
	@lines = ((map { /(schema change has another result.*)/g } @outputs),
		$with_schema ? in_each(sub { grep { $_ ne '' } map { $c->ask($_, 'SELECT object, problem FROM quorum._result_mark') } $c->nodes }) : ());
	return ('results differ', @lines) if @lines;
	@lines = map { /((?:ERROR|FATAL|PANIC): +(?:XX\w\w\w|40003|08007):.*)/g } @outputs;
	# plain PostgreSQL raises it too: ALTER COLUMN TYPE under a snapshot that is older than a constraint
	@lines = grep { !/could not find tuple for constraint/ } @lines;
	return @lines ? ('internal error', @lines) : ();
}

sub text_of { return join '', map { my $step = $_; map { "-- n$_->[0]" . (@$step > 1 ? ', beside the other' : '') . "\n$_->[1]" } @$step } @_; }

# Leaves out what does not matter, halves first, statements last.
sub shrink
{
	my ($kind, @steps) = @_;
	my $end = QuorumCluster::now() + $ENV{RANDOM_SHRINK};
	my $fails = sub {
		$c->restore($saved);
		my @outputs = map { perform($_) } @_;
		return ((trouble($kind eq 'objects differ' ? 'all' : '', @outputs))[0] // '') eq $kind;
	};

	for (my $size = int(@steps / 2); $size >= 1; $size = int($size / 2))
	{
		for (my $i = 0; $i < @steps && QuorumCluster::now() < $end;)
		{
			my @less = @steps;
			splice @less, $i, $size;
			if (@less && $fails->(@less)) { @steps = @less; }
			else { $i += $size; }
		}
	}
	for my $step (@steps)
	{
		for my $part (@$step)
		{
			my @lines = split /(?<=;\n)/, $part->[1];
			for (my $i = 0; $i < @lines && QuorumCluster::now() < $end;)
			{
				my $line = splice @lines, $i, 1;
				$part->[1] = join '', @lines;
				next if $fails->(@steps);
				splice @lines, $i++, 0, $line;
				$part->[1] = join '', @lines;
			}
		}
	}
	return @steps;
}

# The first steps of a round with several databases: nothing is left of the last one, and the schema has a copy.
sub first_steps_in_databases
{
	my ($schema) = @_;
	my $writer = '-- writer: ' . $c->node(1)->name . "\n";

	return map { [ [ 1, "$writer$_" ] ] } <<~'SQL' . $schema, "-- in: original\n$schema", "CREATE DATABASE twin TEMPLATE original;\n";
		SELECT format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database WHERE oid >= 16384 AND datconnlimit <> -2 \gexec
		SELECT format('DROP OWNED BY %I CASCADE; DROP ROLE %1$I', rolname) FROM pg_roles WHERE rolname ~ '[0-9]$' \gexec
		CREATE DATABASE original;
		SQL
}

# Gives each script of a step its database, and may add one that changes the databases or the roles
# beside them. A transaction that meets such a change is to fail, or to take effect on all members.
sub spread_step
{
	my ($sql, $objects, $ddl_share, $count) = @_;
	my @further = further_databases();
	my @scripts = map {
		my $database = pick($db, (@further) x 2);

		learn($sql, $RandomSql::CATALOG, $database);
		"-- in: $database\n" . script($sql, $ddl_share);
	} 1 .. $count;

	return @scripts if rand() < 0.7;
	my $database = pick($db, @further);

	learn($objects, $RandomObjects::CATALOG, $database);
	return (@scripts, "-- in: $database\nBEGIN; " . $objects->role_statement . "; COMMIT;\n") if rand() < 0.5;
	my ($statement, @left) = $objects->databases_statement('original', grep { $_ ne 'original' } @further);

	return (@scripts, join('', map { "-- needs: $_\n" } @left) . "$statement;\n");
}

# One schema from its beginning on. Returns whether all went well.
sub round
{
	my ($round_seed) = @_;
	my $has_databases = $ENV{DATABASES} ? $ENV{DATABASES} eq 'all' : $round_seed % 4 == 1 && ($ENV{WRITERS} // 'one') eq 'one';

	choose_cluster($has_databases);
	srand($round_seed);
	my ($sql, $objects) = (RandomSql->new, RandomObjects->new);
	my $schema = "DROP SCHEMA public CASCADE; CREATE SCHEMA public;\n" . $sql->begin_schema . RandomQueries::schema();
	my @done = $has_databases ? first_steps_in_databases($schema) : [ [ 1, $schema ] ];
	my @outputs = map { perform($_) } @done;
	my $writer = $has_databases || ($ENV{WRITERS} ? $ENV{WRITERS} eq 'one' : $round_seed % 2);

	return fail("seed $round_seed: there are no further databases: @outputs") if $has_databases && further_databases() != 2;

	for my $n (1 .. $steps)
	{
		last if QuorumCluster::now() > $until;
		learn($sql, $RandomSql::CATALOG, $db) if !$has_databases && ($n == 1 || $sql->{changed});
		my ($changed, $ddl_share) = ($has_databases, $n < 12 ? 0.8 : 0.12);
		my @members = rand() < ($writer ? 0.2 : 0.7) ? 1 + int(rand(3)) : (1 .. 2 + int(rand(2)));
		my $step = $has_databases ? [ map { [ 1, $_ ] } spread_step($sql, $objects, $ddl_share, scalar @members) ]
		  : [ map { my $script = script($sql, $ddl_share); $changed ||= $sql->{changed}; [ $_, $script ] } @members ];
		$sql->{changed} = $changed;
		if ($writer)
		{
			$writer = 1 + int(rand(3)) if rand() < 0.1;
			@$_ = ($writer, "-- writer: " . $c->node($writer)->name . "\n$_->[1]") for @$step;
			push @$step, map { [ $_, $REPORT ] } grep { $_ != $writer } 1 .. 3
			  if $sql->{changed} && !$has_databases && rand() < 0.3;
		}
		push @done, $step;
		@outputs = perform($step);
		$count{statements} += () = text_of($step) =~ /;\n/g;
		$count{$_}++ for map { /(?:ERROR|FATAL): +(\w{5}):/g } @outputs;
		my ($kind, @lines) = trouble($n == $steps ? 'all' : $changed, @outputs) or next;
		@done = shrink($kind, @done) if $ENV{RANDOM_SHRINK};
		fail("seed $round_seed: $kind");
		diag(join "\n", map { substr $_, 0, 400 } @lines > 12 ? @lines[ 0 .. 11 ] : @lines);
		diag($ENV{RANDOM_SHRINK} ? text_of(@done) : "the last step:\n" . text_of($step));
		PostgreSQL::Test::Utils::append_to_file("$ENV{RANDOM_DIR}/$round_seed.sql", join("\n", map { "-- $_" } $kind, @lines) . "\n" . text_of(@done)) if $ENV{RANDOM_DIR};
		return 0;
	}
	return 1;
}

# Transactions on the schema that the last round has left, which one member gets as a backlog.
sub backlog
{
	my $sql = RandomSql->new;

	my $step = [ map {
		learn($sql, $RandomSql::CATALOG, $_);
		[ 1, join '', $c->{databases} ? "-- writer: d1\n-- in: $_\n" : (), map { $sql->dml . ";\nINSERT INTO filler VALUES ($_);\n" } 1 .. 40 ];
	} $db, further_databases() ];

	$c->hold_apply($c->node(3), 'on');

	# A member counts as idle only a while after our last query there, and the step may take less time than that.
	my $delays = ($c->busy_counts)[1];
	QuorumCluster::poll(sub { $c->node(1)->safe_psql($db, 'INSERT INTO filler VALUES (0)'); ($c->busy_counts)[1] > $delays });
	my @outputs = perform($step);
	$c->hold_apply($c->node(3), 'off');
	my ($kind, @lines) = trouble('', @outputs) or return 1;
	diag(join "\n", $kind, (map { substr $_, 0, 400 } @lines), text_of($step));
	return 0;
}

while (QuorumCluster::now() < $until)
{
	my $good = round($seed);
	ok(1, "seed $seed: all members equal") if $good;
	last if !$good && !$ENV{RANDOM_GO_ON};
	$c->restore($saved) if !$good;
	$seed++;

	# The next round drops the schema. The last one of each cluster is copied below.
	Copying::join_and_rebuild($c, 'a random schema', rebuild => 0) if $ENV{RANDOM_SECONDS} && $good;
}
if (Test::More->builder->is_passing)
{
	my ($good, $backlogs) = (1, 0);

	choose_cluster(!$clusters{n});
	choose_writer($c->{databases} ? 'd1' : 'all');
	$c->in($_)->ddl('CREATE TABLE filler (n int)') for $db, further_databases();	# the round may have had no time for tables
	$c->always_busy('on');
	while ($good && $backlogs < 20 && ($backlogs < 2 || grep { !$_ } $c->busy_counts))
	{
		$good = backlog();
		$backlogs++;
	}
	@count{ 'in parallel', 'delays' } = $c->busy_counts;
	ok($good, 'backlogs: all members equal');
	cmp_ok($count{'in parallel'}, '>', 0, 'entries were applied in parallel');
	cmp_ok($count{delays}, '>', 0, 'entries were held back from an idle member');
}
Test::More->builder->is_passing and Copying::join_and_rebuild($_, 'the last random schema')
  for @clusters{ sort keys %clusters };
unlike(join('', map { PostgreSQL::Test::Utils::slurp_file($_->logfile) } map { $_->nodes } values %clusters), qr/of this member differs/,
	'the background comparison has raised no alarm') if Test::More->builder->is_passing;
diag(join ', ', map { "$_: $count{$_}" } sort keys %count);
$_->stop('fast') for map { $_->alive } values %clusters;

done_testing();
