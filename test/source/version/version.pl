#!/usr/bin/perl
#
# version.pl TOP - do the files that packagers read agree with the control file?
# And, in a scratch repository, does make next-version leave a tree like that?
use strict;
use warnings;

use File::Temp qw(tempdir);
use Test::More;

my $DIFFERENCES = 'test/long/compat/differences.list';

sub slurp
{
	open my $in, '<', $_[0] or die "$_[0]: $!\n";
	return do { local $/; <$in> };
}

sub agrees
{
	my ($what) = @_;
	my ($version) = slurp('pg_quorum.control') =~ /^default_version = '(.*)'/m;

	is(join(' ', slurp('META.json') =~ /"version": "(.*)"/g), "$version.0 $version.0 1.0.0", "$what: META.json");
	like(slurp('debian/changelog'), qr/\Apg-quorum \(\Q$version\E\.0\)/, "$what: debian/changelog");
	is((slurp('CHANGELOG.md') =~ /^## (.*)/m)[0], $version, "$what: CHANGELOG.md");
	return $version;
}

sub run { return system("{ $_[0]; } >../output 2>&1") == 0; }

chdir(shift // '') or die "usage: version.pl TOP\n";
my $version = agrees('this version');
my $scratch = tempdir(CLEANUP => 1);

delete @ENV{qw(MAKEFLAGS MAKELEVEL MFLAGS)};
mkdir "$scratch/tree";
system('cp', '-r', qw(Makefile META.json CHANGELOG.md debian src), glob('*.control'), "$scratch/tree") == 0 or die;
system('install', '-D', $_, "$scratch/tree/$_") == 0 or die for 'test/releases', $DIFFERENCES;
system("printf '\nReason: none\n' >>'$scratch/tree/$DIFFERENCES'") == 0 or die;
chdir "$scratch/tree" or die;
run('git init && git add . && git -c user.name=test -c user.email=test@localhost commit -m release && make scripts') or die slurp('../output');
my %built = map { $_ => slurp($_) } glob 'pg_quorum--*.sql';

ok(!run("make next-version VERSION=$_"), "\"$_\" is refused as the next version") for $version, '1.0', 'two', '2.0.0';
ok(run('make next-version'), 'the next version is begun') or diag slurp('../output');
my $next = agrees('the next version');

is($next, $version =~ s/(\d+)$/$1 + 1/er, 'it is the next minor one');
is(join(' ', grep { slurp("src/upgrade/released/$_") eq $built{$_} } sort keys %built),
	join(' ', sort keys %built), 'the scripts are frozen');
is(join(' ', map { /--([\d.]+)\.sql/ } grep { !/--.*--/ } glob 'src/upgrade/released/*.sql'),
	"1.0 $version", 'only the install scripts that are still read are kept');
unlike(slurp($DIFFERENCES), qr/^Reason/m, 'the differences to the former manual are gone');
like(slurp('test/releases'), qr/^[0-9a-f]+\t\Q$version\E\trolling\n\z/m, 'the commit is among the releases');
is(scalar(() = slurp('test/releases') =~ /\trolling$/mg), 1, 'and the only one that rolls');
my ($name, $next_name) = map { 'PGQ_V' . tr/./_/r } $version, $next;
like(slurp('src/node/version.h'),
	qr/^#define $next_name\t\d+\n.*^#define PGQ_LAST_RELEASE\t$name\n/ms,
	'the library knows both versions');

run(q(echo 'CREATE VIEW quorum.added AS SELECT 1;' >src/sqlsrc/89_added.sql && make scripts)) or die slurp('../output');
my $update = slurp("pg_quorum--$version--$next.sql");

is(join(' ', $update =~ /^((?:CREATE|ALTER|DROP) (?:VIEW|TABLE) .*)/mg), 'CREATE VIEW quorum.added AS SELECT 1;', 'the update script has what is new');

chdir '/';
done_testing();
my $failed = grep { !$_ } Test::More->builder->summary;
printf "version: %d passed, %d failed\n", Test::More->builder->current_test - $failed, $failed;
