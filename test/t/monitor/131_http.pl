# quorum.http_address: health checks, metrics and the cluster's state over HTTP; and
# HAProxy, which goes by them, fails over while clients write.
#
# Set-up: quorum.http_address, which is the subject.
use strict;
use warnings;

use HAProxy;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 0);
my %http;

for my $i (1 .. 3)
{
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	$http{"n$i"} = "127.0.0.1:$port";
	$c->add_node(conf => "quorum.http_address = '127.0.0.1:$port'\n");
}
my ($n1, $n2, $n3) = $c->nodes;

# (status, body); status 000: no answer
sub get
{
	my ($node, $path, @more) = @_;
	my ($out, $err) = ('', '');

	IPC::Run::run([ qw(curl -s -m 10 -w), '\n%{http_code}', @more, "http://$http{$node->name}$path" ], '>', \$out, '2>', \$err);
	my ($body, $status) = $out =~ /\A(.*)\n(\d+)\z/s;
	return ($status, $body);
}
sub status_of { return (get(@_))[0]; }
sub says { my ($node, $path, $status) = @_; return QuorumCluster::poll(sub { status_of($node, $path) eq $status }); }

# --- answers ---

$n1->start;
ok(says($n1, '/ready', '503'), 'a server without a cluster is not ready');
like((get($n1, '/metrics'))[1], qr/extension pg_quorum does not exist/, 'and without the extension says so');
$n1->stop;
$c->found;
$c->ddl('CREATE TABLE t (id text PRIMARY KEY)');
ok(says($_, '/ready', '200'), $_->name . ' is ready') for $c->nodes;
ok(says($n1, '/leader', '200'), 'n1 leads');
is(status_of($_, '/leader'), '503', $_->name . ' does not') for $n2, $n3;
my ($status, $body) = get($n2, '/cluster');
is($n1->safe_psql($db, "SELECT x->>'leader' || jsonb_array_length(x->'members') FROM (SELECT \$\$$body\$\$::jsonb AS x) x"), 'n13', 'the state as JSON');
($status, $body) = get($n2, '/metrics');
like($body, qr/^# TYPE pg_quorum_has_quorum gauge\npg_quorum_has_quorum 1\n/m, 'a metric');
like($body, qr/^pg_quorum_member_reachable\{member="n3"\} 1$/m, 'and one with a label');
my %typed;
my @wrong = grep { !/^# (HELP|TYPE) \w+ .+$/ && !/^(\w+)(\{\w+="[^"]*"(,\w+="[^"]*")*\})? [-\d.e+]+$/ } split /\n/, $body;
is("@wrong", '', 'each line is as Prometheus reads it');
like((get($n2, '/'))[1], qr/<title>pg_quorum.*<\/html>/s, 'the status page');
unlike((get($n2, '/'))[1], qr/(src|href)=|\@import|url\(/, 'which takes nothing from elsewhere');
is(status_of($n2, '/nothing'), '404', 'no such page');
is(status_of($n2, q(/'%22;DROP%20TABLE%20t)), '404', 'nor such');
is(status_of($n2, '/ready', '-X', 'POST', '-d', 'x'), '405', 'nothing is taken in');
is($n2->safe_psql($db, q(SELECT usename FROM pg_stat_activity WHERE backend_type = 'pg_quorum http')), $n2->safe_psql($db, 'SELECT current_user'), 'a worker');

# --- HAProxy ---

my $dir = PostgreSQL::Test::Utils::tempdir_short();
my $proxy = HAProxy->new($c);
my $port = $proxy->writer_port;

ok($proxy->leads_to($n1), "with several writers, the writer's port leads to the first member");
ok($proxy->leads_to($_, $proxy->reader_port), "the readers' port leads to " . $_->name) for $c->nodes;

my @writers = map { my $w = $_; IPC::Run::start([ 'sh', '-c', qq(i=0; while [ ! -e $dir/stop ]; do i=\$((i + 1))
	psql -Xq -h 127.0.0.1 -p $port -d $db -c "INSERT INTO t VALUES ('$w-\$i')" 2>/dev/null && echo $w-\$i >>$dir/acknowledged$w; done) ]) } 1, 2;
sub acknowledged { return map { -e "$dir/acknowledged$_" ? split /\n/, slurp_file("$dir/acknowledged$_") : () } 1, 2; }
ok(QuorumCluster::poll(sub { acknowledged() > 20 }), 'clients write through HAProxy');
if ($ENV{PGQ_PAGE})
{
	# make check-page: Chromium is no package that every run of the tests should need
	my ($out, $err) = ('', '');
	IPC::Run::run([ 'perl', "$ENV{PGQ_TEST_DIR}/lib/tools/screenshot.pl", "http://$http{n2}/",
		"$dir/page.png", 8 ], '>', \$out, '2>', \$err);
	like($out, qr/n1 leads in term.*^[1-9]\d*\ntransactions\/s.*^n3\tfollower\t/ms, 'the page draws the cluster in a browser') or diag($err);
	is(unpack('a8', slurp_file("$dir/page.png")), "\x89PNG\r\n\x1a\n", 'and looks like something');
}
$c->kill9($n1);
my $before = acknowledged();
ok(QuorumCluster::poll(sub { acknowledged() > $before + 20 }), 'and go on when the leader was killed');
ok(says($c->wait_for_leader, '/leader', '200'), 'the new leader says so');
append_to_file("$dir/stop", '');
$_->finish for @writers;
undef $proxy;
my %there = map { $_ => 1 } split /\n/, $n2->safe_psql($db, 'SELECT id FROM t');
is(scalar(grep { !$there{$_} } acknowledged()), 0, 'nothing that was acknowledged is lost');

# --- without a majority ---

$c->kill9($n3);
ok(says($n2, '/ready', '503'), 'without a majority no member is ready');
ok(says($n2, '/writer', '503'), 'nor a writer');
ok(says($n2, '/health', '503'), 'nor healthy');

# A clone on the same machine has its source's address; it must not answer in its place.
$n3->append_conf('postgresql.conf', "quorum.http_address = '$http{n2}'");
$c->restart($n3);
ok($c->log_matches($n3, qr/could not listen on quorum.http_address/), 'an address that is in use is refused');
$c->restart($n1);
ok(says($n1, '/ready', '200'), 'a restarted server gets its own back');
done_testing();
