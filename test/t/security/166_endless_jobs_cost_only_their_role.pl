# Saga steps that never end cost only their own roles: other sagas and the resolver go on,
# with the default number of worker slots, and their lack is reported.
use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1)->found;
my $one = $c->node(1);
my $crm = PostgreSQL::Test::Cluster->new('crm');
$crm->init;
$crm->append_conf('postgresql.conf', "max_prepared_transactions = 5\n");
$crm->start;

my @slow = map { "slow$_" } 1 .. 4;
$c->ddl(join('', map { "CREATE ROLE $_ LOGIN;" } @slow, 'quick') . sprintf q(
	CREATE EXTENSION postgres_fdw;
	CREATE SERVER crm FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres');
	CREATE TABLE released (id int PRIMARY KEY); GRANT SELECT ON released TO PUBLIC;
	CREATE FUNCTION stubborn(jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$ BEGIN
		WHILE NOT EXISTS (TABLE released) LOOP
			BEGIN PERFORM pg_sleep(0.2); EXCEPTION WHEN query_canceled THEN NULL; END;
		END LOOP;
		RETURN NULL; END $$;
	CREATE FUNCTION quick(jsonb) RETURNS jsonb LANGUAGE sql RETURN NULL::jsonb;
	CREATE FUNCTION pretend(jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$ BEGIN RAISE serialization_failure; END $$),
	$crm->host, $crm->port);

sub start
{
	my ($role, $name, $step) = @_;

	$one->safe_psql($db, "SELECT quorum.start_saga('$name', '{$step}')", extra_params => [ '-U', $role ]);
}

my $workers = q(SELECT state FROM quorum.health WHERE check_name = 'workers');
my $needed = q(SELECT substring(problem, '\d+ are needed') FROM quorum.check_database() WHERE object = 'max_worker_processes');
is($one->safe_psql($db, "$workers; $needed"), '', 'the default number of slots suffices at first');

my $gid = $one->safe_psql($db, 'SELECT quorum.prepare_gid()');
$crm->safe_psql('postgres', "BEGIN; CREATE TABLE done (); PREPARE TRANSACTION '$gid/x'");

start('quick', 'pretend', 'pretend');
$c->comes_to_be($one, q(SELECT state, error FROM quorum.saga WHERE name = 'pretend'), 'compensated|serialization_failure (40001)',
	'a step that raises 40001 fails like any other');

start($_, $_, 'stubborn') for @slow;
$c->comes_to_be($one, $workers, 'warning', 'health reports the lack of slots');
is($one->safe_psql($db, $needed), '12 are needed', 'check_database() computes how many are needed');

start('quick', 'quick', 'quick');
$c->comes_to_be($one, q(SELECT state FROM quorum.saga WHERE name = 'quick'), 'done', "another role's saga gets its turn");
$c->ddl('CREATE USER MAPPING FOR quorum_admin SERVER crm');
$c->comes_to_be($crm, 'SELECT count(*) FROM pg_prepared_xacts', 0, 'the resolver works without a free slot');

$one->safe_psql($db, 'INSERT INTO released VALUES (1)');
$c->comes_to_be($one, q(SELECT count(*) FROM quorum.saga WHERE name ^@ 'slow' AND state = 'done'), 4, 'the slow steps are done in the end');
$c->comes_to_be($one, $workers, '', 'and the warning goes');

done_testing();
