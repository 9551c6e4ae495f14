# Leadership handed around, members that leave or change their address, tokens
# that are asked about, a Raft worker that is ended alone: with writes going on.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my $n = 0;

sub write_on
{
	my ($node, $what) = @_;
	my ($state, undef, $err) = $c->try_sql($node, 'INSERT INTO t VALUES (' . ++$n . ')');

	is($state, '', "$what: a write succeeds on " . $node->name) or diag($err);
}

sub outcome
{
	my ($node, $token) = @_;

	return $node->safe_psql($db, "SELECT quorum.xact_status('$token')");
}

$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY)');
write_on($_, 'to begin with') for $c->nodes;

# --- leadership ---

for my $from ($c->nodes)
{
	for my $to ($c->nodes)
	{
		$from->safe_psql($db, sprintf "SELECT quorum.transfer_leadership('%s')", $to->name);
		is($c->ask($to, 'SELECT role FROM quorum.status'), 'leader',
			sprintf 'asked on %s: %s leads when the call returns', $from->name, $to->name);
	}
}
for my $from ($c->nodes)
{
	my $leader = $c->wait_for_leader;
	$from->safe_psql($db, 'SELECT quorum.transfer_leadership()');
	isnt($c->wait_for_leader->name, $leader->name, 'asked on ' . $from->name . ': another one leads');
}
$c->fails_with($_, q(SELECT quorum.transfer_leadership('nobody')), '42704', qr/nobody/,
	'no leadership for nobody, asked on ' . $_->name)
  for $c->nodes;

# under load, no client sees it
$c->ddl($QuorumCluster::LOAD_SCHEMA);
my $load = $c->start_load(clients => 6, mode => 'insert');
$c->wait_until('the load runs', sub { $c->acknowledged($load) > 100 });
for my $round (1 .. 6)
{
	my $done = $c->acknowledged($load);
	$c->node(1)->safe_psql($db, 'SELECT quorum.transfer_leadership()');
	$c->wait_until('the load goes on', sub { $c->acknowledged($load) > $done + 20 });
}
# a worker that is ended alone is started again, and takes up what was in flight
for my $node ($c->nodes)
{
	my $done = $c->acknowledged($load);
	my $pid = $c->ask($node, q(SELECT pid FROM pg_stat_activity WHERE backend_type LIKE '%quorum raft%'));
	$node->safe_psql($db, "SELECT pg_terminate_backend($pid)");
	$c->wait_until('a new Raft worker on ' . $node->name,
		sub { my $new = $c->ask($node, q(SELECT pid FROM pg_stat_activity WHERE backend_type LIKE '%quorum raft%'));
			return $new ne '' && $new ne $pid; });
	$c->wait_until('the load goes on', sub { $c->acknowledged($load) > $done + 20 });
}
my $ops = $c->stop_load($load);
my %errors;
for my $op (values %$ops)
{
	$errors{ $op->{state} }++ if $op->{verdict} ne 'A' && $op->{state} !~ /^(?:40001|open)$/;
}
is_deeply(\%errors, {}, 'no client saw any of it');

# also a commit that waits in the mailbox for a leader
{
	my ($node) = $c->others($c->wait_for_leader);
	my @others = $c->others($node);
	my $session = $c->session($node);

	$session->query(q(SET quorum.commit_timeout = '2min'; BEGIN; INSERT INTO load VALUES (0, 0, 0, 0, ''); DELETE FROM load WHERE run = 0));
	$c->kill9(@others);
	$c->wait_until('no leader', sub { $c->ask($node, 'SELECT leader IS NULL FROM quorum.status') eq 't' });
	$session->query_until(qr/started/, "\\echo started\nCOMMIT;\n");
	$c->wait_until('it waits', sub { $c->ask($node, 'SELECT count(*) FROM quorum.waits WHERE query ~ $$^COMMIT$$') });
	$node->safe_psql($db, q(SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE backend_type LIKE '%quorum raft%'));
	$c->restart(@others);
	is($session->query('\echo :SQLSTATE'), '00000', 'a commit that the former worker had left in the mailbox');
	$session->quit;
}
$c->settle;
$c->tables_equal([ 't', 'load' ], 'all equal');

# --- transaction ids ---

my $token = $c->node(2)->safe_psql($db, q(BEGIN; INSERT INTO t VALUES (-1); SELECT quorum.current_xact_id(); COMMIT));
is(outcome($_, $token), 'committed', 'of a committed transaction, asked on ' . $_->name) for $c->nodes;
my ($origin, $boot, $counter) = split /-/, $c->node(2)->safe_psql($db,
	q(BEGIN; INSERT INTO t VALUES (-2); SELECT quorum.current_xact_id(); ROLLBACK));
is(outcome($_, "$origin-$boot-$counter"), 'aborted', 'of one that was rolled back, asked on ' . $_->name)
  for $c->nodes;
$counter += 1_000_000;
is(outcome($_, "$origin-$boot-$counter"), 'unknown', 'of one that was never given out, asked on ' . $_->name)
  for $c->nodes;
$c->node(2)->safe_psql($db, 'DELETE FROM t WHERE id < 0');
# while it is open in a session, a question changes nothing, whoever asks
$c->node(1)->safe_psql($db, 'CREATE ROLE stranger');
my $idle = $c->node(2)->background_psql($db, on_error_stop => 0);
my $idle_id = $idle->query('BEGIN; INSERT INTO t VALUES (-3); SELECT quorum.current_xact_id();');
$idle_id =~ s/.*?(\d+-\d+-\d+).*/$1/s;
is(outcome($_, $idle_id), 'in progress', 'of an open one, asked on ' . $_->name) for $c->nodes;
$c->fails_with($c->node(1), "SET ROLE stranger; SELECT quorum.xact_status('$idle_id', decide => true)", '42501',
	qr/permission denied to abort/, 'another role cannot abort it');
