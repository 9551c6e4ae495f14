# Large objects are the same on all members, with owner, privileges and comment: through
# the log, a join, a catch-up, a repair and a dump.
#
# Set-up: no add_database() at first, since objects that exist before it are a subject.
# Set-up: quorum.max_entry_size, so that a small object is staged; quorum.max_log_size, so that the log is cut.
# Set-up: replicate_ddl = off, to change a system catalog on one server.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_entry_size = '64kB'\nquorum.max_log_size = '16MB'\n");
my ($one, $two, $three) = $c->nodes;
my $ALL = q(SELECT oid, lomowner::regrole, lomacl, obj_description(oid, 'pg_largeobject'), md5(lo_get(oid)),
	(SELECT count(*) FROM pg_shdepend WHERE classid = 'pg_largeobject'::regclass AND objid = m.oid) FROM pg_largeobject_metadata m ORDER BY 1);
my $CRITICAL = q(SELECT node_name, hint ~ 'resync_large_objects' FROM quorum.health WHERE detail ~ 'pg_largeobject');
my $dir = PostgreSQL::Test::Utils::tempdir();

sub are_equal
{
	my ($node, $what) = @_;

	$c->settle;
	my $wanted = $c->ask($node, $ALL) or die "$what: no large objects";
	return is_deeply([ map { $c->ask($_, $ALL) } $c->others($node) ], [ map { $wanted } $c->others($node) ], $what);
}

sub replicates
{
	my ($node, $sql, $what) = @_;

	$node->safe_psql($db, $sql);
	return are_equal($node, $what);
}

sub verified
{
	return $one->safe_psql($db, q(SET client_min_messages = error;
		SELECT string_agg(same::text, ' ' ORDER BY node_name) FROM quorum.verify() WHERE table_name = 'large objects'));
}

$c->found(add_database => 0);
$one->safe_psql($db, "SELECT lo_from_bytea(1, 'before')");
$two->safe_psql($db, "SELECT lo_from_bytea(2, 'other')");
$c->fails_with($one, 'SELECT quorum.add_database()', '55000', qr/member "n2" has other large objects/, 'objects of two servers are not merged');
$c->fails_with($one, 'SELECT quorum.resync_large_objects()', '55000', qr/add_database/, 'no repair before they are replicated');
$two->safe_psql($db, 'SELECT lo_unlink(2)');
replicates($one, 'SELECT quorum.add_database()', 'add_database() sends those that exist');
$c->ddl('CREATE ROLE alice; CREATE ROLE bob; CREATE ROLE carol');

# psql uses the client's interface, as JDBC does.
append_to_file("$dir/file", join '', map { "line $_\n" } 1 .. 20000);
my $imported = $two->safe_psql($db, "\\lo_import $dir/file 'a file'\n\\echo :LASTOID");
are_equal($two, 'lo_import of more than an entry holds');
$three->safe_psql($db, "\\lo_export $imported $dir/copy");
ok(slurp_file("$dir/copy") eq slurp_file("$dir/file"), 'another member exports it');

replicates($three, "SELECT lo_put($imported, 5000, 'changed'), lo_put(1, 100000, 'behind a hole')", 'writes to existing objects');
replicates($one, "SELECT lo_truncate(lo_open($imported, 131072), 3000), lo_put($imported, 9000, 'more')", 'truncation');
like(($c->try_sql($one, "SET track_counts = off; SELECT lo_put(1, 0, 'counted')"))[2], qr/track_counts stays on/, 'the counts that find pages cannot be turned off');
are_equal($one, 'so such a session is replicated, too');
replicates($two, q(BEGIN; SELECT lo_from_bytea(10, 'a'); SAVEPOINT s; SELECT lo_put(10, 0, 'b'), lo_create(11), lo_unlink(1); ROLLBACK TO s;
	SELECT lo_unlink(10), lo_from_bytea(10, 'again'); COMMIT), 'savepoints, and an OID that is used again');
is($c->ask($one, q(SELECT encode(lo_get(10), 'escape'), count(*) FROM pg_largeobject_metadata)), 'again|3', 'with the result that one server has');
replicates($three, q(SET ROLE alice; BEGIN; SELECT lo_from_bytea(20, 'hers'); GRANT SELECT ON LARGE OBJECT 20 TO bob;
	COMMENT ON LARGE OBJECT 20 IS 'it''s hers'; COMMIT), 'owner, privileges and comment');
$c->fails_with($one, 'SET ROLE carol; SELECT lo_get(20)', '42501', undef, 'the privileges hold on another member');
$c->fails_with($one, 'DROP ROLE bob', '2BP01', undef, 'and so does the dependency');
$c->fails_with($one, 'SET ROLE alice; SELECT quorum.resync_large_objects()', '42501', undef, 'a repair is for superusers');
replicates($one, 'ALTER LARGE OBJECT 10 OWNER TO bob; REASSIGN OWNED BY bob TO carol; DROP OWNED BY bob; DROP ROLE bob', 'changes of the owner');

