# A mixed prepared transaction uses a table that only its member has, while another member changes
# what that table depends on. Whichever statements are accepted, the member gets to the decision.
#
#	RANDOM_SECONDS	five times how long to draw; else a few rounds
#	PGQ_SEED		the same rounds again
#
# Set-up: max_prepared_transactions, for a prepared transaction.
# Set-up: replicate_ddl, for objects of one member.
# Set-up: quorum.replay, since a refusal need not be repeated.
use strict;
use warnings;

use List::Util qw(shuffle);
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 2\nquorum.replay = off\n")->found;
my ($one, undef, $holder) = $c->nodes;
my $seed = $ENV{PGQ_SEED} // ($ENV{RANDOM_SECONDS} ? int rand 1e9 : 1);
my $end = time + ($ENV{RANDOM_SECONDS} // 0) / 5;

# What all members have, how the table comes to depend on it, and statements about it. # is the round's schema.
my @TIES = (
	[ 'CREATE DOMAIN d int', 'ALTER TABLE own ADD d d', 'DROP DOMAIN d CASCADE', 'ALTER DOMAIN d ADD CHECK (VALUE > 0)' ],
	[ 'CREATE TYPE e AS ENUM ()', 'ALTER TABLE own ADD e e[]', 'DROP TYPE e CASCADE', q(ALTER TYPE e ADD VALUE 'a') ],
	[ 'CREATE TYPE c AS (a int)', 'ALTER TABLE own ADD c c', 'DROP TYPE c CASCADE', 'ALTER TYPE c DROP ATTRIBUTE a' ],
	[ 'CREATE DOMAIN i int; CREATE DOMAIN j i; ALTER DOMAIN i ADD CONSTRAINT k CHECK (true) NOT VALID', 'ALTER TABLE own ADD j j',
		'ALTER DOMAIN i VALIDATE CONSTRAINT k', 'DROP DOMAIN i CASCADE' ],
	[ 'CREATE COLLATION o FROM "C"', 'ALTER TABLE own ADD o text COLLATE o', 'DROP COLLATION o CASCADE' ],
	[ 'CREATE FUNCTION f(int) RETURNS int IMMUTABLE RETURN $1', 'CREATE INDEX ON own (f(n))', 'DROP FUNCTION f CASCADE' ],
	[ 'CREATE FUNCTION g() RETURNS bool RETURN true', 'ALTER TABLE own ADD CHECK (g())', 'DROP FUNCTION g CASCADE' ],
	[ q(CREATE FUNCTION h() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'),
		'CREATE TRIGGER h AFTER INSERT ON own EXECUTE FUNCTION h()', 'DROP FUNCTION h CASCADE' ],
	[ 'CREATE SEQUENCE q', q(ALTER TABLE own ADD q int; ALTER TABLE own ALTER q SET DEFAULT nextval('q')), 'DROP SEQUENCE q CASCADE' ],
	[ 'CREATE TABLE r (id int PRIMARY KEY)', 'ALTER TABLE own ADD r int REFERENCES r', 'DROP TABLE r CASCADE', 'ALTER TABLE r ALTER id TYPE bigint' ],
	[ 'CREATE UNLOGGED TABLE p ()', 'ALTER TABLE own INHERIT p', 'ALTER TABLE p ADD z int', 'DROP TABLE p CASCADE' ],
	[ 'CREATE VIEW v AS SELECT true', 'CREATE POLICY v ON own USING ((TABLE v))', 'DROP VIEW v CASCADE' ],
	[ 'CREATE ROLE #; CREATE SCHEMA #x AUTHORIZATION #', 'ALTER TABLE own OWNER TO #', 'DROP OWNED BY # CASCADE', 'REASSIGN OWNED BY # TO CURRENT_USER' ],
	[ '', '', 'DROP SCHEMA # CASCADE', 'GRANT SELECT ON ALL TABLES IN SCHEMA # TO PUBLIC' ]);
my @USES = ('INSERT INTO own VALUES (1)', 'TABLE own', 'TABLE own_view', 'DELETE FROM own_view', 'TRUNCATE own', 'LOCK own', 'ANALYZE own',
	map { "SET LOCAL quorum.replicate_ddl = off; $_" } 'DROP TABLE own CASCADE', 'ALTER TABLE own DROP n CASCADE, OWNER TO CURRENT_USER',
	'CREATE UNLOGGED TABLE copy (LIKE own)');

note "seed $seed";
$c->ddl('CREATE TABLE t (round int); CREATE UNLOGGED TABLE scratch (round int)');
for (my $round = 0; $round < 4 || time < $end; $round++)
{
	my $in_schema = sub { join('; ', 'SET search_path = #, public', @_) =~ s/#/round$round/gr };

	srand $seed + $round;
	my @ties = (shuffle @TIES)[ 0 .. 3 ];
	my @statements = shuffle map { @$_[ 2 .. $#$_ ] } @ties;
	my $use = $USES[ rand @USES ];
	my $is_away = rand() < 0.7;
	my $decision = rand() < 0.7 ? 'COMMIT' : 'ROLLBACK';

	$c->ddl($in_schema->('CREATE SCHEMA #; CREATE VIEW common AS SELECT', map { $_->[0] } @ties));
	$holder->safe_psql($db, $in_schema->('SET quorum.replicate_ddl = off; CREATE UNLOGGED TABLE own (n int); CREATE VIEW own_view AS TABLE own',
		map { $_->[1] } @ties));
	$holder->safe_psql($db, $in_schema->('SET quorum.mixed_transactions = allow; BEGIN', (map { "INSERT INTO $_ VALUES ($round)" } qw(t scratch)),
		$use, q(PREPARE TRANSACTION 'g')));
	$holder->stop if $is_away;
	$c->wait_for_leader;
	my %error = map { $_ => ($c->try_sql($one, $in_schema->(q(SET lock_timeout = '200ms'), $_)))[0] } @statements;

	$one->safe_psql($db, "$decision PREPARED 'g'; INSERT INTO t VALUES ($round)");
	$holder->start if $is_away;
	note "round $round, away $is_away: $use; accepted: ", join '; ', grep { !$error{$_} } @statements;
	is_deeply([ map { "$_: $error{$_}" } grep { $error{$_} !~ /^(|40001|55P03)$/ } @statements ], [], "round $round: only conflicts are refused");
	$c->comes_to_be($holder, "SELECT count(*), count(scratch) FROM t LEFT JOIN scratch USING (round) WHERE round = $round",
		$decision eq 'COMMIT' ? '2|2' : '1|0', "round $round: the member applies $decision PREPARED") or last;
}

done_testing();
