# The owner of the database, who is no superuser, gives it settings that would stop any program.
# The extension's processes and its sessions on other members do not inherit them.
#
# Set-up: synchronous_standby_names, naming a standby that is never there.
# Set-up: replicate_ddl = off, to damage one member.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;

# The database's value, and the one by which this test's own sessions override it.
my %settings = (
	role => [qw(app none)],
	search_path => [qw(nowhere public)],
	default_transaction_read_only => [qw(on off)],
	default_transaction_isolation => [ 'serializable', 'read\ committed' ],
	statement_timeout => [qw(1 0)],
	lock_timeout => [qw(1 0)],
	idle_session_timeout => [qw(1 0)],
	idle_in_transaction_session_timeout => [qw(1 0)],
	local_preload_libraries => [ 'missing', '' ],
	exit_on_error => [qw(on off)],
	client_encoding => [qw(LATIN1 UTF8)],
	standard_conforming_strings => [qw(off on)],
	array_nulls => [qw(off on)],
	transform_null_equals => [qw(on off)],
	quote_all_identifiers => [qw(on off)],
	DateStyle => [qw(German ISO)],
	synchronous_commit => [qw(remote_apply local)],
	'quorum.idempotency_key' => [ 'once', '' ],
	'quorum.read_consistency' => [qw(strong eventual)],
	'quorum.commit_timeout' => [qw(1 30000)]);
$ENV{PGOPTIONS} = join ' ', map { "-c $_=$settings{$_}[1]" } sort keys %settings;

# Servers get their environment from the test.
sub start
{
	my ($c, @nodes) = @_;

	delete local $ENV{PGOPTIONS};
	$c->restart(@nodes);
}

my $c = QuorumCluster->new(nodes => 0, conf => "synchronous_standby_names = 'absent'\n");
my ($n1, $n2, $n3) = map { $c->add_node(init => [ extra => [qw(--encoding UTF8 --locale C)] ]) } 1 .. 3;

start($c, $n1, $n2, $n3);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $c->nodes;
$n1->safe_psql($db, 'SELECT quorum.create_cluster()');
$c->wait_for_leader($n1);
$c->join_node($n2);
$n1->safe_psql($db, qq(
	SELECT quorum.add_database();
	CREATE ROLE app LOGIN;
	ALTER DATABASE $db OWNER TO app;
	SET ROLE app;
	CREATE TABLE t (id int PRIMARY KEY, body text DEFAULT U&'\\20ac\\\\', days date[] DEFAULT '{2026-01-02,NULL}');
	CREATE FUNCTION step(ctx jsonb) RETURNS jsonb LANGUAGE sql RETURN to_jsonb(current_user);
	INSERT INTO t VALUES (1);) . join '', map { "ALTER DATABASE $db SET $_ = '$settings{$_}[0]';" } sort keys %settings);
$c->settle($n1, $n2);

$_->stop('fast') for $n1, $n2;
start($c, $n1, $n2);
$c->wait_for_leader($n1, $n2);
$_->safe_psql($db, 'INSERT INTO t VALUES (' . $_->port . ')') for $n1, $n2;
$c->settle($n1, $n2);
$c->tables_equal('t', 'restarted members apply the log', $n1, $n2);

# PostgreSQL does not check the encoding of a connection's options, so any role can store such bytes.
{
	local $ENV{PGOPTIONS} = "$ENV{PGOPTIONS} -c app.x=caf\xe9 -c quorum.idempotency_key=caf\xe9";

	$n1->safe_psql($db,
		q(SELECT set_config('quorum.idempotency_key', current_setting('app.x'), false);
		INSERT INTO t VALUES (2, current_setting('app.x')); SET quorum.idempotency_key = '';
		SELECT quorum.election_campaign(x, x, lease => quorum.lease_open('1 h', x)) FROM current_setting('app.x') x), extra_params => [ '-U', 'app' ]);
	$n1->safe_psql($db, q(SET quorum.idempotency_key = ''; CREATE TABLE odd_key (k text PRIMARY KEY); INSERT INTO odd_key VALUES (current_setting('app.x'));
		CREATE TABLE odd AS SELECT x::name, to_json(x), to_jsonb(x), ARRAY[x] FROM current_setting('app.x') x),
		extra_params => [ '-U', 'app' ]);
	for my $case ([ 'name', q(DO $$ BEGIN EXECUTE format('CREATE TABLE %I ()', current_setting('app.x')); END $$) ],
		[ 'saga', q(SELECT quorum.start_saga('odd', '{NULL}', input => to_jsonb(current_setting('app.x')))) ])
	{
		is(($c->try_sql($n1, "SET quorum.idempotency_key = ''; $case->[1]", extra_params => [ '-U', 'app' ]))[0], '22021', "a $case->[0] that a dump could not carry is refused");
	}
}

# Its text would exceed a gigabyte.
my $huge = '(SELECT jsonb_agg(1e131071) FROM generate_series(1, 8300))';
$n1->safe_psql($db, "CREATE TABLE huge AS SELECT $huge AS j");

$c->join_node($n3);
$c->settle;
is($n3->safe_psql($db, 'SELECT textsend(concat(body, key, value)) FROM t, quorum.idempotency, quorum.election_value WHERE id = 2'), '\x' . '636166e9' x 3,
	'text is copied as it is');
$c->tables_equal('odd', 'also within other types');
is($n3->safe_psql($db, "SELECT j = $huge FROM huge"), 't', 'and so is a value that cannot be printed');
$c->ddl('DELETE FROM t WHERE id = 2; DELETE FROM quorum.idempotency; DROP TABLE huge');
$c->tables_equal('t', 'a server joins');

