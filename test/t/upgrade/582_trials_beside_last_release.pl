# Schema changes are confirmed by a member of the last release, and for one.
#
# Set-up: replicate_ddl = off, to give one member an object of its own.
use strict;
use warnings;

use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my ($old_bin) = ($ENV{PGQ_RELEASES} // '') =~ /=(\S+)\s*$/;

plan skip_all => 'this source tree has no git history' unless $old_bin;

my $c = QuorumCluster->new(nodes => 0);
$c->add_node(install_path => dirname($old_bin)) for 1, 2;
my ($new, $old) = $c->found->nodes;

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY, b int)));
$new->stop;
$new->{_install_path} = dirname($ENV{PGQ_BIN});
$c->restart($new);
$c->wait_for_leader;
$c->settle;
# A member that has just restarted is asked only when the other one can query it.
$c->wait_until('the members reach each other', sub {
	!grep { $c->ask($_, q(SELECT count(answer)
		FROM quorum._ask_members('{n1, n2}', 'SELECT 1', false))) ne '2' } $c->nodes });

for my $case ([ $new, $old, 1 ], [ $old, $new, 2 ])
{
	my ($origin, $other, $id) = @$case;
	my ($name, $insert) = ($other->name, "INSERT INTO t VALUES ($id)");

	$c->only_on($other, 'CREATE VIEW taken AS SELECT');
	$c->fails_with($origin, $_, '42P07', qr/Member "$name"/, "$name objects to $_")
	  for 'CREATE VIEW taken AS SELECT', "BEGIN; $insert; ALTER TABLE t RENAME TO taken; COMMIT";

	# The last release cannot ask an updated member about this statement.
	$c->fails_with($origin, 'CREATE INDEX CONCURRENTLY taken ON t (b)', '42P07', qr/Member "$name"/,
		"$name objects to an index job") if $origin == $new;
	$c->only_on($other, 'DROP VIEW taken');
	is(($c->try_sql($origin, "BEGIN; $insert; ALTER TABLE t ADD c$id int DEFAULT 7; COMMIT"))[2],
		'', "$name lets a sound migration pass");
	$c->comes_to_be($other, "SELECT c$id FROM t WHERE id = $id", 7, "$name applies it");
}
for ([ $new, $old, 'of_new' ], [ $old, $new, 'of_old' ])
{
	my ($origin, $other, $index) = @$_;

	$origin->safe_psql($db, "CREATE INDEX CONCURRENTLY $index ON t (b)");
	$c->comes_to_be($other,
		"SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('$index')",
		't', "the sound index job $index passes");
}
unlike(slurp_file($_->logfile), qr/could not apply entry/, $_->name . ' never stopped')
  for $c->nodes;

done_testing();
