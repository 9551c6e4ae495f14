# What an administrator is told before quorum.peers has formed a cluster of all databases, and on leaving that cluster.
#
# Set-up: quorum.peers, quorum.secret_file, which are the subject.
# Set-up: max_prepared_transactions, since the founder looks for prepared transactions.
# Set-up: quorum.writers, quorum.databases, which the hint says to remove.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
my $c = QuorumCluster->new(nodes => 2, databases => 'all',
	conf => "quorum.secret_file = '$secret'\nmax_prepared_transactions = 10\n");
my ($n1, $n2) = $c->nodes;
my $STILL_SET = qr/WARNING: .*quorum.peers is still set.*HINT:  To make it a plain server/s;

sub messages { return ($_[0]->psql($db, $_[1]))[2]; }
sub shows_read_only { return $_[0]->safe_psql($_[1], 'SHOW transaction_read_only'); }

$n1->start;
$n1->safe_psql($db, 'CREATE TABLE orders AS SELECT 1 AS id; CREATE DATABASE wiki');
$n1->safe_psql('wiki', q(BEGIN; PREPARE TRANSACTION 'early'));
$n1->safe_psql($db, q(BEGIN; INSERT INTO orders VALUES (2); PREPARE TRANSACTION 'at home'));
$n1->stop;
$_->append_conf('postgresql.conf', sprintf "quorum.peers = '%s, %s'", map { $c->address($_) } $n1, $n2) for $n1, $n2;

# --- waiting ---

$n2->start;
like(messages($n2, 'CREATE DATABASE leftover'), qr/on this server alone.*not a member yet.*HINT:  Create databases on the writer/s,
	'CREATE DATABASE says what will become of the database');
is(shows_read_only($n2, $_), 'on', "a host list passes database $_ by") for $db, 'leftover';
$c->fails_with($n2, 'TABLE pg_prepared_xacts', '55000', qr/allow_stale_state/,
	'a transaction manager gets no empty list');
is(messages($n2, 'SET quorum.allow_stale_state = on; TABLE pg_prepared_xacts'), '',
	'but the hint leads to what this server has');

$n1->start;
my $AWAITED = q(SELECT cluster_id IS NOT NULL, substring(hint, 'prepared transactions in (.*?)\.')
	FROM quorum.health, (SELECT cluster_id FROM quorum.status) s WHERE check_name = 'quorum');

$c->comes_to_be($n1, $AWAITED, "f|$db, wiki", 'health names what the founding waits for');
$n1->safe_psql('wiki', q(COMMIT PREPARED 'early'));
$c->comes_to_be($n1, $AWAITED, "t|$db", 'also in the home database');
$n1->safe_psql($db, q(ROLLBACK PREPARED 'at home'));
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter', 2, 'the cluster forms');
$c->comes_to_be($n2, q(SELECT string_agg(datname, ' ') FROM pg_database WHERE datname IN ('wiki', 'leftover')), 'wiki', 'and the join has removed that database');
$c->in('wiki')->comes_to_be($n1, 'SHOW transaction_read_only', 'off', 'the writer shows as such');

# --- leaving without clearing quorum.peers ---

$n1->safe_psql($db, q(SELECT quorum.remove_member('n2')));
$c->comes_to_be($n2, 'SELECT role FROM quorum.status', 'removed', 'a member is removed');
like(messages($n2, 'DROP EXTENSION pg_quorum'), $STILL_SET, 'DROP EXTENSION warns');
$n2->stop;
like(messages($n1, 'SELECT quorum.leave_cluster()'), $STILL_SET, 'and so does leave_cluster() on the last member');
is(shows_read_only($n1, 'wiki'), 'on', 'which a host list passes by from then on');

$n1->restart;
$n2->start;
ok($c->log_matches($n2, qr/Empty, rename or drop it here\. If this server is not to be a member, clear quorum\.peers/),
	'the log offers another way than to empty a table');

# --- as the hint says ---

for my $node ($n2, $n1)
{
	$node->append_conf('postgresql.conf',
		"quorum.peers = ''\nquorum.writers = auto\nquorum.databases = auto");
	$node->restart;
}
$c->comes_to_be($n1, 'SELECT quorum.is_writer()', 't', 'the cluster that was founded meanwhile runs');
is(messages($n1, 'SELECT quorum.leave_cluster()'), '', 'without quorum.peers, leaving gives no warning');
for my $node ($n1, $n2)
{
	is(messages($node, 'DROP EXTENSION pg_quorum; CREATE TABLE later (); INSERT INTO orders VALUES (2)'), '', $node->name . ' is a plain server');
	is(shows_read_only($node, 'wiki'), 'off', 'also for a host list');
}

done_testing();
