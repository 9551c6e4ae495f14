# With default settings, a writer whose inserts fail on a damaged file is replaced, and heals.
# Errors that a role can cause on a sound server change nothing.
#
# Set-up: defaults, with the one writer that add_database() gives.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(defaults => 1)->found;
my $writer = $c->writer;
my $FILES = q(SELECT node_name, state FROM quorum.health WHERE check_name = 'files');

$c->ddl(q{
	CREATE ROLE clerk; GRANT CREATE ON SCHEMA public TO clerk;
	CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders SELECT generate_series(1, 100);
	SET ROLE clerk;
	CREATE TABLE own (id int); INSERT INTO own VALUES (1);
	CREATE FUNCTION peek(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN (SELECT count(*) FROM public.own WHERE id = $1); END'});
$c->ddl('CREATE EXTENSION dblink');

# --- errors that prove nothing ---

my $file = $c->ask($writer, q(SELECT pg_relation_filepath('orders')));
my $raise = q(DO $$ BEGIN RAISE USING ERRCODE = '%s', MESSAGE = '%s'; END $$);
my $zero_page = sprintf $raise, 'XX002',
  'index "orders_pkey" contains unexpected zero page at block 1';
my @errors = (
	[ XX002 => "SET ROLE clerk; $zero_page" ],
	[ XX001 => 'SET ROLE clerk; ' . sprintf $raise, 'XX001',
		"invalid page in block 0 of relation $file" ],
	[ XX002 => sprintf 'SELECT dblink_exec($c$%s$c$, $q$%s$q$)',
		$writer->connstr('postgres'), $zero_page ],

	# The function reads the index that is being built.
	[ XX001 => 'SET ROLE clerk; CREATE INDEX ON own (peek(id))' ]);

# Each lasts for longer than the scheduler sleeps, and all for longer than a change of writer takes.
for my $error (@errors)
{
	my ($end, %states) = (QuorumCluster::now() + 2.5);

	QuorumCluster::poll(sub {
		$states{ ($c->try_sql($writer, $error->[1]))[0] } = 1;
		return QuorumCluster::now() > $end;
	});
	ok($states{ $error->[0] }, "a sound server raises $error->[0]") or diag join ' ', keys %states;
}
is($c->ask($writer, 'SELECT count(*) FROM quorum._damage') . last_repair($c, $writer), '00',
	'none of that counts as damage');
unlike(PostgreSQL::Test::Utils::slurp_file($writer->logfile), qr/since its sessions|damaged files/,
	'nor against the writer');

# --- a zeroed page of an index ---

my $damaged = $c->writer;

$file = file_of($c, $damaged, 'orders_pkey');
$c->settle;

# No other member may take over meanwhile, and no comparison may find the damage first.
$_->stop for $c->others($damaged), $damaged;
damage_file($file, zero => 1);
$c->restart($c->nodes);
$c->wait_until('the damaged member writes', sub {
	$c->writer == $damaged
	  || $c->ask($damaged, sprintf q(SELECT quorum.move_writer('%s')), $damaged->name) && 0;
});
$c->fails_with($damaged, 'INSERT INTO orders VALUES (101)', 'XX002', undef, 'an insert fails');
ok(QuorumCluster::poll(sub { $c->writer != $damaged }), 'one such error changes the writer');
like(next_repair($c, $damaged, 0), qr/^reindex\|repaired\|the files of public.orders are damaged/,
	'the former writer builds its index again');
$c->writer->safe_psql('postgres', 'INSERT INTO orders VALUES (101)');
$c->settle;
$c->tables_equal('orders', 'and applies the insert');
$c->comes_to_be($_, q(SELECT count(*) FROM quorum.health
	WHERE state <> 'ok' AND check_name IN ('files', 'writer', 'repair')), 0,
	'health is ok on ' . $_->name) for $c->nodes;

done_testing();
