# A company's database from a single server into a cluster, through joins and
# failures, and out again. COMPANY_MB sets its size (make check-company).
#
# Set-up: wal_level, for the company's publication.
# Set-up: replicate_ddl = off, for a table that one member lacks.
use strict;
use warnings;

use Company;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $megabytes = $ENV{COMPANY_MB} // 2;
my $c = QuorumCluster->new(nodes => 3, conf => "wal_level = logical\n");
my ($n1, $n2, $n3) = $c->nodes;

$QuorumCluster::PATIENCE_S += $megabytes;

sub schema_of
{
	my ($node) = @_;
	my ($dump) = run_command([ 'pg_dump', '--schema-only', $node->connstr($db) ]);

	return [ grep { !/^\\|^$/ } split /\n/, $dump ];
}

# --- coming in ---

$c->restart($c->nodes);
Company::create($n1, $megabytes);
note $n1->safe_psql($db, 'SELECT pg_size_pretty(pg_database_size(current_database()))');
my $original = schema_of($n1);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $c->nodes;
is($n1->safe_psql($db, q(SELECT DISTINCT o.schema FROM pg_depend JOIN pg_extension e ON e.oid = refobjid AND deptype = 'e',
	pg_identify_object(classid, objid, 0) o WHERE extname = 'pg_quorum' AND o.schema IS NOT NULL
		AND NOT (o.schema = 'pg_catalog' AND o.type IN ('operator', 'aggregate')
			AND o.identity ~ 'quorum[.]\w+_operand')
		AND o.identity !~ '^pg_catalog[.]_*pg_quorum_')),
	'quorum', "the extension's objects are in its own schema, except its tables, "
		  . "and the operators and aggregates of its types");
is($n1->safe_psql($db, q(SELECT object FROM quorum.check_database() WHERE severity <> 'info' AND object ~ ' ')),
	"table audit.change\ntable sales.cart", 'check_database finds the table without a key and the unlogged one');
$n1->safe_psql($db, 'SELECT quorum.create_cluster()');
$c->join_node($n2);

$c->only_on($n1, 'CREATE TABLE sales.zone (id int PRIMARY KEY)');
my $writer = $c->session($n1);
$writer->query('BEGIN; LOCK audit.change IN ROW EXCLUSIVE MODE');	# adding this table would wait
$c->fails_with($n1, 'SELECT quorum.add_database()', '42P01', qr/"zone" does not exist on member "n2"/,
	'the last table is refused before the first is added');
$writer->quit;
$c->only_on($n1, 'DROP TABLE sales.zone');

$n1->safe_psql($db, 'SELECT quorum.add_database()');
$n1->safe_psql($db, 'REFRESH MATERIALIZED VIEW sales.revenue');
$c->wait_until('n2 has refreshed it', sub { $c->ask($n2, 'SELECT count(*) FROM sales.revenue') eq '100' });
$n1->safe_psql($db, 'REFRESH MATERIALIZED VIEW sales.buyers');
$c->comes_to_be($n2, 'TABLE sales.buyers', 100, 'a server that joined before add_database gets the rows');
$c->join_node($n3);
Company::works_everywhere($c, 'joined');
$c->schemas_equal('the members have the same schema, roles, passwords and settings');
is($n3->safe_psql($db, q(SELECT count(*) FROM audit.change WHERE who = 'clerk')), 6, 'the audit trigger fires once per change');

# --- the original server fails; a migration runs without it ---

$c->kill9($n1);
$c->wait_for_leader;
$n3->safe_psql($db, q(SET ROLE company;
	CREATE TABLE sales.orders_2027 PARTITION OF sales.orders FOR VALUES FROM ('2027-01-01') TO ('2028-01-01')));
Company::works_everywhere($c, 'failed over');
$c->restart($n1);
$c->settle;
$n1->safe_psql($db, 'ALTER TABLE sales.orders DETACH PARTITION sales.orders_2027; DROP TABLE sales.orders_2027');

# --- all servers lose power ---

$c->kill9($c->nodes);
$c->restart($c->nodes);
$c->settle;
Company::works_everywhere($c, 'after a power cut');
$c->schemas_equal('and the same schema');

# --- leaving ---

sub leaves_nothing_behind
{
	my ($node, $what) = @_;

	subtest "DROP EXTENSION on $what" => sub {
		$node->safe_psql($db, 'DROP EXTENSION pg_quorum');
		is_deeply(schema_of($node), $original, 'the schema is the original one');
		$c->comes_to_be($node, q(SELECT count(*) FROM (SELECT FROM pg_replication_origin
			UNION ALL SELECT FROM pg_roles WHERE rolname ~ '^quorum') x), 0, 'roles and replication origin are gone');
		# the preloaded library keeps its clock, with or without the extension
		is(join(' ', grep { !/^\.|^clock/ } slurp_dir($node->data_dir . '/pg_quorum')), '', 'the files are gone');
		Company::works_on($c, $node, 'without the extension');
		$node->append_conf('postgresql.conf', "shared_preload_libraries = ''");
		$node->restart;
		Company::works_on($c, $node, 'without the library');
		$node->stop;
	};
}

$n1->safe_psql($db, q(SET quorum.idempotency_key = 'k'; INSERT INTO hr.document (body) VALUES ('a row in our own tables')));
$n1->backup('copy');
my $copy = PostgreSQL::Test::Cluster->new('copy');
$copy->init_from_backup($n1, 'copy');
$copy->start;
leaves_nothing_behind($copy, 'a restored backup');

$n3->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->comes_to_be($n3, 'SELECT role FROM quorum.status', 'removed', 'a member leaves');
$c->fails_with($n3, 'SET ROLE clerk; DROP EXTENSION pg_quorum', '42501', undef, 'only its owner drops the extension');
$c->fails_with($n3, 'SET session_replication_role = replica; CREATE TEMP VIEW v AS TABLE quorum.status; DROP EXTENSION pg_quorum',
	'2BP01', undef, 'and not while it is used');
$c->fails_with($n3, 'DELETE FROM hr.review', '25006', undef, 'those attempts changed nothing');
leaves_nothing_behind($n3, 'a removed member');

$n1->safe_psql($db, q(SELECT quorum.remove_member('n2')));
$c->comes_to_be($n2, 'SELECT role FROM quorum.status', 'removed', 'another one is removed');
$c->comes_to_be($n1, 'SELECT role FROM quorum.members', 'leader', 'one member is left');
$n1->safe_psql($db, 'SELECT quorum.leave_cluster()');
leaves_nothing_behind($n1, 'the last member');

$n2->safe_psql($db, 'DROP EXTENSION pg_quorum');
$c->comes_to_be($n2, 'SELECT count(*) FROM pg_replication_origin', 0, 'the second removed member drops the extension');
$n2->safe_psql($db, 'CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster(); SELECT quorum.add_database()');
Company::works_everywhere($c, 'with a new extension and cluster');

done_testing();