$one->safe_psql($db, 'SET ROLE carol; SELECT lo_create(32)');
my ($first, $second) = map { $c->session($_) } $one, $two;
$_->query_safe('BEGIN; SELECT lo_create(0) FROM generate_series(1, 20)') for $first, $second;
is($c->error_of($_, 'COMMIT'), '', 'members choose different OIDs at the same time') for $first, $second;
for my $case ([ "SELECT lo_put(10, 0, 'x')", "SELECT lo_put(10, 0, 'y')" ], [ "SELECT lo_put(10, 50000, 'x')", 'SELECT lo_unlink(10)' ],
	[ 'SELECT lo_create(30)', 'SELECT lo_create(30)' ], [ 'SET LOCAL ROLE carol; SELECT lo_create(31)', 'DROP OWNED BY carol' ])
{
	$c->settle;
	$c->error_of($first, "BEGIN; $case->[0]") eq '' or die "$case->[0] failed";
	$two->safe_psql($db, $case->[1]);
	is($c->state_of_error($first, 'COMMIT'), '40001', "$case->[0] conflicts with $case->[1]");
}

# More keys than an entry should have are replaced by one for all objects.
$c->error_of($first, 'BEGIN; SELECT count(lo_create(g)) FROM generate_series(100001, 106000) g') eq '' or die 'lo_create failed';
$two->safe_psql($db, 'SELECT lo_create(33)');
is($c->state_of_error($first, 'COMMIT'), '40001', 'a transaction with very many objects conflicts with all');
$_->quit for $first, $second;
are_equal($one, 'after conflicts');

is(verified(), 'true true true', 'verify() compares them');
$three->safe_psql($db, "SET quorum.mixed_transactions = allow; SET quorum.replicate_ddl = off;
	DELETE FROM pg_largeobject WHERE loid = 20");
is(verified(), 'true true false', 'and finds a difference');
$c->settle;
is($c->ask($_, $CRITICAL), 'n3|t', 'quorum.health shows it on ' . $_->name) for $one, $three;
replicates($two, 'SELECT quorum.resync_large_objects()', 'which a repair removes');
is(join('', map { $c->ask($_, $CRITICAL) } $c->nodes), '', 'from quorum.health too');

# As JDBC's setBlob does: the object comes before the row that refers to it.
$c->ddl('CREATE TABLE document (body oid)');
my $upload = q(BEGIN; SET LOCAL quorum.idempotency_key = 'upload'; SELECT lo_creat(-1) AS made \gset
	SELECT lowrite(lo_open(:made, 131072), 'once'); GRANT SELECT ON LARGE OBJECT :made TO carol;
	INSERT INTO document VALUES (:made); COMMIT);
replicates($one, $upload, 'a transaction with an idempotency key creates an object');
my $uploaded = $c->ask($one, $ALL);
replicates($_, $upload, 'its duplicate succeeds on ' . $_->name) for $one, $two;
is($c->ask($two, $ALL), $uploaded, 'and leaves no second one');
my $append = q(SET quorum.idempotency_key = 'append'; SELECT lo_put(1, length(lo_get(1)), 'more'));
replicates($one, $append, 'one that appends to an object');
$c->fails_with($two, $_, '0A000', qr/large object 1 cannot be changed again/, "a duplicate is refused: $_")
  for $append, q(SET quorum.idempotency_key = 'append'; SELECT lo_unlink(1));

$c->leave_behind($three, sub {
	$one->safe_psql($db, "SELECT lo_unlink(30), lo_from_bytea(40, 'missed'); REASSIGN OWNED BY alice TO carol; ALTER LARGE OBJECT 1 OWNER TO carol; DROP ROLE alice");
});
$c->restart($three);
are_equal($one, 'a member catches up behind a truncated log');

my $joined = $c->add_node;
$joined->start;
$joined->safe_psql($db, "CREATE EXTENSION pg_quorum; SELECT lo_from_bytea(50, 'its own')");
$c->join_node($joined, $one);
is($c->ask($joined, q(SELECT encode(lo_get(50), 'escape'))), 'its own', 'a server that joins keeps its own object');
replicates($joined, 'SELECT lo_unlink(50)', 'and has those of the cluster');

replicates($one, 'GRANT SELECT ON LARGE OBJECT 20 TO PUBLIC', 'a privilege of PUBLIC');
my $before = $c->ask($one, $ALL);
$two->command_ok([ 'pg_dump', '-Fc', '-b', '-t', 'log_filler', '-f', "$dir/dump", $db ], 'pg_dump');
$two->safe_psql($db, 'DROP TABLE log_filler; SELECT lo_unlink(oid) FROM pg_largeobject_metadata');
$c->settle;
$three->command_ok([ 'pg_restore', '--exit-on-error', '-d', $db, "$dir/dump" ], 'pg_restore');
$c->kill9($one);
$c->restart($one);
are_equal($three, 'restored on all members');
is($c->ask($one, $ALL), $before, 'as they were');

done_testing();
