# The secret is replaced on one member after the other, and a member that runs is not replaced.
#
# Set-up: listen_addresses, so that members log in to each other with passwords.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 4, conf => "listen_addresses = '127.0.0.1'\n");
my ($n1, $n2, $n3, $spare) = $c->nodes;

for my $node ($c->nodes)
{
	unlink $node->data_dir . '/pg_hba.conf';
	$node->append_conf('pg_hba.conf', "local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n");
}
$c->remove_node($spare);
$c->found;
$c->ddl('CREATE TABLE t (id serial PRIMARY KEY)');

sub secret_file { return $_[0]->data_dir . '/pg_quorum/secret'; }
sub verifier { return $_[0]->safe_psql($db, q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member')); }

# Every member reaches the peer port and the SQL port of every other.
sub all_reach_all
{
	my ($what) = @_;

	$c->comes_to_be($_, q(SELECT count(*) FROM quorum.verify('t') WHERE same), scalar $c->nodes, "$what: from " . $_->name)
	  for $c->nodes;
}

# --- old and new secret overlap ---

my $old_join = $c->join_sql($n1);
sub begin_rotation
{
	my ($node) = @_;

	rename secret_file($node), secret_file($node) . '.old' or die "rename: $!";
	append_to_file(secret_file($node), "the new secret of this cluster\n");
	chmod 0600, secret_file($node);
}

sub end_rotation { unlink secret_file($_[0]) . '.old' or die "unlink: $!"; }

# With the usual umask, the new file is open to others.
begin_rotation($n1);
chmod 0644, secret_file($n1);
$n1->reload;
$c->comes_to_be($n2, q(SELECT node_name FROM quorum.health
		WHERE state = 'warning' AND detail ~ 'former secret.*world access'),
	'n1', 'a member whose new secret is unusable keeps the former one, and health says so');
all_reach_all('one has an unusable new secret');
rename secret_file($n1) . '.old', secret_file($n1) or die "rename: $!";
$n1->reload;
$c->comes_to_be($n2, q(SELECT count(*) FROM quorum.health WHERE detail ~ 'former secret'), 0,
	'the warning ends with its cause');

# Connections outlive a reload, so only a restart shows that new ones are accepted.
begin_rotation($n3);
$n3->restart;
all_reach_all('one has both secrets, the others the old one');
for my $node ($n1, $n2)
{
	begin_rotation($node);
	$node->reload;
	ok($c->log_matches($node, qr/the old secret in file "pg_quorum\/secret.old" is accepted, too/), 'the log is a reminder');
}
end_rotation($n3);
$n3->restart;
all_reach_all('one has the new secret, the others both');
for my $node ($n1, $n2)
{
	my $before = verifier($node);

	end_rotation($node);
	$node->reload;
	ok(QuorumCluster::poll(sub { verifier($node) ne $before }), 'the password of quorum_member ends with its secret');
}
all_reach_all('all have the new one');

$spare->append_conf('postgresql.conf', "quorum.node_name = 'n3'\n");
$spare->start;
$spare->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->fails_with($spare, $old_join, '28000', qr/secrets differ/, 'a token of the old secret is refused');

# --- replace ---

$n1->safe_psql($db, q(SELECT quorum.transfer_leadership('n1')));
$c->fails_with($spare, $c->join_sql($n1, replace => 1), '55006', qr/"n3" cannot be replaced: it is running and reachable/,
	'a member that runs is not replaced');
is($n1->safe_psql($db, q(SELECT node_id FROM quorum.members WHERE node_name = 'n3' AND is_voter)), 3, 'and stays');
$c->pause($n3);
$spare->safe_psql($db, $c->join_sql($n1, replace => 1));
$c->resume($n3);
is($n1->safe_psql($db, q(SELECT node_id FROM quorum.members WHERE node_name = 'n3')), 4,
	'one that is silent is, though its connections are open');

done_testing();
