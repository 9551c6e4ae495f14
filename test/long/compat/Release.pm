# Release - an earlier release, as test/lib/tools/release.sh has staged it, and servers for its files.
#
#	for my $release (Release->all)
#	{
#		my $node = $release->start_server('today');		# or 'own', for the release's own build
#		... $release->path('sql/init.sql') ...
#	}
package Release;

use strict;
use warnings;

use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# The releases of test/releases, oldest first. Skips the whole test in a tree without history.
sub all
{
	my ($class) = @_;
	my @releases;

	for my $staged (split ' ', $ENV{PGQ_RELEASES} // '')
	{
		my ($commit, $bin) = split /=/, $staged, 2;
		my ($stage) = $bin =~ m{^(.*?/releases/\Q$commit\E)/} or die "$bin is not of release.sh";

		push @releases, bless { commit => $commit, bin => $bin, source => "$stage/source" }, $class;
	}
	plan skip_all => 'the releases are not in the git history of this source tree' unless @releases;
	return @releases;
}

sub commit { return $_[0]{commit}; }
sub path { return "$_[0]{source}/$_[1]"; }
sub text_of { return slurp_file($_[0]->path($_[1])); }

# The release's files that match the shell pattern, relative to its top.
sub files
{
	my ($self, $pattern) = @_;
	my @files = sort map { substr $_, length "$self->{source}/" } glob "'$self->{source}'/$pattern";

	return @files;
}

# Does the release's script create a function of that name?
sub has_function
{
	my ($self, $name) = @_;
	my ($share) = run_command([ "$self->{bin}/pg_config", '--sharedir' ]);

	return scalar grep { slurp_file($_) =~ /\bFUNCTION (?:quorum\.)?\Q$name\E\(/ } glob "'$share'/extension/pg_quorum--*.sql";
}

# The release's own tests of its manual. The first two releases have none.
sub manual_tests { return $_[0]->files('test/t/*/*_{manual,tutorial}.pl'); }

# Adds a server of that build to the cluster. Both builds have the same PostgreSQL, so the data
# directory can be a copy of today's template, which is faster than the release's initdb.
sub add_server
{
	my ($self, $cluster, $build, %args) = @_;
	my $node = $cluster->add_node(%args, init => [ extra => [qw(--no-locale --encoding=UTF8)] ]);

	$node->{_install_path} = dirname($self->{bin}) if $build eq 'own';
	$node->start;
	return $node;
}

# One server, as the release's test/lib/tools/run.sh gave it to pg_regress. Its log has the SQLSTATE
# of each message that a client gets.
sub start_server
{
	my ($self, $build) = @_;

	return $self->add_server(QuorumCluster->new(nodes => 0), $build,
		name => "$self->{commit}_$build",
		conf => $self->text_of('test/regress.conf')
		  . "max_prepared_transactions = 2\nlog_error_verbosity = verbose\nlog_min_messages = notice\n");
}

1;
