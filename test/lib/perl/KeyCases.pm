# KeyCases - tables whose certification keys could differ between members, for
# 192_keys_are_equal_on_all_majors.pl on one major and 044_majors.pl on several.
package KeyCases;

use strict;
use warnings;

use LogRecords;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;

# In a schema whose name is a keyword from PostgreSQL 16 on.
my $SCHEMA = q(
	CREATE SCHEMA "system_user";
	SET search_path = "system_user", public;
	CREATE EXTENSION IF NOT EXISTS citext SCHEMA public;
	CREATE EXTENSION IF NOT EXISTS ltree SCHEMA public;
	CREATE FUNCTION "json_query"() RETURNS int RETURN 1;
	CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
	CREATE TYPE "json_table" AS ENUM ('a', 'b');
	CREATE TYPE blurred_pair AS (k text COLLATE nocase);
	CREATE TABLE blurred (k text COLLATE nocase PRIMARY KEY, n int DEFAULT 0);
	CREATE TABLE nested (p blurred_pair UNIQUE, a text[] COLLATE nocase UNIQUE);
	CREATE TABLE doc ("json" jsonb);
	CREATE UNIQUE INDEX ON doc (("json"->>'id'));
	CREATE TABLE fields (j jsonb);
	CREATE UNIQUE INDEX ON fields ((j->>'a'));
	CREATE UNIQUE INDEX ON fields ((j->>'b'));
	CREATE TABLE account (id int PRIMARY KEY, "system_user" text UNIQUE);
	CREATE TABLE live (name text, at timestamptz);
	CREATE UNIQUE INDEX ON live (name) WHERE (at AT TIME ZONE 'UTC') IS NULL AND name NOT IN ('a', 'b');
	CREATE TABLE mail (address text COLLATE "und-x-icu");
	CREATE UNIQUE INDEX ON mail (trim(lower(address)));
	CREATE TABLE summed (address text COLLATE "und-x-icu");
	CREATE UNIQUE INDEX ON summed (md5(lower(address)));
	CREATE TABLE login (name citext PRIMARY KEY);
	CREATE TABLE path (p ltree UNIQUE);
	CREATE TABLE letter (c "char" PRIMARY KEY, cs "char"[] UNIQUE);
	CREATE TABLE object (rel regclass PRIMARY KEY, others regclass[] UNIQUE);
	CREATE TABLE measured (f float8);
	CREATE TABLE typed (b bool, by bytea, ch char(3), d date, f4 float4, f8 float8, net inet, i2 int2, i8 int8, iv interval,
		j jsonb, mac macaddr, nm name, n numeric, o oid, lsn pg_lsn, t time, ts timestamp, tz timestamptz, ttz timetz, u uuid,
		v varchar, x xid8, a int[], r numrange, mr int4multirange, e "json_table", h quorum.hlc,
		PRIMARY KEY (b, by, ch, d, f4, f8, net, i2, i8, iv, j, mac, nm, n, o, lsn, t, ts, tz, ttz, u, v, x, a, r, mr, e, h));
	CREATE SEQUENCE "merge_action";
	CREATE TABLE merged (rel regclass PRIMARY KEY, other regclass, kind "json_table", n quorum.counter);
	SELECT quorum.add_table('merged', asynchronous => true);
	RESET search_path;
);

# A table, a row, and one that cannot be there beside it. U+A7CB has a lower case from Unicode 16 on.
our @ROWS = (
	[ blurred => q(('Crème')), q(('crème')) ],
	[ nested => q((ROW('Ab'), '{Cd}')), q((ROW('aB'), NULL)) ],
	[ doc => q(('{"id": 1}')), q(('{"id": 1, "more": 2}')) ],
	[ fields => q(('{"a": 1, "b": 2}')), q(('{"b": 2}')) ],
	[ account => q((1, 'kim')), q((2, 'kim')) ],
	[ live => q(('kim')), q(('kim')) ],
	[ mail => q((U&'Kim\A7CB')), q((U&' kIM\A7CB')) ],
	[ summed => q((U&'Kim\A7CB')), q((U&'kIM\A7CB')) ],
	[ login => q(('Kim')), q(('kIM')) ],
	[ path => q(('a.b')), q(('a.b')) ],
	[ letter => q(('\351', '{"\\\\351"}')), q(('\351', NULL)) ],
	[ object => q(('doc', '{doc,mail}')), q(('doc', NULL)) ],
	[ typed => (q((true, '\xff', 'é', '2026-01-01', 'NaN', '-0', '::1', -1, -1, '1 day', '{"é": 1.0}', '00:11:22:33:44:ff', 'é', 1.50,
		4000000000, '1/F', '12:00', '2026-01-01', '2026-01-01+00', '12:00+01', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 'é', '7',
		'{1,NULL}', '[1.5,2]', '{[1,3]}', 'b', '2026-01-01 00:00:00+00/1@1'))) x 2 ],
);

my $markers = 0;

# The statements that create the tables. What the cluster cannot have is taken out of the cases.
sub schema
{
	my ($c) = @_;

	@ROWS = grep { $_->[0] !~ /^(?:blurred|nested|mail|summed)$/ } @ROWS if $c->skips_icu('keys under collations');
	return $c->icu_or_c($SCHEMA);
}

