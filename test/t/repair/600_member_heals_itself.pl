# A member that cannot apply an entry, or whose schema or rows differ, gets the cluster's state
# from a sound member, without a person.
#
# Set-up: add_database() leaves one schema out, for a member's local table.
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay, quorum.auto_repair_interval and quorum.schema_check_interval, so that many repairs follow each other quickly.
use strict;
use warnings;

use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(conf => "quorum.auto_repair_delay = 1\nquorum.auto_repair_interval = 0\nquorum.schema_check_interval = 1\n")
  ->ready_made(add_database => 0);
my ($n1, $n2, $n3) = $c->nodes;
my $db = 'postgres';
my $seen;

$c->ddl(q(SELECT quorum.add_database(except_schemas => '{mine}')));
$c->ddl($SCHEMA);
$c->ddl('CREATE ROLE leaver LOGIN; CREATE ROLE stayer LOGIN; REVOKE USAGE ON LANGUAGE sql FROM PUBLIC; GRANT USAGE ON LANGUAGE sql TO clerk');
my $identity = 'SELECT node_id, is_voter FROM quorum.members WHERE node_name = \'n3\'';
my $was = $n1->safe_psql($db, $identity);

# --- a statement that keeps failing ---

$c->only_on($n3, q(CREATE SCHEMA mine; CREATE TABLE mine.own_rows (id int); INSERT INTO mine.own_rows VALUES (1);
	GRANT SELECT ON mine.own_rows TO stayer; CREATE ROLE own_role LOGIN));
set_on($c, $n3, 'quorum.auto_repair' => 'off');
stop_at_statement($c, $n1, $n3, 'extra');
obstacle_is($c, $n3, qr/quorum.auto_repair is off/, 'health says that repairs are turned off');
is(last_repair($c, $n1), 0, 'and there is none');

# It misses all of this.
$n1->safe_psql($db, $_) for ('DROP ROLE leaver', 'DROP ROLE stayer', 'CREATE ROLE newcomer IN ROLE clerk',
	q(ALTER ROLE clerk PASSWORD NULL CREATEDB), 'ALTER ROLE clerk RESET ALL', 'REVOKE pg_monitor FROM clerk',
	'REVOKE USAGE ON SCHEMA public FROM PUBLIC', 'GRANT CREATE ON SCHEMA public TO clerk', 'REVOKE USAGE ON SCHEMA app FROM clerk',
	'GRANT USAGE ON LANGUAGE sql TO newcomer', 'REVOKE USAGE ON LANGUAGE sql FROM clerk', 'UPDATE accounts SET balance = balance + 1');
set_on($c, $n3, 'quorum.auto_repair' => 'on');
like(next_repair($c, $n3, 0), qr/^rebuild\|repaired\|stopped at entry \d+: function "extra" already exists.*\|.*without LOGIN.*: stayer$/,
	'the member is rebuilt, and the history says why');
is($n3->safe_psql($db, q(SELECT rolname, rolcanlogin FROM pg_roles WHERE rolname IN ('leaver', 'stayer', 'own_role') ORDER BY 1)),
	"own_role|t\nstayer|f", 'a dropped role is gone, or cannot log in if a local object needs it');
is($n3->safe_psql($db, 'TABLE mine.own_rows'), 1, 'a local table keeps its rows');
$c->only_on($n3, 'DROP SCHEMA mine CASCADE; DROP ROLE stayer, own_role');
all_equal($c, 'the members are equal, also in roles and in the privileges on schemas');
my $language = q(SELECT has_language_privilege('newcomer', 'sql', 'USAGE'), has_language_privilege('clerk', 'sql', 'USAGE'));
is($n3->safe_psql($db, $language), 't|f', 'and in those on language sql');
$c->comes_to_be($n3, q(SELECT count(*) FROM pg_stats WHERE tablename = 'notes'), 2, 'the rebuild ends with ANALYZE, also of a table too small for autovacuum');
is($n1->safe_psql($db, $identity), $was, 'it has kept its id and its vote');
like(slurp_file($n3->logfile), qr/this member is being rebuilt from member "n\d": stopped at entry.*the rebuild of this member is complete/s,
	'the server log tells');
$c->comes_to_be($n1, q(SELECT state, detail ~ '^was rebuilt from' FROM quorum.health WHERE check_name = 'repair'), 'ok|t', 'and so does health');
$n3->safe_psql($db, q(INSERT INTO accounts (name) VALUES ('new'); INSERT INTO entries (account) VALUES (1)));
all_equal($c, 'it takes writes, with the sequences of the cluster');

# --- a schema that differs ---

$seen = last_repair($c, $n1);
$c->only_on($n2, q(BEGIN; DROP VIEW rich; ALTER ROLE clerk SUPERUSER;
	CREATE OR REPLACE FUNCTION answer() RETURNS int RETURN 43; COMMIT));
like(next_repair($c, $n2, $seen), qr/^rebuild\|repaired\|its schema differs/, 'a member whose schema differs is rebuilt');
all_equal($c, 'and is equal then');
is($n2->safe_psql($db, 'SELECT answer()'), 42, 'a function that was replaced there is the cluster\'s again');

# --- rows ---

$seen = last_repair($c, $n1);
$c->behind_the_back($n3, 'DELETE FROM entries WHERE id = 7');
$n1->safe_psql($db, 'UPDATE entries SET account = 8 WHERE id = 7');
like(next_repair($c, $n3, $seen), qr/^table\|repaired\|stopped at entry \d+: row to be updated is missing.*\|0 rows deleted, 1 inserted/,
	'a missing row is copied');

$seen = last_repair($c, $n3);
$c->behind_the_back($n2, q(INSERT INTO app.notes VALUES (2, 'stray')));
$n1->safe_psql($db, q(INSERT INTO app.notes VALUES (2, 'two')));
$c->settle($n1, $n3);
$c->try_sql($n1, q(SELECT quorum.verify('app.notes')));
like(next_repair($c, $n2, $seen), qr/^table\|repaired\|/, 'a duplicate row is removed');

$seen = last_repair($c, $n2);
$c->behind_the_back($n2, 'UPDATE accounts SET balance = -1 WHERE id = 1');
$c->try_sql($n1, q(SELECT quorum.verify('accounts')));
like(next_repair($c, $n2, $seen), qr/^table\|repaired\|its rows of public.accounts differed.*\|1 rows deleted, 1 inserted/, 'a mark leads to a repair');
all_equal($c, 'the rows are equal');
$c->comes_to_be($n1, q(SELECT count(*) FROM quorum.health WHERE state <> 'ok' AND check_name IN ('repair', 'apply', 'schema', 'differences')),
	0, 'and health is ok');

# --- a join ---

my $n4 = $c->add_node;
$c->restart($n4);
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
is($n4->safe_psql($db, $language), 't|f', 'a join copies the privileges on language sql too');
is(last_repair($c, $n4), last_repair($c, $n1), 'and the history of repairs');

done_testing();
