# The slot of each member delivers what the slot of a plain server does for the same statements.
#
#	PGQ_SEED		other random statements
#	RANDOM_STEPS	how many transactions of them
#
# Set-up: wal_level, for logical decoding.
# Set-up: shared_preload_libraries, for the plain server.
# Set-up: quorum.max_entry_size, so that small transactions are staged.
# Set-up: max_prepared_transactions, since some transactions commit in two phases.
use strict;
use warnings;

use QuorumCluster;
use RandomSql;
use Test::More;

my $db = $QuorumCluster::DB;
my $conf = "wal_level = logical\nmax_prepared_transactions = 2\n";
my $c = QuorumCluster->new(nodes => 2, conf => "${conf}quorum.max_entry_size = '64kB'\n")->found;
my ($n1, $n2) = $c->nodes;
my $plain = QuorumCluster->new(nodes => 1, prefix => 'plain', conf => "${conf}shared_preload_libraries = ''\n")->node(1);

# The lines since the last call, without empty transactions. Commits of entries are asynchronous.
sub decoded
{
	my ($node) = @_;

	$node->safe_psql($db, q(SELECT pg_replication_origin_progress('pg_quorum', true))) if $node != $plain;
	my $lines = $node->safe_psql($db, q(SELECT replace(data, E'\n', ' ')
		FROM pg_logical_slot_get_changes('s' || current_setting('port'), NULL, NULL,
			'include-xids', '0')));
	$lines =~ s/^table (.*): TRUNCATE/'table ' . join(', ', sort split ', ', $1) . ': TRUNCATE'/gme;
	return split /\n/, $lines =~ s/^BEGIN\nCOMMIT$ \n?//gmrx;
}

sub delivers_alike
{
	my ($sql, $what) = @_;

	$_->safe_psql($db, $sql) for $plain, $n1;
	$c->settle;
	my @wanted = decoded($plain);
	return is_deeply({ origin => [ decoded($n1) ], other => [ decoded($n2) ] }, { origin => \@wanted, other => \@wanted }, $what);
}

sub emit { return "SELECT pg_logical_emit_message(true, 'outbox', $_[0])"; }

my $warned = q(SELECT string_agg(state || ': ' || detail, '; ') FROM quorum.health WHERE check_name = 'slots');

$plain->start;
$_->safe_psql($db, 'CREATE PUBLICATION inserts FOR ALL TABLES WITH (publish = \'insert, truncate\'); CREATE ROLE ann') for $plain, $n1;
$n1->safe_psql($db, q(SELECT quorum.create_feed('f', 'inserts'); SELECT pg_create_logical_replication_slot('single', 'pgoutput')));
$_->safe_psql($db,
	q(SELECT pg_create_logical_replication_slot('s' || current_setting('port'), 'test_decoding')))
  for $plain, $n1, $n2;

# --- tables that the other members get as a whole ---

