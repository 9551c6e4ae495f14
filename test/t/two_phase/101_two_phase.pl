# Transactions over the cluster and an ordinary server: both halves or none, whoever
# dies when, and nothing stays prepared for long.
#
# Set-up: max_prepared_transactions, where a cluster is the other side.
# Set-up: replicate_ddl = off, for a name that is taken on one member.
use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3)->ready_made;
my ($one, $two, $three) = $c->nodes;
my $crm = PostgreSQL::Test::Cluster->new('crm');
$crm->init;
$crm->append_conf('postgresql.conf', "max_prepared_transactions = 20\n");
$crm->start;

my $here = q(SELECT sum(amount) FROM account);
my $servers = sprintf q(CREATE EXTENSION postgres_fdw;
	CREATE SERVER crm FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres', fetch_size '50');
	CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'template1');
	CREATE USER MAPPING FOR CURRENT_USER SERVER crm; CREATE USER MAPPING FOR quorum_admin SERVER crm;
	CREATE USER MAPPING FOR CURRENT_USER SERVER self), $crm->host, $crm->port, $one->host, $one->port;
$c->ddl("CREATE TABLE account (id int PRIMARY KEY, amount int); $servers");
$one->safe_psql($db, 'INSERT INTO account VALUES (1, 1000), (2, 0)');
$crm->safe_psql('postgres', 'CREATE TABLE credit (id int PRIMARY KEY, amount int CHECK (amount >= 0)); INSERT INTO credit VALUES (1, 1000)');
$c->settle;

