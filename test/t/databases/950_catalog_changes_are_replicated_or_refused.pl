# A direct change of a system catalog never takes effect on one member alone. An UPDATE of
# pg_database is replicated if ALTER DATABASE could do the same, and the rest is refused.
#
# Set-up: replicate_ddl = off, to see that it allows a change of one member.
# Set-up: no add_database() in the second cluster, since designated tables are a subject.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all')->ready_made;
my ($writer, $reader) = ($c->writer, $c->others($c->writer));
my $admin = PlainSession->new($writer);

sub all_have
{
	my ($columns, $value, $what) = @_;

	$c->settle;
	is(join(' ', map {
		$_->safe_psql('postgres', "SELECT $columns FROM pg_database WHERE datname = 'one'")
	} $c->nodes), join(' ', ($value) x 3), $what);
}

sub answer { return join '|', @{ $admin->run($_[0]) }{qw(tag rows error notices)}; }

$admin->must($_) for 'CREATE ROLE kim', 'CREATE DATABASE one', 'CREATE DATABASE "Two"',
  'CREATE TABLE t (id int PRIMARY KEY, v int)';

# --- pg_database ---

is(answer(q(UPDATE pg_database SET datistemplate = true WHERE datname IN ('one', 'Two'))),
	'UPDATE 2|||', 'the row count is right, and nothing warns');
all_have('datistemplate', 't', 'all members have the template');
is(answer(q(UPDATE pg_database SET datistemplate = true WHERE datname = 'none')),
	'UPDATE 0|||', 'no row');
is(answer(q(UPDATE pg_database SET datistemplate = true WHERE datname LIKE 'template_')),
	'UPDATE 2|||', 'template0 may keep its values');

my $ONE = q(WHERE datname = 'one');
my $limit = 0;
for my $form (
	"UPDATE pg_database d SET datconnlimit = n "
	  . "FROM (SELECT LIMIT_VALUE AS n, oid FROM pg_database $ONE) s WHERE s.oid = d.oid",
	"WITH u AS (UPDATE pg_database SET datconnlimit = LIMIT_VALUE $ONE) SELECT",
	"DO \$\$ BEGIN UPDATE pg_database SET datconnlimit = LIMIT_VALUE $ONE; END \$\$",
	"PREPARE p AS UPDATE pg_database SET datconnlimit = \$1 $ONE; "
	  . "EXECUTE p(99); EXECUTE p(LIMIT_VALUE)",
	'BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO t VALUES (1); '
	  . 'EXECUTE p(LIMIT_VALUE); SAVEPOINT s; EXECUTE p(99); ROLLBACK TO s; COMMIT',
	"CREATE TEMP VIEW v AS TABLE pg_database; UPDATE v SET datconnlimit = LIMIT_VALUE $ONE",
	q(MERGE INTO pg_database USING (SELECT) s ON datname = 'one' )
	  . q(WHEN MATCHED THEN UPDATE SET datconnlimit = LIMIT_VALUE),
	"SET session_replication_role = replica; "
	  . "EXPLAIN ANALYZE UPDATE pg_database SET datconnlimit = LIMIT_VALUE $ONE; RESET ALL")
{
	$limit++;
	$admin->must($form =~ s/LIMIT_VALUE/$limit/r);
	all_have('datconnlimit', $limit, $form);
}
is(answer("UPDATE pg_database SET datconnlimit = datconnlimit + 1, datdba = 'kim'::regrole $ONE "
	  . "RETURNING datconnlimit"), 'UPDATE 1|9||', 'RETURNING');
all_have('datconnlimit, datdba::regrole', '9|kim', 'the owner is replicated');
is($admin->run('DROP ROLE kim')->{state}, '2BP01', 'and cannot be dropped');
$c->in('Two')->ddl("UPDATE pg_database SET datallowconn = false $ONE");
all_have('datallowconn', 'f', 'from a further database');

