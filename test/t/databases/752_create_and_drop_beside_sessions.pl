# CREATE, DROP and RENAME of a database beside other sessions and background work, and on members that differ.
#
# Set-up: replicate_ddl = off, to make the members differ.
# Set-up: quorum.schema_check_interval, so that comparisons meet a copy.
use strict;
use warnings;

use Healing;
use IPC::Run;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(databases => 'all', wait_points => 1)->ready_made;
my ($writer, $reader, $other) = ($c->writer, $c->others($c->writer));
my $folder = PostgreSQL::Test::Utils::tempdir;

sub run { $writer->safe_psql('postgres', $_) for @_; }
sub works { my ($state, undef, $error) = $c->try_sql($writer, $_[0]); is($state, '', $_[1]) or diag $error; }

sub start_pgbench
{
	my ($name, $database, $script, @options) = @_;

	append_to_file("$folder/$name", $script);
	return IPC::Run::start([ 'pgbench', '-n', '-f', "$folder/$name", @options, $writer->connstr($database) ], '>&', "$folder/$name.out");
}

run('CREATE DATABASE model');
$c->in('model')->ddl(q(CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) SELECT generate_series(1, 100)));

ok(start_pgbench('copies', 'postgres', "CREATE DATABASE copy_:client_id TEMPLATE model;\nDROP DATABASE copy_:client_id;\n", qw(-c 4 -t 3))->finish,
	'sessions copy one template side by side') or diag slurp_file("$folder/copies.out");

for my $round (1 .. 3)
{
	run('CREATE DATABASE busy TEMPLATE model');
	my $load = start_pgbench("inserts$round", 'busy', 'INSERT INTO t (n) VALUES (0)', qw(-c 4 -T 600));

	$c->wait_until('the clients write', sub { $c->in('busy')->ask($reader, 'SELECT count(*) > 150 FROM t') eq 't' });
	works('DROP DATABASE busy WITH (FORCE)', "FORCE ends sessions that are committing, round $round");
	$load->kill_kill;
}

# With this name, sessions are ended like the extension's own, which send entries for the background comparison.
for my $round (1 .. 3)
{
	run('CREATE DATABASE busy TEMPLATE model');
	my $load = do {
		local $ENV{PGAPPNAME} = 'pg_quorum in a test';
		start_pgbench("chores$round", 'busy', 'INSERT INTO public.t (n) VALUES (0)', qw(-c 4 -T 600));
	};

	$c->wait_until('the sessions write', sub { $c->in('busy')->ask($reader, 'SELECT count(*) > 150 FROM t') eq 't' });
	works('CREATE DATABASE copy TEMPLATE busy', "a copy waits for the last entries of the sessions that it ends, round $round");
	$load->kill_kill;
	run('DROP DATABASE IF EXISTS copy', 'DROP DATABASE busy');
}

# --- a copy that takes long, and keeps the template locked ---

my $creator = PlainSession->new($writer);

set_on($c, $_, 'quorum.schema_check_interval' => 1) for $c->nodes;
$c->hold_at($writer, 'tried', '*client*');
$creator->must('SET application_name = client');
$creator->post('CREATE DATABASE slow TEMPLATE model');
$c->wait_held_at($writer, 'tried');

# A reload makes a survey of each database due. One that fails for five seconds is reported.
$writer->reload;
$c->comes_to_be($writer, q(SELECT state, detail FROM quorum.health WHERE check_name = 'databases' AND state <> 'ok'),
	'warning|it cannot examine a database (model)', 'health names a database that clients cannot enter for long');
is($c->in('template1')->ask($writer, 'SELECT quorum.is_writer()'), 't', 'the writer stays, and serves the other databases');
$c->release_at($writer, 'tried');
is($creator->result($QuorumCluster::PATIENCE_S)->{error}, '', 'and the copy succeeds beside the periodic comparisons');
set_on($c, $_, 'quorum.schema_check_interval' => 60) for $c->nodes;
run('DROP DATABASE IF EXISTS slow');

# --- statements that name a database which is being renamed ---

run('CREATE DATABASE early TEMPLATE model');
my ($altering, $renaming) = map { $c->session($writer) } 1 .. 2;

