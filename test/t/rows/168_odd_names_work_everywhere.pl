# Names with capitals, blanks, hyphens and quotes, of everything that can have one, in
# each feature that builds a statement or a command line from them.
#
# Set-up: quorum.database and quorum.node_name, whose values are the subject.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB = 'Shop DB-1';
my $c = QuorumCluster->new(nodes => 1, prefix => 'Node-', conf => "quorum.database = '$db'\n");
my $one = $c->node(1);
my $two = $c->add_node(conf => "quorum.node_name = 'Node B-2''s'\n");
my ($role, $schema) = ('"Ann O\'Neil-Smith"', '"Sales dept-1"');
my ($orders, $carts) = ("$schema.\"Open \"\"orders\"\"\"", "$schema.\"Cart-s\"");
my $ann = "SET SESSION AUTHORIZATION $role;";

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub literal { return "\$n\$$_[0]\$n\$"; }

for my $node ($one, $two)
{
	$c->restart($node);
	$node->safe_psql('postgres', qq(CREATE DATABASE "$db"));
	$node->restart;
	run($node, 'CREATE EXTENSION pg_quorum');
}
run($one, 'SELECT quorum.create_cluster()');
$c->wait_for_leader($one);
run($one, qq(CREATE ROLE $role LOGIN IN ROLE quorum_admin; CREATE SCHEMA $schema AUTHORIZATION $role; $ann
	CREATE TYPE $schema."Kind of-1" AS ENUM ('A b');
	CREATE TABLE $orders ("Order no-1" serial PRIMARY KEY, "Kind of" $schema."Kind of-1" DEFAULT 'A b', "Token-1" bigint);
	CREATE TABLE $carts ("Cart no" int PRIMARY KEY, "Note-1" text, "Seen times" int);
	INSERT INTO $orders DEFAULT VALUES;
	SELECT quorum.add_table(@{[ literal($carts) ]}, asynchronous => true);
	RESET SESSION AUTHORIZATION; SELECT quorum.add_database()));

$c->join_node($two);
$c->settle;
run($two, "$ann INSERT INTO $orders DEFAULT VALUES");
$c->settle;
is(run($one, "SELECT count(DISTINCT \"Order no-1\") FROM $orders"), 2, 'a join, and a sequence');

run($one, qq($ann CREATE INDEX CONCURRENTLY "By kind-1" ON $orders ("Kind of");
	CREATE MATERIALIZED VIEW $schema."All of-them" AS SELECT count(*) FROM $orders; REFRESH MATERIALIZED VIEW $schema."All of-them"));
$c->comes_to_be($two, qq(SELECT count, indisvalid FROM $schema."All of-them", pg_index WHERE indexrelid = '$schema."By kind-1"'::regclass),
	'2|t', 'index jobs');

$c->behind_the_back($two, "UPDATE $orders SET \"Token-1\" = 1");
isnt($c->digest($one, $orders), $c->digest($two, $orders), 'a member differs');
run($one, "SELECT FROM quorum.verify(); SELECT quorum.resync_table(@{[ literal($orders) ]}, 'Node-1', 'Node B-2''s')");
$c->settle;
$c->tables_equal($orders, 'verify and repair');

run($one, qq($ann SELECT quorum.fence_table(@{[ literal($orders) ]}, '"Order no-1"', 'Token-1'); UPDATE $orders SET "Token-1" = 5));
$c->settle;
$c->fails_with($two, qq($ann UPDATE $orders SET "Token-1" = 4), 'Q0001', undef, 'a fence');

run($one, qq($ann SET search_path = $schema;
	CREATE FUNCTION "Merge it-1"($carts, $carts, $carts) RETURNS $carts LANGUAGE sql AS 'SELECT (\$2)."Cart no", ''both'', (\$2)."Seen times"';
	SELECT quorum.set_merge('"Cart-s"', 'Seen times', 'counter'), quorum.set_merge_function('"Cart-s"', '"Merge it-1"')));
$c->settle;
my @holders = map { $c->hold_changes($_) } $c->nodes;
run($_, "$ann INSERT INTO $carts VALUES (1, '@{[ $_->name ]}', 1)") for $c->nodes;
$_->quit for @holders;
$c->comes_to_be($one, "TABLE $carts", '1|both|2', 'merges');

is(run($two, qq($ann SET quorum.idempotency_key = 'A b-''c';
	INSERT INTO $orders ("Token-1") VALUES (5);
	SET quorum.idempotency_key = 'A b-''c'; INSERT INTO $orders ("Token-1") VALUES (5);
	SELECT quorum.transaction_was_duplicate(), quorum.register_set('A b-''c', '1'))), 't|1', 'idempotency keys and registers');

local $ENV{PGDATABASE} = '';
$one->command_checks_all([ 'pg_quorum', 'status' ], 0, [qr/Node B-2's/], [], 'the shell command');
is(run($one, q(SELECT quorum.remove_member('Node B-2''s'); SELECT count(*) FROM quorum.members)) =~ s/\s//gr, 1, 'a member is removed');

done_testing();
