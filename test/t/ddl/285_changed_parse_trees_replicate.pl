# What Citus does on a worker, by an extension of ours (test/lib/tools/sharder.c): parse trees that
# differ from their text, and catalogs in pg_catalog. make check-citus tries the real one.
#
# Set-up: dynamic_library_path and shared_preload_libraries, for that extension.
use strict;
use warnings;

use Neighbor;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => $Neighbor::CONF . "shared_preload_libraries = 'pg_quorum, sharder'\n")->found;
my ($n1, $n2) = $c->nodes;

# "{a|b}" is a in the text and b in the tree.
sub changed
{
	my ($sql) = @_;

	return sprintf 'SELECT sharder.run($tree$%s$tree$, $text$%s$text$);', $sql =~ s/\{.*?\|(.*?)\}/$1/gr, $sql =~ s/\{(.*?)\|.*?\}/$1/gr;
}

# --- catalogs ---

$c->ddl('CREATE EXTENSION sharder');
is($c->ask($n2, 'SELECT version, groupid FROM sharder_version, pg_dist_local_group'), '1|0', 'a script may fill tables that are not replicated');

$c->ddl(q(BEGIN; UPDATE pg_dist_local_group SET groupid = 3; INSERT INTO pg_dist_node VALUES (1, 'a');
	DELETE FROM pg_dist_partition; INSERT INTO pg_dist_object VALUES (1); CREATE ROLE tenant LOGIN; COMMIT));
is($c->ask($n2, 'SELECT groupid, nodename, (SELECT count(*) FROM pg_dist_object) FROM pg_dist_local_group, pg_dist_node'), '3|a|0',
	'the group and the nodes are replicated, and OIDs are not');
$c->fails_with($n1, q(INSERT INTO pg_dist_partition VALUES ('pg_class')), '0A000',
	qr/cannot hold the metadata of Citus tables.*HINT.*stop_metadata_sync_to_node/s, 'no table is distributed');
$c->fails_with($n1, 'BEGIN; UPDATE sharder_version SET version = 2; DELETE FROM pg_dist_node', '0A000', qr/cannot change both/,
	'other tables in pg_catalog are ordinary');

# --- names ---

$c->ddl('CREATE SCHEMA app; CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$');
$c->ddl(join "\n", 'BEGIN;', (map { changed($_) } split /\n/, <<'END'), q(INSERT INTO app.key_7 VALUES (1, 'key'); COMMIT));
CREATE TABLE {key|app.key_7} (key int, name text DEFAULT 'key' /* key */, CHECK (key > 0));
ALTER TABLE {KEY|app.key_7} ADD CONSTRAINT {key|key_pk_7} PRIMARY KEY (key)
CREATE TABLE app.{"Odd ""name"|"Odd ""name_8"} (id int, key int, t int)
ALTER TABLE app.{"Odd ""name"|"Odd ""name_8"} ADD CONSTRAINT {fk|fk_8} FOREIGN KEY (key) REFERENCES {key|app.key_7} (key), ADD u int CONSTRAINT {u|u_8} UNIQUE
CREATE INDEX {index|index_7} ON {key|app.key_7} (name, ({key|key_7}.* IS NULL))
ALTER INDEX {index|app.index_7} RENAME TO {by_name|by_name_7}
ALTER TABLE {key|app.key_7} RENAME name TO label
ALTER TABLE {key|app.key_7} CLUSTER ON {pk|key_pk_7}, REPLICA IDENTITY USING INDEX {pk|key_pk_7}
CREATE TRIGGER {t|t_7} BEFORE INSERT ON {t|app.key_7} FOR EACH ROW EXECUTE FUNCTION nothing()
CREATE TRIGGER {gone|gone_7} BEFORE INSERT ON {t|app.key_7} FOR EACH ROW EXECUTE FUNCTION nothing()
DROP TRIGGER {t|gone_7} ON {t|app.key_7}
CREATE POLICY {p|p_7} ON {key|app.key_7} USING (key > 0)
CREATE STATISTICS app.{s|s_7} ON key, label FROM {key|app.key_7}
GRANT SELECT ON {key|app.key_7}, app.{odd|"Odd ""name_8"} TO tenant
COMMENT ON COLUMN app.{key|key_7}.key IS 'key'
CREATE TABLE {events|events_7} (at date) PARTITION BY RANGE (at)
CREATE TABLE {recent|recent_7} (at date)
ALTER TABLE {events|public.events_7} ATTACH PARTITION {recent|public.recent_7} FOR VALUES FROM (current_date) TO (MAXVALUE)
CREATE TABLE {gone|gone_7} ()
DROP TABLE {gone|public.gone_7}
END
$c->schemas_equal('statements with other names in their trees');
is($c->ask($n2, 'SELECT key, label FROM app.key_7'), '1|key', 'their tables are replicated');

$c->ddl('GRANT CREATE ON SCHEMA public TO tenant');
$c->ddl('SET ROLE tenant;' . changed('CREATE TABLE {own|own_7} ()'));
is($c->ask($n2, q(SELECT relowner::regrole FROM pg_class WHERE relname = 'own_7')), 'tenant', 'by a role without rights');

$c->ddl('CREATE SEQUENCE app.ids;' . changed('{-|ALTER SEQUENCE app.ids START 5000000000 MINVALUE 5000000000 RESTART 5000000000}'));
is($c->ask($n2, q(SELECT nextval('app.ids'))), 5_000_000_000, 'the range of a sequence, without any text');

# --- more than names ---

$c->fails_with($n1, changed($_), '0A000', qr/an extension has changed or built this .*DETAIL.*HINT/s, "refused: $_")
  for 'CREATE TABLE typed (v {int|text})', '{-|ALTER TABLE app.key_7 ADD v int}', '{SELECT 1|DROP TABLE own_7}',
  '{|CREATE ROLE nobody}', '{-|ALTER SEQUENCE app.ids NO CYCLE}', '{DROP TABLE own_7; |}DROP TABLE events_7';
is(($c->try_sql($n1, changed('{-|CREATE TEMP TABLE scratch ()}')))[0], '', 'what is not replicated needs no text');

# --- a hook before ours ---

$c->ddl('CREATE TABLE hooked (id int); INSERT INTO hooked_7 VALUES (1)');
is($c->ask($n2, 'TABLE hooked_7'), 1, 'a hook renames a table once');
$c->fails_with($n1, 'CREATE TABLE hooked_unlogged ()', '0A000', qr/HINT.*shared_preload_libraries/s, 'its other changes are refused');

my (undef, undef, $notices) = $c->try_sql($n1, 'CREATE TABLE ' . 'x' x 70 . ' ()');
is(scalar(() = $notices =~ /will be truncated/g), 1, 'the second parse is silent');

# --- a new member ---

my $n3 = $c->add_node;
$n3->start;
$n3->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n3);
$c->settle;
$c->schemas_equal('after a join');
is($c->ask($n3, 'SELECT groupid, nodename FROM pg_dist_local_group, pg_dist_node'), '3|a', 'which copies the group and the nodes');

# --- a hook after ours ---

$n3->append_conf('postgresql.conf', "shared_preload_libraries = 'sharder, pg_quorum'\n");
$n3->restart;
$c->settle;
is(($c->try_sql($n3, q(COPY hooked_result FROM '/dev/null')))[0], '', 'it may take over a COPY that names no table');

done_testing();
