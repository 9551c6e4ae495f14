# The digests that a schema change puts into the log are the same on all majors, also where their
# catalogs or their printed SQL differ. Each major must get the values that are pinned here. With
# PGQ_MAJORS (test/lib/tools/majors.sh), members of those majors also try each statement.
use strict;
use warnings;

use File::Basename;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my @init = (init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ]);
my $c = QuorumCluster->new(nodes => 0);
my $n1 = $c->add_node(@init);

$c->add_node(install_path => dirname((split /=/)[1]), @init) for split ' ', $ENV{PGQ_MAJORS} // '';
$c->found;
$c->wait_until('the cluster has its version',
	sub { $c->ask($n1, q(SELECT quorum._version_at_least('1.4'))) eq 't' });
$c->ddl('CREATE TABLE t (a int PRIMARY KEY, b text, old int); CREATE TABLE new (a int, new int)');

# The digests of the newest listing, as one short value.
my $digests = q(SELECT left(md5(string_agg(d[1], ' ' ORDER BY d[1])), 8)
	FROM (SELECT statements FROM quorum._schema_log ORDER BY entry DESC LIMIT 1) s,
		regexp_matches(encode(statements, 'escape'), '(?:8:|9:\?)([0-9a-f]{8})', 'g') d);

my $number = 0;
while (my $line = <DATA>)
{
	my ($pinned, $sql) = $line =~ /^(\S+) (.*)/;

	$number++;
	$sql =~ s/\bNAME\b/o$number/g;
	$c->settle;

	# It is retried if no other member could try it in time.
	my @result;
	QuorumCluster::poll(sub { @result = $c->try_sql($n1, $sql); $result[0] !~ /55000|40001/ });
	is($result[0] ? $result[2] : $c->ask($n1, $digests), $pinned, $sql);
}

$c->settle;
is($n1->safe_psql($db, 'SELECT string_agg(detail, chr(10)) FROM quorum.verify() WHERE NOT same'),
	'', 'the comparison of schemas finds no difference either');

# A listing of the last release has its major's own digests, and is still understood.
my $old = QuorumCluster->new(nodes => 1, prefix => 'old');
my $member = $old->node(1);

$old->found(version => QuorumCluster::last_release());
$old->ddl('CREATE VIEW v AS SELECT a COLLATE ucs_basic FROM lower(current_user) new(a)');
$member->safe_psql($db, 'SET client_min_messages = error; ALTER EXTENSION pg_quorum UPDATE');
$old->wait_until('the version has risen',
	sub { $old->ask($member, q(SELECT quorum._version_at_least('1.4'))) eq 't' });
is($member->safe_psql($db, q(SELECT problem IS NULL FROM quorum._logged_results()
	WHERE label = 'view public.v')), 't', 'a member agrees with a listing of the last release');

done_testing();

__DATA__
4ece7973 CREATE TABLE NAME (v text COLLATE ucs_basic)
a0f5bd9f CREATE TABLE NAME (v text COLLATE "C", w text COLLATE "POSIX", n name)
f1976590 CREATE INDEX NAME ON t (b COLLATE ucs_basic)
b26472db CREATE DOMAIN NAME AS text COLLATE ucs_basic
4a17e9ee CREATE TYPE NAME AS RANGE (subtype = text, collation = ucs_basic)
5ed8f5e8 CREATE VIEW NAME AS SELECT b COLLATE ucs_basic AS b FROM t
4fbdef0a CREATE VIEW NAME AS SELECT new.a FROM t new
e0e2f0d2 CREATE VIEW NAME AS SELECT old.a, old.old, new.b FROM t old JOIN t new USING (a)
3eb083ea CREATE VIEW NAME AS SELECT a, new FROM new
5871fef6 CREATE VIEW NAME AS WITH old AS (SELECT a FROM t) SELECT a FROM old
09e52d20 CREATE VIEW NAME AS SELECT to_json(new) AS j, (SELECT max(a) FROM t new) AS m FROM t new
3cc960e1 CREATE VIEW NAME AS SELECT x FROM (SELECT 1) new(x), t new_1 FOR SHARE OF new_1
a6f455fa CREATE VIEW NAME AS SELECT 'new' AS old, 'old_1.' AS "new one" FROM generate_series(1, 2) old
e61e2d8c CREATE MATERIALIZED VIEW NAME AS SELECT old.a FROM t old WITH NO DATA
36b4b83a CREATE RULE NAME AS ON UPDATE TO new DO ALSO SELECT old.a, new.a, (SELECT 1 FROM t new)
2dfff33b CREATE FUNCTION NAME() RETURNS int RETURN (SELECT new.a FROM t new)
fdb4c157 CREATE VIEW NAME AS SELECT * FROM (VALUES (1), (2)) v(a) UNION VALUES (3) ORDER BY 1
d17c8384 CREATE VIEW NAME AS SELECT a AS json, b AS system_user FROM t json_table ORDER BY json
4ea10c81 CREATE VIEW NAME AS SELECT current_date AS d, current_user AS u, now() AT TIME ZONE 'UTC' AS z
b2bbfe6d CREATE VIEW NAME AS SELECT a + 1 AS a, count(*) OVER (ORDER BY a) AS n FROM t GROUP BY 1, t.a ORDER BY 1
faac3916 CREATE TABLE NAME (a pg_catalog.pg_settings[], b information_schema.sql_identifier, c regcollation)
1ede798c CREATE COLLATION NAME FROM ucs_basic
72cdf20f CREATE COLLATION NAME FROM "POSIX"
a33d0906 CREATE TABLE NAME (v text COLLATE o22 PRIMARY KEY)
