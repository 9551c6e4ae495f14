# add_database() appoints one writer, unless the administrator has chosen that all members write.
#
# Set-up: no add_database(), since that call is the subject.
# Set-up: replicate_ddl = off, so that another member refuses the call.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $MODE = 'SELECT writers, writer, EXISTS (TABLE quorum.replicated_database) FROM quorum.status';
my $SAYS_SO = qr/NOTICE:.*only writer.*HINT:.*set_writers\('all'\)/s;
my $c = QuorumCluster->new(nodes => 2, defaults => 1)->found(add_database => 0);
my ($n1, $n2) = $c->nodes;

sub messages { return ($c->try_sql(@_))[2]; }

# --- what appoints nobody ---

$c->ddl('CREATE TABLE designated (id int PRIMARY KEY); CREATE TABLE likes (id int PRIMARY KEY)');
$c->ddl(q(SELECT quorum.add_table('designated'), quorum.add_table('likes', asynchronous => true)));
is(messages($n2, 'INSERT INTO designated VALUES (1)'), '',
	'every member writes a designated table');

is(messages($n2,
		'BEGIN; SELECT quorum.add_database(); ROLLBACK; INSERT INTO designated VALUES (2)'),
	'', 'a call is rolled back');
is(messages($n2, 'BEGIN; SAVEPOINT s; SELECT quorum.add_database(); '
	  . 'ROLLBACK TO s; INSERT INTO designated VALUES (3); COMMIT'),
	'', 'another one is rolled back to a savepoint');
$c->only_on($n2, 'CREATE TABLE lonely (id int PRIMARY KEY)');
$c->fails_with($n2, 'SELECT quorum.add_database()', '42P01', qr/member "n1"/,
	'the other member refuses a third');
$c->only_on($n2, 'DROP TABLE lonely');
is($c->ask($n2, $MODE), 'all||f', 'none of these has changed the mode');

# --- the appointment ---

$c->ddl('CREATE TABLE item (id serial PRIMARY KEY)');
$n2->safe_psql($db, 'INSERT INTO item DEFAULT VALUES');
like(messages($n2, 'BEGIN; SELECT quorum.add_database(); INSERT INTO item DEFAULT VALUES; COMMIT'),
	$SAYS_SO, 'add_database() says that it has appointed a writer');
is($c->ask($n2, $MODE), 'one|n2|t', '... which is the member of the call');
$c->comes_to_be($n1, 'SELECT count(*) FROM item', 2, 'the rest of its transaction has committed');
$c->fails_with($n1, 'DELETE FROM designated', '25006', undef, 'the other member is a reader');
is(messages($n1, 'INSERT INTO likes VALUES (1)'), '', '... except for an asynchronous table');

my $dumps = PostgreSQL::Test::Utils::tempdir;

sub dump_to
{
	run_log([ 'pg_dump', '-a', '-t', 'pg_quorum_dump', '-f', "$dumps/$_[0]", $n2->connstr($db) ])
	  or die 'no dump';
}

dump_to('one');
$n2->safe_psql($db, q(SELECT quorum.set_writers('all')));
dump_to('all');

# --- new clusters on one server ---

$n1->safe_psql($db, 'SELECT quorum.leave_cluster()');
$n1->stop;

# The statements are one transaction, in a new cluster. Returns their messages.
sub in_new_cluster
{
	my ($sql) = @_;

	my $state;

	# After a restart, the writer worker's first entry can win against the call.
	QuorumCluster::poll(sub {
		($state) = $c->try_sql($n2, 'SELECT quorum.leave_cluster()');
		$state ne '40001';
	});
	die "leave_cluster() has failed with $state" if $state;
	return messages($n2, "BEGIN; SELECT quorum.create_cluster(); $sql; COMMIT");
}

like(in_new_cluster('SELECT quorum.add_database()'), $SAYS_SO,
	'the founding transaction can make the call');
is($c->ask($n2, $MODE), 'one|n2|t', '... and gets one writer');

in_new_cluster(q(SELECT quorum.set_writers('all')));
$n2->restart;
is(messages($n2, 'SELECT quorum.add_database()'), '',
	q(after set_writers('all') and a restart, the call has no message));
is($c->ask($n2, $MODE), 'all||t', '... and all members write');
$n2->safe_psql($db, q(BEGIN; SELECT quorum.leave_cluster(); SELECT quorum.create_cluster();
	SELECT quorum.set_writers('all'); COMMIT));
$c->wait_until('the call succeeds',
	sub { messages($n2, 'SELECT quorum.add_database()') !~ /ERROR/ });
is($c->ask($n2, $MODE), 'all||t',
	'a transaction that dissolves a cluster can make that choice for the next one');

for my $mode (qw(all one))
{
	in_new_cluster('SELECT');
	$n2->safe_psql($db,
		slurp_file("$dumps/$mode") =~ s/^table\t.*\n//mgr . 'SELECT quorum.finish_restore()');
	is($c->ask($n2, 'SELECT writers FROM quorum.status, quorum.replicated_database'), $mode,
		"a restore keeps writers = $mode");
}

$n2->safe_psql($db, q(ALTER SYSTEM SET quorum.writers = 'all'));
$n2->restart;
in_new_cluster('SELECT quorum.add_database()');
is($c->ask($n2, $MODE), 'all||t', 'the setting is a choice, too');

my $fresh = $c->add_node;

$fresh->start;
$fresh->safe_psql($db, q(BEGIN; CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster();
	SELECT quorum.set_writers('all'); COMMIT));
$fresh->safe_psql($db, 'SELECT quorum.add_database()');
is($c->ask($fresh, $MODE), 'all||t',
	'the transaction that creates the extension can make the choice');

done_testing();
