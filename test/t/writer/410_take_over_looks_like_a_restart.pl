# A change of writer looks like the crash and restart of one server: sequences and transaction
# ids ascend, unlogged tables are empty, and types keep their OIDs.
#
#	TAKE_OVER_CHANGES	how many changes the pollers go through (make check-take-over)
#
# Set-up: max_prepared_transactions, since those outlive their writer.
# Set-up: quorum.max_log_size, so that a member falls behind the log.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Cluster;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $changes = $ENV{TAKE_OVER_CHANGES} || 3;
my $is_long = $changes > 3;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "max_prepared_transactions = 2\nquorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2) = $c->nodes;

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub move_to { return sql($_[0], sprintf q(SELECT quorum.move_writer('%s')), $_[0]->name); }
sub ceiling { return sql($_[0], 'SELECT xid_ceiling FROM quorum._writer'); }

sub follows_ceiling
{
	return $c->comes_to_be($_[0], 'SELECT txid_snapshot_xmax(txid_current_snapshot()) > xid_ceiling - 120000 FROM quorum._writer', 't',
		$_[0]->name . ' follows the ceiling');
}

sub join_server
{
	my $node = $c->add_node;

	$c->restart($node);
	sql($node, 'CREATE EXTENSION pg_quorum');
	$c->join_node($node, $_[0]);
	return $node;
}

# ---------- turning the mode on ----------

sql($n2, 'CREATE TEMP TABLE uses_oids (t text PRIMARY KEY)');
$c->ddl(q(CREATE TYPE older AS ENUM ('a'); CREATE SEQUENCE early; CREATE UNLOGGED SEQUENCE cached CACHE 10;
	CREATE UNLOGGED TABLE scratch (id serial PRIMARY KEY, body text); ALTER TABLE scratch ALTER body SET STORAGE EXTERNAL));
cmp_ok(sql($n1, q(SELECT 'older'::regtype::oid)), '<', 2**30, 'while all members write, PostgreSQL chooses the OIDs');
my $draw = q(SELECT max(nextval('early')) FROM generate_series(1, 300));
my (undef, $drawn) = map { sql($_, "INSERT INTO scratch DEFAULT VALUES; $draw") } $n1, $n2;
my $has_cache = PlainSession->new($n2);
$has_cache->must(q(SELECT nextval('cached')));

$c->ddl(q(SELECT quorum.set_writers('one')));
cmp_ok(sql($n1, q(SELECT nextval('early'))), '>', $drawn, 'the first writer draws above all earlier values');
is(sql($n1, 'SELECT count(*) FROM scratch'), 1, 'and keeps its unlogged rows');
$c->fails_with($n2, "SELECT $_", '25006', undef, "another member refuses $_") for q(nextval('early')), q(setval('early', 1)), q(nextval('scratch_id_seq'));
$c->ddl(q(CREATE TABLE own (id bigint DEFAULT nextval('early')); SELECT quorum.remove_table('own')));
is(($c->try_sql($n2, 'INSERT INTO own DEFAULT VALUES'))[0], '', 'but draws for an ordinary table');

# ---------- last_value ----------

$drawn = sql($n1, $draw);
is(sql($n1, "SELECT $_"), $drawn, "$_ is the last drawn value")
  for 'last_value FROM early', q(last_value FROM pg_sequences WHERE sequencename = 'early'), '(SELECT last_value) FROM early JOIN scratch ON true';
is(sql($n1, q(SELECT setval('early', last_value + 5) FROM early; SELECT nextval('early'))), join("\n", $drawn + 5, $drawn + 6), 'setval() goes on from it');
is(sql($n1, q(CREATE SEQUENCE down INCREMENT -3; SELECT pg_sequence_last_value('down') IS NULL;
	SELECT min(nextval('down')) FROM generate_series(1, 100); SELECT last_value FROM down)), "t\n-298\n-298", 'likewise downwards');
sql($n1, 'CREATE SEQUENCE wraps MAXVALUE 3000 CYCLE');
$c->ddl(q(SELECT max(nextval('wraps')) FROM generate_series(1, 2999)));
is(sql($n1, 'SELECT last_value FROM wraps'), 2999, '... and at the end of a cycle');
is(sql($n1, q(ALTER SEQUENCE down OWNED BY scratch.body; SELECT setval('down', -5000); ALTER SEQUENCE down OWNED BY NONE; SELECT nextval('down'))),
	"-5000\n-5003", 'a sequence that is shared again has no block from before');

