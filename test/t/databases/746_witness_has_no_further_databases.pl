# A witness has none of the further databases. It sends their clients on, and lets them create nothing in the databases
# of its own, which look like the cluster's.
#
# Set-up: quorum.member_kind, for the witness.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, databases => 'all')->found;
my ($n1, $n2) = $c->nodes;
my $names = q(SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database);

$c->ddl('CREATE ROLE client LOGIN; CREATE DATABASE app; CREATE DATABASE mine');

my $witness = $c->add_node(conf => "quorum.member_kind = witness\n");
$c->copy_extension($witness);
$witness->start;
$witness->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS pg_quorum; CREATE DATABASE mine');
$witness->safe_psql('mine', 'CREATE TABLE precious AS SELECT 1 AS id');
$c->fails_with($witness, $c->join_sql($n1), '55000', qr/database "mine" of this server is not empty/, 'a witness with contents in another database is refused');
is($witness->safe_psql('mine', 'TABLE precious'), 1, 'and loses nothing');
$witness->safe_psql('mine', 'DROP TABLE precious');
$c->join_node($witness);
$c->ddl('CREATE DATABASE later; ALTER DATABASE mine RENAME TO ours; DROP DATABASE ours');
is($c->ask($witness, $names), 'mine postgres template0 template1', "it gets none of the cluster's databases, and keeps its own");

# ---------- logins ----------

sub reaches
{
	my ($options) = @_;
	my $both = sprintf 'host=%s port=%s', join(',', map { $_->host } $witness, $n1), join(',', map { $_->port } $witness, $n1);
	my (undef, $out, $err) = $n1->psql('', 'SHOW quorum.node_name', connstr => "$both $options");

	return $out . $err;
}

is(reaches($_), 'n1', "libpq goes on to the next host: $_")
  for 'dbname=app', 'dbname=app user=client', 'dbname=template1 user=client', 'dbname=template1 target_session_attrs=read-write',
  'dbname=template1 target_session_attrs=primary';

# ---------- statements ----------

my $further = $c->in('template1');

$further->fails_with($witness, 'TABLE item', '42P01', qr/HINT: +This member is a witness/, 'a missing table is explained');
$further->fails_with($witness, $_, '55000', qr/this member is a witness/, "refused: $_")
  for 'CREATE TABLE item (id int)', 'SELECT 1 AS id INTO item', 'DO $$BEGIN CREATE TABLE item (); END$$', 'EXPLAIN ANALYZE CREATE TABLE item AS SELECT',
  'CREATE EXTENSION pg_quorum', 'CREATE ROLE intruder', 'CREATE DATABASE stray', 'DROP DATABASE mine';
$further->fails_with($witness, 'NOTIFY channel', '25006', qr/this member is a witness/, 'a notification would reach nobody, and is refused');
is($further->ask($witness, q(SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum')), 0, 'no client has made it install the extension');

# ---------- it votes ----------

$c->kill9($n1);
$c->wait_until('the other data member writes', sub { ($c->in('later')->try_sql($n2, 'CREATE TABLE item (id int)'))[0] eq '' });
is(($c->try_sql($n2, 'CREATE DATABASE last TEMPLATE later'))[2], '', 'with its vote, the other data member creates databases');

done_testing();
