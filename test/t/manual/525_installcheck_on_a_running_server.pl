# make installcheck and pg_prove against a running server, as the README describes them. A spare
# server runs all tests, as often as is wanted. Any other server keeps its cluster and its data.
#
# Set-up: no add_database(), since make installcheck founds its own cluster.
# Set-up: shared_preload_libraries, for a server without the library.
# Set-up: quorum.database, to have another one than the default.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $source = "$ENV{PGQ_TEST_DIR}/..";
my $c = QuorumCluster->new(nodes => 1, conf => "quorum.database = 'shop'\n");
my $node = $c->node(1);
my $folder = PostgreSQL::Test::Utils::tempdir();

# Whether the command succeeds, and its output.
sub against_server
{
	my (@command) = @_;
	local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);
	my $succeeded = IPC::Run::run(\@command, '<', \undef, '>&', \my $output);

	note $output;
	return ($succeeded, $output);
}

sub installcheck
{
	return against_server('make', '-s', '-C', $folder, '-f', "$source/Makefile", 'installcheck', @_);
}

# $tests: the pattern of a test that has to be among those that ran.
sub passes
{
	my ($what, $tests, $reason, @arguments) = @_;
	my ($succeeded, $output) = installcheck(@arguments);

	ok($succeeded, "$what: make installcheck succeeds") or diag $output, -e "$folder/regression.diffs" ? slurp_file("$folder/regression.diffs") : ();
	like($output, $tests, "$what: the tests ran");
	like($output, qr/Only the tests of the data types run, because \Q$reason\E/, "$what: it says why not all") if $reason;
}

$node->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''");
$node->start;
passes('without the library', qr/clock_vclock/, 'pg_quorum is not in shared_preload_libraries');

$node->safe_psql('postgres', 'ALTER SYSTEM RESET shared_preload_libraries');
$node->restart;
passes('without the database', qr/clock_hlc/, 'database "shop", which quorum.database names', 'REGRESS=clock_hlc');

$node->safe_psql('postgres', 'CREATE DATABASE shop');
$node->restart;
passes('a spare server', qr/\bsaga\b/);
is($node->safe_psql('shop', q(SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum')), 0, 'the extension is gone afterwards');

$node->safe_psql('shop', q(CREATE EXTENSION pg_quorum; SELECT quorum.lamport_tick('orders')));
passes('a second run', qr/idempotency/);
is($node->safe_psql('shop', q(SELECT quorum.lamport_value('orders'))), 1, "the server's own counter stays");
is($node->safe_psql('shop', 'SELECT cluster_id IS NULL FROM quorum.status'), 't', 'an extension that was there stays, without a cluster');

$node->safe_psql('shop', 'CREATE TABLE stock AS SELECT 7 AS amount');
passes('a database with a table', qr/clock_hlc/, 'database "shop" is not empty: it has table stock', 'REGRESS=clock_hlc write');
is($node->safe_psql('shop', 'TABLE stock'), 7, 'the table is left alone');
$node->safe_psql('shop', 'DROP TABLE stock');

my $cluster_id = $node->safe_psql('shop', 'SELECT quorum.create_cluster()');

passes('a member', qr/clock_hlc/, 'the server belongs to a cluster', 'REGRESS=clock_hlc write');
is($node->safe_psql('shop', 'SELECT cluster_id FROM quorum.status'), $cluster_id, 'its cluster is left alone');
ok(!(installcheck('REGRESS=write'))[0], 'make installcheck fails if it can run none of the tests');

SKIP:
{
	skip 'pg_prove is not installed', 1 unless grep { -x "$_/pg_prove" } split /:/, $ENV{PATH};
	$node->safe_psql('shop', 'CREATE EXTENSION pgtap');
	my ($succeeded, $output) = against_server('pg_prove', '-d', 'shop', glob "$source/test/pgtap/*.sql");

	ok($succeeded && $output =~ /^Result: PASS/m, 'pg_prove runs the pgTAP tests') or diag $output;
}

done_testing();
