# The status page in headless Chromium (make check-page): after a failover it shows the writer, the
# successor, each member's lag and the history. With PICTURE=file, it keeps the manual's picture.
use strict;
use warnings;

use HAProxy;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1);
my ($n1, $n2, $n3) = $c->nodes;

HAProxy::prepare($c->nodes);
$c->found;
$c->ddl('CREATE TABLE t (v int)');
$n1->safe_psql($db,
	q(SELECT quorum.alter_system('work_mem', '16MB'), quorum.alter_system('app.hushed', 'x')));
$c->comes_to_be($n1, q(SELECT detail FROM quorum.health WHERE check_name = 'successor'),
	'n2 would take over', 'n2 is next');
$c->kill9($n1);
is($c->writer->name, 'n2', 'and takes over');
$c->restart($n1);
$c->comes_to_be($n2, q(SELECT detail FROM quorum.health WHERE check_name = 'successor'),
	'n1 would take over', 'n1 is back');
$n2->safe_psql($db, q(SELECT quorum.drain('n3')));
$c->settle;
$c->hold_apply($n3, 'on');

my $page = '';
my $session = PlainSession->new($n2);
my $browser = IPC::Run::start([ 'perl', "$ENV{PGQ_TEST_DIR}/lib/tools/screenshot.pl",
	'http://127.0.0.1:' . HAProxy::http_port($n2) . '/',
	$ENV{PICTURE} || $n2->basedir . '/page.png', 20 ], '>', \$page);

# The pause paces the client.
while ($browser->pumpable)
{
	$session->run('INSERT INTO t VALUES (1); SELECT pg_sleep(0.02)');
	$browser->pump_nb;
}
ok($browser->finish, 'the browser has drawn the page');
like($page, qr/^n2\nwriter\nn1\nsuccessor\n3 of 3\n/m, 'it names the writer and the successor');
like($page, qr/^n3\tfollower, drained\t\S+\t\d+\t[1-9][\d.]* s, [\d.]+ k?B\t/m,
	'it has the lag of a member');
like($page,
	qr/^[-\d]+ [:\d]+\twriter\tn2\ttakes over from n1\tn1: it cannot be reached\t\d+\.\d s$/m,
	'and the failover with time, cause and duration');
like($page, qr/\twork_mem is changed\trequested on n1\t/, 'and a setting');
unlike($page, qr/hushed|by role/, 'but no text of users');

done_testing();
