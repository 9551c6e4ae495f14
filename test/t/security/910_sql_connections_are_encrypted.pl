# Members encrypt their SQL connections without any setting, and bind them to the channel. The
# certificate that a server makes for this changes nothing about which clients it admits.
#
# Set-up: listen_addresses, since members that do not listen on TCP use Unix sockets.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir_short();

# libpq verifies a server's certificate if the user has this file. Both servers and clients have it.
mkdir "$dir/.postgresql";
system_or_bail(qw(openssl req -x509 -newkey ec
	  -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=installed),
	'-keyout', "$dir/installed.key", '-out', "$dir/.postgresql/root.crt");
$ENV{HOME} = $dir;

my $c = QuorumCluster->new(nodes => 2,
	conf => "listen_addresses = '127.0.0.1'\nlog_connections = on\n")->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE ROLE app LOGIN PASSWORD 'right'; CREATE ROLE "odd, ""name"" #" LOGIN;
	CREATE ROLE "all" LOGIN; CREATE ROLE other LOGIN;
	CREATE ROLE copier LOGIN SUPERUSER PASSWORD 'right'));

sub tcp { return "host=127.0.0.1 dbname=$db port=" . $_[0]->port; }

my $HOW = q(SELECT CASE WHEN ssl THEN 'encrypted' ELSE 'plain' END FROM pg_stat_ssl )
  . q(WHERE pid = pg_backend_pid());

# How a client gets into n2, or its error. "require" stands for the clients that do not fall back.
sub client
{
	IPC::Run::run([ qw(psql -XAtw -c), $HOW,
		tcp($n2) . " sslmode=require sslrootcert=$dir/none @_" ], '>&', \my $output);
	return $output =~ s/\n$//r;
}

