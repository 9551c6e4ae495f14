# What users of 1.3 have stored under names that have been removed does not block the upgrade, and
# is not lost: it is converted or kept as an ordinary object, and a warning names it.
# Set-up: quorum.max_log_size, so that a member of either version needs a table sync.
# Set-up: quorum.outcome_retention, quorum.ddl_gate_timeout, quorum.sequence_stride are the subject.
# Set-up: quorum.xa_errors, likewise.
use strict;
use warnings;

use File::Basename;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my %bin_of = map { split /=/ } split ' ', $ENV{PGQ_RELEASES} // '';
my ($old_bin, $new_bin) = ($bin_of{a91c8549}, $ENV{PGQ_BIN});

plan skip_all => 'this source tree has no git history' unless $old_bin;

my $c = QuorumCluster->new(nodes => 0, conf => "quorum.max_log_size = '16MB'\n");
$c->add_node(install_path => dirname($old_bin),
	conf => "quorum.outcome_retention = '30d'\nquorum.sequence_stride = 4\nquorum.xa_errors = on\n")
  for 1 .. 3;
my ($n1, $n2, $n3) = $c->found->nodes;

# ---------- what users store with 1.3 ----------

$c->ddl(q(
	CREATE ROLE kim LOGIN;
	CREATE ROLE lee LOGIN;
	ALTER ROLE lee SET quorum.xa_errors = on;
	ALTER ROLE kim SET quorum.ddl_lock_timeout = '1s';
	ALTER ROLE kim SET quorum.ddl_gate_timeout = '11s';
	ALTER DATABASE postgres SET quorum.ddl_gate_timeout = '12s';
	GRANT ALTER SYSTEM ON PARAMETER quorum.outcome_retention TO lee;
	CREATE FUNCTION patience() RETURNS text SET quorum.ddl_gate_timeout = '13s'
		RETURN current_setting('quorum.ddl_lock_timeout');

	CREATE TABLE sent (id serial PRIMARY KEY, token text DEFAULT quorum.transaction_token());
	CREATE TABLE samples (id int PRIMARY KEY, sample quorum.stat_replication);
	CREATE VIEW keys AS SELECT key, quorum.outcome(token) FROM quorum.idempotency;
	CREATE VIEW waits AS
		SELECT turn_waits = commit_order_waits AS is_equal FROM quorum.stat_replication;
	CREATE VIEW whole AS
		SELECT to_jsonb(s) ? 'turn_waits' AS has_old FROM quorum.stat_replication s;
	CREATE VIEW copying AS SELECT "table" FROM quorum.join_progress;
	CREATE VIEW claims AS SELECT relid::regclass, slot FROM quorum.sequence_claim;
	CREATE MATERIALIZED VIEW unknown AS SELECT outcome_unknown FROM quorum.stat_replication;
	CREATE FUNCTION remaining(text) RETURNS bigint
		BEGIN ATOMIC SELECT remaining FROM quorum.latches WHERE name = $1; END;
	CREATE FUNCTION arrive() RETURNS bigint RETURN quorum.latch_count_down('start');
	CREATE FUNCTION ask(text) RETURNS text LANGUAGE sql AS 'SELECT quorum.outcome($1)';

	CREATE VIEW everything AS SELECT * FROM quorum.stat_replication;
	CREATE VIEW "on top" AS SELECT commits FROM everything;
	COMMENT ON VIEW everything IS 'for the monitor';
	GRANT SELECT ON "on top" TO kim;
	CREATE TABLE orders (id int PRIMARY KEY, token text DEFAULT 'quorum.outcome(token)');
	INSERT INTO orders VALUES (1), (2);
	CREATE VIEW grouped AS SELECT o.id, o.token, max(turn_waits)
		FROM orders o, quorum.stat_replication GROUP BY o.id;

	-- These follow the manual of 1.3.
	CREATE VIEW renamed AS SELECT sessions_canceled AS sessions_doomed, o.token
		FROM quorum.stat_replication, orders o JOIN quorum.idempotency ON xact_id = o.token;
	CREATE VIEW modern WITH (security_barrier) AS SELECT key, commits >= 0 AS is_counted, database
		FROM quorum.idempotency, quorum.stat_replication LEFT JOIN quorum.join_progress ON false;
	CREATE FUNCTION key_count() RETURNS bigint RETURN (SELECT count(*) FROM quorum.idempotency);

	GRANT SELECT ON quorum.idempotency TO kim WITH GRANT OPTION;
	GRANT SELECT (key, token) ON quorum.idempotency TO lee;
	REVOKE SELECT ON quorum.stat_replication FROM PUBLIC;
	GRANT SELECT ON quorum.stat_replication TO pg_monitor;
	REVOKE EXECUTE ON FUNCTION quorum.latch_drop FROM PUBLIC;
	INSERT INTO samples SELECT 1, s FROM quorum.stat_replication s));

