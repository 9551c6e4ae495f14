# Schema statements are kept from the first entry on that raises the cluster's version. A member
# whose tables are older than that entry, and that is behind the log, gets back by a rebuild.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since the table sync has to manage by itself.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.max_log_size = '16MB'\n")->found;
my ($one, $two, $late) = $c->nodes;

sub alone
{
	my ($node, $sql) = @_;

	IPC::Run::run([ 'postgres', '--single', '-D', $node->data_dir, '-c', 'exit_on_error=on',
		'-c', 'shared_preload_libraries=', '-c', 'default_transaction_read_only=off',
			'-c', 'session_replication_role=replica', $db ],
		'<', \"$sql\n", '>&', \my $output) or die 'single-user mode has failed';
}

$c->ddl('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
$c->leave_behind($late, sub {
	$one->safe_psql($db, 'ALTER TABLE t ADD v int DEFAULT 7; INSERT INTO t VALUES (2)');
});

# Release 1.0 has left its tables so. It also did not note who had created an object.
alone($late, 'DELETE FROM quorum._version; DELETE FROM quorum._schema_log; '
	  . q(UPDATE quorum._object_origin SET origin = 'unknown'));
$late->start;
$c->comes_to_be($late, 'SELECT sum(id), sum(v) FROM t', '3|14', 'the member has schema and rows');
$c->comes_to_be($late, 'TABLE quorum._version', $one->safe_psql($db, 'TABLE quorum._version'),
	"and the cluster's version");
$late->safe_psql($db, 'INSERT INTO t VALUES (3)');
$c->tables_equal('t', 'it takes part again');

done_testing();
