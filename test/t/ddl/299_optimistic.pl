# A schema statement on small tables that no other member writes, in a transaction of its own,
# first runs without its DDL lock. That saves a log entry, and the client cannot tell.
#
# Set-up: replicate_ddl = off, for a type that one member lacks.
# Set-up: quorum.debug_apply_hold, so that a member lags.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->found;
my ($other, $origin) = ($c->node(1), $c->node(2));
my ($client, $neighbor) = map { WireClient->new($origin) } 1, 2;
my $remote = WireClient->new($other);
my $DONE = 'ALTER_TABLE ready:I';

$c->ddl(q{
	CREATE TABLE t (id int PRIMARY KEY, v int);
	CREATE TABLE filled (id int PRIMARY KEY);
	CREATE TABLE wide (v text);
	CREATE TABLE small (id int PRIMARY KEY);
	CREATE TABLE parts (id int) PARTITION BY LIST (id);
	CREATE TABLE part PARTITION OF parts FOR VALUES IN (1);
	CREATE ROLE stranger});
$client->run('SET application_name = client');
$client->run('INSERT INTO small VALUES (1); INSERT INTO filled SELECT generate_series(1, 5000)');
$client->run(q(INSERT INTO wide SELECT string_agg(md5(g::text), '') FROM generate_series(1, 5000) g));

# ---------- which statements go without ----------

# How many entries these messages add to the log; the replies if they fail.
sub entries
{
	my $count = sub { $c->settle; $origin->safe_psql('postgres', 'SELECT applied_index FROM quorum.status') };
	my $before = $count->();
	my $replies = $client->post(@_)->replies;

	return $replies =~ /error/ ? $replies : $count->() - $before == 1 ? 'one entry' : 'more';
}

is(entries(simple($_)), 'one entry', "without a lock: $_")
  for 'ALTER TABLE t ADD a int', 'CREATE INDEX ON t (a)', 'CREATE TABLE child (id serial PRIMARY KEY, t int REFERENCES t)',
  'ALTER TABLE t DISABLE TRIGGER ALL', 'ALTER TABLE t ENABLE TRIGGER ALL', 'ALTER TABLE t RENAME a TO b',
  'ALTER TABLE small ADD a int', 'DROP TABLE child', 'CREATE TABLE part2 PARTITION OF parts FOR VALUES IN (2)';
is(entries(bound('ALTER TABLE t DROP b'), SYNC), 'one entry', 'without a lock: in the extended protocol');

$client->run('INSERT INTO parts SELECT 1 FROM generate_series(1, 5000)');
is(entries(simple($_)), 'more', "with it: $_")
  for 'ALTER TABLE filled ADD a int', 'ALTER TABLE t ADD f int REFERENCES filled', 'ALTER TABLE part2 ADD CHECK (id > 0)',
  'ALTER TABLE wide ADD a int', 'CREATE INDEX ON small (a)', 'ALTER TABLE small ADD UNIQUE (a)',
  'BEGIN; ALTER TABLE t DROP f; COMMIT', 'ALTER TABLE t ADD c int; ALTER TABLE t DROP c';
is(entries(bound('ALTER TABLE t ADD c int'), bound('ALTER TABLE t DROP c'), SYNC), 'more', 'with it: in a pipeline');
is($client->post(bound('ALTER TABLE t ADD c int'), FLUSH)->replies('C'), '1 2 n ALTER_TABLE', 'a result that is asked for before Sync arrives');
is($client->post(SYNC)->replies, 'ready:I', '... and Sync commits');
$client->run('SET quorum.replay = off');
is(entries(simple('ALTER TABLE t DROP c')), 'more', 'with it: under replay = off');
$client->run('RESET quorum.replay');
$c->wait_until('a table that another member has just written is locked', sub {
	$remote->run('UPDATE small SET id = id + 1');
	return entries(simple('ALTER TABLE small ALTER a SET DEFAULT 1')) eq 'more';
});

# ---------- on a member that lags ----------

sub hold_applying
{
	$origin->safe_psql('postgres', "ALTER SYSTEM SET quorum.debug_apply_hold = $_[0]");
	$origin->reload;
	$c->comes_to_be($origin, 'SHOW quorum.debug_apply_hold', $_[0], "apply hold is $_[0]");
}

sub is_waiting { return $c->ask($origin, 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $_[0]->pid) =~ /Extension|Lock/; }

sub replays { return $origin->safe_psql('postgres', 'SELECT attempts FROM quorum.stat_replay'); }

# The replies to these messages, sent before the origin has applied the other member's statement.
sub after_unseen
{
	my ($unseen, @messages) = @_;
	my $before = replays();

	$c->settle;
	hold_applying('on');
	$remote->run("BEGIN; $unseen; COMMIT") =~ /COMMIT ready:I$/ or die $remote->{error};
	$client->post(@messages);
	$c->wait_until('the statement has run once, and waits', sub { replays() > $before && is_waiting($client) });
	hold_applying('off');
	return $client->replies;
}

is(after_unseen('ALTER TABLE t ADD late int', simple('CREATE INDEX ON t (late)')), 'CREATE_INDEX ready:I', 'a column that is not there yet');
is(after_unseen('ALTER TABLE t DROP late', bound('ALTER TABLE t ADD IF NOT EXISTS late text'), SYNC), "1 2 n $DONE",
	'a column that is still there: no notice');
