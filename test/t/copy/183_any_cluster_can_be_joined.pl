# Whatever a cluster holds, and whatever the settings of either side, an empty server can join:
# a join copies and does not judge. An attempt that fails leaves nothing, and says why.
#
# Set-up: quorum.database, for a name that pg_dump has to quote.
# Set-up: client_encoding, timezone, datestyle, intervalstyle, to differ between the servers.
# Set-up: quote_all_identifiers, array_nulls, xmloption, to differ as well.
# Set-up: max_locks_per_transaction, max_connections, for a small lock table.
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: replicate_ddl = off, for what only one member has.
use strict;
use warnings;

use MemberDiff;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB = 'shop-prod';
my $c = QuorumCluster->new(nodes => 0, conf => "quorum.database = '$db'\nquorum.max_log_size = '16MB'\n");

# The test's own sessions print alike on all servers.
$ENV{PGCLIENTENCODING} = 'UTF8';
my $plain = $ENV{PGOPTIONS} = '-c timezone=UTC -c datestyle=ISO -c intervalstyle=postgres -c quote_all_identifiers=off';

sub new_server
{
	my ($conf) = @_;
	my $node = $c->add_node(conf => $conf, init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ]);

	$node->start;
	$node->safe_psql('postgres', qq(CREATE DATABASE "$db"));
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$node->restart;
	return $node;
}

my $one = new_server("timezone = 'Europe/Berlin'\nclient_encoding = LATIN9\ndatestyle = 'German'\n");
my $has_timeout = $one->safe_psql($db, q(SELECT count(*) FROM pg_settings WHERE name = 'transaction_timeout'));

$one->safe_psql($db, <<'SQL');
	CREATE ROLE cook;
	CREATE TYPE course AS ENUM ('entrée', 'dessert');
	CREATE TYPE portion AS (name text, cooked interval, price money, tags text[], note xml);
	CREATE TABLE dish (name text PRIMARY KEY DEFAULT 'crème', course course);
	CREATE TABLE "mené" (id int PRIMARY KEY, portion portion);
	INSERT INTO dish VALUES ('crème', 'entrée');
	INSERT INTO "mené" VALUES (1, ('brûlée', '-1 day +2 hours', 12.5, '{NULL,"NULL"}', 'no <b>document</b>'));
	ALTER TABLE dish OWNER TO cook;
	CREATE VIEW dishes AS SELECT name FROM dish;
	CREATE FUNCTION script() RETURNS text LANGUAGE sql AS $$SELECT '
\encoding SQL_ASCII
\connect -reuse-previous=on "dbname=''shop-prod''"
'$$;
	ALTER DATABASE "shop-prod" SET work_mem = '5MB';

	CREATE TABLE parent (id int PRIMARY KEY);
	CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent, place int UNIQUE DEFERRABLE);
	CREATE TABLE event (at timestamptz PRIMARY KEY, parent int REFERENCES parent) PARTITION BY RANGE (at);
	CREATE TABLE event_2024 PARTITION OF event FOR VALUES FROM ('2024-01-01 00:00+01') TO ('2025-01-01 00:00+01');
	CREATE VIEW events AS SELECT * FROM event;
	CREATE TABLE drink (name text);
	CREATE TABLE wine (year int) INHERITS (drink);
	ALTER TABLE drink ADD note text COLLATE "C", ALTER note SET STORAGE EXTERNAL;
	INSERT INTO wine VALUES ('red', 2020, 'dry');
	CREATE TABLE sweet (id int GENERATED ALWAYS AS IDENTITY, name text NOT NULL, recipe text);
	CREATE TABLE sweet_copy (LIKE sweet INCLUDING ALL);
	CREATE TABLE cake () INHERITS (sweet);
	CREATE TABLE tart () INHERITS (cake);
	ALTER TABLE ONLY sweet ALTER recipe SET STORAGE EXTERNAL, ALTER recipe SET COMPRESSION pglz;
	DO $$ BEGIN ALTER TABLE cake ALTER name DROP NOT NULL; EXCEPTION WHEN invalid_table_definition THEN END $$;	-- not from 18 on
	CREATE UNIQUE INDEX by_name ON sweet_copy (name);
	ALTER TABLE sweet_copy REPLICA IDENTITY USING INDEX by_name;
	DROP INDEX by_name;
	CREATE DOMAIN grams AS int DEFAULT 100;
	CREATE DOMAIN pinch AS grams;
	ALTER DOMAIN pinch DROP DEFAULT;
	CREATE TABLE no_partitions (id int PRIMARY KEY) PARTITION BY LIST (id);

	CREATE FUNCTION day_of(timestamptz) RETURNS date LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1::date; END';
	CREATE FUNCTION per_hour(timestamptz) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
		'BEGIN RETURN 24 / extract(hour FROM $1)::int; END';
	CREATE TABLE visit (id int PRIMARY KEY, at timestamptz);
	CREATE UNIQUE INDEX one_a_day ON visit (day_of(at));
	CREATE INDEX by_hour ON visit (per_hour(at));
	CREATE TABLE shift (id int PRIMARY KEY, at timestamptz CHECK (extract(hour FROM at) = 15));
	INSERT INTO visit VALUES (1, '2024-03-01 15:00+00'), (2, '2024-03-02 10:00+00');
	INSERT INTO shift VALUES (1, '2024-03-01 15:00+00');
	CREATE TABLE filler (id int PRIMARY KEY, body text);
