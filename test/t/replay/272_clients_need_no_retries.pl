# Clients of libpq that never retry write one row on three members, in each protocol, in pipelines and
# through TLS. None sees a conflict, and the row counts each of their transactions once.
#
# Set-up: ssl, ssl_cert_file, ssl_key_file and listen_addresses, since a replay puts back input that was decrypted.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir();

system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=test),
	'-keyout', "$dir/key", '-out', "$dir/certificate");
my $c = QuorumCluster->new(nodes => 3,
	conf => "listen_addresses = '127.0.0.1'\nssl = on\nssl_cert_file = '$dir/certificate'\nssl_key_file = '$dir/key'\n");

$c->found;
$c->ddl('CREATE TABLE counter (id int PRIMARY KEY, n int); CREATE TABLE seen (id serial PRIMARY KEY, n int);
	INSERT INTO counter VALUES (1, 0), (2, 0)');

my $EACH = $ENV{TRANSACTIONS} // 25;
my $ADD = 'UPDATE counter SET n = n + 1 WHERE id = 1';

sub total { my $sql = shift; my $sum = 0; $sum += $c->ask($_, $sql) for $c->nodes; return $sum; }

# Two clients on each member. Returns how many transactions have failed.
sub load
{
	my ($script, %how) = @_;
	my $failed = 0;

	unlink "$dir/script";
	append_to_file("$dir/script", "$script\n");
	local $ENV{PGOPTIONS} = join ' ', $how{options} // (), map { "-c quorum.$_" } @{ $how{set} // [] };
	my @runs = map {
		my $run = { out => '' };

		$run->{handle} = IPC::Run::start([ qw(pgbench -n -c 2 -t), $EACH, '-M', $how{protocol} // 'prepared', '-f', "$dir/script",
			$how{tls} ? "host=127.0.0.1 sslmode=require dbname=$db port=" . $_->port : $_->connstr($db) ], '>&', \$run->{out});
		$run;
	} $c->nodes;
	for my $run (@runs)
	{
		$run->{handle}->finish && $run->{out} =~ /failed transactions: (\d+)/ or die $run->{out};
		$failed += $1;
	}
	$c->settle;
	return $failed;
}

sub none_fails
{
	my ($what, $adds, $script, %how) = @_;

	$c->ddl('UPDATE counter SET n = 0');
	is(load($script, %how), 0, "$what: no transaction fails");
	is($c->ask($c->node(3), 'SELECT n FROM counter WHERE id = 1'), 6 * $EACH * $adds, "$what: each counts once");
}

my $BATCH = "\\startpipeline\n" . "$ADD RETURNING n;\nSELECT pg_sleep(0.001);\n" x 3 . '\endpipeline';
my $BLOCK = "BEGIN;\nINSERT INTO seen DEFAULT VALUES RETURNING id \\gset\n$ADD;\nUPDATE seen SET n = 1 WHERE id = :id;\nCOMMIT;";
my $COMPUTED = "BEGIN;\nSELECT n FROM counter WHERE id = 1 FOR UPDATE \\gset\nUPDATE counter SET n = :n + 1 WHERE id = 1;\nCOMMIT;";

none_fails($_, 1, "$ADD RETURNING n;", protocol => $_) for qw(simple extended prepared);
none_fails('an upsert', 1, 'INSERT INTO counter VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = counter.n + 1;');
none_fails('a pipeline', 3, $BATCH, protocol => 'extended');
none_fails('a pipeline through TLS', 3, $BATCH, tls => 1);
none_fails("a block, $_", 1, $BLOCK, protocol => $_, set => ['replay=transaction']) for qw(simple prepared);
is($c->ask($c->node(1), 'SELECT count(*), sum(n) FROM seen'), join('|', (12 * $EACH) x 2), 'the ids that clients got are those of their rows');
cmp_ok(total('SELECT succeeded FROM quorum.stat_replay'), '>', 0, 'there were conflicts');

# The blocks are not replayed, and each has a row of its own.
$c->ddl("INSERT INTO counter SELECT port * 2 + client, 0 FROM unnest('{@{[ join ',', map { $_->port } $c->nodes ]}}'::int[]) port, generate_series(0, 1) client");
none_fails('unshared rows beside the counter', 1,
	"$ADD;\nBEGIN;\nUPDATE counter SET n = n + 1 WHERE id = current_setting('port')::int * 2 + :client_id;\nCOMMIT;");

# Its snapshot is taken before it can wait for its read level.
none_fails("a strong read under SERIALIZABLE, $_", 0, "BEGIN ISOLATION LEVEL READ COMMITTED;\nINSERT INTO seen (n) VALUES (0);\nCOMMIT;\nSELECT n FROM counter;",
	protocol => $_, set => ['read_consistency=strong'], options => '-c default_transaction_isolation=serializable') for qw(simple prepared);

none_fails('a value computed by the client', 1, $COMPUTED, set => ['row_locks=auto']);

# The first conflicts make the row hot.
my $UNLOCKED = "BEGIN;\n$ADD;\nCOMMIT;";
my @adaptive = (set => [ 'row_locks=adaptive', 'hot_row_time=1h' ]);
my $failed = 0;
$c->ddl('UPDATE counter SET n = 0');
my $rounds = 0;
$c->wait_until('the row is hot', sub {
	$rounds++;
	$failed += load($UNLOCKED, @adaptive);
	total('SELECT hot FROM quorum.stat_hot_rows') == 3;
});
is($c->ask($c->node(1), 'SELECT n FROM counter WHERE id = 1'), 6 * $EACH * $rounds - $failed,
	'a block without a locking clause: no update is lost');
none_fails('blocks with and without a locking clause, on a hot row', 2,
	"$COMPUTED\n$UNLOCKED", @adaptive);

$c->tables_equal($_, 'at the end') for qw(counter seen);
done_testing();
