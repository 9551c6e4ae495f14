# A member does not rebuild itself while that would lose anything which only this server has.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay, quorum.auto_repair_interval and quorum.schema_check_interval, so that a repair is due quickly.
# Set-up: wal_level, max_prepared_transactions and allow_in_place_tablespaces, for the things that could be lost.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.auto_repair_delay = 1\nquorum.auto_repair_interval = 0\nquorum.schema_check_interval = 1\n"
	  . "wal_level = logical\nmax_prepared_transactions = 1\nallow_in_place_tablespaces = on\nquorum.max_log_size = '16MB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

$_->safe_psql($db, q(CREATE TABLESPACE fast LOCATION '')) for $c->nodes;
$c->ddl(q(CREATE TYPE mood AS ENUM ('good'); CREATE VIEW report AS SELECT 1;
	CREATE TABLE shared (id int PRIMARY KEY); CREATE TABLE moved (id int PRIMARY KEY); CREATE TABLE placed () TABLESPACE fast;
	CREATE TABLE plain (id int); SELECT quorum.remove_table('plain');
	CREATE TABLE typed (mood mood); SELECT quorum.remove_table('typed')));

# --- each kind of loss ---

# A server that joins again has closed its feeds, and their slots are left until the slot
# worker runs.
unlike($n3->safe_psql($db, q(SELECT FROM pg_create_logical_replication_slot('pg_quorum_feed_closed', 'pgoutput', temporary => true);
	SELECT quorum._rebuild_losses(quorum._schema_listing()))), qr/slot/, 'the slot of a closed feed is no loss');

# The rows of a table that is not replicated can stay, unless the table needs a type of the cluster.
$n3->safe_psql($db, q(INSERT INTO plain VALUES (1); INSERT INTO typed VALUES ('good')));
$n3->safe_psql($db, q(SELECT pg_create_logical_replication_slot('reader', 'pgoutput')));
$n1->safe_psql($db, 'CREATE DATABASE publisher');
$n1->safe_psql('publisher', 'CREATE TABLE moved (id int PRIMARY KEY); CREATE PUBLICATION moving FOR TABLE moved');
$n3->safe_psql($db, sprintf q(CREATE SUBSCRIPTION moving CONNECTION $$%s$$ PUBLICATION moving WITH (enabled = off, create_slot = off, slot_name = NONE)),
	$n1->connstr('publisher'));
$n3->safe_psql($db, q(SET quorum.mixed_transactions = allow; BEGIN; INSERT INTO shared VALUES (1); INSERT INTO plain VALUES (2); PREPARE TRANSACTION 'mixed'));
$c->only_on($n3, 'DROP VIEW report');
obstacle_is($c, $n3, qr/a rebuild would lose .*\Q$_\E/, "a member keeps $_")
  for 'replication slot reader', 'the local changes of prepared transaction "mixed"', 'the subscription to table public.moved',
  'the local rows of table public.typed';
is(last_repair($c, $n1), 0, 'no rebuild has begun');

# --- local rows that are written while the copy is saved ---

$c->hold_at($n3, 'rebuild-saving');
$n1->safe_psql($db, q(COMMIT PREPARED 'mixed'));
$n3->safe_psql($db, $_) for 'DROP SUBSCRIPTION moving', 'DELETE FROM typed', q(SELECT pg_drop_replication_slot('reader'));
$c->wait_held_at($n3, 'rebuild-saving');
$n3->safe_psql($db, q(INSERT INTO typed VALUES ('good')));
$c->release_at($n3, 'rebuild-saving');
like(next_repair($c, $n3, 0), qr/^rebuild\|failed\|.*would lose the local rows of table public.typed$/, 'a rebuild ends for rows that have come since its start');
is($n3->safe_psql($db, 'DELETE FROM typed RETURNING mood'), 'good', 'which are still there');
like(next_repair($c, $n3, 1), qr/^rebuild\|repaired\|[^|]*\|$/, 'the member heals once it has nothing to lose');
is($n3->safe_psql($db, 'SELECT count(*), (TABLE shared), (TABLE report) FROM plain'), '2|1|1', 'a table that is not replicated has kept its rows');
like($n3->safe_psql($db, q(SELECT pg_relation_filepath('placed'))), qr/^pg_tblspc/,
	'and another one its tablespace');

# --- the same, after a catch-up has failed ---

# This member needs a table sync anyway, and so loads any copy that it finds.
$c->only_on($n3, q(CREATE FUNCTION extra() RETURNS int RETURN 0));
$c->hold_at($n3, 'rebuild-saving');
$c->leave_behind($n3, sub { $n1->safe_psql($db, q(CREATE FUNCTION extra() RETURNS int RETURN 1)) });
$c->restart($n3);
$c->wait_held_at($n3, 'rebuild-saving');
$n3->safe_psql($db, q(INSERT INTO typed VALUES ('good')));
$c->release_at($n3, 'rebuild-saving');
obstacle_is($c, $n3, qr/would lose the local rows of table public.typed/, 'a member that cannot catch up keeps such rows, too');
is($n3->safe_psql($db, 'DELETE FROM typed RETURNING mood'), 'good', 'they are there');
like(next_repair($c, $n3, 3), qr/^rebuild\|repaired\|[^|]*\|$/, 'and it heals once they are gone');
$c->settle;

# --- schema changes that no other member has had ---

# Members compare the time of their last statement, so another time stands for another history.
$c->leave_behind($n3, sub { }, sub {
	$n3->safe_psql($db, q(SET allow_system_table_mods = on;
		UPDATE quorum._schema_log SET committed = committed - interval '1 s'));
	$n3->stop;
	$c->wait_for_leader;
});
$c->restart($n3);
obstacle_is($c, $n3, qr/a copy would not help: .*has had schema changes that/, 'a member whose history has split is not rebuilt');
is(last_repair($c, $n1), 4, 'and no rebuild has begun');

done_testing();
