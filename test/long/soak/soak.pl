# A steady load on all members, for hours (make check-soak). The users' data keeps its
# size, and so must everything else: each process's memory and descriptors, the files,
# and the extension's tables. No server is restarted, as that would hide a leak.
#
#	SOAK_HOURS=n, SOAK_MINUTES=n	how long
#	SOAK_LEAK=1	leak one thing of each kind; the test must fail
use strict;
use warnings;

use File::Find;
use List::Util qw(max min);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(sleep);

my $db = $QuorumCluster::DB;
my $seconds = 60 * ($ENV{SOAK_MINUTES} || 60 * ($ENV{SOAK_HOURS} // 3));
my $samples = min(240, $seconds / 3);

# What is kept for days, or up to gigabytes, has to reach its limit in the first quarter of the run.
my $c = QuorumCluster->new(nodes => 3, conf => q(
quorum.max_log_size = 16MB
quorum.max_schema_log_size = 8kB
quorum.xact_status_retention = 5s
quorum.conflict_retention = 5s
autovacuum_naptime = 5s
max_wal_size = 128MB
log_min_error_statement = fatal
));

# Growth that is not a leak, by unit.
my %SLACK = ('kB of memory' => 1024, 'kB' => 1024, descriptors => 8, files => 4, rows => 100, 'kB of log' => 16384);

# Weight and script of pgbench.
my %WORK = (
	rows => [ 40, q(
		\set id random(1, 1000)
		BEGIN;
		UPDATE account SET balance = balance + 1 WHERE id = :id;
		SAVEPOINT s;
		UPDATE account SET balance = 0 WHERE id = :id;
		ROLLBACK TO s;
		NOTIFY changed;
		COMMIT;) ],
	conflicts => [ 10, q(UPDATE account SET balance = balance + 1 WHERE id = 1;) ],
	queue => [ 15, q(
		INSERT INTO job (account) VALUES (2) RETURNING id \gset
		DELETE FROM job WHERE id = :id;) ],
	large => [ 3, q(
		\set id random(1, 30)
		UPDATE document SET body = repeat(md5(random()::text), 10000) WHERE id = :id;) ],
	bulk => [ 1, q(UPDATE account SET balance = balance + 1 WHERE id > 800;) ],
	strong => [ 5, q(
		BEGIN;
		SET LOCAL quorum.read_consistency = strong;
		SELECT count(*) FROM job;
		COMMIT;) ],
	idempotent => [ 10, q(
		\set id random(1, 1000)
		BEGIN;
		SELECT set_config('quorum.idempotency_key', gen_random_uuid()::text, true);
		UPDATE account SET balance = balance + 1 WHERE id = :id;
		COMMIT;) ],
	locks => [ 10, q(
		\set id random(1, 10)
		SELECT quorum.advisory_xact_lock('lock ' || :id);) ],
	asynchronous => [ 10, q(
		\set id random(1, 10)
		UPDATE cart SET views = views + 1, note = random() WHERE id = :id;) ],
	sagas => [ 1, q(
		SELECT quorum.start_saga(gen_random_uuid()::text, ARRAY['step']);
		DELETE FROM quorum.saga WHERE state = 'done';) ],
);

$c->found;
$c->ddl(q(
	CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL);
	INSERT INTO account SELECT g, 0 FROM generate_series(1, 1000) g;
	CREATE TABLE job (id bigserial PRIMARY KEY, account int REFERENCES account);
	CREATE TABLE document (id int PRIMARY KEY, body text);
	ALTER TABLE document ALTER body SET STORAGE EXTERNAL;
	INSERT INTO document SELECT generate_series(1, 30);
	CREATE TABLE cart (id int PRIMARY KEY, note text, views int);
	SELECT quorum.add_table('cart', asynchronous => true);
	SELECT quorum.set_merge('cart', 'views', 'counter');
	INSERT INTO cart SELECT g, '', 0 FROM generate_series(1, 10) g;
	CREATE FUNCTION step(ctx jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT ctx'));

if ($ENV{SOAK_LEAK})
{
	$_->safe_psql($db, q(ALTER SYSTEM SET quorum.xact_status_retention = '1d'; SELECT pg_reload_conf())) for $c->nodes;
	$WORK{leak} = [ 5, q(
		SELECT set_config('leak.n' || md5(random()::text), repeat('x', 100000), false) IS NULL;
		DO $$ BEGIN EXECUTE format('COPY (SELECT) TO %L', current_setting('data_directory') || '/pg_quorum/leak' || random()); END $$;) ];
}

my $scripts = PostgreSQL::Test::Utils::tempdir();
append_to_file("$scripts/$_", "$WORK{$_}[1]\n") for keys %WORK;

# Two sessions that last, and one that connects for each transaction.
sub start_clients
{
	my ($node) = @_;
	my @common = (qw(pgbench -n --max-tries 100 -T), 10 * $seconds, map { ('-f', "$scripts/$_\@$WORK{$_}[0]") } sort keys %WORK);

	return map {
		my %client = (errors => '');
		$client{run} = IPC::Run::start([ @common, @{ $_->[1] }, $node->connstr($db) . " application_name=$_->[0]" ],
			'>', \$client{report}, '2>', \$client{errors});
		\%client;
	} [ lasting => [qw(-c 2 -R 50)] ], [ passing => [qw(-C -R 2)] ];
}

# --- measures: "what, unit" => value ---

sub measure_processes
{
	my ($node, $found) = @_;
	my $processes = $node->safe_psql($db, q(
		SELECT pid, CASE backend_type WHEN 'client backend' THEN 'sessions' ELSE backend_type END FROM pg_stat_activity
		WHERE backend_type LIKE 'pg_quorum%' OR application_name = 'lasting'));

	for (split /\n/, $processes)
	{
		my ($pid, $type) = split /\|/;
		my ($memory) = (eval { slurp_file("/proc/$pid/status") } // '') =~ /^VmData:\s*(\d+)/m or next;
		my @descriptors = glob "/proc/$pid/fd/*";

		$found->{"$type, kB of memory"} = max($memory, $found->{"$type, kB of memory"} // 0);
		# PostgreSQL keeps the files of tables open, up to a limit of its own.
		$found->{"$type, descriptors"} = grep { (readlink() // '') !~ m{/(base/\d+|global)/} } @descriptors;
	}
}

sub measure_files
{
	my ($node, $found) = @_;

	for my $folder (qw(pg_quorum pg_quorum/log base/pgsql_tmp pg_notify pg_logical pg_replslot pg_twophase))
	{
		my $top = $node->data_dir . "/$folder";
		my ($files, $bytes) = (0, 0);

		find({ no_chdir => 1, wanted => sub {
			$File::Find::prune = 1 if $_ eq "$top/log";
			($files++, $bytes += -s _) if -f;
		} }, $top) if -d $top;
		$found->{"$folder, files"} = $files;
		$found->{ $folder =~ /log$/ ? "$folder, kB of log" : "$folder, kB" } = $bytes >> 10;
	}
	$found->{'dynamic shared memory, files'} = () = slurp_file('/proc/' . $node->safe_psql($db,
		q(SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'pg_quorum raft')) . '/maps') =~ m{/PostgreSQL\.\d+}g;
}

sub measure_tables
{
	my ($node, $found) = @_;
	# A dropped table keeps its row, so that its number is not used again (doc/reference/resources.md).
	my $tables = $node->safe_psql($db, q(
		SELECT 'quorum.' || substr(relname, 11), pg_total_relation_size(oid) / 1024,
			(xpath('//n/text()', query_to_xml(concat('SELECT count(*) AS n FROM ', oid::regclass,
				CASE relname WHEN 'pg_quorum_replicated_table' THEN ' WHERE relid IS NOT NULL' END),
				false, false, '')))[1]
		FROM pg_class WHERE oid IN (SELECT rel FROM quorum._own_table)));

	for (split /\n/, $tables)
	{
		my ($table, $size, $rows) = split /\|/;

		@$found{ "$table, kB", "$table, rows" } = ($size, $rows);
	}
}

# --- the run ---

my @clients = map { start_clients($_) } $c->nodes;
my $begun = QuorumCluster::now();
my %history;					# member => measure => quarter => values

for my $sample (1 .. $samples)
{
	sleep(max(0, $begun + $seconds * $sample / $samples - QuorumCluster::now()));
	my $quarter = min(3, int(4 * (QuorumCluster::now() - $begun) / $seconds));
	my $node = $c->node(1 + $sample % 3);

	$c->ask($node, $_) for 'CREATE TABLE passing (id serial PRIMARY KEY, v text UNIQUE)', q(INSERT INTO passing (v) VALUES ('v')),
	  'ALTER TABLE passing ADD w int', 'TRUNCATE passing', 'DROP TABLE passing', q(SELECT quorum.register_set('r', '1'));
	$c->ask($node, "SELECT quorum.transfer_leadership('" . $node->name . "')") if $sample <= 3 || $sample % 10 == 0;
	for my $member ($c->nodes)
	{
		my %found;

		$_->($member, \%found) for \&measure_processes, \&measure_files, \&measure_tables;
		push @{ $history{ $member->name }{$_}[$quarter] }, $found{$_} for keys %found;
	}
	$_->{run}->pumpable && $_->{run}->pump_nb for @clients;
	last if QuorumCluster::now() > $begun + $seconds || grep { $_->{errors} =~ /error/ } @clients;
}
$_->{run}->kill_kill for @clients;
is(join('', map { $_->{errors} } @clients), '', 'no client has failed');

# Much goes up and down, so growth means that the end never gets down to the peak of the second quarter.
for my $member (sort keys %history)
{
	my @grown;
	my $compared = 0;

	for my $measure (sort keys %{ $history{$member} })
	{
		my (undef, $early, undef, $late) = @{ $history{$member}{$measure} };
		next unless $early && $late;
		my ($before, $after) = (max(@$early), min(@$late));

		$compared++;
		note("$member: $measure: at most $before, then at least $after") if $before || $after;
		push @grown, "$measure: from $before to $after" if $after > $before + $SLACK{ $measure =~ s/.*, //r };
	}
	ok($compared > 0 && !@grown, "$member: none of $compared measures grows") or diag(join "\n", @grown);
	ok($history{$member}{"$_, kB of memory"}, "$member: memory of $_ was measured") for 'sessions', 'pg_quorum raft worker', 'pg_quorum apply worker';
}
$c->merged;
$c->settle;
$c->tables_equal([qw(account job document cart)], 'all members agree');
diag($c->state_of($c->node(1))->{commit} . ' entries');
unlike(slurp_file($_->logfile), qr/PANIC|terminated by signal/, $_->name . ' has not crashed') for $c->nodes;

done_testing();
