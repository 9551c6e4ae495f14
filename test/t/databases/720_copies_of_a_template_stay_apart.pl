# Two further databases that are copies of one template have the same OIDs and table numbers.
# Nothing that one of them leaves in shared memory, or sends to a worker, may reach the other.
#
# Set-up: quorum.max_entry_size and quorum.apply_ahead_size, so that some thousand rows are many.
# Set-up: quorum.max_apply_delay, so that a reader in the way is canceled soon.
# Set-up: quorum.replay, since a replay would hide a refusal.
# Set-up: replicate_ddl = off, for a subscription that stays on a reader.
use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use QuorumCluster;
use Test::More;

my $home = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, databases => 'all', wait_points => 1,
	conf => "quorum.max_entry_size = '64kB'\nquorum.apply_ahead_size = '16kB'\nquorum.max_apply_delay = '200ms'\nquorum.replay = off\n");
my ($n1, $n2, $n3) = $c->nodes;
my @COPIES = qw(castor pollux);
my ($castor, $pollux) = map { $c->in($_) } @COPIES;

$c->ready_made;
$n1->safe_psql($home, 'CREATE DATABASE castor');
$castor->ddl(q(
	CREATE TABLE t (id int PRIMARY KEY, n int);
	CREATE TABLE bulk (id int PRIMARY KEY, owner text);
	CREATE TABLE tickets (id serial PRIMARY KEY);
	CREATE MATERIALIZED VIEW total AS SELECT sum(id) FROM tickets;
	CREATE TABLE same (n int);
	INSERT INTO same SELECT 1 FROM generate_series(1, 5)));
$n1->safe_psql($home, 'CREATE DATABASE pollux TEMPLATE castor');
$c->settle;

# Whether the condition has come true in that many seconds.
sub within
{
	my ($seconds, $condition) = @_;
	my $deadline = time + $seconds;

	QuorumCluster::poll(sub { $condition->() || time > $deadline });
	return $condition->();
}

# The answers of both copies, on one member.
sub of_copies
{
	my ($node, $sql) = @_;

	return join ' ', map { $node->safe_psql($_, $sql) } @COPIES;
}

sub are_everywhere
{
	my ($sql, $wanted, $what) = @_;

	$c->settle;
	is(join(', ', map { of_copies($_, $sql) } $c->alive), join(', ', map { $wanted } $c->alive), $what);
}

sub succeeds { return is($c->error_of($_[0], $_[1]), '', $_[2]); }
sub start { $_[0]{stderr} = ''; return $_[0]->query_until(qr/begun/, "\\echo begun\n$_[1];\n"); }
sub finish { $_[0]->query('SELECT'); return $_[0]{stderr}; }

my ($first, $second) = split ' ', of_copies($n2, q(SELECT (relid::oid, table_id, 'tickets_id_seq'::regclass::oid) FROM quorum.replicated_table WHERE relid = 't'::regclass));
is($first, $second, 'the copies have the same OIDs and table numbers');

my ($in_castor, $in_pollux) = map { $_->session($n1) } $castor, $pollux;

# ---------- sequences ----------

my $DRAW = 'INSERT INTO tickets DEFAULT VALUES RETURNING id';

$n1->safe_psql('castor', 'INSERT INTO tickets SELECT FROM generate_series(1, 100)');
is(of_copies($n1, $DRAW), '101 1', "a sequence does not draw from the other copy's block");
$n1->safe_psql('pollux', q(SELECT setval('tickets_id_seq', 5000)));
is(of_copies($n1, $DRAW), '102 5001', "setval() leaves the other copy's block alone");
is(of_copies($n1, 'SELECT last_value FROM tickets_id_seq'), '102 5001', 'each has its own last value');

# ---------- large transactions ----------

succeeds($in_castor, 'BEGIN; INSERT INTO t SELECT g, 1 FROM generate_series(1, 8000) g', 'a large transaction begins');
succeeds($in_pollux, 'BEGIN; INSERT INTO t SELECT g, 2 FROM generate_series(1, 8000) g', 'and one with the same keys in the other copy');
is($c->ask($n1, 'SELECT sum(claimed_tables) FROM quorum.transaction_progress'), 2, 'each has claimed its table');
$c->comes_to_be($n2, q(SELECT string_agg(DISTINCT d.datname, ' ' ORDER BY d.datname) FROM pg_stat_activity JOIN pg_locks USING (pid) JOIN pg_database d ON d.oid = database
	WHERE application_name = 'pg_quorum apply ahead' AND backend_xid IS NOT NULL), "@COPIES", 'and streams to a session in its own database');
