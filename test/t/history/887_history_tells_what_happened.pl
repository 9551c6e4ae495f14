# quorum.history has the changes of writer, of membership and of settings, and the repairs, with
# time, cause and duration. It is the same on all members, and it is bounded.
#
# Set-up: quorum.member_kind, since a witness has the history too.
use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(defaults => 1);
my ($n1, $n2, $n3) = $c->nodes;

$c->found;

sub last_event
{
	my ($event, $columns, $condition) = @_;

	return "SELECT $columns FROM quorum.history WHERE event = '$event' AND "
	  . ($condition // 'true') . ' ORDER BY started DESC LIMIT 1';
}

sub make_writer
{
	my ($node) = @_;

	$c->wait_until('the writer moves', sub {
		!($c->try_sql($node, sprintf "SELECT quorum.move_writer('%s')", $node->name))[0] });
}

sub now_on { return $_[0]->safe_psql($db, 'SELECT clock_timestamp()'); }

$c->comes_to_be($n3,
	q(SELECT string_agg(DISTINCT node_name, ' ') FROM quorum.history WHERE event = 'member'),
	'n1 n2 n3', 'the history begins with the members');

# --- changes of writer ---

make_writer($n1);
make_writer($n2);
$c->comes_to_be($n3,
	last_event(writer => q(node_name, detail, cause ~ '^requested on n2 by role', duration > '0')),
	'n2|takes over from n1|t|t', 'a switchover is requested');

$c->comes_to_be($n1, q(SELECT state FROM quorum.health WHERE check_name = 'successor'), 'ok',
	'there is a successor');
my $before = now_on($n1);
$c->kill9($n2);
my $next = $c->writer;
my $after = now_on($n1);
$c->comes_to_be($n3, last_event(
		writer => "cause, started BETWEEN '$before'::timestamptz - interval '5 s' AND '$after'",
		q(detail = 'takes over from n2')),
	'n2: it cannot be reached|t', 'a failover has its time and cause');
$c->comes_to_be($n3, last_event(writer =>
	  "node_name, started + duration BETWEEN '$before'::timestamptz + interval '1 s' AND '$after'"),
	$next->name . '|t', "and lasts until the former lease is over");
$c->restart($n2);

$next = $c->writer;
$c->comes_to_be($next, q(SELECT count(*) FROM quorum.health
		WHERE check_name IN ('writer', 'successor') AND state <> 'ok'),
	0, 'all are fit again');
$before = now_on($next);
$next->stop;
$c->comes_to_be($c->writer, last_event(writer => q(cause ~ 'shut|cannot be reached'),
		"started > '$before'::timestamptz - interval '2 s'"),
	't', 'a shutdown is no request');
$next->start;

# --- members, settings and repairs ---

my $witness = $c->add_node(conf => "quorum.member_kind = witness\n");
$witness->start;
$witness->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($witness, $c->writer($n1, $n2, $n3));
$c->comes_to_be($n1, last_event(member => 'node_name, detail, cause'),
	'n4|joins (witness)|join_cluster() or quorum.peers', 'a join');
$n1->safe_psql($db, q(SELECT quorum.alter_member('n3', zone => 'east')));
$c->comes_to_be($n1, last_event(member => 'node_name, detail, cause'),
	'n3|zone is east|alter_member()', 'a change of a member');
$n1->safe_psql($db, q(SELECT quorum.alter_system('work_mem', '9MB')));
$c->comes_to_be($n2, last_event(setting => q(detail, cause ~ '^requested on n1')),
	'work_mem = 9MB|t', 'a setting');

ok(QuorumCluster::poll(
		sub { 1 == keys %{ { map { $c->ask($_, 'TABLE quorum.history') => 1 } $c->nodes } } }),
	'all members have the same history, also those that were down, and a witness');
$c->wait_until('the witness is removed', sub {
	$c->try_sql($n1, q(SELECT quorum.remove_member('n4')));
	$c->ask($n1, 'SELECT count(*) FROM quorum.members') eq '3';
});
$witness->stop;
$c->remove_node($witness);
$c->comes_to_be($n2, last_event(member => 'node_name, detail'), 'n4|is removed', 'a removal');

my ($reader) = $c->others($c->writer);
$c->copies_confirmed;
$c->wait_until('a reader is rebuilt',
	sub { !($c->try_sql($reader, 'SELECT quorum.rebuild()'))[0] });
$c->comes_to_be($c->writer, last_event(repair => q(node_name, detail, duration > '0')),
	$reader->name . '|rebuild: repaired|t', 'a repair');

# --- the command, and the bound ---

like((run_command([ 'pg_quorum', '-d', $n1->connstr($db), 'history' ]))[0],
	qr/takes over from n2 +\| n2: it cannot be reached +\|.*work_mem = 9MB.*rebuild: repaired .* \d+\.\d s/s,
	'the command lists it');
my $json =
  decode_json((run_command([ 'pg_quorum', '-d', $n1->connstr($db), qw(-o json history) ]))[0]);
is($json->[-1]{event}, 'repair', 'also as JSON');

is($c->writer->safe_psql($db, q(BEGIN; SELECT count(quorum._note_event(quorum._requested_here() ||
	jsonb_build_object('event', 'setting', 'detail', g))) FROM generate_series(1, 1010) g;
	SELECT count(*), min(detail::int) FROM quorum.history WHERE event <> 'repair'; ROLLBACK)),
	"1010\n1000|11", 'it keeps the last 1,000');

done_testing();
