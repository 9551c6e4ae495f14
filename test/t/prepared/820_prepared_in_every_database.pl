# Transactions that are prepared in several databases are listed, hold their locks and keys, and can
# be finished, after a failover, a catch-up, a restart of all members and a rebuild. 821 has a join.
#
# Set-up: max_prepared_transactions, which is the subject.
# Set-up: max_worker_processes, so that there are more databases than apply workers.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "max_prepared_transactions = 20\nmax_worker_processes = 9\n"
	  . "quorum.max_log_size = '16MB'\n")->ready_made;
$QuorumCluster::PATIENCE_S *= 3;    # each copy has six databases
my @further = map { "db$_" } 1 .. 4;
my @databases = ('postgres', @further);
my $LISTED = q(SELECT coalesce(string_agg(gid || '@' || database, ' ' ORDER BY gid), '')
	FROM pg_prepared_xacts);
my %open;

$c->in($_)->ddl(q(CREATE TABLE event (what text); CREATE TABLE account (id int PRIMARY KEY, n int);
	INSERT INTO account VALUES (1, 0), (2, 0))) for 'postgres', 'template1';
for my $name (@further)
{
	# It gets 40001 while a member is at work in the template.
	$c->wait_until("$name is created",
		sub { (attempt('postgres', "CREATE DATABASE $name"))[0] ne '40001' });
}
$c->ddl('CREATE ROLE clerk; CREATE ROLE stranger');

# The answer of the writer, once no change of writer is in the way.
sub attempt
{
	my ($database, $sql) = @_;
	my @answer;

	$c->wait_until("the writer answers $sql", sub {
		@answer = $c->in($database)->try_sql($c->writer, $sql);
		return $answer[0] !~ /^(?:25006|55000|57P0[13]|08006)$/;
	});
	return @answer;
}

sub must { my ($state, undef, $err) = attempt(@_); die "$_[1]: $err" if $state ne ''; }

sub refused
{
	my ($database, $sql, $pattern, $what) = @_;

	return like((attempt($database, $sql))[2], $pattern, $what);
}

