# Two schema statements of one member that PostgreSQL runs side by side both commit, if each is a transaction
# by itself, as those of pg_restore -j are. The first stands before its proposal while the second runs.
use strict;
use warnings;

use MemberDiff;
use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1)->found;
my $node = $c->node(1);
my ($first, $second) = map { WireClient->new($node) } 1, 2;

$c->ddl(q{
	CREATE ROLE reader;
	CREATE TABLE t (id int PRIMARY KEY, v int);
	CREATE TABLE other (id int);
	CREATE UNLOGGED TABLE l (id int PRIMARY KEY, v int);
	CREATE PUBLICATION p});
$first->run('SET application_name = first');

# T is the table, and # a number that is new each time.
my @naming = ('GRANT SELECT ON T TO reader', "COMMENT ON TABLE T IS '#'", 'CREATE STATISTICS s# ON id, v FROM T');
my @not_naming = ('CREATE VIEW v# AS TABLE T', 'CREATE FUNCTION f#() RETURNS int RETURN (SELECT v FROM T)',
	'CREATE POLICY p# ON other USING (id IN (SELECT id FROM T))', 'CREATE RULE r# AS ON DELETE TO other DO ALSO DELETE FROM T');
my $publishing = 'CREATE PUBLICATION p# FOR TABLE T';
my $number = 0;

sub side_by_side
{
	my ($table, @texts) = @_;
	my @sql = map { s/\bT\b/$table/r =~ s/#/++$number/er } @texts;

	# One that changes nothing would not be proposed.
	$second->run("REVOKE SELECT ON $table FROM reader") if "@sql" =~ /GRANT/;
	$second->run('GRANT USAGE ON LANGUAGE sql TO reader') if "@sql" =~ /REVOKE/;
	$c->hold_at($node, 'tried', 'first: *');
	$first->post(simple($sql[0]));
	$c->wait_held_at($node, 'tried');
	$second->post(simple($sql[1]));
	$c->wait_until('the second has ended, or waits for the first', sub {
		$c->ask($node, sprintf "SELECT state = 'idle' AND query = \$\$%s\$\$ OR wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = %d",
			$sql[1], $second->pid) eq 't';
	});
	$c->release_at($node, 'tried');
	unlike($first->replies . $second->replies, qr/error/, "$sql[0] beside $sql[1]");
}

for my $i (0 .. $#not_naming)
{
	side_by_side('t', $naming[ $i % @naming ], $not_naming[$i]);
	side_by_side('t', $not_naming[$i], $naming[ ($i + 1) % @naming ]);
	side_by_side('l', $not_naming[$i], $naming[ ($i + 2) % @naming ]);
}
side_by_side('t', $publishing, $_) for $naming[0], $not_naming[0];
side_by_side('t', 'ALTER PUBLICATION p ADD TABLE T', $not_naming[2]);
side_by_side('t', $naming[0], $publishing);

# These exclude all other statements.
for my $excluding ("COMMENT ON PUBLICATION p IS '#'", 'REVOKE ALL ON LANGUAGE sql FROM reader')
{
	side_by_side('t', $excluding, 'CREATE INDEX i# ON T (v)');
	side_by_side('t', 'CREATE INDEX i# ON T (v)', $excluding);
}

$c->settle;
is(join("\n", MemberDiff->new($c)->objects), '', 'the members are equal');
done_testing();
