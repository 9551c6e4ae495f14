# Every way to end a transaction, against everything that a client can observe afterwards.
#
# Set-up: max_prepared_transactions, for the endings in two phases.
# Set-up: quorum.election_timeout, so that the origin keeps the lead while the other member is paused.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

# With two members, one that is paused keeps every verdict back.
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "max_prepared_transactions = 5\nquorum.election_timeout = 20s")->found;
my ($origin, $other) = $c->nodes;
my ($client, $admin, $rival) = map { WireClient->new($_) } $origin, $origin, $other;
my $row = 0;
my $CLIENTS = ': *';    # they have no application_name

$c->ddl(q{
	CREATE TABLE t (id int PRIMARY KEY, mine int DEFAULT 0, theirs int DEFAULT 0);
	INSERT INTO t SELECT generate_series(0, 100);
	CREATE TABLE child (t int REFERENCES t DEFERRABLE INITIALLY DEFERRED, filler text);
	CREATE FUNCTION careless() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		UPDATE t SET mine = mine + 1 WHERE id = NEW.id;
		PERFORM pg_sleep(600) FROM t WHERE id = NEW.id AND theirs = 0;
		RETURN NULL;
	EXCEPTION WHEN OTHERS OR query_canceled THEN
		RETURN NULL;
	END $$});

sub value { return $_[0]->run($_[1]) =~ /\[(.*)\]/ ? $1 : die "$_[1]: $_[0]{error}"; }
sub run { return (map { $client->run($_) } @_)[-1]; }
sub change { return "UPDATE t SET mine = mine + 1 WHERE id = $row"; }
sub keyed { return "SET LOCAL quorum.idempotency_key = 'row $row'; " . change(); }
sub block { return 'BEGIN; ' . change(); }
sub prepared { return block(), "PREPARE TRANSACTION 'p'"; }
sub rival_changes { $rival->run("UPDATE t SET theirs = theirs + 1 WHERE id = $_[0]") =~ /UPDATE_1/ or die $rival->{error}; }
sub await { my ($sql) = @_; $c->wait_until($sql, sub { value($admin, "SELECT $sql") eq 't' }); }
sub await_client { await("EXISTS (SELECT FROM pg_stat_activity WHERE $_[0] AND pid = " . $client->pid . ')'); }
sub signal { $admin->run("SELECT pg_$_[0]_backend(" . $client->pid . ')'); }
sub status { return value($admin, "SELECT $_[0] FROM quorum.status"); }

sub hold_apply
{
	$c->hold_at($origin, 'apply-row', '*: t 1');
	rival_changes(0);
	$c->wait_held_at($origin, 'apply-row');
}

# --- circumstances; each returns the replies to the last statement ---

sub refused
{
	my $refused = value($admin, 'SELECT conflicts FROM quorum.stat_replication');
	my $last = pop;

	hold_apply();
	rival_changes($row);
	run(@_);
	$client->post(simple($last));
	await("conflicts > $refused FROM quorum.stat_replication");
	$c->release_at($origin, 'apply-row');
	return $client->replies;
}

sub lost_while_idle
{
	run(block());
	rival_changes($row);
	$c->settle;
	return run(@_);
}

sub lost_while_sleeping
{
	$client->post(simple(shift));
	await_client("wait_event = 'PgSleep'");
	rival_changes($row);
	return ($client->replies, run(@_))[-1];
}

sub caught_in_trigger
{
	run('CREATE TEMP TABLE scratch (id int); CREATE TRIGGER careless AFTER INSERT ON scratch FOR EACH ROW EXECUTE FUNCTION careless()');
	return lost_while_sleeping(shift =~ s/ROW/$row/r, @_);
}

# The wait ends by a signal, or else by a timeout.
sub before_verdict
{
	my ($signal, $sql) = @_;

	$c->settle;
	my $last = status('last_index');
	$c->pause($other);
	$client->post(simple($sql));
	await("last_index > $last FROM quorum.status");
	signal($signal) if $signal;
	my $replies = $client->replies;
	$c->resume($other);
	await("commit_index > $last FROM quorum.status");
	return $replies;
}

