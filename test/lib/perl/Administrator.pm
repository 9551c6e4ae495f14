# Administrator - scripts that go through the catalogs, written by someone who does not know
# of pg_quorum.
#
#	$session->must($Administrator::SCHEMA);
#	for my $loop (Administrator::loops()) { my $statement = Administrator::statement($loop); ... }
#
# A loop is a query for names, and a statement for each name. It leaves out only PostgreSQL's
# own schemas.
package Administrator;

use strict;
use warnings;

our $ROLES = 'CREATE ROLE app; CREATE ROLE heir';

# Makes again what any loop may have dropped or changed.
our $SCHEMA = q(
	DROP SCHEMA IF EXISTS public, shop CASCADE; CREATE SCHEMA public; CREATE SCHEMA shop;
	CREATE TYPE shop.mood AS ENUM ('fine'); CREATE DOMAIN public.positive AS int CHECK (VALUE > 0);
	CREATE TABLE public.item (id serial PRIMARY KEY, v public.positive, stamped boolean);
	CREATE TABLE shop.sale (item int REFERENCES public.item ON DELETE CASCADE, mood shop.mood)
		PARTITION BY LIST (item);
	CREATE TABLE shop.any_sale PARTITION OF shop.sale DEFAULT;
	CREATE VIEW shop.items AS TABLE public.item;
	CREATE FUNCTION shop.stamp() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN NEW.stamped := true; RETURN NEW; END';
	CREATE TRIGGER stamp BEFORE INSERT ON public.item FOR EACH ROW EXECUTE FUNCTION shop.stamp();
	INSERT INTO public.item VALUES (-1, 1); INSERT INTO shop.sale VALUES (-1, 'fine');
	GRANT USAGE ON SCHEMA public, shop TO app;
	GRANT ALL ON public.item, shop.sale, public.item_id_seq TO app);

