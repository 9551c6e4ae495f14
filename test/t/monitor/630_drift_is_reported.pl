# What stays on one server is compared between members, and quorum.health names the difference.
#
# Set-up: replicate_ddl = off, to make the versions of a collation and an extension differ.
# Set-up: quorum.writers = one, since a failover is the reason for the comparison.
# Set-up: quorum.writer_timeout, so that the writer changes only when the test wants it to.
# Set-up: work_mem, geqo, jit_above_cost, max_connections, which are to differ.
# Set-up: quorum.member_kind, since a witness is not compared.
use strict;
use warnings;

use HAProxy;
use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.writers = one\nquorum.writer_timeout = '1min'\n");
my ($n1, $n2, $n3) = $c->nodes;

# These rightly differ, like the ports, paths and names that each server of a test has.
HAProxy::prepare($c->nodes);
$n2->append_conf('postgresql.conf', q(
	cluster_name = 'second'
	log_min_duration_statement = '1min'
	archive_command = 'true'
	dynamic_library_path = '$libdir:/nonexistent'
	quorum.max_log_size = '1GB'));
$n3->append_conf('pg_hba.conf', '# Comments do not count.');
$c->found;
$c->ddl('CREATE ROLE app LOGIN; CREATE ROLE reader IN ROLE pg_read_all_data;
	CREATE ROLE steward IN ROLE quorum_admin');

my $checks = q(check_name IN ('settings', 'authentication', 'databases', 'collations', 'extensions'));
my $findings = "SELECT string_agg(detail, ' / ' ORDER BY detail) FROM quorum.health WHERE $checks";

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub writer { return $c->wait_until('a writer', sub { (grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->alive)[0] }); }
sub set { sql($_[0], "ALTER SYSTEM $_[1]; SELECT pg_reload_conf()"); }
sub finds { $c->comes_to_be($n3, $findings, @_); }
sub allow { sql(writer(), "SET ROLE steward; SELECT quorum.allow_drift($_[0])"); }
sub disallow { sql(writer(), "SET ROLE steward; SELECT quorum.disallow_drift($_[0])"); }
sub command { my $node = shift; return run_command([ 'pg_quorum', '-d', $node->connstr($db), @_ ]); }

# --- settings ---

like(($n1->psql($db, q(ALTER SYSTEM SET random_page_cost = 1.1; SELECT pg_reload_conf())))[2],
	qr/NOTICE:  ALTER SYSTEM is local to member "n1"/, 'ALTER SYSTEM says that it is local');
like(($n2->psql('template1', 'ALTER SYSTEM RESET work_mem'))[2], qr/NOTICE.*local to member "n2"/,
	'also in another database');
$c->comes_to_be($_, $findings, 'random_page_cost differs: 1.1 on n1; 4 on n2, n3',
	$_->name . ' names the setting, and nothing that rightly differs') for $c->nodes;
is(sql($n2, "SELECT state, hint ~ 'allow_drift.''settings'', ''random_page_cost''' FROM quorum.health WHERE $checks"),
	'warning|t', 'it is a warning, and the hint has the declaration');
is(HTTP::Tiny->new(no_proxy => '127.0.0.1')->get('http://127.0.0.1:' . HAProxy::http_port($n1) . '/health')->{status},
	200, 'a load balancer keeps the member');

# The extension's own processes have the built-in values of these, whatever the server has.
set($n1, 'RESET random_page_cost');
set($n2, $_) for q(SET enable_hashjoin = false), q(SET statement_timeout = 120000), q(SET search_path = app,public);
finds('enable_hashjoin differs: on on n1, n3; off on n2 / search_path differs: "$user", public on n1, n3; app, public on n2 / '
	  . 'statement_timeout differs: 0 on n1, n3; 2min on n2', 'settings that change plans and results');
$c->ddl("ALTER DATABASE $db SET work_mem = '7MB'");
set($n2, 'RESET ALL');
set($n1, q(SET work_mem = '65536kB'));
set($n2, q(SET work_mem = '64MB'));
finds('work_mem differs: 64MB on n1, n2; 4MB on n3', 'the spelling does not count, nor does a setting of the database');

allow(q('settings', 'Work_Mem', 'n3'));
finds('', 'one member is allowed to differ');
is(sql($n3, 'SELECT node_name, value, is_allowed FROM quorum.drift'), "n1|64MB|t\nn2|64MB|t\nn3|4MB|t",
	'quorum.drift still has the values');
set($n2, q(SET work_mem = '1GB'));
finds('work_mem differs: 64MB on n1; 1GB on n2', 'but the others have to agree');
allow(q('settings', 'work_mem'));
finds('', 'unless any member may differ');
disallow(q('settings', 'work_mem'));
finds('work_mem differs: 64MB on n1; 1GB on n2', 'a declaration can be taken back');
set($n2, q(SET work_mem = '64MB'));

set($n2, 'SET max_locks_per_transaction = 128');
finds('max_locks_per_transaction differs: 64 on n1, n3; 64 (128 after a restart) on n2', 'a restart is pending');
$n2->restart;
finds('max_locks_per_transaction differs: 64 on n1, n3; 128 on n2', 'and has happened');
sql($n2, 'ALTER SYSTEM RESET max_locks_per_transaction');
$n2->stop;
is(sql($n3, "SET statement_timeout = '1min'; $findings"), 'max_locks_per_transaction differs: 64 on n1, n3; 128 on n2',
	'health does not need the member to say what it had');
command_ok([ 'pg_ctl', '-w', '-D', $n2->data_dir, '-l', $n2->logfile, '-o', '-c jit_above_cost=5', 'start' ], 'it starts');
$n2->_update_pid(1);
finds('jit_above_cost differs: 100000 on n1, n3; 5 on n2', 'arguments of the server count, as containers have them');
allow(q('settings', 'jit_above_cost'));

# --- rules of authentication, and what a role without rights sees ---

my $count = sql($n1, 'SELECT count(*) + 1 FROM pg_hba_file_rules');

$n1->append_conf('pg_hba.conf', 'host hushed all 127.0.0.9/32 reject');
$n1->append_conf('pg_ident.conf', 'hushed root app');
$n1->append_conf('postgresql.conf', "app.tenant = 'hushed'\napp.jwt_secret = 'topsecret'\nsession_preload_libraries = 'plpgsql'");
$n1->reload;
my $versions = 'one version on n1; another on n2, n3';
my $unset = 'one version on n1; not set on n2, n3';
finds("app.jwt_secret differs: $unset / app.tenant differs: $unset / pg_hba.conf differs, first in rule $count: $versions / "
	  . "pg_ident.conf differs, first in rule 1: $versions / session_preload_libraries differs: $versions",
	'rules and private settings are named without their values');
is(sql($n3, q(SELECT string_agg(name, ' ' ORDER BY name) FROM quorum.drift WHERE value ~ 'hushed')),
	'app.tenant pg_hba.conf pg_ident.conf', 'a superuser sees them');
unlike(sql($n3, 'TABLE quorum._inventory'), qr/topsecret/, 'but a secret does not leave its server');
unlike(sql($n3, 'SET ROLE app; TABLE quorum.drift; TABLE quorum.health'), qr/hushed|plpgsql/, 'another role does not');
unlike(sql($n3, 'SET ROLE reader; ' . join '; ', map { "TABLE quorum.$_" } qw(drift _judged_drift _drift _inventory)),
	qr/hushed|plpgsql/, 'nor does pg_read_all_data');
allow(q('authentication', '*', 'n1'));
allow("'settings', '$_', 'n1'") for qw(app.tenant app.jwt_secret session_preload_libraries);
finds('', 'they can be allowed, too');

$c->fails_with(writer(), "SET ROLE app; SELECT quorum.allow_drift('settings', '*')", '42501', undef, 'not by any role');
$c->fails_with(writer(), "SELECT quorum.$_->[0]", $_->[1], undef, "refused: $_->[0]")
  for [ q(allow_drift('lag', '*')), '22023' ], [ q(allow_drift('settings', NULL)), '22004' ],
  [ q(allow_drift('settings', 'work_men')), '42704' ], [ q(allow_drift('authentication', 'hba')), '42704' ],
  [ q(allow_drift('databases', '')), '42704' ], [ q(allow_drift('settings', 'work_mem', 'n9')), '42704' ],
  [ q(disallow_drift('settings', 'fsync')), '42704' ];

# --- other databases, collations and extensions ---

$c->ddl(q(CREATE EXTENSION citext VERSION '1.5'; CREATE COLLATION plain (locale = 'C');
	CREATE TABLE t (name text); CREATE INDEX ON t (name COLLATE plain)));
my $newest = sql($n1, q(SELECT default_version FROM pg_available_extensions WHERE name = 'citext'));

sql($_, 'CREATE DATABASE side') for $n1, $n2;
sql($n1, 'CREATE DATABASE types_only');
$n1->safe_psql('types_only', 'CREATE EXTENSION pg_quorum; CREATE VIEW v AS SELECT 1');
my $temporary = $n1->background_psql('types_only');
$temporary->query_safe('CREATE TEMP TABLE scratch (n int); BEGIN; CREATE TABLE uncommitted (n int)');
$_->safe_psql('side', 'CREATE TABLE t (n int); VACUUM FULL pg_class, pg_namespace') for $n1, $n2;
$c->only_on($n2, q(ALTER EXTENSION citext UPDATE; UPDATE pg_collation SET collversion = '1' WHERE collname = 'plain'));
my $side = 'database "side" is not replicated, and has tables on';
finds("$side n1, n2 / the version of collation public.plain differs: no version on n1, n3; no version (recorded as 1) on n2 / "
	  . "the version of extension citext differs: 1.5 (with the files of $newest) on n1, n3; $newest on n2",
	'databases with lasting tables, and versions');
$temporary->quit;
$c->only_on($n2, q(UPDATE pg_collation SET collversion = NULL WHERE collname = 'plain'));
$c->only_on($_, 'ALTER EXTENSION citext UPDATE') for $n1, $n3;
sql($n2, 'DROP DATABASE side');

my $holder = $n1->background_psql('side');
$holder->query_safe('BEGIN; LOCK pg_namespace');
is(sql($n1, q(SELECT has_tables IS NULL FROM quorum._other_databases() WHERE name = 'side')), 't',
	'a locked catalog is not waited for');
finds("$side n1", 'and what was known of it stays, while the rest is repaired');
$holder->quit;

like((command($n3, 'switchover', 'n2'))[1], qr/warning: database "side" has tables on n1 that are not replicated/,
	'switchover names the other databases, on any member');
like((run_command([ 'pg_quorum', 'clone', $n1->connstr($db), $n1->basedir . '/clone', '--name', 'n9', '--address', '127.0.0.1:1' ]))[1],
	qr/warning: the copy has database "side", whose tables are not replicated/, 'and so does clone');
allow(q('databases', 'side'));
finds('', 'a database can be meant to stay');

# --- declarations belong to the cluster ---

my $allowed = 'SELECT * FROM quorum.allowed_drift ORDER BY 1, 2, 3';
my $declared = sql(writer(), $allowed);
my $n4 = $c->add_node(conf => "work_mem = '64MB'\njit_above_cost = 7\ngeqo = off\n");
my $witness = $c->add_node(conf => "quorum.member_kind = witness\nmax_connections = 20\n");

for my $node ($n4, $witness)
{
	$c->copy_extension($node) or my $needs_extension = 1;
	$node->start;
	sql($node, 'CREATE EXTENSION pg_quorum') if $needs_extension;
	$c->join_node($node, $n2);
}
is(sql($n4, $allowed), $declared, 'a new member has the declarations');
$c->comes_to_be($_, $findings, 'geqo differs: on on n1, n2, n3; off on n4', $_->name . ' compares it, and not a witness')
  for $n3, $n4;

like(($n1->psql($db, 'SELECT quorum.leave_cluster()'))[2], qr/WARNING:  other databases with tables stay on this server: side$/m,
	'a member that leaves names its other databases');
$c->remove_node($n1);
$c->comes_to_be($n3, $findings, 'geqo differs: on on n2, n3; off on n4', 'and is not compared any more');

my $dump = $n2->basedir . '/dump';
$n2->command_ok([ 'pg_dump', '-Fc', '-f', $dump, '-a', '-t', 'pg_quorum_dump', $db ], 'a dump');
sql(writer(), 'SELECT quorum.disallow_drift(check_name, name, node_name) FROM quorum.allowed_drift');
command(writer(), 'restore', $dump);
is(sql(writer(), $allowed), $declared, 'brings the declarations back');

# --- not knowing is not "the same" ---

unlink $n4->data_dir . '/pg_ident.conf' or die $!;
$n4->reload;
finds('a file that this check needs cannot be read on n4 / geqo differs: on on n2, n3; off on n4', 'a missing file is reported, and does not hide the other checks');

$n4->append_conf('pg_ident.conf', '');
rename $n4->data_dir . '/pg_hba.conf', $n4->data_dir . '/pg_hba.old' or die $!;
$n4->append_conf('pg_hba.conf', 'local all all reject');
$n4->reload;
$c->comes_to_be($n3, q(SELECT node_name FROM quorum.health WHERE detail ~ 'cannot be compared.*pg_hba.conf rejects'), 'n4',
	'a member that cannot be asked is named');

done_testing();