sub after_verdict
{
	my ($signal, $sql) = @_;

	hold_apply();
	my $last = value($rival, 'SELECT commit_index FROM quorum.status');
	$client->post(simple($sql));
	await("commit_index > $last FROM quorum.status");
	signal($signal) if $signal;
	my $replies = $client->replies;
	$c->release_at($origin, 'apply-row');
	return $replies;
}

# PostgreSQL looks for a pending cancel when it logs the duration, after the command tag.
sub canceled_too_late
{
	my $last = pop;

	run('SET log_duration = on', @_);
	$c->hold_at($origin, 'verdict', $CLIENTS);
	$client->post(simple($last));
	$c->wait_held_at($origin, 'verdict');
	signal('cancel');
	$c->release_at($origin, 'verdict');
	return $client->replies;
}

# The other member does not apply the commit, for which the write level waits.
sub canceled_after_commit
{
	$c->settle;
	$c->hold_at($other, 'apply-row', '*: t 1');
	run('SET quorum.write_consistency = applied_all');
	$client->post(simple(shift));
	await("mine > 0 FROM t WHERE id = $row");
	signal('cancel');
	my $replies = $client->replies;
	$c->release_at($other, 'apply-row');
	return $replies;
}

# --- the matrix ---

# How often the change counts; the status of last_xact_id(); whether transaction_hlc() and the causal token have moved.
my %outcomes = (
	committed => { rows => 1, status => 'committed', timestamp => 'new', token => 'new' },
	empty => { rows => 0, status => 'committed', timestamp => 'new', token => 'new' },
	unproposed => { rows => 0, status => 'same id', timestamp => 'same', token => 'same' },
	refused => { rows => 0, status => 'aborted', timestamp => 'same', token => 'same' },
	in_doubt => { rows => 1, status => 'committed', timestamp => 'same', token => 'same' },
	decided => { rows => 1, status => 'committed', timestamp => 'same', token => 'new' },
	prepared => { rows => 0, status => 'no id', timestamp => 'same', token => 'new', prepared => 1 },
	rolled_back => { rows => 0, status => 'aborted', timestamp => 'same', token => 'new' },
	disconnected => { rows => 1 });

my ($PREPARE, $FINISH, $UNDO) = map { "$_ 'p'" } 'PREPARE TRANSACTION', 'COMMIT PREPARED', 'ROLLBACK PREPARED';
my $CAUGHT = 'INSERT INTO scratch VALUES (ROW)';

