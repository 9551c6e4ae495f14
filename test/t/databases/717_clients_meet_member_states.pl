# Clients of a further database meet the states of a member as those of the home database do.
#
# Set-up: quorum.max_log_size, so that entries leave the log.
# Set-up: max_prepared_transactions, which the matrix of states needs.
# Set-up: quorum.peers, for a server that cannot join yet.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use StateMatrix;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', conf => "quorum.max_log_size = '16MB'\nmax_prepared_transactions = 5\n");
my ($n1, $n2, $n3) = $c->nodes;
$c->ready_made;

my $further = $c->in('template1');

$further->ddl("$StateMatrix::SCHEMA CREATE TABLE unreadable (id int); CREATE TABLE filler (body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL");
{
	local $QuorumCluster::DB = 'template1';
	StateMatrix::check($n1, 'further_writer');
	StateMatrix::check($n2, 'further_reader');
}

# ---------- a database that a member lacks ----------

my $any = sprintf 'host=%s port=%s dbname=absent', join(',', map { $_->host } $n2, $n1), join(',', map { $_->port } $n2, $n1);
my (undef, undef, $err) = $n1->psql('absent', 'SELECT', connstr => $any);

is(scalar(() = $err =~ /database "absent" does not exist/g), 2, 'a reader that lacks a database sends libpq on to the writer');

$c->ddl('CREATE DATABASE closed ALLOW_CONNECTIONS false');
(undef, undef, $err) = $n1->psql('closed', 'SELECT', connstr => $any =~ s/absent/closed/r);
is(scalar(() = $err =~ /not currently accepting/g), 2, 'so does one on which it is closed, as during a table sync');

my $unjoined = $c->add_node(name => 'unjoined', conf => "quorum.peers = '127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() . "'");

$c->remove_node($unjoined);
$unjoined->start;
$c->ddl('CREATE DATABASE shop');
$c->ddl('CREATE ROLE clerk LOGIN');
for my $user ('clerk', scalar getpwuid $>)
{
	my $hosts = sprintf 'host=%s,%s port=%d,%d dbname=shop user=%s', $unjoined->host, $n1->host, $unjoined->port, $n1->port, $user;

	is(($n1->psql('shop', 'SELECT quorum.is_writer()', connstr => $hosts))[1], 't', "and so does a server that has yet to join, for role $user");
}
$unjoined->stop('immediate');

# ---------- transactions whose entries have left the log ----------

my @ids = map { $n1->safe_psql('template1', "BEGIN; INSERT INTO matrix VALUES (-1); SELECT quorum.current_xact_id(); $_") } qw(ROLLBACK COMMIT);
my @segments = $c->log_segments($c->nodes);

$c->wait_until('the log is cut', sub {
	$n1->safe_psql('template1', q(INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;) x 4);
	return !grep { -e } @segments;
});
$c->kill9($c->nodes);
$c->restart($c->nodes);

my $old = $c->writer;

is($old->safe_psql('template1', "SELECT quorum.xact_status('$ids[0]'), quorum.xact_status('$ids[1]')"), 'aborted|committed',
	"statuses come from the home database's status log");

# ---------- errors of sessions ----------

my $file = $old->data_dir . '/' . $further->ask($old, q(SELECT pg_relation_filepath('unreadable')));

chmod 0, $file or die "$file: $!";
my $new = QuorumCluster::poll(sub {
	$further->try_sql($old, 'INSERT INTO unreadable VALUES (1)');
	return (grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->others($old))[0];
}, $QuorumCluster::PATIENCE_S, 100_000);
chmod 0600, $file;
ok($new, 'a writer whose sessions cannot open a file of a further database is replaced') or die;

# ---------- the lease ----------

my $reader = do { local $QuorumCluster::DB = 'template1'; PlainSession->new($new) };

$reader->must('TABLE matrix');
$c->kill9($c->others($new));
$c->comes_to_be($new, 'SELECT quorum.is_writer()', 'f', 'a writer without a majority loses its lease');
local $SIG{PIPE} = 'IGNORE';
$reader->post('TABLE matrix');
my $answer = eval { $reader->result(1) };

ok(!$answer || $answer->{state}, 'and answers no session that took it for the writer');

done_testing();