sub use_key
{
	my ($node, $key) = @_;

	$node->safe_psql($db, "SET quorum.idempotency_key = '$key'; INSERT INTO sent DEFAULT VALUES");
}

use_key($n1, 'first');
my $lease = $n1->safe_psql($db, q(SELECT quorum.lease_open('1 h')));
my $permit = $n1->safe_psql($db, "SELECT quorum.semaphore_acquire('pool', 3, '$lease', 2)");
$n1->safe_psql($db, q(SELECT quorum.latch_create('start', 5), arrive()));
$_->safe_psql($db, q(ALTER SYSTEM SET quorum.ddl_gate_timeout = '14s')) for $c->nodes;
$c->settle;

my $results = q(
	SELECT * FROM keys WHERE key = 'first';
	SELECT * FROM modern WHERE key = 'first';
	TABLE waits; TABLE whole; TABLE claims; TABLE unknown;
	SELECT count(*) <= 1 FROM copying;
	SELECT (sample).turn_waits, sample FROM samples;
	SELECT patience(), key_count() > 0;
	SELECT has_table_privilege('kim', 'quorum.idempotency', 'SELECT WITH GRANT OPTION'),
		has_table_privilege('lee', 'quorum.idempotency', 'SELECT'),
		has_column_privilege('lee', 'quorum.idempotency', 'key', 'SELECT'),
		has_table_privilege('kim', 'quorum.stat_replication', 'SELECT'),
		has_table_privilege('pg_monitor', 'quorum.stat_replication', 'SELECT'));
my $expected = $n1->safe_psql($db, $results);
like($expected, qr/^first\|committed\nfirst\|t\|\nt\nt\n.*\n13s\|t\nt\|f\|t\|f\|t$/s,
	'1.3 has it all');

sub dump_of
{
	my ($node, $name, @options) = @_;
	my $file = $node->basedir . "/$name.dump";

	system_or_bail('pg_dump', '-Fc', @options, '-f', $file, '-d', $node->connstr($db));
	return $file;
}

my $old_dump = dump_of($n1, 'old');
my $views_dump = dump_of($n1, 'views', qw(-T sent* -T samples));

# ---------- the first member, by the command ----------

sub upgrade
{
	my ($node) = @_;

	$c->wait_until('all members reach each other', sub {
		!grep { $c->ask($_, 'SELECT bool_and(reachable) FROM quorum.members') ne 't' } $c->alive });
	my (undef, $messages) = run_command([ "$new_bin/pg_quorum", '-d', $node->connstr($db),
		'upgrade', '--restart', "$new_bin/pg_ctl restart -p $new_bin/postgres -D "
		  . $node->data_dir . ' -l ' . $node->logfile ]);

	$node->{_install_path} = dirname($new_bin);
	$node->_update_pid(1);
	is($node->safe_psql($db, q(SELECT to_regclass('quorum.latches') IS NULL)), 't',
		$node->name . ' is updated') or diag $messages;
	return $messages;
}

my $messages = upgrade($n1);
like($messages, qr/\Q$_\E/, "a message says: $_") for
  'postgresql.conf had old names', 'postgresql.auto.conf had old names',
  'settings of role kim had old names', 'settings of all roles in database postgres had old names',
  'settings of function public.patience() had old names',
  'privileges on setting quorum.outcome_retention have passed',
  'on column token', 'latches are kept in the ordinary table quorum_kept.latch',
  'permits of semaphore "pool" are kept', 'function public.ask(text) mentions quorum.outcome',
  'view public.keys depends on view quorum_kept.idempotency', 'materialized view public.unknown',
  'column sample of table public.samples', 'default value for column token of table public.sent';
unlike($messages, qr/modern|key_count|public.renamed/, 'none concerns what follows the manual');

is($n1->safe_psql($db, $results), $expected,
	'objects give the same results, and privileges are kept');
is($n1->safe_psql($db, q(SELECT reloptions FROM pg_class WHERE relname = 'modern')),
	'{security_barrier=true}', 'a view that is defined again keeps its options');
