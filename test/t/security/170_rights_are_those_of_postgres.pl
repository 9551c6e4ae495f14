# Rights are PostgreSQL's: replaced functions, connections to other servers, and what views show.
# Health checks answer whatever other clients do.
#
# Set-up: quorum.http_address, for the health checks.
# Set-up: quorum.debug_apply_fails, to stop a member.
# Set-up: max_prepared_transactions, since n1 is also the other server of execute_on().
# Set-up: replicate_ddl = off, for the roles of another database.
use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $http = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 0);
my $n1 = $c->add_node(conf => "quorum.http_address = '$http'\nmax_prepared_transactions = 4\n");
my ($n2, $n3) = map { $c->add_node } 2, 3;

unlink $n1->data_dir . '/pg_hba.conf';
$n1->append_conf('pg_hba.conf', "local crm crm_boss,crm_clerk scram-sha-256\nlocal all all trust\n");
$c->found;
$c->ddl('CREATE ROLE app; CREATE ROLE reader; CREATE ROLE steward IN ROLE quorum_admin; GRANT CREATE ON SCHEMA public TO app');

sub as { my ($role, $node, $sql) = @_; return $node->safe_psql($db, "SET ROLE $role; $sql"); }

# --- replaced functions ---

$c->ddl(q(CREATE SEQUENCE s; CREATE TABLE counted (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n bigint DEFAULT nextval('s'));
	GRANT ALL ON s, counted TO app));
my %calls = (
	'nextval(regclass)' => q(nextval('s')),
	'setval(regclass, bigint)' => q(setval('s', 1000)),
	'setval(regclass, bigint, boolean)' => q(setval('s', 2000, true)),
	'currval(regclass)' => q(currval('s')),
	'lastval()' => 'lastval()',
	'pg_notify(text, text)' => q(pg_notify('a', 'b')),
	'pg_advisory_unlock_all()' => 'pg_advisory_unlock_all()',
	map { ("$_(bigint)" => "$_(1)", "$_(int, int)" => "$_(1, 2)") } map { ($_, "${_}_shared") }
	  qw(pg_advisory_lock pg_try_advisory_lock pg_advisory_xact_lock pg_try_advisory_xact_lock pg_advisory_unlock));
my $session = $c->session($n2);
$session->query('SET ROLE app; PREPARE earlier AS SELECT pg_advisory_xact_lock(7); EXECUTE earlier');
$c->ddl('REVOKE EXECUTE ON FUNCTION ' . join(', ', keys %calls) . ' FROM PUBLIC');
for my $function (sort keys %calls)
{
	my ($name) = $function =~ /(\w+)/;

	like($c->error_of($session, "SELECT $calls{$function}"), qr/42501: permission denied for function $name$/m, "$function is revoked");
}
is($c->state_of_error($session, 'EXECUTE earlier'), '42501', 'for a plan that was made before, too');
is($c->state_of_error($session, 'SELECT quorum.pg_advisory_lock(1)'), '42501', 'and for the replacement by its own name');
is($c->state_of_error($session, 'INSERT INTO counted DEFAULT VALUES'), '42501', 'a default needs the privilege');
is($c->state_of_error($session, 'INSERT INTO counted (n) VALUES (1)'), '', 'an identity column does not');
$c->ddl('GRANT EXECUTE ON FUNCTION pg_advisory_lock(bigint) TO app');
is($c->state_of_error($session, 'SELECT pg_advisory_lock(1)'), '', 'a grant counts');
is($n1->safe_psql($db, 'SELECT pg_try_advisory_lock(1)'), 'f', 'and the lock is one of the cluster');
$session->quit;

# --- the queue of GRANT statements ---

my ($idler, $granter) = map { $c->session($n1) } 1, 2;
$c->error_of($idler, 'SET ROLE reader; BEGIN \; GRANT SELECT ON pg_class TO reader');
$granter->query(q(SET log_lock_waits = on; SET deadlock_timeout = '1ms'; SET client_min_messages = log));
like($c->error_of($granter, q(SET lock_timeout = '1s'; GRANT SELECT ON counted TO reader)), qr/still waiting/, "GRANT waits for another role's open one");
unlike($c->error_of($granter, 'REVOKE SELECT ON counted FROM reader'), qr/still waiting|ERROR/, 'but only once in a session');
$_->quit for $idler, $granter;

