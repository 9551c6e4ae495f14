# A reader repeats VACUUM and ANALYZE with the client's options and search path, at its own pace.
#
# Set-up: quorum.writers, since only then is maintenance repeated by default.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: autovacuum = off, so that only jobs analyze and vacuum.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2,
	conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nautovacuum = off\n")->found;
my $writer = $c->writer;
my ($reader) = $c->others($writer);

sub repeat { $writer->safe_psql($db, $_[0]); $c->maintained; }

sub emptied
{
	$c->ddl("CREATE TABLE $_[0] (id int PRIMARY KEY) $_[1];
		INSERT INTO $_[0] SELECT generate_series(1, 5000); DELETE FROM $_[0]");
}

sub is_truncated { return $c->ask($reader, "SELECT pg_relation_size('$_[0]') = 0"); }

sub configure
{
	my ($name, $value) = @_;

	$reader->append_conf('postgresql.conf', "$name = '$value'");
	$reader->reload;
	$c->wait_until("$name is set", sub { $c->ask($reader, "SHOW $name") eq $value });
}

# --- options that override those of the table ---

emptied('kept', 'WITH (vacuum_truncate = off)');
repeat('VACUUM (TRUNCATE true) kept');
is(is_truncated('kept'), 't', 'TRUNCATE true');
emptied('unclean', 'WITH (vacuum_index_cleanup = off)');
repeat('VACUUM (INDEX_CLEANUP auto) unclean');
is(is_truncated('unclean'), 't', 'INDEX_CLEANUP auto');

# --- SKIP_LOCKED ---

my $traces = q(SELECT relfilenode, pg_stat_get_vacuum_count(oid), pg_stat_get_analyze_count(oid)
	FROM pg_class WHERE relname = );
my %before = map { $_ => $c->ask($reader, "$traces '$_'") } qw(kept unclean);
my $holder = PlainSession->new($writer);

$holder->must('BEGIN; LOCK kept IN SHARE UPDATE EXCLUSIVE MODE');
$writer->safe_psql($db, "$_ kept, unclean") for 'VACUUM (FULL, SKIP_LOCKED)',
	'VACUUM (SKIP_LOCKED)', 'ANALYZE (SKIP_LOCKED)';
$holder->must('COMMIT');
$c->maintained;
is($c->ask($reader, "$traces 'kept'"), $before{kept},
	'a table that the writer has skipped is left alone');
my @old = split /\|/, $before{unclean};
my @now = split /\|/, $c->ask($reader, "$traces 'unclean'");
is(scalar(grep { $old[$_] != $now[$_] } 0 .. 2), 3,
	'the other one is rewritten, vacuumed and analyzed');

# --- the reader's settings ---

SKIP:
{
	skip 'vacuum_truncate needs PostgreSQL 18', 1 if QuorumCluster::major() < 18;
	configure(vacuum_truncate => 'off');
	emptied('long', '');
	repeat('VACUUM long');
	is(is_truncated('long'), 'f', 'vacuum_truncate of the reader');
}

$c->ddl(q(CREATE FUNCTION noted(int) RETURNS text IMMUTABLE LANGUAGE plpgsql
	AS $$BEGIN RETURN current_setting('vacuum_cost_delay'); END$$;
	CREATE TABLE paced AS SELECT 1 AS n; CREATE STATISTICS pace ON noted(n) FROM paced;
		INSERT INTO paced VALUES (2)));
configure(vacuum_cost_delay => '3ms');
repeat('ANALYZE paced');
is($c->ask($reader, q(SELECT most_common_vals FROM pg_stats_ext_exprs
	WHERE statistics_name = 'pace')), '{3ms}', 'vacuum_cost_delay of the reader');

# --- a function that relies on the search path, which works up to PostgreSQL 16 ---

SKIP:
{
	skip 'ANALYZE has a fixed search path from 17 on', 3 if QuorumCluster::major() >= 17;
	my $analyzed = q(SELECT count(*) FROM pg_stats_ext_exprs WHERE tablename = );

	# The job runs as a superuser, and must not look anything up in the client's path.
	$c->ddl(q(CREATE ROLE app; CREATE SCHEMA own AUTHORIZATION app;
		GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
		CREATE FUNCTION own.concat(text, regclass, text) RETURNS text LANGUAGE sql RETURN 'SELECT';
		CREATE FUNCTION own.helper(int) RETURNS int IMMUTABLE RETURN $1;
		CREATE FUNCTION public.helper(text) RETURNS int IMMUTABLE RETURN 1;
		CREATE FUNCTION own.relying(anyelement) RETURNS int IMMUTABLE LANGUAGE plpgsql
			AS 'BEGIN RETURN helper($1); END';
		CREATE TABLE own.numbers AS SELECT 1 AS n;
			CREATE STATISTICS own.of_numbers ON own.relying(n) FROM own.numbers;
		CREATE TABLE words AS SELECT 'a' AS w; CREATE STATISTICS of_words ON own.relying(w)
			FROM words));
	$writer->safe_psql($db, 'SET ROLE app; SET search_path = own, pg_catalog; ANALYZE numbers');
	$c->comes_to_be($reader, "$analyzed 'numbers' AND n_distinct IS NOT NULL", 1,
		"ANALYZE has the client's search path", 30);
	$c->ddl('DROP TABLE own.numbers');
	is(($c->try_sql($reader, sprintf q(SELECT quorum.rebuild('%s')), $writer->name))[0], '',
		'the reader is rebuilt');
	$c->comes_to_be($reader, "$analyzed 'words' AND n_distinct IS NOT NULL", 1,
		'... and then analyzes with the default path', 30);
}

done_testing();
