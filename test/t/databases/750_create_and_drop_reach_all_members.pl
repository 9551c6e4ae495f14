# CREATE, DROP and ALTER DATABASE take effect on all members, and behave as on one server.
#
# Set-up: replicate_ddl = off, to see that it refuses CREATE DATABASE.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all')->ready_made;
my ($writer, $reader, $other) = ($c->writer, $c->others($c->writer));
my $home = $c->in('postgres');

sub on_all { my ($database, $sql) = @_; $c->settle; return join ' ', map { $_->safe_psql($database, $sql) } $c->alive; }
sub all_say { my ($database, $sql, $value, $what) = @_; is(on_all($database, $sql), join(' ', ($value) x $c->alive), $what); }
sub as_maker { return "SET ROLE maker;\n$_[0]"; }
sub works { my ($in, $sql, $what) = @_; my ($state, undef, $error) = $in->try_sql($writer, $sql); is($state, '', $what) or diag $error; }
sub has_ended { my ($node, $pid, $what) = @_; $c->comes_to_be($node, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid", 0, $what); }

$c->ddl('CREATE ROLE maker LOGIN CREATEDB; CREATE ROLE stranger LOGIN');

# --- a role that may only create databases ---

works($home, as_maker('CREATE DATABASE app'), 'CREATE DATABASE');
$c->in('app')->ddl(as_maker(q(CREATE TABLE item (id serial PRIMARY KEY, name text); INSERT INTO item (name) VALUES ('a'), ('b');
	CREATE UNLOGGED TABLE scratch AS SELECT 1 AS n; SELECT lo_from_bytea(4711, 'large'))));
$c->in('app')->ddl('CREATE ROLE app_user LOGIN; GRANT SELECT ON item TO app_user');
all_say('app', 'SELECT count(*) FROM item', 2, 'its migration reaches all members');
$c->in('app')->fails_with($reader, "INSERT INTO item (name) VALUES ('c')", '25006', qr/./, 'a reader refuses writes there');
$c->fails_with($reader, $_, '25006', qr/./, "and $_") for 'CREATE DATABASE x', 'DROP DATABASE app', 'ALTER DATABASE app RENAME TO x';

my $on_reader = $c->in('app')->session($reader);
my $pid = $on_reader->query_safe('SELECT pg_backend_pid()');

works($home, as_maker("CREATE DATABASE $_ TEMPLATE app"), "the extension's workers do not prevent copy $_") for qw(one two);
has_ended($reader, $pid, "a reader ends the template's clients");
my @next = map { $writer->safe_psql($_, "INSERT INTO item (name) VALUES ('$_') RETURNING id") } qw(one two app);
ok($next[0] > 2 && $next[0] == $next[1], "each copy continues the sequence by itself (@next)");
all_say('one', q(SELECT string_agg(name, ',' ORDER BY id) FROM item), 'a,b,one', 'and has its own rows');
is($writer->safe_psql('one', 'TABLE scratch'), 1, "the writer's copy has the rows of an unlogged table");

works($c->in('two'), 'CREATE DATABASE three TEMPLATE two STRATEGY file_copy', 'the current database is a template too');

# --- options ---

my $odd = q("it's a ""name"" = größer");
my $icu = $c->has_icu ? "LOCALE_PROVIDER icu ICU_LOCALE 'de'" : '';

works($home, "CREATE DATABASE $odd TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' $icu OWNER stranger OID 70000 "
	  . 'IS_TEMPLATE true ALLOW_CONNECTIONS false CONNECTION LIMIT 3 TABLESPACE pg_default', 'all options, and an odd name');
all_say('postgres', 'SELECT pg_encoding_to_char(encoding), datlocprovider, datdba::regrole, datistemplate, datallowconn, datconnlimit FROM pg_database WHERE oid = 70000',
	'LATIN1|' . ($icu ? 'i' : 'c') . '|stranger|t|f|3', 'hold on all members');
works($home, "CREATE DATABASE latin TEMPLATE $odd", 'a copy of that');
$c->in('latin')->ddl('CREATE TABLE t AS SELECT chr(228) AS letter');
all_say('latin', 'SELECT ascii(letter) FROM t', 228, 'is replicated from its first statement on');

$c->in('latin')->ddl(q(SET client_encoding = 'UTF8'; CREATE DATABASE "grün"));
is($writer->safe_psql('postgres', 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0, "a name that is not valid in the home database's encoding is compared");
$c->in('latin')->ddl(q(SET client_encoding = 'UTF8'; DROP DATABASE "grün"));

$c->ddl("ALTER DATABASE $odd IS_TEMPLATE false");
works($home, "DROP DATABASE $odd;\nCREATE DATABASE again OID 70000", 'an OID is free at once after a drop');

for my $node ($writer, $reader)
{
	$c->only_on($node, "SET allow_in_place_tablespaces = on;\nCREATE TABLESPACE fast LOCATION ''");
}
works($home, 'CREATE DATABASE placed TABLESPACE fast', 'a tablespace that one member lacks');
$c->settle;
is(join(' ', map { $_->safe_psql('postgres', q(SELECT spcname FROM pg_database JOIN pg_tablespace t ON t.oid = dattablespace WHERE datname = 'placed')) } $writer, $reader, $other),
	'fast fast pg_default', 'is used where it exists');

# --- errors ---

for (
	[ 'SET ROLE stranger; CREATE DATABASE x', '42501', 'permission denied to create database' ],
	[ 'SET ROLE maker; CREATE DATABASE x OWNER stranger', '42501', 'stranger' ],
	[ 'SET ROLE maker; CREATE DATABASE x TEMPLATE latin', '42501', 'permission denied to copy' ],
	[ 'SET ROLE maker; DROP DATABASE latin', '42501', 'must be owner' ],
	[ 'SET ROLE maker; ALTER DATABASE latin RENAME TO x', '42501', 'must be owner' ],
	[ 'CREATE DATABASE app', '42P04', 'database "app" already exists' ],
	[ 'ALTER DATABASE one RENAME TO app', '42P04', 'database "app" already exists' ],
	[ 'CREATE DATABASE x TEMPLATE missing', '3D000', 'template database "missing" does not exist' ],
	[ 'DROP DATABASE missing', '3D000', 'does not exist' ],
	[ 'ALTER DATABASE missing RENAME TO x', '3D000', 'does not exist' ],
	[ 'CREATE DATABASE x OID 70000', '22023', 'already in use by database "again"' ],
	[ q(CREATE DATABASE x TEMPLATE template0 LOCALE 'nowhere'), '42809', 'invalid .*locale name' ],
	[ 'BEGIN; CREATE DATABASE x', '25001', 'transaction block' ],
	[ 'BEGIN; DROP DATABASE app', '25001', 'transaction block' ],
	[ 'DROP DATABASE template1', '42809', 'cannot drop a template database' ],
	[ 'DROP DATABASE template0', '42809', 'cannot drop a template database' ],
	[ 'DROP DATABASE app', '55006', 'currently open' ],
	[ 'ALTER DATABASE app RENAME TO x', '0A000', 'current database cannot be renamed' ],
	[ 'DROP DATABASE postgres', '55006', 'member of a cluster' ],
	[ 'ALTER DATABASE postgres RENAME TO x', '55006', 'member of a cluster' ],
	[ 'CREATE DATABASE x TEMPLATE postgres', '0A000', 'HINT' ],
	[ 'ALTER DATABASE postgres ALLOW_CONNECTIONS false', '0A000', 'HINT' ],
	[ 'CREATE DATABASE pg_quorum_dropped_70000', '42939', 'is reserved' ],
	[ 'ALTER DATABASE one RENAME TO pg_quorum_dropped_70000', '42939', 'is reserved' ],
	[ 'ALTER DATABASE one SET TABLESPACE fast', '0A000', 'HINT' ],
	[ 'ALTER DATABASE template0 ALLOW_CONNECTIONS true', '0A000', 'HINT' ],
	[ 'ALTER DATABASE template0 RENAME TO x', '0A000', 'HINT' ],
	[ 'GRANT CREATE ON DATABASE one, template0 TO maker', '0A000', 'HINT' ],
	[ 'SET quorum.replicate_ddl = off; CREATE DATABASE x', '0A000', 'HINT' ])
{
	my ($sql, $state, $text) = @$_;

	$c->in('app')->fails_with($writer, $sql =~ s/; /;\n/r, $state, qr/$text/, $sql);
}
like(($c->try_sql($writer, 'DROP DATABASE IF EXISTS missing'))[2], qr/NOTICE.*does not exist, skipping/, 'IF EXISTS');

# --- other statements, from any database ---

works($c->in('app'), as_maker(q(ALTER DATABASE one SET work_mem = '7MB'; ALTER DATABASE one SET lock_timeout = 5; ALTER DATABASE one RESET lock_timeout;
	ALTER DATABASE one CONNECTION LIMIT 20; COMMENT ON DATABASE one IS 'first'; GRANT CREATE ON DATABASE one, two TO stranger;
	ALTER ROLE maker IN DATABASE one SET statement_timeout = '1h'; RESET ROLE; ALTER DATABASE two OWNER TO stranger;
	ALTER DATABASE postgres SET geqo = off; ALTER DATABASE one REFRESH COLLATION VERSION)), 'properties of other databases');
all_say('postgres', q(SELECT datconnlimit, shobj_description(oid, 'pg_database'), has_database_privilege('stranger', oid, 'CREATE'),
	ARRAY(SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setdatabase = d.oid ORDER BY 1) FROM pg_database d WHERE datname = 'one'),
	'20|first|t|{statement_timeout=1h,work_mem=7MB}', 'are replicated');

works($home, q(BEGIN; ALTER DATABASE one RENAME TO x; ALTER DATABASE two RENAME TO one; ALTER DATABASE x RENAME TO two;
	COMMENT ON DATABASE two IS 'swapped'; SAVEPOINT s; ALTER DATABASE three RENAME TO x; ROLLBACK TO s; COMMIT), 'a swap of names in one transaction');
all_say('two', 'SELECT name FROM item WHERE id > 2', 'one', 'is replicated');

# --- clients on the writer ---

my $client = $c->in('two')->session($writer);

$pid = $client->query_safe('SELECT pg_backend_pid()');
$c->fails_with($writer, as_maker('DROP DATABASE two'), '55006', qr/being accessed by other users.*There is 1 other session/s, 'a client prevents a drop');
$c->fails_with($writer, as_maker('DROP DATABASE two WITH (FORCE)'), '42501', qr/terminate/, "FORCE does not end a superuser's session for another role");
$client->query_safe("INSERT INTO item (name) VALUES ('still')");
works($home, 'DROP DATABASE two WITH (FORCE)', 'FORCE by a superuser');
has_ended($writer, $pid, 'ends that session');

works($home, as_maker('CREATE DATABASE own TEMPLATE app'), 'another copy');
$client = $writer->background_psql('own', on_error_stop => 0, extra_params => [ '-d', $writer->connstr('own') . ' user=maker' ]);
$pid = $client->query_safe('SELECT pg_backend_pid()');
$client->query_safe("INSERT INTO item (name) VALUES ('own')");
works($home, as_maker('DROP DATABASE own WITH (FORCE)'), "FORCE by the owner, beside the extension's workers");
has_ended($writer, $pid, "ends that role's session");

works($home, join(";\n", map({ "DROP DATABASE $_" } qw(one three placed again)), 'ALTER DATABASE app OWNER TO stranger'), 'more drops');
works($c->in('app'), 'REASSIGN OWNED BY maker TO stranger; DROP ROLE maker', "their owner can be dropped at once");

# --- as pg_dumpall --clean does ---

works($home, "UPDATE pg_catalog.pg_database SET datistemplate = false WHERE datname = 'template1';\nDROP DATABASE template1;\n"
	  . "CREATE DATABASE template1 WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C';\n"
	  . "ALTER DATABASE template1 IS_TEMPLATE = true;\nCREATE DATABASE later", 'template1 is dropped and made again');
$c->in('later')->ddl('CREATE TABLE t AS SELECT 1 AS n');
$c->databases_equal('all members have the same databases');

$c->comes_to_be($_, q(SELECT string_agg(coalesce(datname, f), ' ' ORDER BY datname) FROM pg_ls_dir('base') f FULL JOIN pg_database ON oid::text = f
	WHERE f IS DISTINCT FROM 'pgsql_tmp'), 'app later latin postgres template0 template1', 'nothing is left of the dropped ones on ' . $_->name) for $c->nodes;

# --- the writer is lost ---

$c->kill9($writer);
$writer = $c->writer;
is($writer->safe_psql('app', 'SET ROLE app_user; SELECT count(*) FROM item'), 3, 'database, rows and role outlive the writer');
works($home, 'CREATE DATABASE next TEMPLATE app', 'and the new writer creates databases');
works($c->in('next'), "INSERT INTO item (name) VALUES ('next')", 'whose sequences continue');
$c->databases_equal('the remaining members are equal');

done_testing();
