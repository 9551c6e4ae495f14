# An updated extension equals a freshly created one. A library
# that cannot run its catalog starts no worker, and says what to do.
# Set-up: quorum.http_address, since its worker must not start either.
# Set-up: replicate_ddl = off, to change a system catalog on one server.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1,
	conf => "quorum.http_address = '127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() . "'\n");
my $node = $c->node(1);

$node->start;
my $current = $node->safe_psql($db, q(SELECT default_version FROM pg_available_extensions WHERE name = 'pg_quorum'));
my @earlier = split /\n/, $node->safe_psql($db,
	qq(SELECT version FROM pg_available_extension_versions WHERE name = 'pg_quorum' AND version <> '$current'));

is($node->safe_psql($db, 'SHOW quorum.version'), $current, 'the library has the version of the control file');
ok(scalar(grep { $_ eq '1.0' } @earlier), 'version 1.0 can be created');

# Every object of the extension with its privileges and comment, as pg_upgrade gets
# them, and the rows of its tables. A hash of lines would hide where they differ.
sub contents
{
	my ($name) = @_;
	my ($dump) = run_command([ 'pg_dump', '--binary-upgrade', '--schema-only', '-d', $node->connstr($name) ]);

	$dump =~ s/^(--|\\|SELECT pg_catalog\.binary_upgrade_set_next|SET relfrozenxid|WHERE oid = .\d+.;).*\n//gm;
	$dump =~ s/^(SELECT pg_catalog\.binary_upgrade_create_empty_extension.*?)'\{[\d,]*\}'/$1/m;
	my $rows = $node->safe_psql($name, q(
		SELECT format('SELECT %L, t FROM %s t ORDER BY t::text', oid::regclass, oid::regclass) FROM pg_class
		WHERE oid IN (SELECT rel FROM quorum._own_table) ORDER BY relname \gexec));
	my %count;

	$count{$_}++ for split(/\n\n+/, $dump), split(/\n/, $rows);
	die "the dump of $name is incomplete" unless $dump =~ /CREATE VIEW quorum\.health/;
	return \%count;
}

