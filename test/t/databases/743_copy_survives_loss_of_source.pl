# With all databases, a join and a rebuild survive kill -9 of their source at each step.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(nodes => 1, databases => 'all', wait_points => 1)->found;
my $n1 = $c->node(1);
my $further = $c->in('template1');
my $eventual = 'SET quorum.read_consistency = eventual;';

$further->ddl('CREATE TABLE item (id serial PRIMARY KEY); INSERT INTO item DEFAULT VALUES');

my $n2 = $c->add_node;
$c->copy_extension($n2);
$n2->start;
$n2->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS pg_quorum');

# Kills the source while the sync is held at each point in turn. $meanwhile runs while the source is down.
sub kill_source_at
{
	my ($points, $meanwhile) = @_;

	for my $point (@$points)
	{
		$c->wait_held_at($n2, $point);
		$c->kill9($n1);
		$meanwhile->($point);
		$c->restart($n1);
		$c->wait_until('the source writes again', sub { ($further->try_sql($n1, 'INSERT INTO item DEFAULT VALUES'))[0] eq '' });
		$c->release_at($n2, $point);
	}
}

# --- a join ---

my @points = qw(databases-dropped database-next join-table database-commit tablesync-commit);
my $joining = $c->session($n2);

$c->hold_at($n2, $_) for @points, 'tablesync-done';
$joining->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($n1) . ";\n");
kill_source_at(\@points, sub {
	isnt(($further->try_sql($n2, "$eventual TABLE item"))[0], '', "no client reads the copy at $_[0]") if $_[0] =~ /table|commit/;
});
$c->wait_held_at($n2, 'tablesync-done');
$c->kill9($n1, $n2);
$joining->{run}->kill_kill;
$c->release_at($n2, 'tablesync-done');
$c->restart($n1, $n2);
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter', 2, 'the server becomes a member');
is(scalar(() = slurp_file($n2->logfile) =~ /starting table sync/g), 5, 'only a kill before the last transaction costs an attempt');
$c->databases_equal('it has the same databases');

# --- a rebuild ---

@points = qw(database-next rebuild-saving database-saved rebuild-saved);
$c->hold_at($n2, $_) for @points;
my $caller = PlainSession->new($n2);
$caller->post(q(SELECT quorum.rebuild('n1')));
kill_source_at(\@points, sub {
	is($further->ask($n2, q(SELECT to_regclass('item'))), 'item', "nothing is dropped at $_[0]") if $_[0] ne 'rebuild-saving';
});
$c->comes_to_be($n2, 'SELECT outcome FROM quorum.repairs', 'repaired', 'the member is rebuilt');
$c->databases_equal('and has the same databases');

done_testing();
