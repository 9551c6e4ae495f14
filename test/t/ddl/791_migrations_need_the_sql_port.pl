# A trial needs the SQL port of another member. Under default settings a migration still passes in
# every ordinary condition. Otherwise its error names the cause and the remedy, as health
# has before.
#
# Set-up: listen_addresses and pg_hba.conf, as the installation page has them.
# Set-up: max_connections, so that a few sessions fill a reader.
# Set-up: quorum.writers, since the reader is to be the only member that can confirm.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.schema_check_interval, so that health need not be awaited for a minute.
# Set-up: quorum.member_kind, for the third member.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $ADMITTED = "host all quorum_member 127.0.0.0/24 scram-sha-256\n";
my $c = QuorumCluster->new(nodes => 3, defaults => 1,
	conf => "listen_addresses = '127.0.0.1'\nmax_connections = 14\n"
	  . "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.schema_check_interval = 1\n");
my ($writer, $reader, $witness) = $c->nodes;

sub write_hba
{
	my ($node, $line) = @_;

	unlink $node->data_dir . '/pg_hba.conf';
	$node->append_conf('pg_hba.conf', "local all all trust\n$line");
}

$witness->append_conf('postgresql.conf', 'quorum.member_kind = witness');
write_hba($_, $ADMITTED) for $c->nodes;
$c->found;
$c->writer == $writer or die 'the founder is not the writer';

my $tables = 0;

sub migration
{
	my $t = 't' . ++$tables;
	return "CREATE TABLE $t (id int PRIMARY KEY); ALTER TABLE $t ADD n int; "
	  . "CREATE INDEX CONCURRENTLY ON $t (n)";
}

sub migrates { is(($c->try_sql($writer, migration()))[2], '', "a migration passes $_[0]"); }

sub health_says
{
	my ($node, $pattern, $name) = @_;
	my $sql = "SELECT count(*) FROM quorum.health h "
	  . "WHERE check_name = 'trials' AND node_name = '${\ $node->name}' AND h::text ~ '$pattern'";

	$c->comes_to_be($writer, $sql, $pattern eq '' ? 0 : 1, $name);
}

# Before each attempt, the code restores the cause.
sub is_refused
{
	my ($pattern, $name, $restore) = @_;

	for my $sql (q(COMMENT ON TABLE t1 IS 'never'), 'CREATE INDEX CONCURRENTLY ON t1 (n)')
	{
		like(QuorumCluster::poll(sub { $restore->(); ($c->try_sql($writer, $sql))[2] }),
			qr/55000.*$pattern/s, "$name: $sql");
	}
}

migrates('beside a witness');

# --- pg_hba.conf ---

# The reader does not lead, so no comparison of schemas would show that it cannot connect.
$writer->safe_psql($db, "SELECT quorum.transfer_leadership('${\ $writer->name}')");
write_hba($_, ''), $_->reload for $writer, $reader;
health_says($_, 'no pg_hba.conf entry',
	'before any migration, health names the missing line for ' . $_->name) for $reader, $writer;
is_refused(qr/no pg_hba.conf entry.*HINT: +Let role quorum_member in/s,
	'the error names the missing line', sub { });
write_hba($_, $ADMITTED), $_->reload for $writer, $reader;
health_says($writer, '', 'the warning ends with its cause');
migrates('then');

# --- a new secret, and so new passwords ---

sub verifier
{
	return $_[0]->safe_psql($db,
		q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member'));
}

for my $node ($c->nodes)
{
	my $file = $node->data_dir . '/pg_quorum/secret';

	rename $file, "$file.old" or die "rename: $!";
	append_to_file($file, "the new secret of this cluster\n");
	chmod 0600, $file;
	$node->reload;
	migrates('as ' . $node->name . ' gets a new secret');
	$c->log_matches($node, qr/is accepted, too/) or die 'the new secret is not read';
}
my $before = verifier($reader);
for my $node ($c->nodes)
{
	unlink $node->data_dir . '/pg_quorum/secret.old' or die "unlink: $!";
	$node->reload;
	migrates('as ' . $node->name . ' drops the old one');
}
ok(QuorumCluster::poll(sub { verifier($reader) ne $before }), "the reader's password has changed");
migrates('afterwards');

# --- max_connections ---

my @sessions;

# The members' own sessions come and go, so a slot can be free again later.
sub fill
{
	local $PlainSession::USER = $_[0];
	local $SIG{PIPE} = 'IGNORE';

	while (my $session = eval { PlainSession->new($reader) }) { push @sessions, $session; }
}

$writer->safe_psql($db, 'CREATE ROLE app LOGIN');
$c->settle;
fill('app');
ok($c->log_matches($reader, qr/connection slots are reserved/),
	'the application has filled the reader');
migrates('even so');

my $FULL = "SELECT count(*) FROM quorum.health "
  . "WHERE check_name = 'trials' AND health::text ~ 'too many clients.*max_connections'";
ok(QuorumCluster::poll(sub { fill(); $c->ask($writer, $FULL) }),
	'health says that superusers have taken the reserved connections');
is_refused(qr/too many clients.*HINT: +End a session there/s, 'so does the error', sub { fill() });
@sessions = ();
health_says($writer, '', 'until their sessions have ended');

# --- a member that is down ---

$reader->stop('immediate');
migrates('while the reader is down');
$c->restart($reader);
migrates('and as it returns');
$c->comes_to_be($reader, q(SELECT count(DISTINCT indrelid) FROM pg_index
		WHERE indexrelid::regclass::text ~ '^t\d+_n_idx$' AND indisvalid),
	$tables, 'the reader has all tables and indexes');

done_testing();
