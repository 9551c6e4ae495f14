# If clients cannot write on the writer, and could on another member, the writer changes. It does
# not change if the others are no better, if it is only out of connections, or at a role's will.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: autovacuum = off, since it would end the wraparound stop.
# Set-up: max_connections, so that few sessions use them up.
# Set-up: allow_in_place_tablespaces, since the servers share one file system.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(faults => 1, conf => q(
	quorum.writers = one
	autovacuum = off
	max_connections = 15
	allow_in_place_tablespaces = on
))->found;

# The promise is 10 s. A machine that runs other tests gets some more.
my $BOUND_S = 15;

# The longest that it takes to notice a fault, to report it, and to let quorum.writer_timeout pass.
my $WATCH_S = 7;

local $SIG{PIPE} = 'IGNORE';

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub appointment { return sql($_[0], 'SELECT since FROM quorum._writer'); }
sub successor { return $c->ask($_[0], q(SELECT state, detail FROM quorum.health WHERE check_name = 'successor')); }

sub complaint
{
	my ($node, $about) = @_;

	return $c->ask($node, sprintf q(SELECT state, detail, hint FROM quorum.health WHERE check_name = 'writer' AND node_name = '%s'), $about->name);
}

sub soon_like
{
	my ($code, $pattern, $what) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = $code->()) =~ $pattern }, 30);
	return like($got, $pattern, $what);
}

# The writer, once every member finds all members fit.
sub sound_cluster
{
	$c->wait_until('all members are fit',
		sub { !grep { $c->ask($_, q(SELECT count(*) FROM quorum._writer_candidates() WHERE fitness = 'fit')) ne '3' } $c->nodes });
	return $c->writer;
}

# $client runs meanwhile. The other members' health has to name the cause.
sub is_replaced
{
	my ($what, $begin, $cause, $end, $client) = @_;
	my $old = sound_cluster();
	my @others = $c->others($old);

	$begin->($old);
	my $begun = QuorumCluster::now();
	my $new = QuorumCluster::poll(sub {
		$client->($old) if $client;
		return (grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } @others)[0];
	}, $BOUND_S, 100_000);

	note(sprintf '%s: %.1f s', $what, QuorumCluster::now() - $begun);
	ok($new, "$what: another member becomes the writer");
	if ($new)
	{
		is(($c->try_sql($new, 'INSERT INTO plain VALUES (1)'))[0], '', "$what: clients can write there");
		soon_like(sub { complaint($new, $old) }, $cause, "$what: health names the cause");
	}
	$end->($old);
	return $old;
}

# Nothing is to happen, so there is no condition to wait for but the time.
sub stays
{
	my ($what, $observer, $client) = @_;
	my $before = appointment($observer);

	QuorumCluster::poll(sub { $client->() if $client; appointment($observer) ne $before }, $WATCH_S, 200_000);
	is(appointment($observer), $before, $what);
}

$c->writer;
sql($_, q(CREATE TABLESPACE space LOCATION '')) for $c->nodes;
$c->ddl(qq(
	CREATE TABLE plain (n int);
	CREATE TABLE unreadable (n int);
	CREATE SEQUENCE numbers;
	CREATE ROLE app LOGIN;
	CREATE FUNCTION reach_xid_limit(text) RETURNS void AS '$ENV{PGQ_TEST_DIR}/xid_limits.so' LANGUAGE c));

# ---------- no reason for a change ----------

my $writer = sound_cluster();
my ($reader) = $c->others($writer);
my $app = PlainSession->new($writer);
my @crowd;

$app->must('GRANT CREATE ON TABLESPACE space TO PUBLIC');
$app->must('SET ROLE app; CREATE TEMP TABLE own (n int) TABLESPACE space');
$c->fault($writer, 'full_tablespaces');
is($app->run('INSERT INTO own VALUES (1)')->{state}, '53100', 'a tablespace with only temporary tables is full');
while (my $session = eval { my $s = PlainSession->new($writer); $s->must('SELECT'); $s }) { push @crowd, $session; }
like(slurp_file($writer->logfile), qr/too many clients/, 'the writer is out of connections');
stays('neither changes the writer, nor do the errors that a role raises', $reader, sub {
	$app->run($_) for 'INSERT INTO own VALUES (1)', map { "DO \$\$ BEGIN RAISE 'could not extend file: %m', '' USING ERRCODE = '$_'; END \$\$" } qw(53100 54000 58030 XX001);
});
$c->no_fault($writer, 'full_tablespaces');
close $_->{socket} for $app, @crowd;

