# With one writer, clients with a host list see one server. Also how the mode meets a witness,
# sagas, an appointment that comes too late, and a forced cluster.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: quorum.member_kind, for a witness.
use strict;
use warnings;

use List::Util qw(shuffle);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\n");
my ($n1, $n2, $witness) = ($c->nodes, $c->add_node(conf => 'quorum.member_kind = witness'));

sub sql { return $_[0]->safe_psql('postgres', $_[1]); }

$c->restart($c->nodes);
sql($n1, 'BEGIN; CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster(); COMMIT');
is($c->writer($n1), $n1, 'the setting counts if the extension is created in the same transaction');
sql($_, 'CREATE EXTENSION pg_quorum;' . $c->join_sql($n1)) for $n2, $witness;
$c->ddl(q(
	SELECT quorum.add_database();
	CREATE TABLE counter (id int PRIMARY KEY, n int NOT NULL, drawn bigint NOT NULL);
	INSERT INTO counter VALUES (1, 0, 0);
	CREATE SEQUENCE numbers;
	CREATE TABLE steps (member text);
	CREATE FUNCTION step(jsonb) RETURNS jsonb LANGUAGE sql AS $$ INSERT INTO public.steps SELECT node_name FROM quorum.status RETURNING NULL::jsonb $$));
is($c->writer, $n1, 'a witness knows the writer');
$c->fails_with($n1, q(SELECT quorum.move_writer('n3')), '55000', qr/Its kind is witness/, 'and cannot become it');

# A lost update, a value that does not ascend, a stale read and a 40001 would each show.
my $script = "$PostgreSQL::Test::Utils::tmp_check/401_counter.sql";
append_to_file($script, q(
	SET quorum.replay = off;
	BEGIN;
	SELECT n FROM counter FOR UPDATE \gset
	SELECT nextval('numbers') AS drawn \gset
	UPDATE counter SET n = :n + 1, drawn = CASE WHEN :drawn > drawn THEN :drawn END;
	COMMIT;
));

sub start_clients
{
	my @hosts = ($_[0], shuffle $c->others($_[0]));
	my $list = sprintf 'dbname=postgres target_session_attrs=read-write host=%s port=%s', join(',', map { $_->host } @hosts), join(',', map { $_->port } @hosts);

	return IPC::Run::start([ qw(pgbench -n -c 2 -t 25 -f), $script, $list ]);
}

my $expected = 0;
for my $writer ($n2, $n1)
{
	sql($n2, "SELECT quorum.move_writer('${\ $writer->name}')");
	is(scalar(grep { $_->finish } map { start_clients($_) } $c->nodes), 3, 'clients find the writer, whichever host they list first');
	is(sql($writer, 'SELECT n FROM counter'), $expected += 150, 'all their transactions count');
}

sql($n2, q(SELECT quorum.transfer_leadership('n2'); SELECT quorum.start_saga('s', '{step}', '{NULL}', '{}')));
$c->comes_to_be($n2, 'TABLE steps', 'n1', 'any member starts a saga, and the writer runs it');

# ---------- an appointment that comes too late ----------

# n2 is about to accept when n1 is named again.
$c->hold_at($n2, 'writer-appoints');
my $mover = $c->session($n2);
$mover->query_until(qr/sent/, "\\echo sent\nSELECT quorum.move_writer('n2');\n");
$c->wait_held_at($n2, 'writer-appoints');
my $has_read = $c->session($n2);
$has_read->query_safe('BEGIN; TABLE steps');
sql($n1, q(SELECT quorum.move_writer('n1')));
$mover->quit;
like($mover->{stderr}, qr/55000: another change of writer/, 'a move that is overtaken says so');

$c->hold_at($n1, 'statement-applied', '*_appoint_writer*');
$c->release_at($n2, 'writer-appoints');
my $client = $c->session($n1);
$c->wait_held_at($n1, 'statement-applied');
$client->query_until(qr/sent/, "SET quorum.replay = off;\n\\echo sent\nUPDATE counter SET n = 0;\n");
$c->wait_until('it waits', sub { sql($n1, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'UPDATE counter' AND (wait_event_type = 'Extension' OR state = 'idle'))) });
$c->release_at($n1, 'statement-applied');
$client->quit;
is($client->{stderr} . sql($n1, 'SELECT n, writer FROM counter, quorum.status'), '0|n1', 'the late entry replaces no writer, and fails no commit');

# ---------- a forced cluster ----------

$c->settle;
$c->kill9($witness, $n1);
$c->poll_no_quorum($n2);
is(($c->try_sql($n2, 'SELECT quorum.force_new_cluster(); CREATE SCHEMA at_once'))[0], '', 'a reader takes writes when force_new_cluster() returns');
is($c->state_of_error($has_read, 'DELETE FROM steps'), '40001', 'what a transaction has read under a nomination that was overtaken, it has read on a reader');
$has_read->quit;
is($c->writer, $n2, 'the survivor of a forced cluster becomes its writer');
is(sql($n2, q(SELECT nextval('numbers') > drawn FROM counter)), 't', 'and its sequences go on');

done_testing();