# A session of n1 opens a new connection to n2.
sub member
{
	my (undef, $out, $err) = $c->try_sql($n1,
		"SELECT coalesce(answer, failure) FROM quorum._ask_members('{n1, n2}', \$\$$HOW\$\$, false)
			WHERE node_name = 'n2'");

	return "$out$err";
}

sub certificate
{
	IPC::Run::run([ qw(openssl s_client -starttls postgres -connect), '127.0.0.1:' . $n2->port ],
		\'', '>&', \my $output);
	return $output =~ /^(-----BEGIN.*^subject=.*?)$/ms ? $1 : '';
}

# The postmaster has read all files by the time that a new session shows the setting.
my $reloads = 0;
sub configure
{
	my ($node, $settings, @rules) = @_;

	if (@rules)
	{
		unlink $node->data_dir . '/pg_hba.conf';
		$node->append_conf('pg_hba.conf', join "\n", 'local all all trust', @rules);
	}
	$node->append_conf('postgresql.conf', "$settings\ntest.reloads = " . ++$reloads);
	$node->reload;
	$c->wait_until('the files are read',
		sub { ($c->try_sql($node, 'SHOW test.reloads'))[1] eq $reloads });
}

sub rules { configure($n2, '', @_); }

# --- with the rules of initdb, which trust everybody ---

like(member(), qr/encrypted/, 'a member encrypts its connection');
my @logins = map { slurp_file($_->logfile) =~ /(connection authorized: user=quorum_member .*)/g }
  $c->nodes;
ok(grep({ /table sync/ } @logins), 'the log has the connections of the join');
is(join("\n", grep { !/SSL enabled/ } @logins), '', 'all of them were encrypted');
like(client('user=quorum_member password=wrong'), qr/password authentication failed/,
	'the role of members has to use SCRAM');

is(client('user=app'), 'encrypted', 'a client can use TLS, and is trusted as before');
is(client('user=app sslmode=disable'), 'plain', 'a client can do without TLS');
is(client("user=app sslmode=prefer sslrootcert=''"), 'plain',
	'a client that has root.crt falls back');
is($n2->safe_psql($db,
		q(SELECT count(*) FROM pg_settings WHERE name ~ '^ssl' AND setting <> boot_val)),
	0, 'no setting has changed');
is((run_command([ 'grep', '-rlE', 'BEGIN (EC )?PRIVATE KEY', $n2->data_dir ]))[0], '',
	'no file has the key, so no backup has');
IPC::Run::run([qw(openssl x509 -noout -checkend 2000000000)], \certificate(), '>&', \my $expiry);
like($expiry, qr/will not expire/, 'the certificate does not expire');

# --- what answers in the place of a member ---

my $stranger = PostgreSQL::Test::Cluster->new('stranger');
$stranger->init;
$stranger->append_conf('postgresql.conf', "listen_addresses = '127.0.0.1'\nlog_statement = all\n");
$stranger->start;
$stranger->safe_psql($db, 'CREATE ROLE quorum_member LOGIN SUPERUSER');

for my $mode ('', 'sslmode=prefer', 'sslmode=disable')
{
	configure($n1, "quorum.copy_conninfo = '$mode port=@{[ $stranger->port ]}'");
	like(member(), qr/server does not support SSL/,
		"a member does not fall back to plain text (quorum.copy_conninfo: $mode)");
}
for my $command ([ 'clone', tcp($stranger), "$dir/clone", qw(--name n3 --address 127.0.0.1:1) ],
	[ '-d', $n1->connstr($db), 'join', tcp($stranger) ])
{
	like((run_command([ 'pg_quorum', @$command ]))[1], qr/server does not support SSL/,
		'nor does pg_quorum ' . ($command->[0] eq 'clone' ? 'clone' : 'join'));
}
my $installed = "ssl_cert_file = '$dir/.postgresql/root.crt'\nssl_key_file = '$dir/installed.key'";
configure($stranger, "ssl = on\n$installed");
like(member(), qr/channel binding required/,
	'a server that does not prove the password is not believed');
unlike(slurp_file($stranger->logfile), qr/_member_proof/, 'it has got no statement');
$stranger->stop;

# --- quorum.copy_conninfo ---

configure($n1, "quorum.copy_conninfo = 'host=@{[ $n2->host ]}'");
like(member(), qr/plain/, 'a Unix socket needs no TLS');
configure($n1, "quorum.copy_conninfo = 'user=copier password=right'");
like(member(), qr/channel binding required/, 'another user has to use SCRAM, too');
configure($n1, "quorum.copy_conninfo = 'user=copier channel_binding=prefer'");
like(member(), qr/encrypted/, 'unless the setting says otherwise');
rules('host all all 127.0.0.1/32 scram-sha-256');
configure($n1, "quorum.copy_conninfo = 'user=copier password=right'");
like(member(), qr/encrypted/, 'that user gets in by SCRAM');
configure($n1, "quorum.copy_conninfo = ''");

# --- while ssl is off, hostssl and hostnossl mean what they mean without the extension ---

append_to_file($n2->data_dir . '/roles', qq("odd, ""name"" #"\n));
rules(
	'hostssl all other 127.0.0.1/32 trust',
	'hostssl all app 127.0.0.1/32 reject',
	'hostnossl all @roles,"all" 127.0.0.1 255.255.255.255 trust',
	'hostnossl all copier 127.0.0.1/32 reject',
	'host all copier 127.0.0.1/32 trust',
	'hostssl all all 127.0.0.1/32 cert',
	'hostnossl all "" all ident map="a b,"',
	"hostnossl all app,quorum_member \\\n 127.0.0.1/32 scram-sha-256");
like(member(), qr/encrypted/, 'hostnossl admits a member');
for my $mode ('disable', 'require')
{
	my $admitted = $mode eq 'disable' ? 'plain' : 'encrypted';

	is(client("sslmode=$mode user=app password=right"), $admitted,
		"sslmode=$mode: hostnossl admits a client");
	like(client("sslmode=$mode user=app password=wrong"), qr/password authentication failed/,
		"sslmode=$mode: with its method");
	is(client(qq(sslmode=$mode user='odd, "name" #')), $admitted,
		"sslmode=$mode: with the names of a file");
	like(client("sslmode=$mode user=copier"), qr/pg_hba.conf rejects/,
		"sslmode=$mode: hostnossl rejects a client");
	like(client("sslmode=$mode user=other"), qr/no pg_hba.conf entry/,
		"sslmode=$mode: hostssl and a quoted \"all\" admit nobody");
}

# PgBouncer takes an offer of TLS, and does not try again without it.
{
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	append_to_file("$dir/users", qq("app" "right"\n));
	append_to_file("$dir/pgbouncer.ini", join "\n", '[databases]', "$db = " . tcp($n2),
		'[pgbouncer]', "unix_socket_dir = $dir", "listen_port = $port", 'auth_type = trust',
		"auth_file = $dir/users", "server_tls_sslmode = prefer\n");
	my $pooler = IPC::Run::start([ '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini" ], '>&',
		"$dir/pgbouncer.log");

	QuorumCluster::poll(sub { -e "$dir/.s.PGSQL.$port"
		  && slurp_file("$dir/pgbouncer.log") =~ /process up/ });
	is(client("host=$dir port=$port user=app connect_timeout=$QuorumCluster::PATIENCE_S"),
		'encrypted', 'hostnossl admits PgBouncer');
	$pooler->kill_kill;
}

$n2->append_conf('pg_hba.conf', 'hostnossl all other all trust');
like(client('user=other'), qr/no pg_hba.conf entry/, 'a new line does not count before a reload');
rules('hostnossl all other all trust', 'hostssl nonsense');
like(client('user=other'), qr/no pg_hba.conf entry/, 'nor in a file that PostgreSQL refuses');
is(client('user=app password=right'), 'encrypted', 'the former lines stay in force then');
SKIP:
{
	skip 'pg_hba.conf includes files from PostgreSQL 16 on', 1 if QuorumCluster::major() < 16;
	append_to_file($n2->data_dir . '/included', qq(hostnossl all "/^oth.{1,2}r\$" all trust\n));
	rules('include included');
	is(client('user=other'), 'encrypted',
		'the lines of an included file count, with their regular expressions');
}
rules('hostnossl all quorum_member all reject', 'hostssl all quorum_member all scram-sha-256',
	'hostssl all other all trust');
like(member(), qr/encrypted/, 'lines for the members alone can demand TLS');

# --- the setting ssl ---

my $first = certificate();

configure($n2, 'ssl = on');
is(client('user=other'), 'encrypted',
	'with ssl = on, hostssl counts, and needs no certificate file');
configure($n2, $installed);
like(certificate(), qr/CN ?= ?installed/, 'a reload brings the certificate of the administrator');
like(member(), qr/encrypted/, 'members accept that certificate');
configure($n2, "ssl_cert_file = 'missing'");
like(certificate(), qr/CN ?= ?installed/, 'a reload with a missing file keeps it');
configure($n2, "ssl = off\nssl_ca_file = 'missing'\nssl_ciphers = 'nonsense'");
is(certificate(), $first, 'with ssl = off, the server shows its own again');
like(client('user=other'), qr/no pg_hba.conf entry/, 'and hostssl ceases to count');

$n2->restart;
ok(certificate() ne '' && certificate() ne $first,
	'a restart makes a new certificate, and ignores the unused settings');
like(client('user=other'), qr/no pg_hba.conf entry/,
	'hostssl does not count after a restart either');
$c->settle;
ok(QuorumCluster::poll(sub { member() =~ /encrypted/ }), 'members accept the new certificate');

$n2->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$n2->restart;
like(client('user=other'), qr/server does not support SSL/,
	'without the library, the server starts as it did before');

done_testing();
