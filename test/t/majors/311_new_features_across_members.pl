# What the newer majors have added, where a plain server has nothing to compare with: conflicts
# between members, their connections, asynchronous tables, and differences of their schemas.
#
# Set-up: replicate_ddl = off, to make the members differ.
# Set-up: quorum.writer_timeout and quorum.max_member_lag, since the writer's apply worker is held.
# Set-up: max_prepared_transactions, for PREPARE TRANSACTION under transaction_timeout.
use strict;
use warnings;

use KeyCases;
use PlainSession;
use QuorumCluster;
use Test::More;

my $major = QuorumCluster::major();

plan skip_all => 'it needs PostgreSQL 17; make check-newest runs it' if $major < 17;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1,
	conf => "quorum.writer_timeout = '10min'\nquorum.max_member_lag = 10min\nmax_prepared_transactions = 1\n");
my ($one, $two) = $c->nodes;
my $findings = 'SET client_min_messages = error; SELECT DISTINCT detail FROM quorum.verify() WHERE same IS NOT TRUE ORDER BY 1';

sub since
{
	my ($needed, $name, $code) = @_;

	subtest $name => sub {
		plan skip_all => "$name: it needs PostgreSQL $needed" if $major < $needed;
		$code->();
	};
}

# The second statement runs on a member that has not applied the first.
sub conflicts
{
	my ($first, $second, $what) = @_;

	is((KeyCases::unseen($c, sub { $one->safe_psql($db, $first) }, $two, $second))[0], '40001', $what);
}

# The tables whose writers wait on the other member.
sub closed_tables
{
	$c->settle;
	return $c->ask($two, q(SELECT string_agg(rel::text, ' ' ORDER BY rel::text) FROM pg_locks JOIN quorum.tables ON rel = relation WHERE mode = 'ExclusiveLock'));
}

sub closed_by
{
	my ($role, $sql) = @_;
	my $session = PlainSession->new($one);

	$c->wait_until('no table is closed', sub { closed_tables() eq '' });
	$c->hold_at($one, 'indexing');
	$session->must("SET ROLE $role");
	$session->post($sql);
	$c->wait_held_at($one, 'indexing');
	my $closed = closed_tables();
	$c->release_at($one, 'indexing');
	return $session->result($QuorumCluster::PATIENCE_S)->{error} || $closed;
}

$c->found;
$c->ddl('CREATE EXTENSION btree_gist');

# --- conflicts ---

