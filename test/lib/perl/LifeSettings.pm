# LifeSettings - the events of LifeRun.pm that manage all members from one place. Each returns its
# steps; the last argument is the step at which the other event begins.
package LifeSettings;

use strict;
use warnings;

use List::Util qw(shuffle);

# A setting and a rule change twice, on any member. All data members end with the last values.
sub configured
{
	my ($life, $node, $peak) = @_;
	my @values = map { 2 + int(rand(250)) } 1, 2;
	my @changes = map {
		my $sql = "SELECT quorum.alter_system('geqo_generations', '$_'), "
		  . "quorum.set_hba_rules('{host life_$_ all 127.0.0.1/32 reject}')";

		sub { $life->does((shuffle $life->data_nodes)[0], $sql) }
	} @values;
	my $has_them = "current_setting('geqo_generations') = '$values[1]' AND "
	  . "array_agg(database[1]) = '{life_$values[1]}' FROM pg_hba_file_rules "
	  . "WHERE database[1] ~ '^life_'";

	return ($changes[0], $peak, $life->awhile, $changes[1],
		sub { !grep { !$life->holds($_, $has_them) } $life->data_nodes });
}

# The one writer has to move away from the member, and each member's history has to tell of it.
sub drained
{
	my ($life, $node, $peak) = @_;
	my $drain = sub {
		$life->does((shuffle $life->data_nodes)[0], sprintf "SELECT quorum.drain('%s', %s)",
			$node->name, @_);
	};
	my $is_noted = sprintf q(duration IS NOT NULL FROM quorum.history
		WHERE detail = 'is drained' AND node_name = '%s' ORDER BY started DESC LIMIT 1),
	  $node->name;

	return (sub { $drain->('true') }, sub { !$life->{is_single} || $life->writer($node) },
		$peak, $life->awhile, sub { $drain->('false') },
		sub { !grep { !$life->holds($_, $is_noted) } $life->data_nodes });
}

1;
