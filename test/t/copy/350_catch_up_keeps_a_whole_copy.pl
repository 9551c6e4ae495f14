# Two data members and a witness. The one that catches up is needed for a majority, or its
# source is lost on the way: it always has a whole copy, and gets going by itself.
#
# Set-up: quorum.member_kind, for the witness.
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: max_prepared_transactions, for one that holds a table at the source.
# Set-up: quorum.debug_apply_hold, for commits that a member knows of and has not applied.
use strict;
use warnings;

use Links;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, faults => 1, conf => "quorum.max_log_size = '16MB'\nmax_prepared_transactions = 2\n");
my $witness = $c->add_node(conf => "quorum.member_kind = witness\n");
my $links = Links->new($c);
my ($source, $late) = $c->found->nodes;
my $saved = $late->data_dir . '/pg_quorum/saved_copy';

sub miss
{
	my ($sql) = @_;

	$c->settle;
	$c->leave_behind($late, sub { $source->safe_psql($db, $sql) });
	$c->wait_until('the source leads', sub { $c->wait_for_leader == $source });
}

sub lose_source_at
{
	my ($point, $pattern) = @_;

	$c->hold_at($late, $point, $pattern);
	$c->restart($late);
	$c->wait_held_at($late, $point);
	$c->kill9($source);
}

sub takes_writes
{
	my ($what) = @_;

	$c->comes_to_be($late, q(UPDATE item SET note = 'new' WHERE id = 1 RETURNING note), 'new', "$what: it takes writes") or die;
}

$c->ddl(q(CREATE TABLE item (id serial PRIMARY KEY, note text); INSERT INTO item (note) SELECT 'old' FROM generate_series(1, 100);
	CREATE TABLE month (n int PRIMARY KEY) PARTITION BY LIST (n); CREATE TABLE month_1 PARTITION OF month FOR VALUES IN (1);
	INSERT INTO month VALUES (1); SELECT lo_from_bytea(4711, 'large')));

