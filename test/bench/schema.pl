# schema.pl - part "schema" of run.sh: what schema statements cost.
#
# Generated scripts: a migration of small statements, a test suite's fixtures, and the schema of a large application in
# the order of pg_dump. The clock runs until all servers have the last statement. CPU time is that of all their processes.
#	SCHEMA_TABLES	of the application (300)
#	SCHEMA_FILES	paths of further scripts, such as real applications' schemas from pg_dump
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(sum0);
use Migrations;
use Time::HiRes qw(time);

my $rounds = ($ENV{BENCH} // '') eq 'manual' ? 1 : $ENV{ROUNDS} // 3;
my $tables = $ENV{SCHEMA_TABLES} // 300;
my $has_one_writer = ($ENV{CONF} // '') =~ /quorum\.writers\W+one/;

sub migration { return Migrations::migration(100); }

# Each table has 5 to 24 columns, a sequence, 1 to 4 further indexes and up to 2 foreign keys. Every tenth has a trigger and a view.
sub application
{
	my @types = ('bigint', 'text', 'timestamptz', 'boolean DEFAULT false NOT NULL', 'varchar(255)', 'integer DEFAULT 0', 'jsonb', 'numeric(12, 2)');
	my (@before, @defaults, @keys, @indexes, @after);

	for my $i (1 .. $tables)
	{
		my $t = "t$i";

		push @before, "CREATE TABLE $t (id bigint NOT NULL, r1 bigint, r2 bigint, "
		  . join('', map { "c$_ $types[ ($i + $_) % @types ], " } 1 .. 2 + $i * 7 % 20) . 'CHECK (r1 > 0))',
		  "CREATE SEQUENCE ${t}_id_seq", "ALTER SEQUENCE ${t}_id_seq OWNED BY $t.id";
		push @defaults, "ALTER TABLE ONLY $t ALTER COLUMN id SET DEFAULT nextval('${t}_id_seq'::regclass)";
		push @keys, "ALTER TABLE ONLY $t ADD CONSTRAINT ${t}_pkey PRIMARY KEY (id)";
		push @indexes, ("CREATE INDEX ON $t (r1)", "CREATE UNIQUE INDEX ON $t (r2, c1)", "CREATE INDEX ON $t (c2) WHERE r2 IS NOT NULL",
			"CREATE INDEX ON $t (c1, id DESC)")[ 0 .. $i % 4 ];
		push @after, map { "ALTER TABLE ONLY $t ADD FOREIGN KEY (r$_) REFERENCES t" . (1 + $i * $_ * 13 % $tables) . ' ON DELETE CASCADE' } 1 .. $i % 3;
		next if $i % 10;
		push @before, "CREATE FUNCTION ${t}_fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.r2 := NEW.r1; RETURN NEW; END'",
		  "CREATE VIEW ${t}_open AS SELECT id, c1 FROM $t WHERE r2 IS NULL", "COMMENT ON TABLE $t IS 'number $i'";
		push @after, "CREATE TRIGGER fill BEFORE INSERT ON $t FOR EACH ROW EXECUTE FUNCTION ${t}_fill()";
	}
	return @before, @defaults, @keys, @indexes, @after;
}

# What Rails does around the loading of a test's fixtures.
sub fixtures
{
	my ($separator) = @_;

	return map { my $switch = $_; 'BEGIN', join($separator, map { "ALTER TABLE m$_ $switch TRIGGER ALL" } 1 .. 100), 'COMMIT' } (qw(DISABLE ENABLE)) x 5;
}

sub by_psql { run(qw(psql -Xq -v ON_ERROR_STOP=1 -d postgres -f), $_[1], '-p', $_[0]{port}); }
sub by_pg_restore { run(qw(pg_restore -j4 --exit-on-error -d postgres), $_[1], '-p', $_[0]{port}); }

sub script_of
{
	my ($file, @statements) = @_;

	write_file($file, join '', map { "$_;\n" } @statements);
	return $file;
}

sub dump_of
{
	my ($script) = @_;
	my $plain = make_plain();

	by_psql($plain->[0], $script);
	run(qw(pg_dump -Fc -s -f schema.dump -p), $plain->[0]{port}, 'postgres');
	stop_cluster($plain);
	return 'schema.dump';
}

sub members
{
	my $cluster = make_quorum(3, $ENV{CONF});

	sql($cluster->[0], q(SELECT quorum.set_writers('all'))) unless $has_one_writer;
	sql($cluster->[0], 'SELECT quorum.add_database()');
	return $cluster;
}

# With a script that sets it up, the work is a follower's, if followers may write.
sub measure
{
	my ($make, $run, $file, $set_up) = @_;
	my $cluster = $make->();
	my $origin = $cluster->[ $set_up && $make == \&members && !$has_one_writer ? 1 : 0 ];

	by_psql($cluster->[0], $set_up), catch_up($cluster) if $set_up;
	my @before = map { cpu_time($_) } @$cluster;
	my $log_before = replication_time($cluster);
	my $begun = time;

	$run->($origin, $file);
	catch_up([ $origin, grep { $_ != $origin } @$cluster ]);
	my $seconds = time - $begun;
	my @cpu = map { cpu_time($cluster->[$_]) - $before[$_] } 0 .. $#$cluster;
	my $log = replication_time($cluster) - $log_before;

	stop_cluster($cluster);
	return { seconds => $seconds, cpu => sum0(@cpu), origin => $cpu[ $origin == $cluster->[0] ? 0 : 1 ], log => $log };
}

sub row
{
	my ($what, @work) = @_;
	my @runs = map { [ map { measure($_, @work) } \&members, \&make_native, sub { make_plain() } ] } 1 .. $rounds;
	my ($ours, $native, $plain) = map {
		my $side = $_;
		+{ map { my $key = $_; $key => median(map { $_->[$side]{$key} } @runs) } qw(seconds cpu origin log) };
	} 0 .. 2;

	printf "| %s | %.2f | %.2f | %.2f | %.1f | %.1f | %.1f | %.1f |\n", $what, $ours->{seconds}, $native->{seconds},
	  $native->{seconds} / $ours->{seconds}, map { $_ / $plain->{cpu} } @$ours{qw(cpu origin log)}, $native->{log};
}

$| = 1;
print "<!-- schema -->\n| | seconds | native | ratio of rates | CPU of three members / of a plain server | of that, the origin | the Raft workers | native's senders and receivers |\n",
  '| --- ' x 8, "|\n";
row('a migration, ' . @{ [ migration() ] } . ' statements', \&by_psql, script_of('migration.sql', migration()));
row(($has_one_writer ? '' : 'on a follower: ') . '10 transactions that switch the triggers of 100 tables',
	\&by_psql, script_of('fixtures.sql', fixtures(";\n")), 'migration.sql');
row('... each in one query string', \&by_psql, script_of('fixtures.sql', fixtures('\;')), 'migration.sql');
for my $case ([ "an application with $tables tables, " . @{ [ application() ] } . ' statements', script_of('application.sql', application()) ],
	map { [ s{.*/|\.sql$}{}gr, $_ ] } split ' ', $ENV{SCHEMA_FILES} // '')
{
	row($case->[0], \&by_psql, $case->[1]);
	row('... by `pg_restore -j4`', \&by_pg_restore, dump_of($case->[1]));
}
print "\n<!-- end -->\n";
