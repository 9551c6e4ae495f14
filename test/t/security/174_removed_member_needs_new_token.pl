# A removed member needs a new token, and neither tokens nor passwords reach a server log.
#
# Set-up: replicate_ddl = off, to make a statement fail on one member.
# Set-up: quorum.node_name, for servers that take the name of another.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "log_statement = all\nlog_min_duration_statement = 0\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $old_join = $c->join_sql($n1);
my ($secret) = $old_join =~ /pgq1-(\w+)/;

sub new_server
{
	my ($name, $node_name) = @_;
	my $node = $c->add_node(name => $name, conf => "quorum.node_name = '$node_name'\n");

	$node->start;
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	return $node;
}

sub is_refused { $c->fails_with($_[0], $_[1], '28000', qr/was removed.*quorum.join_token/, $_[2]); }

sub remove
{
	my ($node) = @_;

	$n1->safe_psql($db, sprintf q(SELECT quorum.remove_member('%s')), $node->name);
	$c->wait_until('it knows', sub { $c->ask($node, 'SELECT role FROM quorum.status') eq 'removed' });
}

# --- passwords ---

$c->ddl('CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w');
$c->only_on($n2, 'CREATE USER MAPPING FOR PUBLIC SERVER s');
my $mapping = q(CREATE USER MAPPING FOR PUBLIC SERVER s OPTIONS (password 'hush'));
$c->fails_with($n1, $mapping, '42710', qr/n2/, 'a statement fails its trial');
$n2->stop;
$n1->safe_psql($db, $mapping);
$n2->start;
ok($c->log_matches($n2, qr/could not apply entry|statement of another member was skipped/), 'and when it is applied');
$c->only_on($n2, 'DROP USER MAPPING FOR PUBLIC SERVER s');
$c->settle;
$n2->safe_psql($db, q(ALTER SYSTEM SET quorum.copy_conninfo = 'sslpassword=hush'));
$n2->reload;
ok($c->log_matches($n2, qr/"quorum.copy_conninfo" changed/), 'a setting changes');
unlike(slurp_file($_->logfile), qr/hush|68757368/, 'no password, as text or hex, is in the log of ' . $_->name) for $n2, $n3;
$c->ddl('CREATE ROLE app LOGIN');
$n3->safe_psql($db, q(SELECT /* copy_conninfo password='' */ 'audited'), extra_params => [ '-U', 'app' ]);
like(slurp_file($n3->logfile), qr/'audited'/, "a role cannot hide its statements that way");

# --- tokens ---

my $verifier = q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member');
my $known = $n1->safe_psql($db, $verifier);
remove($n3);
is_refused($n3, sprintf(q(SELECT quorum.join_cluster('%s')), $c->address($n1)), 'a removed member does not return by its copy of the secret');
is_refused($n3, $old_join, 'nor by its token');
$n3->append_conf('postgresql.conf', "quorum.node_name = 'other'\n");
$n3->restart;
is_refused($n3, $old_join, 'nor under another name');
$n3->append_conf('postgresql.conf', "quorum.node_name = 'n3'\n");
$n3->restart;
$n1->reload;
ok(QuorumCluster::poll(sub { $n1->safe_psql($db, $verifier) ne $known }), 'a reload ends the SQL password that it knows');

my $n4 = new_server('n4', 'n4');
$n4->safe_psql($db, $old_join);
pass('the token stays good for other servers');
$n4->safe_psql($db, q(SELECT quorum.transfer_leadership('n4')));
$n2->restart;
$c->settle($n1, $n2, $n4);
my $blank = new_server('blank', 'n3');
is_refused($blank, $old_join =~ s/127[\d.:]+/$c->address($_)/er, 'an empty data directory does not help at ' . $_->name) for $n2, $n4;
$c->try_sql($blank, $old_join =~ s/SELECT/SELEC/r);
$blank->stop;

my $new_join = $c->join_sql($n2);
$n3->safe_psql($db, $new_join);
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum.members'), 4, 'a new token lets it in');
remove($n3);
is_refused($n3, $new_join, 'until it is removed again');

like(slurp_file($blank->logfile), qr/SELEC quorum.join_cluster\('[^']+', 'pgq1-\*+'\)/, 'a statement is logged without its token');
unlike(slurp_file($_->logfile), qr/$secret/, 'no token is in the log of ' . $_->name) for $c->nodes;

done_testing();
