# A reload of certificate files that would stop the member at its next restart warns at once, in the
# log and in quorum.health on every member. Such a member is a worse successor of the one writer.
#
# Set-up: quorum.ssl and its files, which are the subject.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir_short();
my @new_key = qw(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes);

sub certificate
{
	my ($file, $name, $days) = @_;

	system_or_bail('openssl', 'req', @new_key, '-subj', "/CN=$name", '-keyout', "$dir/$file.key", '-out', "$dir/$file.csr");
	system_or_bail('openssl', 'x509', '-req', '-in', "$dir/$file.csr", '-CA', "$dir/ca.crt", '-CAkey', "$dir/ca.key",
		'-CAcreateserial', '-days', $days, '-out', "$dir/$file.crt");
	chmod 0600, "$dir/$file.key";
}

system_or_bail('openssl', 'req', '-x509', @new_key, '-days', 100, '-subj', "/CN=$_", '-keyout', "$dir/$_.key", '-out', "$dir/$_.crt")
  for 'ca', 'other';
certificate($_, $_, 100) for 'n1', 'n2', 'n3';
certificate('expired', 'n2', 0);

my $c = QuorumCluster->new(nodes => 3, conf => "quorum.ssl = require\n");
my ($n1, $n2, $n3) = $c->nodes;

sub use_files
{
	my ($node, $certificate, $key, $ca) = @_;

	$node->append_conf('postgresql.conf',
		"quorum.ssl_cert_file = '$dir/$certificate.crt'\nquorum.ssl_key_file = '$dir/$key.key'\nquorum.ssl_ca_file = '$dir/$ca.crt'\n");
}

use_files($_, $_->name, $_->name, 'ca') for $c->nodes;
$c->found;

my $troubles = q(FROM quorum.health WHERE check_name = 'certificates' AND state <> 'ok');
$c->comes_to_be($n1, "SELECT count(*) $troubles", 0, 'the right files give no warning');
unlike(slurp_file($n2->logfile), qr/WARNING.*certificate/, '... nor in the log');

for my $case (
	[ 'a CA file that does not cover the certificate', qw(n2 n2 other), 'unable to get local issuer' ],
	[ 'a key that does not match', qw(n2 n1 ca), 'key values mismatch' ],
	[ 'a missing CA file', qw(n2 n2 missing), 'could not load CA file' ],
	[ q(another member's certificate), qw(n1 n1 ca), 'neither the name nor the address' ],
	[ 'an expired certificate', qw(expired expired ca), 'certificate has expired' ])
{
	my ($what, $certificate, $key, $ca, $reason) = @$case;

	use_files($n2, $certificate, $key, $ca);
	$n2->reload;
	ok($c->log_matches($n2, qr/WARNING: .*certificate of this member.*$reason/), "$what: the log warns");
	$c->comes_to_be($n1, "SELECT node_name $troubles AND detail ~ '$reason'", 'n2', "$what: so does health, on another member");
}

# That member now has two rows of this check: the warning, and the critical one for the date.
is($n1->safe_psql($QuorumCluster::DB, q(SELECT value FROM quorum.metrics WHERE labels = 'check="certificates",member="n2"')),
	2, 'the metrics have one series for both rows, with the worse state');

use_files($n2, qw(n2 n2 ca));
$n2->reload;
$c->comes_to_be($n1, "SELECT count(*) $troubles", 0, 'the warning ends when the files are right again');

# ---------- the choice of the writer ----------

my $successor = q(SELECT state, detail FROM quorum.health WHERE check_name = 'successor');

$c->ddl(q(SELECT quorum.set_writers('one')));
$c->comes_to_be($n1, $successor, 'ok|n2 would take over', 'among sound members, the first one is the successor');
use_files($n2, qw(n2 n2 other));
$n2->reload;
$c->comes_to_be($_, $successor, 'ok|n3 would take over', 'a sound member goes before one with a foreign CA file, says ' . $_->name)
  for $n1, $n3;
$n1->stop;
$c->comes_to_be($n3, 'SELECT quorum.is_writer()', 't', '... and takes over');
use_files($n3, qw(n3 n3 other));
$n3->reload;
$c->comes_to_be($n2, q(SELECT fitness, serves FROM quorum._writer_candidates() JOIN quorum.members USING (node_id) WHERE node_name = 'n3'),
	'flawed|t', 'a writer with such a file still counts as serving, and so is kept');

done_testing();
