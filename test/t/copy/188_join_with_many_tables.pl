# A server joins a cluster that has more tables than either lock table has room for.
#
#	MANY_TABLES		so many, with the default lock tables (make check-many-tables);
#					else a few hundred, with lock tables that are nearly full
#
# Set-up: quorum.schema_check_interval, since a nearly full lock table has room for one reader of all catalogs.
use strict;
use warnings;

use ManyTables;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $tables = $ENV{MANY_TABLES} || 300;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1, conf => $ENV{MANY_TABLES} ? '' : "quorum.schema_check_interval = 0\n")->found;
my $source = $c->node(1);

# Each with a sequence, an index and a TOAST table, the first thousand with a view; and a tenth as many partitions.
sub ten_tables
{
	my ($ten) = @_;
	my @numbers = $ten * 10 - 9 .. $ten * 10;

	# A new session now and then, to keep its caches small.
	return ($ten % 20 ? '' : "\\connect\n") . "BEGIN;\n"
	  . join('', map { "CREATE TABLE t$_ (id serial PRIMARY KEY, v text);\n" } @numbers)
	  . join('', map { "CREATE VIEW v$_ AS TABLE t$_;\n" } grep { $_ <= 1000 } @numbers)
	  . "INSERT INTO t${ten}0 (v) VALUES ('$ten');\n"
	  . ($ten % 10 == 1 ? "CREATE TABLE p$ten (id int PRIMARY KEY) PARTITION BY LIST (id);\n" : '')
	  . "CREATE TABLE part$ten PARTITION OF p@{[ $ten - ($ten - 1) % 10 ]} FOR VALUES IN ($ten);\nCOMMIT;\n";
}

my $begun = QuorumCluster::now();
$c->ddl(join '', map { ten_tables($_) } 1 .. $tables / 10);
note(sprintf 'creating: %.0f s', QuorumCluster::now() - $begun);

my $new = $c->add_node;
$new->start;
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my @fillers = $ENV{MANY_TABLES} ? () : map { fill_lock_table($_) } $c->nodes;

$begun = QuorumCluster::now();
my $patience = 180 + $tables / 5;
$c->hold_at($new, 'tablesync-commit');
my $join = IPC::Run::start([ 'psql', '-XAt', '-d', $new->connstr($db), '-c', $c->join_sql($source) ],
	'&>', \my $output, IPC::Run::timeout($patience));
my ($own, $types) = memory_of_sync($c, $new, $patience);
cmp_ok($types, '<', 64_000, 'a join keeps no row types, which would slow down each further table');
ok($join->finish, "it joins a cluster of $tables tables") or die $output;
note(sprintf 'joining: %.0f s, %d kB', QuorumCluster::now() - $begun, $own / 1024);
is($new->safe_psql($db, 'SELECT attempts FROM quorum.join_progress'), '1', 'at the first attempt');
unlike(slurp_file($new->logfile), qr/WARNING:  (?!out of shared memory)/, 'without a warning');
is(join('|', $c->try_sql($source, q(SELECT count(*) FROM generate_series(1, 140) i, quorum.verify(('t' || i)::regclass) WHERE same), timeout => $patience)),
	'|280|', 'verify() of one table after the other keeps no locks');
$_->quit for @fillers;

my $counts = q(SELECT relkind, count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace GROUP BY 1 ORDER BY 1);
is($new->safe_psql($db, $counts), $source->safe_psql($db, $counts), 'it has all relations');
$new->safe_psql($db, "INSERT INTO t$tables (v) VALUES ('new'); INSERT INTO p1 VALUES (1)");
$c->settle;
$c->tables_equal([ 'v10', "t$tables", 'p1' ], 'and their rows');

$_->stop('immediate') for $c->nodes;
done_testing();