is($origin->safe_psql('postgres', 'SELECT pg_typeof(max(late)) FROM t'), 'text', '... and it is added');
$c->ddl('CREATE TABLE u (id int PRIMARY KEY, v int); CREATE TABLE w (id int PRIMARY KEY)');
is(after_unseen('INSERT INTO u VALUES (1, NULL)', simple('ALTER TABLE u ALTER v SET NOT NULL')), 'error:23502 ready:I',
	'a row that is not there yet violates the constraint');
is(after_unseen('INSERT INTO w VALUES (1), (2)', bound('ALTER TABLE w ADD r uuid DEFAULT gen_random_uuid()'), SYNC), "1 2 n $DONE",
	'rows that are not there yet get their values');
$c->settle;
$c->tables_equal('w', 'the same ones');

# ---------- nothing is said or done twice ----------

my $log_size = -s $origin->logfile;

is($client->run('ALTER TABLE t ADD IF NOT EXISTS v int'), qq(notice:column "v" of relation "t" already exists, skipping $DONE), 'one notice');
is($client->run('ALTER TABLE t DROP IF EXISTS gone, ADD v int'),
	'notice:column "gone" of relation "t" does not exist, skipping error:42701 ready:I', 'one notice before an error');
is(() = substr(PostgreSQL::Test::Utils::slurp_file($origin->logfile), $log_size) =~ /ERROR:/g, 1, 'one error in the server log');

$c->ddl(q{
	CREATE FUNCTION locking() RETURNS int LANGUAGE plpgsql AS $$
	BEGIN
		PERFORM pg_advisory_lock(7);
		RETURN 1;
	EXCEPTION WHEN OTHERS THEN
		RETURN 1;
	END $$;
	CREATE TABLE p (id int) PARTITION BY LIST (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)});
is($client->run('CREATE TABLE p2 PARTITION OF p FOR VALUES IN (locking())'), 'error:42P17 ready:I', 'a statement fails after a lasting effect');
like($client->run('SELECT pg_advisory_unlock(7), pg_advisory_unlock(7)'), qr/\[t\|f\]/, '... which it has had once');

$neighbor->run('BEGIN; TABLE t');
my $replays = replays();
$client->run('SET lock_timeout = 10');
is($client->run('ALTER TABLE t ADD c int'), 'error:55P03 ready:I', 'a lock timeout is reported');
is(replays(), $replays, '... at once');
$client->run('RESET lock_timeout; SET ROLE stranger');
$neighbor->run('COMMIT');
is($client->run('ALTER TABLE t ADD c int'), 'error:42501 ready:I', 'so is a lack of privileges');
$client->run('RESET ROLE');

# ---------- beside other sessions ----------

$c->only_on($_, 'CREATE TYPE rare AS ENUM ()') for $c->others($other);
$remote->run('BEGIN; INSERT INTO t (id) VALUES (1)');
is($client->run('ALTER TABLE t ADD r rare'), 'error:42704 ready:I', 'an open writer does not keep its member from objecting');
$remote->run('ROLLBACK');
$c->only_on($_, 'DROP TYPE rare') for $c->others($other);

$c->ddl('CREATE TABLE e (a int, b int)');
$c->hold_at($origin, 'tried', 'client: *');
$client->post(simple('CREATE INDEX ON e (a)'));
$c->wait_held_at($origin, 'tried');
is($neighbor->run('BEGIN; CREATE INDEX ON e (b)'), 'BEGIN CREATE_INDEX ready:T', 'a block acquires the DDL lock meanwhile');
$c->release_at($origin, 'tried');
$c->wait_until('the statement starts over, and waits', sub { $c->ask($origin, 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $client->pid) eq 'virtualxid' });
is($neighbor->run('COMMIT'), 'COMMIT ready:I', '... and is not refused');
is($client->replies, 'CREATE_INDEX ready:I', '... nor is the statement');

my @rivals = ($client, $neighbor, $remote, WireClient->new($c->node(3)));
my @changes = ('ALTER TABLE e ADD IF NOT EXISTS x int', 'CREATE INDEX IF NOT EXISTS rival ON e (a)', 'ALTER TABLE e DROP IF EXISTS x',
	'ALTER TABLE e ALTER b SET DEFAULT 1', 'ALTER TABLE e ADD CHECK (a > 0)');
my @failed;
for my $round (1 .. 15)
{
	$rivals[$_]->post(simple($changes[ ($round + $_) % @changes ])) for 0 .. $#rivals;
	push @failed, map { $_->replies =~ /error/ ? $_->{error} : () } @rivals;
}
is_deeply(\@failed, [], 'four sessions on three members change one table at the same time');

# ---------- members that have missed the trial ----------

my ($absent) = grep { $_ != $origin && $_ != $c->wait_for_leader } reverse $c->nodes;
$c->kill9($absent);
is(entries(simple('ALTER TABLE e ADD missed int DEFAULT 5')), 'one entry', 'without a lock: while a member is down');
$c->restart($absent);
my $new = $c->add_node;
$new->start;
$new->safe_psql('postgres', 'CREATE EXTENSION pg_quorum');
$c->join_node($new, $origin);
$c->settle;
$c->schemas_equal('after a restart and a join');

done_testing();
