# Each statement on a database has the same answer and the same result as on a plain server: for a role
# without CREATEDB, for one with it, and for a superuser. 750_create_and_drop_reach_all_members.pl
# has what differs on purpose.
#
# Set-up: quorum.database, so that database postgres can be dropped.
# Set-up: dynamic_library_path and shared_preload_libraries, for a provider of security labels.
use strict;
use warnings;

use Neighbor;
use QuorumCluster;
use Test::More;

my $home = $QuorumCluster::DB = 'home';
my $c = QuorumCluster->new(databases => 'all', conf => $Neighbor::CONF . "shared_preload_libraries = 'pg_quorum, neighbor'\nquorum.database = home\n");
my $plain = PostgreSQL::Test::Cluster->new('plain');

$plain->init;
$plain->append_conf('postgresql.conf', $Neighbor::CONF . "shared_preload_libraries = 'neighbor'");
for ($plain, $c->nodes)
{
	$_->start;
	$_->safe_psql('postgres', 'CREATE DATABASE home');
	$_->stop if $_ != $plain;
}
my $writer = $c->found->writer;

my $CATALOG = q(
	SELECT datname, datdba::regrole, encoding, datlocprovider, datcollate, datctype, to_jsonb(d)->'datlocale', to_jsonb(d)->'daticulocale',
		to_jsonb(d)->'daticurules', datistemplate, datallowconn, datconnlimit, ARRAY(SELECT unnest(datacl)::text ORDER BY 1),
		shobj_description(oid, 'pg_database'), (SELECT label FROM pg_shseclabel WHERE objoid = d.oid)
	FROM pg_database d WHERE datconnlimit <> -2 ORDER BY 1;
	SELECT datname, setrole::regrole::text, setconfig FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase
	WHERE setdatabase <> 0 ORDER BY 1, 2);

