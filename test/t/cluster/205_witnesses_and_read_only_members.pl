# Two data members, a witness and two read-only members: what each does and refuses,
# what the loss of one leads to, and which member leads.
#
# Set-up: quorum.peers, quorum.secret_file, quorum.member_kind, to form a cluster that has a witness.
# Set-up: no add_database(), since the servers call it.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: quorum.http_address, to ask for readiness.
# Set-up: quorum.node_name, for a server that replaces another.
# Set-up: replicate_ddl = off, for a role on the witness.
# Set-up: max_prepared_transactions, for a transaction that passes through the witness.
use strict;
use warnings;

use File::Path qw(rmtree);
use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $c = QuorumCluster->new(nodes => 0, conf => "quorum.secret_file = '$secret'\nquorum.max_log_size = '16MB'\nmax_prepared_transactions = 2\n");
my %http = map { $_ => '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } qw(w r1);
my ($w, $east, $west, $r1, $r2) =
  map { $c->add_node(name => $_, conf => $http{$_} && "quorum.http_address = '$http{$_}'\n") } qw(w east west r1 r2);
my $KINDS = q(SELECT string_agg(concat_ws(':', node_name, kind, is_voter, priority, zone), ' ' ORDER BY node_name) FROM quorum.members);
my $LEADER = 'SELECT leader FROM quorum.status';

sub http
{
	my ($node, $path) = @_;
	my $answer = HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://$http{ $node->name }$path");

	return "$answer->{status} " . $answer->{content} =~ s/\n//r;
}

# From a server's last start until it led, by its log.
sub seconds_to_lead
{
	my ($started) = slurp_file($_[0]->logfile) =~ /.*^([^\n]*of the cluster starts.*)/ms;
	my ($from, $to) = map { /^\S+ (\d+):(\d+):([\d.]+)/ && ($1 * 60 + $2) * 60 + $3 } grep { /cluster starts|this member leads/ } split /\n/, $started;

	return sprintf '%.1f', $to - $from;
}

sub segments { return glob $_[0]->data_dir . '/pg_quorum/log/log-*'; }
sub health { return "SELECT state, detail FROM quorum.health WHERE check_name = '$_[0]'"; }

# Until that member's log no longer has the segments that it has now.
sub outgrow_log
{
	my ($node) = @_;
	my @before = segments($node);

	$c->wait_until('the log is cut', sub {
		$node->safe_psql($db, q(INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;) x 4);
		return !grep { -e } @before;
	}, 3 * $QuorumCluster::PATIENCE_S);
}

# --- forming and joining ---

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
$_->append_conf('postgresql.conf', sprintf "quorum.peers = '%s'\n", join ', ', map { $c->address($_) } $w, $east, $west) for $w, $east, $west;
$w->append_conf('postgresql.conf', "quorum.member_kind = witness\n");
$_->start for $c->nodes;
$c->comes_to_be($east, $KINDS, 'east:data:t:0 w:witness:t:0 west:data:t:0', 'a cluster forms although a witness is first in the list');
$c->wait_until('it takes writes', sub { $c->ask($east, 'SHOW transaction_read_only') eq 'off' });
$east->safe_psql($db, qq($QuorumCluster::LOAD_SCHEMA
	INSERT INTO load_counter SELECT g, 0 FROM generate_series(0, 99) g;
	CREATE ROLE app LOGIN;
	CREATE TABLE item (id serial PRIMARY KEY, note text);
	CREATE TABLE filler (body text);
	ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
	CREATE TABLE cart (id int PRIMARY KEY, note text);
	SELECT quorum.add_table('cart', asynchronous => true);
	INSERT INTO item (note) VALUES ('first')));

$r1->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my $join = sprintf "SELECT quorum.join_cluster('%s', kind => '%%s')", $c->address($w);
$c->fails_with($r1, sprintf($join, 'arbiter'), '22023', qr/Valid kinds are/, 'an unknown kind is refused');
is($r1->safe_psql($db, sprintf($join, 'read_only') . '; SELECT note FROM item'), "\nfirst", 'a read-only member joins through the witness');
like((run_command([ 'pg_quorum', '-d', $r2->connstr($db), 'join', '--kind', 'read_only', $east->connstr($db) ]))[0],
	qr/r2 .*\(read_only\).* w .*\(witness\)/s, 'another one joins by the command, which shows the kinds');

# --- what clients are told ---

is($c->ask($w, q(SELECT count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace)), '0', 'the witness has no tables');
$c->fails_with($w, 'TABLE item', '42P01', qr/HINT:  This member is a witness/, 'and says so');
$c->fails_with($w, 'CREATE TABLE t ()', '25006', qr/is a witness/, 'it refuses schema statements');
$c->fails_with($w, "SELECT quorum.$_", '55000', qr/is a witness/, "it refuses $_") for "advisory_lock('k')", "register_get('k')", 'verify()';
$c->fails_with($w, 'SELECT quorum.force_new_cluster()', '55000', qr/witness cannot begin/, 'it cannot be forced to go on alone');
command_fails_like([ 'pg_dump', '-d', $w->connstr($db) ], qr/is a witness/, 'a dump of it fails');
like(($w->psql($db, 'SELECT', extra_params => [ '-U', 'app' ]))[2], qr/this member is a witness/, 'a role of the cluster learns why it cannot log in');
is((run_command([ 'psql', '-XAt', '-c', 'SHOW quorum.node_name', '-d', sprintf 'host=%s port=%d,%d dbname=%s user=app',
	$w->host . ',' . $west->host, $w->port, $west->port, $db ]))[0], 'west', 'and libpq goes on to the next host');
is($w->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE; SET quorum.replicate_ddl = off; CREATE ROLE watcher LOGIN')
	  . $w->safe_psql($db, 'SELECT count(*) FROM quorum.members', extra_params => [ '-U', 'watcher' ]), '5', 'a role of its own can watch it');
is(http($w, $_), '503 this member is a witness', "$_ of the witness") for '/ready', '/readable';
like(http($w, '/health'), qr/^200 /, 'it is healthy');

$c->fails_with($r1, $_, '25006', qr/this member is read-only/, "a read-only member refuses $_")
  for 'INSERT INTO item VALUES (0)', 'INSERT INTO cart VALUES (0)', 'TRUNCATE item', 'ALTER TABLE item ADD x int', 'CREATE ROLE x',
  "SELECT nextval('item_id_seq')", "SELECT quorum.register_set('k', '1')", "SELECT quorum.remove_table('item')", 'SELECT lo_create(0)';
is($c->ask($_, 'SHOW transaction_read_only'), 'on', 'drivers see ' . $_->name . ' as read-only') for $w, $r1;
is(http($r1, '/ready') . ', ' . http($r1, '/readable'), '503 this member is read-only, 200 ready', 'and so do load balancers');
is($c->ask($r1, "SELECT version FROM quorum.register_get('k')"), '0', 'it reads registers');
my $token = $east->safe_psql($db, "INSERT INTO item (note) VALUES ('second'); SELECT quorum.current_token()");
is($r1->safe_psql($db, "SET quorum.read_consistency = $_; SET quorum.causal_token = '$token'; SELECT count(*) FROM item"), '2', "it reads at level $_")
  for qw(causal strong bounded_staleness read_your_writes eventual);
is($r1->safe_psql($db, 'BEGIN ISOLATION LEVEL SERIALIZABLE; CREATE TEMP TABLE mine AS TABLE item; COMMIT; VACUUM ANALYZE item; SELECT count(*) FROM mine'),
	'2', 'temporary tables and maintenance work there');

# --- what asks all members leaves the witness out ---

is($c->ask($west, q(SELECT string_agg(DISTINCT node_name, ' ' ORDER BY node_name), bool_and(same) FROM quorum.verify())), 'east r1 r2 west|t',
	'the consistency check compares those that have tables');
$c->fails_with($east, "SELECT quorum.resync_table('item', 'w', 'west')", '42704', qr/witness does not count/, 'the witness is no source of a repair');
$west->safe_psql($db, "ALTER TABLE item ADD more int; INSERT INTO cart VALUES (1), (2); DELETE FROM cart WHERE id = 1");
$c->comes_to_be($east, 'SELECT (SELECT id FROM cart), count(*) FROM quorum.async_row', '2|0', 'tombstones of asynchronous tables do not wait for it');

# --- zones, and bad changes ---

is($c->ask($east, health('zones')), '', 'without zones there is no such check');
$r1->safe_psql($db, "SELECT quorum.alter_member('$_->[0]', zone => '$_->[1]')") for [qw(east one)], [qw(w one)], [qw(west two)], [qw(r1 two)], [qw(r2 two)];
is($c->ask($r1, health('zones')), 'warning|zone one has 2 of 3 voting members: its loss stops writes', 'health names a zone with a majority');
is($w->safe_psql($db, "SELECT quorum.alter_member('w', zone => 'three');" . health('zones')), "\nok|the loss of any one zone leaves a majority",
	'the witness at a third place ends that');
$c->fails_with($west, "SELECT quorum.$_->[0]", $_->[1], $_->[2], "$_->[0] is refused") for
  [ "alter_member('nobody', 1)", '42704' ], [ 'alter_member(NULL, 1)', '22004' ], [ "alter_member('east', -1)", '22023' ],
  [ "alter_member('east', zone => repeat('z', 64))", '22023' ], [ "alter_member('w', 1)", '55000', qr/no priority/ ],
  [ "alter_member('w', kind => 'data')", '55000', qr/new data directory/ ], [ "alter_member('r1', kind => 'witness')", '55000', qr/new data directory/ ],
  [ "transfer_leadership('w')", '55000', qr/kind witness/ ], [ "transfer_leadership('r1')", '55000', qr/kind read_only/ ];
$c->fails_with($west, "SET ROLE app; SELECT quorum.alter_member('west', 1)", '42501', undef, 'so is a role without rights');

# --- a commit that only the witness still has ---

$_->stop for $r1, $r2;
is(($c->try_sql($west, "SET quorum.write_consistency = applied_all; ALTER TABLE item DROP more; UPDATE item SET note = note"))[2], '',
	'nothing waits for read-only members that are down');
is($c->ask($west, "SELECT state FROM quorum.health WHERE check_name = 'quorum'"), 'ok', 'and the majority is not in danger');
$west->stop;
$c->comes_to_be($east, $LEADER, 'east', 'one data member and the witness are a majority');
my $lease = $east->safe_psql($db, "SELECT quorum.lease_open('1 hour')");
$east->safe_psql($db, "SELECT quorum.register_set('k', '7'); SELECT quorum.advisory_lock('held', '$lease'::uuid)");
my @kept = segments($w);
outgrow_log($east);
$east->safe_psql($db, "INSERT INTO item (note) SELECT 'late' FROM generate_series(1, 101)");
$east->safe_psql($db, "BEGIN; UPDATE item SET note = 'prepared' WHERE note = 'first'; PREPARE TRANSACTION 'open'");
is(scalar(grep { !-e } @kept), 0, 'the witness keeps what only one data member has, beyond quorum.max_log_size');
$c->kill9($east);
$w->restart;
my $offset = -s $w->logfile;
$west->start;
$c->comes_to_be($west, $LEADER, 'west', 'the other data member comes back, and leads');
note('it led after ' . seconds_to_lead($west) . ' s');
ok($w->log_contains('this member leads the cluster', $offset), 'after the witness has');
$c->comes_to_be($west, "SELECT count(*) FROM item WHERE note = 'late'", '101', 'it has all that was acknowledged');
is($c->ask($west, "SELECT value, quorum.try_advisory_lock('held') IS NULL FROM quorum.register_get('k')"), '7|t', 'also registers and locks');
$c->comes_to_be($w, 'SELECT count(*) FROM quorum._prepared', '1', 'the witness knows which rows a prepared transaction holds');
is($west->safe_psql($db, "COMMIT PREPARED 'open'; SELECT count(*) FROM item WHERE note = 'prepared'"), '1', 'and that can be committed');

# --- priority ---

$west->safe_psql($db, "SELECT quorum.alter_member('east', priority => 10)");
my $load = $c->start_load(nodes => [$west], clients => 1, mode => 'insert');
$c->restart($east);
$c->comes_to_be($west, $LEADER, 'east', 'the preferred member leads after its return');
note('it led after ' . seconds_to_lead($east) . ' s');
my $done = $c->acknowledged($load);
$c->wait_until('the client goes on', sub { $c->acknowledged($load) > $done });
is(join(' ', map { $_->{state} } grep { $_->{verdict} ne 'A' } values %{ $c->stop_load($load) }), '', 'without an error for the client');
ok(QuorumCluster::poll(sub { !-e $kept[0] }), 'with both data members back, the witness lets go of its log');

# --- falling behind, and being replaced ---

$w->stop;
$east->safe_psql($db, "SELECT quorum.remove_member('r2'); SELECT quorum.advisory_lock('missed', '$lease'::uuid)");
outgrow_log($east);
$offset = -s $w->logfile;
$_->start for $w, $r1;
$c->settle;
ok($w->log_contains('completed table sync', $offset), 'a witness that fell behind catches up');
$c->tables_equal([qw(quorum.lock_grant quorum.lock_lease quorum.register_config)], 'with the state that it needs');
$c->tables_equal([qw(item cart load)], 'a read-only member catches up, too', $east, $west, $r1);

$w->stop('immediate');
$c->remove_node($w);
rmtree($w->data_dir);
$w = $c->add_node(name => 'new_w', conf => "quorum.node_name = 'w'\n");
$w->start;
$w->safe_psql($db, 'CREATE EXTENSION pg_quorum;' . $c->join_sql($east, replace => 1));
$c->comes_to_be($east, $KINDS, 'east:data:t:10:one r1:read_only:f:0:two w:witness:t:0:three west:data:t:0:two',
	'a server that replaces the witness takes its kind and zone');
is($c->ask($w, "SELECT to_regclass('item') IS NULL, count(*) FROM quorum.locks"), 't|2', 'it gets locks, and no tables');

# --- changing kinds ---

$west->safe_psql($db, "SELECT quorum.alter_member('east', kind => 'read_only')");
$c->comes_to_be($west, $LEADER, 'west', 'a leader that becomes read-only hands over');
$c->fails_with($east, 'DELETE FROM item', '25006', undef, 'and refuses writes');
is($c->ask($west, health('witnesses')), 'warning|only one voting member has tables', 'health warns of a single data member');
$c->fails_with($west, "SELECT quorum.$_", '55000', qr/last voting member/, "$_ of that one is refused")
  for "remove_member('west')", "alter_member('west', kind => 'read_only')";
$west->safe_psql($db, "SELECT quorum.alter_member('r1', kind => 'data')");
$c->comes_to_be($west, "SELECT is_voter FROM quorum.members WHERE node_name = 'r1'", 't', 'a read-only member becomes a voter');
is($c->ask($r1, "INSERT INTO item (note) VALUES ('r1') RETURNING note"), 'r1', 'and takes writes');

$west->safe_psql($db, "SELECT quorum.remove_member('w')");
$c->comes_to_be($w, 'SELECT role FROM quorum.status', 'removed', 'the witness is removed');
$w->restart;
$c->comes_to_be($w, 'SELECT role, applied_index > 0 FROM quorum.status', 'removed|t', 'and restarted');
$c->fails_with($w, $c->join_sql($west) =~ s/\)$/, kind => 'data')/r, '55000', qr/was a witness/, 'it cannot pass for a data member');

$_->stop('immediate') for $west, $r1, $w;
$c->poll_no_quorum($east);
$east->safe_psql($db, 'SELECT quorum.force_new_cluster()');
is($east->safe_psql($db, "DELETE FROM item; $KINDS"), 'east:data:t:10:one', 'a read-only member that is forced to go on becomes a data member');

done_testing();
