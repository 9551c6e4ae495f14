# Names pass through the pg_quorum command and the HTTP worker whatever the encodings are.
# A dump restores over the database that it came from.
#
# Set-up: quorum.http_address, quorum.prepared_warning_age, max_prepared_transactions, for a name in the health checks.
# Set-up: quorum.database, for a name that needs quoting.
# Set-up: no add_database() at first, so that a restored table is not replicated by itself.
use strict;
use warnings;

use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dump = PostgreSQL::Test::Utils::tempdir . '/dump';
my $http = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 0, conf => "max_prepared_transactions = 1\nquorum.prepared_warning_age = '1s'\n");
my ($n1, $n2) = map { $c->add_node(init => [ extra => [qw(-E LATIN1 --locale C)] ], conf => $_) } "quorum.http_address = '$http'\n", '';
my $books = 'U&"b\00fccher"';

$c->found(add_database => 0);
$c->ddl(q(CREATE TABLE single (id int PRIMARY KEY); SELECT quorum.add_table('single'); INSERT INTO single VALUES (1);
	CREATE TABLE ring (id int PRIMARY KEY REFERENCES single) PARTITION BY LIST (id); CREATE TABLE ring_1 PARTITION OF ring DEFAULT;
	SELECT quorum.add_table('ring'); INSERT INTO ring VALUES (1); ALTER TABLE single ADD next int REFERENCES ring_1));
system_or_bail('pg_dump', '-Fc', '-f', $dump, '-d', $n1->connstr($db));
$c->ddl('INSERT INTO single VALUES (2)');
command_ok(command($db, 'restore', '--clean', $dump), 'restore --clean of tables that were added singly, and refer to each other');
$c->settle;
is($c->ask($n2, 'SELECT id, rel FROM single, quorum.tables ORDER BY rel::text'), "1|ring\n1|single", 'reaches the other member');
$c->ddl('DROP TABLE single, ring CASCADE');

$c->ddl(qq(SELECT quorum.add_database(); CREATE TABLE $books (id serial PRIMARY KEY); INSERT INTO $books DEFAULT VALUES;
	CREATE TABLE quorum_fence AS SELECT 1 AS id; CREATE TABLE "my DATA quorum x" AS SELECT 1 AS id; CREATE TABLE "a\n-- Name: b" AS SELECT 1 AS id;
	CREATE SCHEMA "DATA"; CREATE TABLE "DATA".kept ();
	CREATE SCHEMA "quorum old"; CREATE TABLE "quorum old".kept AS SELECT 1 AS id; GRANT SELECT ON "quorum old".kept TO PUBLIC;
	CREATE TABLE cut (id int PRIMARY KEY REFERENCES $books) PARTITION BY RANGE (id); CREATE TABLE cut_1 PARTITION OF cut DEFAULT;
	INSERT INTO cut VALUES (1); CREATE VIEW seen AS TABLE cut; SELECT lo_from_bytea(7, 'large');
	CREATE TABLE likes (id int PRIMARY KEY, n quorum.counter); SELECT quorum.add_table('likes', true); INSERT INTO likes VALUES (1, 1);
	CREATE TABLE job (resource text, token bigint); SELECT quorum.fence_table('job', 'resource', 'token'); INSERT INTO job VALUES ('r', 5)));
$c->merged;
$ENV{LC_ALL} = 'C.UTF-8';

sub command { my ($name, @words) = @_; return [ 'pg_quorum', '-d', $n1->connstr($name), @words ]; }

# Each relation with its rows.
sub contents
{
	return $_[0]->safe_psql($_[1] // $db, q(SELECT relname, relacl, CASE WHEN relkind IN ('r', 'p', 'v') THEN table_to_xml(oid, true, true, '') END
		FROM pg_class WHERE relnamespace IN ('public'::regnamespace, '"quorum old"'::regnamespace) ORDER BY 1; SELECT loid, data FROM pg_largeobject));
}
my $dumped = contents($n1);
my $STATE = q(SELECT * FROM quorum.dumped_state() WHERE kind <> 'tokens');
my $state = $n1->safe_psql($db, $STATE);

system_or_bail('pg_dump', '-Fc', '-f', $dump, '-d', $n1->connstr($db));
$n1->safe_psql($db, 'CREATE DATABASE plain TEMPLATE template0');
for my $options ([], ['--clean'])
{
	command_ok(command('plain', 'restore', @$options, $dump), "restore @$options without the extension");
	is(contents($n1, 'plain'), $dumped, "leaves nothing out @$options");
}

