# Roles and the properties of databases have no encoding. A server joins although some of their
# bytes are invalid in a database that names them, and whatever a database's owner has set.
#
# Set-up: add_database is left to the founding, which this file runs itself.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1, databases => 'all');
my ($n1, $n2) = ($c->node(1), $c->add_node);

for my $node ($n1, $n2)
{
	$c->copy_extension($node);
	$node->start;
	$node->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
}

$n1->safe_psql('postgres', qq(CREATE DATABASE "two\nlines"));
$c->fails_with($n1, 'SELECT quorum.create_cluster()', '0A000', qr/"two\nlines" could not be copied, because its name has a line break/,
	'founding refuses a name that pg_dump cannot write');
$n1->safe_psql('postgres', qq(DROP DATABASE "two\nlines"; SELECT quorum.create_cluster()));

$n1->safe_psql('postgres', q(SET client_encoding = 'UTF8'; CREATE ROLE "€" CREATEDB; SET ROLE "€";
	CREATE DATABASE japanese TEMPLATE template0 ENCODING 'EUC_JP' LOCALE 'C';
	CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'));
$c->fails_with($n1, q(SET client_encoding = 'UTF8'; COMMENT ON DATABASE japanese IS '€'), '0A000', qr/not valid in encoding EUC_JP/,
	"a comment has to be valid in its database's encoding");
$c->fails_with($n1, "$_ SET client_encoding = EUC_JP", '0A000', qr/EUC_JP cannot be converted to encoding LATIN1/,
	"$_ refuses a client encoding that the database cannot serve")
  for 'ALTER DATABASE latin', 'ALTER ROLE ALL IN DATABASE latin';
$n1->safe_psql('japanese', q(SET client_encoding = 'SQL_ASCII';
	SELECT set_config('role', pg_get_userbyid(datdba), false) IS NULL FROM pg_database WHERE datname = 'japanese';
	CREATE TABLE t AS SELECT 1 AS id));
$n1->safe_psql('latin', q(SET client_encoding = 'UTF8'; COMMENT ON DATABASE latin IS 'é'; CREATE DATABASE "é" CONNECTION LIMIT 5));
$n1->safe_psql('postgres', join ';', map { "ALTER DATABASE latin SET $_" }
	  'local_preload_libraries = missing', 'statement_timeout = 1', 'client_encoding = UTF8', 'default_transaction_read_only = on');

my ($state, undef, $error) = $c->try_sql($n2, "SET statement_timeout = '${QuorumCluster::PATIENCE_S}s';\n" . $c->join_sql($n1));

is($state, '', 'a server joins') or die $error;
$c->ddl('ALTER DATABASE latin RESET ALL');

my $shared = q(SELECT string_agg(md5(text), ' ' ORDER BY md5(text)) FROM (SELECT description FROM pg_shdescription WHERE objoid >= 16384
	UNION ALL SELECT setconfig::text FROM pg_db_role_setting UNION ALL SELECT rolname FROM pg_roles) t(text));

is($n2->safe_psql('postgres', $shared), $n1->safe_psql('postgres', $shared), 'with the same bytes in the shared catalogs');
is($n2->safe_psql('japanese', q(SELECT relowner = datdba FROM pg_class, pg_database WHERE relname = 't' AND datname = 'japanese')), 't',
	'and the same owner of a table');
is($n1->safe_psql($_, q(SELECT count(*) FROM quorum.verify() WHERE NOT same)), 0, "the members agree in database $_") for qw(postgres japanese);

done_testing();
