# With no setting, a value that is drawn after another one has been returned is greater, on
# whichever members the two are drawn, and also if the holder of a block lags, is frozen or is dead.
# Members that take turns leave no gaps, and a member that draws alone needs few entries.
# Set-up: no add_database(), so that all members write.
use strict;
use warnings;

use IPC::Run;
use List::Util qw(max);
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1)->found(add_database => 0);
my ($one, $two, $three) = $c->nodes;

$c->ddl(<<'SQL');
CREATE TABLE t (id serial PRIMARY KEY, k int);
CREATE TABLE small (id smallint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, k int);
CREATE TABLE down (id int GENERATED ALWAYS AS IDENTITY (INCREMENT -3) PRIMARY KEY);
CREATE TABLE round (id int GENERATED ALWAYS AS IDENTITY (MAXVALUE 1000 CYCLE) PRIMARY KEY);
CREATE TABLE cached (id int GENERATED ALWAYS AS IDENTITY (CACHE 2) PRIMARY KEY);
CREATE TABLE busy (id serial PRIMARY KEY);
SELECT quorum.add_table(name::regclass)
FROM unnest('{t,small,down,round,cached,busy}'::text[]) name;
SQL

my %session = map { $_->name => $c->session($_) } $c->nodes;

sub on { return $session{ $_[0]->name }->query_safe($_[1]); }
sub draw { return on($_[0], "SELECT nextval('$_[1]_id_seq')"); }
sub entries { return $c->ask($_[0], 'SELECT commit_index FROM quorum.status'); }

# Draws so many values, which leaves the member with a block, and returns the last one.
sub bulk
{
	my ($node, $table, $count) = @_;

	return on($node,
		"SELECT (array_agg(nextval('${table}_id_seq')))[$count] FROM generate_series(1, $count)");
}

# --- one client with a connection to each member ---

my $before = entries($one);
is(bulk($one, 't', 20000), 20000, 'a member that draws alone leaves no gap');
cmp_ok(entries($one) - $before, '<', 40, '... and needs few entries');

my @ids = map { on($c->node(1 + $_ % 3), 'INSERT INTO t (k) VALUES (1) RETURNING id') } 1 .. 30;
is("@ids", join(' ', 20001 .. 20030), 'members that take turns go on from there, without a gap');

@ids = map { draw($c->node($_), 't') } (1, 1, 1, 2, 2, 2, 2, 3, 3) x 3;
is("@ids", join(' ', 20031 .. 20057), 'so do bare calls, a few on each member');

on($two, q(BEGIN; COPY t (k) FROM PROGRAM 'seq 100'));
is(draw($three, 't'), 20158, 'after a COPY whose transaction is open');
is(on($two, q(SELECT nextval('t_id_seq'); ROLLBACK)), 20159, '... and again in that transaction');

@ids = map { bulk($c->node(1 + $_ % 3), 'small', 4681) } 1 .. 7;
is("@ids", join(' ', map { 4681 * $_ } 1 .. 7),
	'members that draw in bulk get the whole range of a smallint');
$c->fails_with($one, 'INSERT INTO small (k) VALUES (1)', '2200H', qr/maximum value/,
	'... and no more');

is(join(' ', bulk($one, 'down', 100), draw($two, 'down'), draw($one, 'down')),
	'-298 -301 -304', 'a negative increment');
is(join(' ', bulk($one, 'round', 995), bulk($two, 'round', 30), draw($one, 'round')),
	'995 25 26', 'CYCLE');

bulk($one, 'cached', 100);
cmp_ok(draw($two, 'cached'), '>', 101,
	'with a CACHE, a member claims values behind the block of another');
is(draw($one, 'cached'), 101, '... which keeps its block');

# --- the holder of a block does not learn what the others do ---

