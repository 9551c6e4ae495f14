# What clients and administrators see of the one writer: /writer and HAProxy, the command,
# health, metrics, the status page, and check_database().
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that the writer changes only when the test wants it to.
use strict;
use warnings;

use HAProxy;
use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\n");
my ($n1, $n2, $n3) = $c->nodes;

sub url { return 'http://127.0.0.1:' . HAProxy::http_port($_[0]) . $_[1]; }
sub get { return HTTP::Tiny->new(no_proxy => '127.0.0.1')->get(url(@_)); }
sub statuses { my ($path) = @_; return join ' ', map { get($_, $path)->{status} } $c->alive; }
sub command { my ($node, @words) = @_; return join "\n", run_command([ 'pg_quorum', '-q', '-d', $node->connstr($db), @words ]); }

sub soon_like
{
	my ($code, $pattern, $what) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = $code->()) =~ $pattern });
	return like($got, $pattern, $what);
}

HAProxy::prepare($c->nodes);
$c->found;
$c->ddl('CREATE TYPE mood AS ENUM (); CREATE TABLE t (id serial PRIMARY KEY, written xid8, moods mood[]); CREATE UNLOGGED TABLE scratch (id int)');
my $proxy = HAProxy->new($c);
my $health = q(SELECT node_name, state, detail FROM quorum.health WHERE check_name = 'writer');
my $findings = q(SELECT severity, object FROM quorum.check_database() WHERE object ~ 'public|sequences|types|writers');

# --- a healthy cluster ---

soon_like(sub { statuses('/writer') }, qr/^200 503 503$/, 'only the writer answers /writer');
soon_like(sub { statuses('/ready') }, qr/^200 200 200$/, 'all are ready');
$c->comes_to_be($_, $health, '|ok|n1 takes writes', 'health names it on ' . $_->name) for $n1, $n2;
soon_like(sub { get($n1, '/metrics')->{content} }, qr/^pg_quorum_is_writer 1$/m, "the writer's metrics");
soon_like(sub { get($n2, '/metrics')->{content} }, qr/^pg_quorum_is_writer 0\n.*^pg_quorum_one_writer 1$/ms, "a reader's");
soon_like(sub { command($n3, 'status') }, qr/n1 +\| \w+, writer .*\n n2 +\| \w+ +\|/, 'status marks the writer');
is($n1->safe_psql($db, $findings), 'info|table public.scratch', 'check_database() does not warn of what one writer preserves');
if ($ENV{PGQ_PAGE})
{
	my ($page) = run_command([ 'perl', "$ENV{PGQ_TEST_DIR}/lib/tools/screenshot.pl", url($n2, '/'),
		$n2->basedir . '/page.png', 8 ]);

	like($page, qr/n1 writes, .*^n1\t\w+, writer\t/ms, 'the status page marks the writer');
}

# --- a writer that lacks its lease for a while ---

ok($proxy->leads_to($n1), 'HAProxy leads to the writer');
my $session = $n1->background_psql($db, extra_params => [ '-d', $proxy->connstr ]);
is($session->query('\echo :PORT'), $proxy->writer_port, 'a session goes through it');
$c->pause($_) for $n2, $n3;
soon_like(sub { get($n1, '/writer')->{status} }, qr/503/, 'without a majority /writer expires');
ok(QuorumCluster::poll(sub { !run_log([ 'pg_isready', '-d', $proxy->connstr ]) }), 'HAProxy passes no new connection on');
is(($c->try_sql($n1, "$health AND node_name IS NULL"))[1], '|critical|no member takes writes', 'no writer is critical');
like(command($n1, 'status'), qr/^There is no writer/m, 'status says so');
$c->resume($_) for $n2, $n3;
ok($proxy->leads_to($n1), 'the writer is back');
is($session->query_safe('INSERT INTO t DEFAULT VALUES RETURNING id'), 1, 'and the session has survived');
$session->quit;

# --- switchover ---

like(command($n2, qw(switchover n4)), qr/has no member "n4"/, 'an unknown name is refused');
unlike(command($n1, qw(switchover n2)), qr/ERROR|FATAL/, 'switchover on the writer');
soon_like(sub { statuses('/writer') }, qr/^503 200 503$/, 'moves it');
ok($proxy->leads_to($n2), 'and HAProxy follows');
ok($proxy->leads_to($n1, $proxy->reader_port), 'the former writer serves readers');
$n2->safe_psql($db, q(SELECT quorum.alter_member('n3', priority => 5)));
$c->settle;
$c->comes_to_be($n1, $health, '|ok|n2 takes writes', 'health names the new one');
command($n1, 'switchover');
soon_like(sub { statuses('/writer') }, qr/^503 503 200$/, 'without a name it takes the member of highest priority');

# HAProxy takes a moment to notice a move. A client that reconnects at once must not meet a reader.
for ([ $n3, $n1, 'CREATE TABLE late ()', '25006' ], [ $n1, $n3, 'TABLE t', '' ])
{
	my ($old, $new, $sql, $state) = @$_;
	my $begun = QuorumCluster::now();

	$new->safe_psql($db, sprintf "SELECT quorum.move_writer('%s')", $new->name);
	is(($c->try_sql($old, $sql))[0], $state, "$sql: the former writer answers as a reader");
	cmp_ok(QuorumCluster::now() - $begun, '>=', 1, "$sql: but not within a second");

	$begun = QuorumCluster::now();
	$old->restart;
	$c->try_sql($old, $sql);
	cmp_ok(QuorumCluster::now() - $begun, '>=', 1, "$sql: nor after a restart, which HAProxy may have missed");
	$c->settle;
}

# --- a writer of which only the HTTP worker runs ---

my $http_worker = $n3->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum http'));
$c->pause($n3);
kill 'CONT', $http_worker;
$_->safe_psql($db, q(ALTER SYSTEM SET quorum.writer_timeout = '1500ms'; SELECT pg_reload_conf())) for $n1, $n2;
my $next = $c->wait_until('there is another writer', sub { (grep { get($_, '/writer')->{success} } $n1, $n2)[0] });
is(get($n3, '/writer')->{status}, 503, 'it has ceased to answer 200 before its successor does');
$_->safe_psql($db, 'ALTER SYSTEM RESET quorum.writer_timeout; SELECT pg_reload_conf()') for $n1, $n2;
ok($proxy->leads_to($next), 'HAProxy leads to the successor');
$c->resume($n3);

# --- upgrade, and a member that cannot take over ---

like(command($next, 'upgrade'), qr/The cluster's version is/, 'upgrade restarts the writer');
$next->_update_pid(1);
my $writer = $c->writer;
isnt($writer->name, $next->name, 'which has handed over');
$next->safe_psql($db, q(ALTER SYSTEM SET quorum.debug_apply_fails = 't'; SELECT pg_reload_conf()));
soon_like(sub { $c->ask($writer, "INSERT INTO t DEFAULT VALUES; $health") }, qr/^@{[ $next->name ]}\|warning\|it cannot become the writer$/m,
	'health warns of a member that cannot take over');

# --- several writers ---

$writer->safe_psql($db, q(SELECT quorum.set_writers('all')));
is($writer->safe_psql($db, $health), '', 'with several writers there is no such check');
is($writer->safe_psql($db, q(SELECT severity, problem, fix FROM quorum.check_database() WHERE object = 'quorum.writers')),
	"warning|is all, but an application that relies on these needs one writer: "
		  . "fixed OIDs of types, stored transaction ids, unlogged tables|"
	  . "SELECT quorum.set_writers('one')", 'check_database() names what needs one');

done_testing();