is($admin->run("UPDATE pg_database SET $_->[0]")->{state}, $_->[1], "as ALTER DATABASE: $_->[0]")
  for [ "datconnlimit = -2 $ONE", '22023' ], [ "datdba = 4711 $ONE", '42704' ],
  [ q(datallowconn = true WHERE datname = 'template0'), '0A000' ],
  [ 'datallowconn = false WHERE datname = current_database()', '22023' ];
$c->fails_with($reader, "UPDATE pg_database SET datconnlimit = 1 $ONE", '25006', qr/./,
	'a reader refuses it');

$admin->must($_) for 'CREATE DATABASE three TEMPLATE one',
  "UPDATE pg_database SET datistemplate = false, datallowconn = false $ONE", 'DROP DATABASE one';
all_have('count(*)', 0, 'the template is copied and dropped');

# --- the rest ---

my @refused = (
	q(UPDATE pg_database SET datname = 'x' WHERE datname = 'three'),
	q(UPDATE pg_database SET datconnlimit = 1, datacl = NULL WHERE datname = 'three'),
	q(UPDATE pg_database SET encoding = 0 WHERE datname = 'template0'),
	q(DELETE FROM pg_database WHERE datname = 'three'),
	q(UPDATE pg_class SET relrowsecurity = true WHERE relname = 't'),
	q(CREATE TEMP VIEW r AS TABLE pg_authid; UPDATE r SET rolsuper = true),
	q(UPDATE pg_trigger SET tgenabled = 'D' WHERE false),
	q(INSERT INTO pg_description VALUES (1, 1, 1, 'x')),
	q(WITH d AS (DELETE FROM pg_db_role_setting) SELECT),
	q(COPY pg_description FROM '/dev/null'), q(DELETE FROM pg_largeobject_metadata),
	q(MERGE INTO pg_description USING (SELECT) s ON false WHEN MATCHED THEN DELETE),
	q(DO 'BEGIN DELETE FROM pg_policy; END'),
	q(SET LOCAL allow_system_table_mods = on; TRUNCATE pg_seclabel));

for (@refused)
{
	my $result = $admin->run("BEGIN; $_");

	like("$result->{state} $result->{error}", qr/^0A000 .* not replicated.*quorum\.replicate_ddl/s,
		"refused: $_");
	$admin->must('ROLLBACK');
}
is($admin->run($_)->{error}, '', "allowed: $_")
  for q(UPDATE pg_settings SET setting = '5MB' WHERE name = 'work_mem'),
  q(SELECT FROM pg_class WHERE relname = 't' FOR UPDATE),
  q(DELETE FROM pg_statistic WHERE starelid = 't'::regclass),
  q(BEGIN; SET LOCAL quorum.replicate_ddl = off; DELETE FROM pg_description; ROLLBACK);
$c->databases_equal('the members are equal');
$_->stop for $c->nodes;

# --- one database, with designated tables ---

$c = QuorumCluster->new(prefix => 'd', nodes => 1);
$c->found(add_database => 0);
my ($node) = $c->nodes;
my $local = $c->in('template1');

is(($c->try_sql($node,
		q(UPDATE pg_database SET datconnlimit = 5, datacl = NULL WHERE datname = 'template1')))[2],
	'', 'a database that is not replicated is free');
is(($local->try_sql($node, 'DELETE FROM pg_description'))[2], '', 'and so are its catalogs');
$local->fails_with($node, $_, '0A000', qr/HINT/, "but not from there: $_")
  for 'UPDATE pg_authid SET rolconnlimit = 1',
  q(UPDATE pg_database SET datconnlimit = 5 WHERE datname = 'postgres');
is(($c->try_sql($node, 'DELETE FROM pg_largeobject'))[2], '',
	'large objects are not replicated here');
$c->fails_with($node, 'DELETE FROM pg_description', '0A000', qr/HINT/,
	'the schema of the home database is replicated');

done_testing();
