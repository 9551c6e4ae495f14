# A schema statement reads parts of the catalogs without a lock. The members stay equal
# when another transaction changes those before it commits, with one writer and with several.
#
#	RANDOM_SECONDS	how long to draw pairs of statements (SchemaPairs.pm); else a few
#	PGQ_SEED		the same pairs again
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.replay, since a replay would hide a refusal.
use strict;
use warnings;

use MemberDiff;
use PlainSession;
use QuorumCluster;
use SchemaPairs;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.replay = off")->found;
my $writer = $c->writer;
my ($one, $two, $three, $watcher) = map { PlainSession->new($writer) } 1 .. 4;
my $diff = MemberDiff->new($c);
my $number = 0;

my $renamed = 'ALTER TABLE t RENAME TO old';
my $like = 'CREATE TABLE n (LIKE t INCLUDING ALL)';
my $closed = 'CREATE SCHEMA #x; CREATE ROLE #r; GRANT ALL ON SCHEMA # TO #r';
my $in_path = 'SET LOCAL ROLE #r; SET LOCAL search_path = #x, #; CREATE VIEW v AS SELECT 1';
my $partitioned = 'CREATE TABLE p (a int) PARTITION BY LIST (a); CREATE TABLE p1 PARTITION OF p DEFAULT';
my $enum = "CREATE TYPE e AS ENUM ('a'); CREATE TABLE t (id int)";
my $relabel = "ALTER TYPE e RENAME VALUE 'a' TO 'z'";
my $row = "INSERT INTO t VALUES ('(1)')";

# The objects, the open transaction, the other one, and their errors with one writer. # is the case's schema.
my @cases = (
	(map { [ "$_; $renamed", $_, 'DROP TABLE old' ] } map { "CREATE TABLE t (a $_)" } 'serial', 'int PRIMARY KEY', 'int CHECK (a > 0)'),
	[ "CREATE TABLE t (a int UNIQUE); $renamed", 'CREATE TABLE t (a int UNIQUE)', 'ALTER INDEX t_a_key RENAME TO other' ],
	[ '', 'CREATE TABLE a_b (c int CHECK (c > 0))', 'CREATE TABLE a (b_c int CHECK (b_c > 0))', '40001|' ],
	[ $partitioned, 'CREATE INDEX ON p (a)', 'CREATE INDEX mine ON p1 (a)' ],
	[ 'CREATE TABLE t (a int)', $like, "COMMENT ON COLUMN t.a IS 'x'" ],
	[ 'CREATE TABLE t (a int); CREATE INDEX i ON t (a)', $like, 'ALTER INDEX i SET (fillfactor = 50)' ],
	[ 'CREATE TABLE t (a int, b int); CREATE STATISTICS st ON a, b FROM t', $like, 'DROP STATISTICS st' ],
	[ '', "CREATE VIEW v AS SELECT LOWER ('x'::varchar)", 'CREATE FUNCTION lower(varchar) RETURNS int RETURN 1' ],
	[ 'CREATE FUNCTION f(varchar, varchar) RETURNS int RETURN 1', "CREATE VIEW v AS SELECT 'a'::varchar || 'b'::varchar",
		'CREATE OPERATOR || (LEFTARG = varchar, RIGHTARG = varchar, FUNCTION = f)' ],
	[ "$enum; CREATE FUNCTION g(e) RETURNS text RETURN 'g'", "CREATE VIEW v AS SELECT 'a'::e::text", 'CREATE CAST (e AS text) WITH FUNCTION g' ],
	[ 'CREATE TEXT SEARCH CONFIGURATION c (COPY = simple)', 'CREATE TEXT SEARCH CONFIGURATION n (COPY = c)',
		'ALTER TEXT SEARCH CONFIGURATION c DROP MAPPING FOR word' ],
	[ 'CREATE COLLATION o FROM "C"', 'CREATE COLLATION n FROM o', 'ALTER COLLATION o RENAME TO old' ],
	[ $closed, $in_path, 'GRANT ALL ON SCHEMA #x TO #r' ],
	[ $closed, $in_path, 'ALTER SCHEMA #x OWNER TO #r' ],
	[ 'CREATE TYPE c AS (a int); CREATE TABLE t (a c)', $row, 'ALTER TYPE c ADD ATTRIBUTE b int' ],
	[ 'CREATE TABLE c (a int); CREATE TABLE t (a c)', $row, 'ALTER TABLE c ADD b int' ],
	[ 'CREATE VIEW c AS SELECT 1 a; CREATE TABLE t (a c)', $row, 'CREATE OR REPLACE VIEW c AS SELECT 1 a, 2 b' ],
	[ $enum, "ALTER TABLE t ADD a e[]; INSERT INTO t VALUES (1, '{a}')", $relabel, '|40001' ],
	[ "$enum; CREATE TYPE c AS (a e)", "ALTER TABLE t ADD a c; INSERT INTO t VALUES (1, '(a)')", $relabel, '|40001' ],
	[ 'CREATE TYPE c AS (a int); CREATE TABLE t ()', "ALTER TABLE t ADD a c[]; INSERT INTO t VALUES ('{(1)}')",
		'ALTER TYPE c ADD ATTRIBUTE b int', 'unless c is locked' ]);

