# A member whose schema differs only in comments, privileges, options, plain indexes and the like
# is corrected in place. It is not rebuilt, goes on serving, and stays the writer.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that a rebuild would be
# due quickly.
# Set-up: quorum.auto_repair, which is off while the differences are made.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', conf => "quorum.auto_repair_delay = 1\n"
	  . "quorum.schema_check_interval = 2\nquorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my ($home, $app) = map { $c->in($_) } 'postgres', 'app';
my $DIFFERENCES = q(SELECT count(*) FROM quorum._compare_schemas());
my $METHODS = q(SELECT string_agg(DISTINCT method || ' ' || outcome, ', ') FROM quorum.repairs);

my $TABLES = q{
	CREATE TABLE t (id int PRIMARY KEY, v int, "it's" text) WITH (fillfactor = 80);
	INSERT INTO t SELECT i, i FROM generate_series(1, 100) i;
	CREATE INDEX t_v ON t (v) WITH (fillfactor = 70) WHERE v > 0;
	CREATE INDEX t_kept ON t (v, id);
	CREATE INDEX t_other ON t (id, v);
	CREATE UNIQUE INDEX t_unique ON t (v);
	CREATE STATISTICS t_stats ON id, v FROM t; CREATE STATISTICS t_more (mcv) ON id, v FROM t;
	CREATE FUNCTION f(int) RETURNS int RETURN 1;
	CREATE VIEW report AS SELECT id FROM t;
	CREATE SEQUENCE numbers; GRANT USAGE ON SEQUENCE numbers TO clerk;
	COMMENT ON TABLE t IS 'it''s 100% \ mine';
	COMMENT ON INDEX t_v IS 'partial';
	GRANT SELECT ON t TO clerk WITH GRANT OPTION; GRANT UPDATE (v) ON t TO clerk;
	REVOKE EXECUTE ON FUNCTION f FROM PUBLIC;
	ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO clerk;};

$c->ddl(q(CREATE ROLE clerk LOGIN PASSWORD 'secret' IN ROLE pg_monitor; CREATE ROLE guest;
	GRANT CREATE ON DATABASE postgres TO clerk;
	ALTER ROLE clerk SET search_path = "$user", public;
	GRANT EXECUTE ON FUNCTION pg_ls_dir(text) TO clerk));
$n1->safe_psql('postgres', 'CREATE DATABASE app');
$_->ddl($TABLES) for $home, $app;

# Makes the member differ, and waits until a comparison has found that. A session may not
# change a replicated table on one member, so this takes the way of the corrections.
sub differ
{
	my ($in, $node, $sql) = @_;

	set_on($c, $node, 'quorum.auto_repair' => 'off');
	$c->wait_until('it has the setting',
		sub { $c->ask($node, 'SHOW quorum.auto_repair') eq 'off' });
	$in->only_on($node,
		"SELECT quorum._run_locally(\$q\$SET LOCAL search_path = public; $sql\$q\$)");
	$c->wait_until('the difference is found', sub { $in->ask($node, $DIFFERENCES) });
	set_on($c, $node, 'quorum.auto_repair' => 'on');
}

sub is_corrected
{
	my ($in, $node, $what) = @_;

	$in->comes_to_be($node, "$DIFFERENCES UNION ALL SELECT count(*) FROM quorum.index_job
		UNION ALL SELECT count(*) FROM pg_class WHERE relname = 't_v' AND reloptions IS NOT NULL",
		"0\n0\n1", "$what: no difference is left", 120);
	$in->schemas_equal("$what: the schemas are equal");
}

my $kept = $c->ask($n1, q(SELECT 't_kept'::regclass::oid));

