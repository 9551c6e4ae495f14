# With one writer: a rebuild survives kill -9 at each of its steps, and the loss of its source. Only
# one member is rebuilt at a time, and never the writer.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay, quorum.auto_repair_interval and quorum.schema_check_interval, so that many repairs follow each other quickly.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(wait_points => 1,
	conf => "quorum.auto_repair_delay = 1\nquorum.auto_repair_interval = 0\nquorum.schema_check_interval = 1\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $db = 'postgres';

$c->ddl($SCHEMA);
$n1->safe_psql($db, q(SELECT quorum.set_writers('one')));
my $writer = $c->writer;
my ($first, $second) = $c->others($writer);

# --- one rebuild, killed at each step in turn ---

my @points = qw(rebuild-saving rebuild-saved rebuild-dropping rebuild-loaded tablesync-commit tablesync-done);
$c->hold_at($first, $_) for @points;
$c->only_on($first, 'DROP VIEW rich');
for my $point (@points)
{
	$c->wait_held_at($first, $point);
	if ($point eq 'rebuild-saving')
	{
		is($first->safe_psql($db, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM accounts'), 100,
			'the member has its rows until the copy is saved');
		$c->comes_to_be($writer, q(SELECT state, detail ~ '^is being rebuilt' FROM quorum.health WHERE check_name = 'repair' AND node_name = ')
			  . $first->name . q('), 'warning|t', 'health shows the rebuild');
		$c->fails_with($second, 'SELECT quorum.rebuild()', '55006', qr/is being repaired/, 'no other member gets the turn');
	}
	if ($point eq 'rebuild-dropping')
	{
		$c->fails_with($first, 'SET quorum.read_consistency = eventual; TABLE accounts', '55000', undef, 'tables that are to be dropped are closed');
	}
	$c->kill9($first);
	$c->release_at($first, $point);
	$c->wait_until('the writer takes a write', sub { ($c->try_sql($c->writer, 'UPDATE accounts SET balance = balance + 1 WHERE id = 1'))[0] eq '' });

	# From here on the member needs nothing but its saved copy.
	$c->hold_at($first, 'tablesync-attempt') if $point eq 'rebuild-dropping';
	$c->restart($first);
	next if $point ne 'rebuild-dropping';
	$c->wait_held_at($first, 'tablesync-attempt');
	$_->stop for $writer, $second;
	$c->release_at($first, 'tablesync-attempt');
	ok($c->wait_held_at($first, 'rebuild-loaded'), 'the rows are loaded while all other members are down');
	$c->restart($writer, $second);
}
like(next_repair($c, $first, 0), qr/^rebuild\|repaired\|its schema differs: view public.rich is missing/, 'the rebuild ends all the same');
all_equal($c, 'and the members are equal');

# --- a writer that differs ---

$writer = $c->writer;
my $seen = last_repair($c, $writer);
$c->hold_at($writer, 'rebuild-saving');
$c->only_on($writer, 'DROP VIEW rich');
$c->wait_held_at($writer, 'rebuild-saving');
isnt($c->writer($c->others($writer))->name, $writer->name, 'a writer that differs has handed over before its rebuild');
$c->release_at($writer, 'rebuild-saving');
like(next_repair($c, $writer, $seen), qr/^rebuild\|repaired/, 'it is rebuilt');
all_equal($c, 'and equal');

# --- both readers stop at one statement ---

$writer = $c->writer;
($first, $second) = $c->others($writer);
$seen = last_repair($c, $writer);
$c->fail_apply($_, 'notes') for $first, $second;
$writer->safe_psql($db, q(INSERT INTO app.notes VALUES (2, 'two')));
$c->comes_to_be($writer, qq(SELECT count(DISTINCT node_name) FROM quorum.repairs WHERE id > $seen AND outcome = 'repaired'), 2,
	'two readers that stop at one entry are both rebuilt');
all_equal($c, 'and have the acknowledged row');

done_testing();