# What; how; the client's error or last command tag; the outcome, and what differs from that.
my @endings = (
	[ 'a plain read', sub { run('TABLE t LIMIT 1') }, 'SELECT_1', 'unproposed' ],
	[ 'a lone read', sub { $client->post(bound('TABLE t LIMIT 1'), SYNC)->replies }, 'SELECT_1', 'unproposed' ],
	[ 'a lone read that fails', sub { $client->post(bound('SELECT 1 / id FROM t'), SYNC)->replies }, '22012', 'unproposed' ],
	[ 'a statement', sub { run(change()) }, 'UPDATE_1', 'committed' ],
	[ 'a pipeline', sub { $client->post(bound('SELECT 1'), bound(change()), SYNC)->replies }, 'UPDATE_1', 'committed' ],
	[ 'COMMIT', sub { run(block(), 'COMMIT') }, 'COMMIT', 'committed' ],
	[ 'COMMIT AND CHAIN', sub { run(block(), 'COMMIT AND CHAIN', change(), 'ROLLBACK') }, 'ROLLBACK', 'committed' ],
	[ 'COMMIT in a procedure', sub { run("DO 'BEGIN @{[ change() ]}; COMMIT; PERFORM 1 / 0; END'") }, '22012', 'committed' ],
	[ 'COMMIT with a schema statement', sub { run(block(), 'ALTER TABLE t ADD a int', 'COMMIT') }, 'COMMIT', 'committed' ],
	[ 'COMMIT in chunks', sub { run(q(SET quorum.max_entry_size = '64kB'), block(),
		'INSERT INTO child SELECT NULL, md5(g::text) FROM generate_series(1, 5000) g', 'COMMIT') }, 'COMMIT', 'committed' ],
	[ 'COMMIT with only an id', sub { run('SELECT quorum.current_xact_id()') }, 'SELECT_1', 'empty' ],
	[ 'a duplicate', sub { run((q(SET quorum.idempotency_key = 'k'), change()) x 2) }, 'UPDATE_0',
		'committed', duplicate => 't' ],
	[ 'ROLLBACK', sub { run(block(), 'ROLLBACK') }, 'ROLLBACK', 'unproposed' ],
	[ 'ROLLBACK of a schema statement', sub { run(block(), 'ALTER TABLE t ADD b int', 'ROLLBACK') }, 'ROLLBACK', 'unproposed' ],
	[ 'ROLLBACK TO', sub { run('BEGIN; SAVEPOINT s', change(), 'ROLLBACK TO s; COMMIT') }, 'COMMIT', 'unproposed' ],
	[ 'COMMIT after an error', sub { run(block(), 'SELECT 1 / 0', 'COMMIT') }, 'ROLLBACK', 'unproposed' ],
	[ 'a deferred constraint', sub { run(block(), 'INSERT INTO child VALUES (-1)', 'COMMIT') }, '23503', 'unproposed' ],
	[ 'termination in a block', sub { run(block()); signal('terminate'); $client->replies }, '57P01', 'disconnected', rows => 0 ],
	[ 'an abort by xact_status', sub { $admin->run("SELECT quorum.xact_status('" . value($client, block() . ' RETURNING quorum.current_xact_id()') . "', true)");
		run('COMMIT') }, '40001', 'refused' ],

	[ 'a refusal', sub { refused(block(), 'COMMIT') }, '40001', 'refused' ],
	[ 'a refusal and a replay', sub { refused(change()) }, 'UPDATE_1', 'committed' ],
	[ 'a loss while idle', sub { lost_while_idle('COMMIT') }, '40001', 'unproposed' ],
	[ 'a loss while idle, and a replay', sub { run('SET quorum.replay = transaction'); lost_while_idle('COMMIT') }, 'COMMIT', 'committed' ],
	[ 'a loss in a savepoint', sub { run('BEGIN; SAVEPOINT s', change()); lost_while_sleeping('SELECT pg_sleep(600)', 'ROLLBACK TO s', 'COMMIT') },
		'40001', 'unproposed' ],
	[ 'a loss that a trigger catches', sub { run('SET quorum.replay = off'); caught_in_trigger($CAUGHT) }, '40001', 'unproposed' ],
	[ 'a caught loss in a block', sub { caught_in_trigger("BEGIN; $CAUGHT", 'COMMIT') }, '40001', 'unproposed' ],
	[ 'a caught loss and a replay', sub { caught_in_trigger($CAUGHT) }, 'INSERT_0_1', 'committed' ],
	[ 'a loss that is caught as a cancel', sub { run('SET quorum.replay = off'); caught_in_trigger("DO 'BEGIN $CAUGHT; END'") }, '40001', 'unproposed' ],

	[ 'a cancel before the verdict', sub { before_verdict('cancel', change()) }, '08007',
		'disconnected' ],
	[ 'the same with a key', sub { before_verdict('cancel', keyed()) }, '40003', 'in_doubt' ],
	[ 'termination before the verdict', sub { before_verdict('terminate', change()) }, '08007',
		'disconnected' ],
	[ 'a cancel after the verdict', sub { after_verdict('cancel', change()) }, '08007',
		'disconnected' ],
	[ 'that cancel with a key', sub { after_verdict('cancel', keyed()) }, '40003', 'decided' ],
	[ 'a cancel that comes too late', sub { canceled_too_late(change()) }, 'UPDATE_1', 'committed' ],
	[ 'one that comes too late for COMMIT', sub { canceled_too_late(block(), 'COMMIT') }, 'COMMIT', 'committed' ],
	[ 'one that stops a procedure after its COMMIT', sub { canceled_too_late("DO 'BEGIN @{[ change() ]}; COMMIT; PERFORM pg_sleep(600); END'") },
		'57014', 'committed' ],
	[ 'or in the wait of its write level', sub { canceled_after_commit("DO 'BEGIN @{[ change() ]}; COMMIT; PERFORM pg_sleep(600); END'") },
		'57014', 'committed' ],
	[ 'termination after the verdict', sub { after_verdict('terminate', change()) }, '08007',
		'disconnected' ],
	[ 'an error after the verdict', sub { run('SET quorum.debug_fail_decided = on', change()) },
		'08007', 'disconnected' ],
	[ 'that error with a key', sub { run('SET quorum.debug_fail_decided = on', keyed()) },
		'40003', 'decided' ],

	[ 'PREPARE', sub { run(prepared()) }, 'PREPARE_TRANSACTION', 'prepared' ],
	[ 'a refusal of PREPARE', sub { refused(prepared()) }, '40001', 'refused' ],
	[ 'PREPARE after a loss', sub { lost_while_idle($PREPARE) }, '40001', 'unproposed' ],
	[ 'a cancel of PREPARE', sub { run(block()); before_verdict('cancel', $PREPARE) }, '08007',
		'disconnected', rows => 0, prepared => 1 ],
	[ 'of PREPARE with a key', sub { run('BEGIN; ' . keyed()); before_verdict('cancel', $PREPARE) },
		'40003', 'prepared', token => 'same' ],
	[ 'of that after the verdict', sub {
		run('SET quorum.commit_timeout = 0', 'BEGIN; ' . keyed());
		after_verdict('cancel', $PREPARE);
	}, '40003', 'prepared' ],
	[ 'one that comes too late for PREPARE', sub { canceled_too_late(block(), $PREPARE) }, 'PREPARE_TRANSACTION', 'prepared' ],
	[ 'termination of PREPARE', sub { run(block()); after_verdict('terminate', $PREPARE) }, '08007',
		'disconnected', rows => 0, prepared => 1 ],
	[ 'COMMIT PREPARED', sub { run(prepared(), $FINISH) }, 'COMMIT_PREPARED', 'committed' ],
	[ 'ROLLBACK PREPARED', sub { run(prepared(), $UNDO) }, 'ROLLBACK_PREPARED', 'rolled_back' ],
	[ "COMMIT PREPARED of another member's", sub { $rival->run($_) for prepared(); run($FINISH) }, 'COMMIT_PREPARED', 'committed' ],
	[ "ROLLBACK PREPARED of another member's", sub { $rival->run($_) for prepared(); run($UNDO) }, 'ROLLBACK_PREPARED', 'rolled_back' ],
	[ 'a decision that comes second', sub { run(prepared()); $rival->run($UNDO); run($FINISH) }, '42704', 'prepared', prepared => 0 ],
	[ 'a cancel of COMMIT PREPARED', sub { run(prepared()); after_verdict('cancel', $FINISH) }, 'COMMIT_PREPARED', 'committed' ],
	[ 'termination of COMMIT PREPARED',
		sub { run(prepared()); after_verdict('terminate', $FINISH) }, '08007', 'disconnected' ]);

