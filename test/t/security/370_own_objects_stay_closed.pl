# Neither default privileges nor a predefined role open an object of the extension: after its
# creation, an update or a restore. Objects, roles and versions are taken from the catalog.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dump = PostgreSQL::Test::Utils::tempdir . '/dump';
my $c = QuorumCluster->new(nodes => 1)->found;
my $node = $c->node(1);

$c->ddl('CREATE ROLE app; CREATE ROLE trusted; CREATE ROLE writer IN ROLE pg_write_all_data, pg_read_all_data; GRANT CREATE ON SCHEMA public TO PUBLIC');

# The changes that a role gets past the check of privileges. A lock can hold up a member only in its replicated database.
my $ALLOWED = q(CREATE FUNCTION pg_temp.allowed(who name) RETURNS SETOF text LANGUAGE plpgsql AS $$
	DECLARE
		statement text;
	BEGIN
		PERFORM set_config('role', who, true);
		FOR statement IN
			SELECT DISTINCT format(form, c.oid::regclass, attname) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid, unnest(ARRAY[
				'DELETE FROM %s WHERE false', 'UPDATE %s SET %I = DEFAULT WHERE false', 'INSERT INTO %s (%I) OVERRIDING SYSTEM VALUE SELECT NULL WHERE false',
				'SELECT FROM %s WHERE false FOR UPDATE', 'TRUNCATE %s', 'LOCK %s']) form
			WHERE (relnamespace = 'quorum'::regnamespace OR relname ^@ 'pg_quorum_') )
			  . q(AND relname <> 'pg_quorum_dump'
				AND attnum > 0 AND pg_column_is_updatable(c.oid, attnum, true)
				AND (attnum = 1 OR has_any_column_privilege(c.oid, 'INSERT, UPDATE')) AND (relkind = 'r' OR form !~ 'TRUNCATE')
				AND (form !~ 'LOCK' OR current_database() = current_setting('quorum.database'))
			UNION ALL
			SELECT format('SELECT setval(%L, 1)', oid::regclass) FROM pg_class WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'S'
		LOOP
			BEGIN
				EXECUTE statement;
				RETURN NEXT statement;
				RAISE insufficient_privilege;
			EXCEPTION WHEN insufficient_privilege THEN
			END;
		END LOOP;
	END $$;);
my $HIDDEN =
  q(SELECT relname FROM pg_class WHERE relname ^@ 'pg_quorum_' AND relrowsecurity ORDER BY 1);

sub check_predefined_roles
{
	my ($database, $when) = @_;
	my ($written, @more) = split /\n/, $node->safe_psql($database, $ALLOWED . q(
		SELECT string_agg(DISTINCT substring(replace(s, 'pg_quorum_', 'quorum.'), 'quorum\.\w+'),
			' ') FROM pg_temp.allowed('app') s;
		SELECT rolname, s FROM pg_roles, pg_temp.allowed(rolname) s
		WHERE (rolname ^@ 'pg_' OR rolname IN ('writer', 'quorum_admin')) AND s NOT IN (SELECT pg_temp.allowed('app'))));

	is($written, 'quorum.saga quorum.saga_retry quorum.saga_step', "$when: any role can write sagas only");
	is("@more", '', "$when: no predefined role can write more");
	is($node->safe_psql($database, q(SELECT rolname, p.oid::regproc FROM pg_roles r, pg_proc p WHERE rolname ^@ 'pg_' AND pronamespace = 'quorum'::regnamespace
		AND has_function_privilege(r.oid, p.oid, 'EXECUTE') AND NOT has_function_privilege('app', p.oid, 'EXECUTE'))),
		'pg_read_all_data|quorum._log_xact_ids', "$when: or call more than a function that reads");
	is($node->safe_psql($database, $HIDDEN), $node->safe_psql($db, $HIDDEN), "$when: the same tables have row-level security") if $database ne $db;
}

# --- default privileges ---

sub defaults { return join '', map { "ALTER DEFAULT PRIVILEGES GRANT ALL ON $_ TO $_[0];" } qw(FUNCTIONS TABLES SEQUENCES TYPES SCHEMAS); }

# All that these roles may do with the extension's objects.
sub rights
{
	return { map { $_ => 1 } split /\n/, $node->safe_psql($_[0], q(
		SELECT rolname || ': ' || what FROM pg_roles r, LATERAL (
			SELECT 'EXECUTE ' || oid::regprocedure FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND has_function_privilege(r.oid, oid, 'EXECUTE')
			UNION ALL
			SELECT privilege_type || ' ' || oid::regclass FROM pg_class, aclexplode(acldefault('r', relowner))
			WHERE relnamespace = 'quorum'::regnamespace AND relkind <> 'i' AND has_table_privilege(r.oid, oid, privilege_type)
			UNION ALL
			SELECT p FROM unnest('{USAGE,CREATE}'::text[]) p WHERE has_schema_privilege(r.oid, 'quorum', p)) x(what)
		WHERE rolname IN ('app', 'trusted', 'quorum_admin', 'pg_monitor'))) };
}
my $standard = rights($db);

