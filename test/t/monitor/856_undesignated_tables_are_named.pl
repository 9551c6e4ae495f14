# quorum.health names the tables that have rows and were not designated, until they are declared
# as local.
# Set-up: no add_database(), since the tables that add_table() has left out are the subject.
# Set-up: replicate_ddl = off, to give an extension a table.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, defaults => 1)->found(add_database => 0);
my ($one, $two) = $c->nodes;
my $named = q(SELECT string_agg(node_name || ' ' || state || ': ' || substring(detail, ' in (.*)'),
		'; ' ORDER BY node_name)
	FROM quorum.health WHERE check_name = 'tables');

$c->ddl(q(CREATE ROLE app; CREATE ROLE stranger; GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
	CREATE TABLE designated (id int PRIMARY KEY); CREATE TABLE forgotten (id int PRIMARY KEY);
	CREATE TABLE "it's Local" (id int);
	CREATE TABLE empty (id int); CREATE TABLE emptied (id int); CREATE TABLE busy (id int);
	CREATE UNLOGGED TABLE cache (id int);
	CREATE TABLE whole (id int) PARTITION BY LIST (id);
	CREATE TABLE part PARTITION OF whole DEFAULT;
	CREATE TABLE shared (id int PRIMARY KEY) PARTITION BY LIST (id);
	CREATE TABLE shared_part PARTITION OF shared DEFAULT;
	CREATE MATERIALIZED VIEW summary AS SELECT 1 AS n; CREATE TABLE of_extension (id int)));
$c->add_tables('designated', 'shared');
$c->only_on($one, 'ALTER EXTENSION plpgsql ADD TABLE of_extension');

my $session = $c->session($one);

$one->safe_psql($db, join '; ', map({
	"INSERT INTO $_ VALUES (1)"
} qw(designated shared of_extension emptied busy cache whole forgotten)), 'DELETE FROM emptied');
$session->query_safe('CREATE TEMP TABLE own AS SELECT 1 AS n');
$two->safe_psql($db, q(INSERT INTO "it's Local" VALUES (1)));
$c->comes_to_be($_, $named, q(n1 warning: public.busy, public.cache, )
	  . q(public.forgotten, public.whole; n2 warning: public."it's Local"),
	$_->name . ' names the tables of all members')
  for $one, $two;

# ---------- designating and declaring ----------

$c->fails_with($one, "SET ROLE $_->[0]; SELECT quorum.declare_local('$_->[1]')", $_->[2], undef,
	"declare_local() refuses $_->[3]")
  for [ 'stranger', 'cache', '42501', 'who is not the owner' ],
  [ 'app', 'designated', '55000', 'a replicated table' ],
  [ 'app', 'summary', '42809', 'a view' ];
$c->fails_with($one, q(SELECT quorum.allow_drift('tables', 'cache')), '42704', undef,
	'allow_drift() refuses a name that would have no effect');

my ($advice) = $one->safe_psql($db, q(SELECT hint FROM quorum.health
	WHERE (check_name, node_name) = ('tables', 'n2'))) =~ /(SELECT .*)/;

$c->ddl("SET ROLE app; $advice; SELECT quorum.declare_local('part');
	SELECT quorum.declare_local('cache')");
$c->add_tables('forgotten');
is($two->safe_psql($db, $named), 'n1 warning: public.busy',
	'what is designated, or declared by its owner, goes at once');

# ---------- locks, and many tables ----------

$c->ddl(join '; ', map { "CREATE TABLE t$_ (id int)" } 10 .. 21);
$session->query_safe('BEGIN; LOCK TABLE busy, emptied');
$one->safe_psql($db, join '; ', map { "INSERT INTO t$_ VALUES (1)" } 10 .. 21);
$c->comes_to_be($one, $named,
	'n1 warning: public.busy, ' . join(', ', map { "public.t$_" } 10 .. 18) . ', and 3 more',
	'locked tables keep their state, and do not hold up the check');
$session->quit;
$c->ddl(q(SELECT quorum.allow_drift('tables', '*', 'n1')));
is($one->safe_psql($db, $named), '', 'an administrator can exempt a member');

$two->safe_psql($db, 'SELECT lo_create(0)');
$c->comes_to_be($one, $named, 'n2 warning: pg_largeobject', 'large objects are named as a table');
$c->ddl(q(SELECT quorum.declare_local('pg_largeobject')));
is($one->safe_psql($db, $named), '', 'and declared as one');

# ---------- a declaration lasts ----------

my $three = $c->add_node;

$c->copy_extension($three);
$three->start;
$three->safe_psql($db, 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
$c->join_node($three);
$three->safe_psql($db,
	'INSERT INTO cache VALUES (1); INSERT INTO whole VALUES (1); INSERT INTO empty VALUES (1)');
$c->comes_to_be($three, $named, 'n3 warning: public.empty',
	'a member that joins knows the declarations');
like((run_command([ 'pg_dump', '-d', $one->connstr($db) ]))[0], qr/^drift\t.*"public\.whole"/m,
	'and a dump has them');

done_testing();
