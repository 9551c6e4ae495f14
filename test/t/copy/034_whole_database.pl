# A server that joins is one that can be failed over to: all of the database arrives,
# with the roles that use it, and who joins sees why an attempt starts again.
#
# Set-up: quorum.database, since a database of its own has settings and privileges to bring along.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB = 'shop';
my $c = QuorumCluster->new(nodes => 2, conf => "quorum.database = 'shop'\n");
my ($one, $new) = $c->nodes;

$c->restart($one, $new);
$_->safe_psql('postgres', 'CREATE DATABASE shop') for $one, $new;
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $one, $new;
$one->safe_psql($db, 'SELECT quorum.create_cluster()');
$one->safe_psql($db, q~
	CREATE ROLE staff;
	CREATE ROLE clerk LOGIN PASSWORD 'wrong horse' IN ROLE staff CONNECTION LIMIT 7;
	ALTER ROLE clerk SET work_mem = '5MB';
	GRANT SET ON PARAMETER log_statement TO clerk;
	COMMENT ON ROLE clerk IS 'front desk';
	ALTER ROLE clerk IN DATABASE shop SET search_path = sales, public;
	ALTER ROLE ALL SET search_path = public, "a, b";
	ALTER DATABASE shop SET timezone = 'Asia/Tokyo';
	REVOKE TEMPORARY ON DATABASE shop FROM PUBLIC;
	CREATE EXTENSION citext;
	CREATE SCHEMA sales AUTHORIZATION staff;
	ALTER DEFAULT PRIVILEGES IN SCHEMA sales GRANT SELECT ON TABLES TO clerk;
	CREATE TABLE sales.item (id int PRIMARY KEY, name citext);
	INSERT INTO sales.item SELECT i, 'item ' || i FROM generate_series(1, 100) i;
	CREATE UNLOGGED TABLE sales.cache (id int PRIMARY KEY, v varchar(9));
	ALTER TABLE sales.cache ALTER id SET (n_distinct = -1), ALTER v SET (n_distinct = 100);
	ALTER TABLE sales.cache ALTER v TYPE text;
	CREATE VIEW sales.names AS SELECT name FROM sales.item;
	CREATE MATERIALIZED VIEW sales.total AS SELECT count(*) AS n FROM sales.item;
	CREATE UNIQUE INDEX ON sales.total (n);
	CREATE FUNCTION sales.n() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM sales.item';
	GRANT SELECT ON sales.names TO clerk;
~);
$one->safe_psql($db, q(SELECT quorum.add_database()));

# --- a copier that may not read everything: said, and not tried for ever ---

$one->safe_psql($db, q(
	CREATE ROLE copier LOGIN IN ROLE quorum_admin, pg_read_all_data;
	ALTER TABLE sales.item ENABLE ROW LEVEL SECURITY;
));
$new->append_conf('postgresql.conf', "quorum.copy_conninfo = 'user=copier'\n");
$new->reload;
$c->wait_until('the setting is read', sub { $new->safe_psql($db, 'SHOW quorum.copy_conninfo') =~ /copier/ });
my $join = $c->join_sql($one);
my ($status, $out, $err) = $new->psql($db, $join, timeout => 100);
like($err, qr/WARNING:  the copy begins again: .*row-level security/, 'the session sees why an attempt starts again');
like($err, qr/ERROR:  the copy keeps failing: .*row-level security.*HINT:/s, 'and is told that this does not end');
$one->safe_psql($db, 'ALTER ROLE copier BYPASSRLS');
$new->reload;
$c->wait_until('it goes on after a reload, and votes', sub {
	($one->psql($db, q(SELECT bool_and(is_voter) AND count(*) = 2 FROM quorum.members)))[1] eq 't' });

# --- all of it is there ---

