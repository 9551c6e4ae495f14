# After a catch-up behind a truncated log, every object that the log replicates
# is as on the other members, and what is the member's own is still there.
# While it cannot get there, it does not serve, and health says why.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.max_schema_log_size, so that it falls behind even the statements.
# Set-up: replicate_ddl = off, for objects that only that member has.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_log_size = '16MB'\n")->found;
my ($one, $two, $late) = $c->nodes;

sub dump_of
{
	my ($node) = @_;
	my ($text) = run_command([ 'pg_dumpall', '--schema-only', '-d', $node->connstr($db) ]);

	return join "\n", sort grep { !/quorum_member|^\\(?:un)?restrict/ } split /\n/, $text;
}

sub apply_health
{
	return $c->ask($_[0], q(SELECT concat_ws(' | ', state, detail, hint) FROM quorum.health WHERE check_name = 'apply' AND node_name = 'n3'));
}

$c->ddl(q(
	CREATE ROLE kim SUPERUSER LOGIN PASSWORD 'old'; CREATE ROLE gone LOGIN; CREATE ROLE staff; CREATE ROLE old_name; GRANT staff TO kim;
	ALTER ROLE kim SET work_mem = '7MB';
	CREATE TYPE mood AS ENUM ('low', 'high');
	CREATE FUNCTION fee(int) RETURNS int LANGUAGE sql RETURN $1;
	CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
	CREATE TABLE account (id serial PRIMARY KEY, cents int, name text, m mood);
	INSERT INTO account (cents, name) VALUES (5, 'same'), (NULL, 'same');
	CREATE VIEW balance AS SELECT id, name FROM account;
	GRANT SELECT ON balance TO staff;
	CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM account;
	CREATE TABLE dropped (id int PRIMARY KEY); CREATE VIEW over_dropped AS TABLE dropped;
	CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY, v text); INSERT INTO a VALUES (1);
	CREATE TABLE month (n int PRIMARY KEY) PARTITION BY LIST (n);
	CREATE TABLE month_1 PARTITION OF month FOR VALUES IN (1); CREATE TABLE month_2 PARTITION OF month FOR VALUES IN (2);
	CREATE TABLE leaves (id serial PRIMARY KEY); INSERT INTO leaves DEFAULT VALUES;
	CREATE TABLE tally (id int PRIMARY KEY, n quorum.counter); INSERT INTO tally VALUES (1, 0);
	SELECT quorum.add_table('tally', asynchronous => true);
	CREATE TABLE cache (k int, v int); SELECT quorum.remove_table('cache');
	CREATE TABLE draft (id int); CREATE TABLE blank (); SELECT quorum.remove_table('draft'), quorum.remove_table('blank');
	CREATE FUNCTION last_id() RETURNS int LANGUAGE sql STABLE RETURN (SELECT max(id) FROM account);
	CREATE SEQUENCE ticket;
	CREATE EXTENSION citext VERSION '1.4'; CREATE EXTENSION ltree;
));
$late->safe_psql($db, 'INSERT INTO cache VALUES (1, 3); INSERT INTO draft VALUES (1)');
$c->only_on($late, q(CREATE VIEW own_view AS SELECT id FROM account; CREATE TYPE colour AS (own int)));
my $holder = $c->hold_changes($late);
$late->safe_psql($db, 'UPDATE tally SET n = n + 1');

