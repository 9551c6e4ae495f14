# A member never repairs itself in a loop. A fault that keeps coming back, or that a rebuild cannot
# remove, ends with a reason in health. (602_refused_healing_is_explained.pl has the limit of one
# rebuild a day.)
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that a repair is due quickly.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.auto_repair_delay = 1\nquorum.schema_check_interval = 1\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $library = $n1->safe_psql($db, q(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR')) . '/citext.so';

sub link_library { symlink $library, $_->data_dir . '/linked.so' or die "symlink: $!" for @_; }
sub outcomes { return $n1->safe_psql($db, "SELECT string_agg(outcome, ' ' ORDER BY id) FROM quorum.repairs WHERE method = '$_[0]'"); }

sub damage
{
	my ($table) = @_;

	$c->behind_the_back($n3, "UPDATE $table SET v = v + 1");
	$c->wait_until('the damage is found', sub { $c->ask($n1, "SELECT count(*) FROM quorum.verify('$table') WHERE NOT same") });
}

link_library($c->nodes);
$c->ddl(q(CREATE TABLE often (id int PRIMARY KEY, v int); INSERT INTO often VALUES (1, 0);
	CREATE TABLE once (id int PRIMARY KEY, v int); INSERT INTO once VALUES (1, 0);
	CREATE VIEW report AS SELECT 1;
	CREATE FUNCTION linked(text, text) RETURNS bool LANGUAGE c AS './linked.so', 'citext_eq';
	CREATE TABLE needs_it (v text CHECK (linked(v, v)))));

# --- a table that is damaged again and again ---

for my $seen (0 .. 2)
{
	damage('often');
	next_repair($c, $n3, $seen);
}
damage('often');
obstacle_is($c, $n3, qr/it has had three repairs of table public.often/, 'the fourth damage of a table waits for a person');
is(outcomes('table'), 'repaired repaired repaired', 'after three repairs');
damage('once');
like(next_repair($c, $n3, 3), qr/^table\|repaired\|its rows of public.once differed/, 'another table is still repaired');
$n3->safe_psql($db, q(SELECT quorum.resync_table('often')));
$c->tables_equal([qw(often once)], 'and a person can repair the first');

# --- a rebuild that keeps failing ---

# The processes of n2 have loaded the library, and would not miss its file before a restart.
$n2->stop;
unlink $n2->data_dir . '/linked.so' or die "unlink: $!";
$c->restart($n2);
$c->settle;
$c->only_on($n2, 'DROP VIEW report');
obstacle_is($c, $n2, qr/three attempts at a rebuild.*the last has failed: this server cannot create function public.linked/,
	'a member gives up a rebuild that keeps failing, and says why');
is(outcomes('rebuild'), 'failed failed failed', 'after three attempts');
is($n2->safe_psql($db, 'SELECT count(*) FROM once'), 1, 'which have erased nothing');

my $seen = last_repair($c, $n1);

link_library($n2);
set_on($c, $n2, 'quorum.auto_repair_interval' => 0);
like(next_repair($c, $n2, $seen), qr/^rebuild\|repaired/, 'it tries again when quorum.auto_repair_interval is over');

# --- a rebuild that has not helped ---

# Only an unknown fault would leave a difference after a rebuild, so we write that outcome into the history.
$c->settle;
$_->safe_psql($db, q(SET allow_system_table_mods = on; UPDATE quorum._repair
	SET outcome = 'ineffective' WHERE (method, outcome) = ('rebuild', 'repaired'))) for $c->nodes;
$c->only_on($n2, 'DROP VIEW report');
obstacle_is($c, $n2, qr/a rebuild has not removed this difference/, 'such a difference gets no second rebuild, whatever the interval');
is(last_repair($c, $n1), $seen + 1, 'and none has begun');

done_testing();