# ---------- types ----------

$c->ddl(<<'SQL');
CREATE EXTENSION hstore;
CREATE EXTENSION earthdistance CASCADE;
CREATE TYPE mood AS ENUM ('old'); ALTER TYPE mood RENAME TO "Former, ""mood"""; CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE TYPE _mood AS ENUM ('takes the name of an array');
CREATE SCHEMA other; CREATE DOMAIN other.mood AS int DEFAULT 1 + 1 CHECK (VALUE > 0);
CREATE TYPE span AS RANGE (subtype = mood);
CREATE TYPE shell;
SET client_min_messages = error;
CREATE FUNCTION base_in(cstring) RETURNS base LANGUAGE internal STRICT IMMUTABLE AS 'int4in';
CREATE FUNCTION base_out(base) RETURNS cstring LANGUAGE internal STRICT IMMUTABLE AS 'int4out';
CREATE TYPE base (input = base_in, output = base_out, like = int);
BEGIN; CREATE DOMAIN prepared AS text; PREPARE TRANSACTION 'type'; COMMIT PREPARED 'type';
CREATE FUNCTION is_no_upgrade() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
	PERFORM binary_upgrade_set_record_init_privs(false);
	RAISE 'the functions of pg_upgrade can be called';
EXCEPTION WHEN cant_change_runtime_param THEN RETURN true; END $$;
CREATE DOMAIN checked AS int CHECK (public.is_no_upgrade());
CREATE FUNCTION on_type() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	PERFORM public.is_no_upgrade();
	EXECUTE format('CREATE DOMAIN %I AS int', tg_event);
END $$;
CREATE EVENT TRIGGER a ON ddl_command_start WHEN tag IN ('CREATE TYPE') EXECUTE FUNCTION on_type();
CREATE EVENT TRIGGER b ON ddl_command_end WHEN tag IN ('CREATE TYPE') EXECUTE FUNCTION on_type();
SQL
is(($c->try_sql($n1, q(CREATE TYPE triggered AS ENUM (); DROP FUNCTION on_type CASCADE)))[0], '', 'event triggers do not run as in pg_upgrade');
is(($c->try_sql($n1, q(CREATE DOMAIN gone AS checked[] DEFAULT '{1}'; DROP DOMAIN gone)))[0], '', 'nor do the constraints of a default');
is(($c->try_sql($n1, q(DO $$ BEGIN CREATE TYPE mood AS ENUM (); EXCEPTION WHEN duplicate_object THEN CREATE TEMP TABLE t (); END $$)))[0],
	'', 'nor does what follows an error');

my $types = q(SELECT t.oid::regtype, t.oid, typarray FROM pg_type t
	WHERE typnamespace::regnamespace::text IN ('public', 'other') AND typrelid = 0 AND typelem = 0 AND typname <> 'older' ORDER BY 2);
$c->settle;
is(sql($n2, $types), sql($n1, $types), 'types of all kinds have equal OIDs');
$drawn = sql($n1, $draw);
my $n3 = join_server($n1);
is(sql($n3, $types), sql($n1, $types), 'also on a member that joins');
like(sql($n1, q(SET ROLE quorum_admin; SELECT object, problem FROM quorum.check_database() WHERE object ~ '^type')),
	qr/\Atype public.older\|has another OID on n2.*\z/, 'check_database() lists the one that differs');
cmp_ok(sql($n3, 'SELECT last_value FROM early'), '>', $drawn, 'a join copies how far a sequence is claimed');

if ($is_long)
{
	$c->leave_behind($n3, sub { sql($n1, 'CREATE EXTENSION citext; CREATE TYPE missed AS RANGE (subtype = text)') });
	$c->restart($n3);
	$c->comes_to_be($n3, $types, sql($n1, $types), 'a catch-up gives equal OIDs');
}

# ---------- the ceiling ----------

$c->ddl(q(CREATE TABLE event (id bigserial PRIMARY KEY, xid xid8 DEFAULT pg_current_xact_id(), tags hstore DEFAULT 'a=>1', moods mood[] DEFAULT '{ok}');
	CREATE PROCEDURE use_xids(until xid8) LANGUAGE plpgsql AS $$ BEGIN WHILE pg_current_xact_id() <= until LOOP COMMIT; END LOOP; END $$));

