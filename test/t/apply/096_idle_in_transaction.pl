# A session that is idle in a transaction waits for its client in src/pg/idle_client.c.
# It is rolled back there if it blocks the apply worker; otherwise it behaves as in PostgreSQL.
#
# Set-up: listen_addresses, ssl, ssl_cert_file and ssl_key_file, for a client that speaks TLS.
use strict;
use warnings;

use IO::Socket::INET;
use IO::Socket::SSL;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

plan skip_all => 'this server was built without SSL' unless `pg_config --configure` =~ /--with-(ssl=)?openssl/;

my $db = $QuorumCluster::DB;
my $pem = PostgreSQL::Test::Utils::tempdir() . '/server';
system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test),
	'-keyout', "$pem.key", '-out', "$pem.crt");
my $c = QuorumCluster->new(nodes => 2,
	conf => "listen_addresses = '127.0.0.1'\nssl = on\nssl_cert_file = '$pem.crt'\nssl_key_file = '$pem.key'\n");
my ($n1, $n2) = $c->nodes;

$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v int)');
$n1->safe_psql($db, 'INSERT INTO t VALUES (1, 0)');
$c->settle;

# The protocol is spoken by hand, to control what arrives in one TLS record.
my $client = IO::Socket::INET->new('127.0.0.1:' . $n1->port) or die "could not connect: $!";
$client->syswrite(pack('N n n', 8, 1234, 5679));    # SSLRequest
$client->sysread(my $accepted, 1);
IO::Socket::SSL->start_SSL($client, SSL_verify_mode => SSL_VERIFY_NONE) or die $SSL_ERROR;

# Returns what arrives up to that many ReadyForQuery messages, or the end of the connection.
sub exchange
{
	my ($bytes, $answers) = @_;
	my $out = '';

	local $SIG{ALRM} = sub { die 'the server does not answer' };
	alarm $PostgreSQL::Test::Utils::timeout_default;
	$client->syswrite($bytes) if length $bytes;
	1 while (() = $out =~ /Z\0\0\0\x05[ITE]/g) < $answers && $client->sysread($out, 16384, length $out);
	alarm 0;
	return $out;
}

sub query { return exchange(join('', map { pack('a N Z*', 'Q', length() + 5, $_) } @_), scalar @_); }

my $startup = pack('N (Z*)*', 3 << 16, user => $n1->safe_psql($db, 'SELECT user'), database => $db, '');
exchange(pack('N', length($startup) + 4) . $startup, 1);
my ($pid) = query(q(SELECT 'pid=' || pg_backend_pid())) =~ /pid=(\d+)/;

like(query('BEGIN', q(SELECT 'second')), qr/second/, 'a query that waits in the receive buffer');
like(query(sprintf('%-8186s', 'SELECT 1'), q(SELECT 'second')), qr/second/, 'one that waits behind it, in the TLS library');
$n1->safe_psql($db, "SELECT pg_cancel_backend($pid)");
unlike(query('SELECT 1', 'COMMIT'), qr/ERROR/, 'a cancel is ignored');

for my $case (
	[ 'log_min_messages = warning', '' ],
	[ 'log_min_messages = panic', '' ],
	[ 'log_min_messages = warning', 'SAVEPOINT s; SELECT 1 / 0' ],
	[ 'track_activities = off', '' ])
{
	my ($setting, $more) = @$case;

	query("SET $setting", "BEGIN; UPDATE t SET v = -1; $more");
	$n2->safe_psql($db, 'UPDATE t SET v = v + 1');
	$c->settle;
	like(query('SELECT 1'), qr/SERROR\0.*C40001\0/s, "rolled back: $setting $more");
	unlike(query('ROLLBACK', 'SELECT 1'), qr/ERROR/, 'and the connection is usable');
}
is($n1->safe_psql($db, 'SELECT v FROM t'), '4', 'the other member has won each time');

query('SET idle_in_transaction_session_timeout = 500', 'BEGIN');
like(exchange('', 1), qr/C25P03\0/, 'idle_in_transaction_session_timeout ends the session');

done_testing();
