# What the cluster shares is changed from another database on all members, or not at all.
#
# Set-up: replicate_ddl = off, for a role of one server.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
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
	$c->fails_with($node, in_other("BEGIN; $sql"), '0A000', qr/this member alone.*HINT:  Run it in database "$db"/s, "refused in a block: $sql");
}
$c->fails_with($node, in_other($_), '0A000', qr/this member alone/, "refused: $_")
  for 'DROP OWNED BY kim', 'REASSIGN OWNED BY kim TO guest', q(DO 'BEGIN CREATE ROLE x; END'), 'CREATE ROLE x\; SELECT',
  "REVOKE CONNECT ON DATABASE other, $db FROM PUBLIC", "ALTER DATABASE $db ALLOW_CONNECTIONS false", 'ALTER ROLE kim SET search_path FROM CURRENT';

# --- lone statements ---

is(($c->try_sql($node, in_other(qq(CREATE USER lee; SET password_encryption = md5; SET timezone = 'Asia/Tokyo'; SET work_mem = '3MB';
	SET client_min_messages = error; ALTER ROLE lee RENAME TO leo; ALTER ROLE leo VALID UNTIL '2040-01-01'; GRANT team TO leo; COMMENT ON ROLE leo IS 'new';
	GRANT CREATE ON DATABASE $db TO leo; CREATE ROLE brief; DROP ROLE brief;
	SET ROLE leo; ALTER ROLE CURRENT_USER PASSWORD 'x'; ALTER ROLE leo SET work_mem FROM CURRENT))))[2], '', 'lone statements are accepted');
$c->settle;
is($c->ask($c->node(2), qq(SELECT rolpassword = 'md5' || md5('xleo'), rolvaliduntil AT TIME ZONE 'UTC', pg_has_role(oid, 'team', 'MEMBER'),
	shobj_description(oid, 'pg_authid'), has_database_privilege(oid, '$db', 'CREATE'), setconfig, to_regrole('brief')
	FROM pg_authid JOIN pg_db_role_setting ON setrole = oid WHERE rolname = 'leo')), 't|2039-12-31 15:00:00|t|new|t|{work_mem=3MB}|',
	"and take effect on the other member, under the sender's settings");
$c->fails_with($node, in_other($_), '42501', undef, "with the sender's rights: $_")
  for 'SET ROLE kim; CREATE ROLE x', "\\connect other kim\nALTER ROLE kim SUPERUSER", 'SET SESSION AUTHORIZATION kim; GRANT team TO kim',
  'SET ROLE kim; ALTER ROLE kim SET log_statement = none';
$c->fails_with($node, in_other('CREATE ROLE kim'), '42710', qr/42710: role "kim" already exists/, 'errors are as usual');
$c->fails_with($node, in_other('SET default_transaction_read_only = on; CREATE ROLE x'), '25006', undef, 'also in a read-only session');
like(($c->try_sql($node, in_other('DROP ROLE IF EXISTS x')))[2], qr/NOTICE: .*skipping/, 'so are notices');

# Shared catalogs have no encoding: a name is the bytes that its statement's database has for it.
$node->safe_psql($db, q(CREATE DATABASE latin ENCODING LATIN1 LOCALE 'C' TEMPLATE template0));
my $latin = "\\connect latin\nSET client_encoding = LATIN1;";
is(($c->try_sql($node, qq($latin CREATE ROLE "j\xc3\xbcrgen"; SET ROLE "j\xc3\xbcrgen")))[2], '', 'a database of another encoding finds the role that it has created');
$c->fails_with($node, "$latin $_", '0A000', qr/HINT:  Run it in database "$db"/, 'text that the replicated database cannot hold is refused')
  for qq(CREATE ROLE "j\xfcrgen"), qq(ALTER ROLE kim PASSWORD '\xfc');
$c->fails_with($node, qq($latin CREATE ROLE U&"j\\00fcrg"), '0A000', qr/HINT:  Run it in database "$db"/, 'so is an escape that means other bytes there');

my $holder = $c->session($node);
$holder->query('BEGIN; LOCK pg_shdescription IN SHARE MODE');
$c->fails_with($node, in_other(q(SET statement_timeout = '1s'; COMMENT ON ROLE leo IS 'late')), '57014', undef, 'a statement that waits can be canceled');
$holder->quit;
$c->comes_to_be($node, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'COMMENT'; SELECT shobj_description('leo'::regrole, 'pg_authid')),
	"0\nnew", 'and has no effect then');

for my $sql ("DROP DATABASE $db", "DROP DATABASE IF EXISTS $db WITH (FORCE)", "ALTER DATABASE $db RENAME TO x",
	"SET quorum.replicate_ddl = off; DROP DATABASE $db WITH (FORCE)")
{
	$c->fails_with($node, in_other($sql), '55006', qr/HINT:.*leave_cluster/, "refused: $sql");
}
is(($c->try_sql($node, in_other($_)))[2], '', "allowed: $_")
  for q(ALTER ROLE kim IN DATABASE other SET work_mem = '1MB'), 'GRANT CREATE ON DATABASE other TO guest', 'ALTER DATABASE other OWNER TO guest',
  'CREATE TABLE t (); GRANT SELECT ON t TO kim; ALTER TABLE t OWNER TO guest; REASSIGN OWNED BY guest TO kim; DROP OWNED BY guest',
  'SET quorum.replicate_ddl = off; CREATE ROLE mine; ALTER ROLE mine LOGIN; DROP ROLE mine';

$node->safe_psql($db, q(SELECT quorum.remove_member('n2')));
$c->node(2)->stop('immediate');
$c->comes_to_be($node, 'SELECT count(*) FROM quorum.members', 1, 'one member is left');
$node->safe_psql($db, 'SELECT quorum.leave_cluster()');
is(($c->try_sql($node, in_other("CREATE ROLE x; CREATE DATABASE third; DROP DATABASE $db WITH (FORCE)")))[2], '', 'outside a cluster all is allowed');

$node->stop('immediate');
done_testing();
