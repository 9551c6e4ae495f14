# With one writer, consumers of slots that have a host list miss no row through ten changes of
# writer, under concurrent commits, in the home database and in a further one.
#
# Set-up: wal_level, for logical decoding.
# Set-up: shared_preload_libraries, for a subscriber without the extension.
# Set-up: wal_retrieve_retry_interval, so that the subscriber connects again soon.
# Set-up: max_replication_slots, for four kinds of consumer and the copies of tables.
use strict;
use warnings;

use IPC::Run;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotConsumer;
use Test::More;

my $home = $QuorumCluster::DB;
my @databases = ($home, 'app');
my $c = QuorumCluster->new(databases => 'all',
	conf => "wal_level = logical\nmax_replication_slots = 20\n")->ready_made;
my $plain = QuorumCluster->new(nodes => 1, prefix => 'plain',
	conf => "shared_preload_libraries = ''\nwal_retrieve_retry_interval = 300ms\n")->node(1);
my $schema = 'CREATE TABLE t (id bigint PRIMARY KEY)';
my (%consumers, %polled);
my $next_id = 1;

sub hosts
{
	return sprintf 'host=%s port=%s dbname=%s target_session_attrs=read-write',
	  join(',', map { $_->host } $c->nodes), join(',', map { $_->port } $c->nodes), $_[0];
}

# Four sessions in each database commit side by side. Whatever fails is left out.
sub write_rows
{
	my $writer = $c->writer;
	my @sessions = map { local $QuorumCluster::DB = $_; eval { PlainSession->several($writer, 4) } }
	  @databases;

	for my $round (1 .. 3)
	{
		for my $session (@sessions)
		{
			local $SIG{PIPE} = 'IGNORE';
			$session->post("INSERT INTO t SELECT generate_series($next_id, $next_id + 4)");
			$next_id += 5;
		}
		eval { $_->result(30) } for $round < 3 ? @sessions : ();
	}
	return @sessions;
}

sub poll_slot
{
	my ($db) = @_;

	$polled{$db}{$_}++ for $c->in($db)->ask($c->writer,
		q(SELECT data FROM pg_logical_slot_get_changes('polled_' || current_database(), NULL,
			NULL))) =~ /id\[bigint\]:(\d+)/g;
}

$c->ddl('CREATE DATABASE app');
$plain->start;
$plain->safe_psql($home, 'CREATE DATABASE app');
for my $db (@databases)
{
	$c->in($db)->ddl("$schema; CREATE TABLE copied AS SELECT generate_series(1, 100) id; "
		  . "CREATE PUBLICATION p FOR ALL TABLES");
	$consumers{$db} = SlotConsumer->new("resumes_$db", $db);
	$c->wait_until('a slot is made',
		sub { $consumers{$db}->create($c->writer) || !note $consumers{$db}{error} });
	$c->writer->safe_psql($db,
		"SELECT pg_create_logical_replication_slot('polled_$db', 'test_decoding')");
	$plain->safe_psql($db, "$schema; CREATE TABLE copied (id int PRIMARY KEY)");
}
command_ok([ 'pg_recvlogical', '-d', hosts('app'), qw(-S tool --create-slot -P test_decoding) ],
	'pg_recvlogical makes a slot');
is($_->safe_psql($home, 'SELECT count(*) FROM pg_replication_slots'), 5,
	$_->name . ' has each slot once it is created') for $c->nodes;

for my $reader ($c->others($c->writer))
{
	my $conninfo = $reader->connstr('app') . ' target_session_attrs=read-write';

	command_fails_like([ 'pg_recvlogical', '-d', $conninfo, qw(-S other --create-slot) ],
		qr/session is read-only/, 'a reader tells a replication connection that it is read-only');
	ok(!$consumers{app}->read($reader, 1), 'and streams no copy');
	like($consumers{app}{error}, qr/^25006/, 'with the reason');
	is($consumers{app}{commit}, 0, 'nor does it tell the position of its copy');
}

# The copy of one table stops at its first row, until the writer has changed.
$plain->safe_psql('app', q(
	CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END';
	CREATE TRIGGER stall BEFORE INSERT ON copied FOR EACH ROW EXECUTE FUNCTION stall();
	ALTER TABLE copied ENABLE ALWAYS TRIGGER stall));
my $stall = do { local $QuorumCluster::DB = 'app'; PlainSession->new($plain) };
my $origin = QuorumCluster::major() >= 16 ? ', origin = none' : '';

$stall->must('SELECT pg_advisory_lock(1)');
write_rows();
$plain->safe_psql($_, "CREATE SUBSCRIPTION sub_$_ CONNECTION '@{[ hosts($_) ]}' PUBLICATION p
	WITH (streaming = on$origin)") for @databases;
$c->wait_until('the copy has begun', sub {
	write_rows();
	$c->ask($plain,
		q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted)) });

