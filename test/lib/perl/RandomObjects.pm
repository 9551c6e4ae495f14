# RandomObjects - random statements on every kind of object, with the same effect on any server.
#
#	my $sql = RandomObjects->new;			# draws from rand(): call srand before
#	$sql->learn($catalog);					# what $RandomObjects::CATALOG answers
#	my $text = $sql->statement;				# for one transaction
#
# Tables and rows are RandomSql's. Many statements are invalid; a plain server says which.
# Schema "model" is left alone.
package RandomObjects;

use strict;
use warnings;

use parent 'RandomSql';

BEGIN { *pick = \&RandomSql::pick; *chance = \&RandomSql::chance; *int_to = \&RandomSql::int_to; }

our $CATALOG = $RandomSql::CATALOG . <<'SQL';
SELECT concat_ws('|', 'object', type, identity) FROM (
	SELECT classid, objid FROM pg_depend WHERE objid >= 16384 GROUP BY 1, 2 HAVING bool_and(deptype NOT IN ('e', 'i'))
	UNION SELECT tableoid, oid FROM pg_authid WHERE oid >= 16384
	UNION SELECT tableoid, oid FROM pg_namespace WHERE oid >= 16384
	UNION SELECT tableoid, oid FROM pg_publication) o, pg_identify_object(classid, objid, 0)
WHERE identity !~ 'model|pg_t(emp|oast)' AND type NOT IN ('default value', 'publication relation')
ORDER BY type, identity COLLATE "C";
SQL

