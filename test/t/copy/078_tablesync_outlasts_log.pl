# A member that fell behind loads a table sync, and meanwhile more is written than the
# others may keep of their logs: their disks stay bounded, and it comes to an end.
#
# Set-up: quorum.max_log_size, which is the subject.
# Set-up: quorum.apply_ahead_size, since each transaction that is applied ahead waits some seconds for the held member.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = 'postgres';
my $BOUND = 68 * 1024 * 1024;	# the setting, and three segments of 16 MB and what is being written
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "quorum.max_log_size = '16MB'\n");

sub log_bytes
{
	my ($node) = @_;
	my $bytes = 0;

	$bytes += -s $_ // 0 for glob $node->data_dir . '/pg_quorum/log/*';
	return $bytes;
}

# About 4 MB of log a round.
my ($one, $two, $late) = $c->nodes;
my $round = 0;
sub write_round
{
	my $setting = ++$round % 6 == 0 ? '' : 'SET quorum.apply_ahead_size = -1;';

	$one->safe_psql($db, qq($setting INSERT INTO filler SELECT $round, i, repeat(md5((i * $round)::text), 128)
		FROM generate_series(1, 1024) i; DELETE FROM filler WHERE round < $round));
}

sub bounded
{
	for my $node ($one, $two)
	{
		$c->wait_until('the log of ' . $node->name . ' is bounded', sub { log_bytes($node) < $BOUND });
	}
}

$c->found;
$c->ddl('CREATE TABLE filler (round int, id int, body text, PRIMARY KEY (round, id)); CREATE TABLE kept (id int PRIMARY KEY, v text)');
$one->safe_psql($db, q(INSERT INTO kept SELECT i, 'v' FROM generate_series(1, 1000) i));
$c->settle;

# Its first two table syncs wait, with their entry fixed, for as long as we say.
$c->hold_at($late, 'catch-up-loaded', '*: attempt [12]');
$late->stop('fast');
write_round() for 1 .. 11;
bounded();
$c->restart($late);

sub loads
{
	my ($attempt) = @_;

	return $c->ask($late, 'SELECT phase, attempts FROM quorum.join_progress') eq "data|$attempt";
}

sub role_of_late { return $c->ask($one, q(SELECT role FROM quorum.members WHERE node_name = 'n3')); }

# --- a voter: the log behind its table sync is not kept for ever ---

$c->wait_until('it loads a table sync', sub { loads(1) });
is(role_of_late(), 'follower', 'as a voter');
$c->wait_until('with more written than the log holds it goes on as a learner',
	sub { write_round(); return role_of_late() eq 'learner'; });
write_round() for 1 .. 4;
bounded();
is($c->ask($one, 'SELECT has_quorum FROM quorum.status'), 't', 'the others go on');

# --- a learner: it takes the log that comes while it loads ---

$c->hold_at($late, 'catch-up-loaded', '*: attempt 2');
$c->wait_until('that table sync was of no use, it loads another', sub { loads(2) });
write_round() for 1 .. 14;
bounded();
is($c->ask($late, 'SELECT count(*) FROM kept'), '1000', 'its tables can be read as they were');

# killed on the way: it is still known what its tables lack
$c->kill9($late);
$c->restart($late);
$c->wait_until('it loads again', sub { loads(1) || loads(2) || role_of_late() eq 'follower' });
$c->release_at($late, 'catch-up-loaded');
$c->wait_until('it has caught up and votes', sub { role_of_late() eq 'follower' });
is($c->ask($late, 'SELECT attempts FROM quorum.join_progress'), '1', 'with the first table sync of this life of the server');
$c->settle;
$c->tables_equal([qw(filler kept)], 'all tables are equal');
$late->safe_psql($db, q(INSERT INTO kept VALUES (0, 'x')));
$c->settle;
$c->tables_equal([qw(filler kept)], 'equal after a write there');
$c->wait_until('its own log shrinks', sub { log_bytes($late) < $BOUND });

for my $node ($c->nodes)
{
	unlike(slurp_file($node->logfile), qr/PANIC|TRAP:|was terminated by signal/, $node->name . ' logged no crash');
}

done_testing();
