# The registers, locks and elections that exist when the cluster's version rises to 1.4 keep their
# readers, until their owner revokes that. Later ones are private.
use strict;
use warnings;

use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($old_bin) = ($ENV{PGQ_RELEASES} // '') =~ /\ba91c8549\w*=(\S+)/;

plan skip_all => 'version 1.3 is not built' unless $old_bin;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 0);

$c->add_node(install_path => dirname($old_bin)) for 1, 2;
my ($n1, $n2) = $c->found->nodes;

$c->ddl('CREATE ROLE ann; CREATE ROLE bob; CREATE ROLE cy');

sub as { my ($node, $role, $sql) = @_; return $node->safe_psql($db, "SET ROLE $role; $sql"); }
my $lease = as($n1, 'ann', q(SELECT quorum.lease_open('1 h')));

# A register, a lock, an election and a lost lock of that name.
sub make
{
	my ($node, $name) = @_;
	my $lock = "quorum.advisory_lock('$name', '$lease'::uuid)";

	as($node, 'ann',
		qq(SELECT $lock; RESET ROLE; SELECT quorum.break_lock('$name', 'a test'); SET ROLE ann;
			SELECT quorum.register_set('$name', '1'), $lock,
				quorum.election_campaign('$name', 'v', lease => '$lease')));
	$c->settle;
}

# Which of them another role can read.
sub reads
{
	my ($node, $name) = @_;
	my ($state) = $c->try_sql($node, "SET ROLE bob; SELECT quorum.register_get('$name')");

	return join ' ', $state eq '42501' ? () : $state || 'register', split /\n/, as($node, 'bob', qq(
		SELECT 'lock' FROM quorum.locks WHERE key_type = 'text' AND key = '$name' UNION ALL
		SELECT 'election' FROM quorum.election_leader('$name') WHERE value = 'v' UNION ALL
		SELECT 'history' FROM quorum.lock_history WHERE key = '$name'));
}
my $ALL = 'register lock election history';

sub install
{
	my ($node) = @_;

	$node->stop;
	$node->{_install_path} = dirname($ENV{PGQ_BIN});
	$c->restart($node);
	$c->settle;
}

make($n1, 'old');
install($n1);
is(reads($n1, 'old'), $ALL, "today's library on the old catalog shows all");
$c->ddl('CREATE ROLE passing; ALTER ROLE passing RENAME TO gone; DROP OWNED BY gone;
	DROP ROLE gone');
$n1->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
make($n1, 'meanwhile');
is(reads($_, 'meanwhile'), $ALL, 'so does ' . $_->name . ' while the versions differ') for $n1, $n2;
$c->fails_with($n1, q(SELECT quorum.grant_read('lock', 'old', 'bob')), '0A000', undef,
	'grants wait for the version');

install($n2);
$n2->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
$c->comes_to_be($_, 'SELECT quorum.cluster_version()', '1.4', 'the version rises on ' . $_->name)
  for $n1, $n2;
make($n2, 'new');
as($n2, 'ann', q(SELECT quorum.register_set('old', '2')));
is(join(', ', reads($_, 'old'), reads($_, 'meanwhile'), reads($_, 'new')), "$ALL, $ALL, ",
	'only what is new is private on ' . $_->name)
  for $n1, $n2;
is(as($n1, 'bob', q(SELECT data->>'name', data->'is_private' )
	  . q(FROM quorum.dumped_state() WHERE kind = 'register' ORDER BY 1)),
	"meanwhile|false\nold|false", 'a dump says so');

as($n1, 'ann',
	q(SELECT quorum.election_resign('meanwhile', token) FROM quorum.election_leader('meanwhile')));
as($n1, 'cy',
	q(SELECT quorum.election_campaign('meanwhile', 'v', lease => quorum.lease_open('1 h'))));
is(reads($n1, 'meanwhile'), $ALL, 'an election keeps its readers under a new leader');

is(as($n1, 'bob', q(SELECT quorum.revoke_read('lock', 'old', 'public'))), 'f',
	'a reader revokes nothing');
is(as($n1, 'ann', q(SELECT count(*) FILTER (WHERE quorum.revoke_read(kind, name, grantee)) )
	  . q(FROM quorum.read_grants WHERE name = 'old')),
	3, 'the owner does');
$c->settle;
is(reads($n2, 'old'), 'history', 'and they are private');

# The changelog's step.
$c->ddl('SELECT quorum.revoke_read(kind, name, grantee, is_prefix, owner) FROM quorum.read_grants');
is(reads($n2, 'meanwhile'), 'history', 'an administrator makes all of them private');

done_testing();
