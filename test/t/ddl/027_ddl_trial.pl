# A schema statement that one member could not execute is refused where it is issued:
# its client gets that member's error, no member stops, nothing is left behind.
#
# Set-up: replicate_ddl = off, to make one member lack what a statement needs.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($first, $second, $odd) = $c->nodes;

$c->ready_made;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v text, n int)');
$first->safe_psql($db, q(INSERT INTO t SELECT g, 'x' || g, g FROM generate_series(1, 20) g));
$c->settle;

my $round = 100;

# what there is on the members, and what the others have that the odd one lacks
my $SCHEMA = q(SELECT string_agg(relname, ',' ORDER BY relname) FROM pg_class
	WHERE relnamespace = 'public'::regnamespace AND relname !~ 'taken');

sub refused
{
	my ($what, $on, $prepare, $statement, $state, $pattern) = @_;

	$c->only_on($_, $prepare) for @$on;
	my $before = $first->safe_psql($db, $SCHEMA);
	subtest $what => sub {
		my ($got, undef, $err) = $c->try_sql($second, $statement, on_error_stop => 1);

		is($got, $state, "SQLSTATE $state");
		like($err, $pattern, 'message');
		like($err, qr/DETAIL:\s+Member "n3" cannot execute the statement/, 'DETAIL names the member');
		for my $node ($c->nodes)
		{
			my $id = ++$round;
			is(($c->try_sql($node, "INSERT INTO t VALUES ($id)"))[0], '', $node->name . ' takes writes');
		}
		$c->settle;
		is($_->safe_psql($db, $SCHEMA), $before, $_->name . ' has nothing new') for $c->nodes;
	};
}

my @others = ($first, $second);

refused('a role that is missing', \@others, 'CREATE ROLE reader',
	'GRANT SELECT ON t TO reader', '42704', qr/role "reader" does not exist/);
refused('the role of the statement', \@others, 'CREATE ROLE boss SUPERUSER',
	'SET ROLE boss; ALTER TABLE t ADD COLUMN b int DEFAULT 4', '42704', qr/role "boss" does not exist/);
