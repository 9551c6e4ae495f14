# Under TLS: revocation lists count on the peer port, and SQL connections between members verify whom they reach.
#
# Set-up: quorum.ssl, quorum.ssl_cert_file, quorum.ssl_key_file, quorum.ssl_ca_file and listen_addresses, for TLS on both ports.
# Set-up: ssl, ssl_ca_file, ssl_cert_file, ssl_key_file, ssl_crl_file and ssl_crl_dir, which are the subject.
use strict;
use warnings;

use File::Copy;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir_short();

sub openssl { run_log([ 'openssl', @_ ]) or die "openssl @_ failed\n"; }

# FILE.crt and FILE.key, signed by the authority or by itself.
sub certificate
{
	my ($file, $name, $by_itself, @more) = @_;

	openssl(qw(req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90), '-subj', "/CN=$name",
		'-keyout', "$dir/$file.key", '-out', "$dir/$file.crt",
		$by_itself ? () : ('-CA', "$dir/ca.crt", '-CAkey', "$dir/ca.key"), @more);
	chmod 0600, "$dir/$file.key";
}

# Writes ca.crl, which revokes these certificates and those of earlier calls.
sub revoke
{
	my @ca = ('ca', '-config', "$dir/ca.cnf", '-cert', "$dir/ca.crt", '-keyfile', "$dir/ca.key");

	openssl(@ca, '-revoke', "$dir/$_.crt") for @_;
	openssl(@ca, '-gencrl', '-out', "$dir/ca.crl");
}

append_to_file("$dir/index", '');
append_to_file("$dir/ca.cnf", "[ca]\ndefault_ca = it\n[it]\ndatabase = $dir/index\ndefault_md = sha256\ndefault_crl_days = 90\n");
certificate('ca', 'ca', 1);
certificate('n1', 'first host', 0, '-addext', 'subjectAltName = IP:127.0.0.1');
certificate($_, $_) for 'n2', 'n3';
certificate('foreign', 'n3', 1);
revoke();

my $c = QuorumCluster->new(nodes => 0, conf => qq(
listen_addresses = '127.0.0.1'
quorum.ssl = require
ssl = on
ssl_ca_file = '$dir/ca.crt'
));
$c->add_node(conf => "ssl_cert_file = '$dir/$_.crt'\nssl_key_file = '$dir/$_.key'\n") for qw(n1 n2 n3);
my ($n1, $n2, $n3) = $c->nodes;
$n1->append_conf('postgresql.conf', "ssl_crl_file = '$dir/ca.crl'\n");
$c->found;
$c->ddl('CREATE TABLE t (id serial PRIMARY KEY)');

# --- SQL connections ---

my $asked = q(SELECT coalesce(same::text, detail) FROM quorum.verify('t') WHERE node_name = 'n3');
sub answer_is
{
	my ($pattern, $what) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = join ' ', $c->try_sql($n1, $asked)) =~ $pattern });
	like($got, $pattern, $what);
}

is($n2->safe_psql($db, q(SELECT count(*) FROM quorum.verify('t') WHERE same)), 3, 'certificates for a host or a node name are accepted');

copy("$dir/n3.$_", "$dir/own.$_") or die "copy: $!" for 'crt', 'key';
chmod 0600, "$dir/own.key";
$n3->append_conf('postgresql.conf', qq(
quorum.ssl_cert_file = '$dir/own.crt'
quorum.ssl_key_file = '$dir/own.key'
ssl_cert_file = '$dir/n2.crt'
ssl_key_file = '$dir/n2.key'
));
$n3->reload;

# pg_hba.conf trusts all roles, but a member has quorum_member pass SCRAM all the same.
$n1->append_conf('postgresql.conf', sprintf "quorum.copy_conninfo = 'user=%s'\n",
	scalar getpwuid $>);
$n1->reload;
answer_is(qr/channel binding/, "a server with another member's certificate, which asks for no password, is not believed");
$n1->append_conf('postgresql.conf', "quorum.copy_conninfo = ''\n");
$n1->reload;

