# A live database moves in as doc/operating/moving-in.md says: a member subscribes to a plain
# server on which pgbench runs, is killed at the worst moments, and takes over. pgbench_history has
# no key, so a change that arrived twice would show.
#
# Set-up: wal_retrieve_retry_interval, so that a worker that has failed starts again soon.
# Set-up: max_worker_processes, for the workers of the subscription.
# Set-up: quorum.debug_apply_hold, so that the subscription loses a conflict.
# Set-up: quorum.max_entry_size, so that a copy and a transaction are sent in chunks.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "wal_retrieve_retry_interval = '200ms'\nmax_worker_processes = 16\n"
	  . "quorum.max_entry_size = '64kB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $source = PostgreSQL::Test::Cluster->new('source');

$source->init(allows_streaming => 'logical');
$source->append_conf('postgresql.conf', "log_statement = none\n");
$source->start;
$source->safe_psql($db, q(
	CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL DEFAULT 0);
	CREATE TABLE pgbench_history (id bigserial, account int, delta int);
	CREATE TABLE p (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
	CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20);
	CREATE TABLE bulk AS SELECT g AS id, md5(g::text) AS v FROM generate_series(1, 20000) g;
	INSERT INTO account SELECT generate_series(1, 2000);
	INSERT INTO pgbench_history (account, delta) VALUES (1, 0);
	INSERT INTO p VALUES (1, 'a'), (11, 'k');
	CREATE PUBLICATION moving FOR ALL TABLES));
my @tables = qw(account pgbench_history p bulk);
my $script = PostgreSQL::Test::Utils::tempdir() . '/transfer.sql';
append_to_file($script, q(\set id random(1, 2000)
\set delta random(1, 99)
BEGIN;
UPDATE account SET balance = balance + :delta WHERE id = :id;
INSERT INTO pgbench_history (account, delta) VALUES (:id, :delta);
COMMIT;
));

sub pgbench { my $node = shift; return [ 'pgbench', '-n', '-c', 2, '-f', $script, @_, $node->connstr($db) . ' application_name=pgbench' ]; }
sub history { return $c->ask($_[0], 'SELECT count(*) FROM pgbench_history') || 0; }

sub caught_up
{
	my $lsn = $source->lsn('insert');

	$c->wait_until('all tables are copied', sub { $c->ask($n2, q(SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel)) eq 't' });
	$source->safe_psql($db, 'CHECKPOINT');
	$c->wait_until('the subscription has caught up',
		sub { $c->ask($source, "SELECT replay_lsn >= '$lsn' FROM pg_stat_replication WHERE application_name = 'moving'") eq 't' });
	$c->settle;
}

sub same_as_source
{
	my ($what, @which) = @_;

	caught_up();
	$c->tables_equal(\@which, $what, $source, $c->alive);
}

# The subscriber dies while an entry of the held worker is in the log, and not committed locally.
sub kill_after_decision
{
	$c->wait_held_at($n2, 'subscription-decided');
	$c->kill9($n2);
	$c->release_at($n2, 'subscription-decided');
	$c->restart($n2);
}

my $load = IPC::Run::start(pgbench($source, '-R', 20, '-T', 3600), '>', \my $output, '2>&1');
END { local $?; $load->kill_kill if $load; }

$c->ddl((run_command([ 'pg_dump', '--schema-only', '--no-publications', $source->connstr($db) ]))[0]);
my $subscribe = sprintf q(CREATE SUBSCRIPTION moving CONNECTION '%s' PUBLICATION moving), $source->connstr($db) =~ s/'/''/gr;
$c->fails_with($n2, "$subscribe WITH (two_phase)", '0A000', qr/cannot use two_phase.*HINT/s, 'two_phase is refused');

# --- kill -9 ---

# PostgreSQL drops the slot of a finished copy before that is durable, and after a crash in between
# never finishes the table. So no other copy runs at the first kill, and the earlier ones are flushed.
$n2->safe_psql($db, 'ALTER SYSTEM SET max_sync_workers_per_subscription = 1; SELECT pg_reload_conf()');
$c->comes_to_be($n2, 'SHOW max_sync_workers_per_subscription', 1, 'one table is copied at a time');
$c->hold_at($n2, 'subscription-decided', '*: pgbench_history');
$n2->safe_psql($db, $subscribe);
$c->wait_held_at($n2, 'subscription-decided');
$n2->safe_psql($db, 'ALTER SYSTEM RESET max_sync_workers_per_subscription; SELECT pg_switch_wal()');
kill_after_decision();
caught_up();
pass('the copy is finished although its transaction has not committed locally');