refused('an extension that is missing', \@others, 'CREATE EXTENSION pg_trgm',
	'BEGIN; CREATE INDEX t_trgm ON t USING gin (v gin_trgm_ops); UPDATE t SET n = n + 1; COMMIT',
	'42704', qr/gin_trgm_ops" does not exist/);
refused('a type that is missing', \@others, q(CREATE TYPE color AS ENUM ('red')),
	q(ALTER TABLE t ADD COLUMN c color DEFAULT 'red'), '42704', qr/type "color" does not exist/);
refused('a collation that is missing', \@others, q(CREATE COLLATION swedish FROM "C"),
	q(ALTER TABLE t ADD COLUMN c text COLLATE swedish), '42704', qr/collation "swedish" .* does not exist/);
refused('a name that is taken', [$odd], 'CREATE VIEW t_taken AS SELECT 1',
	'CREATE INDEX t_taken ON t (n)', '42P07', qr/relation "t_taken" already exists/);
refused('the same CONCURRENTLY', [], '',
	'CREATE INDEX CONCURRENTLY t_taken ON t (n)', '42P07', qr/relation "t_taken" already exists/);
refused('quorum.execute_ddl', [], '',
	q(SELECT quorum.execute_ddl('CREATE TABLE t_taken (id int PRIMARY KEY)')), '42P07', qr/relation "t_taken" already exists/);

# A write set takes shared memory only once it is proposed. The origin waits ten seconds for the paused member.
my $USAGE = 'SELECT write_sets FROM quorum.write_set_usage WHERE role IS NULL';
my $spilled = $c->session($second);
$spilled->query(q(BEGIN; CREATE INDEX t_taken ON t (n); INSERT INTO t SELECT g, repeat('x', 1000) FROM generate_series(10001, 20000) g));
$c->pause($first);
$spilled->query_until(qr/sent/, "\\echo sent\nCOMMIT;\n");
$c->comes_to_be($second, qq(SELECT ($USAGE) FROM pg_stat_activity WHERE query = 'COMMIT;' AND state = 'active' AND wait_event_type = 'Extension'),
	'0', 'a write set takes none of the quota during its trial');
$c->resume($first);
$spilled->query('SELECT');
like($spilled->{stderr}, qr/relation "t_taken" already exists/, 'it is refused');
is($second->safe_psql($db, $USAGE), '0', 'and its memory is free');
$spilled->quit;

# --- who lacks the privileges locks nothing: a transaction that writes the table is not refused ---

$c->ddl('CREATE ROLE nobody_in_particular');
my $writer = $c->session($first);
$writer->query('BEGIN; INSERT INTO t VALUES (1000)');
is(($c->try_sql($second, "SET ROLE nobody_in_particular; $_", on_error_stop => 1))[0], '42501', "no right to: $_")
  for 'ALTER TABLE t ADD COLUMN x int', 'DROP TABLE t', 'CREATE INDEX ON t (v)', 'TRUNCATE t', 'BEGIN; LOCK TABLE t IN SHARE MODE',
  'CREATE TRIGGER x BEFORE INSERT ON t EXECUTE FUNCTION suppress_redundant_updates_trigger()',
  q(SELECT quorum.remove_table('t'));
is($c->state_of_error($writer, 'COMMIT'), '', 'the writer commits');
$writer->quit;
is(($c->try_sql($second, q(SET quorum.ddl_lock_timeout = '11min')))[0], '22023', 'quorum.ddl_lock_timeout is bounded');

# --- what is no objection ---

sub accepted
{
	my ($what, $statement) = @_;
	my ($state, undef, $err) = $c->try_sql($second, $statement, on_error_stop => 1);

	is($state, '', $what) or diag($err);
}

accepted('rows that only the transaction makes fit', 'BEGIN; INSERT INTO t VALUES (99, NULL, 1); DELETE FROM t WHERE n = 1 OR n IS NULL;
	CREATE UNIQUE INDEX t_n ON t (n); ALTER TABLE t ALTER n SET NOT NULL; COMMIT');
$c->settle;
$c->tables_equal('t', 'equal');

my $reader = $c->session($odd);
$reader->query('BEGIN; SELECT count(*) FROM t');
accepted('an index, beside a reader', 'CREATE INDEX t_v ON t (v)');
$reader->query('COMMIT');
$reader->quit;

# The trial waits for a catalog row, which then changes. If we are too slow, it gives up before.
my $racer = $c->session($odd);
$racer->query(q(BEGIN; SET LOCAL quorum.replicate_ddl = off; )
	  . q(UPDATE pg_class SET relpages = relpages WHERE oid = 't'::regclass));
my $grant = IPC::Run::start([ 'psql', '-Xqc', 'GRANT SELECT ON t TO PUBLIC', $second->connstr($db) ], '2>', \my $grant_error);
$c->wait_until('the trial waits', sub {
	$c->ask($odd, q(SELECT count(*) FROM pg_locks WHERE NOT granted)) ne '0'
	  || $c->ask($second, q(SELECT has_table_privilege('public', 't', 'SELECT'))) eq 't';
});
$racer->query('COMMIT');
ok($grant->finish, 'a catalog row that changes during the trial') or diag($grant_error);
$racer->quit;

# --- an index that a member has not created yet, since it waits for an old snapshot ---

my $INDEXES = q(SELECT string_agg(indexdef || i.indisvalid, E'\n' ORDER BY indexdef) FROM pg_indexes
	JOIN pg_index i ON i.indexrelid = indexname::regclass WHERE tablename = 't');
my $old = $c->session($odd);
$old->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class');
accepted('CONCURRENTLY', "CREATE INDEX CONCURRENTLY $_ ON t (v, n)") for 'one', 'two';
$c->wait_until('a job waits', sub { $odd->safe_psql($db, 'SELECT count(*) FROM quorum.index_job') eq '2' });
accepted('dropped, and the same name again', 'DROP INDEX one; CREATE INDEX one ON t (n, v)');
accepted('renamed', 'ALTER INDEX two RENAME TO three');
$c->settle;
$c->wait_until('the other member is done', sub { $first->safe_psql($db, 'SELECT count(*) FROM quorum.index_job') eq '0' });
is($odd->safe_psql($db, $INDEXES), $first->safe_psql($db, $INDEXES), 'equal indexes');
is($odd->safe_psql($db, 'SELECT count(*) FROM quorum.index_job'), '0', 'nothing is left to do');
$old->quit;

# --- many that create different tables at the same time ---

sub create_many
{
	my ($clients, @nodes) = @_;
	my @runs;

	for my $node (@nodes)
	{
		my $name = $node->name;
		my $script = PostgreSQL::Test::Utils::tempdir . '/create.sql';
		append_to_file($script, "CREATE TABLE made_${name}_:client_id (id serial PRIMARY KEY, v text UNIQUE);");
		push @runs, IPC::Run::start([ 'pgbench', '-n', '-c', $clients, '-t', 1, '-f', $script, $node->connstr($db) ],
			'>', \my $out, '2>', \my $err);
		$runs[-1]{said} = [ \$out, \$err ];
	}
	for my $run (@runs)
	{
		$run->finish;
		my ($out, $err) = map { $$_ } @{ $run->{said} };
		like($out, qr/failed transactions: 0 /, "$clients CREATE TABLE at once, of " . @nodes . ' members') or diag("$out$err");
	}
}

my $alone = QuorumCluster->new(nodes => 1, prefix => 'alone');
$alone->found;
$c->only_on($odd, 'DROP VIEW t_taken');
create_many(40, $alone->node(1));
create_many(14, $c->nodes);
$c->settle;
is($_->safe_psql($db, q(SELECT count(*) FROM quorum.tables WHERE table_name LIKE 'made%')), '42', $_->name . ' has all of them')
  for $c->nodes;

$odd->stop('fast');
accepted('a member that is down', 'ALTER TABLE t ADD COLUMN more int');
$c->restart($odd);
$c->settle;
is($odd->safe_psql($db, q(SELECT count(*) FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = 'more')), '1',
	'it has the column when it is back');

unlike(slurp_file($_->logfile), qr/could not apply entry|PANIC|TRAP:|was terminated by signal (6|11)/, $_->name . ' never stopped')
  for $c->nodes;

done_testing();
