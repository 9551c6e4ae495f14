# A member that lacks its synchronous standbys is a worse successor, but is not replaced as the
# writer. Health reports a VACUUM FULL job that cannot get through on a member which takes writes.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.maintenance_warning_age, so that a job is soon overdue.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.maintenance_warning_age = 1\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $successor = q(SELECT state, detail FROM quorum.health WHERE check_name = 'successor');

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub name_standbys { my $names = shift; sql($_, "ALTER SYSTEM SET synchronous_standby_names = '$names'; SELECT pg_reload_conf()") for @_; }

is($c->writer->name, 'n1', 'n1 is the writer');
$c->declare_wait_point;
$c->ddl(q(CREATE FUNCTION slow(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM public.wait_point('build'); RETURN i; END $$;
	CREATE TABLE t (id int PRIMARY KEY, v int); CREATE INDEX ON t (slow(id)); INSERT INTO t VALUES (1, 0)));

# --- synchronous standbys ---

$c->comes_to_be($n1, $successor, 'ok|n2 would take over', 'n2 is the successor');
name_standbys('absent', $n2);
$c->comes_to_be($_, $successor, 'ok|n3 would take over', 'but not while it lacks a standby, says ' . $_->name) for $c->nodes;
name_standbys('absent', $n1, $n3);
$c->comes_to_be($n3, $successor, 'warning|n2 would take over, but it has fewer standbys than its synchronous_standby_names asks for',
	'health warns if no member is better');
$c->comes_to_be($n3, q(SELECT fitness, serves FROM quorum._writer_candidates() JOIN quorum.members USING (node_id) WHERE node_name = 'n1'),
	'stalled|t', 'a writer that lacks a standby still counts as serving, and so is kept');
name_standbys('', $n1, $n3);
$c->comes_to_be($_, $successor, 'ok|n3 would take over', 'a member is fit again without the setting, says ' . $_->name) for $n2, $n3;

# The job of the next part is to run on n3.
$c->hold_at($n3, 'build', 'pg_quorum index worker*');
sql($n1, 'VACUUM FULL t');
$c->wait_held_at($n3, 'build');
$c->kill9($n1);
is($c->wait_until('another member writes', sub { (grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $n2, $n3)[0] })->name, 'n3',
	'the member that needs no standby takes over') or die 'a write on n3 would wait for the job forever';
$c->restart($n1);
name_standbys('', $n2);

# --- a rewrite on the writer ---

my $trouble = q(SELECT state, detail, hint FROM quorum.health WHERE (check_name, node_name) = ('maintenance', 'n3'));
my $reported;

QuorumCluster::poll(sub {
	sql($n3, 'UPDATE t SET v = v + 1');
	($reported = $c->ask($n2, $trouble)) =~ /yielding to other work/;
});
like($reported, qr/^warning\|VACUUM FULL of public.t keeps yielding to other work; jobs left: 1\|.*replicate_maintenance = off.*cancel_maintenance_job/,
	'clients write meanwhile, and health says why the job is not done, and what to do');
sql($n3, $_) for 'SELECT quorum.cancel_maintenance_job(job_id) FROM quorum.maintenance_jobs', 'SET quorum.replicate_maintenance = off; VACUUM FULL t';
$c->comes_to_be($n2, $trouble, '', 'which ends the warning');

done_testing();
