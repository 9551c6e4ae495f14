# Owning a table is enough to replicate it, and an owner can thereby neither stop a member nor
# reach another role's table.
#
# Set-up: no add_database(), since add_table() is the subject.
# Set-up: replicate_ddl = off, to make the members differ.
# Set-up: quorum.max_apply_delay, so that a lock is soon in the way for too long.
# Set-up: max_prepared_transactions, to prepare a call of add_table().
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(wait_points => 1,
	conf => "quorum.max_apply_delay = '2s'\nmax_prepared_transactions = 4\n")
  ->ready_made(add_database => 0);
my ($n1, $n2, $n3) = $c->nodes;
my $db = 'postgres';

sub alice { return $c->ddl("SET ROLE alice; $_[0]"); }
sub alice_on { return $_[0]->safe_psql($db, "SET ROLE alice; $_[1]"); }
sub works { return is(($c->try_sql($_[0], "SET ROLE alice; $_[1]"))[0], '', $_[2]) && $c->settle; }
sub refused { return $c->fails_with($_[0], "SET ROLE alice; $_[1]", @_[ 2 .. 4 ]); }

sub alices_session
{
	my $session = $c->session($_[0]);

	$session->query('SET ROLE alice');
	return $session;
}

sub partitioned
{
	my ($name) = @_;

	alice("CREATE TABLE $name (id int, v int) PARTITION BY LIST (id); "
		  . "CREATE TABLE ${name}_1 PARTITION OF $name DEFAULT");
}

$c->ddl(qq(CREATE ROLE alice LOGIN; CREATE ROLE bob; GRANT CREATE ON SCHEMA public TO alice, bob;
	ALTER DATABASE $db OWNER TO alice));

# --- what an owner may do ---

alice(q(CREATE TABLE mine (id serial PRIMARY KEY, v text); )
	  . q(INSERT INTO mine (v) VALUES ('a'), ('b')));
works($n1, q(SELECT quorum.add_table('mine')), 'an owner adds a table');
is(alice_on($n2, q(INSERT INTO mine (v) VALUES ('c') RETURNING id > 2)), 't',
	'its sequence is shared');
$c->settle;
$c->tables_equal('mine', 'its rows are on all members');
works($n1, q(SELECT quorum.remove_table('mine')), 'the owner removes it');
works($n3, q(INSERT INTO mine VALUES (0, 'local')), 'and it is an ordinary table at once');

for my $isolation ('REPEATABLE READ', 'SERIALIZABLE')
{
	alice('CREATE TABLE isolated (id int); INSERT INTO isolated VALUES (1)');
	works($n1, "BEGIN ISOLATION LEVEL $isolation; SELECT quorum.add_table('isolated'); COMMIT",
		"under $isolation too");
	alice('DROP TABLE isolated');
}

alice(q(CREATE TABLE large AS SELECT 0 AS id, '' AS v WITH NO DATA; )
	  . q(INSERT INTO large SELECT g, repeat('x', 500) FROM generate_series(1, 6000) g));
works($n1, q(SELECT quorum.add_table('large')), 'a table that is sent in chunks');
$c->tables_equal('large', 'has its rows on all members');

alice('CREATE TABLE visits (id int PRIMARY KEY, n int)');
works($n2, q(SELECT quorum.add_table('visits', asynchronous => true);
	SELECT quorum.set_merge('visits', 'n', 'counter');
	INSERT INTO visits VALUES (1, 1)), 'an asynchronous table, and its merge method');
$c->comes_to_be($n3, 'TABLE visits', '1|1', 'its rows are merged');

alice(q(CREATE TABLE job (name text, token bigint); CREATE TABLE subjob () INHERITS (job); )
	  . q(INSERT INTO job VALUES ('j', 5)));
works($n1, q(SELECT quorum.add_table('job'); SELECT quorum.fence_table('job', 'name', 'token')),
	'a fence');
refused($n2, q(INSERT INTO job VALUES ('j', 4)), 'Q0001', undef, 'which holds');
alice('GRANT TRIGGER ON job TO bob');
$c->fails_with($n1, q(SET ROLE bob; CREATE TRIGGER t AFTER INSERT ON job
		FOR EACH ROW EXECUTE FUNCTION quorum.fence_row('1', 'token', 'name')),
	'42501', qr/must be owner/, 'the TRIGGER privilege is not enough for a fence');
works($n1, q(SELECT quorum.unfence_table('job')), 'the owner removes the fence');

alice('CREATE SCHEMA shop; CREATE TABLE shop.a (id int PRIMARY KEY); '
	  . 'CREATE TABLE shop.b (a int REFERENCES shop.a); INSERT INTO shop.a VALUES (1)');
