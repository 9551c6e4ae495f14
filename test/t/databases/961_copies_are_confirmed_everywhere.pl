# With one writer and all databases, neither a rebuilt member nor a clone outvotes the writer, and
# sound copies are confirmed in every database: a large table by the background comparison.
#
# Set-up: quorum.verify_rate, which is off until the case that needs it.
# Set-up: quorum.auto_repair_delay, so that a wrong rebuild would begin at once.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: replicate_ddl = off, for REINDEX on one member.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Saboteur;
use Test::More;

my $c = QuorumCluster->new(databases => 'all',
	conf => "quorum.auto_repair_delay = 0\nquorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $app = $c->in('app');
my $MARKS = q(SELECT string_agg(node_name || ':' || rel, ' ' ORDER BY node_name)
	FROM quorum.differences);
my $COPIES = q(SELECT string_agg(state || ' ' || detail, '; ') FROM quorum.health
	WHERE check_name = 'copies');

sub counts { return join ' ', map { $app->ask($_, "SELECT count(*) FROM $_[0]") } $c->nodes; }

sub lose_page
{
	my ($node, $table, $block) = @_;

	$c->settle;
	$app->call(sub { Saboteur::stop_and_damage($c, $node, $table, 'zero', $block) });
	$c->wait_until('it keeps up', sub {
		!grep { $c->ask($_, 'SELECT quorum._can_confirm()') ne 't' } $c->nodes });
	$app->only_on($node, "REINDEX TABLE $table");
}

sub tie_is_found_and_decided
{
	my ($what) = @_;

	subtest $what => sub {
		$app->comes_to_be($n1, $MARKS, 'n1:t n2:t n3:t', 'the copy finds the tie by itself');
		$c->comes_to_be($n1, "SELECT ($COPIES) ~ 'warning no majority.* public.t in .*app'", 't',
			'health at home names the table');
		obstacle_is($c, $_, qr/no other member is sound/, $_->name . ' waits') for $c->nodes;
		is(counts('t'), '5000 4880 4880', 'the writer keeps its rows');
		is(($app->try_sql($n1, 'UPDATE small SET id = id'))[0], '', 'and takes writes');
		set_on($c, $_, 'quorum.auto_repair' => 'off') for $c->nodes;
		$n1->safe_psql('app', q(SELECT quorum.resync_table('t', source => 'n1')));
		$c->comes_to_be($_, "SELECT concat(($COPIES), 'none')", 'none', 'all is confirmed')
		  for $c->nodes;
		is(counts('t'), '5000 5000 5000', 'after the decision');
		set_on($c, $_, 'quorum.auto_repair' => 'on') for $c->nodes;
	};
}

$n1->safe_psql('postgres', 'CREATE DATABASE app');
$app->ddl(q(CREATE TABLE small AS SELECT 1 AS id; CREATE TABLE t (id int PRIMARY KEY, note text);
	INSERT INTO t SELECT i, md5(i::text) FROM generate_series(1, 5000) i));

lose_page($n2, 't', 3);
my @answer;
$c->wait_until('n3 reaches n2 again',
	sub { (@answer = $c->try_sql($n3, q(SELECT quorum.rebuild('n2'))))[0] ne '08006' });
die $answer[2] if $answer[0] ne '';
tie_is_found_and_decided('a member that is rebuilt from one with a zeroed page');

# The repair need not have filled the first page again.
lose_page($n2, 't', 4);
$n3->stop('immediate');
$n1->safe_psql('postgres', q(SELECT quorum.remove_member('n3')));
$c->clone_node($n3, $n2);
is($c->ask($n3, 'SELECT count(*) FROM quorum.join_progress WHERE rows > 0'), 0,
	'a clone copies no table when it joins');
tie_is_found_and_decided('a clone of such a member');

# --- a table that is too large for one snapshot ---

my $last = last_repair($c, $n1);

set_on($c, $n3, 'quorum.verify_rate' => '16kB');
$app->ddl('DROP TABLE small');
$n3->safe_psql('postgres', q(SELECT quorum.rebuild('n2')));
$app->comes_to_be($n3, 'SELECT string_agg(concat(rel::regclass, attempts > 0), \' \')
	FROM quorum._unconfirmed', 'tt', 'a large table is not compared at once');
like($c->ask($n3, $COPIES), qr/not confirmed yet/, 'health at home says that it is unconfirmed');

# Only ranges that leave no gap confirm it.
my $confirm = q(SELECT quorum._confirm_copies(1000000000, table_id, ARRAY[node_id], NULL, 'id', %s)
	FROM quorum.tables, quorum.status);

$n3->safe_psql('app', sprintf $confirm, $_) for q(NULL, '{10}'), q('{20}', NULL);
is($app->ask($n3, 'SELECT count(*) FROM quorum._unconfirmed'), 1,
	'ranges with a gap confirm nothing');
set_on($c, $_, 'quorum.verify_rate' => '512kB') for $n1, $n2;
$app->comes_to_be($n3, 'SELECT count(*) FROM quorum._unconfirmed', 0,
	'the background comparison confirms it');

set_on($c, $n2, 'quorum.auto_repair' => 'off');
lose_page($n2, 't', 5);
set_on($c, $n2, 'quorum.auto_repair' => 'on');
like(next_repair($c, $n2, $last), qr/^table\|repaired/, 'its source then heals without a person');
is(counts('t'), '5000 5000 5000', 'and has all rows');

done_testing();
