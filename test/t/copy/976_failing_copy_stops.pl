# A copy that fails twice for the same reason stops, and says why. Faults that pass are retried.
#
# Set-up: quorum.writers = one, since the writer has to stay available.
# Set-up: quorum.http_address, for what a load balancer asks the writer.
# Set-up: quorum.database, which is missing for a while.
# Set-up: replicate_ddl = off, to damage a catalog.
# Set-up: quorum.auto_repair, which is off for the members with that damage.
use strict;
use warnings;

use Copying;
use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, conf => "quorum.writers = one\n");
serve_http($c->nodes);
my $n1 = $c->found->writer;
my $progress = 'SELECT phase, attempts FROM quorum.join_progress';
my $promises = q(SELECT count(*) FROM quorum.health
	WHERE state <> 'ok' AND hint ~ '(catches up|passes) by itself|keeps trying[.]');

# The script fails on a server whose table "obstacle" says so, each time with other words.
$c->ddl(q(SET application.script = $script$
	DO $$ DECLARE code text; BEGIN
		IF to_regclass('own.obstacle') IS NOT NULL THEN
			SELECT state INTO code FROM own.obstacle, quorum.join_progress )
			  . q(WHERE attempts <= last ORDER BY last;
		END IF;
		IF code IS NOT NULL THEN
			RAISE 'refused in attempt %', (SELECT attempts FROM quorum.join_progress) )
			  . q(USING ERRCODE = code;
		END IF;
	END $$;
	CREATE TYPE shape AS (x int) $script$;
	CREATE EXTENSION any_script;
	CREATE TABLE place (id int PRIMARY KEY, at shape); INSERT INTO place VALUES (1, ROW(1))));

# --- the cluster's first join ---

my $n2 = Copying::new_server($c);
$n2->safe_psql($db, q(CREATE SCHEMA own; CREATE TABLE own.obstacle (last int, state text);
	INSERT INTO own.obstacle VALUES (2, '08006'), (1000, 'P0001')));
$c->fails_with($n2, $c->join_sql($n1), '55000',
	qr/ERROR: [^\n]*extension any_script: refused in attempt 3\b[^\n]*has stopped.*HINT:.*pg_reload_conf/s,
	'the join ends with the first error and its object, and not with that of the table');
is($c->ask($n2, $progress), 'stopped|4',
	'after two lost connections, and two failures for one reason');
like($c->ask($n2, 'SELECT detail FROM quorum.status'),
	qr/^table sync failed: .*extension any_script.*refused in attempt 3\b.*reload the configuration/,
	'the status has them too, and says how to go on');
$c->comes_to_be($n1,
	q(SELECT state, hint ~ 'pg_reload_conf' FROM quorum.health WHERE check_name = 'copy'),
	'critical|t', 'and so does the health of another member');
is($c->ask($_, $promises), 0, 'health on ' . $_->name . ' promises nothing') for $n1, $n2;
is($c->ask($n2,
		q(SELECT count(*) FROM quorum.health WHERE check_name = 'versions' AND state <> 'ok')),
	0, 'the new server does not ask for an upgrade');
is(($c->try_sql($n1, 'INSERT INTO place VALUES (2, ROW(2)); CREATE TABLE later ()'))[0], '',
	'the writer is available');
is($c->ask($n1, 'SELECT quorum.is_writer()'), 't', 'and says so');
is(http_status($n1, '/writer'), 200, 'also to a load balancer');

# Without the stop, the next attempt would begin within two seconds.
ok(!QuorumCluster::poll(sub { $c->ask($n2, $progress) ne 'stopped|4' }, 3),
	'no further attempt follows');

$n2->reload;
$c->comes_to_be($n2, $progress, 'stopped|6', 'a reload brings two more attempts');
$n2->safe_psql($db, 'DELETE FROM own.obstacle');
$n2->reload;
$c->comes_to_be($n2, $progress, 'done|7', 'without the cause, the join is completed');
$c->settle;
$c->tables_equal('place', 'with all rows');

