# The background comparison with two members: one that lags, one that cannot answer, and a
# difference that no majority decides.
#
# Set-up: quorum.verify_rate, which is off in other tests.
# Set-up: quorum.verify_interval, so that one round follows another.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => "quorum.verify_rate = '1MB'\nquorum.verify_interval = '1s'\n")->found;
my ($n1, $n2) = $c->nodes;
my $marks = q(SELECT coalesce(string_agg(rel || ' ' || node_name, ', ' ORDER BY rel::text, node_name), 'none') FROM quorum.differences);
my $health = q(SELECT state || ' ' || split_part(detail, ';', 1) FROM quorum.health WHERE check_name = 'comparison');

sub is_compared_again
{
	my ($table, $what) = @_;
	my $since = $n1->safe_psql($db, 'SELECT now()');

	$c->comes_to_be($n1, "SELECT compared_at > '$since' FROM quorum.verify_progress WHERE rel = '$table'::regclass", 't', $what);
}

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT i, md5(i::text) FROM generate_series(1, 3000) i;
	CREATE TABLE locked (id int PRIMARY KEY)));
is_compared_again('t', 'a new table is part of the next round');

# --- lag ---

my $follower = ($c->others($c->wait_for_leader))[0];
my ($other) = $c->others($follower);

$c->hold_apply($follower, 'on');
$other->safe_psql($db, q(UPDATE t SET v = 'new'));
$c->comes_to_be($other, "SELECT lag_seconds > 4 FROM quorum.members WHERE node_name = '" . $follower->name . "'", 't', 'a member lags');
$c->hold_apply($follower, 'off');
is_compared_again('t', 'the comparison goes on when it has caught up');
is($n1->safe_psql($db, $marks), 'none', 'and has not marked it');

# --- a table that cannot be read ---

my $holder = $c->session($n2);

$holder->query_safe('BEGIN; CLUSTER locked USING locked_pkey');
$c->comes_to_be($n1, $health, 'warning rows cannot be compared: locked', 'health warns of a table whose steps keep failing');
is_compared_again('t', 'which holds up no other table');
$holder->query_safe('ROLLBACK');
$holder->quit;
is_compared_again('locked', 'it is compared when it can be');
like($n1->safe_psql($db, $health), qr/^ok /, 'and the warning goes');

# --- a difference ---

$c->behind_the_back($n2, q(UPDATE t SET v = 'wrong' WHERE id = 2000));
$c->comes_to_be($n1, $marks, 't n1, t n2', 'without a majority both are marked');
is_compared_again('t', 'the rounds go on');
is(join(' ', map { $_->safe_psql($db, 'SELECT v FROM t WHERE id = 2000') } $n1, $n2), 'new wrong', 'and neither copy is replaced');

done_testing();
