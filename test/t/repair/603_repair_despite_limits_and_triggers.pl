# Neither the limits for clients' sessions nor event triggers keep a member from being repaired.
# During a repair, and after one that has failed, health says what is so and what to do.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay and quorum.auto_repair_interval, so that many repairs follow each other quickly.
# Set-up: quorum.schema_check_interval, so that no periodic comparison clears a finding.
# Set-up: temp_file_limit, work_mem and maintenance_work_mem, so that a session cannot sort the table.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.auto_repair_delay = 1\nquorum.auto_repair_interval = 0\n"
	  . "quorum.schema_check_interval = 0\nquorum.max_log_size = '16MB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $db = 'postgres';
my $seen;

sub health_of_n3
{
	my ($check, $columns) = @_;

	return "SELECT $columns FROM quorum.health WHERE check_name = '$check' AND node_name = 'n3'";
}

$c->ddl($SCHEMA);
$c->ddl(q(
	CREATE TABLE big (id int PRIMARY KEY, body text);
	INSERT INTO big SELECT i, md5(i::text) FROM generate_series(1, 30000) i;
	CREATE EXTENSION hstore;
	CREATE DOMAIN positive AS int CHECK (VALUE > 0);
	CREATE TYPE pair AS (a positive, b text);
	CREATE TYPE span AS RANGE (subtype = float8);
	CREATE COLLATION plain FROM "C";
	CREATE SEQUENCE tickets;
	CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int);
	CREATE OPERATOR === (function = int4eq, leftarg = int, rightarg = int, commutator = ===, negator = !==);
	CREATE OPERATOR !== (function = int4ne, leftarg = int, rightarg = int);
	CREATE TEXT SEARCH CONFIGURATION words (COPY = english);
	CREATE TABLE kinds (id int PRIMARY KEY DEFAULT nextval('tickets'), p pair, s span, h hstore,
		doubled int GENERATED ALWAYS AS (2 * id) STORED, EXCLUDE USING gist (s WITH &&));
	CREATE TABLE parent (id int PRIMARY KEY);
	CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
	CREATE VIEW grouped AS SELECT id, p FROM kinds GROUP BY id;
	CREATE POLICY own ON kinds USING (id > 0);
	CREATE STATISTICS together ON id, doubled FROM kinds;
	CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
	CREATE TRIGGER pass BEFORE INSERT ON entries FOR EACH ROW EXECUTE FUNCTION pass();
	CREATE RULE keep AS ON DELETE TO grouped DO INSTEAD NOTHING;
	CREATE PUBLICATION news FOR TABLE kinds;
	CREATE FOREIGN DATA WRAPPER nothing;
	CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing;
	CREATE USER MAPPING FOR clerk SERVER nowhere;
	CREATE FOREIGN TABLE far (id int) SERVER nowhere;
	CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''nothing is dropped here''; END';
));
$c->ddl("ALTER DATABASE $db SET $_") for q(temp_file_limit = '64kB'), q(maintenance_work_mem = '1MB'), q(work_mem = '1MB');
$c->settle;
$n3->stop;
$c->restart($n3);
$c->settle;

# --- a rebuild, beside an event trigger that the member has for itself ---

$c->only_on($n3, q(CREATE FUNCTION own_refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''not here''; END';
	DROP VIEW rich; CREATE EVENT TRIGGER own_refuse ON sql_drop EXECUTE FUNCTION own_refuse();
	ALTER EVENT TRIGGER own_refuse ENABLE ALWAYS));
$c->hold_at($n3, $_) for qw(rebuild-saving rebuild-loaded);
$c->wait_until('the difference is found', sub {
	$c->try_sql($n1, 'SET temp_file_limit = -1; SELECT quorum.verify()');
	return $c->ask($n1, health_of_n3(schema => 'state'));
});
like($c->ask($n1, health_of_n3(schema => 'hint')), qr/heals itself.*quorum\.rebuild\(\)/, 'the hint for a schema names the repairs');
$c->wait_held_at($n3, 'rebuild-saving');
$c->comes_to_be($_, health_of_n3(apply => q(hint ~ 'being rebuilt' AND hint !~ 'skip_entry')), 't',
	'nobody is told to skip an entry of a member that is being rebuilt, on ' . $_->name) for $n1, $n3;
$c->release_at($n3, 'rebuild-saving');
ok($c->wait_held_at($n3, 'rebuild-loaded'), 'the indexes are built in spite of temp_file_limit');

# Each attempt to load the copy is canceled, which stands for any error.
my $cancel = q(SELECT pg_cancel_backend(quorum._apply_pid()));
for my $node ($n1, $n3)
{
	ok(QuorumCluster::poll(sub {
		$c->ask($n3, $cancel) if $c->held_at($n3, 'rebuild-loaded');
		return $c->ask($node, health_of_n3(repair => q(state, detail ~ 'cannot load.*canceling', hint ~ 'Remove the cause'))) eq 'critical|t|t';
	}), 'health shows why the copy cannot be loaded, on ' . $node->name);
	$c->comes_to_be($node, q(SELECT outcome, detail ~ 'canceling.*Remove the cause' FROM quorum.repairs), 'running|t', 'and so does quorum.repairs');
}
$c->release_at($n3, 'rebuild-loaded');
like(next_repair($c, $n3, 0), qr/^rebuild\|repaired\|[^|]*\|$/, 'the rebuild ends once the cause is gone');
$c->comes_to_be($_, health_of_n3(schema => 'count(*)'), 0, 'the finding goes without a periodic comparison, on ' . $_->name) for $c->nodes;
unlike(slurp_file($n3->logfile), qr/you don't own a lock/, 'it has released only locks that it held');
$c->only_on($n3, 'DROP EVENT TRIGGER own_refuse; DROP FUNCTION own_refuse');

# --- a catch-up ---

$c->leave_behind($n3, sub { $n1->safe_psql($db, 'ALTER TABLE big ADD extra int') });
$c->restart($n3);
$c->comes_to_be($n3, 'SELECT count(*), count(extra) FROM big', '30000|0', 'a catch-up is not bound by temp_file_limit either');
$c->settle;

# --- the repair of a table ---

$n1->safe_psql($db, 'CREATE EVENT TRIGGER refuse ON sql_drop EXECUTE FUNCTION refuse(); ALTER EVENT TRIGGER refuse ENABLE ALWAYS');
$c->settle;
$seen = last_repair($c, $n1);
$c->hold_at($n3, 'repairing');
$c->behind_the_back($n3, 'DELETE FROM big WHERE id = 7');
$n1->safe_psql($db, 'UPDATE big SET extra = 1 WHERE id = 7');
$c->wait_held_at($n3, 'repairing');
$c->hold_at($n3, 'heal-ended');
$n3->safe_psql($db, $cancel);
$c->wait_held_at($n3, 'heal-ended');
$c->comes_to_be($n1, health_of_n3(repair => q(state, detail ~ '^could not be given the rows')), 'warning|t', 'a failed repair is a warning');
$c->release_at($n3, $_) for qw(repairing heal-ended);
like(next_repair($c, $n3, $seen + 1), qr/^table\|repaired/, 'the next attempt passes the event trigger and the limit');
$c->comes_to_be($n1, health_of_n3(repair => 'state'), 'ok', 'and the warning goes');
$c->settle;
is($n3->safe_psql($db, 'SELECT count(*), count(extra) FROM big'), '30000|1', 'the member has the row');

done_testing();