$c->leave_behind($late, sub {
	eval { $holder->quit };
	$one->safe_psql($db, q(
		ALTER ROLE kim NOSUPERUSER PASSWORD 'new'; DROP ROLE gone; REVOKE staff FROM kim; ALTER ROLE old_name RENAME TO new_name;
		ALTER ROLE kim RESET work_mem; ALTER DATABASE postgres SET lock_timeout = '9min';
		ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO new_name;
		REVOKE SELECT ON balance FROM staff;
		CREATE OR REPLACE VIEW balance AS SELECT id, name, m FROM account;
		CREATE OR REPLACE FUNCTION fee(int) RETURNS int LANGUAGE sql RETURN $1 * 2;
		ALTER TYPE mood ADD VALUE 'flat'; ALTER TABLE account ALTER m SET DEFAULT 'flat';
		-- These fail on the rows that the absent member has.
		UPDATE account SET name = 'name ' || id, cents = 5;
		ALTER TABLE account ADD UNIQUE (name), ALTER cents SET NOT NULL;
		ALTER TABLE account ALTER cents TYPE bigint USING cents * 100;
		SELECT setval('ticket', 5000); ALTER SEQUENCE ticket MINVALUE 1000 START 1000;
		CREATE TYPE colour AS ENUM ('red');
		DROP TABLE dropped CASCADE;
		ALTER TABLE a RENAME TO c; ALTER TABLE b RENAME TO a; ALTER TABLE c RENAME TO b;));
	$two->safe_psql($db, q(
		CREATE TRIGGER stamp BEFORE INSERT ON account FOR EACH ROW EXECUTE FUNCTION stamp();
		CREATE POLICY mine ON account USING (name = current_user); ALTER TABLE account ENABLE ROW LEVEL SECURITY;
		CREATE INDEX CONCURRENTLY by_cents ON account (cents);
		COMMENT ON VIEW balance IS 'new';
		INSERT INTO account (cents, name) VALUES (1, 'third'); REFRESH MATERIALIZED VIEW total;
		ALTER TABLE blank ADD seen int DEFAULT last_id(); ALTER TABLE cache ADD FOREIGN KEY (k) REFERENCES account;
		ALTER TABLE draft ADD seen int DEFAULT last_id();
		ALTER TABLE cache ALTER v TYPE bigint USING v * 100; ALTER TABLE cache RENAME TO memo;
		INSERT INTO month VALUES (1), (2); ALTER TABLE month DETACH PARTITION month_1;
		INSERT INTO leaves DEFAULT VALUES; ALTER TABLE leaves SET UNLOGGED;
		ALTER TABLE tally RENAME n TO hits; UPDATE tally SET hits = hits + 10;
		CREATE TABLE large AS SELECT g AS id, repeat(md5(g::text), 32) AS body, 'red'::colour FROM generate_series(1, 9000) g;
		ALTER TABLE large ADD r float8 DEFAULT random();
		ALTER EXTENSION citext UPDATE; DROP EXTENSION ltree; CREATE EXTENSION hstore;));
});

# --- a statement that fails here ---

$late->start;
$c->wait_until('the others know', sub { apply_health($one) =~ /^critical/ });
like(apply_health($one), qr/table sync failed: type "colour" already exists.*does not serve.*replace => true/, 'health says why, and the way out');
is($c->ask($late, q(SELECT count(*) FROM quorum.health WHERE hint ~ 'by itself')), '0', 'and promises nothing');
$c->fails_with($late, 'TABLE account', '55000', qr/cannot catch up/, 'the member does not serve');
is($c->ask($late, 'TABLE cache'), '1|3', 'but for its own tables');

$c->kill9($late);
$_->stop for $one, $two;
$c->restart($late);
$c->fails_with($late, $_, '55000', qr/is being loaded|cannot catch up/, "nor after a crash, without a source: $_")
  for 'TABLE own_view', 'COPY account TO STDOUT', 'INSERT INTO tally VALUES (2, 2)';
is($c->ask($late, 'SHOW transaction_read_only'), 'on', 'drivers pass it over');
$c->restart($one, $two);

# --- and without the cause ---

