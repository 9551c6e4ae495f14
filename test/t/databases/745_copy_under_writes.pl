# New, wiped and outdated members become equal while clients write in all databases, and while databases are created,
# renamed and dropped.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.node_name, for a new server that takes the place of a member.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# A repair would hide a wrong copy.
QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(nodes => 2, databases => 'all', conf => "quorum.max_log_size = '16MB'\n")->found;
my $n1 = $c->node(1);
my @busy = qw(postgres app);
my $schema = q(CREATE TABLE counter (n int); INSERT INTO counter VALUES (0); CREATE TABLE item (id serial PRIMARY KEY); SELECT lo_create(4711));

$c->ddl('CREATE DATABASE app');
$c->in($_)->ddl($schema) for @busy;

# An entry that a member misses, or applies twice, leaves a row or a byte too few, or stops the member.
my $script = PostgreSQL::Test::Utils::tempdir . '/write.sql';
append_to_file($script, q(
	WITH added AS (INSERT INTO item DEFAULT VALUES RETURNING id) UPDATE counter SET n = n + 1 FROM added RETURNING lo_put(4711, id % 5000, 'x');));

my @clients;
END { local $?; $_->kill_kill for @clients; }

# Each call runs the next statement. There is an end to them, since a table sync may begin again after each.
my $round = 0;

sub database_changes
{
	my ($old, $new) = ('db' . $round, 'db' . ++$round);
	my @steps = (
		[ postgres => "CREATE DATABASE raw" ],
		[ raw => "$schema; CREATE ROLE of_$new; GRANT SELECT ON item TO of_$new" ],
		[ postgres => "ALTER DATABASE raw RENAME TO $new" ],
		[ $new => 'INSERT INTO item DEFAULT VALUES' ],
		[ app => "CREATE DATABASE brief TEMPLATE $new" ],
		[ brief => 'INSERT INTO item DEFAULT VALUES' ],
		[ postgres => "DROP DATABASE IF EXISTS $old; DROP ROLE IF EXISTS of_$old" ],
		[ postgres => 'DROP DATABASE brief' ]);

	return sub { $n1->safe_psql(@{ shift @steps }) if @steps; return !@steps; };
}

# $begin makes the member start its table sync.
sub becomes_equal
{
	my ($node, $what, $begin) = @_;
	my $offset = (-s $node->logfile) || 0;
	my $change = database_changes();
	my @before = map { $n1->safe_psql($_, 'TABLE counter') } @busy;

	@clients = map { IPC::Run::start([ 'pgbench', qw(-n -T 3600 -R 10 -f), $script, $n1->connstr($_) . ' application_name=pgbench' ], '>', '/dev/null') } @busy;
	$begin->();
	$c->wait_until('the table sync begins', sub { slurp_file($node->logfile, $offset) =~ /starting table sync/ });
	$c->wait_until('the databases are changed', $change);
	$c->wait_until('the member follows the log', sub {
		my $index = $c->ask($n1, 'SELECT commit_index FROM quorum.status');

		return $c->ask($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter') == 3 &&
		  $c->ask($node, "SELECT applied_index >= $index FROM quorum.status") eq 't';
	}, 4 * $QuorumCluster::PATIENCE_S);
	subtest $what => sub {
		is($c->ask($n1, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')), scalar @busy, 'no write has failed');
		$_->kill_kill for splice @clients;
		$c->comes_to_be($n1, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'), 0, 'the clients have left');
		cmp_ok($n1->safe_psql($_, 'TABLE counter'), '>', shift @before, "they have written in $_") for @busy;
		$c->databases_equal('all members are equal');
		is($c->ask($node, q(SELECT string_agg(rolname, ' ') FROM pg_roles WHERE rolname ^@ 'of_')), "of_db$round", 'also in their roles');
	};
}

sub join_in_background
{
	my ($node, %options) = @_;

	$c->copy_extension($node);
	$node->start;
	$node->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
	my $session = $c->session($node);

	$session->query_until(qr/begun/, "\\echo begun\n" . $c->join_sql($n1, %options) . ";\n");
	return $session;
}

my $joining;
my $n3 = $c->add_node;
becomes_equal($n3, 'a new member', sub { $joining = join_in_background($n3) });
$joining->quit;

$c->kill9($n3);
$c->remove_node($n3);
my $wiped = $c->add_node(name => 'wiped', conf => "quorum.node_name = 'n3'\n");
becomes_equal($wiped, 'a wiped member', sub { $joining = join_in_background($wiped, replace => 1) });
$joining->quit;

$c->leave_behind($wiped, sub { $c->wait_until('the databases are changed', database_changes()) });
becomes_equal($wiped, 'an outdated member', sub { $c->restart($wiped) });

done_testing();
