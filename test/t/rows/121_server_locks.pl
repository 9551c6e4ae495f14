# PostgreSQL's own locks mean on three members what they mean on one server.
#
# Set-up: deadlock_timeout, since deadlocks are waited out.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "deadlock_timeout = '200ms'\n");

$c->ready_made;

# --- pg_advisory_lock and its family ---

my ($one, $two, $three) = map { $c->session($_) } $c->nodes;

# Without waiting for the answer; then the rest of what it says.
sub send_to { my ($s, $sql) = @_; $s->query_until(qr/sent/, "\\echo sent\n$sql;\n"); }
sub answer_of { my ($s) = @_; return $s->query(q(SELECT 'done')) =~ s/^\s+//r; }
sub held { $c->settle; return $c->ask($c->node(1), q(SELECT string_agg(key || ' ' || mode, ';' ORDER BY key, mode) FROM quorum.locks WHERE granted)); }

is($one->query('SELECT pg_advisory_lock(17)'), '', 'pg_advisory_lock');
is($two->query('SELECT pg_try_advisory_lock(17)'), 'f', 'counts on another member');
is($two->query('SELECT pg_try_advisory_lock(0, 17)'), 't', 'two integers are another key');
is($two->query('SELECT pg_try_advisory_lock(0, 17)'), 't', 'twice');
is(held(), '0, 17 exclusive;17 exclusive', 'both are in quorum.locks');
is($c->ask($c->node(1), q(SELECT objid FROM pg_locks WHERE locktype = 'advisory')), '17', 'and in pg_locks on their servers');
is($two->query('SELECT pg_advisory_unlock(0, 17)'), 't', 'unlocked once');
is($three->query('SELECT pg_try_advisory_lock_shared(0, 17)'), 'f', 'it is still held');
is($two->query('SELECT pg_advisory_unlock(0, 17)'), 't', 'unlocked twice');
is($three->query('SELECT pg_try_advisory_lock_shared(0, 17)'), 't', 'now it is free');
is($one->query('SELECT pg_try_advisory_lock_shared(0, 17)'), 't', 'and can be shared');
is($two->query('SELECT pg_try_advisory_xact_lock(0, 17)'), 'f', 'but not more');

send_to($two, 'SELECT pg_advisory_lock(17)');
$c->wait_until('it waits', sub { $c->ask($c->leader, 'SELECT count(*) FROM quorum.locks WHERE NOT granted') eq '1' });
is($one->query('SELECT pg_advisory_unlock_all()'), '', 'pg_advisory_unlock_all');
is(answer_of($two), 'done', 'lets the next one go on');
$two->query('DISCARD ALL');
$three->query('SELECT pg_advisory_unlock_shared(0, 17)');
is(held(), '', 'nothing is left');

$one->query('BEGIN');
$one->query('SELECT pg_advisory_xact_lock(1)');
$one->query('SAVEPOINT s');
$one->query('SELECT pg_advisory_xact_lock(2)');
is($two->query('SELECT pg_try_advisory_xact_lock(2)'), 'f', 'the lock of a transaction');
$one->query('ROLLBACK TO s');
is($two->query('SELECT pg_try_advisory_xact_lock(2)'), 't', 'goes with its savepoint');
is($two->query('SELECT pg_try_advisory_xact_lock(1)'), 'f', 'and before it');
$one->query('COMMIT');
is($two->query('SELECT pg_try_advisory_xact_lock(1)'), 't', 'with the transaction');

# a deadlock through an advisory lock and a row, of which PostgreSQL and the leader see a half each
$c->ddl('CREATE TABLE item (id int PRIMARY KEY)');
$c->node(1)->safe_psql($db, 'INSERT INTO item VALUES (1)');
my $other = $c->session($c->node(1));
$one->query('SELECT pg_advisory_lock(1)');
$other->query('BEGIN');
$other->query('SELECT FROM item FOR UPDATE');
send_to($one, 'SELECT FROM item FOR UPDATE');
like($c->error_of($other, 'SELECT pg_advisory_lock(1)'), qr/40P01.*deadlock detected/, 'a deadlock of both kinds of locks is found');
$other->query('ROLLBACK');
is(answer_of($one), 'done', 'and the other one goes on');
$_->query('SELECT pg_advisory_unlock_all()') for $one, $other;

# PostgreSQL's functions are parallel restricted, so a wrapper may run in the leader of a parallel query.
my $parallel = $c->session($c->node(1));
$parallel->query(q(CREATE FUNCTION pg_temp.take(key int) RETURNS text LANGUAGE plpgsql PARALLEL RESTRICTED
	AS 'BEGIN PERFORM pg_advisory_lock(key), pg_advisory_xact_lock(-key); RETURN pg_advisory_unlock(key); END';
	SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')));
is($parallel->query('SELECT pg_temp.take(2)'), 'true', 'locks are taken and released in parallel mode');
$one->query('SELECT pg_advisory_lock(1)');
$parallel->query('BEGIN; SELECT FROM item FOR UPDATE');
send_to($one, 'SELECT FROM item FOR UPDATE');
like($c->error_of($parallel, 'SELECT pg_temp.take(1)'), qr/40P01/, 'and the search for deadlocks works there');
$parallel->quit;
answer_of($one);
$one->query('SELECT pg_advisory_unlock_all()');

# --- quorum.row_locks = cluster ---

$c->ddl(q(CREATE TABLE job (id int PRIMARY KEY, state text NOT NULL DEFAULT 'new', done_by text, times int NOT NULL DEFAULT 0)));
$c->node(1)->safe_psql($db, 'INSERT INTO job SELECT generate_series(1, 5)');
$c->settle;
$_->query("SET quorum.row_locks = 'cluster'") for $one, $two, $three;

$one->query('BEGIN');
is($one->query('SELECT id FROM job ORDER BY id LIMIT 2 FOR UPDATE'), "1\n2", 'two rows are locked');
is(held(), 'job (1) exclusive;job (2) exclusive', 'these two, and no others');
is($two->query('SELECT id FROM job ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED'), "3\n4", 'SKIP LOCKED passes over them on another member');
is($c->state_of_error($three, 'SELECT id FROM job WHERE id = 2 FOR SHARE NOWAIT'), '55P03', 'NOWAIT fails');
$three->query('BEGIN');
send_to($three, q(SELECT 'got ' || state FROM job WHERE id = 1 FOR UPDATE));
$c->wait_until('it waits', sub { $c->ask($c->leader, 'SELECT count(*) FROM quorum.locks WHERE NOT granted') eq '1' });
$one->query(q(UPDATE job SET state = 'changed' WHERE id = 1));
$one->query('COMMIT');
like(answer_of($three), qr/^got changed/, 'FOR UPDATE waits, and sees what was committed');
is($c->error_of($three, q(UPDATE job SET state = 'new' WHERE id = 1)), '', 'the row can be changed');
is($c->error_of($three, 'COMMIT'), '', 'and committed');
is(held(), '', 'nothing is left');

# so do UPDATE and DELETE
$one->query('BEGIN');
$one->query('UPDATE job SET times = times + 1 WHERE id IN (1, 2)');
send_to($two, 'UPDATE job SET times = times + 1 WHERE id IN (2, 3)');
$c->wait_until('it waits', sub { $c->ask($c->leader, 'SELECT count(*) FROM quorum.locks WHERE NOT granted') eq '2' });
$one->query('COMMIT');
is(answer_of($two), 'done', 'UPDATE waits as well');
is($three->query('SELECT string_agg(times::text, $$ $$ ORDER BY id) FROM (SELECT * FROM job WHERE id <= 3 FOR SHARE) j'), '1 2 1', 'both count');

# a job queue with workers on every member: each job is begun once, and nobody is refused
$c->node(1)->safe_psql($db, q(DELETE FROM job; INSERT INTO job SELECT generate_series(1, 60)));
$c->settle;
my $take_one = q(BEGIN;
SELECT id FROM job WHERE state = 'new' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED \gset
\if :{?id}
\echo began :id
UPDATE job SET state = 'done', times = times + 1 WHERE id = :id;
\unset id
\endif
COMMIT;
);
my $take_some = q(UPDATE job SET state = 'done', times = times + 1 WHERE id IN
	(SELECT id FROM job WHERE state = 'new' ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED) RETURNING 'began ' || id;
);

sub work
{
	my ($node, $script) = @_;
	my $out = '';

	return IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr($db) . q( options='-c quorum.row_locks=cluster'), '-f', '-' ],
		'<', \$script, '>&', \$out), \$out;
}

my @workers = map { [ work($_, $take_one x 15) ], [ work($_, $take_some x 8) ] } $c->nodes;
$_->[0]->finish for @workers;
my @last = work($c->node(1), $take_one x 60);
$last[0]->finish;
my $said = join '', map { ${ $_->[1] } } @workers, \@last;
is(join(' ', sort { $a <=> $b } $said =~ /^began (\d+)/mg), join(' ', 1 .. 60), 'each job is begun once');
unlike($said, qr/ERROR|FATAL/, 'without an error') or diag($said);
is($c->ask($c->node(1), q(SELECT count(*) FROM job WHERE state = 'done' AND times = 1)), '60', 'and done once');
my $elsewhere = grep { ${ $_->[1] } =~ /began/ } @workers;
cmp_ok($elsewhere, '>', 1, "by $elsewhere workers");

done_testing();