my $xid = $in_castor->query('SELECT pg_current_xact_id()::xid');
$c->hold_at($n1, 'chunk-staged', '*: 2');
start($in_castor, 'COMMIT');
$c->wait_held_at($n1, 'chunk-staged');
are_everywhere(qq(SELECT count(*) > 0 FROM quorum.staged_rows WHERE xid = '$xid'), 't f', 'rows are staged in their own database');
start($in_pollux, 'COMMIT');
$c->release_at($n1, 'chunk-staged');
is(finish($in_castor) . finish($in_pollux), '', 'both commit');
are_everywhere('SELECT sum(n) FROM t', '8000 16000', 'each copy has its own rows');

# ---------- certification ----------

succeeds($_, 'BEGIN; UPDATE t SET n = n + 1 WHERE id = 1', 'the same row is changed in each copy') for $in_castor, $in_pollux;
succeeds($_, 'COMMIT', 'and neither transaction is refused') for $in_castor, $in_pollux;

# Identical rows have one key. The leader refuses the second transaction of a database, whose session then
# checks the entries since, among them the other copy's, and finds the conflict covered by local locks.
my $TAKE = 'DELETE FROM same WHERE ctid = (SELECT ctid FROM same LIMIT 1 FOR UPDATE SKIP LOCKED)';
my $rival = $castor->session($n1);
succeeds($in_castor, "BEGIN; $TAKE", 'a transaction deletes one of several identical rows');
succeeds($in_pollux, $TAKE, 'so does one in the other copy');
succeeds($rival, $TAKE, 'and a rival in the same database');
succeeds($in_castor, 'COMMIT', 'the first one commits, as on one server');
are_everywhere('SELECT count(*) FROM same', '3 4', 'each copy has lost its own rows');

# ---------- large objects, types and notifications ----------

$n1->safe_psql($_, "SELECT lo_from_bytea(4711, '$_')") for @COPIES;
are_everywhere(q(SELECT convert_from(lo_get(4711), 'UTF8')), "@COPIES", 'large objects with the same OID are separate');

$n1->safe_psql($_, "CREATE TYPE mood AS ENUM ('$_')") for @COPIES;
my $TYPE = q(SELECT 'mood'::regtype::oid, enum_first(NULL::mood));
are_everywhere($TYPE, of_copies($n1, $TYPE), 'a type has the same OID on all members');

my %on_reader = map { $_ => $c->in($_)->session($n2) } @COPIES;
$_->query('LISTEN news') for values %on_reader;
$n1->safe_psql($_, "NOTIFY news, 'for $_'") for @COPIES;
$c->settle;
for my $copy (@COPIES)
{
	my $heard = '';

	QuorumCluster::poll(sub { ($heard .= $on_reader{$copy}->query('SELECT')) =~ /for $copy/ });
	is(join(' ', $heard =~ /payload "for (\w+)"/g), $copy, "a listener on a reader hears only its database, $copy");
}

# ---------- materialized views ----------

# At home, a lock of the cluster that is named after the view orders its refreshes.
succeeds($in_castor, 'BEGIN; REFRESH MATERIALIZED VIEW total', 'a view is refreshed');
succeeds($in_pollux, 'REFRESH MATERIALIZED VIEW total', 'the other copy does not wait for that');
start($rival, 'REFRESH MATERIALIZED VIEW total');
$c->comes_to_be($n1, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, 'a second refresh of the same view does');
is($c->error_of($in_castor, 'COMMIT') . finish($rival), '', 'and both commit');
are_everywhere('TABLE total', '5253 5002', 'each copy has its own view');
$rival->quit;

# ---------- trials ----------

