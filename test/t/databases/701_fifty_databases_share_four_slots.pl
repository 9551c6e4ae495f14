# Fifty databases work with four free worker slots: their apply workers take turns in those slots,
# and give way to the workers of index jobs, visits and a take-over.
#
# Set-up: max_worker_processes, of which the extension and the launcher of logical replication keep six.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', conf => "max_worker_processes = 10\n")->ready_made;
my $writer = $c->writer;
my @databases = ('postgres', 'template1', map { "tenant$_" } 1 .. 48);
my $SCHEMA = 'CREATE TABLE visit (id serial PRIMARY KEY, made_in name DEFAULT current_database()); CREATE UNLOGGED TABLE cache (n int)';

$c->in($_)->ddl($SCHEMA) for @databases[ 0, 1 ];
$writer->safe_psql('postgres', "CREATE DATABASE $_") for @databases[ 2 .. $#databases ];

sub write_everywhere
{
	my ($node) = @_;

	$node->safe_psql($_, 'INSERT INTO visit DEFAULT VALUES; INSERT INTO cache VALUES (1)') for @databases;
	$c->settle;
}

# The databases in which the query has another answer.
sub differing
{
	my ($node, $sql, $wanted) = @_;

	return join ' ', grep { $node->safe_psql($_, $sql) ne $wanted } @databases;
}

my $OWN_ROWS = 'SELECT count(*) FROM visit WHERE made_in = current_database()';
write_everywhere($writer) for 1 .. 2;
is(differing($_, $OWN_ROWS, 2), '', $_->name . ' has the rows of all databases') for $c->others($writer);

my ($reader) = $c->others($writer);
$writer->safe_psql('tenant7', 'CREATE INDEX CONCURRENTLY by_place ON visit (made_in)');
$c->in('tenant7')->comes_to_be($reader, q(SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('by_place') AND indisvalid), 1,
	'an index job gets a slot from the idle apply workers');

# Idle apply workers stay for a minute. PostgreSQL cannot ask them for a slot.
my $PARALLEL = q(SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query');
	EXPLAIN ANALYZE SELECT count(*) FROM pg_class);

$writer->safe_psql($_, 'UPDATE visit SET id = id') for @databases[ 2 .. 9 ];
$c->settle;
ok(QuorumCluster::poll(sub { $reader->safe_psql('postgres', $PARALLEL) =~ /Workers Launched: 1/ }, 30), "PostgreSQL's own workers find a free slot");

# A visit may wait for the log, as a step of the background comparison does.
my $VISIT = q(DO $$BEGIN LOOP BEGIN PERFORM quorum._visit(1, 'SELECT pg_sleep(600)');
	EXCEPTION WHEN configuration_limit_exceeded THEN PERFORM pg_sleep(1); END; END LOOP; END$$);
my @visitors = map { PlainSession->new($reader) } 1 .. 4;

$_->post($VISIT) for @visitors;
$c->wait_until('visits have all slots',
	sub { $c->ask($reader, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'visiting' AND wait_event = 'PgSleep')) eq '4' });
$writer->safe_psql('tenant9', 'CREATE TABLE past_the_visits ()');
$c->in('tenant9')->comes_to_be($reader, q(SELECT to_regclass('past_the_visits')), 'past_the_visits', 'an apply worker gets a slot from the visits');
$reader->safe_psql('postgres', q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query ^@ 'DO $$BEGIN LOOP'));

$c->kill9($writer);
my $successor = $c->writer;
write_everywhere($successor);
is(differing($successor, 'SELECT count(*) FROM cache', 1), '', 'another member takes over in all databases');

$c->restart($writer);
$c->settle;
is(differing($_, $OWN_ROWS, 3), '', $_->name . ' has all rows afterwards') for $c->nodes;
unlike(PostgreSQL::Test::Utils::slurp_file($_->logfile), qr/could not apply entry/, $_->name . ' has never stopped for lack of a slot') for $c->nodes;
done_testing();
