# A log that is cut before the leader's begins, on a member whose tables are ahead of that beginning.
# Set-up: quorum.max_log_size, so that the leader's log is the shorter one.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $c->nodes;

$n3->append_conf('postgresql.conf', "quorum.max_log_size = '16MB'");
$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, note text); ALTER TABLE t ALTER note SET STORAGE EXTERNAL');
$n1->safe_psql($db, "INSERT INTO t VALUES (1, 'an early entry'); INSERT INTO t VALUES (2)");
my ($oldest) = $c->log_segments($n3);
$n1->safe_psql($db, q(UPDATE t SET note = repeat('x', 1000000) WHERE id = 2;) x 26);
$c->wait_until('the log of n3 has lost its beginning', sub { !-e $oldest });
$c->wait_until('n3 leads', sub {
	$c->try_sql($n3, "SELECT quorum.transfer_leadership('n3')");
	return $c->ask($n3, 'SELECT role FROM quorum.status') eq 'leader';
});
$n3->safe_psql($db, 'INSERT INTO t VALUES (3); INSERT INTO t VALUES (4)');
$c->settle;

$n1->stop('fast');
my ($segment) = $c->log_segments($n1);
my $at = index slurp_file($segment), 'an early entry';
cmp_ok($at, '>', 0, 'the log has the early entry');
open my $out, '+<:raw', $segment or die "$segment: $!";
seek $out, $at, 0;
print $out 'rotten';
close $out or die "$segment: $!";
$c->restart($n1);

ok($c->log_matches($n1, qr/the log of this member is damaged at entry/), 'the log is cut');
ok($c->log_matches($n1, qr/has recovered the entries that its damaged log had lost/), 'the member recovers while nobody writes');
$n2->stop('fast');
$c->comes_to_be($n1, 'INSERT INTO t VALUES (5) ON CONFLICT (id) DO UPDATE SET note = NULL RETURNING id', 5, 'and is part of a majority');
$c->restart($n2);
$c->settle;
$c->tables_equal('t', 'tables equal');
is($n1->safe_psql($db, 'SELECT count(*) FROM t'), 5, 'with every row');

done_testing();
