# Other databases of a member cannot change what the cluster shares.
#
# Set-up: replicate_ddl = off, for a role of one server.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1)->found;
my $node = $c->node(1);

sub in_other { return "\\connect other\n$_[0]"; }

my ($state, undef, $err) = $c->try_sql($node, 'CREATE DATABASE other');
like("$state$err", qr/^[^\n]*WARNING: .*database "other" exists on this server alone.*HINT:/s, 'CREATE DATABASE warns');
$c->ddl("CREATE ROLE kim LOGIN; CREATE ROLE team; CREATE ROLE guest; GRANT CREATE ON DATABASE $db TO kim; GRANT SET ON PARAMETER work_mem TO team");

for my $sql ('CREATE ROLE x', 'CREATE USER x', 'ALTER ROLE kim NOLOGIN', 'ALTER ROLE kim RENAME TO x', 'ALTER GROUP team ADD USER kim',
	q(ALTER ROLE kim SET work_mem = '1MB'), q(ALTER ROLE ALL SET work_mem = '1MB'), qq(ALTER ROLE kim IN DATABASE $db SET work_mem = '1MB'),
	'DROP ROLE guest', 'GRANT team TO kim', 'REVOKE team FROM kim', q(COMMENT ON ROLE kim IS 'x'), q(SECURITY LABEL ON ROLE kim IS 'x'),
	'GRANT SET ON PARAMETER work_mem TO kim', "REVOKE CONNECT ON DATABASE other, $db FROM PUBLIC", "ALTER DATABASE $db ALLOW_CONNECTIONS false",
	"ALTER DATABASE $db SET work_mem = '1MB'", "ALTER DATABASE $db OWNER TO kim", "COMMENT ON DATABASE $db IS 'x'",
	'DROP OWNED BY kim', 'DROP OWNED BY team', 'REASSIGN OWNED BY kim TO guest',
	q(DO 'BEGIN CREATE ROLE x; END'), q(SET ROLE kim; ALTER ROLE CURRENT_USER PASSWORD 'x'))
{
	$c->fails_with($node, in_other($sql), '0A000', qr/this member alone.*HINT:  Run it in database "$db"/s, "refused: $sql");
}
for my $sql ("DROP DATABASE $db", "DROP DATABASE IF EXISTS $db WITH (FORCE)", "ALTER DATABASE $db RENAME TO x",
	"SET quorum.replicate_ddl = off; DROP DATABASE $db WITH (FORCE)")
{
	$c->fails_with($node, in_other($sql), '55006', qr/HINT:.*leave_cluster/, "refused: $sql");
}
is(($c->try_sql($node, in_other($_)))[2], '', "allowed: $_")
  for q(ALTER ROLE kim IN DATABASE other SET work_mem = '1MB'), 'GRANT CREATE ON DATABASE other TO guest', 'ALTER DATABASE other OWNER TO guest',
  'CREATE TABLE t (); GRANT SELECT ON t TO kim; ALTER TABLE t OWNER TO guest; REASSIGN OWNED BY guest TO kim; DROP OWNED BY guest',
  'SET quorum.replicate_ddl = off; CREATE ROLE mine; ALTER ROLE mine LOGIN; DROP ROLE mine';

$node->safe_psql($db, 'SELECT quorum.leave_cluster()');
is(($c->try_sql($node, in_other("CREATE ROLE x; CREATE DATABASE third; DROP DATABASE $db WITH (FORCE)")))[2], '', 'outside a cluster all is allowed');

$node->stop('immediate');
done_testing();
