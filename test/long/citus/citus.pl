# A Citus coordinator whose workers are clusters, set up as doc/operating/citus.md says.
#
#	CITUS_SECONDS	of pgbench, while a member of each cluster is killed
use strict;
use warnings;

use FindBin;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $seconds = $ENV{CITUS_SECONDS} || 20;
my $coordinator = PostgreSQL::Test::Cluster->new('coordinator');

sub new_cluster
{
	my ($prefix, $members) = @_;
	my $c = QuorumCluster->new(prefix => $prefix, nodes => $members, one_port => 1, conf => q(
		shared_preload_libraries = 'citus, pg_quorum'
		max_prepared_transactions = 100
		quorum.read_consistency = strong
		quorum.max_log_size = '16MB'
	))->found;

	$c->ddl('CREATE EXTENSION citus');
	return $c;
}

sub hosts { return join ',', map { $_->host } ($_[0]->nodes)[ 0 .. ($_[0]->nodes > 1 ? 2 : 0) ]; }
sub address { return sprintf "'%s', %d", hosts($_[0]), $_[0]->node(1)->port; }
sub sql { return $coordinator->safe_psql($db, $_[0], timeout => 300); }

# Its output, or its error. A warning is one, too: that is how Citus reports a failed COMMIT PREPARED.
sub gives
{
	my ($sql, $expected, $what) = @_;
	my (undef, $out, $err) = $coordinator->psql($db, "SET client_min_messages = warning;\n$sql", timeout => 300);

	return is("$out$err", $expected, $what);
}

