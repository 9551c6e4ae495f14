#!/usr/bin/perl
#
# targets.pl ROOT - does every test file belong to a make target, and every TAP file to CI?
#
# A test that nothing runs rots unnoticed. The runners find the files of the usual folders by
# themselves. So a file is lost if it lies elsewhere, has the wrong suffix, or is left out by a list.
#
use strict;
use warnings;

use File::Find;

chdir(shift // '') or die "usage: targets.pl ROOT\n";
my ($passed, $failed) = (0, 0);

sub slurp
{
	open my $in, '<', $_[0] or die "$_[0]: $!\n";
	local $/;
	return scalar <$in>;
}

sub check
{
	my (@wrong) = @_;

	print "  $_\n" for @wrong;
	@wrong ? $failed++ : $passed++;
}

sub suite { return map { chomp; $_ } `test/lib/tools/suite.pl @_`; }
sub listed { return slurp("test/$_[0]") =~ /^(test\/\S+)/gm; }
sub base_name { return $_[0] =~ s{.*/}{}r; }

my @files;

find({ no_chdir => 1, wanted => sub { push @files, $_ if -f } }, qw(test sql specs expected));
@files = sort @files;
my $makefile = (slurp('Makefile') . slurp('test/Makefile')) =~ s/^#.*//gmr;

# The lists name only files that exist, and each only once.
for my $list (qw(check.list long.list))
{
	my %seen;

	check(map { "test/$list names $_ twice, or it does not exist" } grep { !-f || $seen{$_}++ } listed($list));
}

# make check-world runs each TAP file, and .ci/run does so within its ten turns of four parts.
my @tap = grep { m{^test/t/.*\.pl$} } @files;
my %in_world = map { $_ => 1 } suite('world');
my ($releases_rule) = $makefile =~ /^check-releases:.*\n((?:\t.*\n)+)/m;
my %in_ci = map { $_ => 1 } suite('check'), map { suite('ci', $_ % 10, int($_ / 10)) } 0 .. 39;

check(map { "make check-world leaves out $_" } grep { !$in_world{$_} } @tap);
check(map { ".ci/run never runs $_" } grep { !$in_ci{$_} && index($releases_rule, base_name($_)) < 0 } @tap);

# A folder of TAP files is named after a folder of the source, unless its subject cuts across them.
my %cuts_across = map { $_ => 1 } qw(command containers majors manual random security);

check(map { "test/t/$_ is named after no folder of src or src/features" }
	grep { !$cuts_across{$_} && !-d "src/$_" && !-d "src/features/$_" } map { base_name($_) }
	glob 'test/t/*');

# A file that skips itself on PostgreSQL 15 has to name the target that runs it instead.
my %is_target = map { $_ => 1 } map { split ' ' } $makefile =~ /^([-\w ]+):(?!=)/gm;

check(map { "$_ needs another major or a variable, and does not name its make target" } grep {
	my ($skip) = grep { /major|\$ENV/ && !/^plan skip_all => "\$name/ } slurp($_) =~ /(plan skip_all.*?;$)/gms;

	$skip && !grep { $is_target{$_} } $skip =~ /\bmake ([-\w]+)/g;
} @tap);

# The files that a runner finds by their folder and suffix.
my $is_found = qr{^(?:test/t/.*\.pl|sql/\w+\.sql|specs/\w+\.spec|test/pgtap/\w+\.sql)$};

# Any other program has to be named by the Makefile, by a unit test's Makefile, or by a program that is.
my %is_reached = map { $_ => 1 } 'Makefile',
  grep { /$is_found/ || m{^test/(?:\w+/)*Makefile$} } @files;
my @programs = grep { /\.(?:pl|pm|sh|mk)$/ || m{^test/t/(?!.*\.(?:sql|md)$)} || m{^test/check$} } @files;

for (my @todo = keys %is_reached; @todo;)
{
	my $text = slurp(shift @todo) =~ s/^\s*#.*//gmr;

	for my $program (grep { !$is_reached{$_} } @programs)
	{
		# Perl names a module without its suffix, and so does test/long/clients/run.sh name
		# its tests.
		my $name = base_name($program =~ s{\.pm$|^test/long/clients/.*\K\.pl$}{}r);

		next if index($text, $name) < 0;
		$is_reached{$program} = 1;
		push @todo, $program;
	}
}

# Benchmarks are no tests, and test/long/clients/run.sh runs the client.sh of every folder.
check(map { "no make target runs $_" } grep { !$is_reached{$_} && !m{^test/bench/} } @programs);

# pg_regress and the isolation tester need both halves of a test, and C tests need a Makefile.
check(
	(map { "no runner finds $_" } grep { m{^(?:sql|specs|test/pgtap)/} && !/$is_found/ } @files),
	(map { "$_ belongs to no test" } grep { m{^expected/(\w+?)(?:_\d)?\.out$} && !-e "sql/$1.sql" && !-e "specs/$1.spec" } @files),
	(map { "no Makefile builds $_" } grep { m{^(test/.*)/test_\w+\.c$} && !-e "$1/Makefile" } @files));

# Each feature to which the README links has a test in make check.
my %is_tested = map { $_ => 1 } map { split ' ' } slurp('test/check.list') =~ /^test\/\S+[ \t]+(.*)/gm;
my %is_no_feature = map { $_ => 1 } qw(performance sizing);
my %pages = map { $_ => 1 } slurp('README.md') =~ m{\(doc/(?:using|operating)/([-\w]+)\.md}g;

check(map { "test/check.list has no test for $_.md" } grep { !$is_tested{$_} && !$is_no_feature{$_} } sort keys %pages);

print "targets: $passed passed, $failed failed\n";
exit($failed ? 1 : 0);