works($n1, q(SELECT quorum.add_schema('shop'); CREATE TABLE shop.c (id int)),
	"a schema's owner adds it");
is($n3->safe_psql($db, q(SELECT count(*) FROM quorum.tables WHERE schema_name = 'shop')), 3,
	'with its present and later tables');

works($n1, q(SELECT quorum.declare_local('mine')), 'an owner declares a table local');
$c->fails_with($n1, q(SET ROLE bob; SELECT quorum.undeclare_local('mine')), '42501', undef,
	'another role cannot take that back');
works($n1, q(SELECT quorum.undeclare_local('mine')), 'the owner can');
is($n2->safe_psql($db, 'SELECT count(*) FROM quorum.allowed_drift'), 0, 'for the whole cluster');

alice(q(SELECT quorum.lamport_tick('hers')));
$c->fails_with($n1, q(SET ROLE bob; SELECT quorum.lamport_drop('hers')), '42501', undef,
	"a role cannot drop another's Lamport counter");
is(alice_on($n1, q(SELECT quorum.lamport_drop('hers'))), 't', 'but its own');

# --- other roles' tables ---

$c->ddl('SET ROLE bob; CREATE TABLE his (id int PRIMARY KEY); GRANT ALL ON his TO alice');
refused($n1, q(SELECT quorum.add_table('his')), '42501', qr/must be owner of table his/,
	"another role's table");
refused($n1, 'SELECT quorum.add_database()', '42501', qr/add_schema/,
	"the whole database, even for the database's owner");

partitioned('shared');
$c->ddl('ALTER TABLE shared_1 OWNER TO bob');
refused($n1, $_, '42501', qr/must be owner of table shared_1/, "another role's partition: $_")
  for q(SELECT quorum.add_table('shared')), 'ALTER TABLE shared SET SCHEMA shop';
$c->add_tables('shared');
refused($n1, q(SELECT quorum.remove_table('shared')), '42501', qr/shared_1/,
	'nor is that partition removed');

