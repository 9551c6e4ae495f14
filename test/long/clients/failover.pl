# HAProxy, and the manual's connection strings and configuration of PgBouncer with only the
# addresses changed: writes go to one member, and move to another when it is killed. With
# several writers they return with it; with one they follow the writer, wherever it is in the
# list. No acknowledged write is lost, also on a member that catches up and on one that joins.
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use HAProxy;
use Members;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir_short();
my $user = getpwuid($<);
my $c = QuorumCluster->new(conf => "listen_addresses = '127.0.0.1'\n$Members::CONF");

HAProxy::prepare($c->nodes);
$c->found;
$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY, member text DEFAULT current_setting('quorum.node_name'))));

my $proxy = HAProxy->new($c);
my %port = (5000 => $proxy->writer_port, 5001 => $proxy->reader_port, pgbouncer => PostgreSQL::Test::Cluster::get_free_port());
my $doc = slurp_file("$FindBin::Bin/../../../doc/using/applications.md");
$doc =~ s/10\.0\.0\.(\d)(?::5432)?/'127.0.0.1:' . $c->node($1)->port/ge;
$doc =~ s/port=(\d+) dbname=shop/port=$port{$1} dbname=$db/g;
$doc =~ s{/shop\?}{/$db?}g;

# The indented block that begins so.
sub example
{
	my ($start) = @_;

	$doc =~ /^(    \Q$start\E.*?\n)\n\S/ms or die "doc/using/applications.md has no example \"$start\"";
	return "$1" =~ s/^    //mgr;
}

append_to_file("$dir/users", qq("$user" ""\n));
append_to_file("$dir/pgbouncer.ini", example('[databases]')
	  . "listen_addr = 127.0.0.1\nlisten_port = $port{pgbouncer}\nunix_socket_dir =\nauth_type = trust\nauth_file = $dir/users\n");
my $pooler = IPC::Run::start([ '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini" ], '>>', "$PostgreSQL::Test::Utils::log_path/pgbouncer.log", '2>&1');
END { local $?; $pooler->kill_kill if $pooler; }

sub psql_to { return [ 'psql', '-XAtq', '-d', $_[0], '-c' ]; }

system_or_bail('javac', '-d', $dir, "$FindBin::Bin/Query.java");
my %writer = (
	libpq => psql_to(example('postgresql://') =~ /(\S+)/),
	JDBC => [ 'java', '-cp', "/usr/share/java/postgresql.jar:$dir", 'Query', $doc =~ /`(jdbc:.*?)`/ ],
	HAProxy => psql_to("postgresql://127.0.0.1:$port{5000}/$db"),
	PgBouncer => psql_to("postgresql://127.0.0.1:$port{pgbouncer}/shop"));
my @acknowledged;

sub query
{
	my ($client, $sql) = @_;

	return (run_command([ 'timeout', 30, @$client, $sql ]))[0];
}

sub writes_go_to
{
	my ($member, $when) = @_;

	for my $name (sort keys %writer)
	{
		my $in_a_row = 0;

		ok(QuorumCluster::poll(sub {
			my ($id, $where) = split ' ', query($writer{$name}, q(INSERT INTO t DEFAULT VALUES RETURNING id || ' ' || member));

			push @acknowledged, $id if $id;
			$in_a_row = $id && $where eq $member ? $in_a_row + 1 : 0;
			return $in_a_row == 3;
		}), "$when: $name writes on $member");
	}
}

writes_go_to('n1', 'at first');
$c->kill9($c->node(1));
my $next = $Members::ONE_WRITER ? $c->writer->name : 'n2';
writes_go_to($next, 'n1 is killed');
ok(QuorumCluster::poll(sub { query(psql_to("postgresql://127.0.0.1:$port{pgbouncer}/shop_read"), 'SELECT count(*) FROM t') }), 'reads go on');
$c->restart($c->node(1));
$c->settle;
writes_go_to($Members::ONE_WRITER ? $next : 'n1', 'n1 is back');
for my $name ($Members::ONE_WRITER ? grep { $_ ne $next } qw(n3 n2 n1) : ())
{
	$c->writer->safe_psql($db, "SELECT quorum.move_writer('$name')");
	writes_go_to($name, 'after a move');
}
Members::catches_up($c, 'failover', $c->node(3), sub { writes_go_to('n1', 'n3 is down') });
Members::equal_after_join($c, 'failover');
is($_->safe_psql($db, 'SELECT count(*) FROM t WHERE id IN (' . join(',', @acknowledged) . ')'), scalar @acknowledged,
	$_->name . ' has every acknowledged write') for $c->nodes;

$c->kill9($c->others($c->node(1)));
for my $name (qw(libpq JDBC HAProxy))
{
	ok(QuorumCluster::poll(sub { query($writer{$name}, 'SELECT 1') eq '' }), "$name does not choose a member without a majority");
}

done_testing();
