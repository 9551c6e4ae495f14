# The owner of a further database, who is no superuser, restores its dumps without an error or a
# warning, as on a plain server. Rails does that with db/structure.sql for every run of its tests.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all')->ready_made;
my $writer = $c->writer;
my $dir = PostgreSQL::Test::Utils::tempdir;

sub as_owner
{
	my ($what, @command) = @_;
	local $ENV{PGUSER} = 'app';

	$writer->command_checks_all(\@command, 0, [], [qr/\A\z/], $what);
}

sub has_rows
{
	my ($database, $rows, $what) = @_;

	$c->settle;
	is(join(' ', map { $_->safe_psql($database, 'SELECT count(*) FROM t') } $c->nodes), "$rows $rows $rows", $what);
}

$c->ddl('CREATE USER app CREATEDB');
$c->ddl("CREATE DATABASE $_ OWNER app") for qw(shop copy);
$c->in('shop')->ddl('SET ROLE app; CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t VALUES (DEFAULT), (DEFAULT)');

as_owner('a script', 'pg_dump', '-f', "$dir/shop.sql", 'shop');
as_owner('is restored', 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', "$dir/shop.sql", 'copy');
$c->in('copy')->ddl('INSERT INTO t DEFAULT VALUES');
has_rows('copy', 3, 'its table is replicated at once, and its sequence goes on');

as_owner('an archive', 'pg_dump', '-Fc', '-f', "$dir/shop.dump", 'shop');
as_owner('is restored over a database', 'pg_restore', '--clean', '--if-exists', '--single-transaction', '-d', 'copy', "$dir/shop.dump");
has_rows('copy', 2, 'whose rows are replaced on all members');
$c->in('copy')->fails_with($writer, $_, '0A000', qr/cannot drop extension pg_quorum/, "still refused: $_")
  for 'DROP EXTENSION pg_quorum', 'SET check_function_bodies = off; DROP EXTENSION pg_quorum CASCADE';

# The home database cannot be a template, and the hint of that error has to work for an owner.
$c->ddl(q(CREATE SCHEMA AUTHORIZATION app; SET ROLE app; CREATE TABLE app.t (id serial PRIMARY KEY); INSERT INTO app.t DEFAULT VALUES;
	COMMENT ON TABLE app.t IS 'kept'));
$c->ddl("CREATE DATABASE $_ OWNER app") for qw(first second);
$c->in('copy')->fails_with($writer, 'CREATE DATABASE third TEMPLATE postgres', '0A000',
	qr/pg_dump -T pg_quorum_dump/, 'the hint names the option');
as_owner('a dump of home with that option', 'pg_dump', '-Fc', '-T', 'pg_quorum_dump',
	'-f', "$dir/part.dump", 'postgres');
as_owner('is restored', 'pg_restore', '-d', 'first', "$dir/part.dump");
as_owner('a whole dump of home', 'pg_dump', '-Fc', '-f', "$dir/home.dump", 'postgres');
as_owner('is restored with the option of the manual of 1.3', 'pg_restore', '-N', 'quorum',
	'-d', 'second', "$dir/home.dump");
$c->in($_)->ddl('INSERT INTO app.t DEFAULT VALUES') for qw(first second);
is($c->in($_)->ask(($c->others($writer))[0], q(SELECT count(*), obj_description('app.t'::regclass) FROM app.t)), '2|kept', "$_ is a replicated copy")
  for qw(first second);

# A released database that keeps the extension may become the home of a cluster, whose dumps need quorum.dump.
$c->in('shop')->ddl('ALTER TABLE t ADD stamp quorum.hlc');
$_->safe_psql('postgres', 'SELECT quorum.leave_cluster()') for $c->others($writer);
$writer->safe_psql('postgres', q(SELECT quorum.set_databases('home')));
$writer->command_like([ 'pg_dump', 'shop' ], qr/^COPY pg_catalog\.pg_quorum_dump /m,
	'the dump of a released database has quorum.dump again');

done_testing();