$c->ddl('CREATE SCHEMA both_of_them AUTHORIZATION alice; CREATE TABLE both_of_them.t (id int);
	ALTER TABLE both_of_them.t OWNER TO bob');
refused($n1, q(SELECT quorum.add_schema('both_of_them')), '42501', qr/must be owner of table t/,
	"a schema with another role's table");

alice('CREATE TABLE referring (id int REFERENCES his)');
refused($n1, q(SELECT quorum.add_table('referring')), '0A000', qr/foreign key/,
	"a foreign key to another role's ordinary table");
$c->ddl('CREATE TABLE dependent (id int REFERENCES shop.a); ALTER TABLE dependent OWNER TO bob');
$c->add_tables('dependent');
alice('DROP TABLE shop.b');
refused($n1, q(SELECT quorum.remove_table('shop.a')), '0A000', qr/dependent/,
	"a table that another role's replicated table refers to");

$c->ddl(q(SET ROLE bob; CREATE TABLE likes (id int PRIMARY KEY, n int);
	SELECT quorum.add_table('likes', asynchronous => true)));
my $id = 1;
for my $lock ('LOCK TABLE visits IN EXCLUSIVE MODE',
	q(SELECT quorum.set_merge('visits', 'n', 'greatest')))
{
	my $locker = $c->session($n3);

	$id++;
	$locker->query("\\connect - alice\nBEGIN; $lock");
	$n1->safe_psql($db, "INSERT INTO visits VALUES ($id, 1)") if $lock =~ /^LOCK/;
	$n1->safe_psql($db, "INSERT INTO likes VALUES ($id, 1)");
	$c->comes_to_be($n3, 'SELECT max(id) FROM likes', $id,
		"another role's asynchronous table is merged in spite of $lock");
	is($c->state_of_error($locker, 'COMMIT'), '40001', 'which is canceled');
	$locker->quit;
}

# --- members that differ ---

alice('CREATE TABLE namesake (id int); CREATE SCHEMA lent');
$c->only_on($n3, 'ALTER TABLE namesake OWNER TO bob; ALTER SCHEMA lent OWNER TO bob');
refused($n1, q(SELECT quorum.add_table('namesake')), '55000', qr/"n3".*owner bob/s,
	'a table that has another owner on one member');
refused($n1, q(SELECT quorum.add_schema('lent')), '55000', qr/"n3".*owner bob/s,
	'likewise a schema');
$c->only_on($n3, 'ALTER TABLE namesake OWNER TO alice; ALTER SCHEMA lent OWNER TO alice');

# A member skips an index that its own rows forbid, so an owner can bring this about.
partitioned('uneven');
alice_on($n3, 'INSERT INTO uneven VALUES (1, 0), (1, 0)');
alice('CREATE UNIQUE INDEX only_some ON uneven_1 (id)');
alice_on($n3, 'DELETE FROM uneven');
refused($n3, q(SELECT quorum.add_table('uneven')), '55000', qr/only_some/,
	'a partition that has a unique index on some members');

# --- rows that are written on another member meanwhile ---

my ($adder, $writer) = map { alices_session($_) } $n1, $n3;

partitioned('raced');
$writer->query('BEGIN; INSERT INTO raced_1 VALUES (1, 1)');
is($c->state_of_error($adder, q(BEGIN; SELECT quorum.add_table('raced'))), '',
	'the check does not see an open writer');
is($c->state_of_error($writer, 'COMMIT'), '40001', 'that writer cannot commit');
refused($n2, 'INSERT INTO raced VALUES (2, 2)', '40001', qr/is being added/, 'nor can a later one');
works($n2, q(INSERT INTO mine VALUES (-1, 'other')), 'other ordinary tables stay writable');
is($c->state_of_error($adder, 'COMMIT'), '', 'the table is added');

# The trial gives up its locks when its entry is late.
alice('CREATE TABLE late (id int)');
$c->hold_at($n1, 'tried');
$adder->query_until(qr/begun/, "\\echo begun\nBEGIN; ALTER TABLE late RENAME TO early; "
	  . "ALTER TABLE early RENAME TO late; SELECT quorum.add_table('late'); COMMIT;\n");
$c->wait_held_at($n1, 'tried');
is($c->state_of_error($writer, 'INSERT INTO late VALUES (1)'), '40001',
	'no row gets in between the trial and the entry');
$c->release_at($n1, 'tried');
$adder->query('SELECT 1');

alice('CREATE TABLE undecided (id int)');
alice(q(BEGIN; SELECT quorum.add_table('undecided'); PREPARE TRANSACTION 'adding'));
isnt($c->state_of_error($writer, q(SET lock_timeout = '1s'; INSERT INTO undecided VALUES (1))), '',
	'nor while the transaction is prepared');
works($n1, q(COMMIT PREPARED 'adding'), 'which then commits');

alice('CREATE TABLE given_up (id int)');
$adder->query(q(BEGIN; SELECT quorum.add_table('given_up'); ROLLBACK));
ok(QuorumCluster::poll(sub {
	$c->state_of_error($writer, 'INSERT INTO given_up VALUES (1)') eq '';
}), 'after a rollback the table is writable again');

# The other members cannot be asked about a parent that they do not have yet.
refused($n1, q(BEGIN; CREATE TABLE parent (id int) PARTITION BY LIST (id);
	ALTER TABLE parent ATTACH PARTITION given_up DEFAULT;
	SELECT quorum.add_table('parent'); COMMIT), '55000', qr/has rows/,
	'a new table with a partition that has rows elsewhere');
$_->quit for $adder, $writer;

# --- a member that cannot be asked ---

$n3->stop;
$c->wait_for_leader($n1, $n2);
refused($n1, $_, '55000', qr/member "n3" has not confirmed/, "while a member is down: $_")
  for q(SELECT quorum.add_table('given_up')),
  'ALTER TABLE given_up SET SCHEMA shop', q(SELECT quorum.add_schema('lent')),
  q(BEGIN; CREATE TABLE parent (id int) PARTITION BY LIST (id); )
  . q(ALTER TABLE parent ATTACH PARTITION given_up DEFAULT; )
  . q(SELECT quorum.add_table('parent'); COMMIT);
works($n1, q(BEGIN; CREATE TABLE fresh (id int); SELECT quorum.add_table('fresh'); )
	  . q(COMMIT; CREATE TABLE shop.d (id int); SELECT quorum.remove_schema('shop')),
	'new tables need no confirmation');
$c->restart($n3);
$c->settle;

$c->ddl(q(SELECT quorum.set_writers('one')));
works($n1, q(SELECT quorum.add_table('namesake')), 'with one writer, and all members back');

is($_->safe_psql($db, q(SELECT count(*) FROM quorum.tables
		WHERE table_name IN ('raced', 'late', 'fresh', 'undecided', 'namesake'))),
	5, $_->name . ' has the tables')
  for $c->nodes;
unlike(slurp_file($_->logfile), qr/could not apply entry/, $_->name . ' has never stopped applying')
  for $c->nodes;

done_testing();
