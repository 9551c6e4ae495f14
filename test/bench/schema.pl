# schema.pl - part "schema" of run.sh: what schema statements cost, each in a transaction of its own.
#
# Two generated scripts: a migration of small statements, and the schema of a large application in the order
# of pg_dump. The clock runs until all servers have the last statement. CPU time is that of all their processes.
#	SCHEMA_TABLES	of the application (300)
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(sum0);
use Time::HiRes qw(time);

my $rounds = $ENV{ROUNDS} // 3;
my $tables = $ENV{SCHEMA_TABLES} // 300;

sub migration
{
	return map {
		("CREATE TABLE m$_ (id bigserial PRIMARY KEY, name text NOT NULL, created_at timestamptz DEFAULT now())",
			"ALTER TABLE m$_ ADD COLUMN state int NOT NULL DEFAULT 0",
			"CREATE INDEX ON m$_ (state)",
			$_ == 1 ? "COMMENT ON TABLE m1 IS 'the first'" : "ALTER TABLE m$_ ADD COLUMN parent bigint REFERENCES m" . ($_ - 1))
	} 1 .. 100;
}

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

sub measure
{
	my ($make) = @_;
	my $cluster = $make->();
	my @before = map { cpu_time($_) } @$cluster;
	my $begun = time;

	run(qw(psql -Xq -v ON_ERROR_STOP=1 -d postgres -f statements.sql -p), $cluster->[0]{port});
	catch_up($cluster);
	my $seconds = time - $begun;
	my @cpu = map { cpu_time($cluster->[$_]) - $before[$_] } 0 .. $#$cluster;

	stop_cluster($cluster);
	return { seconds => $seconds, cpu => sum0(@cpu), origin => $cpu[0] };
}

$| = 1;
print "<!-- schema -->\n| | statements/s | native | ratio | CPU of three members / of a plain server | of that, the origin |\n", '| --- ' x 6, "|\n";
for my $case ([ 'a migration', migration() ], [ "an application with $tables tables", application() ])
{
	my ($what, @statements) = @$case;

	write_file('statements.sql', join '', map { "$_;\n" } @statements);
	my @runs = map { [ map { measure($_) } sub { make_quorum(3, $ENV{CONF}) }, \&make_native, sub { make_plain() } ] } 1 .. $rounds;
	my ($ours, $native, $plain) = map {
		my $side = $_;
		+{ map { my $key = $_; $key => median(map { $_->[$side]{$key} } @runs) } qw(seconds cpu origin) };
	} 0 .. 2;

	printf "| %s, %d statements | %.0f | %.0f | %.2f | %.1f | %.1f |\n", $what, scalar @statements, (map { @statements / $_->{seconds} } $ours, $native),
	  $native->{seconds} / $ours->{seconds}, map { $ours->{$_} / $plain->{cpu} } qw(cpu origin);
}
print "\n<!-- end -->\n";
