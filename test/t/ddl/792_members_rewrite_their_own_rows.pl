# Members that rewrite a large table by themselves give feeds the same as the writer does. One whose
# rows turn out otherwise, and that has missed the trial, gets the right ones without a person.
#
# Set-up: quorum.writers, since only the one writer leaves a rewrite to the members.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.max_transaction_size, so that a small table counts as large.
# Set-up: wal_level, for a feed.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\n"
	  . "quorum.max_transaction_size = '1MB'\nwal_level = logical\n")->found;
my $first = $c->writer;
my ($second) = $c->others($first);

$first->safe_psql($db, 'CREATE TABLE t AS SELECT g AS id, g AS n FROM generate_series(1, 2000) g;
	ALTER TABLE t ADD PRIMARY KEY (id);
	CREATE PUBLICATION p FOR TABLE t');
my $position = $first->safe_psql($db, q(SELECT quorum.create_feed('f', 'p')));

$first->safe_psql($db, 'ALTER TABLE t ALTER n TYPE bigint USING n * 2');
$c->settle;
is($_->safe_psql($db, "SELECT operation, count(*), sum((new_row::jsonb ->> 'n')::int)
		FROM quorum.feed_changes('f', $position) GROUP BY 1 ORDER BY 2"),
	"truncate|1|\ninsert|2000|4002000", 'the feed of ' . $_->name . ' has the whole table')
  for $c->nodes;
$first->safe_psql($db, q(SELECT quorum.drop_feed('f')));

$c->behind_the_back($first, 'UPDATE t SET n = 0 WHERE id = 1');
$first->safe_psql($db, "SELECT quorum.move_writer('${\ $second->name}')");
$c->comes_to_be($second, 'SELECT quorum.is_writer()', 't',
	'a member that differs in a row becomes a reader');
$c->settle;
$c->untried($second, 'ALTER TABLE t ALTER n TYPE numeric USING n + 1', $first);
ok($c->log_matches($first, qr/rewritten table "t" differs from the origin's/),
	'it notices the difference in the entry');
$c->comes_to_be($first, 'SELECT pg_typeof(n), sum(n) FROM t GROUP BY 1',
	'numeric|4004000', 'and heals');

done_testing();
