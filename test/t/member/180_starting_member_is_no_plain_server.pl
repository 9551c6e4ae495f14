# A member that is starting, or cannot act, does not behave like a plain server.
# Set-up: quorum.node_name, to halt a member.
# Set-up: quorum.debug_apply_hold, for a replay that takes long.
# Set-up: wal_writer_delay, so that a crash loses local commits.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "wal_writer_delay = '10s'\n");
my ($one, $two, $three) = $c->found->nodes;

$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY); CREATE SEQUENCE free; CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM t;
	CREATE FUNCTION rows_of_t() RETURNS bigint LANGUAGE plpgsql STABLE AS 'BEGIN RETURN (SELECT count(*) FROM public.t); END'));
$three->safe_psql($db, 'CHECKPOINT');
my $holder = $c->session($one);

$holder->query('SELECT pg_advisory_lock(1)');

# ---------- clients that come back at once, as a pool's do ----------

# Each statement runs in a session that connects as soon as the server lets it.
sub at_start
{
	my ($node, @statements) = @_;
	my @clients = map {
		my $out = '';
		my $client = IPC::Run::start([ 'sh', '-c', 'until psql -XAtq -d "$0" -f - 2>&1 <<EOF' . "\n$_\nEOF\n" . 'do :; done', $node->connstr($db) ],
			'>', \$out);

		[ $client, \$out ];
	} @statements;

	$c->restart($node);
	$_->[0]->finish for @clients;
	return map { (split /\n/, ${ $_->[1] })[-1] } @clients;
}

my %drawn;

foreach my $round (1 .. 2)
{
	$drawn{$_}++ for map { $_->safe_psql($db, q(SELECT nextval('free'))) } $c->nodes;
	$three->safe_psql($db, "INSERT INTO t DEFAULT VALUES;\n" x 10);
	$c->kill9($three);
	my ($lock, $value, $created, @counts) = at_start($three, 'SELECT pg_try_advisory_lock(1)', q(SELECT nextval('free')),
		"CREATE TABLE new_$round (id int); SELECT 'created'", 'SELECT count(*) FROM t', 'SELECT rows_of_t()',
		'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t; COMMIT', 'COPY (SELECT count(*) FROM t) TO STDOUT');

	is($lock, 'f', "a lock that is held elsewhere is not granted, round $round");
	ok($value =~ /^\d+$/ && !$drawn{$value}++, 'nextval() repeats no value') or diag $value;
	is($created, 'created', 'a table is created');
	$c->settle;
	is($c->ask($one, "SELECT count(*) FROM quorum.tables WHERE table_name = 'new_$round'"), 1, 'on all members');
	is("@counts", join(' ', (10 * $round) x 4), 'reads see all that the member had acknowledged');
}

# A replay that takes long.
$c->ddl('CREATE UNLOGGED TABLE mine (id int)');
$c->hold_apply($three, 'on');
$one->safe_psql($db, 'INSERT INTO t DEFAULT VALUES; DELETE FROM t WHERE id = lastval()');
my $end = $c->state_of($one)->{commit};

$c->wait_until('n3 has the entries', sub { $c->ask($one, "SELECT quorum.transfer_leadership('n1'); SELECT match_index >= $end FROM quorum.members WHERE node_name = 'n3'") =~ /t/ });
$three->restart;
my $begun = QuorumCluster::now();
my $reader = $c->session($three);

cmp_ok(QuorumCluster::now() - $begun, '>=', 2, 'a connection waits for the replay, and is then let in');
$reader->query(q(SET quorum.read_timeout = '100ms'));
like($c->error_of($reader, $_), qr/55000: this member has not replayed its log/, "during a long replay: $_")
  for 'SELECT count(*) FROM t', 'SELECT rows_of_t()', 'COPY t TO STDOUT';
is($c->error_of($reader, 'TABLE mine; TABLE quorum.health'), '', 'other tables and our views are read at once');
$reader->quit;
$c->hold_apply($three, 'off');
is($three->safe_psql($db, 'SET quorum.read_timeout = 0; SELECT count(*) FROM t'), 20, 'a read waits for its end');

# ---------- without a majority ----------

$holder->quit;
$three->safe_psql($db, 'CHECKPOINT');
$three->safe_psql($db, "INSERT INTO t DEFAULT VALUES;\n" x 10);
$c->kill9($c->nodes);
my ($count) = at_start($three, 'SELECT count(*) FROM t');

ok($count eq '29' || $count eq '30', 'alone, it shows what its log knows to be committed') or diag $count;
$c->restart($one, $two);
$c->wait_for_leader;

# ---------- halted ----------

$three->append_conf('postgresql.conf', "quorum.node_name = 'other'");
$three->restart;
$c->fails_with($three, $_, '55000', undef, "halted: $_")
  for 'SELECT pg_try_advisory_lock(2)', 'SELECT pg_advisory_xact_lock(2)', q(SELECT nextval('free')), q(SELECT setval('free', 1)),
  'CREATE TABLE local (id int)', 'CREATE ROLE local', 'DROP FUNCTION rows_of_t', 'REFRESH MATERIALIZED VIEW m';
like(($c->try_sql($three, 'NOTIFY news'))[2], qr/on this server alone/, 'NOTIFY warns');
is($three->safe_psql($db, 'CREATE TEMP TABLE own (id serial); INSERT INTO own DEFAULT VALUES; VACUUM t; SELECT count(*) > 0 FROM t, own'), 't',
	'it serves reads, temporary tables and maintenance');
$three->append_conf('postgresql.conf', "quorum.node_name = 'n3'");

# ---------- without its replication origin ----------

$three->stop;
run_log([ 'postgres', '--single', '-D', $three->data_dir, '-c', 'shared_preload_libraries=', $db ],
	'<', \"SELECT pg_replication_origin_drop('pg_quorum')\n") or die;
$three->start;
$c->comes_to_be($one, q(SELECT node_name FROM quorum.health WHERE state = 'critical' AND detail ~ 'replication origin'), 'n3',
	'a missing origin is critical');
$c->fails_with($three, 'INSERT INTO t VALUES (0)', '25006', qr/replication origin/, 'the member takes no writes');
is($three->safe_psql($db, 'SELECT count(*) = count(DISTINCT id), (SELECT applied_index FROM quorum.status) FROM t'), 't|0',
	'and applies no entry again');

$_->stop('immediate') for $c->nodes;
done_testing();
