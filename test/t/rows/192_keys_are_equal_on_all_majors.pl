# Certification keys are the same whatever the major, the libraries and the processor.
# 044_majors.pl has the same cases in a cluster of several majors.
#
# Set-up: replicate_ddl = off, to give the tables known numbers.
use strict;
use warnings;

use KeyCases;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 0);

$c->add_node(init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ]) for 1 .. 2;
my ($one, $two) = $c->found->nodes;

$c->ddl(KeyCases::schema($c));

# Keys begin with the table's number, which is random.
$_->safe_psql($db, q(SET quorum.replicate_ddl = off;
	SET allow_system_table_mods = on; UPDATE quorum.replicated_table
		SET table_id = 100000 + get_byte(sha256(table_name::bytea), 0) * 256 + ascii(table_name)
	WHERE schema_name = 'system_user' AND NOT asynchronous;
	UPDATE pg_trigger SET tgargs = table_id::text::bytea || substr(tgargs, position('\x00' IN tgargs))
	FROM quorum.replicated_table WHERE tgrelid = relid AND table_id BETWEEN 100000 AND 200000 AND tgname LIKE '!pg_quorum%' AND tgnargs > 0)) for $c->nodes;
$_->restart for $c->nodes;
$c->wait_for_leader;

# These are part of the format of the log: a change needs a version of the cluster.
my %pinned = map { split ' ', $_, 2 } split /\n/, <<'END';
account   286c5f65ccda4275 e742815793ec85ec
blurred   1e4540779b4254db 546889d01f51fd6f
doc       ad1906e40bf7546e c72c460ec200c6e0
fields    371331036ca163ec 7495d9719ec427c5 e2ef199596ddecf6
letter    3b7ef763d9e963ee d57b524e3a3038d1
live      c5ae0541eaa59ae4 de1ed4f2c2f84e6f
login     6381ef125bae1e88 804ec81cbf18e0e7
mail      220e9c91c15c6723 f640e282107ec053
measured  aa80f214f82a3e13
names     1921030ceda50adb 4434f9363f80dd7b a4f5c7d2e3c95903 b04dbefa55941eb4 b7d91c2f0e84bda0 dd15a869dc8ccb4e ec88268654715359
nested    4f0a0d6cf0ed70f6 78ae18af6828cc03 ee8a5ddecad7c707
object    9f1f2628bfebf245 edc68aa362ef4456 f69d5ee2489b1f5f
path      22ac0ad82b8543cd adf81ac52eac43d4
sequence  1921030ceda50adb 315ac5577a13ecf3 4434f9363f80dd7b b04dbefa55941eb4 fa425282c2806bde
summed    77fc1b4118dd11cb 7b3401175ed507c4
typed     4fab41f164c00d8e
END
my $keys = KeyCases::all_keys($c, $one);

is($keys->{$_}, $pinned{$_}, "the keys of $_") for sort keys %$keys;
KeyCases::rows_conflict($c, $one, $two);
KeyCases::changes_merge($c, $one, $two);

# A coarser key does not make conflicts of rows that differ.
$one->safe_psql($db, KeyCases::in_schema(q(INSERT INTO blurred VALUES ('a'), ('b'), ('c'))));
$c->settle;
my @sessions = map { $c->session($_) } $one, $one, $two;
my @letters = qw(a b c);

$sessions[$_]->query_safe(KeyCases::in_schema(qq(BEGIN;
	UPDATE blurred SET n = n + 1 WHERE k = '$letters[$_]';
	INSERT INTO blurred VALUES ('new $_');
	INSERT INTO fields VALUES ('{"a": $_, "b": ${\ ($_ + 1)}}');
	INSERT INTO mail VALUES (chr(224 + $_))))) for 0 .. 2;
for (@sessions)
{
	is($c->error_of($_, 'COMMIT'), '', 'concurrent transactions with other rows commit');
	$_->quit;
	$c->settle;
}

# After a join, a restore or this REINDEX, a member has its indexes in another order.
$c->ddl(q(CREATE TABLE twice (a int NOT NULL CONSTRAINT by_a UNIQUE, b int NOT NULL UNIQUE, v int); INSERT INTO twice VALUES (1, 1), (2, 2)));
$c->only_on($two, 'REINDEX INDEX CONCURRENTLY by_a');
for ([ 2, '', 'different rows do not conflict' ], [ 1, '40001', 'one row does' ])
{
	my ($row, $state, $what) = @$_;
	my $session = $c->session($two);

	$session->query_safe("BEGIN; UPDATE twice SET v = 2 WHERE a = $row");
	$one->safe_psql($db, 'UPDATE twice SET v = 1 WHERE a = 1');
	is($c->state_of_error($session, 'COMMIT'), $state, "two unique constraints in another order: $what");
	$session->quit;
	$c->settle;
}

# Each member computes the NaN, and processors give it different signs.
$one->safe_psql($db, KeyCases::in_schema(q(INSERT INTO measured VALUES ('NaN'))));
$c->settle;
$c->behind_the_back($two, q(UPDATE "system_user".measured SET f = -f));
$one->safe_psql($db, KeyCases::in_schema('DELETE FROM measured'));
$c->comes_to_be($two, 'SELECT count(*) FROM "system_user".measured', 0, 'a row without a key is found whatever the sign of its NaN');

$c->ddl(q(CREATE FUNCTION limit_of(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
	CREATE TABLE capped (a int); CREATE INDEX capped_1 ON capped (a) WHERE a < limit_of(1); CREATE INDEX capped_2 ON capped ((a + limit_of(2)))));
$c->ddl(q(CREATE OR REPLACE FUNCTION limit_of(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 / 0; END'));
is(($c->try_sql($one, 'DROP INDEX capped_1'))[2], '', 'finding the keys of a table runs no function of its indexes');

done_testing();