sub members_agree
{
	my ($what, @clusters) = @_;

	foreach my $c (@clusters)
	{
		$c->settle;
		$c->schemas_equal("$what: the schemas of cluster $c->{prefix}");
		is($c->node(1)->safe_psql($db, 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0, "$what: its rows");
	}
}

$coordinator->init;
$coordinator->append_conf('postgresql.conf', "shared_preload_libraries = citus\nmax_prepared_transactions = 100\nlog_statement = none\ncitus.shard_count = 4\n");
$coordinator->append_conf('postgresql.conf', sprintf "citus.local_hostname = '%s'\ncitus.recover_2pc_interval = '2s'\n", $coordinator->host);
$coordinator->start;
sql('CREATE EXTENSION citus');
sql(slurp_file("$FindBin::Bin/../../../contrib/citus/clusters.sql"));
diag(sql('SELECT citus_version()') . ', PostgreSQL ' . sql('SHOW server_version'));
my @clusters = my ($east, $west) = map { new_cluster($_, 3) } qw(east west);

# --- adding workers ---

gives('SELECT citus_add_node(' . address($east) . ')', 1, 'citus_add_node');
sql('CREATE TABLE customer (id int PRIMARY KEY, country text, name text NOT NULL)');
like(($coordinator->psql($db, q(SELECT create_distributed_table('customer', 'id'))))[2],
	qr/cannot hold the metadata of Citus tables.*stop_metadata_sync_to_node/s, 'a worker with metadata is refused');
sql('SELECT stop_metadata_sync_to_node(' . address($east) . ', clear_metadata => false)');
gives('CALL add_cluster(' . address($west) . ')', '', 'add_cluster');

# --- tables and rows ---

gives(q(CREATE TABLE country (code text PRIMARY KEY, name text); INSERT INTO country VALUES ('de', 'Germany');
	SELECT create_reference_table('country'); INSERT INTO country VALUES ('fr', 'France'); SELECT count(*) FROM country), "\n2", 'a reference table');
gives(q(INSERT INTO customer SELECT g, 'de', 'customer ' || g FROM generate_series(1, 100) g;
	SELECT create_distributed_table('customer', 'id'); SELECT truncate_local_data_after_distributing_table('customer');
	SELECT count(*) FROM customer), "\n\n100", 'create_distributed_table, of a table with rows');
gives(q(CREATE TYPE state AS ENUM ('open', 'paid');
	CREATE TABLE invoice (customer int REFERENCES customer, id bigserial, state state DEFAULT 'open', amount int CHECK (amount >= 0), PRIMARY KEY (customer, id));
	SELECT create_distributed_table('invoice', 'customer');
	ALTER TABLE customer ADD FOREIGN KEY (country) REFERENCES country), '', 'a colocated table, with a type, a sequence and foreign keys');
gives("COPY invoice (customer, amount) FROM STDIN;\n" . join('', map { $_ % 100 + 1 . "\t10\n" } 1 .. 1000) . "\\.\nSELECT sum(amount) FROM invoice",
	10_000, 'COPY');
gives('UPDATE invoice SET amount = amount + 1; SELECT sum(amount) FROM invoice', 11_000, 'UPDATE of all shards');
gives('BEGIN; DELETE FROM invoice; ROLLBACK; SELECT count(*) FROM invoice', 1000, 'ROLLBACK');
gives(q(UPDATE country SET name = upper(name);
	SELECT k.name, sum(amount) FROM invoice i JOIN customer c ON c.id = i.customer JOIN country k ON k.code = c.country GROUP BY 1),
	'GERMANY|11000', 'a join with a reference table that has changed');
gives('WITH top AS (SELECT id FROM customer ORDER BY id LIMIT 3) SELECT sum(amount) FROM invoice JOIN top ON top.id = customer', 330, 'an intermediate result');
members_agree('rows', @clusters);

# --- schema changes ---

gives($_, '', $_) for split /\n/, <<'END';
ALTER TABLE invoice ADD note text DEFAULT 'none', ADD drawn float8
ALTER TABLE invoice ALTER amount TYPE bigint
ALTER TABLE invoice RENAME note TO remark
ALTER TABLE invoice ADD UNIQUE (customer, id, state)
ALTER TABLE invoice DROP CONSTRAINT invoice_amount_check
CREATE INDEX by_state ON invoice (state)
ALTER INDEX by_state RENAME TO invoice_by_state
CREATE INDEX CONCURRENTLY by_name ON customer (lower(name))
DROP INDEX invoice_by_state
CREATE STATISTICS of_invoice ON state, amount FROM invoice
ALTER TYPE state ADD VALUE 'void'
CREATE ROLE clerk LOGIN; GRANT SELECT, UPDATE ON invoice TO clerk
ALTER TABLE invoice ENABLE ROW LEVEL SECURITY; CREATE POLICY only_open ON invoice USING (state = 'open')
BEGIN; ALTER TABLE invoice DROP drawn; UPDATE invoice SET remark = 'checked'; COMMIT
CREATE SCHEMA archive; CREATE TABLE archive.event (customer int, at date) PARTITION BY RANGE (at); SELECT create_distributed_table('archive.event', 'customer')
CREATE TABLE archive.recent PARTITION OF archive.event FOR VALUES FROM ('2020-01-01') TO (MAXVALUE)
INSERT INTO archive.event SELECT id, '2021-01-01' FROM customer
CREATE TABLE scratch (id int, n serial, m bigint GENERATED ALWAYS AS IDENTITY); SELECT create_distributed_table('scratch', 'id'); INSERT INTO scratch SELECT id FROM customer
TRUNCATE scratch; ALTER TABLE scratch RENAME TO gone; DROP TABLE gone
VACUUM ANALYZE invoice
END
gives(q(SET ROLE clerk; UPDATE invoice SET amount = amount - 1; SELECT sum(amount), min(remark) FROM invoice), '10000|checked', 'a role without other rights');
members_agree('schema changes', @clusters);

# --- moving a shard ---

my $node_of_shard = q(SELECT nodeid FROM pg_dist_placement JOIN pg_dist_node USING (groupid) WHERE shardid = get_shard_id_for_distribution_column('customer', 1));
my $contents = 'SELECT (SELECT count(*) FROM customer), (SELECT sum(amount) FROM invoice), (SELECT count(*) FROM archive.event)';
my $source = sql($node_of_shard);
my $target = sql("SELECT nodeid FROM pg_dist_node WHERE nodeid <> $source");

gives(qq(SELECT citus_move_shard_placement(get_shard_id_for_distribution_column('customer', 1), $source, $target, 'block_writes');
	CALL citus_cleanup_orphaned_resources(); $node_of_shard; $contents), "\n$target\n100|10000|100", 'citus_move_shard_placement');
members_agree('a moved shard', @clusters);

# --- pgbench, while members are killed ---

sql(q(CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL); SELECT create_distributed_table('account', 'id', colocate_with => 'none');
	CREATE TABLE transfer (client int, n int, payer int, payee int, PRIMARY KEY (client, n)); SELECT create_distributed_table('transfer', 'n', colocate_with => 'none');
	INSERT INTO account SELECT generate_series(1, 1000), 0));

