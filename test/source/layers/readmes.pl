#!/usr/bin/perl
#
# readmes.pl ROOT - each folder of src has a README.md that names all its files, and only files
# that exist.
#
# A README names a file in backquotes. A bare name stands for a file of the README's own folder,
# so that the name of a file that has moved away is noticed. A file of another folder needs a path,
# from the README's folder, from src or from the root. A header may go unnamed if a C file has
# the same name.
#
use strict;
use warnings;

use File::Find;

chdir(shift // '') or die "usage: readmes.pl ROOT\n";

# "make next-version" adds files to this folder, so its README may name them by a pattern.
my $generated = 'src/upgrade/released';

# Headers of PostgreSQL and of libraries that a README mentions.
my %foreign = map { $_ => 1 } qw(postgres.h);

# What a build or an editor leaves among the sources.
my $leftover = qr/^\.|~$|\.(?:o|d|bc|gcno|gcda|orig|rej)$/;

# Text in backquotes that ends in one of these is taken for the name of a file.
my $suffix = qr/\.(?:c|h|sql|sh|pl|pm|control)$/;

sub files_of
{
	my ($folder) = @_;

	opendir my $dir, $folder or die "$folder: $!\n";
	return grep { -f "$folder/$_" && !/$leftover/ && $_ ne 'README.md' } sort readdir $dir;
}

sub exists_for
{
	my ($folder, $name) = @_;
	my @places = $name =~ m{/} ? ($folder, 'src', '.') : ($folder);

	return $foreign{$name} || grep { -f } map { glob "$_/$name" } @places;
}

sub problems_of
{
	my ($folder) = @_;
	my @files = files_of($folder);

	# Git leaves such a folder behind when its sources are gone and their object files are not.
	return () if !@files && !-e "$folder/README.md" && !grep { -d } glob "$folder/*";

	open my $in, '<', "$folder/README.md" or return "$folder: has no README.md";
	my @names = do { local $/; <$in> } =~ /`([\w.*\/-]+)`/g;
	my %named = map { $_ => 1 } @names;

	if ($folder eq $generated)
	{
		$named{s{.*/}{}r} = 1 for map { glob "$folder/$_" } @names;
	}
	my @unnamed = grep { !$named{$_} && !(/(.*)\.h$/ && -f "$folder/$1.c") } @files;
	my @missing = grep { /$suffix/ && !exists_for($folder, $_) } sort keys %named;

	return (map { "$folder/README.md: does not name $_" } @unnamed),
	  map { "$folder/README.md: names $_, which does not exist; a file of another folder needs its path" } @missing;
}

my @folders;
find({ no_chdir => 1, wanted => sub { $File::Find::prune = m{/\.}; push @folders, $_ if -d && !m{/\.} } }, 'src');
my @wrong = map { problems_of($_) } sort @folders;

print map { "  $_\n" } @wrong;
printf "readmes: %d passed, %d failed\n", @wrong ? (0, 1) : (1, 0);
exit(@wrong ? 1 : 0);
