# PostgreSQL runs queries of its own in the middle of a schema statement, whose changes so far must stay invisible to them.
use strict;
use warnings;

use QuorumCluster;
use Settings;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1)->found;
my $node = $c->node(1);

$c->ddl(q(CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE unused PARTITION OF parted FOR VALUES FROM (0) TO (10); CREATE TABLE used PARTITION OF parted DEFAULT;
	CREATE TABLE a (id int PRIMARY KEY REFERENCES parted); CREATE TABLE b (id int PRIMARY KEY REFERENCES parted);
	CREATE TABLE c (id int PRIMARY KEY REFERENCES parted);
	INSERT INTO parted VALUES (1), (20); INSERT INTO c VALUES (20);
	CREATE FUNCTION total() RETURNS bigint LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (SELECT sum(id) FROM parted); END $$));

sub answer { my ($state, $out) = $c->try_sql($node, $_[0]); return $state || $out; }

sub cases
{
	my ($settings, $name) = @_;
	my $set = $settings->sql;

	$settings->during($c, sub {
		is(answer("$set BEGIN; ALTER TABLE parted DETACH PARTITION unused; SELECT total();
			ALTER TABLE parted ATTACH PARTITION unused FOR VALUES FROM (0) TO (10); SELECT total(); COMMIT"), "20\n21",
			"$name: a partition is detached from a table that several foreign keys refer to");
		is(answer("$set ALTER TABLE parted DETACH PARTITION used"), '23503', "$name: the last of them keeps its partition");
	});
	$c->settle;
}

cases(Settings->new($_), $_) for 'default', grep { $_ ne 'writers=one' } Settings::all();

my $command = q(CREATE TEMP TABLE numbered (); BEGIN; DO $$ BEGIN PERFORM total(); END $$; INSERT INTO numbered DEFAULT VALUES;
	SELECT cmin FROM numbered; ROLLBACK);
is(answer("SET quorum.read_consistency = strong; $command"), '0', 'a read uses up no command id');

for ([ key => 'FOREIGN KEY (id) REFERENCES c' ], [ check => 'CHECK (id > 0)' ])
{
	my ($kind, $constraint) = @$_;

	is(answer("BEGIN; CREATE TABLE new_$kind (id int PRIMARY KEY); ALTER TABLE new_$kind ADD CONSTRAINT late $constraint NOT VALID;
		ALTER TABLE new_$kind VALIDATE CONSTRAINT late; INSERT INTO new_$kind VALUES (20); COMMIT; TABLE new_$kind"), '20',
		"a new table's $kind is validated in the transaction that fills it");
}
$c->settle;

$c->ddl(q(SELECT quorum.set_writers('one'); SELECT quorum.move_writer('n1')));
cases(Settings->new($_), "one writer, $_") for 'default', 'read_consistency=strong';
$c->tables_equal('parted', 'members agree');

done_testing();
