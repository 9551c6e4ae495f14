#!/usr/bin/perl
#
# circles.pl SRC - which files call upward, or one another in a circle?
#
# An arrow goes from a file to each one whose functions it names. Files that reach
# each other both ways cannot be understood, tested or changed one at a time. That
# is allowed within one folder of those named below. A subfolder counts as another.
#
# No file names a function of a higher layer. A declaration counts too, since it would let a file
# make such a call without an include that layers.pl could see.
#
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Layers;

read_layers(shift);

my $may_have_circles = qr/node|rows|ddl|copy|compare|repair|cluster|apply|background|features/;
my (%owner, %variable_owner, %names, %declared, %arrows, @wrong);

foreach my $file (below_src('*.[ch]'))
{
	my $text = without_comments($file) =~ s{'(?:\\.|[^'\\])'|"(?:\\.|[^"\\])*"|^\s*#[^\n]*}{ }gmr;

	$text =~ s/\b(?:(?:FEATURES|KINDS)_CALL\(|foreach_\w+\(\w+, )\w+//g;	# members of structs
	$declared{$file} = [$text =~ /^extern [^;(\[]*?(\w+)[;(\[]/gm];
	next if $file =~ /\.h$/;

	# a function of others: its name begins a line, its type stands above
	$owner{$2} = $file while $text =~ /^((?!static|typedef)\w[\w \t*]*)\n(\w+)\(/gm;
	$variable_owner{$_} = $file
	  for $text =~ /^(?!static|typedef|extern)\w[\w \t*]*[ \t*](\w+)(?:\[[^\n]*?\])?(?: =|;)/gm;

	# not members of structs, nor functions of its own that have the same name
	my %own = map { $_ => 1 } $text =~ /^static[^\n;=]*\n(\w+)\(/gm;
	$names{$file}{$1}++ while $text =~ /(?<![.>\w])(\w+)/g;
	delete $names{$file}{$_} for keys %own;
}
foreach my $file (sort keys %names)
{
	foreach my $function (sort keys %{ $names{$file} })
	{
		my $other = $owner{$function};

		next if !defined $other || $other eq $file;
		$arrows{$file}{$other} = $function;
		push @wrong, "src/$file calls $function() of a higher layer" if is_above($other, $file);
	}
}

# The list of the features is how they register. The kernel sees only their structs in it.
delete $variable_owner{features};
foreach my $file (sort keys %declared)
{
	push @wrong, map { "src/$file declares $_ of a higher layer" }
	  grep { is_above($owner{$_} // $variable_owner{$_} // $file, $file) } @{ $declared{$file} };
}

# Tarjan's strongly connected components.
my ($count, %number, %low, %on_stack, @stack, @circles) = (0);

sub visit
{
	my ($file) = @_;

	$number{$file} = $low{$file} = ++$count;
	push @stack, $file;
	$on_stack{$file} = 1;
	foreach my $other (sort keys %{ $arrows{$file} })
	{
		visit($other) unless $number{$other};
		$low{$file} = $low{$other} if $on_stack{$other} && $low{$other} < $low{$file};
	}
	return unless $low{$file} == $number{$file};
	my @circle;
	while (my $member = pop @stack)
	{
		delete $on_stack{$member};
		push @circle, $member;
		last if $member eq $file;
	}
	push @circles, [sort @circle] if @circle > 1;
}

no warnings 'recursion';
foreach my $file (sort keys %names) { visit($file) unless $number{$file}; }

sub folder_of { return $_[0] =~ m{^($may_have_circles.*)/} ? $1 : $_[0]; }

@circles = grep { my $first = folder_of($_->[0]); grep { folder_of($_) ne $first } @$_ } @circles;
@circles = sort { @$b <=> @$a || $a->[0] cmp $b->[0] } @circles;

foreach my $circle (@circles)
{
	foreach my $file (@$circle)
	{
		push @wrong, map { "in a circle: $file calls $arrows{$file}{$_}() of $_" }
		  grep { $arrows{$file}{$_} } @$circle;
	}
}
conclude('circles', @wrong);
