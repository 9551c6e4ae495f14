# A prepared transaction with a local part cannot yield its locks. No statement that would wait for
# them gets into the log, although its origin lacks what is locked.
#
# Set-up: max_prepared_transactions, for a prepared transaction.
# Set-up: add_database, since large objects are to be each server's own.
# Set-up: replicate_ddl, for objects of one member.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 2\n")->ready_made(add_database => 0);
my ($one, undef, $holder) = $c->nodes;

$c->ddl(q(CREATE ROLE owner; CREATE ROLE reader; CREATE ROLE app; CREATE ROLE other; CREATE SCHEMA s; CREATE DOMAIN d int; CREATE DOMAIN nested int;
	CREATE FUNCTION f() RETURNS int RETURN 1; CREATE FUNCTION g() RETURNS int RETURN 1; CREATE DOMAIN of_dropped int;
	CREATE TABLE t (); CREATE TABLE referenced (id int PRIMARY KEY); CREATE TABLE parent (); CREATE UNLOGGED TABLE scratch (n int)));
$c->add_tables(qw(t referenced));

# DROP OWNED is sent only if it changes something at its origin.
$c->ddl("CREATE SCHEMA AUTHORIZATION $_") for qw(owner reader app other);
$holder->safe_psql($db, q(SET quorum.replicate_ddl = off; CREATE DOMAIN own_domain nested; CREATE TABLE dropped (a of_dropped);
	CREATE TABLE s.own (a d, b int DEFAULT f(), c int REFERENCES referenced, e own_domain) INHERITS (parent);
	ALTER TABLE s.own OWNER TO owner; CREATE POLICY p ON s.own TO reader; ALTER TABLE scratch ALTER n SET DEFAULT g();
	SET ROLE other; SELECT lo_from_bytea(1, 'old')));

sub is_refused
{
	my ($statement, $when) = @_;

	return $c->fails_with($one, "SET quorum.replay = off; $statement", '40001', qr/transaction "?mixed/i, "no $statement $when");
}

$holder->safe_psql($db, q(SET quorum.mixed_transactions = allow; BEGIN; INSERT INTO t DEFAULT VALUES; INSERT INTO s.own VALUES (1);
	SET LOCAL quorum.replicate_ddl = off; DROP TABLE dropped;
	INSERT INTO scratch VALUES (1); SELECT lo_put(1, 0, 'new'); SET LOCAL ROLE app; SELECT lo_create(2); PREPARE TRANSACTION 'mixed'));
is_refused($_, 'if the member can object') for 'DROP FUNCTION g CASCADE', 'DROP OWNED BY other';

$holder->stop;
$c->wait_for_leader;
is_refused($_, 'while the member is away')
  for 'DROP OWNED BY owner', 'REASSIGN OWNED BY owner TO other', 'DROP OWNED BY reader', 'DROP SCHEMA s CASCADE', 'ALTER DOMAIN d SET NOT NULL',
  'DROP DOMAIN d CASCADE', 'DROP DOMAIN nested CASCADE', 'DROP FUNCTION f CASCADE', 'TRUNCATE referenced CASCADE', 'DROP TABLE referenced CASCADE',
  'ALTER DOMAIN nested ADD CHECK (true)', 'DROP DOMAIN of_dropped CASCADE', 'ALTER TABLE parent ADD z int', 'DROP OWNED BY app',
  'GRANT ALL ON ALL TABLES IN SCHEMA public TO app', 'SELECT quorum.add_database()';
is(($c->try_sql($one, $_))[0], '', "$_ is not held up")
  for 'ALTER ROLE owner LOGIN', 'CREATE TABLE s.unrelated (a d)', 'DROP TABLE s.unrelated', 'INSERT INTO referenced VALUES (1)';

$one->safe_psql($db, q(COMMIT PREPARED 'mixed'));
$holder->start;
$c->comes_to_be($holder, q(SELECT a, n, encode(lo_get(1), 'escape') FROM t, s.own, scratch), '1|1|new', 'the member commits all parts');
is(($c->try_sql($one, 'DROP OWNED BY owner, app'))[0], '', 'the decision ends the refusals');

done_testing();
