#!/usr/bin/perl
#
# script.pl FROM TO FIRST LAST - print the script that turns an extension made by the
# install script FROM into one made by TO. It consists of
#
#	- FIRST, for what cannot be derived;
#	- each statement of TO that FROM lacks, with CREATE OR REPLACE where the
#	  object exists. A table that exists is left to FIRST;
#	- DROP for each object that only FROM creates;
#	- LAST, for what needs the new objects;
#	- the end of TO, from the statement on that moves the tables.
#
# What FIRST drops, or moves to another schema, is created again, with its
# privileges and comment. The DO blocks of TO always run, so they must be
# idempotent. Unchanged statements are left out, which keeps the privileges that
# an administrator has changed.
#
# Statements are compared as text. test/t/upgrade/150_updated_equals_created.pl compares the result.
use strict;
use warnings;

my $STRING = qr/\bE'(?:[^'\\]|\\.|'')*+'|'[^']*+'|"[^"]*+"|(?<tag>\$\w*\$).*?\k<tag>/s;
my $COMMENT = qr{--[^\n]*|/\*.*?\*/}s;
my $PARENS = qr/(\((?:[^()']++|'[^']*+'|(?-1))*\))/;
my $NAME = qr/(?:[\w.]|"[^"]*")+/;

sub slurp
{
	my ($path) = @_;

	open my $file, '<', $path or die "$path: $!\n";
	return do { local $/; <$file> };
}

# "(a int, OUT b text, c text DEFAULT '')" as DROP FUNCTION takes it
sub input_arguments
{
	my ($list) = @_;
	my @arguments;

	$list =~ s/^\(|\)$//g;
	push @arguments, $1 while $list =~ /\G ?((?:[^,('\[]++|'[^']*+'|\[[^\]]*\]|$PARENS)+),?/g;
	return '(' . join(', ', map { s/ DEFAULT .*| $//r } grep { !/^OUT / } @arguments) . ')';
}

# Kind, name and what DROP needs besides, of the object that a statement creates.
sub created_object
{
	local ($_) = @_;

	return ($1, $2, input_arguments($3)) if /^CREATE (?:OR REPLACE )?(FUNCTION|PROCEDURE|AGGREGATE) ($NAME) ?$PARENS/;
	return ($1, $2, " ON $3") if /^CREATE (POLICY|TRIGGER) ($NAME) .*?\bON ($NAME)/;
	return ('INDEX', "quorum.$1", '') if /^CREATE (?:UNIQUE )?INDEX (?!ON )($NAME)/;
	return ($1, $2, '') if /^CREATE (?:OR REPLACE |UNLOGGED )?(VIEW|TABLE|SEQUENCE|TYPE|DOMAIN) ($NAME)/;
	return;
}

# Each statement with its text, the same without comments and layout, and its object.
sub statements
{
	my ($sql) = @_;
	my ($text, $plain, @statements) = ('', '');

	$sql =~ s/^\\echo .*//m;
	while ($sql =~ /\G(?:(?<space>\s+|$COMMENT)|$STRING|\w+|.)/gs)
	{
		my ($token, $is_space) = ($&, defined $+{space});

		next if $is_space && $text eq '';
		$text .= $token;
		$plain .= !$is_space ? $token : substr($plain, -1) eq ' ' ? '' : ' ';
		next if $token ne ';' || $plain =~ /\bBEGIN ATOMIC\b/ && $plain !~ /; END;$/;

		my ($kind, $name, $rest) = created_object($plain);

		push @statements, { text => $text, plain => $plain, kind => $kind // '', name => $name // '',
			object => $kind ? "$kind $name$rest" : '' };
		$text = $plain = '';
	}
	die "unfinished statement: $text\n" if $text ne '';
	return @statements;
}

sub dropped_names
{
	return map { $_ => 1 } map { $_->{plain} =~ s/$PARENS//gr =~ /\bquorum\.\w+/g }
	  grep { $_->{plain} =~ /^DROP (?!POLICY|TRIGGER)|^ALTER .* SET SCHEMA / } @_;
}

die "usage: script.pl FROM TO FIRST LAST\n" unless @ARGV == 4;
my ($from, $to, $first, $last) = map { [ statements(slurp($_)) ] } @ARGV;
my ($move) = grep { $to->[$_]{plain} =~ /^DO .*_place_tables\(true\)/s } keys @$to;
my @end = splice @$to, $move // @$to;
my %had_statement = map { $_->{plain} => 1 } @$from;

# The last statement that defines each object.
my %had_object = map { $_->{object} => $_ } @$from;
my %has_object = map { $_->{object} => $_ } @$to, @end;

my %has_routine = map { $_->{name} => 1 } grep { $_->{object} =~ /\)$/ } @$to;

# Gone when the derived part begins: dropped by FIRST, or only a tool of the install script.
my %gone = dropped_names(@$first, @$from);

sub is_needed
{
	my ($statement) = @_;
	local $_ = $statement->{plain};

	return 1 if /^DO / || $gone{ $statement->{name} };
	return 0 if $statement->{kind} eq 'TABLE' && $had_object{ $statement->{object} };
	return 1 if !$had_statement{$_};
	return $_ ne $had_object{ $statement->{object} }{plain}
	  if $statement->{object} && $statement == $has_object{ $statement->{object} };
	return /^(GRANT|REVOKE|COMMENT|DROP) / && grep { $gone{$_} } s/ IS '.*|$PARENS//gsr =~ /\bquorum\.\w+/g;
}

sub replacing
{
	my ($statement) = @_;

	return "DROP $statement->{object};\n$statement->{text}"
	  if $statement->{kind} =~ /INDEX|POLICY|TRIGGER/ && $had_object{ $statement->{object} } && !$gone{ $statement->{name} };
	return $statement->{text} =~ s/^CREATE (?=FUNCTION|PROCEDURE|AGGREGATE|VIEW)/CREATE OR REPLACE /r
	  if $had_object{ $statement->{object} };
	return $statement->{text};
}

# FIRST may have moved the object within a DO block.
sub dropping
{
	my ($statement) = @_;

	return "DROP $statement->{kind} IF EXISTS"
	  . substr($statement->{object}, length $statement->{kind}) . ';';
}

# A routine whose arguments change goes first, since its successor may have the same types.
my @obsolete = reverse grep { $_->{object} && !$has_object{ $_->{object} } && !$gone{ $_->{name} } } @$from;
my %commented = map { $_->{plain} =~ /^COMMENT ON (.*?) IS /s ? ($1 => 1) : () } @$to;
my @uncommented = grep { !$commented{$_} && !grep { $gone{$_} } /\bquorum\.\w+/g }
  map { $_->{plain} =~ /^COMMENT ON (.*?) IS /s } @$from;

print "$_\n\n" for
  q(\echo Use "ALTER EXTENSION pg_quorum UPDATE" to load this file. \quit),
  q(SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);),
  (map { "COMMENT ON $_ IS NULL;" } @uncommented),
  (map { $_->{text} } @$first),
  (map { dropping($_) } grep { $has_routine{ $_->{name} } } @obsolete),
  (map { replacing($_) } grep { is_needed($_) } @$to),
  (map { dropping($_) } grep { !$has_routine{ $_->{name} } } @obsolete),
  (map { $_->{text} } @$last, @end);
