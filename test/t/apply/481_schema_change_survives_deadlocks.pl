# A schema change deadlocks with the sessions of another member, in every attempt.
# It is applied all the same, and that member does not stop meanwhile.
#
# Set-up: the function of an index, which holds the apply worker until a session waits for it.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($origin, $busy) = $c->nodes;

$c->ddl(q(CREATE FUNCTION await_session(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	WHILE (SELECT backend_type ~ 'apply' OR application_name ~ 'pg_quorum' FROM pg_stat_activity WHERE pid = pg_backend_pid()) AND
		NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND locktype = 'relation')
	LOOP
		PERFORM pg_sleep(0.01);
	END LOOP;
	RETURN id;
END $$));

sub gets_through
{
	my ($what, $transaction, $change, $is_tried) = @_;
	my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
	my $logged = -s $busy->logfile;

	$c->ddl('DROP TABLE IF EXISTS a, b; CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a VALUES (1)');
	append_to_file($script, "BEGIN; $transaction; COMMIT;" =~ s/; /;\n/gr);

	# The sessions leave it to the apply worker to find the deadlock.
	my $load = IPC::Run::start([ qw(pgbench -n -c 2 -T 1000 --max-tries 0 -f), $script, $busy->connstr($db) . ' options=-cdeadlock_timeout=1h' ],
		'>', \my $report, '2>', \my $errors);

	$is_tried ? $origin->safe_psql($db, "BEGIN; $change; COMMIT") : $c->untried($origin, "BEGIN; $change; COMMIT", $busy);
	$c->wait_until('it is applied, or has failed', sub {
		slurp_file($busy->logfile, $logged) =~ /could not apply/ || $c->ask($busy, q(SELECT count(*) FROM pg_attribute WHERE attname = 'added')) });
	$load->kill_kill;
	is_deeply([ slurp_file($busy->logfile, $logged) =~ /(could not apply.*)/ ], [], "$what: the member does not stop") or done_testing(), exit;
	unlike($errors, qr/error/, "$what: its clients only have to retry");
	$c->settle;
	$c->schemas_equal("$what: the same schema");
}

my $index = 'CREATE INDEX ON a (await_session(id))';
my $read_and_write = 'TABLE a; DELETE FROM a WHERE id = 0';

for my $is_tried (0, 1)
{
	my $how = $is_tried ? 'in its trial' : 'from the log';

	gets_through("read, then write, $how", $read_and_write, "$index; ALTER TABLE a ADD added int", $is_tried);
	gets_through("without a DDL lock, $how", $read_and_write, "SET LOCAL quorum.ddl_lock_timeout = 0; $index; ALTER TABLE a ADD added int", $is_tried);
	gets_through("read in another order, $how", 'TABLE b; TABLE a', "ALTER TABLE a ADD v int; $index; ALTER TABLE b ADD added int", $is_tried);
}

done_testing();
