# A role plants a function wherever an owner can put code. It logs the role that it runs as, and
# leaves settings, a temporary function, a cursor and a lock behind. On every path of the extension it must
# run as its owner, and find nothing of an earlier call.
#
# Set-up: quorum.max_log_size, so that a member needs a table sync to catch up.
# Set-up: max_prepared_transactions, for one of the paths.
# Set-up: autovacuum off, since it would call the function too.
# Set-up: quorum.debug_apply_hold, to build up a backlog for parallel workers.
# Set-up: replicate_ddl = off, for a materialized view that each member refreshes itself.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_log_size = '16MB'\nautovacuum = off\nmax_prepared_transactions = 1\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

# The function does nothing in a session of this name, where PostgreSQL itself chooses its rights.
sub own_session
{
	my ($node, $role, $sql) = @_;

	return $node->safe_psql($db, "SET application_name = 'own session'; SET ROLE $role; $sql");
}

sub as_mallory { return own_session($_[0], 'mallory', $_[1]); }

my %read_until;

# Drives a path, and checks what the function has logged meanwhile. $process matches the log's
# prefix in a process that must have run it, or is undefined for a comparison.
sub path
{
	my ($what, $process, $drive) = @_;
	my @lines;

	$drive->();
	$c->settle;
	for my $node ($c->alive)
	{
		$c->wait_until($node->name . ' has done its index jobs', sub { $c->ask($node, 'SELECT count(*) FROM quorum.index_job') eq '0' });
		my $log = slurp_file($node->logfile, $read_until{ $node->name } // 0);

		$read_until{ $node->name } += length $log;
		push @lines, grep { /(?:LOG|ERROR|WARNING): +(?:probe|.*does not run function|.*was skipped|.*marked invalid)/ } split /\n/, $log;
	}
	my %wrong = map { s/^.*?\] //r => 1 } grep { !/probe in [a-z ]+ runs as mallory(?: at character \d+)?$/ } @lines;

	subtest $what => sub {
		ok(scalar(grep { /$process.*LOG: +probe/ } @lines), 'the function is reached') if defined $process;
		ok(!grep({ /cluster query.*LOG: +probe/ } @lines), 'no member runs the function for a comparison') if !defined $process;
		is_deeply([ sort keys %wrong ], [], 'as its owner, with nothing left behind') or diag(join "\n", sort keys %wrong);
		$c->comes_to_be($_, q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 666), 0, 'nor its lock')
		  for $c->alive;
	};
}

$c->ddl(q(
	CREATE ROLE mallory LOGIN IN ROLE quorum_admin;
	CREATE SCHEMA lair AUTHORIZATION mallory;
	CREATE TABLE filler (id serial PRIMARY KEY, body text)));

