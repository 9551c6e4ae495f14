# What the manual gives a new user works as it is written: the commands of moving-in.md, the queries
# that replace alerts on lag, and "pg_quorum check" on the first server of quorum.peers.
#
# Set-up: quorum.writers, as the installation page has it.
# Set-up: max_worker_processes, for the workers of the subscription.
# Set-up: quorum.debug_apply_hold, so that a member lags.
# Set-up: quorum.peers, quorum.secret_file, for a server that waits for its peers.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $root = "$ENV{PGQ_TEST_DIR}/..";
my $c = QuorumCluster->new(conf => "quorum.writers = one\nmax_worker_processes = 16\n")->found;
my $writer = $c->writer;
my ($reader, $late) = $c->others($writer);

# --- moving in ---

my $source = PostgreSQL::Test::Cluster->new('source');
my $roles = 'CREATE ROLE app LOGIN; CREATE ROLE guest';

$source->init(allows_streaming => 'logical');
$source->append_conf('postgresql.conf', 'random_page_cost = 1.25');
$source->start;
$writer->safe_psql($db, $roles);
$source->safe_psql($db, qq($roles;
	ALTER DATABASE $db OWNER TO app; ALTER DATABASE $db SET search_path = "My Shop", public;
	ALTER ROLE guest IN DATABASE $db SET work_mem = '9MB';
	REVOKE TEMPORARY ON DATABASE $db FROM PUBLIC; GRANT CREATE ON DATABASE $db TO guest;
	SET ROLE app;
	CREATE TABLE document (id serial PRIMARY KEY, body oid);
	INSERT INTO document (body) VALUES (lo_from_bytea(70000, 'contract'));
	GRANT SELECT ON LARGE OBJECT 70000 TO guest));

my $printed = '';
{
	local @ENV{qw(OLD NEW)} = map { $_->connstr . " dbname=$db" } $source, $writer;

	for my $command (slurp_file("$root/doc/operating/moving-in.md") =~ /^( {4,}(?:psql|pg_dump) .*\n(?: {8,}(?!psql|pg_dump)\S.*\n)*)/mg)
	{
		my ($out, $err, $status);

		QuorumCluster::poll(sub {
			$status = IPC::Run::run([ qw(bash -o pipefail -c), $command =~ s/DATABASE app/DATABASE $db/r ], \undef, \$out, \$err);
			return $command !~ /srsubstate/ || $out =~ /^ t$/m;
		});
		ok($status && $err !~ /ERROR/, $command =~ s/^ +|\n.*//sgr) or diag($err);
		$printed .= $out;
	}
}
like($printed, qr/random_page_cost +\| 1\.25/, "the old server's tuning is listed");

$source->safe_psql($db, "SET default_transaction_read_only = off; ALTER DATABASE $db RESET default_transaction_read_only");
for (
	[ 'owner and privileges of the database', 'SELECT datdba::regrole, ARRAY(SELECT unnest(datacl)::text ORDER BY 1) FROM pg_database WHERE datname = current_database()' ],
	[ 'settings of the database', 'SELECT setrole::regrole::text, setconfig FROM pg_db_role_setting ORDER BY 1' ],
	[ 'large objects', 'SELECT id, lo_get(body), lomowner::regrole, lomacl FROM document JOIN pg_largeobject_metadata m ON m.oid = body' ])
{
	$c->comes_to_be($reader, $_->[1], $source->safe_psql($db, $_->[1]), "a reader has the $_->[0]");
}
$source->stop;

# --- alerts on lag ---

my ($block) = slurp_file("$root/doc/operating/monitoring.md") =~ /^## Tools that expect.*?^```sql\n(.*?)^```/ms;
my ($is_writer, $own_lag, $lags, $missing) = $block =~ /^(SELECT .*?);/mg;
my %exporter = slurp_file("$root/contrib/monitoring/postgres_exporter.yml") =~ /^(\w+):\n  query: (.*)/mg;

sub as_app { return $c->ask($_[0], "SET ROLE app; $_[1]"); }
sub soon { my ($node, $sql, $what) = @_; $c->comes_to_be($node, "SET ROLE app; $sql", 't', $what); }

is(join(' ', map { as_app($_, $is_writer) } $writer, $reader), 't f', 'the writer is told from a reader');
soon($late, "SELECT ($own_lag) = 0 AND ($missing) = 0", 'no alert fires while all is well');
$c->hold_apply($late, 'on');
$writer->safe_psql($db, 'INSERT INTO document DEFAULT VALUES');
soon($late, "SELECT ($own_lag) > 0", 'a member shows its own lag');
soon($writer, "SELECT max(lag_seconds) > 0 AND max(lag_bytes) > 0 FROM ($lags) q", 'and so does the writer');
soon($writer, "SELECT max(lag_seconds) > 0 FROM ($exporter{pg_quorum_member}) q", 'also to postgres_exporter');
is(as_app($writer, $exporter{pg_quorum}), '1|1|1', 'which learns who writes');
$late->stop;
soon($writer, "SELECT ($missing) = 1", 'a member that is down is counted');
soon($writer, qq(SELECT max(quorum_health) = 2 FROM ($exporter{pg}) q WHERE "check" = 'contact'), 'and is critical for the exporter');
$_->stop for $writer, $reader;

# --- the first server of quorum.peers ---

my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;

$c = QuorumCluster->new(nodes => 2, prefix => 'p', wait_points => 1, conf => "quorum.writers = one\nmax_worker_processes = 16\n");
my ($first, $second) = $c->nodes;

sub check
{
	IPC::Run::run([ 'pg_quorum', '-d', $first->connstr($db), 'check' ], '>&', \my $output);
	return ($? >> 8) . ": $output";
}

sub checks_as
{
	my ($pattern, $what) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = check()) =~ $pattern });
	like($got, $pattern, $what);
}

