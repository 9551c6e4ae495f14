# An object that cannot be copied, and that holds no rows or constraint, keeps no member out. Health
# names it, and nothing is repaired for it, even if most members lack it.
#
# Set-up: quorum.writers = one, as most clusters have it.
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that a repair would come
# at once.
# Set-up: replicate_ddl = off, to give all members a function that no dump reproduces.
use strict;
use warnings;

use Copying;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1,
	conf => "quorum.writers = one\nquorum.auto_repair_delay = 0\n"
	  . "quorum.schema_check_interval = '1s'\n")->found;
my $n1 = $c->writer;
my $library = $n1->safe_psql($db, q(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'))
  . '/citext.so';
my $health = q(SELECT string_agg(concat_ws(' ', node_name, state, detail), E'\n' ORDER BY node_name)
	FROM quorum.health WHERE check_name IN ('copy', 'schema', 'repair') AND state <> 'ok');

sub give_library { symlink $library, $_[0]->data_dir . '/linked.so' or die "symlink: $!"; }

# Only the first server has the library.
give_library($n1);
$c->ddl(q(
	CREATE FUNCTION linked(text, text) RETURNS bool IMMUTABLE LANGUAGE c
		AS './linked.so', 'citext_eq';
	CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a');
	CREATE VIEW shown AS SELECT * FROM t WHERE linked(v, 'A');
	ALTER VIEW shown ALTER v SET DEFAULT 'a';
	CREATE RULE ignored AS ON DELETE TO shown DO INSTEAD NOTHING;
	CREATE OPERATOR === (leftarg = text, rightarg = text, function = linked);
	CREATE INDEX fast ON t (linked(v, 'A')); CREATE STATISTICS counted ON (linked(v, 'A')) FROM t));

# --- what holds rows or a constraint is not left out ---

my $n2 = Copying::new_server($c);
my @needed = ([ 'CREATE UNIQUE INDEX needed ON t (linked(v, v))', 'DROP INDEX needed' ],
	[ 'CREATE MATERIALIZED VIEW needed AS TABLE shown', 'DROP MATERIALIZED VIEW needed' ],
	[ 'ALTER TABLE t ADD CONSTRAINT needed CHECK (linked(v, v))',
		'ALTER TABLE t DROP CONSTRAINT needed' ]);
my $attempts = 0;

for (@needed)
{
	$n1->safe_psql($db, $_->[0]);
	$attempts ? $n2->reload : Copying::try_copy($c, $n2, $c->join_sql($n1));
	$attempts += 2;
	$c->comes_to_be($n2, 'SELECT phase, attempts FROM quorum.join_progress', "stopped|$attempts",
		"no join after $_->[0]");
	like($c->ask($n2, 'SELECT detail FROM quorum.status'), qr/function public\.linked.*linked\.so/,
		'the status names the cause');
	$n1->safe_psql($db, $_->[1]);
}

# --- the rest is ---

$n2->reload;
$c->comes_to_be($n2, 'SELECT phase FROM quorum.join_progress', 'done',
	'a server joins without the other objects')
  or done_testing(), exit;

# The member's report may still have the phase of the last attempt.
QuorumCluster::poll(sub { $c->ask($n2, $health) !~ /critical/ });
like($c->ask($n2, $health),
	qr/^\S+ warning .*function public\.linked\(text,text\).*could not access file "\.\/linked\.so"/,
	'its health names the function, and the reason');
my $n3 = Copying::new_server($c);
is((Copying::try_copy($c, $n3, $c->join_sql($n2)))[0], '', 'a third one joins');
$c->settle;
is((Copying::try_copy($c, $n2, sprintf "SELECT quorum.rebuild('%s')", $n3->name))[0], '',
	'a member is rebuilt from one that lacks them');
is((Copying::try_copy($c, $n3, q(SELECT quorum.rebuild('n1'))))[0], '',
	'or from one that has them');
$c->settle;
$c->tables_equal('t', 'all have the rows');

my $found = q(SET client_min_messages = error;
	SELECT string_agg(DISTINCT node_name, ' '), count(*), bool_and(detail ~ 'could not be copied$')
	FROM quorum.verify() WHERE same IS NOT TRUE);
my $both = join ' ', map { $_->name } $n2, $n3;
$c->comes_to_be($_, $found, "$both|14|t",
	'the two do not outvote the member that has the objects, says ' . $_->name) for $n1, $n3;
like($c->ask($n1, $health), qr/\A(?:n_copy\d warning [^\n]*view public\.shown[^\n]*\n?){2}\z/,
	"that member's health names them too");
ok(!QuorumCluster::poll(sub {
	$c->ask($n1, 'SELECT count(*) FROM quorum.repairs WHERE NOT requested');
}, 3), 'nothing is repaired');

# --- the ways out ---

give_library($n3);
Copying::copies($c, $n3, q(SELECT quorum.rebuild('n1')),
	'with the library, a rebuild brings them', $n2->name);
my ($state, undef, $err) = $c->try_sql($n1, 'DROP FUNCTION IF EXISTS linked CASCADE');
is($state, '', 'they can be dropped') or diag($err);
$c->comes_to_be($_, $health, '', 'after which ' . $_->name . ' is healthy') for $c->nodes;

# --- an object that comes out differently ---

# A dump has ROWS only for a function that returns a set.
$c->ddl('CREATE FUNCTION odd() RETURNS int RETURN 1');
$c->only_on($_, q(UPDATE pg_proc SET prorows = 5 WHERE proname = 'odd')) for $c->nodes;
my $n4 = Copying::new_server($c);
is((Copying::try_copy($c, $n4, $c->join_sql($n1)))[0], '',
	'a server joins although a function differs');
like($c->ask($n4, $health),
	qr/^\S+ warning .*function public\.odd\(\): a dump does not reproduce it/,
	'and health names that');

$_->stop('immediate') for $c->alive;
done_testing();
