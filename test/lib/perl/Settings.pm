# Settings - the settings that must not change a statement's answer.
#
#	my $settings = Settings->new('row_locks=cluster,serializable,lose');
#	my $settings = Settings->draw;			# from rand()
#	$settings->sql; $settings->options;		# as SET statements; for PGOPTIONS
#	$settings->plain;						# those that a plain server has, too
#	$settings->during($c, sub { ... });		# needs wait_points => 1
#
# With "lose", each transaction that can be replayed loses a conflict at its first commit.
# "writers=one" is for founding a cluster, so only draw_with_mode has it.
package Settings;

use strict;
use warnings;

use Carp;

# The values of each, apart from the one that the servers of a test have (QuorumCluster.pm). Users
# have "auto".
my @CHOICES = (
	[ map { "read_consistency=$_" } qw(bounded_staleness read_your_writes causal strong auto) ],
	[ map { "row_locks=$_" } qw(cluster adaptive auto) ],
	[ map { "replay=$_" } qw(off transaction) ],
	['serializable'], ['lose']);

sub all { return map({ @$_ } @CHOICES), 'writers=one'; }

sub new
{
	my ($class, $list) = @_;
	my @names = grep { $_ ne 'default' } split /,/, $list // '';

	for my $name (@names)
	{
		grep { $_ eq $name } all() or croak "\"$name\" is none of: default @{[ all() ]}";
	}
	return bless \@names, $class;
}

# Without replay nothing can be made to lose. A SERIALIZABLE snapshot can be too old for its
# read level, and then gets 40001 or not by the timing (doc/using/consistency.md).
sub draw
{
	my ($class) = @_;
	my $list = join ',', map { $_->[ int(rand(@$_ + 1)) ] // () } @CHOICES;

	return $list =~ /replay=off.*lose|read_consistency.*serializable/ ? $class->draw : $class->new($list);
}

sub with_one_writer { return $_[0]->has('writers=one') ? $_[0] : bless [ @{ $_[0] }, 'writers=one' ]; }

sub draw_with_mode
{
	my $self = $_[0]->draw;

	return rand() < 0.5 ? $self : $self->with_one_writer;
}

sub name { return join(',', @{ $_[0] }) || 'default'; }
sub has { my ($self, $name) = @_; return scalar grep { $_ eq $name } @$self; }
sub plain { return Settings->new($_[0]->has('serializable') ? 'serializable' : ''); }

sub assignments
{
	return map { $_ eq 'serializable' ? "default_transaction_isolation=$_" : /^(?:lose|writers)/ ? () : "quorum.$_" } @{ $_[0] };
}

sub sql { return join '', map { "SET $_;\n" } $_[0]->assignments; }
sub options { return join ' ', map { "-c $_" } $_[0]->assignments; }

sub during
{
	my ($self, $cluster, $code) = @_;
	my @losers = $self->has('lose') ? $cluster->nodes : ();

	$cluster->hold_at($_, 'lose-once') for @losers;
	my @result = $code->();
	$cluster->release_at($_, 'lose-once') for @losers;
	return @result;
}

1;
