# A member whose files are damaged says so, turns readers away, and heals by the smallest remedy
# that works: REINDEX, then a copy of the table, then a rebuild.
#
# Set-up: quorum.http_address, for /readable.
# Set-up: quorum.auto_repair, which is off while the damage is looked at.
# Set-up: quorum.auto_repair_delay, so that a rebuild is due quickly.
# Set-up: quorum.verify_rate, so that each damage is found in the way that its case names.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', conf => "quorum.verify_rate = 0\n");
serve_http($c->nodes);
$c->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my ($home, $app) = map { $c->in($_) } 'postgres', 'app';
my $FILES = q(SELECT node_name, state FROM quorum.health WHERE check_name = 'files');

# Each table has 300 rows on several pages, two of them with a long value.
sub create_tables
{
	my ($in, @tables) = @_;

	$in->ddl(join '', map { qq(
		CREATE TABLE $_ (id int PRIMARY KEY, body text);
		ALTER TABLE $_ ALTER body SET STORAGE EXTERNAL;
		INSERT INTO $_ SELECT i, repeat('x', CASE WHEN i < 3 THEN 20000 ELSE 100 END)
		FROM generate_series(1, 300) i;) } @tables);
}

# Each damage is [database, relation, how, page].
sub damage
{
	my ($node, @damages) = @_;
	my @files = map { file_of($_->[0], $node, $_->[1]) } @damages;

	$c->settle;
	$node->stop;
	damage_file(shift @files, @$_[ 2, 3 ]) for @damages;
	$c->restart($node);
	$c->wait_until('the member is back', sub { http_status($node, '/readable') == 200 });
}

sub readable_is
{
	my ($node, $wanted, $what) = @_;

	ok(QuorumCluster::poll(sub { http_status($node, '/readable') == $wanted }), $what);
}

# The methods of the repairs since the last call come to be these, and all is well afterwards.
my $seen = 0;

sub heals_by
{
	my ($in, $node, $table, $methods, $what) = @_;

	subtest $what => sub {
		$c->comes_to_be($n1, "SELECT string_agg(method || ' ' || outcome, ', ' ORDER BY id)
			FROM quorum.repairs WHERE id > $seen", $methods, 'the remedies');
		$c->comes_to_be($node, 'SELECT count(*) FROM quorum._damage', 0, 'no damage is left');
		readable_is($node, 200, 'readers may come');
		$c->settle;
		$in->tables_equal($table, 'the rows');
		is($in->ask($node, "SET enable_seqscan = off; SELECT count(*) FROM $table WHERE id > 0"),
			$in->ask($n1, "SELECT count(*) FROM $table"), 'the index');
	};
	$seen = last_repair($c, $n1);
}

$n1->safe_psql('postgres', q(CREATE DATABASE app TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'));
create_tables($home, qw(zeroed_heap short_index zeroed_toast));
create_tables($app, qw(short_heap applied toast_index by_hand));
$c->settle;

# --- a zeroed page of rows, which only a comparison finds ---

$n3->safe_psql('postgres', 'VACUUM (FREEZE) zeroed_heap');
set_on($c, $n3, 'quorum.auto_repair' => 'off');
damage($n3, [ $home, 'zeroed_heap', zero => 1 ], [ $home, 'short_index_pkey', truncate => 1 ],
	[ $app, 'short_heap', truncate => 2 ], [ $app, 'applied_pkey', zero => 1 ],
	[ $app, 'toast index toast_index', zero => 1 ], [ $app, 'by_hand_pkey', zero => 0 ],
	[ $home, 'toast zeroed_toast', zero => 0 ]);
$c->wait_until('the damage is found',
	sub { $c->ask($n1, q(SELECT count(*) FROM quorum.verify('zeroed_heap') WHERE NOT same)) });
readable_is($n3, 503, 'a member that lacks rows turns readers away');
is(http_status($n2, '/readable'), 200, 'and a sound one does not');
set_on($c, $n3, 'quorum.auto_repair' => 'on');
heals_by($home, $n3, 'zeroed_heap', 'table repaired', 'a zeroed page of rows needs one copy');

# New rows fill the lost page, to which neither the index nor the visibility map may still point.
$c->ddl(q(INSERT INTO zeroed_heap SELECT generate_series(301, 600), repeat('y', 100)));
$c->ddl('DELETE FROM zeroed_heap');
is($c->ask($n3, 'SET enable_seqscan = off; SET enable_bitmapscan = off;
	SELECT count(id) FROM zeroed_heap WHERE id > 0'), 0, 'an index-only scan sees no deleted rows');

# --- errors of sessions, and of the apply worker ---

my $BY_INDEX = 'SET enable_seqscan = off; SET enable_bitmapscan = off;
	SELECT max(body) FROM %s WHERE id > 290';

$home->fails_with($n3, sprintf($BY_INDEX, 'short_index'), 'XX001', undef, 'a truncated index');
heals_by($home, $n3, 'short_index', 'reindex repaired', 'a truncated index needs only REINDEX');

$app->fails_with($n3, 'SELECT max(md5(body)) FROM toast_index', 'XX002', undef, 'a TOAST index');
heals_by($app, $n3, 'toast_index', 'reindex repaired', 'so does a zeroed index of long values');

$n1->safe_psql('app', 'INSERT INTO applied VALUES (1000)');
heals_by($app, $n3, 'applied', 'reindex repaired', 'and an index that stops the apply worker');

$app->fails_with($n3, sprintf($BY_INDEX, 'short_heap'), 'XX001', undef, 'a truncated table');
heals_by($app, $n3, 'short_heap', 'reindex repaired, table repaired', 'lost rows are copied');

# --- without automatic repairs ---

set_on($c, $n3, 'quorum.auto_repair' => 'off');
$c->wait_until('n3 has the setting', sub { $c->ask($n3, 'SHOW quorum.auto_repair') eq 'off' });
$app->fails_with($n3, sprintf($BY_INDEX, 'by_hand'), 'XX002', undef, 'a zeroed first page');

# The member's report may still be that of the last damage.
$c->wait_until('the error is noted', sub { $c->ask($n3, 'SELECT count(*) FROM quorum._damage') });
$c->comes_to_be($_, $FILES, 'n3|critical', 'health reports it on ' . $_->name) for $n1, $n3;
like($c->ask($n3, q(SELECT detail FROM quorum.health WHERE check_name = 'files')),
	qr/public.by_hand in database "app" \(index "by_hand_pkey"/, 'with the table and the error');
$c->kill9($n3);
$c->restart($n3);
$c->comes_to_be($n3, "$FILES AND (SELECT has_quorum FROM quorum.status)", 'n3|critical',
	'a crash does not forget it');
readable_is($n3, 503, 'readers stay away');
$n3->safe_psql('app', 'REINDEX INDEX by_hand_pkey');
heals_by($app, $n3, 'by_hand', '', 'a REINDEX by hand ends that');
set_on($c, $n3, 'quorum.auto_repair' => 'on');

# --- a missing part of a long value, which a comparison meets ---

set_on($c, $n3, 'quorum.auto_repair_delay' => 1);
$c->try_sql($n1, q(SELECT quorum.verify('zeroed_toast')));
heals_by($home, $n3, 'zeroed_toast', 'reindex ineffective, rebuild repaired',
	'unreadable rows lead to a rebuild');
$c->comes_to_be($_, $FILES, '', 'health is quiet again on ' . $_->name) for $n1, $n3;
is($c->writer->name, 'n1', 'damage to a reader has not changed the writer');

done_testing();
