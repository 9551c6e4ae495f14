# A cluster on a database that has used four billion transaction ids. Until the other members have used
# up as many, health says that there is no successor, and the writer leaves only by force. If it is
# lost, the status names the cause, and an administrator can appoint a member at once.
#
# Set-up: autovacuum = off, since it would let the readers go on using up ids.
# Set-up: replicate_ddl = off, to give an extension the name of PgQ.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 4, conf => "autovacuum = off\n");
my ($n1, $n2, $n3, $n4) = $c->nodes;
my $successor = q(SELECT state, detail, hint FROM quorum.health WHERE check_name = 'successor');
my $waits = qr/it has to use up transaction ids first \(4\d\d\d million, /;

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub command { my ($node, @words) = @_; return join "\n", run_command([ 'pg_quorum', '-q', '-d', $node->connstr($db), @words ]); }

sub soon_like
{
	my ($node, $sql, $pattern, $what) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = $c->ask($node, $sql)) =~ $pattern }, 30);
	return like($got, $pattern, $what);
}

# A server that has never run would get a copy of a prepared data directory, with another epoch.
$n1->start;
$n1->stop;
system_or_bail('pg_resetwal', '-e', 1, $n1->data_dir);
$c->found;
$c->ddl(qq(
	CREATE TABLE event (id int PRIMARY KEY, xid xid8 DEFAULT pg_current_xact_id());
	CREATE ROLE app;
	CREATE FUNCTION reach_xid_limit(text) RETURNS void AS '$ENV{PGQ_TEST_DIR}/xid_limits.so' LANGUAGE c));

# Near a wraparound the readers wait for a vacuum, which spares this machine the work.
sql($_, q(SELECT reach_xid_limit('warning'))) for $c->others($n1);

# PgQ would skip events if the ids went back. Only its name matters here, and n4 alone has that.
$c->ddl('CREATE EXTENSION tcn');
$c->only_on($n4, q(UPDATE pg_extension SET extname = 'pgq' WHERE extname = 'tcn'));
$c->ddl(q(SELECT quorum.set_writers('one'); INSERT INTO event VALUES (1)));

# ---------- health ----------

soon_like($_, $successor, qr/^warning\|no member could take over: n2: ${waits}after a vacuum.*n3: $waits.*n4: $waits.*\|.*force => true/,
	'health says that there is no successor, on ' . $_->name) for $n1, $n3;
sql($n2, q(SELECT reach_xid_limit('none')));
soon_like($n1, $successor, qr/n2: ${waits}about \d\d+ s\)/, 'and for how long');
sql($n2, q(SELECT reach_xid_limit('warning')));
is(sql($n1, 'SELECT detail FROM quorum.status'), '', 'the status is silent while there is a writer');

# ---------- guards ----------

my @refusals = (
	[ $n1, 'leave_cluster()' ], [ $n1, 'leave_cluster(force => false)' ], [ $n2, q(remove_member('n1')) ], [ $n2, q(alter_member('n1', kind => 'read_only')) ]);
my @sessions = map { my $session = PlainSession->new($_->[0]); $session->post("SELECT quorum.$_->[1]"); $session } @refusals;

like(command($n1, 'switchover'), qr/member "n2" cannot become the writer.*$waits/s, 'switchover is refused');
for my $i (keys @refusals)
{
	my $result = $sessions[$i]->result($QuorumCluster::PATIENCE_S);

	like("$result->{state} $result->{error}", qr/^55000 without member "n1" the cluster would have no writer.*n2: $waits.*force => true/, "and $refusals[$i][1]");
}
$c->fails_with($n1, "SET ROLE app; SELECT quorum.$_", '42501', undef, "a role without rights cannot call $_")
  for 'leave_cluster(true)', q(remove_member('n1', true)), q(move_writer('n2', true));
is(sql($n1, 'INSERT INTO event VALUES (2); SELECT writer FROM quorum.status'), 'n1', 'the writer has stayed');

# ---------- the writer is lost ----------

$c->kill9($n1);
soon_like($_, 'SELECT writer, detail FROM quorum.status', qr/^\|no member is ready to be the writer: n2: $waits/, 'the status names the cause on ' . $_->name) for $n2, $n3;
like(command($n3, 'status'), qr/There is no writer at the moment: no member is ready/, 'so does the command');
$c->fails_with($n2, 'SET quorum.commit_timeout = 100; INSERT INTO event VALUES (3)', '25006', $waits, 'and the error of a write');

like(command($n4, qw(switchover n2 --force)), qr/ids cannot go back while extension "pgq"/,
	'PgQ forbids force');

# n2 is nominated by now, and is using up ids for its take-over.
like(command($n3, qw(switchover n2 --force)), qr/WARNING: +transaction ids go back/, 'an administrator appoints a member by force');
is(sql($n2, q(INSERT INTO event VALUES (3); SELECT string_agg(id::text, ' ' ORDER BY xid) FROM event)), '3 1 2', 'it writes at once, with lower ids');

# ---------- forced removals ----------

$c->restart($n1);
sql($n1, q(SELECT quorum.move_writer('n1')));
soon_like($n1, $successor, qr/no member could take over: n2: $waits.*n3: $waits.*n4: $waits/, 'the former writer takes ids up again');
sql($n1, 'SELECT quorum.leave_cluster(force => true)');
soon_like($n3, 'SELECT detail FROM quorum.status', qr/^no member is ready/, 'it leaves by force');
sql($n3, q(SELECT quorum.move_writer('n4', force => true)));
is($c->writer($n2, $n3, $n4)->name, 'n4', 'a member that was not nominated can be appointed by force, too');

for my $node ($n2, $n3)
{
	$c->fail_apply($node, 'event');
}
sql($n4, 'INSERT INTO event VALUES (4)');
soon_like($n4, $successor, qr/no member could take over: n2: it does not keep up with the log/, 'members that cannot apply the log are no successors');
is(($c->try_sql($n4, q(SELECT quorum.remove_member('n2'))))[0], '', 'the removal of such a reader needs no force');
$c->fails_with($n4, q(SELECT quorum.remove_member('n4')), '55000', qr/would have no writer/, 'that of the writer does');
is(($c->try_sql($n4, q(SELECT quorum.remove_member('n4', force => true))))[0], '', 'and succeeds with it');

done_testing();
