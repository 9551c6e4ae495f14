# Every wait on another server ends by a limit, and by a cancel: for a name server that
# is silent, a port that accepts and says nothing, and a server that is paused.
#
# Set-up: listen_addresses, so that a host name leads to the server.
# Set-up: quorum.copy_conninfo, so that members connect by that name, or give up soon.
# Set-up: replicate_ddl = off, to make pg_dump wait on the source.
use strict;
use warnings;

use IO::Socket::INET;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, faults => 1,
	conf => "listen_addresses = '127.0.0.1'\nquorum.copy_conninfo = 'host=member.test'\n")->found;
my $one = $c->node(1);
my $crm = PostgreSQL::Test::Cluster->new('crm');
$crm->init;
$crm->append_conf('postgresql.conf', "max_prepared_transactions = 20\nlisten_addresses = '127.0.0.1'\n");
$crm->start;
$crm->safe_psql('postgres', 'CREATE TABLE credit (id int)');

# The kernel accepts connections for it.
my $mute = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 100) or die "listen: $!";

sub add_server
{
	my ($name, $host, $port, $role) = @_;

	$c->ddl(qq(CREATE SERVER "$name" FOREIGN DATA WRAPPER postgres_fdw
			OPTIONS (host '$host', port '$port', dbname 'postgres', connect_timeout '2');
		CREATE USER MAPPING FOR CURRENT_USER SERVER "$name"));
}

sub on { return "SELECT quorum.execute_on('$_[0]', '" . ($_[1] // 'SELECT 1') . "')"; }

$c->ddl('CREATE EXTENSION postgres_fdw');
add_server('The CRM', 'crm.test', $crm->port);
add_server("mute $_", '127.0.0.1', $mute->sockport) for 1 .. 20;
add_server('second', '127.0.0.1,crm.test', $mute->sockport . ',' . $crm->port);
my $soon = "SET statement_timeout = '200ms';";

# for the resolver, which lets it age first
my $gid = $one->safe_psql($db, 'SELECT quorum.prepare_gid()');
$crm->safe_psql('postgres', "BEGIN; INSERT INTO credit VALUES (2); PREPARE TRANSACTION '$gid/x'");

# --- names ---

is($one->safe_psql($db, on('The CRM')), 1, 'a name is resolved');
is($one->safe_psql($db, q(SELECT quorum.register_set('r', '1'))), 1, 'for registers, too');
$c->fault($one, 'silent');
$c->fails_with($one, "$soon SELECT quorum.register_set('r', '2')", '57014', qr/statement timeout/,
	'a register write can be canceled while the name server is silent');
$c->fails_with($one, $soon . on('The CRM'), '57014', qr/statement timeout/, 'so can execute_on');
$c->fails_with($one, on('The CRM'), '08001', qr/host name "crm.test".*timeout expired/, 'connect_timeout covers the lookup');

my $session = $c->session($one);
my $pid = $session->query("SELECT pg_backend_pid(); $soon");
$c->error_of($session, on('The CRM')) for 1 .. 3;
is(scalar(() = glob "/proc/$pid/task/*"), 2, 'lookups of one name share a thread');
$c->no_fault($one, 'silent');
is($c->state_of_error($session, 'RESET statement_timeout; ' . on('The CRM')), '', 'the session goes on when the name server is back');

# --- connecting ---

$c->fails_with($one, on('mute 1'), '08001', qr/timeout expired/, 'connect_timeout ends the wait for a mute server');
is($one->safe_psql($db, on('second')), 1, 'and leads to the next host');

# --- statements ---

is($one->safe_psql($db, on('The CRM', 'SELECT pg_sleep(2.5)')), 1, 'a statement may outlast connect_timeout');

my ($large, $committing) = map { $c->session($one) } 1, 2;
$_->query_safe('BEGIN; ' . on('The CRM', 'INSERT INTO credit VALUES (1)')) for $session, $large, $committing;
$c->pause($crm);
is($c->state_of_error($large, "SET statement_timeout = '1s'; SELECT quorum.execute_on('The CRM', 'SELECT 1 --' || repeat('x', 30000000))"),
	'57014', 'sending to a paused server can be canceled');
like($c->error_of($committing, "SET quorum.commit_timeout = '200ms'; COMMIT"), qr/08006.*not answered in time/,
	'quorum.commit_timeout limits the wait for PREPARE');
like($c->error_of($session, on('The CRM')), qr/08006.*neither the statement nor a new connection/,
	'a statement without a timeout notices that its server is paused');
$c->resume($crm);
$_->quit for $session, $large, $committing;

# --- the resolver ---

$c->ddl(join ';', map { qq(ALTER SERVER "$_" OPTIONS (SET connect_timeout '600'); CREATE USER MAPPING FOR quorum_admin SERVER "$_") }
	  'The CRM', map { "mute $_" } 1 .. 20);
$c->comes_to_be($crm, 'SELECT array_agg(id), (SELECT count(*) FROM pg_prepared_xacts) FROM credit', '{2}|0',
	'twenty mute servers do not keep the resolver from another one');
$c->fails_with($one, "$soon TABLE quorum.prepared_xacts", '57014', qr/statement timeout/, 'its questions can be canceled');

# --- the source of a table sync ---

$c->ddl(join ';', map { qq(DROP SERVER "mute $_" CASCADE) } 1 .. 20);
$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT 1, string_agg(md5(i::text), '') FROM generate_series(1, 300) i));
my $toast = $one->safe_psql($db, q(SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 't'));
my $new = $c->add_node(conf => "quorum.copy_conninfo = 'connect_timeout=2'\n");
my $join = $c->join_sql($one);
$c->restart($new);
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');

