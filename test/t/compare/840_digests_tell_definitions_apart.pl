# The digests by which members compare their schemas tell similar definitions apart, and keep to
# the snapshot of the transaction that asks for them.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1)->found;
my $session = PlainSession->new($c->node(1));

# What the listing has on an object. Other majors see neither layout nor exact.
sub listed
{
	my ($object, $within_major) = @_;
	my $unseen = $within_major ? '' : ',layout,exact';

	return $session->must(qq(SELECT o::jsonb - '{objid$unseen}'::text[]
		FROM json_array_elements(quorum._schema_listing() -> 'objects') o
		WHERE o ->> 'object' = '$object'));
}

sub listed_after
{
	my ($sql, @what) = @_;

	$session->must("BEGIN; SET LOCAL client_min_messages = error; $sql");
	my $listed = listed(@what);
	$session->must('ROLLBACK');
	return $listed;
}

$c->ddl(q(CREATE ROLE kim; CREATE TABLE t (a int, b int); CREATE TABLE u (a int, b int);
	CREATE SCHEMA one; CREATE FUNCTION one.f(int) RETURNS int IMMUTABLE RETURN 1;
	CREATE SCHEMA two; CREATE FUNCTION two.f(int) RETURNS int IMMUTABLE RETURN 2;
	CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w; CREATE PUBLICATION p;
	CREATE TYPE base;
	CREATE FUNCTION base_in(cstring) RETURNS base STRICT LANGUAGE internal AS 'textin';
	CREATE FUNCTION base_out(base) RETURNS cstring STRICT LANGUAGE internal AS 'textout'));

# The object, a statement, and two things to put in the place of its %s. A fifth field says that
# only members of one major see the difference.
for (
	# The digests in the log lack these facts.
	[ 'view public.v', 'CREATE VIEW v AS SELECT %s AS n FROM t', '(a + 1) * 2', 'a + 1 * 2', 1 ],
	[ 'view public.v', 'CREATE VIEW v AS SELECT %s.a FROM t, u', 't', 'u', 1 ],
	[ 'view public.v', 'CREATE VIEW v AS WITH w AS %s (TABLE t) TABLE w', 'MATERIALIZED', '' ],
	[ 'function public.g()', 'CREATE FUNCTION g() RETURNS void BEGIN ATOMIC DELETE FROM %s t; END',
		'ONLY', '' ],
	[ 'table public.heir', 'CREATE TABLE heir () INHERITS (%s)', 't, u', 'u, t' ],
	[ 'server s', q(ALTER SERVER s OPTIONS (host '%s')), 'a b', 'ab' ],
	[ 'user mapping kim on server s',
		q(CREATE USER MAPPING FOR kim SERVER s OPTIONS (password '%s')), 'a', 'b' ],
	[ 'type public.base', 'CREATE TYPE base (INPUT = base_in, OUTPUT = base_out, %s)',
		'STORAGE = main', 'STORAGE = external' ],
	[ 'type public.base', q(CREATE TYPE base (INPUT = base_in, OUTPUT = base_out, DEFAULT = '%s')),
		'a', 'b' ],
	[ 'type public.pair', 'CREATE TYPE pair AS (a %s)', 'int', 'bigint' ],
	[ 'index public.i', 'CREATE INDEX i ON %s (a)', 't', 'u' ],
	[ 'statistics object public.st', 'CREATE STATISTICS st ON a, b FROM %s', 't', 'u' ],
	[ 'role kim', q(ALTER ROLE kim SET work_mem = '%s'), '1MB', '2MB' ],
	[ 'role kim', q(ALTER ROLE kim %s SET work_mem = '1MB'), 'IN DATABASE postgres', '' ],
	[ 'role kim', q(COMMENT ON ROLE kim IS '%s'), 'a', 'b' ],
	[ 'settings of all roles', q(ALTER ROLE ALL SET work_mem = '%s'), '1MB', '2MB' ],
	[ 'database postgres', q(ALTER DATABASE postgres SET search_path = '%s'), 'a b', 'ab' ],
	[ 'publication relation public.t in publication p', 'ALTER PUBLICATION p ADD TABLE t %s',
		'(a)', '(b)' ],
	[ 'publication relation public.t in publication p',
		'ALTER PUBLICATION p ADD TABLE t WHERE (%s)', 'a > 0', 'a > 1' ],
	[ 'default acl for role kim on tables',
		'ALTER DEFAULT PRIVILEGES FOR ROLE kim GRANT %s ON TABLES TO PUBLIC', 'SELECT', 'INSERT' ],
	$c->has_icu ? [ 'collation public.o', q(CREATE COLLATION o (provider = icu, locale = '%s')),
		'de', 'sv', 1 ] : (),

	# The digests in the log have these, which casts, qualifiers and other catalogs' rows show.
	[ 'table constraint k on public.t', 'ALTER TABLE t ADD CONSTRAINT k CHECK (a::%s > b)',
		'smallint', 'bigint' ],
	[ 'default value for public.t.a', 'ALTER TABLE t ALTER a SET DEFAULT %s.f(1)', 'one', 'two' ],
	[ 'index public.i', 'CREATE INDEX i ON t (%s.f(a))', 'one', 'two' ],
	[ 'view public.v', 'CREATE VIEW v AS SELECT %s.f(1)', 'one', 'two' ],
	[ 'type public.pair', q(CREATE TYPE pair AS (a int); COMMENT ON COLUMN pair.a IS '%s'), 'a',
		'b' ])
{
	my ($object, $sql, $this, $that, $within_major) = @$_;
	my ($first, $again, $other) =
	  map { listed_after(sprintf($sql, $_), $object, $within_major) } $this, $this, $that;

	ok($first ne '' && $first eq $again && $first ne $other, "$object: \"$this\" is not \"$that\"")
	  or diag("$first\n$again\n$other");
}