differ($home, $n1, q{
	COMMENT ON TABLE t IS NULL; COMMENT ON COLUMN t."it's" IS 'stray';
	COMMENT ON CONSTRAINT t_pkey ON t IS 'stray'; COMMENT ON INDEX t_unique IS 'stray';
	COMMENT ON ROLE guest IS 'stray'; COMMENT ON SCHEMA public IS 'stray';
	REVOKE GRANT OPTION FOR SELECT ON t FROM clerk; REVOKE UPDATE (v) ON t FROM clerk;
	GRANT SELECT, UPDATE ON t, numbers TO guest; GRANT EXECUTE ON FUNCTION f TO PUBLIC;
	GRANT CREATE ON DATABASE postgres TO guest;
	REVOKE EXECUTE ON FUNCTION pg_ls_dir(text) FROM clerk;
	ALTER DEFAULT PRIVILEGES IN SCHEMA public REVOKE SELECT ON TABLES FROM clerk;
	ALTER VIEW report OWNER TO guest;
	ALTER TABLE t RESET (fillfactor), SET (autovacuum_enabled = off), ALTER v SET STATISTICS 7,
		ALTER v SET (n_distinct = 5), ALTER "it's" SET STORAGE MAIN, CLUSTER ON t_kept;
	ALTER INDEX t_kept SET (fillfactor = 50);
	DROP INDEX t_v; DROP STATISTICS t_stats;
	ALTER ROLE clerk CREATEDB PASSWORD 'other' VALID UNTIL '2001-01-01'; ALTER ROLE clerk RESET ALL;
	ALTER ROLE guest SET work_mem = '7MB'; REVOKE pg_monitor FROM clerk; GRANT clerk TO guest;
	GRANT SET ON PARAMETER log_statement TO guest; ALTER STATISTICS t_more SET STATISTICS 5;
	ALTER DATABASE postgres SET statement_timeout = '1h'});
is_corrected($home, $n1, 'the writer');
is($c->ask($n1, q(SELECT 't_kept'::regclass::oid)), $kept,
	'an index is not replaced for its options');

differ($app, $n3, q(COMMENT ON VIEW report IS 'stray'; GRANT INSERT ON t TO guest; DROP INDEX t_v));
is_corrected($app, $n3, 'a reader, in a further database');

# --- a correction that has to wait ---

my $holder = $c->session($n2);

set_on($c, $n2, 'quorum.auto_repair' => 'off');
$c->wait_until('it has the setting', sub { $c->ask($n2, 'SHOW quorum.auto_repair') eq 'off' });
$c->only_on($n2, 'ALTER VIEW report SET (security_barrier)');
$holder->query_safe('BEGIN; SELECT count(*) FROM report');
set_on($c, $n2, 'quorum.auto_repair' => 'on');
obstacle_is($c, $n2, qr/view public.report has to be corrected in place/,
	'a lock leads to no rebuild');
$holder->quit;
is_corrected($home, $n2, 'after the lock');

# --- a difference that keeps coming back ---

for (1 .. 3)
{
	differ($home, $n2, q(COMMENT ON FUNCTION f IS 'again'));
	$c->wait_until('it is corrected', sub { $c->ask($n2, $DIFFERENCES) eq '0' });
}
$c->only_on($n2, q(COMMENT ON FUNCTION f IS 'again'));
obstacle_is($c, $n2, qr/corrected three times/,
	'a difference that keeps coming back needs a person');
$c->only_on($n2, 'COMMENT ON FUNCTION f IS NULL');

# The corrected objects are the cluster's, so their statements reach all members.
$c->ddl('DROP STATISTICS t_stats; DROP INDEX t_v');
$c->schemas_equal('statements on corrected objects are replicated');

$c->comes_to_be($n1, $METHODS, 'alter repaired', 'the history has only corrections in place');
unlike(slurp_file($n1->logfile) =~ s/.*CREATE DATABASE app//sr,
	qr/hands over|ceased to be the writer/, 'the writer has stayed');

# --- a difference that matters ---

my $seen = last_repair($c, $n1);

differ($home, $n3, q(COMMENT ON TABLE t IS 'stray'; DROP INDEX t_unique));
like(next_repair($c, $n3, $seen), qr/^rebuild\|repaired/, 'a missing unique index needs a rebuild');

done_testing();