# --- a schema that pg_dump cannot read ---

my $volatility = q(UPDATE pg_proc SET provolatile = '%s' WHERE proname = 'odd');

$c->ddl('CREATE FUNCTION odd() RETURNS int RETURN 1');
set_on($c, $_, 'quorum.auto_repair' => 'off') for $n1, $n2;
$c->only_on($_, sprintf $volatility, 'x') for $n1, $n2;
my $n4 = Copying::new_server($c);
$c->fails_with($n4, $c->join_sql($n1), '55000', qr/pg_dump.*function "odd".*has stopped/,
	'a join stops if pg_dump fails, and names the object');
like($c->ask($n4, $progress), qr/^stopped\|[23]$/, 'when that has happened twice with one source');
$c->only_on($_, sprintf $volatility, 'v') for $n1, $n2;
$n4->reload;
$c->comes_to_be($n4, 'SELECT phase FROM quorum.join_progress', 'done',
	'and goes on after a reload');
Copying::remove_server($c, $n4);

# --- rows that no server can read in ---

$c->ddl(q(CREATE ROLE gone; CREATE TABLE rights (item aclitem);
	INSERT INTO rights SELECT makeaclitem('gone'::regrole, 10, 'SELECT', false); DROP ROLE gone));
my $n3 = Copying::new_server($c);
$c->fails_with($n3, $c->join_sql($n1), '55000', qr/role "\d+" does not exist.*has stopped/,
	'a join stops at rows');
is($c->ask($n3, $progress), 'stopped|2', 'after two attempts, although their sources differ');
like($c->ask($n3, 'SELECT detail FROM quorum.status'), qr/table public\.rights/,
	'the status names the table');

# A server is often started before its database is created, and its scheduler then has to
# start again.
$n3->stop;
$n3->append_conf('postgresql.conf', "quorum.database = 'not_yet'");
$n3->start;
$c->log_matches($n3, qr/(?:scheduler.*"not_yet" does not exist[\s\S]*){2}/)
  or die 'no second start';
$c->comes_to_be($n1, sprintf(q(SELECT quorum._worker_shortage(node_id) FROM quorum.members
	WHERE node_name = '%s' AND reachable), $n3->name), 0,
	'a missing database is no lack of worker slots');
$n3->stop;
$n3->append_conf('postgresql.conf', "quorum.database = '$db'");
$n1->safe_psql($db, 'TRUNCATE rights');
$c->restart($n3);
$c->comes_to_be($n3, 'SELECT phase FROM quorum.join_progress', 'done', 'a restart goes on too');

# --- a rebuild that has dropped its tables ---

# The next row has another OID on each member, which a comparison of the new copy would find.
$c->settle;
$c->wait_until('the copies are confirmed', sub { $c->copies_confirmed });
$n1->safe_psql($db, q(CREATE ROLE gone;
	INSERT INTO rights SELECT makeaclitem('gone'::regrole, 10, 'SELECT', false); DROP ROLE gone));
$c->fails_with($n3, 'SELECT quorum.rebuild()', '55000', qr/could not load the copy/,
	'a rebuild fails at the same rows');
$c->comes_to_be($n3, 'SELECT phase FROM quorum.join_progress', 'stopped', 'and stops');
like($c->ask($n3, 'SELECT detail FROM quorum.status'),
	qr/does not exist.*table public\.rights.*reload/, 'with the reason');
$c->comes_to_be($_, $promises, 0, 'health on ' . $_->name . ' promises nothing') for $n1, $n3;
$n1->safe_psql($db, 'TRUNCATE rights');
$n3->reload;
$c->comes_to_be($n1, q(SELECT outcome FROM quorum.repairs), 'repaired',
	'after a reload it takes a new copy');

$_->stop('immediate') for $c->alive;
done_testing();