is(listed_after('ALTER TABLE t ADD c varchar(3) DEFAULT NULL', 'default value for public.t.c'), '',
	'DEFAULT NULL is no object, since a dump leaves it out');
is(listed_after(q(ALTER DATABASE postgres SET quorum.max_lease_time = '1h'), 'database postgres'),
	listed('database postgres'), 'nor does a setting of the conversion count');

# --- the snapshot ---

$c->ddl(q(CREATE TABLE kept (id serial PRIMARY KEY, n int DEFAULT 1);
	CREATE INDEX kept_n ON kept (n);
	COMMENT ON COLUMN kept.n IS 'n'; CREATE TYPE e AS ENUM ('a'); CREATE TYPE gone AS ENUM ();
	CREATE TABLE user_of_gone (g gone)));
my @objects = ('table public.kept', 'index public.kept_n', 'sequence public.kept_id_seq',
	'type public.e', 'role kim');

$session->must('BEGIN ISOLATION LEVEL REPEATABLE READ');
my %before = map { $_ => listed($_, 1) } @objects;
$c->ddl(q(ALTER TABLE kept RENAME n TO m; ALTER TABLE kept RENAME id TO key;
	ALTER TABLE kept ADD a int, ADD b int; ALTER TABLE kept INHERIT u;
	ALTER TYPE e ADD VALUE 'b'; ALTER ROLE kim SET work_mem = '3MB'; DROP TYPE gone CASCADE));
is(listed($_, 1), $before{$_}, "$_ is described as of the snapshot") for @objects;
like(listed('table public.user_of_gone'), qr/"definition": null/,
	'an object whose type has been dropped meanwhile gets no vote');
$session->must('COMMIT');
isnt(listed($_, 1), $before{$_}, "$_ has changed afterwards") for @objects;
is($session->must(q(SELECT string_agg(object, ', ') FROM quorum._schema_objects()
	WHERE coalesce(definition, digest) IS NULL)), '', 'otherwise every object has a digest');

done_testing();