my $round = 0;
for my $how (qw(kill move move stop move kill move move kill move))
{
	my $old = $c->writer;
	my @sessions = write_rows();

	if ($how eq 'move')
	{
		my $to = ($c->others($old))[ $round % 2 ];

		$c->wait_until('the writer moves', sub {
			$c->ask($c->writer, "SELECT quorum.move_writer('${\ $to->name}')");
			$c->writer == $to;
		});
	}
	else
	{
		$how eq 'kill' ? $c->kill9($old) : $old->stop;
		$c->writer;
		write_rows();
		$c->restart($old);
	}
	$stall->must('SELECT pg_advisory_unlock(1)') if $round++ == 0;
	write_rows();
	for my $db (@databases)
	{
		$c->wait_until('the consumer reads',
			sub { $consumers{$db}->read($c->writer, 62) || !note $consumers{$db}{error} });
		$consumers{$db}->read($c->writer, 41);
		poll_slot($db);
	}
}

$c->wait_until('a last row is written', sub { $c->in($_)->ask($c->writer,
	'INSERT INTO t VALUES (0) ON CONFLICT (id) DO UPDATE SET id = 0 RETURNING 1') })
  for @databases;
for my $db (@databases)
{
	my @ids = split /\n/, $c->writer->safe_psql($db, 'SELECT id FROM t');
	my $consumer = $consumers{$db};
	my $summary = 'SELECT count(*), sum(id), (SELECT count(*) FROM copied) FROM t';

	cmp_ok(scalar @ids, '>', 500, "$db: rows were written");
	$c->in($db)->comes_to_be($plain, $summary, $c->writer->safe_psql($db, $summary),
		"$db: the subscriber has all rows");
	QuorumCluster::poll(sub {
		$consumer->read($c->writer, 1e6, 1);
		poll_slot($db);
		$consumer->ids('t')->{0} && $polled{$db}{0};
	});
	my $got = $consumer->ids('t');

	is(join(' ', grep { !$got->{$_} } @ids), '',
		"$db: the consumer that resumes has missed no row");
	is(scalar keys %$got, scalar @ids, "$db: and has no other");
	is("@{ $consumer->{faults} }", '',
		"$db: its positions ascend, so it has got no whole transaction twice");
	cmp_ok($consumer->{resumed}, '>', 0, "$db: it has resumed within transactions");
	is(join(' ', grep { !$polled{$db}{$_} } @ids), '',
		"$db: pg_logical_slot_get_changes() has missed no row");
}
unlike(slurp_file($plain->logfile), qr/duplicate key/, 'the subscriber has got no row twice');

my ($out, $err);
my @ids = split /\n/, $c->writer->safe_psql('app', 'SELECT id FROM t ORDER BY id');
my $end = $c->writer->safe_psql('app', 'SELECT pg_current_wal_lsn()');

ok(IPC::Run::run([ 'pg_recvlogical', '-d', hosts('app'),
		qw(-S tool --start --no-loop -f - -E), $end ],
		'>', \$out, '2>', \$err, IPC::Run::timeout(120)),
	'pg_recvlogical ends at pg_current_wal_lsn()') or diag $err;
is_deeply([ sort { $a <=> $b } $out =~ /id\[bigint\]:(\d+)/g ], \@ids,
	'and has each row once, from the WAL of one member');

$c->comes_to_be($c->writer,
	q(SELECT bool_and(pg_current_wal_lsn() - confirmed_flush_lsn BETWEEN 0 AND 1e6)
		FROM pg_replication_slots WHERE slot_name ^@ 'sub_'), 't',
	'the lag of the subscribers is small, and not negative');
$plain->safe_psql($_, "DROP SUBSCRIPTION sub_$_") for @databases;
$c->comes_to_be($_, q(SELECT count(*) FROM pg_replication_slots WHERE slot_name ^@ 'sub_'), 0,
	$_->name . ' drops its copies of dropped slots')
  for $c->nodes;

my $tool = IPC::Run::start([ 'pg_recvlogical', '-d', hosts('app'), qw(-S tool --start -f -) ],
	'>', \$out, '2>', \$err);

$c->comes_to_be($c->writer, q(SELECT active FROM pg_replication_slots WHERE slot_name = 'tool'),
	't', 'a consumer is connected');
$c->fails_with($c->writer, 'DROP DATABASE app WITH (FORCE)', '55006', qr/active logical/,
	'not even FORCE drops its database');
$tool->kill_kill;
$c->wait_until('the database is dropped', sub {
	(my $failed, $out) = $c->try_sql($c->writer, q(DROP DATABASE IF EXISTS app;
		SELECT count(*) FROM pg_replication_slots));
	!$failed });
is($out, 2, 'the names of its slots are free at once');
$c->comes_to_be($_,
	'SELECT count(*), (SELECT count(*) FROM quorum._slot) FROM pg_replication_slots', '2|2',
	'DROP DATABASE drops its slots on ' . $_->name) for $c->nodes;

done_testing();
