# Each client of $GUIDES (driver.sh) makes its own roles and databases, as its guide says, and works through outages.
# It has the same results on a plain server that is restarted, and behind HAProxy on a cluster from
# quorum.peers whose writer changes. It gets no warning from the cluster alone. Afterwards the
# members are equal, and so is one that joins.
# Each name in $HOMES is tried as the home database.
use strict;
use warnings;

use File::Path qw(rmtree);
use FindBin;
use lib $FindBin::Bin;
use ClientRun;
use Copying;
use Defaults;
use HAProxy;
use List::Util qw(uniq);
use Members;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my @homes = split ' ', $ENV{HOMES} // 'postgres home';
my @init = (extra => [ '--encoding=UTF8', '--locale=C.UTF-8' ]);
our $conf = "timezone = 'UTC'\nshared_buffers = '64MB'\n";

$ENV{WRITERS} = 'one';
delete $ENV{DEAL};

# On the new server, every role but the superuser needs its password.
sub add_server
{
	my ($c, %how) = @_;

	return require_passwords($c->add_node(init => \@init, %how));
}

sub require_passwords
{
	my ($node) = @_;
	my $hba = $node->data_dir . '/pg_hba.conf';

	unlink $hba;
	append_to_file($hba, sprintf "local all,replication %s trust\nlocal all all scram-sha-256\n", scalar getpwuid($<));
	return $node;
}

# The warnings that the servers have sent to clients, without their numbers.
sub warnings_of
{
	return uniq map { s/\d+/N/gr } map { slurp_file($_->logfile) =~ /^\S+ \S+ \S+ \[\d+\] client backend .*?WARNING:  (.*)/mg } @_;
}

sub on_plain_server
{
	my ($client) = @_;
	my $alone = QuorumCluster->new(nodes => 0, conf => $conf);
	my $node = add_server($alone, name => "$client-plain", conf => "shared_preload_libraries = ''\n");

	$node->start;
	my $result = ClientRun::run($client, 'plain', $node, [ $node->port ], sub { $_[0] eq 'kill' ? $alone->kill9($node) : $node->stop; $alone->restart($node) });
	$node->stop('immediate');
	return { %$result, warnings => { map { $_ => 1 } warnings_of($node) } };
}

# As doc/operating/installation.md says: the servers find each other, and make the home database.
sub new_cluster
{
	my ($prefix) = @_;
	my $home = $QuorumCluster::DB eq 'postgres' ? '' : "quorum.database = '$QuorumCluster::DB'\n";
	my $c = QuorumCluster->new(nodes => 0, defaults => 1, prefix => $prefix, conf => $conf . $home);

	HAProxy::prepare(map { add_server($c) } 1 .. 3);
	return Defaults::form_by_peers($c);
}

sub create_home
{
	my ($node) = @_;

	return if $QuorumCluster::DB eq 'postgres';
	$node->start;
	$node->safe_psql('postgres', "CREATE DATABASE $QuorumCluster::DB");
	$node->stop;
}

# Unlike the function of that name in Members.pm, this compares all databases.
sub equal_after_join
{
	my ($c, $what) = @_;

	Copying::join_and_rebuild($c, $what, prepare => sub { create_home(require_passwords(@_)) },
		check => sub {
		$c->maintained;
		$c->databases_equal("$what: the members are equal");
	});
}

sub on_cluster
{
	my ($client, $home, $plain) = @_;
	my $what = "$client, home database $home";
	local $QuorumCluster::DB = $home;
	my $c = new_cluster("$client-$home-");
	my $proxy = HAProxy->new($c);
	my $result = ClientRun::run($client, $home, $c->writer, [ $proxy->writer_port ],
		sub { $proxy->leads_to(Members::change_writer($c, @_)) or die 'HAProxy does not lead to the new writer' });

	ClientRun::is_no_worse($what, $plain, $result);
	is(join("\n", grep { !$plain->{warnings}{$_} } warnings_of($c->nodes)), '', "$what: no warning comes from the cluster alone");
	equal_after_join($c, $what);
	$_->stop('immediate') for $c->nodes;
	rmtree([ map { $_->basedir } $c->nodes ]) if Test::More->builder->is_passing;
	return $result;
}

my @table = ([ 'client', 'plain', map { "home: $_" } @homes ]);
for my $client (split ' ', $ENV{GUIDES})
{
	local $conf = $conf . `$FindBin::Bin/driver.sh $client server_settings`;
	my $plain = on_plain_server($client);

	is_deeply($plain->{failed}, {}, "$client: every step works on a plain server");
	isnt(scalar keys %{ $plain->{passed} }, 0, "$client: it has steps");
	push @table, [ $client, map { ClientRun::column($_) } $plain, map { on_cluster($client, $_, $plain) } @homes ];
}
diag(sprintf '%-16s' . ' %20s' x (@homes + 1), @$_) for @table;

done_testing();
