# With one writer, what its locks let through is committed, and the members stay equal.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: max_prepared_transactions, since prepared transactions hold their keys.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.replay, since a replay would hide a refusal.
use strict;
use warnings;

use MemberDiff;
use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1,
	conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.replay = off\nmax_prepared_transactions = 4")->found;
my $writer = $c->writer;
my ($reader) = $c->others($writer);
my ($one, $two, $watcher) = map { WireClient->new($writer) } 1 .. 3;

sub errors { return join ' ', "@_" =~ /error:(\w+)/g; }
sub must { my ($client, $sql) = @_; my $got = $client->run($sql); die "$sql: $got" if errors($got); return $got; }

must($one, q{
	CREATE ROLE app; CREATE ROLE team ROLE app; CREATE ROLE guest; CREATE ROLE a; CREATE ROLE b;
	GRANT ALL ON SCHEMA public TO app, guest;
	CREATE SCHEMA s; GRANT ALL ON SCHEMA s TO team;
	CREATE SCHEMA g; CREATE TABLE g.t (); CREATE FUNCTION g.f() RETURNS int RETURN 1;
	CREATE TABLE same (v int); INSERT INTO same SELECT 1 FROM generate_series(1, 300);
	CREATE TABLE parent (id int UNIQUE, v int); INSERT INTO parent SELECT generate_series(1, 9), 0;
	CREATE TABLE child (id int REFERENCES parent (id));
	CREATE TABLE booking (during int4range, EXCLUDE USING gist (during WITH &&));
	CREATE TABLE price (m money UNIQUE);
	CREATE TABLE pair (a int, b int); CREATE UNIQUE INDEX ON pair (a) WHERE b = 1; CREATE UNIQUE INDEX ON pair (a) WHERE b = 2;
	CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0); GRANT TRIGGER ON t TO app; GRANT UPDATE ON t TO guest;
	CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); CREATE TABLE p2 PARTITION OF p DEFAULT;
	CREATE TYPE mood AS ENUM ('sad');
	CREATE FUNCTION f() RETURNS int IMMUTABLE RETURN 1;
	CREATE FUNCTION gone() RETURNS int RETURN 1});

my $any = 'ctid = (SELECT ctid FROM same WHERE v = 1 LIMIT 1 FOR UPDATE SKIP LOCKED)';
my $take = "DELETE FROM same WHERE $any";
my $trigger = 'CREATE TRIGGER g# BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()';
my $number = 100;

