# LifeSteps - what the steps of the events in LifeRun.pm are made of. Most of these methods return
# false if the step cannot be taken yet.
package LifeSteps;

use strict;
use warnings;

use parent 'FaultRun';

use File::Path qw(rmtree);
use LifeClients;
use List::Util qw(first shuffle);
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

BEGIN { *pick = \&FaultRun::pick; *now = \&QuorumCluster::now; }

sub configure
{
	my ($self, $node, %settings) = @_;

	$node->append_conf('postgresql.conf', "$_ = '$settings{$_}'") for sort keys %settings;
	return 1;
}

sub configure_all
{
	my ($self, %settings) = @_;

	$self->configure($_, %settings) for $self->{cluster}->nodes;
	kill 'HUP', map { $_->{_pid} } $self->{cluster}->alive;
	return 1;
}

sub up
{
	my ($self, @nodes) = @_;

	$self->{cluster}->restart(grep { !$_->{_pid} } @nodes);
	return 1;
}

sub down
{
	my ($self, @nodes) = @_;

	$self->{cluster}->kill9(@nodes);
	return 1;
}

# The result, or undef.
sub attempt
{
	my ($self, $node, $sql) = @_;

	return undef if !$node || $node->{is_paused};
	my ($status, $out, $err) = LifeClients::query($node, "SET statement_timeout = '10s'; SET quorum.read_timeout = '1s'; $sql", 12, $self->{database});
	note($node->name . ": $sql: " . $err =~ s/\nLOCATION.*//gr) if $status > 0;
	return $status == 0 ? $out : undef;
}

# Its attempt(), does() and holds() run in that database.
sub in { return bless { database => $_[1] }, ref $_[0]; }

# For an event's own tables: a database that is never dropped.
sub draw_database { return $_[0]{clients}{databases} && rand() < 0.8 ? $LifeDatabases::KEPT : $QuorumCluster::DB; }

sub does { return defined attempt(@_); }
# It asks what that member has, even if the member has no majority.
sub holds
{
	return ($_[0]->attempt($_[1], "SET quorum.read_consistency = eventual; SELECT $_[2]")
		  // '') eq 't';
}

sub is_current { return $_[0]->does($_[1], 'SET quorum.read_consistency = strong; TABLE life_victim'); }
sub force { return $_[0]->does($_[1], 'SELECT quorum.force_new_cluster()') || $_[0]->holds($_[1], 'has_quorum FROM quorum.status'); }
sub is_member { return $_[0]->holds($_[1], q(role IN ('leader', 'follower', 'learner') FROM quorum.status)); }

# Another member that takes writes.
sub writer
{
	my ($self, $not) = @_;

	return first { $_ != $not && $self->holds($_, q(has_quorum AND current_setting('transaction_read_only') = 'off' FROM quorum.status)) }
	  shuffle $self->data_nodes;
}

# Another member that an administrator would turn to.
sub peer
{
	my ($self, $not) = @_;

	return $self->writer($not) // first { $self->{is_single} && $_ != $not && $self->is_current($_) } shuffle $self->data_nodes;
}

sub set_writers
{
	my ($self, $node, $is_single) = @_;

	$self->{clients}->note_writers(0);
	$self->does($node, sprintf "SELECT quorum.set_writers('%s')", $is_single ? 'one' : 'all') or return 0;
	$self->{is_single} = $is_single;
	return 1;
}

sub make_writer
{
	my ($self, $node) = @_;

	return !$self->{is_single} || $self->does(pick($self->data_nodes), sprintf "SELECT quorum.move_writer('%s')", $node->name);
}

# A step that lets the clients run into the state of things.
sub awhile
{
	my ($self) = @_;
	my ($more, $wanted) = (2 + int(rand(12)));

	return sub { my $count = () = $self->{clients}->operations; $count >= ($wanted //= $count + $more) };
}

# Another data directory, with the configuration that the server has now.
sub replace_disk
{
	my ($self, $node, $directory) = @_;
	my $conf = slurp_file($node->data_dir . '/postgresql.conf');

	$self->down($node);
	$self->{clients}->disk_lost($node);
	rmtree($node->data_dir);
	$directory ? rename $directory, $node->data_dir : system_or_bail('initdb', '-D', $node->data_dir, '-A', 'trust', '-N');
	unlink map { $node->data_dir . "/$_" } qw(postgresql.conf postmaster.pid);
	mkdir $node->data_dir . '/wait_points', 0700;
	$node->append_conf('postgresql.conf', $conf);
	return 1;
}

# Undef if no member gives a token.
sub join_statement
{
	my ($self, $node, $replace) = @_;
	my $via = $self->peer($node);
	my ($address, $token) = split /\|/, $self->attempt($via, q(SELECT current_setting('quorum.address'), quorum.join_token())) // return undef;

	return "SELECT quorum.join_cluster('$address', '$token', replace => $replace)";
}

# Some servers reload their configuration all the while.
sub rejoin
{
	my ($self, $node, $replace) = @_;

	return 1 if $self->is_member($node);
	my $sql = $self->join_statement($node, $replace) // return 0;

	return $self->does($node, $sql) if rand() < 0.5 || !$self->does($node, 'SELECT');
	my ($session, $until, $result) = (PlainSession->new($node), now() + 12);

	$session->post("SET statement_timeout = '10s'; $sql");
	kill 'HUP', $node->{_pid} until ($result = $session->result(0.002)) || now() > $until;
	return $result && !$result->{state};
}

# Marks a server that is down as a copy, starts it, and asks it to join before its apply worker has started. That need not succeed.
sub up_as_hasty_copy
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my $sql = $self->join_statement($node, 'true') // return 0;

	system_or_bail('pg_quorum', 'mark-copy', $node->data_dir);
	$c->hold_at($node, 'apply-starting');
	$self->up($node);
	my $session = PlainSession->new($node);

	$session->post($sql);
	my $early = $session->result(rand(2));
	$c->release_at($node, 'apply-starting');
	$early or $session->result(10);
	return 1;
}

# Steps that may meet a copy which is under way. Earlier releases then mix up the rows.
sub names_exchanged
{
	my ($self, $node) = @_;
	my $sql = 'BEGIN; ALTER TABLE life_a RENAME TO life_c; ALTER TABLE life_b RENAME TO life_a; ALTER TABLE life_c RENAME TO life_b; COMMIT';

	return ($self->awhile, sub { $self->does(scalar $self->writer($node), $sql); 1 });
}

1;