since 18, 'validating NOT NULL', sub {
	$c->ddl('CREATE TABLE mail (id int UNIQUE, n int); INSERT INTO mail VALUES (1, 0), (2, 0);
		ALTER TABLE mail ADD CONSTRAINT given NOT NULL id NOT VALID');
	conflicts('ALTER TABLE mail VALIDATE CONSTRAINT given', 'INSERT INTO mail VALUES (3, 0)', 'conflicts with writers if rows get another identity');
	$c->ddl('CREATE TABLE keyed (id int PRIMARY KEY, v int UNIQUE); ALTER TABLE keyed ADD CONSTRAINT given NOT NULL v NOT VALID');
	my $session = PlainSession->new($one);
	$session->must('BEGIN; ALTER TABLE keyed VALIDATE CONSTRAINT given');
	$two->safe_psql($db, 'INSERT INTO keyed VALUES (1, 1)');
	is($session->run('COMMIT')->{error}, '', 'and runs beside them otherwise');
};

since 18, 'temporal keys', sub {
	$c->ddl(q{CREATE TABLE price (id int, d int4range, v int, PRIMARY KEY (id, d WITHOUT OVERLAPS));
		CREATE TABLE sale (id int, d int4range, FOREIGN KEY (id, PERIOD d) REFERENCES price);
		INSERT INTO price VALUES (1, '[1,5)'), (1, '[5,9)'), (2, '[1,9)')});
	conflicts(q{INSERT INTO price VALUES (3, '[1,5)')}, q{INSERT INTO price VALUES (3, '[4,9)')}, 'periods do not overlap');
	conflicts(q{INSERT INTO sale VALUES (1, '[3,7)')}, 'DELETE FROM price WHERE id = 1 AND d @> 6', 'each period that is referred to stays');
	conflicts(q{UPDATE price SET d = '[1,3)' WHERE id = 2}, q{INSERT INTO sale VALUES (2, '[3,7)')}, 'none is referred to that is gone');

	my $reader = PlainSession->new($two);
	$reader->must(q(BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL enable_seqscan = off));
	is($reader->run(q(SELECT id, v FROM price WHERE ctid = '(0,1)'))->{rows}, '1|', 'a row is read by its place');
	$c->ddl('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE price SET v = 1 WHERE id = 1; COMMIT');
	is($reader->run('INSERT INTO keyed VALUES (2, 2); COMMIT')->{state}, '40001', 'and its change is noticed');
};

since 18, 'CREATE FOREIGN TABLE with LIKE', sub {
	$c->ddl('CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w; CREATE TABLE pattern (a int); CREATE TYPE pair AS (a int)');
	conflicts('ALTER TYPE pair ADD ATTRIBUTE b int', 'CREATE FOREIGN TABLE of_pair (LIKE pair) SERVER s', 'conflicts with a change of what it copies');
	$c->fails_with($one, 'CREATE TEMP TABLE pattern (b text); CREATE FOREIGN TABLE f (LIKE pattern) SERVER s', '0A000', qr/temporary.*HINT/s,
		'does not copy a temporary table');
};

# --- maintenance ---

$c->declare_wait_point;
$c->ddl(q(CREATE FUNCTION held(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN PERFORM public.wait_point('indexing'); RETURN $1; END$$;
	CREATE ROLE janitor IN ROLE pg_maintain; CREATE TABLE base (id int); CREATE TABLE heir () INHERITS (base);
	CREATE INDEX held ON base (held(id)); INSERT INTO base VALUES (1)));
is(closed_by('janitor', $_), 'base', "writers wait for $_ by a role with MAINTAIN") for 'REINDEX TABLE base', 'CLUSTER base USING held';
is(closed_by('janitor', 'VACUUM FULL base'), $major >= 18 ? 'base heir' : 'base', 'and for VACUUM FULL, on the tables that it processes');
since 18, 'VACUUM FULL ONLY', sub { is(closed_by('janitor', 'VACUUM FULL ONLY base'), 'base', 'leaves children open') };

# --- the members' own connections ---

since 17, 'login triggers and transaction_timeout', sub {
	$c->ddl(q(CREATE TABLE visit (who name); CREATE ROLE guest LOGIN; GRANT INSERT ON visit TO guest;
		CREATE FUNCTION admit() RETURNS event_trigger LANGUAGE plpgsql AS $$
		BEGIN
			IF session_user = 'guest' THEN
				INSERT INTO public.visit VALUES (session_user);
			ELSIF session_user <> pg_get_userbyid(10) THEN
				RAISE 'unknown user';
			END IF;
		END$$;
		CREATE EVENT TRIGGER admit ON login EXECUTE FUNCTION admit(); ALTER EVENT TRIGGER admit ENABLE ALWAYS));
	$two->safe_psql($db, 'SELECT', extra_params => [ '-U', 'guest' ]);
	$c->comes_to_be($one, 'TABLE visit', 'guest', 'what a login trigger writes is replicated');

	local $ENV{PGOPTIONS} = '-c transaction_timeout=0';
	$c->ddl("ALTER DATABASE $db SET transaction_timeout = 1");
	if (is(join('', $c->try_sql($one, $findings)), '', 'neither concerns verify()'))
	{
		my $new = $c->add_node;

		$c->restart($new);
		is(($c->try_sql($new, 'CREATE EXTENSION pg_quorum; ' . $c->join_sql($one)))[0], '', 'nor a join');
	}
	$c->ddl("DROP EVENT TRIGGER admit; ALTER DATABASE $db RESET transaction_timeout");
};

# --- differences ---

since 18, 'new columns of the catalogs', sub {
	$c->ddl('CREATE TABLE unchecked (a int NOT NULL); CREATE TABLE selfish (a int NOT NULL); CREATE TABLE lax (a int CONSTRAINT c CHECK (a > 0));
		CREATE TABLE parted (a int) PARTITION BY LIST (a); CREATE PUBLICATION p');
	$c->only_on($two, q(UPDATE pg_constraint SET convalidated = false WHERE conrelid = 'unchecked'::regclass;
		UPDATE pg_constraint SET connoinherit = true WHERE conrelid = 'selfish'::regclass;
		UPDATE pg_constraint SET conenforced = false, convalidated = false WHERE conrelid = 'lax'::regclass;
		UPDATE pg_class SET relam = (SELECT oid FROM pg_am WHERE amname = 'heap') WHERE oid = 'parted'::regclass;
		ALTER PUBLICATION p SET (publish_generated_columns = stored)));
	my $found = $one->safe_psql($db, $findings);

	like($found, qr/\Q$_\E differs/, "verify() finds that $_ differs") for 'publication p', map { "public.$_" } qw(unchecked selfish lax parted);
	$c->ddl('DROP TABLE unchecked, selfish, lax, parted; DROP PUBLICATION p');
};

# --- asynchronous tables ---

since 18, 'asynchronous tables', sub {
	$c->ddl(q{CREATE TABLE timed (id int, d int4range, PRIMARY KEY (id, d WITHOUT OVERLAPS));
		CREATE TABLE tally (id int PRIMARY KEY, g int GENERATED ALWAYS AS (id * 2) NOT NULL CHECK (g > 0), s int GENERATED ALWAYS AS (id) STORED, v int);
		SELECT quorum.add_table('tally', asynchronous => true); INSERT INTO tally (id) VALUES (1), (2), (3)});
	$c->fails_with($one, q(SELECT quorum.add_table('timed', asynchronous => true)), '0A000', qr/primary key/, 'have no temporal key');
	$c->merged;
	$c->ddl('ALTER TABLE tally ADD NOT NULL v NOT VALID, ALTER s SET EXPRESSION AS (id * 3)');
	$two->safe_psql($db, 'UPDATE tally SET v = 7 WHERE id = 1; DELETE FROM tally WHERE id = 2');
	$c->merged;
	is($_->safe_psql($db, 'TABLE tally ORDER BY id'), "1|2|3|7\n3|6|9|", $_->name . ' merges virtual columns and old NULLs') for $one, $two;
};

# --- one writer ---

$c->ddl(q(CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN 2 * $1; CREATE TABLE split (id int, g int GENERATED ALWAYS AS (id) STORED) PARTITION BY LIST (id);
	CREATE TABLE split_1 PARTITION OF split FOR VALUES IN (1); CREATE TABLE split_2 PARTITION OF split DEFAULT; INSERT INTO split VALUES (1);
	SELECT quorum.set_writers('one')));
my ($changer, $inserter) = map { PlainSession->new($c->writer) } 1, 2;

$changer->must('BEGIN; ALTER TABLE split_1 ALTER g SET EXPRESSION AS (twice(id))');
$inserter->post('INSERT INTO split_2 VALUES (2)');
$c->wait_until('the INSERT waits or has ended', sub {
	$c->ask($c->writer, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'INSERT INTO split_2' AND (state = 'idle' OR wait_event_type = 'Lock'))) });
is($changer->run('COMMIT')->{error} . $inserter->result($QuorumCluster::PATIENCE_S)->{error}, '', 'SET EXPRESSION of a partition, beside a writer of another');
$c->settle;
is($_->safe_psql($db, 'TABLE split ORDER BY id'), "1|2\n2|2", $_->name . ' has the rows of both') for $one, $two;

# transaction_timeout expires while commits wait behind an entry that is not applied yet.
local $SIG{PIPE} = 'IGNORE';
my $writer = $c->writer;
my $timeout_ms = 250;

sub commit_index { return $c->ask($writer, 'SELECT commit_index FROM quorum.status'); }
sub has_ended { return $c->ask($writer, "SELECT count(*) FROM pg_stat_activity WHERE pid = $_[0]{pid}") eq '0'; }

# A session whose last statement has put an entry into the log. One that times out before is repeated with more time.
sub waiting
{
	my ($setup, $sql) = @_;

	for (;; $timeout_ms *= 2)
	{
		my $session = PlainSession->new($writer);
		my $before = commit_index();

		$session->{pid} = $session->must("$setup; SELECT pg_backend_pid()") =~ s/\s//gr;
		$session->post("SET transaction_timeout = $timeout_ms; $sql");
		$c->wait_until("$sql waits", sub { commit_index() > $before || has_ended($session) });
		return $session if commit_index() > $before;
	}
}

$c->ddl('CREATE SEQUENCE blocking; CREATE TABLE late (a int)');
my ($blocker, $sleeper) = map { PlainSession->new($writer) } 1, 2;
$c->hold_at($writer, 'statement-applied', '*_set_sequence*');
$blocker->post(q(SELECT setval('blocking', 1)));
$c->wait_held_at($writer, 'statement-applied');
my %late = map { $_->[1] => waiting("BEGIN; SELECT pg_advisory_xact_lock($_->[0]); INSERT INTO late VALUES ($_->[0])", $_->[2]) }
  [ 1, 'COMMIT', 'COMMIT' ], [ 2, 'PREPARE TRANSACTION', q(PREPARE TRANSACTION 'late') ];

$sleeper->post("SET transaction_timeout = $timeout_ms; SELECT pg_sleep(600)");
$sleeper->result($QuorumCluster::PATIENCE_S);
is($sleeper->{partial}{state}, '25P04', 'transaction_timeout has ended a later transaction');
is($writer->safe_psql($db, 'SELECT pg_try_advisory_xact_lock(1), pg_try_advisory_xact_lock(2)'), 'f|f', '... but those that the cluster has taken keep their locks');
$c->release_at($writer, 'statement-applied');
is(($late{$_}->result($QuorumCluster::PATIENCE_S) // $late{$_}{partial})->{tag}, $_, "$_ reports its success") for sort keys %late;
is($writer->safe_psql($db, q(COMMIT PREPARED 'late'; SELECT sum(a) FROM late)), 3, 'both take effect');

done_testing();