sub equal
{
	my ($one, $other, $what) = @_;

	return is(join("\n", (map { "- $_" } grep { ($other->{$_} // 0) < $one->{$_} } sort keys %$one),
			(map { "+ $_" } grep { ($one->{$_} // 0) < $other->{$_} } sort keys %$other)), '', $what);
}

$node->safe_psql($db, 'CREATE DATABASE fresh');
$node->safe_psql('fresh', 'CREATE EXTENSION pg_quorum');
my $fresh = contents('fresh');

foreach my $version (@earlier)
{
	my $name = "from_$version" =~ s/\./_/r;

	$node->safe_psql($db, "CREATE DATABASE $name");
	$node->safe_psql($name, "CREATE EXTENSION pg_quorum VERSION '$version'");
	$node->safe_psql($name, 'ALTER EXTENSION pg_quorum UPDATE');
	equal($fresh, contents($name), "updated from $version, it equals a fresh one");

	$node->safe_psql($name,
		"DROP EXTENSION pg_quorum; CREATE EXTENSION pg_quorum VERSION '$version'");
	$node->safe_psql($name, 'REVOKE SELECT ON quorum.health FROM PUBLIC; ALTER EXTENSION pg_quorum UPDATE');
	is($node->safe_psql($name, q(SELECT has_table_privilege('public', 'quorum.health', 'SELECT'))), 'f',
		'an update keeps what the administrator has revoked');
}

# ---------- a cluster of one ----------

my $last = QuorumCluster::last_release();

$node->safe_psql($db, qq(CREATE EXTENSION pg_quorum VERSION '$last'; SELECT quorum.create_cluster();
	SELECT quorum.add_database();
	CREATE TABLE t (id int PRIMARY KEY, at quorum.hlc DEFAULT quorum.hlc_now()); INSERT INTO t VALUES (1); CREATE ROLE kim));
like($c->ask($node, 'SELECT detail FROM quorum.status'),
	qr/still \Q$last\E: run ALTER EXTENSION pg_quorum UPDATE/,
	'the library runs on the catalog of the last release, and asks for the update');
$node->safe_psql($db, 'SET allow_system_table_mods = on;
	GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, text, boolean, text) TO kim;
	RESET allow_system_table_mods; ALTER EXTENSION pg_quorum UPDATE');
like($c->ask($node, q(SELECT detail FROM quorum.health WHERE check_name = 'privileges')),
	qr/kim has EXECUTE/, 'the update keeps a privilege, and health names it');
$node->safe_psql($db, 'REVOKE EXECUTE ON FUNCTION quorum.join_cluster(text, text, boolean, text) FROM kim');
$c->comes_to_be($node, 'SET ROLE kim; SELECT quorum.cluster_version()', $current, "the cluster's version follows");
$c->comes_to_be($node, q(SELECT count(*) FROM quorum.health WHERE state <> 'ok' AND check_name <> 'disk'), 0, 'and all is well');
$c->fails_with($node, q(SET ROLE kim; SELECT quorum._raise_version('1.1')), '42501', undef, 'only the log raises it');
$c->fails_with($node, q(SELECT quorum.require_version('99.0')), '0A000', qr/Member "n1" has version \Q$current\E/, 'a later version is required');
$c->fails_with($node, "SELECT quorum.require_version('$_')", '22023', undef, "\"$_\" is no version") for '', '1', '1.', 'x.1', '1.100', '1.1.0';

$node->safe_psql($db, 'SELECT quorum.leave_cluster()');
is($c->ask($node, 'SELECT quorum.cluster_version() IS NULL'), 't', 'without a cluster there is no version');
is($node->safe_psql($db, 'SELECT FROM quorum.create_cluster(); SELECT quorum.cluster_version()'), $current,
	'a new cluster has its version from the start');
$c->ddl('SELECT quorum.add_database()');

# ---------- pairs that cannot work together ----------

sub pretend_version
{
	$c->only_on($node, "UPDATE pg_extension SET extversion = '$_[0]' WHERE extname = 'pg_quorum'");
}

my $workers = q(SELECT count(*) FROM pg_stat_activity WHERE backend_type LIKE 'pg_quorum%');

foreach my $case ([ '99.0', qr/newer version, 99\.0.*install pg_quorum 99\.0/ ], [ '0.9', qr/cannot run.*install the version/ ],
	[ 'devel', qr/cannot run.*install the version/ ])
{
	my ($version, $advice) = @$case;

	subtest "catalog of version $version" => sub {
		my $offset = -s $node->logfile;

		pretend_version($version);
		is($c->ask($node, q(SELECT count(*) FROM quorum.health WHERE check_name = 'versions' AND state = 'critical')), 1,
			'health is critical at once');
		$node->restart;
		$c->fails_with($node, 'INSERT INTO t VALUES (2)', '55000', $advice, 'a write says what to do');
		$c->fails_with($node, 'SELECT quorum.force_new_cluster()', '55000', $advice, 'so does an administrative function');
		like($c->ask($node, 'SELECT role, detail FROM quorum.status'), qr/^stopped\|.*$advice/, 'and quorum.status');
		like($c->ask($node, q(SELECT state, detail FROM quorum.health WHERE check_name = 'quorum')), qr/^critical\|.*$advice/, 'and health');
		ok($node->log_contains($advice, $offset), 'and the server log');
		$c->comes_to_be($node, $workers, 0, 'no worker runs');
		is($node->safe_psql($db, 'SELECT id FROM t'), 1, 'replicated tables can be read');
		is($node->safe_psql('fresh', 'CREATE TABLE x AS SELECT 7; TABLE x; DROP TABLE x'), 7, 'other databases are usable');
		command_like([ 'pg_dump', '-d', $node->connstr($db) ], qr/COPY public\.t/, 'the database can be dumped');
		ok(!$node->log_contains(qr/terminated by signal|background worker .* exited with exit code [^1]/, $offset), 'nothing has crashed');
	};
}

pretend_version($current);
$node->restart;
is($node->safe_psql($db, 'INSERT INTO t VALUES (2); SELECT count(*), quorum.cluster_version() FROM t'), "2|$current",
	'with the right pair the member goes on');

$node->stop('immediate');
done_testing();
