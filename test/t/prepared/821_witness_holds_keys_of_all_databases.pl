# A witness has no further databases, but keeps their prepared transactions, since it may lead.
# Its table sync brings those that were prepared before it joined.
#
# Set-up: max_prepared_transactions, which is the subject.
# Set-up: no add_database(), since founding is a subject.
# Set-up: quorum.member_kind, for the witness.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1, databases => 'all',
	conf => "max_prepared_transactions = 5\n");
my $n1 = $c->node(1);
my $KEPT = q(SELECT string_agg(encode(gid::bytea, 'escape'), ' ' ORDER BY entry)
	FROM quorum._prepared);

# ---------- founding waits for what was prepared before ----------

$n1->start;
$n1->safe_psql('postgres', q(CREATE EXTENSION pg_quorum;
	CREATE DATABASE app; CREATE DATABASE old TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'));
$n1->safe_psql($_, "BEGIN; CREATE TABLE t AS SELECT 1 AS id; PREPARE TRANSACTION 'in $_'")
	for qw(app old);
my $founder = $c->session($n1);
$founder->query_until(qr/sent/, "\\echo sent\nSELECT quorum.create_cluster();\n");
ok($c->log_matches($n1, qr/waiting for prepared transaction/), 'founding says what it waits for');
$n1->safe_psql($_, "COMMIT PREPARED 'in $_'") for qw(app old);
$founder->query('SELECT');
$founder->quit;
$c->comes_to_be($n1, 'SELECT databases FROM quorum.status', 'all', 'and goes on afterwards');
is($n1->safe_psql($_, 'SELECT count(*) FROM quorum.replicated_table'), 1, "with the table of $_")
	for qw(app old);

# ---------- the last member ----------

sub prepare
{
	my ($database, $gid) = @_;

	$c->writer->safe_psql($database, "BEGIN; INSERT INTO t VALUES (2);
		PREPARE TRANSACTION E'$gid'");
}

# This PREPARE is in the log, but not applied, when the call looks for such transactions.
my ($late, $admin) = map { local $QuorumCluster::DB = $_; PlainSession->new($n1) } qw(app postgres);
my $has_entry = 'SELECT commit_index > applied_index FROM quorum.status';
$late->run('BEGIN; INSERT INTO t VALUES (0)');
$c->hold_apply($n1, 'on');
$late->post(q(PREPARE TRANSACTION 'late'));
$c->wait_until('it is decided', sub { $c->ask($n1, $has_entry) eq 't' });
$admin->post(q(SELECT quorum.set_databases('home')));
$c->wait_until('the mode is about to change', sub {
	$c->ask($n1, q(SELECT count(*) FROM pg_stat_activity
		WHERE query ^@ 'SELECT quorum.set_d' AND query_start < now() - interval '3 s')) eq '1';
});
$c->hold_apply($n1, 'off');
is($admin->result($QuorumCluster::PATIENCE_S)->{state}, '55006',
	'a late PREPARE stops the release');
is($c->ask($n1, 'SELECT databases FROM quorum.status'), 'all', 'all databases stay replicated');
$n1->safe_psql('app', q(ROLLBACK PREPARED 'late'));

prepare('app', 'before');
prepare('old', 'gr\374n');
$c->fails_with($n1, "SELECT quorum.$_", '55006', qr/has prepared transactions/, "$_ is refused")
  for q(set_databases('home')), 'leave_cluster()';

# ---------- a witness ----------

my ($n2, $witness) = map { $c->add_node(conf => $_) } '', "quorum.member_kind = witness\n";
for my $node ($n2, $witness)
{
	$c->copy_extension($node);
	$node->start;
	$node->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
	$c->join_node($node);
}
prepare('app', 'after');
$c->settle;
is($c->ask($witness, $KEPT), 'before gr\374n after',
	'a witness has them from its copy and from the log');

$c->comes_to_be($n2, 'SELECT count(*) FROM pg_prepared_xacts', 3,
	'a member that has joined lists them');

$c->kill9($n1);
for ([ app => 'before' ], [ old => 'gr\374n' ], [ app => 'after' ])
{
	my ($database, $gid) = @$_;

	$c->wait_until("$gid is committed",
		sub { ($c->in($database)->try_sql($n2, "COMMIT PREPARED E'$gid'"))[0] eq '' });
}
is(join(' ', map { $n2->safe_psql($_, 'SELECT count(*) FROM t') } qw(app old)), '3 2',
	'with its vote they are finished');
$c->comes_to_be($witness, 'SELECT count(*) FROM quorum._prepared', 0, 'and it forgets them');

done_testing();
