#!/usr/bin/perl
#
# statements.pl SRC PG_CONFIG - do the tables of src/ddl have a row for each utility statement and
# each subcommand of ALTER TABLE that this PostgreSQL has? Without one it would be refused.
#
use strict;
use warnings;

my ($src, $pg_config) = @ARGV;
die "usage: statements.pl SRC PG_CONFIG\n" unless $pg_config;

sub slurp
{
	open my $in, '<', $_[0] or die "$_[0]: $!\n";
	local $/;
	return <$in>;
}

chomp(my $include = `$pg_config --includedir-server`);
my $header = slurp("$include/nodes/parsenodes.h");

# Queries, and parts of other statements.
my %no_utility = map { ("T_${_}Stmt" => 1) } qw(Raw Insert Delete Update Merge Select SetOperation Return PLAssign ReplicaIdentity);
my @statements = grep { !$no_utility{$_} } map { "T_$_" } $header =~ /^typedef struct (\w+Stmt)$/gm;

# The internal ones never reach the hook.
my @subcommands = $header =~ m{^\t(AT_\w+)\b(?!.*internal to commands/tablecmds\.c)}gm;

my $failed = 0;
for ([ 'ddl_ops.c', 100, @statements ], [ 'statements/alter_table.c', 50, @subcommands ])
{
	my ($file, $at_least, @kinds) = @$_;
	my %row = map { $_ => 1 } slurp("$src/ddl/$file") =~ /^\t\[(\w+)\] = \{\s*(?:DDL|ALTER)_(?!UNKNOWN)/gm;
	my @missing = grep { !$row{$_} } @kinds;

	die "parsenodes.h of $pg_config was not understood\n" if @kinds < $at_least;
	print "src/ddl/$file has no row for @missing\n" if @missing;
	$failed++ if @missing;
}
printf "statements: %d passed, %d failed\n", 2 - $failed, $failed;
exit($failed ? 1 : 0);
