# With all databases, a member that is behind the log rebuilds: it follows what has happened to the
# databases meanwhile, loses nothing of its own unasked, and survives kill -9 at each step. A witness
# that is behind takes only roles.
#
# Set-up: quorum.max_log_size, so that members fall behind the log.
# Set-up: quorum.member_kind, for the witness.
# Set-up: replicate_ddl = off, for what one member alone has.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(nodes => 2, databases => 'all', wait_points => 1, conf => "quorum.max_log_size = '16MB'\n");
my $witness = $c->add_node(conf => "quorum.member_kind = witness\n");
my ($n1, $late) = $c->found->nodes;
my $eventual = 'SET quorum.read_consistency = eventual;';
my $names = q(SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE datconnlimit <> -2);

sub saved_files { return scalar(() = glob $late->data_dir . '/pg_quorum/saved_copy*'); }

sub local_in
{
	my ($database, $sql) = @_;

	$c->in($database)->only_on($late, $sql);
}

sub make_writer
{
	my ($node) = @_;

	$c->wait_until($node->name . ' writes',
		sub { $c->ask($node, sprintf q(SELECT quorum.move_writer('%s')), $node->name); $c->writer == $node });
}

$c->only_on($witness, q(CREATE ROLE watcher LOGIN));
$c->ddl('CREATE DATABASE one');
$c->in('one')->ddl(q(CREATE ROLE former; CREATE TABLE item (id serial PRIMARY KEY, note text); INSERT INTO item (note) VALUES ('old');
	CREATE ROLE watcher LOGIN; ALTER ROLE watcher CONNECTION LIMIT 3));
$c->ddl('CREATE DATABASE two TEMPLATE one; CREATE DATABASE gone TEMPLATE one OWNER former');
$c->in('two')->ddl(q(UPDATE item SET note = 'second'; ALTER DATABASE two SET work_mem = '7MB'; ALTER ROLE watcher IN DATABASE two SET work_mem = '9MB'));
my $limit = q(SELECT rolconnlimit FROM pg_roles WHERE rolname = 'watcher');
is($c->ask($witness, $limit), 3, 'the witness follows a statement on a role in a further database');
local_in('one', q(CREATE FUNCTION own() RETURNS text RETURN 'kept'; CREATE VIEW own_view AS SELECT id FROM item));

$c->leave_behind($late, sub {
	$n1->safe_psql('postgres', q(DROP DATABASE gone; DROP ROLE former; ALTER DATABASE two RESET ALL; ALTER ROLE watcher IN DATABASE two RESET ALL;
		ALTER DATABASE one RENAME TO aside; ALTER DATABASE two RENAME TO one; ALTER DATABASE aside RENAME TO two;
		CREATE ROLE newcomer; CREATE DATABASE fresh TEMPLATE one OWNER newcomer;
		ALTER DATABASE template1 IS_TEMPLATE false; DROP DATABASE template1;
		CREATE DATABASE template1 TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' IS_TEMPLATE true));
	$n1->safe_psql('fresh', q(CREATE EXTENSION citext; CREATE TABLE word (w citext PRIMARY KEY); ALTER TABLE word OWNER TO newcomer; INSERT INTO word VALUES ('A')));
	$n1->safe_psql('two', q(ALTER TABLE item ADD more int DEFAULT 7; INSERT INTO item (note) VALUES ('new')));
});

# --- a guard in one database holds for all ---

$c->restart($late);
$c->comes_to_be($late, q(SELECT detail ~ 'a rebuild would lose local view public.own_view in database "two"' FROM quorum.status), 't',
	'a local object in a further database keeps the member from rebuilding');
$c->hold_at($late, 'tablesync-attempt');
$c->wait_held_at($late, 'tablesync-attempt');
is($c->ask($late, $names), 'gone one postgres template0 template1 two', 'its databases are as they were');
is(saved_files(), 0, 'and nothing of the copy is left');
local_in('one', 'DROP VIEW own_view');

# --- one rebuild, killed at each step in turn ---

$late->stop;
$c->release_at($late, 'tablesync-attempt');
my @steps = ([ 'database-saved', '*: fresh' ], ['databases-dropped'], [ 'database-creating', '*: fresh' ], [ 'rebuild-dropping', '*visiting*' ],
	[ 'database-commit', '*: two' ], ['tablesync-commit']);
$c->hold_at($late, @$_) for @steps;
$c->restart($late);
for my $step (@steps)
{
	my ($point) = @$step;

	$c->wait_held_at($late, $point);
	if ($point eq 'database-saved')
	{
		is($late->safe_psql('gone', "$eventual SELECT note FROM item"), 'old', 'the member has its rows until all databases are saved');
	}
	if ($point eq 'rebuild-dropping')
	{
		$c->in('one')->fails_with($late, "$eventual TABLE item", '55000', qr/is being loaded/, 'the tables of a further database are closed');
	}
	$c->kill9($late);
	$c->release_at($late, $point);
	$n1->safe_psql($_, q(INSERT INTO item (note) VALUES ('meanwhile'))) for qw(one two fresh);
	$c->hold_at($late, 'database-next', '*: two') if $point eq 'tablesync-commit';
	$c->restart($late);
}

# The last attempt needs no source.
$c->wait_held_at($late, 'database-next');
my $reader = $c->in('two')->session($late);
$reader->query("$eventual BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
$c->pause($n1);
$c->hold_at($late, 'rebuild-loaded', '*apply worker*');
$c->release_at($late, 'database-next');
ok($c->wait_held_at($late, 'rebuild-loaded'), 'the databases are loaded while the source does not answer');
$c->resume($n1);
$c->release_at($late, 'rebuild-loaded');
$c->settle;
like($c->error_of($reader, 'TABLE item'), qr/40001.*snapshot taken before they were replaced/, 'an older snapshot is rejected');
$reader->quit;
is($late->safe_psql('two', 'SELECT own()'), 'kept', 'its local function is still there');
local_in('two', 'DROP FUNCTION own');
$c->databases_equal('the member has followed', $n1, $late);
my $shared = q(SELECT rolname FROM pg_roles ORDER BY 1; SELECT setdatabase, setrole::regrole, setconfig FROM pg_db_role_setting);
is($late->safe_psql('postgres', $shared), $n1->safe_psql('postgres', $shared), 'also in roles and settings');
is(saved_files(), 0, 'the saved copy is removed');
is($c->ask($late, 'SELECT count(*) FROM quorum.repairs'), 0, 'being behind does not count as a fault');

# --- a rebuild on request may lose what is local ---

make_writer($late);
$c->in('fresh')->behind_the_back($late, 'DELETE FROM word');
make_writer($n1);
local_in('one', 'CREATE VIEW own_view AS SELECT id FROM item');
$late->safe_psql('postgres', q(SELECT quorum.rebuild('n1')));
$c->comes_to_be($late, 'SELECT outcome, detail FROM quorum.repairs', 'repaired|it has lost local view public.own_view in database "one"',
	'quorum.rebuild() says what it has lost');
$c->databases_equal('and mends a further database', $n1, $late);

# --- the witness ---

$c->leave_behind($witness, sub { $n1->safe_psql('two', 'ALTER ROLE watcher CONNECTION LIMIT 5') });
$c->restart($witness);
$c->comes_to_be($witness, $limit, 5, 'a witness that was behind takes its roles from the snapshot');
like(slurp_file($witness->logfile), qr/(starting table sync.*){2}/s, 'by a second table sync');
is($c->ask($witness, $names), 'postgres template0 template1', 'and has none of the databases');

done_testing();