$altering->query_safe(q(BEGIN; ALTER DATABASE early SET work_mem = '9MB'));
$renaming->query_until(qr/begun/, "\\echo begun\nALTER DATABASE early RENAME TO late;\n");
$c->comes_to_be($writer, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'), 1, 'a rename waits for a transaction that has used the name');
is($c->error_of($altering, 'COMMIT') . $c->error_of($renaming, 'SELECT 1'), '', 'and both commit');
$c->in('late')->comes_to_be($reader, q(SELECT setconfig FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = 'late'),
	'{work_mem=9MB}', 'in that order');

# --- entries of a database from a member that does not write ---

$renaming->query_safe('BEGIN; ALTER DATABASE late RENAME TO never');
is(($c->in('late')->try_sql($reader, 'SELECT quorum.current_xact_id()'))[0], '', 'an entry of a database that the writer has locked');
$c->settle;
is($c->state_of_error($renaming, 'COMMIT'), '40001', 'is applied there, at the expense of the open transaction');

$c->hold_apply($reader, 'on');
run('DROP DATABASE late');
$c->in('late')->fails_with($reader, 'SELECT quorum.current_xact_id()', '40001', undef, 'no entry follows the drop of its database');
$c->hold_apply($reader, 'off');

# --- a template whose index a reader has yet to build ---

$c->hold_at($reader, 'index-worker');
$writer->safe_psql('model', 'CREATE INDEX CONCURRENTLY t_n ON t (n)');
$c->wait_held_at($reader, 'index-worker');
works('CREATE DATABASE indexed TEMPLATE model', 'an index worker does not prevent a copy');
$c->settle;
$c->release_at($reader, 'index-worker');
$c->in($_)->comes_to_be($reader, q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('t_n')), 't', "database $_ gets the index") for qw(model indexed);

# --- pg_restore -C ---

run(q(COMMENT ON DATABASE indexed IS 'restored'), q(ALTER DATABASE indexed SET work_mem = '5MB'), 'ALTER DATABASE indexed CONNECTION LIMIT 30');
$writer->command_ok([ 'pg_dump', '-Fc', '-f', "$folder/dump", 'indexed' ], 'a dump');
$writer->command_ok([ 'pg_restore', '--exit-on-error', '--clean', '--create', '-d', 'postgres', "$folder/dump" ], 'is restored with DROP and CREATE DATABASE');
$c->in('indexed')->comes_to_be($reader, q(SELECT count(*), current_setting('work_mem') FROM t), '100|5MB', 'on all members');
$c->databases_equal('the members are equal');

# --- members that differ ---

my $DIFFERENCES = q(SELECT string_agg(node_name || ' ' || table_name, ', ' ORDER BY table_name) FROM quorum.verify() WHERE same IS NOT TRUE);
sub on_reader_alone { $c->only_on($reader, "UPDATE pg_database SET $_[0]"); }

on_reader_alone(q(datname = 'taken' WHERE datname = 'indexed'));
$c->fails_with($writer, 'CREATE DATABASE taken OID 70000', '42P04', qr/Member "${\ $reader->name}"/, 'a trial finds a name that one member has');
is($writer->safe_psql('postgres', $DIFFERENCES), join(', ', map { $reader->name . " database $_" } qw(indexed taken)), 'the comparison covers the list of databases');
on_reader_alone(q(datname = 'indexed' WHERE datname = 'taken'));
works('CREATE DATABASE taken OID 70000', 'the statement can be repeated');
$c->settle;

on_reader_alone(q(datistemplate = true WHERE datname = 'taken'));
$c->fails_with($writer, 'ALTER DATABASE taken CONNECTION LIMIT 5', '0A000', qr/database taken/, 'the result of ALTER DATABASE is compared');
is($writer->safe_psql('postgres', $DIFFERENCES), $reader->name . ' database taken', 'and so are the properties of all databases');
on_reader_alone(q(datistemplate = false WHERE datname = 'taken'));

# --- a template with a table from later in the log ---

$c->hold_at($reader, 'repairing');
my $admin = $c->in('model')->session($other);
$admin->query_until(qr/begun/, sprintf("\\echo begun\nSELECT quorum.resync_table('t', source => '%s', target => '%s');\n", $writer->name, $reader->name));
$c->wait_held_at($reader, 'repairing');
$c->settle($c->others($reader));
$c->kill9($reader);
run('CREATE DATABASE earlier TEMPLATE model');
$writer->safe_psql('model', 'INSERT INTO t (n) VALUES (-1)');
$c->release_at($reader, 'repairing');
$c->restart($reader);
$c->in('model')->comes_to_be($reader, q(SELECT good, message ~ 'or copied its database' FROM quorum.resync_state), 'f|t',
	'a repair fails if its source has copied the database since');
$c->in('earlier')->comes_to_be($reader, 'SELECT count(*) FROM t', 100, 'so the copy has none of the later rows');

done_testing();