$n1->safe_psql($db, 'CREATE DATABASE empty TEMPLATE template0');
$n1->safe_psql('empty', 'CREATE EXTENSION pg_quorum');
system_or_bail('pg_dump', '-Fc', '-f', "$dump.empty", '-d', $n1->connstr('empty'));
command_ok(command('plain', 'restore', "$dump.empty"), 'a dump that has nothing but the extension');
is(contents($n1, 'plain'), $dumped, 'changes nothing');

# --- over the cluster's database ---

$c->ddl("INSERT INTO $books DEFAULT VALUES; UPDATE likes SET n = n + 1; DROP TABLE quorum_fence; SELECT lo_put(7, 0, 'small'); CREATE VIEW newer AS TABLE $books");
$c->merged;
my $changed = contents($n1);
$c->fails_with($n1, 'SET check_function_bodies = off; DROP EXTENSION pg_quorum', '55006', qr/HINT: .*pg_quorum restore --clean/,
	'the statement of pg_restore --clean points to the command');
command_fails_like(command($db, 'restore', '--clean', $dump), qr/view public.newer depends/, 'a newer object is in the way');
is(contents($n1), $changed, 'and nothing is lost');
$c->ddl('DROP VIEW newer');
command_ok(command($db, 'restore', '--clean', $dump), 'restore --clean on a member');
$c->settle;
is(contents($_), $dumped, $_->name . ' has the rows of the dump') for $n1, $n2;
is($n2->safe_psql($db, $STATE), $state, 'and its kinds of tables');
$c->fails_with($n2, q(INSERT INTO job VALUES ('r', 1)), 'Q0001', undef, 'the fence holds');

# --- output ---

$n1->safe_psql($db, q(BEGIN; DELETE FROM cut; PREPARE TRANSACTION U&'b\00fccher'));
$c->wait_until('health has the name', sub { $c->ask($n1, q(SELECT count(*) FROM quorum.health WHERE check_name = 'prepared')) });

# A zone is the text outside ASCII that the routes still show.
$n1->safe_psql($db, qq(SELECT quorum.alter_member('$_', zone => U&'z\\00fcrich')))
  for map { $_->name } $n1, $n2;
$c->wait_until('health has the zone', sub {
	$c->ask($n1, q(SELECT count(*) FROM quorum.health WHERE detail ~ '^zone z.rich has 2'));
});

# The HTTP worker ignores such a setting, unless process_frame.c lists it.
is($c->ask($n1, q(
	SELECT string_agg(DISTINCT name, ' ') FROM pg_settings,
		unnest(ARRAY[pg_get_viewdef('quorum.health'), pg_get_viewdef('quorum.metrics'),
			pg_get_functiondef('quorum._cluster'::regproc), pg_get_functiondef('quorum._http'::regproc)]) body
	WHERE context = 'user' AND strpos(body, quote_literal(name)) > 0)),
	'quorum.prepared_warning_age', "of a user's settings, the routes read only the one that is tried here");
for my $path ('/health', '/cluster')
{
	my $page = $c->wait_until("$path answers", sub { HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://$http$path")->{content} =~ /^([{[].*)/s && $1 });

	like($page, qr/"check_name": "prepared"/, "$path obeys quorum.prepared_warning_age");
	unlike($page, qr/b(\xc3\xbc|\xfc)cher/, "$path has the name in no encoding");
	like($page, qr/zone z\xc3\xbcrich has/, "$path is in UTF-8");
}
like((run_command(command($db, split)))[0], qr/b\xc3\xbccher/, "so is pg_quorum $_") for 'check', 'check -o json', 'status -o json';
unlike((run_command([ 'pg_quorum', "password=\xfchush" ]))[1], qr/hush/, 'a password in another encoding is hidden');

$n2->stop('immediate');
$n1->safe_psql($db, q(CREATE DATABASE U&"o'b\\\\ &=%\00fc" TEMPLATE template0; ALTER SYSTEM SET quorum.database = U&'o''b\\\\ &=%\00fc'));
$n1->restart;
delete $ENV{PGDATABASE};
like((run_command([ 'pg_quorum', @$_, 'status' ]))[1],
	qr/CREATE EXTENSION pg_quorum in database o'b/, 'the command finds a database of any name')
  for [ '-h', $n1->host, '-p', $n1->port ], [ '-d', $n1->connstr ], [ '-d', sprintf 'postgresql://?host=%s&port=%d', $n1->host, $n1->port ];

$n1->stop('immediate');
done_testing();
