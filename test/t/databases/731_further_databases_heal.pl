# Differences in a further database are found, shown at home and repaired, and never taken for those of its copy.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair, which is off while a difference is looked at.
# Set-up: quorum.auto_repair_delay, so that no rebuild begins.
# Set-up: quorum.schema_check_interval and quorum.verify_rate, so that the comparisons are due.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all',
	conf => "quorum.auto_repair = off\nquorum.auto_repair_delay = '1h'\nquorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $odd = q(it's "a=b");
my ($app, $copy) = map { $c->in($_) } 'app', $odd;

sub health { return "SELECT string_agg(node_name || ': ' || detail, '; ') FROM quorum.health WHERE check_name = '$_[0]' AND state <> 'ok'"; }

# Only the writer can change rows, even behind the cluster's back.
sub damage
{
	my ($in, $node, $sql) = @_;

	$node->safe_psql('postgres', sprintf q(SELECT quorum.move_writer('%s')), $node->name);
	$in->behind_the_back($node, $sql);
	$n1->safe_psql('postgres', q(SELECT quorum.move_writer('n1')));
}

$n1->safe_psql('postgres', q(CREATE DATABASE app TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'));
$app->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT i, i FROM generate_series(1, 100) i;
	CREATE TABLE U&"caf\00e9" AS SELECT 1 AS v; CREATE VIEW report AS SELECT 1));
$n1->safe_psql('postgres', q(CREATE DATABASE "it's ""a=b""" TEMPLATE app));
$c->settle;

# --- by hand ---

damage($copy, $n2, 'UPDATE t SET v = 0 WHERE id = 1');
is($app->ask($n1, 'SELECT count(*) FROM quorum.verify() WHERE NOT same'), 0, 'verify() compares the database in which it is called');
is($copy->ask($n1, 'SELECT node_name FROM quorum.verify() WHERE NOT same'), 'n2', 'and finds the member that differs');
$c->comes_to_be($_, health('differences'), qq(n2: rows differ from the other members': public.t in database "$odd"),
	'health names table and database on ' . $_->name) for $c->nodes;
is($c->ask($n1, 'SELECT node_name FROM quorum.members WHERE differs'), 'n2', 'quorum.members shows the mark');
is($c->ask($n1, q(SELECT value FROM quorum.metrics WHERE labels = 'check="differences",member="n2"')), 2, 'and so do the metrics');
$c->comes_to_be($n1, q(SELECT detail FROM quorum.health WHERE check_name = 'successor'), 'n3 would take over', 'a marked member would not take over');
$n1->safe_psql($odd, q(SELECT quorum.resync_table('t')));
$copy->tables_equal('t', 'resync_table() repairs it');
$c->comes_to_be($n1, health('differences'), '', 'and health is quiet again');

# --- an entry that cannot be applied ---

damage($app, $n3, 'DELETE FROM t WHERE id = 2');
$n1->safe_psql('app', 'UPDATE t SET v = -2 WHERE id = 2');
$n1->safe_psql($odd, 'UPDATE t SET v = 22 WHERE id = 2');
ok(QuorumCluster::poll(sub { $c->ask($n1, health('apply')) =~ /^n3: stopped at entry \d+ of database "app": / }), 'a stop names its database');
$n3->safe_psql('postgres', q(SELECT quorum.skip_entry(stopped_index, 'a test') FROM quorum.members WHERE node_name = 'n3'));
$c->settle;
is(join('/', map { $n1->safe_psql($_, 'SELECT rel, node_name, skipped FROM quorum.differences') } 'postgres', 'app', $odd), '/t|n3|a test/',
	'skip_entry() at home marks the table in the database of the entry');

# --- without a person ---

set_on($c, $_, 'quorum.auto_repair' => 'on') for $c->nodes;
like(next_repair($c, $n3, 0), qr/^table\|repaired\|its rows of public.t differed at entry \d+, which was skipped in database "app"/,
	'a marked member heals');
$app->tables_equal('t', 'its rows are right');
is($n1->safe_psql('postgres', 'SELECT database_name FROM quorum.repairs'), 'app', 'quorum.repairs names the database');

my $seen = last_repair($c, $n1);
my $cafe = 'U&"caf\00e9"';

set_on($c, $n2, 'quorum.auto_repair' => 'off');
damage($copy, $n2, "DELETE FROM $cafe");
$n1->safe_psql($odd, "UPDATE $cafe SET v = -3");
$n1->safe_psql('app', "UPDATE $cafe SET v = 33; CREATE TABLE later (id int)");
ok(QuorumCluster::poll(sub { $c->ask($n1, health('apply')) =~ /^n2: stopped at .*caf\?/ }), 'the error of a stop is valid text at home');
set_on($c, $n2, 'quorum.auto_repair' => 'on');
like(next_repair($c, $n2, $seen), qr/^table\|repaired\|stopped at entry \d+ of database "\Q$odd\E"/, 'a member that has stopped heals');
$c->settle;
is(join(' ', map { $n2->safe_psql($_, "SELECT v FROM $cafe") } 'app', $odd), '33 -3',
	'and has skipped no change of the table with the same number in another database');

# --- in the background ---

$seen = last_repair($c, $n1);
damage($copy, $n3, "UPDATE $cafe SET v = 2");
set_on($c, $_, 'quorum.verify_rate' => '8MB') for $c->nodes;
like(next_repair($c, $n3, $seen), qr/^table\|repaired\|its rows of public."caf\?" differed .* in database "\Q$odd\E"/,
	'the background comparison reaches a further database, whose encoding does not reach home');
set_on($c, $_, 'quorum.verify_rate' => 0) for $c->nodes;

$app->only_on($n2, 'DROP VIEW report');
set_on($c, $_, 'quorum.schema_check_interval' => 1) for $c->nodes;
$c->comes_to_be($n1, health('schema'), 'n2: view public.report is missing in database "app"', 'so does the comparison of schemas');

$seen = last_repair($c, $n1);
set_on($c, $n2, 'quorum.auto_repair_delay' => 1);
like(next_repair($c, $n2, $seen), qr/^rebuild\|repaired\|its schema differs: view public.report is missing in database "app"/, 'a rebuild follows');
$c->databases_equal('and makes all databases equal');
$c->comes_to_be($_, health('schema'), '', 'health is quiet again on ' . $_->name) for $c->nodes;

done_testing();
