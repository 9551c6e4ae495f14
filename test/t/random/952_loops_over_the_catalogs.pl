# An administrator runs generic loops over the catalogs (Administrator.pm) on a cluster and on a
# plain server. After each loop an application works, and another member becomes the writer. That
# member must then equal the plain server, and the loop must not have given the extension's
# objects away.
#
#	LOOP_SECONDS	go on for so long; else one loop is drawn for each kind of object
#	LOOPS			a pattern for the loops' statements; each of those runs once
#	PGQ_SEED		the same loops again
use strict;
use warnings;

use Administrator;
use List::Util qw(shuffle);
use Model;
use QuorumCluster;
use Test::More;

my $seconds = $ENV{LOOP_SECONDS};
my $seed = $ENV{PGQ_SEED} // int(rand(2**21));

note("seed $seed");
srand($seed);

# The extension's objects must not depend on the superuser who has installed it.
my $c = QuorumCluster->new;
my $plain = PostgreSQL::Test::Cluster->new('plain');
my $model = Model->new($c);

$plain->init;
$c->restart($c->nodes);
$plain->start;
$model->add($plain);
$_->safe_psql('postgres', 'CREATE ROLE installer SUPERUSER') for $plain, $c->node(1);
$c->node(1)->safe_psql('postgres',
	'SET ROLE installer; CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster()');
$c->wait_for_leader($c->node(1));
for my $node ($c->others($c->node(1)))
{
	$node->safe_psql('postgres', 'CREATE EXTENSION pg_quorum');
	$c->join_node($node);
}
$c->ddl(q(SELECT quorum.add_database(); SELECT quorum.set_writers('one')));

my $writer = $c->writer;
my $OWN_OBJECTS = q(
	SELECT count(*), md5(string_agg(line, ',' ORDER BY line)) FROM (
		SELECT concat_ws(' ', oid::regclass, relowner::regrole) FROM pg_class
		WHERE relnamespace = 'quorum'::regnamespace OR relname ^@ 'pg_quorum_'
		UNION ALL SELECT concat_ws(' ', oid::regprocedure, proowner::regrole, proconfig)
		FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace
		UNION ALL SELECT concat_ws(' ', oid::regtype, typowner::regrole) FROM pg_type
		WHERE typnamespace = 'quorum'::regnamespace
		UNION ALL SELECT concat_ws(' ', nspowner::regrole, nspacl) FROM pg_namespace
		WHERE nspname = 'quorum'
		UNION ALL SELECT DISTINCT concat_ws(' ', tgname, tgenabled) FROM pg_trigger
		WHERE tgname ^@ '!pg_quorum'
		UNION ALL SELECT has_function_privilege('quorum_admin', 'quorum.join_token'::regproc,
			'EXECUTE')::text
		UNION ALL SELECT quorum._risky_privileges()) l(line));
my $own_objects = $writer->safe_psql('postgres', $OWN_OBJECTS);

# The cluster must refuse nothing that the plain server runs. Returns whether that has run it.
sub perform
{
	my ($statement) = @_;
	my $has_run = $model->perform($writer, $statement);

	die "the cluster refuses $statement" if $model->{refused};
	return $has_run;
}

# The plain server says which of these are still possible. Members draw a sequence's values in
# blocks, so none is stored.
sub application_works
{
	perform("SET LOCAL ROLE app; $_")
	  for q(SELECT nextval('public.item_id_seq'), pg_advisory_xact_lock(1), pg_notify('a', 'b')),
	  'INSERT INTO public.item VALUES (1)', q(COPY public.item (id) FROM STDIN)
	  . ";\n2\n\\.\nSELECT", 'INSERT INTO shop.sale VALUES (4711)',
	  'CREATE TEMP TABLE own (id serial) ON COMMIT DROP; INSERT INTO own DEFAULT VALUES';
	perform('CREATE SCHEMA IF NOT EXISTS shop; CREATE TABLE shop.later (id int PRIMARY KEY); '
		  . 'INSERT INTO shop.later VALUES (1)');
}

sub fail_over
{
	my ($kills) = @_;
	my $former = $writer;
	my $next = ($c->others($former))[ rand 2 ];

	$c->kill9($former) if $kills;
	$c->wait_until('another member writes', sub {
		$c->try_sql($next, sprintf "SELECT quorum.move_writer('%s')", $next->name);
		$c->ask($next, 'SELECT quorum.is_writer()') eq 't';
	});
	$c->restart($former) if $kills;
	$writer = $next;
}

my %has_kind;
my @loops = shuffle grep { $_->[1] =~ ($ENV{LOOPS} // '.') } Administrator::loops();
my $until = QuorumCluster::now() + ($seconds // 0);

@loops = grep { !$has_kind{ $_->[0] }++ } @loops unless $seconds || $ENV{LOOPS};
perform($Administrator::ROLES);
for (my $n = 0; $n < @loops || QuorumCluster::now() < $until; $n++)
{
	my $loop = $loops[ $n % @loops ];

	perform($Administrator::SCHEMA) or die 'the plain server refuses the schema';
	perform(Administrator::statement($loop)) or die "the plain server refuses $loop->[1]";
	application_works();
	fail_over($n % 12 == 0);
	is(join("\n", $model->differences($writer), $writer->safe_psql('postgres', $OWN_OBJECTS)),
		$own_objects, 'the new writer is right after a loop')
	  or diag("seed $seed: @$loop"), last;
}
$c->settle;
is(join("\n", $model->differences($c->nodes)), '', 'all members equal the plain server');

done_testing();
