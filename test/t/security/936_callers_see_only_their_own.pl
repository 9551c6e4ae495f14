# Functions that act for their caller take the current role, also within another role's
# SECURITY DEFINER function. The history of repairs shows errors, which can quote rows, only to
# roles that may read all rows.
#
# Set-up: replicate_ddl = off, to make a member fail.
# Set-up: quorum.auto_repair_delay, so that a repair is due quickly.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(conf => "quorum.auto_repair_delay = 1\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $db = 'postgres';

$c->ddl(q(CREATE ROLE alice LOGIN; CREATE ROLE bob LOGIN;
	GRANT CREATE ON SCHEMA public TO alice, bob;
	CREATE TABLE card (number text PRIMARY KEY, owner text);
	CREATE FUNCTION step(jsonb) RETURNS jsonb RETURN $1;
	SET ROLE bob; CREATE UNLOGGED TABLE his (id int);
	SELECT quorum.start_saga('of_bob', ARRAY['public.step'], ARRAY['public.step']);
	SET ROLE alice; CREATE UNLOGGED TABLE hers (id int);
	SELECT quorum.start_saga('of_alice', ARRAY['public.step'], ARRAY['public.step']);
	CREATE FUNCTION declare_as_alice(regclass) RETURNS void SECURITY DEFINER
		RETURN quorum.declare_local($1);
	CREATE FUNCTION sagas_of_alice() RETURNS text SECURITY DEFINER
		RETURN (SELECT string_agg(data->>'owner', ' ') FROM quorum.dumped_state()
			WHERE kind = 'saga')));

for my $caller ('RESET ROLE', 'SET ROLE bob')
{
	is($n1->safe_psql($db, "$caller; SELECT sagas_of_alice()"), 'alice',
		"$caller: a function gets the sagas of its owner");
	is(($c->try_sql($n1, "$caller; SELECT declare_as_alice('his')"))[0], '42501',
		"$caller: it cannot declare the caller's table local");
	is(($c->try_sql($n1, "$caller; SELECT declare_as_alice('hers')"))[0], '',
		"$caller: but its owner's");
}

# --- errors of the apply worker ---

my $HIDDEN = qr/the error is in that server's log/;

# What a superuser and an ordinary role read. The error is what the first has after the
# entry's number.
sub is_hidden
{
	my ($query, $what) = @_;
	my $whole = $c->wait_until($what, sub { $c->ask($n1, $query) });
	my ($error) = $whole =~ /(?:stopped at entry \d+|failed|not be [\w .]+): (.{12})/
	  or return fail("$what: no error in $whole");
	my $shown = $n1->safe_psql($db, "SET ROLE bob; $query");

	unlike($whole, $HIDDEN, "$what: a superuser sees the error");
	return ok($shown =~ $HIDDEN && index($shown, $error) < 0, "$what: an ordinary role does not")
	  || diag $shown;
}

my $HEALTH = q(SELECT detail FROM quorum.health WHERE check_name = 'repair' AND node_name = 'n3');

$c->ddl(q(INSERT INTO card VALUES ('4111', 'kim')));
$c->behind_the_back($n3, 'DELETE FROM card');
$n1->safe_psql($db, q(UPDATE card SET owner = 'lee'));
next_repair($c, $n3, 0);
$c->settle;
is_hidden('SELECT cause FROM quorum.repairs', 'the cause of a repair');
is_hidden($HEALTH, 'that cause in quorum.health');

$n1->safe_psql($db, q(SET allow_system_table_mods = on;
	UPDATE quorum._repair SET outcome = 'failed', detail = 'Key (number)=(4111) exists'));
is_hidden(q(SELECT outcome || ': ' || detail FROM quorum.repairs), 'why a repair has failed');
is_hidden($HEALTH, 'that failure in quorum.health');

# A copy does not cure an error of an unknown class. On n3 a command of the log raises one, and n1
# repeats such a command.
$c->only_on($n3, $n3->safe_psql($db, q(SELECT pg_get_functiondef('quorum._note_repair'::regproc)))
	  =~ s/^BEGIN$/BEGIN RAISE SQLSTATE 'ZZ001' USING MESSAGE = 'card 4111 of kim';/mr);
$n1->safe_psql($db, 'SELECT quorum._submit_repair(to_json(r), 0) FROM quorum._repair r');
is_hidden("$HEALTH AND detail ~ '^cannot heal'", 'why a member cannot heal');

done_testing();
