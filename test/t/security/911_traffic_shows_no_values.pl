# All traffic of a cluster's life is recorded, and shows none of the values that the cluster stores.
# The test's own sessions use Unix sockets, so the recording has only what passes between servers.
#
# Set-up: listen_addresses, since members that do not listen on TCP use Unix sockets.
use strict;
use warnings;

use Capture;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1, conf => "listen_addresses = '127.0.0.1'\n");
my ($n1, $n2, $n3) = $c->nodes;
my %planted;

# A new value, as a literal. It has no repetitions, so no compression can hide it.
sub plant
{
	return "'" . ($planted{ $_[0] } = join '', map { ('a' .. 'z')[ rand 26 ] } 1 .. 20) . "'";
}

sub store_values
{
	my ($node, $name, $when) = @_;

	$node->safe_psql($db, $_) for
	  "INSERT INTO cards (number) VALUES (@{[ plant(qq(a row $when)) ]})",
	  "CREATE VIEW $name AS SELECT @{[ plant(qq(a view's text $when)) ]}::text",
	  "CREATE ROLE $name PASSWORD @{[ plant(qq(a role's password $when)) ]}",
	  "CREATE USER MAPPING FOR $name SERVER bank OPTIONS (password "
		  . "@{[ plant(qq(a user mapping's password $when)) ]})",
	  "SELECT quorum.register_set(@{[ plant(qq(a register's key $when)) ]}, "
	  . "to_jsonb(@{[ plant(qq(a register's value $when)) ]}::text))";
	$planted{"a role's verifier $when"} =
	  $node->safe_psql($db,
		"SELECT split_part(rolpassword, ':', 3) FROM pg_authid WHERE rolname = '$name'");
}

sub ready_writer
{
	return $c->wait_until('a member takes writes',
		sub { (grep { ($c->try_sql($_, 'INSERT INTO cards DEFAULT VALUES'))[0] eq '' }
			  $c->alive)[0] });
}

sub pg_quorum { system_or_bail('pg_quorum', @_); }

sub all_agree
{
	$c->comes_to_be($_[0], 'SELECT bool_and(same IS TRUE) FROM quorum.verify()', 't', $_[1]);
}

my $capture = Capture->start;

# --- founding, and joining in both ways ---

$c->copy_extension($n1);
$c->restart($n1, $n2);
$n1->safe_psql($db, $_)
  for 'CREATE EXTENSION IF NOT EXISTS pg_quorum', 'SELECT quorum.create_cluster()';
$c->wait_for_leader($n1);
$n1->safe_psql($db, $_) for 'SELECT quorum.add_database()', q(
	CREATE TABLE cards (id serial PRIMARY KEY, number text);
	CREATE FOREIGN DATA WRAPPER wrapper;
	CREATE SERVER bank FOREIGN DATA WRAPPER wrapper);
store_values($n1, 'early', 'before the joins');
$planted{'the join token'} = $n1->safe_psql($db, 'SELECT quorum.join_token()');

my $member = "host=127.0.0.1 dbname=$db port=" . $n1->port;
my $data = $n3->data_dir;

pg_quorum('-d', $n2->connstr($db), 'join', $member);
rename $data, "$data.empty" or die "rename: $!";
pg_quorum('clone', $member, $data, '--name', 'n3', '--address', $c->address($n3));
system_or_bail('cp', "$data.empty/postgresql.conf", $data);
$c->restart($n3);
pg_quorum('-d', $n3->connstr($db), 'join', $member);
$c->settle;

# --- commits, trials of schema changes, registers, a comparison and repairs ---

store_values(ready_writer(), 'usual', 'on three members');
$c->settle;
all_agree($n2, 'the members are compared');
$c->behind_the_back($n1, 'DELETE FROM cards');
$n1->safe_psql($db, q(SELECT quorum.resync_table('cards', source => 'n3', target => 'n1')));
$c->tables_equal('cards', 'a table is repaired');
$n2->safe_psql($db, 'SELECT quorum.rebuild()');
all_agree($n1, 'a member is rebuilt');

# --- a failover, and a restart ---

my $failed = ready_writer();

$failed->stop('immediate');
store_values(ready_writer(), 'late', 'after a failover');
$c->restart($failed);
$c->settle;
all_agree($failed, 'the failed member catches up');

# --- the recording ---

my %secret = %planted;

$n1->safe_psql($db, 'SELECT ' . plant('in clear'), connstr => "$member sslmode=disable");
my ($traffic, $dropped) = $capture->stop;

sub is_visible { return grep { index($traffic, $_) >= 0 } $_[0], unpack 'H*', $_[0]; }

cmp_ok(length $traffic, '>', 20 * 2**20, 'the recording is large enough to hold a base backup');
is($dropped, 0, 'it lacks no packet');
ok(is_visible($planted{'in clear'}), 'it shows what a client sends without TLS');
ok(!is_visible($secret{$_}), "it does not show $_") for sort keys %secret;
ok(!is_visible('quorum_member'), 'it does not show a login of a member');

done_testing();
