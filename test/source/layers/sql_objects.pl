#!/usr/bin/perl
#
# sql_objects.pl SRC - does the kernel do without the SQL objects of the features?
#
# An object is a feature's if only the NN_*.sql files of features create it. The kernel must not
# name such an object in its SQL files or in the strings of its C files, and its SQL files must not
# declare a function that a feature has written in C. A message to the user may name any object.
#
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Layers;

read_layers(shift);

# These arrays may have the bare names of features' objects. The first ones only classify an object
# that PostgreSQL presents to the kernel, so nothing is missed if the object does not exist. Each is
# one rule for the whole extension, with a safe default for the names that it lacks.
my %may_list_names = (
	'rows/home_only.c' => 'functions_for_all|relations_for_all',
	'rows/known_state.c' => 'exceptions',
	'rows/own_statements.c' => 'tables_for_clients|unguarded_tables',
	'copy/tablesync_state.c' => 'witness_tables',
	'node/databases/database_news.c' => 'work_tables',

	# These are names of PostgreSQL's own functions, which the replacements share.
	'lib/replace_calls.c' => 'words',

	# A table's place in this array is its number in the log, so two features must not choose it.
	'rows/tables.c' => 'own_names');

my $KIND = qr/FUNCTION|PROCEDURE|AGGREGATE|TABLE|VIEW|SEQUENCE|TYPE|DOMAIN/;
my $KEYWORD = qr/\b(?:SELECT|FROM|JOIN|INSERT|UPDATE|DELETE|LOCK|TABLE|PERFORM|CALL)\b/;
my $C_STRING = qr/"(?:\\.|[^"\\])*"/;
my $SQL_STRING = qr/'(?:[^']|'')*'/;

my @c_files = grep { layer_of($_) ne 'upgrade' } below_src('*.[ch]');
my @sql_files = grep { layer_of($_) ne 'upgrade' } below_src('[0-9][0-9]_*.sql');
my (%feature_of, %is_kernels, %feature_of_symbol, @wrong);

sub only_line_breaks { return $_[0] =~ tr/\n//cdr; }
sub sql_of { return slurp($_[0]) =~ s{($SQL_STRING)|--[^\n]*}{$1 // ''}ger; }
sub is_sentence { return $_[0] !~ $KEYWORD && $_[0] =~ /\w+,? [a-z]+ \w/; }

sub report
{
	my ($file, $text, $pattern, $owners) = @_;

	while ($text =~ /$pattern/g)
	{
		my ($name, $before) = ($1, substr $text, 0, pos $text);

		push @wrong, sprintf 'src/%s:%d: %s belongs to %s', $file, 1 + ($before =~ tr/\n//), $name,
		  $owners->{$name} if $owners->{$name};
	}
}

foreach my $file (@sql_files)
{
	foreach my $name (sql_of($file) =~ /\bCREATE (?:OR REPLACE |UNLOGGED )?$KIND quorum\.(\w+)/g)
	{
		is_kernel($file) ? ($is_kernels{$name} = 1) : ($feature_of{$name} = layer_of($file));
	}
}
delete @feature_of{ keys %is_kernels };
%feature_of or die "no feature has an SQL object\n";
foreach my $file (grep { !is_kernel($_) } @c_files)
{
	$feature_of_symbol{$_} = layer_of($file)
	  for slurp($file) =~ /^(?:PG_FUNCTION_INFO_V1|SQL_FUNCTION)\((\w+)/gm;
}

foreach my $file (grep { is_kernel($_) } @sql_files)
{
	my $text = sql_of($file) =~ s{($SQL_STRING)}{is_sentence("$1") ? only_line_breaks($1) : $1}ger;

	report($file, $text, qr/(?|\bquorum\.(\w+)|'(_\w+)')/, \%feature_of);
	report($file, $text, qr/'MODULE_PATHNAME',\s*'(\w+)'/, \%feature_of_symbol);
}

foreach my $file (grep { is_kernel($_) } @c_files)
{
	my $text = without_comments($file) =~ s/^#define \w+_FILE\b.*//mgr;    # the name of a file

	foreach my $array (split /\|/, $may_list_names{$file} // '')
	{
		$text =~ s/(\b$array\[\] = \{.*?\};)/only_line_breaks($1)/se
		  or push @wrong, "src/$file has no array $array, which therefore needs no exception";
	}

	# Adjacent literals are one string.
	$text =~ s{('(?:\\.|[^'\\])')|(\berr(?:msg|detail|hint)\w*\()?((?:$C_STRING\s*)+)}
		{my ($whole, $is_message, $string) = ($&, $2, $3 // '');
		 $is_message || is_sentence($string) ? only_line_breaks($whole) : $whole}ge;
	report($file, $text, qr/(?|\bquorum\.(\w+)|"(\w+)")/, \%feature_of);
}
conclude('sql objects', @wrong);
