# Transactions that are refused: large ones get through against small ones of other
# members after some retries, and a COMMIT that fails leaves a connection that drivers
# and pools can go on with, whatever the server logs.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($n1, $n2) = $c->nodes;

$c->found;
$c->ddl('CREATE TABLE hot (id int PRIMARY KEY, v int); CREATE TABLE pooled (id int PRIMARY KEY, v int)');
$n1->safe_psql($db, 'INSERT INTO hot SELECT g, 0 FROM generate_series(1, 2000) g; INSERT INTO pooled SELECT g, 0 FROM generate_series(0, 4) g');
$c->settle;

sub start_writers
{
	my ($sql, @nodes) = @_;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/writers.sql";
	my @runs;

	unlink $file;
	append_to_file($file, $sql);
	for my $node (@nodes)
	{
		my %run = (name => $node->name, out => '', err => '');
		local %ENV = $node->_get_env;
		$run{handle} = IPC::Run::start([ 'pgbench', '-n', '-c', 2, '-T', 60, '--max-tries', 100000, '-f', $file, $db ],
			'<', \undef, '>', \$run{out}, '2>', \$run{err}, IPC::Run::timeout(180));
		push @runs, \%run;
	}
	return @runs;
}

sub stop_writers { $_->{handle}->signal('TERM') for @_; eval { $_->{handle}->finish } for @_; }

for my $wrap (0, 1)
{
	my @runs = start_writers("\\set id random(1, 2000)\nUPDATE hot SET v = v + 1 WHERE id = :id;\n", $n2);
	my $session = $n1->background_psql($db, on_error_stop => 0);
	my $tries = 0;
	$session->query('\set VERBOSITY verbose');
	$session->query('SET quorum.replay = off');
	do
	{
		$tries++;
		$session->{stderr} = '';
		$session->query($wrap ? 'BEGIN; UPDATE hot SET v = v + 1; SELECT pg_sleep(0.3); COMMIT;' : 'UPDATE hot SET v = v + 1 FROM pg_sleep(0.3);');
		$session->query('ROLLBACK;') if $wrap && $session->{stderr};
	} while ($session->{stderr} =~ /40001/ && $tries < 20);
	unlike($session->{stderr}, qr/ERROR/, "a large transaction gets through" . ($wrap ? '' : ', as a single statement, too'));
	note("$tries tries");
	$session->quit;
	stop_writers(@runs);
}

$c->ddl('CREATE TABLE parted (LIKE hot INCLUDING ALL) PARTITION BY RANGE (id);
	CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (15000); CREATE TABLE high PARTITION OF parted DEFAULT;
	INSERT INTO parted SELECT generate_series(1, 30000), 0');
my @small = start_writers("\\set id random(1, 30000)\nUPDATE parted SET v = v + 1 WHERE id = :id;\n\\sleep 100 ms\n", $n2);
$c->wait_until('the small ones run', sub { $c->ask($n1, 'SELECT sum(v) > 0 FROM parted') eq 't' });
my ($state, $connections) = ('40001', 0);
($state) = $c->try_sql($n1, 'BEGIN; UPDATE parted SET v = v + 1; SELECT pg_sleep(0.3); COMMIT') while $state eq '40001' && $connections++ < 5;
is($state, '', 'so does one on a partitioned table, with a new connection for each attempt');
note("$connections tries");
stop_writers(@small);

# --- connections of a pool ---

# What COMMIT says does not depend on what the server logs.
my @pooled;
for my $level (qw(warning log panic))
{
	my %run = (level => $level, out => '', err => '');
	$run{handle} = IPC::Run::start([ "$ENV{PGQ_TEST_DIR}/pooled", 4, 5, $n1->connstr($db) . " options='-c log_min_messages=$level'" ],
		'<', \undef, '>', \$run{out}, '2>', \$run{err}, IPC::Run::timeout(120));
	push @pooled, \%run;
}
my @runs = start_writers("\\set id random(0, 4)\nUPDATE pooled SET v = v + 1 WHERE id = :id;\n", $n2);
for my $run (@pooled)
{
	$run->{handle}->finish;
	is($run->{handle}->result(0), 0, "a connection that sends no ROLLBACK after COMMIT goes on, log_min_messages $run->{level}")
	  or diag($run->{err});
	chomp $run->{out};
	note($run->{out});
}
stop_writers(@runs);

$c->settle;
$c->tables_equal([ 'hot', 'parted', 'pooled' ], 'all equal at the end');
$_->stop('fast') for $c->nodes;
unlike(slurp_file($_->logfile), qr/PANIC|TRAP:|was terminated by signal/, $_->name . ' logged no crash')
  for $c->nodes;

done_testing();
