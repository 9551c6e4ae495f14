# contrib/monitoring against a real Prometheus (make check-monitoring): every query
# of the board returns data, and every alert fires for the fault that it is meant for.
use strict;
use warnings;

use HTTP::Tiny;
use JSON::PP;
use PostgreSQL::Test::Utils;
use PlainSession;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $contrib = "$ENV{PGQ_TEST_DIR}/../contrib/monitoring";
my $dir = PostgreSQL::Test::Utils::tempdir_short();
my $http = HTTP::Tiny->new(no_proxy => '127.0.0.1');
my ($prometheus_address, @targets) = map { '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 0 .. 3;

sub certificate
{
	my ($name, $days) = @_;

	system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days), $days,
		'-subj', "/CN=$name", '-keyout', "$dir/$name.key", '-out', "$dir/$name.crt",
		$name eq 'ca' ? () : ('-CA', "$dir/ca.crt", '-CAkey', "$dir/ca.key"));
}

# The labels of the series that the query returns with a number.
sub query
{
	my $response = $http->post_form("http://$prometheus_address/api/v1/query", { query => shift });

	return wantarray ? () : 0 unless $response->{success};
	return map { $_->{metric} } grep { $_->{value}[1] ne 'NaN' } @{ decode_json($response->{content})->{data}{result} };
}

my %fired;

# fires(alert, member or '', code that keeps the fault going)
sub fires
{
	my ($alert, $member, $meanwhile) = @_;

	$fired{$alert} = ok(QuorumCluster::poll(sub {
		$meanwhile->() if $meanwhile;
		return scalar query(qq(ALERTS{alertname="$alert", alertstate="firing", member="$member"}));
	}), "$alert fires $member");
}

certificate($_, 365) for qw(ca n1 n2 n3);
my $c = QuorumCluster->new(nodes => 0, faults => 1, conf => "quorum.ssl = require\nssl_ca_file = '$dir/ca.crt'\n");
my ($n1, $n2, $n3) = map {
	$c->add_node(conf => "quorum.http_address = '$targets[$_ - 1]'\nssl_cert_file = '$dir/n$_.crt'\nssl_key_file = '$dir/n$_.key'\n")
} 1 .. 3;
$c->fault($_, disk_free => 50) for $c->nodes;
$c->restart($c->nodes);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $c->nodes;
$n1->safe_psql($db, 'SELECT quorum.create_cluster()');
$_->safe_psql($db, sprintf q(SELECT quorum.join_cluster('%s')), $c->address($n1)) for $n2, $n3;
$c->ddl('SELECT quorum.add_database(); CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)');
my $update = 'UPDATE t SET v = v + 1 WHERE id = 1';

command_ok([ qw(promtool check rules), "$contrib/alerts.yml" ], 'promtool accepts the rules');
ok(IPC::Run::run([qw(promtool check metrics)], '<', \$http->get("http://$targets[0]/metrics")->{content}), 'and the metrics');

# the same rules without minutes of waiting
my $rules = slurp_file("$contrib/alerts.yml") =~ s/^ *for: .*\n//mgr =~ s/\[5m\]/[10s]/gr;
append_to_file("$dir/alerts.yml", $rules);
append_to_file("$dir/prometheus.yml", encode_json({
	global => { scrape_interval => '2s', evaluation_interval => '1s' },
	rule_files => ['alerts.yml'],
	scrape_configs => [ { job_name => 'pg_quorum', static_configs => [ { targets => \@targets } ] } ] }));
my $prometheus = IPC::Run::start([ 'prometheus', "--config.file=$dir/prometheus.yml", "--storage.tsdb.path=$dir/data",
	"--web.listen-address=$prometheus_address" ]);
ok(QuorumCluster::poll(sub { query('up == 1') == 3 }), 'Prometheus scrapes all members');

