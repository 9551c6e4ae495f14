# An update of the extension locks tables that sessions and the apply worker use all the time
# (src/ddl/own_update.c). It commits at the first attempt, and no session fails for it.
#
# Set-up: quorum.max_apply_delay, quorum.max_member_lag, quorum.commit_timeout, so that a slow update is waited for.
use strict;
use warnings;

use List::Util qw(shuffle);
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
note 'seed ', srand($ENV{PGQ_SEED} // time);
my @uses = (
	q(PERFORM quorum.advisory_xact_lock(id)),
	q(PERFORM quorum.lease_close(quorum.lease_open('10 min'))),
	q(PERFORM quorum.start_saga(id, '{step}')),
	q(PERFORM FROM quorum.locks),
	q(PERFORM FROM quorum.status));

my $c = QuorumCluster->new(nodes => 2,
	conf => "quorum.max_apply_delay = '1h'\nquorum.max_member_lag = 0\nquorum.commit_timeout = '5min'\n");
my ($n1, $n2) = $c->nodes;

$c->found(version => QuorumCluster::last_release());
$c->ddl(q(CREATE TABLE t (id text PRIMARY KEY, session int);
	CREATE TABLE done (session int PRIMARY KEY);
	CREATE FUNCTION step(jsonb) RETURNS jsonb LANGUAGE sql RETURN $1; CREATE ROLE app));
my $UPDATE = 'ALTER EXTENSION pg_quorum UPDATE';

# No script leads back, so all updates but the last are rolled back.
my $TRIAL = "$UPDATE; ROLLBACK";
my ($admin, $user) = map { PlainSession->new($n1) } 1, 2;
my $sessions = 0;

sub answer { return $_[0]->result($QuorumCluster::PATIENCE_S)->{error}; }

sub is_awaited
{
	return $c->ask($n1,
		"SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = '$_[0]'::regclass");
}

# --- a script closes nothing that was not locked before it ---

$c->ddl(q(CREATE FUNCTION closed() RETURNS SETOF oid LANGUAGE sql AS $$
		SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND mode ~ '^(Share|ShareRowExclusive|Exclusive|AccessExclusive)Lock' $$;
	CREATE FUNCTION note_open() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
		PERFORM set_config('test.open', ARRAY(SELECT oid FROM pg_class WHERE relkind IN ('r', 'v') EXCEPT SELECT public.closed())::text, false)
		WHERE current_setting('test.open', true) = '';
	END $$;
	CREATE EVENT TRIGGER note_open ON ddl_command_start WHEN TAG IN ('ALTER EXTENSION') EXECUTE FUNCTION note_open()));
$admin->must("BEGIN; SET test.open = ''; $UPDATE");
is($admin->must(q(SELECT closed::regclass FROM closed()
		WHERE closed = ANY (current_setting('test.open')::oid[]))),
	'', 'the update takes its locks first');
my $closed = $admin->must('SELECT ARRAY(SELECT closed())');

$admin->must('ROLLBACK');
$c->ddl('DROP EVENT TRIGGER note_open');
my @closed = split /\n/, $n1->safe_psql($db, qq(SELECT format('quorum.%I', relname) FROM pg_class
	WHERE oid = ANY ('$closed') AND relkind IN ('r', 'v') ORDER BY relkind, relname));

# --- a transaction in its way ---

SKIP:
{
	skip 'the update alters fewer than two relations' if @closed < 2;
	my ($one, $other) = @closed[ 0, -1 ];

	$user->must("BEGIN; LOCK $one IN ACCESS SHARE MODE");
	is($admin->run("SET LOCAL lock_timeout = '1200ms'; $UPDATE")->{state}, '55P03',
		'lock_timeout ends its wait');
	is($admin->run("SET LOCAL ROLE app; $UPDATE")->{state}, '42501',
		'a role without rights does not queue');
	is($admin->run("$UPDATE TO '${\ QuorumCluster::last_release()}'")->{state}, '',
		'nor does an update that has nothing to do');
	$admin->post($TRIAL);
	$c->wait_until('the update waits', sub { is_awaited($one) });
	is($user->run('LOCK ' . join(', ', @closed) . ' IN ACCESS SHARE MODE')->{error},
		'', 'the transaction that it waits for can use its other relations');
	is($user->run(q(SELECT quorum.register_set('r' || i, '1') FROM generate_series(1, 3) i; )
		  . q(COMMIT))->{error} . answer($admin),
		'', '... and registers, which need other sessions');

	# Transactions that overlap: neither relation is ever free.
	my @readers = map { PlainSession->new($n1) } 0 .. 3;
	$readers[$_]->post(sprintf q(DO $$ BEGIN
		WHILE NOT EXISTS (TABLE done) LOOP
			LOCK %s IN ACCESS SHARE MODE; PERFORM pg_sleep(%s); COMMIT;
		END LOOP; END $$), $_ % 2 ? $one : $other, 0.7 + $_ / 9) for 0 .. $#readers;
	$c->wait_until('all read',
		sub { $c->ask($n1, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'))
			  eq @readers });
	my $error = $admin->run("SET LOCAL deadlock_timeout = 2; $TRIAL")->{error};

	$n1->safe_psql($db, 'INSERT INTO done VALUES (0)');
	is(join('', $error, map { answer($_) } @readers), '',
		'readers that outlast its deadlock_timeout do not starve it');
}

# --- under load ---

sub start_load
{
	my ($node, @statements) = @_;
	my $session = PlainSession->new($node);
	my $body = join '; ', @statements;

	$sessions++;
	$session->post(qq(DO \$\$ DECLARE id text; BEGIN
		WHILE NOT EXISTS (SELECT FROM done WHERE session >= $sessions) LOOP
			id := set_config('quorum.idempotency_key', gen_random_uuid()::text, true);
			$body;
			INSERT INTO t VALUES (id, $sessions);
			COMMIT;
			PERFORM pg_sleep(0.02);
			COMMIT;
		END LOOP; END \$\$));
	$c->wait_until("$body runs", sub { $c->ask($n1, "SELECT count(*) FROM t WHERE session = $sessions") });
	return $session;
}

sub updates_under_load
{
	my ($sql, $what) = @_;
	my @drawn = shuffle @uses;
	my @load = (start_load($n2, @uses), start_load($n1, splice @drawn, 0, 1 + rand $#uses), start_load($n1, @drawn));

	is($admin->run($sql)->{error}, '', $what);
	$n1->safe_psql($db, "INSERT INTO done VALUES ($sessions)");
	is(join('', map { answer($_) } @load), '', '... and no session fails');
}

# The sleep is the subject: it keeps the locks for longer than other transactions are spared.
updates_under_load("$UPDATE; SELECT pg_sleep(3); ROLLBACK", 'an update that takes seconds');

# --- an event trigger that writes a replicated table ---

$c->ddl(q(CREATE TABLE audit (tag text);
	CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql
		AS $$ BEGIN INSERT INTO public.audit VALUES (tg_tag); END $$;
	CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit()));
is($admin->run($UPDATE)->{state}, '0A000', 'an audit trigger makes it a mixed transaction');
updates_under_load("SET LOCAL session_replication_role = replica; $UPDATE",
	'it commits if that trigger is kept from firing');

done_testing();