# --- a connection belongs to a user mapping ---

$n1->safe_psql($db, 'CREATE DATABASE crm');
$n1->safe_psql('crm', q(SET quorum.replicate_ddl = off; CREATE ROLE crm_boss LOGIN PASSWORD 'b'; CREATE ROLE crm_clerk LOGIN PASSWORD 'c';
	CREATE TABLE visit (who name DEFAULT current_user); GRANT INSERT ON visit TO PUBLIC));
$c->ddl(sprintf q(CREATE EXTENSION postgres_fdw;
	CREATE SERVER crm FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'crm');
	CREATE USER MAPPING FOR CURRENT_USER SERVER crm OPTIONS (user 'crm_boss', password 'b');
	CREATE FUNCTION visit() RETURNS bigint LANGUAGE sql SECURITY DEFINER RETURN quorum.execute_on('crm', 'INSERT INTO visit DEFAULT VALUES')),
	$n1->host, $n1->port);
my $both = q(SET ROLE app; BEGIN; SELECT visit(); SELECT quorum.execute_on('crm', 'INSERT INTO visit DEFAULT VALUES'); COMMIT);
$c->fails_with($n2, $both, '42501', qr/foreign server crm/, "the definer's connection lends no USAGE");
$c->ddl('GRANT USAGE ON FOREIGN SERVER crm TO app');
$c->fails_with($n2, $both, '42704', qr/user mapping not found/, 'nor a user mapping');
$c->ddl(q(CREATE USER MAPPING FOR PUBLIC SERVER crm OPTIONS (user 'crm_clerk', password 'c')));
$n2->safe_psql($db, $both);
is($n1->safe_psql('crm', 'SELECT who FROM visit ORDER BY 1'), "crm_boss\ncrm_clerk", 'each runs as its own remote user, in one transaction');
$c->ddl(q(DROP USER MAPPING FOR CURRENT_USER SERVER crm; ALTER USER MAPPING FOR PUBLIC SERVER crm OPTIONS (DROP user, DROP password)));
$c->fails_with($n2, $both, '2F003', qr/password is required/, "a shared mapping lends no superuser's login without password");

# --- views ---

$c->ddl(q(CREATE SCHEMA closed; CREATE TABLE closed.t (k text PRIMARY KEY); CREATE TABLE guarded (k text PRIMARY KEY);
	CREATE TABLE open (k text PRIMARY KEY); ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
	GRANT SELECT ON closed.t, guarded, open TO reader;
	INSERT INTO closed.t VALUES ('k'); INSERT INTO guarded VALUES ('k'); INSERT INTO open VALUES ('k')));
$c->behind_the_back($n3, 'DELETE FROM closed.t; DELETE FROM guarded; DELETE FROM open');
is(as('steward', $n1, 'SELECT count(*), count(key_ranges) FROM quorum.verify() WHERE NOT same'), '3|0', 'verify names no keys to a mere administrator');
is($n1->safe_psql($db, 'SELECT count(key_ranges) FROM quorum.differences'), 3, 'differences has them');
is(as('reader', $n1, 'SELECT rel FROM quorum.differences WHERE key_ranges IS NOT NULL'), 'open',
	'but not past row-level security or a closed schema');
$n1->safe_psql($db, "SELECT quorum.resync_table('$_', target => 'n3')") for qw(closed.t guarded open);

$c->ddl(q(CREATE TABLE closed.cart (id int PRIMARY KEY, v text); CREATE TABLE cart (id int PRIMARY KEY, v text);
	GRANT SELECT ON closed.cart, cart TO reader;
	CREATE FUNCTION tell(base cart, kept cart, lost cart) RETURNS cart LANGUAGE plpgsql AS $$ BEGIN RAISE 'hush'; END $$));
$c->ddl(q(SELECT quorum.add_table('closed.cart', true), quorum.add_table('cart', true); SELECT quorum.set_merge_function('cart', 'tell')));
my $held = $c->hold_changes($n2);
$_->safe_psql($db, sprintf q(INSERT INTO cart VALUES (1, '%1$s'); INSERT INTO closed.cart VALUES (1, '%1$s')), $_->name) for $n2, $n1;
$held->quit;
$c->comes_to_be($n1, q(SELECT count(*), max(reason) FROM quorum.conflicts), '2|merge function failed: hush', 'the owner sees conflicts and errors');
is(as('reader', $n1, 'SELECT table_name, reason FROM quorum.conflicts'), 'cart|merge function failed',
	"a reader sees neither those of a closed schema nor a function's error");