SQL
$one->safe_psql($db, 'SELECT quorum.create_cluster()');
$c->wait_for_leader;
$c->ddl(q(
	SELECT quorum.add_database();
	SET session_replication_role = replica;
	INSERT INTO child VALUES (1, 404, 7), (2, 404, 7);
	INSERT INTO event VALUES ('2024-06-01 12:00+00', 404);
	RESET session_replication_role;
	CREATE EXTENSION furnished VERSION '2';
	DELETE FROM unit WHERE name = 'ell';
	INSERT INTO unit (name, symbol) VALUES ('inch', 'in');
	CREATE UNIQUE INDEX ON unit (symbol);
	GRANT SELECT ON unit TO cook;
	CREATE TABLE measure (id int PRIMARY KEY, symbol text REFERENCES unit (symbol));

	CREATE ROLE chef;
	GRANT pg_monitor TO chef WITH ADMIN OPTION;
	SET ROLE chef;
	GRANT pg_monitor TO cook;
	RESET ROLE;
	GRANT pg_read_all_stats TO pg_signal_backend;
	GRANT SET ON PARAMETER log_statement TO chef;
	ALTER DATABASE "shop-prod" OWNER TO chef;
	ALTER DATABASE "shop-prod" CONNECTION LIMIT 90;
	SET ROLE chef;
	CREATE EXTENSION tcn;
	COMMENT ON EXTENSION tcn IS 'of the chef';
	RESET ROLE;
	CREATE ROLE installer SUPERUSER;
	SET ROLE installer;
	CREATE EXTENSION seg;
	RESET ROLE;
	CREATE EXTENSION lo;
	ALTER FUNCTION seg_size OWNER TO cook;
	ALTER TABLE unit OWNER TO chef;
	REVOKE TEMPORARY ON DATABASE "shop-prod" FROM PUBLIC;
	COMMENT ON DATABASE "shop-prod" IS 'of the cluster';
	ALTER ROLE CURRENT_USER IN DATABASE "shop-prod" SET lock_timeout = '1h';
	ALTER SCHEMA public OWNER TO chef;
	GRANT CREATE ON SCHEMA public TO cook;
	COMMENT ON SCHEMA public IS 'of the cluster';
	GRANT EXECUTE ON FUNCTION pg_stat_reset() TO cook;
	ALTER DEFAULT PRIVILEGES GRANT USAGE ON TYPES TO cook;
	GRANT SELECT ON filler, wine TO cook;
	COMMENT ON TABLE filler IS 'of the cluster';

	CREATE ROLE waiter; CREATE ROLE guest; CREATE SCHEMA cellar; CREATE TABLE cellar.cask ();
	GRANT USAGE ON SCHEMA cellar TO waiter WITH GRANT OPTION;
	GRANT SELECT ON wine, child, cellar.cask TO waiter WITH GRANT OPTION;
	CREATE TYPE cellar.grape AS ENUM (); CREATE SEQUENCE cellar.vintage; CREATE PROCEDURE cellar.press(cellar.grape) LANGUAGE sql AS '';
	CREATE ROLE heir;
	GRANT USAGE ON SCHEMA cellar TO heir WITH GRANT OPTION;
	GRANT ALL ON TYPE cellar.grape TO waiter, heir WITH GRANT OPTION;
	GRANT ALL ON SEQUENCE cellar.vintage TO waiter WITH GRANT OPTION;
	GRANT ALL ON PROCEDURE cellar.press TO waiter WITH GRANT OPTION;
	SET ROLE heir;
	GRANT USAGE ON SCHEMA cellar TO guest;
	GRANT ALL ON TYPE cellar.grape TO guest;
	RESET ROLE;
	ALTER ROLE heir SUPERUSER;
	GRANT EXECUTE ON FUNCTION pg_stat_reset() TO waiter WITH GRANT OPTION;
	GRANT SET ON PARAMETER log_statement TO waiter WITH GRANT OPTION;
	GRANT CREATE ON DATABASE "shop-prod" TO waiter WITH GRANT OPTION;
	SET ROLE waiter;
	GRANT SELECT ON wine, cellar.cask TO guest;
	GRANT ALL ON TYPE cellar.grape TO guest;
	GRANT USAGE ON SEQUENCE cellar.vintage TO guest WITH GRANT OPTION;
	GRANT ALL ON PROCEDURE cellar.press TO guest;
	GRANT SELECT (id) ON child TO guest;
	GRANT EXECUTE ON FUNCTION pg_stat_reset() TO guest;
	GRANT SET ON PARAMETER log_statement TO guest;
	GRANT CREATE ON DATABASE "shop-prod" TO guest;
	RESET ROLE;
	REVOKE USAGE ON SCHEMA cellar FROM waiter;
));
my @tables = ('dish', '"mené"', qw(wine child event visit shift unit factor));

