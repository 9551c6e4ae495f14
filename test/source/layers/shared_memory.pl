#!/usr/bin/perl
#
# shared_memory.pl SRC - does every module get its shared memory through lib/shared_part.h?
#
# There, one call both asks for the room and takes it, so the two sizes cannot differ.
#
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Layers;

# The second file only looks up a structure of PostgreSQL's own.
my %is_exempt = map { $_ => 1 } qw(lib/shared_part.h pg/system_identifier.c);
my @wrong;

read_layers(shift);
for my $file (grep { !$is_exempt{$_} } below_src('*.[ch]'))
{
	push @wrong, map { "$file calls $_(); use lib/shared_part.h" }
	  without_comments($file) =~ /\b(ShmemInit\w+|ShmemAlloc\w*|RequestAddinShmemSpace)\s*\(/g;
}
conclude('layers', @wrong);