my $TIMEOUT = q(SET transaction_timeout = '2s');
push @endings,
  [ 'transaction_timeout before the verdict', sub { run($TIMEOUT); before_verdict('', change()) },
	'08007', 'disconnected' ],
  [ 'transaction_timeout after the verdict', sub { run($TIMEOUT); after_verdict('', change()) },
	'08007', 'disconnected' ],
  [ 'transaction_timeout in COMMIT PREPARED',
	sub { run(prepared(), $TIMEOUT); before_verdict('', $FINISH) }, '08007', 'disconnected' ]
  if $origin->pg_version >= 17;

# --- the observations ---

sub session_state
{
	my %state;

	@state{qw(id timestamp token duplicate)} = split /\|/,
	  value($client, 'SELECT quorum.last_xact_id(), quorum.transaction_hlc(), quorum.current_token(), quorum.transaction_was_duplicate()');
	return \%state;
}

sub on_both { my %seen = map { value($_, $_[0]) => 1 } $admin, $rival; return join ' and ', sort keys %seen; }

sub seen_in_session
{
	my ($before, $replies) = @_;
	my $after = session_state();

	run('DISCARD ALL');
	return (
		(map { $_ => $after->{$_} eq $before->{$_} ? 'same' : 'new' } qw(timestamp token)),
		status => $after->{id} eq '' ? 'no id' : $after->{id} eq $before->{id} ? 'same id' : on_both("SELECT quorum.xact_status('$after->{id}')"),
		duplicate => $after->{duplicate},
		ready => $replies =~ s/.*ready://r,
		discarded => join('|', @{ session_state() }{qw(id timestamp duplicate)}),
		next_error => run('SELECT 1 / 0'));
}

