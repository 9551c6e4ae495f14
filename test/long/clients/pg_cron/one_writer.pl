# With one writer a job takes effect once, without the recipe: by a connection and by a background
# worker, and across changes of writer. The members differ in their ports.
use strict;
use warnings;

use Members;
use QuorumCluster;
use Test::More;

sub {
	my ($c) = @_;
	my $db = $QuorumCluster::DB;
	my $launchers = sub {
		return join ' ', map { $_->name }
		  grep { $c->ask($_, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher')) } $c->alive;
	};
	my $runs_once = sub {
		my ($process, $when) = @_;
		my $writer = $c->writer;
		my $since = $c->ask($writer, 'SELECT now()');
		my $name = $writer->name;

		ok(QuorumCluster::poll(sub { $c->ask($writer, "SELECT count(*) FROM tick WHERE at > '$since' AND node = '$name' AND process = '$process'") }, 150),
			"pg_cron, $when: the writer runs the job");
		is($launchers->(), $name, "pg_cron, $when: no other member starts jobs");
		is($c->ask($writer, q(SELECT count(*) - count(DISTINCT date_trunc('minute', at)) FROM tick)), 0, "pg_cron, $when: no minute has two runs");
	};

	$c->writer->safe_psql($db, q(CREATE TABLE tick (at timestamptz, node text, process text);
		SELECT cron.schedule('tick', '* * * * *', $$INSERT INTO tick
			SELECT now(), current_setting('quorum.node_name'), backend_type FROM pg_stat_activity WHERE pid = pg_backend_pid()$$)));
	$runs_once->('client backend', 'by a connection');
	Members::change_writer($c, 'kill');
	$runs_once->('client backend', 'by a connection, after a crash');

	$_->append_conf('postgresql.conf', 'cron.use_background_workers = on') for $c->nodes;
	$_->restart for $c->others($c->writer);
	my $first = Members::change_writer($c, 'stop');
	$runs_once->('pg_cron', 'by a worker, after a shutdown');
	Members::change_writer($c, 'move')->safe_psql($db, sprintf "SELECT quorum.move_writer('%s')", $first->name);
	$runs_once->('pg_cron', 'by a worker, after a move and back');
	is($c->ask($c->writer, q(SELECT count(*) FROM quorum.check_database() WHERE object ~ 'cron' AND severity <> 'info')), 0, 'pg_cron: check_database() does not warn');

	$c->writer->safe_psql($db, q(SELECT cron.unschedule('tick')));

	# A cluster that replicates all databases cannot have several writers.
	if (!$c->{databases})
	{
		$c->writer->safe_psql($db, q(SELECT quorum.set_writers('all')));
		ok(QuorumCluster::poll(sub { $launchers->() eq join ' ', map { $_->name } $c->nodes }),
			'pg_cron: with several writers, all start jobs');
		$first->safe_psql($db, q(SELECT quorum.set_writers('one')));
		ok(QuorumCluster::poll(sub { $launchers->() eq $c->writer->name }),
			'pg_cron: with one again, the others cease');
	}

	# The log of runs is each server's own, and all tables are compared next.
	$_->safe_psql($db, 'DELETE FROM cron.job_run_details') for $c->nodes;
};
