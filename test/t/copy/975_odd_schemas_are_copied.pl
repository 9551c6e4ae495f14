# Schemas that a dump and restore does not reproduce, through a join and a rebuild. Each database
# has one case. With PGQ_MAJORS (make check-upgrade), the copies also go to the newer majors.
#
# Set-up: shared_preload_libraries and auto_explain.log_min_duration, as a setting of another
# extension that only superusers may change.
use strict;
use warnings;

use Copying;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 0, databases => 'all',
	conf => "shared_preload_libraries = 'pg_quorum, auto_explain'\n"
	  . "auto_explain.log_min_duration = '1h'\n");
my $has_icu = `pg_config --configure` =~ /--with-icu/ || QuorumCluster::major() >= 16
  && `pg_config --configure` !~ /--without-icu/;

# PostgreSQL 15 stores an ICU locale as it is given, and later majors as a language tag.
my $n1 = $c->add_node(init => [ extra => [ '--encoding=UTF8', '--locale=C', $has_icu
	  ? ('--locale-provider=icu', '--icu-locale=en_US') : () ] ]);

sub script
{
	return "SET application.script = \$script\$$_[0]\$script\$; CREATE EXTENSION any_script;";
}

$c->restart($n1);
$n1->safe_psql($db, 'CREATE DATABASE renamed TEMPLATE template0'
	  . ($has_icu ? q( ICU_LOCALE 'de@collation=phonebook') : ''));
$n1->safe_psql($db, 'CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster()');
$c->wait_for_leader;
$n1->safe_psql($db, 'SELECT quorum.add_database()');
$c->writer;

# PostGIS refuses in this way to be installed while pgaudit.log is set.
$n1->safe_psql($db,
	'SET auto_explain.log_min_duration = -1; CREATE SCHEMA gis; SET search_path = gis;' . script(q(
	DO $$ BEGIN ASSERT current_setting('auto_explain.log_min_duration') = '-1', )
	  . q('turn it off'; END $$;
	CREATE TYPE shape AS (x int); CREATE TABLE reference (id int PRIMARY KEY))) . q(
	CREATE TABLE place (id int PRIMARY KEY, at shape); INSERT INTO place VALUES (1, ROW(1))));

# Another extension may need the very setting that the server has.
$n1->safe_psql('renamed', 'CREATE SCHEMA licensed; SET search_path = licensed;' . script(q(
	DO $$ BEGIN ASSERT current_setting('auto_explain.log_min_duration') = '1h', )
	  . q('turn it on'; END $$;
	CREATE TABLE license (id int PRIMARY KEY))));

$c->ddl(q(
	DROP SCHEMA public CASCADE; CREATE SCHEMA public;
	COMMENT ON SCHEMA public IS 'standard public schema';
	CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);

	CREATE VIEW "Loop" AS SELECT 1 AS n, 'a'::varchar(3) COLLATE "C" AS "Text";
	CREATE OR REPLACE VIEW "Loop" WITH (security_barrier) AS SELECT * FROM "Loop";
	CREATE VIEW above AS TABLE "Loop"; GRANT SELECT ON "Loop" TO PUBLIC;
	CREATE VIEW no_columns AS SELECT; CREATE OR REPLACE VIEW no_columns AS SELECT FROM no_columns;
	CREATE VIEW own_name AS SELECT 0::regclass AS r;
	CREATE OR REPLACE VIEW own_name AS SELECT 'own_name'::regclass AS r;
	CREATE VIEW ping AS SELECT 1 AS n; CREATE VIEW pong AS TABLE ping;
	CREATE OR REPLACE VIEW ping AS TABLE pong;

	CREATE FUNCTION fact(n int DEFAULT 1) RETURNS int IMMUTABLE RETURN 1;
	CREATE OR REPLACE FUNCTION fact(n int DEFAULT 1) RETURNS int IMMUTABLE
		RETURN CASE WHEN n <= 1 THEN 1 ELSE n * fact(n - 1) END;
	ALTER TABLE t ADD CHECK (fact(id) > 0)) . $c->icu_or_c(q(;
	CREATE COLLATION american (provider = icu, locale = 'en_US');
	CREATE TABLE word (w text COLLATE american))));
$c->in('renamed')->ddl('ALTER SCHEMA public RENAME TO former');
$c->in('template1')->ddl('DROP SCHEMA public; CREATE SCHEMA public');

my $n2 = Copying::new_server($c);
Copying::copies($c, $n2, $c->join_sql($n1), 'the first join works') or done_testing(), exit;
is($n2->safe_psql($db, 'SELECT attempts FROM quorum.join_progress'), 1, 'at its first attempt');
is($n2->safe_psql($db, 'SELECT fact(4), r, at FROM own_name, gis.place'), '24|own_name|(1)',
	'the objects work');
Copying::join_and_rebuild($c, 'odd schemas');

# The result of each of these is compared on the member that has the schema from a copy.
my @later = ([ $db, q(GRANT USAGE ON SCHEMA public TO PUBLIC; COMMENT ON SCHEMA public IS 'ours'; )
	  . q(DROP VIEW "Loop" CASCADE) ],
	[ 'renamed', 'GRANT CREATE ON SCHEMA former TO PUBLIC; CREATE SCHEMA public' ],
	[ 'template1', 'GRANT ALL ON SCHEMA public TO PUBLIC; DROP SCHEMA public' ]);
for (@later)
{
	my ($state, undef, $err) = $c->in($_->[0])->try_sql($c->writer, $_->[1]);

	is($state, '', "the log goes on in $_->[0]") or diag($err);
}
$c->settle;
is(join("\n", Copying::differences($c, $n2)), '', 'the members stay equal');
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum.repairs WHERE NOT requested'), 0,
	'without a repair');

$_->stop('immediate') for $c->alive;
done_testing();
