# With one writer, schema statements and maintenance end as they would on one server: a sequence goes
# on without a gap, a detached partition keeps its bound, and jobs get the session's resources.
#
# Set-up: temp_file_limit and maintenance_work_mem, so that an index cannot be built with a member's own.
# Set-up: quorum.writers, the subject.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.auto_repair, since a repair would hide a difference.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.auto_repair = off\n"
	  . "temp_file_limit = '200kB'\nmaintenance_work_mem = '1MB'\n")->found;
my $writer = $c->writer;
my @readers = $c->others($writer);

sub sql { return $writer->safe_psql($db, $_[0]) }

sub everywhere
{
	my ($query, $wanted, $what) = @_;

	subtest $what => sub { $c->comes_to_be($_, $query, $wanted, $_->name) for $c->nodes };
}

# --- ALTER SEQUENCE ---

sql('CREATE SEQUENCE s AS int; CREATE TABLE item (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY)');
my $last;
for my $change ('AS bigint', 'CACHE 1', 'MAXVALUE 1000000')
{
	$last = sql(q(SELECT max(nextval('s')) FROM generate_series(1, 100)));
	is(sql("ALTER SEQUENCE s $change; SELECT nextval('s')"), $last + 1, "no gap after ALTER SEQUENCE $change");
}
sql('INSERT INTO item SELECT FROM generate_series(1, 100); ALTER TABLE item ALTER id TYPE bigint');
is(sql('INSERT INTO item DEFAULT VALUES RETURNING id'), 101, 'nor after a new type of an identity column');

$last = sql(q(SELECT max(nextval('s')) FROM generate_series(1, 100)));
sql('ALTER SEQUENCE s INCREMENT 10');
everywhere('SELECT last_value FROM s', $last, 'all members stand at the last value that was drawn');
$last = sql(q(SELECT max(nextval('s')) FROM generate_series(1, 100)));
cmp_ok(sql(q(BEGIN; ALTER SEQUENCE s AS int; ROLLBACK; SELECT nextval('s'))), '>', $last, 'no value repeats after a rollback');
is(sql(q(ALTER SEQUENCE s RESTART 7; SELECT nextval('s'))), 7, 'RESTART has the last word');

# --- DETACH PARTITION CONCURRENTLY ---

sql(q(CREATE TABLE r (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE r1 PARTITION OF r FOR VALUES FROM (0) TO (10);
	CREATE TABLE r2 PARTITION OF r (CONSTRAINT own CHECK (id >= 10 AND id < 20)) FOR VALUES FROM (10) TO (20);
	CREATE TABLE r3 PARTITION OF r FOR VALUES FROM (20) TO (30) PARTITION BY HASH (id);
	CREATE TABLE r30 PARTITION OF r3 FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE r31 PARTITION OF r3 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	CREATE TABLE r4 PARTITION OF r FOR VALUES FROM (30) TO (40);
	INSERT INTO r SELECT generate_series(0, 39)));
$c->fails_with($writer, 'ALTER TABLE r DETACH PARTITION r30 CONCURRENTLY', '42P01', qr/is not a partition/, 'a wrong parent is reported');
sql("ALTER TABLE $_") for 'r3 DETACH PARTITION r31 CONCURRENTLY', 'r DETACH PARTITION r4', map { "r DETACH PARTITION r$_ CONCURRENTLY" } 1 .. 3;
everywhere(q(SELECT string_agg(conrelid::regclass || ' ' || conname, ', ' ORDER BY conrelid::regclass::text) FROM pg_constraint
	WHERE contype = 'c' AND convalidated AND connamespace = 'public'::regnamespace),
	'r1 r1_id_check, r2 own, r3 r3_id_check, r30 r3_id_check', 'CONCURRENTLY adds a check, unless it is implied or of a hash');
everywhere(q(SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'r1_id_check'),
	'CHECK (((id IS NOT NULL) AND (id >= 0) AND (id < 10)))', 'the check is the bound');

# --- the resources of jobs ---

sql('CREATE TABLE big AS SELECT g AS id, -g AS n FROM generate_series(1, 40000) g');
$c->fails_with($writer, 'CREATE INDEX ON big (n)', '53400', qr/temp_file_limit/, "the servers' limit is too low for an index");
my $FILE = q(SELECT pg_relation_filenode(indexrelid) FROM pg_index WHERE indexrelid = to_regclass('big_n') AND indisvalid);

sql('SET temp_file_limit = -1; CREATE INDEX CONCURRENTLY big_n ON big (n)');
everywhere("SELECT count(*) FROM ($FILE) f", 1, "an index job has the session's temp_file_limit");
for my $statement ('REINDEX INDEX big_n', 'REINDEX TABLE CONCURRENTLY big', 'VACUUM FULL big')
{
	my %before = map { $_->name => $c->ask($_, $FILE) } @readers;

	sql("SET temp_file_limit = '1GB'; $statement");
	$c->comes_to_be($_, "SELECT ($FILE) <> " . $before{ $_->name }, 't', "so has $statement on " . $_->name) for @readers;
}

done_testing();
