# Functions of one role that are slow, or raise what looks like a passing fault, in the
# workers that all roles share: index expressions, statements, index jobs, merge functions.
#
# Set-up: quorum.max_evaluation_time, so that it is soon reached.
# Set-up: replicate_ddl = off, for materialized views that each member refreshes itself.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => "quorum.max_evaluation_time = '500ms'\n")->found;
my ($one, $two) = $c->nodes;
my $ann = 'SET SESSION AUTHORIZATION ann;';
my $bob = 'SET SESSION AUTHORIZATION bob;';

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub untried { $c->untried($one, $_[0], $two); $c->settle; }

# act() misbehaves on the second member only, but for "slow".
$c->ddl(sprintf q(CREATE ROLE ann; CREATE ROLE bob; GRANT ALL ON SCHEMA public TO PUBLIC;
	CREATE TABLE other (id serial PRIMARY KEY); CREATE TABLE released (id int PRIMARY KEY); GRANT SELECT ON other, released TO PUBLIC;
	%s
	CREATE FUNCTION wait_stubbornly() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
		WHILE NOT EXISTS (TABLE public.released) LOOP
			BEGIN PERFORM pg_sleep(0.2); EXCEPTION WHEN query_canceled OR OTHERS THEN NULL; END;
		END LOOP; END $$;
	CREATE FUNCTION act(what text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF what = 'slow' THEN
			PERFORM pg_sleep(0.7);
		ELSIF what = 'nothing' OR current_setting('port') <> '%d' THEN
			NULL;
		ELSIF what = 'endless' THEN
			LOOP BEGIN PERFORM public.wait_stubbornly(); RETURN what; EXCEPTION WHEN query_canceled THEN NULL; END; END LOOP;
		ELSIF what = 'sluggish' THEN
			PERFORM pg_sleep(0.05);
		ELSE
			RAISE USING ERRCODE = what;
		END IF;
		RETURN what; END $$), $ann, $two->port);

# --- index expressions ---

my @codes = qw(XX000 40001 40P01 53100 55P03 57014 58030);
$c->ddl($ann . join '', map { qq(CREATE TABLE "$_" (id serial PRIMARY KEY, v text); CREATE INDEX "i$_" ON "$_" (act(v));) }
	  @codes, qw(slow endless sluggish));

sub valid { return run($two, qq(SELECT indisvalid FROM pg_index WHERE indexrelid = '"i$_[0]"'::regclass)); }

# In a way that is not applied ahead, where the origin would wait for it.
sub insert
{
	my ($what, $rows) = @_;

	$c->settle;
	run($one, qq(SET quorum.apply_ahead_size = -1; $ann INSERT INTO "$what" (v) SELECT '$what' FROM generate_series(1, $rows)));
	$c->settle;
}

for my $code (@codes)
{
	insert($code, 2);
	is(valid($code), 'f', "$code of an index expression costs the index, and the member goes on");
}
insert('endless', 200);
is(valid('endless'), 'f', 'so does an expression that catches every cancel, and only once');
insert('sluggish', 100);
is(valid('sluggish'), 'f', 'the time of all rows counts together');
$c->tables_equal([qw(endless sluggish "XX000")], 'the rows are there');
run($one, q(UPDATE sluggish SET v = 'nothing'));
$c->settle;
run($two, 'REINDEX INDEX isluggish');
run($one, q(INSERT INTO sluggish (v) VALUES ('nothing')));
$c->settle;
is(valid('sluggish'), 't', 'an index that was rebuilt is maintained again');

$c->ddl(qq($ann CREATE TABLE constant (id serial PRIMARY KEY, v text);
	CREATE FUNCTION fixed() RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN ''x''; END';
	CREATE INDEX iconstant ON constant ((v || fixed())) WHERE v <> fixed();
	CREATE OR REPLACE FUNCTION fixed() RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.act(''XX000''); END'));
$two->restart;					# forgets the result
insert('constant', 2);
is(valid('constant'), 'f', 'a function without arguments, which is called when the index is opened, costs no more');

run($one, "$ann INSERT INTO slow (v) VALUES ('slow')");
$c->settle;
is(valid('slow') . run($two, 'SELECT count(*) FROM slow'), 't1', 'one row that was slow at its origin is applied ahead, without a limit');

# --- statements ---

$c->ddl("$ann CREATE TABLE plain (v text PRIMARY KEY); INSERT INTO plain VALUES ('40001')");
$c->fails_with($one, "$ann CREATE INDEX ON plain (act(v))", '38000', undef,
	'what a function raises on another member is an objection, whatever its code');

# --- index jobs ---

$c->ddl(qq($ann CREATE TABLE mode (v text PRIMARY KEY); INSERT INTO mode VALUES ('nothing')));
$c->only_on($_, qq($ann CREATE MATERIALIZED VIEW stuck AS SELECT act(v) FROM mode; GRANT SELECT ON stuck TO bob;
	$bob CREATE MATERIALIZED VIEW own AS SELECT count(*) FROM other; CREATE MATERIALIZED VIEW derived AS TABLE stuck)) for $one, $two;
$c->wait_until('the views are filled', sub { run($two, 'SELECT count(*) FROM quorum.index_job') == 0 });
run($one, "INSERT INTO other DEFAULT VALUES; UPDATE mode SET v = 'endless'; $ann REFRESH MATERIALIZED VIEW stuck;
	$bob REFRESH MATERIALIZED VIEW derived; REFRESH MATERIALIZED VIEW own");
$c->comes_to_be($two, 'TABLE own', 1, "a refresh that never ends does not hold up another role's");
$c->comes_to_be($two, 'SELECT array_agg(index_name ORDER BY job_id) FROM quorum.index_job', '{stuck,derived}', 'unless that reads it');
$c->ddl($ann . 'REFRESH MATERIALIZED VIEW stuck;' x 12);
is(run($two, q(SELECT count(*) FROM quorum.index_job WHERE index_name = 'stuck')), 10, 'further refreshes do not pile up behind it');
run($one, 'INSERT INTO released VALUES (1)');
$c->comes_to_be($two, 'TABLE derived', 'endless', 'and then gets its result');
run($one, 'DELETE FROM released');

# --- merge functions: the second member loses each conflict, and calls them ---

for my $table ([ 'ann', 'anns' ], [ 'bob', 'bobs' ])
{
	my ($role, $name) = @$table;

	$c->ddl(qq(CREATE TABLE $name (id int PRIMARY KEY, v text); SELECT quorum.remove_table('$name');
		SELECT quorum.add_table('$name', asynchronous => true); ALTER TABLE $name OWNER TO $role;
		CREATE FUNCTION merge_$name(base $name, kept $name, lost $name) RETURNS $name LANGUAGE sql AS 'SELECT (\$3).id, public.act((\$3).v) || ''!''';
		ALTER FUNCTION merge_$name OWNER TO $role; SELECT quorum.set_merge_function('$name', 'merge_$name')));
}
my @holders = map { $c->hold_changes($_) } $c->nodes;
run($two, q(INSERT INTO anns VALUES (1, '40001'); INSERT INTO anns SELECT i, 'endless' FROM generate_series(2, 20) i;
	INSERT INTO bobs VALUES (1, 'nothing')));
run($one, q(INSERT INTO anns SELECT i, 'x' FROM generate_series(1, 20) i; INSERT INTO bobs VALUES (1, 'x')));
$_->quit for @holders;
$c->comes_to_be($one, 'SELECT v FROM bobs', 'nothing!', "merge functions that raise 40001 or never end do not hold up another role's");
$c->comes_to_be($one, q(SELECT count(*) FILTER (WHERE reason ~ '40001'), bool_or(reason ~ 'took more than') FROM quorum.conflicts), '1|t',
	'their conflicts say why');

# --- a constraint that never ends, on one member ---

$c->ddl(q(CREATE TABLE checked (id int PRIMARY KEY, v text CHECK (act(v) IS NOT NULL), w int); SELECT quorum.remove_table('checked');
	SELECT quorum.add_table('checked', asynchronous => true); ALTER TABLE checked OWNER TO ann));
run($one, q(INSERT INTO checked VALUES (1, 'nothing', 0)));
$c->comes_to_be($two, 'SELECT w FROM checked', 0, 'both members have the row');
@holders = map { $c->hold_changes($_) } $c->nodes;
run($two, q(UPDATE checked SET w = 1));
run($one, q(UPDATE checked SET v = 'endless'; INSERT INTO bobs VALUES (2, 'after')));
$_->quit for @holders;
$c->comes_to_be($two, 'SELECT v FROM bobs WHERE id = 2', 'after', "a constraint that never ends does not hold up another role's merge");
$c->comes_to_be($one, q(SELECT node_name FROM quorum.health WHERE check_name = 'differences' AND state = 'critical' AND detail ~ 'checked'),
	$two->name, 'the member that has given up on the row says that it differs');

# --- statements that meet rows which only the second member has ---

my $tables = 0;

# In the SQL, # stands for the name of such a table. Returns the SQLSTATE at the origin.
sub on_own_rows
{
	my ($sql) = @_;
	my $table = 'own' . ++$tables;

	$c->ddl("$ann CREATE UNLOGGED TABLE $table (v text)");
	run($two, "$ann INSERT INTO $table VALUES ('a b')");
	my ($state) = $c->try_sql($one, $ann . $sql =~ s/#/$table/gr);
	$c->settle;
	return $state;
}

# How many statements. One is logged twice if its trial is not kept.
sub skipped
{
	my %statements = map { $_ => 1 } slurp_file($two->logfile) =~ /schema statement of another member was skipped.*\n.*DETAIL: +(.*)/g;

	return scalar keys %statements;
}

$c->ddl(qq(CREATE EXTENSION hstore; $ann CREATE FUNCTION perform(statement text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE statement; RETURN 1; END'));
for my $statement (
	'ALTER TABLE # ALTER v TYPE tsquery USING v::tsquery',
	'ALTER TABLE # ALTER v TYPE hstore USING v::hstore',
	'ALTER TABLE # ADD CHECK (pg_sleep(length(v)) IS NOT NULL)',
	q(ALTER TABLE # ADD w int DEFAULT perform('SELECT quorum.advisory_xact_lock(1)')),
	q(CREATE INDEX ON # (act(CASE v WHEN 'a b' THEN '42501' END))))
{
	my $before = skipped();

	is(on_own_rows($statement) . (skipped() - $before), 1, "whatever its error, the member skips $statement");
}

is(on_own_rows('BEGIN; ALTER TABLE # ADD w int NOT NULL; CREATE VIEW of_# AS SELECT w FROM #; COMMIT'), '42703',
	'a transaction fails if it goes on to need what a member would skip');

$c->ddl("$ann CREATE DOMAIN seconds AS int; CREATE TABLE timed (s seconds); CREATE UNLOGGED TABLE small (s seconds); CREATE UNLOGGED TABLE large (s int)");
run($two, 'INSERT INTO small VALUES (3); INSERT INTO large SELECT (i = 1)::int FROM generate_series(1, 30000) i');
untried("$ann ALTER DOMAIN seconds ADD CONSTRAINT sleeps CHECK (pg_sleep(VALUE) IS NOT NULL)");
is(run($two, q(SELECT convalidated FROM pg_constraint WHERE conname = 'sleeps')), 'f', "built-in functions are limited in a domain's check, too");
$c->ddl("$ann ALTER TABLE large ADD CONSTRAINT takes_long CHECK (s = 0 OR pg_sleep(s) IS NOT NULL)");
is(run($two, q(SELECT convalidated FROM pg_constraint WHERE conname = 'takes_long')), 't', 'a larger table gets more time');

$c->ddl("$ann CREATE DOMAIN unshared AS int; CREATE UNLOGGED TABLE apart (s unshared)");
run($two, 'INSERT INTO apart VALUES (3)');
for my $statement ('ADD CONSTRAINT unshared CHECK (pg_sleep(VALUE) IS NOT NULL)', 'VALIDATE CONSTRAINT unshared')
{
	untried("$ann ALTER DOMAIN unshared $statement");
	is(run($two, q(SELECT convalidated FROM pg_constraint WHERE conname = 'unshared')), 'f', "without a replicated table, the limit holds for $statement");
}

# These cannot be skipped. The member stops, and goes on when its rows are gone.
$c->ddl("$ann CREATE TABLE parent (v int); CREATE UNLOGGED TABLE child () INHERITS (parent);
	CREATE TYPE shape AS (v int); CREATE UNLOGGED TABLE shaped OF shape; CREATE DOMAIN dozing AS text DEFAULT pg_sleep(9)");
for my $case ([ child => 'TABLE parent ADD w text DEFAULT pg_sleep(9)' ], [ child => 'TABLE parent ALTER v TYPE text USING pg_sleep(v)' ],
	[ shaped => 'TYPE shape ADD ATTRIBUTE w dozing CASCADE' ])
{
	my ($table, $statement) = @$case;

	run($two, "INSERT INTO $table VALUES (9)");
	$c->untried($one, "$ann ALTER $statement", $two);
	my $index = run($one, 'SELECT applied_index FROM quorum.status');
	$c->wait_until('the statement has ended', sub { $c->ask($two, "SELECT detail ~ 'stopped' OR applied_index >= $index FROM quorum.status") eq 't' });
	like($c->ask($two, 'SELECT detail FROM quorum.status'), qr/took more than/, "the limit holds for ALTER $statement");
	QuorumCluster::poll(sub { ($c->try_sql($two, "TRUNCATE $table"))[0] eq '' });
	$c->settle;
}

# --- functions that would change one member alone ---

$c->ddl(qq($ann CREATE TABLE kept (id int); INSERT INTO kept VALUES (1); SELECT lo_create(4711); CREATE SEQUENCE counter;
	CREATE FUNCTION perform_there(statement text) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN CASE current_setting(''port'') WHEN ''@{[ $two->port ]}'' THEN public.perform(statement) END; END'));
my $shared = q(SELECT (SELECT count(*) FROM kept), has_table_privilege('bob', 'kept', 'SELECT'),
	(SELECT array_agg(oid) FROM pg_largeobject_metadata), (SELECT count(*) FROM quorum.saga), length(lo_get(4711)), (SELECT is_called FROM counter));

for my $change ('INSERT INTO public.kept VALUES (2)', 'TRUNCATE public.kept', 'GRANT SELECT ON public.kept TO bob',
	'SELECT lo_create(0)', 'SELECT lo_unlink(4711)', q(SELECT quorum.start_saga('alone', '{NULL}')),
	q(SELECT lo_put(4711, 0, 'x')), q(SELECT lowrite(lo_open(4711, 131072), 'x')), q(SELECT nextval('public.counter')), q(SELECT setval('public.counter', 7)))
{
	on_own_rows("ALTER TABLE # ADD w int DEFAULT perform(\$\$$change\$\$)");
	is(run($two, $shared), '1|f|{4711}|0|0|f', "a default does not run $change for one member's rows");
	$c->ddl("$ann CREATE TABLE indexed$tables (v text); CREATE INDEX i$tables ON indexed$tables (perform_there(v));
		INSERT INTO indexed$tables VALUES (\$\$$change\$\$)");
	is(valid($tables) . run($two, $shared), 'f1|f|{4711}|0|0|f', "$change costs an index whose function runs it");
}

PostgreSQL::Test::Utils::append_to_file(my $file = $two->data_dir . '/one_row', "2\n");
$c->ddl(qq(CREATE UNLOGGED TABLE loaded (id int);
	CREATE FUNCTION load(tab text) RETURNS int SECURITY DEFINER LANGUAGE plpgsql AS \$\$ BEGIN EXECUTE format('COPY %s FROM %L', tab, '$file'); RETURN 1; END \$\$));
for my $statement (q(ALTER TABLE # ADD w int DEFAULT load('public.kept')), q(ALTER TABLE # ADD CHECK (setval('counter', length(v)) > 0)),
	q(ALTER TABLE # ADD CHECK (lo_put(4711, 0, v::bytea) IS NOT NULL)))
{
	my ($before, $skipped) = (run($two, $shared), skipped());

	is(on_own_rows($statement) . (skipped() - $skipped) . run($two, $shared), "1$before", "nothing shared is changed by $statement");
}
on_own_rows(q(ALTER TABLE # ADD id serial, ADD w int DEFAULT load('public.loaded')));
on_own_rows(qq(ALTER TABLE # ADD w int DEFAULT perform('SELECT setval(''public.own${tables}_id_seq'', 7)')));
is(run($two, "SELECT w FROM own$tables"), 1, "a member's own tables and sequences may be changed");

# --- a statement that is slow without any rows ---

$c->ddl(qq($ann CREATE TABLE empty (v int); CREATE FUNCTION dawdle() RETURNS bool IMMUTABLE LANGUAGE plpgsql AS \$\$ BEGIN
	IF current_setting('port') = '@{[ $one->port ]}' THEN PERFORM pg_sleep(1.1); ELSE RAISE LOG 'dawdling'; END IF; RETURN true; END \$\$;
	CREATE INDEX ON empty (v) WHERE dawdle()));
like(slurp_file($two->logfile), qr/apply ahead LOG: +dawdling/, 'a slow statement is applied ahead, beside the commits of others');

# --- a statement that is applied from the log, as by a member that was down ---

$c->ddl("$ann CREATE TABLE unending (v text PRIMARY KEY); INSERT INTO unending VALUES ('endless')");
untried("$ann CREATE INDEX iunending ON unending (act(v)); CREATE INDEX iplain ON plain (act(v))");
is(valid('unending') . valid('plain'), 'ff', 'CREATE INDEX whose function never ends or fails costs the index, and the member goes on');
$c->ddl('INSERT INTO released VALUES (1)');
run($two, 'REINDEX INDEX iunending');
is(valid('unending'), 't', 'REINDEX makes it usable');
$c->ddl('DELETE FROM released');
$c->untried($one, "$ann ALTER TABLE unending ADD EXCLUDE (act(v) WITH =)", $two);
$c->comes_to_be($two, q(SELECT detail ~ 'took more than' FROM quorum.status), 't', "that of another statement cannot keep the apply worker for ever");

done_testing();
