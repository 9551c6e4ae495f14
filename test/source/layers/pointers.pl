#!/usr/bin/perl
#
# pointers.pl SRC - how many function pointers have a single target?
#
# Such a pointer hides a call from the reader and from layers.pl. Only the structs by which
# features and statements register may have some, and no more than today. Looks at variables and at members
# of structs in the headers of everything above the plain C libraries.
#
use strict;
use warnings;

my $src = shift or die "usage: pointers.pl SRC\n";

# Lower these when you can.
my %allowed = (DdlOps => 1, EntryApplySide => 5, EntryKind => 11, Feature => 16);

my (%code, %single);

foreach my $file (glob "$src/{,*/,*/*/,*/*/*/}*.[ch]")
{
	# Their pointers are for tests to replace, or come from dlsym().
	next if $file =~ m{^\Q$src\E/(?:raft|log|transport|lib|pg)/|/(?:merge|microhttpd)\.h$};
	open my $in, '<', $file or die "$file: $!\n";
	local $/;
	$code{$file} = <$in> =~ s{/\*.*?\*/}{}gsr;
}

my $all = join '', values %code;

sub count_targets
{
	my ($text, $name) = @_;
	my @targets = $text =~ /\b$name = (?!NULL)\w/g;

	return scalar @targets;
}

foreach my $header (map { $code{$_} } grep { /\.h$/ } keys %code)
{
	push @{ $single{variables} }, grep { count_targets($all, $_) < 2 } $header =~ /^extern [^;(]*\(\*(\w+)\)/gm;
	while ($header =~ /^(?:typedef )?struct (\w+)\n\{(.*?)^\}/gms)
	{
		my ($struct, $members) = ($1, $2);
		my $instances = join '', $all =~ /\b$struct \w+(?:\[\w*\])? = \{(.*?)\};/gs;

		push @{ $single{$struct} }, grep { count_targets($instances || $all, $_) < 2 } $members =~ /\(\*(\w+)\) ?\(/g;
	}
}

my @risen = grep { @{ $single{$_} } > ($allowed{$_} // 0) } sort keys %single;

printf "  %s: %d with a single target, not %d: @{ $single{$_} }\n", $_, scalar @{ $single{$_} }, $allowed{$_} // 0 for @risen;
printf "pointers: %d passed, %d failed\n", @risen ? (0, 1) : (1, 0);
exit(@risen ? 1 : 0);
