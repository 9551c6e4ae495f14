# PostgreSQL's own regression and isolation suites on a cluster of three, with
# every table replicated: each file's output is the one of a plain server, and
# all members are equal after it (make check-postgres; README.md).
#
#	PGQ_PG_TESTS	src/test of PostgreSQL's source, with regress/lib built
#	PGQ_PLAIN		where results of the plain server are kept
#	PGQ_SUITE		regress or isolation
#	PGQ_FILES		only these files of it, separated by blanks
#	PGQ_SETTINGS	a list for Settings.pm
#	PGQ_SEED		only the files of @SLICE, under settings that are drawn by it
#	WRITERS			"one" adds writers=one to the settings
#	PGQ_NEWER		bindir of a newer major for the third member; outputs are not compared then
#	PGQ_OUT			where outputs and differences of files that differ are put
#
# Set-up: max_worker_processes, since select_parallel needs four slots besides ours.
# Set-up: quorum.max_locks_per_role and read_timeout, since btree_index locks 80,000 rows with quorum.row_locks = cluster.
# Set-up: quorum.auto_repair, since a repair would hide a difference.
use strict;
use warnings;
use feature 'state';

use Copying;
use File::Basename;
use List::Util qw(uniq);
use MemberDiff;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Settings;
use Test::More;

$QuorumCluster::DB = 'regression';

my $db = $QuorumCluster::DB;
my $suite = $ENV{PGQ_SUITE} || 'regress';
my $inputs = "$ENV{PGQ_PG_TESTS}/$suite";
my $out = $ENV{PGQ_OUT};
my $bound_s = 900;
my $seed = $ENV{PGQ_SEED};
my $newer = $ENV{PGQ_NEWER};

# Functions in C have one path on all members. With two majors it leads into each data directory.
my $libraries = $newer ? '/proc/self/cwd/regress_lib' : "$ENV{PGQ_PG_TESTS}/regress/lib";

