# Containers - three containers of contrib/container, numbered from 0, that have each other as peers.
#
# A container is a process here: the entry point, with folders and ports of this test. It gets the
# variables that %ENV has when it starts. Its volume is "$dir/NUMBER".
package Containers;

use strict;
use warnings;

use Exporter 'import';
use File::Basename;
use File::Path qw(make_path);
use IPC::Run;
use POSIX qw(WNOHANG);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

our @EXPORT = qw($dir $sockets @ports *role *database $SUPERUSERS script start stop sql comes_to_be is_refused);
our $SUPERUSERS = q(SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE rolsuper AND rolname <> 'quorum_member');

our ($dir, $sockets, @ports);
our ($role, $database);	# as whom, and where, sql() logs in
my (@peers, %pid);

# PostgreSQL's modules have their folders only from this phase on.
INIT
{
	$dir = PostgreSQL::Test::Utils::tempdir;
	$sockets = PostgreSQL::Test::Utils::tempdir_short;
	@ports = map { PostgreSQL::Test::Cluster::get_free_port() } 0 .. 2;
	@peers = map { '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 0 .. 2;

	make_path("$dir/run/secrets", "$dir/docker-entrypoint-initdb.d");
	append_to_file("$dir/entrypoint.sh",
		slurp_file("$ENV{PGQ_TEST_DIR}/../contrib/container/entrypoint.sh") =~ s{^(\w+)=/}{$1=$dir/}mgr);
	append_to_file("$dir/run/secrets/quorum", "correct horse battery staple\n");
	chmod 0600, "$dir/run/secrets/quorum";
	append_to_file("$dir/password", "open sesame\n");
	@ENV{qw(POSTGRES_USER POSTGRES_DB POSTGRES_PASSWORD_FILE POSTGRES_INITDB_ARGS PGPASSWORD)} =
	  ('owner', "Ann's shop", "$dir/password", "--no-sync --encoding='UTF8'", 'open sesame');
	($role, $database) = @ENV{qw(POSTGRES_USER POSTGRES_DB)};
}

sub script { return "$dir/docker-entrypoint-initdb.d/$_[0]"; }
sub log_of { return "$PostgreSQL::Test::Utils::log_path/" . basename($0, '.pl') . "_$_[0].log"; }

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

	IPC::Run::run([ qw(psql -XAtqw -U), $role, '-h', $host // '127.0.0.1', '-p', $ports[$i], '-d', $database, '-c', $sql ], '>&', \my $output);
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

1;
