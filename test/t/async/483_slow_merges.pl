# A schema statement waits for the merge of earlier changes (src/features/async/async_order.c).
# It overtakes that before quorum.max_apply_delay only if the merge is blocked and other sessions wait.
#
# Set-up: quorum.max_apply_delay, so that only the short limit ends a wait.
# Set-up: quorum.max_evaluation_time, so that a merge can be held in a function.
# Set-up: quorum.schema_check_interval, so that no comparison of schemas adds entries to the log.
# Set-up: quorum.max_member_lag, so that the member takes writes however long it is held up.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $PAST_SHORT_LIMIT_S = 4;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "quorum.max_apply_delay = '1h'\nquorum.max_evaluation_time = '1h'\n"
	  . "quorum.schema_check_interval = 0\nquorum.max_member_lag = 0\n")->found;
my ($n1, $n2) = $c->nodes;
my ($locker, $waiter) = map { $c->session($n2) } 1, 2;
my $tables = 0;

# How the second member's merge is delayed, and let go on.
my %DELAYS = (
	slow => [ sub { $c->hold_at($n2, 'merging') }, sub { $c->release_at($n2, 'merging') } ],
	blocked => [ sub { $locker->query_safe('BEGIN; SELECT FROM quorum.async_progress FOR UPDATE') }, sub { $locker->query_safe('COMMIT') } ]);

$c->declare_wait_point;
$c->ddl('CREATE TABLE synchronous ()');

# Replaces a function that a delayed merge needs. Returns the members' values, and who is marked.
sub replace_function
{
	my (%case) = @_;
	my $table = 't' . ++$tables;
	my $issuer = $c->session($case{origin});
	my $is_replaced = sub { $c->ask($_[0], "SELECT ${table}_version()") eq 'new' };

	$c->ddl(qq(CREATE FUNCTION ${table}_version() RETURNS text IMMUTABLE RETURN 'old';
		CREATE FUNCTION ${table}_value(int) RETURNS text IMMUTABLE LANGUAGE plpgsql AS
			\$\$ BEGIN PERFORM public.wait_point('merging'); RETURN public.${table}_version(); END \$\$;
		CREATE TABLE $table (id int PRIMARY KEY, v text GENERATED ALWAYS AS (${table}_value(id)) STORED);
		SELECT quorum.add_table('$table', asynchronous => true)));
	$c->merged;
	$DELAYS{$_}[0]->() for $case{merge}, $case{at_first} // ();
	$n1->safe_psql($db, "INSERT INTO $table VALUES (1); SELECT quorum.wait_sent('1 min')");
	$issuer->query_until(qr/sent/, "\\echo sent\nCREATE OR REPLACE FUNCTION ${table}_version() RETURNS text IMMUTABLE RETURN 'new';\n");
	$c->wait_until('it is in the log', sub { $is_replaced->($n1) });
	$c->restart_merge_worker($n2) if $case{new_worker};
	if ($case{at_first})
	{
		QuorumCluster::poll(sub { $is_replaced->($n2) }, $PAST_SHORT_LIMIT_S);
		$DELAYS{ $case{at_first} }[1]->();
	}
	$waiter->query_until(qr/sent/, "\\echo sent\nINSERT INTO synchronous DEFAULT VALUES;\n") if $case{waiter};
	QuorumCluster::poll(sub { $is_replaced->($n2) }, $case{overtakes} ? () : $PAST_SHORT_LIMIT_S);
	$DELAYS{ $case{merge} }[1]->();
	$_->query_safe('SELECT') for $issuer, $waiter;
	$issuer->quit;
	$c->merged;
	$c->settle;
	return join ' ', (map { $_->safe_psql($db, "SELECT v FROM $table") } $n1, $n2),
	  $n1->safe_psql($db, "SELECT node_name FROM quorum.differences WHERE rel = '$table'::regclass") || 'nobody';
}

is(replace_function(origin => $n2, merge => 'blocked'), 'old old nobody', 'a statement does not count as a session that waits for it');
for my $where ([ $n1, 'in the apply worker' ], [ $n2, 'at its origin' ])
{
	my ($origin, $name) = @$where;

	is(replace_function(origin => $origin, merge => 'blocked', new_worker => 1), 'old old nobody',
		"a merge worker that has just started does not count as waiting for it $name");
	is(replace_function(origin => $origin, merge => 'slow', waiter => 1), 'old old nobody', "it waits for a slow merge $name");
	is(replace_function(origin => $origin, merge => 'blocked', waiter => 1, overtakes => 1), 'old new n2',
		"a blocked merge does not hold up other sessions $name");
}
is(replace_function(origin => $n1, at_first => 'blocked', merge => 'slow', waiter => 1), 'old old nobody',
	'it waits for a merge that is no longer blocked');

$n2->safe_psql($db, q(ALTER SYSTEM SET quorum.max_apply_delay = '100ms'; SELECT pg_reload_conf()));
like(replace_function(origin => $n1, merge => 'slow', waiter => 1, overtakes => 1), qr/ n2$/, 'quorum.max_apply_delay ends the wait for a slow merge');

$n2->safe_psql($db, q(ALTER SYSTEM SET quorum.max_evaluation_time = '2s'; SELECT pg_reload_conf()));
$c->ddl(q(CREATE FUNCTION nap(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		$$ BEGIN PERFORM pg_sleep(0.1) WHERE current_setting('quorum.node_name') = 'n2'; RETURN $1; END $$;
	CREATE TABLE napping (id int PRIMARY KEY, v int GENERATED ALWAYS AS (nap(id)) STORED);
	SELECT quorum.add_table('napping', asynchronous => true)));
$n1->safe_psql($db, 'INSERT INTO napping SELECT generate_series(1, 30)');
$c->merged;
$c->settle;
is($n2->safe_psql($db, q(SELECT count(*), 'napping'::regclass IN (SELECT rel FROM quorum.differences) FROM napping)), '30|f',
	'quorum.max_evaluation_time is for each row of a batch');

$_->quit for $locker, $waiter;
done_testing();
