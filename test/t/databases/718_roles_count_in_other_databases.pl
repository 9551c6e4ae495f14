# What a role has in one database counts when another database changes that role.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

# A repair would hide a member that has taken a right result for a wrong one.
QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(databases => 'all', wait_points => 1);
my ($n1, $n2, $n3) = $c->nodes;
$c->ready_made;

my $further = $c->in('template1');

sub session
{
	local $QuorumCluster::DB = $_[0];
	return PlainSession->new($n1, "-c application_name=in_$_[0]");
}

my ($home, $away) = map { session($_) } qw(postgres template1);

# Posts the statement, and returns its result if that comes before the session waits for a lock.
sub ends_or_waits
{
	my ($session, $sql) = @_;
	my $pid = $session->must('SELECT pg_backend_pid()');
	my $result;

	$session->post($sql);
	$c->wait_until('the statement ends or waits',
		sub { ($result = $session->result(0.01)) || $c->ask($n1, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") });
	return $result;
}

# ---------- DROP ROLE ----------

my %holds = (
	creator => q(SET ROLE creator; SELECT lo_from_bytea(1, 'x'); RESET ROLE),
	heir => 'SELECT lo_create(2); ALTER LARGE OBJECT 2 OWNER TO heir',
	viewer => 'SELECT lo_create(3); GRANT SELECT ON LARGE OBJECT 3 TO viewer',
	of_column => 'GRANT SELECT (id) ON t TO of_column',
	of_default => 'ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO of_default',
	of_policy => 'CREATE POLICY p ON t TO of_policy USING (true)');
my @roles = sort keys %holds;
my $all = join ', ', @roles;
my $needs = q(SELECT string_agg(concat_ws(' ', refobjid::regrole, datname, classid::regclass, deptype), ', ' ORDER BY refobjid::regrole::text)
	FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE refobjid::regrole::text <> ALL ('{quorum_admin,quorum_member}') AND refobjid >= 16384);

$home->must(join ';', map { "CREATE ROLE $_" } @roles);
$away->must(join ';', 'CREATE TABLE t (id int PRIMARY KEY)', @holds{@roles});
$home->must("DROP OWNED BY $all");
like($home->run("DROP ROLE $_")->{error}, qr/cannot be dropped because some objects depend on it/, "role $_ is kept by another database") for @roles;
$c->settle;
is($c->ask($n3, $needs), $c->ask($n1, $needs), 'a reader has the same dependencies, for the time when it writes');
$away->must("REASSIGN OWNED BY heir TO CURRENT_USER; DROP OWNED BY $all");
is($home->run("DROP ROLE $all")->{error}, '', 'DROP OWNED in that database frees the roles');
$c->settle;
is($further->ask($n3, q(SELECT string_agg(oid::text, ' ' ORDER BY oid) FROM pg_largeobject_metadata)), '2 3', 'and removes only what they owned');

for my $use ('SET LOCAL ROLE r; SELECT lo_create(4)', 'GRANT UPDATE ON LARGE OBJECT 3 TO r', 'GRANT UPDATE ON t TO r')
{
	$home->must('CREATE ROLE r');
	$away->must("BEGIN; $use");
	my $result = ends_or_waits($home, 'DROP ROLE r');

	$away->must('COMMIT');
	is(($result // $home->result(30))->{state}, '2BP01', "DROP ROLE waits, and fails after: $use");
	$away->must('DROP OWNED BY r; DROP ROLE r');
}
for my $use ('SET LOCAL ROLE r; SELECT lo_create(4)', 'GRANT UPDATE ON LARGE OBJECT 3 TO r')
{
	$home->must('CREATE ROLE r');
	$home->must('BEGIN; DROP ROLE r');
	my $result = ends_or_waits($away, $use);

	$home->must('COMMIT');
	is(($result // $away->result(30))->{state}, '42704', "in the other order, the role is gone for: $use");
}

# The entry of a large object has its owner's name.
$home->must('CREATE ROLE r');
$away->must('BEGIN; SET LOCAL ROLE r; SELECT lo_create(5)');
my $renaming = ends_or_waits($home, 'ALTER ROLE r RENAME TO owner');
like($away->run('COMMIT')->{state} . '/' . ($renaming // $home->result(30))->{state}, qr{^(40001)?/$}, 'a large object meets the renaming of its owner');
$c->databases_equal('all members are equal');

# ---------- the result check ----------

# The digest of a table has the names of its owner and grantees, and that of a role has its settings.
# Each change is issued after the origin has listed the results, and either waits for their entry or overtakes it.
$home->must('CREATE ROLE grantee; CREATE TABLE t (id int PRIMARY KEY)');
$_->must('ALTER TABLE t OWNER TO owner; GRANT SELECT ON t TO grantee') for $home, $away;
for my $pair ([ $away, $home, 'template1' ], [ $home, $away, 'postgres' ])
{
	my ($first, $second, $database) = @$pair;

	for my $case (
		[ 'ALTER TABLE t ADD a int', 'ALTER ROLE owner RENAME TO aside', 'ALTER ROLE aside RENAME TO owner' ],
		[ 'ALTER TABLE t ADD b int', 'ALTER ROLE grantee RENAME TO aside', 'ALTER ROLE aside RENAME TO grantee' ],
		[ "COMMENT ON ROLE grantee IS 'from $database'", q(ALTER ROLE grantee SET work_mem = '5MB'), 'ALTER ROLE grantee RESET ALL' ])
	{
		my ($statement, $change, $undo) = @$case;

		$c->hold_at($n1, 'tried', "in_$database*");
		$first->post($statement);
		$c->wait_held_at($n1, 'tried');
		my $result = ends_or_waits($second, $change);

		$c->release_at($n1, 'tried');
		is($first->result(30)->{error} . ($result // $second->result(30))->{error}, '',
			"both commit: $statement in $database, and $change");
		$second->must($undo);
	}
}
$c->databases_equal('all members are equal again');
is(join('', map { my $n = $_; map { $c->in($_)->ask($n, 'SELECT count(*) FROM quorum._result_mark') } qw(postgres template1) } $c->nodes), '000000',
	'and none has found another result');

# The other members get the default's value, and so read the bound in another time zone.
$further->ddl(q(CREATE FUNCTION moves() RETURNS int STABLE LANGUAGE sql AS $$SELECT length(set_config('TimeZone', 'Asia/Tokyo', true))$$;
	CREATE TABLE times (at timestamptz); INSERT INTO times VALUES (NULL)));
$c->ddl('ALTER ROLE grantee NOINHERIT');
$further->fails_with($n1, q(SET TimeZone = 'UTC'; ALTER TABLE times ADD n int DEFAULT moves(), ADD CONSTRAINT late CHECK (at > '2020-01-01')),
	'0A000', qr/constraint late of table public.times differs/, 'an earlier change of a role does not turn the check off');

done_testing();
