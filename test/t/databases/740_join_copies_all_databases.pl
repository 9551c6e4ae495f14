# A server joins a cluster that replicates all databases: it gets each of them from one snapshot,
# whatever the source does meanwhile, and wherever it is killed.
#
# Set-up: databases exist before the cluster does, so that they have low OIDs.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1, databases => 'all', wait_points => 1);
my $n1 = $c->node(1);
my $odd = q(it's "odd" = x);
my $eventual = 'SET quorum.read_consistency = eventual;';

$c->copy_extension($n1);
$n1->start;
$n1->safe_psql('postgres', q(
	CREATE EXTENSION IF NOT EXISTS pg_quorum;
	CREATE ROLE owner LOGIN PASSWORD 'of the cluster';
	CREATE DATABASE app OID 16384 OWNER owner CONNECTION LIMIT 0;
	CREATE DATABASE "it's ""odd"" = x" TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C';
	SELECT quorum.create_cluster()));
$c->ddl('SELECT quorum.add_database()');
$c->in('app')->ddl(q(
	CREATE ROLE reader; GRANT reader TO owner;
	CREATE TYPE mood AS ENUM ('sad', 'glad');
	CREATE TABLE item (id serial PRIMARY KEY, n int, mood mood); ALTER TABLE item OWNER TO owner; GRANT SELECT ON item TO reader;
	INSERT INTO item (n, mood) SELECT 0, 'glad' FROM generate_series(1, 100);
	CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM item;
	SELECT lo_from_bytea(4711, 'large');
	REVOKE CONNECT ON DATABASE app FROM PUBLIC; COMMENT ON DATABASE app IS 'the application';
	ALTER DATABASE app SET work_mem = '7MB'; ALTER ROLE owner IN DATABASE app SET work_mem = '9MB'));
$n1->safe_psql($odd, q(CREATE TABLE word (w text PRIMARY KEY); INSERT INTO word VALUES (chr(233))));
$c->ddl(qq(ALTER DATABASE "it's ""odd"" = x" IS_TEMPLATE true ALLOW_CONNECTIONS false; CREATE TABLE at_home (id int PRIMARY KEY)));

my $n2 = $c->add_node;
$c->copy_extension($n2);
$n2->start;
$n2->safe_psql('postgres', q(CREATE EXTENSION IF NOT EXISTS pg_quorum; CREATE ROLE owner CREATEDB PASSWORD 'its own'; CREATE ROLE stranger; CREATE DATABASE mine));

# --- what keeps a server from joining ---

$n2->safe_psql('mine', 'CREATE TABLE precious AS SELECT 1 AS id');
$c->fails_with($n2, $c->join_sql($n1), '55000', qr/database "mine" of this server is not empty.*HINT: +Dump/s, 'contents in another database are refused');
is($n2->safe_psql('mine', 'TABLE precious'), 1, 'and stay');
$n2->safe_psql('mine', 'DROP TABLE precious');

my $hba = $n1->data_dir . '/pg_hba.conf';
my $rules = slurp_file($hba);

sub set_rules
{
	my ($text) = @_;

	unlink $hba;
	append_to_file($hba, $text);
	$n1->reload;
}

set_rules("local postgres quorum_member trust\nhost postgres quorum_member 127.0.0.1/32 trust\n"
	  . "local all quorum_member reject\nhost all quorum_member 127.0.0.1/32 reject\nlocal app all reject\n$rules");
$c->wait_until('the rules are in effect', sub { ($c->in('app')->try_sql($n1, 'SELECT'))[0] ne '' });
$c->fails_with($n2, $c->join_sql($n1), '08006', qr/could not connect to database ".*pg_hba.conf.*HINT: +Add "host all quorum_member/s,
	'a pg_hba.conf that opens only the home database is explained');
set_rules($rules);
$c->wait_until('the rules are as before', sub { ($c->in('app')->try_sql($n1, 'SELECT'))[0] eq '' });

# --- one join, killed at each step in turn ---

sub write_everywhere
{
	$n1->safe_psql('app', q(UPDATE item SET n = n + 1; INSERT INTO item (n) VALUES (0); VACUUM item));
	$n1->safe_psql('postgres', 'INSERT INTO at_home SELECT count(*) FROM at_home');
}

my @steps = (['databases-dropped'], [ 'database-creating', '*: app' ], [ 'join-table', '*: item' ], [ 'database-loaded', '*: app' ],
	['tablesync-commit']);
$c->hold_at($n2, @$_) for @steps;
my $joining = $c->session($n2);
$joining->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($n1) . ";\n");
for my $step (@steps)
{
	my ($point) = @$step;

	$c->wait_held_at($n2, $point);
	if ($point eq 'join-table')
	{
		is($c->ask($n2, 'SELECT database, phase FROM quorum.join_progress'), 'app|data', 'quorum.join_progress names the database');
		like(($n2->psql('app', "$eventual TABLE item"))[2], qr/not currently accepting connections/, 'clients are kept out of it');
	}
	$c->kill9($n2);
	$c->release_at($n2, $point);
	write_everywhere();
	$c->hold_at($n2, 'database-next', '*: app') if $point eq 'tablesync-commit';
	$c->restart($n2);
}
$joining->{run}->kill_kill;

