# A new writer visits no further database before it takes writes. Each database is reset before its
# first statement instead, so that nobody sees or keeps the old rows of its unlogged tables.
#
# Set-up: shared_preload_libraries and cron.use_background_workers, for a worker that is not ours.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $has_cron = -e `pg_config --sharedir` =~ s{\n}{/extension/pg_cron.control}r;
my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "quorum.writer_timeout = '60s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my @tenants = qw(fresh early waiting crowd dumped model restarted interrupted crashed job unused);
my $NO_BACKGROUND = 'stale-databases-wait-for-clients';
my $COUNT = 'SELECT count(*) FROM scratch';
my $ADD = 'INSERT INTO scratch DEFAULT VALUES RETURNING id';

sub move_to
{
	my ($node) = @_;

	$node->safe_psql('postgres', sprintf q(SELECT quorum.move_writer('%s')), $node->name);
}

sub session_in
{
	local $QuorumCluster::DB = $_[0];
	return PlainSession->new($n1);
}

sub on_n1 { return session_in($_[0])->must($_[1]); }
sub answer_of { return $_[0]->result($QuorumCluster::PATIENCE_S); }
sub notes_of { return scalar(() = glob $_[0]->data_dir . '/pg_quorum/stale_database-*'); }

if ($has_cron)
{
	$n1->append_conf('postgresql.conf',
		"shared_preload_libraries = 'pg_quorum, pg_cron'\ncron.use_background_workers = on");
	$_->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum, pg_cron'")
	  for $n2, $n3;
	$_->stop('fast') for $n2, $n3, $n1;
	$c->restart($c->nodes);
	$c->writer;
}
move_to($n1);
$c->hold_at($_, $NO_BACKGROUND) for $c->nodes;
$c->in('template1')->ddl(q(CREATE TABLE seen (n bigint, port text DEFAULT current_setting('port'));
	CREATE UNLOGGED TABLE scratch (id serial PRIMARY KEY, body text);
	ALTER TABLE scratch ALTER body SET STORAGE EXTERNAL));
$n1->safe_psql('postgres', "CREATE DATABASE $_") for @tenants;

# The rows have TOAST values and a chain of versions. Half of them are frozen and all-visible.
my $FILL = q(INSERT INTO scratch (body) SELECT repeat('x', 3000) FROM generate_series(1, 300));
my %file;

for my $tenant (@tenants)
{
	my $session = session_in($tenant);

	$session->must($_) for $FILL, 'VACUUM FREEZE scratch', $FILL,
	  'UPDATE scratch SET body = NULL WHERE id > 590';
	$file{$tenant} = join '/', $n1->data_dir,
	  $session->must(q(SELECT pg_relation_filepath('scratch')));
}

# ---------- n1 is a reader for a while, and its background work gets to no database ----------

move_to($n2);
$n2->safe_psql('postgres', q(CREATE EXTENSION pg_cron;
	SELECT cron.schedule_in_database('count', '@reboot',
		'INSERT INTO seen SELECT count(*) FROM scratch', 'job'))) if $has_cron;
$c->wait_until('the former writer has noted its databases', sub { notes_of($n1) > @tenants });
is(on_n1('dumped', q(COPY scratch TO PROGRAM 'test $(wc -l) = 0'; SELECT 'empty')), 'empty',
	'a dump of the former writer has no old rows');
$n2->safe_psql('postgres', 'CREATE DATABASE readers_copy TEMPLATE model');
$c->settle;
is(on_n1('readers_copy', q(COPY scratch TO PROGRAM 'test $(wc -l) = 0'; SELECT 'empty')), 'empty',
	'nor has that of a copy which it has made as a reader');

my ($early, $report, $waiting) = map { session_in($_) } qw(early early waiting);

$early->must("PREPARE counting AS $COUNT");
$report->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; LOCK scratch IN ACCESS SHARE MODE');

# ---------- the change of writer ----------

my $mover = session_in('postgres');

$c->hold_at($n1, $_) for 'stale-database-resetting', 'writer-admits';
$mover->post(q(SELECT quorum.move_writer('n1')));
$c->wait_held_at($n1, 'writer-admits');
$waiting->post($ADD);
$c->wait_until('a statement waits for the admission', sub {
	$c->ask($n1, q(SELECT count(*) FROM pg_stat_activity WHERE datname = 'waiting'
		AND state = 'active' AND wait_event_type = 'Extension'));
});
$c->release_at($n1, 'writer-admits');
answer_of($mover);
is(on_n1('postgres', 'CREATE TABLE first_write AS SELECT 1; TABLE first_write'), 1,
	'the new writer takes writes while no further database can be reset');
is(join(' ', grep { !-s $file{$_} } @tenants), 'dumped', 'it has not touched their tables');
$c->release_at($n1, 'stale-database-resetting');

