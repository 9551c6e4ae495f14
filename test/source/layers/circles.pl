#!/usr/bin/perl
#
# circles.pl SRC - which files call one another in a circle?
#
# An arrow goes from a file to each one whose functions it names. Files that reach
# each other both ways cannot be understood, tested or changed one at a time. That
# is allowed within one folder of those named below. A subfolder counts as another.
#
# Within the layer of replication a folder calls only those before it. The exceptions are listed here.
#
use strict;
use warnings;

my $src = shift or die "usage: circles.pl SRC\n";
my (%owner, %names, %arrows);

my $may_have_circles = qr/node|rows|ddl|copy|compare|repair|cluster|apply|background|features/;
my @replication = qw(rows ddl copy compare repair cluster apply);
my %may_be_called_from_below = map { $_ => 1 } (
	# Checks in the table of statements: a table that a sync loads, and DROP EXTENSION.
	qw(tablesync_guard_active tablesync_guard_check_copy tablesync_guard_check_schema tablesync_check_snapshot tablesync_skips_lock),
	qw(leave_before_drop leave_drops_extension),

	# A table sync runs in the apply worker.
	qw(apply_clean_up_after_error apply_stored_write_set apply_pause_ms));
my %rank = map { $replication[$_] => $_ } 0 .. $#replication;
my %upward;

# Without comments, strings and directives.
sub code
{
	my ($file) = @_;

	open my $in, '<', $file or die "$file: $!\n";
	my $text = do { local $/; <$in> };
	$text =~ s{/\*.*?\*/|"(?:\\.|[^"\\])*"|^\s*#[^\n]*}{ }gms;
	return $text =~ s/\b(?:FEATURES_CALL\(|foreach_\w+\(\w+, )\w+//gr;	# members of structs
}

foreach my $file (glob "$src/{,*/,*/*/,*/*/*/}*.c")
{
	my $text = code($file);
	my $name = $file =~ s{^\Q$src\E/}{}r;

	# a function of others: its name begins a line, its type stands above
	$owner{$2} = $name while $text =~ /^((?!static|typedef)\w[\w \t*]*)\n(\w+)\(/gm;
	# not members of structs, nor functions of its own that have the same name
	my %own = map { $_ => 1 } $text =~ /^static[^\n;=]*\n(\w+)\(/gm;
	$names{$name}{$1}++ while $text =~ /(?<![.>\w])(\w+)/g;
	delete $names{$name}{$_} for keys %own;
}
foreach my $file (keys %names)
{
	foreach my $function (keys %{ $names{$file} })
	{
		my $other = $owner{$function};

		next if !defined $other || $other eq $file;
		$arrows{$file}{$other} = $function;

		my ($from, $to) = map { $rank{s{/.*}{}r} } $file, $other;

		$upward{$function} = $file if defined $from && defined $to && $to > $from;
	}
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
	print "these files call one another in a circle:\n";
	foreach my $file (@$circle)
	{
		print "  $file calls $arrows{$file}{$_}() of $_\n" for grep { $arrows{$file}{$_} } @$circle;
	}
}
my @wrong = (
	(map { "$upward{$_} calls $_() of $owner{$_}, a later folder" } grep { !$may_be_called_from_below{$_} } sort keys %upward),
	(map { "$_() needs no exception any more" } grep { !$upward{$_} } sort keys %may_be_called_from_below));

print map { "  $_\n" } @wrong;
my $failed = !!@circles + !!@wrong;
printf "circles: %d passed, %d failed\n", 2 - $failed, $failed;
exit($failed ? 1 : 0);
