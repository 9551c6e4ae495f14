# The views and checks that administrators poll stay cheap when a database has many objects. The
# test looks at plans and counts rows, and measures no time.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $tables = 300;
my $c = QuorumCluster->new(nodes => 1)->found;
my $node = $c->node(1);

sub sql { return $node->safe_psql($QuorumCluster::DB, $_[0]); }

# ---------- JIT ----------

sub is_compiled
{
	return sql("SET jit = on; SET jit_above_cost = 0; EXPLAIN SELECT * FROM $_[0]") =~ /^JIT:/m;
}

SKIP:
{
	skip 'this server has no JIT', 3 unless sql('SET jit = on; SELECT pg_jit_available()') eq 't';

	sql('CREATE VIEW own_health AS SELECT * FROM quorum.health; CREATE VIEW own_types AS SELECT oid FROM pg_type WHERE typlen > 0');
	my @views = split /\n/, sql(q(SELECT viewname FROM pg_views WHERE schemaname = 'quorum'));

	is(join(' ', grep { is_compiled("quorum.$_") } @views), '', 'no view of the extension is compiled');
	ok(!is_compiled('own_health'), 'nor is a view that reads one');
	ok(is_compiled('own_types'), 'other queries are');
}

# ---------- check_database() ----------

sql(q(CREATE TABLE audit (id int PRIMARY KEY); SELECT quorum.remove_table('audit');
	CREATE FUNCTION log_it() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit SELECT count(*) FROM Audit; RETURN NULL; END'));
sql(join "\n", 'BEGIN;', (map { "CREATE TYPE e$_ AS ENUM ('a'); CREATE TABLE t$_ (id int PRIMARY KEY, e e$_);" } 1 .. $tables),
	'CREATE TRIGGER logs AFTER INSERT ON t1 EXECUTE FUNCTION log_it(); COMMIT');

# The planner's choices differ with and without statistics.
for my $when ('before', 'after')
{
	my (undef, $found, $plans) = $c->try_sql($node, q(LOAD 'auto_explain';
		SET auto_explain.log_min_duration = 0; SET auto_explain.log_nested_statements = on; SET auto_explain.log_level = notice;
		SET auto_explain.log_analyze = on; SET auto_explain.log_timing = off;
		SELECT object, problem FROM quorum.check_database()));
	my $rows = 0;

	$rows += ($1 + 1) * $2 while $plans =~ /actual rows=([\d.]+) loops=(\d+)/g;
	cmp_ok($rows, '>', $tables, "$when ANALYZE: the plans are logged");
	cmp_ok($rows, '<', 400 * $tables, "$when ANALYZE: check_database() does not read each table for each other one");
	is(scalar(() = $found =~ /^trigger logs on public.t1\|mentions table public.audit/mg), 1, "$when ANALYZE: it finds the trigger, once");
	like($found, qr/^types\|.*public\.e$tables\b/m, "$when ANALYZE: and the types");
	sql('ANALYZE');
}

done_testing();