$c->wait_until('it has tried again', sub { apply_health($late) =~ /^critical/ });
$c->only_on($late, 'ALTER FUNCTION stamp() COST 7; ALTER TYPE colour RENAME TO own_colour');
$late->reload;
$c->wait_until('it has come to its own rows', sub { apply_health($one) =~ /draft|stamp/ });
like(apply_health($one), qr/^critical.*statement on table "draft" reads table "account"/, 'no value is computed from an emptied table');
$late->safe_psql($db, 'DELETE FROM draft');
$late->reload;
$c->wait_until('it has got further', sub { apply_health($one) =~ /stamp/ });
like(apply_health($one), qr/^critical.*schema of this server is not the cluster's: function public.stamp/, 'the result is compared');
$c->fails_with($late, 'TABLE account', '55000', undef, 'before it serves');
$c->only_on($late, 'ALTER FUNCTION stamp() COST 100');
$late->reload;
$c->wait_until('it catches up', sub { $c->ask($late, 'SELECT phase FROM quorum.join_progress') eq 'done' });
$c->merged;
$c->comes_to_be($_, 'SELECT count(*) FROM quorum.index_job', '0', $_->name . ' has done its jobs') for $c->nodes;
$c->tables_equal([qw(account a b month month_1 large tally)], 'the rows are equal');
is($late->safe_psql($db, 'SELECT cents FROM account WHERE id = 1'), '500', 'no statement has run on rows that reflect it');
is($late->safe_psql($db, 'TABLE total'), '3', 'the materialized view is refreshed');
is($one->safe_psql($db, 'SELECT hits FROM tally'), '11', 'an unsent asynchronous change has arrived');
is($late->safe_psql($db, 'TABLE memo'), '1|300', 'the rows of an unreplicated table have followed its statements');
is($late->safe_psql($db, 'INSERT INTO leaves DEFAULT VALUES; SELECT count(*) FROM leaves'), '3', 'a table that has left keeps its rows');
cmp_ok($late->safe_psql($db, q(SELECT nextval('ticket'))), '>', 5000, 'the sequence goes on');
is($late->safe_psql($db, 'SELECT count(*) FROM own_view'), '3', 'its own view is there');
$c->only_on($late, 'DROP VIEW own_view; DROP TYPE own_colour');
like(dump_of($one), qr/^ALTER ROLE kim WITH NOSUPERUSER/m, 'the dump shows roles');
is(dump_of($late), dump_of($one), 'and is the same on the member that was away');
$c->comes_to_be($one, q(SELECT string_agg(detail, ', ') FROM quorum.health WHERE state <> 'ok' AND check_name <> 'disk'), '', 'health is ok');

my $kept = q(SELECT count(*), sha256(string_agg(l::text, '' ORDER BY entry)::bytea) FROM quorum._schema_log l);
is($_->safe_psql($db, $kept), $one->safe_psql($db, $kept), $_->name . ' keeps the same statements') for $two, $late;
$c->fails_with($one, 'SET ROLE kim; TABLE quorum._schema_log', '42501', undef, 'which others cannot read');

# --- a statement that is skipped ---

$c->only_on($late, 'CREATE TYPE shape AS (own int)');
$late->stop;
$one->safe_psql($db, q(CREATE TYPE shape AS ENUM ('round')));
$late->start;
$c->wait_until('it has stopped', sub { apply_health($late) =~ /^critical/ });
$late->safe_psql($db, q(SELECT quorum.skip_entry(stopped_index, 'test') FROM quorum.members WHERE node_name = 'n3'));
$c->settle;
like($one->safe_psql($db, q(SELECT detail FROM quorum.health WHERE node_name = 'n3' AND state = 'critical')),
	qr/was skipped|type public.shape/, 'a member that skips a statement is critical at once');

# --- behind even the statements ---

$c->leave_behind($late, sub {
	$one->safe_psql($db, 'CREATE TABLE unseen ();' . q(COMMENT ON TABLE unseen IS 'some text';) x 4);
	$c->settle;
	for my $node ($one, $two)
	{
		$node->append_conf('postgresql.conf', "quorum.max_schema_log_size = '1kB'\n");
		$node->reload;
		$c->comes_to_be($node, 'SELECT coalesce(sum(length(statements)), 0) <= 1024 AND count(*) < 4 FROM quorum._schema_log', 't', 'the statements are pruned');
	}
});
$late->start;
$c->wait_until('the others know', sub { apply_health($one) =~ /^critical/ });
like(apply_health($one), qr/missed more schema changes than quorum.max_schema_log_size keeps.*replace => true/, 'a member behind them says so');
$c->fails_with($late, 'TABLE account', '55000', qr/cannot catch up/, 'and does not serve');

done_testing();