# With the wrong key PostgreSQL keeps the former certificate, while the member announces this one.
$n3->append_conf('postgresql.conf', "ssl_cert_file = '$dir/n3.crt'\n");
$n3->reload;
answer_is(qr/certificate for "n2" does not match host name "n3"/, 'nor is one that shows another certificate than the member has announced');
$n3->append_conf('postgresql.conf', "ssl_cert_file = '$dir/foreign.crt'\nssl_key_file = '$dir/foreign.key'\n");
unlink $n3->data_dir . '/pg_hba.conf';
$n3->append_conf('pg_hba.conf', "local all all trust\nhost all all 127.0.0.1/32 password\n");
$n3->reload;
answer_is(qr/channel binding required but not supported by server's authentication request|requirement .* failed/,
	'one with a foreign certificate gets no password');
unlink $n3->data_dir . '/pg_hba.conf';
$n3->append_conf('pg_hba.conf', "local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n");
$n3->reload;
answer_is(qr/\btrue\b/, 'but can prove by SCRAM that it is the member');

# --- a key with a passphrase ---

openssl(qw(pkey -aes256 -passout pass:secret), '-in', "$dir/n2.key", '-out', "$dir/locked.key");
chmod 0600, "$dir/locked.key";
$n2->append_conf('postgresql.conf', "quorum.ssl_key_file = '$dir/locked.key'\n");
$n2->reload;
ok($c->log_matches($n2, qr/the former one stays in use: could not load key file ".*locked.key": it must not have a passphrase/), 'a key with a passphrase is refused');
$n2->append_conf('postgresql.conf', "quorum.ssl_key_file = '$dir/n2.key'\n");

# --- an authority without a list ---

my $reached = q(SELECT reachable FROM quorum.members WHERE node_name = 'n3');
certificate('people', 'people', 1);
openssl('ca', '-config', "$dir/ca.cnf", '-cert', "$dir/people.crt", '-keyfile', "$dir/people.key", '-gencrl', '-out', "$dir/people.crl");
$n3->append_conf('postgresql.conf', "ssl_crl_file = '$dir/people.crl'\n");
$n3->restart;
ok($c->log_matches($n3, qr/not accepted: unable to get certificate CRL/), 'ssl_ca_file admits no member without a list');
$c->comes_to_be($n1, $reached, 'f', 'so that member is not reached');
$n3->stop;
my $log_start = -s $n3->logfile;
$n3->append_conf('postgresql.conf', "quorum.ssl_ca_file = '$dir/ca.crt'\n");
$n3->start;
$c->comes_to_be($_, $reached, 't', 'quorum.ssl_ca_file needs none: ' . $_->name . ' reaches it') for $n1, $n2;

# --- revocation ---

revoke('n3');
$n1->reload;
$c->comes_to_be($n1, $reached, 'f', 'ssl_crl_file: a reload ends the connections of a revoked member');
ok($c->log_matches($n1, qr/certificate is not accepted: certificate revoked/), 'and new ones are refused');
ok($c->log_matches($n3, qr/alert certificate revoked/), 'the revoked member logs why');
is($n2->safe_psql($db, $reached), 't', 'a member without the list still accepts it');

mkdir "$dir/lists";
copy("$dir/ca.crl", "$dir/lists") or die "copy: $!";
openssl('rehash', "$dir/lists");
$n2->append_conf('postgresql.conf', "ssl_crl_dir = '$dir/lists'\nquorum.ssl_ca_file = '$dir/ca.crt'\n");
$n2->reload;
$c->comes_to_be($n2, $reached, 'f', 'ssl_crl_dir does the same, also for quorum.ssl_ca_file');
$c->comes_to_be($n2, 'INSERT INTO t DEFAULT VALUES RETURNING true', 't', 'the others go on');
unlike(slurp_file($n3->logfile, $log_start), qr/unable to get certificate CRL/, 'a list that is not needed is not blamed');

# --- a certificate does not bring a removed member back ---

$n1->safe_psql($db, q(SELECT quorum.remove_member('n3')));
certificate('own', 'n3');
$n3->restart;
$c->wait_until('it knows', sub { $c->ask($n3, 'SELECT role FROM quorum.status') eq 'removed' });
$c->fails_with($n3, sprintf(q(SELECT quorum.join_cluster('%s')), $c->address($n1)), '28000', qr/needs a new token/,
	'a removed member with a good certificate is refused');
$c->fails_with($n3, $c->join_sql($n1) =~ s/127\.0\.0\.1/localhost/r, '28000', qr/first host" is for neither node "n1" nor its address/,
	'a joining server accepts a certificate for a host only if it has named that host');
$c->join_node($n3);
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum.members WHERE is_voter'), 3, 'until it has a token');

done_testing();