# Its functions fail on the member that catches up.
$c->ddl(q(CREATE FUNCTION moody(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
	CREATE TABLE stock (n int PRIMARY KEY); CREATE INDEX by_row ON stock (moody(n)); CREATE INDEX by_constant ON stock (n) WHERE n > moody(2);
	CREATE UNIQUE INDEX sound ON stock (abs(n)) WHERE n < 3));

# --- the disk is full at first; then the source is lost when the tables have been emptied, and the member crashes ---

miss(q(INSERT INTO stock VALUES (1), (2), (3);
	CREATE OR REPLACE FUNCTION moody(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		'BEGIN RETURN $1 / ($1 <> 2 OR current_setting(''quorum.node_name'') <> ''n2'')::int; END';
	CREATE TABLE first AS SELECT 1 AS id; ALTER TABLE month DETACH PARTITION month_1; ALTER TABLE month_1 RENAME TO january;
	COMMENT ON TABLE first IS 'last'; DELETE FROM item WHERE id = 100));
$c->hold_at($late, 'catch-up-saving');
$c->hold_at($late, 'statement-applied', '*COMMENT*');
$c->restart($late);
$c->wait_held_at($late, 'catch-up-saving');
$c->fault($late, 'full');
$c->release_at($late, 'catch-up-saving');
$c->comes_to_be($late, q(SELECT detail ~ 'could not write file "pg_quorum/saved_copy.new": No space.*keeps its rows' FROM quorum.status), 't',
	'the status says that the copy does not fit');
$c->hold_at($late, 'tablesync-attempt');
$c->wait_held_at($late, 'tablesync-attempt');
like(slurp_file($late->logfile), qr/HINT: +Make room for one more copy/, 'and the log what to do');
is_deeply([ glob "$saved*" ], [], 'the part that was written is removed');
$c->no_fault($late, 'full');
$c->release_at($late, 'tablesync-attempt');
$c->wait_held_at($late, 'statement-applied');
$c->kill9($source);
$c->kill9($late);
$c->release_at($late, 'statement-applied');
$c->restart($late);
takes_writes('after the copy');
is($c->ask($late, q(SELECT count(*), (TABLE first), (TABLE january), encode(lo_get(4711), 'escape'), nextval('item_id_seq') > 100 FROM item)),
	'99|1|1|large|t', 'it has rows, a detached partition, large objects and sequences');
ok(!-e $saved, 'the saved copy is removed');
is($c->ask($late, q(SELECT string_agg(indexrelid::regclass || ' ' || indisvalid, ', ' ORDER BY indexrelid) FROM pg_index
	WHERE indrelid = 'stock'::regclass AND indislive AND indisready)), 'stock_pkey true, by_row false, by_constant false, sound true',
	'indexes whose function fails are invalid, and no others');
like(slurp_file($late->logfile), qr/WARNING: +index "by_row" is marked invalid on this member: division by zero/, 'the log says why');
is($late->safe_psql($db, 'SET enable_seqscan = off; SELECT n FROM stock WHERE abs(n) = 2 AND n < 3 UNION ALL SELECT n FROM stock WHERE n = 3'), "2\n3",
	'the valid ones find the rows');
$c->restart($source);
$c->settle;
$c->ddl('DROP TABLE stock');

# --- the source is lost during the copy ---

# The witness archives transaction statuses, beyond what it may drop, just while it considers its log.
$c->settle;
$c->hold_at($witness, 'archiving');
$source->safe_psql($db, 'UPDATE item SET note = note WHERE id = 1');
my $applied = $c->settle;
$c->wait_until('the witness knows how far the others are',
	sub { $c->ask($witness, "SELECT min(applied_index) >= $applied FROM quorum.members") eq 't' });
miss('CREATE TABLE second AS SELECT 2 AS id; DELETE FROM item WHERE id = 99');
$c->wait_held_at($witness, 'archiving');
$c->hold_at($witness, $_) for qw(archive-wanted archived);
$c->wait_held_at($witness, 'archive-wanted');
$c->release_at($witness, 'archiving');
$c->wait_held_at($witness, 'archived');
$c->release_at($witness, $_) for qw(archive-wanted archived);
$c->wait_until('the source leads', sub { $c->wait_for_leader == $source });
lose_source_at('catch-up-saving');
is($c->ask($late, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM item'), 99, 'the old rows are there during the copy');
$c->release_at($late, 'catch-up-saving');
takes_writes('during the copy');
is($c->ask($late, 'SELECT count(*), (TABLE second) FROM item'), '98|2', "it has the rest from the witness's log");
$c->restart($source);

# --- a prepared transaction holds a table, and its end needs this member ---

miss(q(DROP TABLE second; BEGIN; ALTER TABLE item ADD more int DEFAULT 7; TRUNCATE first; PREPARE TRANSACTION 'open'));
$witness->stop;
$c->hold_at($late, 'statement-applied');
$c->restart($late);
$c->wait_held_at($late, 'statement-applied');

# Its saved copy is damaged, too.
$c->kill9($late);
my $bytes = slurp_file($saved);
ok($bytes =~ s/\x00\x05old/\x00\x05odd/, 'the copy was made past the prepared transaction');
unlink $saved;
append_to_file($saved, $bytes);
$c->release_at($late, 'statement-applied');
$c->restart($late);
$c->comes_to_be($_, 'SELECT gid FROM pg_prepared_xacts', 'open', 'it is prepared on ' . $_->name) for $late, $source;
$late->safe_psql($db, q(COMMIT PREPARED 'open'));
$c->settle;
is($c->ask($_, q(SELECT min(more), max(note), (TABLE first) FROM item)), '7|old|', 'and is committed on ' . $_->name) for $late, $source;
$c->tables_equal('item', 'a damaged copy is not loaded');

# --- the same with changes of an unlogged table, which only the native transaction has ---

$c->restart($witness);
$c->ddl('CREATE UNLOGGED TABLE own (gid text)');
miss(q(BEGIN; INSERT INTO own VALUES ('early'); TRUNCATE january; INSERT INTO january VALUES (2); PREPARE TRANSACTION 'early';
	BEGIN; INSERT INTO own VALUES ('late'); ALTER TABLE item ALTER more TYPE bigint USING 8, ALTER id TYPE bigint;
		ALTER SEQUENCE item_id_seq AS bigint; PREPARE TRANSACTION 'late'));
my $reader = $source->background_psql($db, on_error_stop => 0);
is($reader->query(q(SET application_name = 'pg_quorum table sync'; SET lock_timeout = '30s'; BEGIN; TABLE january)), 1, 'a table sync reads past it');
$source->safe_psql($db, q(COMMIT PREPARED 'early'));
is($c->ask($source, q(SELECT count(*), (TABLE january) FROM pg_stat_activity WHERE query ~ '^TABLE january')), '0|2', 'and is ended before the commit');
$reader->quit;
$witness->stop;
$c->restart($late);
$c->comes_to_be($late, 'SELECT gid FROM pg_prepared_xacts', 'late', 'the member that is needed for the decision catches up');
$late->safe_psql($db, q(COMMIT PREPARED 'late'));
$c->settle;
is($c->ask($late, 'SELECT min(more), (TABLE january) FROM item'), '8|2', 'it has the replicated changes');
is($c->ask($source, 'TABLE own ORDER BY 1'), "early\nlate", 'and the source has the others');

# --- all others are lost during the copy, and a learner's log has gone ahead of its tables ---

$c->restart($witness);
$c->settle;
$c->ddl(q(SELECT quorum.alter_member('n2', kind => 'read_only')));
$c->hold_at($late, 'catch-up-saving');
$c->leave_behind($late, sub { $source->safe_psql($db, 'DROP TABLE item') }, sub {
	$c->settle;
	$c->hold_apply($late, 'on');
	$source->safe_psql($db, 'BEGIN; UPDATE item SET more = more + 1; COMMIT;' x 20);
	$c->wait_until('it knows of those commits', sub { $c->ask($late, 'SELECT commit_index >= applied_index + 20 FROM quorum.status') eq 't' });
	$links->where('refuse', sub { grep { $_ == $late } @_ });
});
$links->mend;
$c->wait_held_at($late, 'catch-up-saving');
$c->kill9($source);
$witness->stop('immediate');
$c->release_at($late, 'catch-up-saving');
chmod 0400, $late->data_dir . '/pg_quorum/log/meta' or die;
$c->wait_until('forcing it fails', sub { ($c->try_sql($late, 'SELECT quorum.force_new_cluster()'))[2] =~ /the log could not be changed/ });
chmod 0600, $late->data_dir . '/pg_quorum/log/meta';
ok(-e $late->data_dir . '/pg_quorum/tablesync', 'a failed force_new_cluster() leaves the mark of the table sync');
$c->comes_to_be($late, 'SELECT quorum.force_new_cluster() IS NOT NULL', 't', 'it can be forced to go on with its old rows');
$c->hold_apply($late, 'off');
takes_writes('alone');
is($c->ask($late, 'SELECT max(more), bool_and(applied_index <= last_index) FROM item, quorum.status'), '8|t', 'and without what it had not applied');
$links->stop;

done_testing();
