# Three containers with the same variables and init scripts give one cluster, in which the scripts have run once.
#
# A container is a process here: the entry point of contrib/container, with folders and ports of this test.
use strict;
use warnings;

use File::Path qw(make_path rmtree);
use IO::Compress::Gzip qw(gzip);
use IPC::Run;
use POSIX qw(WNOHANG);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my @ports = map { PostgreSQL::Test::Cluster::get_free_port() } 0 .. 2;
my @peers = map { '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 0 .. 2;
my %pid;

make_path("$dir/run/secrets", "$dir/docker-entrypoint-initdb.d", "$dir/1/data/lost+found");
append_to_file("$dir/entrypoint.sh",
	slurp_file("$ENV{PGQ_TEST_DIR}/../contrib/container/entrypoint.sh") =~ s{^(\w+)=/}{$1=$dir/}mgr);
append_to_file("$dir/run/secrets/quorum", "correct horse battery staple\n");
chmod 0600, "$dir/run/secrets/quorum";
append_to_file("$dir/password", "open sesame\n");
@ENV{qw(POSTGRES_USER POSTGRES_DB POSTGRES_PASSWORD_FILE POSTGRES_INITDB_ARGS PGPASSWORD)} =
  ('owner', "Ann's shop", "$dir/password", "--no-sync --encoding='UTF8'", 'open sesame');

sub script { return "$dir/docker-entrypoint-initdb.d/$_[0]"; }
sub log_of { return "$PostgreSQL::Test::Utils::log_path/391_init_scripts_$_[0].log"; }

sub start
{
	my ($i, @more) = @_;

	return if $pid{$i} = fork // die "fork: $!";
	$ENV{PGDATA} = "$dir/$i/data";
	$SIG{INT} = 'DEFAULT';
	open STDOUT, '>>', log_of($i) and open STDERR, '>&', \*STDOUT or die "log: $!";
	exec 'bash', "$dir/entrypoint.sh", 'postgres', map { ('-c', $_) } "port=$ports[$i]", "unix_socket_directories=$sockets",
	  'listen_addresses=127.0.0.1', 'quorum.listen_address=127.0.0.1', 'quorum.http_address=', "quorum.address=$peers[$i]",
	  'quorum.peers=' . join(', ', @peers), 'quorum.lease_timeout=2s', 'shared_buffers=16MB', 'fsync=off', @more, $ENV{ONE_MORE_SETTING} // ();
}

sub exit_status
{
	my ($i) = @_;

	QuorumCluster::poll(sub { waitpid($pid{$i}, WNOHANG) }, 3 * $QuorumCluster::PATIENCE_S) or die "container $i does not end";
	delete $pid{$i};
	return $?;
}

sub stop { kill 'INT', $pid{ $_[0] }; return exit_status($_[0]); }

END { local $?; stop($_) for keys %pid; }

sub sql
{
	my ($i, $sql, $host) = @_;

	IPC::Run::run([ qw(psql -XAtqw -U owner -h), $host // '127.0.0.1', '-p', $ports[$i], '-d', $ENV{POSTGRES_DB}, '-c', $sql ], '>&', \my $output);
	return $output =~ s/\n$//r;
}

sub comes_to_be
{
	my ($i, $sql, $wanted, $what, $host) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = sql($i, $sql, $host)) eq $wanted }, 180, 500_000);
	is($got, $wanted, $what) or die "see " . log_of($i);
}

sub is_refused
{
	my ($pattern, $what, %variables) = @_;
	local @ENV{ keys %variables } = values %variables;
	my $offset = -s log_of(0);

	start(0);
	like(exit_status(0) ? slurp_file(log_of(0), $offset) : 'success', $pattern, $what);
}

append_to_file(script('1.sql'), q(CREATE EXTENSION pg_quorum; CREATE ROLE clerk;
	CREATE TABLE item (id serial PRIMARY KEY, name text, added quorum.hlc DEFAULT quorum.hlc_now());
	INSERT INTO item (name) VALUES ('sql');));
gzip(\q(INSERT INTO item (name) VALUES ('gz')), script('2.sql.gz'));
append_to_file(script('3.sh'), q("${psql[@]}" -c "INSERT INTO item (name) VALUES ('sourced$UNSET')"));
append_to_file(script('4.sql'), 'SELECT 1 / 0');
append_to_file(script('5.sh'), qq(#!/bin/sh\necho ran >>$dir/runs\n)
	  . q(psql -U "$POSTGRES_USER" -d "$POSTGRES_DB" -c "INSERT INTO item (name) VALUES ('run')"));
chmod 0755, script('5.sh');
append_to_file(script('README'), 'not a script');

start(2);
comes_to_be(2, q(SELECT detail ~ 'does not answer' FROM quorum.status), 't', 'a container waits for its peers', $sockets);
stop(2);
ok(!-e "$sockets/.s.PGSQL.$ports[2]", 'the stop signal ends it meanwhile, with its server');

start($_) for 1, 2;
is_refused(qr/division by zero/, 'a script that fails ends the founder');
unlink script('4.sql');
append_to_file(script('4.sh'), 'exit 0');
is_refused(qr/4.sh has called exit/, 'so does one that would skip the others');
unlink script('4.sh');
start(0);

my $state = q(SELECT string_agg(name, ' ' ORDER BY id), to_regrole('clerk'), current_setting('transaction_read_only'),
	(SELECT count(*) FROM quorum.members WHERE is_voter AND reachable) FROM item);
comes_to_be($_, $state, 'sql gz sourced run|clerk|off|3', "at its next start, member $_ gets the rows and roles of the scripts") for 0 .. 2;
is(sql(1, q(INSERT INTO item (name) VALUES ('later'))) . sql(1, 'DROP ROLE clerk'), '', 'the cluster takes writes');

stop(0);
rmtree("$dir/0");
start(0);
comes_to_be(0, $state, 'sql gz sourced run later||off|3', "the founder, without its volume, gets the cluster's state");

stop(0);
mkdir "$dir/0/data/initialized";
rename "$dir/0/data/$_", "$dir/0/data/initialized/$_" or die "$_: $!" for qw(PG_VERSION base);
start(0);
comes_to_be(0, $state, 'sql gz sourced run later||off|3', 'a data directory that was half moved into place is completed');
is(slurp_file("$dir/runs"), "ran\n", 'the scripts have run to their end once');
stop($_) for 0 .. 2;

is_refused(qr/build the image with PG_MAJOR=/, 'a volume of another major is refused', PG_MAJOR => 14);
is_refused(qr/either POSTGRES_PASSWORD or/, 'so are two passwords', POSTGRES_PASSWORD => 'other');
is_refused(qr/lacks pg_quorum/, 'and peers without the library', ONE_MORE_SETTING => 'shared_preload_libraries=plpgsql');
unlink "$dir/0/data/PG_VERSION";
is_refused(qr/is in use/, 'and a folder with other files');
rmtree("$dir/0");
make_path("$dir/0/18/docker");
append_to_file("$dir/0/18/docker/PG_VERSION", "18\n");
is_refused(qr{set PGDATA=.*/18/docker}, "the official image's data directory is not overlooked");
rename "$dir/0/18/docker/PG_VERSION", "$dir/0/PG_VERSION" or die "rename: $!";
is_refused(qr{set PGDATA=.*/0$}m, 'nor is that of its older versions');

rmtree("$dir/0");
start(0, 'quorum.peers=');
comes_to_be(0, 'SELECT count(*) FROM item', 4, 'a server without peers runs the scripts');

done_testing();