sub numbered { return map { $number++; s/#/$number/gr } @_; }

# --- neither waits, in either order of their commits ---

my @of_rows = (
	[ $take, $take ],
	[ "UPDATE same SET v = 2 WHERE $any", $take ],
	[ 'UPDATE parent SET v = # WHERE id = 1', 'UPDATE parent SET v = # WHERE id = 2' ],
	[ 'UPDATE parent SET v = # WHERE id = 1', 'INSERT INTO child VALUES (1)' ],
	[ ("INSERT INTO booking VALUES ('[#,#]')") x 2 ],
	[ ('INSERT INTO price VALUES (#)') x 2 ],
	[ 'INSERT INTO pair VALUES (#, 1)', 'INSERT INTO pair VALUES (# - 1, 2)' ],
	[ ('LOCK t IN SHARE MODE; INSERT INTO same VALUES (#)') x 2 ]);
my @of_schema = (
	[ ('CREATE INDEX i# ON t (v)') x 2 ],
	[ 'CREATE INDEX i# ON parent (v)', 'INSERT INTO child VALUES (1)' ],
	[ 'CREATE VIEW v# AS TABLE t', 'CREATE INDEX i# ON t (v)' ],
	[ "COMMENT ON TABLE t IS '#'", 'GRANT SELECT ON t TO guest' ],
	[ 'TRUNCATE p1', 'INSERT INTO p2 VALUES (#)' ],
	[ 'CREATE TABLE u# (m mood)', "ALTER TYPE mood ADD VALUE '#'" ],
	[ 'CREATE TABLE u# ()', 'REVOKE ALL ON FUNCTION f FROM PUBLIC' ],
	[ 'SET LOCAL ROLE app; CREATE TABLE u# ()', 'REVOKE CREATE ON SCHEMA public FROM guest' ],
	[ ('SET LOCAL ROLE app; CREATE FUNCTION f#() RETURNS int RETURN 1; REVOKE ALL ON FUNCTION f# FROM PUBLIC') x 2 ],
	[ 'SET LOCAL ROLE app; CREATE TABLE u# ()', 'INSERT INTO same VALUES (#); SET LOCAL ROLE guest; REVOKE ALL ON SCHEMA public FROM app' ]);

sub side_by_side
{
	my ($texts, @ends) = @_;
	my @sql = numbered(@$texts);

	# so that they change something each time
	must($one, 'REVOKE SELECT ON t FROM guest; GRANT ALL ON FUNCTION f TO PUBLIC; GRANT CREATE ON SCHEMA public TO guest') if "@sql" =~ /GRANT|REVOKE/;
	my @got = map { ($one, $two)[$_]->run("BEGIN; SET LOCAL lock_timeout = '5s'; $sql[$_]") } 0, 1;

	push @got, ($two, $one)[ $_ % 2 ]->run($ends[$_]) for 0 .. $#ends;
	is(errors(@got), '', "$texts->[0] | $texts->[1] | @ends");
}

for (@of_rows, @of_schema)
{
	side_by_side($_, 'COMMIT', 'COMMIT');
	side_by_side([ reverse @$_ ], 'COMMIT', 'COMMIT') if $_->[0] ne $_->[1];
}
for (@of_rows)
{
	side_by_side($_, "PREPARE TRANSACTION 'a'", 'COMMIT', "COMMIT PREPARED 'a'");
	side_by_side($_, "PREPARE TRANSACTION 'a'", "PREPARE TRANSACTION 'b'", "COMMIT PREPARED 'b'", "COMMIT PREPARED 'a'");
}
side_by_side([ $take, $take ], "PREPARE TRANSACTION 'a'", 'SELECT', "COMMIT PREPARED 'a'", 'COMMIT');

side_by_side([ $take, $take ], "PREPARE TRANSACTION 'a'", "PREPARE TRANSACTION 'b'");
is($c->ask($reader, 'SELECT count(*) FROM pg_prepared_xacts'), 2, 'another member prepares both, each with a row of its own');
must($one, "COMMIT PREPARED '$_'") for qw(a b);

# The first one's keys are certified when it claims the table.
must($one, "BEGIN; SET LOCAL quorum.max_entry_size = '64kB'; $take");
must($two, $take);
is(errors($one->run('INSERT INTO same SELECT -generate_series(1, 6000); DELETE FROM same WHERE v < 0'), $two->run($take), $one->run('COMMIT')),
	'', 'a large transaction');
side_by_side([ ("SET LOCAL quorum.max_entry_size = '64kB'; INSERT INTO p SELECT #0000 + generate_series(1, 6000)") x 2 ],
	"PREPARE TRANSACTION 'a'", "PREPARE TRANSACTION 'b'", "COMMIT PREPARED 'b'", "COMMIT PREPARED 'a'");
side_by_side($_, "PREPARE TRANSACTION 'a'", 'COMMIT', "COMMIT PREPARED 'a'") for map { [ reverse @$_ ] } @of_schema[ 0, 2, 7 ];

{
	my @clients = map { WireClient->new($writer) } 1 .. 8;

	$_->post(simple("BEGIN; $take; COMMIT;" x 25)) for @clients;
	is(errors(map { $_->replies } @clients), '', 'many sessions delete identical rows');

	must($one, 'SELECT lo_create(7)');
	$clients[$_]->post(simple("BEGIN; SELECT lo_put(7, $_ * 8192, 'x'); COMMIT;" x 5)) for 0 .. $#clients;
	is(errors(map { $_->replies } @clients), '', 'or write pages of one large object');
}

# --- the second would change what the first does on other members, and waits for it ---

sub await_lock_wait
{
	my $sql = sprintf "SELECT 'seen' FROM pg_stat_activity WHERE pid = %d AND (wait_event_type = 'Lock' OR state = 'idle' AND query = \$\$%s\$\$)",
	  $two->pid, $_[0];

	$c->wait_until('the second waits, or has ended', sub { $watcher->run($sql) =~ /SELECT_1/ });
}

for (
	[ "CREATE VIEW v# AS SELECT 'sad'::mood", "ALTER TYPE mood RENAME TO temper" ],
	[ 'CREATE TABLE u# (v int GENERATED ALWAYS AS (f()) STORED)', 'CREATE OR REPLACE FUNCTION f() RETURNS int RETURN random()' ],
	[ 'CREATE TABLE u# (LIKE t INCLUDING ALL)', 'CREATE INDEX i# ON t (id, v)' ],
	[ 'SET LOCAL search_path = s, public; CREATE VIEW v# AS TABLE t', 'CREATE TABLE s.t (id int)' ],
	[ 'SET LOCAL ROLE app; CREATE TABLE s.u# ()', 'REVOKE CREATE ON SCHEMA s FROM team' ],
	[ "SET LOCAL ROLE app; $trigger", 'REVOKE ALL ON SCHEMA public FROM app' ],
	[ "SET LOCAL ROLE app; $trigger", 'REVOKE TRIGGER ON t FROM app' ],
	[ 'REVOKE UPDATE ON t FROM guest', 'GRANT UPDATE (v) ON t TO guest' ],
	[ 'GRANT SELECT ON ALL TABLES IN SCHEMA g TO app', 'CREATE TABLE g.u# ()' ],
	[ 'CREATE FUNCTION g.f#() RETURNS int RETURN 1', 'GRANT ALL ON ALL FUNCTIONS IN SCHEMA g TO app' ],
	[ 'CREATE TABLE g.u# ()', 'ALTER DEFAULT PRIVILEGES IN SCHEMA g GRANT INSERT ON TABLES TO app' ],
	[ "COMMENT ON CONSTRAINT t_pkey ON t IS 'key'", 'ALTER INDEX t_pkey RENAME TO t_key' ],
	[ 'GRANT UPDATE ON g.t TO guest', 'ALTER SCHEMA g RENAME TO h' ],
	[ 'CREATE TABLE u# (m temper)', "ALTER TYPE temper RENAME VALUE 'sad' TO 'low'", '40001' ],
	[ 'GRANT a TO b', 'GRANT b TO a', '0LP01' ],
	[ 'CREATE VIEW v# AS SELECT gone()', 'DROP FUNCTION gone', '2BP01' ])
{
	my ($open, $second) = numbered(@$_[ 0, 1 ]);

	must($one, "BEGIN; $open");
	$two->post(simple($second));
	await_lock_wait($second);
	is(errors($one->run('COMMIT')) . '|' . errors($two->replies), '|' . ($_->[2] // ''), "$_->[0] | $_->[1]");
}

must($one, 'BEGIN; CREATE TABLE last (LIKE t)');
is(errors($two->run('BEGIN; SET LOCAL lock_timeout = 1; CREATE INDEX ON t (v); COMMIT'), $one->run('COMMIT')), '55P03',
	'lock_timeout ends that wait');

must($one, 'BEGIN; CREATE TABLE h.late ()');
is(errors($two->run('GRANT DELETE ON ALL TABLES IN SCHEMA h TO app'), $one->run('COMMIT')), '', 'GRANT ON ALL need not wait for a new table');

# --- a transaction that has lost its locks is certified as any other ---

# Its entry also changes the table "price", at which the apply worker is held.
for ([ 'DELETE FROM parent WHERE id = 8', 'INSERT INTO child VALUES (8)' ], [ 'INSERT INTO child VALUES (9)', 'DELETE FROM parent WHERE id = 9' ],
	[ ('UPDATE t SET v = v + 1') x 2 ])
{
	$c->hold_at($writer, 'apply-row', '*: price 1');
	is(errors(WireClient->new($writer)
		  ->run(numbered("BEGIN; SET LOCAL quorum.debug_fail_decided = on; "
			  . "INSERT INTO price VALUES (#); $_->[0]; COMMIT"))),
		'08007', "$_->[0] fails after its decision");
	$c->wait_held_at($writer, 'apply-row');
	must($two, "BEGIN; $_->[1]");
	$two->post(simple('COMMIT'));
	$c->release_at($writer, 'apply-row');
	is(errors($two->replies), '40001', "$_->[1] is refused then");
}
side_by_side([ $take, $take ], 'COMMIT', 'COMMIT');

# --- a COMMIT that the cluster has taken is not interrupted, so locks that have no key outlast it ---

# The apply worker has to apply this entry, and is held.
sub hold_commit_order
{
	$c->hold_at($writer, 'apply-row', '*: price 1');
	WireClient->new($writer)->run(numbered(
		'BEGIN; SET LOCAL quorum.debug_fail_decided = on; INSERT INTO price VALUES (#); COMMIT'));
	$c->wait_held_at($writer, 'apply-row');
	return sub { $c->release_at($writer, 'apply-row') };
}

sub hold_verdict
{
	$c->pause($reader);
	return sub { $c->resume($reader) };
}

sub await_commit_wait
{
	my $sql = sprintf "SELECT FROM pg_stat_activity WHERE pid = %d AND (wait_event_type IN ('Extension', 'Lock') OR state <> 'active') AND query ~ 'COMMIT'", $_[0]->pid;

	$c->wait_until('it waits, or has ended', sub { $watcher->run($sql) =~ /SELECT_1/ });
}

must($one, 'CREATE TABLE once (id int PRIMARY KEY); CREATE UNLOGGED TABLE mutex ()');
for ([ 'BEGIN; SELECT pg_advisory_xact_lock(1)', 'INT', \&hold_commit_order ], [ 'BEGIN; LOCK mutex', 'INT', \&hold_commit_order ],
	[ 'BEGIN; SELECT pg_advisory_xact_lock(1)', 'TERM', \&hold_commit_order ], [ 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'TERM', \&hold_verdict ])
{
	my ($begin, $signal, $hold) = @$_;
	my ($first, $second) = map { WireClient->new($writer) } 1, 2;
	my $insert = "$begin; INSERT INTO once SELECT pg_backend_pid() WHERE NOT EXISTS (TABLE once)";

	must($one, 'DELETE FROM once');
	must($first, $insert);
	my $release = $hold->();

	$first->post(simple('COMMIT'));
	await_commit_wait($first);
	kill $signal, $first->pid;
	$second->post(simple("$insert; COMMIT"));
	await_commit_wait($second);
	$release->();
	$second->replies;
	unlike($first->replies, qr/08007/, "$begin: SIG$signal leaves no doubt");
	$c->settle;
	is($c->ask($writer, 'SELECT count(*) FROM once'), 1, '... and the next transaction does not miss the commit');
	ok(QuorumCluster::poll(sub { !kill 0, $first->pid }), '... and the session ends afterwards') if $signal eq 'TERM';
}

{
	my ($plain, $serializable) = map { WireClient->new($writer) } 1, 2;
	my $release = hold_commit_order();
	my $work = "SET LOCAL quorum.commit_timeout = '500ms'; INSERT INTO once VALUES (pg_backend_pid()); COMMIT";

	await_commit_wait($serializable->post(simple("BEGIN ISOLATION LEVEL SERIALIZABLE; $work")));
	$plain->post(simple("BEGIN; $work"));
	like(errors($plain->replies), qr/^(08007|55000)$/, 'quorum.commit_timeout ends the wait');
	$release->();
	isnt(errors($serializable->replies), '08007', '... but not for a transaction with such locks');
	$c->settle;
}

# --- a change of writer ---

# The former writer's session cannot end, so it keeps its claim and its ahead session.
my $frozen = WireClient->new($writer);
$c->hold_at($writer, 'claimant-proposes');
$frozen->post(simple("BEGIN; SET LOCAL quorum.max_entry_size = '64kB'; INSERT INTO once SELECT -generate_series(1, 60000); COMMIT"));
$c->wait_held_at($writer, 'claimant-proposes');
kill 'STOP', $frozen->pid;
is($c->ask($reader, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_quorum apply ahead'"), 1, 'a large transaction is applied ahead');

# The new writer's copy of it has not locked the parent.
must($one, "BEGIN; INSERT INTO child VALUES (7); PREPARE TRANSACTION 'a'");
must($one, sprintf "SELECT quorum.move_writer('%s')", $reader->name);
($one, $two) = map { WireClient->new($reader) } 1, 2;
is(errors($one->run("BEGIN; SET LOCAL lock_timeout = '10s'; INSERT INTO once VALUES (-1); COMMIT")), '', "a former writer's large transaction holds up no other");
kill 'CONT', $frozen->pid;
$c->release_at($writer, 'claimant-proposes');
is(errors($one->run('DELETE FROM parent WHERE id = 7')), '40001', "a former writer's prepared transaction holds its keys");
is(errors($one->run('BEGIN; DELETE FROM parent WHERE id = 7'), $two->run("COMMIT PREPARED 'a'"), $one->run('COMMIT')), '40001', 'and so does its commit');
side_by_side([ $take, $take ], 'COMMIT', 'COMMIT');

my $diff = MemberDiff->new($c);
ok(!$diff->standstill, 'no member has stopped');
is(join("\n", $diff->schema, $diff->rows), '', 'the members are equal');
done_testing();
