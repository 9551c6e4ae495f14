# pg_upgrade as doc/operating/backup.md describes it: one member is upgraded and starts a new
# cluster, which another server joins. The target is the newest major of PGQ_MAJORS
# (see 044_majors.pl), or else the same major.
#
# Set-up: replicate_ddl = off, to update a system catalog.
use strict;
use warnings;

use Company;
use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my ($new_bin) = ($ENV{PGQ_MAJORS} // '') =~ /=(\S+)\s*$/;
$new_bin //= $ENV{PGQ_BIN};
my $c = QuorumCluster->new(nodes => 0);
my @checksums = (init => [ extra => ['--data-checksums'] ]);	# the default changed in 18
my ($old, $other) = map { $c->add_node(@checksums) } 1, 2;

$c->restart($c->nodes);
Company::create($old, 1);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $c->nodes;
$old->safe_psql($db, 'SELECT quorum.create_cluster(); SELECT quorum.add_database()');
$c->join_node($other);
Company::works_everywhere($c, 'before');
my $token = $old->safe_psql($db, q(SELECT quorum.advisory_lock('m')));
my $orders = $c->digest($old, 'sales.orders');

# Recent minor releases keep an option of their own on columns. pg_upgrade to a
# release that predates it fails, with or without this extension.
$old->safe_psql($db, q(SET quorum.replicate_ddl = off; UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text ~ 'pg_attver'))
  unless slurp_file("$new_bin/postgres") =~ /pg_attver/;
for my $node ($other, $old)
{
	$node->stop;
	$c->remove_node($node);
}

my ($upgraded, $joiner) = map { $c->add_node(name => $_, install_path => dirname($new_bin), @checksums) } qw(upgraded joiner);
command_ok([ "$new_bin/pg_upgrade", '--no-sync', '-b', $ENV{PGQ_BIN}, '-d', $old->data_dir, '-D', $upgraded->data_dir,
	'-s', $old->host, '-p', $old->port, '-P', $upgraded->port ], 'pg_upgrade from ' . $old->pg_version . ' to ' . $upgraded->pg_version);
$c->restart($upgraded);
my $cluster_id = $upgraded->safe_psql($db, 'SELECT quorum.force_new_cluster()');
is($c->digest($upgraded, 'sales.orders'), $orders, 'the upgraded server starts a new cluster with its rows');
Company::works_on($c, $upgraded, 'alone');
$c->kill9($upgraded);
$c->restart($upgraded, $joiner);
$c->comes_to_be($upgraded, 'SELECT role, cluster_id FROM quorum.status', "leader|$cluster_id", 'the new cluster survives a crash');
cmp_ok($upgraded->safe_psql($db, q(SELECT quorum.advisory_lock('n'))), '>', $token, 'fencing tokens keep growing');

$joiner->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($joiner);
Company::works_everywhere($c, 'after');
unlike(slurp_file($_->logfile), qr/PANIC|TRAP:|was terminated by signal/, $_->name . ' logged no crash') for $c->nodes;

done_testing();