$n1->safe_psql($db, $_) for 'ALTER TABLE t ADD n int CHECK (n > 0)', q(CREATE INDEX CONCURRENTLY ON t (id) WHERE days <> '{NULL}'),
  'SET quorum.apply_ahead_size = 0; UPDATE t SET n = 1';
$c->settle;
$c->comes_to_be($_, 'SELECT count(*) FROM quorum.index_job', 0, $_->name . ' builds an index') for $n2, $n3;
$c->schemas_equal('schema statements are tried and applied');

$c->behind_the_back($n2, 'DELETE FROM t WHERE id = 1');
like($n1->safe_psql($db, q(SELECT * FROM quorum.verify('t'))), qr/t\|n2/, 'verify finds a difference');
$n1->safe_psql($db, q(SELECT quorum.resync_table('t', 'n1', 'n2')));
$c->tables_equal('t', 'it is repaired');

# One member can neither print nor read the value of this table.
$c->ddl(q(CREATE TYPE mood AS ENUM ('odd'); CREATE TABLE moody (m mood); INSERT INTO moody VALUES ('odd')));
$c->only_on($n2, 'DELETE FROM pg_enum');
is($n1->safe_psql($db, q(SELECT table_name, node_name, detail ~ 'enum' FROM quorum.verify() WHERE digest IS NULL AND table_name ^@ 'public')),
	'public.moody|n2|t', 'a table without a digest, or with invalid bytes in its key, costs no other its own');
$c->fails_with($n2, q(SELECT quorum.resync_table('moody', 'n1')), '55000', qr/could not be repaired/, 'a repair fails while it copies');
$c->ddl('DROP TABLE moody; DROP TYPE mood');
unlike(slurp_file($n2->logfile), qr/could not apply entry/, 'and its member goes on applying');

$n1->safe_psql($db, q(SELECT quorum.register_set('r', '1')));
is($n2->safe_psql($db, q(SELECT value FROM quorum.register_get('r'))), 1, 'registers work');

$n1->safe_psql($db, q(CREATE TABLE a (id int PRIMARY KEY, day date); SELECT quorum.add_table('a', asynchronous => true);
	INSERT INTO a VALUES (1, '2026-01-02')));
$c->comes_to_be($n3, 'SELECT day FROM a', '2026-01-02', 'changes of asynchronous tables are merged');

# A saga runs with its owner's settings, as far as they let it be that owner's and commit.
$n1->safe_psql($db, qq(ALTER DATABASE $db RESET quorum.commit_timeout; ALTER DATABASE $db RESET lock_timeout; ALTER DATABASE $db RESET statement_timeout;
	CREATE ROLE clerk LOGIN IN ROLE app; SET ROLE clerk; SELECT quorum.start_saga('s', '{step, step}')));
$c->comes_to_be($n1, q(SELECT string_agg(result::text, ' ') FROM quorum.saga_step), '"clerk" "clerk"', 'a saga runs as its owner');

# The guard does not see built-in functions, so no name in the code around a step may be found on that path.
$c->ddl(q(SET ROLE app; CREATE SCHEMA nowhere; GRANT USAGE ON SCHEMA nowhere TO PUBLIC;
	CREATE DOMAIN nowhere.text AS pg_catalog.text CHECK (false); CREATE DOMAIN nowhere.jsonb AS pg_catalog.jsonb CHECK (false);
	CREATE OPERATOR nowhere.= (LEFTARG = text, RIGHTARG = text, FUNCTION = textne);) . "ALTER DATABASE $db SET search_path = nowhere, pg_catalog");
$n1->safe_psql($db, q(SELECT quorum.start_saga('root', '{step}')));
$c->comes_to_be($n1, q(SELECT s.state, t.state, result FROM quorum.saga s JOIN quorum.saga_step t ON saga = name WHERE name = 'root'), 'done|done|"app"',
	"a superuser's saga uses no types or operators of the database's owner");

# No server reads a time with this offset.
$n1->safe_psql($db, q(SELECT quorum.register_delete('r')));
$c->comes_to_be($n1, q(SET TimeZone = 'X+16'; SELECT quorum._register_purge('0'); SELECT count(*) FROM quorum.register WHERE name = 'r'), "\n0",
	'nor the questions that purge registers');

$c->ddl("SET ROLE app; ALTER DATABASE $db SET scram_iterations = 5000") if QuorumCluster::major() >= 16;

# The apply worker keeps the value that it has started with.
$c->ddl("SET ROLE app; ALTER DATABASE $db SET default_tablespace = pg_global");
$n2->stop('fast');
start($c, $n2);
$c->ddl("SET ROLE app; ALTER DATABASE $db RESET default_tablespace");
$c->ddl('SET ROLE app; CREATE TABLE placed (id int PRIMARY KEY)');
is($n2->safe_psql($db, q(SELECT reltablespace FROM pg_class WHERE relname = 'placed')), 0, 'a tablespace that cannot be used is not');
like($n2->safe_psql($db, q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member')), qr/^SCRAM-SHA-256\$4096:/,
	"the owner does not choose how long a start takes to hash the members' password");

# An administrator's shell gets the database's settings, but for those that the command depends on.
$n1->safe_psql($db, join '', map { "ALTER DATABASE $db RESET $_;" } grep { !/^(role|search_path)$/ } keys %settings);
{
	delete local $ENV{PGOPTIONS};
	IPC::Run::run([ 'pg_quorum', '-h', $n1->host, '-p', $n1->port, '-d', $db, 'switchover' ], '>', \my $out, '2>', \my $err);
	is($? >> 8, 0, 'the shell command keeps the role that has logged in') or diag($err);
}

done_testing();
