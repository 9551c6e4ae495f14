# Scripts, tables and caches of other extensions, through a catch-up and a join. test/tools/extensions has
# the extension; make check-clients tries real ones.
#
# Set-up: dynamic_library_path, for the functions in C.
# Set-up: quorum.max_log_size, so that a member needs a table sync.
use strict;
use warnings;

use Neighbor;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => $Neighbor::CONF . "quorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $path = '"$user", public, app';

$c->ddl($Neighbor::FUNCTIONS . "ALTER DATABASE $db SET search_path = $path");

# --- extensions that cannot work ---

$c->fails_with($n1, "CREATE EXTENSION $_", '0A000', qr/extension "$_" does not work in a cluster.*DETAIL.*HINT/s, "$_ is refused") for qw(pgq timescaledb);
$c->fails_with($n1, 'CREATE EXTENSION pgq_neighbor CASCADE', '0A000', qr/extension "pgq" does not work/, 'and what needs it');

# --- scripts ---

$c->leave_behind($n3, sub {
	$n1->safe_psql($db, q(SET application.region = 'north: 1'; SET enable_hashjoin = off; SET work_mem = '5MB'; CREATE EXTENSION neighbor));
});
$c->restart($n3);
$c->settle;
is($c->ask($_, 'SELECT neighbor.seen()'), "$path|north: 1|off|5MB", 'the script has seen the settings of its origin on ' . $_->name) for $c->nodes;

$c->ddl(q(INSERT INTO neighbor.job VALUES (1, 'a'), (2, 'b')));
$c->ddl(q(BEGIN; SELECT c_delete('neighbor.job', 2); ALTER EXTENSION neighbor UPDATE TO '2'; SELECT c_insert('neighbor.job', 3, 'c'); COMMIT));
is($c->ask($n2, q(SELECT string_agg(id::text, ' ' ORDER BY id) FROM neighbor.job)), '3 100', 'what a script writes from C takes effect once');

# --- caches ---

$c->ddl(q(CREATE TRIGGER invalidate AFTER INSERT OR UPDATE OR DELETE ON neighbor.job EXECUTE FUNCTION c_trigger()));
my $reader = $c->session($n2);
$reader->query_safe(q(SELECT c_invalidations('neighbor.job')));
$c->ddl(q(INSERT INTO neighbor.job VALUES (4, 'd')));
is($reader->query_safe(q(SELECT c_invalidations('neighbor.job') > 0)), 't', 'an applied row invalidates the caches of its extension');
$reader->quit;

# --- a new member ---

my $n4 = $c->add_node;
$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
$c->settle;
like($c->ask($n4, 'SELECT neighbor.seen()'), qr/^"\$user", public\b/, 'a script has an ordinary default path in a join');
is($c->ask($_, 'SHOW search_path'), "$path, neighbor", "the database's path on " . $_->name) for $c->nodes;
is($c->ask($n1, 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0, 'the members are equal');

# --- an asynchronous table is replicated, and its first write says nothing else ---

$c->ddl(q(CREATE TABLE counter (id int PRIMARY KEY); CREATE TABLE ordinary (id int)));
$c->ddl(q(SELECT quorum.add_table('counter', asynchronous => true), quorum.remove_table('ordinary')));
is(($c->try_sql($n1, 'INSERT INTO counter VALUES (1)'))[2], '', 'no notice for an asynchronous table');
is(($c->try_sql($n2, "COPY counter FROM STDIN;\n2\n\\.\n"))[2], '', 'nor for COPY, on another member');
like(($c->try_sql($n1, 'INSERT INTO ordinary VALUES (1)'))[2], qr/table "ordinary" is not replicated/, 'but for an ordinary one');

done_testing();
