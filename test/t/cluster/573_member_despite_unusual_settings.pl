# A server whose max_worker_processes is too low still becomes a member, and one that has not
# preloaded the library says so.
#
# Set-up: max_worker_processes and shared_preload_libraries, which are the subject.
# Set-up: no add_database(), since quorum.peers, quorum.secret_file and quorum.writers form the cluster, as in the README.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;

sub sql { return $_[0]->safe_psql($db, $_[1]); }

# ---------- few worker slots ----------

my $secret = PostgreSQL::Test::Utils::tempdir() . '/secret';
append_to_file($secret, '0123456789abcdef' x 2);
chmod 0600, $secret;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.writers = one\nquorum.secret_file = '$secret'\n");
my $peers = join ', ', map { $c->address($_) } $c->nodes;
my ($four, $none) = $c->nodes;
$four->append_conf('postgresql.conf', "quorum.peers = '$peers'\nmax_worker_processes = 4\n");
$none->append_conf('postgresql.conf', "quorum.peers = '$peers'\nmax_worker_processes = 0\n");
$c->restart($four);
$c->comes_to_be($four, q(SELECT hint ~ 'quorum.peers', hint ~ '_cluster' FROM quorum.health WHERE check_name = 'quorum'), 't|f',
	'health does not advise a server that waits for its peers to found a cluster');
$c->restart($none);

for my $node ($c->nodes)
{
	like(slurp_file($node->logfile), qr/raised max_worker_processes from [04] to \d+/, $node->name . ' logs that it has raised the setting')
	  or die 'no cluster will form';
}
$c->wait_until('the cluster takes writes', sub { ($c->try_sql($c->writer, 'CREATE TABLE t (id int PRIMARY KEY, v int)'))[0] eq '' });
sql($c->writer, 'INSERT INTO t VALUES (1, 1); CREATE INDEX CONCURRENTLY t_v ON t (v)');
$c->comes_to_be($_, q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('t_v')), 't', $_->name . ' has a slot for an index job')
  for $c->nodes;
my ($reader) = $c->others($c->writer);
sql($reader, sprintf q(SELECT quorum.move_writer('%s')), $reader->name);
is(sql($reader, 'INSERT INTO t VALUES (2, 2) RETURNING id'), 2, 'either member can be the writer');

$four->append_conf('postgresql.conf', "work_mem = '5MB'\n");
$four->reload;
$c->comes_to_be($four, 'SHOW work_mem', '5MB', 'a reload works');
unlike(slurp_file($four->logfile), qr/cannot be changed without restarting/, '... and does not take the low value for a change');
$_->stop for $c->nodes;

# ---------- not preloaded ----------

my $plain = $c->add_node(conf => "shared_preload_libraries = ''\n");
$c->restart($plain);
my ($state, undef, $messages) = $c->try_sql($plain, 'CREATE EXTENSION pg_quorum');
is($state, '', 'CREATE EXTENSION works without the preloaded library');
like($messages, qr/WARNING:.*shared_preload_libraries/, '... and names the setting');

# Each of these is the first use of the library in its session.
for my $from ('health', 'metrics', 'status', 'members', 'waits', 'cluster_version()', q(_http('/health')))
{
	$c->fails_with($plain, "SELECT * FROM quorum.$from", '55000', qr/shared_preload_libraries/, "so does quorum.$from");
}
my @views = split /\n/, sql($plain, q(SELECT viewname FROM pg_views WHERE schemaname = 'quorum'));
is(join(' ', grep { ($c->try_sql($plain, "SELECT * FROM quorum.$_"))[2] =~ /unrecognized configuration/ } @views), '',
	'no view complains of an unknown setting');
is(($c->try_sql($plain, q(SELECT object FROM quorum.check_database() WHERE severity = 'error')))[1], 'shared_preload_libraries',
	'check_database() lists it');

done_testing();
