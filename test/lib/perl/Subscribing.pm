# Subscribing - what the tests of subscriptions into a cluster with one writer share.
package Subscribing;

use strict;
use warnings;

use Carp;
use PostgreSQL::Test::Cluster;
use QuorumCluster;
use Test::More;

# A plain server, started.
sub publisher
{
	my $node = PostgreSQL::Test::Cluster->new($_[0]);

	$node->init(allows_streaming => 'logical');
	$node->append_conf('postgresql.conf', "log_statement = none\n");
	$node->start;
	return $node;
}

# Each statement is repeated if an election refuses it, or moves the writer. Returns the
# last output.
sub on_writer
{
	my ($c, $database, @statements) = @_;
	my ($state, $out, $err);

	for my $sql (@statements)
	{
		QuorumCluster::poll(sub {
			($state, $out, $err) = $c->in($database)->try_sql($c->writer, $sql);
			$state !~ /^(?:40001|40P01|25006|55000|57P01)$/;
		});
		croak "$sql: $err" if $state ne '';
	}
	return $out;
}

# As comes_to_be(), on whichever member is the writer.
sub shows
{
	my ($c, $database, $sql, $wanted, $what) = @_;
	my $got;

	QuorumCluster::poll(sub { ($got = $c->in($database)->ask($c->writer, $sql)) eq $wanted });
	return is($got, $wanted, $what);
}

# Makes that member the writer, or else the next one in turn.
sub move
{
	my ($c, $next) = @_;
	my ($former, @nodes) = ($c->writer, $c->nodes);

	($next) = map { $nodes[ ($_ + 1) % @nodes ] } grep { $nodes[$_] == $former } 0 .. $#nodes
	  if !$next;
	$c->wait_until('the writer has moved', sub {
		$c->ask($c->writer, sprintf "SELECT quorum.move_writer('%s')", $next->name);
		$c->writer == $next;
	});
}

# Publishes one more row in table `event`, whose rows are numbered from 1. All live members come to
# have each row once, in each of these databases.
sub flows
{
	my ($c, $source, $what, @databases) = @_;
	my $count = $source->safe_psql('postgres',
		'INSERT INTO event SELECT count(*) + 1 FROM event RETURNING n');

	return subtest $what => sub {
		for my $database (@databases)
		{
			$c->in($database)->comes_to_be($_, 'SELECT count(*), count(DISTINCT n) FROM event',
				"$count|$count", $_->name . ", in $database") for $c->alive;
		}
	};
}

1;
