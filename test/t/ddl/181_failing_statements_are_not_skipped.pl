# A member that has missed the trial skips a failing statement only where the rows of an
# unreplicated table are the cause. For any other object it stops, and says so.
# Set-up: replicate_ddl = off, to give one member objects of its own.
# Set-up: quorum.max_apply_delay, since a session holds up the log until it is over.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_apply_delay = 100ms\n");
my ($origin, undef, $away) = $c->found->nodes;

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY); CREATE UNLOGGED TABLE u (v int); CREATE UNLOGGED TABLE gone (v int);
	CREATE SCHEMA elsewhere; CREATE ROLE kim LOGIN; CREATE ROLE lee; CREATE SEQUENCE free; CREATE DOMAIN amount AS int; CREATE UNLOGGED TABLE amounts (a amount);
	CREATE FUNCTION f() RETURNS int RETURN 1; CREATE VIEW v AS SELECT 1 AS one));

# Statement, what only the member has, its reason to stop, the repair, and what is true afterwards.
my @cases = (
	[ q(CREATE TYPE level AS ENUM ('low', 'high'); ALTER TABLE t ADD c level), q(CREATE TYPE level AS ENUM ('high', 'low')),
		'type "level" already exists', 'DROP TYPE level', q(SELECT 'low'::level < 'high') ],
	[ 'DROP FUNCTION f', 'CREATE VIEW uses_f AS SELECT f()', 'cannot drop function', 'DROP VIEW uses_f', q(SELECT to_regproc('f') IS NULL) ],
	[ 'DROP ROLE lee', 'CREATE SCHEMA of_lee AUTHORIZATION lee', 'role "lee" cannot be dropped', 'DROP SCHEMA of_lee', q(SELECT to_regrole('lee') IS NULL) ],
	[ 'ALTER DOMAIN amount SET NOT NULL', 'INSERT INTO amounts VALUES (NULL)', 'contains null values', 'DELETE FROM amounts',
		q(SELECT typnotnull FROM pg_type WHERE oid = 'amount'::regtype) ],
	[ 'CREATE EXTENSION pg_trgm', 'CREATE FUNCTION show_limit() RETURNS real RETURN 1', 'already exists', 'DROP FUNCTION show_limit',
		q(SELECT 'word' % 'word') ]);

$c->only_on($away, join ';', (map { $_->[1] } @cases), 'INSERT INTO u VALUES (1), (1)', 'DROP TABLE gone');
$away->stop;
$c->wait_for_leader;
my @skipped = ('ALTER TABLE u ADD UNIQUE (v)', 'ALTER TABLE gone ADD w int', q(COMMENT ON COLUMN gone.v IS 'x'), 'GRANT SELECT ON gone TO PUBLIC',
	'ALTER TABLE gone RENAME v TO x', 'ALTER TABLE gone SET SCHEMA elsewhere', 'DROP TABLE elsewhere.gone');
$origin->safe_psql($db, join ";\n", @skipped, map { $_->[0] } @cases);
$away->start;

foreach my $case (@cases)
{
	my ($statement, undef, $reason, $repair) = @$case;

	$c->comes_to_be($origin, "SELECT node_name FROM quorum.health WHERE state = 'critical' AND strpos(detail, '$reason') > 0", 'n3',
		"it stops at $statement");
	$c->fails_with($away, q(SELECT nextval('free')), '25006', undef, 'a sequence does not wait for it') if $case == $cases[0];
	$c->only_on($away, $repair);
}
$c->settle;
is($away->safe_psql($db, $_->[4]), 't', "after the repair it has applied $_->[0]") for @cases;
is(scalar(() = slurp_file($away->logfile) =~ /schema statement of another member was skipped/g), scalar @skipped,
	'only the statements on unreplicated tables were skipped');

# The trial gives up at the session's locks.
my $session = $away->background_psql($db, on_error_stop => 0, extra_params => [ '-U', 'kim' ]);

$session->query('CREATE TEMP TABLE first (v int); BEGIN; CREATE TEMP TABLE second (v int)');
$origin->safe_psql($db, 'DROP ROLE kim');
$c->comes_to_be($away, q(SELECT to_regrole('kim') IS NULL), 't', 'a role is dropped although its session has temporary tables');
eval { $session->quit };

$_->stop('immediate') for $c->nodes;
done_testing();
