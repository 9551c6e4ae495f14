# A member that is started without the library does not pose as the writer, and a server that has
# left its cluster is an ordinary one.
# Set-up: shared_preload_libraries, which is the subject.
# Set-up: quorum.database, so that a member misses its tables.
# Set-up: default_transaction_read_only, which must keep working for administrators.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(databases => 'all')->ready_made;
my ($one, $two, $three) = $c->nodes;
my $auto_file = $three->data_dir . '/postgresql.auto.conf';

$c->ddl('CREATE DATABASE app');
$c->in($_)->ddl('CREATE TABLE t (id int)') for $db, 'app';

# The server that libpq chooses from this list.
sub chosen
{
	my ($database, @nodes) = @_;
	my $list = sprintf 'host=%s port=%s dbname=%s target_session_attrs=read-write',
	  join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes), $database;
	my ($port) = run_command([ 'psql', '-XAt', '-d', $list, '-c', 'SHOW port' ]);

	return join '', map { $_->name } grep { $_->port eq $port } @nodes;
}

sub restart_with
{
	my ($node, $line) = @_;

	$node->stop;
	$node->append_conf('postgresql.conf', $line);
	$node->start;
}

sub has_line
{
	return slurp_file($_[0]->data_dir . '/postgresql.auto.conf')
	  =~ /^default_transaction_read_only = 'tru'/m ? 1 : 0;
}

# ---------- ALTER SYSTEM ----------

$c->fails_with($three, "ALTER SYSTEM SET $_", '55006', qr/cannot remove pg_quorum.*HINT/s,
	"refused: $_")
  for map({ "shared_preload_libraries = $_" } q('pg_stat_statements'), q(''),
	q('pg_quorum, pg_stat_statements'), q('pg_quorum2', 'PG_QUORUM'), q('pg_quorum/other')),
  q("Shared_Preload_Libraries" TO auto_explain);
is(($c->try_sql($three, "ALTER SYSTEM SET shared_preload_libraries = $_"))[0], '', "allowed: $_")
  for q('auto_explain', 'pg_quorum'), q('$libdir/pg_quorum'), q('/a path/pg_quorum.so'),
  'DEFAULT', 'pg_quorum';
$c->ddl('CREATE ROLE app');
$c->fails_with($three, "SET ROLE app; ALTER SYSTEM $_", '42501', undef,
	"a role without rights learns only that: $_")
  for q(SET shared_preload_libraries = ''), 'RESET ALL';

$three->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$c->fails_with($three, "ALTER SYSTEM $_", '55006', qr/postgresql\.conf/,
	"refused while only that file names the library: $_")
  for 'RESET shared_preload_libraries', 'SET shared_preload_libraries TO DEFAULT', 'RESET ALL';
$three->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'");
is(($c->try_sql($three, 'ALTER SYSTEM RESET ALL'))[0], '', 'RESET ALL is allowed otherwise');
is(has_line($three), 1, 'and leaves the line that guards the member');

# ---------- with the library, the line has no effect ----------

# Only the displayed value says whether a member is the writer, so this asks for the real one.
sub local_write_gives
{
	my ($expected, $what) = @_;

	$three->reload;
	ok(QuorumCluster::poll(sub {
		($c->try_sql($three, 'CREATE TEMP TABLE own ()'))[0] eq $expected;
	}), $what);
}

$three->append_conf('postgresql.conf', 'default_transaction_read_only = on');
local_write_gives('25006', "the administrator's value in postgresql.conf counts");
$three->safe_psql($db, 'ALTER SYSTEM SET default_transaction_read_only = off');
local_write_gives('', 'ALTER SYSTEM overrides it');
$three->append_conf('postgresql.conf', 'default_transaction_read_only = off');
$three->safe_psql($db, 'ALTER SYSTEM SET default_transaction_read_only = on');
local_write_gives('25006', 'in either direction');
$three->safe_psql($db, 'ALTER SYSTEM SET default_transaction_read_only = off');
local_write_gives('', 'a reload does not bring the line into effect');

ok(QuorumCluster::poll(sub { has_line($one) }), 'the writer has the line, too');
$one->reload;
is(chosen($_, $three, $one), 'n1', "and takes the clients of $_") for $db, 'app';
$c->comes_to_be($two, q(SELECT string_agg(detail, '; ') FROM quorum.health
		WHERE state <> 'ok' AND check_name <> 'disk' AND detail !~ 'restart'),
	'', 'health sees neither a difference nor an unfit writer');

# ---------- without the library ----------

# A tool replaces the file, and the server is restarted at once.
unlink $auto_file;
append_to_file($auto_file, "shared_preload_libraries = ''\ndefault_transaction_read_only = off");
$three->restart;
for my $database ($db, 'app')
{
	is(chosen($database, $three, $one), 'n1', "a host list passes the server by: $database");
	$c->in($database)->fails_with($three, $_, '25006', undef, "$database: $_")
	  for 'INSERT INTO t VALUES (1)', 'CREATE TABLE other ()';
}
$three->safe_psql($db, 'ALTER SYSTEM RESET shared_preload_libraries');

# ---------- with the library, and the wrong database ----------

restart_with($three, "quorum.database = 'absent'");
is(chosen('app', $three, $one), 'n1', 'a member that misses its tables is passed by');
restart_with($three, "quorum.database = '$db'");
$c->settle;
is(($c->try_sql($three, 'CREATE TEMP TABLE own ()'))[0], '',
	'a start with the library cancels the line');

# ---------- a copy, and a server that has left ----------

my $copy = $c->copy_of($three, 'copy');

$copy->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$copy->start;
is(chosen($db, $copy), '', 'a copy of a member is read-only without the library');
$copy->safe_psql($db, 'ALTER SYSTEM RESET default_transaction_read_only');
$copy->reload;
ok(QuorumCluster::poll(sub { chosen($db, $copy) eq 'copy' }),
	'until its administrator resets the setting');
$copy->stop;

$three->safe_psql($db, 'SELECT quorum.leave_cluster()');
ok(QuorumCluster::poll(sub { !has_line($three) }), 'the line goes when the member leaves');
$three->safe_psql($db,
	q(DROP EXTENSION pg_quorum; ALTER SYSTEM SET shared_preload_libraries = 'auto_explain'));
$three->restart;
is(chosen($db, $three, $one), 'n3', 'the server is then an ordinary one');
is(($c->try_sql($three, 'INSERT INTO t VALUES (1)'))[0], '', 'and takes rows');

done_testing();
