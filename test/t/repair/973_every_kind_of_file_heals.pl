# Damage is traced to its table for each kind of index and relation, and for each kind of error.
#
# Set-up: replicate_ddl = off, for a local table, and to make a member differ.
# Set-up: add_database() leaves one schema out, for that table.
# Set-up: quorum.verify_rate, so that each damage is found in the way that its case names.
# Set-up: quorum.auto_repair_delay, so that a rebuild is due quickly.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(conf => "quorum.verify_rate = 0\n")
  ->ready_made(add_database => 0);
my ($n1, $n2, $n3) = $c->nodes;
my $FILES = q(SELECT node_name, state FROM quorum.health WHERE check_name = 'files');

# The column and index of each table, the damage of that index, and a condition that reads it.
my %indexes = (
	hash => [ 'int', 'i', 'zero', 0, 'v = 1' ],
	gist => [ 'point', 'point(i, i)', 'zero', 0, q(v ~= '(1, 1)') ],
	spgist => [ 'point', 'point(i, i)', 'zero', 0, q(v ~= '(1, 1)') ],
	gin => [ 'int[]', 'ARRAY[i]', 'truncate', 1, q(v @> '{1}') ],
	brin => [ 'int', 'i', 'garbage', 1, 'v = 1' ],
	btree => [ 'int', 'i', 'remove', 0, 'v = 1' ]);

$c->ddl(q(SELECT quorum.add_database(except_schemas => '{mine}')));
$c->ddl(join '',
	map { "CREATE TABLE of_$_ (v $indexes{$_}[0]); CREATE INDEX \"by $_\" ON of_$_ USING $_ (v);
		INSERT INTO of_$_ SELECT $indexes{$_}[1] FROM generate_series(1, 100) i;" }
	  sort keys %indexes);
$c->ddl(q(
	CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE part PARTITION OF parted DEFAULT;
	INSERT INTO parted SELECT generate_series(1, 500);
	CREATE MATERIALIZED VIEW summary AS TABLE parted; CREATE INDEX summary_id ON summary (id);
	CREATE TABLE busy (id int PRIMARY KEY); INSERT INTO busy SELECT generate_series(1, 99)));
$c->only_on($n3, 'CREATE SCHEMA mine; CREATE TABLE mine.own AS SELECT generate_series(1, 500) id');

my @damages = ((map { [ qq("by $_"), @{ $indexes{$_} }[ 2, 3 ] ] } keys %indexes),
	[ part => truncate => 1 ], [ summary_id => zero => 0 ], [ 'mine.own', garbage => 1 ]);
my @files = map { file_of($c, $n3, $_->[0]) } @damages;

$c->settle;
$n3->stop;
damage_file(shift @files, @$_[ 1, 2 ]) for @damages;
$c->restart($n3);
$c->settle;

# The query fails until the member has healed, and the table has had these repairs by then.
sub heals
{
	my ($table, $condition, $rows, $repairs) = @_;
	my $query = "SET enable_seqscan = off; SELECT count(*) FROM $table WHERE $condition";

	like(($c->try_sql($n3, $query))[0], qr/^(?:XX00[012]|58P01)$/, "$table: the query fails");
	$c->comes_to_be($n1, "SELECT string_agg(method || ' ' || outcome, ', ' ORDER BY id)
		FROM quorum.repairs WHERE cause ~ '$table'", $repairs, "$table: its repairs");
	$c->wait_until('no damage is left',
		sub { $c->ask($n3, 'SELECT count(*) FROM quorum._damage') eq '0' });
	is(($c->try_sql($n3, $query))[1], $rows, "$table: the query works");
}

heals("of_$_", $indexes{$_}[4], 1, 'reindex repaired') for sort keys %indexes;
heals('summary', 'id = 1', 1, 'reindex repaired');
heals('part', 'id = 500', 1, 'reindex repaired, table repaired');

# --- a local table is no reason to leave service ---

my $seen = last_repair($c, $n1);

$c->fails_with($n3, 'SELECT count(*) FROM mine.own', 'XX001', undef, 'a local table is unreadable');
obstacle_is($c, $n3, qr/no other member can replace the damaged table mine.own/,
	'it needs a person');
$c->comes_to_be($n3, $FILES, 'n3|warning', 'health only warns');
$c->only_on($n3, 'DROP SCHEMA mine CASCADE');
$c->comes_to_be($n3, $FILES, '', 'until the table is gone');
is(last_repair($c, $n1), $seen, 'nothing was repaired');

# --- a long reader keeps REINDEX from its lock, but does not hold up the copy ---

my $INDEX_FILE = q(SELECT pg_relation_filenode('busy_pkey'));
my $before = $c->ask($n3, $INDEX_FILE);
my $reader = $c->session($n3);

$c->behind_the_back($n3, 'DELETE FROM busy WHERE id = 7');
$reader->query_safe('BEGIN; SELECT FROM busy WHERE id = 1');
$c->wait_until('the damage is found', sub {
	$c->ask($n1, q(SELECT count(*) FROM quorum.verify('busy') WHERE NOT same))
	  || last_repair($c, $n1) > $seen;
});
like(next_repair($c, $n3, $seen), qr/^table\|repaired/, 'the table is copied beside a long reader');
$reader->{run}->kill_kill;
$c->comes_to_be($n3, "$INDEX_FILE <> $before", 't', 'and gets its new index afterwards');
$c->settle;
$c->tables_equal([qw(busy parted)], 'the members are equal');

# --- a stale index that stays locked makes each copy fail ---

$c->ddl(q(CREATE TABLE stale (id int PRIMARY KEY);
	INSERT INTO stale SELECT generate_series(1, 500)));
my $file = file_of($c, $n3, 'stale');

set_on($c, $n3, 'quorum.auto_repair' => 'off', 'quorum.auto_repair_delay' => 1);
$n3->stop;
damage_file($file, zero => 1);
$c->restart($n3);
$c->settle;
$seen = last_repair($c, $n1);
$reader = $c->session($n3);
$reader->query_safe('BEGIN; SELECT FROM stale WHERE id = 1');
$c->wait_until('the damage is found',
	sub { $c->ask($n1, q(SELECT count(*) FROM quorum.verify('stale') WHERE NOT same)) });
set_on($c, $n3, 'quorum.auto_repair' => 'on');
$c->comes_to_be($n1, "SELECT string_agg(method || ' ' || outcome, ', ' ORDER BY id)
	FROM quorum.repairs WHERE id > $seen", 'table failed, ' x 3 . 'rebuild repaired',
	'three failed copies lead to a rebuild');
$reader->{run}->kill_kill;
$c->settle;
is($c->ask($n3, 'SELECT count(*) FROM stale'), 500, 'which brings the rows back');

done_testing();