# A function that fails on n3 while this table has a row there, with a row's value in its message.
$c->ddl(q(CREATE UNLOGGED TABLE trouble (); GRANT SELECT ON trouble TO app; SET ROLE app;
	CREATE FUNCTION picky(v text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN IF EXISTS (SELECT FROM public.trouble) THEN RAISE 'cannot take %', v; END IF; RETURN v; END $$;
	CREATE TABLE wage (v text PRIMARY KEY); INSERT INTO wage VALUES ('hush')));
$n3->safe_psql($db, 'INSERT INTO trouble DEFAULT VALUES');
as('app', $n1, 'CREATE INDEX CONCURRENTLY ON wage (picky(v))');
$c->comes_to_be($n3, 'SET ROLE app; SELECT last_error FROM quorum.index_job', 'cannot take hush', "the owner sees an index job's error");
unlike(as('reader', $n3, 'TABLE quorum.index_job'), qr/hush/, 'others do not');
$n3->safe_psql($db, 'DELETE FROM trouble');
$c->comes_to_be($n3, 'SELECT count(*) FROM quorum.index_job', 0, 'the index is built');

sub get
{
	my ($path) = @_;
	my $out = '';

	IPC::Run::run([ qw(curl -s -m 30 -w %{http_code}), "http://$http$path" ], '>', \$out);
	return $out;
}

# This setting has the apply worker raise an error that names the table.
$c->ddl('CREATE TABLE hush (id int PRIMARY KEY)');
$n3->safe_psql($db, q(ALTER SYSTEM SET quorum.debug_apply_fails = 'hush'));
$n3->restart;
$n1->safe_psql($db, 'INSERT INTO hush VALUES (1)');
$c->comes_to_be($n1, q(SELECT count(*) FROM quorum.health WHERE detail ~ 'hush'), 2, 'a superuser sees why a member has stopped');
for my $node ($n1, $n3)
{
	my $seen = as('steward', $node, 'TABLE quorum.status; TABLE quorum.members; TABLE quorum.health; SELECT quorum._cluster()');

	ok($seen =~ /stopped at entry \d+: the error is in that server's log/ && $seen !~ /hush/, 'others see where, on ' . $node->name);
}
for my $path ('/health', '/cluster')
{
	my $seen = get($path);

	ok($seen =~ /stopped at entry/ && $seen !~ /hush/, "so does $path");
}
my $write = q(SET ROLE app; INSERT INTO wage VALUES ('more'));
my $messages = ($c->try_sql($n1, $write))[2] . ($c->try_sql($n3, $write))[2];
ok($messages =~ /WARNING.*stopped at entry.*ERROR.*stopped at entry/s && $messages !~ /hush/, 'and the messages of their transactions') or diag($messages);

# --- health checks ---

sub connections { return map { IO::Socket::INET->new($http) or die "connect: $!" } 1 .. $_[0]; }
sub is_open { return !IO::Select->new($_[0])->can_read(0); }

my @idle = connections(500);
is(get('/ready'), "ready\n200", '/ready answers beside 500 idle connections');
ok(is_open($idle[-1]) && !is_open($idle[0]), 'at once: the oldest have made room');
@idle = ();
is(get('/ready'), "ready\n200", 'and when they have ended together');

# The process does not get to its queries; the thread does not depend on it.
my $locker = $c->session($n1);
$locker->query('BEGIN; LOCK quorum.difference');
my @slow = connections(20);
print { $slow[$_] } "GET " . (qw(/health /metrics /cluster))[ $_ % 3 ] . " HTTP/1.0\r\n\r\n" for 0 .. $#slow;
is(get('/ready'), "ready\n200", '/ready answers while queries wait');
ok(scalar(grep { is_open($_) } @slow), 'before they do');
$locker->quit;
is(scalar(grep { readline($_) =~ m{^HTTP/1.. (200|503)} } @slow), 20, 'which are all answered');

done_testing();
