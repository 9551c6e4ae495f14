# For tests of what a table sync needs for each table: locks and memory.
package ManyTables;

use strict;
use warnings;

use Exporter 'import';
use PostgreSQL::Test::Utils;
use QuorumCluster;

our @EXPORT = qw(fill_lock_table memory_of_sync);

# Takes all but 240 locks, until the session ends. In another database they are the server's own.
# The catalogs, which the schema comparison reads, take some 200.
sub fill_lock_table
{
	my ($node) = @_;
	my $session = $node->background_psql('template1');

	$session->query_safe(q(SET client_min_messages = error; DO $$ DECLARE n int := 0; BEGIN
		BEGIN LOOP PERFORM pg_advisory_lock(n + 1); n := n + 1; END LOOP; EXCEPTION WHEN out_of_memory THEN END;
		PERFORM pg_advisory_unlock(i) FROM generate_series(1, 240) i; END $$));
	return $session;
}

# The bytes that a table sync uses at its end: its own, and those of the type cache.
# The caller has set the wait point tablesync-commit, which this releases.
sub memory_of_sync
{
	my ($c, $node, $bound_s) = @_;
	my $pid = $c->wait_until('the tables are loaded', sub { ($c->held_at($node, 'tablesync-commit'))[0] }, $bound_s);
	my $offset = -s $node->logfile;

	$node->safe_psql($QuorumCluster::DB, "SELECT pg_log_backend_memory_contexts($pid)");
	$node->wait_for_log(qr/Grand total/, $offset);
	$c->release_at($node, 'tablesync-commit');
	return map { slurp_file($node->logfile, $offset) =~ /; $_: .* (\d+) used/ ? $1 + 0 : die "no context $_" } 'tablesync', 'Type information cache';
}

1;
