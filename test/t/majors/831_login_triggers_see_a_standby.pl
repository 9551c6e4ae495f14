# A login trigger that writes behind PostgreSQL's documented guard, pg_is_in_recovery(), admits
# clients on a member that takes no writes, as it does on a standby.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

plan skip_all => 'it needs PostgreSQL 17; make check-newest runs it' if QuorumCluster::major() < 17;

my $c = QuorumCluster->new(nodes => 2, databases => 'all')->found;
my $writer = $c->writer;
my ($reader) = $c->others($writer);

sub as
{
	my ($role, $database, $sql, @nodes) = @_;
	my $hosts = sprintf 'host=%s port=%s', join(',', map { $_->host } @nodes),
		join(',', map { $_->port } @nodes);

	return join '', run_command([ 'psql', '-XAt', '-c', $sql,
		"$hosts user=$role dbname=$database"
		  . (@nodes > 1 ? ' target_session_attrs=read-write' : '') ]);
}

$c->ddl('CREATE ROLE guest LOGIN; CREATE ROLE stranger LOGIN; CREATE DATABASE app');
$c->in($_)->ddl(q(
	CREATE TABLE visit (who name);
	CREATE FUNCTION in_sql() RETURNS boolean LANGUAGE sql AS 'SELECT pg_is_in_recovery()';
	CREATE FUNCTION in_plpgsql() RETURNS boolean LANGUAGE plpgsql
		AS 'BEGIN RETURN pg_is_in_recovery(); END';
	CREATE FUNCTION admit() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
	DECLARE
		rec boolean;
	BEGIN
		IF session_user = 'stranger' THEN
			RAISE 'unknown user';
		END IF;
		SELECT pg_catalog.pg_is_in_recovery() INTO rec;
		IF session_user = 'guest' AND NOT (rec AND public.in_sql() AND public.in_plpgsql()) THEN
			INSERT INTO public.visit VALUES (session_user);
		END IF;
	END$$;
	CREATE EVENT TRIGGER admit ON login EXECUTE FUNCTION admit())) for qw(postgres app);

for my $database (qw(postgres app))
{
	is(as('guest', $database, 'SELECT pg_is_in_recovery(), in_sql(), in_plpgsql()', $reader),
		'f|f|f',
		"$database: a reader admits the client, whose own calls are as before");
	like(as('stranger', $database, 'SELECT', $reader), qr/unknown user/,
		"$database: the trigger still refuses others there");
	is(as('guest', $database, 'SHOW port', $reader, $writer), $writer->port,
		"$database: a host list reaches the writer");
	is($writer->safe_psql($database, 'TABLE visit'), 'guest',
		"$database: which has recorded that login");
}
is($c->ask($writer, q(SELECT count(*) FROM quorum.check_database() WHERE object ~ 'event trigger')),
	0, 'such a trigger needs no warning');

$reader->stop;
$c->comes_to_be($writer, 'SHOW transaction_read_only', 'on', 'the writer loses its majority');
is(as('guest', 'postgres', 'SELECT 1', $writer), 1, 'and still admits the client');

done_testing();
