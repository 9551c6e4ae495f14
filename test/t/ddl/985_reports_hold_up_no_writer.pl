# With one writer: whatever the readers' sessions hold, a schema change is confirmed and commits.
# Only the member that has to confirm it cancels a query, and only if no other member is free.
#
# Set-up: quorum.writers, since its readers run reports.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.max_apply_delay and deadlock_timeout, so that a wait for either never ends.
# Set-up: quorum.max_member_lag, so that a member which waits for a report stays in service.
# Set-up: quorum.schema_check_interval, so that schemas are compared where the test wants it.
# Set-up: quorum.replay, since a query that runs again would look as if it had survived.
# Set-up: quorum.flow_control_lag, so that the shortest backlog would slow the writer.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3,
	conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.max_member_lag = 0\n"
	  . "quorum.max_apply_delay = '1h'\ndeadlock_timeout = '10min'\n"
		  . "quorum.schema_check_interval = 0\nquorum.flow_control_lag = 1\n"
	  . "quorum.replay = off\n")->found;
my $writer = $c->writer;
my @readers = $c->others($writer);
my $client = PlainSession->new($writer);
my $APPLY_WAITS = q(SELECT count(*) FROM pg_stat_activity )
  . q(WHERE backend_type = 'pg_quorum apply worker' AND wait_event_type = 'Lock');
my @reports;

