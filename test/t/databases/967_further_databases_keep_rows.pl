# Each database keeps the rows that a repair has removed from it, and quorum.repairs names it.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that repairs are
# due quickly.
# Set-up: quorum.max_kept_rows_size and quorum.kept_rows_retention, which are the subject.
# Set-up: quorum.auto_repair, which is off while the damage is done.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all',
	conf => "quorum.auto_repair_delay = 1\nquorum.schema_check_interval = 1\n"
	  . "quorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $further = $c->in('template1');
my $kept = q(SELECT string_agg(old_row ->> 'v', ' ' ORDER BY removed) FROM quorum.kept_rows);
my $last = 'SELECT kept_rows, kept_in FROM quorum.repairs ORDER BY id DESC LIMIT 1';

$_->ddl('CREATE TABLE t (id int PRIMARY KEY, v int); CREATE VIEW report AS SELECT 1;
	INSERT INTO t SELECT i, 0 FROM generate_series(1, 200) i') for $c, $further;

# Only the writer can change rows, even behind the cluster's back.
sub as_writer
{
	$n3->safe_psql('postgres', q(SELECT quorum.move_writer('n3')));
	$_[0]->();
	$n1->safe_psql('postgres', q(SELECT quorum.move_writer('n1')));
}

as_writer(sub { $further->behind_the_back($n3, 'UPDATE t SET v = 1 WHERE id = 1') });
$n1->safe_psql('template1',
	'SET client_min_messages = error; SELECT count(*) FROM quorum.verify()');
like(next_repair($c, $n3, 0), qr/^table\|repaired/, 'a table of a further database is repaired');
is($further->ask($n3, $kept), 1, 'that database has the old row');
$c->comes_to_be($n2, $last, '1|{template1}', 'and quorum.repairs names it');

set_on($c, $n3, 'quorum.auto_repair' => 'off', 'quorum.max_kept_rows_size' => '8kB');
as_writer(sub { $further->behind_the_back($n3, 'UPDATE t SET v = 2 WHERE id > 1') });
$c->only_on($n3, 'DROP VIEW report');
set_on($c, $n3, 'quorum.auto_repair' => 'on');
like(next_repair($c, $n3, 1), qr/^rebuild\|failed.*in database "template1": the 199 rows/,
	'a rebuild is refused if the rows of one database do not fit');
obstacle_is($c, $n3, qr/a rebuild would remove do not fit/, 'and waits for a person');
is($further->ask($n3, $kept), 1, 'no row counts as removed');

set_on($c, $n3, 'quorum.auto_repair' => 'off');
obstacle_is($c, $n3, qr/quorum.auto_repair is off/, 'no automatic repair is running');
set_on($c, $n3, 'quorum.max_kept_rows_size' => '1MB');
$c->behind_the_back($n1, 'UPDATE t SET v = 3 WHERE id = 1');
$n3->safe_psql('postgres', q(SELECT quorum.rebuild('n1')));
$c->comes_to_be($n2, $last, '200|{postgres,template1}', 'quorum.repairs names both databases');
is($c->ask($n3, $kept), 0, 'the home database has its row');
is($further->ask($n3,
	'SELECT v, count(*) FROM quorum.kept_rows, quorum.kept_record(NULL::t, old_row)
		GROUP BY v ORDER BY v'), "1|1\n2|199", 'and the other one those of both repairs');

set_on($c, $n3, 'quorum.kept_rows_retention' => '0');
$further->comes_to_be($n3, 'SELECT count(*) FROM quorum.kept_rows', 0, 'they expire there, too');

done_testing();