for my $panel (@{ decode_json(slurp_file("$contrib/grafana.json"))->{panels} })
{
	for my $target (@{ $panel->{targets} })
	{
		my $labels = QuorumCluster::poll(sub { $c->ask($n1, $update); (query($target->{expr}))[0] });

		ok($labels && !grep({ !$labels->{$_} } $target->{legendFormat} =~ /\{\{(\w+)\}\}/g),
			qq(panel "$panel->{title}" has data, with the labels of its legend));
	}
}
ok(QuorumCluster::poll(sub { !query('ALERTS') }), 'a healthy cluster raises no alert');

append_to_file("$dir/update.sql", $update);
fires('PgQuorumConflicts', '', sub {
	$_->finish for map { IPC::Run::start([ qw(pgbench -n -c 2 -T 2 -f), "$dir/update.sql", $_->connstr($db) ]) } $c->nodes;
});
fires('PgQuorumElections', '', sub { $c->ask($n1, 'SELECT quorum.transfer_leadership()') });

$n1->safe_psql($db, q(SELECT quorum.set_writers('one')));
for my $i (2, 1, 2, 1)
{
	$n3->safe_psql($db, "SELECT quorum.move_writer('n$i')");
	ok(QuorumCluster::poll(sub { join(' ', map { $_->{instance} } query('pg_quorum_is_writer == 1')) eq $targets[ $i - 1 ] }), "Prometheus sees n$i write");
}
fires('PgQuorumWriterChanges', '');

$n2->safe_psql($db, 'ALTER SYSTEM SET geqo = off; SELECT pg_reload_conf()');
fires('PgQuorumDrift', '');

$c->fault($n2, disk_free => 7);
fires('PgQuorumDisk', 'n2');

certificate('n2', 2);
$n2->reload;
fires('PgQuorumCertificate', 'n2');

$c->fault($n2, clock => -2_000_000);
fires('PgQuorumClock', 'n2');
$c->no_fault($n2, 'clock');

$c->ddl(q(SELECT quorum.set_writers('all')));
$c->ddl(q(CREATE FUNCTION picky(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
		$$ BEGIN RETURN n / (current_setting('quorum.node_name') <> 'n2')::int; END $$;
	CREATE TABLE indexed (id int PRIMARY KEY); CREATE UNIQUE INDEX ON indexed (picky(id))));
$n1->safe_psql($db, 'INSERT INTO indexed VALUES (1)');
fires('PgQuorumInvalidIndex', 'n2');

$c->ddl(q(CREATE TABLE merged (id int PRIMARY KEY); SELECT quorum.add_table('merged', asynchronous => true)));
my $holder = PlainSession->new($n2);
$holder->must('BEGIN; LOCK merged');
$n1->safe_psql($db, 'INSERT INTO merged VALUES (1)');
fires('PgQuorumMergeStalled', 'n2');
$holder->must('ROLLBACK');

$c->behind_the_back($n3, 'INSERT INTO t VALUES (2, 0)');
fires('PgQuorumDifferences', 'n3', sub { $c->ask($n1, 'SELECT quorum.verify()') });

$n3->safe_psql($db, q(ALTER SYSTEM SET quorum.debug_apply_fails = 't'));
$n3->reload;
fires('PgQuorumMemberStopped', 'n3', sub { $c->ask($n1, $update) });
fires('PgQuorumLag', 'n3');

$c->kill9($n3);
fires('PgQuorumMemberDown', 'n3');
ok(QuorumCluster::poll(sub { !query('ALERTS{alertname="PgQuorumNoMajority"}') }), 'two of three are a majority');
$n1->safe_psql($db, q(SELECT quorum.set_writers('one')));
ok(QuorumCluster::poll(sub { query('pg_quorum_one_writer == 1') == 2 && !query('ALERTS{alertname="PgQuorumNoWriter"}') }), 'and have a writer');
$c->kill9($n2);
fires('PgQuorumNoWriter', '');
fires('PgQuorumNoMajority', '');

is_deeply([ sort keys %fired ], [ sort $rules =~ /alert: (\w+)/g ], 'every rule was tested');
$prometheus->kill_kill;
done_testing();
