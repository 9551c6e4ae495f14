# Members talk in plain text to libraries of 1.3, until the cluster's version rises. From then on
# they refuse such a library although it has the secret, even if their own tables have lost
# the rise.
#
# Set-up: quorum.auto_repair is off, since members are set back on purpose.
use strict;
use warnings;

use Capture;
use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Upgrades;

my ($old_bin) = ($ENV{PGQ_RELEASES} // '') =~ /\ba91c8549\w*=(\S+)/;

plan skip_all => 'version 1.3 is not built' unless $old_bin;
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $UPDATE = 'ALTER EXTENSION pg_quorum UPDATE';

$c = QuorumCluster->new(nodes => 0);
$c->add_node(install_path => dirname($old_bin)) for 1, 2;
my ($n1, $n2) = $c->found->nodes;

sub commit_is_visible
{
	my $number = join '', map { ('a' .. 'z')[ rand 26 ] } 1 .. 20;
	my $capture = Capture->start;

	$c->wait_until('a row is written', sub {
		($c->try_sql($n1, "INSERT INTO cards VALUES ('$number') ON CONFLICT DO NOTHING"))[0] eq '';
	});
	$c->settle;
	return index(($capture->stop)[0], $number) >= 0;
}

sub restart_with_new_library
{
	$_[0]->stop;
	uses_files($_[0], $ENV{PGQ_BIN});
	$c->restart($_[0]);
}

sub back_up
{
	$_[0]->stop;
	$c->copy_dir($_[0]->data_dir, $_[0]->basedir . '/saved');
	$c->restart($_[0]);
}

sub set_back { $c->copy_dir($_[0]->basedir . '/saved', $_[0]->data_dir); }

# --- beside 1.3 ---

$c->ddl('CREATE TABLE cards (number text PRIMARY KEY)');
restart_with_new_library($n1);
my $n3 = $c->add_node;

$c->restart($n3);
$n3->safe_psql($db, q(CREATE EXTENSION pg_quorum VERSION '1.3'));
$c->join_node($n3, $n2);
$c->tables_equal('cards', "a server with today's library joins through a member of 1.3");
ok(commit_is_visible(), 'a member of 1.3 gets rows in plain text');

back_up($n2);
restart_with_new_library($n2);
ok(!commit_is_visible(), 'members encrypt as soon as both can');

$n3->safe_psql($db, $UPDATE);
back_up($n3);
$_->safe_psql($db, $UPDATE) for $n1, $n2;
$c->comes_to_be($_, 'SELECT quorum.cluster_version()', current_version(),
	'the version rises on ' . $_->name) for $c->nodes;

# --- after the rise ---

# n3 loses the commits since the rise, as in a crash, and has no member to get them from.
my $mark = $n3->data_dir . '/pg_quorum/encrypted';

$_->stop for $c->nodes;
ok(-e $mark, 'a member records the rise outside its tables');
set_back($_) for $n2, $n3;
append_to_file($mark, '');
uses_files($n2, $old_bin);
$c->restart($n3, $n2);
ok($c->log_matches($n2, qr/no connection to member 3 .*needs pg_quorum 1.4 or later/),
	'so it refuses a library of 1.3, which says why');

$n3->stop;
unlink $mark;
$c->restart($n1);
ok($c->log_matches($n2, qr/no connection to member 1 .*needs pg_quorum 1.4 or later/),
	'as does a member that has restarted');
$n2->stop;
$c->restart($n3);
$c->comes_to_be($n3, 'SELECT quorum.cluster_version()', current_version(),
	'a member that has missed the rise gets back in');
ok(!commit_is_visible(), 'and encrypts');

done_testing();