# Runs the statement on member two while member three holds a block and applies nothing. Returns the
# statement's result, and the value of a call that begins on member three afterwards.
sub while_holder_lags
{
	my ($sql) = @_;
	my $holder = $session{ $three->name };
	my $pid = on($three, 'SELECT pg_backend_pid()');

	bulk($three, 't', 300);
	$c->settle;
	$c->hold_apply($three, 'on');
	my $result = on($two, $sql);

	$holder->query_until(qr/begun/, "\\echo begun\nSELECT nextval('t_id_seq') AS late \\gset\n");
	$c->wait_until('the call waits, or has returned', sub {
		$c->ask($three, "SELECT query LIKE '%AS late%' AND (state = 'idle'
			OR wait_event_type = 'Extension') FROM pg_stat_activity WHERE pid = $pid") eq 't';
	});
	$c->hold_apply($three, 'off');
	return ($result, on($three, '\echo :late'));
}

my ($first, $second) = while_holder_lags(q(SELECT nextval('t_id_seq')));
is($second, $first + 1,
	'a holder that lags does not draw from its block after another member has drawn');
is((while_holder_lags(q(SELECT setval('t_id_seq', 100000))))[1], 100001, '... nor after setval()');

bulk($three, 't', 300);
on($two, 'ALTER SEQUENCE t_id_seq RESTART 200000');
is(draw($three, 't'), 200000, 'ALTER SEQUENCE holds on all members when it returns');

# --- many clients at once ---

my @runs = map {
	my %run = (out => '', err => '');

	$run{handle} =
	  IPC::Run::start([ 'psql', '-XAtq', '-F', ' ', '-d', $_->connstr($db), '-c', <<'SQL' ],
SELECT extract(epoch FROM clock_timestamp()), nextval('busy_id_seq'),
	extract(epoch FROM clock_timestamp()), pg_sleep(0.002)
FROM generate_series(1, 150)
SQL
		'>', \$run{out}, '2>', \$run{err}, IPC::Run::timeout(120));
	\%run;
} ($c->nodes) x 3;
IPC::Run::finish($_->{handle}) for @runs;
is(join('', map { $_->{err} } @runs), '', 'three clients on each member draw at once');

# Each call is [began, value, returned]. No call may have begun after one with a greater value
# had returned.
my @calls = sort { $a->[1] <=> $b->[1] } map { [split] } map { split /\n/, $_->{out} } @runs;
my ($latest_begin, $back) = (0, 0);
for my $call (@calls)
{
	$back++ if $call->[2] < $latest_begin;
	$latest_begin = max($latest_begin, $call->[0]);
}
is(scalar keys %{ { map { $_->[1] => 1 } @calls } }, 1350, '... each value once');
is($back, 0, '... in ascending order');
cmp_ok($calls[-1][1], '<', 1500, '... with few gaps');

# --- faults ---

my $last = bulk($three, 't', 300);
$c->pause($three);
cmp_ok($first = draw($one, 't'), '>', $last, 'a frozen holder does not stop the others');
$before = entries($one);
@ids = map { draw($c->node(1 + $_ % 2), 't') } 1 .. 20;
is("@ids", join(' ', $first + 1 .. $first + 20), '... which take turns');
cmp_ok(entries($one) - $before, '<', 30, '... and do not recall its block again');
$c->resume($three);
is(draw($three, 't'), $first + 21, 'the holder goes on behind them when it wakes');

$last = bulk($one, 't', 300);
$c->settle;
$session{ $three->name }->quit;
$three->restart;
$session{ $three->name } = $c->session($three);
$c->settle;
cmp_ok($first = draw($three, 't'), '>', $last,
	'a member that has restarted does not know the holder');
is(draw($one, 't'), $first + 1, '... and ends its block all the same');

$last = bulk($three, 't', 300);
delete($session{ $three->name })->quit;
$c->kill9($three);
cmp_ok($first = draw($two, 't'), '>', $last, 'a dead holder does not stop the others');
$c->restart($three);
$c->settle;
is($three->safe_psql($db, q(SELECT nextval('t_id_seq'))), $first + 1,
	'... and goes on behind them');

$_->quit for values %session;
done_testing();
