# When a member does not heal itself, health says why, and nothing is lost. quorum.rebuild() is
# then the administrator's way. A catch-up empties nothing for a statement that still fails.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that a repair is due quickly.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(conf => "quorum.auto_repair_delay = 1\nquorum.schema_check_interval = 1\nquorum.max_log_size = '16MB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $db = 'postgres';
my $seen;

$c->ddl($SCHEMA);
$c->ddl(q(CREATE TABLE visits (id int PRIMARY KEY); CREATE ROLE operator IN ROLE quorum_admin));
$c->ddl(q(SELECT quorum.add_table('visits', asynchronous => true)));
$n3->safe_psql($db, 'INSERT INTO visits VALUES (1)');

# --- quorum.rebuild() refuses bad calls ---

$c->fails_with($n3, q(SELECT quorum.rebuild('nobody')), '42704', qr/no member named/, 'an unknown source');
$c->fails_with($n3, q(SELECT quorum.rebuild('n3')), '22023', qr/its own source/, 'the member itself as source');
$c->fails_with($n3, 'SET ROLE clerk; SELECT quorum.rebuild()', '42501', undef, 'a role without rights');

# --- local objects ---

$c->only_on($n3, 'CREATE VIEW own_report AS TABLE accounts; DROP VIEW rich');
obstacle_is($c, $n3, qr/a rebuild would lose local view public.own_report/, 'a member with a local view waits');
is($n3->safe_psql($db, 'SELECT count(*) FROM own_report'), 100, 'and keeps it');
my ($state, undef, $err) = $c->try_sql($n3, 'SET ROLE operator; SELECT quorum.rebuild()');
is($state, '', 'an administrator has it rebuilt') or diag $err;
like($err, qr/it has lost local view public.own_report/, 'and is told what is lost');
like(next_repair($c, $n3, 0), qr/^rebuild\|repaired\|role \S+ has called quorum.rebuild/, 'the history has that');
all_equal($c, 'the members are equal');
$n3->safe_psql($db, 'INSERT INTO visits VALUES (2)');
$c->comes_to_be($_, 'SELECT count(*) FROM visits', 2, 'an asynchronous table goes on, on ' . $_->name) for $n1, $n3;

# --- no loop ---

$seen = last_repair($c, $n3);
$c->only_on($n3, 'DROP VIEW rich');
like(next_repair($c, $n3, $seen), qr/^rebuild\|repaired\|its schema differs/, 'a rebuild on request does not count against an automatic one');
$c->only_on($n3, 'DROP VIEW rich');
$c->kill9($n3);
$c->restart($n3);
obstacle_is($c, $n3, qr/rebuilt once already/, 'a second one on that day waits, also after a crash');
command_ok([ 'pg_quorum', '-h', $n3->host, '-p', $n3->port, '-d', $db, 'rebuild', 'n1' ],
	'the command rebuilds it from a named member');
all_equal($c, 'and it is equal');
next_repair($c, $n3, $seen + 1);
$c->comes_to_be($n1, q(SELECT value FROM quorum.metrics WHERE name ~ 'member_repairs$' AND labels ~ 'n3'), 3, 'the metrics count its repairs');

# --- rows need two members that agree ---

$seen = last_repair($c, $n3);
$c->behind_the_back($_, 'DELETE FROM app.notes') for $n2, $n3;
$n1->safe_psql($db, q(UPDATE app.notes SET body = 'changed'));
obstacle_is($c, $n2, qr/no second member confirms that "n1" has the right rows/, 'rows are not taken from the only member that has them');
is(last_repair($c, $n1), $seen, 'nothing is repaired');
$n3->safe_psql($db, q(SELECT quorum.resync_table('app.notes', 'n1', 'n3')));
obstacle_is($c, $n2, qr/no two other members agree on the rows of app.notes independently/,
	'nor on the word of a copy of that member');
$n2->safe_psql($db, q(SELECT quorum.resync_table('app.notes', 'n1', 'n2')));
$c->settle;
$c->tables_equal('app.notes', 'until an administrator names the source');

# --- a missing file ---

$seen = last_repair($c, $n2);
my $library = $n1->safe_psql($db, q(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR')) . '/citext.so';
symlink $library, $_->data_dir . '/linked.so' or die "symlink: $!" for $n1, $n3;
$n2->stop;
$c->wait_for_leader;
$n1->safe_psql($db,
	q(CREATE FUNCTION linked(text, text) RETURNS bool LANGUAGE c AS './linked.so', 'citext_eq';
		CREATE TABLE needs_it (v text CHECK (linked(v, v)))));
$c->restart($n2);
obstacle_is($c, $n2, qr/a copy would not help: stopped at entry/, 'a member that lacks a file is not rebuilt');
$c->fails_with($n2, 'SELECT quorum.rebuild()', '55000', qr/is unchanged.*cannot create function public.linked/s,
	'a rebuild on request finds that out before it drops anything');
is($n2->safe_psql($db, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM accounts'), 100, 'the rows are still there');
symlink $library, $n2->data_dir . '/linked.so' or die "symlink: $!";
like(next_repair($c, $n2, $seen), qr/^rebuild\|failed/, 'the history has the failure');
$c->settle;
is(last_repair($c, $n2), ++$seen, 'the member goes on by itself once it has the file');

# --- a catch-up, at a statement that still fails ---

set_on($c, $n2, 'quorum.auto_repair' => 'off');
$c->leave_behind($n2, sub { }, sub {
	stop_at_statement($c, $n1, $n2, 'extra');
	$c->comes_to_be($n2, q(SELECT detail ~ '^stopped at entry' FROM quorum.status), 't', 'a member has stopped at a statement');
	$n2->stop;
	$c->wait_for_leader;
});
$c->restart($n2);
ok(QuorumCluster::poll(sub { slurp_file($n2->logfile) =~ /table sync failed: function "extra" already exists/ }), 'its catch-up fails there too');
is($n2->safe_psql($db, q(SELECT pg_relation_size('accounts') > 0, (SELECT count(*) FROM quorum._catch_up))), 't|0', 'but has emptied nothing');
set_on($c, $n2, 'quorum.auto_repair' => 'on');
like(next_repair($c, $n2, $seen), qr/^rebuild\|repaired\|it cannot catch up: function "extra"/, 'it falls back on a rebuild');
all_equal($c, 'and is equal');

done_testing();
