# A member's copy of another member's rows is no second vote for those rows, however the copy was
# made. Members confirm sound copies by themselves, and then heal as usual.
#
# Set-up: no add_database() by found(), since the founder has its tables before the others join.
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.auto_repair_delay, so that a wrong rebuild would begin at once.
# Set-up: quorum.auto_repair_interval, so that no limit holds a wrong repair back.
# Set-up: replicate_ddl = off, for REINDEX on one member.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Saboteur;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.max_log_size = '16MB'\n"
	  . "quorum.auto_repair_delay = 0\nquorum.auto_repair_interval = 0\n");
my ($n1, $n2, $n3) = $c->nodes;
my $MARKS = q(SELECT string_agg(node_name || ':' || rel, ' ' ORDER BY rel::text, node_name)
	FROM quorum.differences);

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub counts { my ($table) = @_; join ' ', map { sql($_, "SELECT count(*) FROM $table") } $c->nodes }

sub verdicts
{
	return sql($_[1] // $n1, "SELECT string_agg(concat(same), ' ' ORDER BY node_name)
		FROM quorum.verify('$_[0]')");
}

sub all_are_back
{
	$c->settle;
	$c->wait_until('all keep up', sub {
		!grep { $c->ask($_, 'SELECT quorum._can_confirm()') ne 't' } $c->nodes });
}

sub table_of
{
	my ($name, $rows) = @_;

	return "CREATE TABLE $name (id int PRIMARY KEY, note text);
		INSERT INTO $name SELECT i, md5(i::text) FROM generate_series(1, $rows) i;";
}

# The members do not compare their copies while the code runs.
sub unconfirmed
{
	my ($code, @nodes) = @_;

	$c->hold_at($_, 'copies-compared') for @nodes;
	$code->();
	$c->release_at($_, 'copies-compared') for @nodes;
}

# All are marked, and keep their rows. The third member's maintenance worker may be held.
sub is_tie
{
	my ($table, $counts, $what) = @_;

	subtest $what => sub {
		is(verdicts($table), 'f f f', 'no side has the majority');
		$c->settle;
		obstacle_is($c, $_, qr/no other member is sound/, $_->name . ' waits') for $n1, $n2;
		is(counts($table), $counts, 'all keep their rows');
	};
}

# The held maintenance worker cannot give back the turn to be repaired.
sub rebuild_n3_from_n2
{
	$c->wait_held_at($n3, 'copies-compared');
	sql($n3, q(SELECT quorum.rebuild('n2')));
	sql($n3, 'SELECT quorum._report_repair()');
}

sub decide_for
{
	my ($source, @tables) = @_;

	set_on($c, $_, 'quorum.auto_repair' => 'off') for $c->nodes;
	sql($n1, sprintf q(SELECT quorum.resync_table('%s', '%s')), $_, $source->name) for @tables;
	$c->comes_to_be($_, $MARKS, '', 'the decision clears the marks on ' . $_->name) for $c->nodes;
	set_on($c, $_, 'quorum.auto_repair' => 'on') for $c->nodes;
	$c->wait_until('no member waits', sub {
		$c->ask($n1, q(SELECT count(*) FROM quorum.health WHERE detail ^@ 'cannot heal')) eq '0' });
}

# --- two members that have joined from the founder ---

$c->restart($c->nodes);
sql($_, 'CREATE EXTENSION pg_quorum') for $c->nodes;
sql($n1, 'SELECT quorum.create_cluster()');
$c->wait_until('it leads', sub { $c->ask($n1, 'SELECT role FROM quorum.status') eq 'leader' });
sql($n1, q(SELECT quorum.add_database(); SELECT quorum.alter_member('n1', priority => 1);)
	  . table_of('early', 10) . table_of('sound', 10) . table_of('t', 5000));
unconfirmed(sub {
	$c->join_node($_) for $n2, $n3;
	like(sql($n3, q(SELECT detail FROM quorum.health WHERE check_name = 'copies')),
		qr/not confirmed yet/, 'health says that a new member has unconfirmed copies');
	$c->behind_the_back($n1, 'DELETE FROM early WHERE id = 1');
}, $n2, $n3);
$c->comes_to_be($n1, $MARKS, 'n1:early n2:early n3:early', 'the new members compare by themselves');
is_tie('early', '9 10 10', 'a founder and its copies do not outvote each other');
like(sql($n1, q(SELECT concat_ws('|', state, detail, hint) FROM quorum.health
		WHERE check_name = 'copies' AND node_name IS NULL)),
	qr/^warning\|.*no majority.* early\|Decide .*source/, 'health says what has to be decided');
decide_for($n2, 'early');
ok($c->copies_confirmed, 'copies that all members agree on are confirmed without a person');

my $last = last_repair($c, $n1);

$c->behind_the_back($n1, 'DELETE FROM sound WHERE id = 1');
is(verdicts('sound'), 'f t t', 'and then outvote their source');
like(next_repair($c, $n1, $last), qr/^table\|repaired/, 'which heals');

# --- a catch-up from a member with a zeroed page ---

$last = last_repair($c, $n1);
$c->leave_behind($n3, sub { });
Saboteur::stop_and_damage($c, $n2, 't', 'zero', 3);
$c->settle;
$n1->stop;
$c->restart($n3);
$c->settle;
is(sql($n3, 'SELECT source FROM quorum.join_progress'), 'n2', 'the damaged member is the source');
is(verdicts('t', $n2), ' t t', 'the source alone agrees with the copy');
$c->restart($n1);
all_are_back();
is_tie('t', '5000 4880 4880', 'a catch-up outvotes nobody');
$c->only_on($n2, 'REINDEX TABLE t');
decide_for($n1, 't');
is(counts('t'), '5000 5000 5000', 'no row is lost');

# --- a rebuild, with each kind of rows ---

$c->ddl(q(SELECT lo_from_bytea(4711, 'large'); CREATE MATERIALIZED VIEW total AS TABLE sound;
	CREATE TABLE whole (id int) PARTITION BY LIST (id);
	CREATE TABLE part PARTITION OF whole DEFAULT; INSERT INTO whole VALUES (1), (2);)
	  . table_of('emptied', 10) . table_of('refilled', 10));
$c->behind_the_back($n2, 'DELETE FROM part WHERE id = 1; DELETE FROM refilled WHERE id = 1');
for my $table (qw(emptied total pg_largeobject pg_largeobject_metadata))
{
	Saboteur::stop_and_damage($c, $n2, $table, 'truncate', 0);
	$c->only_on($n2, "REINDEX TABLE $table");
}
all_are_back();
unconfirmed(sub {
	rebuild_n3_from_n2();
	$c->ddl(q(ALTER TABLE whole DETACH PARTITION part; TRUNCATE refilled;
		INSERT INTO refilled VALUES (1); INSERT INTO sound VALUES (11)));
	$c->ddl(table_of('later', 10));
	$c->behind_the_back($n1, 'DELETE FROM later WHERE id = 1');
	is(verdicts('later'), 'f t t', 'a table that has come through the log is no copy');
	like(next_repair($c, $n1, $last), qr/^table\|repaired/, 'and the outvoted member heals');
	$c->behind_the_back($n2, 'DELETE FROM sound WHERE id = 1');
	$last = last_repair($c, $n1);
	is(verdicts('sound'), 't f t', 'a copy that a second member confirms outvotes its source');
	like(next_repair($c, $n2, $last), qr/^table\|repaired/, 'which heals');
	is_tie('emptied', '10 0 0', 'an empty copy outvotes nobody');
	is_tie('part', '2 1 1', 'nor does a copy that has been detached since');
	is(verdicts('pg_largeobject'), 'f f f', 'nor a copy of the large objects');
	is(verdicts('total'), 'f f f', 'nor that of a materialized view');
	is(verdicts('refilled'), 't t t', 'TRUNCATE ends a difference');
}, $n3);
sql($n1, q(SELECT quorum.resync_large_objects(); REFRESH MATERIALIZED VIEW total));
sql($n1, 'SELECT quorum.verify()');
decide_for($n1, 'emptied', 'part');
ok($c->copies_confirmed, 'the other copies of the rebuild are confirmed');

# --- the repair of a table, and the choice of a source ---

$c->behind_the_back($n2, 'DELETE FROM sound WHERE id = 1');
sql($n1, q(SELECT quorum.resync_table('sound', 'n2', 'n3')));
is_tie('sound', '11 10 10', 'a repaired table outvotes nobody');
is(sql($n2, q(SELECT quorum._confirmed_here('{n2, n3}', 'n1', table_id) FROM quorum.tables
	WHERE table_name = 'sound')), '', 'and does not confirm its source for a repair');
is(sql($n2, q(SELECT quorum._confirmed_here('{n2, n3}', 'n1', NULL))), '', 'nor for a rebuild');
decide_for($n1, 'sound');

# --- a comparison that only the copy or only its source has taken part in ---

for my $absent ($n2, $n3)
{
	$c->behind_the_back($n2, 'DELETE FROM sound WHERE id = 1');
	unconfirmed(sub {
		rebuild_n3_from_n2();
		$absent->stop;
		$c->wait_for_leader;
		is(verdicts('sound') =~ tr/f//, 2, 'two members that differ are both marked');
		$c->restart($absent);
		all_are_back();
		is_tie('sound', '11 10 10', $absent->name . ' does not break the tie when it returns');
	}, $n3);
	decide_for($n1, 'sound');
}

# --- a member in a tie that falls behind the log ---

$c->behind_the_back($n1, 'DELETE FROM sound WHERE id = 1');
sql($n1, q(SELECT quorum.resync_table('sound', 'n1', 'n2')));
$c->leave_behind($n3, sub { });
$n3->start;
$c->comes_to_be($n3, q(SELECT detail ~ 'sound is known to differ' FROM quorum.status), 't',
	'a member in a tie does not catch up from the other side');
is(counts('sound'), '10 10 11', 'and keeps its rows');
is(sql($n1,
		q(SELECT string_agg(node_name, ' ' ORDER BY id) FROM quorum._repair WHERE NOT requested)),
	'n1 n1 n2', 'no tie has led to a repair');

done_testing();
