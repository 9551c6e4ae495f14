# A join and a rebuild give a server the source's superuser, and put tables into their tablespaces.
# The background workers of other extensions outlast both.
#
# Set-up: quorum.database, quorum.peers, quorum.secret_file, which are the README's lines.
# Set-up: shared_preload_libraries, for pg_cron.
# Set-up: replicate_ddl = off, to make the members differ.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $has_cron = -e `pg_config --sharedir` =~ s{\n}{/extension/pg_cron.control}r;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $libraries = ($has_cron ? 'pg_cron, ' : '') . 'pg_quorum';
my $c = QuorumCluster->new(defaults => 1, nodes => 2,
	conf => "shared_preload_libraries = '$libraries'\nquorum.database = shop\n"
	  . "quorum.secret_file = '$secret'\n");
my ($n1, $n2) = $c->nodes;
my $spaces = PostgreSQL::Test::Utils::tempdir_short;
my $superuser = getpwuid $>;
my $ROLE = q(SELECT rolpassword, rolconnlimit, (SELECT setconfig FROM pg_db_role_setting
	WHERE setrole = 10) FROM pg_authid WHERE oid = 10);
my $PLACES = q(SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class
	WHERE relnamespace = 'public'::regnamespace
		AND (pg_relation_filepath(oid) ^@ 'pg_tblspc' OR relkind = 'p' AND reltablespace <> 0));

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
$QuorumCluster::DB = 'shop';

sub create_tablespace
{
	my ($node) = @_;

	mkdir "$spaces/" . $node->name or die "mkdir: $!";
	return ($c->in('postgres')->try_sql($node,
		sprintf q(CREATE TABLESPACE "Fast one" LOCATION '%s/%s'), $spaces, $node->name))[0];
}

sub places { return join ' / ', map { $c->in($_)->ask($_[0], $PLACES) } qw(shop app archive); }

sub launcher_runs
{
	my ($node, $what) = @_;

	return Test::More->builder->skip("$what: there is no pg_cron") unless $has_cron;
	$c->comes_to_be($node, q(SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'pg_cron launcher'), 1, $what, 30);
}

$n1->start;
create_tablespace($n1);
$n1->safe_psql('postgres', q(
	ALTER ROLE CURRENT_USER PASSWORD 'first' CONNECTION LIMIT 70;
		ALTER ROLE CURRENT_USER SET work_mem = '7MB';
	CREATE ROLE app; GRANT CREATE ON TABLESPACE "Fast one" TO app;
	CREATE DATABASE shop TABLESPACE "Fast one"; CREATE DATABASE app OWNER app;
		CREATE DATABASE archive TABLESPACE "Fast one"));
$n1->safe_psql($_, 'CREATE TABLE within (); CREATE TABLE without () TABLESPACE pg_default')
	for qw(shop archive);

# There are more indexes than one transaction of the copy builds.
$n1->safe_psql('app', q(SET ROLE app;
	CREATE TABLE plain (id int PRIMARY KEY USING INDEX TABLESPACE "Fast one");
	CREATE TABLE placed (id int PRIMARY KEY) TABLESPACE "Fast one";
	CREATE TABLE whole (id int) PARTITION BY LIST (id) TABLESPACE "Fast one";
		CREATE TABLE part PARTITION OF whole DEFAULT;
	CREATE MATERIALIZED VIEW stored TABLESPACE "Fast one" AS SELECT 1;
	SELECT format('CREATE INDEX ON plain (id) TABLESPACE "Fast one"')
		FROM generate_series(1, 150) \gexec
));

$_->append_conf('postgresql.conf',
	sprintf "quorum.peers = '%s, %s'", map { $c->address($_) } $n1, $n2) for $n1, $n2;
$n1->restart;
$n2->start;

# --- a join ---

ok(QuorumCluster::poll(sub {
		$c->ask($n2, 'SELECT detail FROM quorum.status') =~ /tablespace.*Fast one/ }),
	'a join waits for a tablespace, and names it');