$idle->query('COMMIT;');
is(outcome($c->node(1), $idle_id), 'committed', 'so it commits');
$idle_id = $idle->query('BEGIN; INSERT INTO t VALUES (-4); SELECT quorum.current_xact_id();');
$idle_id =~ s/.*?(\d+-\d+-\d+).*/$1/s;
is($c->node(3)->safe_psql($db, "SELECT quorum.xact_status('$idle_id', decide => true)"), 'aborted', 'its own role can');
$idle->query('COMMIT;');
$idle->quit;
is($c->node(2)->safe_psql($db, 'SELECT count(*) FROM t WHERE id = -4'), '0', 'and it never commits');
$c->node(2)->safe_psql($db, 'DELETE FROM t WHERE id < 0');
# while its COMMIT waits
my $follower = ($c->others($c->wait_for_leader))[0];
my @rest = $c->others($follower);
$c->settle;
$c->pause($_) for @rest;
my $open = $follower->background_psql($db, on_error_stop => 0);
my $open_token = $open->query('BEGIN; INSERT INTO t VALUES (' . ++$n . '); SELECT quorum.current_xact_id();');
$open_token =~ s/.*?(\d+-\d+-\d+).*/$1/s;
$open->query_until(qr/begun/, "\\echo begun\nCOMMIT;\n\\echo ended\n");
is(outcome($follower, $open_token), 'in progress', 'of one that waits for the majority');
$c->resume($_) for @rest;
$c->wait_until('it is through', sub { outcome($follower, $open_token) eq 'committed' });
$open->quit;
# of a server that cannot be reached: only who may abort it gets the final word
$c->node(1)->safe_psql($db, 'CREATE ROLE app LOGIN; CREATE ROLE colleague IN ROLE app; GRANT ALL ON t TO app');
$c->settle;
my ($gone, $asked) = $c->others($c->wait_for_leader);
$idle = $gone->background_psql($db, on_error_stop => 0, extra_params => [ '-U', 'app' ]);
$idle_id = $idle->query('BEGIN; INSERT INTO t VALUES (-5); SELECT quorum.current_xact_id();');
$idle_id =~ s/.*?(\d+-\d+-\d+-\w+).*/$1/s;
$c->kill9($gone);
eval { $idle->quit };
$c->wait_until('it is missed', sub { $c->ask($asked, sprintf q(SELECT reachable FROM quorum.members WHERE node_name = '%s'), $gone->name) eq 'f' });
my $as = sub { $c->ask($asked, "SET ROLE $_[0]; SELECT quorum.xact_status('$_[1]')") };
is($as->('stranger', $idle_id), 'in progress', 'of an unreachable server: a stranger decides nothing');
is($as->('app', $idle_id =~ s/-\w+$//r), 'in progress', 'nor does the role, with an id that is no proof');
is($as->('colleague', $idle_id), 'aborted', 'a member of its role does');
is($as->('stranger', $idle_id), 'aborted', 'and then everybody hears it');
$c->restart($gone);
$c->settle;

# --- another address ---

my $moved = ($c->others($c->wait_for_leader))[0];
my $port = PostgreSQL::Test::Cluster::get_free_port();
$moved->append_conf('postgresql.conf', "quorum.address = '127.0.0.1:$port'\n");
$moved->stop('fast');
$c->restart($moved);
for my $node ($c->nodes)
{
	$c->wait_until($node->name . ' knows the new address',
		sub { $c->ask($node, sprintf q(SELECT address FROM quorum.members WHERE node_name = '%s'), $moved->name)
				eq "127.0.0.1:$port" });
}
$c->settle;
write_on($moved, 'at the new address');

# --- leaving ---

$c->settle;
my $leader = $c->wait_for_leader;
my ($second, $third) = $c->others($leader);
$second->safe_psql($db, sprintf "SELECT quorum.remove_member('%s')", $leader->name);
$c->wait_until('the removed leader knows it',
	sub { $c->ask($leader, 'SELECT role FROM quorum.status') eq 'removed' });
$c->comes_to_be($second, 'SELECT count(*) FROM quorum.members', '2', 'two members are left');
$c->wait_for_leader($second, $third);
write_on($_, 'after the leader was removed') for $second, $third;
is(($c->try_sql($leader, 'INSERT INTO t VALUES (-9)'))[0], '25006', 'the removed one cannot write');
cmp_ok($leader->safe_psql($db, 'SELECT count(*) FROM t'), '>', 0, 'and can be read');
$leader->restart;
$c->wait_until('it knows after a restart, too',
	sub { $c->ask($leader, 'SELECT role FROM quorum.status') eq 'removed' });
$third->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->wait_until('who left knows it',
	sub { $c->ask($third, 'SELECT role FROM quorum.status') eq 'removed' });
$c->wait_for_leader($second);
write_on($second, 'alone');
isnt(($c->try_sql($second, sprintf q(SELECT quorum.remove_member('%s')), $second->name))[0], '', 'the last member cannot be removed');
write_on($second, 'still');

for my $node ($c->nodes)
{
	unlike(slurp_file($node->logfile), qr/PANIC|TRAP:|was terminated by signal/,
		$node->name . ' logged no crash');
}

done_testing();
