# Members - what happens around the clients: a change of writer, a catch-up, a join, and the comparison of all members.
package Members;

use strict;
use warnings;

use Copying;
use Defaults;
use MemberDiff;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

our $ONE_WRITER = ($ENV{WRITERS} // '') eq 'one';
our $DEFAULTS = Defaults::way();
our $CONF = $ONE_WRITER && !$DEFAULTS ? "quorum.writers = one\n" : '';

# Makes a cluster of the new servers. Clients create their own tables, so "tables" designates
# their schema.
sub found
{
	my ($c) = @_;

	$DEFAULTS eq 'peers' ? Defaults::form_by_peers($c) : $c->found(add_database => !$DEFAULTS);
	$c->ddl(q(SELECT quorum.add_schema('public'))) if $DEFAULTS eq 'tables';
}

# By "kill", "stop" or "move". The former writer is running again when this returns the new one.
sub change_writer
{
	my ($c, $how) = @_;
	my $old = $c->writer;

	$c->kill9($old) if $how eq 'kill';
	$old->stop if $how eq 'stop';
	$old->safe_psql($QuorumCluster::DB, sprintf "SELECT quorum.move_writer('%s')", ($c->others($old))[-1]->name) if $how eq 'move';
	my $new = $c->wait_until('another member writes', sub { my $writer = $c->writer; $writer != $old && $writer });
	$c->restart($old) if $how ne 'move';
	return $new;
}

# The member is down while the code runs. Only afterwards does a setting make the others cut
# their logs.
sub catches_up
{
	my ($c, $client, $late, $code) = @_;
	my $logged = -s $late->logfile;

	$c->leave_behind($late, sub {
		$code->();
		is(join("\n", Defaults::settings_made($c)), '', "$client: the cluster has had no settings")
		  if $DEFAULTS;
		$_->safe_psql($QuorumCluster::DB, q(ALTER SYSTEM SET quorum.max_log_size = '16MB'; SELECT pg_reload_conf())) for $c->alive;
	});
	$c->restart($late);
	local $QuorumCluster::PATIENCE_S = 900;    # a suite leaves tens of thousands of statements to run
	$c->settle;
	ok(QuorumCluster::poll(sub { slurp_file($late->logfile, $logged) =~ /completed table sync/ }), "$client: a member catches up by a table sync");
}

sub equal_after_join
{
	my ($c, $client) = @_;

	Copying::join_and_rebuild($c, $client, check => sub { are_equal($c, $client) });
}

sub are_equal
{
	my ($c, $client) = @_;
	my @differences;

	# polled: indexes are built in the background
	my $diff = MemberDiff->new($c);
	QuorumCluster::poll(sub { !(@differences = ($diff->rows, $diff->objects)) });
	is(join("\n", @differences), '', "$client: the members are equal");
}

1;
