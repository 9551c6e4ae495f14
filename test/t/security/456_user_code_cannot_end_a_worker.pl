# A role's function cannot end a worker by a setting or a signal, and is not blamed for an administrator's cancel.
#
# Set-up: quorum.max_evaluation_time, so that a function that the test holds does not run out of time.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "quorum.max_evaluation_time = '10min'\n")->found;
my ($origin, $other) = $c->nodes;
my $other_port = $other->port;

sub is_valid { return "SELECT indisvalid FROM pg_index WHERE indexrelid = '$_[0]'::regclass"; }

$c->declare_wait_point;
$c->ddl('CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app');

# --- cancels of the apply worker in an index's function ---

$c->ddl(q(SET ROLE app;
	CREATE FUNCTION held(i int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN PERFORM public.wait_point('index'); RETURN i; END $$;
	CREATE TABLE item (id int PRIMARY KEY, n int); CREATE UNIQUE INDEX item_n ON item (held(n))));
for my $id (1, 2)
{
	$c->hold_at($other, 'index', 'pg_quorum apply*');
	$origin->safe_psql($db, "INSERT INTO item VALUES ($id, $id)");
	kill 'INT', $c->wait_held_at($other, 'index');
	$c->release_at($other, 'index');
	$c->settle;
}
is($other->safe_psql($db, is_valid('item_n')), 't', 'an index stays valid after two cancels');
is(($c->try_sql($other, 'INSERT INTO item VALUES (3, 2)'))[0], '23505', 'and knows both rows');

# --- exit_on_error ---

$c->ddl(q(SET ROLE app;
	CREATE FUNCTION good(jsonb) RETURNS jsonb RETURN NULL::jsonb;
	CREATE FUNCTION bad(jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$ BEGIN RAISE 'card refused'; END $$;
	ALTER ROLE app SET exit_on_error = on));
$origin->safe_psql($db, q(SET ROLE app; SELECT quorum.start_saga('order', '{good, bad}')));
$c->comes_to_be($origin, 'SELECT state FROM quorum.sagas', 'compensated', "a step's failures are counted despite exit_on_error");

$c->ddl(q(SET ROLE app; CREATE TABLE note (id int PRIMARY KEY, body text); INSERT INTO note VALUES (1, '');
	CREATE FUNCTION merge_note(base note, kept note, lost note) RETURNS note LANGUAGE plpgsql SET exit_on_error = on
		AS $$ BEGIN RAISE 'no merge'; END $$));
$c->ddl(q(SELECT quorum.add_table('note', asynchronous => true)));
$c->ddl(q(SELECT quorum.set_merge_function('note', 'merge_note')));
my @holders = map { $c->hold_changes($_) } $c->nodes;
$_->safe_psql($db, sprintf "UPDATE note SET body = '%s'", $_->name) for $c->nodes;
$_->quit for @holders;
$c->comes_to_be($origin, 'SELECT reason FROM quorum.conflicts', 'merge function failed: no merge', "so is a merge function's");

$c->ddl(qq(SET ROLE app;
	CREATE FUNCTION picky(i int) RETURNS int LANGUAGE plpgsql IMMUTABLE SET exit_on_error = on
		AS \$\$ BEGIN IF current_setting('port') = '$other_port' THEN RAISE 'not here'; END IF; RETURN i; END \$\$;
	CREATE TABLE part (id int PRIMARY KEY); CREATE INDEX part_picky ON part (picky(id))));
$origin->safe_psql($db, 'INSERT INTO part VALUES (1)');
$c->comes_to_be($other, 'TABLE part', 1, "an index's function does not stop a member with exit_on_error");
is($other->safe_psql($db, is_valid('part_picky')), 'f', 'but costs the index');

# --- transaction_timeout, from PostgreSQL 17 on ---

$c->ddl(qq(SET ROLE app;
	CREATE FUNCTION hasty(i int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS \$\$ BEGIN
		PERFORM set_config(name, '1', true), pg_sleep(0.1) FROM pg_settings
		WHERE name = 'transaction_timeout' AND current_setting('port') = '$other_port';
		RETURN i; END \$\$;
	CREATE TABLE slow (id int PRIMARY KEY); CREATE INDEX ON slow (hasty(id))));
$origin->safe_psql($db, 'INSERT INTO slow VALUES (1)');
$c->comes_to_be($other, 'TABLE slow', 1, 'nor with transaction_timeout');

# --- a cancel of the merge worker, and merge functions that only claim one or try to end it ---

$c->ddl(q(CREATE EXTENSION dblink;
	CREATE FUNCTION remote_timeout() RETURNS text SECURITY DEFINER RETURN dblink_exec(
		format('host=%s port=%s dbname=template1', current_setting('unix_socket_directories'), current_setting('port')),
		'SET statement_timeout = 1; SELECT pg_sleep(60)')));
$c->ddl(q(SET ROLE app; CREATE TABLE memo (id int PRIMARY KEY, body text); INSERT INTO memo SELECT generate_series(1, 4), '';
	CREATE FUNCTION merge_memo(base memo, kept memo, lost memo) RETURNS memo LANGUAGE plpgsql AS $$ BEGIN
		CASE kept.id
			WHEN 1 THEN PERFORM public.wait_point('merge');
			WHEN 2 THEN RAISE query_canceled;
			WHEN 3 THEN PERFORM public.remote_timeout();
			WHEN 4 THEN PERFORM pg_terminate_backend(pg_backend_pid());
		END CASE;
		RETURN (kept.id, text 'merged'); END $$));
$c->ddl(q(SELECT quorum.add_table('memo', asynchronous => true)));
$c->ddl(q(SELECT quorum.set_merge_function('memo', 'merge_memo')));
$c->hold_at($_, 'merge') for $c->nodes;
@holders = map { $c->hold_changes($_) } $c->nodes;
$_->safe_psql($db, sprintf "UPDATE memo SET body = '%s'", $_->name) for $c->nodes;
$_->quit for @holders;
kill 'INT', $c->wait_until('the function is called', sub { (map { $c->held_at($_, 'merge') } $c->nodes)[0] });
$c->release_at($_, 'merge') for $c->nodes;
$c->comes_to_be($other, 'SELECT body FROM memo WHERE id = 1', 'merged', 'a merge function is called again after a cancel');
$c->comes_to_be($other, q(SELECT array_agg(key->>'id' ORDER BY key) FROM quorum.conflicts WHERE reason ~ 'query_canceled|statement timeout|terminate'),
	'{2,3,4}', 'but not after errors of its own');
$c->merged;
$c->tables_equal('memo', 'and the members agree');

# --- a slow merge function that has to be called again ---

$c->ddl(q(
	CREATE OR REPLACE FUNCTION merge_memo(base memo, kept memo, lost memo) RETURNS memo LANGUAGE plpgsql AS $$ BEGIN
		RAISE LOG 'called at %', extract(epoch FROM clock_timestamp());
		PERFORM pg_sleep(1); PERFORM set_config('quorum.cluster_advisory_locks', 'off', true); PERFORM pg_advisory_xact_lock(5);
		RETURN kept; END $$));
my @lockers = map { $c->session($_) } $c->nodes;
$_->query('SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(5)') for @lockers;
@holders = map { $c->hold_changes($_) } $c->nodes;
$_->safe_psql($db, sprintf "UPDATE memo SET body = '%s' WHERE id = 1", $_->name) for $c->nodes;
$_->quit for @holders;
my $calls = $c->wait_until('it is called again', sub {
	(grep { @$_ > 1 } map { [ slurp_file($_->logfile) =~ /called at ([\d.]+)/g ] } $c->nodes)[0] });
cmp_ok($calls->[1] - $calls->[0], '>', 9, 'after a lock time-out it leaves the worker to others for nine times as long');
$_->quit for @lockers;

# --- an index's function that tries to end its process ---

$c->ddl(qq(SET ROLE app;
	CREATE FUNCTION quits(i int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS \$\$ BEGIN
		PERFORM pg_terminate_backend(pg_backend_pid()) WHERE current_setting('port') = '$other_port'; RETURN i; END \$\$;
	CREATE TABLE piece (id int PRIMARY KEY); CREATE INDEX ON piece (quits(id))));
$origin->safe_psql($db, 'INSERT INTO piece VALUES (1)');
$c->comes_to_be($other, 'TABLE piece', 1, "a role's function cannot terminate the apply worker");
$c->fails_with($origin, 'SET ROLE app; CREATE TABLE tried (id int) PARTITION BY LIST ((id + quits(1)))', '42501', qr/to terminate/, 'nor a trial');
$origin->safe_psql($db, 'SET ROLE app; CREATE INDEX CONCURRENTLY ON piece (quits(-id))');
$c->comes_to_be($other, q(SELECT bool_or(last_error ~ 'to terminate') FROM quorum.index_job), 't', 'nor an index job');

done_testing();
