# A statement that reaches a member as soon as its table sync is complete gets the answer of a settled member,
# however late the apply worker goes on.
#
# Set-up: max_connections, for a session for each statement.
# Set-up: max_prepared_transactions, for prepared transactions.
# Set-up: quorum.read_timeout, quorum.commit_timeout, since the statements wait until the test lets the worker go on.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "max_connections = 40\nmax_prepared_transactions = 2\n"
	  . "quorum.read_timeout = 0\nquorum.commit_timeout = 0\nquorum.max_log_size = '16MB'\n")->found;
my $one = $c->node(1);
my $late = $c->add_node;

$c->ddl(q(CREATE TABLE price (amount money PRIMARY KEY); CREATE TABLE t (round int); SELECT lo_create(9000);
	CREATE MATERIALIZED VIEW m AS SELECT random(); CREATE ROLE app));

sub prepare_round
{
	my ($round) = @_;

	$one->safe_psql($db, "BEGIN; INSERT INTO t VALUES ($round); PREPARE TRANSACTION 'g$round'");
}

sub after_sync
{
	my ($what, $round) = @_;
	my %right = (
		q(SELECT quorum.require_version(current_setting('quorum.version'))) => '',
		'SELECT gid FROM pg_prepared_xacts' => "g$round",
		"SELECT lo_put(9000, 0, '$round')" => '',
		"ALTER ROLE app SET work_mem = '${round}MB'; COMMENT ON ROLE app IS '$round'" => '',
		'REFRESH MATERIALIZED VIEW m' => '',
		"BEGIN; INSERT INTO price VALUES ($round)" => '');
	my @statements = sort keys %right;
	my %session;

	$c->wait_held_at($late, 'tablesync-done');
	(my $watcher, @session{@statements}) = PlainSession->several($late, 1 + @statements);
	$session{$_}->post("/* sent */ $_") for @statements;
	$c->wait_until('each waits, or has ended', sub {
		$watcher->must(q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ '/* sent' AND wait_event_type !~ 'IO|LWLock')) == @statements });
	$c->release_at($late, 'tablesync-done');
	for my $statement (@statements)
	{
		my $result = $session{$statement}->result($QuorumCluster::PATIENCE_S);

		is($result->{error} || $result->{rows}, $right{$statement}, "$what: $statement");
	}

	# The key of this table has no hash function.
	$one->safe_psql($db, "INSERT INTO price VALUES (-$round); ROLLBACK PREPARED 'g$round'");
	is($session{ $statements[0] }->run('COMMIT')->{error}, '', "$what: different rows do not conflict");
	$c->settle;
	is($one->safe_psql($db, $_), $late->safe_psql($db, $_), "$what: members agree on $_")
	  for 'TABLE m', 'SELECT lo_get(9000)', "SELECT rolconfig, shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = 'app'";
}

prepare_round(1);
$late->start;
$late->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->hold_at($late, 'tablesync-done');
my $joining = PlainSession->new($late);

$joining->post($c->join_sql($one));
after_sync('a join', 1);
is($joining->result($QuorumCluster::PATIENCE_S)->{error}, '', 'the join ends');

$c->leave_behind($late, sub { prepare_round(2) });
$c->hold_at($late, 'tablesync-done');
$late->start;
after_sync('a catch-up', 2);

done_testing();
