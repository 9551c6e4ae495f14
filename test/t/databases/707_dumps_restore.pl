# The output of pg_dumpall, and dumps of single databases, restore into a cluster that replicates all databases.
#
# Set-up: quorum.database, so that database postgres is a further one, which pg_dumpall --clean drops.
use strict;
use warnings;

use IPC::Run ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

$QuorumCluster::DB = 'shop';
my $dir = PostgreSQL::Test::Utils::tempdir;
my $user = $ENV{PGUSER} // getpwuid $<;

sub new_cluster
{
	my $c = QuorumCluster->new(nodes => 2, prefix => $_[0], databases => 'all', conf => "quorum.database = 'shop'\n");

	for my $node ($c->nodes)
	{
		$node->start;
		$node->safe_psql('postgres', 'CREATE DATABASE shop');
		$node->stop;
	}
	return $c;
}

# Runs a program against that server. Returns its errors and warnings, a line for each.
sub run_on
{
	my ($node, $program, @arguments) = @_;

	IPC::Run::run([ $program, '-h', $node->host, '-p', $node->port, @arguments ], '<', \undef, '>', \my $out, '2>', \my $err);
	note $err;
	return join "\n", $err =~ /(?:ERROR|WARNING|FATAL):  (.*)/g, $err =~ /^((?:pg_dump\w*|psql|pg_quorum): (?:error|this).*)/mg;
}

sub restore_all
{
	my ($from, $to, @options) = @_;

	is(run_on($from, 'pg_dumpall', '-f', "$dir/all.sql", @options), '', "pg_dumpall @options of " . $from->name);
	return run_on($to, 'psql', '-X', '-d', 'postgres', '-f', "$dir/all.sql");
}

# What the databases of the plain server have.
sub contents
{
	my ($node) = @_;

	return join "\n", (map { $node->safe_psql($_, 'SELECT current_database(), * FROM note ORDER BY id') } qw(postgres template1 app), 'my copy'),
	  $node->safe_psql('app', q(SELECT lo_get(4711), relowner::regrole, (TABLE total) FROM pg_class WHERE relname = 'note')),
	  $node->safe_psql('postgres', q(
		SELECT datname, datdba::regrole, encoding, datistemplate, datconnlimit, has_database_privilege('staff', d.oid, 'CONNECT'),
			shobj_description(d.oid, 'pg_database'), setconfig
		FROM pg_database d LEFT JOIN pg_db_role_setting ON setdatabase = d.oid WHERE datname !~ '^(shop|pg_quorum_)' ORDER BY 1;
		SELECT rolname, rolpassword, pg_has_role(oid, 'staff', 'member') FROM pg_authid WHERE rolname IN ('ann', 'staff') ORDER BY 1));
}

my $plain = PostgreSQL::Test::Cluster->new('plain');
my $NOTE = q(CREATE TABLE note (id serial PRIMARY KEY, body text); INSERT INTO note (body) VALUES (current_database()));

$plain->init;
$plain->start;
$plain->safe_psql('postgres', qq($NOTE; CREATE ROLE staff; CREATE ROLE ann LOGIN PASSWORD 'x' IN ROLE staff;
	CREATE DATABASE app OWNER ann TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' CONNECTION LIMIT 20; COMMENT ON DATABASE app IS 'first';
	ALTER DATABASE app SET work_mem = '5MB'; REVOKE CONNECT ON DATABASE app FROM PUBLIC));
$plain->safe_psql('app', qq(SET ROLE ann; $NOTE; SELECT lo_from_bytea(4711, 'x'); CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM note));
$plain->safe_psql('postgres', 'CREATE DATABASE "my copy" TEMPLATE app');
$plain->safe_psql('template1', $NOTE);
my $wanted = contents($plain);

# --- a plain server ---

my $first = new_cluster('a')->found;

is(restore_all($plain, $first->node(1)), qq(role "$user" already exists), 'it restores with the one error that any server gives');
$first->databases_equal('on all members');
is(contents($first->node(2)), $wanted, 'with all contents');

# The script unmarks template1 by an UPDATE of pg_database.
is(restore_all($plain, $first->node(1), '--clean'),
	qq(current user cannot be dropped\nrole "$user" already exists),
	'with --clean, it drops and creates postgres and template1, too');
$first->databases_equal('on all members');
is(contents($first->node(2)), $wanted, 'with all contents');

# --- a cluster ---

my $NOT_IN_EFFECT = 'the sagas, registers, fences and kinds of tables in this dump are not in effect yet';

$first->ddl($NOTE);
my $second = new_cluster('b')->found;
my $errors = restore_all($first->node(2), $second->node(1), '--clean', '--if-exists');

