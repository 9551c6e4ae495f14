# What the test runners of Django and Rails do, as a role that is no superuser: they create a database,
# use it at once, copy it, and drop it while the members may still be applying its last statements.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all')->ready_made;
my $writer = $c->writer;

sub as_owner
{
	my ($what, $script) = @_;
	local $ENV{PGUSER} = 'app';
	my (undef, undef, $errors) = $writer->psql('postgres', $script);

	is($errors, '', $what);
}

$c->ddl('CREATE USER app CREATEDB');
as_owner('a database is created, used, copied and dropped', <<'SQL');
CREATE DATABASE test_shop;
\c test_shop
CREATE TABLE t (id serial PRIMARY KEY);
INSERT INTO t DEFAULT VALUES;
\c postgres
CREATE DATABASE test_shop_1 TEMPLATE test_shop;
DROP DATABASE test_shop;
SQL
as_owner('the copy takes its name, and is used', <<'SQL');
ALTER DATABASE test_shop_1 RENAME TO test_shop;
\c test_shop
TRUNCATE t RESTART IDENTITY;
INSERT INTO t DEFAULT VALUES;
SQL

# Many programs end all sessions of a database before they drop it. The owner may not signal those of pg_quorum.
my $of_member = $writer->background_psql('test_shop', extra_params => [ '-d', $writer->connstr('test_shop') . " application_name='pg_quorum probe'" ]);
my $in_database = q(FROM pg_stat_activity WHERE datname = 'test_shop');

$of_member->query_safe('SELECT 1');
$c->in('test_shop')->ddl('ALTER TABLE t ADD note text');
is($c->ask($writer, q(SELECT count(*) FROM pg_stat_activity, pg_database d
	WHERE backend_type = 'pg_quorum apply worker' AND application_name = 'database ' || d.oid AND d.datname = 'test_shop')), 1, 'the database has an apply worker');
$c->comes_to_be($writer, "SELECT count(*) $in_database", 0, "neither that worker nor a member's session counts as connected");
as_owner('so the owner can end all sessions', "SELECT pg_terminate_backend(pid) $in_database");
$of_member->quit;

# A trial session outlasts its transaction by some seconds.
my ($reader) = $c->others($writer);
my $migration = $writer->background_psql('test_shop');
ok(QuorumCluster::poll(sub {
	$migration->query_safe(q(COMMENT ON TABLE t IS 'tried'));
	$c->ask($reader, q(SELECT bool_and(datid IS NULL) FROM pg_stat_activity
		WHERE application_name = 'pg_quorum trial')) eq 't';
}), "nor does a reader's trial session count as connected");
$migration->quit;
$c->databases_equal('the members are equal');

done_testing();
