# With one writer, each event of PgQ arrives once through two kills of the writer, while a ticker
# and the rotation of its tables are running. What would make PgQ skip events is refused.
#
# Set-up: max_prepared_transactions, for prepared transactions that span a change of writer.
use strict;
use warnings;

use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', conf => "max_prepared_transactions = 5\n")->found;
my $app = $c->in('app');
my $acknowledged = "$PostgreSQL::Test::Utils::tmp_check/pgq_acknowledged";
my $stop = "$acknowledged.stop";

# The consumer stores a batch in the transaction that finishes it.
$c->ddl('CREATE DATABASE app');
$app->ddl(q(CREATE EXTENSION pgq; CREATE TABLE sent (n int); CREATE TABLE received (n int);
	CREATE TABLE other (n int);
	SELECT pgq.create_queue('q'), pgq.register_consumer('q', 'c');
	SELECT pgq.set_queue_config('q', 'rotation_period', '1 s'), pgq.set_queue_config('q',
		'ticker_max_lag', '0.1 s'),
		pgq.set_queue_config('q', 'ticker_idle_period', '0.1 s');
	CREATE FUNCTION consume() RETURNS void LANGUAGE plpgsql AS $$
	DECLARE
		batch bigint := pgq.next_batch('q', 'c');
	BEGIN
		IF batch IS NOT NULL THEN
			INSERT INTO received SELECT ev_data::int FROM pgq.get_batch_events(batch);
			PERFORM pgq.finish_batch(batch);
		END IF;
	END $$));

# Runs the statements on the writer again and again. # stands for a rising number.
sub keep_running
{
	my ($first, $sql, $is_counted) = @_;
	my $pid = fork // die "fork: $!";

	return $pid if $pid;
	for (my $n = $first, my @nodes = $c->nodes; !-e $stop && getppid != 1; $n++)
	{
		my $statements = 'SELECT quorum.require_writer(); ' . $sql =~ s/#/$n/gr;
		my ($status, undef, $err) = eval { PlainQuery::run($nodes[0], 'app', $statements, 10) };

		if (($status // -1) == 0) { append_to_file($acknowledged, "$n\n") if $is_counted; }
		else { push @nodes, shift @nodes; }
		append_to_file("$acknowledged.errors", $err) if ($err // '') =~ /ERROR:  P0001/;
		select undef, undef, undef, 0.03;
	}
	POSIX::_exit(0);
}

sub count_acknowledged { return scalar split /\n/, slurp_file($acknowledged); }

sub work_goes_on
{
	my $wanted = count_acknowledged() + 100;
	my $rotation = 'SELECT queue_switch_time FROM pgq.queue';
	my $last = $c->wait_until('there is a queue', sub { $app->ask($c->writer, $rotation) });

	$c->wait_until('events are sent, and the tables rotate',
		sub { count_acknowledged() > $wanted
			&& ($app->ask($c->writer, $rotation) || $last) ne $last });
}

append_to_file($_, '') for $acknowledged, "$acknowledged.errors";
my $SEND = q(BEGIN; INSERT INTO sent VALUES (#); SELECT pgq.insert_event('q', 'n', '#'),
	pg_sleep(random() / 10); COMMIT);
my @pids = ((map { keep_running($_ * 1_000_000, $SEND, 1) } 1 .. 3), map { keep_running(0, $_) }
	q(SELECT pgq.ticker('q')), 'SELECT consume(); SELECT consume()',
	q(SELECT pgq.maint_rotate_tables_step1('q'); SELECT pgq.maint_rotate_tables_step2();
		SELECT pg_sleep(0.3)));

work_goes_on();
$app->fails_with($c->writer, $SEND =~ s/#/0/gr =~ s/COMMIT/PREPARE TRANSACTION 'event'/r, '0A000',
	qr/events of PgQ.*HINT/s,
	'a transaction with events cannot be prepared');
for my $round (1, 2)
{
	my $writer = $c->writer;

	# As on one server, it holds up the rotation until it is finished.
	$writer->safe_psql('app', "BEGIN; INSERT INTO other VALUES ($round);
		PREPARE TRANSACTION 'other'");
	$c->kill9($writer);
	my $wanted = count_acknowledged() + 30;
	$c->wait_until('events are sent again', sub { count_acknowledged() > $wanted });
	$c->writer->safe_psql('app', q(COMMIT PREPARED 'other'));
	$c->restart($writer);
	work_goes_on();
}
append_to_file($stop, '');
waitpid $_, 0 for @pids;

my $writer = $c->writer;
my $differences = 'SELECT count(*) FROM ((TABLE sent EXCEPT ALL TABLE received)
	UNION ALL (TABLE received EXCEPT ALL TABLE sent)) d';
QuorumCluster::poll(sub { $app->try_sql($writer, q(SELECT pgq.ticker('q'); SELECT consume()));
	$app->ask($writer, $differences) eq '0' });
is($app->ask($writer, $differences), 0, 'each event has arrived once');
my %is_received = map { $_ => 1 } split /\n/, $app->ask($writer, 'TABLE received');
is_deeply([ grep { !$is_received{$_} } split /\n/, slurp_file($acknowledged) ], [],
	'among them all that were acknowledged');
is(slurp_file("$acknowledged.errors"), '', 'PgQ has raised no error');
note scalar(keys %is_received), ' events';
$c->databases_equal('the members are equal');

done_testing();