is(join("\n", grep { !/role|current user/ } split /\n/, $errors),
	qq(database "shop" cannot be dropped or renamed while this server is a member of a cluster\n)
		  . qq(database "shop" already exists\n)
	  . $NOT_IN_EFFECT,
	'it restores into another cluster, which keeps its roles and its home database');
$second->ddl('SELECT quorum.finish_restore()');
$first->kill9($first->nodes);
$second->ddl(q(SELECT quorum.move_writer('b2')));
is(contents($second->writer), $wanted, 'with all contents');
$second->in($_)->ddl(q(INSERT INTO note (body) VALUES ('later'))) for qw(shop postgres template1 app);
$second->databases_equal('whose tables are replicated, and whose sequences go on');

# --- into a plain server ---

sub is_plain_copy
{
	my ($target) = @_;

	is(contents($target), contents($second->writer), 'with all contents');
	is($target->safe_psql($_, q(INSERT INTO note (body) VALUES ('plain'); SELECT count(*) FROM note)), 3, "and ordinary tables in $_") for qw(shop app);
	$target->stop;
}

my ($installed, $bare) = map { PostgreSQL::Test::Cluster->new($_) } qw(installed bare);

$_->init, $_->start for $installed, $bare;
$second->in('app')->ddl('REFRESH MATERIALIZED VIEW total');	# as a restore does
is(restore_all($second->node(1), $installed),
	join("\n", qq(role "$user" already exists), ('pg_quorum is not in shared_preload_libraries, so only its data types work') x 5, $NOT_IN_EFFECT),
	"it restores into a plain server that has the extension's files");
is_plain_copy($installed);

# All servers here share those files, so the script gets the name of an extension that does not exist.
run_on($second->writer, 'pg_dumpall', '--exclude-database=shop', '-f', "$dir/further.sql");
append_to_file("$dir/absent.sql", slurp_file("$dir/further.sql") =~ s/^CREATE EXTENSION IF NOT EXISTS \Kpg_quorum/absent/mgr . "\\connect postgres\nCREATE DATABASE shop TEMPLATE template0;\n");
is(join("\n", grep { !/^(extension "absent" is not available|(schema "quorum"|trigger "!pg_quorum_.*) does not exist)$/ } split /\n/, run_on($bare, 'psql', '-X', '-d', 'postgres', '-f', "$dir/absent.sql")),
	qq(role "$user" already exists), 'without those files, only the extension and its triggers give errors in the further databases');
run_on($second->writer, 'pg_dump', '-Fc', '-f', "$dir/shop.dump", 'shop');
is(run_on($bare, 'pg_quorum', '-q', '-d', 'shop', 'restore', "$dir/shop.dump"), '', 'and pg_quorum restore brings the home database');
is_plain_copy($bare);

# --- one database ---

my $writer = $second->writer;
my $ROWS = q(SELECT string_agg(body, ' ' ORDER BY id) FROM note);

run_on($writer, 'pg_dump', '-Fc', '-f', "$dir/app.dump", 'app');
$second->in('app')->ddl('DELETE FROM note');
is(run_on($writer, 'pg_restore', '--clean', '--create', '-d', 'postgres', "$dir/app.dump"), '', 'pg_restore --clean --create of a further database');
$second->in('app')->ddl(q(INSERT INTO note (body) VALUES ('again')));
is($second->in('app')->ask($second->node(1), $ROWS), 'app later again', 'reaches all members');
is(run_on($writer, 'pg_quorum', '-q', '-d', 'app', 'restore', '--clean', "$dir/app.dump"), '', 'pg_quorum restore --clean in a further database');
$second->settle;
is($second->in('app')->ask($second->node(1), $ROWS), 'app later', 'does, too');

$second->ddl(q(SELECT quorum.register_set('r', '1')));
run_on($writer, 'pg_dump', '-Fc', '-f', "$dir/shop.dump", 'shop');
$second->ddl('CREATE DATABASE elsewhere TEMPLATE template0');
like(run_on($writer, 'pg_quorum', '-q', '-d', 'elsewhere', 'restore', "$dir/shop.dump"), qr/state that only the home database can keep/,
	'a further database refuses the registers of a dump');

$plain->safe_psql('postgres', 'CREATE DATABASE back TEMPLATE template0');
is(run_on($plain, 'pg_quorum', '-q', '-d', 'back', 'restore', "$dir/app.dump"), '', 'pg_quorum restore into a plain server');
is($plain->safe_psql('back', "$ROWS; SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum'"), "app later\n0", 'leaves out the extension');

is(run_on($plain, 'pg_restore', '--clean', '--create', '-d', 'postgres', "$dir/app.dump"), '', 'pg_restore --create into a plain server gives no error');
is($plain->safe_psql('app', qq(INSERT INTO note (body) VALUES ('plain'); $ROWS)), 'app later plain', 'and ordinary tables');

done_testing();
