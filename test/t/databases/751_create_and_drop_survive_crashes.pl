# An abort or a crash at any point of CREATE, DROP and RENAME of a database leaves nothing that blocks
# a repetition, and a member that was down follows.
#
# Set-up: quorum.debug_fail_decided, so that the writer's own apply worker has to repeat a statement.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(databases => 'all', wait_points => 1)->ready_made;
my ($writer, $reader, $other);
my $LISTED = q(SELECT string_agg(coalesce(datname, f), ' ' ORDER BY datname) FROM pg_ls_dir('base') f FULL JOIN pg_database ON oid::text = f
	WHERE f IS DISTINCT FROM 'pgsql_tmp' AND coalesce(datname, '') NOT IN ('postgres', 'template0', 'template1', 'model'));

sub find_writer { $writer = $c->writer; ($reader, $other) = $c->others($writer); }
sub run { $writer->safe_psql('postgres', $_) for @_; }
sub crash { $c->kill9($_[0]); $c->release_at(@_); $c->restart($_[0]); find_writer(); }

sub all_have
{
	my ($names, $what) = @_;

	subtest $what => sub {
		$c->databases_equal('the members are equal');
		$c->comes_to_be($_, $LISTED, $names, 'databases and directories of ' . $_->name) for $c->nodes;
	};
}

# Returns the session, and the pid that is held.
sub held_on_writer
{
	my ($point, $sql) = @_;
	my $session = $c->session($writer);

	$c->hold_at($writer, $point, '*client*');
	$session->query_safe('SET application_name = client');
	$session->query_until(qr/begun/, "\\echo begun\n$sql;\n");
	return ($session, $c->wait_held_at($writer, $point));
}

find_writer();
run('CREATE DATABASE model');
$c->in('model')->ddl(q(CREATE TABLE t (id serial PRIMARY KEY, note text); INSERT INTO t (note) VALUES ('model')));

my @cycle = (
	[ 'CREATE DATABASE a TEMPLATE model OID 70000', '_create_database', 'a' ],
	[ 'ALTER DATABASE a RENAME TO b', '_rename_database', 'b' ],
	[ 'DROP DATABASE b', '_drop_database', '' ]);

for (@cycle)
{
	my ($sql, undef, $result) = @$_;
	my ($session, $pid) = held_on_writer('tried', $sql);

	run("SELECT pg_cancel_backend($pid)");
	$c->release_at($writer, 'tried');
	like($c->error_of($session, 'SELECT 1'), qr/57014/, "$sql is canceled after its trial");
	run($sql);
	all_have($result, 'and can be repeated');
}

for (@cycle)
{
	my ($sql, undef, $result) = @$_;

	$c->fails_with($writer, "SET quorum.debug_fail_decided = on;\n$sql", '08007', undef,
		"the session of $sql fails after the decision");
	all_have($result, 'and the statement takes effect all the same');
}

for (@cycle)
{
	my ($sql, $command, $result) = @$_;

	$c->hold_at($reader, 'statement-applied', "pg_quorum apply worker: *$command*");
	run($sql);
	$c->wait_held_at($reader, 'statement-applied');
	crash($reader, 'statement-applied');
	all_have($result, "a reader is killed before it commits $sql");
}

for (@cycle)
{
	my ($sql, undef, $result) = @$_;

	held_on_writer('verdict', $sql);
	crash($writer, 'verdict');
	all_have($result, "the writer is killed after the decision of $sql");
}

# Without the option OID, no repetition removes the directory.
my $before = '';
for (@cycle)
{
	my ($sql, $result) = ($_->[0] =~ s/ OID \d+//r, $_->[2]);

	held_on_writer('tried', $sql);
	crash($writer, 'tried');
	all_have($before, "the writer is killed before it proposes $sql, which leaves nothing");
	run($sql);
	$before = $result;
}

$c->hold_at($writer, 'installing-extension');
my $creator = $c->session($writer);
$creator->query_until(qr/begun/, "\\echo begun\nCREATE DATABASE a TEMPLATE template0;\n");
$c->wait_held_at($writer, 'installing-extension');
crash($writer, 'installing-extension');
$c->in('a')->ddl('CREATE TABLE t AS SELECT 1 AS n');
all_have('a', 'the writer is killed while it installs the extension');

$c->hold_at($writer, 'database-removing');
run('DROP DATABASE a');
$c->wait_held_at($writer, 'database-removing');
crash($writer, 'database-removing');
all_have('', 'the writer is killed while it removes a database');

$c->hold_at($reader, 'installing-extension');
run('CREATE DATABASE a TEMPLATE template0');
$c->wait_held_at($reader, 'installing-extension');
crash($reader, 'installing-extension');
$c->in('a')->ddl('CREATE TABLE t AS SELECT 1 AS n');
all_have('a', 'a reader is killed while it installs the extension');

$c->hold_at($reader, 'database-removing');
run('DROP DATABASE a');
$c->wait_held_at($reader, 'database-removing');
run('CREATE DATABASE a TEMPLATE model');
$c->settle;
$c->in('a')->tables_equal('t', 'later entries do not wait for the removal of a database');
$reader->command_ok([ 'pg_dumpall', '--schema-only', '--no-sync', '-f', PostgreSQL::Test::Utils::tempdir() . '/dump' ], 'pg_dumpall passes over it');
$reader->command_ok([ 'vacuumdb', '--all', '--analyze-only' ], 'and so does vacuumdb');
crash($reader, 'database-removing');
all_have('a', 'a reader is killed while it removes a database');

# --- a member that was down ---

run('CREATE DATABASE b TEMPLATE model', 'CREATE DATABASE c TEMPLATE model OID 70000');
$c->settle;
$reader->stop;
$writer->safe_psql($_, "INSERT INTO t (note) VALUES ('first $_')") for qw(a b c);
run('DROP DATABASE c', 'CREATE DATABASE c TEMPLATE a OID 70000',
	'BEGIN; ALTER DATABASE a RENAME TO x; ALTER DATABASE b RENAME TO a; ALTER DATABASE x RENAME TO b; COMMIT');
$writer->safe_psql($_, "INSERT INTO t (note) VALUES ('then $_')") for qw(a b c);
$reader->start;
all_have('a b c', 'a member that was down follows a drop, a new creation and a swap of names');
is(join('; ', map { $reader->safe_psql($_, q(SELECT string_agg(note, ', ' ORDER BY id) FROM t)) } qw(a b c)),
	'model, first b, then a; model, first a, then b; model, first a, then c', 'and has each row in the right database');

# Recovery repeats the removal and the creation of one directory.
run('DROP DATABASE c', 'CREATE DATABASE c TEMPLATE a OID 70000', 'ALTER DATABASE b RENAME TO d');
$writer->safe_psql('c', q(INSERT INTO t (note) VALUES ('last')));
$c->kill9($c->nodes);
$c->restart($c->nodes);
find_writer();
all_have('a c d', 'all members are killed at once');
is($writer->safe_psql('c', q(SELECT string_agg(note, ', ' ORDER BY id) FROM t)), 'model, first b, then a, last', 'and no row is lost');

done_testing();
