# A session that locks a row of an asynchronous table delays the other members' transactions that
# change this row. All other changes are merged and sent meanwhile, and no query waits.
#
# Set-up: quorum.writers = all, so that the members' sessions have the same rights.
# Set-up: quorum.read_timeout, so that a slow machine causes no error.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, defaults => 1,
	conf => "quorum.writers = all\nquorum.read_timeout = '20s'\n")->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE TABLE cart (id int PRIMARY KEY, n quorum.counter DEFAULT 0,
		note text CHECK (note <> ''));
	CREATE TABLE visit (id int PRIMARY KEY);
	INSERT INTO cart SELECT generate_series(1, 9);
	SELECT quorum.add_table(t, asynchronous => true) FROM unnest('{cart,visit}'::regclass[]) t));
$c->merged;

my ($remote, $reader) = map { PlainSession->new($_, '-c quorum.read_consistency=strong') } $n1, $n2;
my $causal = PlainSession->new($n2, '-c quorum.read_consistency=causal');
my ($locker, $other_locker) = PlainSession->several($n2, 2, '-c quorum.read_consistency=eventual');

# The rows or the SQLSTATE, and whether the query was told that rows are delayed.
sub answer
{
	my ($session, $sql) = @_;
	my $result;

	# On a slow machine, a member that is silent for too long causes a warning, too.
	QuorumCluster::poll(sub {
		($result = $session->run($sql))->{notices} !~ /may lack/ || is_delayed();
	}, 10);
	return ($result->{state} || $result->{rows})
	  . ($result->{notices} =~ /may lack/ ? ' warned' : '');
}

sub is_delayed { return $c->ask($n2, 'SELECT sum(to_merge) FROM quorum.async_status') > 0; }
sub counts { return "SELECT string_agg(n::text, ' ' ORDER BY id) FROM cart WHERE id IN ($_[0])"; }

# --- reads ---

$locker->must(q(BEGIN; UPDATE cart SET n = n + 100, note = 'local' WHERE id = 1));

# Both transactions travel in one batch.
my $holder = $c->hold_changes($n1);
$remote->must('SET quorum.read_consistency = eventual');
$remote->must(q(UPDATE cart SET n = n + 1, note = 'remote' WHERE id IN (1, 2)));
$remote->must('UPDATE cart SET n = n + 1 WHERE id = 3');
$remote->must('RESET quorum.read_consistency');
$holder->quit;
is(answer($reader, counts('1, 2, 3')), '0 0 1 warned',
	'the transaction that needs the locked row is delayed as a whole, and no other');

$remote->must('INSERT INTO visit VALUES (1)');
is(answer($reader, 'TABLE visit'), '1', 'a strong read of another table sees a later change');
$causal->must('UPDATE cart SET n = n + 5 WHERE id = 4');
is($causal->run(counts(4))->{rows}, 5, 'a causal read sees the write of its session');
for my $id (2, 3)
{
	$causal->must("INSERT INTO visit VALUES ($id)");
	is(answer($remote, 'SELECT max(id) FROM visit'), $id, 'the member goes on sending');
}
is($causal->run(counts(4))->{rows}, 5, 'the causal read also works after its write was sent');

my $token = $remote->must('SHOW quorum.causal_token');
is($reader->must("SELECT quorum.wait_for('$token', '200ms')"), 'f',
	'wait_for() does not claim that the delayed rows are there');

# --- several delays ---

$remote->must('UPDATE cart SET n = n + 10 WHERE id IN (2, 5)');
is(answer($reader, counts('2, 5')), '0 0 warned',
	'a transaction that builds on a delayed one is delayed, too');
$causal->must('UPDATE cart SET n = n + 1000 WHERE id = 2');
is($causal->must(counts(2)), 1000, 'a delayed row can be written and read here');

for (
	[ 'SELECT FROM cart WHERE id = 6 FOR SHARE', 'UPDATE cart SET n = n + 1 WHERE id = 6',
		6, '0', '1' ],
	[ 'DELETE FROM cart WHERE id = 7', 'UPDATE cart SET n = n + 1 WHERE id = 7', 7, '0', '1' ],
	[ 'SELECT FROM cart WHERE id = 8 FOR UPDATE', 'DELETE FROM cart WHERE id = 8', 8, '0', '' ],
	[ 'INSERT INTO cart VALUES (10, 1)', 'INSERT INTO cart VALUES (10, 2)', 10, '', '3' ])
{
	my ($lock, $change, $id, $before, $after) = @$_;

	$other_locker->must("BEGIN; $lock");
	$remote->must($change);
	is(answer($reader, counts($id)), "$before warned", "no query waits for $lock");
	$other_locker->must('COMMIT');
	$c->comes_to_be($n2, 'SET quorum.read_consistency = eventual; ' . counts($id), $after,
		'its row is written while another stays locked');
}

# --- the end of the lock ---

$c->restart_merge_worker($n2);
$remote->must('INSERT INTO visit VALUES (4)');
is(answer($reader, 'SELECT max(id) FROM visit'), '4', 'a new merge worker does not wait either');
$locker->must('COMMIT');
$c->merged;
is(answer($reader, counts('1, 2, 5')), '101 1011 10', 'all changes count once the lock is gone');
is($reader->must(q(SELECT kept, lost FROM quorum.conflicts WHERE key = '{"id": 1}')),
	'{"note": "remote"}|{"note": "local"}',
	"the locker's change conflicts with the one that it has not seen");

$locker->must('BEGIN; SELECT FROM cart WHERE id = 9 FOR UPDATE');
$remote->must('UPDATE cart SET n = 7 WHERE id = 9; INSERT INTO visit VALUES (5)');
is(answer($reader, 'SELECT max(id) FROM visit'), '4 warned',
	'a transaction is delayed in all of its tables');
$c->kill9($n2);
$c->restart($n2);
$c->merged;
is($c->ask($n2, counts(9)), 7, 'a delayed row survives a crash');
$c->tables_equal([qw(cart visit quorum.conflicts)], 'the members have the same rows and conflicts');

done_testing();
