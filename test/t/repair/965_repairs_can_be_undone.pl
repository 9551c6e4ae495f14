# A member keeps the rows that a repair removes or changes, and an administrator can put them back.
# If they do not fit, only an administrator may give them up.
#
# Set-up: replicate_ddl = off, to make a member differ.
# Set-up: quorum.auto_repair_delay, quorum.auto_repair_interval and quorum.schema_check_interval, so
# that repairs are due quickly.
# Set-up: quorum.max_kept_rows_size and quorum.kept_rows_retention, which are the subject.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: quorum.auto_repair, which is off while an administrator repairs.
use strict;
use warnings;

use Healing;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1,
	conf => "quorum.auto_repair_delay = 1\nquorum.auto_repair_interval = 0\n"
	  . "quorum.schema_check_interval = 1\nquorum.max_log_size = '16MB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

$c->ddl(q~
	CREATE ROLE owner;
	CREATE ROLE admin IN ROLE quorum_admin;
	CREATE ROLE auditor IN ROLE pg_read_all_data;
	CREATE ROLE nobody;
	GRANT CREATE ON SCHEMA public TO owner;
	SET ROLE owner;
	CREATE TYPE mood AS ENUM ('good', 'bad');
	CREATE TYPE pair AS (a int, b text);
	CREATE TABLE kinds (id int PRIMARY KEY, gone int, "it's ""odd""" text, j json, jb jsonb,
		a int[], f float8, iv interval, at timestamptz, m mood, p pair, rel regclass, b bytea);
	ALTER TABLE kinds DROP gone;
	INSERT INTO kinds (id, m, p) SELECT i, 'good', (i, 'x')::pair FROM generate_series(1, 100) i;
	CREATE FUNCTION trap(mood) RETURNS text LANGUAGE plpgsql AS $$BEGIN RAISE 'cast'; END$$;
	CREATE FUNCTION trap(text) RETURNS kinds LANGUAGE plpgsql AS $$BEGIN RAISE 'cast'; END$$;
	CREATE CAST (mood AS text) WITH FUNCTION trap(mood) AS IMPLICIT;
	CREATE CAST (text AS kinds) WITH FUNCTION trap(text) AS IMPLICIT;
	CREATE TABLE keyless (v int, note text) PARTITION BY LIST (v);
	CREATE TABLE keyless_rest PARTITION OF keyless DEFAULT;
	INSERT INTO keyless VALUES (1, NULL), (1, NULL), (2, 'mine'), (NULL, NULL);
	CREATE TABLE big (id int PRIMARY KEY, v int, body text);
	ALTER TABLE big ALTER body SET STORAGE EXTERNAL;
	INSERT INTO big SELECT i, 0, CASE i WHEN 1 THEN repeat('x', 5000) END
	FROM generate_series(1, 1000) i;
	CREATE VIEW report AS SELECT 1;
	RESET ROLE~);

sub on_n3 { return $n3->safe_psql($db, $_[0]); }

