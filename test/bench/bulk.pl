# bulk.pl - part "bulk" of run.sh: statements on many rows, new databases and new members.
#
# The cluster has one writer. Each time runs until all three servers have the result.
#	BULK		a pattern for the rows of the table
#	BULK_ROWS	of the narrow table (1,000,000)
use strict;
use warnings;

use lib '.';
use Bench;
use Time::HiRes qw(time);

my $rounds = $ENV{ROUNDS} // 3;
my $ROWS = $ENV{BULK_ROWS} // 1_000_000;
my $WIDE_ROWS = int($ROWS / 200);

# The comparison of a new member's rows would fall into the measurement that follows.
my $CONF = "autovacuum = off\nquorum.writers = one\nquorum.verify_rate = 0\n" . ($ENV{CONF} // '');

my $PLAIN = 'CREATE TABLE t (id int, v int, filler text)';
my $KEYED = 'CREATE TABLE t (id int PRIMARY KEY, v int, filler text)';
my $PARTED = "$KEYED PARTITION BY HASH (id);" . join '', map {
	"CREATE TABLE t$_ PARTITION OF t FOR VALUES WITH (MODULUS 16, REMAINDER $_);"
} 0 .. 15;
my $COPY = '\copy t from rows';

# Seconds until the other servers have what the statements have done.
sub timed
{
	my ($cluster, @sql) = @_;

	catch_up($cluster);
	my $begun = time;
	sql($cluster->[0], @sql);
	catch_up($cluster);
	return time - $begun;
}

# The last statement is measured, and the others prepare table t for it.
sub on_table
{
	my @sql = @_;

	return sub {
		my ($cluster) = @_;

		sql($cluster->[0], @sql[ 0 .. $#sql - 1 ], 'VACUUM ANALYZE t');
		my $seconds = timed($cluster, $sql[-1]);
		sql($cluster->[0], 'DROP TABLE t');
		return $seconds;
	};
}

sub new_database
{
	my ($template, @sql) = @_;

	return sub {
		my ($cluster) = @_;
		my $seconds = timed($cluster, "CREATE DATABASE fresh TEMPLATE $template", @sql);

		sql($cluster->[0], 'DROP DATABASE fresh');
		poll('its files are removed', sub {
			!grep { sql($_, 'SELECT count(*) FROM pg_database WHERE oid >= 16384') } @$cluster;
		});
		return $seconds;
	};
}

# A standby is ready when it has started, and its backup is on the disk.
sub add_standby
{
	my ($primary) = @_;
	my $new = Bench::new_server();
	my $begun = time;

	run(qw(pg_basebackup -R -c fast -h 127.0.0.1 -p), $primary->{port}, '-D', $new->{data});
	Bench::start_postgres($new, '');
	my $seconds = time - $begun;
	stop_cluster([$new]);
	return $seconds;
}

sub add_member
{
	my ($member) = @_;
	my $new = quorum_server($CONF);
	my $token = sql($member, 'SELECT quorum.join_token()');
	my $begun = time;

	sql($new, "SELECT quorum.join_cluster('127.0.0.1:$member->{raft}', '$token')");
	my $seconds = time - $begun;
	sql($new, 'SELECT quorum.leave_cluster()');
	stop_cluster([$new]);
	return $seconds;
}

# As the manual advises for a large database. The copy goes by TCP, as that of a standby does.
sub add_clone
{
	my ($member) = @_;
	my $new = Bench::new_server();
	my $source = "host=127.0.0.1 port=$member->{port} dbname=postgres";
	my $begun = time;

	run(qw(pg_quorum clone), $source, $new->{data}, '--name', $new->{name},
		'--address', "127.0.0.1:$new->{raft}");
	Bench::start_postgres($new, '');
	run(qw(pg_quorum -p), $new->{port}, 'join', $source);
	my $seconds = time - $begun;
	sql($new, 'SELECT quorum.leave_cluster()');
	stop_cluster([$new]);
	return $seconds;
}

# Four tables, each with two indexes.
sub new_server_seconds
{
	my ($cluster, $add_member) = @_;
	my $first = $cluster->[0];

	for my $table ($first->{is_filled}++ ? () : map { "large_$_" } 1 .. 4)
	{
		sql($first, "CREATE TABLE $table (id bigint PRIMARY KEY, a int, b text, c timestamptz)",
			"CREATE INDEX ON $table (a)", "INSERT INTO $table SELECT i, i % 1000, "
			  . "repeat(md5(i::text), 4), now() FROM generate_series(1, $ROWS / 4) i",
			"VACUUM ANALYZE $table");
	}
	catch_up($cluster);
	sql($_, 'CHECKPOINT') for @$cluster;
	return $first->{reached} ? $add_member->($first) : add_standby($first);
}

my @FIRST_WRITE = ('\connect fresh', 'CREATE TABLE t (id int)');

# The name of a row, quorum.databases, and a function that returns the seconds of one cluster.
my @MEASURES = (
	[ 'COPY without an index', 'home', on_table($PLAIN, $COPY) ],
	[ 'COPY into 16 partitions', 'home', on_table($PARTED, $COPY) ],
	[ 'INSERT ... SELECT without an index', 'home',
		on_table($PLAIN, $COPY, 'INSERT INTO t TABLE t') ],
	[ "INSERT of $WIDE_ROWS values of 16 kB", 'home', on_table($KEYED,
		"INSERT INTO t SELECT i, 1, (SELECT string_agg(md5(j::text), '') "
		  . "FROM generate_series(1, 512) j) FROM generate_series(1, $WIDE_ROWS) i") ],
	[ 'UPDATE of every other row', 'home',
		on_table($KEYED, $COPY, 'UPDATE t SET v = 2 WHERE id % 2 = 0') ],
	[ 'DELETE of every other row', 'home',
		on_table($KEYED, $COPY, 'DELETE FROM t WHERE id % 2 = 0') ],
	[ 'DELETE of all rows', 'home', on_table($KEYED, $COPY, 'DELETE FROM t') ],
	[ 'TRUNCATE', 'home', on_table($KEYED, $COPY, 'TRUNCATE t') ],
	[ 'a join, against `pg_basebackup`', 'home',
		sub { new_server_seconds(@_, \&add_member) } ],
	[ 'a join by `pg_quorum clone`', 'home', sub { new_server_seconds(@_, \&add_clone) } ],
	[ 'CREATE DATABASE from `template1`', 'all', new_database('template1') ],
	[ 'CREATE DATABASE from `template0`', 'all', new_database('template0') ],
	[ 'CREATE DATABASE from `template0`, and its first table', 'all',
		new_database('template0', @FIRST_WRITE) ]);

$| = 1;
write_file('rows', join '', map { "$_\t1\tforty characters of text, more or less..\n" } 1 .. $ROWS);
my $native = make_native("autovacuum = off\n");
my %ours;

print "<!-- bulk -->\n| with $ROWS rows | pg_quorum, s | native, s | ratio |\n";
print "| --- | --- | --- | --- |\n";
for (grep { $_->[0] =~ ($ENV{BULK} // '.') } @MEASURES)
{
	my ($name, $databases, $measure) = @$_;
	my @sides = ($ours{$databases} //= make_quorum(3, "$CONF\nquorum.databases = $databases\n"),
		$native);
	my @times;

	for my $round (1 .. $rounds)
	{
		push @{ $times[$_] }, $measure->($sides[$_]) for $round % 2 ? (0, 1) : (1, 0);
	}
	my @medians = map { median(@$_) } @times;
	printf "| %s | %.2f | %.2f | %.2f |\n", $name, @medians, $medians[1] / $medians[0];
}
print "\n<!-- end -->\n";
stop_cluster($_) for $native, values %ours;