sub in_schema { return qq(SET client_encoding = UTF8; SET search_path = "system_user", public; $_[0]); }

# Commits the statement, and reads the exclusive keys of its entry from the member's
# log (src/entry/writeset.h). The marker is found in a notification.
sub keys_of
{
	my ($node, $sql) = @_;
	my $marker = 'marker ' . ++$markers . '.';

	$node->safe_psql($db, in_schema("BEGIN; $sql; NOTIFY keys, '$marker'; COMMIT"));
	for my $bytes (map { slurp_file($_) } glob $node->data_dir . '/pg_quorum/log/log-*')
	{
		my $found = rindex $bytes, $marker;

		next if $found < 0;
		my $at = LogRecords::around(\$bytes, $found)->{at};
		my @keys = map { [ unpack 'Q<V', substr $bytes, $at + 96 + 12 * $_, 12 ] } 0 .. unpack('V', substr $bytes, $at + 76, 4) - 1;

		return join ' ', map { sprintf '%016x', $_->[0] } grep { $_->[1] & 1 } @keys;
	}
	die "no entry has $marker";
}

# The keys of each table's first row, of a computed NaN, and of names. It leaves the tables empty.
sub all_keys
{
	my ($c, $node) = @_;
	my %keys;

	$c->settle;
	$keys{ $_->[0] } = keys_of($node, "INSERT INTO $_->[0] VALUES $_->[1]; DELETE FROM $_->[0]") for @ROWS;
	$keys{measured} = keys_of($node, q(INSERT INTO measured VALUES ('inf'::float8 - 'inf'), ('NaN'); DELETE FROM measured));
	$keys{names} = keys_of($node, q(ALTER FUNCTION "json_query"() COST 1; ALTER TYPE "json_table" OWNER TO CURRENT_USER));
	$keys{sequence} = keys_of($node, q(ALTER SEQUENCE "merge_action" RESTART));
	return \%keys;
}

# The statements run on $late before it has applied what $first does. Returns their SQLSTATEs.
sub unseen
{
	my ($c, $first, $late, @statements) = @_;
	my $no_replay = 'SET quorum.replay = off';

	$c->settle;
	$c->hold_apply($late, 'on');
	$first->();
	my @runs = map {
		my $run = { err => '' };

		$run->{psql} = IPC::Run::start([ 'psql', '-XqAt', '-v', 'VERBOSITY=verbose', '-d', $late->connstr($db), '-c', $no_replay, '-c', $_ ],
			'>', \$run->{out}, '2>', \$run->{err});
		$run;
	} @statements;
	# One that is not refused waits for the apply worker.
	QuorumCluster::poll(sub { !grep { $_->{psql}->pumpable && $_->{psql}->pump_nb && $_->{err} !~ /ERROR/ } @runs });
	$c->hold_apply($late, 'off');
	$_->{psql}->finish for @runs;
	$c->settle;
	return map { $_->{err} =~ /ERROR:\s+(\w{5})/ ? $1 : '' } @runs;
}

# Certification alone keeps duplicates out, and increments from being lost.
sub rows_conflict
{
	my ($c, $early, $late) = @_;
	my @others = (sprintf "UPDATE blurred SET n = n + 1 WHERE k = '%s'", $c->has_icu ? 'COUNT' : 'count');
	my @what = ((map { "a duplicate in $_->[0]" } @ROWS), 'a lost update');

	$c->settle;
	$early->safe_psql($db, in_schema(q(INSERT INTO blurred VALUES ('count'))));
	my @states = unseen($c, sub { $early->safe_psql($db, in_schema(join ';', (map { "INSERT INTO $_->[0] VALUES $_->[1]" } @ROWS), @others)) },
		$late, map { in_schema($_) } (map { "INSERT INTO $_->[0] VALUES $_->[2]" } @ROWS), @others);

	is(shift @states, '40001', $late->name . ' after ' . $early->name . ": $_ is refused") for @what;
	my $digests = in_schema(join ';', map { "SELECT quorum.table_digest('$_->[0]')" } @ROWS);
	is($late->safe_psql($db, $digests), $early->safe_psql($db, $digests), 'the digests of their rows are equal');
	$early->safe_psql($db, in_schema(join ';', 'DELETE FROM blurred', (map { "DELETE FROM $_->[0]" } @ROWS)));
}

# Asynchronous changes are text, in which names are quoted as their writer's major does.
sub changes_merge
{
	my ($c, $first, $second) = @_;

	$first->safe_psql($db, in_schema(q(INSERT INTO merged VALUES ('doc', 'doc', 'a', 1))));
	$c->merged;
	$second->safe_psql($db, in_schema(q(UPDATE merged SET other = 'mail', n = n + 1)));
	$c->merged;
	is($_->safe_psql($db, in_schema('SELECT *, (SELECT count(*) FROM quorum.conflicts) FROM merged')), 'doc|mail|a|2|0',
		$_->name . ' has merged names without a conflict') for $first, $second;
	$first->safe_psql($db, in_schema('DELETE FROM merged'));
	$c->merged;
}

1;
