# Copying - the ending of every test that builds a schema of some variety: what the log has built,
# a join and a rebuild must reproduce.
#
#	Copying::join_and_rebuild($c, 'the random schema');
#
# A new server joins, and an old member is rebuilt. Then a server of each major in PGQ_MAJORS
# (test/lib/tools/majors.sh) joins and is rebuilt. The new servers are removed again.
package Copying;

use strict;
use warnings;

use File::Basename;
use File::Path qw(rmtree);
use QuorumCluster;
use Test::More;

my $servers = 0;

# The installations of the newer majors that this run has.
sub newer_majors { return map { dirname(s/^\d+=//r) } split ' ', $ENV{PGQ_MAJORS} // ''; }

# A running server that has the extension, and the encoding and locale of the cluster.
# install_path => of another major; prepare => a function that gets the server before its start.
sub new_server
{
	my ($c, %how) = @_;
	my @options = split /\|/, ($c->alive)[0]->safe_psql($QuorumCluster::DB, q(
		SELECT concat_ws('|', '--encoding=' || pg_encoding_to_char(encoding),
			'--lc-collate=' || datcollate, '--lc-ctype=' || datctype,
			'--locale-provider=icu|--icu-locale=' || CASE datlocprovider WHEN 'i'
				THEN coalesce(j ->> 'datlocale', j ->> 'daticulocale') END)
		FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()));
	my $node = $c->add_node(name => $c->{prefix} . '_copy' . ++$servers,
		install_path => $how{install_path}, init => [ extra => \@options ]);

	$how{prepare}->($node) if $how{prepare};
	$c->restart($node);
	$node->safe_psql($QuorumCluster::DB, 'CREATE EXTENSION pg_quorum');
	return $node;
}

sub remove_server
{
	my ($c, $node) = @_;
	my $name = $node->name;

	($c->others($node))[0]->safe_psql($QuorumCluster::DB, "SELECT quorum.remove_member('$name')");
	$node->stop('immediate');
	$c->remove_node($node);
	$c->wait_for_leader;
	rmtree($node->data_dir) if Test::More->builder->is_passing;
}

# In each database: what quorum.verify() finds, and the objects that the member has had to
# leave out.
sub differences
{
	my ($c, $node) = @_;
	my @databases = $c->{databases} ? split /\n/, $node->safe_psql($QuorumCluster::DB,
		'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2')
	  : $QuorumCluster::DB;

	return map {
		my ($state, $out, $err) = $c->in($_)->try_sql($node, q(
			SELECT v::text FROM quorum.verify() v WHERE same IS NOT TRUE
			UNION ALL SELECT u::text FROM quorum._uncopied u));
		split /\n/, $state ? $err : $out;
	} @databases;
}

# As try_sql(), for a statement that copies. An earlier repair may still have the turn for a moment.
sub try_copy
{
	my ($c, $node, $sql) = @_;
	my @result;

	QuorumCluster::poll(sub { (@result = $c->try_sql($node, $sql,
		timeout => 10 * $QuorumCluster::PATIENCE_S))[0] ne '55006' });
	return @result;
}

# The statement copies the cluster to that server. Returns true if it has worked.
sub copies
{
	my ($c, $node, $sql, $what, $expected) = @_;
	my ($state, undef, $err) = try_copy($c, $node, $sql);
	my @found;

	is($state, '', $what) or diag($err), return 0;
	$c->settle;

	# Indexes and materialized views may still be built in the background.
	QuorumCluster::poll(sub { !(@found = grep { !$expected || !/$expected/ }
		  differences($c, $node)) });
	is(join("\n", @found), '', "$what, and is equal to the others");
	return 1;
}

# prepare => as for new_server(); expected => a pattern for the differences that the test has
# caused; rebuild => the old member to rebuild, or 0 to rebuild the new server and leave the old
# ones alone; check => a function with further comparisons, which runs after the copies within
# this major.
sub join_and_rebuild
{
	my ($c, $what, %how) = @_;
	my $writer = $c->ask(($c->alive)[0], 'SELECT writer FROM quorum.status');
	my $old = $how{rebuild} // (grep { $_->name ne $writer } reverse $c->alive)[0];

	for my $path (undef, newer_majors())
	{
		my $new = new_server($c, %how, install_path => $path);
		my $who = $path ? 'PostgreSQL ' . substr(
			$new->safe_psql($QuorumCluster::DB, 'SHOW server_version_num'), 0, 2) : 'a server';

		# Another major's installation may have another version of ICU.
		my $expected = join '|', $how{expected} // (), $path ? '"version of ' : ();

		copies($c, $new, $c->join_sql(($c->alive)[0]), "$what: $who joins", $expected) or return;
		copies($c, $path ? $new : $old || $new, 'SELECT quorum.rebuild()', "$what: $who is rebuilt",
			$expected) or return;
		$how{check}->() if $how{check} && !$path;
		remove_server($c, $new);
	}
}

1;
