# Reads inside other statements: after a foreign key's validation, in a cascade, in a parallel worker, in a stable function.
#
# Set-up: quorum.max_member_lag, since a busy machine may hold the follower for longer.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "quorum.max_member_lag = 0\n")->ready_made;
my $leader = $c->wait_for_leader;
my ($follower) = $c->others($leader);
my $parallel = sprintf 'SET %s = on', QuorumCluster::major() >= 16 ? 'debug_parallel_query' : 'force_parallel_mode';
my $eventual = 'SET quorum.read_consistency = eventual';
my $value = 100;

$c->declare_wait_point;
$c->ddl(q(CREATE TABLE r (id int PRIMARY KEY, v int); INSERT INTO r VALUES (1, 100);
	CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON DELETE CASCADE);
	INSERT INTO parent VALUES (1), (2), (3); INSERT INTO child TABLE parent;
	CREATE FUNCTION v() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE AS 'BEGIN RETURN (SELECT v FROM r); END';
	CREATE FUNCTION v_strong() RETURNS int LANGUAGE plpgsql STABLE SET quorum.read_consistency = strong AS 'BEGIN RETURN (SELECT v FROM r); END';
	CREATE FUNCTION volatile_strong() RETURNS int LANGUAGE plpgsql PARALLEL SAFE SET quorum.read_consistency = strong
		AS 'BEGIN RETURN (SELECT v FROM r); END';
	CREATE FUNCTION pause() RETURNS int LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN 0 * coalesce(wait_point('between'), 0); END $$;
	CREATE FUNCTION say() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'saw %', (SELECT v FROM r); RETURN OLD; END $$;
	CREATE FUNCTION say_strong() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'saw %', volatile_strong(); RETURN OLD; END $$;
	CREATE FUNCTION say_stable() RETURNS trigger LANGUAGE plpgsql STABLE AS $$ BEGIN RAISE NOTICE 'saw %', pause() + v(); RETURN OLD; END $$;
	CREATE FUNCTION say_object() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'saw %', encode(lo_get(77777), 'escape'); RETURN NEW; END $$));
$c->ddl(q(SELECT lo_from_bytea(77777, '100')));

sub change
{
	$value++;
	$leader->safe_psql($db, "BEGIN; UPDATE r SET v = $value; SELECT lo_put(77777, 0, '$value'); COMMIT");
}

sub prepared
{
	my $session = PlainSession->new($follower);

	$session->must($_) for 'SET quorum.read_consistency = strong', @_;
	return $session;
}

# The error, or the numbers that were returned or said.
sub outcome
{
	my ($session) = @_;
	my $result = $session->result($QuorumCluster::PATIENCE_S);

	$session->run('ROLLBACK');
	$c->settle;
	return $result->{state} || join ' ', "$result->{rows} $result->{notices}" =~ /\b(1\d\d)\b/g;
}