my %same = (
	'rows' => 'SELECT count(*), md5(string_agg(i::text, $$,$$ ORDER BY id)) FROM sales.item i',
	'views, functions, unlogged tables' => q(SELECT string_agg(o, ', ' ORDER BY o) FROM (
		SELECT relname || relkind::text || relpersistence::text || coalesce(relacl::text, '') AS o FROM pg_class WHERE relnamespace = 'sales'::regnamespace
		UNION ALL SELECT proname FROM pg_proc WHERE pronamespace = 'sales'::regnamespace) x),
	'a materialized view with its rows' => 'SELECT n FROM sales.total',
	'options of columns' => q(SELECT o FROM pg_attribute, unnest(attoptions) o WHERE attrelid = 'sales.cache'::regclass AND o ~ '^n_' ORDER BY o),
	'default privileges' => 'SELECT defaclacl FROM pg_default_acl',
	'extensions' => q(SELECT string_agg(extname, ',' ORDER BY extname) FROM pg_extension),
	'settings of database and roles' => q(SELECT string_agg(setconfig::text || coalesce(setrole::regrole::text, ''), ', ' ORDER BY setconfig::text) FROM pg_db_role_setting),
	'privileges of the database' => q(SELECT string_agg(a::text, ',' ORDER BY a::text) FROM pg_database, unnest(datacl) a WHERE datname = 'shop'),
	'privileges on parameters' => 'SELECT parname, paracl FROM pg_parameter_acl',
	'memberships' => q(SELECT string_agg(roleid::regrole || ' ' || member::regrole, ', ' ORDER BY roleid::regrole::text, member::regrole::text) FROM pg_auth_members WHERE roleid >= 16384),
	'roles' => q(SELECT string_agg(concat_ws(' ', rolname, rolcanlogin, rolconnlimit, shobj_description(oid, 'pg_authid')), ', ' ORDER BY rolname) FROM pg_roles WHERE oid >= 16384),
);
for my $what (sort keys %same)
{
	is($new->safe_psql($db, $same{$what}), $one->safe_psql($db, $same{$what}), $what);
}

# --- leaving, to the last ---

$one->safe_psql($db, 'CREATE TABLE own (id serial PRIMARY KEY)');
$new->safe_psql($db, 'SELECT quorum.leave_cluster()');
like(($one->psql($db, 'DROP EXTENSION pg_quorum'))[2], qr/ERROR/, 'no DROP EXTENSION in a cluster');
is(($one->psql($db, 'SELECT quorum.leave_cluster()'))[0], 0, 'the last member dissolves its cluster');
like($one->safe_psql($db, q(INSERT INTO own DEFAULT VALUES RETURNING id)), qr/^\d+$/, 'its tables are ordinary ones');
is($one->safe_psql($db, q(SELECT count(*) FROM quorum.tables)), '0', 'and none is replicated');
is(($new->psql($db, 'SELECT quorum.force_new_cluster()'))[0], 0, 'a server that was removed can begin a new cluster');
$new->safe_psql($db, q(INSERT INTO sales.item VALUES (101, 'new')));
$one->safe_psql($db, 'DROP TABLE own; DROP SCHEMA sales CASCADE');
$c->join_node($one, $new);
is($one->safe_psql($db, 'SELECT count(*) FROM sales.item'), 101, 'and one that dissolved its own joins it, without a restart');
$one->safe_psql($db, q(INSERT INTO sales.item VALUES (102, 'one')));
is($new->safe_psql($db, 'SELECT count(*) FROM sales.item'), 102, 'they write together') if $c->settle;
$new->safe_psql($db, 'SELECT quorum.leave_cluster()');
$one->safe_psql($db, 'SELECT quorum.leave_cluster()');
$one->safe_psql($db, 'DROP EXTENSION pg_quorum');
$c->wait_until('nothing is left in the catalogs', sub {
	$one->safe_psql($db, q(SELECT (SELECT count(*) FROM pg_namespace WHERE nspname = 'quorum')
		+ (SELECT count(*) FROM pg_replication_origin) + (SELECT count(*) FROM pg_roles WHERE rolname LIKE 'quorum%')
		+ (SELECT count(*) FROM pg_trigger WHERE NOT tgisinternal) + (SELECT count(*) FROM pg_sequence WHERE seqincrement <> 1))) eq '0' });
ok(!-e $one->data_dir . "/pg_quorum/$_", "nor is pg_quorum/$_")
  for 'log', 'secret', 'pgsql_tmp.secret', 'instance';

done_testing();