sub invalid_indexes
{
	return $_[0]->safe_psql($db, q(SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY indexrelid::regclass::text)
		FROM pg_index WHERE NOT indisvalid));
}

# --- a server whose every setting differs ---

my $two = new_server(
	"timezone = 'Asia/Tokyo'\nclient_encoding = LATIN1\ndatestyle = 'SQL, DMY'\nintervalstyle = sql_standard\n" .
	  "quote_all_identifiers = on\narray_nulls = off\nxmloption = document\n");

# It has one of the tables, which is compared with the cluster's.
$two->safe_psql($db, q(
	CREATE TABLE parent (id int PRIMARY KEY);
	CREATE TABLE event (at timestamptz PRIMARY KEY, parent int REFERENCES parent) PARTITION BY RANGE (at);
	CREATE TABLE event_2024 PARTITION OF event FOR VALUES FROM ('2024-01-01 00:00+01') TO ('2025-01-01 00:00+01');
));

# And two of the extensions, with other owners.
$two->safe_psql($db, 'CREATE ROLE installer SUPERUSER; SET ROLE installer; CREATE EXTENSION tcn; CREATE EXTENSION lo');
my $join = $c->join_sql($one);
if ($has_timeout)
{
	$_->safe_psql($db, q(ALTER SYSTEM SET transaction_timeout = '200ms'; SELECT pg_reload_conf())) for $one, $two;
	$plain = "$plain -c transaction_timeout=0";
}
{
	delete local $ENV{PGOPTIONS};
	my ($state, undef, $err) = $c->try_sql($two, $join);

	is($state, '', 'it joins') or die $err;
}
$ENV{PGOPTIONS} = $plain;
$c->settle;
is($two->safe_psql($db, 'SELECT attempts FROM quorum.join_progress'), '1', 'at the first attempt');
is($two->safe_psql($db, 'SELECT name, course, (portion).name FROM dish, "mené"'), 'crème|entrée|brûlée', 'text is as it was');
$c->tables_equal(\@tables, 'so are all rows');
is($two->safe_psql($db, 'SELECT script()'), $one->safe_psql($db, 'SELECT script()'), 'and a text that looks like commands of psql');
is($two->safe_psql($db, 'SHOW work_mem'), '5MB', 'the settings of the database have come');
is($two->safe_psql($db, 'SELECT count(*) FROM pg_constraint WHERE NOT convalidated'), '0', 'constraints are valid, as at the source');
$c->fails_with($two, 'INSERT INTO child VALUES (3, 404, 8)', '23503', undef, 'and hold for new rows');

is(invalid_indexes($two), 'by_hour one_a_day', 'indexes that cannot be built here are invalid');
like(slurp_file($two->logfile), qr/WARNING:  index "$_" is marked invalid on this member/, "with a warning: $_") for qw(by_hour one_a_day);
$c->fails_with($two, q(INSERT INTO visit VALUES (3, '2024-03-02 11:00+00')), '23505', undef, 'the unique one still refuses duplicates');

is($two->safe_psql($db, q(SELECT extversion FROM pg_extension WHERE extname = 'furnished')), '2', 'an extension has the version of the cluster');
is($two->safe_psql($db, q(SELECT extowner::regrole, refobjid::regrole FROM pg_extension JOIN pg_shdepend ON objid = oid WHERE extname = 'tcn')),
	'chef|chef', 'and its owner');
