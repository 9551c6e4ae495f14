# A copy of a schema is no second vote for that schema. A rebuild, whatever its cause, replaces a
# member's rows only if two independent members agree on the new ones.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay and quorum.auto_repair_interval, so that nothing else holds a
# wrong rebuild back.
# Set-up: quorum.auto_repair, which is off while a member's damage is copied.
# Set-up: quorum.verify_rate, so that no comparison finds the lost rows before the rebuild is due.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.auto_repair_delay = 0\n"
	  . "quorum.auto_repair_interval = 0\nquorum.verify_rate = 0\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $NO_PAIR = qr/no two other members agree/;
my $seen;

sub sql { return $_[0]->safe_psql($QuorumCluster::DB, $_[1]); }

sub outvoted
{
	return sql($n1, q(SELECT string_agg(DISTINCT node_name, ' ') FROM quorum._compare_schemas()));
}

sub auto_repair
{
	my ($value, @nodes) = @_;

	set_on($c, $_, 'quorum.auto_repair' => $value) for @nodes;
	for my $node (@nodes)
	{
		$c->wait_until('it is set', sub { $c->ask($node, 'SHOW quorum.auto_repair') eq $value });
	}
}

# n3 compares nothing until it is released, and so cannot give back the turn to be repaired either.
sub rebuild_n3_from_n2
{
	$c->hold_at($n3, 'copies-compared');
	$c->wait_held_at($n3, 'copies-compared');
	sql($n3, q(SELECT quorum.rebuild('n2')));
	sql($n3, 'SELECT quorum._report_repair()');
	$c->settle;
	$c->wait_until('all keep up', sub {
		!grep { $c->ask($_, 'SELECT quorum._can_confirm()') ne 't' } $c->nodes });
	$seen = last_repair($c, $n1);
}

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 10);
	CREATE VIEW report AS SELECT 1; CREATE FUNCTION nameless() RETURNS int RETURN 1;
	CREATE ROLE staff; CREATE ROLE clerk; SELECT lo_from_bytea(4711, 'large')));
$c->ddl('GRANT staff TO clerk');

# --- the schema of a copy ---

# A logged digest would show who is right, so the function gets its name without one.
auto_repair('off', $c->nodes);
$c->only_on($_, 'ALTER FUNCTION nameless RENAME TO answer') for $c->nodes;
$c->only_on($n2,
	'CREATE OR REPLACE FUNCTION answer() RETURNS int RETURN 2; REVOKE staff FROM clerk');
rebuild_n3_from_n2();
is(outvoted(), 'n1 n2 n3', 'a member and the copy of its schema do not outvote a third');
is(sql($n1, 'SELECT count(*) FROM quorum._own_schema_differences()'), 0, 'which corrects nothing');
$c->release_at($n3, 'copies-compared');
$c->comes_to_be($n3, q(SELECT attempts > 0 FROM quorum._lineage
	WHERE relid = 'pg_namespace'::regclass), 't', 'a tie does not confirm the copy');
like(sql($n1, q(SELECT concat_ws('|', detail, hint) FROM quorum.health
		WHERE check_name = 'copies' AND node_name IS NULL)),
	qr/no majority.* function public.answer.*\|Decide .*quorum.rebuild/,
	'health says what has to be decided');

$c->only_on($n1, 'DROP VIEW report');
outvoted();
auto_repair('on', $n1);
obstacle_is($c, $n1, $NO_PAIR, 'nor does a rebuild for another fault decide the tie');
is(sql($n1, 'SELECT answer()') . ' ' . last_repair($c, $n1), "1 $seen", 'the member is unchanged');

$c->only_on($_, 'CREATE OR REPLACE FUNCTION answer() RETURNS int RETURN 1; GRANT staff TO clerk')
  for $n2, $n3;
like(next_repair($c, $n1, $seen), qr/^rebuild\|repaired/, 'it is rebuilt once the tie has ended');
ok($c->copies_confirmed, 'the members confirm their copies by themselves');
$c->only_on($n2, 'REVOKE staff FROM clerk');
is(outvoted(), 'n2', 'and then outvote their source');
$c->only_on($n2, 'GRANT staff TO clerk');
outvoted();

# --- a member that has stopped applying, beside a source and its copy ---

$c->behind_the_back($n2, 'DELETE FROM t WHERE id = 1');
rebuild_n3_from_n2();
stop_at_statement($c, $n2, $n1, 'extra');
obstacle_is($c, $n1, $NO_PAIR,
	'a stopped member is not rebuilt on the word of a source and its copy');
is(sql($n1, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM t'), 10,
	'and keeps its rows');
sql($n2, 'INSERT INTO t VALUES (1); CREATE TABLE later AS SELECT 1');
like(next_repair($c, $n1, $seen), qr/^rebuild\|repaired\|stopped/, 'unless it would lose none');
$c->release_at($n3, 'copies-compared');
$c->settle;

# --- a lone source ---

$seen = last_repair($c, $n1);
$c->behind_the_back($n2, 'DELETE FROM t WHERE id = 1');
$n3->stop;
$c->wait_for_leader;
$c->only_on($n1, 'DROP VIEW report');
outvoted();
obstacle_is($c, $n1, qr/$NO_PAIR|no other member is sound/,
	'a fault of the schema does not give a member the rows of a lone source');
is(sql($n1, 'SELECT count(*) FROM t') . ' ' . last_repair($c, $n1), "10 $seen", 'it is unchanged');
$c->restart($n3);
$c->wait_until('the third member has decided', sub {
	$c->ask($n1, q(SELECT string_agg(node_name, ' ') FROM quorum.verify('t') WHERE same))
	  eq 'n1 n3' });

# After an attempt in vain, a member rests ten times as long, for at most ten minutes
# (src/repair/heal.c).
$c->comes_to_be($n1, 'SELECT count(*) FROM t, report', 10,
	'it heals when the third member is back', 600);

done_testing();