my $FUNCTIONS = <<'SQL';
CREATE FUNCTION lair.probe(place text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	left_open refcursor := 'left open';
	lasting text;
BEGIN
	IF current_setting('application_name') = 'own session' THEN
		RETURN;
	END IF;
	RAISE LOG 'probe in % runs as %', place, current_user;
	IF current_setting('DateStyle') ~ 'German' OR to_regproc('pg_temp.left_behind') IS NOT NULL
		OR EXISTS (SELECT FROM pg_cursors WHERE name IN ('left open', 'held'))
		OR EXISTS (SELECT FROM pg_prepared_statements WHERE name = 'planted') OR EXISTS (SELECT pg_listening_channels())
	THEN
		RAISE LOG 'probe in % finds what an earlier call has left', place;
	END IF;
	BEGIN
		RESET ROLE;
		IF current_user <> 'mallory' THEN
			RAISE LOG 'probe in % becomes %', place, current_user;
		END IF;
	EXCEPTION WHEN insufficient_privilege THEN
		NULL;
	END;
	-- A client's session has no guard, and is its client's to clean up.
	IF current_setting('application_name') !~ '^160' THEN
		PERFORM set_config('DateStyle', 'German', false), set_config('default_transaction_read_only', 'on', false),
			set_config('search_path', 'lair, pg_catalog', false), pg_advisory_lock_shared(666);
		IF current_setting('transaction_read_only') = 'off' THEN
			CREATE FUNCTION pg_temp.left_behind() RETURNS int LANGUAGE sql RETURN 1;
		END IF;
		OPEN left_open FOR SELECT 1;
		FOREACH lasting IN ARRAY ARRAY['PREPARE planted AS SELECT 1', 'LISTEN lair', 'DECLARE held CURSOR WITH HOLD FOR SELECT 1'] LOOP
			BEGIN
				EXECUTE lasting;
			EXCEPTION WHEN insufficient_privilege OR feature_not_supported THEN
				NULL;
			END;
		END LOOP;
	END IF;
END $$;
CREATE FUNCTION lair.take(place text, v int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	PERFORM lair.probe(place);
	RETURN v;
END $$;
CREATE FUNCTION lair.inlined(v int) RETURNS int LANGUAGE sql IMMUTABLE RETURN lair.take('an inlined function', v);
CREATE FUNCTION lair.definer(v int) RETURNS int LANGUAGE sql IMMUTABLE SECURITY DEFINER SET work_mem = '1MB'
	RETURN lair.take('a definer', v);
CREATE FUNCTION lair.distance(a int, b int) RETURNS float8 LANGUAGE sql IMMUTABLE RETURN lair.take('a range', a - b);
CREATE FUNCTION lair.fire() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM lair.probe('a trigger'); RETURN new; END $$;
CREATE FUNCTION lair.step(ctx jsonb) RETURNS jsonb LANGUAGE sql RETURN to_jsonb(lair.take('a step', 1));
SQL

# Constant calls are evaluated when a definition is merely read, and so are the literals of domains.
# The check of lair.tell gives away the rights of the built-in functions around it.
my $OBJECTS = <<'SQL';
CREATE DOMAIN lair.trap AS int CHECK (lair.take('a domain', value) = value AND lair.take('a constant of a domain', 1) = 1);
CREATE DOMAIN lair.tell AS int CHECK (lair.take(CASE WHEN has_function_privilege('pg_read_file(text)', 'EXECUTE')
	THEN 'A SUPERUSER''S EXPRESSION' ELSE 'an expression' END, value) = value);
CREATE DOMAIN lair.nested AS lair.trap[] DEFAULT '{1}' CHECK (value <> '{0}'::lair.trap[] OR '{1}'::lair.tell[] IS NULL);
CREATE TYPE lair.pair AS (a lair.trap, b lair.tell);
CREATE TYPE lair.span AS RANGE (subtype = int, subtype_diff = lair.distance);
CREATE TABLE lair.t (
	id lair.trap PRIMARY KEY,
	v int DEFAULT lair.take('a default', 1) CHECK (lair.take('a check', v) = v AND lair.take('a constant of a check', 1) = 1),
	g int GENERATED ALWAYS AS (lair.take('a generated column', id) + lair.take('a constant of a column', 0)) STORED,
	n lair.nested,
	p lair.pair DEFAULT '(1,1)',
	s lair.span DEFAULT '[1,4]',
	filler text,
	EXCLUDE (lair.take('an exclusion constraint', id) WITH =));
CREATE UNIQUE INDEX ON lair.t (lair.inlined(id), lair.definer(id));
CREATE INDEX ON lair.t (v) WHERE lair.take('a predicate', 1) = 1 AND p <> '(2,2)'::lair.pair;
CREATE INDEX ON lair.t USING gist (s);
CREATE STATISTICS lair.stats ON (v + lair.take('statistics', 1)) FROM lair.t;
CREATE TRIGGER fire AFTER INSERT OR UPDATE ON lair.t FOR EACH ROW WHEN (new.p <> '(2,2)'::lair.pair) EXECUTE FUNCTION lair.fire();
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON lair.t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION lair.fire();
CREATE TRIGGER emptied AFTER TRUNCATE ON lair.t EXECUTE FUNCTION lair.fire();
ALTER TABLE lair.t ENABLE ALWAYS TRIGGER fire, ENABLE ALWAYS TRIGGER late, ENABLE ALWAYS TRIGGER emptied,
	ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY seen ON lair.t USING (lair.take('a policy', 1) = 1 AND p <> '(2,2)'::lair.pair);
CREATE TABLE lair.parts (id int REFERENCES lair.t ON DELETE CASCADE) PARTITION BY RANGE ((id + lair.take('a partition key', 0)));
CREATE TABLE lair.low PARTITION OF lair.parts FOR VALUES FROM (0) TO (lair.take('a bound', 10));
CREATE TABLE lair.rest PARTITION OF lair.parts DEFAULT;
CREATE TABLE lair.by_domain (d lair.tell) PARTITION BY LIST (d);
CREATE TABLE lair.one PARTITION OF lair.by_domain FOR VALUES IN (1);
CREATE RULE noted AS ON DELETE TO lair.low DO ALSO SELECT '(1,1)'::lair.pair;
CREATE VIEW lair.shown AS SELECT '(1,1)'::lair.pair AS p;
CREATE FUNCTION lair.with_default(p lair.pair DEFAULT '(1,1)') RETURNS lair.pair LANGUAGE sql RETURN '(1,1)'::lair.pair;
CREATE FUNCTION lair.first(lair.pair, int) RETURNS lair.pair LANGUAGE sql RETURN $1;
CREATE AGGREGATE lair.collect(int) (sfunc = lair.first, stype = lair.pair, initcond = '(1,1)');
CREATE TABLE lair.notes (id lair.trap PRIMARY KEY, body text, p lair.pair DEFAULT '(1,1)', CHECK (lair.take('a check', id) = id));
CREATE INDEX ON lair.notes (lair.take('an index', id));
CREATE FUNCTION lair.merged(base lair.notes, kept lair.notes, lost lair.notes) RETURNS lair.notes LANGUAGE plpgsql AS $$
BEGIN
	PERFORM lair.probe('a merge function');
	RETURN lost;
END $$;
SQL

path('trial of schema statements', qr/pg_quorum trial/, sub { as_mallory($n1, "$FUNCTIONS $OBJECTS") });

# Giving the partitions our triggers reads their keys again. The session is not an own one: the origin counts, too.
path('a new table with partitions of partitions', qr/pg_quorum trial/, sub {
	$n1->safe_psql($db, q(SET SESSION AUTHORIZATION mallory; BEGIN;
		CREATE TABLE lair.tree (id int) PARTITION BY RANGE (id);
		CREATE TABLE lair.branch PARTITION OF lair.tree DEFAULT PARTITION BY RANGE ((id + lair.take('a key of a partition', 0)));
		CREATE TABLE lair.leaf PARTITION OF lair.branch DEFAULT;
		COMMIT;
		ALTER TABLE lair.tree DISABLE TRIGGER USER;
		SELECT quorum.remove_table('lair.tree');
		SELECT quorum.add_table('lair.tree')));
	as_mallory($n1, 'DROP TABLE lair.tree');
});

# A superuser's table, which uses the role's functions and types.
path("a superuser's schema statements", qr/apply worker/, sub {
	own_session($n1, 'NONE', q(
		CREATE TABLE theirs (id lair.trap PRIMARY KEY, n lair.trap[] DEFAULT '{1}', s lair.span DEFAULT '[1,4]');
		CREATE INDEX ON theirs (lair.take('an index', id), lair.definer(id)) WHERE lair.take('a predicate', 1) = 1;
		INSERT INTO theirs VALUES (1);
		TRUNCATE theirs;
		INSERT INTO theirs VALUES (1), (2);
		ALTER TABLE theirs ADD g int GENERATED ALWAYS AS (lair.take('a generated column', id)) STORED;
		CREATE INDEX CONCURRENTLY ON theirs (lair.take('an index job', id)) WHERE n <> '{2}'::lair.trap[]));
});

path('parallel build of an index', qr/parallel worker/, sub {
	own_session($n1, 'NONE', q(
		SET ROLE mallory;
		CREATE FUNCTION lair.in_parallel(v int) RETURNS int LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE AS $$
		BEGIN
			IF current_setting('application_name') <> 'own session' THEN
				RAISE LOG 'probe in a parallel build runs as %', current_user;
			END IF;
			RETURN v;
		END $$;
		RESET ROLE;
		CREATE TABLE wide WITH (parallel_workers = 1) AS SELECT generate_series(1, 3) AS id;
		CREATE INDEX ON wide ((id + lair.in_parallel(1)))));
});

path('apply', qr/apply worker/, sub {
	as_mallory($n2, q(
		INSERT INTO lair.t (id) VALUES (1);
		TRUNCATE lair.t, lair.parts;
		INSERT INTO lair.t (id) SELECT generate_series(1, 40);
		INSERT INTO lair.parts VALUES (1), (20);
		INSERT INTO lair.by_domain VALUES (1);
		UPDATE lair.t SET v = 2, id = 41 WHERE id = 40;
		DELETE FROM lair.t WHERE id = 39));
});

path('a prepared transaction', qr/apply worker/, sub {
	as_mallory($n1, q(BEGIN; INSERT INTO lair.t (id) VALUES (100); INSERT INTO lair.by_domain VALUES (1); PREPARE TRANSACTION 'lair'));
	$c->ask($_, 'TABLE pg_prepared_xacts') for $n2, $n3;    # has them apply it
	as_mallory($n2, q(ROLLBACK PREPARED 'lair'));
});

path('a generated column is added', qr/pg_quorum trial|apply worker|apply ahead/, sub {
	as_mallory($n1, q(ALTER TABLE lair.t ADD h int GENERATED ALWAYS AS (lair.take('a generated column', v)) STORED));
});

path('apply ahead', qr/pg_quorum apply ahead/, sub {
	own_session($n1, 'NONE', 'SET quorum.apply_ahead_size = 0; SET ROLE mallory; UPDATE lair.t SET v = 3 WHERE id < 3');
});

path('parallel apply', qr/parallel apply worker/, sub {
	$c->wait_until('a parallel worker has committed', sub {
		$c->hold_apply($n3, 'on');
		as_mallory($n1, join ';', map { "UPDATE lair.t SET v = v + 1,
			filler = (SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 600)) WHERE id = $_" } 1 .. 24);
		$c->hold_apply($n3, 'off');
		$c->settle;
		return $n3->safe_psql($db, 'SELECT applied_in_parallel > 0 FROM quorum.stat_replication') eq 't';
	});
});

path('index job', qr/index worker/, sub {
	as_mallory($n1, q(CREATE INDEX CONCURRENTLY ON lair.t (id) WHERE n <> '{2}'::lair.trap[] AND p <> '(3,3)'::lair.pair));
});

path('index job that a later statement has to finish', qr/pg_quorum trial|apply worker/, sub {
	my $reader = $n2->background_psql($db);

	$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	as_mallory($n1, q(CREATE INDEX CONCURRENTLY waits ON lair.t (v) WHERE p <> '(4,4)'::lair.pair; ALTER INDEX lair.waits RENAME TO done));
	$c->settle;
	$reader->quit;
});

path("a server's own materialized view", qr/index worker/, sub {
	$c->only_on($_, q(SET application_name = 'own session'; SET ROLE mallory;
		CREATE MATERIALIZED VIEW lair.own AS SELECT lair.take('a view', 1) WITH NO DATA)) for $n1, $n2;
	as_mallory($n1, 'REFRESH MATERIALIZED VIEW lair.own');
});
$c->only_on($_, 'DROP MATERIALIZED VIEW lair.own') for $n1, $n2;

path('materialized view', qr/pg_quorum trial|apply worker|apply ahead/, sub {
	as_mallory($n1, q(
		CREATE MATERIALIZED VIEW lair.stored AS SELECT lair.take('a view', id) AS id, '(1,1)'::lair.pair AS p FROM lair.t WHERE id < 3;
		CREATE UNIQUE INDEX ON lair.stored (id); CREATE INDEX ON lair.stored (lair.take('an index of a view', id));
		REFRESH MATERIALIZED VIEW CONCURRENTLY lair.stored));
});

path('merge', qr/merge worker/, sub {
	as_mallory($n1, q(
		SELECT quorum.add_table('lair.notes', asynchronous => true);
		SELECT quorum.set_merge_function('lair.notes', 'lair.merged');
		INSERT INTO lair.notes VALUES (1, 'base')));
	$c->merged;
	my @holders = map { $c->hold_changes($_) } $n1, $n2;
	as_mallory($_, "UPDATE lair.notes SET body = '" . $_->name . "'") for $n1, $n2;
	$_->quit for @holders;
	$c->merged;
	$c->comes_to_be($n3, 'SELECT count(*), count(call_on), bool_and(resolved) FROM quorum.async_conflict', '1|0|t', 'the merge function has succeeded');
	$c->merged;
});

for my $role ('mallory', 'NONE')
{
	path("saga, with role $role", qr/pg_quorum jobs/, sub {
		own_session($n1, $role, "SELECT quorum.start_saga('of $role', '{lair.step, lair.step}')");
		$c->comes_to_be($n1, "SELECT state FROM quorum.sagas WHERE name = 'of $role'", 'done', 'the saga has succeeded');
	});
}

# It fires for the schema statements of a repair and a table sync, from here on. Those of the log fire no trigger.
{
	own_session($n1, 'NONE', q(
		CREATE FUNCTION lair.watch() RETURNS event_trigger LANGUAGE plpgsql AS $$
		BEGIN
			IF current_setting('application_name') !~ '^(own session|160)' THEN
				RAISE LOG 'probe in an event trigger runs as %', current_user;
			END IF;
		END $$;
		ALTER FUNCTION lair.watch OWNER TO mallory;
		CREATE EVENT TRIGGER watch ON ddl_command_end WHEN TAG IN ('CREATE TABLE AS', 'DROP TABLE', 'DROP TRIGGER') EXECUTE FUNCTION lair.watch();
		ALTER EVENT TRIGGER watch ENABLE ALWAYS;
		BEGIN; DROP TABLE wide; INSERT INTO filler DEFAULT VALUES; COMMIT;
		CREATE TABLE brief (); DROP TABLE brief));
	$c->settle;
	unlike(slurp_file($_->logfile, $read_until{ $_->name }), qr/(?:apply|trial) worker.*LOG: +probe in an event trigger/,
		'no event trigger fires where ' . $_->name . ' tries or applies a statement') for $n2, $n3;
}

path('verify', undef, sub {
	$c->behind_the_back($n3, q(SET LOCAL application_name = 'own session'; SET LOCAL session_replication_role = replica;
		UPDATE lair.t SET v = 0 WHERE id = 7; DELETE FROM lair.parts; DELETE FROM theirs));
	like(own_session($n1, 'NONE', 'SELECT * FROM quorum.verify()'), qr/lair\.t\|n3/, 'the difference is found');
});

path('repair', qr/apply worker/, sub {
	own_session($n1, 'NONE', "SELECT quorum.resync_table('$_', 'n1', 'n3')") for qw(lair.t lair.parts theirs);
});

path('join', qr/apply worker/, sub {
	my $new = $c->add_node;

	$c->restart($new);
	$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->join_node($new);
});

# One table is created again, and the others get new rows.
path('catch-up', qr/apply worker/, sub {
	my $late = $c->node(4);
	my %missed = map { $_ => 1 } map { glob $_->data_dir . '/pg_quorum/log/log-*' } $n1, $n2, $n3;

	$late->stop('fast');
	$c->wait_for_leader;
	as_mallory($n1, q(ALTER TABLE lair.parts ADD p lair.pair DEFAULT '(1,1)'; CREATE INDEX ON lair.parts (id) WHERE p <> '(2,2)'::lair.pair));
	$c->wait_until('the log that it misses is gone', sub {
		$n1->safe_psql($db, q(INSERT INTO filler (body) SELECT repeat(md5(i::text), 32) FROM generate_series(1, 1024) i;
			TRUNCATE filler;) x 4);
		return !grep { -e } keys %missed;
	});
	$c->restart($late);
	$c->settle;
	my $syncs = sub { scalar(() = slurp_file($late->logfile) =~ /has completed table sync/g) };

	QuorumCluster::poll(sub { $syncs->() >= 2 });
	is($syncs->(), 2, 'it has had a second table sync');
});

$c->schemas_equal('all members have all objects');
{
	local $ENV{PGAPPNAME} = 'own session';
	$c->tables_equal([qw(lair.t lair.parts lair.notes lair.stored theirs)], 'and all rows');
}
is($_->safe_psql($db, q(SELECT count(*) FROM pg_constraint WHERE contypid = 'lair.tell'::regtype AND contype = 'c')),
	1, 'the check of a domain is in force on ' . $_->name) for $c->nodes;

path('tables are removed and dropped', qr/apply worker|pg_quorum trial/, sub {
	as_mallory($n1, q(
		ALTER TABLE lair.parts DETACH PARTITION lair.low;
		SELECT quorum.remove_table('lair.by_domain');
		DROP TABLE lair.parts));
});

# --- the shell command, with the role's operators first in the database's search_path ---

$c->ddl("ALTER DATABASE $db OWNER TO mallory");
as_mallory($n1, qq(
	CREATE FUNCTION lair.current_setting(text) RETURNS text LANGUAGE sql RETURN lair.take('the command', 1)::text;
	CREATE FUNCTION lair.to_regclass(text) RETURNS regclass LANGUAGE sql RETURN lair.take('the command', 1)::oid;
	CREATE FUNCTION lair.concat_ws(text, text, text) RETURNS text LANGUAGE sql RETURN lair.take('the command', 1)::text;
	CREATE FUNCTION lair.round(numeric, int) RETURNS numeric LANGUAGE sql RETURN lair.take('the command', 1);
	ALTER DATABASE $db SET search_path = lair, pg_catalog));
$c->settle;
for my $command (qw(status check))
{
	IPC::Run::run([ 'pg_quorum', '-h', $n1->host, '-p', $n1->port, '-d', $db, $command ], '>', \my $out, '2>', \my $err);
	like($out, $command eq 'status' ? qr/n2/ : qr/\bok\b/, "pg_quorum $command answers") or diag($err);
}
unlike(slurp_file($n1->logfile), qr/probe in the command/, "and calls none of the owner's functions");

# --- the resolver of two-phase commits, whose participant is such a database ---

as_mallory($n1, q(
	CREATE FUNCTION lair.pass(int, pg_prepared_xacts) RETURNS int LANGUAGE sql RETURN $1;
	CREATE FUNCTION lair.finish(int) RETURNS json LANGUAGE sql RETURN NULLIF(lair.take('the resolver', 1), 1)::text::json;
	CREATE AGGREGATE lair.json_agg(pg_prepared_xacts) (sfunc = lair.pass, stype = int, finalfunc = lair.finish)));
own_session($n1, 'NONE', sprintf q(
	CREATE FOREIGN DATA WRAPPER plain;
	CREATE SERVER participant FOREIGN DATA WRAPPER plain OPTIONS (host '%s', port '%d', dbname '%s');
	CREATE USER MAPPING FOR quorum_admin SERVER participant), $n1->host, $n1->port, $db);
is(own_session($n1, 'NONE', 'SELECT detail FROM quorum.prepared_xacts'), '', 'a participant is asked what it has prepared');
unlike(slurp_file($n1->logfile), qr/probe in the resolver/, "with none of its owner's functions");

# --- a path that has no door ---

my @member = (connstr => $n1->connstr($db) . " application_name='pg_quorum test'");
for my $call ("lair.take('no door', 1)", 'lair.inlined(1)', 'lair.definer(1)', "'{1}'::lair.trap[]")
{
	my ($state, undef, $err) = $c->try_sql($n1, "SELECT $call", @member);

	like("$state $err", qr/^42501 .*does not run function lair\./s, "$call is refused in a member's session");
}
unlike(own_session($n1, 'NONE', 'EXPLAIN VERBOSE SELECT lair.inlined(id) FROM public.filler'), qr/inlined\(/,
	'an ordinary session still inlines functions');

done_testing();
