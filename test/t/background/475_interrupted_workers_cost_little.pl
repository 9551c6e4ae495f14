# What the end of a worker, or a cancel, costs: a saga an attempt only if its step is the cause,
# health checks nothing, and the server no worker slots.
#
# Set-up: quorum.http_address, for its worker.
# Set-up: quorum.writers, for the writer worker and a change of writer.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: replicate_ddl = off, to close the database of one member.
use strict;
use warnings;

use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $http = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\n");
my ($n1, $n2) = $c->nodes;

$n1->append_conf('postgresql.conf', "quorum.http_address = '$http'");
$c->found;

sub pid_of
{
	my ($node, $type) = @_;

	return $c->wait_until("$type runs", sub { $c->ask($node, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum $type'") });
}

# --- a cancel of the idle HTTP worker ---

sub status_of { return HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://$http$_[0]")->{status}; }

$c->wait_until('it answers', sub { status_of('/cluster') == 200 });
my $worker = pid_of($n1, 'http');
$n1->safe_psql($db, "SELECT pg_cancel_backend($worker)");
is(status_of('/cluster'), 200, 'a cancel of the idle HTTP worker fails no request');
is(pid_of($n1, 'http'), $worker, 'and does not end it');

# --- a step that ends its worker ---

$c->declare_wait_point;
$c->ddl(q(CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
	CREATE FUNCTION held(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $$ SELECT public.wait_point('step'); SELECT ctx->'attempt' $$;
	CREATE FUNCTION quits(jsonb) RETURNS jsonb RETURN to_jsonb(pg_terminate_backend(pg_backend_pid()))));
$n1->safe_psql($db, q(SET ROLE app; BEGIN; SELECT quorum.start_saga('quits', '{quits}'); UPDATE quorum.saga SET attempts = 3; COMMIT;
	SELECT quorum.start_saga('waits', '{held}')));
$c->comes_to_be($n1, q(SELECT error FROM quorum.saga WHERE state IN ('compensating', 'compensated')),
	'the step has ended its worker; see the server log', 'a step that terminates its worker has failed');
$c->comes_to_be($n1, q(SELECT state FROM quorum.saga WHERE name = 'waits'), 'done', 'and holds up no other saga');
is(scalar(() = slurp_file($n1->logfile) =~ /FATAL: .*"pg_quorum jobs"/g), 2, 'each of its attempts counts once');
$n1->safe_psql($db, 'DELETE FROM quorum.saga');

# --- a step whose worker is ended by others ---

$c->hold_at($_, 'step') for $c->nodes;
$n1->safe_psql($db, q(SET ROLE app; SELECT quorum.start_saga('held', '{held}')));
$worker = $c->wait_held_at($n1, 'step');
$n1->safe_psql($db, "SELECT pg_terminate_backend($worker)");
$c->wait_until('the step runs again', sub { grep { $_ != $worker } $c->held_at($n1, 'step') });
$n1->safe_psql($db, q(SELECT quorum.move_writer('n2')));
$c->release_at($n1, 'step');
$c->wait_held_at($n2, 'step');
$n2->restart;
$c->release_at($n2, 'step');
$c->comes_to_be($n1, 'SELECT state, result FROM quorum.saga_step', 'done|1', 'an administrator, a change of writer and a shutdown use up no attempt');

# --- writer workers that fail at their start ---

my ($reader) = $c->others($c->writer);
$worker = pid_of($reader, 'writer worker');
$reader->safe_psql('template1', "SET quorum.replicate_ddl = off; ALTER DATABASE $db ALLOW_CONNECTIONS false;
	ALTER SYSTEM SET log_min_messages = debug1; SELECT pg_reload_conf()");
$c->wait_until('the postmaster logs registrations', sub { $reader->safe_psql('template1', 'SHOW log_min_messages') eq 'debug1' });
my $logged = -s $reader->logfile;
kill 'TERM', $worker;
ok(QuorumCluster::poll(sub { (() = slurp_file($reader->logfile) =~ /unregistering background worker "pg_quorum writer worker"/g) >= 3 }),
	'writer workers that fail give up their slots');
ok(!$reader->log_contains(qr/out of background worker slots/, $logged), 'so that some stay free');
$reader->safe_psql('template1', "SET quorum.replicate_ddl = off; ALTER DATABASE $db ALLOW_CONNECTIONS true");
isnt(pid_of($reader, 'writer worker'), $worker, 'and another starts when it can');

done_testing();
