# VACUUM FULL, CLUSTER and REINDEX on a member while others write the table (src/ddl/maintenance.c).
# An index function holds the statement up, with its locks, for as long as a file exists.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->ready_made;
my ($other, $here, $third) = $c->nodes;

$c->declare_wait_point;
$c->ddl($QuorumCluster::LOAD_SCHEMA . q(
	CREATE FUNCTION held(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN
		PERFORM public.wait_point('indexing') WHERE n = 1;
		RETURN n;
	END $$;
	CREATE ROLE app;
	CREATE TABLE beside (n int);
	CREATE TABLE small (id int);
	CREATE TABLE owned (id int); ALTER TABLE owned OWNER TO app;
	CREATE TABLE large (id int, filler text DEFAULT repeat('x', 900)) WITH (fillfactor = 10);
	CREATE TABLE parts (id int) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parts DEFAULT;
	INSERT INTO large SELECT generate_series(2, 1100);)
	  . join('', map { "INSERT INTO $_ VALUES (1); CREATE INDEX ${_}_held ON $_ (held(id));" } qw(small owned large parts))
	  . 'CREATE INDEX ON large (id);' x 7);
$c->wait_until('the indexes are built', sub { !grep { $c->ask($_, 'SELECT count(*) FROM quorum.index_job') ne '0' } $c->nodes });
$c->ddl('CLUSTER large USING large_held');
is(($c->try_sql($other, 'BEGIN; CREATE INDEX small_id ON small (id); CLUSTER small USING small_id; COMMIT'))[2], '',
	'CLUSTER on an index that the other members do not have yet');
$c->settle;

my $APPLY = q(JOIN pg_stat_activity USING (pid) WHERE backend_type = 'pg_quorum apply worker');
my $APPLY_WAITS = "SELECT count(*) FROM pg_locks $APPLY AND NOT granted";
my $CLOSED = "SELECT count(*) FROM pg_locks $APPLY AND mode = 'ExclusiveLock' AND locktype = 'relation'";
my ($session, $writer) = map { $c->session($_) } $here, $other;

sub send_off { $_[0]{stderr} = ''; $_[0]->query_until(qr/sent/, "\\echo sent\n$_[1];\n"); }
sub outcome { $_[0]->query('SELECT 1;'); return $_[0]{stderr}; }

sub begin_held
{
	$c->hold_at($here, 'indexing');
	send_off($session, $_[0]);
	$c->wait_held_at($here, 'indexing');
}

sub set_delay
{
	my ($value) = @_;

	$here->safe_psql($db, "ALTER SYSTEM SET quorum.max_apply_delay = '$value'; SELECT pg_reload_conf()");
	$c->wait_until('the setting is loaded', sub { $c->ask($here, 'SHOW quorum.max_apply_delay') eq $value });
}

set_delay('5min');
for ([ 'VACUUM FULL small', 'small' ], [ 'CLUSTER small', 'small' ], [ 'REINDEX INDEX small_held', 'small' ],
	[ 'BEGIN; REINDEX TABLE small; COMMIT', 'small' ], [ 'VACUUM (FULL, ANALYZE) part', 'parts' ], [ 'REINDEX SCHEMA public', undef ])
{
	my ($sql, $table) = @$_;

	begin_held($sql);
	$table //= $c->ask($here, q(SELECT relid::regclass FROM pg_stat_progress_create_index));
	$other->safe_psql($db, "INSERT INTO $table VALUES (2)");
	$c->wait_until('the apply worker waits', sub { $c->ask($here, $APPLY_WAITS) });
	$c->release_at($here, 'indexing');
	is(outcome($session), '', "$sql: the apply worker waits for it");
	$c->settle;
}

for ([ 'VACUUM FULL large', 'large' ], [ 'VACUUM FULL beside, large', 'large' ], [ 'CLUSTER large', 'large' ],
	[ 'REINDEX INDEX large_held', 'large' ], [ 'BEGIN; REINDEX TABLE large; COMMIT', 'large' ],
	[ 'SET ROLE app; VACUUM FULL owned; RESET ROLE', 'owned' ])
{
	my ($sql, $table) = @$_;

	begin_held($sql);
	$c->comes_to_be($other, $CLOSED, 1, "$sql: the table is closed on other members");
	send_off($writer, "INSERT INTO $table VALUES (2)");
	$c->wait_until('the writer waits', sub { $c->ask($other, 'SELECT count(*) FROM pg_locks WHERE NOT granted') });
	$_->safe_psql($db, 'INSERT INTO beside VALUES (1)') for $third, $here;
	$c->release_at($here, 'indexing');
	is(outcome($session) . outcome($writer), '', "$sql: it and the writer succeed, and other tables were written meanwhile");
	$c->settle;
}

begin_held('VACUUM FULL large');
$c->wait_until('it has ended', sub {
	$c->ask($here, q(SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE query = 'VACUUM FULL large;')) eq '0';
});
$c->comes_to_be($other, $CLOSED, 0, 'the table is opened when the session is terminated');
eval { $session->quit };
$session = $c->session($here);
$c->release_at($here, 'indexing');

$writer->query_safe('BEGIN; INSERT INTO large VALUES (3);');
$c->fails_with($here, 'SET ROLE app; REINDEX TABLE large', '42501', undef, 'a role without rights is refused');
is($c->error_of($writer, 'COMMIT;'), '', 'and has closed nothing');

# A local transaction that it waits for may need the apply worker to commit.
my $local = $c->session($here);
$local->query_safe('BEGIN; INSERT INTO small VALUES (3);');
send_off($session, 'VACUUM FULL small');
$c->wait_until('it waits', sub { $c->ask($here, 'SELECT count(*) FROM pg_locks WHERE NOT granted') });
$other->safe_psql($db, 'INSERT INTO small VALUES (4)');
$c->comes_to_be($here, 'SELECT applied_index >= ' . $c->ask($other, 'SELECT applied_index FROM quorum.status') . ' FROM quorum.status',
	't', 'the apply worker passes a statement that waits for its lock');
is($c->error_of($local, 'COMMIT;') . outcome($session), '', 'both succeed');

$local->query_safe('BEGIN; LOCK TABLE owned, part');
for my $table (qw(owned part))
{
	like(($c->try_sql($here, "SET lock_timeout = '1min'; BEGIN; LOCK TABLE $table IN SHARE MODE NOWAIT"))[2],
		qr/could not obtain lock on relation "$table"/, "LOCK TABLE $table NOWAIT does not wait for ACCESS EXCLUSIVE");
	like(($c->try_sql($here, "SET lock_timeout = '1min';\nVACUUM (FULL, SKIP_LOCKED) $table"))[2],
		qr/skipping vacuum of "$table"/, 'nor does SKIP_LOCKED');
}
$local->query_safe('COMMIT');

my $load = $c->start_load(mode => 'insert', clients => 6);
$c->wait_until('the load runs', sub { $c->acknowledged($load) > 20 });
$here->safe_psql($db, 'CLUSTER load USING load_pkey');
is($c->error_of($session, "$_;"), '', "$_, with writers on all members")
  for ('VACUUM FULL load', 'CLUSTER load', 'REINDEX TABLE load', 'VACUUM load') x 2, 'VACUUM FULL', 'CLUSTER', "REINDEX DATABASE $db";
$c->stop_load($load);
$c->settle;

set_delay('100ms');
begin_held('REINDEX TABLE small');
$other->safe_psql($db, 'INSERT INTO small VALUES (5)');
like(outcome($session), qr/40001.*HINT:.*quorum.max_apply_delay/s, 'after quorum.max_apply_delay it is canceled');
$c->release_at($here, 'indexing');
$c->settle;
$c->tables_equal([qw(small owned large parts beside load)], 'the members agree');

$_->quit for $writer, $local;
$_->stop for $other, $third;
$c->poll_no_quorum($here);
is($c->error_of($session, 'VACUUM FULL large;'), '', 'it needs no majority');
$session->quit;
done_testing();
