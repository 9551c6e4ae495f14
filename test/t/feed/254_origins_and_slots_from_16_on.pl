# What logical replication can do from PostgreSQL 16 on: subscriptions with origin = none, and slots on a standby.
#
# Set-up: wal_level, for logical decoding.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: shared_preload_libraries, for a server without the extension.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

plan skip_all => 'it needs PostgreSQL 16; make check-newest runs it' if QuorumCluster::major() < 16;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "wal_level = logical\nquorum.max_log_size = '16MB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $plain = QuorumCluster->new(nodes => 1, prefix => 'plain', conf => "wal_level = logical\nshared_preload_libraries = ''\n")->node(1);
my $schema = 'CREATE TABLE t (v text); CREATE PUBLICATION p FOR TABLE t';
my $rows = q(SELECT string_agg(v, ' ' ORDER BY v) FROM t);

sub subscribe
{
	my ($node, $to) = @_;

	$node->safe_psql($db, "CREATE SUBSCRIPTION s CONNECTION \$\$@{[ $to->connstr($db) ]}\$\$ PUBLICATION p WITH (origin = none, copy_data = false)");
}

# --- in both directions ---

$c->ddl($schema);
$plain->start;
$plain->safe_psql($db, $schema);
subscribe($plain, $n3);
subscribe($n3, $plain);
$plain->safe_psql($db, q(INSERT INTO t VALUES ('plain')));
$c->comes_to_be($n1, $rows, 'plain', 'a member subscribes with origin = none');
$n1->safe_psql($db, q(INSERT INTO t VALUES ('other')));
$n3->safe_psql($db, q(INSERT INTO t VALUES ('own')));
$c->comes_to_be($plain, $rows, 'own plain', 'its subscriber gets its own writes, and neither those of others nor its own back');
$plain->safe_psql($db, q(INSERT INTO t VALUES ('then')));
$c->comes_to_be($n1, $rows, 'other own plain then', 'and nothing returns to the cluster');
$_->safe_psql($db, 'DROP SUBSCRIPTION s') for $plain, $n3;
$plain->stop;

# --- a slot on a standby ---

$n3->safe_psql($db, q(SELECT pg_create_physical_replication_slot('standby', true)));
$n3->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($n3, 'base', has_streaming => 1);
$standby->append_conf('postgresql.conf', "primary_slot_name = standby\nhot_standby_feedback = on\nwal_retrieve_retry_interval = '200ms'\n");
$standby->start;
my $creator = $c->session($standby);
$creator->query_until(qr/sent/, "\\echo sent\nSELECT pg_create_logical_replication_slot('there', 'test_decoding');\n");
$c->wait_until('the standby has a slot that its member knows of', sub {
	$c->ask($n3, 'SELECT pg_log_standby_snapshot()');
	return $c->ask($standby, 'SELECT count(confirmed_flush_lsn) FROM pg_replication_slots WHERE NOT active') eq '1'
	  && $c->ask($n3, 'SELECT count(catalog_xmin) FROM pg_replication_slots') eq '1';
});
$creator->quit;

my $peek = q(FROM pg_logical_slot_peek_changes('there', NULL, NULL, 'skip-empty-xacts', '1'));
$n1->safe_psql($db, q(INSERT INTO t VALUES ('decoded')));
$c->comes_to_be($standby, "SELECT count(*) $peek WHERE data ~ '^table'", 1, 'a standby decodes what its member applies');

$c->leave_behind($n3, sub { $n1->safe_psql($db, q(INSERT INTO t VALUES ('missed'))) });
$c->restart($n3);
$c->comes_to_be($standby, q(SELECT count(*) FROM t WHERE v = 'missed'), 1, 'it follows through a table sync');
$c->fails_with($standby, "SELECT $peek", '55000', qr/invalidated/, 'which invalidates its slot');

done_testing();