sub move_writer
{
	my ($node) = @_;

	$c->wait_until($node->name . ' writes and leads', sub {
		$c->try_sql($node, sprintf q(SELECT quorum.move_writer('%s')), $node->name);
		return $c->writer == $node && ($c->leader // 0) == $node;
	});
}

# The table has no key, so that a transaction that is applied twice shows.
sub prepare
{
	my ($database, $gid, $sql) = @_;

	must($database, "BEGIN; INSERT INTO event VALUES ('$gid'); $sql; PREPARE TRANSACTION '$gid'");
	$open{$gid} = $database;
}

sub finish { my ($how, $gid) = @_; must(delete $open{$gid}, "$how PREPARED '$gid'"); }

# The first list that a member gives has to be complete.
sub all_are_listed
{
	my ($what) = @_;

	for my $node ($c->alive)
	{
		my @answer;

		$c->wait_until($node->name . ' lists them',
			sub { (@answer = $c->in('db1')->try_sql($node, $LISTED))[0] eq '' });
		is($answer[1], join(' ', map { "$_\@$open{$_}" } sort keys %open), "$what: " . $node->name);
	}
}

# Row 1 is changed, and so locked on all members. Row 2 is only locked, so elsewhere it has just a
# key.
sub all_are_held
{
	my ($what) = @_;

	for my $database (@databases)
	{
		refused($database, q(SET lock_timeout = '50ms'; UPDATE account SET n = 9 WHERE id = 1),
			qr/55P03/, "$what: a lock in $database");
		refused($database, q(SET quorum.replay = off; UPDATE account SET n = 9 WHERE id = 2),
			qr/40001.*held by prepared transaction "held $database"/s, "$what: a key in $database");
	}
}

my $first = $c->writer;
my ($second) = $c->others($first);
must('template1', $_) for 'CREATE TABLE own ()', q(SELECT quorum.remove_table('own')),
  q(BEGIN; INSERT INTO own DEFAULT VALUES; PREPARE TRANSACTION 'own');
move_writer($second);
refused('postgres', 'CREATE DATABASE other', qr/There is 1 prepared transaction using/,
	'a member objects for a transaction that it alone has prepared');
$first->safe_psql('template1', q(ROLLBACK PREPARED 'own'));

prepare($_, "held $_", 'UPDATE account SET n = 1 WHERE id = 1; SELECT FROM account FOR UPDATE')
  for @databases;
all_are_listed('all databases are listed');

# ---------- as on one server ----------

refused('db2', q(BEGIN; INSERT INTO event VALUES ('x'); PREPARE TRANSACTION 'held db1'), qr/42710/,
	'a name is in use in all databases');
refused('db2', q(COMMIT PREPARED 'held db1'), qr/0A000.*belongs to another database/,
	'a transaction is finished in its own database');
refused('db1', q(SET ROLE stranger; COMMIT PREPARED 'held db1'), qr/42501/, 'and by its own role');
refused('postgres', $_, qr/55006.*database "db1" is being.*There is 1 prepared transaction using/s,
	$_)
  for 'DROP DATABASE db1', 'DROP DATABASE db1 WITH (FORCE)', 'ALTER DATABASE db1 RENAME TO other',
  'CREATE DATABASE other TEMPLATE db1';
$c->comes_to_be($c->writer, q(SET quorum.prepared_warning_age = '1s'; SELECT count(*)
	FROM quorum.health
	WHERE check_name = 'prepared' AND detail ~ 'in database "db.'), 4, 'health names old ones');

# ---------- a failover ----------

prepare('db1', 'role', 'ALTER ROLE clerk CONNECTION LIMIT 7');
prepare('db2', 'schema', 'CREATE TABLE made (id int); INSERT INTO made VALUES (1)');
prepare('db3', 'undone', 'SELECT');
$c->in('db4')->ddl('CREATE TABLE closed (id int)');
prepare('db4', 'closed', 'ALTER TABLE closed ADD more int');
my $former = $second;
$c->kill9($former);
all_are_listed('after a failover');
all_are_held('after a failover');
refused('db3', q(SET lock_timeout = '1s'; DROP ROLE clerk), qr/40001|55P03/,
	'a role is held in all databases');
finish('COMMIT', 'role');
$c->restart($former);
all_are_listed('the former writer follows');

# ---------- a member is behind the log ----------

my $late = $former;
my @others = ($c->writer, grep { $_ != $c->writer } $c->others($late));
my $offset = -s $late->logfile;
{
	local $c->{nodes} = [ @others, $late ];
	$c->leave_behind($late, sub {
		finish('COMMIT', 'schema');
		finish('ROLLBACK', 'undone');
		prepare('db3', 'missed', 'SELECT');
	});
}
$c->restart($late);
$c->settle;
like(slurp_file($late->logfile, $offset), qr/starting table sync/, 'a member catches up by a copy');
all_are_listed('after the copy');

# ---------- all restart, and cannot read their further databases at first ----------

$c->hold_at($_, 'database-unreadable') for $c->nodes;
$c->kill9($c->nodes);
$c->restart($c->nodes);
my $writer = $c->writer;
my $session = $c->in('db1')->session($writer);
$session->query_until(qr/sent/, "\\echo sent\nUPDATE account SET n = 9 WHERE id = 2;\n");
$c->wait_until('a conflicting write is under way', sub {
	$c->ask($writer, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'UPDATE account'
		AND (state = 'idle' OR query_start < now() - interval '1 s'))) eq '1';
});
is($c->in('db1')->ask($writer, 'SELECT n FROM account WHERE id = 2'), 0,
	'no write passes while the held keys are unknown');
$c->release_at($_, 'database-unreadable') for $c->nodes;
$session->{run}->kill_kill;
all_are_listed('after a restart of all');
all_are_held('after a restart of all');

# ---------- a rebuild ----------

my ($rebuilt) = $c->others($c->writer);
is(($c->try_sql($rebuilt, 'SELECT quorum.rebuild()', timeout => 300))[2], '',
	'a member is rebuilt');
$c->settle;
all_are_listed('after a rebuild');
move_writer($rebuilt);
all_are_held('on the rebuilt member');

# ---------- the end ----------

finish('COMMIT', $_) for sort keys %open;
all_are_listed('none is left');
is(join(' ', map { $c->in($_)->ask($rebuilt, q(SELECT string_agg(what, ',' ORDER BY what)
	FROM event)) } @further),
	'held db1,role held db2,schema held db3,missed closed,held db4', 'each has taken effect once');
is($c->in($_)->ask($rebuilt, 'SELECT sum(n) FROM account'), 1, "and no conflicting write in $_")
	for @databases;
$c->databases_equal('the members are equal');
must('postgres', 'DROP DATABASE db1');
$c->comes_to_be($_, 'SELECT count(*) FROM pg_replication_origin', 1,
	'no notice is left on ' . $_->name)
  for $c->nodes;

done_testing();
