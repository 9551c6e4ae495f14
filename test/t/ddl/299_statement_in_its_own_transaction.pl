# A schema statement in a transaction of its own: on a member that lags, beside other sessions, and while a member is down.
#
# Set-up: replicate_ddl = off, for a type that one member lacks.
# Set-up: quorum.debug_apply_hold, so that a member lags.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->ready_made;
my ($other, $origin) = ($c->node(1), $c->node(2));
my ($client, $neighbor) = map { WireClient->new($origin) } 1, 2;
my $remote = WireClient->new($other);
my $DONE = 'ALTER_TABLE ready:I';

$c->ddl(q{
	CREATE TABLE t (id int PRIMARY KEY, v int);
	CREATE ROLE stranger});
$client->run('SET application_name = client');

is($client->post(bound('ALTER TABLE t ADD c int'), FLUSH)->replies('C'), '1 2 n ALTER_TABLE', 'a result that is asked for before Sync arrives');
is($client->post(SYNC)->replies, 'ready:I', '... and Sync commits');
$client->run('ALTER TABLE t DROP c');

# ---------- on a member that lags ----------

sub is_waiting { return $c->ask($origin, 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $_[0]->pid) =~ /Extension|Lock/; }

sub replays { return $origin->safe_psql('postgres', 'SELECT attempts FROM quorum.stat_replay'); }

# The replies to these messages, sent before the origin has applied the other member's statement.
sub after_unseen
{
	my ($unseen, @messages) = @_;

	$c->settle;
	$c->hold_apply($origin, 'on');
	$remote->run("BEGIN; $unseen; COMMIT") =~ /COMMIT ready:I$/ or die $remote->{error};
	$client->post(@messages);
	$c->wait_until('the statement waits', sub { is_waiting($client) });
	$c->hold_apply($origin, 'off');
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
$neighbor->post(simple('BEGIN; CREATE INDEX ON e (b); COMMIT'));
$c->wait_until('a block waits for the DDL lock', sub { is_waiting($neighbor) });
$c->release_at($origin, 'tried');
is($client->replies, 'CREATE_INDEX ready:I', 'a statement is not refused for a block on the same table');
is($neighbor->replies, 'BEGIN CREATE_INDEX COMMIT ready:I', '... nor is the block');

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
is($client->run('ALTER TABLE e ADD missed int DEFAULT 5'), $DONE, 'while a member is down');
$c->restart($absent);
my $new = $c->add_node;
$new->start;
$new->safe_psql('postgres', 'CREATE EXTENSION pg_quorum');
$c->join_node($new, $origin);
$c->settle;
$c->schemas_equal('after a restart and a join');

done_testing();
