# The hooks of other extensions see each COPY, whether PostgreSQL runs it or we do.
#
# Set-up: shared_preload_libraries, with pg_stat_statements before and after pg_quorum.
# Set-up: quorum.max_entry_size, so that a few rows make a long statement.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.max_entry_size = 64kB\nshared_preload_libraries = 'pg_stat_statements, pg_quorum'\n");
$c->node(2)->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum, pg_stat_statements'");
$c->found;

my $ROWS = 1500;
my %tables = (
	plain => 'v int',
	numbered => 'id serial PRIMARY KEY, v int',
	identified => 'id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int',
	referring => 'v int REFERENCES parent',
	numbered_referring => 'id serial PRIMARY KEY, v int REFERENCES parent');

$c->ddl(join ';', 'CREATE EXTENSION pg_stat_statements; CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (1)',
	map { "CREATE TABLE $_ ($tables{$_})" } sort keys %tables);

for my $table (sort keys %tables)
{
	my $copy = "COPY $table (v) FROM STDIN";

	for my $node ($c->nodes)
	{
		$node->safe_psql('postgres', "$copy;\n" . "1\n" x $ROWS . "\\.\n");
		is($c->ask($node, "SELECT calls, rows, wal_records > 0 FROM pg_stat_statements WHERE query = '$copy'"), "1|$ROWS|t",
			"$table is counted on " . $node->name);
		$c->settle;
	}
	$c->tables_equal($table, "the members agree on $table");
}

done_testing();