# --- the source goes on ---

$c->wait_held_at($n2, 'database-next');
$n1->safe_psql('app', 'BEGIN; CREATE TEMP TABLE old AS TABLE item; TRUNCATE item; INSERT INTO item TABLE old; COMMIT');
$c->hold_at($n2, 'tablesync-attempt');
$c->release_at($n2, 'database-next');
$c->wait_held_at($n2, 'tablesync-attempt');
like(slurp_file($n2->logfile), qr/table sync failed: in database "app": table public.item was rewritten at the source/,
	'after a TRUNCATE at the source, the sync says why it begins again');
is($c->ask($n2, q(SELECT string_agg(datname, ' ' ORDER BY oid), (SELECT rolcreatedb FROM pg_roles WHERE rolname = 'owner'), to_regrole('reader')
	FROM pg_database WHERE datconnlimit <> -2)), 'template1 template0 postgres|t|', 'a failed attempt leaves neither databases nor changed roles');

$c->hold_at($n2, 'database-next', '*: app');
$c->release_at($n2, 'tablesync-attempt');
$c->wait_held_at($n2, 'database-next');
my $sums = 'SELECT count(*), sum(n) FROM item';
my $at_snapshot = $n1->safe_psql('app', $sums);
write_everywhere() for 1 .. 2;
$n1->safe_psql('app', 'CREATE TABLE tried (id int PRIMARY KEY)');
$c->hold_at($n2, 'tablesync-commit');
$c->release_at($n2, 'database-next');
$c->wait_held_at($n2, 'tablesync-commit');
$c->in('app')->fails_with($n2, "$eventual $sums", '55000', qr/is being loaded/, 'a database that is loaded stays closed until all are');
$c->hold_at($n2, 'apply-before-sync');
$c->release_at($n2, 'tablesync-commit');
$c->wait_held_at($n2, 'apply-before-sync');
is($n2->safe_psql('app', "$eventual $sums"), $at_snapshot, 'it is copied as of the one snapshot, in spite of VACUUM');
$c->release_at($n2, 'apply-before-sync');
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter', 2, 'the server becomes a member');
$c->databases_equal('it has the same databases');
unlike(slurp_file($n2->logfile), qr/SQL statement "CREATE EXTENSION/, 'a trial has not tried to install the extension in a database that awaited its copy');

my $shared = q(SELECT rolname, rolcreatedb, rolcanlogin, rolpassword, pg_has_role(oid, 'reader', 'MEMBER') FROM pg_authid WHERE rolname IN ('owner', 'reader', 'stranger') ORDER BY 1;
	SELECT setdatabase, setrole::regrole::text, setconfig FROM pg_db_role_setting ORDER BY 1, 2);
is($n2->safe_psql('postgres', $shared), $n1->safe_psql('postgres', $shared), 'and the same roles and settings');
$c->ddl(qq(ALTER DATABASE "it's ""odd"" = x" ALLOW_CONNECTIONS true));
is($n2->safe_psql($odd, 'SELECT ascii(w), octet_length(w) FROM word'), '233|1', 'a template that allowed no connections was copied too');

$c->ddl(q(SELECT quorum.move_writer('n2')));
$c->wait_until('it writes', sub { $c->writer == $n2 });
is($n2->safe_psql('app', 'INSERT INTO item (n) VALUES (0) RETURNING id > 108'), 't', 'as the writer, it continues the sequences');
$c->databases_equal('and the other member follows');

done_testing();
