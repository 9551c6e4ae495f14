# With one writer: another member must have run a schema change before it is committed. What would
# stop both readers is the client's error, or works.
#
# Set-up: quorum.writers, since its readers run reports.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.max_apply_delay and a wait point, so that a report ends only when the test says so.
# Set-up: quorum.max_member_lag, so that a member which waits for a report stays in service.
# Set-up: temp_file_limit and maintenance_work_mem, so that a member lacks the resources for an index.
# Set-up: max_prepared_transactions, for a prepared schema change.
# Set-up: replicate_ddl = off, so that the readers have an object that the writer lacks.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.max_member_lag = 0\n"
	  . "quorum.max_apply_delay = '1h'\nmax_prepared_transactions = 2\ntemp_file_limit = '200kB'\nmaintenance_work_mem = '1MB'\n")->found;
my $writer = $c->writer;
my @readers = $c->others($writer);
my $client = PlainSession->new($writer);
my @reports;

$c->hold_at($_, 'patient-trial') for @readers;

sub on_all { my ($sql) = @_; $c->settle; return join ' ', map { $_->safe_psql($db, $sql) } $c->nodes; }
sub answer { return $client->result($QuorumCluster::PATIENCE_S); }

sub configure
{
	my ($name, $value, @nodes) = @_;

	$_->safe_psql($db, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()") for @nodes;
	$c->wait_until("$name is set", sub { !grep { ($c->try_sql($_, "SHOW $name"))[1] ne $value } @nodes });
}

sub start_reports
{
	$c->settle;
	@reports = map { PlainSession->new($_) } @_;
	$_->must('BEGIN; TABLE t') for @reports;
}

sub end_reports { $_->run('ROLLBACK') for @reports; }

# After a first, short wait on both readers, the writer insists on one.
sub await_insisting
{
	$c->wait_until('a session waits for the report', sub {
		grep { $c->ask($_, q(SELECT count(*) FROM pg_stat_activity
			WHERE query ~ '_apply_ahead.*true.$' AND wait_event_type = 'Lock')) eq '1' } @readers
	});
}

$client->must(q(CREATE TABLE t (id int PRIMARY KEY, b text); INSERT INTO t SELECT g, g FROM generate_series(1, 100) g;
	CREATE TABLE other (id serial); CREATE TABLE big AS SELECT g AS id, -g AS n, g % 7 AS m FROM generate_series(1, 40000) g;
	CREATE ROLE app; GRANT ALL ON SCHEMA public TO app; CREATE EXTENSION pg_trgm));
$client->must(q(CREATE FUNCTION pg_temp.f(text) RETURNS int IMMUTABLE RETURN $1::int));

# --- a report on each reader ---

$c->only_on($_, 'CREATE VIEW taken AS SELECT') for @readers;
for my $end ('COMMIT', q(PREPARE TRANSACTION 'p'))
{
	start_reports(@readers);
	$client->post("BEGIN; ALTER TABLE t RENAME TO taken; $end");
	await_insisting();
	end_reports();
	is(answer()->{state}, '42P07', "$end waits for the reports, and then gets the readers' error");
}
$c->only_on($_, 'DROP VIEW taken') for @readers;

start_reports(@readers);
$client->post('ALTER TABLE t ALTER b TYPE int USING pg_temp.f(b)');
await_insisting();
end_reports();
my $type = answer()->{state} eq '' ? 'integer' : 'text';
is(on_all('SELECT pg_typeof(b) FROM t LIMIT 1'), "$type $type $type", 'a temporary function in USING stops no reader');

start_reports(@readers);
for ([ lock_timeout => '55P03' ], [ statement_timeout => '57014' ])
{
	my ($setting, $state) = @$_;

	$client->must("SET $setting = '700ms'");
	is($client->run('ALTER TABLE t ADD never int')->{state}, $state, "$setting ends the wait");
	$c->wait_until('it is reset', sub { $client->run("RESET $setting")->{state} eq '' });
}
$c->comes_to_be($_, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 0, 'and that of ' . $_->name) for @readers;

my ($pid) = $client->must('SELECT pg_backend_pid()');
$client->post('ALTER TABLE t ADD never int');
await_insisting();
is(($c->try_sql($writer, 'INSERT INTO other DEFAULT VALUES'))[0] . on_all('SELECT count(*) FROM other'), '1 1 1', 'other tables are replicated meanwhile');
$writer->safe_psql($db, "SELECT pg_cancel_backend($pid)");
is(answer()->{state}, '57014', 'a cancel ends the wait');
is(join('', map { $_->run('SELECT 1')->{state} } @reports), '', 'the reports have survived');
end_reports();
is(on_all(q(SELECT count(*) FROM pg_attribute WHERE attname = 'never')), '0 0 0', 'nothing was changed');

start_reports($readers[0]);
is($client->run('ALTER TABLE t ADD one int')->{state}, '', 'a report on one reader delays no schema change');
end_reports();

configure('quorum.max_apply_delay', '200ms', @readers);
start_reports(@readers);
is($client->run('ALTER TABLE t ADD two int')->{state}, '', 'after quorum.max_apply_delay the schema change goes on');
$c->settle;
like($_->run('TABLE t')->{state}, qr/40001|57P01/, 'and a report is canceled') for @reports;
@reports = ();

# --- the trial is the application ---

$client->must(q(CREATE FUNCTION noisy(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
	IF $1 = 50 AND current_setting('app.threshold', true) IS NULL THEN RAISE 'no threshold is set'; END IF; RETURN $1; END$$));
$client->must(q(SET app.threshold = 7));
is($client->run('CREATE INDEX ON t (noisy(id))')->{state}, 'P0001', 'the trial sees the real rows');

# --- resources ---

$client->must(q(SET maintenance_work_mem = '64MB'));
is($client->run($_)->{error}, '', "the session's maintenance_work_mem counts for $_")
  for 'CREATE UNIQUE INDEX big_id ON big (id)', 'CREATE UNIQUE INDEX CONCURRENTLY big_n ON big (n)', 'CREATE INDEX CONCURRENTLY big_m ON big (m, n)';
$client->must('RESET maintenance_work_mem');
$c->comes_to_be($_, q(SELECT count(*) FROM pg_index WHERE indrelid = 'big'::regclass AND indisvalid), 3, $_->name . ' builds them') for @readers;

configure('maintenance_work_mem', '64MB', $writer);
$client = PlainSession->new($writer);
my $refused = $client->run('CREATE UNIQUE INDEX ON big (n, id)');
is($refused->{state}, '53400', 'a lack of resources is an objection');

my $failing = q(SELECT string_agg(DISTINCT state || ' ' || detail, ', ') || count(*) FROM quorum.health WHERE check_name = 'index jobs');
$client->must('CREATE INDEX CONCURRENTLY too_large ON big (n, m)');

# --- settings of libraries ---

$client->must(q(SELECT 'a' % 'b'; DO 'BEGIN END'; SET ROLE app));
for my $statement (q(CREATE FUNCTION near() RETURNS int SET pg_trgm.similarity_threshold = 0.5 RETURN 1),
	q(ALTER FUNCTION near SET pg_trgm.word_similarity_threshold = 0.5), q(ALTER ROLE app SET pg_trgm.similarity_threshold = 0.4),
	q(ALTER FUNCTION near RESET ALL))
{
	# New processes have no library loaded.
	$c->settle;
	$_->safe_psql($db, q(SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
		WHERE application_name = 'pg_quorum trial')) for @readers;
	is($client->run($statement)->{error}, '', "an ordinary role can run $statement");
}
$client->must('RESET ROLE');
is(on_all(q(SELECT proconfig IS NULL FROM pg_proc WHERE proname = 'near')), 't t t', 'with the same result everywhere');

$c->comes_to_be($writer, $failing, 'warning its index job for public.too_large keeps failing2', 'health names an index job that keeps failing');
$client->must('DROP INDEX too_large');
$c->comes_to_be($writer, $failing, '', 'until the job has gone');

# --- members that cannot confirm ---

$readers[0]->stop;
$c->hold_apply($readers[1], 'on');
$client->must('INSERT INTO other DEFAULT VALUES');
is($client->run(q(SET ROLE app; CREATE FUNCTION nearer() RETURNS int SET pg_trgm.similarity_threshold = 0.9 RETURN 1))->{error}, '',
	'the schema can be changed while no other member applies the log');
$c->hold_apply($readers[1], 'off');
$c->restart($readers[0]);
is(on_all('SELECT nearer()'), '1 1 1', 'and their apply workers load the library');

# A frozen server keeps its connections open. The other reader only votes, as a witness would.
$c->hold_apply($readers[1], 'on');
$client->must('RESET ROLE; INSERT INTO other DEFAULT VALUES');
$c->pause($readers[0]);
is($client->run('CREATE TABLE beside_frozen ()')->{error}, '', 'nor does a schema change wait for a frozen member');
$c->resume($readers[0]);
$c->hold_apply($readers[1], 'off');

$c->schemas_equal('all members have the same schema');
unlike(slurp_file($_->logfile), qr/could not apply entry/, $_->name . ' never stopped') for $c->nodes;

done_testing();