# A writer whose worker stands still would be replaced.
sql($_, q(ALTER SYSTEM SET quorum.writer_timeout = '10min'; SELECT pg_reload_conf())) for $c->nodes;
$c->hold_at($n1, 'writer-raises');
sql($n1, sprintf q(CALL use_xids('%s')), ceiling($n1));
$c->fails_with($n1, 'SET quorum.commit_timeout = 100; INSERT INTO event VALUES (0)', '55000', qr/could not reserve/, 'no id above the ceiling commits');
$c->release_at($n1, 'writer-raises');
is(sql($n1, 'INSERT INTO event DEFAULT VALUES; SELECT max(xid)::text::bigint <= max(xid_ceiling) FROM event, quorum._writer'), 't', 'the ceiling rises');
$c->comes_to_be($_, q(SELECT count(*) FROM quorum._writer_candidates() WHERE serves), 3, $_->name . ' finds the writer fit again') for $c->nodes;
sql($_, 'ALTER SYSTEM RESET quorum.writer_timeout; SELECT pg_reload_conf()') for $c->nodes;

# ---------- pollers ----------

$n3->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($n3, 'base', has_streaming => 1);
$standby->start;

my (%by_id, %by_xid);
my ($last_id, $horizon) = (0, 0);
my $described = 'SELECT DISTINCT pg_typeof(tags)::oid, pg_typeof(moods)::oid FROM event';
my $remembered = sql($n1, $described);

sub poll_events
{
	my ($writer) = @_;
	my $xmin = sql($writer, 'SELECT pg_snapshot_xmin(pg_current_snapshot())');

	$by_id{ $last_id = $_ }++ for split /\n/, sql($writer, "SELECT id FROM event WHERE id > $last_id ORDER BY id");
	$by_xid{$_}++ for split /\n/, sql($writer, "SELECT id FROM event WHERE xid >= '$horizon' AND xid < '$xmin'");
	$horizon = $xmin if $xmin > $horizon;
}

sub work
{
	my ($writer) = @_;

	sql($writer, q(INSERT INTO event SELECT FROM generate_series(1, 100); INSERT INTO scratch (body) VALUES (repeat('x', 9000))));
	poll_events($writer);
}

sub is_reset
{
	my ($writer, $what) = @_;

	is(sql($writer, 'SELECT count(*) FROM scratch; INSERT INTO scratch DEFAULT VALUES RETURNING id'), "0\n1", "$what: the unlogged table begins again");
	is(sql($writer, $described), $remembered, "$what: a client still knows the types");
}

sql($n1, q(CREATE SEQUENCE adopted OWNED BY scratch.body; SELECT nextval('adopted') FROM generate_series(1, 50); ALTER SEQUENCE adopted OWNED BY event.tags));
$c->comes_to_be($n2, 'SELECT last_value FROM adopted', 50, 'a sequence that becomes shared by OWNED BY goes on from its values on all members');
sql($n1, q(CREATE SEQUENCE was_set OWNED BY scratch.body; SELECT setval('was_set', 51, false); ALTER SEQUENCE was_set OWNED BY NONE));

# A prepared transaction has a lock on the unlogged table of n1, and a reader on that of n2.
work($n1);
sql($n1, q(BEGIN; INSERT INTO event VALUES (-1); SELECT FROM scratch; PREPARE TRANSACTION 'open'));
my $reader = PlainSession->new($n2);
$reader->must('BEGIN; LOCK scratch IN ACCESS SHARE MODE');
for my $node ($n2, $n1)
{
	my $early = PlainSession->new($node);

	$early->must('BEGIN; SELECT pg_current_xact_id()');
	move_to($node);
	is($early->run('INSERT INTO event DEFAULT VALUES; COMMIT')->{state}, '40001', "an id from a reader's counter does not commit");
	is_reset($node, 'in spite of a lock on ' . $node->name);
	if ($node == $n2)
	{
		is(sql($n2, q(SELECT nextval('was_set'))), 51, 'OWNED BY has passed on a value that setval() left to be drawn');
		is($has_cache->must(q(SELECT nextval('cached'))) . ' ' . sql($n2, q(SELECT nextval('cached'))), '2 11', 'no cached value is given out twice');
	}
	work($node);
	$c->comes_to_be($_, 'COPY scratch TO STDOUT; SELECT 0', 0, $_->name . ' shows no old rows') for $c->others($node);
}

