# Functions and event triggers may run statements and change settings in the middle of a schema
# statement, since the members compare its result.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1)->found;
my $node = $c->node(1);

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE TABLE other (id int REFERENCES t);
	CREATE ROLE kim; GRANT CREATE ON SCHEMA public TO kim; CREATE MATERIALIZED VIEW one AS SELECT 1;
	CREATE FUNCTION runs(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 1; END';
	CREATE FUNCTION moves() RETURNS int STABLE LANGUAGE sql AS $$SELECT length(set_config('TimeZone', 'Asia/Tokyo', true))$$;
	CREATE FUNCTION starts() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN EXECUTE coalesce(current_setting('app.start', true), ''); END$$;
	CREATE EVENT TRIGGER starts ON ddl_command_start WHEN TAG IN ('CREATE VIEW', 'CREATE MATERIALIZED VIEW', 'CREATE TABLE AS') EXECUTE FUNCTION starts()));
my $trigger = $node->safe_psql($db, q(SELECT min(tgname) FROM pg_trigger WHERE tgrelid = 'other'::regclass AND tgconstraint <> 0));
my $column = 'n0';

# A setting has the nested statement, since the outer one must not mention what that creates.
sub midway { return "SET app.start = ''; SET app.nested = '$_[0]'; ALTER TABLE t ADD " . $column++ . " int DEFAULT runs(current_setting('app.nested'))" }

my @statements = (
	(map { midway($_) } 'CREATE TABLE log (id serial PRIMARY KEY)', 'CREATE INDEX ON other (id)', 'GRANT SELECT ON other TO kim',
		'COMMENT ON TABLE other IS NULL', 'CREATE SEQUENCE numbers', 'CREATE VIEW others AS TABLE other'),
	q(SET app.start = ''; CREATE MATERIALIZED VIEW fresh AS SELECT runs('REFRESH MATERIALIZED VIEW public.one')),
	q(SET app.start = 'SET LOCAL DateStyle = German'; CREATE VIEW dated AS SELECT 1),
	q(SET app.start = 'SET LOCAL ROLE kim'; CREATE VIEW kims AS SELECT 1),
	q(SET app.start = 'SET LOCAL TimeZone = 9'; CREATE MATERIALIZED VIEW timeless AS SELECT 1),
	q(SET app.start = 'SET LOCAL TimeZone = 9'; CREATE TABLE made AS SELECT timestamptz '2020-01-01'),
	qq(ALTER TABLE other DISABLE TRIGGER "$trigger"),
	(map { midway($_) } 'ALTER TABLE other ADD b int', 'CREATE TABLE twin (LIKE t)', 'CREATE VIEW whole AS TABLE t', 'REVOKE SELECT ON other FROM kim'),
	'ALTER TABLE t ADD c int DEFAULT moves(), ADD d int',
	q(SET app.start = 'SET LOCAL standard_conforming_strings = off'; CREATE VIEW escaped AS SELECT 'a\tb'),
	q(SET app.start = 'SET LOCAL TimeZone = 9'; SET TimeZone = 1; CREATE MATERIALIZED VIEW timed AS SELECT timestamptz '2020-01-01'));

is(($c->try_sql($node, $_))[0], '', "accepted: $_") for @statements;
is($node->safe_psql($db, q(SELECT count(*) > 0 FROM quorum._schema_log
	WHERE position('_check_result' IN statements) > 0)), 't', 'results are sent');

done_testing();