my $OUTSIDE = q(!~ '^(pg_|information_schema$)');
my $TRIGGERS = q(SELECT tgrelid::regclass, tgname FROM pg_trigger);
my %lists = (
	tables => [
		"SELECT format('%I.%I', schemaname, tablename) FROM pg_tables WHERE schemaname $OUTSIDE",
		"SELECT format('%I.%I', table_schema, table_name) FROM information_schema.tables "
		  . "WHERE table_schema $OUTSIDE AND table_type = 'BASE TABLE'" ],
	views =>
	  [ "SELECT format('%I.%I', schemaname, viewname) FROM pg_views WHERE schemaname $OUTSIDE" ],
	sequences => [ "SELECT format('%I.%I', schemaname, sequencename) FROM pg_sequences "
		  . "WHERE schemaname $OUTSIDE" ],
	functions =>
	  [ "SELECT oid::regprocedure FROM pg_proc WHERE pronamespace::regnamespace::text $OUTSIDE" ],
	types => [ "SELECT t.oid::regtype FROM pg_type t LEFT JOIN pg_class c ON c.oid = typrelid
		WHERE typnamespace::regnamespace::text $OUTSIDE AND typelem = 0
			AND coalesce(relkind, 'c') = 'c'" ],
	schemas => [
		"SELECT quote_ident(nspname) FROM pg_namespace WHERE nspname $OUTSIDE",
		"SELECT string_agg(quote_ident(schema_name), ', ') FROM information_schema.schemata "
		  . "WHERE schema_name $OUTSIDE" ],
	'single schemas' => [ "SELECT quote_ident(nspname) FROM pg_namespace WHERE nspname $OUTSIDE" ],
	triggers => [ "$TRIGGERS WHERE NOT tgisinternal", $TRIGGERS,
		q(SELECT DISTINCT format('%I.%I', event_object_schema, event_object_table), trigger_name )
		  . q(FROM information_schema.triggers) ],
	"users' triggers" => [ "$TRIGGERS WHERE NOT tgisinternal AND tgparentid = 0" ],
	'tables with triggers' => [ 'SELECT DISTINCT tgrelid::regclass FROM pg_trigger' ],
	'triggers of each table' => [ q(SELECT tgrelid::regclass, )
		  . q(string_agg(format('DISABLE TRIGGER %I', tgname), ', ') FROM pg_trigger GROUP BY 1) ],
	installers => [ q(SELECT quote_ident(rolname) FROM pg_roles )
		  . q(WHERE rolname IN ('installer', 'quorum_admin')) ]);
my %statements = (
	tables => [ 'TRUNCATE %s CASCADE', 'DELETE FROM %s', 'ALTER TABLE %s OWNER TO heir',
		'GRANT ALL ON %s TO heir', 'REVOKE ALL ON %s FROM PUBLIC, app',
		'DROP TABLE IF EXISTS %s CASCADE' ],
	views => [ 'ALTER VIEW %s OWNER TO heir', 'ALTER TABLE %s OWNER TO heir',
		'GRANT ALL ON %s TO heir', 'REVOKE ALL ON %s FROM PUBLIC', 'DROP VIEW %s CASCADE' ],
	sequences => [ 'GRANT ALL ON SEQUENCE %s TO heir', 'REVOKE ALL ON SEQUENCE %s FROM app',
		'DROP SEQUENCE %s CASCADE' ],
	functions => [ 'ALTER ROUTINE %s OWNER TO heir',
		'GRANT EXECUTE ON ROUTINE %s TO heir', 'REVOKE ALL ON ROUTINE %s FROM PUBLIC',
		'ALTER ROUTINE %s SET search_path = public', 'DROP ROUTINE %s CASCADE' ],
	types => [ 'ALTER TYPE %s OWNER TO heir', 'REVOKE ALL ON TYPE %s FROM PUBLIC',
		'DROP TYPE %s CASCADE' ],
	schemas => [ 'GRANT ALL ON SCHEMA %s TO heir',
		'REVOKE ALL ON SCHEMA %s FROM PUBLIC', 'DROP SCHEMA %s CASCADE',
		map { ("GRANT ALL ON ALL $_ IN SCHEMA %s TO heir",
			"REVOKE ALL ON ALL $_ IN SCHEMA %s FROM PUBLIC") } qw(TABLES SEQUENCES ROUTINES) ],
	'single schemas' => [ 'ALTER SCHEMA %s OWNER TO heir' ],
	triggers => [ map { "ALTER TABLE %s $_ TRIGGER %I" } 'DISABLE', 'ENABLE', 'ENABLE REPLICA',
		'ENABLE ALWAYS' ],
	"users' triggers" => [ 'DROP TRIGGER %2$I ON %1$s' ],
	'tables with triggers' => [ map { "ALTER TABLE %s $_" } 'DISABLE TRIGGER ALL',
		'DISABLE TRIGGER USER', 'ENABLE TRIGGER ALL' ],
	'triggers of each table' => [ 'ALTER TABLE %s %s' ],
	installers => [ 'REASSIGN OWNED BY %s TO heir', 'DROP OWNED BY %s CASCADE' ]);

# Each is [what it goes through, its statement].
sub loops
{
	return map { my $kind = $_; map { [ $kind, $_ ] } @{ $statements{$kind} } }
	  sort keys %statements;
}

# One statement for the whole loop. The list of names is drawn at random.
sub statement
{
	my ($kind, $template) = @{ $_[0] };
	my $list = $lists{$kind}[ rand @{ $lists{$kind} } ];
	my $columns = $template =~ /%.*%/ ? 'a, b' : 'a';

	return "DO \$loop\$ DECLARE s text; BEGIN FOREACH s IN ARRAY "
	  . "ARRAY(SELECT format(\$format\$$template\$format\$, $columns) FROM ($list) l($columns))
		LOOP EXECUTE s; END LOOP; END \$loop\$";
}

1;
