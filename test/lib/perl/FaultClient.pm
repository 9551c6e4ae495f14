# FaultClient - a client of one member that connects again after a fault, and keeps a journal.
#
#	my $client = FaultClient->new($node, $journal);
#	my ($verdict, $rows) = $client->run('BEGIN', $query);
#	$client->note(job => { id => 7, verdict => $verdict });
#	my @jobs = FaultClient::entries($journal, 'job');
#
# A verdict is A(cknowledged), R(efused) or U(nknown). As for a usual driver, every ERROR is a
# refusal, and only a lost connection leaves the outcome unknown. Errors are noted under the
# kind "error".
package FaultClient;

use strict;
use warnings;

use PlainQuery;
use PostgreSQL::Test::Utils;
use QuorumCluster;

# Longer than the default of quorum.commit_timeout.
my $PATIENCE_S = 45;

sub new { return bless { node => $_[1], journal => $_[2] }, $_[0]; }

# Several processes append to one journal, each line by one write.
sub note
{
	my ($self, $kind, $fields) = @_;

	append_to_file($self->{journal},
		join("\t", $kind, member => $self->{node}->name, %$fields) . "\n");
}

sub entries
{
	my ($journal, $kind) = @_;

	return map { +{ split /\t/, $_, -1 } } slurp_file($journal) =~ /^$kind\t(.*)\n/mg;
}

# After any other verdict than A, no transaction is open.
sub run
{
	my ($self, @statements) = @_;
	my $session = $self->{session} //= PlainQuery::dial($self->{node}, $QuorumCluster::DB)
	  // return 'R';
	my ($status, $rows, $reports) = PlainQuery::converse($session, $PATIENCE_S, @statements);

	return ('A', $rows) if $status == 0;
	$self->note(error => { state => $1, text => $2 })
	  if $status > 0 && $reports =~ /^(?:ERROR|FATAL):  (\w+): ([^\t\n]*)/m;
	delete $self->{session}
	  if $status != 3 || (PlainQuery::converse($session, $PATIENCE_S, 'ROLLBACK'))[0] != 0;
	return $status == 2 ? 'U' : 'R';
}

1;
