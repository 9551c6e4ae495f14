# A join and a catch-up with more objects of each kind than the lock table has room for:
# materialized views, asynchronous tables, roles, and sequences of tables that leave replication.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.member_kind, so that one server makes a majority.
# Set-up: quorum.schema_check_interval, since a nearly full lock table has room for one reader of all catalogs.
use strict;
use warnings;

use ManyTables;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my ($views, $tables, $roles) = (280, 140, 280);
my $c = QuorumCluster->new(nodes => 1, wait_points => 1, conf => "quorum.max_log_size = '16MB'\nquorum.schema_check_interval = 0\n")->found;
my $source = $c->node(1);
my $sum = 'SELECT sum(n) FROM (' . join(' UNION ALL ', (map { "TABLE m$_" } 1 .. $views), map { "TABLE a$_" } 1 .. $tables) . ') t';

$c->ddl(join '', map { "CREATE TABLE a$_ (n int PRIMARY KEY); SELECT quorum.add_table('a$_', asynchronous => true);\n" } 1 .. $tables);

# These rely on a primary key, so a join fills them in its last transaction.
$c->ddl('CREATE TABLE base (id int PRIMARY KEY, n int); INSERT INTO base VALUES (1, 1)');
$c->ddl(join '', map { "CREATE MATERIALIZED VIEW m$_ AS SELECT n FROM base GROUP BY id;\n" } 1 .. $views);
$c->ddl(join '', 'BEGIN;', (map { "CREATE ROLE r$_; ALTER ROLE r$_ SET work_mem = 999; GRANT USAGE ON SCHEMA public TO r$_;\n" } 1 .. $roles), 'COMMIT');
my $serials = join ', ', map { "c$_ serial" } 1 .. 20;
$c->ddl(join '', map { "CREATE TABLE s$_ ($serials);\n" } 1 .. 14);
$source->safe_psql($db, 'INSERT INTO a1 VALUES (1000)');

my $new = $c->add_node(conf => "quorum.member_kind = read_only\n");
$new->start;
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my $filler = fill_lock_table($new);
my ($state, undef, $err) = $c->try_sql($new, $c->join_sql($source));
is($state, '', 'a server joins') or diag $err;
$filler->quit;
$c->comes_to_be($new, $sum, $views + 1000, 'and has the rows');
is($c->ask($new, q(SELECT count(*) FROM pg_roles WHERE rolconfig = '{work_mem=999}')), $roles, 'and the settings of the roles');

$c->leave_behind($new, sub {
	$source->safe_psql($db, 'UPDATE base SET n = 2; REFRESH MATERIALIZED VIEW m7; INSERT INTO a2 VALUES (1000)');
	$source->safe_psql($db, join '', map { "INSERT INTO s$_ DEFAULT VALUES; SELECT quorum.remove_table('s$_');\n" } 1 .. 14);
});
$c->hold_at($new, 'tablesync-attempt');
$c->restart($new);
$filler = fill_lock_table($new);
$c->release_at($new, 'tablesync-attempt');
$c->comes_to_be($new, 'SELECT n FROM base', 2, 'it catches up');
$filler->quit;
$c->comes_to_be($new, $sum, $views + 2001, 'and has the rows again');
is($c->ask($new, q(SELECT nextval('s14_c20_seq') > c20 FROM s14)), 't', 'and the sequences');

done_testing();