my @kinds = (
	[ 'a crash in the take-over' => sub {
		my ($old, $new) = @_;
		my $mover = PlainSession->new($new);

		$c->hold_at($new, 'writer-takes-over');
		$mover->post(sprintf q(SELECT quorum.move_writer('%s')), $new->name);
		$c->wait_held_at($new, 'writer-takes-over');
		$c->kill9($new);
		$c->release_at($new, 'writer-takes-over');
		$c->restart($new);
	} ],
	[ 'a crash of all' => sub { $c->kill9($c->nodes); $c->restart($c->nodes) } ],
	[ 'a move' => sub { move_to($_[1]) } ],
	[ 'a crash' => sub { $c->kill9($_[0]); $c->writer; $c->restart($_[0]) } ],
	[ 'a shutdown' => sub { $_[0]->stop; $c->writer; $c->restart($_[0]) } ]);
for my $i (0 .. $changes - 1)
{
	my ($what, $change) = @{ $kinds[ $i % @kinds ] };
	my $old = $c->writer;

	if ($i == 12)
	{
		$c->settle;
		my $new = join_server($old);

		follows_ceiling($new);	# until then it is the last choice
		move_to($new);
	}
	else { $change->($old, ($c->others($old))[ $i % 2 ]); }
	is_reset($c->writer, "$what ($i)");
	work($c->writer);
	sql($c->writer, q(COMMIT PREPARED 'open')) if $i == 0;
}

my $writer = $c->writer;
my @ids = split /\n/, sql($writer, 'SELECT id FROM event');
QuorumCluster::poll(sub { poll_events($writer); keys %by_xid == @ids }, 20);
is(scalar(grep { $_ > 0 && !$by_id{$_} } @ids), 0, 'a poller by serial misses nothing');
is(join(' ', grep { !$by_xid{$_} } @ids), '', 'nor does one by xid8, which also gets the prepared transaction');
is(sql($writer, 'SELECT count(*) FROM (SELECT xid < lag(xid) OVER (ORDER BY id) AS fell FROM event WHERE id > 0) e WHERE fell'), 0, 'transaction ids ascend');
$c->comes_to_be($standby, 'SELECT count(*) FROM event', scalar @ids, q(a member's hot standby keeps running));
$standby->stop('immediate');
follows_ceiling($_) for $c->others($writer);

# ---------- what is no change of writer ----------

is(($c->try_sql($writer, 'BEGIN; ALTER TABLE scratch SET LOGGED; COMMIT; ALTER TABLE scratch SET UNLOGGED'))[0], '', 'no former writer objects to SET LOGGED');
$drawn = sql($writer, q(SELECT max(id) FROM event));
$c->ddl(q(SELECT quorum.set_writers('all')));
cmp_ok(sql($_, q(SELECT nextval('event_id_seq'))), '>', $drawn, 'when all write again, ' . $_->name . ' draws higher values') for $c->nodes;
is(sql($writer, q(SELECT quorum.set_writers('one'); SELECT count(*) FROM scratch)) + 0, 2, 'switching the mode keeps unlogged rows');

# ---------- a member whose take-over would take minutes ----------

my ($far) = $c->others($writer);

# It alone sees a ceiling like that of an old cluster.
$c->behind_the_back($far, 'SET allow_system_table_mods = on; '
	  . 'UPDATE quorum._writer SET xid_ceiling = xid_ceiling + 500000000000');
$far->restart;
$c->settle;
$c->fails_with($far, sprintf(q(SELECT quorum.move_writer('%s')), $far->name), '55000', qr/use up transaction ids/, 'a member far below the ceiling is not appointed');
isnt($c->writer->name, $far->name, 'the writer is one that can write');
if ($is_long)
{
	# It will lead.
	sql($c->writer, sprintf q(SELECT quorum.alter_member('%s', priority => 9)), $far->name);
	$c->kill9($c->writer);
	isnt($c->writer->name, $far->name, 'a member far below the ceiling is the last choice');
}

done_testing();
