# A prepared transaction is an ordinary one that waits: it can always commit, and holds up little meanwhile.
#
# Set-up: max_prepared_transactions, which is the subject.
# Set-up: wal_level, for a feed and slots.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "max_prepared_transactions = 4\nwal_level = logical\n")->found;
my ($n1, $n2) = $c->nodes;
my $natives = 'SELECT string_agg(gid || transaction, \' \' ORDER BY gid) FROM pg_prepared_xacts';

sub prepare
{
	my ($node, $gid, $sql) = @_;

	$node->safe_psql($db, "BEGIN; $sql; PREPARE TRANSACTION '$gid'");
	$c->ask($_, $natives) for $c->nodes;
}

sub commit { $n1->safe_psql($db, "COMMIT PREPARED '$_'") for @_; $c->settle; }
sub error_of { return ($c->try_sql($_[0], "SET lock_timeout = '5s'; $_[1]"))[2]; }
sub on_all { return join ' ', map { $c->ask($_, $_[0]) } $c->nodes; }

$c->ddl(qq(CREATE ROLE ann; CREATE ROLE bob; CREATE ROLE team ADMIN ann; CREATE ROLE stranger; ALTER DATABASE $db OWNER TO ann;
	CREATE TABLE other (id int PRIMARY KEY); GRANT SELECT ON other TO team; CREATE UNLOGGED TABLE scratch (id int); CREATE VIEW seen AS SELECT 1 AS one;
	CREATE FUNCTION unrelated() RETURNS int RETURN 0; CREATE PUBLICATION p FOR ALL TABLES WITH (publish = insert);
	SET ROLE ann; CREATE TYPE mood AS ENUM ('ok'); CREATE FUNCTION own() RETURNS int RETURN 1;
	CREATE FUNCTION slowly(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RAISE LOG ''indexing''; PERFORM pg_sleep(0.2); RETURN \$1; END';
	CREATE TABLE slow (id int); CREATE INDEX ON slow (slowly(id))));
$n1->safe_psql($db, q(SELECT quorum.create_feed('f', 'p')));

# --- what it does not hold up ---

my $unrelated = q(BEGIN; CREATE TABLE fresh (m mood); DROP TABLE fresh; ALTER TABLE other ALTER id SET DEFAULT 1; ALTER ROLE stranger LOGIN;
	ALTER ROLE stranger SET work_mem = '5MB'; COMMENT ON ROLE stranger IS 'x'; CREATE OR REPLACE FUNCTION unrelated() RETURNS int RETURN 0; COMMIT);
for my $statement (q(ALTER ROLE ann SET work_mem = '8MB'), "ALTER DATABASE $db SET work_mem = '8MB'", 'CREATE TABLE mine (id int PRIMARY KEY)',
	(map { ("COMMENT ON $_ IS 'x'", "GRANT ALL ON $_ TO bob", "REVOKE ALL ON $_ FROM bob") } 'TYPE mood', 'SCHEMA public', 'FUNCTION own', "DATABASE $db"),
	'GRANT team TO bob', 'REVOKE team FROM bob', 'DROP FUNCTION IF EXISTS own, missing')
{
	prepare($n1, 'a', "SET LOCAL ROLE ann; $statement");
	is(error_of($n2, $unrelated), '', "others change the schema beside $statement");
	commit('a');
}

# --- slow rows are stored once, and not by the apply worker ---

prepare($n1, 'slow', 'SET LOCAL ROLE ann; INSERT INTO slow VALUES (1)');
is(on_all('SELECT owner FROM pg_prepared_xacts'), 'ann ann', 'a slow transaction is listed');
prepare($n1, 'large', 'SET LOCAL quorum.apply_ahead_size = 1; INSERT INTO mine SELECT generate_series(1, 20000)');
my $before = $c->ask($n2, $natives);
prepare($n2, 'view', 'TABLE seen; INSERT INTO other VALUES (1)');
$c->hold_at($n2, 'native-yields');
my $replacer = WireClient->new($n1)->post(simple('CREATE OR REPLACE VIEW seen AS SELECT 2 AS one'));
$c->wait_held_at($n2, 'native-yields');
$n2->safe_psql($db, 'SELECT pg_sleep(0.5)');    # the Raft worker repeats its request meanwhile
$c->release_at($n2, 'native-yields');
is($replacer->replies, 'CREATE_VIEW ready:I',
	'a view is replaced beside a transaction that read it');
commit('view');
is($c->ask($n2, $natives), $before, 'only a transaction that is in the way is prepared again');
commit('slow', 'large');
is(scalar(() = slurp_file($_->logfile) =~ /apply worker.*LOG:  indexing/g), 0, 'the apply worker has indexed nothing on ' . $_->name) for $c->nodes;
is(on_all('SELECT count(*) FROM slow, mine'), '20000 20000', 'both are committed');

# --- slots and feeds get the commit of the prepared transaction ---

sub decoded
{
	return $_[0]->safe_psql($db, qq(SELECT string_agg(split_part(data, ':', 1), '; ')
		FROM pg_logical_slot_get_changes('s' || current_setting('port'), NULL, NULL,
			'include-xids', '0', 'skip-empty-xacts', '1', 'only-local', '1');
		SELECT FROM pg_drop_replication_slot('s' || current_setting('port')) LIMIT 1)) =~ s/\n//r;
}

for my $two_phase (0, 1)
{
	$_->safe_psql($db, "SELECT pg_create_logical_replication_slot('s' || current_setting('port'),
		'test_decoding', false, '$two_phase')") for $c->nodes;
	prepare($n1, 'd', "INSERT INTO other VALUES (2 + $two_phase)");
	commit('d');
	is_deeply([ map { decoded($_) } $c->nodes ],
		$two_phase ? [ (q(BEGIN; table public.other; PREPARE TRANSACTION 'd'; COMMIT PREPARED 'd')) x 2 ] : [ 'BEGIN; table public.other; COMMIT', '' ],
		$two_phase ? 'a slot can decode both phases' : 'only-local leaves out that of another member');
}

prepare($n1, 'crash', 'CREATE TABLE made AS SELECT 1 AS id');
$c->hold_at($n2, 'prepared-committed');
$n1->safe_psql($db, q(COMMIT PREPARED 'crash'));
$c->wait_held_at($n2, 'prepared-committed');
my $decision = $c->ask($n1, q(SELECT log_index FROM quorum.feed_changes('f', max_changes => 100000) WHERE table_name::text = 'made'));
is($n2->safe_psql($db, 'SELECT quorum.snapshot_index(), count(*) FROM made'), "$decision|1", 'a snapshot that sees the rows has their index');
is($n2->safe_psql($db, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM quorum._tablesync_begin()') =~ s/\|.*//sr, $decision - 1,
	'a table sync still needs the entry, for its statements');
$c->kill9($n2);
$c->release_at($n2, 'prepared-committed');
$c->restart($n2);
$c->settle;
my $fed = q(SELECT string_agg(c::text, ' ' ORDER BY log_index) FROM (SELECT table_name, log_index, commit_time, count(*)
	FROM quorum.feed_changes('f', max_changes => 100000) GROUP BY 1, 2, 3) c);
is(join(' ', $c->ask($n1, $fed) =~ /\((\w+)/g), 'other slow mine other other made', 'a feed has each at its decision');
is($c->ask($n2, $fed), $c->ask($n1, $fed), 'on all members, also after a crash between the two commits');

# --- locks on tables that are not replicated ---

for my $case ([ 'local', '', '55P03' ], [ 'mixed', 'INSERT INTO other VALUES (9)', '40001' ])
{
	my ($gid, $more, $sqlstate) = @$case;

	prepare($n2, $gid, "INSERT INTO scratch VALUES (1); TABLE seen; $more");
	$c->fails_with($n1, $_, $sqlstate, qr/"$gid"/, "no $_ beside a $gid transaction") for 'ALTER TABLE scratch ADD v int', 'DROP VIEW seen';
	is(error_of($n2, "INSERT INTO made VALUES (2); COMMIT PREPARED '$gid'"), '', "the member of the $gid one goes on");
}
is(error_of($n1, 'ALTER TABLE scratch ADD v int'), '', 'afterwards the table can be altered');

prepare($n2, 'emptied', 'TRUNCATE scratch; CREATE UNLOGGED TABLE filled AS SELECT 1; INSERT INTO other VALUES (10)');
$c->fails_with($n1, $_, '40001', qr/"emptied"/, "no $_ beside a TRUNCATE") for 'CREATE VIEW of_scratch AS TABLE scratch', 'ALTER TABLE scratch DROP v';
commit('emptied');
is($c->ask($n2, 'SELECT count(*) FROM scratch UNION ALL TABLE filled'), "0\n1", 'which keeps its changes of unlogged tables');

$c->ddl('CREATE MATERIALIZED VIEW stored AS SELECT 1 AS id; CREATE INDEX ON stored (id)');
for ([ 'INSERT INTO scratch TABLE stored', 'WITH NO DATA' ], [ 'REINDEX TABLE stored', 'WITH DATA' ])
{
	my ($statement, $data) = @$_;

	prepare($n2, 'local', $statement);
	$c->fails_with($n1, "REFRESH MATERIALIZED VIEW stored $data", '55P03', qr/"local"/, "no REFRESH $data beside $statement");
	$n2->safe_psql($db, q(COMMIT PREPARED 'local'));
}

prepare($n2, 'new', 'CREATE UNLOGGED TABLE loaded AS SELECT 1; ALTER TABLE loaded SET LOGGED');
commit('new');
is(on_all('TABLE loaded'), '1 1', 'SET LOGGED of a new table');

# --- it leaves the queues of its member ---

sub claim { return "SET LOCAL quorum.max_entry_size = '64kB'; INSERT INTO $_[0] SELECT generate_series(1, 6000)"; }

$c->ddl(join ';', map { "CREATE TABLE bulk$_ (id int PRIMARY KEY)" } 1 .. 3);
my $loader = $c->session($n1);
$loader->query(q(SET lock_timeout = '5s'; BEGIN;) . claim('bulk1'));
prepare($n1, 'small', 'INSERT INTO other VALUES (11)');
is($c->error_of($loader, 'COMMIT'), '', 'a large transaction commits beside one that was prepared meanwhile');
$loader->quit;
commit('small');
prepare($n1, 'claimant', claim('bulk2'));
is(error_of($n1, 'BEGIN;' . claim('bulk3') . '; COMMIT'), '', 'and beside a prepared large one');
commit('claimant');
is(on_all('SELECT count(*) FROM bulk1 JOIN bulk2 USING (id) JOIN bulk3 USING (id)'), '6000 6000', 'all are committed');
$n1->safe_psql($db, q(BEGIN\; GRANT SELECT ON bulk1 TO bob\; PREPARE TRANSACTION 'grant'));
is($c->ask($n1, q(SELECT count(*) FROM pg_locks WHERE pid IS NULL AND classid = 'pg_extension'::regclass)), 0, 'a prepared GRANT is in no queue');
commit('grant');

# --- large transactions change other rows of its table ---

my $update = q(SET LOCAL quorum.max_entry_size = '64kB'; UPDATE bulk2 SET id = id WHERE id > 1);
$c->ddl('CREATE TABLE part (id int REFERENCES bulk2)');
for my $node ($c->nodes)
{
	for my $statement ('INSERT INTO bulk2 VALUES (0)', 'INSERT INTO part VALUES (1)')
	{
		prepare($node, 'small', $statement);
		is(error_of($n1, "BEGIN; $update; COMMIT"), '', "a large transaction commits beside $statement, prepared on " . $node->name);
		$n1->safe_psql($db, q(ROLLBACK PREPARED 'small'));
	}
}
$loader = WireClient->new($n1);
$loader->run("BEGIN; $update");
prepare($n1, 'small', 'INSERT INTO bulk2 VALUES (0)');
is($loader->run('COMMIT'), 'COMMIT ready:I', 'and beside one that was prepared after its claim');
prepare($n1, 'claimant', $update);
is(error_of($n1, 'BEGIN; INSERT INTO bulk2 VALUES (-1); COMMIT'), '', 'its member writes a table that it has claimed');
$c->fails_with($n2, 'BEGIN; INSERT INTO bulk2 VALUES (-2); COMMIT', '40001', qr/"claimant"/, 'another member does not');
$loader->run('BEGIN; INSERT INTO bulk2 VALUES (-3)');
commit('claimant', 'small');
is($loader->run('COMMIT'), 'COMMIT ready:I', 'a writer outlasts its decision');
$c->tables_equal('bulk2', 'the members agree');

# --- a claim does not pass its row locks, which only its own session has taken ---

sub fail_after_prepare
{
	my $session = WireClient->new($n1);

	$c->hold_at($n1, 'prepare-decided');
	$session->post(simple("BEGIN; $_[0]; PREPARE TRANSACTION 'child'"));
	$n1->safe_psql($db, 'SELECT pg_terminate_backend(' . $c->wait_held_at($n1, 'prepare-decided') . ', 60000)');
	$c->release_at($n1, 'prepare-decided');
	$c->ask($n1, $natives);
}

$c->ddl('CREATE TABLE child (id int REFERENCES bulk1)');
$loader = WireClient->new($n1);
for ([ "another member's", sub { prepare($n2, 'child', @_) }, 1, 'error:40001' ], [ 'made again', \&fail_after_prepare, 1, 'error:40001' ],
	[ "its own member's", sub { prepare($n1, 'child', @_) }, 2, 'COMMIT' ])
{
	my ($what, $prepare, $deleted, $wanted) = @$_;

	for my $decider ($c->nodes)
	{
		$c->ddl('DELETE FROM child');
		$prepare->('INSERT INTO child VALUES (1)');
		$loader->run(q(BEGIN; SET LOCAL quorum.max_entry_size = '64kB'; SELECT count(*) FROM (SELECT FROM bulk1 WHERE id > 1 FOR UPDATE) s;)
			  . 'SAVEPOINT s; INSERT INTO bulk1 SELECT generate_series(10001, 70000); ROLLBACK TO s;'
			  . "DELETE FROM bulk1 WHERE id = $deleted; INSERT INTO made VALUES (3)");
		$c->ask($n1, 'SELECT claimed_tables FROM quorum.transaction_progress') eq '1' or die 'no claim';
		$decider->safe_psql($db, q(COMMIT PREPARED 'child'));
		$c->settle;
		is($loader->run('COMMIT'), "$wanted ready:I", "a claimant beside a prepared transaction: $what, committed on " . $decider->name);
	}
	$prepare->('INSERT INTO child VALUES (1)');
	like($loader->run(q(BEGIN; SET LOCAL quorum.max_entry_size = '64kB'; SAVEPOINT s; INSERT INTO bulk1 SELECT generate_series(10001, 70000); ROLLBACK TO s;)
			  . "DELETE FROM bulk1 WHERE id = $deleted + 10; INSERT INTO made VALUES (3); COMMIT"), qr/$wanted ready:I$/, "and beside an undecided one: $what");
	$n1->safe_psql($db, q(ROLLBACK PREPARED 'child'));
}
is(on_all('SELECT count(*) FROM child JOIN bulk1 USING (id)'), '1 1', 'the row that it refers to is still there');

# --- its statements keep their rights, also for a member that runs them later ---

$c->ddl(join ';', map { "GRANT ALL ON $_ TO stranger" } 'SCHEMA public', 'FUNCTION unrelated', "DATABASE $db");
prepare($n1, 'a', 'GRANT ALL ON SCHEMA public TO stranger');
$c->fails_with($n2, 'REVOKE ALL ON SCHEMA public FROM stranger', '40001', qr/prepared transaction "a"/, 'a prepared GRANT that changes nothing still holds its catalog row');
commit('a');
my @of_others = ('GRANT team TO stranger', 'REVOKE team FROM stranger', 'GRANT stranger TO ann', 'REVOKE ALL ON SCHEMA public FROM stranger',
	'REVOKE ALL ON FUNCTION unrelated FROM stranger', "REVOKE ALL ON DATABASE $db FROM stranger");
for ([ 'ann', @of_others ], [ 'NONE', 'REVOKE stranger FROM ann', 'REVOKE ALL ON FUNCTION unrelated FROM PUBLIC' ])
{
	my ($role, @statements) = @$_;

	prepare($n1, 'a', "SET LOCAL ROLE $role; CREATE TABLE of_$role (id int PRIMARY KEY)");
	is(($c->try_sql($n2, $_))[0], '', "$_ beside a statement of role $role") for @statements;
	commit('a');
}
prepare($n1, 'rights', 'SET LOCAL ROLE ann; CREATE TABLE public.x (LIKE other); CREATE SCHEMA y');
$c->fails_with($n2, $_, '40001', qr/"rights"/, "no $_") for 'REVOKE SELECT ON other FROM team', 'REVOKE team FROM ann', 'ALTER GROUP team DROP USER ann',
  'DROP OWNED BY team', 'REVOKE CREATE ON SCHEMA public FROM pg_database_owner';
commit('rights');
$c->ddl("CREATE ROLE heir CREATEDB IN ROLE ann, bob; CREATE ROLE aide NOINHERIT IN ROLE ann; GRANT CREATE ON DATABASE $db TO aide; ALTER TABLE bulk1 OWNER TO aide");
for my $owner (qw(bob ann))
{
	$c->ddl("SET ROLE heir; ALTER DATABASE $db OWNER TO $owner");
	is(on_all("SELECT datdba::regrole FROM pg_database WHERE datname = '$db'"), "$owner $owner", "a member of its owner gives the database to $owner");
}
prepare($n1, 'owner', 'SET LOCAL ROLE heir; CREATE TABLE public.z (); ALTER TABLE z OWNER TO ann;
	SET LOCAL ROLE aide; ALTER TABLE bulk1 OWNER TO ann; CREATE SCHEMA w; SET LOCAL ROLE ann; CREATE TABLE public.w (); CREATE SCHEMA z');
$c->ddl("ALTER DATABASE $db OWNER TO bob");
my $database = "SELECT datdba::regrole, coalesce(datacl, acldefault('d', datdba)) FROM pg_database WHERE datname = '$db'";
my $owned = $c->ask($n1, $database);
my $n3 = $c->add_node;
$n3->start;
$n3->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n3);
is($c->ask($n3, 'SELECT gid FROM pg_prepared_xacts'), 'owner', 'a member that joins prepares what the former owner of the database has');
commit('owner');
is(on_all(q(SELECT tableowner FROM pg_tables WHERE tablename = 'z')), 'ann ann ann', 'it commits');
is(on_all($database), "$owned $owned $owned", 'and the database stays with its new owner');
unlike(slurp_file($_->logfile), qr/could not apply|not in pg_prepared_xacts/, $_->name . ' has never stopped') for $c->nodes;

# --- the errors that an XA driver needs ---

my $manager = $c->session($n1);
my $hurry = q(SET quorum.commit_timeout = '1s';);
prepare($n1, $_, '') for qw(kept dropped);
$c->wait_until('n1 leads', sub { $c->try_sql($n1, q(SELECT quorum.transfer_leadership('n1'))); ($c->leader // $n2) == $n1 });
$manager->query($hurry);
like($c->error_of($manager, q(COMMIT PREPARED 'never')), qr/42704/,
	'an unknown name has the error of one server');
$c->kill9($n2, $n3);
like($c->error_of($manager, $_), qr/0800[67]/, "without a majority, $_ gives class 08") for q(COMMIT PREPARED 'kept'), q(ROLLBACK PREPARED 'dropped'), q(COMMIT PREPARED 'never');
$c->restart($n2);
$c->settle;
is($c->error_of($manager, q(RESET quorum.commit_timeout; COMMIT PREPARED 'kept')), '', 'the next attempt succeeds, whatever has become of the first');
$manager->quit;

done_testing();
