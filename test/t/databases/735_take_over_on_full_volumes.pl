# When the volumes of all members are full, a new writer takes over all databases, and the
# statements that free space work in them (as 572_freeing_space_on_full_volumes.pl shows for the
# home database).
#
# Set-up: autovacuum = off, so that only the test takes and frees space.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', faults => 1, conf => "autovacuum = off\n")->ready_made;
my $first = $c->writer;
my $app = $c->in('app');

sub fill_all
{
	$c->no_fault($_, 'volume') for $c->alive;
	$c->wait_until($_->name . ' has its reserve', sub { (-s $_->data_dir . '/pg_quorum/pgsql_tmp.reserve' // 0) == 32 << 20 }) for $c->alive;
	$c->fill_volume($_) for $c->alive;
}

# PostgreSQL removes this file when a catalog has been vacuumed. The next connection to that database must write the file, or fails.
sub forget_caches { unlink grep { !m{/base/5/} } glob $_[0]->data_dir . '/base/*/pg_internal.init'; }

# The writer can change, since no member is fit. A client would then repeat its statement.
sub works
{
	my ($database, $sql, $what) = @_;
	my ($state, $err);

	QuorumCluster::poll(sub {
		($state, undef, $err) = $c->in($database)->try_sql($c->writer($c->alive), $sql);
		$state !~ /^(?:08007|25006|57P01)$/;
	});
	is($state, '', $what) or diag($err);
}

$first->safe_psql('postgres', 'CREATE DATABASE app');
$app->ddl(join ';', 'CREATE UNLOGGED TABLE scratch (v int)', map { "CREATE TABLE $_ AS SELECT repeat('x', 1000) FROM generate_series(1, 500)" } qw(a b));
$first->safe_psql('postgres', 'CREATE DATABASE old TEMPLATE app');
$c->settle;

forget_caches($_) for $c->nodes;
fill_all();
$c->kill9($first);

my $writer = $c->writer($c->alive);
my ($reader) = grep { $_ != $writer } $c->alive;

forget_caches($reader);
$c->fill_volume($reader);
works('app', 'DROP TABLE IF EXISTS a', 'the next writer drops a table of a further database, which the reader cannot enter');
$app->comes_to_be($_, q(SELECT to_regclass('a') IS NULL), 't', 'and so does ' . $_->name) for $c->alive;

fill_all();
works('app', 'TRUNCATE b', 'TRUNCATE works in a further database');
$app->comes_to_be($_, 'SELECT count(*) FROM b', 0, 'also on ' . $_->name) for $c->alive;

fill_all();
works('postgres', 'DROP DATABASE IF EXISTS old', 'DROP DATABASE works');
$c->comes_to_be($_, q(SELECT count(*) FROM pg_database WHERE datname = 'old'), 0, 'and reaches ' . $_->name) for $c->alive;

$c->no_fault($_, 'volume') for $c->nodes;
$c->restart($first);
$c->databases_equal('the former writer catches up');

done_testing();