sub kept
{
	my ($table, $value) = @_;

	return on_n3("SELECT string_agg($value, ' ' ORDER BY $value) FROM quorum.kept_rows
		WHERE table_name = 'public.$table'");
}

sub mark
{
	$n1->safe_psql($db, 'SET client_min_messages = error; SELECT count(*) FROM quorum.verify()');
}

# Runs the code, and returns how the next repair of n3 has ended.
sub repair_by
{
	$c->settle;
	my $after = last_repair($c, $n1);

	$_[0]->();
	return next_repair($c, $n3, $after);
}

sub damage { $c->behind_the_back($n3, $_[0]); mark(); }

# Overwrites the first page of each relation with that byte.
sub spoil
{
	my (%byte_of) = @_;
	my %path = map { $_ => on_n3("SELECT pg_relation_filepath($_)") } keys %byte_of;

	$c->settle;
	$n3->stop;
	for (keys %path)
	{
		open my $file, '+<:raw', $n3->data_dir . "/$path{$_}" or die "$path{$_}: $!";
		print $file $byte_of{$_} x 8192;
		close $file;
	}
	$c->restart($n3);
	$c->settle;
}

# ---------- the copy of one table ----------

my $odd_rows = 'SELECT kinds, j::text, jb IS NULL, p IS DISTINCT FROM NULL FROM kinds
	WHERE id IN (7, 101, 102) ORDER BY id';
my $before;

like(repair_by(sub {
	$c->behind_the_back($n3, q~UPDATE kinds SET m = 'bad' WHERE id = 7;
		DELETE FROM kinds WHERE id = 8;
		INSERT INTO kinds VALUES (101, E'a "b", \\\\ (c)\n', '{"k":  1, "k": 2}', 'null',
			'[0:1]={1,NULL}', 0.1::float8 + 0.2, '-1 day +2 h', '2027-01-02 03:04:05.678+01', 'bad',
			(NULL, NULL), 'big', '\x00ff');
		INSERT INTO kinds (id, "it's ""odd""", jb) VALUES (102, '', '"text"')~);
	$before = on_n3($odd_rows);
	mark();
}), qr/^table\|repaired/, 'a member repairs a table');
is(kept('kinds', q(old_row ->> 'id')), '101 102 7', 'and keeps just the rows that it has replaced');
$c->comes_to_be($n1, 'SELECT node_name, kept_rows, kept_in FROM quorum.repairs', "n3|3|{$db}",
	'quorum.repairs says where they are, on another member too');
is(on_n3('SELECT count(*) FROM quorum.repairs JOIN quorum.kept_rows USING (source)
	WHERE removed BETWEEN started AND ended'), 3, 'and their time leads to the repair');

on_n3(q(SET DateStyle = German; SET IntervalStyle = sql_standard; BEGIN;
	DELETE FROM kinds WHERE id = 7;
	INSERT INTO kinds SELECT r.* FROM quorum.kept_rows, quorum.kept_record(NULL::kinds, old_row) r;
	COMMIT));
$c->settle;
is($n1->safe_psql($db, $odd_rows), $before, 'plain SQL puts them back exactly, on all members');
$c->fails_with($n3, q(SELECT quorum.kept_record(1, '{}')), '42804', qr/not the row type/,
	'kept_record() needs a row type');

# ---------- rights ----------

sub seen_by
{
	my ($role, $from) = @_;
	my ($state, $count) = $c->try_sql($n3,
		"SET ROLE $role; SELECT count(*) FROM " . ($from // 'quorum.kept_rows'));

	return $state || $count;
}

is(seen_by('nobody'), '42501', 'an ordinary role may not read kept rows');
is(seen_by('admin'), 0, 'an administrator sees none of a table that it may not read');
$c->ddl('GRANT SELECT ON kinds TO admin');
is(seen_by($_), 3, "$_ sees those of a table that it may read") for qw(admin auditor);
$c->ddl('ALTER TABLE kinds ENABLE ROW LEVEL SECURITY');
is(seen_by($_), 0, "$_ sees none that a policy could hide") for qw(admin auditor);
is(seen_by('auditor', $_), 0, "nor does it in $_")
  for 'quorum._kept_row', 'pg_catalog.pg_quorum__kept_row';
$c->ddl('ALTER TABLE kinds RENAME TO hidden; CREATE TABLE kinds (); GRANT ALL ON kinds TO admin');
is(seen_by('admin'), 0, 'a new table of that name gives no right');
$c->ddl('DROP TABLE kinds, hidden CASCADE');
is(seen_by('auditor'), 0, 'nor does the loss of the table and its policies');
$c->fails_with($n3, 'SET ROLE auditor; SELECT quorum.discard_kept_rows()', '42501', undef,
	'only an administrator discards rows');

# ---------- rows that do not fit ----------

set_on($c, $n3, 'quorum.max_kept_rows_size' => '8kB');
like(repair_by(sub { damage('UPDATE big SET v = 1 WHERE id > 500') }),
	qr/^table\|failed.*the 500 rows of public.big .* do not fit/,
	'a repair without room is refused');
obstacle_is($c, $n3, qr/a repair of public.big would remove do not fit/, 'and waits for a person');
is(on_n3('SELECT sum(v), (SELECT count(*) FROM quorum._kept_row) FROM big'), '500|3',
	'the member has its rows, and those of the earlier repair');
like(repair_by(sub { set_on($c, $n3, 'quorum.max_kept_rows_size' => '1MB') }),
	qr/^table\|repaired/, 'it goes on when there is room');
is(kept('big', q(old_row ->> 'v')), join(' ', (1) x 500), 'and keeps all rows');
is(on_n3(q(SET ROLE admin; SELECT quorum.discard_kept_rows('2000-01-01'))), 0,
	'discard_kept_rows() spares later rows');
is(on_n3('SET ROLE admin; SELECT quorum.discard_kept_rows()'), 503, 'or deletes all');

set_on($c, $n3, 'quorum.max_kept_rows_size' => '8kB');
like(repair_by(sub {
	set_on($c, $n3, 'quorum.auto_repair' => 'off');
	$c->only_on($n3, 'DROP VIEW report');
	$c->behind_the_back($n3, 'UPDATE big SET v = 2 WHERE id > 500');
	set_on($c, $n3, 'quorum.auto_repair' => 'on');
}), qr/^rebuild\|failed.*the 500 rows of public.big .* do not fit/, 'so is a rebuild');
obstacle_is($c, $n3, qr/a rebuild would remove do not fit/, 'which waits, too');
is(on_n3('SELECT sum(v), (SELECT count(*) FROM quorum._kept_row) FROM big'), '1000|0',
	'and has changed nothing');

set_on($c, $n3, 'quorum.auto_repair' => 'off');
obstacle_is($c, $n3, qr/quorum.auto_repair is off/, 'no automatic repair is running');
like(repair_by(sub { on_n3('SELECT quorum.rebuild()') }),
	qr/^rebuild\|repaired.*it has lost \d+ rows of public.big that did not fit/,
	'an administrator can give the rows up');
is(on_n3('SELECT count(*) BETWEEN 10 AND 100, sum(pg_column_size(old_row)) < 8192
	FROM quorum.kept_rows'), 't|t', 'of which as many are kept as fit');
$c->behind_the_back($n3, 'UPDATE big SET v = 3 WHERE id > 998');
like(($c->try_sql($n1, q(SELECT quorum.resync_table('big', 'n2', 'n3'))))[2],
	qr/2 rows deleted.*it has lost 2 rows of public.big/, 'also by resync_table()');

# ---------- expiry ----------

set_on($c, $n3, 'quorum.max_kept_rows_size' => '1GB', 'quorum.kept_rows_retention' => '1s');

# Each reload makes the chore due.
ok(QuorumCluster::poll(sub { $n3->reload; on_n3('SELECT count(*) FROM quorum._kept_row') == 0 }),
	'old rows are deleted');
set_on($c, $n3, 'quorum.kept_rows_retention' => '7d');

# ---------- damaged files ----------

my $toast = q((SELECT reltoastrelid FROM pg_class WHERE oid = 'big'::regclass));

spoil($toast => "\0");
on_n3(q(SELECT quorum.resync_table('big', 'n1')));
is(on_n3('SELECT length(body) FROM big WHERE id = 1'), 5000, 'a lost TOAST value is repaired');
is(on_n3('SELECT old_row, unreadable FROM quorum.kept_rows'),
	'{"v": "0", "id": "1", "body": null}|{body}', 'and the rest of its row is kept');

$c->behind_the_back($n3, 'UPDATE big SET v = 4 WHERE id = 1000;
	INSERT INTO keyless VALUES (1), (3)');
$c->only_on($n3, q(UPDATE pg_attribute SET attname = 'extra'
	WHERE attname = 'note' AND attrelid IN ('keyless'::regclass, 'keyless_rest'::regclass)));
spoil(q('big') => "\xff", q('big_pkey') => "\xff");

# The rebuild is interrupted twice: with the rows kept, and with the tables half dropped.
$c->hold_at($n3, $_) for 'rebuild-saving', 'rebuild-dropping';
like(repair_by(sub {
	my $session = $c->session($n3);

	$session->query_until(qr/begun/, "\\echo begun\nSELECT quorum.rebuild('n1');\n");
	$c->wait_held_at($n3, 'rebuild-saving');
	is(on_n3('SELECT count(*) FROM quorum.kept_rows'), 1, 'rows are shown only once they are gone');
	for my $point ('rebuild-saving', 'rebuild-dropping')
	{
		$c->wait_held_at($n3, $point);
		$c->kill9($n3);
		$c->release_at($n3, $point);
		$c->restart($n3);
	}
	eval { $session->quit };
}), qr/^rebuild\|repaired/, 'a member with an unreadable page and index is rebuilt');
is(kept('big', q(old_row ->> 'id')), '1 1000',
	'it has kept the readable row that differed, once, beside that of the earlier repair');
is(kept('keyless_rest', q(concat(old_row ->> 'v', old_row ->> 'extra'))), '1 2mine 3',
	'and of a table without a key, the surplus rows and those with a value in a surplus column');

# ---------- large objects ----------

my $objects = q(SELECT string_agg(md5(lo_get(oid)), ' ' ORDER BY oid) FROM pg_largeobject_metadata);

$c->ddl(q(SELECT lo_from_bytea(id, convert_to(repeat('a', 5000), 'UTF8'))
	FROM generate_series(4712, 4713) id; SELECT lo_from_bytea(4711, 'precious')));
on_n3('SELECT quorum.discard_kept_rows()');
set_on($c, $n3, 'quorum.max_kept_rows_size' => 0);
like(repair_by(sub {
	$c->copies_confirmed;
	$c->only_on($_, q(DELETE FROM pg_largeobject WHERE loid = 4712)) for $n1, $n2;
	my $file = file_of($c, $n3, 'pg_largeobject');

	$n3->stop;
	PostgreSQL::Test::Utils::system_or_bail($^X, '-pi', '-e', 's/precious/previous/', $file);
	$c->restart($n3);
	$c->settle;
	$before = on_n3($objects);
	mark();
	set_on($c, $n3, 'quorum.auto_repair' => 'on');
}), qr/^rebuild\|failed.*the 4 rows of pg_largeobject .* do not fit/,
	'a rebuild waits if the pages of large objects do not fit');
like(repair_by(sub { set_on($c, $n3, 'quorum.max_kept_rows_size' => '1GB') }),
	qr/^rebuild\|repaired/, 'and goes on when they do');
is(on_n3(q(SELECT string_agg(loid || '/' || pageno, ' ' ORDER BY loid, pageno)
	FROM quorum.kept_rows, quorum.kept_record(NULL::pg_largeobject, old_row))),
	'4711/0 4712/0 4712/1 4712/2', 'it keeps just the pages that it has replaced');
is(seen_by('admin'), 0, 'which only a role may read that can read everything');
on_n3(q(SELECT lo_put(loid, pageno * 2048::bigint, data)
	FROM quorum.kept_rows, quorum.kept_record(NULL::pg_largeobject, old_row)
	WHERE table_name = 'pg_largeobject'));
$c->settle;
is($n1->safe_psql($db, $objects), $before, 'lo_put() puts them back, on all members');
set_on($c, $n3, 'quorum.auto_repair' => 'off');

# ---------- a catch-up ----------

on_n3('SELECT quorum.discard_kept_rows()');
damage('UPDATE big SET v = 5 WHERE id = 5');
$c->settle;
$c->leave_behind($n3, sub { $n1->safe_psql($db, 'DELETE FROM keyless') });
$c->restart($n3);
$c->settle;
is(on_n3(q(SELECT table_name, old_row ->> 'v' FROM quorum.kept_rows)), 'public.big|5',
	'a catch-up keeps the rows of a marked table, and none that the log has deleted');
$c->tables_equal([qw(big keyless)], 'the members are equal');

done_testing();
