# On the one writer, a transaction that only notifies waits for no majority. Listeners on all
# members still get each notification once and in one order, or are closed.
# Set-up: quorum.writer_timeout, since the writer worker is held.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "quorum.writer_timeout = '10min'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;

local $SIG{PIPE} = 'IGNORE';

sub listener
{
	my $session = PlainSession->new($_[0]);

	$session->must('LISTEN news');
	return $session;
}

# The payloads up to the next one that is "end". An error ends them, too.
sub heard
{
	my ($session) = @_;
	my @words;

	while (my ($type, $body) = PlainQuery::next_message($session->{socket}, \$session->{buffer},
		$QuorumCluster::PATIENCE_S))
	{
		$session->{last_message} = $body;
		return join ' ', @words, $body =~ /missed notifications/ ? 'closed' : $body if $type eq 'E';
		($session->{sender}, undef, my $payload) = unpack 'N Z* Z*', $body;
		return "@words" if $payload eq 'end';
		push @words, $payload;
	}
	return "@words, and no end";
}

sub has_own_entry
{
	my ($session, $sql) = @_;
	my $before = $session->must('SELECT quorum.last_xact_id()');

	$session->must($sql);
	return $session->must('SELECT quorum.last_xact_id()') ne $before;
}

# The first ones under an appointment wait for their entries.
sub sender
{
	my $session = PlainSession->new($_[0]);

	$c->wait_until('a NOTIFY has no entry of its own',
		sub { !has_own_entry($session, 'NOTIFY other') });
	return $session;
}

sub hold_sending
{
	$c->hold_at($_[0], 'writer-checks-itself');
	$c->wait_held_at($_[0], 'writer-checks-itself');
}

sub move_writer
{
	my ($node) = @_;

	$c->wait_until('the writer has moved',
		sub { ($c->try_sql($node, "SELECT quorum.move_writer('@{[ $node->name ]}')"))[0] eq '' });
	$c->settle;
}

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); CREATE DATABASE shop');

# A member that has just joined or started does not know whether the writer has used its outbox.
move_writer($n2);
my $spared = listener($n3);
move_writer($n1);
PlainSession->new($n1)->must(q(INSERT INTO t DEFAULT VALUES; NOTIFY news, 'a'; NOTIFY news, 'end'));
is(heard($spared), 'a', 'a change of writer spares listeners if no notification can be missing');

my $sender = sender($n1);
my @listeners = map { listener($_) } $c->nodes;

sub all_hear
{
	my ($expected, $what) = @_;

	$sender->must(q(NOTIFY news, 'end'));
	is(heard($listeners[$_]), $expected, "$what: member " . ($_ + 1)) for 0 .. 2;
}

hold_sending($n1);
$sender->must($_)
  for q(NOTIFY news, 'a'), q(NOTIFY news, 'a'), q(BEGIN; NOTIFY news, 'no'; ROLLBACK),
  q(SELECT pg_notify('news', p) FROM unnest('{a,b,a}'::text[]) p),
  q(BEGIN; SAVEPOINT s; NOTIFY news, 'no'; ROLLBACK TO s; NOTIFY news, 'c'; COMMIT);
my $later = PlainSession->new($n1);
$later->post(q(INSERT INTO t DEFAULT VALUES; NOTIFY news, 'written'));
is($later->result(0.3), undef, 'a write that notifies waits for earlier notifications');
$c->release_at($n1, 'writer-checks-itself');
is($later->result($QuorumCluster::PATIENCE_S)->{state}, '', '... until they are sent');
all_hear('a a a b c written', 'equal notifications are merged only within a transaction');
is($listeners[0]{sender}, $sender->must('SELECT pg_backend_pid()'),
	"the writer's listeners learn the sender's pid");

for (
	[ 'a write level', 'SET LOCAL quorum.write_consistency = applied_all' ],
	[ 'SERIALIZABLE', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE' ],
	[ 'an id', 'SELECT quorum.current_xact_id()' ],
	[ 'more than the outbox holds',
		q(SELECT pg_notify('other', repeat('x', 7000) || g) FROM generate_series(1, 30) g) ])
{
	$sender->must(q(NOTIFY news, 'before'));
	ok(has_own_entry($sender, "BEGIN; $_->[1]; NOTIFY news, 'own'; COMMIT"),
		"a transaction with $_->[0] has an entry of its own");
}
all_hear(join(' ', ('before own') x 4), 'those keep their place');

my $far_sender = $c->in('shop')->call(sub { sender($n1) });
my $far_listener = $c->in('shop')->call(sub { listener($n2) });
my @clients = (PlainSession->several($n1, 4), $far_sender);
for my $i (0 .. $#clients)
{
	my $write = $i < 2 ? 'INSERT INTO t DEFAULT VALUES;' : '';

	$clients[$i]->post("DO \$\$ BEGIN FOR n IN 1 .. 100 LOOP $write PERFORM pg_notify('news', "
		  . "'$i.' || n); COMMIT; END LOOP; END \$\$");
}
is(join('', map { $_->result($QuorumCluster::PATIENCE_S)->{error} } @clients), '',
	'sessions notify side by side, with and without writes');
$_->must(q(NOTIFY news, 'end')) for $sender, $far_sender;
my @orders = map { heard($_) } @listeners;
is(join(' ', sort { int $a <=> int $b } split ' ', $orders[0]),
	join(' ', map { my $i = $_; map { "$i.$_" } 1 .. 100 } 0 .. 3),
	"each notification comes once, in its session's order");
is($orders[$_], $orders[0], 'in the same order on member ' . ($_ + 1)) for 1, 2;
is(heard($far_listener), join(' ', map { "4.$_" } 1 .. 100), 'a further database gets its own');

hold_sending($n1);
$far_sender->must(q(NOTIFY news, 'dropped'));
$n1->safe_psql('postgres', 'DROP DATABASE shop WITH (FORCE)');
$c->release_at($n1, 'writer-checks-itself');
is(heard($listeners[1]), 'closed', 'an entry that does not get into the log closes the listeners');
$sender = sender($n1);
$c->settle;
@listeners = map { listener($_) } $c->nodes;
$sender->must(q(NOTIFY news, 'again'));
all_hear('again', 'new listeners are served after that');

hold_sending($n1);
$sender->must(q(NOTIFY news, 'lost'));
$c->kill9($n1);
move_writer($n2);
is(heard($listeners[2]), 'closed',
	'so does the loss of a writer that may have had unsent notifications');
like($listeners[2]{last_message}, qr/The writer has changed/, '... which the error names');

done_testing();
