# A dump restores into a server without the extension, and into a new cluster with
# its sagas, registers, fences and kinds of tables.
#
# Set-up: shared_preload_libraries, for a server without the library.
# Set-up: no add_database() on the new cluster, since the dump brings that.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir;
my $roles = 'CREATE ROLE app LOGIN; CREATE ROLE backup LOGIN IN ROLE pg_read_all_data';
my $old = QuorumCluster->new(nodes => 1, prefix => 'old')->found;
my $o = $old->node(1);

$old->ddl(qq($roles;
	CREATE TABLE parent (id serial PRIMARY KEY);
	CREATE TABLE cut (id int REFERENCES parent) PARTITION BY RANGE (id);
	CREATE TABLE cut_1 PARTITION OF cut DEFAULT;
	CREATE TABLE likes (id bigint PRIMARY KEY DEFAULT quorum.next_id(), n quorum.counter, best int, at quorum.hlc);
	CREATE SCHEMA draft; CREATE FUNCTION draft.hold(base likes, kept likes, lost likes) RETURNS likes RETURN kept;
	SELECT quorum.add_table('likes', asynchronous => true);
	SELECT quorum.set_merge('likes', 'best', 'greatest'), quorum.set_merge_function('likes', 'draft.hold');
	ALTER FUNCTION draft.hold RENAME TO keep; ALTER SCHEMA draft RENAME TO drafted; ALTER FUNCTION drafted.keep SET SCHEMA public;
	CREATE TABLE batch (id int PRIMARY KEY); CREATE TABLE line (id int REFERENCES batch); INSERT INTO batch VALUES (1);
	SELECT quorum.remove_table('line'); SELECT quorum.remove_table('batch');
	CREATE TABLE job (resource text, token bigint);
	SELECT quorum.fence_table('job', 'resource', 'token');
	CREATE FUNCTION ship(ctx jsonb) RETURNS jsonb RETURN ctx->'input';
	INSERT INTO parent DEFAULT VALUES; INSERT INTO cut VALUES (1); INSERT INTO likes (n, at) VALUES (3, quorum.hlc_now());
	INSERT INTO job VALUES ('printer', quorum.advisory_lock('printer')), ('from elsewhere', 5000000);
	SET ROLE app;
	SELECT quorum.register_set('r', '1'), quorum.register_set('r', '{"a": 2}'), quorum.register_set('gone', '1'), quorum.register_delete('gone');
	SELECT quorum.start_saga('order', '{ship, NULL, ship}', input => '"a secret"');
));
$old->comes_to_be($o, q(SELECT state FROM quorum.saga_step WHERE step = 2), 'begun', 'a saga waits in its second step');
$old->merged;

