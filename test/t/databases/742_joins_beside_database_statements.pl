# Servers become members of a cluster with all databases: while the writer drops, renames and copies
# databases; with a home database that has another's OID; as a clone; and after their removal.
#
# Set-up: quorum.database, since only a home database that initdb has not made can have another's OID.
# Set-up: quorum.peers and quorum.secret_file, for a server that creates its home database itself.
# Set-up: add_database is left out, since the home database needs no tables here.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $home = $QuorumCluster::DB = 'home';
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;

my $c = QuorumCluster->new(nodes => 2, databases => 'all', wait_points => 1, conf => "quorum.database = home\nquorum.secret_file = '$secret'\n");
my ($n1, $n2) = $c->nodes;

sub copies { return scalar(() = slurp_file($_[0]->logfile) =~ /starting table sync/g); }

$n1->start;
$n1->safe_psql('postgres', 'CREATE DATABASE app OID 16384; CREATE DATABASE home');
$n1->safe_psql($home, 'CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster()');
$c->in('app')->ddl('CREATE TABLE item (id serial PRIMARY KEY); INSERT INTO item DEFAULT VALUES');
$c->ddl('DROP DATABASE postgres; CREATE DATABASE postgres TEMPLATE app; CREATE DATABASE brief TEMPLATE app');

# --- the OID of the home database ---

$n2->start;
$n2->safe_psql('postgres', 'CREATE DATABASE home OID 16384');
$n2->safe_psql($home, 'CREATE EXTENSION pg_quorum');
my ($state, undef, $error) = $c->try_sql($n2, $c->join_sql($n1));
like($error, qr/42P04: database "home" of this server has OID 16384, which database "app" has in the cluster/, 'a clash of OIDs is refused');
my ($advice) = $error =~ /(CREATE DATABASE home OID \d+)/;
$n2->safe_psql('postgres', "DROP DATABASE home WITH (FORCE); $advice");
$n2->safe_psql($home, 'CREATE EXTENSION pg_quorum');

# --- the writer is the source, and changes its databases ---

my @changes = (
	[ 'DROP DATABASE brief', '*: item', qr/database "brief" was dropped or renamed at the source/ ],
	[ 'ALTER DATABASE postgres RENAME TO aside; ALTER DATABASE app RENAME TO postgres; ALTER DATABASE aside RENAME TO app', '*: item',
		qr/database "postgres" was dropped or renamed at the source/ ]);
my $joining = $c->session($n2);

$c->hold_at($n2, 'join-table', '*: item');
$joining->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($n1) . ";\n");
for my $change (@changes)
{
	my ($sql, $pattern, $reason) = @$change;

	$c->wait_held_at($n2, 'join-table');
	is(($c->try_sql($n1, $sql))[2], '', 'the sessions of the sync do not keep the writer from ' . substr($sql, 0, 14));
	$c->hold_at($n2, 'tablesync-attempt');
	$c->release_at($n2, 'join-table');
	$c->wait_held_at($n2, 'tablesync-attempt');
	like(slurp_file($n2->logfile), $reason, 'and the sync says why it begins again');
	$c->hold_at($n2, 'join-table', $pattern);
	$c->release_at($n2, 'tablesync-attempt');
}
$c->wait_held_at($n2, 'join-table');
$n1->safe_psql($home, 'CREATE DATABASE later TEMPLATE postgres');
$n1->safe_psql($_, 'INSERT INTO item DEFAULT VALUES') for qw(later postgres app);
$c->release_at($n2, 'join-table');
unlike($c->error_of($joining, 'SELECT'), qr/ERROR/, 'the join ends without an error');
$joining->quit;
$c->databases_equal('with the hinted OID, the server has all databases, also one that was created meanwhile');

# --- a server that makes its own home database ---

my $n3 = $c->add_node;
$n3->append_conf('postgresql.conf', "quorum.peers = '" . join(', ', map { $c->address($_) } $c->nodes) . "'\n");
$n3->start;
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter', 3, 'a server with quorum.peers joins');
like(slurp_file($n3->logfile), qr/created database "home" again.* OID \d+/, 'after it has given its home database a free OID');

# --- adoption ---

$n1->safe_psql($home, q(SELECT quorum.remove_member('n2')));
$n1->safe_psql($home, 'DROP DATABASE later; CREATE DATABASE latest TEMPLATE app');
$n1->safe_psql($_, 'INSERT INTO item DEFAULT VALUES') for qw(latest app);
my $copies = copies($n2);
$c->join_node($n2);
is(copies($n2), $copies, 'a former member comes back without a copy');

$c->wait_until('the writer leads', sub { $c->wait_for_leader == $n1 });
$n3->stop;
$c->remove_node($n3);
$c->ddl(q(SELECT quorum.remove_member('n3')));
my $n4 = $c->add_node(name => 'n4');
$c->clone_node($n4);
is(copies($n4), 0, 'and so does a clone');
$c->databases_equal('all are equal');

# --- health knows of a pg_hba.conf that would keep a member from rebuilding ---

my $hba = $n4->data_dir . '/pg_hba.conf';
my $health = q(SELECT string_agg(DISTINCT substring(detail, 'pg_hba.conf of member "n4" needs "host all'), '') FROM quorum.health);

unlink $hba;
append_to_file($hba, "local home all trust\nhost home all 127.0.0.1/32 trust\n");
$n4->reload;
$n2->restart;
$c->comes_to_be($n1, $health, 'pg_hba.conf of member "n4" needs "host all', 'health says what pg_hba.conf lacks');
append_to_file($hba, "local all all trust\nhost all all 127.0.0.1/32 trust\n");
$n4->reload;
$c->comes_to_be($n1, $health, '', 'until that is added');

done_testing();