# pgbench ends a client at its first error other than a conflict, so it is started again and again. Its log
# has a line for each transaction, and transaction n of a client is transfer n.
my $dir = PostgreSQL::Test::Utils::tempdir();
append_to_file("$dir/transfer.sql", <<'END');
\set n :n + 1
\set payer random(1, 500)
\set payee random(501, 1000)
BEGIN;
UPDATE account SET balance = balance - 1 WHERE id = :payer;
UPDATE account SET balance = balance + 1 WHERE id = :payee;
INSERT INTO transfer VALUES (:run * 100 + :client_id, :n, :payer, :payee);
COMMIT;
END
append_to_file("$dir/running", '');
my $load = IPC::Run::start([ 'sh', '-c', 'cd "$1"; run=0; while [ -e running ]; do run=$((run + 1));
	pgbench -n -c 4 -T 2 -D n=0 -D run=$run --max-tries=100 -l --log-prefix=log$run -f transfer.sql "$2" || sleep 0.2; done', 'sh', $dir, $coordinator->connstr($db) ],
	'>', "$PostgreSQL::Test::Utils::log_path/pgbench.log", '2>&1');
END { local $?; unlink "$dir/running" if $dir; }

sub acknowledged
{
	my @transfers;

	foreach my $log (glob "$dir/log*")
	{
		my ($run) = $log =~ /log(\d+)\.\d+$/;

		push @transfers, map { /^(\d+) (\d+) \d+ .*\n/ ? ($run * 100 + $1) . "|$2" : () } split /^/, slurp_file($log);
	}
	return @transfers;
}

sub goes_on
{
	my ($what) = @_;
	my $until = QuorumCluster::now() + $seconds / 4;
	my $before = acknowledged();

	ok(QuorumCluster::poll(sub { QuorumCluster::now() > $until && acknowledged() > $before + 20 }, 120 + $seconds), "pgbench commits $what");
}

# Citus connects to the first member that answers.
goes_on('on both clusters');
$_->kill9($_->node(1)) for @clusters;
goes_on('without the member in use of each');
$_->restart($_->node(1)) for @clusters;
goes_on('when they are back');
my @leaders = map { $_->wait_for_leader } @clusters;
$clusters[$_]->kill9($leaders[$_]) for 0, 1;
goes_on('without the leader of each');
unlink "$dir/running";
$load->finish;
$clusters[$_]->restart($leaders[$_]) for 0, 1;

foreach my $c (@clusters)
{
	$c->settle;
	sql('SELECT recover_prepared_transactions()');
	$c->comes_to_be($_, 'SELECT count(*) FROM pg_prepared_xacts', 0, 'nothing stays prepared on ' . $_->name) for $c->nodes;
}
my %stored = map { $_ => 1 } split /\n/, sql('SELECT client, n FROM transfer');
my @acknowledged = acknowledged();
diag(@acknowledged . ' transfers were acknowledged, and ' . keys(%stored) . ' are stored');
is(join(' ', grep { !$stored{$_} } @acknowledged), '', 'nothing that was acknowledged is lost');
gives(q(WITH flow AS MATERIALIZED (SELECT payer AS id, -1 AS amount FROM transfer UNION ALL SELECT payee, 1 FROM transfer UNION ALL SELECT id, -balance FROM account)
	SELECT id FROM flow GROUP BY id HAVING sum(amount) <> 0), '', 'each transfer is there wholly or not at all');
members_agree('after the kills', @clusters);

# --- a member that has missed shard commands catches up by a table sync ---

my $late = $west->node(3);
$west->leave_behind($late, sub {
	gives(q(ALTER TABLE account ADD note text; UPDATE account SET note = 'seen';
		CREATE TABLE missed (id int PRIMARY KEY); SELECT create_distributed_table('missed', 'id', colocate_with => 'account');
		INSERT INTO missed SELECT id FROM account), '', 'changes while a member is down');
});
$west->restart($late);
$west->comes_to_be($late, 'SELECT phase FROM quorum.join_progress', 'done', 'it catches up');
members_agree('a catch-up', $west);
$west->node(1)->stop;
gives(q(UPDATE account SET note = NULL FROM missed WHERE missed.id = account.id; SELECT count(*), count(note) FROM account), '1000|0',
	'and is needed for the next commit');
$west->restart($west->node(1));

# --- growing ---

my $joiner = $east->add_node;
$joiner->start;
$joiner->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$east->join_node($joiner);
members_agree('a new member', $east);

my $south = new_cluster('south', 1);
gives('CALL add_cluster(' . address($south) . ')', '', 'a third cluster, when there are distributed tables');
gives(qq(SELECT rebalance_table_shards(shard_transfer_mode => 'block_writes'); $contents;
	SELECT count(DISTINCT groupid) FROM pg_dist_placement JOIN pg_dist_shard USING (shardid) WHERE logicalrelid <> 'country'::regclass),
	"\n100|10000|100\n3", 'the rebalancer gives it shards');
gives(q(SET ROLE clerk; UPDATE invoice SET state = 'open'; RESET ROLE; ALTER TABLE invoice ADD due date; SELECT count(*) FROM invoice), 1000,
	'it has the roles and types, and takes schema changes');

done_testing();
