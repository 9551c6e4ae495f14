# On a machine with two majors, the command of the newer one serves a server of the older one.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $older = '/usr/lib/postgresql/15';

plan skip_all => 'it needs a newer major beside 15; make check-newest runs it'
  if QuorumCluster::major() == 15 || !-x "$older/bin/postgres";

my $node = PostgreSQL::Test::Cluster->new('older', install_path => $older);
my $files = PostgreSQL::Test::Utils::tempdir_short;

sub command
{
	IPC::Run::run([ 'pg_quorum', @_ ], '<', \undef, '>&', \my $output);
	return ($? >> 8) . ": $output";
}

$node->init(allows_streaming => 1, has_archiving => 1);
$node->start;
$node->safe_psql('postgres', 'CREATE DATABASE restored; CREATE TABLE t AS SELECT 1 AS n');

like(command('-d', $node->connstr('postgres'), 'backup', "$files/base"), qr/^0: /, 'backup');

system_or_bail("$older/bin/pg_dump", '-Fc', '-f', "$files/dump", $node->connstr('postgres'));
like(command('-d', $node->connstr('restored'), 'restore', "$files/dump"), qr/^0: /, 'restore');
is(($node->psql('restored', 'TABLE t'))[1], 1, '... with the rows');

my $time = $node->safe_psql('postgres', 'SELECT pg_sleep(1.1); SELECT now()') =~ s/\n//r;
my $last = $node->safe_psql('postgres', 'DELETE FROM t; SELECT pg_walfile_name(pg_switch_wal())');

$node->poll_query_until('postgres', "SELECT last_archived_wal >= '$last' FROM pg_stat_archiver")
	or die 'the WAL is not archived';
append_to_file("$files/base/postgresql.auto.conf", sprintf "restore_command = 'cp %s/%%f %%p'\n",
	$node->archive_dir) if -d "$files/base";
like(command('recover', "$files/base", $time), qr/^0: .*Recovery will end/s, 'recover');

mkdir "$files/unknown";
append_to_file("$files/unknown/$_", "12345\n") for qw(PG_VERSION backup_label);
like(command('recover', "$files/unknown", $time), qr/^64: .*programs of PostgreSQL 12345/,
	'a major that is not installed is named');

done_testing();
