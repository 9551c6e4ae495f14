# Repairs in a further database where they meet large objects, a crash, and statements on that database.
#
# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
# Set-up: quorum.auto_repair_delay, so that a rebuild begins soon once that is on.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: replicate_ddl = off, to change a system catalog on one server.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all',
	conf => "quorum.auto_repair = off\nquorum.auto_repair_delay = 1\nquorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $app = $c->in('app');

sub health { return "SELECT string_agg(node_name || ': ' || detail, '; ') FROM quorum.health WHERE check_name = '$_[0]' AND state <> 'ok'"; }
sub move_to { $_[0]->safe_psql('postgres', sprintf q(SELECT quorum.move_writer('%s')), $_[0]->name); }

# Makes n3 stop at the change of a row that it lacks. Only the writer can lose a row behind the cluster's back.
sub stop_at_row
{
	my ($id) = @_;

	move_to($n3);
	$app->behind_the_back($n3, "DELETE FROM t WHERE id = $id");
	move_to($n1);
	$n1->safe_psql('app', "UPDATE t SET v = -v WHERE id = $id");
	$c->wait_until('n3 has stopped', sub { $c->ask($n1, health('apply')) =~ /^n3: stopped/ });
}

$n1->safe_psql('postgres', 'CREATE DATABASE app');
$app->ddl(q(CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT i, i FROM generate_series(1, 100) i;
	CREATE TABLE other (v int); SELECT lo_from_bytea(20, 'large')));
$c->ddl('CREATE TABLE at_home (v int)');

# --- large objects, and a mark that follows its database ---

$app->copies_confirmed;
move_to($n3);
$n3->safe_psql('app', 'SET quorum.mixed_transactions = allow; SET quorum.replicate_ddl = off;
	DELETE FROM pg_largeobject');
move_to($n1);
is($app->ask($n1, 'SELECT table_name, node_name FROM quorum.verify() WHERE NOT same'), 'large objects|n3', 'verify() compares large objects');
$n1->safe_psql('postgres', $_) for 'ALTER DATABASE app RENAME TO renamed', 'CREATE DATABASE app TEMPLATE renamed';
$c->comes_to_be($n2, health('differences'),
	q(n3: rows differ from the other members': pg_largeobject in database "app", pg_largeobject in database "renamed"),
	'a mark follows a new name, and a copy has it too');
$n1->safe_psql('postgres', 'DROP DATABASE renamed');
$n1->safe_psql('app', 'SELECT quorum.resync_large_objects()');
$c->comes_to_be($n2, health('differences'), '', 'it goes with its database, or with a repair');
is($n3->safe_psql('app', q(SELECT encode(lo_get(20), 'escape'))), 'large', 'which restores the object');

# --- a repaired table that is ahead of the others ---

stop_at_row(1);
$n1->safe_psql('postgres', 'INSERT INTO at_home VALUES (1)');
$n1->safe_psql('app', 'UPDATE t SET v = v + 1000; INSERT INTO other VALUES (1)');
$c->fail_apply($n3, 'at_home');
$n3->safe_psql('app', q(SELECT quorum.resync_table('t', 'n2', 'n3')));

my $READ = q(SET quorum.read_timeout = '200ms'; SELECT v, (SELECT count(*) FROM other) FROM t WHERE id = 2);

$app->fails_with($n3, $READ, '55000', qr/has not caught up with repaired table "t"/, 'a reader waits while the table is ahead');
$c->kill9($n3);
$c->restart($n3);
$c->wait_until('n3 has stopped at home', sub { $c->ask($n3, health('apply')) =~ /^n3: stopped at entry \d+: / });
$app->fails_with($n3, $READ, '55000', qr/has not caught up with repaired table "t"/, 'also after a crash');
$c->fail_apply($n3, '');
$c->settle;
is($n3->safe_psql('app', $READ), '1002|1', 'and then sees each change once');

# --- a copy of the database, which the member has yet to make ---

stop_at_row(3);
$n1->safe_psql('postgres', 'CREATE DATABASE copy TEMPLATE app');
$n1->safe_psql('app', 'UPDATE t SET v = 0');
$app->fails_with($n3, q(SELECT quorum.resync_table('t', 'n2', 'n3')), '55000', qr/only a rebuild can repair the table/,
	'a repair does not put later rows into the template of a copy');

my $seen = last_repair($c, $n1);

set_on($c, $n3, 'quorum.auto_repair' => 'on');
$c->comes_to_be($n1, "SELECT string_agg(method || ' ' || outcome, ', ' ORDER BY id) FROM quorum.repairs WHERE id > $seen",
	'table failed, rebuild repaired', 'healing goes on to a rebuild', 3 * $QuorumCluster::PATIENCE_S);
$c->databases_equal('which makes all databases equal');

done_testing();