# A change is acknowledged before the statement or in its pause(), and the follower gets it only once the statement waits.
sub lagging
{
	my ($sql, @before) = @_;
	my $session = prepared(@before);
	my $pid = $session->must('SELECT pg_backend_pid()');
	my $pauses = $sql =~ /pause/;

	if ($pauses)
	{
		$c->hold_at($follower, 'between');
		$session->post($sql);
		$c->wait_held_at($follower, 'between');
	}
	$c->hold_apply($follower, 'on');
	change();
	$pauses ? $c->release_at($follower, 'between') : $session->post($sql);
	$c->wait_until('the statement waits or has ended', sub {
		$c->ask($follower, "SELECT query <> 'SELECT pg_backend_pid()' AND (state <> 'active' OR wait_event_type = 'Extension')
			FROM pg_stat_activity WHERE pid = $pid") eq 't' });
	$c->hold_apply($follower, 'off');
	return outcome($session);
}

# A change arrives while the statement is in pause().
sub overtaken
{
	my ($sql, @before) = @_;
	my $session = prepared(@before);

	$c->hold_at($follower, 'between');
	$session->post($sql);
	$c->wait_held_at($follower, 'between');
	change();
	$c->settle;
	$c->release_at($follower, 'between');
	return outcome($session);
}

sub is_fresh { my ($got, $name) = @_; return is($got, $value, $name); }
sub is_one_state { my ($got, $name) = @_; return is($got, join(' ', ($value - 1) x 2), $name); }

# --- the validation of a foreign key has a newer snapshot than its transaction ---

for my $isolation ('repeatable read', 'serializable')
{
	is(lagging(q(DO $$ BEGIN ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES parent; RAISE NOTICE '%', (SELECT v FROM r); END $$),
			"SET default_transaction_isolation = '$isolation'"), '40001', "$isolation: it does not vouch for later reads");
}
is(lagging('ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES parent; ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES parent',
		q(SET default_transaction_isolation = 'repeatable read')), '', 'nor does it fail for the age of that snapshot');

# --- triggers ---

my $cascade = 'CREATE TEMP TABLE a (id int PRIMARY KEY); CREATE TEMP TABLE b (id int REFERENCES a ON DELETE CASCADE);
	INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); CREATE TRIGGER t BEFORE DELETE ON b FOR EACH ROW EXECUTE FUNCTION %s()';
is_fresh(lagging('DELETE FROM a', sprintf $cascade, 'say'), 'a trigger that a cascade fires waits');
$c->ddl('CREATE TRIGGER t BEFORE DELETE ON child FOR EACH ROW EXECUTE FUNCTION say_strong()');
is_fresh(lagging('DELETE FROM parent WHERE id = 1', $eventual), 'also for a level of its own');
$c->ddl('CREATE OR REPLACE TRIGGER t BEFORE DELETE ON child FOR EACH ROW EXECUTE FUNCTION say_stable()');
my $got = overtaken('DELETE FROM parent WHERE id = 2');
is($got, $value - 1, 'a stable one has reached the level with its statement');
$c->ddl(q(CREATE FUNCTION weaker() RETURNS trigger LANGUAGE plpgsql SET quorum.read_consistency = causal AS 'BEGIN PERFORM FROM r; RETURN OLD; END';
	CREATE TRIGGER t BEFORE DELETE ON parent FOR EACH ROW EXECUTE FUNCTION weaker()));
$got = overtaken('DELETE FROM parent WHERE id = 3');
is($got, $value - 1, 'also after a trigger with a lower level');
is_fresh(lagging(q(DO 'BEGIN PERFORM FROM r; PERFORM pause(); DELETE FROM a; END'), sprintf $cascade, 'say_stable'),
	'and not with an earlier statement');
is_fresh(lagging($_->[1], 'CREATE TEMP TABLE a (id int); CREATE TRIGGER t BEFORE INSERT ON a FOR EACH ROW EXECUTE FUNCTION say_stable()'),
	"a stable trigger of a temporary table, in $_->[0]")
  for [ INSERT => 'INSERT INTO a VALUES (1)' ], [ COPY => q(COPY a FROM PROGRAM 'echo 1') ];

my @object = ('CREATE TEMP TABLE a (id int); CREATE TRIGGER t BEFORE INSERT ON a FOR EACH ROW EXECUTE FUNCTION say_object()',
	'BEGIN', 'INSERT INTO a VALUES (1)');
is_fresh(lagging('INSERT INTO a VALUES (2)', @object), 'a trigger reads a large object again');
is_fresh(lagging(q(COPY a FROM PROGRAM 'echo 2'), @object), 'also in COPY');

# --- parallel workers ---

is(lagging('SELECT volatile_strong()', $eventual, $parallel), '0A000', 'a worker cannot raise the level');
is_fresh(lagging('SELECT volatile_strong()', $parallel), 'it has that of its query');
is_fresh(lagging(q(SELECT v() FROM pg_settings WHERE name = 'port'), $parallel), 'also beside a monitoring view');

# --- a stable function sees one state, however it reads first ---

sub stable
{
	my ($body, @before) = @_;

	$c->ddl("CREATE OR REPLACE FUNCTION twice() RETURNS text LANGUAGE plpgsql STABLE AS \$\$
		DECLARE a text; b text; BEGIN $body; RETURN a || ' ' || b; END \$\$");
	return overtaken(q(DO $$ BEGIN RAISE NOTICE '%', twice(); END $$), @before);
}

my $object = q(encode(lo_get(77777), 'escape'));
is_one_state(stable("a := $object; b := pause() + v()"), 'a large object, then a table');
is_one_state(stable("a := $object; b := pause(); b := $object"), 'a large object twice');
is_one_state(stable('SELECT v() INTO a FROM pg_stat_database LIMIT 1; b := pause() + v()'), 'beside a monitoring view');
my $catalog = q(SELECT encode(data, 'escape') INTO %s FROM pg_largeobject%s LIMIT 1);
is_one_state(stable(sprintf "$catalog; b := pause(); $catalog", 'a', ', pg_stat_database', 'b', ''), 'a catalog beside one, then alone');
is_one_state(stable(sprintf "$catalog; b := pause() + v()", 'a', ', pg_settings'), 'a catalog beside one, then a table');
is_one_state(stable(q(SELECT query_to_xml('SELECT v FROM r', false, true, '') INTO a; b := pause() + v())), 'by a built-in function');
is_one_state(stable('a := v(); PERFORM v_strong(); b := pause() + v()', 'SET quorum.read_consistency = causal'), 'after a higher level');
is(stable('a := v(); b := pause() + v_strong()', $eventual), '40001', 'a level that comes too late fails');

my $prepare = q(PREPARE p(text) AS SELECT set_config('test.saw', $1 || ' ' || v, false) IS NULL FROM r);
is_one_state(overtaken("EXECUTE p($object || left(pause()::text, 0)); SHOW test.saw", $prepare), 'EXECUTE, with a large object as its argument');
is_one_state(overtaken('EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF, SUMMARY OFF) EXECUTE p(v() + pause()); SHOW test.saw', $prepare) =~ s/.*(\d{3} \d{3})$/$1/r,
	'EXPLAIN ANALYZE EXECUTE');

# --- with one writer ---

$c->ddl(sprintf q(SELECT quorum.set_writers('one'); SELECT quorum.move_writer('%s')), $leader->name);
$leader->safe_psql($db, q(CREATE UNLOGGED TABLE own (id int); INSERT INTO own VALUES (1);
	CREATE OR REPLACE FUNCTION v() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE AS 'BEGIN RETURN (SELECT count(*) FROM own); END';
	CREATE OR REPLACE FUNCTION say() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM v(); RETURN OLD; END $$));
$c->settle;
is(prepared($parallel)->run('SELECT v()')->{state}, '0A000', 'a parallel worker of a reader refuses an unlogged table');
is(prepared(sprintf $cascade, 'say')->run('DELETE FROM a')->{state}, '0A000', 'so does a trigger in a cascade');

done_testing();
