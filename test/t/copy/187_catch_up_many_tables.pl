# A member catches up with more tables than its lock table has room for, and is
# killed on the way.
#
#	MANY_TABLES		so many, with the default lock table (make check-many-tables)
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: max_locks_per_transaction, max_connections, for a small lock table.
use strict;
use warnings;

use ManyTables;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $tables = $ENV{MANY_TABLES} || 200;
my $patience = 180 + $tables / 5;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "quorum.max_log_size = '16MB'\n")->found;
my ($one, undef, $late) = $c->nodes;

# Ten to a transaction.
sub for_each_table
{
	my ($sql) = @_;

	$one->safe_psql($db, join '', map { ($_ % 10 == 1 ? 'BEGIN;' : '') . $sql =~ s/#/$_/gr . ($_ % 10 ? '' : "COMMIT;\n") } 1 .. $tables);
}

sub progress { return $c->ask($late, 'SELECT phase, tables_done FROM quorum.join_progress'); }

sub catches_up
{
	my ($rows, $what) = @_;
	my $begun = QuorumCluster::now();

	$c->wait_until('it catches up', sub { $c->ask($late, 'SELECT detail IS NULL FROM quorum.status') eq 't' &&
		$c->ask($late, "SELECT count(*), max(id) FROM t$tables") eq $rows }, $patience);
	note(sprintf 'catching up: %.0f s', QuorumCluster::now() - $begun);
	is(scalar(grep { $_ eq $rows } split /\n/, $late->safe_psql($db, join '', map { "SELECT count(*), max(id) FROM t$_;\n" } 1 .. $tables)),
		$tables, $what);
}

$c->leave_behind($late, sub { for_each_table(q(CREATE TABLE t# (id serial PRIMARY KEY, v text); INSERT INTO t# (v) VALUES ('#');)) });
$late->append_conf('postgresql.conf', "max_locks_per_transaction = 10\nmax_connections = 10\n") unless $ENV{MANY_TABLES};

# Whenever the table can be read, it is complete.
my %seen;
for my $moment (sub { $c->ask($late, q(SELECT to_regclass('t20') IS NOT NULL)) eq 't' },
	sub { progress() =~ /^data\|\d\d/ || $seen{1} })
{
	$c->restart($late);
	$c->wait_until('it is on its way', sub { $seen{ $c->ask($late, 'SELECT count(*) FROM t1') } = 1; $moment->() }, $patience);
	$c->kill9($late);
}
$c->restart($late);
catches_up('1|1', 'it has the tables that were created meanwhile');
is_deeply([ grep { !/^1?$/ } keys %seen ], [], 'and has shown none without its rows');

$c->leave_behind($late, sub { for_each_table('INSERT INTO t# VALUES (7);') });
$c->hold_at($late, 'tablesync-commit');
$c->restart($late);
my $restarted = QuorumCluster::now();
my ($own, $types) = memory_of_sync($c, $late, $patience);
note(sprintf 'loading: %.0f s, %d kB', QuorumCluster::now() - $restarted, $own / 1024);
cmp_ok($own, '<', 2_000_000 + 10_000 * $tables, 'a catch-up keeps little memory for each table');
cmp_ok($types, '<', 64_000, 'and no row types, which would slow down each further table');
catches_up('2|7', 'it gets the rows of all of them, without a schema change');
unlike(slurp_file($late->logfile), qr/out of shared memory/, 'within its lock table');

$_->stop('immediate') for $c->nodes;
done_testing();
