#
# Layers.pm - the order of the layers, for the checks in this folder.
#
# src/README.md has the same order, with the subject of each layer.
#
package Layers;

use strict;
use warnings;

use Exporter 'import';

our @EXPORT = qw(read_layers slurp below_src layers layer_of is_above is_kernel is_listed
  without_comments conclude);

# From the bottom up. A layer is a folder with its subfolders, or a file at the top of src with its
# header. The features follow, in the order of their list.
my @kernel = qw(sqlsrc compat pg lib raft log entry transport settings feature member xact_state
  node rows prepared ddl databases apply_entry copy compare repair cluster apply replay xact
  background hooks pg_quorum);

my ($src, @layers, %level, %is_listed);

sub slurp
{
	my ($file) = @_;

	open my $in, '<', "$src/$file" or die "$src/$file: $!\n";
	local $/;
	return scalar <$in>;
}

# The files in src, or in any folder below, whose names match a shell pattern.
sub below_src { return map { substr $_, length "$src/" } glob "$src/{,*/,*/*/,*/*/*/}$_[0]"; }

sub read_layers
{
	$src = shift or die "usage: $0 SRC\n";

	my @listed = map { "features/$_" } slurp('features/features.c') =~ /^\t&(\w+)_feature,/gm;
	my @folders = map { m{^(features/\w+)/README} } below_src('README.md');

	%is_listed = map { $_ => 1 } @listed;
	@layers = (@kernel, (grep { -d "$src/$_" } @listed), (grep { !$is_listed{$_} } @folders),
		qw(upgrade features));
	%level = map { $layers[$_] => $_ } 0 .. $#layers;
	return $src;
}

sub layers { return @layers; }
sub is_listed { return $is_listed{ $_[0] }; }

sub layer_of
{
	my ($file) = @_;
	my ($layer) = $file =~ m{^(features/\w+(?=/)|\w+)};

	defined $level{$layer} or die "src/$layer has no place in the order of Layers.pm\n";
	return $layer;
}

sub is_above { return $level{ layer_of($_[0]) } > $level{ layer_of($_[1]) }; }
sub is_kernel { return $level{ layer_of($_[0]) } < @kernel; }

# The text of a C file with the same lines, but without its comments.
sub without_comments
{
	return slurp($_[0]) =~ s{(/\*.*?\*/)|'(?:\\.|[^'\\])'|"(?:\\.|[^"\\])*"}
		{defined $1 ? $1 =~ tr/\n//cdr : $&}gser;
}

# Prints what is wrong and the line that test/check counts, and exits.
sub conclude
{
	my ($name, @wrong) = @_;

	print map { "  $_\n" } @wrong;
	printf "$name: %d passed, %d failed\n", @wrong ? (0, 1) : (1, 0);
	exit(@wrong ? 1 : 0);
}

1;
