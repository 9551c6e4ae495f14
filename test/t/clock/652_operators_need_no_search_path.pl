# The operators and aggregates of the clock types work without quorum in the search_path, with
# indexes too, and objects that use them survive a join, a dump and pg_upgrade.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1);

$c->found;
my $n1 = $c->node(1);
my $STAMP = '2026-01-01T00:00:05Z/0@0';
$c->ddl(qq(
	CREATE TABLE t (id int PRIMARY KEY, h quorum.hlc CHECK (h > '2000-01-01T00:00:00Z/0\@0'), l quorum.lamport, v quorum.vclock);
	INSERT INTO t SELECT g, (timestamptz '2026-01-01 UTC' + g * interval '1 s')::quorum.hlc, g, format('{a:%s}', g)::quorum.vclock
	FROM generate_series(1, 9) g;
	CREATE INDEX ON t (id) WHERE l > '3';
	CREATE VIEW recent AS SELECT count(*), max(h), min(l), vclock_merge(v) FROM t WHERE h > '$STAMP' AND h + interval '1 s' > h AND v \@> '{a:1}'));
my $RECENT = '4|2026-01-01T00:00:09.000000Z/0@0|6|{a:9}';

sub with_indexes
{
	my ($node, $where) = @_;
	my %values = (h => "'$STAMP'", l => "'5'", v => "'{a:5}'");

	is($node->safe_psql($db, 'TABLE recent'), $RECENT, "a view works $where");
	for my $method (qw(btree hash brin))
	{
		for my $column ($method eq 'brin' ? qw(h l) : qw(h l v))
		{
			my %counts = ("$column = $values{$column}" => 1, "$column IN ($values{$column}, $values{$column})" => 1);
			my $sql = '';

			%counts = (%counts, "$column > $values{$column}" => 4, "$values{$column} >= $column" => 5,
				"$column BETWEEN $values{$column} AND $values{$column}" => 1) if $method ne 'hash' && $column ne 'v';
			$sql .= "EXPLAIN SELECT FROM copy WHERE $_; SELECT count(*) FROM copy WHERE $_;" for sort keys %counts;
			my $out = $node->safe_psql($db, "CREATE TEMP TABLE copy AS TABLE t; CREATE INDEX ON copy USING $method ($column); SET enable_seqscan = off; $sql");
			is(join(' ', $out =~ /(Index Cond|^\d+$)/mg), join(' ', map { "Index Cond $counts{$_}" } sort keys %counts),
				"conditions on $column use $method $where");
		}
	}
}

with_indexes($n1, 'on the founder');
is($n1->safe_psql($db, q(
	SELECT count(*) FILTER (WHERE copy.oid IS NULL) || ' of ' || count(*) FROM pg_operator o JOIN pg_type d ON d.typbasetype = o.oprleft
	LEFT JOIN pg_operator copy ON (copy.oprname, copy.oprleft, copy.oprresult, copy.oprnamespace) = (o.oprname, d.oid, o.oprresult, 'pg_catalog'::regnamespace)
	WHERE o.oprnamespace = 'quorum'::regnamespace)) =~ s/ of [1-9]\d*//r, 0, 'every operator is found');
is($n1->safe_psql($db, "SELECT count(*) FROM t WHERE (h, id) > ('$STAMP', 4)"), 5, 'rows are compared');
is($n1->safe_psql($db, q(SELECT max(h) - min(h), pg_typeof(max(h)), pg_typeof(interval '1 s' + min(h) - interval '1 s') FROM t)),
	'00:00:08|quorum.hlc|quorum.hlc', 'results have the type itself');
for my $join (qw(Hash Merge))
{
	my $query = 'SELECT count(*) FROM t a JOIN t b USING (h, l, v)';

	like($n1->safe_psql($db, "SET enable_nestloop = off; SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_${join}join = on; EXPLAIN $query; $query"),
		qr/$join Join.*^9$/ms, "$join joins");
}
like($n1->safe_psql($db, 'CREATE TEMP TABLE copy AS SELECT h FROM t, generate_series(1, 100); CREATE INDEX ON copy (h); EXPLAIN SELECT max(h) FROM copy'),
	qr/Index Only Scan Backward/, 'max() uses an index');
unlike($n1->safe_psql($db, "CREATE TEMP TABLE parts (h quorum.hlc) PARTITION BY RANGE (h);
	CREATE TEMP TABLE early PARTITION OF parts FOR VALUES FROM (MINVALUE) TO ('$STAMP'); CREATE TEMP TABLE late PARTITION OF parts DEFAULT;
	EXPLAIN SELECT FROM parts WHERE h > '$STAMP'"), qr/early/, 'partitions are pruned');
unlike($n1->safe_psql($db, "SET search_path = public, quorum; EXPLAIN VERBOSE SELECT max(h), min(l) FROM t WHERE h > '$STAMP' AND v = v AND l <> l"),
	qr/operand/, 'with the search_path, a statement gets the operators of schema quorum');

my $n2 = $c->add_node;
$n2->start;
$n2->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n2);
$c->settle;
is($n2->safe_psql($db, 'TABLE recent'), $RECENT, 'a view works after a join');
$c->schemas_equal('and the schemas are equal');

my $plain = $c->add_node;
my $dump = "$PostgreSQL::Test::Utils::tmp_check/dump.sql";
$plain->start;
command_ok([ 'pg_dump', '-f', $dump, '-d', $n1->connstr($db) ], 'a dump is made');
command_ok([ 'psql', '-X', '-v', 'ON_ERROR_STOP=1', '-f', $dump, '-d', $plain->connstr($db) ], 'and restored');
is($plain->safe_psql($db, 'TABLE recent'), $RECENT, 'a view works after that');
$plain->stop;

my $upgraded = $c->add_node;
my $bin = `pg_config --bindir` =~ s/\n//r;
($bin) = grep { -x "$_/pg_upgrade" } split(/:/, $ENV{PATH}), $bin;
chdir $PostgreSQL::Test::Utils::tmp_check;
command_ok([ "$bin/pg_upgrade", '--no-sync', '-b', $bin, '-B', $bin, '-d', $plain->data_dir, '-D', $upgraded->data_dir,
	'-s', $upgraded->host, '-p', $plain->port, '-P', $upgraded->port ], 'pg_upgrade succeeds');
$upgraded->start;
with_indexes($upgraded, 'after pg_upgrade');

done_testing();