my $prepared = q(SELECT count(*) FROM pg_prepared_xacts);
sub transfer { return "UPDATE account SET amount = amount - $_[0] WHERE id = 1;
	SELECT quorum.execute_on('crm', 'UPDATE credit SET amount = amount + $_[0]')" }
sub amounts { return $c->ask($_[0] // $one, $here) . ' ' . $crm->safe_psql('postgres', 'SELECT sum(amount) FROM credit') }

is($two->safe_psql($db, 'BEGIN; ' . transfer(10) . '; COMMIT'), '1', 'one row was changed there');
$c->settle;
is(amounts(), '990 1010', 'both halves are committed');
$two->safe_psql($db, 'BEGIN; ' . transfer(10) . '; ROLLBACK');
is(amounts(), '990 1010', 'both halves are rolled back');
$two->safe_psql($db, 'BEGIN; ' . transfer(10) . '; SAVEPOINT s; ' . transfer(500) . "; ROLLBACK TO s;
	SAVEPOINT s; SELECT quorum.execute_on('crm', 'UPDATE credit SET amount = amount + 1'); RELEASE s; COMMIT");
$c->settle;
is(amounts(), '980 1021', 'savepoints hold on both sides');
is($two->safe_psql($db, q(SELECT quorum.execute_on('crm', 'SELECT generate_series(1, 7)'))), '7', 'a query counts its rows');

$c->fails_with($one, 'BEGIN; ' . transfer(-5000) . '; COMMIT', '23514', qr/credit.*on server "crm"/s, 'an error there passes through');
$crm->safe_psql('postgres', 'CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
$c->fails_with($one, q(BEGIN; SELECT quorum.execute_on('crm', 'INSERT INTO late VALUES (1), (1)'); COMMIT), '23505', qr/late/, 'one at COMMIT, too');
$c->fails_with($one, q(SELECT quorum.execute_on('nowhere', 'SELECT 1')), '42704', qr/nowhere/, 'unknown server');
$c->fails_with($one, 'BEGIN; ' . transfer(1) . qq(; SELECT quorum.execute_on('crm', \$\$$_\$\$); COMMIT), '2D000', qr/crm/, "refused there: $_")
  for 'COMMIT', 'COMMIT AND CHAIN', 'ROLLBACK AND CHAIN', 'ABORT; BEGIN', 'BEGIN; SELECT 1; END', q(PREPARE TRANSACTION 'x'; BEGIN);
$c->fails_with($one, q(SELECT quorum.execute_on('crm', 'SELEKT')), '42601', qr/on server "crm"/, 'what cannot be parsed here is left to that server');
$c->fails_with($one, 'BEGIN; ' . transfer(1) . q(; SELECT quorum.execute_on('crm', 'SET standard_conforming_strings = off');
	SELECT quorum.execute_on('crm', $$SELECT '\''; ROLLBACK AND CHAIN$$); COMMIT), '2D000', qr/has ended/, 'and checked afterwards');
$one->safe_psql($db, 'BEGIN; SAVEPOINT a; ' . transfer(1) . q(; SELECT quorum.execute_on('crm', 'SAVEPOINT s2; ROLLBACK TO s2'); ROLLBACK TO a; COMMIT));
is(amounts(), '980 1021', 'neither these nor a savepoint there leave one half');
$c->fails_with($one, q(SELECT quorum.execute_on('self', 'SELECT 1')), '55000', qr/max_prepared_transactions/, 'prepared transactions are needed');

is($one->safe_psql($db, q(BEGIN ISOLATION LEVEL SERIALIZABLE;
	SELECT quorum.execute_on('crm', $$SELECT WHERE current_setting('transaction_isolation') = 'serializable'$$); COMMIT)), 1, 'SERIALIZABLE holds there, too');

# only the role that has prepared it can finish a part
$crm->safe_psql('postgres', q(CREATE ROLE clerk; CREATE ROLE shop LOGIN IN ROLE clerk; CREATE TABLE seen (who name); GRANT ALL ON seen TO clerk;
	CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE seen SET who = current_user; RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER see AFTER INSERT ON seen INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION see()));
$c->ddl(sprintf q(CREATE SERVER shop FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres');
	CREATE USER MAPPING FOR CURRENT_USER SERVER shop OPTIONS (user 'shop')), $crm->host, $crm->port);
$one->safe_psql($db, q(SELECT quorum.execute_on('shop', 'SET LOCAL ROLE clerk; INSERT INTO seen VALUES (NULL)')));
is($crm->safe_psql('postgres', "SELECT who, ($prepared) FROM seen"), 'clerk|0', 'a part that has set its role is committed');

# a transaction that is sent twice with one idempotency key
$crm->safe_psql('postgres', 'CREATE TABLE charge (key text)');
my $write = 'UPDATE account SET amount = amount WHERE id = 2';
my $remote = q(SELECT quorum.execute_on('crm', $$INSERT INTO charge VALUES ('KEY')$$));
my %orders = (before => "$remote; $write", after => "$write; $remote; NOTIFY paid",
	'own before' => "SELECT quorum.prepare_gid(); $write", 'own after' => "$write; SELECT quorum.prepare_gid()");
for my $key (sort keys %orders)
{
	for my $sent (1, 2)
	{
		my $result = $one->safe_psql($db, "BEGIN; SET LOCAL quorum.idempotency_key = 'KEY'; $orders{$key}; COMMIT" =~ s/KEY/$key/gr);

		$crm->safe_psql('postgres', "BEGIN; INSERT INTO charge VALUES ('$key'); PREPARE TRANSACTION '$result/$sent'") if $key =~ /own/;
	}
	$one->safe_psql($db, 'SELECT quorum.resolve_prepared_xacts()');
	is($crm->safe_psql('postgres', "SELECT count(*), ($prepared) FROM charge WHERE key = '$key'"), '1|0', "its remote part counts once: $key");
}
$c->settle;

# aborted by the cluster in favour of another member's transaction: undone there at once
my $late = $c->session($two);
$late->query('BEGIN; UPDATE account SET amount = amount + 1 WHERE id = 2');
$late->query(q(SELECT quorum.execute_on('crm', 'UPDATE credit SET amount = amount + 1')));
$one->safe_psql($db, 'UPDATE account SET amount = amount WHERE id = 2');
is($c->state_of_error($late, 'COMMIT'), '40001', 'the cluster refuses');
$late->query('ROLLBACK');
is($crm->safe_psql('postgres', $prepared), '0', 'nothing is left prepared');
is(amounts(), '980 1021', 'and nothing was changed');

# prepared by hand; the transaction here has not reached COMMIT when it is resolved elsewhere
$late->query('BEGIN; UPDATE account SET amount = 0 WHERE id = 2');
$late->{stdout} = '';
my $gid = $late->query('SELECT quorum.prepare_gid()');
like($gid, qr{^quorum/[0-9a-f-]{36}/[^/]+$}, 'a gid');
$crm->safe_psql('postgres', "BEGIN; UPDATE credit SET amount = 0; PREPARE TRANSACTION '$gid/by hand';
	BEGIN; PREPARE TRANSACTION 'quorum/00000000-0000-0000-0000-000000000000/1-2-3'; BEGIN; PREPARE TRANSACTION 'quorum/nonsense'");
is($three->safe_psql($db, 'SELECT status, detail FROM quorum.prepared_xacts ORDER BY gid'),
	"|belongs to another cluster\nin progress|\n|belongs to another cluster", 'what is prepared, and what the log says');
is($three->safe_psql($db, q(SELECT quorum.resolve_prepared_xacts('crm'))), '1', 'one is finished');
is($c->state_of_error($late, 'COMMIT'), '40001', 'too late to commit');
$late->quit;
is($crm->safe_psql('postgres', $prepared), '2', 'transactions of others are left alone');
is(amounts(), '980 1021', 'nothing was changed');
$crm->safe_psql('postgres', "ROLLBACK PREPARED 'quorum/00000000-0000-0000-0000-000000000000/1-2-3'");
$crm->safe_psql('postgres', "ROLLBACK PREPARED 'quorum/nonsense'");

# a statement that another member cannot execute: found before anything is prepared elsewhere
$two->safe_psql($db, 'SET quorum.replicate_ddl = off; CREATE VIEW taken AS SELECT 1');
$c->fails_with($one, 'BEGIN; ' . transfer(10) . '; CREATE TABLE taken (id int PRIMARY KEY); COMMIT', '42P07', qr/taken/, 'refused by another member');
is($crm->safe_psql('postgres', $prepared), '0', 'nothing was prepared for it');
$c->fails_with($one, 'BEGIN; ' . transfer(10) . q(; PREPARE TRANSACTION 'x'), '0A000', undef, 'cannot itself be prepared');
$c->fails_with($one, q(BEGIN; SELECT quorum.prepare_gid(); PREPARE TRANSACTION 'x'), '0A000', qr/id was requested/, 'nor one whose id others have');
is(amounts(), '980 1021', 'and nothing was changed');

# where only an ordinary table is changed here, this server's commit decides
$c->ddl(q(CREATE TABLE note (n int); SELECT quorum.remove_table('note'); CREATE TABLE cart (n int PRIMARY KEY); SELECT quorum.add_table('cart', asynchronous => true)));
$crm->safe_psql('postgres', 'CREATE TABLE note (n int)');
my $notes = q(SELECT string_agg(n::text, ' ' ORDER BY n) FROM note);
sub noted { return "INSERT INTO $_[0] VALUES ($_[1]); SELECT quorum.execute_on('crm', 'INSERT INTO note VALUES ($_[1])')" }

$one->safe_psql($db, 'SET quorum.debug_fail_decided = on; BEGIN; ' . noted('note', 1) . '; COMMIT; BEGIN; ' . noted('cart', 2) . '; COMMIT');
$c->fails_with($one, 'SET quorum.debug_fail_decided = on; BEGIN; SELECT FROM account FOR UPDATE; ' . noted('note', 3) . '; COMMIT',
	'XX000', undef, 'its locks need an entry, after which it fails for certain');
is($one->safe_psql($db, "SELECT ($notes), n FROM cart") . '|' . $crm->safe_psql('postgres', $notes), '1|2|1 2', 'ordinary and asynchronous tables: both halves or none');
$c->fails_with($one, 'BEGIN; ' . noted('note', 4) . q(; PREPARE TRANSACTION 'x'), '0A000', qr/execute_on/, 'nor can that be prepared');

my $remote_read = q(SELECT quorum.execute_on('crm', 'SELECT'));
my @warned = map { ($c->try_sql($one, "BEGIN; DELETE FROM note WHERE n = 0; $_; COMMIT"))[2] =~ /WARNING.*a crash could/ ? 1 : 0 }
  $remote_read, "$remote_read, quorum.current_xact_id()", 'SELECT quorum.prepare_gid()', "$remote_read, pg_logical_emit_message(true, '', '')",
  'SELECT quorum.prepare_gid(); SET LOCAL quorum.mixed_transactions = allow';
is("@warned", '0 1 1 1 0', 'a warning where the log decides although it lacks the changes');
$c->ddl(q(CREATE TABLE outbox (n int CHECK (pg_logical_emit_message(true, '', '') IS NOT NULL)); SELECT quorum.remove_table('outbox')));
$c->fails_with($one, 'SET quorum.debug_fail_decided = on; BEGIN; ' . noted('outbox', 9)
	  . '; COMMIT', '08007', undef, 'a message that is found at COMMIT');
is($crm->safe_psql('postgres', 'DELETE FROM note WHERE n = 9 RETURNING n'), 9, 'is not delivered without the other half');

# a second part waits at its PREPARE, so that the first stays prepared
$c->ddl(sprintf q(CREATE SERVER again FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres');
	CREATE USER MAPPING FOR CURRENT_USER SERVER again), $crm->host, $crm->port);
my $rival = $crm->background_psql('postgres');
$rival->query_safe('BEGIN; INSERT INTO late VALUES (1)');
my $waiting = IPC::Run::start([ 'psql', '-XqAt', '-d', $two->connstr($db), '-c',
		noted('note', 5) . q(; SELECT quorum.execute_on('again', 'INSERT INTO late VALUES (1)')) ], '>', \my $waiting_out, '2>', \my $waiting_err);
$c->wait_until('the first part is prepared', sub { $crm->safe_psql('postgres', $prepared) eq '1' });
my ($open_gid, $open_status) = split /\|/, $three->safe_psql($db, 'SELECT gid, status FROM quorum.prepared_xacts');
is("$open_status " . $three->safe_psql($db, 'SELECT quorum.resolve_prepared_xacts()'), 'in progress 0', 'another member asks this one, and waits');
$rival->query_safe('ROLLBACK');
$rival->quit;
$waiting->finish;

# what a crash would have left: of that transaction, of one that was rolled back, and of an unknown member
my $aborted = $two->safe_psql($db, 'BEGIN; SELECT pg_current_xact_id(); ROLLBACK');
my %left = (6 => $open_gid, 7 => $open_gid =~ s/:\d+/:$aborted/r, 8 => $open_gid =~ s/\d+:/99:/r);
$crm->safe_psql('postgres', "BEGIN; INSERT INTO note VALUES ($_); PREPARE TRANSACTION '$left{$_}'") for sort keys %left;
$three->safe_psql($db, 'SELECT quorum.resolve_prepared_xacts()');
is($crm->safe_psql('postgres', $notes) . ' ' . $three->safe_psql($db, 'SELECT status FROM quorum.prepared_xacts'), '1 2 5 6 unknown',
	'they are finished as their member says');
$crm->safe_psql('postgres', "ROLLBACK PREPARED '$left{8}'");

# killed between the two parts, before it has written any WAL: no later transaction gets its id
$rival = $crm->background_psql('postgres');
$rival->query_safe('BEGIN; INSERT INTO late VALUES (2)');
$waiting = IPC::Run::start([ 'psql', '-XqAt', '-d', $two->connstr($db), '-c', q(SELECT pg_current_xact_id(); DELETE FROM note WHERE false;
	SELECT quorum.execute_on('crm', 'INSERT INTO note VALUES (10)'), quorum.execute_on('again', 'INSERT INTO late VALUES (2)')) ], '>', \$waiting_out, '2>', \$waiting_err);
$c->wait_until('the first part is prepared', sub { $crm->safe_psql('postgres', $prepared) eq '1' });
$c->pause($two);				# or the session would roll back when the postmaster is gone
$c->kill9($two);
$waiting->finish;
$rival->query_safe('COMMIT');
$rival->quit;
$c->restart($two);
$two->safe_psql($db, 'INSERT INTO note VALUES (0)');
$c->settle;
$c->wait_until('it is finished', sub { $c->ask($one, 'SELECT quorum.resolve_prepared_xacts()'); $crm->safe_psql('postgres', $prepared) eq '0' });
is($crm->safe_psql('postgres', $notes), '1 2 5 6', 'the part of a member that was killed is rolled back when that is back');

# two databases of one server in one transaction; what waits in one is not looked for in the other
$crm->safe_psql('postgres', 'CREATE DATABASE second');
$crm->safe_psql('second', 'CREATE TABLE credit (id int PRIMARY KEY, amount int); INSERT INTO credit VALUES (1, 0)');
$c->ddl(sprintf q(CREATE SERVER second FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'second');
	CREATE USER MAPPING FOR CURRENT_USER SERVER second; CREATE USER MAPPING FOR quorum_admin SERVER second), $crm->host, $crm->port);
$three->safe_psql($db, 'BEGIN; ' . transfer(20) . q(; SELECT quorum.execute_on('second', 'UPDATE credit SET amount = 7'); COMMIT));
$c->settle;
is(amounts() . ' ' . $crm->safe_psql('second', 'SELECT amount FROM credit'), '960 1041 7', 'two databases of one server');

# a server of somebody who may merely create servers does not get to say what is prepared, and so
# to have transactions aborted; and nobody logs in with what this server's user knows
$one->safe_psql($db, q(CREATE ROLE bob; GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO bob));
$one->safe_psql($db, sprintf q(SET ROLE bob; CREATE SERVER fake FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres');
	CREATE USER MAPPING FOR quorum_admin SERVER fake OPTIONS (user 'x', password 'y'); CREATE USER MAPPING FOR bob SERVER fake OPTIONS (password '')),
	$crm->host, $crm->port);
is($one->safe_psql($db, q(SELECT count(*) FROM quorum.prepared_xacts WHERE server = 'fake')), '0', "a stranger's server is not asked");
$c->fails_with($one, q(SELECT quorum.resolve_prepared_xacts('fake')), '42704', qr/fake/, 'nor by name');
$c->fails_with($one, q(SET ROLE bob; SELECT quorum.execute_on('fake', 'SELECT 1')), '2F003', qr/password is required/, 'an empty password is none');

# two resolvers at the same time, in both databases, whatever the owner of one has set for it
$crm->safe_psql('postgres', 'CREATE ROLE tenant; ALTER DATABASE second SET role = tenant');
for my $i (1 .. 8)
{
	my $id = $two->safe_psql($db, 'BEGIN; UPDATE account SET amount = amount WHERE id = 2; SELECT quorum.prepare_gid(); ' . ($i % 2 ? 'COMMIT' : 'ROLLBACK'));
	$crm->safe_psql($i > 4 ? 'second' : 'postgres', "SET ROLE NONE; BEGIN; INSERT INTO credit VALUES (10 + $i, 0); PREPARE TRANSACTION '$id/$i'");
}
my @out = ('', '');
my @resolvers = map { IPC::Run::start([ 'psql', '-XqAt', '-d', ($one, $two)[$_]->connstr($db), '-c', 'SELECT quorum.resolve_prepared_xacts()' ],
		'>', \$out[$_], '2>', \my $err) } 0, 1;
$_->finish for @resolvers;
is($out[0] + $out[1], 8, 'two resolvers finish each transaction once') or diag("@out");
is($crm->safe_psql('postgres', $prepared), '0', 'and all of them');
$crm->safe_psql('postgres', 'ALTER DATABASE second RESET role');
is(join(' ', map { $crm->safe_psql($_, 'DELETE FROM credit WHERE id > 10 RETURNING id') } 'postgres', 'second') =~ s/\s+/ /gr, '11 13 15 17', 'as the log says');

# canceled while COMMIT waits for a majority: whatever comes of it, both halves agree
my $file = "$PostgreSQL::Test::Utils::tmp_check/canceled.sql";
append_to_file($file, "\\set VERBOSITY verbose\nSET application_name = 'canceled'; BEGIN; " . transfer(5) . "; COMMIT;\n");
$c->pause($_) for $two, $three;
my $canceled = IPC::Run::start([ 'psql', '-XqAt', '-d', $one->connstr($db), '-f', $file ], '>', \my $canceled_out, '2>', \my $canceled_err);
$c->wait_until('the other half is prepared', sub { $crm->safe_psql('postgres', $prepared) eq '1' });
$one->safe_psql($db, q(SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE application_name = 'canceled'));
$canceled->finish;
$c->resume($_) for $two, $three;
like($canceled_err, qr/(?:57014|08007)/, 'canceled at COMMIT');
$c->settle;
$one->safe_psql($db, 'SELECT quorum.resolve_prepared_xacts()');
is($crm->safe_psql('postgres', $prepared), '0', 'nothing stays prepared');
my ($near, $far) = split ' ', amounts();
is($near + $far, 980 + 1021, 'canceled at COMMIT: both halves or none');

# another cluster: its ordinary, asynchronous and replicated tables take part
my $other = QuorumCluster->new(nodes => 1, prefix => 'other', conf => "max_prepared_transactions = 5\n")->found;
$other->node(1)->safe_psql($db, q(CREATE TABLE inbox (order_id int PRIMARY KEY, item text); CREATE TABLE shipment (order_id int PRIMARY KEY, item text);
	SELECT quorum.remove_table('inbox');
	CREATE TABLE stock (item text PRIMARY KEY, n quorum.counter);
	SELECT quorum.add_table('stock', asynchronous => true); INSERT INTO stock VALUES ('lamp', 5)));
$c->ddl(sprintf q(CREATE SERVER warehouse FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname '%s');
	CREATE USER MAPPING FOR CURRENT_USER SERVER warehouse), $other->node(1)->host, $other->node(1)->port, $db);
$one->safe_psql($db, q(BEGIN; UPDATE account SET amount = amount WHERE id = 1; SELECT quorum.execute_on('warehouse', $$INSERT INTO inbox VALUES (17, 'lamp')$$); COMMIT));
is($other->node(1)->safe_psql($db, 'INSERT INTO shipment SELECT * FROM inbox ON CONFLICT DO NOTHING RETURNING item'), 'lamp', "another cluster's ordinary table");
$one->safe_psql($db, q(BEGIN; UPDATE account SET amount = amount WHERE id = 1; SELECT quorum.execute_on('warehouse', 'UPDATE stock SET n = n - 1'); COMMIT));
is($other->node(1)->safe_psql($db, q(SELECT quorum.wait_sent('30s'); SELECT n FROM stock)), "t\n4", 'an asynchronous one, which tells the other members');
$one->safe_psql($db, q(BEGIN; UPDATE account SET amount = amount WHERE id = 1; SELECT quorum.execute_on('warehouse', 'DELETE FROM shipment'); COMMIT));
is($other->node(1)->safe_psql($db, "SELECT count(*), ($prepared) FROM shipment"), '0|0', "another cluster's replicated table");
$other->node(1)->stop('fast');

# coordinators that die at any moment: the sum stays
for my $round (1 .. $ENV{ROUNDS} // 3)
{
	my $node = ($one, $two, $three)[ $round % 3 ];
	my $file = "$PostgreSQL::Test::Utils::tmp_check/transfer$round.sql";
	append_to_file($file, join '', ('BEGIN; ' . transfer(1) . "; COMMIT;\n") x 2000);
	my $client = IPC::Run::start([ 'psql', '-XqAt', '-d', $node->connstr($db), '-f', $file ], '>', "$file.out", '2>', "$file.err");
	my $before = $crm->safe_psql('postgres', 'SELECT amount FROM credit');
	$c->wait_until('transfers run', sub { $crm->safe_psql('postgres', 'SELECT amount FROM credit') > $before + 5 });
	usleep(int(rand(50_000)));
	$c->kill9($round == 3 ? $c->nodes : $node);
	$client->finish;
	$c->restart($round == 3 ? $c->nodes : $node);
	$c->settle;
	$c->comes_to_be($c->node(1), 'SELECT count(*) FROM quorum.prepared_xacts', '0', "round $round: nothing stays prepared");
	my ($a, $b) = split ' ', amounts();
	is($a + $b, 980 + 1021, "round $round: the sum is the same");
}
$c->tables_equal('account', 'all members agree');

done_testing();