sub server { return ('-h', $_[0]->host, '-p', $_[0]->port, '-d', $_[1] // $db); }
sub rows_of { return $_[0]->safe_psql($_[1] // $db, 'TABLE parent; TABLE cut; TABLE likes; SELECT * FROM job ORDER BY 1'); }

# As a clone has it from its source, where the register was deleted and purged later.
$o->safe_psql($db, q(SET allow_system_table_mods = on; INSERT INTO quorum.register SELECT 99,
	'purged', promised, accepted, owner, value, version FROM quorum.register WHERE name = 'r'));
is($o->safe_psql($db, q(SELECT data->>'name' FROM quorum.dumped_state() WHERE kind = 'register')), 'r', 'a dump has no deleted register');

command_ok([ 'pg_dump', server($o), '-Fc', '-f', "$dir/dump" ], 'pg_dump');
my ($text, $complaint) = run_command([ 'pg_dump', server($o), '-U', 'backup' ]);
is($complaint, '', 'a role that only reads can dump');
ok($text =~ /^register\t/m && $text !~ /a secret/, 'and gets no saga of another role');
my $kinds = q(SET ROLE app; SELECT string_agg(DISTINCT kind, ' ') FROM quorum.dumped_state() WHERE kind IN ('fence', 'register'); ROLLBACK);
is($o->safe_psql($db, "BEGIN; REVOKE EXECUTE ON FUNCTION quorum.register_get FROM PUBLIC; $kinds"), 'fence', 'nor registers that it may not read');
is($o->safe_psql($db, qq(BEGIN; SET ROLE app; CREATE TEMP TABLE own ();
	CREATE TRIGGER quorum_fence BEFORE UPDATE ON own EXECUTE FUNCTION suppress_redundant_updates_trigger('x'); $kinds)), 'fence register',
	'a trigger that is only named like a fence is no obstacle');
$old->fails_with($o, "SET ROLE app; $_", '42501', undef, "for superusers: $_") for 'SELECT quorum.finish_restore()', q(INSERT INTO quorum.dump VALUES ('saga', '{}'));

# --- without the extension ---

my $plain = QuorumCluster->new(nodes => 1, prefix => 'plain', conf => "shared_preload_libraries = ''\n")->node(1);
$plain->start;
$plain->safe_psql($db, $roles);
command_ok([ 'pg_quorum', server($plain), 'restore', "$dir/dump" ], 'pg_quorum restore, without the extension');
is(rows_of($plain), rows_of($o), 'all rows are there');
is($plain->safe_psql($db, q(SELECT string_agg(extname, ' ') FROM pg_extension; SELECT count(*) FROM pg_trigger WHERE NOT tgisinternal)),
	"plpgsql\n0", 'and nothing of the extension');
is($plain->safe_psql($db, q(INSERT INTO parent DEFAULT VALUES RETURNING id; INSERT INTO job VALUES ('printer', 1);
	INSERT INTO likes (n) VALUES (4), (5); SELECT string_agg(n::text, ' ' ORDER BY id) FROM likes)), "2\n3 4 5", 'sequences and ids go on');

# The manual's command, on a dump that needs no stand-ins.
my ($command) = slurp_file("$ENV{PGQ_TEST_DIR}/../doc/operating/backup.md") =~ /^(pg_restore -1 .*?)^```/ms;
command_ok([ 'pg_dump', server($o), '-Fc', '-T', 'likes', '-f', "$dir/shop.dump" ], 'pg_dump without that table');
$plain->safe_psql($db, 'CREATE DATABASE shop');
$plain->safe_psql('shop', 'CREATE TYPE likes AS ()');	# for function keep()
$plain->command_ok([ 'bash', '-c', "cd '$dir' && $command" ], 'pg_restore -1 as the manual has it');
is($plain->safe_psql('shop', 'SELECT count(*) FROM job'), '2', 'restores the rows');
$plain->stop;

# --- into a new cluster ---

my $c = QuorumCluster->new(nodes => 2)->found(add_database => 0);
my ($n1, $n2) = $c->nodes;
my $state = q(SELECT kind, data FROM quorum.dumped_state() WHERE kind <> 'tokens');

$c->ddl($roles);
my $early = $n2->safe_psql($db, q(SELECT quorum.advisory_lock('early')));
command_ok([ 'pg_quorum', server($n1), 'restore', "$dir/dump" ], 'pg_quorum restore, on a member');
$c->settle;
is(rows_of($n2), rows_of($o), 'the other member has the rows');
is($n2->safe_psql($db, $state), $o->safe_psql($db, $state), 'and all state that a dump has');
is($n2->safe_psql($db, q(SELECT rel FROM quorum.tables WHERE table_name IN ('batch', 'line', 'parent'))), 'parent', 'ordinary tables stay so');
is($n2->safe_psql($db, q(SELECT rel FROM quorum.tables WHERE is_asynchronous; SELECT column_name, method FROM quorum.async_column;
	SELECT merge_function FROM quorum.async_table)), "likes\nbest|greatest\npublic.keep", 'an asynchronous table is merged as before');
is($n2->safe_psql($db, q(SET ROLE app; SELECT * FROM quorum.register_cas('r', 2, '3'); SELECT version FROM quorum.register_get('gone'))),
	"t|3|3\n0", 'a register has its owner and version');
$n2->safe_psql($db, q(SET ROLE app; SELECT quorum.finish_step('order', 2)));
$c->comes_to_be($n2, q(SELECT state, (SELECT result FROM quorum.saga_step WHERE step = 3) FROM quorum.saga), 'done|"a secret"', 'the saga goes on');

$c->fails_with($n2, q(INSERT INTO job VALUES ('printer', 1)), 'Q0001', qr/stale/, 'the fence remembers');
is($n2->safe_psql($db, q(SELECT quorum.advisory_lock('printer') AS token \gset
	SELECT quorum.check_fence('printer', :token);
	INSERT INTO job VALUES ('printer', :token), ('from elsewhere', :token);
	SELECT token = :token, token > 5000000 FROM quorum.locks WHERE key = 'printer';
	SELECT quorum.advisory_unlock_token('printer', :token);
	SELECT quorum.election_campaign('chief', 'me') AS token \gset
	SELECT token = :token, token > 5000000, value FROM quorum.election_leader('chief'))), "\nt|t\nt\nt|t|me", 'tokens go on above those in the rows');
$c->fails_with($n2, "SELECT quorum.check_fence('early', $early)", 'Q0001', qr/token $early /, 'those from before are invalid');

my $n3 = $c->add_node;
$c->restart($n3);
$n3->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n3);
is($n3->safe_psql($db, q(SELECT quorum.advisory_lock('k') > 5000000)), 't', 'also on a member that joins');
my $last = $n3->safe_psql($db, q(SELECT quorum.advisory_lock('k')));
command_ok([ 'pg_dump', server($n3), '-f', "$dir/second.sql" ], 'a dump of the new cluster, as text');
$_->stop for $c->nodes;

# --- restored first, and made a cluster later ---

my $later = QuorumCluster->new(nodes => 1, prefix => 'later');
my $l = $later->node(1);
$l->start;
$l->safe_psql($db, $roles);
$l->command_checks_all([ 'psql', '-Xq', '-1', '-v', 'ON_ERROR_STOP=1', '-o', '/dev/null', '-f', "$dir/second.sql", $db ], 0, [], [qr/HINT: .*finish_restore/],
	'psql restores it, and says what is left to do');
$later->fails_with($l, 'SELECT quorum.finish_restore()', '55000', qr/create_cluster/, 'that needs a cluster');
$l->safe_psql($db, 'SELECT quorum.create_cluster()');
my $warns = q(SELECT count(*) FROM quorum.health WHERE check_name = 'restore');
is($l->safe_psql($db, $warns), '1', 'health warns meanwhile');
$later->fails_with($l, q(BEGIN; INSERT INTO quorum.dump VALUES ('unheard of', '{}'); SELECT quorum.finish_restore()), '0A000', qr/newer version/, 'unknown state is refused');

# The planner evaluates the predicate of an index, as the role that reads the table.
$l->safe_psql($db, q(ALTER TABLE job_fence OWNER TO app; GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
	CREATE FUNCTION who() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RAISE WARNING ''run by %'', current_user; RETURN 0; END';
	CREATE INDEX ON job_fence (token) WHERE token > who()));
my ($failure, undef, $messages) = $later->try_sql($l, 'SELECT quorum.finish_restore(); SELECT quorum.finish_restore()');
my %ran_as = map { $_ => 1 } $messages =~ /run by (\w+)/g;
is(join(' ', $failure, sort keys %ran_as), ' app', 'finish_restore() runs the code of a role with its rights');
is($l->safe_psql($db, "$warns; SELECT quorum.advisory_lock('k') > $last; SELECT count(*) FROM quorum.tables WHERE is_asynchronous"),
	"0\nt\n1", 'tokens go on a second time');

# JIT would take seconds for each ordinary table.
is($l->safe_psql($db, q(INSERT INTO quorum.dump VALUES ('database', '{"ordinary": ["public.batch"]}');
	SELECT FROM quorum.finish_restore(); SELECT pg_read_file('/proc/self/maps') ~ 'llvmjit')), 'f', 'it compiles no query');

like(($later->try_sql($l, q(INSERT INTO quorum.dump VALUES ('table', '{"name": "public.likes", "asynchronous": true, "merge_function": "public.gone"}');
	SELECT quorum.finish_restore())))[2], qr/WARNING.*merge function public.gone/, 'a merge function that was dropped is reported');

done_testing();
