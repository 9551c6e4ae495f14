# The pgTAP files of each earlier release (PGQ_RELEASES) pass on today's build.
use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Differences;
use Release;
use Tap;
use Test::More;

# A test of throws_ok() that gets the right SQLSTATE with another message.
sub is_wording
{
	my ($difference) = @_;

	return join("\n", @{ $difference->{now} }) =~ /^caught: (\w{5}): .*^wanted: \1: /ms;
}

# A test of a list of functions that only finds more of them, all of which are new.
sub is_addition
{
	my ($release, $node, $difference) = @_;
	my (undef, $heading, @records) = @{ $difference->{now} };
	my @names = map { /^\("?(?:quorum\.)?(\w+)(?:\(.*\)"?)?\)$/ } @records;

	return 0 unless @records && @names == @records && $heading =~ /^(?:Extra|Unexpected) records:/;
	return !grep {
		$release->has_function($_) || !$node->safe_psql('postgres',
			"SELECT count(*) FROM pg_proc WHERE proname = '$_' AND pronamespace = 'quorum'::regnamespace")
	} @names;
}

for my $release (Release->all)
{
	my $node = $release->start_server('today');
	my @files = $release->files('test/pgtap/*.sql');
	my @psql = (qw(psql -XAtq -v ON_ERROR_STOP=1 -d), $node->connstr('postgres'), '-f');

	$node->safe_psql('postgres', $release->text_of('sql/init.sql') . 'CREATE EXTENSION pgtap');
	differences_are_listed($release, qr{^test/pgtap/}, \@files,
		grep { !is_wording($_) && !is_addition($release, $node, $_) }
		map { Tap::differences($_, @psql, $release->path($_)) } @files);
	$node->stop;
}
done_testing();
