# Members of 1.3 and of this version digest their schemas differently. They copy from each other
# all the same, and take that neither for a difference nor for proof that there is none.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair, which is off while that member is to stay as it is.
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that a false alarm
# would act.
# Set-up: quorum.max_log_size, so that a member needs a catch-up.
use strict;
use warnings;

use File::Basename;
use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my ($old_bin) = ($ENV{PGQ_RELEASES} // '') =~ /\ba91c8549=(\S+)/
  or plan skip_all => 'this source tree has no git history';
my $c = QuorumCluster->new(nodes => 0, conf => "quorum.max_log_size = '16MB'\n"
	  . "quorum.auto_repair = off\nquorum.auto_repair_delay = 1\n"
	  . "quorum.schema_check_interval = 1\n");

$c->add_node(install_path => dirname($old_bin)) for 1 .. 3;
my ($n1, $n2, $n3) = $c->found->nodes;

my $FINDINGS = q(SELECT string_agg(node_name || ': ' || object || ' ' || problem, ', ')
	FROM quorum._schema_difference JOIN quorum._members() USING (node_id));
my $OWN =
  q(SELECT string_agg(object || ' ' || problem, ', ') FROM quorum._own_schema_differences());
my $VERIFY = 'SET client_min_messages = error; SELECT detail FROM quorum.verify() WHERE NOT same';
my $DIFFERENCE = 'function public.answer() differs';

sub install
{
	my ($node) = @_;

	$node->stop;
	$node->{_install_path} = dirname($ENV{PGQ_BIN});
	start($node);
}

sub start
{
	$c->restart(@_);
	$c->wait_for_leader;
	$c->settle;
}

sub update { $_[0]->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE'); }

sub catches_up
{
	my ($node) = @_;
	my ($other) = $c->others($node);
	my $name = $node->name;

	$c->leave_behind($node,
		sub { $other->safe_psql($db, "CREATE VIEW missed_by_$name AS SELECT 1") });
	start($node);
	is($node->safe_psql($db, "TABLE missed_by_$name"), 1, "$name catches up");
}

sub rebuilds
{
	my ($node, $source) = @_;
	my $before = last_repair($c, $node);

	$node->safe_psql($db, sprintf q(SELECT quorum.rebuild('%s')), $source->name);
	like(next_repair($c, $node, $before), qr/^rebuild\|repaired/, $node->name . ' is rebuilt');
	$c->settle;
}

# The server joins while the only member of its own version is down.
sub joins
{
	my ($bin, $absent, $via) = @_;
	my $node = $c->add_node(install_path => dirname($bin));

	$absent->stop;
	$c->wait_for_leader;
	$c->restart($node);
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->join_node($node, $via);
	start($absent);
	is($node->safe_psql($db, $OWN), '', $node->name . ' joins without a difference');
	return $node;
}

$c->ddl($SCHEMA);
$c->ddl(q(CREATE UNLOGGED TABLE scratch (id int PRIMARY KEY); CREATE TABLE parent (a int DEFAULT 1);
	CREATE TABLE heir (b text COLLATE "C" CHECK (b <> '')) INHERITS (parent);
	COMMENT ON COLUMN heir.b IS 'b'; CREATE DOMAIN small AS int CHECK (VALUE::smallint < 9);
	CREATE POLICY own ON heir USING (a = twice(1)); CREATE STATISTICS st ON a, b FROM heir;
	CREATE RULE r AS ON DELETE TO rich DO INSTEAD DELETE FROM ONLY parent p WHERE p.a = old.id;
	CREATE FUNCTION spaced() RETURNS int SET search_path = 'a b', c LANGUAGE sql
		RETURN (WITH w AS MATERIALIZED (SELECT 1) TABLE w);
	GRANT EXECUTE ON FUNCTION pg_reload_conf, citext_hash TO clerk;
	GRANT SET, ALTER SYSTEM ON PARAMETER log_statement TO clerk));

# --- the digests in the log ---

my $LOGGED = 'SELECT label, problem FROM quorum._logged_results() ORDER BY 1';
my $logged = $n2->safe_psql($db, $LOGGED);

like($logged, qr/^table public\.heir\|$/m,
	'a member of 1.3 confirms the digests that it has logged');
install($n1);
is($n1->safe_psql($db, $LOGGED), $logged, 'so does the new library');
is($n1->safe_psql($db, $VERIFY), '', 'on the old catalog it compares schemas as 1.3 does');

# --- a finding from before the update ---

$c->only_on($n1, 'CREATE OR REPLACE FUNCTION answer() RETURNS int RETURN 41');
$c->comes_to_be($_, $FINDINGS, "n1: $DIFFERENCE", $_->name . ' stores a finding') for $c->nodes;
update($n1);
is(($c->try_sql($_, 'ALTER TABLE heir ADD ' . $_->name . ' int DEFAULT twice(2)'))[2], '',
	'a schema change on ' . $_->name . ' is confirmed') for $n1, $n2;
$_->safe_psql($db, $VERIFY) for $n1, $n2;
is($_->safe_psql($db, $FINDINGS), "n1: $DIFFERENCE",
	'comparisons neither add to it nor clear it on ' . $_->name) for $c->nodes;

# A member may ask before it has heard of the other's update.
$c->fails_with($n1, 'SELECT quorum._schema_evidence(false)', '42883', undef, '1.3 gets no answer');
$c->fails_with($n2, q(SELECT quorum._schema_evidence(false, '1.4')), '42883', undef,
	'nor gives one');

# --- a source of 1.3 ---

$c->fails_with($n1, 'SET quorum.replicate_ddl = off; BEGIN; DROP FUNCTION spaced; '
	  . "SELECT quorum._check_sync("
	  . "quorum._ask_member('n2', 'SELECT quorum._schema_listing()')::json)",
	'55000', qr/function public\.spaced\(\) is missing/,
	'a missing object still fails a table sync');
catches_up($n1);
ok($c->log_matches($n1, qr/definitions of \d+ objects are not compared/),
	'it says what it left out');
is($n1->safe_psql($db, $OWN), $DIFFERENCE, 'and keeps its finding');

$n1->safe_psql($db, 'INSERT INTO scratch VALUES (7)');
rebuilds($n1, $n2);
is($n1->safe_psql($db, "SELECT answer(), id, ($OWN) FROM scratch"), '42|7|',
	'that mends the difference, and keeps local rows');

set_on($c, $_, 'quorum.auto_repair' => 'on') for $c->nodes;
my $n4 = joins($ENV{PGQ_BIN}, $n1, $n2);

# --- a source of this version ---

install($n2);
update($n2);
catches_up($n3);
is($n3->safe_psql($db, $OWN), '', 'without a difference');

$n3->safe_psql($db, 'INSERT INTO scratch VALUES (7)');
is($n3->safe_psql($db, q(SELECT quorum._rebuild_losses(
		quorum._ask_member('n1', 'SELECT quorum._schema_listing()')::json))),
	'the local rows of table public.scratch', 'local rows keep it from rebuilding itself');

like(($c->try_sql($n3, q(SELECT quorum.rebuild('n1'))))[2],
	qr/has to be upgraded before it is rebuilt/, 'a rebuild on request is refused');
is($n3->safe_psql($db, 'TABLE scratch'), 7, 'so the local rows are still there');

my $n5 = joins($old_bin, $n3, $n1);

# --- the end of the upgrade ---

install($_), update($_) for $n3, $n5;
$c->comes_to_be($_, $FINDINGS, '', 'no finding is left on ' . $_->name) for $c->nodes;
is($n1->safe_psql($db, $VERIFY), '', 'the members agree');
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum.repairs WHERE NOT requested'), 0,
	'none was repaired unasked');
is(join(' ', map { slurp_file($_->logfile) =~ /member is not the cluster's: (.*)/g }
	  $c->others($n1)),
	'', 'and no other member ever had a finding');

done_testing();
