# Members that are far apart draw ascending values without gaps. A follower gets its turn while the
# leader draws without a pause, and a holder that is cut off gives no value from its block.
# Set-up: no add_database(), so that all members write.
# Set-up: quorum.election_timeout, so long that a cut link causes no election.
use strict;
use warnings;

use Links;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1, faults => 1, conf => "quorum.election_timeout = '30s'\n");
my $links = Links->new($c);

$c->found(add_database => 0);
$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY); SELECT quorum.add_table('t')));
my $leader = $c->wait_for_leader;
my ($far, $third) = $c->others($leader);
my $NEXT = q(nextval('t_id_seq'));

sub draw
{
	return $_[0]->safe_psql($db, "SELECT max($NEXT) FROM generate_series(1, @{[ $_[1] // 1 ]})");
}

# A distant member that draws alone claims at least 32 values.
$links->where('slow', sub { $_[0] == $far || $_[1] == $far }, 15);
$c->wait_until('the follower knows that it is distant', sub {
	$far->safe_psql($db, qq(SELECT setval('t_id_seq', 1000) \\gset\n)
		  . qq(SELECT pg_sleep(0.2), $NEXT \\gset\nSELECT last_value FROM t_id_seq)) >= 1032;
});

my @ids = map { draw($_) } ($leader, $far, $far, $third, $far) x 2;
is("@ids", join(' ', 1002 .. 1011), 'distant members that take turns leave no gap');
is(join(' ', draw($far, 5000), draw($leader), draw($far)), '6011 6012 6013',
	'... nor after one has drawn in bulk');

# The leader claims again as soon as it may, and its claims arrive first.
my $load = $c->session($leader);
my $pid = $load->query('SELECT pg_backend_pid()');

$load->query_until(qr/begun/, "\\echo begun\n"
	  . "DO 'BEGIN LOOP PERFORM nextval(''t_id_seq''), pg_sleep(0.001); END LOOP; END';\n");
$c->wait_until('the leader draws',
	sub { $c->ask($leader, 'SELECT last_value FROM t_id_seq') > 6020 });
@ids = map { draw($far) } 1 .. 5;
is(scalar(grep { $ids[$_] > $ids[ $_ - 1 ] } 1 .. 4), 4,
	'a distant follower gets its turns while the leader draws all the time');
is($leader->safe_psql($db, "SELECT pg_terminate_backend($pid, 60000)
		FROM pg_stat_activity WHERE pid = $pid AND state = 'active'"),
	't', '... without an error there');
eval { $load->quit };

my $last = draw($far, 300);
$links->where('cut', sub { $_[0] == $far || $_[1] == $far });
cmp_ok(my $later = draw($leader), '>', $last, 'a holder that is cut off does not stop the others');
$c->fails_with($far, "SET quorum.commit_timeout = '200ms'; SELECT $NEXT", '55000', qr/quorum/,
	'... and gives no lower value');
$links->mend;
$c->settle;
is(draw($far), $later + 1, '... but goes on behind them when it is back');

$links->stop;
done_testing();
