# The recipe of doc/using/neighbors.md: a job runs once a minute, also if its member dies while it runs.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub {
	my ($c) = @_;
	my ($recipe) = slurp_file("$ENV{PGQ_TEST_DIR}/../doc/using/neighbors.md") =~ /^(CREATE TABLE job_run .*?^\$\$;)/ms;
	my @members = $c->alive;
	my $runs = 'SELECT count(*), count(DISTINCT minute) FROM tick';
	local $QuorumCluster::PATIENCE_S = 180;

	$c->ddl($recipe . q(
		CREATE TABLE tick (minute timestamptz DEFAULT date_trunc('minute', now()), node text DEFAULT current_setting('quorum.node_name'));
		CREATE TABLE slow ();
		SELECT cron.schedule('tick', '* * * * *', $$DO $job$ BEGIN IF first_run('tick') THEN
			WHILE EXISTS (SELECT FROM slow) LOOP PERFORM pg_sleep(0.2); END LOOP;
			INSERT INTO tick DEFAULT VALUES; END IF; END $job$ $$)));
	$c->wait_until($_->name . ' has run the job',
		sub { $c->ask($_, q(SELECT count(*) > 0 FROM cron.job_run_details WHERE status = 'succeeded')) eq 't' }) for @members;
	$c->ddl('INSERT INTO slow DEFAULT VALUES');
	my ($before) = $c->ask($members[0], $runs) =~ /^([1-9]\d*)\|\1$/;
	ok($before, 'pg_cron: every member starts the job, and it takes effect once');
	is($c->ask($_, q(SELECT count(*) FROM cron.job_run_details WHERE status = 'failed')), 0, 'pg_cron: no run fails on ' . $_->name) for @members;

	my $sleeps = q(SELECT date_trunc('minute', xact_start) FROM pg_stat_activity WHERE wait_event = 'PgSleep');
	my $runner = $c->wait_until('the next run has begun', sub { (grep { $c->ask($_, $sleeps) } @members)[0] });
	my $minute = $c->wait_until('its minute is known', sub { $c->ask($runner, $sleeps) });
	my ($survivor) = grep { $_ != $runner } @members;
	$c->wait_until($_->name . ' has started it',
		sub { $c->ask($_, q(SELECT count(*) FROM pg_stat_activity WHERE query ~ '^DO .job')) eq '1' }) for @members;
	$c->kill9($runner);
	$c->restart($runner);
	$c->wait_until('the job may finish', sub { ($c->try_sql($survivor, 'DELETE FROM slow'))[0] eq '' });
	$c->comes_to_be($survivor, "SELECT count(*), bool_and(node <> '" . $runner->name . "') FROM tick WHERE minute = '$minute'", '1|t',
		'pg_cron: another member takes over the run of a member that dies');
	$c->ddl(q(SELECT cron.unschedule('tick')));
	like($c->ask($survivor, $runs), qr/^(\d+)\|\1$/, 'pg_cron: no minute has two runs');
	is($c->ask($survivor, q(SELECT string_agg(severity, ' ') FROM quorum.check_database() WHERE object ~ 'cron' AND severity <> 'info')), 'warning',
		'pg_cron: check_database() points to the recipe');

	# The log of runs is each server's own, and all tables are compared next.
	$_->safe_psql($QuorumCluster::DB, 'DELETE FROM cron.job_run_details') for @members;
};
