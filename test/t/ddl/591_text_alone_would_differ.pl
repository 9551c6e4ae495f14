# Statements whose text alone would not give the origin's result on the other members: those that
# make an invalid index valid, choose between equal indexes, name an internal trigger, or rewrite rows.
#
# Set-up: quorum.auto_repair, since a repair would hide a difference.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.auto_repair = off\n")->ready_made;
my $origin = $c->node(1);

sub everywhere
{
	my ($query, $wanted, $what) = @_;

	$c->settle;
	subtest $what => sub { $c->comes_to_be($_, $query, $wanted, $_->name) for $c->nodes };
}

# --- invalid indexes ---

# An open transaction makes a concurrent build run into lock_timeout.
sub fail_to_build
{
	my ($table, $statement) = @_;
	my $holder = $c->session($origin);

	$holder->query("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM $table");
	$c->wait_until('the build leaves an invalid index', sub {
		$c->try_sql($origin, "SET lock_timeout = '100ms';\n$statement");
		return $origin->safe_psql($db, "SELECT count(*) FROM pg_index WHERE indrelid = '$table'::regclass AND NOT indisvalid");
	});
	$holder->quit;
}

my $n = 0;

for my $remedy ('REINDEX INDEX CONCURRENTLY T_v', 'REINDEX INDEX T_v', 'REINDEX SCHEMA public', 'TRUNCATE T', 'VACUUM FULL T',
	'CLUSTER T USING T_pkey', 'ALTER TABLE T ALTER v TYPE bigint', 'ALTER TABLE T ADD r float8 DEFAULT random()')
{
	my $t = 'r' . ++$n;

	$c->ddl("CREATE TABLE $t (id int PRIMARY KEY, v int); INSERT INTO $t VALUES (1, 1)");
	fail_to_build($t, "CREATE INDEX CONCURRENTLY ${t}_v ON $t (v)");
	$c->ddl("COMMENT ON TABLE $t IS 'the invalid index is no difference'");
	$c->ddl($remedy =~ s/\bT(?=\b|_)/$t/gr);
	everywhere("SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('${t}_v')", 't', "valid everywhere after $remedy");
}

fail_to_build('r1', 'REINDEX INDEX CONCURRENTLY r1_pkey');
$c->ddl('BEGIN; REINDEX INDEX r1_pkey_ccnew; ROLLBACK; CREATE TABLE copied (LIKE r1 INCLUDING INDEXES)');
everywhere(q(SELECT count(*) FROM pg_index WHERE indrelid = 'copied'::regclass AND indisvalid), 3, 'LIKE copies an invalid index everywhere');
is($c->node(2)->safe_psql($db, q(SELECT to_regclass('r1_pkey_ccnew'))), '', 'a rollback sends nothing');
$c->ddl('REINDEX INDEX r1_pkey_ccnew');
everywhere(q(SELECT indisvalid AND indisunique FROM pg_index WHERE indexrelid = to_regclass('r1_pkey_ccnew')), 't', 'a unique index becomes valid everywhere');

# --- equal indexes ---

my $USED = q(SELECT string_agg(conindid::regclass::text, ' ' ORDER BY conname) FROM pg_constraint WHERE contype = 'f' AND conrelid = to_regclass('child'));

$c->ddl('CREATE TABLE parent (id int); CREATE UNIQUE INDEX first ON parent (id); CREATE UNIQUE INDEX second ON parent (id); CREATE TABLE child (id int)');
$c->ddl('REINDEX INDEX CONCURRENTLY first');
$c->ddl('ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES parent (id)');
everywhere($USED, 'second', 'a foreign key uses the same one of two equal indexes');

$c->ddl(q(CREATE TABLE whole (id int, v int) PARTITION BY RANGE (id); CREATE INDEX whole_v ON whole (v);
	CREATE TABLE part (id int, v int); CREATE INDEX part_a ON part (v); CREATE INDEX part_b ON part (v)));
$c->ddl('REINDEX INDEX CONCURRENTLY part_a');
$c->ddl('ALTER TABLE whole ATTACH PARTITION part DEFAULT');
everywhere(q(SELECT inhrelid::regclass FROM pg_inherits WHERE inhparent = 'whole_v'::regclass), 'part_b', 'so does a partitioned index');

my $joiner = $c->add_node;

$c->restart($joiner);
$joiner->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($joiner);
everywhere($USED, 'second', 'also on a member that has joined');
$c->ddl('DROP INDEX first');
$c->ddl('SET client_min_messages = error; DROP INDEX second CASCADE');
everywhere("SELECT ($USED) IS NULL", 't', 'and CASCADE removes the foreign key everywhere');

# --- the triggers of a foreign key ---

$c->ddl(q(CREATE TABLE target (id int PRIMARY KEY); CREATE TABLE source (a int REFERENCES target, b int REFERENCES target, u int UNIQUE DEFERRABLE)));
my $STATE = q(SELECT string_agg(concat_ws(' ', conname, tgfoid::regproc, tgenabled, obj_description(t.oid, 'pg_trigger'), substring(tgname, '^renamed')), ', ' ORDER BY conname)
	FROM pg_trigger t JOIN pg_constraint k ON k.oid = tgconstraint WHERE tgenabled <> 'O');
my ($of_key, $of_unique) = map {
	$origin->safe_psql($db, "SELECT tgname FROM pg_trigger JOIN pg_constraint k ON k.oid = tgconstraint WHERE conname = '$_' AND tgrelid = conrelid AND tgtype & 4 > 0")
} qw(source_b_fkey source_u_key);

$c->ddl(qq(ALTER TABLE source DISABLE TRIGGER "$of_key", ENABLE ALWAYS TRIGGER "$of_unique"; COMMENT ON TRIGGER "$of_key" ON source IS 'off'));
$c->ddl(qq(ALTER TRIGGER "$of_key" ON source RENAME TO renamed));
everywhere($STATE, 'source_b_fkey "RI_FKey_check_ins" D off renamed, source_u_key unique_key_recheck A', 'internal triggers can be named');

# --- rewrites ---

# A process id stands for whatever a function in C computes differently in another major or library.
$c->ddl(q(
	CREATE FUNCTION own_value() RETURNS int IMMUTABLE LANGUAGE internal AS 'pg_backend_pid';
	CREATE TABLE small (id int PRIMARY KEY, v int); INSERT INTO small VALUES (1, 1), (2, 2);
	CREATE TABLE large (id int PRIMARY KEY, v int, pad text); INSERT INTO large SELECT g, g, repeat('x', 500) FROM generate_series(1, 6000) g;
	CREATE TABLE refers (id int REFERENCES large); INSERT INTO refers VALUES (1)));
for my $t (qw(small large))
{
	for ('ADD g int GENERATED ALWAYS AS (id + own_value()) STORED', 'ALTER v TYPE bigint USING v + own_value()', 'ADD d int DEFAULT own_value()')
	{
		$c->ddl("SET client_min_messages = error; ALTER TABLE $t $_");
		$c->tables_equal($t, "$t has the origin's values after $_");
	}
}

is($origin->safe_psql($db, 'SELECT count(*) FROM quorum._compare_schemas()'), 0, 'in the end all members agree');

done_testing();
