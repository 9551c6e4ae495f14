# Subscriptions in two databases go through more than ten changes of writer under load, some of them
# at each stage of a table's copy. The tables have no keys, so a change that arrived twice
# would show.
#
# Set-up: wal_retrieve_retry_interval, so that a worker that has failed starts again soon.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Subscribing;
use Test::More;

my $home = $QuorumCluster::DB;
my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "wal_retrieve_retry_interval = '200ms'\n")->ready_made;
my $source = Subscribing::publisher('source');

my $SECRET = 'hush_hush';
my $conninfo = $source->connstr($home) . " password=$SECRET";
my @copied = qw(begun committed finished);
my $tables = join '', map { "CREATE TABLE $_ (n bigint);" } 'event', 'empty', @copied;

$source->safe_psql($home, "$tables CREATE SEQUENCE s; CREATE TABLE keyed (n int PRIMARY KEY);
	CREATE PUBLICATION base FOR TABLE event, empty, keyed; CREATE PUBLICATION more");
$c->ddl('CREATE DATABASE app');
$c->in($_)->ddl("$tables CREATE TABLE keyed (n int PRIMARY KEY)") for $home, 'app';

my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
append_to_file($script, join '', "BEGIN;\n",
	map({ "INSERT INTO $_ VALUES (nextval('s'));\n" } 'event', @copied), "COMMIT;\n");
my $load = IPC::Run::start([ 'pgbench', '-n', '-f', $script, '-R', 10, '-T', 3600,
	$source->connstr($home) ], '>', \my $output, '2>&1');
END { local $?; $load->kill_kill if $load; }

sub on_writer { return Subscribing::on_writer($c, @_) }
sub shows { return Subscribing::shows($c, @_) }
sub move { return Subscribing::move($c) }

# The code runs while the former writer is down.
sub fail_over
{
	my ($code) = @_;
	my $former = $c->writer;

	$c->kill9($former);
	$c->writer;
	$code->($former) if $code;
	$c->restart($former);
	$c->settle;
}

# All members come to have exactly the rows that the publisher has now.
sub arrives
{
	my ($database, $what, @tables) = @_;
	my $last = $source->safe_psql($home, "SELECT coalesce(max(n), 0) FROM $tables[-1]");
	my $sql = 'SELECT ' . join ', ',
	  map { "(SELECT count(*) || ':' || sum(n) FROM $_ WHERE n <= $last)" } @tables;
	my $wanted = $source->safe_psql($home, $sql);

	return subtest $what => sub { $c->in($database)->comes_to_be($_, $sql, $wanted, $_->name)
		  for $c->alive };
}

sub flows
{
	my ($what) = @_;
	my $last = $source->safe_psql($home, 'SELECT coalesce(max(n), 0) FROM event');

	$c->wait_until('the load goes on',
		sub { $c->ask($source, "SELECT max(n) > $last FROM event") eq 't' });
	arrives($_, "$what, in $_", 'event') for $home, 'app';
}

my $SLOTS = q(SELECT coalesce(string_agg(slot_name, ' ' ORDER BY slot_name), 'none') )
  . q(FROM pg_replication_slots);
my $READY = q(SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel);
my $HEALTH = q(SELECT coalesce(string_agg(concat_ws(': ', node_name, detail, hint), '; '
		ORDER BY detail), 'ok')
	FROM quorum.health WHERE check_name = 'subscription');

sub subscribe
{
	return "CREATE SUBSCRIPTION $_[0] CONNECTION \$\$$conninfo\$\$ PUBLICATION base $_[1]";
}

sub reader { return ($c->others($c->writer))[0] }

$c->fails_with(reader(), subscribe('at_home', ''), '25006', qr/not the cluster's writer/,
	'a reader creates no subscription');
on_writer($home, subscribe('at_home', ''));
on_writer('app', subscribe('in_app', ', more'));
shows($_, $READY, 't', "the tables are copied in $_") for $home, 'app';
flows('rows arrive');
$c->fails_with(reader(), 'DROP SUBSCRIPTION IF EXISTS at_home', '25006', undef,
	'a reader does not claim that there is none');

move();
flows('after a switchover');
$c->comes_to_be($_, 'SELECT count(*) FROM pg_subscription', 0, $_->name . ' has none as a reader')
  for $c->others($c->writer);

my $writer = $c->writer;
$c->hold_at($writer, 'subscription-decided', '*: main');
$c->wait_held_at($writer, 'subscription-decided');
fail_over(sub { $c->release_at($_[0], 'subscription-decided') });
flows('after a kill, with a transaction that only the log has');

# ---------- during a copy ----------

sub add_table
{
	$source->safe_psql($home, "ALTER PUBLICATION more ADD TABLE $_[0]");
	on_writer('app', 'ALTER SUBSCRIPTION in_app REFRESH PUBLICATION');
}

# Returns a session of the writer, which keeps the copy waiting at its first row.
sub begin_copy
{
	my ($table) = @_;

	on_writer('app',
		"CREATE TRIGGER halt BEFORE INSERT ON $table FOR EACH ROW EXECUTE FUNCTION halt()",
		"ALTER TABLE $table ENABLE ALWAYS TRIGGER halt");
	my $session = $c->in('app')->session($c->writer);

	$session->query_safe("SELECT pg_advisory_lock(hashtext('$table'))");
	add_table($table);
	shows('app', q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted), 1,
		"the copy of $table is under way");
	return $session;
}

