# "pg_quorum check" says whether a server that is no member yet can move in. It examines all
# databases, prints only what needs action, and leaves the server as it was.
#
# Set-up: shared_preload_libraries, since the server does not have pg_quorum yet.
# Set-up: wal_level, max_prepared_transactions, for a slot and a prepared transaction.
use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(defaults => 1, nodes => 1,
	conf => "shared_preload_libraries = 'auto_explain'\n"
	  . "wal_level = logical\nmax_prepared_transactions = 1\n");
my $used = $c->node(1);
my $odd = qq(o'b "=\\ b);
my $touched = PostgreSQL::Test::Utils::tempdir . '/touched';
my $scratch = PostgreSQL::Test::Utils::tempdir_short;

sub check
{
	local $ENV{TMPDIR} = $scratch;
	IPC::Run::run([ 'pg_quorum', '-q', '-h', $used->host, '-p', $used->port, 'check', @_ ], '<',
		\undef, '>', \my $out, '2>', \my $err);
	note "$out$err";
	return ($? >> 8, $out, $err);
}

$used->start;
$used->safe_psql('postgres', q(CREATE ROLE app; CREATE DATABASE shop OWNER app;
	CREATE DATABASE "o'b ""=\ b" TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'));

# A plain restore fails at the view. The CHECK constraint has a function that PostgreSQL calls while
# it plans.
$used->safe_psql('shop', qq(SET ROLE app;
	CREATE TABLE item (id int PRIMARY KEY);
	CREATE MATERIALIZED VIEW best AS TABLE item;
	CREATE VIEW mirror AS SELECT NULL::regclass AS name; CREATE OR REPLACE VIEW mirror
		AS SELECT 'mirror'::regclass AS name;
	CREATE FUNCTION touch() RETURNS void LANGUAGE plpgsql AS \$\$
		BEGIN COPY (SELECT) TO '$touched'; EXCEPTION WHEN insufficient_privilege THEN END\$\$;
	CREATE FUNCTION lowest() RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM public.touch(); RETURN 0; END';
	CREATE TABLE guarded (id int PRIMARY KEY); ALTER TABLE guarded ADD CHECK (id > lowest());
	CREATE INDEX ON guarded ((id + lowest()))));

my ($code, $out, $err) = check();

is($code, 0, 'a sound server passes') or diag($out . $err);
unlike($out, qr/^(?:error|warning|info)/m, 'nothing is printed that needs no action');
like($out, qr/shared_preload_libraries = 'auto_explain, pg_quorum'/,
	'the line for the libraries keeps the present ones');
ok(!-e $touched, "no role's function has run as a superuser");
is($used->safe_psql('shop', q(SELECT to_regnamespace('quorum'), to_regrole('quorum_admin'))), '|',
	'the server is as it was');
is(join(' ', glob "$scratch/*"), '', 'and so is the machine');

# --- what only the founding finds ---

$used->safe_psql('postgres', 'CREATE DATABASE "pg_quorum old"');
($code, $out) = check('-o', 'json');
like(join(' ', $code, map { "$_->{severity}: $_->{problem}" } @{ decode_json($out) }),
	qr/\A2 error: .*"pg_quorum old" could not be copied/,
	'a database whose name no member could take, as JSON');
$used->safe_psql('postgres', 'DROP DATABASE "pg_quorum old"');

# --- faults in several databases ---

$used->safe_psql($odd, q(CREATE TABLE whole (n int PRIMARY KEY) PARTITION BY LIST (n);
	CREATE UNLOGGED TABLE part PARTITION OF whole DEFAULT));
$used->safe_psql('shop', q(CREATE TABLE keyless (n int);
	CREATE FUNCTION lost() RETURNS int LANGUAGE internal AS 'pg_backend_pid';
	CREATE TABLE needy (id int PRIMARY KEY DEFAULT lost());
	UPDATE pg_proc SET prosrc = 'gone' WHERE proname = 'lost'));
$used->safe_psql('template1', 'CREATE SCHEMA quorum');
$used->safe_psql('postgres', q(CREATE DATABASE closed TEMPLATE template0 ALLOW_CONNECTIONS false;
	SET allow_in_place_tablespaces = on;
	CREATE TABLESPACE fast LOCATION '' WITH (seq_page_cost = 2)));
$used->stop;
system_or_bail('pg_resetwal', '-e', 3, $used->data_dir);
$used->start;
$used->safe_psql('shop', q(SELECT pg_create_logical_replication_slot('export', 'pgoutput');
	BEGIN; PREPARE TRANSACTION 'forgotten'));

($code, $out) = check();
is($code, 2, 'an obstacle is critical');
like($out, $_->[0], $_->[1]) for
	[ qr/^error: database "o'b ""=\\ b": table public.part is an unlogged partition.*\n +ALTER TABLE public.part SET LOGGED$/m,
		'a table, with its remedy' ],
	[ qr/^error: database shop: table public.needy .*function public.lost.*"gone"/m,
		'a table that cannot be copied, with the cause' ],
	[ qr/^error: database template1: .*"quorum" already exists/m,
		'a database that cannot take the extension' ],
	[ qr/^warning: database shop: table public.keyless has no primary key/m, 'a warning' ],
	[ qr/^warning: database closed .*connections/m, 'a database that cannot be examined' ],
	[ qr/^warning: tablespace fast .*\n +CREATE TABLESPACE fast LOCATION .* WITH \(seq_page_cost=2\)/m,
		'a tablespace' ],
	[ qr/^warning: database shop: replication slot export will not fail over/m, 'a slot' ],
	[ qr/^warning: database shop has prepared transactions/m, 'a prepared transaction' ],
	[ qr/^warning: transaction ids .*\n.*pg_resetwal -e 2 /m, 'the epoch of transaction ids' ];
unlike($out, qr/^warning.*^error/ms, 'errors come first');

# --- a member that has started without the library ---

mkdir $used->data_dir . '/pg_quorum';
append_to_file($used->data_dir . '/pg_quorum/member', '');
unlike((check())[1], qr/tablespace fast/, 'a member is not taken for a server that is to move in');

# --- Debian's choice of the server ---

SKIP:
{
	my ($major) = eval { require PgCommon; PgCommon::get_versions() };

	skip 'this is not Debian', 1 unless $major;

	# The wrapper takes a socket directory for a host, too.
	local $ENV{HOME} = PostgreSQL::Test::Utils::tempdir;
	local $ENV{PG_CLUSTER_CONF_ROOT} = $ENV{HOME};
	delete local @ENV{qw(PGHOST PGPORT PGDATABASE)};
	append_to_file("$ENV{HOME}/.postgresqlrc", sprintf "1 old *\n$major %s:%d *\n", $used->host,
		$used->port);
	like((run_command([ 'pg_quorum', 'status' ]))[1],
		qr/run CREATE EXTENSION pg_quorum in database/, 'a remote cluster in .postgresqlrc counts');
}

done_testing();