# What depends on the time, on chance, on sequences or on the order of rows.
my $UNSURE = qr/random\(|now\(|clock_timestamp|serial|IDENTITY|ctid|LIMIT|UNLOGGED|pg_trigger_depth/;

sub learn
{
	my ($self, $catalog) = @_;

	$self->{object} = [];
	$self->SUPER::learn($catalog);
}

sub begin_schema
{
	return "CREATE TABLE journal (what text);\nCREATE TYPE e0 AS ENUM ('one', 'two', 'three');\n" .
	  "CREATE DOMAIN d0 AS int CHECK (VALUE < 11);\nCREATE ROLE r0;\nGRANT CREATE ON SCHEMA public TO r0;\n";
}

sub odd_name
{
	my ($self) = @_;

	return '"' . $self->new_name(pick('o', 'o', 'Sales', 'a b', 'x-', 'crème', "it's", 'q""q', 'a\\b', '%s$$', 'a.b', 'long' x 14)) . '"';
}

# The name of an object of one of these types.
sub any
{
	my ($self, @types) = @_;
	my %wanted = map { $_ => 1 } @types;

	return (pick(grep { $wanted{ $_->[0] } } @{ $self->{object} }) // [ '', 'nothing' ])->[1];
}

sub new_object
{
	my ($self) = @_;

	return pick('public', 'public', $self->any('schema')) . '.' . $self->odd_name;
}

sub setting
{
	return pick("work_mem = '" . (5 + int_to(3)) . "MB'", "app.tenant = 'it''s " . int_to(9) . "'", qq(search_path = "\$user", "a b", public),
		"timezone = 'Asia/Tokyo'", "datestyle = 'German'", "lock_timeout = '1h'", 'array_nulls = on', 'random_page_cost = 2');
}

sub role_statement
{
	my ($self) = @_;
	my ($role, $other, $new) = ($self->any('role'), $self->any('role'), $self->odd_name);
	my $option = pick(qw(LOGIN NOLOGIN SUPERUSER NOSUPERUSER CREATEDB BYPASSRLS), 'CONNECTION LIMIT ' . int_to(9),
		"VALID UNTIL '2040-01-0" . (1 + int_to(8)) . " 00:00+00'", "PASSWORD 'md5" . int_to(9) x 32 . "'", 'PASSWORD NULL');
	my $where = pick('', qq( IN DATABASE :"DBNAME"));

	return pick(("CREATE ROLE $new $option") x 3, ("ALTER ROLE $role $option") x 2, "ALTER ROLE $role$where SET " . setting(),
		"ALTER ROLE $role$where RESET ALL", 'GRANT ' . pick($other, $other, 'pg_monitor') . " TO $role" . pick('', ' WITH ADMIN OPTION'),
		'REVOKE ' . pick($other, 'pg_monitor') . " FROM $role", "REASSIGN OWNED BY $role TO $other; DROP OWNED BY $role; DROP ROLE $role");
}

sub database_statement
{
	my ($self) = @_;

	return pick('ALTER DATABASE :"DBNAME" ' . pick(('SET ' . setting()) x 3, 'RESET ALL', 'OWNER TO ' . $self->any('role')),
		q(COMMENT ON DATABASE :"DBNAME" IS 'number ) . int_to(9) . "'", "COMMENT ON SCHEMA public IS 'number " . int_to(9) . "'",
		pick('', 'SET LOCAL ROLE ' . $self->any('role') . ";\n") . 'CREATE EXTENSION ' . pick(qw(hstore citext pg_trgm ltree btree_gist tablefunc)) . pick('', ' SCHEMA ' . $self->any('schema')));
}

# A statement that copies, renames or drops one of these databases, and the databases that sessions
# must leave first. Beside the first, there are at most two afterwards. The first one stays as it is.
sub databases_statement
{
	my ($self, $kept, @others) = @_;
	my $quoted = sub { '"' . $_[0] =~ s/"/""/gr . '"' };
	my $as_role = chance(0.3) ? 'SET ROLE ' . $self->any('role') . ";\n" : '';
	my $new = pick($self->odd_name, '"again"', '"a=b c"');
	my $old = pick(@others);

	if (@others < 2 && (!@others || chance(0.6)))
	{
		my $template = pick($kept, @others);
		my $options = pick('', '', ' OWNER ' . $self->any('role'), ' STRATEGY file_copy', ' CONNECTION LIMIT 50');

		return ("${as_role}CREATE DATABASE $new TEMPLATE " . $quoted->($template) . $options, $template);
	}
	return ("${as_role}ALTER DATABASE " . $quoted->($old) . " RENAME TO $new", $old) if chance(0.35);
	return ('DROP DATABASE ' . $quoted->($old) . ' WITH (FORCE)') if chance(0.4);
	return ("${as_role}DROP DATABASE " . $quoted->($old), $old);
}

# PostgreSQL prefers the older group as the grantor, and a member that joins creates them in the other order.
sub through_groups
{
	my ($self, $what, $role) = @_;
	my ($older, $newer, $issuer) = map { $self->new_name($_) } qw(z a i);

	return "CREATE ROLE $older; CREATE ROLE $newer; CREATE ROLE $issuer IN ROLE $older, $newer;\n"
	  . "GRANT $what TO $older, $newer WITH GRANT OPTION;\nSET LOCAL ROLE $issuer; GRANT $what TO $role; RESET ROLE";
}

sub privilege_statement
{
	my ($self) = @_;
	my $role = pick(($self->any('role')) x 4, 'PUBLIC');
	my $table = $self->table;
	my $what = pick((pick('SELECT', 'INSERT, UPDATE', 'DELETE') . ' ON ' . $self->any('table', 'view')) x 3,
		'SELECT (' . $self->column($table)->{name} . ") ON $table", 'USAGE ON SEQUENCE ' . $self->any('sequence'),
		'EXECUTE ON ROUTINE ' . $self->any('function', 'procedure'), 'USAGE ON TYPE ' . $self->any('type'),
		'USAGE, CREATE ON SCHEMA ' . pick('public', $self->any('schema')), 'CREATE, TEMPORARY ON DATABASE :"DBNAME"',
		'SELECT ON ALL TABLES IN SCHEMA public', 'SET ON PARAMETER log_statement', 'EXECUTE ON FUNCTION pg_stat_reset()');
	my $default = 'ALTER DEFAULT PRIVILEGES ' . pick('', 'FOR ROLE ' . $self->any('role') . ' ', 'IN SCHEMA public ');

	return $default . pick("GRANT SELECT ON TABLES TO $role", "REVOKE SELECT ON TABLES FROM $role", 'REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC')
	  if chance(0.15);
	return $self->through_groups($what, $role) if chance(0.1);
	return chance(0.7) ? "GRANT $what TO $role" . pick('', '', ' WITH GRANT OPTION') : "REVOKE $what FROM $role CASCADE";
}

sub create_statement
{
	my ($self) = @_;
	my ($new, $name, $table, $n) = ($self->new_object, $self->odd_name, $self->table, int_to(9));
	my $column = $self->column($table)->{name};
	my $function = "RETURNS int IMMUTABLE " . pick("LANGUAGE sql RETURN \$1 + $n", "LANGUAGE plpgsql AS 'BEGIN RETURN \$1 + $n; END'");

	return pick(
		"CREATE SCHEMA $name" . pick('', ' AUTHORIZATION ' . $self->any('role')),
		"CREATE TABLE $new (id " . pick('serial', 'int GENERATED BY DEFAULT AS IDENTITY') . " PRIMARY KEY, $name text DEFAULT 'crème');\n"
		  . "INSERT INTO $new VALUES (1), (2)",
		"CREATE TABLE $new (id int GENERATED BY DEFAULT AS IDENTITY, v text NOT NULL);\n"
		  . 'CREATE TABLE ' . $self->new_object . pick(" (LIKE $new INCLUDING ALL)", " () INHERITS ($new)") . ";\n"
		  . "ALTER TABLE ONLY $new ALTER v SET " . pick('STORAGE EXTERNAL', 'COMPRESSION pglz'),
		"CREATE VIEW $new AS SELECT $column, $n AS n FROM $table", "CREATE VIEW $new AS SELECT $n AS n",
		'CREATE OR REPLACE VIEW ' . $self->any('view') . " AS SELECT $n AS n",
		"CREATE MATERIALIZED VIEW $new AS SELECT count(*) FROM $table" . pick('', ' WITH NO DATA'),
		"CREATE FUNCTION $new(int) $function", "CREATE FUNCTION $new(t $table) RETURNS text LANGUAGE sql SECURITY DEFINER SET " . setting() . " AS 'SELECT t::text'",
		'CREATE OR REPLACE FUNCTION ' . $self->any('function') . " $function", "CREATE PROCEDURE $new() BEGIN ATOMIC DELETE FROM $table; END",
		"CREATE AGGREGATE $new(int) (sfunc = int4pl, stype = int, initcond = '$n')",
		"CREATE TYPE $new AS " . pick("(a int, $name text)", "ENUM ('it''s', 'crème')", 'RANGE (subtype = float8)'),
		"CREATE DOMAIN $new AS text DEFAULT 'x' CHECK (VALUE <> '$n')", 'ALTER TYPE ' . $self->any('type') . " ADD ATTRIBUTE $name int",
		"CREATE SEQUENCE $new START " . ($n + 1), 'ALTER SEQUENCE ' . $self->any('sequence') . ' INCREMENT ' . ($n + 1),
		"CREATE POLICY $name ON $table TO " . $self->any('role') . " USING ($column IS NOT NULL)",
		"CREATE FUNCTION $new() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.journal (what) VALUES (TG_OP); RETURN NULL; END';\n"
		  . "CREATE TRIGGER $name AFTER UPDATE ON $table EXECUTE FUNCTION $new()",
		"CREATE COLLATION $new FROM \"C\"", "CREATE TEXT SEARCH CONFIGURATION $new (COPY = english)", "CREATE PUBLICATION $name FOR TABLE $table WITH (publish = 'insert')",
		"ALTER TABLE $table ADD $name " . pick(qw(hstore citext ltree), $self->any('type')),
		"SET LOCAL app.number = $n;\nALTER TABLE $table ADD $name text DEFAULT current_setting('app.number');\n"
		  . "ALTER TABLE $table ALTER $name DROP DEFAULT",
		"CREATE FUNCTION $new() RETURNS text STABLE " . pick('', 'SET TimeZone = 0 ') . "RETURN set_config('TimeZone', '9', true);\n"
		  . "ALTER TABLE $table ADD $name text DEFAULT $new(), ADD CHECK (to_timestamp(0) < '2020-01-01');\nDROP FUNCTION $new CASCADE",
		"CREATE FUNCTION $new(int) RETURNS int LANGUAGE sql BEGIN ATOMIC UPDATE $table SET $column = $column; SELECT 1; END;\n"
		  . "CREATE FUNCTION $new() RETURNS int STABLE RETURN $new(1);\n"
		  . "ALTER TABLE $table ADD $name int DEFAULT $new();\nDROP FUNCTION $new(int) CASCADE",
		"CREATE TABLE $new " . pick('OF ' . $self->any('type'), "() INHERITS ($table)"));
}

# On an object of any type.
sub change_statement
{
	my ($self) = @_;
	my ($type, $name) = @{ pick(@{ $self->{object} }) };

	$type =~ s/^(?:table|domain) (constraint)|^(statistics) object/$+/;
	return pick("COMMENT ON $type $name IS 'it''s " . int_to(9) . "'", "ALTER $type $name OWNER TO " . $self->any('role'),
		"ALTER $type $name RENAME TO " . $self->odd_name, "ALTER $type $name SET SCHEMA " . $self->any('schema'), "DROP $type $name" . pick('', ' CASCADE'));
}

sub sure
{
	my ($self, $method) = @_;

	while (1)
	{
		my $text = $self->$method;
		return $text if $text ne '' && $text !~ $UNSURE;
	}
}

# The objects of a script leave their extension, so that a dump shows them.
my $DISSOLVE_EXTENSION = <<'SQL';
DO $$ DECLARE member text; BEGIN
	FOR member IN SELECT replace(type, 'statistics object', 'statistics') || ' ' || identity FROM pg_depend, pg_identify_object(classid, objid, 0)
		WHERE deptype = 'e' AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'any_script') AND identity NOT LIKE '%[]'
			AND NOT EXISTS (SELECT FROM pg_depend i WHERE (i.classid, i.objid, i.deptype) = (pg_depend.classid, pg_depend.objid, 'i') AND type = 'type')
	LOOP EXECUTE 'ALTER EXTENSION any_script DROP ' || member; END LOOP;
END $$;
DROP EXTENSION any_script
SQL

sub under_event_trigger
{
	my ($event, $body, $statement) = @_;

	return "CREATE FUNCTION model.fire() RETURNS event_trigger LANGUAGE plpgsql AS \$body\$ BEGIN\n"
	  . "IF current_setting('app.armed') = 'on' THEN SET LOCAL app.armed = off; $body; END IF; END \$body\$;\n"
	  . "SET LOCAL app.armed = off; CREATE EVENT TRIGGER fire ON $event EXECUTE FUNCTION model.fire(); SET LOCAL app.armed = on;\n"
	  . "$statement;\nSET LOCAL app.armed = off; RESET ROLE; DROP FUNCTION model.fire() CASCADE";
}

# The other members run a schema statement's text again, without what has surrounded it at the origin.
sub surround
{
	my ($self, $statement) = @_;
	my $quoted = "\$statement\$$statement\$statement\$";
	my $table = $self->table;
	my $role = 'SET LOCAL ROLE ' . $self->any('role');

	# Before 17, DROP ROLE leaves what a script has granted in pg_init_privs, and a dump shows the role's OID.
	# A script that changes the role is refused (doc/reference/special-cases.md).
	my @script = $statement =~ /GRANT|REVOKE|SET LOCAL ROLE/ ? () : "SET LOCAL application.script = $quoted;\nCREATE EXTENSION any_script;\n$DISSOLVE_EXTENSION";

	return pick(@script,
		"DO \$do\$ BEGIN BEGIN EXECUTE $quoted; RAISE no_data_found; EXCEPTION WHEN no_data_found THEN END; EXECUTE $quoted; END \$do\$",
		under_event_trigger('ddl_command_start', pick($role, 'SET LOCAL search_path = ' . $self->any('schema') . ', public'), $statement),
		under_event_trigger(pick('ddl_command_end', 'sql_drop'),
			"INSERT INTO public.journal (what) VALUES (tg_tag); " . $self->create_statement, $statement),
		under_event_trigger(pick('ddl_command_start', 'table_rewrite'), 'SET LOCAL TimeZone = 9', $statement),
		under_event_trigger('table_rewrite', "EXECUTE $quoted", "ALTER TABLE $table ADD " . $self->odd_name . ' d0'),
		"CREATE TEMPORARY TABLE $table (LIKE $table) ON COMMIT DROP;\n"
		  . pick($statement, $statement, under_event_trigger('ddl_command_start', 'SET LOCAL search_path = public, pg_temp', $statement)));
}

sub schema_statement
{
	my ($self) = @_;
	my $r = rand();
	my $as_role = pick('', '', 'SET LOCAL ROLE ' . $self->any('role') . ";\n");

	return $self->sure('ddl') if $r < 0.28;
	return $as_role . $self->create_statement if $r < 0.55;
	return $self->role_statement if $r < 0.67;
	return $as_role . $self->privilege_statement if $r < 0.8;
	return $r < 0.85 ? $self->database_statement : $self->change_statement;
}

sub statement
{
	my ($self) = @_;

	return $self->sure('dml') if chance(0.2);
	return chance(0.25) ? $self->surround($self->schema_statement) : $self->schema_statement;
}

1;
