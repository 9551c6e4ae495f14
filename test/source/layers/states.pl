#!/usr/bin/perl
#
# states.pl ROOT - does only src/member decide what a state allows, and does the manual agree with it?
#
# A condition that combines two questions about the member's state is a private table of states.
# It would overlook the next state that is added. src/member/README.md says what to do instead.
#
use strict;
use warnings;

chdir(shift // '') or die "usage: states.pl ROOT\n";

sub slurp
{
	open my $in, '<', $_[0] or die "$_[0]: $!\n";
	local $/;
	return scalar <$in>;
}

my $failed = 0;

sub judge
{
	print map { "  $_\n" } @_;
	$failed++ if @_;
	return;
}

# --- combinations ---

my $question = qr/\b(?:member_(?:may|is|obstacle|phase|kind|stopped_index)
	| node_(?:may|is|obstacle|in_cluster|acts_locally|has_no_cluster|tablesync_wanted) | formation_founding)\(/x;

# These functions may have so many such conditions. The list is not meant to grow.
my %excused = (
	# The set-up is one of the writers of the state.
	finish_founding => 1, report_failure => 1, setup_member_main => 1,

	# Each of these mixes the states with a fact of its own, in a way that no single need expresses.
	prepared_work => 2, can_catch_up => 1, why_not_writer => 1, show_mode => 1,
	large_object_stays_apart => 1);

my (@wrong, %found);
foreach my $file (grep { !m{^src/(?:member/|node/require\.)} } glob 'src/{,*/,*/*/,*/*/*/}*.[ch]')
{
	my $code = slurp($file) =~ s{/\*.*?\*/|"(?:\\.|[^"\\\n])*"}{ }gsr;

	while ($code =~ /^(?:\#define )?(\w+)\(((?:[^\n]*\\\n)+[^\n]*|[^{;#]*\n\{\n.*?^\}|[^\n]*)/gms)
	{
		my ($function, $body) = ($1, $2);
		my $count = grep { (() = /$question/g) > 1 } split /[;{}]|\belse\b|\)\n\s*(?=\w)/, $body;

		$found{$function} = 1 if $count;
		push @wrong, "$file: $function() combines states; name a need instead" if $count > ($excused{$function} // 0);
		push @wrong, "$file: $function() requires two needs in a row; name one" if $body =~ /node_require\(\w+\);\s*node_require\(/;
	}
	push @wrong, "$file: only the Raft worker, the apply worker and the set-up change the state, through src/node"
	  if $file !~ m{^src/node/} && $code =~ /\bmember_(?:enter|set_(?!password)\w+|note_quorum_lost|stop_before_start)\(/;
}
judge(@wrong, map { "$_() no longer needs its place in $0" } grep { !$found{$_} } sort keys %excused);

# --- the manual ---

my $source = slurp('src/member/permits.c') =~ s{/\*.*?\*/}{}gsr;
my @needs = slurp('src/member/permits.h') =~ /^\tNEED_(\w+),/gm;
my @states = grep { $_ ne 'NO_STATE' } slurp('src/member/state.h') =~ /^\tMEMBER_(\w+)/gm;
my %bit = map { $needs[$_] => 1 << $_ } 0 .. $#needs;
my %macros = $source =~ /^#define (\w+)\s+(.*)/gm;

# The value of an expression of the table, as the compiler would find it.
sub needs_in
{
	my ($expression) = @_;

	$expression =~ s/\bALL_BUT\b/~/g;
	$expression =~ s/\bALL\b/~0/g;
	$expression =~ s{\bN\((\w+)\)}{$bit{$1} // die "there is no need $1\n"}ge;
	$expression =~ s{\b([A-Z_]+)\b}{needs_in($macros{$1} // die "there is no macro $1\n")}ge;
	return eval($expression) // die "$expression: $@";    ## no critic (ProhibitStringyEval)
}

sub verdict
{
	my ($row, $need, @further) = @_;
	my $has = sub { needs_in($row->{ $_[0] } // '0') & $bit{$need} };

	return @further ? verdict($row, @further) : 'yes' if $has->('allows');
	return '57P03' if $need eq 'ROLES';
	return 'no' if $need =~ /SHOW_WRITABLE|TRAFFIC/;
	return ($has->('read_only') ? '25006' : '55000') . ($has->('waits') ? ' after ' . $row->{wait_ms} / 1000 . ' s' : '');
}

# The needs of each column, in the order in which the operation meets them.
my @columns = ([qw(WRITE TABLES)], [qw(LOCK TABLES)], ['ROLES'], ['SHOW_WRITABLE'], ['READ_TRAFFIC']);
my ($section) = slurp('doc/concepts.md') =~ /^## The states of a member\n(.*?)^## /ms or die "doc/concepts.md lacks the states\n";
my $table = slurp('doc/reference/states.md') =~ s/^## .*//msr;
my %shown = map { my @cells = split / *\| */; $cells[1] => "@cells[ 3 .. $#cells ]" }
  $table =~ /^(\| [a-z].*)$/gm;
my (%roles, @differences);

delete $shown{state};
foreach my $state (@states)
{
	my ($text) = $source =~ /^\t\[MEMBER_$state\] = \{(.*?)^\t\},/ms or die "src/member/permits.c has no row for MEMBER_$state\n";
	my %row = map { s/^"|"$//gr } $text =~ /\.(\w+) = (.*?),\n(?=\t\t\.|\z)/gs;
	my $right = join ' ', $row{role} ? "`$row{role}`" : 'any', map { verdict(\%row, @$_) } @columns;
	my $manual = delete $shown{ $row{name} } // 'nothing';

	$roles{ $row{role} } = 1 if $row{role};
	push @differences, "doc/reference/states.md: state \"$row{name}\" has $manual, and in the source $right" if $manual ne $right;
}
judge(@differences, map { "doc/reference/states.md: the source has no state \"$_\"" } sort keys %shown);

# The diagram has the roles: those of the table, and those that Raft gives to a running member.
my ($raft_roles) = slurp('src/node/raft_worker/status.c') =~ /^role_name\((.*?)^\}/ms;
my %drawn = map { $_ => 1 } map { (/(\w+) -->/, /--> (\w+)/) } split /\n/, $section;

$roles{$_} = 1 for $raft_roles =~ /"(\w+)"/g;
delete $roles{standby};    # A standby is no member, and has no transitions.
judge((map { "doc/concepts.md: the diagram lacks role $_" } grep { !$drawn{$_} } sort keys %roles),
	map { "doc/concepts.md: the source has no role $_" } grep { !$roles{$_} } sort keys %drawn);

printf "states: %d passed, %d failed\n", 3 - $failed, $failed;
exit($failed ? 1 : 0);