is($n1->safe_psql($db, q(SHOW quorum.xact_status_retention; SHOW quorum.ddl_lock_timeout;
	SELECT setting FROM pg_file_settings WHERE name = 'quorum.ddl_lock_timeout';
	SELECT count(*) FROM pg_file_settings WHERE error IS NOT NULL;
	SELECT has_parameter_privilege('lee', 'quorum.xact_status_retention', 'ALTER SYSTEM'))),
	"30d\n12s\n14s\n0\nt", 'settings have their values under the new names');
is($n1->safe_psql($db, 'SHOW quorum.ddl_lock_timeout', extra_params => [ '-U', 'kim' ]), '11s',
	'of two names, the value that took effect stays');
is($n1->safe_psql($db, q(SELECT count(*) FROM pg_file_settings WHERE name ~ 'xa_errors' UNION ALL
	SELECT count(*) FROM pg_db_role_setting WHERE setconfig::text ~ 'xa_errors')), "0\n0",
	'a setting without a successor is removed');
$c->fails_with($n1, q(SET quorum.ddl_gate_timeout = '1s'), '42602', undef, 'SET knows no old name');
$c->fails_with($n1, 'SELECT arrive()', '0A000', qr/latch_count_down has been removed.*counter/s,
	'a kept function of latches names its successor');
$c->fails_with($n1, q(SELECT quorum._latch_change('drop', 'start', 1, '', now())), '42501', undef,
	'only the log changes kept latches');

# ---------- beside members of 1.3 ----------

$n2->safe_psql($db, q(SELECT arrive(), quorum.latch_create('late', 2);
	SELECT quorum.latch_create('gone', 1); SELECT quorum.latch_drop('gone')));
$c->settle;
is($n1->safe_psql($db, 'SELECT name, remaining(name) FROM quorum_kept.latch ORDER BY 1'),
	"late|2\nstart|3", 'requests from 1.3 reach the kept latches');
ok($n1->log_contains(qr/request for latch "late": create 2/), 'and the server log');

sub catches_up
{
	my ($late, $source, $what) = @_;
	my $offset = -s $late->logfile;

	$c->leave_behind($late, sub { use_key($source, $what) });
	$late->start;
	$c->comes_to_be($late, "SELECT outcome IS NOT NULL FROM keys WHERE key = '$what'", 't', $what);
	ok($late->log_contains(qr/starting table sync/, $offset), 'by a table sync');
	$c->settle;
}

catches_up($n1, $n2, 'an updated member copies the keys of 1.3');

# Without the command, the configuration keeps its old names, and the catalog is that of 1.3.
$n2->stop;
$n2->{_install_path} = dirname($new_bin);
$n2->start;
ok($n2->log_contains(qr/quorum.outcome_retention has been renamed to quorum.xact_status_retention/),
	'a server that starts with an old name warns');
$n2->append_conf('postgresql.conf', "work_mem = '5MB'\n");
$n2->reload;
$c->comes_to_be($n2, q(SELECT current_setting('work_mem'),
	current_setting('quorum.xact_status_retention')), '5MB|30d',
	'and keeps the value over a reload');
$n2->append_conf('postgresql.conf', "work_mem = '4MB'\n");
$c->settle;
$c->fails_with($n2, "SELECT quorum.semaphore_release('pool', $permit)", '0A000',
	qr/semaphores have been removed.*try_advisory_lock/s, 'a semaphore names its successor there');
use_key($n2, 'old catalog');
upgrade($n2);
catches_up($n3, $n1, 'a member of 1.3 copies the keys of updated ones');
upgrade($n3);

# ---------- the upgraded cluster ----------

sub agree
{
	my ($what) = @_;

	$c->settle;
	is($n1->safe_psql($db, 'SELECT * FROM quorum._compare_schemas()'), '', "$what: schemas agree");
	$c->tables_equal([qw(sent samples quorum.idempotency)], "$what: rows agree");
	is($_->safe_psql($db, $results), $expected, "$what: ${\ $_->name} gives the same results")
	  for $c->alive;
}

agree('after the upgrade');
$c->comes_to_be($n1, q(SELECT string_agg(detail, '; ') FROM quorum.health
	WHERE state <> 'ok' AND check_name <> 'disk'), '', 'health is ok');
