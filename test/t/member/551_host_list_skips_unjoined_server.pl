# A server that has not joined yet does not keep an application from the next host of its list.
#
# Set-up: quorum.peers, quorum.secret_file, for a server that waits for its peers.
# Set-up: quorum.writers, for a server that is meant for a cluster with one writer.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1,
	conf => "quorum.secret_file = '$secret'\nquorum.writers = one\n")->found;
my $n1 = $c->node(1);
my ($x, $absent) = map { $c->add_node(name => $_) } qw(x absent);

$c->remove_node($absent);
$c->ddl('CREATE ROLE app LOGIN');

# The name of the server on which libpq ends up, or its error.
sub lands_on
{
	my ($options, @hosts) = @_;
	my $conninfo = sprintf 'host=%s port=%s dbname=%s %s', join(',', map { $_->host } @hosts),
	  join(',', map { $_->port } @hosts), $db, $options;
	my ($out, $error) = run_command([ 'psql', '-XAt', '-d', $conninfo, '-c', 'SHOW quorum.node_name' ]);

	return $out || $error;
}

sub is_passed_by
{
	my ($state) = @_;

	is(lands_on('user=app', $x, $n1), 'n1', "$state: an application goes on to the next host");
	like(lands_on('user=app', $x), qr/(?:not a member|not finished joining).*authentication failed/, "$state: or learns why");
	is(lands_on('', $x, $n1), 'x', "$state: an administrator gets in");
	is(lands_on('target_session_attrs=read-write', $x, $n1), 'n1', "$state: no commits are sent there");
	return;
}

sub configure { $x->append_conf('postgresql.conf', "$_[0]\n"); return $x->restart; }

$x->start;
is_passed_by('without peers');
$x->safe_psql($db, 'CREATE EXTENSION pg_quorum');
is_passed_by('with the extension');
is(($c->try_sql($x, 'CREATE TABLE mine (); DROP TABLE mine'))[0], '', 'it can still be prepared like a plain server');

configure('quorum.writers = all');
like(lands_on('user=app', $x, $n1), qr/role "app" does not exist/, 'a plain server answers as PostgreSQL does');
is(lands_on('target_session_attrs=read-write', $x, $n1), 'x', '... and takes writes');

configure(sprintf "quorum.peers = '%s, %s'", $c->address($x), $c->address($absent));
is_passed_by('awaiting peers');

configure("quorum.peers = ''");
$c->hold_at($x, 'tablesync-attempt');
my $joining = $c->session($x);
$joining->query_until(qr/go/, sprintf "\\echo go\n%s;\n", $c->join_sql($n1));
$c->wait_held_at($x, 'tablesync-attempt');
is_passed_by('loading');
$c->release_at($x, 'tablesync-attempt');
$joining->query('SELECT');
$joining->quit;
is(lands_on('user=app', $x, $n1), 'x', 'once it has joined, the application gets in');
like(lands_on('user=stranger', $x, $n1), qr/role "stranger" does not exist/, '... and a failed login is final');

$n1->safe_psql($db, q(SELECT quorum.remove_member('x')));
$x->stop('immediate');
$n1->safe_psql($db, 'SELECT quorum.leave_cluster()');
is(lands_on('target_session_attrs=read-write', $n1), 'n1', 'the last member takes writes after it has left');
$n1->restart;
is(lands_on('target_session_attrs=read-write', $n1), 'n1', '... and after a restart');

$n1->stop('immediate');
done_testing();
