# Applying does no more work than writing did, whatever the shape (test/lib/perl/ApplyShapes.pm).
# Work is what PostgreSQL counts: rows and index entries read, and buffers, for table t with
# its partitions and indexes, and for the list of partitions. "make bench" measures CPU time.
#
# Set-up: autovacuum, since its reads would count.
use strict;
use warnings;

use ApplyShapes;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => "autovacuum = off\n")->found;
my ($origin, $follower) = $c->nodes;

my $OURS = q(FROM pg_class WHERE relnamespace = 'public'::regnamespace);
my $CHANGED = "SELECT sum(pg_stat_get_tuples_inserted(oid) + pg_stat_get_tuples_updated(oid) + pg_stat_get_tuples_deleted(oid)) $OURS";
my $READ = "SELECT sum(pg_stat_get_tuples_returned(oid) + pg_stat_get_blocks_fetched(oid)) $OURS";
my $COMMITS = 'SELECT apply_commits FROM quorum.stat_replication';

# Each shape in a schema of its own, so that the statistics of all can arrive together.
sub run_in
{
	my ($schema, $sql) = @_;

	$origin->safe_psql($db, "SET search_path = $schema; $sql; SELECT pg_stat_force_next_flush()");
}

sub count { my ($node, $sql, $schema) = @_; return $node->safe_psql($db, $sql =~ s/'public'/'$schema'/r); }

sub wait_counted
{
	my $sql = $CHANGED =~ s/= 'public'::regnamespace/IN (SELECT oid FROM pg_namespace WHERE nspname ~ '^shape')/r;
	my $changed = $origin->safe_psql($db, $sql);

	$c->settle;
	$c->wait_until('the follower has reported its work', sub { $c->ask($follower, $sql) >= $changed });
}

my @shapes = map { { %{ $ApplyShapes::SHAPES[$_] }, in => "shape$_" } } 0 .. $#ApplyShapes::SHAPES;
for my $shape (@shapes)
{
	$shape->{size} /= 5;
	run_in($shape->{in}, "BEGIN; CREATE SCHEMA $shape->{in}; " . $shape->{schema}->($shape->{size}) . '; COMMIT; ANALYZE t');
}
wait_counted();
$c->wait_until('the indexes are built', sub { $c->ask($follower, 'SELECT count(*) FROM pg_index WHERE NOT indisvalid') eq '0' });
$_->safe_psql($db, 'SELECT pg_stat_reset()') for $c->nodes;

run_in($_->{in}, $_->{work}->($_->{size})) for grep { !$_->{backlog} } @shapes;
$c->settle;
$c->hold_apply($follower, 'on');
run_in($_->{in}, $_->{work}->($_->{size})) for grep { $_->{backlog} } @shapes;
$c->hold_apply($follower, 'off');
wait_counted();

# A follower has to look up each row, where a scan at the origin finds a page of them at once.
# A search that is linear in the table's size reads hundreds for each.
for my $shape (@shapes)
{
	my ($changed, $wrote) = map { count($origin, $_, $shape->{in}) } $CHANGED, $READ;
	my $applied = count($follower, $READ, $shape->{in});
	my $rows = count($origin, "SELECT sum(greatest(reltuples, 0)) $OURS AND relkind = 'r'", $shape->{in});

	note "$shape->{name}: $changed rows changed, read $wrote at the origin and $applied at the follower";
	cmp_ok($applied, '<=', 1.5 * $wrote + 8 * $changed + ($shape->{name} =~ /GIN/ ? 4 * $rows : 0), "$shape->{name}: what is read");
}
$c->tables_equal([ map { "$_->{in}.t" } @shapes ], 'the members agree');

# Compressing is work that a copy at the origin does not have.
my ($compressed) = map { $_->{in} } grep { $_->{name} =~ /compressed/ } @shapes;
my $SENT = 'SELECT proposed_bytes FROM quorum.stat_replication';
my $sent = $origin->safe_psql($db, $SENT);
run_in($compressed, q(CREATE TABLE keyless AS SELECT id, body, left(body, 5000) AS inline FROM t WHERE id > 0 LIMIT 0;
	INSERT INTO keyless SELECT id, body, left(body, 5000) FROM t WHERE id > 0));
