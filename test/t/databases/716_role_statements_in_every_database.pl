# Statements on roles are ordinary ones in every database, and meet those of other databases as on one server.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all');
my ($n1, $n2, $n3) = $c->nodes;
$c->ready_made;
$c->ddl('CREATE DATABASE app');

my $further = $c->in('app');

sub session
{
	local $QuorumCluster::DB = $_[0];
	return PlainSession->new($n1);
}

sub roles_are
{
	my ($pattern, $wanted, $what) = @_;

	$c->settle;
	return is(join(' / ', map { $c->ask($_, "SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE rolname ~ '$pattern'") } $c->nodes),
		join(' / ', ($wanted) x 3), $what);
}

my ($home, $away) = map { session($_) } qw(postgres app);

# ---------- in a transaction ----------

$away->must(q(BEGIN; CREATE ROLE a_owner PASSWORD 'secret'; CREATE ROLE a_group; GRANT a_group TO a_owner; ALTER ROLE a_owner SET work_mem = '5MB';
	COMMENT ON ROLE a_owner IS 'owns t'; GRANT SET ON PARAMETER log_statement TO a_group;
	CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO a_owner; INSERT INTO t VALUES (1); COMMIT));
$away->must('BEGIN; CREATE ROLE a_never; ROLLBACK');
roles_are('^a_', 'a_group a_owner', 'a migration of a further database makes roles on all members, unless it is rolled back');

my $details = q(SELECT rolpassword, pg_has_role(oid, 'a_group', 'MEMBER'), shobj_description(oid, 'pg_authid'),
	has_parameter_privilege(oid, 'log_statement', 'SET') FROM pg_authid WHERE rolname = 'a_owner');

like($c->ask($n1, $details), qr/^SCRAM.*\|t\|owns t\|t$/, 'with their properties');
is($c->ask($n3, $details), $c->ask($n1, $details), 'which a reader has too');
is($c->ask($n2, q(SELECT origin FROM quorum._schema_objects() WHERE object = 'role a_owner')),
	'cluster',
	"the comparison of the home database counts them as the cluster's");

# ---------- dependencies in other databases ----------

$home->must('CREATE TABLE h (id int PRIMARY KEY); ALTER TABLE h OWNER TO a_owner; CREATE ROLE a_heir');
$home->must(q(SET ROLE a_owner; SELECT quorum.register_set('r', '1'); RESET ROLE));
$c->fails_with($n1, 'DROP ROLE a_owner', '2BP01', undef, 'DROP ROLE is refused while the role owns something');
$away->must('REASSIGN OWNED BY a_owner TO a_heir; DROP OWNED BY a_owner');
$c->settle;
is(join(' ', $further->ask($n3, q(SELECT relowner::regrole FROM pg_class WHERE oid = 't'::regclass)),
		$c->ask($n3, q(SELECT relowner::regrole FROM pg_class WHERE oid = 'h'::regclass)), $c->ask($n1, q(SELECT value FROM quorum.register_get('r')))),
	'a_heir a_owner 1', 'REASSIGN OWNED and DROP OWNED concern their own database');
$home->must('DROP TABLE h');
$further->fails_with($n1, 'DROP ROLE a_owner', '2BP01', qr/owner of 1 register in database postgres/, "the extension's objects keep a role from any database");
$further->fails_with($n1, 'ALTER ROLE a_owner RENAME TO a_new', '0A000', qr/HINT:  Run the statement in database "postgres"/,
	'only the home database renames such a role');
$home->must('DROP OWNED BY a_owner');
$away->must('DROP ROLE a_owner; ALTER ROLE a_heir RENAME TO a_renamed');
roles_are('^a_', 'a_group a_renamed', 'other roles are dropped and renamed from anywhere');

# Copies of a template have the same OIDs. The databases themselves are shared objects.
$c->ddl($_) for 'CREATE ROLE b_old', 'CREATE ROLE b_new', 'CREATE DATABASE original OWNER b_old';
$n1->safe_psql('original', 'CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO b_old');
$c->ddl($_) for 'CREATE DATABASE copy TEMPLATE original', 'GRANT CREATE ON DATABASE copy TO b_old';
$n1->safe_psql('copy', 'REASSIGN OWNED BY b_old TO b_new; DROP OWNED BY b_old');
$c->settle;
is(join(' ', (map { $c->in($_)->ask($n3, q(SELECT relowner::regrole FROM pg_class WHERE oid = 't'::regclass)) } qw(original copy)),
		$c->ask($n3, q(SELECT datdba::regrole, has_database_privilege('b_old', 'copy', 'CREATE') FROM pg_database WHERE datname = 'original'))),
	'b_old b_new b_new|f', 'they also concern all databases as objects, but not the tables of a copy');
$c->in('copy')->fails_with($n1, 'DROP ROLE b_old', '2BP01', qr/1 object in database original/, "a copy's table keeps the role");
$c->ddl($_) for 'DROP DATABASE original', 'DROP ROLE b_old';
roles_are('^b_', 'b_new', 'until that database is dropped');

# ---------- races ----------

# The first transaction relies on a role that the second changes from the other database. Other members could not
# apply the first after the second. So the second has to wait, and both commit as on one server.
sub race
{
	my ($what, $setup, $relies, $changes) = @_;

	for my $pair ([ $home, $away, 'home' ], [ $away, $home, 'a further database' ])
	{
		my ($first, $second, $where) = @$pair;
		my $pid = $second->must('SELECT pg_backend_pid()');
		my $result;

		$first->must("CREATE ROLE r; CREATE ROLE g; CREATE SCHEMA s; GRANT ALL ON SCHEMA s TO g; $setup");
		$first->must("BEGIN; $relies");
		$second->post($changes);
		$c->wait_until('the change ends or waits',
			sub { ($result = $second->result(0.01)) || $c->ask($n1, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") });
		my @outcome = ($result ? 'overtakes' : 'waits', $first->run('COMMIT')->{state}, ($result // $second->result(30))->{state});

		is("@outcome", 'waits  ', "$what, in $where");
		$first->must('RESET ROLE; DROP SCHEMA s CASCADE');
		$first->must('DROP ROLE IF EXISTS r, g, x');
	}
}

race('a table of a role that is renamed', '', 'CREATE TABLE s.t (); ALTER TABLE s.t OWNER TO r', 'ALTER ROLE r RENAME TO x');
race('a right that is revoked with a membership', 'GRANT g TO r', 'SET ROLE r; CREATE TABLE s.t ()', 'REVOKE g FROM r');

# Each statement is right by itself, but together they would make a circle.
$home->must('CREATE ROLE c1; CREATE ROLE c2');
$home->must('BEGIN; GRANT c1 TO c2');
my $pid = $away->must('SELECT pg_backend_pid()');
$away->post('GRANT c2 TO c1');
$c->comes_to_be($n1, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted", 1, 'memberships change one at a time in all databases');
$home->must('COMMIT');
is($away->result(30)->{state}, '0LP01', 'so they form no circle');

# A row has the name of a role.
$away->must('CREATE TABLE named (id int PRIMARY KEY, role regrole)');
$away->must(q(BEGIN; INSERT INTO named VALUES (1, 'c1')));
$home->must('ALTER ROLE c1 RENAME TO c3');
like($away->run('COMMIT')->{state}, qr/^(?:40001|42704)$/, 'a row cannot commit with the former name of a role');

$c->databases_equal('all members are equal');
is(join('', map { my $n = $_; map { $c->in($_)->ask($n, 'SELECT count(*) FROM quorum._result_mark') } qw(postgres app) } $c->nodes), '000000',
	'and none has found another result');

done_testing();
