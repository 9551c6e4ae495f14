# What the writer needs in further databases: their tablespaces, pg_cron's jobs, and worker slots.
#
# Set-up: shared_preload_libraries and cron.database_name, for pg_cron.
# Set-up: max_worker_processes, so that there are more databases than free slots.
# Set-up: allow_in_place_tablespaces, so that all members have the tablespace.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use Healing;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $has_cron = -e `pg_config --sharedir` =~ s{\n}{/extension/pg_cron.control}r;
my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "allow_in_place_tablespaces = on\nquorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my @copies = map { "copy$_" } 1 .. 5;

sub move_to { $_[0]->safe_psql('postgres', sprintf q(SELECT quorum.move_writer('%s')), $_[0]->name); }
sub health { return "SELECT string_agg(detail, '; ') FROM quorum.health WHERE (check_name, node_name) = ('$_[0]', '$_[1]') AND state <> 'ok'"; }

$n1->safe_psql('postgres', 'CREATE DATABASE app');
$c->in('app')->ddl('CREATE TABLE t (v int); INSERT INTO t VALUES (0); CREATE UNLOGGED TABLE scratch (v int)');
$n1->safe_psql('postgres', "CREATE DATABASE $_ TEMPLATE app") for @copies;

# --- a tablespace that only a further database uses ---

$_->safe_psql('postgres', q(CREATE TABLESPACE far LOCATION '')) for $c->nodes;
$c->in('app')->ddl('CREATE TABLE stored (v int) TABLESPACE far');

my $directory = $n3->data_dir . '/' . $n3->safe_psql('app', q(SELECT pg_relation_filepath('stored'))) =~ s{/\d+$}{}r;

chmod 0500, $directory or die "chmod: $!";
ok(QuorumCluster::poll(sub { $c->ask($n1, health('writer', 'n3')) =~ /could not write in "pg_tblspc/ }),
	'a member that cannot extend a table of a further database is unfit');
chmod 0700, $directory or die "chmod: $!";

# --- a database that a member cannot enter ---

$c->comes_to_be($n1, health('writer', 'n3'), '', 'it is fit again afterwards');
$directory = $n3->data_dir . '/base/' . $n3->safe_psql('postgres', q(SELECT oid FROM pg_database WHERE datname = 'copy5'));
$n3->safe_psql('postgres', 'CHECKPOINT');
rename $directory, "$directory.lost" or die "rename: $!";
$n3->reload;

# The seven further databases are surveyed in turn, with pauses of up to 20 s on a slow machine.
$c->comes_to_be($n1, health('databases', 'n3'), 'it cannot examine a database (copy5)', 'health names a database that another member has lost',
	3 * $QuorumCluster::PATIENCE_S);
set_on($c, $_, 'quorum.writer_timeout' => '3s') for $c->nodes;
$c->try_sql($n1, q(SELECT quorum.move_writer('n3')));
ok($c->log_matches($n3, qr/could not take over the database with OID/), 'that member does not take over');
isnt($c->writer->name, 'n3', 'and another one writes');
set_on($c, $_, 'quorum.writer_timeout' => '30s') for $c->nodes;
rename "$directory.lost", $directory or die "rename: $!";
$c->comes_to_be($n1, health('databases', 'n3'), '', 'health is quiet once the database is back');
move_to($n1);

# --- few slots ---

$n2->append_conf('postgresql.conf', 'max_worker_processes = 6');
$c->kill9($n2);
$c->restart($n2);
ok(QuorumCluster::poll(sub { $c->ask($n1, health('workers', 'n2')) =~ /have lacked a worker slot/ }),
	'health names a member that has no slot for its databases, although they are idle');

$n2->append_conf('postgresql.conf', 'max_worker_processes = ' . (9 + $has_cron));
$n2->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum, pg_cron'\ncron.database_name = app") if $has_cron;
$c->kill9($n2);
$c->restart($n2);
ok(QuorumCluster::poll(sub {
	$n1->safe_psql($_, 'UPDATE t SET v = v + 1') for @copies;
	$c->ask($n1, health('workers', 'n2')) =~ /apply workers of its databases have lacked a worker slot/;
}), 'health names a member whose databases take slots from each other');
like($n2->safe_psql('postgres', q(SELECT problem FROM quorum.check_database() WHERE object = 'max_worker_processes')),
	qr/applying in the further databases: 7/, 'check_database() says how many it needs');
$c->comes_to_be($n1, health('workers', 'n2'), '', 'health is quiet once the work is over');

my $JOBS = q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_quorum index worker');
my $offset = -s $n2->logfile;

$c->hold_at($n2, 'index-worker');
$n1->safe_psql($_, 'CREATE INDEX CONCURRENTLY by_v ON t (v)') for @copies;
for my $round (1 .. 2)
{
	$c->wait_until('jobs have all free slots', sub { $c->ask($n2, $JOBS) >= 3 });
	$n1->safe_psql($_, 'UPDATE t SET v = v + 1') for @copies;
	$c->settle;
}
unlike(slurp_file($n2->logfile, $offset), qr/could not start the apply worker/, 'jobs that have all slots give way to an apply worker');
$c->release_at($n2, 'index-worker');
$c->in($_)->comes_to_be($n2, q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('by_v')), 't', "and are done later, in $_") for @copies;

move_to($n2);
$n2->safe_psql($_, 'INSERT INTO scratch VALUES (1)') for @copies;
move_to($n1);
move_to($n2);
is(join('', map { $n2->safe_psql($_, 'SELECT count(*) FROM scratch') } @copies), '0' x @copies, 'it takes over all databases nevertheless');

# --- pg_cron ---

SKIP:
{
	skip 'pg_cron is not installed', 3 unless $has_cron;

	# The launcher connects to its database only once it may run jobs.
	my $LAUNCHER = q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher' AND datname = 'app');

	for my $node ($n1, $n3)
	{
		$node->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum, pg_cron'\ncron.database_name = app");
		$node->stop;
		$c->restart($node);
	}
	$c->in('app')->ddl(q(CREATE EXTENSION pg_cron; SELECT cron.schedule('never', '0 0 31 2 *', 'SELECT')));
	move_to($n1);
	$c->in('app')->comes_to_be($n1, 'SELECT nodeport FROM cron.job', $n1->port, "a job in a further database gets the new writer's port");
	$c->comes_to_be($n1, $LAUNCHER, 1, 'its launcher runs on the writer');
	$c->comes_to_be($n2, $LAUNCHER, 0, 'and not on the former writer');
}

done_testing();
