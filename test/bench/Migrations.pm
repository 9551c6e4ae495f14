# Migrations - schema changes to be timed on a cluster of Bench, whose first server writes.
package Migrations;

use strict;
use warnings;

use Bench;
use Time::HiRes qw(time);

# Four statements for each table, each a transaction.
sub migration
{
	return map {
		("CREATE TABLE m$_ (id bigserial PRIMARY KEY, name text NOT NULL, "
			  . "created_at timestamptz DEFAULT now())",
			"ALTER TABLE m$_ ADD COLUMN state int NOT NULL DEFAULT 0",
			"CREATE INDEX ON m$_ (state)",
			$_ == 1 ? "COMMENT ON TABLE m1 IS 'the first'"
			  : "ALTER TABLE m$_ ADD COLUMN parent bigint REFERENCES m" . ($_ - 1))
	} 1 .. $_[0];
}

sub drop { return 'DROP TABLE ' . join ', ', map { "m$_" } 1 .. $_[0]; }

# As Rails does, in one query string for each step.
sub fixtures
{
	my $each = sub { my ($format) = @_; join '\;', map { sprintf $format, "m$_" } 1 .. 20 };

	return (('BEGIN', $each->('ALTER TABLE %s DISABLE TRIGGER ALL'), $each->('DELETE FROM %s'),
			$each->(q(INSERT INTO %s (name) VALUES ('a'))),
			$each->('ALTER TABLE %s ENABLE TRIGGER ALL'), 'COMMIT') x 30);
}

my $ROWS = q(CREATE TABLE m1 AS
	SELECT g AS id, g % 1000 AS n, md5(g::text) AS name FROM generate_series(1, 300000) g);

our @CASES = (
	{ name => 'a migration of 200 statements', before => [], work => [ migration(50) ],
		after => drop(50) },
	{ name => '... in one transaction', before => [], work => [ 'BEGIN', migration(50), 'COMMIT' ],
		after => drop(50) },
	{ name => 'DISABLE TRIGGER, DELETE, INSERT and ENABLE on 20 tables, 30 times',
		before => [ migration(20) ], work => [ fixtures() ], after => drop(20) },
	{ name => 'rewriting a table of 300,000 rows',
		before => [ $ROWS, 'ALTER TABLE m1 ADD PRIMARY KEY (id)' ],
		work => ['ALTER TABLE m1 ALTER n TYPE bigint'], after => drop(1) },
	{ name => 'adding two keys to it, as a restore does', before => [$ROWS],
		work => [ 'ALTER TABLE m1 ADD PRIMARY KEY (id)', 'ALTER TABLE m1 ADD UNIQUE (name)' ],
		after => drop(1) });

sub run_script
{
	my ($server, @statements) = @_;

	write_file('migration.sql', join '', map { "$_;\n" } @statements);
	run(qw(psql -Xq -v ON_ERROR_STOP=1 -d postgres -f migration.sql -p), $server->{port});
}

sub seconds_of
{
	my ($case, $cluster) = @_;

	run_script($cluster->[0], @{ $case->{before} });
	catch_up($cluster);
	my $begun = time;
	run_script($cluster->[0], @{ $case->{work} });
	my $seconds = time - $begun;

	sql($cluster->[0], $case->{after});
	catch_up($cluster);
	return $seconds;
}

# For cloud.pl.
sub commits_and_rate
{
	my $commits = @{ $CASES[0]{work} };

	return $commits, $commits / seconds_of($CASES[0], $_[0]);
}

# The application waits for the table for as long.
sub seconds_beside_reports
{
	my ($writer, @readers) = @{ $_[0] };

	sql($writer, 'CREATE TABLE m1 (id int PRIMARY KEY)');
	catch_up($_[0]);
	my @reports = map {
		open my $psql, '|-', "psql -Xq -d postgres -p $_->{port} >>log 2>&1" or die $!;
		syswrite $psql, "BEGIN; TABLE m1;\n";
		$psql;
	} @readers;
	my $locks = q(SELECT count(*) FROM pg_locks WHERE relation = 'm1'::regclass);
	poll('the reports run', sub { !grep { !sql($_, $locks) } @readers });
	my $begun = time;
	sql($writer, 'ALTER TABLE m1 ADD n int');
	my $seconds = time - $begun;

	close $_ for @reports;
	sql($writer, drop(1));
	return $seconds;
}

1;
