# Debian's postgres_exporter with its own example of queries (make check-monitoring): once its role
# has the schema for monitoring, its usual metrics show a member's lag.
use strict;
use warnings;

use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1);
my ($n1, $n2, $n3) = $c->nodes;
my $http = HTTP::Tiny->new(no_proxy => '127.0.0.1');
my (%address, @exporters);

END { local $?; $_->kill_kill for @exporters; }

sub start_exporters
{
	$_->kill_kill for splice @exporters;
	for my $node ($n1, $n3)
	{
		local $ENV{DATA_SOURCE_NAME} =
		  sprintf "host=%s port=%d dbname=$db user=exporter sslmode=disable",
		  $node->host, $node->port;

		$address{ $node->name } = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
		push @exporters, IPC::Run::start([ 'prometheus-postgres-exporter',
			'--web.listen-address=' . $address{ $node->name },
			'--extend.query-path=/usr/share/doc/prometheus-postgres-exporter/examples/queries.yaml' ],
			'>>', "$PostgreSQL::Test::Utils::log_path/exporter.log", '2>&1');
	}
	$c->wait_until('the exporters run',
		sub { metric($n1, 'pg_up') == 1 && metric($n3, 'pg_up') == 1 });
}

# -1 if there is no such series.
sub metric
{
	my ($node, $name, $label) = @_;
	my $text = $http->get('http://' . $address{ $node->name } . '/metrics')->{content};

	$label //= '';
	return $text =~ /^$name(?:\{.*\Q$label\E.*\})? (\S+)$/m ? $1 : -1;
}

sub bytes_behind
{
	return metric($n1, 'pg_stat_replication_pg_wal_lsn_diff', qq(application_name="$_[0]"));
}

$c->found;
$c->ddl('CREATE TABLE t (v text); CREATE ROLE exporter LOGIN IN ROLE pg_monitor');
$c->wait_until('n1 writes', sub { !($c->try_sql($n1, q(SELECT quorum.move_writer('n1'))))[0] });
start_exporters();

$c->hold_apply($n3, 'on');
$n1->safe_psql($db, 'INSERT INTO t SELECT md5(g::text) FROM generate_series(1, 2000) g');
$c->comes_to_be($n3, q(SELECT lag_seconds > 2 FROM quorum.members WHERE node_name = 'n3'),
	't', 'n3 lags');
is(metric($n3, 'pg_replication_lag') . ' ' . bytes_behind('n3'), '0 -1',
	'without the schema, no alert could fire');
$c->hold_apply($n3, 'off');

command_ok([ 'pg_quorum', '-d', $n1->connstr($db), qw(monitor exporter) ],
	'the role gets the schema');
$c->settle;
start_exporters();
$c->hold_apply($n3, 'on');
$n1->safe_psql($db, 'INSERT INTO t SELECT md5(g::text) FROM generate_series(1, 2000) g');
ok(QuorumCluster::poll(sub { metric($n3, 'pg_replication_lag') > 3 }),
	"the reader's exporter shows seconds");
ok(QuorumCluster::poll(sub { bytes_behind('n3') > 10_000 }), "the writer's shows bytes");
ok(QuorumCluster::poll(sub { abs(bytes_behind('n2')) < 1000 && bytes_behind('n2') != -1 }),
	'but not for the other reader');
is(metric($n1, 'pg_replication_lag'), 0, 'the writer does not lag');
$c->hold_apply($n3, 'off');
ok(QuorumCluster::poll(sub { metric($n3, 'pg_replication_lag') == 0 }), 'the lag goes');
$n2->stop;
ok(QuorumCluster::poll(sub { bytes_behind('n2') == -1 }),
	'a member that is down has no series, like a standby');

done_testing();
