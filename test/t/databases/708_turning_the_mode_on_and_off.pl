# A cluster of several members turns the replication of all databases on, and off again, as the manual describes.
#
# Set-up: quorum.writers and max_worker_processes, which that needs.
# Set-up: quorum.member_kind, for a witness, which may stay.
use strict;
use warnings;

use IPC::Run ();
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(conf => "quorum.writers = one\nmax_worker_processes = 24\n");
my ($one, $two, $witness) = $c->nodes;
my $MODE = 'SELECT databases FROM quorum.status';

$witness->append_conf('postgresql.conf', 'quorum.member_kind = witness');
$c->found;
$c->ddl('CREATE TABLE at_home (id serial PRIMARY KEY); INSERT INTO at_home DEFAULT VALUES');
$_->safe_psql('postgres', 'CREATE DATABASE app') for $one, $two;
$one->safe_psql('app', 'CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES');
$two->safe_psql('app', 'CREATE TABLE precious AS SELECT 7');

$one->append_conf('postgresql.conf', 'quorum.databases = all');
$one->reload;
$c->comes_to_be($one, q(SELECT current_setting('quorum.databases'), databases, hint ~ 'set_databases' FROM quorum.status, quorum.health WHERE check_name = 'databases'),
	'all|home|t', 'the setting does not change a running cluster, and health names the function that does');

sub change_to
{
	my ($mode, $while_joining) = @_;

	$c->fails_with($one, "SELECT quorum.set_databases('$mode')", '55000', qr/have tables: "n2"\./, "$mode is refused while another member has tables");
	$one->safe_psql('postgres', "SELECT quorum.remove_member('n2'); SELECT quorum.set_databases('$mode'); INSERT INTO at_home DEFAULT VALUES");
	$c->comes_to_be($two, 'SELECT role FROM quorum.status', 'removed', 'that member is removed');
	$c->comes_to_be($witness, $MODE, $mode, 'the witness stays, and learns of the change');
	my $joining = IPC::Run::start([ 'pg_quorum', '-d', $two->connstr('postgres'), 'join', $one->connstr('postgres') ], '<', \undef, '>&', \my $output);

	$while_joining->() if $while_joining;
	ok($joining->finish, 'pg_quorum join succeeds') or diag $output;
	$c->comes_to_be($two, $MODE, $mode, 'the other member joins again');
}

change_to('all', sub {
	$c->comes_to_be($two, q(SELECT detail ~ 'would lose local database "app"' FROM quorum.status), 't', 'a database of its own keeps it from joining');
	is($two->safe_psql('app', 'TABLE precious'), 7, 'and stays');
	$two->safe_psql('postgres', 'DROP DATABASE app WITH (FORCE)');
});
$one->safe_psql('app', 'INSERT INTO t DEFAULT VALUES');
$c->databases_equal('and has all databases', $one, $two);
$c->kill9($one);
is($c->in('app')->writer($two, $witness)->safe_psql('app', 'INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM t'), 3, 'which outlive their founder');
$c->restart($one);
$c->wait_until('the founder writes again', sub { ($c->try_sql($two, q(SELECT quorum.move_writer('n1'))))[0] eq '' });

change_to('home');
is($_->safe_psql('app', q(INSERT INTO t DEFAULT VALUES; SELECT count(*), to_regnamespace('quorum') FROM t)), '4|', $_->name . ' has an ordinary copy of the further database')
  for $one, $two;
$c->settle;
$c->tables_equal('at_home', 'the home database is still replicated', $one, $two);

done_testing();
