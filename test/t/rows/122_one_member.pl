# An application that writes on one member is not refused where one server would not
# refuse it: not in tables without a key or with an exclusion constraint, and not while its migrations run.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3)->ready_made;
my ($n1, $n2) = $c->nodes;

$n2->safe_psql($db, q(
	CREATE TYPE kind AS ENUM ('a', 'b');
	CREATE TABLE link (post int, tag text, kind kind, data json);
	INSERT INTO link SELECT p, t, k, '{}' FROM generate_series(1, 3) p, unnest('{x,y}'::text[]) t, unnest('{a,b}'::kind[]) k;
	CREATE TABLE account (id int PRIMARY KEY, n int DEFAULT 0, code text UNIQUE, kind kind DEFAULT 'a');
	INSERT INTO account SELECT generate_series(1, 11);
	CREATE TABLE event (day int, account int) PARTITION BY LIST (day);
	CREATE TABLE event_0 PARTITION OF event FOR VALUES IN (0)));
$c->settle;

# --- without a key, the whole row is the key ---

my @sessions = map { $c->session($_) } $n2, $n2, $n2, $n1;
$sessions[0]->query(q(BEGIN; DELETE FROM link WHERE (post, tag, kind) = (1, 'x', 'a')));
$sessions[1]->query(q(BEGIN; DELETE FROM link WHERE (post, tag, kind) = (1, 'x', 'b')));
$sessions[2]->query(q(BEGIN; INSERT INTO link VALUES (1, 'x', 'a', '{}')));
$sessions[3]->query(q(BEGIN; UPDATE link SET tag = 'z' WHERE (post, tag) = (1, 'y')));
is(join('', map { $c->error_of($_, 'COMMIT') } @sessions), '', 'changes of different rows do not conflict');

# The error of a statement on n2, which has not applied the one on n1.
sub conflict
{
	my ($first, $second) = @_;
	my $applier = $c->ask($n2, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));

	$c->settle;
	kill 'STOP', $applier;
	$n1->safe_psql($db, $first);
	my (undef, undef, $error) = $c->try_sql($n2, "SET quorum.replay = off; $second");
	kill 'CONT', $applier;
	return $error;
}

like(conflict(q(UPDATE link SET data = '1' WHERE post = 2), 'DELETE FROM link WHERE post = 2'),
	qr/40001.*DETAIL:  A row of table "link"/s, 'changes of the same row do');
like(conflict('UPDATE account SET n = 0 WHERE id = 1', 'BEGIN; DELETE FROM link WHERE post = 3; DELETE FROM account WHERE id = 1; COMMIT'),
	qr/40001.*DETAIL:  A row with key \(id\) of table "account"/s, 'the error names the table that conflicts, and its key');
like(conflict(q(UPDATE account SET code = 'c' WHERE id = 1), q(UPDATE account SET code = 'c' WHERE id = 2)),
	qr/40001.*DETAIL:  A value of \(code\) of table "account"/s, 'or the unique index');
like(conflict('SET quorum.ddl_lock_timeout = 0; BEGIN; TRUNCATE account; INSERT INTO account SELECT generate_series(1, 10); COMMIT',
		'BEGIN; SELECT FROM account WHERE id = 11 FOR KEY SHARE; INSERT INTO event VALUES (0, 11); COMMIT'),
	qr/40001.*DETAIL:  Table "account"/s, 'a row lock conflicts with TRUNCATE');
$c->settle;

# --- values that cannot be hashed ---

$n2->safe_psql($db, q(CREATE EXTENSION btree_gist; CREATE SEQUENCE booked;
	CREATE TABLE booking (room text, during int4range, prices money[] UNIQUE, EXCLUDE USING gist (lower(room) WITH =, during WITH &&))));
$c->settle;
$sessions[$_]->query(qq(BEGIN; INSERT INTO booking VALUES ('a', '[$_,$_]', '{$_}'))) for 0 .. 3;
is(join('', map { $c->error_of($_, 'COMMIT') } @sessions[ 0 .. 2 ]), '', 'exclusion constraint: rows that do not overlap do not conflict');
$c->settle;
is($c->error_of($sessions[3], 'COMMIT'), '', 'nor with a transaction that is open on another member');
like(conflict(q(INSERT INTO booking VALUES ('c', '[1,5]')), q(INSERT INTO booking VALUES ('C', '[5,9]'))),
	qr/40001.*DETAIL:  A value of \(lower\(room\), during\) of table "booking"/s, 'rows that overlap do, before the other is applied');
like(conflict(q(INSERT INTO booking (prices) VALUES ('{7}')), q(INSERT INTO booking (prices) VALUES ('{7}'))),
	qr/40001.*DETAIL:  A value of \(prices\)/s, 'so do equal values without a hash function');
$c->settle;
$sessions[0]->query(q(BEGIN; INSERT INTO booking VALUES ('d', '[1,5]')));
$n1->safe_psql($db, q(INSERT INTO booking VALUES ('d', '[5,9]')));
$c->settle;
is($c->state_of_error($sessions[0], 'COMMIT'), '40001', 'and after it');

# Runs the script on these members at the same time.
sub pgbench
{
	my ($script, @nodes) = @_;
	my $file = PostgreSQL::Test::Utils::tempdir() . '/script';
	my $output = '';

	append_to_file($file, $script);
	$_->finish for map { IPC::Run::start([ qw(pgbench -n -c 4 -t 25 -f), $file, '-D', 'port=' . $_->port, $_->connstr($db) ], '>&', sub { $output .= shift }) } @nodes;
	return $output;
}