is(answer_of($waiting)->{rows}, 1, 'a statement that has waited for the admission finds the reset');
is($waiting->must($COUNT), 1, 'and its row stays');
is($report->must($COUNT), 0, 'a snapshot from before the change sees no old row');
is($report->must("SET enable_seqscan = off; $COUNT WHERE id > 0"), 0, 'nor does it by the index');
$report->must('COMMIT');
is($early->must('EXECUTE counting'), 0, 'nor does a statement that was prepared before it');
is($early->must($ADD), 1, 'a key that an old row had is free');
$early->must('VACUUM scratch');
is($early->must(q(SELECT count(*), (SELECT pg_relation_size(reltoastrelid) FROM pg_class
	WHERE relname = 'scratch') FROM scratch)), '1|0', 'VACUUM frees the space of the old rows');

SKIP:
{
	skip 'pg_cron is not installed', 1 unless $has_cron;

	# Only a job may enter this database on n1.
	$c->in('job')->comes_to_be($n2, "SELECT max(n) FROM seen WHERE port = '${\ $n1->port}'", 0,
		'a background worker of pg_cron sees no old row');
}

# The writer changes again before the other databases have had a client.
move_to($n3);
move_to($n1);
is(on_n1('fresh', $COUNT), 0, 'after two more changes, the first statement sees no old row');
is(on_n1('fresh', $ADD), 1, 'and the sequence begins again');
is(on_n1('early', $COUNT), 0, 'a database that had been reset is reset again');

# ---------- many first clients ----------

my @crowd = map { session_in('crowd') } 1 .. 5;

$c->hold_at($n1, 'stale-database-resetting');
$_->post($ADD) for @crowd;
$c->comes_to_be($n1, q(SELECT count(*) FROM pg_stat_activity WHERE datname = 'crowd'
	AND wait_event = 'object'), 4, 'the first clients of a database wait for one of them');
$c->wait_held_at($n1, 'stale-database-resetting');
is(on_n1('fresh', $COUNT), 1, 'those of another database do not');
$c->release_at($n1, 'stale-database-resetting');
is(join(' ', sort map { answer_of($_)->{rows} } @crowd), '1 2 3 4 5', 'all of them write');
is(on_n1('crowd', $COUNT), 5, 'and keep their rows');

# ---------- templates ----------

on_n1('postgres', 'CREATE DATABASE stale_copy TEMPLATE model');
is(on_n1('stale_copy', $COUNT), 0, 'a copy of a database that has had no client has no old rows');
on_n1('model', $ADD);
on_n1('postgres', 'CREATE DATABASE good_copy TEMPLATE model');
is(on_n1('good_copy', $COUNT), 1, 'a later copy has the new rows');

# ---------- a reset that does not end ----------

my $impatient = session_in('interrupted');

$c->hold_at($n1, 'stale-database-resetting');
$impatient->post($COUNT);
$c->wait_held_at($n1, 'stale-database-resetting');
on_n1('postgres', q(SELECT pg_cancel_backend(pid) FROM pg_stat_activity
	WHERE datname = 'interrupted'));
is(answer_of($impatient)->{state}, '57014', 'a client can give up waiting');
$c->release_at($n1, 'stale-database-resetting');
is($impatient->must("ALTER TABLE scratch SET LOGGED; $COUNT"), 0,
	'its next statement waits again, so that SET LOGGED replicates no old row');

# ---------- restarts ----------

undef $_ for $mover, $early, $report, $waiting, $impatient, @crowd;

# With the others down too, no other member becomes the writer meanwhile.
$_->stop('fast') for $n2, $n3, $n1;
$c->restart($c->nodes);
is($c->writer->name, 'n1', 'the writer is the same after a clean restart');
is(on_n1('restarted', $COUNT), 0, 'a database that has had no client is still reset');
is(on_n1('crowd', $COUNT), 5, 'and the others keep their rows');

my $lost = session_in('crashed');

$c->hold_at($n1, 'stale-database-reset');
$lost->post($COUNT);
$c->wait_held_at($n1, 'stale-database-reset');
$c->kill9($c->nodes);
$c->release_at($n1, 'stale-database-reset');
$c->restart($c->nodes);
$c->writer;
move_to($n1);
is(on_n1('crashed', "$ADD; $COUNT"), "1\n1", 'a database works after a crash within its reset');

# ---------- databases without a client ----------

on_n1('postgres', 'DROP DATABASE unused');
on_n1('fresh', $FILL);
move_to($n2);
$c->release_at($_, $NO_BACKGROUND) for $c->nodes;
ok(QuorumCluster::poll(sub { !-s $file{fresh} }), 'they are reset in the background');
ok(QuorumCluster::poll(sub { !grep { notes_of($_) } $c->nodes }),
	'no note is left, not even that of a dropped database');

done_testing();
