# What a member does about an error depends on the error's code. It does not depend on the language
# of the servers, nor on users' names and errors that look like the messages of pg_quorum.
#
# Set-up: lc_messages, so that PostgreSQL, libpq and pg_dump speak German.
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay, so that a repair is due quickly.
use strict;
use warnings;

use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

plan skip_all => 'this PostgreSQL has no translations' if `pg_config --configure` !~ /enable-nls/;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.auto_repair_delay = 1\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

# The workers and the programs that they run take their language from the environment.
$ENV{LOCPATH} = PostgreSQL::Test::Utils::tempdir();
system_or_bail('localedef', '-i', 'de_DE', '-f', 'UTF-8', "$ENV{LOCPATH}/de_DE.UTF-8");
$ENV{LC_MESSAGES} = 'de_DE.UTF-8';
$_->stop, $_->append_conf('postgresql.conf', "lc_messages = 'de_DE.UTF-8'") for $c->nodes;
$c->restart($c->nodes);
$c->wait_for_leader;
like(($c->try_sql($_, 'SELECT 1 / 0'))[2], qr/Division durch Null/, $_->name . ' speaks German')
  for $n1, $n3;

# From now on, the function trouble() raises that error on n3. Without arguments it works again.
sub make_trouble
{
	my $file = $n3->data_dir . '/trouble';

	unlink $file;
	append_to_file($file, "@_") if @_;
}

sub repairs_since
{
	return $n1->safe_psql($db, "SELECT string_agg(method || ' ' || outcome, ', ' ORDER BY id)
		FROM quorum.repairs WHERE id > $_[0]");
}

$c->ddl(q(
	CREATE FUNCTION trouble(v int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	DECLARE
		error text := pg_read_file('trouble', 0, 200, true);
	BEGIN
		IF error <> '' THEN
			RAISE USING ERRCODE = left(error, 5), MESSAGE = substr(error, 7);
		END IF;
		RETURN v;
	END $$;
	CREATE TABLE indexed (id int PRIMARY KEY, v int); INSERT INTO indexed VALUES (1, 0);
	CREATE UNIQUE INDEX ON indexed (trouble(v));
	CREATE ROLE password_reset LOGIN CONNECTION LIMIT 0));

# --- a refused login ---

sub login_error
{
	my ($conninfo) = @_;

	set_on($c, $n3, 'quorum.copy_conninfo' => $conninfo);
	$c->wait_until('n3 has the setting',
		sub { ($c->try_sql($n3, 'SHOW quorum.copy_conninfo'))[1] eq $conninfo });
	return ($c->try_sql($n3, q(SELECT quorum._ask_member('n1', 'SELECT 1'))))[2];
}

my $error = login_error('user=nobody');

like($error, qr/nobody\S* existiert nicht.*Let role quorum_member in/s,
	'a refusal in German gets the advice on pg_hba.conf');
unlike($error, qr/miscinit\.c/, "and does not name the other server's source file");
like(login_error('user=password_reset'), qr/zu viele Verbindungen.*HINT:  End a session there/s,
	"a lack of connections does not get that advice, whatever the role's name");
login_error('');

# --- pg_dump loses its connection ---

# Through this function, pg_dump waits for the lock below.
$c->only_on($n1, q(
	CREATE OR REPLACE FUNCTION pg_catalog.shobj_description(oid, name) RETURNS text
	LANGUAGE plpgsql AS $$
	BEGIN
		IF current_setting('application_name') = 'pg_quorum dump' THEN
			PERFORM FROM pg_catalog.pg_largeobject;
		END IF;
		RETURN (SELECT description FROM pg_catalog.pg_shdescription WHERE objoid = $1);
	END $$));

my $holder = $c->session($n1);
my $rebuilding = $c->session($n3);

$holder->query_safe('BEGIN; LOCK pg_largeobject');
$rebuilding->query_until(qr/begun/, "\\echo begun\nSELECT quorum.rebuild('n1');\n");
$c->wait_until('the connection of pg_dump is ended', sub {
	$n1->safe_psql($db, q(SELECT pg_terminate_backend(pid, 100000) FROM pg_stat_activity
		WHERE wait_event_type = 'Lock' AND query ~ 'shobj_description'));
});
$holder->quit;
like(next_repair($c, $n3, 0), qr/^rebuild\|repaired/, 'a rebuild runs pg_dump again');
$rebuilding->quit;
$c->settle;

# --- a user's error during the copy of a table ---

my $seen = last_repair($c, $n1);

$c->behind_the_back($n3, 'DELETE FROM indexed');
make_trouble('Q0031', 'only a rebuild can repair the table');
$n1->safe_psql($db, 'UPDATE indexed SET v = 1');
obstacle_is($c, $n3, qr/three repairs of table public.indexed.*only a rebuild/,
	"a user's function cannot demand a rebuild, by words or by the SQLSTATE");
is(repairs_since($seen), 'table failed, table failed, table failed', 'so none has begun');
make_trouble();
$n3->safe_psql($db, q(SELECT quorum.resync_table('indexed', 'n1', 'n3')));
$c->settle;

# --- an unknown SQLSTATE ---

# A member gets past most errors of users' functions. So on n3 a command of the log calls trouble(),
# and n1 repeats such a command.
$seen = last_repair($c, $n1);
$c->only_on($n3, $n3->safe_psql($db, q(SELECT pg_get_functiondef('quorum._note_repair'::regproc)))
	  =~ s/^BEGIN$/BEGIN PERFORM public.trouble(0);/mr);
make_trouble('ZZ001', 'something new');
$n1->safe_psql($db,
	'SELECT quorum._submit_repair(to_json(r), 0) FROM quorum._repair r WHERE id = 1');
obstacle_is($c, $n3, qr/a copy would not help: .*something new/,
	'an error of an unknown class leads to no copy');
is(repairs_since($seen), '', 'and nothing is overwritten');
make_trouble();
$c->settle;

# --- a name that speaks of a newer version ---

$seen = last_repair($c, $n1);
set_on($c, $n3, 'quorum.auto_repair' => 'off', 'quorum.auto_repair_interval' => 0);
stop_at_statement($c, $n1, $n3, '"written by a newer version of pg_quorum"');
obstacle_is($c, $n3, qr/quorum.auto_repair is off/, 'a member stops at a function of such a name');

my $health = q(SELECT %s FROM quorum.health WHERE check_name = '%s' AND node_name = 'n3');

$c->comes_to_be($n1, sprintf($health, 'state', 'repair'), 'ok', 'that setting is no new fault');
like($n1->safe_psql($db, sprintf($health, 'hint', 'apply')), qr/^Remove the cause/,
	'health does not advise an upgrade');
set_on($c, $n3, 'quorum.auto_repair' => 'on');
$c->comes_to_be($n1, "SELECT method, outcome FROM quorum.repairs WHERE id > $seen",
	'rebuild|repaired', 'and the member heals');

done_testing();