for my $case ([ castor => $in_castor ], [ pollux => $in_pollux ])
{
	my ($copy, $session) = @$case;

	$c->hold_at($n1, 'tried');
	start($session, "ALTER TABLE t ADD COLUMN $copy int");
	$c->wait_held_at($n1, 'tried');
	$c->comes_to_be($n2, q(SELECT DISTINCT datname FROM pg_locks JOIN pg_database d ON d.oid = database
		WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock'), $copy, "a statement is tried in its database, $copy");
	$c->release_at($n1, 'tried');
	is(finish($session), '', "and commits in $copy");
}
are_everywhere(q(SELECT string_agg(attname, ',') FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 2), "@COPIES",
	'each copy has its own column');

# The origin falls back on a session if the worker is slow to start, so one success is enough.
for my $case ([ castor => $in_castor ], [ pollux => $in_pollux ])
{
	my ($copy, $session) = @$case;

	ok(QuorumCluster::poll(sub {
		$c->hold_at($n1, 'tried');
		start($session, q(COMMENT ON TABLE t IS 'tried'));
		$c->wait_held_at($n1, 'tried');
		my $database = $c->ask($n2, q(SELECT DISTINCT d.datname FROM pg_stat_activity JOIN pg_locks USING (pid) JOIN pg_database d ON d.oid = database
			WHERE application_name = 'pg_quorum trial' AND backend_xid IS NOT NULL));
		$c->release_at($n1, 'tried');
		finish($session) eq '' && $database eq $copy;
	}), "the trial is made in $copy");
}

# ---------- apply conflicts ----------

$c->settle;
succeeds($on_reader{$_}, 'BEGIN; SELECT count(*) FROM t', "a reader holds the table in $_") for @COPIES;
$castor->ddl('ALTER TABLE t DROP COLUMN castor');
is($c->state_of_error($on_reader{castor}, 'SELECT count(*) FROM t'), '40001', "the reader in the entry's database is canceled");
succeeds($on_reader{pollux}, 'SELECT count(*) FROM t', 'the one in the other copy is not');
$_->query('ROLLBACK') for values %on_reader;

$castor->ddl('CREATE ROLE visitor');
succeeds($on_reader{pollux}, 'BEGIN; SET LOCAL ROLE visitor; CREATE TEMP TABLE notes ()', 'a reader in the other copy holds a role');
$castor->ddl('DROP ROLE visitor');
is($c->state_of_error($on_reader{pollux}, 'SELECT count(*) FROM t'), '40001', 'over a role, a session of any database is canceled');
$_->quit for values %on_reader;

# ---------- parallel apply workers and prefetching ----------

# The runs of one database are longer than a group, and the copies get the same keys.
my $next = 0;
$c->always_busy('on');
$c->wait_until('both copies have applied in parallel', sub {
	$c->hold_apply($n2, 'on');
	for my $copy (@COPIES, @COPIES)
	{
		$n1->safe_psql($copy, join ';', map { 'INSERT INTO bulk VALUES (' . $next++ . ", '$copy')" } 1 .. 6);
	}
	$c->hold_apply($n2, 'off');
	$c->settle;
	my $log = PostgreSQL::Test::Utils::slurp_file($n2->logfile);
	my @parallel = $log =~ /entry \d+ was applied in parallel/g;
	@parallel >= 6;
});
$c->always_busy('off');
are_everywhere('SELECT count(*), min(owner), max(owner) FROM bulk', join(' ', map { $next / 2 . "|$_|$_" } @COPIES),
	'a backlog that alternates between the copies is applied to the right one');

# ---------- databases that come and go ----------

$c->ddl('CREATE DATABASE model');
$c->in('model')->ddl('CREATE TABLE tickets (id serial PRIMARY KEY)');
for my $life (1, 2)
{
	$c->ddl('CREATE DATABASE brief TEMPLATE model OID 70000');
	is($n1->safe_psql('brief', $DRAW), 1, "a database with a former one's OID finds no blocks, life $life");
	$n1->safe_psql('brief', 'INSERT INTO tickets SELECT FROM generate_series(1, 100)');
	$c->ddl('DROP DATABASE brief WITH (FORCE)');
}

# The readers are still copying the database when its first schema change is to be tried.
$c->hold_at($_, 'statement-applied', 'pg_quorum apply worker*: *late*') for $n2, $n3;
$n1->safe_psql($home, 'CREATE DATABASE late TEMPLATE model');
$c->wait_held_at($_, 'statement-applied') for $n2, $n3;
my $in_late = $c->in('late')->session($n1);
start($in_late, 'CREATE TABLE first ()');

# The wait must outlast the origin's usual six attempts, which take under two seconds.
$c->log_matches($n2, qr/database "late" does not exist/) or die 'the origin has not asked';
QuorumCluster::poll(sub { $c->ask($n1, q(SELECT state FROM pg_stat_activity WHERE datname = 'late' AND backend_type = 'client backend')) eq 'idle' }, 2.5);
$c->release_at($_, 'statement-applied') for $n2, $n3;
is(finish($in_late), '', 'a schema change waits for a member to have its database');
$in_late->quit;

# ---------- DDL locks ----------

# The writer takes DDL locks only after another member has written beside it.
my $source = PostgreSQL::Test::Cluster->new('source');
$source->init(allows_streaming => 'logical');
$source->start;
$source->safe_psql($home, 'CREATE TABLE fed (id int PRIMARY KEY); INSERT INTO fed VALUES (1); CREATE PUBLICATION feeding FOR TABLE fed');
$c->ddl('CREATE TABLE fed (id int PRIMARY KEY)');
$c->only_on($n2, sprintf 'CREATE SUBSCRIPTION feeding CONNECTION $$%s$$ PUBLICATION feeding',
	$source->connstr($home));
$c->wait_until('the subscription has written', sub { $c->ask($n1, 'SELECT count(*) FROM fed') eq '1' });

my $LOCKED = q(SELECT coalesce(string_agg(datname, ' ' ORDER BY datname), 'none') FROM pg_locks l JOIN pg_database d ON d.oid = l.database
	WHERE locktype = 'relation' AND mode = 'ExclusiveLock' AND granted);

succeeds($in_castor, 'BEGIN; ALTER TABLE t ADD COLUMN locked int', 'a schema change takes a DDL lock');
$c->comes_to_be($n3, $LOCKED, 'castor', 'another member locks the table of that database');
succeeds($in_pollux, q(BEGIN; SET LOCAL lock_timeout = '1s'; ALTER TABLE t ADD COLUMN locked int), 'the other copy does not wait for that lock');
$c->comes_to_be($n3, $LOCKED, "@COPIES", 'and gets its own');
succeeds($in_castor, 'COMMIT', "the first change commits, although the other copy's worker had the apply turn");
$c->comes_to_be($n3, $LOCKED, 'pollux', "which ends only its own lock");

# Nothing but the renewal of the lock writes entries of the other copy now.
my $WORKER = q(FROM pg_stat_activity WHERE application_name = (SELECT 'database ' || oid FROM pg_database WHERE datname = 'pollux')
	AND backend_type LIKE 'pg_quorum apply worker%');
my $former = $c->ask($n2, "SELECT pid $WORKER");
$n2->safe_psql($home, "SELECT pg_terminate_backend($former)");
$c->ddl('INSERT INTO fed VALUES (2)');
$c->comes_to_be($n2, "SELECT count(*) $WORKER AND pid <> $former", 1, "renewals go to the worker of the lock's database");

succeeds($in_pollux, 'ROLLBACK', 'the second change is rolled back');
$c->comes_to_be($n3, $LOCKED, 'none', 'which releases its lock');
are_everywhere(q(SELECT count(*) FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = 'locked'), '1 0', 'only the first change counts');

# Home's apply worker is about to renew a lock when the lock's database is dropped.
my $fed = 2;

sub feed_home
{
	my $id = ++$fed;

	$source->safe_psql($home, "INSERT INTO fed VALUES ($id)");
	$c->wait_until('the subscription has written', sub { $c->held_at($n1, 'ddl-lock-due') || $c->ask($n1, "SELECT count(*) FROM fed WHERE id = $id") eq '1' });
}

$n1->safe_psql($home, 'CREATE DATABASE doomed');
$c->in('doomed')->ddl('CREATE TABLE t (id int PRIMARY KEY)');
feed_home();
my ($in_doomed, $dropping) = ($c->in('doomed')->session($n1), $c->session($n1));

succeeds($in_doomed, 'BEGIN; ALTER TABLE t ADD COLUMN locked int', 'a schema change in a third database takes a DDL lock');
$c->hold_at($n1, 'ddl-lock-due', '*: 0');
$c->wait_until("home's worker has the apply turn when a renewal is due", sub {
	feed_home();
	return within(2, sub { $c->held_at($n1, 'ddl-lock-due') });
});
$in_doomed->quit;
start($dropping, 'DROP DATABASE doomed');

# If the held worker has an entry to apply, the DROP waits for that worker, and the renewal comes first.
my $DOOMED = q(SELECT count(*) FROM pg_database WHERE datname = 'doomed');

note 'the renewal has come first' unless within(10, sub { $c->ask($n1, $DOOMED) eq '0' });
$c->release_at($n1, 'ddl-lock-due');
like(finish($dropping), qr/^$|40001/, 'its database is dropped, unless the renewal refuses that');
feed_home() for 1 .. 2;
$c->comes_to_be($_, "SELECT max(id) FROM fed", $fed, 'no renewal follows the drop, and stops ' . $_->name) for $n1, $n2, $n3;

# ---------- a change of writer ----------

succeeds($in_castor, 'BEGIN; ALTER TABLE t ADD COLUMN lost int', 'another change takes a DDL lock');
$c->comes_to_be($n3, $LOCKED, 'castor', 'the table is locked again');
$c->kill9($n1);
my $writer = $c->writer;
$c->comes_to_be($_, $LOCKED, 'none', 'the lock ends with its writer on ' . $_->name) for $n2, $n3;
my $drawn = $c->wait_until('the new writer draws', sub { eval { of_copies($writer, $DRAW) } });
($first, $second) = split ' ', $drawn;
ok($first > 102 && $first < 5000 && $second > 5001, 'each sequence goes on from its own position') or diag $drawn;

# The former writer of a switchover keeps its shared memory, but not its blocks.
$writer->safe_psql('castor', 'INSERT INTO tickets SELECT FROM generate_series(1, 100)');
my ($other) = grep { $_ != $writer } $n2, $n3;
my @values;
for my $move ([ $writer, $other ], [ $other, $writer ])
{
	my ($from, $to) = @$move;

	$from->safe_psql($home, sprintf q(SELECT quorum.move_writer('%s')), $to->name);
	push @values, $c->wait_until('the next writer draws', sub { eval { $to->safe_psql('castor', $DRAW) } });
}
cmp_ok($values[1], '>', $values[0], 'a writer that comes back has discarded its block');

done_testing();
