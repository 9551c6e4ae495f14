# Defaults - the two ways to a cluster that has no setting of pg_quorum but names, addresses and
# the secret.
#
#	my $c = QuorumCluster->new(defaults => 1);
#	$c->found(add_database => 0); $c->ddl($schema);
#	Defaults::designate($c);		# "tables": all members write
#	Defaults::form_by_peers($c);		# "peers": one writer, all databases
#	is(join("\n", Defaults::settings_made($c)), '');
#
# The variable DEFAULTS names the way of make check-fault, check-life and check-clients.
package Defaults;

use strict;
use warnings;

use Carp;
use PostgreSQL::Test::Utils;
use QuorumCluster;

# "tables", "peers", or the empty string for a run that has settings.
sub way
{
	my $way = $ENV{DEFAULTS} // '';

	$way =~ /^(?:tables|peers|)$/ or croak 'DEFAULTS is "tables" or "peers"';
	return $way;
}

# The line for postgresql.conf that names a new secret.
sub secret_conf
{
	my $file = PostgreSQL::Test::Utils::tempdir() . '/secret';

	append_to_file($file, "correct horse battery staple\n");
	chmod 0600, $file;
	return "quorum.secret_file = '$file'\n";
}

# Starts the servers, which find each other as doc/operating/installation.md says.
sub form_by_peers
{
	my ($c) = @_;
	my $peers = join ', ', map { $c->address($_) } $c->nodes;
	my $secret = secret_conf();

	$_->append_conf('postgresql.conf', "quorum.peers = '$peers'\n$secret") for $c->nodes;
	$c->{databases} = 'all';
	$c->restart($c->nodes);
	$c->wait_until('all vote',
		sub { $c->ask($c->writer, 'SELECT count(*) FROM quorum.members WHERE is_voter')
			  eq $c->nodes });
	return $c;
}

# Calls add_table() for each table of the schema public that is not replicated yet. A parent is
# older than its children, and may bring them along. While all members run, it is drawn for each
# table whether a superuser makes the call, or an owner without further rights.
sub designate
{
	my ($c) = @_;
	my $next = q(SELECT min(oid)::regclass FROM pg_class
		WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition
			AND oid NOT IN (SELECT rel FROM quorum.tables));

	while (my $table = $c->node(1)->safe_psql($QuorumCluster::DB, $next))
	{
		$c->alive == $c->nodes && rand() < 0.5 ? add_as_owner($c, $table) : $c->add_tables($table);
	}
}

# The table belongs to an ordinary role for the time of the call.
sub add_as_owner
{
	my ($c, $table) = @_;
	my $ask = sub { $c->node(1)->safe_psql($QuorumCluster::DB, $_[0]) };
	my $tree = "pg_class WHERE oid = '$table'::regclass "
	  . "OR oid IN (SELECT relid FROM pg_partition_tree('$table'))";
	my ($lend, $return) = map {
		$ask->("SELECT format('ALTER TABLE %s OWNER TO %s;', oid::regclass, $_) FROM $tree")
	} q('designator'), 'relowner::regrole';

	$c->ddl('CREATE ROLE designator') unless $ask->(q(SELECT to_regrole('designator')));
	$c->ddl("$lend SET ROLE designator; SELECT quorum.add_table('$table'); RESET ROLE; $return");
}

# The settings that a file, a role or a database gives to the members, and that a run must not have.
sub settings_made
{
	my ($c) = @_;
	my $made = q(SELECT name FROM pg_file_settings WHERE name ^@ 'quorum.'
			AND name !~ '^quorum\.(node_name|address|http_address|peers|secret_file)$'
		UNION SELECT line FROM pg_db_role_setting, unnest(setconfig) line WHERE line ^@ 'quorum.');

	return map {
		my $name = $_->name;
		map { "$name has the setting $_" } split /\n/, $_->safe_psql($QuorumCluster::DB, $made);
	} $c->alive;
}

1;
