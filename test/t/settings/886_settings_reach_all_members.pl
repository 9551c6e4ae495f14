# quorum.alter_system() and quorum.set_hba_rules() reach all members, also one that is down and one
# that joins. What a member cannot take is reported, nothing is restarted, and secrets stay secret.
#
# Set-up: dynamic_library_path, so that one member has a library that the others lack.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1, conf => "log_statement = all\n");
my ($n1, $n2, $n3) = $c->nodes;
my $libraries = PostgreSQL::Test::Utils::tempdir_short();

$n2->append_conf('postgresql.conf', "dynamic_library_path = '\$libdir:$libraries'");
$c->found;
$c->ddl('CREATE ROLE app LOGIN; CREATE ROLE reader IN ROLE pg_read_all_data;
	CREATE ROLE steward IN ROLE quorum_admin, pg_monitor');

my $findings =
  q(SELECT string_agg(concat_ws(': ', node_name, detail), ' / ' ORDER BY node_name, detail)
	FROM quorum.health WHERE check_name IN ('settings', 'authentication') AND detail !~ ' differs');
my $drift = q(SELECT string_agg(detail, ' / ') FROM quorum.health
	WHERE check_name IN ('settings', 'authentication'));

# Returns the warnings and notices.
sub set
{
	my ($node, $arguments) = @_;
	my ($state, undef, $err) = $c->try_sql($node, "SELECT quorum.alter_system($arguments)");

	die $err if $state;
	return $err;
}

sub shows
{
	my ($name, $value, $what, @nodes) = @_;
	my $got;

	@nodes = $c->alive if !@nodes;
	QuorumCluster::poll(sub {
		!grep { $_ ne $value } @{ $got = [ map { ($c->try_sql($_, "SHOW $name"))[1] } @nodes ] } });
	is("@$got", join(' ', ($value) x @nodes), $what);
}

sub command
{
	my ($input, @words) = @_;
	my $out = '';

	IPC::Run::run([ 'pg_quorum', '-d', $n2->connstr($db), @words ], '<', \$input, '>&', \$out)
	  or $out .= 'FAILED';
	return $out;
}

sub hba { return slurp_file($_[0]->data_dir . '/pg_hba.conf'); }
sub admits_app { return !($_[0]->psql($db, 'SELECT', extra_params => [qw(-U app)]))[0]; }

# --- values ---

set($n2, q('Work_Mem', '12MB'));
shows(work_mem => '12MB', 'a value that is set on a reader takes effect on all');
set($n1, q('search_path', '"$user", App , "a,""B"'));
shows(search_path => '"$user", app, "a,""B"', 'a list keeps its elements');
set($n1, q('search_path', NULL));
shows(search_path => '"$user", public', 'NULL resets a value');
set($n1, q('app.motto', E'it''s \\\\ a, b'));
shows('app.motto', q(it's \ a, b), "an application's setting keeps its text");
like(command('', qw(set log_min_duration_statement=-1)), qr/alter_system(?!.*FAILED)/s,
	'the command sets');
command('', set => 'lock_timeout = 77s');
shows(lock_timeout => '77s', 'on all');
like(command('', 'settings'), qr/lock_timeout +\| 77s.*work_mem +\| 12MB/s, 'and lists');
command('', qw(reset lock_timeout));
shows(lock_timeout => '0', 'and resets');

$c->fails_with($n1, "SELECT quorum.alter_system($_->[0])", $_->[1], $_->[2], "refused: $_->[0]")
  for [ q('work_mem', 'much'), '22023', qr/range is 64/ ], [ q('work_men', '1MB'), '42704' ],
  [ q('quorum.none', '1'), '42704' ], [ q('pg_hba.conf', 'x'), '42704' ], [ q(NULL, '1'), '22004' ],
  [ q('a.b; c', '1'), '42704' ], [ q('port', '1'), '0A000' ],
  [ q('quorum.node_name', 'x'), '0A000' ],
  [ q('quorum.database', 'x'), '0A000' ], [ q('a.b', E'x\ny'), '22023' ],
  [ q('session_preload_libraries', 'none_such'), '22023', qr/library is missing/ ],
  [ q('session_preload_libraries', ''), '22023' ],
  [ q('shared_preload_libraries', 'plpgsql'), '55006' ];
$c->fails_with($n1, "SET ROLE steward; SELECT quorum.$_", '42501', undef, "only for superusers: $_")
  for q(alter_system('work_mem', '1MB')), q(set_hba_rules('{}')),
  q(_store_setting('work_mem', '1MB', true, '{}')), q(_submit_command('SELECT quorum._barrier()'));

$c->fails_with($n1, "SELECT quorum.alter_system('$_', 'none_such')", '22023', qr/none_such/,
	"$_ must name what exists")
  for qw(default_tablespace default_table_access_method default_text_search_config);
$c->fails_with($n1, "SELECT quorum.alter_system($_)", '22023', qr/needs? more there/,
	"$_ is refused, since no member would start with it")
  for q('wal_level', 'minimal'), q('max_connections', '2');
$c->fails_with($n1, q(SELECT quorum.alter_system('ssl', 'on')), '22023', qr/ssl_cert_file/,
	'TLS without a certificate would keep all members from starting');
set($n1, q('ssl', NULL));
set($n1, q('default_text_search_config', 'pg_catalog.german'));
unlike(command('', qw(reset default_text_search_config)), qr/FAILED/,
	'a setting that cannot be empty is reset');

# --- what a member cannot take ---

symlink((`pg_config --pkglibdir` =~ s/\n//r) . '/plpgsql.so', "$libraries/only_here.so") or die $!;
like(set($n2, q('session_preload_libraries', 'only_here')),
	qr/member "n1" (cannot take .*library is missing|has not confirmed)/, 'the caller is warned');
my $missing =
  q(it cannot take the cluster's session_preload_libraries (a library is missing there));
$c->comes_to_be($n2, $findings, "n1: $missing / n3: $missing", 'health names the members');
ok(admits_app($n1), 'which go on taking logins');
set($n2, q('session_preload_libraries', NULL));
$c->comes_to_be($n2, $drift, '', 'until the value is taken back');

my $starts = join ' ', map { $c->ask($_, 'SELECT pg_postmaster_start_time()') } $c->nodes;
like(set($n1, q('max_locks_per_transaction', '70')), qr/NOTICE.*restarted/,
	'a value waits for a restart');
my @restart = map { "n$_: it needs a restart for max_locks_per_transaction" } 1 .. 3;
$c->comes_to_be($n1, $findings, join(' / ', @restart),
	'health says so, although all members agree');
is(join(' ', map { $c->ask($_, 'SELECT pg_postmaster_start_time()') } $c->nodes), $starts,
	'no server is restarted');

# --- secrets ---

unlike(command('topsecret', qw(set app.jwt_secret)), qr/topsecret|FAILED/,
	'the command prints no value');
shows('app.jwt_secret', 'topsecret', 'a secret reaches all');
set($n2, q('app.tenant', 'hushed'));
$c->settle;
my $all = join '; ', map { "TABLE quorum.$_" } qw(settings history health drift);
unlike($n3->safe_psql($db, $all), qr/topsecret/, 'no view shows it');
like($n3->safe_psql($db, "SET ROLE steward; $all"), qr/hushed/,
	'pg_read_all_settings sees other values');
unlike($n3->safe_psql($db, "SET ROLE app; $all"), qr/hushed/, 'another role does not');
unlike($n3->safe_psql($db, "SET ROLE reader; $all; TABLE quorum._setting; TABLE quorum._history"),
	qr/hushed|topsecret/, 'nor does pg_read_all_data');
is(join('', grep { /topsecret/ && !/parameter "app.jwt_secret" changed/ } split /^/,
		slurp_file($n3->logfile)),
	'', "no statement in another member's log has it");
unlike((run_command([ 'pg_dump', $n1->connstr($db) ]))[0], qr/topsecret/, 'nor does a dump');

# --- rules, a member that is down, and one that joins ---

my $original = hba($n1);
$c->fails_with($n1, "SELECT quorum.set_hba_rules($_->[0])", $_->[1], $_->[2], "refused: $_->[0]")
  for [ q('{host all all 10.0.0.0/8 guess}'), 'F0000', qr/guess/ ], [ q(ARRAY[E'a\nb']), '22023' ],
  [ q('{NULL}'), '22023' ], [ 'NULL', '22023' ];
$c->fails_with($n1, q(SELECT quorum.set_hba_rules('{# ours, host all all}')), 'F0000',
	qr/Line 2 of the shared rules/, 'the error counts the lines that were given');
is(hba($n1) . join('', glob $n1->data_dir . '/pg_hba.conf.*'), $original, 'the file is as it was');

# The administrator has put the block first on n2, and has bytes of another encoding there.
unlink $n2->data_dir . '/pg_hba.conf';
append_to_file($n2->data_dir . '/pg_hba.conf',
	"# caf\xe9 \\ x\n# BEGIN pg_quorum\n# END pg_quorum\n$original");
$n3->stop;
like(set($n1, q('work_mem', '13MB')), qr/"n3" has not confirmed/, 'a member that is down is named');
set($n1, q('app.motto', NULL));
append_to_file("$libraries/rules", "# ours\nlocal all app reject\n");
unlike(command('', hba => "$libraries/rules"), qr/FAILED/, 'the command replaces the rules');
like(command('', 'hba'), qr/^# ours\nlocal all app reject$/m, 'and shows them');
ok(QuorumCluster::poll(sub { !admits_app($n2) }), 'a rule takes effect');
like(hba($n2),
	qr/\A# caf\xe9 \\ x\n# BEGIN.*\n# ours\nlocal all app reject\n# END pg_quorum\n\Q$original\E\z/,
	'in the place of its block');
ok(QuorumCluster::poll(
		sub { hba($n1) =~ /\A\Q$original\E# BEGIN.*app reject\n# END pg_quorum\n\z/s }),
	'which is at the end by default');
is($n1->safe_psql($db,
		q(SET ROLE steward; SELECT value IS NULL FROM quorum.settings WHERE name ~ 'hba')),
	't', 'rules are as confidential as the file');
$c->ddl('ALTER ROLE steward LOGIN');
like(command('', qw(hba -U steward)), qr/may not read.*FAILED/s, 'which the command says');

my $n4 = $c->add_node;
$n3->start;
$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
shows(work_mem => '13MB', 'a member that was down, and one that joins, get the values');
ok(QuorumCluster::poll(sub { hba($_) eq hba($n1) }), $_->name . ' gets the rules') for $n3, $n4;
unlike(slurp_file($n3->data_dir . '/postgresql.auto.conf'), qr/motto/, 'and a reset');

$n2->safe_psql($db, q(ALTER SYSTEM SET work_mem = '14MB'; SELECT pg_reload_conf()));
$c->comes_to_be($n2, q(SELECT detail FROM quorum.health WHERE detail ~ '^work_mem'),
	'work_mem differs: 13MB on n1, n3, n4; 14MB on n2', 'ALTER SYSTEM stays local, and is drift');
set($n1, $_) for q('work_mem', '13MB'), q('max_locks_per_transaction', NULL);
$n1->safe_psql($db, q(SELECT quorum.set_hba_rules('{}')));
ok(QuorumCluster::poll(sub { hba($n1) eq $original }), 'an empty list removes the block');

# n3 has started with the larger table of locks, and an argument overrides the files.
$n3->stop;
command_ok([ 'pg_ctl', '-w', '-D', $n3->data_dir, '-l', $n3->logfile,
	'-o', '-c jit_above_cost=100000', 'start' ]);
$n3->_update_pid(1);
$c->comes_to_be($n1, "$drift AND detail !~ '^app.motto'", '', 'in the end health reports no drift');
set($n1, q('jit_above_cost', '5'));
$c->comes_to_be($n1, $findings,
	"n3: it cannot take the cluster's jit_above_cost (it is among the arguments of that server)",
	'a value that an argument overrides is reported');

done_testing();