srand($seed) if defined $seed;
my $settings = defined $seed && !$ENV{PGQ_SETTINGS} ? Settings->draw_with_mode : Settings->new($ENV{PGQ_SETTINGS});
$settings = $settings->with_one_writer if ($ENV{WRITERS} // '') eq 'one';

# A step that waits where a plain server does not is canceled.
$ENV{PGISOLATIONTIMEOUT} = 40;

# What files of the regression suite take for granted. They come first, and the
# cluster is put back to what they left behind when a file has harmed it.
my @BASE = $suite eq 'regress' ? qw(test_setup boolean char name varchar text int2 int4 int8 float4 float8 rangetypes
  point lseg line box path polygon circle date time timetz timestamp timestamptz interval
  create_function_c create_misc create_operator create_procedure create_table create_type create_schema
  create_index create_index_spgist create_view create_aggregate create_am) : ();

# Files that change and lock rows in many ways, take little time, and have no known difference.
my @SLICE = qw(enum copyselect insert_conflict index_including constraints typed_table updatable_views select_into subselect
  case transactions portals update delete identity generated plpgsql copy2 temp domain prepare rowtypes returning with);

# Settings of the database that pg_regress makes when it creates one itself.
my $SETTINGS = join '', map { "ALTER DATABASE $db SET $_;\n" }
  q(lc_messages TO 'C'), q(lc_monetary TO 'C'), q(lc_numeric TO 'C'), q(lc_time TO 'C'), q(bytea_output TO 'hex'),
  q(timezone_abbreviations TO 'Default');
my $CONF = "shared_buffers = '128MB'\nmax_prepared_transactions = 3\nmax_worker_processes = 16\n"
  . "log_line_prefix = '%m [%p] %b %a %e '\nlog_statement = none\n";

sub scheduled
{
	my $file = "$inputs/" . ($suite eq 'regress' ? 'parallel_schedule' : 'isolation_schedule');
	my @files = map { /^test:\s*(.*)/ ? split(' ', $1) : () } split /\n/, slurp_file($file);

	# Not every major schedules it.
	return uniq(@BASE, @files, $suite eq 'isolation' ? 'prepared-transactions' : ());
}

# A later line replaces an earlier one.
my (%known, %known_alarms);
for (split /\n/, slurp_file("$ENV{PGQ_TEST_DIR}/long/postgres/differences"))
{
	my ($in, $file, $lines, $under) = split ' ';
	$known_alarms{$file} = $lines if ($in // '') eq 'mixed' && $newer;
	$known{$file} = $lines if ($in // '') eq $suite && !grep { !$settings->has($_) } split /,/, $under // '';
}

sub chosen
{
	my @names = split ' ', $ENV{PGQ_FILES} // '';
	my %wanted = map { $_ => 1 } @BASE;

	@names = @SLICE if defined $seed && !@names;
	$wanted{$_} = 1 for @names;
	return grep { !@names || $wanted{$_} } scheduled();
}

my @files = chosen();

my ($LOCAL_BEGINS, $LOCAL_ENDS) = ('SET quorum.replicate_ddl = off; ',
	' RESET quorum.replicate_ddl;');

# Some files change a catalog directly, which a cluster refuses by default. The runner prefers a
# file in its output folder.
sub allow_catalog_changes
{
	my ($file, $dir) = @_;
	my ($folder, $suffix) = $suite eq 'isolation' ? qw(specs spec) : qw(sql sql);
	my $text = slurp_file("$inputs/$folder/$file.$suffix");

	$text =~ s{^[ \t]*\K(?:update|delete from) pg_(?:class|database|depend)\b[^;]*;}
	  {$LOCAL_BEGINS$&$LOCAL_ENDS}gim or return;
	mkdir "$dir/$folder";
	unlink "$dir/$folder/$file.$suffix";
	append_to_file("$dir/$folder/$file.$suffix", $text);
}

# One file on one server: (1 if the output is an expected one, seconds, path of the output, internal errors).
sub run_file
{
	my ($node, $file, $dir, $under) = @_;
	my $log_size = -s $node->logfile;
	my $start = QuorumCluster::now();
	my $runner = $ENV{PG_REGRESS};
	local $ENV{PGOPTIONS} = $under->options;

	$runner =~ s{regress/pg_regress$}{isolation/pg_isolation_regress} if $suite eq 'isolation';
	mkdir $dir;
	unlink "$dir/results/$file.out";
	allow_catalog_changes($file, $dir) if $node->name ne 'plain';
	my $status = system 'timeout', $bound_s, $runner, '--use-existing', "--dbname=$db", '--user=postgres',
	  '--host=' . $node->host, '--port=' . $node->port, "--inputdir=$inputs", "--outputdir=$dir",
	  "--dlpath=$libraries", '--bindir=', $file;
	return ($status == 0, QuorumCluster::now() - $start, "$dir/results/$file.out",
		map { s/\d+/N/gr } slurp_file($node->logfile, $log_size) =~ / (XX\w{3} (?:ERROR|FATAL|PANIC): .*)/g);
}

# Creates the database before the extension's workers look for it.
sub create_database
{
	my ($node) = @_;

	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$node->start;
	$node->safe_psql('postgres', "CREATE DATABASE $db TEMPLATE template0");
	$node->safe_psql('postgres', $SETTINGS);
	$node->stop;
}

# --- a plain server: its output is as good as the one in expected/ ---

# It runs the same files. The results of a whole suite are kept.
my $plain_dir = (@files == (() = scheduled()) ? $ENV{PGQ_PLAIN} : $PostgreSQL::Test::Utils::tmp_check) . "/$suite-" . $settings->plain->name;

sub run_plain
{
	return if -e "$plain_dir/done";
	my $node = PostgreSQL::Test::Cluster->new('plain');
	$node->init;
	$node->append_conf('postgresql.conf', "${CONF}max_connections = 80\n");
	create_database($node);
	$node->start;
	for my $file (@files)
	{
		my ($same, $took_s, $result, @internal) = run_file($node, $file, $plain_dir, $settings->plain);
		append_to_file("$plain_dir/$file.internal", join "\n", @internal, '');
		note(sprintf '%s on a plain server: %s, %.1f s', $file, $same ? 'as expected' : 'differs', $took_s);
		unlink $result if $same;
	}
	$node->stop('fast');
	append_to_file("$plain_dir/done", '');
}

# --- the cluster ---

my ($c, $diff);
my $saved = "$PostgreSQL::Test::Utils::tmp_check/saved";

sub prepare_member
{
	my ($node) = @_;

	!$newer or symlink "$ENV{PGQ_PG_TESTS}/regress/" . ($node->install_path ? 'newer' : 'lib'),
	  $node->data_dir . '/regress_lib' or die "symlink: $!";
	create_database($node);
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'\n");
}

sub found_cluster
{
	# Specs order their sessions by advisory locks, and see waits in PostgreSQL's lock manager only.
	# The cluster refuses some transactions that one server commits; serializable.pl has those specs.
	my $mode = $suite eq 'isolation' ? "quorum.cluster_advisory_locks = off\nquorum.serializable = local" : '';

	# A loaded machine must not move the writer.
	$mode = "quorum.writers = one\nquorum.writer_timeout = 60s" if $settings->has('writers=one');
	$c = QuorumCluster->new(nodes => $newer ? 0 : 3, wait_points => 1, conf => "${CONF}quorum.auto_repair = off\nquorum.max_locks_per_role = 0\nquorum.read_timeout = '5min'\nquorum.database = '$db'\n$mode\n");
	$c->add_node(init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ],
		install_path => $_ && dirname($_))
	  for $newer ? (undef, undef, $newer) : ();
	for my $node ($c->nodes)
	{
		prepare_member($node);
		save_empty($node);
	}
	$c->found;
	$diff = MemberDiff->new($c);
}

# After a restart it can be any member.
sub place_writer
{
	return if !$settings->has('writers=one') || $c->ask($c->node(1), 'SELECT quorum.is_writer()') eq 't';
	$c->writer->safe_psql($db, sprintf "SELECT quorum.move_writer('%s')", $c->node(1)->name);
}

# As new servers, before they join: to begin again with one.
sub save_empty
{
	my ($node) = @_;

	$c->copy_dir($node->data_dir, "$saved-empty-" . $node->name);
}

# Members that cannot go on get all of it from the first one.
sub replace_members
{
	for my $node ($c->others($c->node(1)))
	{
		$c->kill9($node);
		$c->copy_dir("$saved-empty-" . $node->name, $node->data_dir);
		$c->restart($node);
		$node->safe_psql($db, 'CREATE EXTENSION pg_quorum; ' . $c->join_sql($c->node(1), replace => 1));
	}
	$c->settle;
}

# What pg_quorum adds everywhere, and which says nothing of the file: its triggers
# in the description of a table, and what it has done with the statement.
sub without_own_lines
{
	my ($text) = @_;

	$text =~ s/^    "!pg_quorum_.*\n//mg;
	$text =~ s/^Triggers firing always:\n(?!    ")//mg;
	$text =~ s/^NOTICE:  table ".*" is unlogged, so its rows are not replicated\n//mg;
	$text =~ s/^NOTICE:  table ".*" is not replicated(?: any more, since it becomes unlogged|, so its rows change on this server only)\n//mg;
	$text =~ s/^NOTICE:  table ".*": \d+ rows .* copied to all members.*\n//mg;
	$text =~ s/\Q$LOCAL_BEGINS\E|\Q$LOCAL_ENDS\E//g;
	$text =~ s/^NOTICE:  CREATE TABLESPACE is local to member .*\nDETAIL:  .*\nHINT:  .*\n//mg;
	$text =~ s/^NOTICE:  (?:CREATE|DROP) INDEX runs without CONCURRENTLY.*\nDETAIL:  .*\n//mg;
	return $text;
}

# The remaining difference from that of the expected outputs which is closest. How
# many lines are known and explained (README.md) stands in a file.
sub difference
{
	my ($file, $result) = @_;
	my $own = "$PostgreSQL::Test::Utils::tmp_check/$file.out";
	my $best;

	unlink $own;
	append_to_file($own, without_own_lines(-e $result ? slurp_file($result) : ''));
	for my $expected (grep { m{/\Q$file\E(?:_\d)?\.out$} } glob "$inputs/expected/$file*.out $plain_dir/results/$file*.out")
	{
		my $diff = `diff -U2 $expected $own`;
		$best = $diff if !defined $best || length $diff < length $best;
	}
	return $best // "no output is expected\n";
}

# Comparing the members takes most of the time, so runs that are about settings do it after every 20th file.
my $is_variant = defined $seed || $ENV{PGQ_SETTINGS};

# What file number $i left behind that must not be: (cause, lines).
sub harm
{
	my ($i) = @_;
	my $full = $i == $#files || ($i % 20 == 19 && !$is_variant);
	my $why = $diff->standstill;

	return ("stops $why->{node}", $why->{detail}) if $why;
	return () if $newer;
	return () if $is_variant && !$full && $i % 20 != 19;
	my @lines = ($full ? $diff->schema : $diff->objects, $diff->rows);
	return @lines ? ('members differ', @lines) : ();
}

# What the comparison of results has refused, marked or failed to describe since the last call.
sub alarms
{
	state %read;
	my @lines;

	for my $node ($c->nodes)
	{
		my $log = slurp_file($node->logfile, $read{ $node->name } // 0);

		$read{ $node->name } += length $log;
		push @lines, $log =~ /client backend .* ERROR: +(schema change has another result.*)/g,
		  grep { !/lock timeout/ } $log =~ /pg_quorum: (a schema change has another result.*|the definition of .* is not compared.*)/g;
	}
	return uniq @lines;
}

# The objects in which a member differs from the digests that the log has for them.
sub unlike_log
{
	return split /\n/, $_[0]->safe_psql($db, 'SELECT object FROM quorum._logged_results() WHERE problem IS NOT NULL');
}

# Later plans need tables that are all visible. VACUUM cannot mark them so while a worker, ours or
# autovacuum's, happens to have an older snapshot.
sub complete_vacuum
{
	my $left = q(SELECT string_agg(oid::regclass::text, ', ') FROM pg_class WHERE relkind = 'r'
		AND relnamespace = 'public'::regnamespace AND relallvisible < relpages);

	$c->wait_until('the tables are all visible', sub {
		my $tables = $c->node(1)->safe_psql($db, $left);

		$c->node(1)->safe_psql($db, "VACUUM $tables") if $tables ne '';
		$tables eq '';
	});
}

sub keep_output
{
	my ($file, $diff, @lines) = @_;

	return unless $out;
	$file .= '.' . $settings->name if $is_variant;
	append_to_file("$out/$file.diff", $diff) if $diff;
	append_to_file("$out/$file.members", join "\n", @lines, '') if @lines;
}

diag((defined $seed ? "seed $seed, " : '') . 'settings: ' . $settings->name);
run_plain() if !$newer;
found_cluster();
my $dir = "$PostgreSQL::Test::Utils::tmp_check/out";

$c->save($saved) if !@BASE;
for my $i (0 .. $#files)
{
	my $file = $files[$i];
	next if ($known{$file} // '') eq 'skip';	# it would wait for ever
	place_writer();
	my ($same, $took_s, $result, @internal) = $settings->during($c, sub { run_file($c->node(1), $file, $dir, $settings) });
	my %of_plain = map { $_ => 1 } $newer ? @internal : split /\n/, slurp_file("$plain_dir/$file.internal");
	my ($cause, @lines) = harm($i);
	my @alarms = alarms();
	my $is_alarmed = !grep { @alarms == $_ } split /\|/, $known_alarms{$file} // 0;
	push @lines, (grep { !$of_plain{$_} } @internal), $is_alarmed ? (@alarms . ' alarms', @alarms) : ();
	my $diff = $same || $newer ? '' : difference($file, $result);
	my $differ = () = $diff =~ /^(?!\+\+\+ |--- )[+-]/mg;
	my $known = $newer ? 0 : $known{$file} // 0;
	my $good = !@lines && ($known eq 'varies' || grep { $differ == $_ } split /\|/, $known);
	my $verdict = $cause // ($good ? 'good' : $is_alarmed ? 'alarm' : @lines ? 'internal error' : 'output differs') . ($differ || $known ? ", $differ lines, $known known" : '');
	keep_output($file, $diff, @lines) if @lines || $diff;
	push @lines, split /\n/, $diff;
	ok($good, sprintf '%s: %s (%.1f s)', $file, $verdict, $took_s) or
	  diag(join "\n", map { substr $_, 0, 300 } @lines > 30 ? @lines[ 0 .. 29 ] : @lines);
	-e $saved ? $c->restore($saved) : replace_members() if $cause;
	complete_vacuum() if $file eq 'test_setup' && !$cause;
	$c->save($saved) if $i == $#BASE && $i < $#files;
}
cmp_ok($c->ask($c->node(1), 'SELECT succeeded FROM quorum.stat_replay'), '>', 0, 'statements were replayed') if $settings->has('lose');

# With a newer major, its member is the one that is rebuilt.
Copying::join_and_rebuild($c, 'what the suite has left', prepare => \&prepare_member)
  if $suite eq 'regress' && !$is_variant;

# A member that joins reads the definitions from a dump, and must get the same digests from them.
if ($suite eq 'regress' && !$is_variant)
{
	replace_members();
	my %outdated = map { $_ => 1 } unlike_log($c->node(1));

	is(join("\n", grep { !$outdated{$_} } unlike_log($_)), '', $_->name . ' has the same digests after a join') for $c->others($c->node(1));
}
$_->stop('fast') for $c->nodes;

done_testing();
