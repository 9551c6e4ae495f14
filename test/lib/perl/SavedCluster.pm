# SavedCluster - a cluster of three that is founded once, stopped, and copied by many test files.
#
# The two joins are most of what a new cluster costs, and a third of all the work of a short test.
# So a test whose subject is not how servers join or start takes a copy (QuorumCluster's ready_made).
#
# The members' addresses are stored in the log, so a copy has to run on the ports of its original,
# and two copies of one original cannot run at once. Therefore there are several originals, each
# with a slot of fixed ports. A test takes the first slot that is free, and keeps it until it ends.
package SavedCluster;

use strict;
use warnings;

use Carp;
use IO::Socket::INET;
use PostgreSQL::Test::Utils;

# These ports are below those that PostgreSQL::Test::Cluster and the kernel give out.
my $FIRST_PORT = 9600;
my $SLOTS = 100;
my $MEMBERS = 3;

# A slot is taken by listening on its first port. That excludes other runs on this machine too,
# and ends with the process.
my @taken;

sub listen_on
{
	return IO::Socket::INET->new(Listen => 1, LocalAddr => '127.0.0.1', LocalPort => $_[0], ReuseAddr => 1);
}

# The members' ports in a slot that is ours from now on. A port that is in use makes its slot unfit.
sub take_slot
{
	for my $first (map { $FIRST_PORT + ($MEMBERS + 1) * $_ } 0 .. $SLOTS - 1)
	{
		my @ports = $first + 1 .. $first + $MEMBERS;
		my $lock = listen_on($first) or next;

		next if grep { !listen_on($_) } @ports;
		push @taken, $lock;
		return @ports;
	}
	croak "no slot of ports from $FIRST_PORT on is free";
}

# Reduces a stopped member's data directory to what differs from a new one, and moves it to $to.
sub save_member
{
	my ($node, $to, $databases) = @_;
	my $data = $node->data_dir;

	# The template databases are unchanged unless they are replicated, and the configuration is each test's own.
	# A member makes its reserve of disk space again.
	system_or_bail('rm', '-rf', glob(($databases ? '' : "$data/base/1 ") . "$data/base/4 $data/*.conf $data/postmaster.opts $data/pg_quorum/*.reserve"));
	system_log('fallocate', '--dig-holes', $_) for glob "$data/pg_wal/0*";
	rename $data, $to or croak "$to: $!";
}

# The folder of the original on these ports. It has a folder for each member's name.
sub original
{
	my ($databases, @ports) = @_;
	my $folder = "$ENV{PGQ_TEMPLATES}/cluster-$ports[0]" . ($databases // '');

	return $folder if -d $folder;
	my $c = QuorumCluster->new(nodes => $MEMBERS, prefix => 'original' . ($databases // ''), databases => $databases, conf => "autovacuum = off\n");

	for my $i (1 .. $MEMBERS)
	{
		$c->set_raft_port($c->node($i), $ports[ $i - 1 ]);
		$c->node($i)->append_conf('postgresql.conf', "quorum.node_name = 'n$i'");
	}
	$c->found(add_database => 0);

	# The leader stops last, so that it cannot hand over the lead.
	$_->stop for reverse $c->nodes;
	mkdir "$folder.$$" or croak "$folder.$$: $!";
	save_member($c->node($_), "$folder.$$/n$_", $databases) for 1 .. $MEMBERS;
	rename "$folder.$$", $folder or croak "$folder: $!";
	return $folder;
}

1;