like(pgbench("\\set t random(10, 500)\nINSERT INTO booking VALUES ('e', int4range(:t, :t + 5)) ON CONFLICT DO NOTHING;", $n2),
	qr{processed: 100/100}, 'sessions of one member that commit at the same time are not refused');
like(pgbench("INSERT INTO booking SELECT :port, int4range(t, t + 1) FROM nextval('booked') n, int4(n) t;", $n1, $n2),
	qr{processed: 100/100.*processed: 100/100}s, 'nor those of two, if a column that is compared for equality differs');
$c->settle;

# --- tenants that are set up at the same time ---

$sessions[$_]->query(qq(BEGIN; CREATE SCHEMA s$_; GRANT USAGE ON SCHEMA s$_ TO pg_monitor; COMMENT ON SCHEMA s$_ IS 'tenant';
	CREATE FUNCTION s$_.f() RETURNS int RETURN 1; GRANT EXECUTE ON FUNCTION s$_.f TO pg_monitor; CREATE TABLE s$_.t (id serial))) for 0 .. 3;
is(join('', map { $c->error_of($_, 'COMMIT') } @sessions), '', 'GRANT and COMMENT on different objects do not conflict');
$c->settle;

# --- migrations beside writers ---

is($c->error_of($sessions[0], 'BEGIN; INSERT INTO event_0 VALUES (0); CREATE TABLE event_1 PARTITION OF event FOR VALUES IN (1); COMMIT'),
	'', 'a transaction writes one partition and creates another');

$sessions[0]->query(q(BEGIN; SELECT FROM account WHERE id = 1 FOR KEY SHARE; INSERT INTO link VALUES (4)));
is($c->error_of($sessions[1], 'BEGIN; LOCK account IN SHARE MODE; INSERT INTO link VALUES (5); COMMIT') . $c->error_of($sessions[0], 'COMMIT'),
	'', 'LOCK TABLE IN SHARE MODE admits row locks');

$sessions[0]->query('CREATE TABLE gone ()');
$sessions[0]->query('BEGIN; DROP TABLE gone');
$sessions[1]->query_until(qr/sent/, "\\echo sent\nDROP TABLE IF EXISTS gone;\n");
$c->wait_until('the second DROP waits', sub { $c->ask($n2, q(SELECT count(*) FROM pg_stat_activity
	WHERE wait_event_type = 'Lock' AND query LIKE 'DROP%')) eq '1' });
$sessions[0]->query('COMMIT');
$sessions[1]->query('SELECT 1');
like($sessions[1]->{stderr}, qr/does not exist, skipping/, 'DROP TABLE IF EXISTS that has waited for another DROP');

my $dir = PostgreSQL::Test::Utils::tempdir();
append_to_file("$dir/script", q(\set id random(1, 10)
	BEGIN;
	SELECT FROM account WHERE id = :id FOR UPDATE;
	UPDATE account SET n = n + 1 WHERE id = :id;
	INSERT INTO event VALUES (0, :id);
	COMMIT;
));
my $writers = IPC::Run::start([ qw(pgbench -n -c 3 -T 600 -f), "$dir/script", $n2->connstr($db) ], '>&', \my $output);
my $offset = -s $n2->logfile;

for my $migration (
	'ALTER TABLE account ADD token uuid DEFAULT gen_random_uuid()',
	'CREATE INDEX ON account (n)',
	'CREATE UNIQUE INDEX CONCURRENTLY ON account (token)',
	'ALTER INDEX account_n_idx RENAME TO account_n',
	'BEGIN; ALTER TABLE account DISABLE TRIGGER ALL; ALTER TABLE account ENABLE TRIGGER ALL; COMMIT',
	'ALTER TABLE account ADD CONSTRAINT positive CHECK (n >= 0) NOT VALID',
	'BEGIN; ALTER TABLE account VALIDATE CONSTRAINT positive; COMMIT',
	q(ALTER TYPE kind RENAME VALUE 'a' TO 'c'),
	'CREATE TABLE note (account int REFERENCES account)',
	'BEGIN; CREATE TABLE event_2 (LIKE event); ALTER TABLE event ATTACH PARTITION event_2 FOR VALUES IN (2); COMMIT',
	'CREATE TABLE event_3 PARTITION OF event FOR VALUES IN (3)',
	'CREATE INDEX ON event_1 (account)',
	'TRUNCATE event_1',
	'BEGIN; LOCK event_1; INSERT INTO link VALUES (6); COMMIT',
	'ALTER TABLE event DETACH PARTITION event_1 CONCURRENTLY',
	'DROP TABLE event_2',
	'DROP TABLE note')
{
	my $before = $sessions[0]->query('SELECT count(*) FROM event');

	$c->wait_until('the writers go on', sub { $sessions[0]->query('SELECT count(*) FROM event') > $before });
	$c->error_of($sessions[0], $migration);
	$sessions[0]->{stderr} = '';
	my $log = slurp_file($n2->logfile, $offset);
	$offset += length $log;
	is(join('', $log =~ /client backend .* (ERROR: .*\n.*\n)/g), '', "no error: $migration");
}
$writers->kill_kill;
$_->quit for @sessions;
$c->wait_until('the writers have ended', sub { $c->ask($n2, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
	AND state <> 'idle' AND pid <> pg_backend_pid())) eq '0' });
$c->settle;
$c->tables_equal([qw(link account event booking)], 'the members are equal');
$c->schemas_equal('and so are their schemas');

done_testing();