# Each report has its lock when this returns. It need not have answered.
sub start_reports
{
	my ($sql, @nodes) = @_;

	$c->settle;
	@reports = map { PlainSession->new($_) } @nodes;
	for my $i (0 .. $#nodes)
	{
		($reports[$i]{pid}) = $reports[$i]->must('SELECT pg_backend_pid()');
		$reports[$i]{node} = $nodes[$i];
		$reports[$i]->post($sql);
	}
	$c->wait_until('the reports have their locks', sub { holding() == @nodes });
}

sub holding
{
	return scalar grep {
		$c->ask($_->{node}, "SELECT count(*) > 0 FROM pg_locks WHERE pid = $_->{pid}
			AND relation IN (SELECT oid FROM pg_class WHERE relname = 't')") eq 't'
	} @reports;
}

sub end_reports
{
	$_->{node}->safe_psql($db, "SELECT pg_terminate_backend($_->{pid}, 60000)") for @reports;
	$c->settle;
}

sub commits
{
	my ($sql, $name) = @_;

	$client->post($sql);
	my $answer = $client->result($QuorumCluster::PATIENCE_S) or die "still waiting: $name";
	is($answer->{error}, '', $name);
}

sub await_held_up
{
	my @nodes = @_;

	$c->wait_until('the apply worker waits',
		sub { !grep { $c->ask($_, $APPLY_WAITS) ne '1' } @nodes });
}

$client->must(q(CREATE TABLE t (id int PRIMARY KEY, b text);
	INSERT INTO t SELECT g, g FROM generate_series(1, 100) g;
	CREATE TABLE other (id serial, b text)));

# --- every kind of report, on all readers ---

my $column = 'c0';
for (
	[ 'an idle transaction', 'BEGIN; TABLE t' ],
	[ 'a running query', 'SELECT pg_sleep(3600) FROM t' ],
	[ 'a cursor', 'BEGIN; DECLARE c CURSOR FOR TABLE t; FETCH c' ],
	[ 'a report with a temporary table', 'BEGIN; CREATE TEMPORARY TABLE mine AS TABLE t' ],
	[ 'a dump whose client does not read',
		q(BEGIN ISOLATION LEVEL REPEATABLE READ; LOCK t IN ACCESS SHARE MODE; )
		  . q(COPY (SELECT repeat('x', 1000000) FROM t) TO STDOUT) ],
	[ 'a function that ignores cancels',
		'DO $$BEGIN PERFORM FROM t; LOOP BEGIN PERFORM pg_sleep(3600); '
		  . 'EXCEPTION WHEN query_canceled THEN END; END LOOP; END$$' ])
{
	my ($what, $sql) = @$_;

	start_reports($sql, @readers);
	commits('ALTER TABLE t ADD ' . ++$column . ' int', "a schema change gets past $what");
	is(holding(), 1, 'which goes on where the change was not confirmed');
	end_reports();
}

# --- the periodic comparison of schemas, which finds that the held-up member differs ---

sub compare_schemas_every
{
	$_->safe_psql($db, "ALTER SYSTEM SET quorum.schema_check_interval = $_[0]") for $c->nodes;
	$_->reload for $c->nodes;
}

start_reports('BEGIN; TABLE t', @readers);
commits('ALTER TABLE t ADD compared int', 'a schema change leaves one member behind');
my $index = $c->ask($writer, 'SELECT commit_index FROM quorum.status');
compare_schemas_every(1);
$c->wait_until('the members have compared their schemas at several entries',
	sub { !holding() || $c->ask($writer, 'SELECT commit_index FROM quorum.status') > $index + 5 });
is(holding(), 1, 'the comparison of schemas cancels no report');
compare_schemas_every(0);
end_reports();

# --- other statements ---

for my $sql (
	'ALTER TABLE t ALTER c1 TYPE bigint', 'CREATE POLICY p ON t USING (true)',
	q(BEGIN; CREATE INDEX i ON t (b); INSERT INTO other DEFAULT VALUES; )
	  . q(ALTER TABLE other ADD c int; ALTER TABLE t DROP c2; COMMIT),
	'DROP INDEX i', 'ALTER TABLE t ADD UNIQUE (c3)')
{
	start_reports('BEGIN; TABLE t', @readers);
	commits($sql, "reports do not stop $sql");
	is(holding(), 1, 'and one of them goes on');
	end_reports();
}

# --- a member that is free confirms, also for the rest of the migration ---

start_reports('BEGIN; TABLE t', $readers[0]);
commits('ALTER TABLE t ADD free int', 'the other reader confirms');
await_held_up($readers[0]);
commits("CREATE TABLE later$_ (id int PRIMARY KEY)", "and statement $_ after it") for 1 .. 3;
is(holding(), 1, 'the report has outlived the migration');

commits('SET LOCAL quorum.write_consistency = applied_all; INSERT INTO other DEFAULT VALUES',
	'a commit for all members');
$c->wait_until('the report is canceled', sub { holding() == 0 });
is($readers[0]->safe_psql($db, 'SELECT count(free) FROM t'), 0,
	'ends a report that it would wait for');
end_reports();

# --- all readers are held up by an entry that had no trial ---

my $PAUSED = q(SELECT value FROM quorum.metrics WHERE labels = 'wait="flow control"');
start_reports('BEGIN; TABLE t', @readers);
commits('TRUNCATE t', 'TRUNCATE waits for no reader');
await_held_up(@readers);
$c->wait_until('they have been held up for a while', sub {
	$c->ask($writer, q(SELECT count(*) FROM quorum.members WHERE lag_seconds > 1.5)) eq '2';
});
my $paused = $c->ask($writer, $PAUSED);
commits(q(INSERT INTO other (b) SELECT repeat('x', 1000) FROM generate_series(1, 200)),
	'rows follow');
is($c->ask($writer, $PAUSED), $paused, 'without a pause for the readers');
commits('ALTER TABLE other ADD d int', 'a schema change behind the TRUNCATE');
is(holding(), 1, 'costs only one of the reports');
end_reports();

# --- the only other member with tables, as beside a witness ---

start_reports('BEGIN; TABLE t', $readers[0]);
$readers[1]->stop;
commits('ALTER TABLE t ADD alone int', 'the only reader confirms');
is(holding(), 0, 'and has canceled its report');
$c->restart($readers[1]);
$c->settle;

$c->schemas_equal('all members have the same schema');

done_testing();
