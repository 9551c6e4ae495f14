# What people type for addresses, TLS, tokens and secrets works, or is refused by name.
#
# Set-up: quorum.ssl, quorum.address, quorum.listen_address, quorum.http_address, quorum.peers, quorum.secret_file, checkpoint_flush_after, backend_flush_after, which are the subject.
use strict;
use warnings;

use IO::Socket::INET;
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $secrets = PostgreSQL::Test::Utils::tempdir;
my $c = QuorumCluster->new(nodes => 1)->found;
my $one = $c->node(1);

my $two = $c->add_node;
sub restart_with
{
	$two->append_conf('postgresql.conf', $_[0]);
	$two->stop if $two->{_pid};
	$c->restart($two);
}

# --- forms; this server is in no cluster, and so does not listen ---

for my $case ([ '10.0.0.1', '10.0.0.1:7432' ], [ ' db-1:7000 ', 'db-1:7000' ], [ 'fd00::1', '[fd00::1]:7432' ], [ ':7000', '*:7000' ])
{
	restart_with("quorum.address = '$case->[0]'\nquorum.ssl = on\n");
	is($c->ask($two, q(SELECT current_setting('quorum.address'), current_setting('quorum.ssl'))), "$case->[1]|require", "address '$case->[0]'");
}
$two->safe_psql($db, 'CREATE EXTENSION pg_quorum');
is(($c->try_sql($two, "ALTER SYSTEM SET quorum.http_address = '$_'; ALTER SYSTEM RESET quorum.http_address"))[0], '', "http_address '$_'")
  for '8008', 'localhost';
$c->fails_with($two, 'ALTER SYSTEM SET quorum.http_address = on', '22023', qr/Give a port/, "http_address 'on'");
is(($c->try_sql($two, "ALTER SYSTEM SET $_; ALTER SYSTEM RESET ALL"))[0], '', $_)
  for q(quorum.peers = 'db-0', 'db-1:7000'), q(quorum.ssl = 'verify-full'), q(quorum.address = '');
is(($c->try_sql($two, "ALTER SYSTEM SET quorum.peers = '$_'"))[0], '22023', "refused: peers '$_'") for '{db-0,db-1}', '$PEERS', 'db-0, 0:7432';

# --- a server that announces its host name, and listens elsewhere ---

my $port = $c->raft_port($two);
for my $any ('0.0.0.0', '[::0]')
{
	restart_with("quorum.ssl = off\nquorum.address = '$any:$port'\nquorum.listen_address = '127.0.0.1'\n");
	$two->safe_psql($db, 'SELECT quorum.create_cluster()');
	is($c->ask($two, 'SELECT address FROM quorum.members'), (POSIX::uname())[1] . ":$port", "$any is not announced");
	ok(QuorumCluster::poll(sub { IO::Socket::INET->new("127.0.0.1:$port") }), 'it listens on quorum.listen_address');
	$two->safe_psql($db, 'SELECT quorum.leave_cluster()');
}

# --- tokens, ports and secrets ---

restart_with("quorum.address = '127.0.0.1:$port'\nquorum.listen_address = ''\n");
my $token = $one->safe_psql($db, 'SELECT quorum.join_token()');
my $plain = IO::Socket::INET->new(Listen => 1, LocalAddr => '127.0.0.1');
my $closed = $plain->sockport;
close $plain;
$c->fails_with($two, "SELECT quorum.join_cluster('127.0.0.1:$closed', '$token')", '08006', qr/HINT:.*not the one for SQL/, 'a wrong port');
$one->append_conf('postgresql.conf', "listen_addresses = '127.0.0.1'\n");
$one->restart;
$c->fails_with($two, "SELECT quorum.join_cluster('127.0.0.1:${\ $one->port}', '$token')", '08006', qr/HINT:.*not the one for SQL/, 'the port for SQL');
$c->wait_for_leader($one);
$c->fails_with($two, "SELECT quorum.join_cluster('127.0.0.1:$closed', 'join_token $token')", '22023', qr/DETAIL: +A token is/, 'a token with its heading');
$c->fails_with($two, "SELECT quorum.join_cluster('postgres://n1/shop', '$token')", '22023', qr/invalid address/, 'a URL');

my $secret = slurp_file($one->data_dir . '/pg_quorum/pgsql_tmp.secret');
append_to_file("$secrets/saved", "\xef\xbb\xbf" . ($secret =~ s/\n/\r\n\r\n/r));
chmod 0600, "$secrets/saved";
restart_with("quorum.secret_file = '$secrets/saved'\n");
is(($c->try_sql($two, sprintf q(SELECT quorum.join_cluster(' %s ', E' "%s"\xc2\xa0\r\n')), $c->address($one), $token))[2] =~ s/^.*NOTICE.*\n?|^LOCATION.*\n?//mgr, '',
	'it joins with blanks around address and token, and a secret file as an editor saves it');
is($two->safe_psql($db, 'SELECT quorum.join_token()'), $token, 'its own token has the plain secret');
truncate "$secrets/saved", 0;
append_to_file("$secrets/saved", "\xff\xfe" . ($secret =~ s/\n/\r\n/r =~ s/./$&\0/gsr));
is($two->safe_psql($db, 'SELECT quorum.join_token()'), $token, '... also if the file is in UTF-16');

# --- rejected values ---

for my $case ([ ssl => 'requier', 'off' ], [ address => '127.0.0.1:99999', "127.0.0.1:$port" ], [ peers => 'a, a', '' ], [ http_address => 'a b', '' ])
{
	my ($name, $bad, $good) = @$case;

	restart_with("quorum.$name = '$bad'\n");
	$c->comes_to_be($two, q(SELECT role, split_part(detail, ',', 1) FROM quorum.status), "stopped|the value of quorum.$name was rejected",
		"a member with $name '$bad' takes no part");
	$two->append_conf('postgresql.conf', "quorum.$name = '$good'\n");
}
$two->append_conf('postgresql.auto.conf', "quorum.sslmode = require\n");
restart_with('');
$c->comes_to_be($two, q(SELECT role, split_part(detail, ':', 1) FROM quorum.status), 'stopped|there is no setting quorum.sslmode', '... nor with a misspelled name');
truncate $two->data_dir . '/postgresql.auto.conf', 0;
restart_with("quorum.colour = blue\nquorum.http_address = off\n");
is($c->ask($two, q(SELECT current_setting('quorum.http_address') = '')), 't', "http_address 'off'");
$c->comes_to_be($two, 'SELECT has_quorum FROM quorum.status', 't', 'it does once that is corrected');

my $three = $c->add_node(conf => "quorum.ssl = requier\n");
$c->restart($three);
$c->fails_with($three, 'CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster()', 'F0000', qr/quorum.ssl was rejected/, 'nor can such a server create a cluster');

$three->append_conf('postgresql.conf', sprintf "quorum.ssl = off\nlisten_addresses = '127.0.0.1'\nquorum.address = '127.0.0.1:%d'\n", $three->port);
$three->restart;
$c->try_sql($three, 'SELECT quorum.create_cluster()');
$c->comes_to_be($three, q(SELECT detail ~ 'that is the port for SQL' FROM quorum.status), 't', 'a server that is to listen on its SQL port');

restart_with("checkpoint_flush_after = 128kB\n");
is($two->safe_psql($db, 'SHOW backend_flush_after'), '128kB', 'backends pace their writes as the checkpointer does');
restart_with("backend_flush_after = 0\n");
is($two->safe_psql($db, 'SHOW backend_flush_after'), 0, 'unless they are told otherwise');

$_->stop('immediate') for $c->nodes;
done_testing();