sub copy_ends
{
	my ($table, $what) = @_;

	shows('app', $READY, 't', "$what: the copy ends");
	arrives('app', "$what: each row arrives once", $table);
	$c->comes_to_be($source, $SLOTS, 'at_home in_app', "$what: no slot is left");
}

on_writer('app', q(CREATE FUNCTION halt() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM )
	  . q(pg_advisory_xact_lock_shared(hashtext(TG_TABLE_NAME)); RETURN NEW; END'));
my $blocker = begin_copy('begun');
fail_over();
eval { $blocker->quit };
copy_ends('begun', 'a kill during a copy');

# The main worker gets ahead of this copy, so the next writer needs the copy's slot.
$blocker = begin_copy('committed');
flows('beside a copy');
$writer = $c->writer;
$c->hold_at($writer, 'subscription-decided', '*: committed');
$blocker->quit;
$c->wait_held_at($writer, 'subscription-decided');
fail_over(sub { $c->release_at($_[0], 'subscription-decided') });
copy_ends('committed', 'a kill after the rows of a copy');

$c->hold_at($writer = $c->writer, 'subscription-copied');
add_table('finished');
$c->wait_held_at($writer, 'subscription-copied');
fail_over(sub { $c->release_at($_[0], 'subscription-copied') });
copy_ends('finished', 'a kill before a copy drops its slot');

# ---------- statements ----------

my $DEFINITION = q(SELECT to_jsonb(s) - '{oid, subdbid, subowner}'::text[], subowner::regrole,
	obj_description(oid, 'pg_subscription')
	FROM pg_subscription s WHERE subslotname = 'at_home');

on_writer($home, 'CREATE ROLE keeper SUPERUSER LOGIN', 'CREATE SCHEMA moved',
	map({ "ALTER SUBSCRIPTION at_home $_" } "CONNECTION \$\$$conninfo connect_timeout=50\$\$",
		'SET (binary, streaming, synchronous_commit = local)',
		'SET PUBLICATION base, other WITH (refresh = off)',
		'OWNER TO keeper', 'DISABLE', 'RENAME TO "At home"'),
	q(COMMENT ON SUBSCRIPTION "At home" IS 'ours'),
	'ALTER TABLE empty SET SCHEMA moved', 'ALTER SCHEMA moved RENAME TO "Moved"',
	'BEGIN; ALTER SUBSCRIPTION "At home" RENAME TO undone; ROLLBACK',
	'BEGIN; SAVEPOINT s; ALTER SUBSCRIPTION "At home" SET (binary = off); ROLLBACK TO s; COMMIT',
	q(BEGIN; CREATE SUBSCRIPTION undone CONNECTION '' PUBLICATION p WITH (connect = off); )
	  . q(ROLLBACK));
on_writer('app', 'ALTER ROLE keeper RENAME TO holder');
shows($home, 'SELECT owner FROM quorum._subscription', 'holder',
	"the owner's name is followed from another database");
my $definition = on_writer($home, $DEFINITION);
like($definition, qr/"At home".*"subbinary": true.*"subenabled": false.*holder\|ours/,
	'the statements have taken effect');
move();
shows($home, $DEFINITION, $definition, 'the next writer has the same definition');
is(on_writer($home, q(SELECT string_agg(subname, ', ' ORDER BY subname) )
	  . q(FROM pg_subscription WHERE subname <> 'in_app')),
	'At home', 'and nothing that was rolled back');
is(on_writer($home,
		'SELECT string_agg(srrelid::regclass::text, $$ $$ ORDER BY srrelid::regclass::text) '
	  . 'FROM pg_subscription_rel'),
	'"Moved".empty event keyed', 'and the same tables');
$c->fails_with($c->writer, 'DROP ROLE holder', '2BP01', qr/owner of subscription/,
	'it protects its owner');

# The statement comes before the member has taken the subscription by itself.
move();
on_writer($home, 'ALTER TABLE "Moved".empty SET SCHEMA public',
	'ALTER SUBSCRIPTION "At home" ENABLE', 'ALTER SUBSCRIPTION "At home" SET PUBLICATION base');
flows('enabled on a later writer');

on_writer($home, 'INSERT INTO keyed VALUES (1)',
	'ALTER SUBSCRIPTION "At home" SET (disable_on_error)');
$source->safe_psql($home, 'INSERT INTO keyed VALUES (1), (2)');
my $ENABLED = q(SELECT subenabled FROM pg_subscription WHERE subslotname = 'at_home');
shows($home, $ENABLED, 'f', 'a duplicate key disables it');
shows($home, $HEALTH =~ s/concat_ws\(.*?\)/detail/r,
	'subscription "At home" was disabled, since it met an error, which is in the server log of '
	  . $c->writer->name, 'health says so');
my ($lsn) = join('', map { slurp_file($_->logfile) } $c->nodes)
  =~ /"public.keyed".*finished at (\w+\/\w+)/;
move();
shows($home, $ENABLED, 'f', 'also on the next writer');
on_writer($home, qq(ALTER SUBSCRIPTION "At home" SKIP (lsn = '$lsn')),
	'ALTER SUBSCRIPTION "At home" SET (disable_on_error = off)');
move();
on_writer($home, 'ALTER SUBSCRIPTION "At home" ENABLE');
flows('SKIP holds on the next writer');
move();
shows($home, q(SELECT subskiplsn, (SELECT count(*) FROM keyed) FROM pg_subscription )
	  . q(WHERE subslotname = 'at_home'), '0/0|1', 'and only once');
flows('after ten changes');

# ---------- health, and who learns what ----------

shows($home, $HEALTH, 'ok', 'health has no objection');
my $weak = reader();
$weak->append_conf('postgresql.conf', 'max_logical_replication_workers = 1');
$weak->restart;
shows($home, $HEALTH, $weak->name . ': as the writer it could not run subscription "At home", '
		  . 'subscription in_app in database "app": '
	  . 'Raise max_logical_replication_workers to 2 there.',
	'health names a member that lacks workers');

on_writer($home, 'CREATE ROLE stranger IN ROLE pg_monitor, quorum_admin');
my @readable = split /\n/,
  on_writer($home, q(SELECT oid::regclass FROM pg_class WHERE relkind IN ('r', 'v')
	AND (relnamespace = 'quorum'::regnamespace OR relname ~ 'subscri|shdescr')
	AND has_table_privilege('stranger', oid, 'SELECT')));
my (undef, $seen) = $c->try_sql($c->writer,
	join('', 'SET ROLE stranger;', map { "TABLE $_;" } @readable), on_error_stop => 0);
like($seen, qr/At home/, 'a role reads all that it may');
unlike($seen, qr/$SECRET/, 'and finds no connection string');
unlike(join('', map { slurp_file($_->logfile) } $c->nodes), qr/$SECRET(?!.*PUBLICATION base)/,
	'nor has the log one, except in statements of clients');
$weak->append_conf('postgresql.conf', 'max_logical_replication_workers = 4');
$weak->restart;

# ---------- the end ----------

$c->fails_with($c->writer, 'DROP DATABASE app WITH (FORCE)', '55006', qr/subscription/,
	'a subscription keeps its database');
on_writer('app', 'ALTER SUBSCRIPTION in_app DISABLE');
shows($home, q(SELECT count(pid) FROM pg_stat_subscription WHERE subname = 'in_app'), 0,
	'its worker ends');
on_writer($home, 'CREATE DATABASE twin TEMPLATE app');
on_writer('app', 'ALTER SUBSCRIPTION in_app ENABLE');
$c->in('twin')->fails_with($c->writer, 'ALTER SUBSCRIPTION in_app ENABLE', '42704', undef,
	'a copy of the database has no subscription');

# The former writer returns with an unfinished copy, whose table, owner and database are gone.
$source->safe_psql($home, 'CREATE TABLE late AS SELECT 1 AS n');
on_writer('app', 'CREATE TABLE late (n int)', 'ALTER SUBSCRIPTION in_app OWNER TO holder');
$blocker = begin_copy('late');
on_writer('app', 'ALTER SUBSCRIPTION in_app DISABLE');
fail_over(sub {
	on_writer('app', 'DROP SUBSCRIPTION in_app', 'DROP TABLE late');
	on_writer($home, 'DROP SUBSCRIPTION "At home"', 'DROP ROLE holder',
		'DROP DATABASE app WITH (FORCE)');
	is($source->safe_psql($home, $SLOTS), 'none', 'DROP on a later writer leaves no slot');
});
eval { $blocker->quit };
$c->comes_to_be($_, q(SELECT (SELECT count(*) FROM pg_subscription),
		(SELECT count(*) FROM pg_replication_origin WHERE roname ~ '^pg_\d'),
		(SELECT count(*) FROM quorum._subscription_progress),
		(SELECT count(*) FROM quorum._subscription_tag),
		(SELECT count(*) FROM pg_database WHERE datname ~ '^app$|dropped')),
	'0|0|0|0|0', 'nothing is left on ' . $_->name) for $c->nodes;

unlike(slurp_file($_->logfile), qr/did not match skip-LSN/, 'no later writer has got the used SKIP')
  for $c->nodes;

done_testing();