delivers_alike(q(CREATE TABLE p (id serial PRIMARY KEY, v text); INSERT INTO p SELECT g, 'v' FROM generate_series(1, 40) g;
	CREATE TABLE cut (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE cut_1 PARTITION OF cut FOR VALUES FROM (0) TO (10);
	CREATE TABLE child (id int REFERENCES cut); INSERT INTO cut VALUES (1);
	CREATE TABLE wide AS SELECT g AS id, (SELECT string_agg(md5((g * i)::text), '') FROM generate_series(1, 100) i) AS v FROM generate_series(1, 60) g), 'new tables');
delivers_alike($_, $_) for 'ALTER TABLE p ADD token uuid DEFAULT gen_random_uuid(); ALTER TABLE p DROP token',
  'BEGIN; DELETE FROM p WHERE id = 1; ALTER TABLE p ADD r int DEFAULT random() * 0; INSERT INTO p VALUES (1); COMMIT',
  'BEGIN; SAVEPOINT s; ALTER TABLE p ADD n serial; ROLLBACK TO s; INSERT INTO p VALUES (41); COMMIT',
  'ALTER TABLE p ALTER r TYPE bigint USING random() * 0', 'ALTER TABLE cut ADD n int DEFAULT random() * 0',
  'ALTER TABLE p SET UNLOGGED; ALTER TABLE p SET LOGGED', 'ALTER TABLE cut DETACH PARTITION cut_1; ALTER TABLE cut ATTACH PARTITION cut_1 DEFAULT',
  'VACUUM FULL p; CLUSTER p USING p_pkey', 'TRUNCATE p RESTART IDENTITY', 'TRUNCATE cut CASCADE', 'TRUNCATE cut_1, child',
  'BEGIN; TRUNCATE p; TRUNCATE p, child; INSERT INTO p VALUES (1); COMMIT';
delivers_alike(q(SET quorum.max_transaction_size = '1MB'; ALTER TABLE wide ADD n serial), 'a rewrite whose rows are staged');
delivers_alike('CREATE MATERIALIZED VIEW stored AS TABLE wide WITH NO DATA;' . 'REFRESH MATERIALIZED VIEW stored;' x 2, 'REFRESH');

# --- messages ---

my $start = $n1->safe_psql($db, 'SELECT quorum.snapshot_index()');
delivers_alike(emit(q('alone')) . ';' . emit(q('bytes'::bytea)), 'transactions with only a message');
delivers_alike("BEGIN; @{[ emit(q('first')) ]}; INSERT INTO cut VALUES (2); SAVEPOINT s; @{[ emit(q('lost')) ]}; ROLLBACK TO s;
	@{[ emit(q('last')) ]}; COMMIT; BEGIN; @{[ emit(q('never')) ]}; ROLLBACK", 'messages between rows and savepoints');
delivers_alike("BEGIN; @{[ emit(q('prepared')) ]}; PREPARE TRANSACTION 'm'; TABLE pg_prepared_xacts; COMMIT PREPARED 'm'", 'a prepared message');
is($_->safe_psql($db, qq(SELECT string_agg(concat_ws(' ', operation, table_name, new_row->>'prefix', new_row->>'content'), ', ') FROM quorum.feed_changes('f', $start))),
	'message outbox alone, message outbox \x6279746573, message outbox first, insert cut_1, message outbox last, message outbox prepared',
	'a feed has them on ' . $_->name) for $c->nodes;
delivers_alike("CREATE FUNCTION post(text) RETURNS pg_lsn LANGUAGE sql AS \$\$@{[ emit('$1') ]}\$\$; SELECT post(v) FROM wide", 'many long ones, from a function');
delivers_alike(q(CREATE FUNCTION announce() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.post(tg_tag); END';
	CREATE EVENT TRIGGER announce ON ddl_command_end EXECUTE FUNCTION announce(); ALTER EVENT TRIGGER announce ENABLE ALWAYS;
	ALTER TABLE p ADD e int), 'the message of an event trigger comes once');
delivers_alike('CREATE INDEX CONCURRENTLY ON p (e)', 'also under CONCURRENTLY');
$c->comes_to_be($n2, 'SELECT count(*) FROM quorum.index_job', 0, 'the other member builds the index');
delivers_alike('DROP EVENT TRIGGER announce', 'and adds no message');
delivers_alike(q(INSERT INTO cut VALUES (3) RETURNING pg_logical_emit_message(true, 'outbox', 'behind')), 'a message follows the row that was written before it');

my $call = q(pg_logical_emit_message(true, 'unplanned', VALUE) IS NOT NULL);
delivers_alike("CREATE DOMAIN posted AS text CHECK ($call); CREATE UNLOGGED TABLE checked (value bytea CHECK ($call));
	CREATE FUNCTION by_default(pg_lsn = pg_logical_emit_message(true, 'unplanned', 'default')) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'",
	'calls that no plan shows');
$start = $n1->safe_psql($db, 'SELECT quorum.snapshot_index()');
delivers_alike($_, $_) for q(INSERT INTO checked VALUES ('a')), 'SELECT by_default()', q(SELECT '{b,c}'::posted[]),
  q(BEGIN; SAVEPOINT s; SELECT 'lost'::posted; ROLLBACK TO s; SELECT post('d'); SELECT 'e'::posted; COMMIT),
  q(BEGIN; SELECT 'f'::posted; PREPARE TRANSACTION 'm'; COMMIT PREPARED 'm');
is($_->safe_psql($db, qq(SELECT string_agg(new_row->>'content', ' ') FROM quorum.feed_changes('f', $start))), '\x61 default b c d e f',
	'a feed has those on ' . $_->name) for $c->nodes;

$n1->safe_psql($db, q(SELECT pg_logical_emit_message(false, 'here', '');) . "BEGIN; SET LOCAL quorum.idempotency_key = 'k'; SELECT post('once'); COMMIT;" x 2);
$c->settle;
is(join(' ', map { scalar grep { /^message/ } decoded($_) } $c->nodes), '2 1', 'one outside the transaction stays on its member, and a duplicate has none');
$_->safe_psql($db, q(DO $$BEGIN EXECUTE (SELECT format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', string_agg(oid::regprocedure::text, ', '))
	FROM pg_proc WHERE proname = 'pg_logical_emit_message' AND pronamespace = 'pg_catalog'::regnamespace); END$$)) for $plain, $n1;
$c->settle;
$c->fails_with($n2, 'SET ROLE ann;' . emit(q('')), '42501', qr/pg_logical_emit_message/, 'the right to the original function counts');

# --- random statements ---

# Members draw other sequence values and times than one server, so neither is used. A table's rows are
# compared from the transaction after its creation on, and those of a transaction in any order.
my $seed = $ENV{PGQ_SEED} // 340;
srand($seed);
my $random = RandomSql->new;
my ($changes, @difference) = (0);

sub repeatable
{
	return $_[0] =~ s/\brandom\(\)/(random() * 0 + 0.5)/gr =~ s/\b(now|clock_timestamp)\(\)/timestamptz '2030-01-01'/gr
	  =~ s/\b(big)?serial\b/int/gr
	  =~ s/ GENERATED (BY DEFAULT|ALWAYS) AS IDENTITY( \(CACHE \d+\))?//gr;
}

sub sorted_within { return join "COMMIT\n", map { join '', sort split /^/ } split /^COMMIT\n/m, join '', map { "$_\n" } @_; }

delivers_alike('DROP SCHEMA public CASCADE; CREATE SCHEMA public;' . repeatable($random->begin_schema), 'a random schema');
for my $step (1 .. $ENV{RANDOM_STEPS} // 70)
{
	$random->learn($plain->safe_psql($db, $RandomSql::CATALOG));
	my $origin = RandomSql::pick($c->nodes);
	my $sql = repeatable($step < 20 || rand() < 0.2 ? $random->ddl : join '; ', 'BEGIN',
		(map { rand() < 0.15 ? emit("'$step'") : $random->dml } 0 .. rand(2)),
		rand() < 0.8 ? 'COMMIT' : q(PREPARE TRANSACTION 'r'; COMMIT PREPARED 'r'));

	$sql = "SET ROLE visitor; $sql" if rand() < 0.1;
	next if ($c->try_sql($origin, $sql))[0] eq '0A000';
	$c->try_sql($plain, $sql);
	$c->settle;
	my ($wanted, @got) = map { sorted_within(decoded($_)) } $plain, $c->nodes;
	$changes += () = $wanted =~ /^(?:table|message)/gm;
	@difference = map { 'on ' . $origin->name . ": $sql\nwanted:\n${wanted}got:\n$_" } grep { $_ ne $wanted } @got;
	last if @difference;
}
is(scalar @difference, 0, "seed $seed: random statements") or diag $difference[0] =~ s/^(.{300}).+/$1.../gmr;
cmp_ok($changes, '>', 20, 'which have changed rows');

my $fed = q(SELECT count(*), md5(string_agg(f::text, '' ORDER BY f::text)) FROM quorum.feed_changes('f', max_changes => 1000000) f);
is($n2->safe_psql($db, $fed), $n1->safe_psql($db, $fed), 'the feed is the same on all members');

# --- slots of one name ---

$c->fails_with($n2, q(SELECT pg_create_logical_replication_slot('single', 'pgoutput')), '42710',
	qr/on member "n1"/, 'a member refuses the name of the slot of another');
$c->comes_to_be($n1, $warned, '', 'health warns neither of a single slot, nor of those of a feed');

$n2->stop;
like(($c->try_sql($n1, q(SET quorum.commit_timeout = '1s';) . emit(q(''))))[0],
	qr/^(08007|55000|25006)$/, 'without a majority, a message does not commit');

done_testing();
