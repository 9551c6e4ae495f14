# A database needs things of each member's machine: a locale, a tablespace, and disk space, which a drop gives back.
#
# Set-up: replicate_ddl = off, to give the members an outdated version of a collation.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Each server looks for locales in its own data directory first.
$ENV{LOCPATH} = '.';

my $c = QuorumCluster->new(databases => 'all', wait_points => 1)->ready_made;
my ($writer, $reader, $other) = ($c->writer, $c->others($c->writer));

sub run { $writer->safe_psql('postgres', $_) for @_; }
sub install_locale { system_or_bail('cp', '-r', '/usr/lib/locale/C.utf8', $_[0]->data_dir . '/xx_XX.utf8'); }

# The files of that database which exist, or which a process of the member holds open.
sub files_left
{
	my ($node, $oid) = @_;
	my $data = $node->data_dir;

	return glob("$data/base/$oid/* $data/pg_tblspc/*/*/$oid/*"), grep { m{^\Q$data\E/.*/$oid/} } map { readlink($_) // () } map { glob "/proc/$_/fd/*" } $c->pids($node);
}

sub space_comes_back
{
	my ($oid, $what, @nodes) = @_;

	QuorumCluster::poll(sub { !map { files_left($_, $oid) } @nodes });
	is(join(' ', map { files_left($_, $oid) } @nodes), '', $what);
}

sub make_database
{
	my ($name, $options) = @_;

	run("CREATE DATABASE $name $options");
	$c->in($name)->ddl('CREATE TABLE t AS SELECT generate_series(1, 1000) AS n');
	return $writer->safe_psql($name, 'SELECT oid FROM pg_database WHERE datname = current_database()');
}

# --- disk space ---

$_->safe_psql('postgres', "SET allow_in_place_tablespaces = on;\nCREATE TABLESPACE fast LOCATION ''") for $c->nodes;
my $oid = make_database('big', '');
$c->in('big')->ddl('CREATE TABLE apart TABLESPACE fast AS SELECT 1 AS n');

# A process that needs buffers writes those of other databases, and keeps their files open.
run('CREATE TABLE filler (n int, t text) WITH (fillfactor = 10)', q(INSERT INTO filler SELECT n, repeat('x', 500) FROM generate_series(1, 5000) n));
$c->settle;
ok(files_left($_, $oid), 'a database has files on ' . $_->name) for $c->nodes;
$other->stop;
run('DROP DATABASE big');
space_comes_back($oid, 'a drop frees them in all tablespaces', $writer, $reader);
$other->start;
space_comes_back($oid, 'also on a member that was down', $other);

$oid = make_database('stuck', '');
$c->hold_at($reader, 'archiving');
$c->wait_held_at($reader, 'archiving');
run('DROP DATABASE stuck');
$c->settle;
$c->fail_apply($reader, 'filler');
run('INSERT INTO filler VALUES (0)');
$c->comes_to_be($reader, q(SELECT detail LIKE '%stopped at entry%' FROM quorum.status), 't', 'a member stops applying just after a drop');
$c->release_at($reader, 'archiving');
space_comes_back($oid, 'and frees the files all the same', $reader);
$c->fail_apply($reader, '');
$c->settle;

# --- a tablespace ---

is(($c->try_sql($other, 'DROP TABLESPACE fast'))[2], '', 'nothing is left in the tablespace');
make_database('placed', 'TABLESPACE fast');
$c->ddl('CREATE DATABASE copied TEMPLATE placed');
is(join(' ', map { $_->safe_psql('copied', q(SELECT split_part(pg_relation_filepath('t'), '/', 1), count(*) FROM t)) } $writer, $reader, $other),
	'pg_tblspc|1000 pg_tblspc|1000 base|1000', 'a member without the tablespace keeps a database and its copy in the default one');

for my $node ($writer, $reader)
{
	$c->hold_at($node, 'archiving');
	$c->wait_held_at($node, 'archiving');
}
$c->ddl('DROP DATABASE placed; DROP DATABASE copied');
for my $node ($writer, $reader)
{
	is(($c->try_sql($node, 'DROP TABLESPACE fast'))[2], '', 'a tablespace can be dropped right after its databases on ' . $node->name);
	$c->release_at($node, 'archiving');
}

# --- the version of a collation ---

SKIP:
{
	skip 'a server has no ICU', 3 unless $c->has_icu;
	my $file = q(SELECT pg_relation_filenode('word_w'));

	run(q(CREATE DATABASE german TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER icu ICU_LOCALE 'de'));
	$c->in('german')->ddl('CREATE TABLE word (w text); CREATE INDEX word_w ON word (w)');
	my $before = $reader->safe_psql('german', $file);

	$c->only_on($_, q(UPDATE pg_database SET datcollversion = 'old' WHERE datname = 'german')) for $writer, $reader;
	run('ALTER DATABASE german REFRESH COLLATION VERSION');
	$c->comes_to_be($reader, q(SELECT datcollversion = pg_database_collation_actual_version(oid) FROM pg_database WHERE datname = 'german'),
		't', 'a refresh from another database reaches a reader');
	isnt($reader->safe_psql('german', $file), $before, 'which has rebuilt its index');
	like(($c->try_sql($writer, 'BEGIN; ALTER DATABASE german RENAME TO deutsch; ALTER DATABASE deutsch REFRESH COLLATION VERSION; COMMIT'))[2],
		qr/WARNING: .*will not repeat this statement/, 'after a rename in its transaction, the refresh says that it is local');
}

# --- a locale ---

SKIP:
{
	skip "needs glibc's locale C.utf8", 4 unless -d '/usr/lib/locale/C.utf8';
	my $create = q(CREATE DATABASE rare TEMPLATE template0 ENCODING 'UTF8' LOCALE 'xx_XX.utf8');

	install_locale($_) for $writer, $other;
	$c->fails_with($writer, $create, '42809', qr/xx_XX.*Member "${\ $reader->name}"/s, 'a locale that a member lacks is refused');

	$reader->stop;
	run($create);
	$writer->safe_psql('rare', 'CREATE TABLE t AS SELECT 1 AS n');
	$reader->start;
	$c->comes_to_be($reader, q(SELECT detail LIKE '%xx_XX%' FROM quorum.status), 't', 'a member that was down stops, and names the locale');
	is($reader->safe_psql('postgres', 'SELECT count(*) FROM filler'), 5001, 'it keeps what it has');
	install_locale($reader);
	$reader->restart;
	$c->in('rare')->comes_to_be($reader, 'TABLE t', 1, 'and goes on when the locale is installed');
}
$c->databases_equal('the members are equal');

done_testing();