is(create_tablespace($n2), '', 'the server takes the tablespace meanwhile');
$c->wait_until('it joins', sub { $c->ask($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter')
	eq '2' }, 3 * $QuorumCluster::PATIENCE_S);
$c->settle;
is(places($n2), places($n1), 'databases, tables and indexes are in their tablespaces');
is($c->ask($n2, q(SELECT has_tablespace_privilege('app', 'Fast one', 'CREATE'))), 't',
	'which are open to the same roles');
is($c->ask($n2, $ROLE), $c->ask($n1, $ROLE),
	'the superuser has its password, attributes and settings');
launcher_runs($n1, 'pg_cron runs on the founder');

$c->writer->safe_psql('app',
	'SET default_tablespace = "Fast one"; CREATE TABLE restored (id int PRIMARY KEY)');
$c->settle;
is(places($n2), places($n1), "a session's default_tablespace holds on all members");

# --- the comparison, and a rebuild ---

my $findings = q(SET client_min_messages = error; SELECT DISTINCT detail FROM quorum.verify()
	WHERE same IS NOT TRUE ORDER BY 1);

is(join('', $c->try_sql($n1, $findings)), '', 'the members are equal');
$c->only_on($n2, q(ALTER ROLE CURRENT_USER PASSWORD 'other';
	ALTER ROLE CURRENT_USER SET work_mem = '9MB'));
like(join('', $c->try_sql($n1, $findings)),
	qr/(?=.*password of superuser $superuser)(?=.*(?<!of )superuser $superuser)/s,
	'a superuser that differs is found');
$c->comes_to_be($n1, q(SELECT bool_or(concat(detail, hint) ~ 'superuser.*ALTER ROLE')
	FROM quorum.health WHERE state <> 'ok'), 't',
	'health has the remedy', 20);
is(($c->try_sql($n2, q(SELECT quorum.rebuild('n1'))))[0], '',
	'a member with tablespaces is rebuilt');
is($c->ask($n2, $ROLE), $c->ask($n1, $ROLE), 'it has the superuser of its source');
is(places($n2), places($n1), 'and its tables are in their places');

# --- sessions that the cluster ends ---

my $started = PostgreSQL::Test::Utils::tempdir . '/started';

$c->writer->safe_psql('shop', 'CREATE DATABASE piped');
$c->settle;
{
	local $QuorumCluster::DB = 'piped';
	PlainSession->new($n2)
	  ->post("COPY (SELECT 1) TO PROGRAM 'echo \$\$ >$started; exec sleep 100'");
}
$c->wait_until('the program runs', sub { -s $started });
$c->try_sql($n1, 'DROP DATABASE piped WITH (FORCE)');
$c->comes_to_be($n2, q(SELECT count(*) FROM pg_database WHERE datname = 'piped'), 0,
	'COPY PROGRAM does not hold up DROP DATABASE', 30);
ok(QuorumCluster::poll(sub { !kill 0, slurp_file($started) + 0 }, 10), 'its program has ended')
	or kill 'TERM', slurp_file($started) + 0;

$c->wait_until('n2 writes', sub { $c->ask($n1, q(SELECT quorum.move_writer('n2')));
	$c->writer == $n2 });
launcher_runs($n2, 'pg_cron runs on a member that has joined');

# --- a clone on the same machine ---

my $n3 = PostgreSQL::Test::Cluster->new('n3');
my $port = PostgreSQL::Test::Cluster::get_free_port();
my @mapping = ('-T', "$spaces/n2=$spaces/n3");

command_ok([ 'pg_quorum', 'clone', $n2->connstr('shop'), $n3->data_dir, qw(--name n3 --address),
	"127.0.0.1:$port", @mapping ], 'a clone maps a tablespace');
is(join('', map { readlink } glob $n3->data_dir . '/pg_tblspc/*'), "$spaces/n3",
	'to its own directory');
command_ok([ 'pg_quorum', '-d', $n2->connstr('shop'), 'backup', $n3->basedir . '/copy',
	"--tablespace-mapping=$mapping[1]2" ], 'so does a backup');

done_testing();