$c->fault($_, 'full_tables') for $c->others($writer), $writer;
soon_like(sub { complaint($reader, $writer) }, qr/^critical\|it is the writer, but its tables cannot grow .*No space left/, 'all volumes are full');
soon_like(sub { successor($reader) }, qr/^warning\|no member could take over: n\d: its tables cannot grow.*; n\d: its tables/, 'health says why no member could take over');
stays('and the writer stays, since the others are no better', $reader);
$c->no_fault($_, 'full_tables') for $writer, $c->others($writer);

# ---------- reasons ----------

is_replaced('a full volume', sub { $c->fault($_[0], 'full_tables') }, qr/^warning.*could not write in "base\/\d+": No space left/,
	sub { $c->no_fault($_[0], 'full_tables') });

$c->writer->safe_psql($db, 'CREATE TABLE apart (n int) TABLESPACE space');
is_replaced('a full tablespace', sub { $c->fault($_[0], 'full_tablespaces') }, qr/could not write in "pg_tblspc\/.*No space left/,
	sub { $c->no_fault($_[0], 'full_tablespaces') });

is_replaced('a wraparound stop', sub { sql($_[0], q(SELECT reach_xid_limit('stop'))) }, qr/to avoid wraparound/,
	sub { sql($_[0], q(SELECT reach_xid_limit('none'))) });

is_replaced('a postmaster that hangs', sub { kill 'STOP', $_[0]->{_pid} }, qr/its postmaster does not answer/, sub { kill 'CONT', $_[0]->{_pid} });

is_replaced('a postmaster that cannot fork', sub { $c->fault($_[0], 'no_fork') }, qr/its postmaster cannot start a process/,
	sub { $c->no_fault($_[0], 'no_fork') });

my $worker;
is_replaced('a writer worker that hangs',
	sub {
		my ($node) = @_;

		# In the middle of a round it could hold a lock that the Raft worker needs.
		$worker = sql($node, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum writer worker'));
		$c->wait_until('it sleeps', sub {
			kill 'STOP', $worker;
			return 1 if $c->ask($node, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $worker") eq 'Extension';
			kill 'CONT', $worker;
			return 0;
		});
	},
	qr/its writer worker fails or hangs/, sub { kill 'CONT', $worker });

# The former writer may close the session that releases its apply worker.
is_replaced('an apply worker that hangs',
	sub { $c->hold_apply($_[0], 'on'); PlainSession->new($_[0])->post(q(SELECT setval('numbers', 5))) },
	qr/waits? for an apply worker|gets no lease|does not keep up/,
	sub { my ($node) = @_; $c->wait_until('it applies again',
		sub { eval { $c->hold_apply($node, 'off'); 1 } }) });

# No probe finds this one.
my $file;
my $failed = is_replaced('a file that sessions cannot open',
	sub { chmod 0, $file = $_[0]->data_dir . '/' . sql($_[0], q(SELECT pg_relation_filepath('unreadable'))) },
	qr/its sessions have met errors of the server/, sub { chmod 0600, $file }, sub { $c->try_sql($_[0], 'INSERT INTO unreadable VALUES (1)') });

sql($failed, sprintf q(SELECT quorum.move_writer('%s')), $failed->name);
is(sound_cluster()->name, $failed->name, 'an administrator who has repaired that can appoint the member again');
like(slurp_file($failed->logfile), qr/is not fit to be the writer, since its sessions.*is fit to be the writer again/s, 'the server log tells the story');

$c->settle;
$c->tables_equal('plain', 'no commit is lost');

done_testing();