sub deviations
{
	my $found = rights($_[0]);

	return join "\n", (map { "+ $_" } grep { !$standard->{$_} } sort keys %$found), (map { "- $_" } grep { !$found->{$_} } sort keys %$standard);
}

sub database
{
	$node->safe_psql($db, "CREATE DATABASE $_[0]");
	$node->safe_psql(@_);
}

my $everything = defaults('app, quorum_admin, pg_monitor, PUBLIC') . 'ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;';
database('created', "$everything CREATE EXTENSION pg_quorum");
is(deviations('created'), '', 'default privileges neither add nor take away');
is($node->safe_psql('created', q(CREATE TABLE t (); SELECT has_table_privilege('app', 't', 'DELETE'))), 't', 'and go on to hold for other objects');

my $on_purpose = "+ trusted: EXECUTE quorum._leases()\n+ trusted: EXECUTE quorum.join_token()\n+ trusted: SELECT quorum.idempotency";
for my $version (QuorumCluster::last_release())
{
	my $name = "from_$version" =~ tr/./_/r;

	database($name, defaults('app') . "CREATE EXTENSION pg_quorum VERSION '$version';
		SET allow_system_table_mods = on; GRANT EXECUTE ON FUNCTION quorum.join_token,
			quorum._leases TO trusted; RESET allow_system_table_mods;
		GRANT SELECT ON quorum.idempotency TO trusted; ALTER EXTENSION pg_quorum UPDATE");
	is(deviations($name), $on_purpose, "after an update from $version only what was granted on purpose is left");
	database("restored_$name", $everything);
	system_or_bail('pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr($name));
	system_or_bail('pg_restore', '-e', '-d', $node->connstr("restored_$name"), $dump);
	is(deviations("restored_$name"), $on_purpose, "and after a restore of that ($version)");
	check_predefined_roles($_, $_) for $name, "restored_$name";
}

# --- the role that has installed the extension ---

my $installer = '"a=""b/c"';
$c->ddl("CREATE ROLE $installer SUPERUSER");
database('installed', "SET ROLE $installer; CREATE EXTENSION pg_quorum VERSION '"
	  . QuorumCluster::last_release() . "';
	GRANT SELECT ON quorum.idempotency TO trusted; ALTER EXTENSION pg_quorum UPDATE");
is(($c->try_sql($node, "DROP ROLE $installer"))[2], '',
	'after an update nothing depends on the installer');
is(deviations('installed'), '+ trusted: SELECT quorum.idempotency',
	'and the privileges are as before');
is(join('', grep { /^(?:GRANT|REVOKE) / && !/ trusted;/ } split /^/,
		(run_command([ 'pg_dump', '-d', $node->connstr('installed') ]))[0]),
	'', 'a dump has no others');

# --- predefined roles ---

check_predefined_roles($db, 'created');
$c->fails_with($node, "BEGIN; SET ROLE writer; $_", '42501', qr/pg_write_all_data.*HINT/s, "refused: $_")
  for 'DELETE FROM quorum.replicated_table', '\copy quorum.replicated_schema FROM /dev/null',
  'WITH d AS (DELETE FROM quorum._version) SELECT',
  'CREATE TEMP VIEW v AS TABLE quorum._version; DELETE FROM v',
  'MERGE INTO pg_quorum__version USING (SELECT) s ON true WHEN MATCHED THEN DELETE';
is(($c->try_sql($node, 'CREATE TABLE t (); GRANT DELETE ON quorum.idempotency TO writer; SET ROLE writer; DELETE FROM t; DELETE FROM quorum.idempotency'))[2],
	'', 'it writes other tables, and what it was granted');

# The id of a lease releases its locks, and the key proves whose a transaction is.
my $lease = $node->safe_psql($db, q(SELECT quorum.lease_open('10 min')));
my $key = $node->safe_psql($db, qq(SELECT quorum.advisory_lock(k, '$lease') FROM unnest('{held,lost}'::text[]) k; SELECT quorum.break_lock('lost', 'test');
	SELECT encode(key, 'hex') FROM quorum.token_key)) =~ s/.*\n//sr;
my $showing = qq(SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class WHERE relnamespace = 'quorum'::regnamespace
	AND CASE WHEN to_regclass('pg_quorum_' || relname) IS NOT NULL
		THEN query_to_xml(format('SELECT t::text FROM %s t', oid::regclass), true, true,
			'')::text ~ '$lease|$key' END);
is($node->safe_psql($db, $showing), 'lock_grant lock_lease lock_loss token_key', 'some tables have the id of a lease, or the key of tokens');
is($node->safe_psql($db, "SET ROLE pg_read_all_data; $showing"), '', 'pg_read_all_data finds neither');
$c->ddl('CREATE ROLE backup LOGIN IN ROLE pg_read_all_data');
command_like([ 'pg_dump', '-U', 'backup', '-d', $node->connstr($db) ],
	qr/^COPY pg_catalog.pg_quorum_dump .*dump complete/ms, 'and still dumps the database');

# --- the extension's roles ---

my $PASSWORD = q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member');
my $password = $c->wait_until('members have their role', sub { $c->ask($node, $PASSWORD) });
for my $database ($db, 'created')
{
	$node->safe_psql($database, q(ALTER ROLE quorum_member WITH SUPERUSER LOGIN PASSWORD 'of another cluster'));
	is($c->ask($node, $PASSWORD), $password, "a script of pg_dumpall in database $database does not lock the members out");
}
$c->fails_with($node, $_, '55006', qr/HINT/, "refused: $_") for 'DROP ROLE trusted, quorum_member', map { "ALTER ROLE quorum_$_ RENAME TO other" } qw(member admin);

# --- health ---

sub health_after
{
	my ($grant, $insists) = (@_, 'on');

	return $node->safe_psql($db, "BEGIN; SET LOCAL allow_system_table_mods = $insists; GRANT $grant;
		SELECT state, detail FROM quorum.health WHERE check_name = 'privileges'; ROLLBACK");
}

is(health_after($_, 'off'), '', "skipped by default: GRANT $_")
  for 'EXECUTE ON FUNCTION quorum.join_token TO app', 'UPDATE (owner) ON quorum.saga TO app',
  'CREATE ON SCHEMA public, quorum TO app';
like(health_after('EXECUTE ON FUNCTION quorum.alter_member TO app'), qr/^warning/,
	'changing the members counts as a superuser\'s access');
is(health_after($_), '', "health accepts GRANT $_")
  for 'SELECT ON ALL TABLES IN SCHEMA quorum TO app', 'EXECUTE ON FUNCTION quorum.verify, quorum._leases, quorum.next_id TO app', 'quorum_admin TO app';
like(health_after($_->[0]), qr/^warning\|.*$_->[1]/, "health names GRANT $_->[0]")
  for [ 'EXECUTE ON FUNCTION quorum.join_token TO app', 'app has EXECUTE on .*join_token' ],
  [ 'EXECUTE ON FUNCTION quorum._submit_statement TO PUBLIC', 'PUBLIC has EXECUTE on .*_submit_statement' ],
  [ 'DELETE ON quorum.replicated_table TO app', 'DELETE on .*replicated_table' ], [ 'UPDATE (owner) ON quorum.saga TO app', 'UPDATE on .*owner' ],
  [ 'EXECUTE ON FUNCTION pg_read_binary_file(text) TO app', 'EXECUTE on .*pg_read_binary_file' ],
  [ 'ALTER SYSTEM ON PARAMETER quorum.secret_file TO app', 'ALTER SYSTEM on .*secret_file' ],
  [ 'CREATE ON SCHEMA quorum TO app', 'CREATE on schema quorum' ], [ 'ALL ON ALL FUNCTIONS IN SCHEMA quorum TO app', 'and \d+ more' ];

# --- what a client can choose ---

$c->fails_with($node, q(CREATE SEQUENCE closed; SET ROLE app;
	CREATE FUNCTION pick(regclass, text) RETURNS regclass RETURN 'closed'::regclass;
	CREATE AGGREGATE draw(text) (SFUNC = pick, STYPE = regclass, FINALFUNC = quorum.nextval);
	SELECT draw('x' COLLATE "C")), '42501', qr/for sequence closed/, 'a collation lends no right to a sequence');

$c->ddl('ALTER ROLE app LOGIN; ALTER ROLE trusted LOGIN; GRANT quorum_admin TO trusted; GRANT SELECT ON t TO PUBLIC');
for ([ 'app', 'off|1' ], [ 'trusted', 'on|0' ])
{
	local @ENV{qw(PGUSER PGAPPNAME)} = ($_->[0], 'pg_quorum dump');
	is(($c->try_sql($node, q(BEGIN READ ONLY; LOCK public.t IN ACCESS SHARE MODE;
		SELECT current_setting('quorum.own_process'), count(*) FROM pg_locks WHERE relation = 'public.t'::regclass)))[1], $_->[1],
		"a member's application_name counts only with quorum_admin: $_->[0]");
}

my $token = $node->safe_psql($db, 'SELECT quorum.join_token()');
my $offset = -s $node->logfile;
for my $break ("\n", "\r\n  ", '\n', "'\n'", "' || E'", "\xc2\xa0", '"', "+\n ")
{
	$c->try_sql($node, sprintf "SET log_statement = 'all'; SELECT quorum.join_cluster('%s', E'%s')", $c->address($node), $token =~ s/^.{$_}\K/$break/r) for 2, 5, 20;
}
my $log = slurp_file($node->logfile, $offset);
is(scalar(() = $log =~ /statement: +SELECT quorum.join_cluster/gi), 24, 'calls with a token in two pieces are logged');
is(scalar(grep { index($log, $_) >= 0 } substr($token, 6, 12), substr($token, -12)), 0, 'without either piece');

$node->stop('immediate');
done_testing();
