# A transaction of the one writer that disables triggers and enables them again sends only its rows.
# If a trigger ends in another state than it began in, all members get that state.
# A constraint may be marked as not valid if the same transaction validates it again.
#
# Set-up: quorum.writers, since only the one writer does so.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: max_prepared_transactions, for prepared fixtures.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $conf = "quorum.writers = one\nquorum.writer_timeout = 60s\nmax_prepared_transactions = 2\n";
my $c = QuorumCluster->new(nodes => 3, conf => $conf)->found;
my $writer = $c->writer;
my ($client, $other) = PlainSession->several($writer, 2);

my $OFF = 'ALTER TABLE child DISABLE TRIGGER ALL; ALTER TABLE parted DISABLE TRIGGER ALL';
my $ON = $OFF =~ s/DISABLE/ENABLE/gr;
my $STATES = q(SELECT string_agg(tgenabled::text, '' ORDER BY tgrelid::regclass::text, tgname)
	FROM pg_trigger WHERE tgname = 'count');
my $id = 0;

sub rows { $id++; return "INSERT INTO child VALUES ($id, $id); INSERT INTO parted VALUES ($id)"; }

sub on_all
{
	my ($sql) = @_;

	$c->settle;
	return join ' ', map { $_->safe_psql($db, $sql) } $c->nodes;
}

# Runs the statements, and checks the states of the triggers and whether the readers ran a
# statement.
sub gives
{
	my ($sql, $states, $is_sent, $name) = @_;
	my $logged = 'SELECT count(*) FROM quorum._schema_log';
	my $before = on_all($logged);

	$client->must($sql);
	is(on_all($STATES), "$states $states $states", "$name: all members have the states $states");
	is(on_all($logged) ne $before ? 1 : 0, $is_sent,
		"$name: statements are " . ($is_sent ? 'sent' : 'left out'));
}

$client->must(q(CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE fired (id int);
	CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent);
	CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE part PARTITION OF parted DEFAULT;
	CREATE FUNCTION count_row() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO fired VALUES (NEW.id); RETURN NULL; END';
	CREATE TRIGGER count AFTER INSERT ON child FOR EACH ROW EXECUTE FUNCTION count_row();
	CREATE TRIGGER count AFTER INSERT ON parted FOR EACH ROW EXECUTE FUNCTION count_row()));

gives("BEGIN; $OFF; @{[ rows() ]}; $ON; COMMIT", 'OOO', 0, 'fixtures');
gives("BEGIN; SAVEPOINT a; $OFF; RELEASE a; @{[ rows() ]}; SAVEPOINT a; $ON; RELEASE a; COMMIT",
	'OOO', 0, 'fixtures with the savepoints of Rails');
gives("BEGIN; $OFF; $ON; COMMIT", 'OOO', 0, 'no rows in between');
gives("BEGIN; $OFF; @{[ rows() ]}; SAVEPOINT a; $ON; ROLLBACK TO a; COMMIT", 'DDD', 1,
	'an ENABLE that is rolled back');
gives("BEGIN; $ON; $OFF; @{[ rows() ]}; COMMIT", 'DDD', 0, 'triggers that end disabled again');
gives($ON, 'OOO', 1, 'ENABLE alone');
gives("BEGIN; $OFF; @{[ rows() ]}; $ON; ALTER TABLE child ADD n int; COMMIT", 'OOO', 1,
	'beside another schema statement');
gives("BEGIN; $OFF; @{[ rows() ]}; $ON; PREPARE TRANSACTION 'f'", 'OOO', 0,
	'an undecided transaction');
gives(q(COMMIT PREPARED 'f'), 'OOO', 1, 'a prepared transaction');
gives('ALTER TABLE part ENABLE ALWAYS TRIGGER count', 'OAO', 1, 'ENABLE ALWAYS on a partition');
gives("BEGIN; $OFF; @{[ rows() ]}; $ON; COMMIT", 'OOO', 1, 'fixtures that end ENABLE ALWAYS');

# The transaction's snapshot still shows the state that its statement restores.
$client->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$other->must('ALTER TABLE child DISABLE TRIGGER count');
gives('ALTER TABLE child ENABLE TRIGGER count; COMMIT', 'OOO', 1, "after another session's change");

is(on_all('SELECT count(*), (SELECT count(*) FROM fired) FROM child JOIN parted USING (id)'),
	join(' ', ("$id|0") x 3), 'all members have all rows, and no trigger has fired');
like($client->run('INSERT INTO child VALUES (0, 0)')->{error}, qr/violates foreign key/,
	'the foreign key is checked again');

# Rails then has the foreign keys checked again.
my $UNSET = q(UPDATE pg_constraint SET convalidated = false WHERE conname = 'child_parent_fkey');
my $VALIDATE = 'ALTER TABLE child VALIDATE CONSTRAINT child_parent_fkey';
my $IS_VALID = q(SELECT convalidated FROM pg_constraint WHERE conname = 'child_parent_fkey');

sub fails
{
	my ($sql, $pattern, $name) = @_;

	like($client->run($sql)->{error}, $pattern, $name);
	$client->run('ROLLBACK');
}

fails("$UNSET; $VALIDATE", qr/violates foreign key/, 'the check of Rails finds the orphans');
$client->must('INSERT INTO parent SELECT parent FROM child');
is($client->run("DO \$\$BEGIN $UNSET; $VALIDATE; END\$\$")->{error} // '', '', 'and then passes');
fails($_, qr/"pg_constraint" are not replicated/, "refused: $_")
  for $UNSET, "BEGIN; $UNSET; SAVEPOINT a; $VALIDATE; ROLLBACK TO a; COMMIT",
  "BEGIN; $UNSET; PREPARE TRANSACTION 'p'", $UNSET =~ s/false/true, condeferrable = true/r,
  "BEGIN; $UNSET; " . $UNSET =~ s/false/true/r;
is(on_all($IS_VALID), 't t t', 'the foreign key is valid on all members');

# Rails goes through the foreign keys of all schemas, and so comes to the extension's own.
$client->must('CREATE TABLE split (parent int REFERENCES parent) PARTITION BY LIST (parent); '
	  . 'CREATE TABLE split_rest PARTITION OF split DEFAULT');
is($client->run(<<~'SQL')->{error} // '', '', 'all foreign keys of the database are checked');
	DO $$DECLARE k record;
	BEGIN
		FOR k IN SELECT * FROM information_schema.table_constraints
			WHERE constraint_type = 'FOREIGN KEY'
		LOOP
			UPDATE pg_constraint SET convalidated = false WHERE conname = k.constraint_name
				AND conrelid = format('%I.%I', k.table_schema, k.table_name)::regclass;
			EXECUTE format('ALTER TABLE %I.%I VALIDATE CONSTRAINT %I', k.table_schema, k.table_name,
				k.constraint_name);
		END LOOP;
	END$$
	SQL
is(on_all('SELECT count(*) FROM pg_constraint WHERE NOT convalidated'), '0 0 0',
	'... and stay valid');

done_testing();
