# The connection strings and the configurations of HAProxy and PgBouncer, read from
# the manual with only the addresses changed: writes go to one member, move to the
# next when it is killed, and return with it. No acknowledged write is lost, also on
# a member that catches up and on one that joins.
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Members;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $dir = PostgreSQL::Test::Utils::tempdir_short();
my $user = getpwuid($<);
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(5000 5001 pgbouncer http1 http2 http3);
my $c = QuorumCluster->new(nodes => 0, conf => "listen_addresses = '127.0.0.1'\nquorum.max_log_size = '16MB'\n");

$c->add_node(conf => "quorum.http_address = '127.0.0.1:$port{\"http$_\"}'\n") for 1 .. 3;
$c->found;
$c->ddl(q(CREATE TABLE t (id serial PRIMARY KEY, member text DEFAULT current_setting('quorum.node_name'))));

my $doc = slurp_file("$FindBin::Bin/../../doc/using/applications.md");
$doc .= (slurp_file("$FindBin::Bin/../../doc/operating/installation.md") =~ /^(listen writes\n.*?)^```/ms)[0];
$doc =~ s/(10\.0\.0\.(\d):5432 check)/$1 port $port{"http$2"}/g;
$doc =~ s/10\.0\.0\.(\d)(?::5432)?/'127.0.0.1:' . $c->node($1)->port/ge;
$doc =~ s/bind :(\d+)/bind 127.0.0.1:$port{$1}/g;
$doc =~ s/port=(\d+) dbname=shop/port=$port{$1} dbname=$db/g;
$doc =~ s{/shop\?}{/$db?}g;

# The indented block that begins so.
sub example
{
	my ($start) = @_;

	$doc =~ /^(    \Q$start\E.*?\n)\n\S/ms or die "doc/using/applications.md has no example \"$start\"";
	return "$1" =~ s/^    //mgr;
}

append_to_file("$dir/haproxy.cfg", $doc =~ /^(listen writes\n.*)/ms);
append_to_file("$dir/users", qq("$user" ""\n));
append_to_file("$dir/pgbouncer.ini", example('[databases]')
	  . "listen_addr = 127.0.0.1\nlisten_port = $port{pgbouncer}\nunix_socket_dir =\nauth_type = trust\nauth_file = $dir/users\n");
my @proxies = map { IPC::Run::start($_, '>>', "$PostgreSQL::Test::Utils::log_path/proxies.log", '2>&1') }
  [ '/usr/sbin/haproxy', '-db', '-f', "$dir/haproxy.cfg" ], [ '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini" ];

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
writes_go_to('n2', 'n1 is killed');
ok(QuorumCluster::poll(sub { query(psql_to("postgresql://127.0.0.1:$port{pgbouncer}/shop_read"), 'SELECT count(*) FROM t') }), 'reads go on');
$c->restart($c->node(1));
writes_go_to('n1', 'n1 is back');
Members::catches_up($c, 'failover', $c->node(3), sub { writes_go_to('n1', 'n3 is down') });
Members::equal_after_join($c, 'failover');
is($_->safe_psql($db, 'SELECT count(*) FROM t WHERE id IN (' . join(',', @acknowledged) . ')'), scalar @acknowledged,
	$_->name . ' has every acknowledged write') for $c->nodes;

$c->kill9($c->others($c->node(1)));
for my $name (qw(libpq JDBC HAProxy))
{
	ok(QuorumCluster::poll(sub { query($writer{$name}, 'SELECT 1') eq '' }), "$name does not choose a member without a majority");
}
$_->kill_kill for @proxies;

done_testing();
