# The update moves the extension's tables to pg_catalog, and pg_upgrade, which copies no table of
# that schema, still keeps their rows. What users have built on the tables goes on working.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($n1, $n2) = $c->nodes;
my $IN_SIGHT = q(SELECT count(*) FROM pg_tables WHERE schemaname = 'quorum');

$c->found(version => QuorumCluster::last_release());
$c->ddl(q(CREATE ROLE watcher; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
	SELECT quorum.start_saga('trip', ARRAY[NULL]);
	CREATE VIEW all_sagas AS SELECT s.name FROM quorum.saga s
		JOIN quorum.saga_step ON saga_step.saga = s.name;
	CREATE FUNCTION name_of(s quorum.saga) RETURNS text RETURN s.name;
	GRANT SELECT ON all_sagas TO watcher; GRANT SELECT (key) ON quorum.lock_memory TO watcher));

sub works
{
	my ($node, $when) = @_;

	is($node->safe_psql($db,
		q(SELECT name_of(s) FROM quorum.saga s; SELECT table_name FROM quorum.tables;
			SET ROLE watcher; TABLE all_sagas; SELECT count(*) FROM quorum.saga;
				SELECT count(key) FROM quorum.lock_memory)),
			"trip\nt\ntrip\n0\n0", "rows, views, functions and privileges are as before $when");
}

# --- the update ---

my $reader = PlainSession->new($n1);
$reader->must('BEGIN; SELECT FROM quorum._prepared; LOCK quorum._prepared IN ROW EXCLUSIVE MODE');
$n1->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
is($n1->safe_psql($db, $IN_SIGHT), 0, 'the tables move, although a transaction uses one');
$reader->must('SELECT FROM quorum._prepared; COMMIT');
works($n1, 'after the update');

# This view is bound to the table on one member, and to its stand-in on the other.
$c->ddl('CREATE VIEW between_updates AS SELECT saga.name, s FROM quorum.saga, quorum.saga_step s');
$n2->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
$c->comes_to_be($_, 'SELECT quorum.cluster_version() = current_setting($$quorum.version$$)', 't',
	'the version rises') for $c->nodes;
$c->ddl('COMMENT ON VIEW all_sagas IS $$old$$; GRANT SELECT ON between_updates TO watcher');
is($n1->safe_psql($db, 'SELECT detail FROM quorum.verify() WHERE same IS NOT TRUE'), '',
	'the members have equal schemas');

# --- pg_upgrade ---

$n2->safe_psql($db, 'SELECT quorum.leave_cluster()');
for my $node ($n2, $n1)
{
	$node->stop;
	$c->remove_node($node);
}
my $upgraded = $c->add_node(name => 'upgraded');
my @pg_upgrade = ('pg_upgrade', '--no-sync', '-b', $ENV{PGQ_BIN},
	'-d', $n1->data_dir, '-D', $upgraded->data_dir,
	'-s', $n1->host, '-p', $n1->port, '-P', $upgraded->port, '-O', '-c shared_preload_libraries=');

chdir $PostgreSQL::Test::Utils::tmp_check;
command_ok([ @pg_upgrade, '--check' ], 'pg_upgrade --check');
$n1->start;
$c->comes_to_be($n1, $IN_SIGHT, 0, 'the old server hides its tables again');
works($n1, 'after the check');
$n1->stop;

command_ok(\@pg_upgrade, 'pg_upgrade, to a server that does not preload the library yet');
$c->restart($upgraded);
$upgraded->safe_psql($db, 'SELECT quorum.force_new_cluster()');
$c->comes_to_be($upgraded, $IN_SIGHT, 0, 'so does the new one');
works($upgraded, 'after pg_upgrade');
$upgraded->command_like([ 'pg_dump', $db ], qr/^COPY pg_catalog\.pg_quorum_dump .*"trip"/ms,
	'and its dump has the saga');

done_testing();
