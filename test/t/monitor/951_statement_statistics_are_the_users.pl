# pg_stat_statements has the users' statements, as on one server, and none of the extension's.
#
# Set-up: shared_preload_libraries, with pg_stat_statements before and after pg_quorum.
# Set-up: pg_stat_statements.track, pg_stat_statements.track_planning and max_prepared_transactions,
# so that all kinds of statement count.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $TRACKING = "pg_stat_statements.track = all\npg_stat_statements.track_planning = on\n"
  . "max_prepared_transactions = 4\n";
my $c = QuorumCluster->new(nodes => 2, databases => 'all',
	conf => "${TRACKING}shared_preload_libraries = 'pg_stat_statements, pg_quorum'\n");
$c->node(2)->append_conf('postgresql.conf',
	"shared_preload_libraries = 'pg_quorum, pg_stat_statements'");
$c->found;

my $plain = PostgreSQL::Test::Cluster->new('plain');
$plain->init;
$plain->append_conf('postgresql.conf',
	"${TRACKING}shared_preload_libraries = 'pg_stat_statements'");
$plain->start;

my $ENTRIES = q(SELECT toplevel, calls, rows, query FROM pg_stat_statements )
  . q(WHERE query !~ 'pg_stat_statements' ORDER BY query COLLATE "C", 1);
my @work = (
	'CREATE ROLE kim', 'CREATE TABLE parent (id serial PRIMARY KEY, v text)',
	'CREATE TABLE child (id int REFERENCES parent)', q(CREATE FUNCTION adopt(i int) )
		  . q(RETURNS void LANGUAGE plpgsql AS 'BEGIN INSERT INTO child VALUES (i); END'),
	q(INSERT INTO parent (v) VALUES ('a')), q(INSERT INTO parent (v) VALUES ('b')),
	'SELECT adopt(1)', 'BEGIN', 'SELECT pg_advisory_xact_lock(1)',
	q(UPDATE parent SET v = 'c'), 'ALTER TABLE parent ADD n float8 DEFAULT random()',
	'COMMIT', 'CREATE INDEX CONCURRENTLY ON parent (v)',
	'CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM parent',
	'REFRESH MATERIALIZED VIEW totals', 'CREATE TABLE copied AS TABLE parent',
	'GRANT SELECT ON parent TO kim', 'ANALYZE parent', 'TRUNCATE child', 'CREATE DATABASE app',
	'BEGIN', 'LOCK TABLE child', 'INSERT INTO child VALUES (2)',
	q(PREPARE TRANSACTION 'p'), q(COMMIT PREPARED 'p'), 'NOTIFY news',
	q(UPDATE pg_database SET datconnlimit = 5 WHERE datname = 'app'),
	'ALTER DATABASE app RENAME TO shop', 'DROP DATABASE shop',
	'DROP TABLE parent, child, copied CASCADE', 'DROP FUNCTION adopt', 'DROP ROLE kim');
my @features = (
	'SELECT count(*) FROM quorum.health', 'SELECT count(*) FROM quorum.verify()',
	q(SELECT quorum.register_set('r', '1')), q(SELECT quorum.lease_close(l) )
		  . q(FROM quorum.lease_open('1 min') l, quorum.advisory_lock('k', l)));

$plain->safe_psql('postgres', 'CREATE EXTENSION pg_stat_statements');
$c->ddl('CREATE EXTENSION pg_stat_statements');

for my $writer ($c->nodes)
{
	my ($reader) = $c->others($writer);

	$c->wait_until($writer->name . ' writes', sub {
		($c->try_sql($writer, sprintf "SELECT quorum.move_writer('%s')", $writer->name))[0] eq '';
	});
	for my $track (qw(top all))
	{
		my ($alone, $writing, $reading) = map {
			PlainSession->new($_, "-c pg_stat_statements.track=$track")
		} $plain, $writer, $reader;
		my $what = "track = $track on " . $writer->name;

		$_->must('SELECT pg_stat_statements_reset()') for $alone, $writing, $reading;
		for my $session ($alone, $writing) { $session->must($_) for @work; }
		is($writing->must($ENTRIES), $alone->must($ENTRIES),
			"$what: the entries are those of a plain server");

		$writing->must($_) for 'SELECT pg_stat_statements_reset()', @features;
		is($writing->must(q(SELECT count(*) FILTER (WHERE toplevel),
			string_agg(query, E'\n') FILTER (WHERE NOT toplevel)
			FROM pg_stat_statements WHERE query !~ 'pg_stat_statements')), @features . '|',
			"$what: a call of our functions is one entry");
		is($reading->must($ENTRIES), '', "$what: the other member has none");
	}
}

done_testing();