sub in_new_schema
{
	my $schema = 's' . ++$number;
	my ($objects, @rest) = map { s/#/$schema/gr } @_;

	$_->must("SET search_path = $schema") for $one, $two, $three;
	$one->must("CREATE SCHEMA $schema; $objects");
	return @rest;
}

# Returns when the second session is done or waits for that process. The result gives its SQLSTATE.
sub run_behind
{
	my ($session) = @_;
	my $waits = sprintf 'SELECT FROM pg_locks WHERE NOT granted AND %d = ANY (pg_blocking_pids(pid))', $session->must('SELECT pg_backend_pid()');
	my $result;

	$c->wait_until('the second waits, or has ended', sub { ($result = $two->result(0.02)) || $watcher->must("SELECT EXISTS ($waits)") eq 't' });
	return sub { ($result // $two->result($QuorumCluster::PATIENCE_S))->{state} };
}

sub members_are_equal
{
	ok(!$diff->standstill, "$_[0]: no member has stopped");
	is(join("\n", $diff->schema, $diff->rows), '', "$_[0]: the members are equal");
}

for (@cases, [ 'CREATE TABLE t (a int CHECK (a > 0))', $like, 'CREATE TABLE m (LIKE t INCLUDING ALL)' ],
	[ 'CREATE TABLE t (a int)', "CREATE FUNCTION f(t) RETURNS int LANGUAGE sql AS 'SELECT 1'", 'ALTER TABLE t ADD b int' ])
{
	my ($open, $second, $errors) = in_new_schema(@$_);

	$one->must("BEGIN; $open");

	# Only some minor releases of PostgreSQL keep a lock on a composite type whose values they have read.
	$errors = $one->must(q(SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND relation = 'c'::regclass)) ? '|' : '|40001'
	  if ($errors // '') eq 'unless c is locked';
	$two->post($second);
	my $outcome = run_behind($one);
	is($one->run('COMMIT')->{state} . '|' . $outcome->(), $errors // '|', "$open | $second");
}

{
	in_new_schema("$enum; ALTER TABLE t ADD a e");
	$one->must("BEGIN; INSERT INTO t VALUES (1, 'a')");
	$two->post($relabel);
	run_behind($one);
	$three->must($_) for 'CREATE TABLE late (a e)', "BEGIN; INSERT INTO late VALUES ('a')";
	$one->must('COMMIT');
	my $outcome = run_behind($three);
	is($three->run('COMMIT')->{state} . $outcome->(), '', 'a table comes to store a type while its change waits');
}

my $seed = $ENV{PGQ_SEED} // ($ENV{RANDOM_SECONDS} ? time : 1);
my $until = QuorumCluster::now() + ($ENV{RANDOM_SECONDS} // 0);
my $drawn = 0;

srand($seed);
$_->must("SET deadlock_timeout = '50ms'") for $one, $two;
for (SchemaPairs::shuffled())
{
	last if ++$drawn > 10 && QuorumCluster::now() > $until;
	my ($open, $second) = in_new_schema(@$_);

	$one->must("BEGIN; $open");
	$two->post($second);
	my $outcome = run_behind($one);
	note(join ' | ', "s$number", $open, $second, $one->run('COMMIT')->{state}, $outcome->());
}
members_are_equal("one writer, seed $seed");

$one->must("SELECT quorum.set_writers('all')");
$c->settle;
$two = PlainSession->new($c->others($writer));
for (@cases)
{
	my ($open, $second) = in_new_schema(@$_);

	next if $open =~ /^CREATE INDEX/;	# its DDL lock makes the other wait
	$one->must("BEGIN; $open");
	$two->must($second);
	like($one->run('COMMIT')->{state}, qr/^(40001|22P02|42704)$/, "two writers: $open | $second");
	$one->must('ROLLBACK');
}
members_are_equal('two writers');
done_testing();
