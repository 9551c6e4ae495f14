# Statements on many rows avoid work for each row, and give the same rows on all members.
#
# Set-up: autovacuum, which would prune and scan between the counts.
# Set-up: max_prepared_transactions, since a claim meets prepared transactions.
# Set-up: quorum.writers, since only the one writer claims tables at COMMIT.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(wait_points => 1,
	conf => "quorum.writers = one\nmax_prepared_transactions = 5\nautovacuum = off")->ready_made;
my ($writer, $reader) = ($c->writer, $c->others($c->writer));
my $ROWS = 80_000;
my $file = $writer->basedir . '/rows';
my $session = $c->session($writer);

sub run { return $session->query_safe($_[0]); }

# Every thousandth value is compressed or stored out of line.
my $VALUE = q(CASE WHEN i % 2000 = 0 THEN repeat('x', 9000) WHEN i % 1000 = 0
	THEN (SELECT string_agg(md5((i + j)::text), '') FROM generate_series(1, 200) j) END);

$c->ddl('CREATE TABLE plain (id int, v text); CREATE TABLE keyed (id int PRIMARY KEY, v text)');
run("COPY (SELECT i, $VALUE FROM generate_series(1, $ROWS) i) TO '$file'");

# --- capturing ---

run("BEGIN; COPY plain FROM '$file'");
cmp_ok(run("SELECT pg_stat_get_xact_blocks_fetched('plain'::regclass)"), '<', $ROWS / 4,
	'COPY does not fetch its rows again');
$c->comes_to_be($reader, q(SELECT count(*) FROM pg_locks WHERE relation = 'plain'::regclass
	AND mode = 'RowExclusiveLock'), 1, 'many short rows are sent before COMMIT');
run("UPDATE plain SET id = -id WHERE id % 3 = 0; COMMIT");
$c->settle;
$c->tables_equal('plain', 'rows that the same transaction changes again are equal');

# --- keys ---

# Returns whether the transaction has claimed a table when it makes its proposal.
sub claims
{
	my ($sql) = @_;

	$c->hold_at($writer, 'verdict', '*bulk*');
	run('SET application_name = bulk');
	$session->query_until(qr/begun/, "\\echo begun\n$sql;\n");
	$c->wait_held_at($writer, 'verdict');
	my $tables = $writer->safe_psql('postgres',
		'SELECT sum(claimed_tables) FROM quorum.transaction_progress');
	$c->release_at($writer, 'verdict');
	run('RESET application_name');
	return $tables || 0;
}

my $beside = $c->session($writer);
$beside->query_safe("BEGIN; INSERT INTO keyed VALUES (-1, 'open')");
$writer->safe_psql('postgres', "BEGIN; INSERT INTO keyed VALUES (-2); PREPARE TRANSACTION 'small'");
is(claims('INSERT INTO keyed SELECT abs(id), v FROM plain ORDER BY 1'), 1,
	'on the one writer, a claim replaces many keys at COMMIT');
is($c->error_of($beside, 'COMMIT'), '', 'an open transaction on that table still commits');
$writer->safe_psql('postgres', "COMMIT PREPARED 'small'");
$c->settle;
$c->tables_equal('keyed', 'and so does a prepared one');

# --- finding rows ---

my $SCANS = "SELECT idx_scan FROM pg_stat_user_tables WHERE relname = 'keyed'";
my $DELETED = "SELECT n_tup_del FROM pg_stat_user_tables WHERE relname = 'keyed'";
my $before = $reader->safe_psql('postgres', $SCANS);

run('DELETE FROM keyed WHERE id % 8 = 0');
$c->comes_to_be($reader, $DELETED, $ROWS / 8, 'a reader deletes every eighth row');
cmp_ok($reader->safe_psql('postgres', $SCANS) - $before, '<', 100, 'nearly without the index');

run("UPDATE keyed SET v = 'second' WHERE id % 5 = 0; DELETE FROM keyed WHERE id % 7 = 0");
$c->settle;
$reader->safe_psql('postgres', 'VACUUM keyed');
run("BEGIN; UPDATE keyed SET id = id + $ROWS WHERE id % 3 = 0 AND id > 0; "
	  . 'DELETE FROM keyed WHERE id % 2 = 0; COMMIT');
$c->settle;
$c->tables_equal('keyed', 'rows are found among dead, moved and new ones');

run('TRUNCATE keyed');
run("BEGIN; COPY keyed FROM '$file'; PREPARE TRANSACTION 'large'");
is($c->error_of($beside, 'INSERT INTO keyed VALUES (-3)'), '',
	'a prepared transaction with many keys holds up no other row');
run("COMMIT PREPARED 'large'");
$c->settle;
$c->tables_equal('keyed', 'and commits');

done_testing();