is($n1->safe_psql($db, q(SELECT count(*) FROM quorum.repairs)), 0, 'no member was repaired');
is($n2->safe_psql($db, 'INSERT INTO sent DEFAULT VALUES; SELECT quorum_kept.transaction_token()
	= quorum.last_xact_id()'), 't', 'the default works');
is($n3->safe_psql($db, "SELECT quorum.advisory_unlock_token(key, token) FROM quorum.locks
	WHERE key ^@ 'quorum.semaphore/pool/2/' AND token = $permit"), 't', 'the permits are a lock');

my $n4 = $c->add_node;
$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
agree('after a join');

$n2->safe_psql($db, q(SELECT quorum.rebuild('n1')));
agree('after a rebuild');
is($n2->safe_psql($db, q(SELECT remaining('start'))), 3, 'that member still has its latches');

my $new_dump = dump_of($n1, 'new');

$c->ddl(q(DROP TABLE samples; DROP SCHEMA IF EXISTS quorum_kept CASCADE));
is($_->safe_psql($db, q(SELECT to_regnamespace('quorum_kept') IS NULL, key_count() > 0,
	(SELECT count(*) > 0 FROM modern))), 't|t|t', "the kept objects are dropped on ${\ $_->name}")
  for $c->nodes;
$_->stop('immediate') for $c->nodes;

# ---------- dumps ----------

# Returns the messages of the command, and its exit code.
sub restore
{
	my ($node, $dump, @options) = @_;
	my $said = '';

	IPC::Run::run([ "$new_bin/pg_quorum", '-d', $node->connstr($db), 'restore', @options, $dump ],
		'>&', \$said);
	return ($said, $? >> 8);
}

# Returns the new server, and the same.
sub restored
{
	my ($dump, $version, $name) = @_;
	my $node = QuorumCluster->new(nodes => 1, prefix => $name)->found(version => $version)->node(1);

	$node->safe_psql($db, 'CREATE ROLE kim; CREATE ROLE lee');
	return ($node, restore($node, $dump));
}

# A dump has no idempotency keys.
$expected =~ s/^first.*\n//gm;
$expected =~ s/^13s\|t/13s|f/m;

my ($node, $errors, $code) = restored($new_dump, undef, 'new');
is($node->safe_psql($db, "$results; SELECT remaining('start')"), "$expected\n3",
	'a dump with kept objects restores') or diag $errors;
unlike($errors, qr/left out/, 'whole');
$node->stop('immediate');

my $RELATIONS = q(SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class
	WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'v', 'm'));

($node, $errors, $code) = restored($old_dump, undef, 'direct');
is($code, 64, 'a dump of 1.3 is refused if a table needs an old name');
like($errors,
	qr/TABLE public sent uses quorum.transaction_token.*without quorum.peers.*VERSION '1\.3'/s,
	'the command names the table, and the way');
is($node->safe_psql($db, $RELATIONS), '', 'and has changed nothing');

($errors, $code) = restore($node, $views_dump);
is($code, 0, 'a dump with other users of old names restores in one step') or diag $errors;
is($node->safe_psql($db, "$RELATIONS; SELECT count(*), key_count() FROM orders;
	SELECT count(*) FROM quorum._restored"), "modern orders renamed whole\n2|0\n0",
	'with its rows, and with all that uses no old name');
like($errors, qr/\Q$_\E/, "a warning says: $_") for
  'FUNCTION latch_drop(name text) has been removed', 'table of successors',
  'FUNCTION public ask(text) mentions quorum.outcome',
  map { "left out: $_" } 'VIEW public everything uses quorum.stat_replication.sessions_doomed',
  'VIEW public on top needs VIEW public everything', 'VIEW public grouped uses',
  'VIEW public copying uses quorum.join_progress.table', 'MATERIALIZED VIEW public unknown uses',
  'FUNCTION public arrive() uses quorum.latch_count_down';
like(slurp_file(($errors =~ /definitions are in (\Q$views_dump\E\S+);/)[0]),
	qr/CREATE VIEW public.everything AS.*for the monitor.*GRANT SELECT ON TABLE public."on top"/s,
	'a file beside the dump has their definitions');
isnt((restore($node, $views_dump))[1], 0, 'another error fails the command');
($errors, $code) = restore($node, $views_dump, '--clean');
is($code, 0, '--clean leaves out the same') or diag $errors;
$node->stop('immediate');

($node, $errors) = restored($old_dump, '1.3', 'old');
ok($node->log_contains(qr/ddl_gate_timeout has been renamed/),
	'on that way, a setting gets its new name') or diag $errors;
$node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
is($node->safe_psql($db, $results), $expected, 'and the objects give the same results');
$node->stop('immediate');

done_testing();
