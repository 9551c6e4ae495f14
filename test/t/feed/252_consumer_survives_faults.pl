# A consumer changes its member at random, while members under load are killed and
# the leader moves. It gets each transaction once, whole and in order, and so builds
# equal tables. FEED_FAULTS says how many faults there are, PGQ_SEED which.
#
# Set-up: wal_level, for logical decoding.
use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $seed = $ENV{PGQ_SEED} // time;
my $c = QuorumCluster->new(nodes => 3, conf => "wal_level = logical\n")->ready_made;
my %key_of = (load => [qw(run client n part)], load_counter => ['id']);
my (%copy, %served, @wrong, $position);

srand $seed;
note "PGQ_SEED=$seed";
$c->ddl("$QuorumCluster::LOAD_SCHEMA; INSERT INTO load_counter SELECT generate_series(0, 99), 0; CREATE PUBLICATION p FOR ALL TABLES");

sub any_member { my @alive = $c->alive; return $alive[ rand @alive ]; }
sub key_of { my ($table, $row) = @_; return join ' ', @$row{ @{ $key_of{$table} } }; }

# The tables in the form in which a feed has their rows, and their log index.
sub snapshot_of
{
	my ($node) = @_;
	my ($index, @rows) = split /\n/, $node->safe_psql($db, join ';', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT quorum.snapshot_index()',
		map { "SELECT json_build_array('$_', (SELECT json_object_agg(key, value) FROM json_each_text(to_json(t)))) FROM $_ t" } keys %key_of);

	return ($index, map { my ($table, $row) = @{ decode_json($_) }; ("$table " . key_of($table, $row) => $row) } @rows);
}

# One call, on any member. False if that has failed or had nothing.
sub consume
{
	my $node = any_member();
	my $size = 1 + int rand 60;
	my @changes = map { decode_json($_) } split /\n/, $c->ask($node, "SELECT to_jsonb(f) FROM quorum.feed_changes('f', $position, $size) f");
	my $before = $position;

	for my $change (@changes)
	{
		my ($index, $table, $old, $new) = @$change{qw(log_index table_name old_row new_row)};

		push @wrong, "entry $index after $position" if $index < $position || $index == $before;
		push @wrong, "entry $index changes a row that is not there" if $old && !delete $copy{ "$table " . key_of($table, $old) };
		push @wrong, "entry $index repeats a row" if $new && $copy{ "$table " . key_of($table, $new) };
		$copy{ "$table " . key_of($table, $new) } = $new if $new;
		$position = $index;
	}
	$served{ $node->name }++ if @changes;
	$c->ask(any_member(), "SELECT quorum.confirm_feed('f', $position)") if rand() < 0.3;
	return scalar @changes;
}

sub consume_some
{
	my $calls = 0;

	$c->wait_until('the feed delivers', sub { ($calls += !!consume()) >= 4 });
}

# The feed begins, and the tables are copied, while they are being written.
my $load = $c->start_load(clients => 3);
$c->wait_until('the load runs', sub { $c->acknowledged($load) > 5 });
$c->node(2)->safe_psql($db, q(SELECT quorum.create_feed('f', 'p')));
($position, %copy) = snapshot_of($c->node(2));

for my $round (1 .. $ENV{FEED_FAULTS} // 4)
{
	my @victims = $round % 4 == 0 ? $c->nodes : $round % 2 ? $c->wait_for_leader : any_member();

	consume_some();
	$c->kill9(@victims);
	consume_some() if $c->alive;
	$c->restart(@victims);
}
consume_some();
my $operations = $c->stop_load($load);
$c->settle;

my (undef, %tables) = snapshot_of($c->node(1));
$c->wait_until('the feed is read to its end',
	sub { 1 while consume(); $c->ask($c->node(1), "SELECT count(*) FROM quorum.feed_changes('f', $position, 1)") eq '0' }, 3 * $QuorumCluster::PATIENCE_S);

is_deeply(\@wrong, [], 'transactions come in order, and each change fits');
is_deeply(\%copy, \%tables, 'the consumer has built equal tables');
is(join(' ', sort keys %served), 'n1 n2 n3', 'from all members');
cmp_ok(scalar(grep { $_->{verdict} eq 'A' } values %$operations), '>', 20, 'under load');
$c->tables_equal([ keys %key_of ], 'and the members are equal');

done_testing();
