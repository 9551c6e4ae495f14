# A schema change is not refused for what cannot change its result: the end of an index job on a
# reader, a privilege of another database, or the way in which a role logs in.
#
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

# A repair would hide a member that has lost an index.
QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "quorum.writer_timeout = '60s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $patience = $QuorumCluster::PATIENCE_S;

sub session
{
	local $QuorumCluster::DB = $_[0];
	return PlainSession->new($n1);
}

my %in = map { $_ => session($_) } qw(postgres template1);
my $home = $in{postgres};
my $jobs = 'SELECT count(*) FROM quorum.index_job';

# ---------- ALTER TABLE after CREATE INDEX CONCURRENTLY ----------

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v int, w int);
	INSERT INTO t SELECT i, i, i FROM generate_series(1, 1000) i));

# The reader has built the index, and has yet to commit that it is valid.
$c->hold_at($n3, $_) for 'index-job-commit', 'invalid-index-found';
$home->must('CREATE INDEX CONCURRENTLY late ON t (v)');
$c->wait_held_at($n3, 'index-job-commit');
$home->post('ALTER TABLE t ALTER w TYPE bigint');
my $waits = q(EXISTS (SELECT FROM pg_locks WHERE NOT granted));
$c->wait_until('the reader has begun the statement',
	sub { $c->held_at($n3, 'invalid-index-found') || $c->ask($n3, "SELECT $waits") eq 't' });
$c->release_at($n3, 'index-job-commit');
$c->wait_until('the job has ended, or waits for the statement',
	sub { $c->ask($n3, "SELECT ($jobs) = 0 OR $waits") eq 't' });
$c->release_at($n3, 'invalid-index-found');
is($home->result($patience)->{error}, '', 'a table is rewritten just as a reader ends its build');
$c->settle;
$c->comes_to_be($n3, q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('late')),
	't', 'and the reader has the index');

my @errors;
for my $round (1 .. 2)
{
	for my $change ("ADD c$round int", 'ALTER w TYPE ' . ($round % 2 ? 'int' : 'bigint'),
		"ADD CHECK (v > -$round)", "DROP c$round")
	{
		$home->must('CREATE INDEX CONCURRENTLY ON t (v)');
		push @errors, $home->run("ALTER TABLE t $change")->{error} || ();
	}
}
is_deeply(\@errors, [], 'other kinds of ALTER TABLE follow a concurrent build at once');

# ---------- rights and roles ----------

$home->must(q(CREATE ROLE migrator; CREATE ROLE team ROLE migrator));
$home->must('CREATE DATABASE tenant TEMPLATE template0');
$in{$_}->must("GRANT CREATE ON SCHEMA public TO PUBLIC; GRANT CREATE ON DATABASE $_ TO team;
	CREATE FUNCTION f() RETURNS int RETURN 1") for sort keys %in;

# Runs the statement while a migration is open in that database. Returns whether the statement has
# waited for the migration, and the errors of both.
my $number = 0;
sub beside_migration
{
	my ($database, $session, $sql) = @_;
	my $migration = session($database);
	my $pid = $session->must('SELECT pg_backend_pid()');
	my $result;

	$number++;
	$migration->must("SET ROLE migrator; BEGIN; CREATE TABLE m$number (id int PRIMARY KEY);
		CREATE SCHEMA s$number CREATE TABLE part (id int); GRANT SELECT ON m$number TO PUBLIC");
	$session->post($sql);
	$c->wait_until('the statement ends or waits', sub {
		($result = $session->result(0.01))
		  || $c->ask($n1, "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
			WHERE pid = $pid AND NOT granted AND cardinality(pg_blocking_pids(pid)) > 0") });
	my $error = $migration->run('COMMIT')->{error};

	return ($result ? 'ran' : 'waited') . $error
	  . ($result // $session->result($patience))->{error};
}

for ([qw(postgres template1)], [qw(template1 postgres)])
{
	my ($migrating, $other) = @$_;

	is(beside_migration($migrating, $in{$other}, $_), 'ran',
		"a migration in $migrating ignores: $_")
	  for 'REVOKE CREATE ON SCHEMA public FROM PUBLIC', 'GRANT CREATE ON SCHEMA public TO migrator',
	  'REVOKE CREATE ON SCHEMA public FROM migrator CASCADE',
	  'REVOKE ALL ON FUNCTION f FROM PUBLIC',
	  "REVOKE TEMP ON DATABASE $other FROM PUBLIC", "ALTER ROLE migrator PASSWORD '$other'",
	  q(ALTER ROLE migrator LOGIN CONNECTION LIMIT 5 VALID UNTIL '2100-01-01'),
	  "ALTER ROLE team PASSWORD '$other'", q(ALTER ROLE migrator SET work_mem = '5MB');
	$in{$other}->must('GRANT CREATE ON SCHEMA public TO PUBLIC');
}
is(beside_migration('postgres', $home, $_), 'ran', "so does one in the same database: $_")
  for 'REVOKE ALL ON DATABASE tenant FROM PUBLIC', 'ALTER ROLE migrator PASSWORD NULL';

# The other members would run these first, and then fail on the migration.
for (
	[ 'template1', 'REVOKE CREATE ON SCHEMA public FROM PUBLIC',
		'GRANT CREATE ON SCHEMA public TO PUBLIC' ],
	[ 'postgres', 'REVOKE CREATE ON DATABASE template1 FROM team',
		'GRANT CREATE ON DATABASE template1 TO team' ],
	[ 'postgres', 'REVOKE team FROM migrator', 'GRANT team TO migrator' ],
	[ 'postgres', q(ALTER ROLE migrator PASSWORD 'x' NOINHERIT), 'ALTER ROLE migrator INHERIT' ])
{
	my ($database, $sql, $undo) = @$_;

	like(beside_migration('template1', $in{$database}, $sql), qr/^waited|could not serialize/,
		"a migration is not overtaken by: $sql");
	$in{$database}->must($undo);
}

$c->settle;
$c->comes_to_be($_, $jobs, 0, $_->name . ' has done its index jobs') for $c->nodes;
$c->in($_)->schemas_equal("the members agree on database $_") for sort keys %in;

done_testing();