$c->hold_at($n2, 'subscription-decided', '*: main');
kill_after_decision();
caught_up();

for my $whom (qw(subscriber leader))
{
	my $before = history($n3);

	$c->wait_until('rows arrive', sub { history($n3) > $before + 5 });
	my $victim = $whom eq 'leader' ? $c->wait_for_leader : $n2;
	$c->kill9($victim);
	$c->restart($victim);
}

# --- larger than an entry ---

$source->safe_psql($db, q(ALTER SYSTEM SET logical_decoding_work_mem = '64kB'; SELECT pg_reload_conf()));
$n2->safe_psql($db, 'ALTER SUBSCRIPTION moving SET (streaming = on)');
same_as_source('a copy in chunks', 'bulk');
$source->safe_psql($db, q(BEGIN; INSERT INTO bulk SELECT * FROM bulk LIMIT 5000; SAVEPOINT s; INSERT INTO bulk SELECT * FROM bulk LIMIT 5000;
	ROLLBACK TO s; COMMIT));
same_as_source('a transaction that the source streams', 'bulk');
$source->safe_psql($db, 'CREATE TABLE bulk2 AS TABLE bulk');
$c->ddl('CREATE TABLE bulk2 (LIKE bulk)');
$c->hold_at($n2, 'subscription-decided', '*: bulk2');
$n2->safe_psql($db, 'ALTER SUBSCRIPTION moving REFRESH PUBLICATION');
kill_after_decision();
same_as_source('a copy in chunks, through kill -9', 'bulk2');
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.staged_rows', 0, 'no chunk is left');

# --- TRUNCATE ---

$source->safe_psql($db, 'TRUNCATE p1');
same_as_source('TRUNCATE of a partition', 'p');
$source->safe_psql($db, q(BEGIN; INSERT INTO p VALUES (2, 'no'), (12, 'no'); TRUNCATE p2; INSERT INTO p VALUES (11, 'no'); TRUNCATE p;
	INSERT INTO p VALUES (2, 'b'), (11, 'l'); UPDATE p SET id = 13 WHERE id = 2; COMMIT));
same_as_source('several, among rows', 'p');

# --- a table that comes later, with a column of the subscriber's own ---

$source->safe_psql($db, 'CREATE TABLE later (v int); INSERT INTO later VALUES (1)');
$c->ddl('CREATE TABLE later (v int, id serial PRIMARY KEY, other int GENERATED ALWAYS AS IDENTITY UNIQUE)');
$n2->safe_psql($db, 'ALTER SUBSCRIPTION moving REFRESH PUBLICATION');
caught_up();
$source->safe_psql($db, 'INSERT INTO later VALUES (2)');
caught_up();
is($n1->safe_psql($db, q(INSERT INTO later VALUES (3); SELECT string_agg(concat(v, id, other), ' ' ORDER BY v) FROM later)), '111 222 333',
	'defaults draw from the sequences of the cluster');

# --- a conflict is reported ---

my $health = q(SELECT state, detail FROM quorum.health WHERE check_name = 'subscription');
is($c->ask($n2, $health), '', 'quorum.health has no objection');
$c->ddl(q(INSERT INTO p VALUES (5, 'here')));
$source->safe_psql($db, q(INSERT INTO p VALUES (5, 'there')));
$c->comes_to_be($n2, $health, 'warning|subscription moving is enabled, but its workers fail', 'until the subscription is stuck');
$c->ddl('DELETE FROM p WHERE id = 5');
caught_up();

# --- a clone of the member has the subscription, and goes on with it ---

$n2->backup('clone');
my $clone = PostgreSQL::Test::Cluster->new('clone');
$clone->init_from_backup($n2, 'clone');
chmod 0600, $clone->data_dir . '/pg_quorum/secret';
$c->adopt_node($clone, PostgreSQL::Test::Cluster::get_free_port());
$c->restart($clone);
$c->join_node($clone);