my $owners = q(SELECT pg_describe_object(classid, objid, 0), refobjid::regrole FROM pg_shdepend WHERE deptype = 'o'
	AND (classid, objid) IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e') AND dbid <> 0 ORDER BY 1);
my $of_extensions = 'SELECT extname, extowner::regrole, refobjid::regrole FROM pg_extension LEFT JOIN pg_shdepend ON objid = oid ORDER BY 1';
is($two->safe_psql($db, $of_extensions), $one->safe_psql($db, $of_extensions), 'so have all, also those that it had before');
is($two->safe_psql($db, $owners), $one->safe_psql($db, $owners), 'its objects have their owners');
$two->safe_psql($db, q(INSERT INTO unit (name) VALUES ('yard'); DELETE FROM factor WHERE unit = 2));
$c->settle;
$c->tables_equal([qw(unit factor)], 'and its tables are replicated');

my $of_guest = q(SELECT has_table_privilege('guest', 'wine', 'SELECT'), has_column_privilege('guest', 'child', 'id', 'SELECT'),
	has_function_privilege('guest', 'pg_stat_reset()', 'EXECUTE'), has_parameter_privilege('guest', 'log_statement', 'SET'),
	has_database_privilege('guest', current_database(), 'CREATE'), has_table_privilege('guest', 'cellar.cask', 'SELECT'));
is($two->safe_psql($db, $of_guest), 't|t|t|t|t|t', 'privileges that were passed on have come');
my $of_cellar = q(SELECT nspowner::regrole, nspacl, relname, relowner::regrole, relacl, typowner::regrole, typacl, proowner::regrole, proacl
	FROM pg_namespace n, pg_class, pg_type, pg_proc WHERE (nspname, relnamespace, typname, proname) = ('cellar', n.oid, 'grape', 'press') ORDER BY relname);
is($two->safe_psql($db, $of_cellar), $one->safe_psql($db, $of_cellar), 'also from a role that has lost the schema, or become a superuser');
$c->ddl(q(SET ROLE waiter; REVOKE SELECT (id) ON child FROM guest; RESET ROLE; REVOKE SELECT ON wine, cellar.cask FROM waiter CASCADE;
	REVOKE ALL ON FUNCTION pg_stat_reset() FROM waiter CASCADE; REVOKE ALL ON PARAMETER log_statement FROM waiter CASCADE;
	REVOKE ALL ON DATABASE "shop-prod" FROM waiter CASCADE));
is($two->safe_psql($db, $of_guest), 'f|f|f|f|f|f', 'and end with those of their grantor');
$c->ddl('DROP SCHEMA cellar CASCADE');

# --- repair ---

for my $table ('dish', '"mené"', 'event')
{
	my ($state, undef, $err) = $c->try_sql($two, qq(SELECT quorum.resync_table('$table', 'n1')));

	is($state, '', "repair of $table") or diag($err);
}
$c->settle;
$c->tables_equal(\@tables, 'changes nothing');

$c->ddl('DELETE FROM visit WHERE id = 1');
$c->only_on($two, 'REINDEX TABLE visit');
$c->schemas_equal('after REINDEX the schemas are equal');
is(join("\n", MemberDiff->new($c)->schema), '', 'and so are the privileges and settings of what was there before');

# --- a rebuild ---

is(($c->try_sql($two, 'SELECT quorum.rebuild()'))[0], '', 'such a member can be rebuilt');
$c->settle;
$c->tables_equal(\@tables, 'it has the same rows then');
$c->schemas_equal('and the same schema');

# --- attempts that fail, from alternating sources ---

my $three = new_server("timezone = 'Asia/Tokyo'\nclient_encoding = LATIN1\n");
$three->append_conf('postgresql.conf', "max_locks_per_transaction = 10\nmax_connections = 10\n");
$three->restart;

# All that the server has, with the rows of the extension's tables. The role is the extension's own.
sub contents
{
	my ($node) = @_;
	my ($dump) = run_command([ 'pg_dumpall', '--schema-only', '-d', $node->connstr($db) ]);
	my @state = split /\n/, $node->safe_psql($db, 'SELECT rel FROM quorum._state_table ORDER BY rel::text');

	return join "\n", (grep { !/^\\(?:un)?restrict|quorum_member/ } split /\n/, $dump),
	  $node->safe_psql($db, join ';', 'SET quorum.allow_stale_state = on', map { "SELECT '$_', count(*) FROM $_" } @state);
}

$three->safe_psql($db, q(
	CREATE TABLE filler (id int PRIMARY KEY, body text);
	CREATE FUNCTION day_of(timestamptz) RETURNS date LANGUAGE sql IMMUTABLE RETURN date '2000-01-01';
	ALTER DEFAULT PRIVILEGES GRANT USAGE ON TYPES TO pg_monitor;
	CREATE TABLE obstacle ();
	CREATE FUNCTION obstruct() RETURNS event_trigger LANGUAGE plpgsql AS $$
	BEGIN
		IF EXISTS (SELECT FROM public.obstacle) AND tg_tag = 'ALTER TABLE' AND
			EXISTS (SELECT FROM pg_constraint WHERE conrelid = to_regclass('public.measure') AND contype = 'f') THEN
			RAISE 'obstructed in attempt %', (SELECT attempts FROM quorum.join_progress);
		END IF;
	END $$;
	CREATE EVENT TRIGGER obstruct ON ddl_command_end EXECUTE FUNCTION obstruct();
	ALTER EVENT TRIGGER obstruct ENABLE ALWAYS;
	INSERT INTO obstacle DEFAULT VALUES;
));
my $before = contents($three);
# two copies
my ($state, undef, $err) = $c->try_sql($three, $join, timeout => 5 * $QuorumCluster::PATIENCE_S);
is($state, '55000', 'the call gives up, although no two errors read the same');
like($err, qr/ERROR:  55000: the copy keeps failing: [^\n]*obstructed in attempt 1\b/, 'with the first cause');
my $after;
QuorumCluster::poll(sub { ($after = eval { contents($three) } // $@) eq $before });
is($after, $before, 'a failed attempt leaves nothing behind');

# --- many tables, and a small lock table ---

$three->stop;
$c->ddl(q(ALTER TYPE course ADD VALUE 'soupe';) . join '', map {
	"BEGIN;\n" . join('', map { "CREATE TABLE many_$_ (id serial PRIMARY KEY, v text);\n" } $_ * 50 + 1 .. $_ * 50 + 50) . "COMMIT;\n"
} 0 .. 9);
$c->ddl(q(INSERT INTO many_500 (v) VALUES ('crème')));
$three->start;
$three->safe_psql($db, 'DELETE FROM obstacle');
$three->reload;
$c->wait_until('it joins once the cause is gone', sub { $c->ask($three, 'SELECT role FROM quorum.status') eq 'follower' }, 3 * $QuorumCluster::PATIENCE_S);
unlike(slurp_file($three->logfile), qr/out of shared memory/, '500 tables fit a small lock table');
$c->only_on($three, 'DROP EVENT TRIGGER obstruct; DROP FUNCTION obstruct; DROP TABLE obstacle');
$c->settle;
$c->tables_equal([ @tables, 'many_500' ], 'all rows have come');
$c->schemas_equal('and the schema of the last attempt');
is($one->safe_psql($db, q(BEGIN; SELECT count(*) > 500 FROM quorum._sequence_positions();
	SELECT count(*) < 50 FROM pg_locks WHERE pid = pg_backend_pid())), "t\nt", 'a source does not keep its sequences locked');

is(($c->try_sql($three, 'SELECT quorum.rebuild()', timeout => 3 * $QuorumCluster::PATIENCE_S))[0], '', 'a rebuild of them fits it too');
$c->settle;
$c->schemas_equal('and gives the same schema');

# --- catching up ---

$two->stop;
$one->safe_psql($db, q(INSERT INTO dish VALUES ('pâté', 'entrée'); INSERT INTO visit VALUES (1, '2024-03-01 15:00+00')));
$one->safe_psql($db, 'CREATE EXTENSION scripted');
$one->safe_psql($db, q(CREATE TABLE wide (body text); CREATE INDEX by_body ON wide (body);
	INSERT INTO wide VALUES (repeat('x', 5000)); ALTER TABLE wide ALTER body SET STORAGE EXTERNAL));
$one->safe_psql($db, q(INSERT INTO wide SELECT g FROM generate_series(1, 20000) g));    # too many to load in place
my %missed = map { $_ => 1 } map { glob $_->data_dir . '/pg_quorum/log/log-*' } $one, $three;
$one->safe_psql($db, q(INSERT INTO filler SELECT i, repeat(md5(i::text), 32) FROM generate_series(1, 4096) i; TRUNCATE filler;) x 12);
$c->wait_until('the log is cut', sub { !grep { -e } keys %missed });
$two->start;
$c->wait_until('it catches up', sub { $c->ask($two, 'SELECT phase FROM quorum.join_progress') eq 'done' }, 3 * $QuorumCluster::PATIENCE_S);
$c->settle;
$c->tables_equal([ @tables, qw(config history) ], 'a member that fell behind has the same rows');
is(invalid_indexes($two), 'by_body by_hour', 'and an index whose key is too large, or whose function fails there, is invalid');

done_testing();