sub answer_of
{
	my ($node, $database, $sql) = @_;

	return join "\n", map { s/^(?:LOCATION:|CONTEXT:).*\n?//gmr } $c->in($database)->try_sql($node, $sql);
}

sub same_catalog
{
	my $expected = $plain->safe_psql($home, $CATALOG);

	$c->settle;
	is($_->safe_psql($home, $CATALOG), $expected, 'the catalog of ' . $_->name) for $c->nodes;
}

sub same_in
{
	my ($database, @statements) = @_;

	for my $sql (@statements)
	{
		subtest "in $database: " . $sql =~ s/\s+/ /gr => sub {
			is(answer_of($writer, $database, $sql), answer_of($plain, $database, $sql), 'the answer');
			same_catalog();
		};
	}
}

# Each role runs the statement, in the home database and in a further one by turns. "@" stands for the role's name.
sub same_for_all_roles
{
	my $turn = 0;

	for my $sql (@_)
	{
		subtest $sql =~ s/\s+/ /gr => sub {
			for my $role (qw(simple maker chief))
			{
				my @arguments = ($turn++ % 2 ? $home : 'postgres', "SET SESSION AUTHORIZATION $role;\n" . $sql =~ s/@/$role/gr);

				is(answer_of($writer, @arguments), answer_of($plain, @arguments), "the answer for $role");
			}
			same_catalog();
		};
	}
}

same_in($home, 'CREATE ROLE simple; CREATE ROLE maker CREATEDB; CREATE ROLE chief SUPERUSER; CREATE ROLE team ROLE simple, maker; CREATE ROLE stranger',
	'CREATE DATABASE alien OWNER stranger', 'CREATE DATABASE simple OWNER simple', 'DROP ROLE stranger');

# --- CREATE DATABASE ---

my $major = QuorumCluster::major();
my @icu = !$c->has_icu ? () : (q(TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER icu ICU_LOCALE 'de-u-co-phonebk') . ($major >= 16 ? q( ICU_RULES '&b < a') : ''));
my @builtin = $major < 17 ? () : (q(TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER builtin BUILTIN_LOCALE 'C.UTF-8'));

same_for_all_roles(
	'CREATE DATABASE @',
	map({ ("CREATE DATABASE new_@ $_", 'DROP DATABASE IF EXISTS new_@') }
		'WITH OWNER = team TEMPLATE = @ STRATEGY = file_copy ALLOW_CONNECTIONS = false CONNECTION LIMIT = 0 IS_TEMPLATE = false',
		'OWNER DEFAULT TEMPLATE DEFAULT ENCODING DEFAULT LOCALE DEFAULT TABLESPACE DEFAULT CONNECTION LIMIT DEFAULT STRATEGY wal_log',
		q(TEMPLATE template0 ENCODING 6 LC_COLLATE 'C' LC_CTYPE 'C.utf8' LOCALE_PROVIDER libc),
		q(TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C.utf8' TABLESPACE pg_default), @icu, @builtin),
	map({ "CREATE DATABASE new_@ $_" }
		'OWNER missing', 'TEMPLATE missing', 'TABLESPACE missing', 'TABLESPACE pg_global', 'STRATEGY missing', 'MISSING 1', 'OWNER team OWNER team',
		q(ENCODING 'missing'), q(ENCODING 'SJIS' TEMPLATE template0), q(ENCODING 'LATIN2'), q(LOCALE 'C.utf8'), q(LOCALE 'missing'),
		q(ICU_LOCALE 'de'), 'LOCALE_PROVIDER missing', 'CONNECTION LIMIT -2', 'IS_TEMPLATE 7', 'OID 100', 'OID 0', 'OID DEFAULT', q(OID 'x'), 'OID 70000 OID 70001'),
	q(CREATE DATABASE new_@ TEMPLATE alien COLLATION_VERSION DEFAULT), 'DROP DATABASE new_@ (FORCE)',
	q(CREATE DATABASE new_@ OID 4000000000), 'DROP DATABASE new_@ (FORCE)',
	'CREATE DATABASE alien', 'CREATE DATABASE home', 'CREATE DATABASE template0',
	'BEGIN; CREATE DATABASE new_@', q(DO 'BEGIN CREATE DATABASE new_@; END'), 'SELECT 1\; CREATE DATABASE new_@',
	'SET default_transaction_read_only = on; CREATE DATABASE new_@',
	'SET default_transaction_isolation = serializable; CREATE DATABASE ' . 'long_@' x 12 . '; ALTER DATABASE ' . 'long_@' x 12 . ' RENAME TO new_@; DROP DATABASE new_@');

# --- ALTER DATABASE, and the other statements that name one ---

my @alterations = (
	'ALTER DATABASE % CONNECTION LIMIT 7', 'ALTER DATABASE % RENAME TO aside; ALTER DATABASE aside RENAME TO %', 'ALTER DATABASE % OWNER TO CURRENT_USER',
	q(ALTER DATABASE % SET work_mem = '3MB'), 'ALTER DATABASE % REFRESH COLLATION VERSION', q(COMMENT ON DATABASE % IS 'by @'),
	q(SECURITY LABEL ON DATABASE % IS 'by @'), 'GRANT CREATE ON DATABASE % TO team', q(ALTER ROLE @ IN DATABASE % SET work_mem = '2MB'));

same_for_all_roles(
	map({ my $name = $_; map { s/%/$name/gr } @alterations } '@', 'alien', 'missing'),
	'ALTER DATABASE missing SET TABLESPACE pg_default',
	'ALTER DATABASE @', 'ALTER DATABASE @ WITH ALLOW_CONNECTIONS false IS_TEMPLATE true CONNECTION LIMIT -1', 'DROP DATABASE @',
	'ALTER DATABASE @ ALLOW_CONNECTIONS true IS_TEMPLATE false', 'ALTER DATABASE @ CONNECTION LIMIT -2', q(ALTER DATABASE @ ENCODING 'UTF8'),
	'ALTER DATABASE @ RENAME TO alien', 'ALTER DATABASE @ RENAME TO @', 'ALTER DATABASE @ RENAME TO home', 'ALTER DATABASE @ RENAME TO template0',
	'BEGIN; ALTER DATABASE @ RENAME TO aside; ALTER DATABASE aside CONNECTION LIMIT 9; ROLLBACK',
	q(DO 'BEGIN ALTER DATABASE @ RENAME TO aside; ALTER DATABASE aside CONNECTION LIMIT 8; ALTER DATABASE aside RENAME TO @; END'),
	'BEGIN READ ONLY; ALTER DATABASE @ RENAME TO aside',
	'ALTER DATABASE @ OWNER TO missing', 'ALTER DATABASE @ OWNER TO team', 'ALTER DATABASE @ OWNER TO @',
	q(SET search_path = "$user", "a, b"; ALTER DATABASE @ SET search_path FROM CURRENT), q(ALTER DATABASE @ SET TIME ZONE 'Asia/Tokyo'),
	'ALTER DATABASE @ SET log_statement = ddl', 'ALTER DATABASE @ SET app.tenant = 1', 'ALTER DATABASE @ SET work_mem = none', 'ALTER DATABASE @ SET port = 1',
	'ALTER DATABASE @ SET default_tablespace = missing', 'ALTER DATABASE @ SET default_text_search_config = missing',
	'ALTER DATABASE @ SET work_mem TO DEFAULT', 'ALTER DATABASE @ RESET timezone', 'ALTER DATABASE @ RESET ALL',
	'ALTER ROLE ALL IN DATABASE @ SET geqo = off', 'ALTER ROLE stranger IN DATABASE @ SET geqo = off', 'ALTER ROLE CURRENT_USER IN DATABASE @ RESET ALL',
	'COMMENT ON DATABASE @ IS NULL', 'SECURITY LABEL FOR neighbor ON DATABASE @ IS NULL', q(SECURITY LABEL FOR missing ON DATABASE @ IS 'x'),
	'REVOKE ALL ON DATABASE @ FROM PUBLIC', 'GRANT ALL ON DATABASE @, alien TO stranger WITH GRANT OPTION', 'GRANT SELECT ON DATABASE @ TO stranger',
	'GRANT TEMP ON DATABASE @, missing TO team', 'REVOKE GRANT OPTION FOR CONNECT ON DATABASE @ FROM stranger CASCADE',
	'DROP OWNED BY team', 'REASSIGN OWNED BY @ TO team');

# --- settings of a database do not reach the processes that replicate it ---

same_in($home, join ";\n", map { "ALTER DATABASE maker SET $_" } 'default_transaction_read_only = on', 'role = simple', 'search_path = nowhere',
	'default_transaction_isolation = serializable', 'row_security = off', 'default_tablespace = missing', 'temp_file_limit = 0');
$c->kill9($c->others($writer));
$c->restart($c->others($writer));
$writer = $c->writer;
same_in('maker', 'SET ROLE chief; SET default_transaction_read_only = off; CREATE TABLE public.t AS SELECT 1 AS n; CREATE DATABASE new_maker');
is($_->safe_psql('maker', q(SET default_transaction_isolation = 'read committed'; SET ROLE chief; TABLE public.t)), 1, 'the row is on ' . $_->name) for $c->nodes;

# --- DROP DATABASE ---

same_for_all_roles(
	'DROP DATABASE missing', 'DROP DATABASE IF EXISTS missing WITH (FORCE)', 'DROP DATABASE template0', 'DROP DATABASE template1',
	'BEGIN; DROP DATABASE @', 'BEGIN; DROP DATABASE IF EXISTS missing', q(DO 'BEGIN DROP DATABASE @; END'),
	'SET default_transaction_read_only = on; DROP DATABASE @', 'DROP DATABASE IF EXISTS alien WITH (FORCE)', 'DROP DATABASE @');
same_in('postgres', 'DROP DATABASE postgres', 'ALTER DATABASE postgres RENAME TO aside', 'ALTER DATABASE postgres ALLOW_CONNECTIONS false',
	'DROP DATABASE new_maker; DROP ROLE team, stranger, simple');

# --- the databases of initdb ---

same_in($home, 'ALTER DATABASE template1 IS_TEMPLATE false; DROP DATABASE template1; DROP DATABASE postgres', 'CREATE DATABASE postgres');
$c->kill9($c->nodes);
$c->restart($c->nodes);
$writer = $c->writer;
same_in($home, 'CREATE DATABASE template1 TEMPLATE template0 IS_TEMPLATE true');
same_in('template1', 'CREATE TABLE inherited AS SELECT 1 AS n', 'CREATE DATABASE postgres');
same_in('postgres', 'INSERT INTO inherited VALUES (2); TABLE inherited');
$c->databases_equal('the members are equal');
is($writer->safe_psql($home, 'SELECT table_name FROM quorum.verify() WHERE same IS NOT TRUE'), '', 'also for their own comparison');

done_testing();