# The source has not been told of this transaction, and sends it again.
$c->hold_at($n2, 'subscription-decided', '*: main');
$c->wait_held_at($n2, 'subscription-decided');
$c->kill9($n2);
$c->release_at($n2, 'subscription-decided');
my $at_death = history($n3);
$c->wait_until('rows arrive through the clone', sub { history($n3) > $at_death + 5 });
$clone->safe_psql($db, 'ALTER SUBSCRIPTION moving DISABLE; ALTER SUBSCRIPTION moving SET (slot_name = NONE); DROP SUBSCRIPTION moving');
$c->restart($n2);

# --- the cut-over ---

my ($procedure) = slurp_file("$ENV{PGQ_TEST_DIR}/../doc/operating/moving-in.md") =~ /-c "(SELECT format\('SELECT setval.*?)"/s;

$source->safe_psql($db, qq(ALTER DATABASE $db SET default_transaction_read_only = on;
	SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'pgbench'));
$load->finish;
undef $load;
same_as_source('each change has arrived exactly once', @tables);
$n2->safe_psql($db, $source->safe_psql($db, $procedure));
$n2->safe_psql($db, 'DROP SUBSCRIPTION moving');
$c->settle;

my $moved = history($n1);
ok(run_log(pgbench($n1, '-t', 10)), 'pgbench goes on in the cluster');
$c->settle;
is($c->ask($n3, 'SELECT count(DISTINCT id), sum(delta) = (SELECT sum(balance) FROM account) FROM pgbench_history'), ($moved + 20) . '|t',
	'with new ids, and balances that add up');
is($c->ask($n1, 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0, 'the members are equal');

# --- tables that are not synchronous, and disable_on_error ---

my $kinds = 'CREATE TABLE shared (id int PRIMARY KEY); CREATE TABLE cart (id int PRIMARY KEY); CREATE TABLE note (id int)';
my $rows = 'SELECT ' . join ', ', map { "ARRAY(TABLE $_ ORDER BY id)" } qw(shared cart note);

$source->safe_psql($db, "SET default_transaction_read_only = off; ALTER DATABASE $db RESET ALL; $kinds; CREATE PUBLICATION kinds FOR TABLE shared, cart, note");
$c->ddl(qq($kinds; CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NOTIFY note; RETURN NULL; END';
	CREATE TRIGGER tell AFTER INSERT ON note FOR EACH ROW EXECUTE FUNCTION tell(); ALTER TABLE note ENABLE ALWAYS TRIGGER tell;
	SELECT quorum.remove_table('note'); SELECT quorum.add_table('cart', asynchronous => true)));
$n2->safe_psql($db, $subscribe =~ s/moving/kinds/gr . ' WITH (copy_data = off, disable_on_error)');

sub set_on_subscriber
{
	my ($name, $value) = @_;

	$n2->safe_psql($db, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()");
	$c->wait_until("$name is loaded", sub { $c->ask($n2, "SHOW $name") eq $value });
}

sub is_disabled { return $c->comes_to_be($n2, 'SELECT subenabled FROM pg_subscription', 'f', $_[0]) }

sub goes_on
{
	$n2->safe_psql($db, 'ALTER SUBSCRIPTION kinds ENABLE');
	return $c->comes_to_be($n2, $rows, $source->safe_psql($db, $rows), $_[0]);
}

for my $case ([ 1, 'note' ], [ 2, 'cart' ])
{
	my ($id, $table) = @$case;

	$source->safe_psql($db, "BEGIN; INSERT INTO shared VALUES ($id); INSERT INTO $table VALUES ($id); COMMIT");
	is_disabled("a transaction that a crash could split is refused: $table");
	set_on_subscriber('quorum.mixed_transactions', 'allow');
	goes_on("and is not skipped afterwards: $table");
	set_on_subscriber('quorum.mixed_transactions', 'error');
}

$c->settle;
$c->hold_apply($n2, 'on');
$n1->safe_psql($db, 'UPDATE shared SET id = id WHERE id = 1');
$source->safe_psql($db, 'DELETE FROM shared WHERE id = 1');
is_disabled('a lost conflict disables it, too');
$c->hold_apply($n2, 'off');
$c->settle;
goes_on('and that transaction is repeated');

# The source forgets what was confirmed, and sends it again.
$n2->safe_psql($db, 'ALTER SUBSCRIPTION kinds SET (disable_on_error = off)');
$source->safe_psql($db, 'INSERT INTO note VALUES (3)');
goes_on('a row of an ordinary table, with a notification');
$source->stop('immediate');
$source->start;
$source->safe_psql($db, 'INSERT INTO note VALUES (4)');
goes_on('arrives once');

done_testing();
