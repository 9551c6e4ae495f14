# The names that the owner of a database chooses, and what a crash leaves in one database, hold up no member.
#
# Set-up: max_prepared_transactions, for a RENAME that is prepared.
# Set-up: autovacuum, which would remove the temporary tables that a crash has left.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(databases => 'all', conf => "max_prepared_transactions = 5\nautovacuum = off\n")->ready_made;
my ($writer, $reader) = ($c->writer, $c->others($c->writer));

sub as_maker { return "SET client_encoding = 'UTF8';\nSET ROLE maker;\n$_[0]"; }

$c->ddl('CREATE ROLE maker LOGIN CREATEDB CREATEROLE');
$c->ddl(as_maker(q(CREATE DATABASE blue TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C')));
$c->in('blue')->ddl(as_maker(q(CREATE TABLE item (id int PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'first'))));
$c->ddl(as_maker('CREATE DATABASE green TEMPLATE blue'));

# --- names and settings with which no server could join ---

for (
	[ 'postgres', qq(CREATE DATABASE "two\nlines"), 'line break' ],
	[ 'postgres', qq(ALTER DATABASE green RENAME TO "two\rlines"), 'line break' ],
	[ 'postgres', 'CREATE DATABASE "pg_quorum rehearsal" ALLOW_CONNECTIONS false', 'reserved' ],
	[ 'blue', 'CREATE ROLE "é"', 'name is not valid in encoding UTF8' ],
	[ 'blue', 'BEGIN; CREATE ROLE e; ALTER ROLE e RENAME TO "é"', 'name is not valid in encoding UTF8' ],
	[ 'blue', 'ALTER ROLE maker SET search_path = "é"', 'setting is not valid in encoding UTF8' ],
	[ 'blue', 'SET search_path = "é"; ALTER DATABASE blue SET search_path FROM CURRENT', 'setting is not valid in encoding UTF8' ],
	[ 'blue', q(COMMENT ON ROLE maker IS 'é'), 'text is not valid in encoding UTF8' ])
{
	my ($database, $sql, $reason) = @$_;

	$c->in($database)->fails_with($writer, as_maker($sql), '0A000', qr/$reason.*HINT/s, 'refused: ' . $sql =~ s/[\n\r]/ /r);
}

# --- a prepared RENAME ---

$c->ddl(q(BEGIN; ALTER DATABASE green RENAME TO pending; PREPARE TRANSACTION 'undone'; ROLLBACK PREPARED 'undone'));
$c->ddl(q(BEGIN; ALTER DATABASE green RENAME TO "grün"; PREPARE TRANSACTION 'done'));
$c->ddl(q(COMMIT PREPARED 'done'));
is($c->ask($reader, q(SELECT count(*) FROM pg_database WHERE datname = 'grün')), 1, 'a prepared RENAME takes effect when it commits');
$c->ddl('ALTER DATABASE "grün" RENAME TO green');

# --- a crash leaves temporary tables of a role that is then dropped ---

$c->ddl('CREATE ROLE passer');
{
	my @sessions = map { $c->in($_)->session($writer) } qw(blue postgres);

	$_->query_safe('SET ROLE passer; CREATE TEMP TABLE scratch ()') for @sessions;
	$c->ask($writer, 'CHECKPOINT');
	$c->kill9($writer);
	($writer, $reader) = ($c->writer, $writer);
	$c->in('green')->ddl('DROP ROLE passer');
	$c->restart($reader);
	$c->comes_to_be($reader, q(SELECT to_regrole('passer') IS NULL), 't', 'temporary tables in other databases do not stop a member');
	$_->{run}->kill_kill for @sessions;
}

# --- a repair after two copies have exchanged their names ---

$c->settle;
$c->in('green')->ddl(q(UPDATE item SET name = 'of green'));
$c->in('blue')->fail_apply($reader, 'item');
$writer->safe_psql('blue', q(UPDATE item SET name = 'of blue'));
$c->comes_to_be($reader, q(SELECT detail ~ 'stopped at entry' FROM quorum.status), 't', 'a member stops in one database');
$writer->safe_psql('postgres', 'BEGIN; ALTER DATABASE blue RENAME TO x; ALTER DATABASE green RENAME TO blue; ALTER DATABASE x RENAME TO green; COMMIT');

my $repair = sprintf q(SELECT quorum.resync_table('item', '%s', '%s')), $writer->name, $reader->name;

like(($c->in('blue')->try_sql($reader, $repair))[2], qr/only a rebuild can repair.*dropped or renamed database "blue"/,
	'it does not copy from the database that has its name now');
$writer->safe_psql('postgres', 'DROP DATABASE blue');
like(($c->in('blue')->try_sql($reader, $repair))[2], qr/only a rebuild can repair/, 'and says the same if none has');
$c->fail_apply($reader, '');
$c->databases_equal('all members are equal in the end');

done_testing();