for my $ending (@endings)
{
	my ($what, $code, $reply, $outcome, %differences) = @$ending;
	my %wanted = (reply => $reply, prepared => 0, next_commit => 'UPDATE_1 ready:I', %{ $outcomes{$outcome} }, %differences);

	# An earlier commit, which must not be taken for this one.
	$row++;
	run("UPDATE t SET mine = 0 WHERE id = $row");
	$c->settle;
	my $before = session_state();
	my $replies = $code->();
	my %seen = (reply => $replies =~ /error:(\w+)/ || $replies =~ /(\S+) ready/ ? $1 : $replies);

	$c->settle;
	$seen{rows} = on_both("SELECT mine FROM t WHERE id = $row");
	$seen{prepared} = on_both('SELECT count(*) FROM pg_prepared_xacts');
	if ($outcome eq 'disconnected')
	{
		$client = WireClient->new($origin);
	}
	else
	{
		%seen = (%seen, seen_in_session($before, $replies));
		%wanted = (duplicate => 'f', ready => 'I', discarded => '||f', next_error => 'error:22012 ready:I', %wanted);
	}

	# No lock is left on either member.
	$rival->run($UNDO) if $seen{prepared};
	rival_changes($row);
	$seen{next_commit} = run(change());
	is(join(', ', map { "$_ $seen{$_}" } sort keys %seen), join(', ', map { "$_ $wanted{$_}" } sort keys %wanted), $what);
}

# --- COMMIT behind that of a transaction that has claimed another table ---

$c->ddl('CREATE TABLE bulk (id int PRIMARY KEY)');
my ($loader, $hurried) = map { WireClient->new($origin) } 1, 2;

$loader->run(q(SET quorum.commit_timeout = 0; SET quorum.max_entry_size = '64kB'; BEGIN; INSERT INTO bulk SELECT generate_series(1, 6000)));
$c->hold_at($origin, 'verdict', $CLIENTS);
$loader->post(simple('COMMIT'));
$c->wait_held_at($origin, 'verdict');
$client->post(simple(q(SET lock_timeout = '1ms'; ) . change()));
await(q(EXISTS (SELECT FROM pg_locks WHERE NOT granted AND waitstart < clock_timestamp() - interval '10ms')));
$hurried->post(simple(q(SET quorum.commit_timeout = '50ms'; UPDATE t SET mine = 1 WHERE id = 0)));
ok(QuorumCluster::poll(sub { $c->held_at($origin, 'verdict') == 2 }), 'quorum.commit_timeout ends the wait behind a claimant');
$c->release_at($origin, 'verdict');
$hurried->replies;
is($loader->replies . ' ' . $client->replies, 'COMMIT ready:I SET UPDATE_1 ready:I', 'lock_timeout does not');

$c->settle;
$c->tables_equal('t', 'the members agree');

done_testing();