cmp_ok($origin->safe_psql($db, $SENT) - $sent, '<', $origin->safe_psql($db, "SELECT sum(length(body)) FROM $compressed.keyless"),
	'compressed values travel as they are stored');
run_in($compressed, q(UPDATE keyless SET body = body || '.' WHERE id % 2 = 0; DELETE FROM keyless WHERE id % 3 = 0));
$c->settle;
$c->tables_equal("$compressed.keyless", 'and their rows are found again');

# PostgreSQL does not count the versions of a row that it passes. They can be pruned when their transaction has ended.
sub commits_for_backlog
{
	my ($shape, $sql) = @_;
	my $before = $follower->safe_psql($db, $COMMITS);

	$c->hold_apply($follower, 'on');
	run_in((map { $_->{in} } grep { $_->{name} eq $shape } @shapes), $sql);
	$c->hold_apply($follower, 'off');
	$c->settle;
	return $follower->safe_psql($db, $COMMITS) - $before;
}
cmp_ok(commits_for_backlog($_, 'UPDATE t SET v = v + 1;' x 40), '>=', 36, "$_: each entry has a transaction")
  for 'backlog: the same 100 rows', 'backlog: the same 100 rows, no key';

# Unless a snapshot keeps them, which the origin does not have.
my ($hot) = map { $_->{in} } grep { $_->{name} eq 'backlog: the same 100 rows' } @shapes;
my $reader = $c->session($follower);
wait_counted();
my $read = count($follower, $READ, $hot);
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;');
run_in($hot, 'UPDATE t SET v = v + 1;' x 150);
wait_counted();
cmp_ok(count($follower, $READ, $hot) - $read, '<=', 15 * 150 * 100, 'hot rows are found behind any number of old versions');
$reader->quit;
$c->tables_equal("$hot.t", 'and changed');

# Hints outlast transactions, and nothing tells them that rows have moved.
my ($hinted) = map { $_->{in} } grep { $_->{name} =~ /GIN/ } @shapes;
my $step = 0;
for my $move ('VACUUM FULL t', 'UPDATE t SET v = 7 WHERE id % 3 = 0', 'DELETE FROM t WHERE id > 300; VACUUM t')
{
	$follower->safe_psql($db, "SET search_path = $hinted; $move");
	$c->settle;
	$step++;
	run_in($hinted, join ';', map { "UPDATE t SET v = v + 1 WHERE id = $_ + $step" } 290, 10, 200, 100, 250, 50);
	$c->settle;
	$c->tables_equal("$hinted.t", "rows are found after $move");
}

# More rows than there is room for hints, many of them equal.
$follower->safe_psql($db, q(ALTER SYSTEM SET maintenance_work_mem = '1MB'; SELECT pg_reload_conf()));
run_in('public', q(SET quorum.apply_ahead_size = -1; CREATE TABLE crowd (flag int, n int); CREATE INDEX ON crowd (flag);
	INSERT INTO crowd SELECT 1, least(g, 60000) FROM generate_series(1, 70000) g;
	DO $$ DECLARE at tid; BEGIN FOR at IN SELECT ctid FROM crowd WHERE n % 3000 = 0 ORDER BY n = 60000, hashint4(n) LOOP
		DELETE FROM crowd WHERE ctid = at; END LOOP; END $$));
$c->settle;
$c->tables_equal('crowd', 'rows are found when the hints overflow');

# A transaction that is streamed in pieces, and a backlog, over many partitions.
my $LOOKUPS = q(SELECT pg_stat_get_numscans('pg_inherits_relid_seqno_index'::regclass));
my ($parted) = map { $_->{in} } grep { $_->{name} =~ /INSERT in turn/ } @shapes;
my $before = $follower->safe_psql($db, $LOOKUPS);
run_in($parted, q(SET quorum.apply_ahead_size = '4kB'; INSERT INTO t SELECT g % 20, -g, 0 FROM generate_series(1, 5000) g));
wait_counted();
cmp_ok($follower->safe_psql($db, $LOOKUPS) - $before, '<=', 10 * 20, 'a partition is opened once, not for each piece');

unlike(PostgreSQL::Test::Utils::slurp_file($follower->logfile), qr/could not apply entry|leak/, 'no entry has failed');
done_testing();
