# On the one writer, an INSERT with a serial needs no second entry of the log, even if its table is
# seldom written. A change of writer then skips only the rest of a small block.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my ($TABLES, $ROWS) = (50, 20);
my $c = QuorumCluster->new(databases => 'all')->found;
my ($n1, $n2) = $c->nodes;

sub on_each { return join '', map { "$_[0];\n" =~ s/#/$_/gr } 1 .. $TABLES; }

sub applied { return $n1->safe_psql('postgres', 'SELECT applied_index FROM quorum.status'); }

$n1->safe_psql('postgres', 'BEGIN;' . on_each('CREATE TABLE t# (id serial)') . 'COMMIT');

# The tables take turns, so each sequence rests for as long as the other tables' inserts take.
my $before = applied();
$n1->safe_psql('postgres', on_each('INSERT INTO t# DEFAULT VALUES') x $ROWS);
cmp_ok(applied() - $before, '<', 1.5 * $TABLES * $ROWS, 'most inserts need one entry');
is($n1->safe_psql('postgres', 'SELECT array_agg(id ORDER BY id) FROM t1'),
	'{' . join(',', 1 .. $ROWS) . '}', 'the values have no gap');
is($n1->safe_psql('postgres', 'SELECT last_value FROM t1_id_seq'), $ROWS,
	'last_value is the last one drawn');

$n1->safe_psql('postgres', "SELECT quorum.move_writer('@{[ $n2->name ]}')");
$n2->poll_query_until('postgres', 'SELECT quorum.is_writer()') or die 'the writer has not moved';
my $next = $n2->safe_psql('postgres', 'INSERT INTO t1 DEFAULT VALUES RETURNING id');
cmp_ok($next, '>', $ROWS, 'the next writer goes on behind them');
cmp_ok($next, '<=', $ROWS + 33, '... after a small gap');

done_testing();