$first->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$first->start;
$first->safe_psql($db, q(CREATE EXTENSION pg_quorum; CREATE TABLE "no -- key" (n int); CREATE TABLE later (n int);
	CREATE TABLE whole (n int PRIMARY KEY) PARTITION BY LIST (n); CREATE UNLOGGED TABLE part PARTITION OF whole DEFAULT));
like($first->safe_psql($db, 'SELECT * FROM quorum.check_database()'), qr/\|ALTER TABLE public.part SET LOGGED$/m,
	'a database can be checked before any restart');

$_->append_conf('postgresql.conf', sprintf "shared_preload_libraries = 'pg_quorum'\nquorum.secret_file = '$secret'\nquorum.peers = '%s, %s'",
	map { $c->address($_) } $first, $second) for $first, $second;
$first->restart;
checks_as(qr/\A2: .*unlogged partition.*founds the cluster when/s, 'an obstacle is critical');
unlike(check(), qr/create_cluster/, 'and the cluster is not to be made by hand');

my %fix = map { split /\|/ } split /\n/, $first->safe_psql($db, q(SELECT object, fix FROM quorum.check_database() WHERE object ~ '^table' AND fix IS NOT NULL));
my $postponed = delete $fix{'table public.later'};

is(($c->try_sql($first, $fix{$_}))[0], '', "the fix for $_ is accepted") for sort keys %fix;
checks_as(qr/\A1: (?!.*unlogged partition)(?!.*no -- key)/s, 'without an obstacle, waiting is a warning');

$c->hold_at($second, 'tablesync-attempt');
$second->start;
$c->wait_held_at($second, 'tablesync-attempt');
checks_as(qr/\A2: .*1 of 1 voting members reached, p1 leads; the cluster is being founded.*majority of the servers in quorum.peers/s,
	'a founder whose peer does not get to vote is critical');
$c->comes_to_be($first, q(SELECT check_name, state, detail ~ 'being founded' FROM quorum.health
	WHERE check_name IN ('writer', 'successor') AND node_name IS NULL ORDER BY 1), "successor|warning|f\nwriter|critical|t",
	'it promises neither writes nor a successor');
$c->release_at($second, 'tablesync-attempt');
$c->comes_to_be($second, q(SELECT count(*) FROM quorum.members WHERE is_voter), 2, 'the cluster forms');

# The second server can know that it votes before the founder has opened for writes.
$c->wait_until('the cluster takes writes', sub { ($c->try_sql($c->writer, 'CREATE TABLE first_write ()'))[0] eq '' });
$c->comes_to_be($_, q(SELECT state FROM quorum.health WHERE check_name = 'quorum'), 'ok', 'the alarm ends on ' . $_->name) for $c->nodes;
$c->writer->safe_psql($db, $postponed);
$c->comes_to_be($_, 'SELECT count(row_id) FROM later', 0, 'a fix that is run only now reaches ' . $_->name) for $c->nodes;

done_testing();