# By this function only pg_dump reads a catalog that the test locks. Only COPY reads the TOAST table.
$c->only_on($one, q(
	CREATE OR REPLACE FUNCTION pg_catalog.shobj_description(oid, name) RETURNS text LANGUAGE plpgsql AS $$
	BEGIN
		IF current_setting('application_name') = 'pg_quorum dump' THEN
			PERFORM FROM pg_catalog.pg_largeobject;
		END IF;
		RETURN (SELECT description FROM pg_catalog.pg_shdescription WHERE objoid = $1);
	END $$));
my ($holds_dump, $holds_copy, $joining) = map { $c->session($_) } $one, $one, $new;
sub source_waits_in
{
	my ($query, $not_pid) = @_;
	my $pid;

	$c->wait_until("the source runs $query", sub {
		$pid = $c->ask($one, "SELECT max(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '$query' AND pid <> @{[ $not_pid // 0 ]}");
	});
	return $pid;
}

sub dump_is_running { return scalar grep { (readlink("/proc/$_/exe") // '') =~ /pg_dump$/ } $c->pids($new); }

$holds_dump->query_safe('BEGIN; LOCK pg_largeobject');
$pid = $joining->query('SELECT pg_backend_pid()');
$joining->query_until(qr/begun/, "\\echo begun\n$join;\n");
my $dump = source_waits_in('shobj_description');
$c->pause($one);
$new->safe_psql($db, "SELECT pg_cancel_backend($pid)");
ok($c->log_matches($new, qr/ERROR: +canceling statement due to user request/), 'join_cluster() can be canceled while its source is paused');
ok($c->log_matches($new, qr/pg_dump could not read the schema.*stopped responding/s), 'the wait for pg_dump has a limit');
ok(!dump_is_running(), 'and the program is ended');
$c->resume($one);

$dump = source_waits_in('shobj_description', $dump);
$c->pause($one);
ok(dump_is_running() && $new->stop('fast'), 'a server shuts down while pg_dump waits');
ok(!dump_is_running(), 'and leaves no process');
$c->resume($one);
$one->safe_psql($db, q(SELECT pg_terminate_backend(pid, 100000) FROM pg_stat_activity WHERE wait_event_type = 'Lock'));
$c->restart($new);

$dump = source_waits_in('shobj_description');
$one->safe_psql($db, "SELECT pg_terminate_backend($dump, 100000)");
ok($c->log_matches($new, qr/pg_dump could not read the schema.*\n.*DETAIL: +pg_dump: error: .*terminating connection/),
	'if pg_dump fails, the log has its message');

source_waits_in('shobj_description');
$holds_copy->query_safe("BEGIN; REINDEX TABLE $toast");
$holds_dump->quit;
source_waits_in('^COPY');
$c->pause($one);
ok($c->log_matches($new, qr/neither the statement nor a new connection/), 'the wait for rows has a limit, too');
$c->resume($one);
$holds_copy->quit;
$c->comes_to_be($one, 'SELECT count(*) FROM quorum.members WHERE is_voter', 2, 'the server joins when its source is back');
$c->tables_equal('t', 'with its rows');

done_testing();
