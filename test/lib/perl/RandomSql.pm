# RandomSql - random schemas and transactions, for a cluster to keep equal.
#
#	my $sql = RandomSql->new;				# draws from rand(): call srand before
#	$sql->learn($catalog);					# what $RandomSql::CATALOG answers
#	my $script = $sql->transaction;			# for psql; with DDL if ->{changed}
#
# Values come from small ranges, so that keys collide, rows are found, and
# constraints are violated. Statements may fail; what a server accepts, all
# members have to store.
package RandomSql;

use strict;
use warnings;

# Tables, their columns and types, and the other objects that statements name.
our $CATALOG = <<'SQL';
SELECT concat_ws('|', 'column', quote_ident(c.relname), c.relkind, quote_ident(a.attname), format_type(coalesce(nullif(t.typbasetype, 0), t.oid), NULL),
	a.attgenerated::text || a.attidentity::text, (SELECT string_agg(enumlabel, ',' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid))
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped JOIN pg_type t ON t.oid = a.atttypid
WHERE c.relnamespace = 'public'::regnamespace AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p' ORDER BY c.relname, a.attnum;
SELECT concat_ws('|', 'key', conrelid::regclass, (SELECT string_agg(quote_ident(attname), ',' ORDER BY array_position(conkey, attnum))
	FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY (conkey)), quote_ident(conname))
FROM pg_constraint WHERE contype IN ('p', 'u') AND connamespace = 'public'::regnamespace ORDER BY conname;
SELECT concat_ws('|', 'part', inhrelid::regclass, inhparent::regclass) FROM pg_inherits WHERE (SELECT relkind FROM pg_class WHERE oid = inhrelid) IN ('r', 'p') ORDER BY 1;
SELECT concat_ws('|', 'enum', oid::regtype) FROM pg_type WHERE typtype = 'e' AND typnamespace = 'public'::regnamespace ORDER BY typname;
SELECT concat_ws('|', 'domain', oid::regtype) FROM pg_type WHERE typtype = 'd' AND typnamespace = 'public'::regnamespace ORDER BY typname;
SELECT concat_ws('|', 'index', indexrelid::regclass) FROM pg_index WHERE NOT indisprimary AND indexrelid::regclass::text ~ '^i[0-9]' ORDER BY 1;
SELECT concat_ws('|', 'trigger', tgname, tgrelid::regclass) FROM pg_trigger WHERE tgname ~ '^g[0-9]' AND tgparentid = 0 ORDER BY 1;
SELECT concat_ws('|', 'view', oid::regclass, relkind) FROM pg_class WHERE relkind IN ('v', 'm') AND relnamespace = 'public'::regnamespace ORDER BY 1;
SQL

sub pick { return $_[ int(rand(@_)) ]; }
sub chance { return rand() < $_[0]; }
sub int_to { return int(rand($_[0] + 1)); }

sub new
{
	my ($class) = @_;

	return bless { number => 0, table => {}, key => [], part => [], enum => [], domain => [], index => [], trigger => [], view => [] }, $class;
}

# Does the newest object's sequence get a CACHE? Members share such a sequence in another way.
sub has_cache { return $_[0]{number} % 2; }

sub learn
{
	my ($self, $catalog) = @_;

	$self->{$_} = [] for qw(key part enum domain index trigger view);
	$self->{table} = {};
	for (split /\n/, $catalog)
	{
		my ($kind, @is) = split /\|/, $_, -1;
		if ($kind eq 'column')
		{
			push @{ $self->{table}{ $is[0] } }, { name => $is[2], type => $is[3], always => $is[4] eq 's' || $is[4] eq 'a', labels => $is[5] };
		}
		else { push @{ $self->{$kind} }, \@is; }
	}
}

sub new_name { my ($self, $prefix) = @_; return $prefix . ++$self->{number}; }
sub tables { my @names = sort keys %{ $_[0]{table} }; return @names; }
sub table { my ($self) = @_; return pick($self->tables) // 'nothing'; }
sub columns { my ($self, $table) = @_; return @{ $self->{table}{$table} // [ { name => 'a', type => 'integer' } ] }; }
sub column { my ($self, $table) = @_; return pick($self->columns($table)); }

sub type
{
	my ($self) = @_;

	return pick((map { $_->[0] } @{ $self->{enum} }, @{ $self->{domain} }), "numeric(8,2)", qw(int int int int bigint text text timestamptz jsonb bytea int[]),
		qw(boolean float8 uuid date int4range inet varchar(6) char(4) name text[] bit(4) point interval money xid8 tsvector smallint oid regclass));
}

my @WORDS = ('', 'a', 'b', 'A', 'ab ', "it's", 'Ünï', 'null', '\\x', "two\nlines");

sub value
{
	my ($self, $column) = @_;
	my $type = $column->{type};
	my $n = int_to(12);

	return 'NULL' if chance(0.05);
	return quoted(pick(split /,/, $column->{labels})) if $column->{labels};
	return "repeat('x', 3000)" if $type eq 'text' && chance(0.1);
	return $n if $type =~ /^(?:integer|bigint|smallint|oid|numeric|double|real)/ && $type !~ /\]/;
	return quoted(pick(@WORDS[ 0 .. 5 ])) if $type =~ /^(?:character|name|"char")/ && $type !~ /\]/;
	return quoted($type eq 'text' ? pick(@WORDS) :
		  $type eq 'boolean' ? pick(qw(t f)) : $type =~ /^timestamp|^date/ ? "2026-01-0" . (1 + $n % 9) :
		  $type eq 'jsonb' ? "{\"a\": $n}" : $type eq 'bytea' ? sprintf("\\x%02d", $n) : $type =~ /^(?:int|bigint).*\]$/ ? "{$n,$n}" :
		  $type =~ /\]$/ ? '{}' : $type eq 'uuid' ? sprintf('%032d', $n) : $type eq 'int4range' ? "[$n,20)" : $type eq 'inet' ? "10.0.0.$n" :
		  $type =~ /^bit/ ? '0101' : $type eq 'point' ? "($n,1)" : $type eq 'interval' ? "$n days" : $type eq 'tsvector' ? "a$n b" :
		  $type eq 'regclass' ? 'pg_class' : $n);
}

sub quoted { my ($text) = @_; $text =~ s/'/''/g; return $text =~ /\\/ ? "E'" . $text =~ s/\\/\\\\/gr . "'" : "'$text'"; }

# --- statements on rows ---

sub condition
{
	my ($self, $table) = @_;
	my $column = $self->column($table);

	return pick('true', "$column->{name} IS NOT NULL", ("$column->{name} = " . $self->value($column)) x 4,
		"ctid IN (SELECT ctid FROM $table ORDER BY ctid LIMIT " . int_to(3) . ')');
}

sub insert
{
	my ($self, $table) = @_;
	my @columns = grep { !$_->{always} && chance(0.9) } $self->columns($table);
	my $names = join ', ', map { $_->{name} } @columns;

	return "INSERT INTO $table DEFAULT VALUES" if !@columns;
	my $sql = chance(0.2)
	  ? "INSERT INTO $table ($names) SELECT $names FROM $table ORDER BY 1 LIMIT 3"
	  : "INSERT INTO $table ($names) VALUES " . join ', ',
	  map { '(' . join(', ', map { chance(0.05) ? 'DEFAULT' : $self->value($_) } @columns) . ')' } 0 .. int_to(3);
	return $sql . pick('', '', '', ' ON CONFLICT DO NOTHING', $self->upsert($table), ' RETURNING *');
}

sub upsert
{
	my ($self, $table) = @_;
	my $key = pick(grep { $_->[0] eq $table } @{ $self->{key} }) or return '';

	return " ON CONFLICT ($key->[1]) DO UPDATE SET " . $self->assignment($table);
}

# The value of another row, of the row itself, or a new one: chains and swaps of keys.
sub assignment
{
	my ($self, $table) = @_;
	my @can = grep { !$_->{always} } $self->columns($table);
	my $column = pick(@can) // return 'a = 1';
	my $name = $column->{name};

	return "$name = " . ($column->{type} =~ /^(?:integer|bigint|smallint|numeric)$/
		? pick("$table.$name + 1", "-$table.$name", "12 - $table.$name", "CASE $table.$name WHEN 1 THEN 2 WHEN 2 THEN 1 ELSE $table.$name END", $self->value($column))
		: $self->value($column));
}

sub update
{
	my ($self, $table) = @_;

	return "UPDATE $table SET " . $self->assignment($table) . ' WHERE ' . $self->condition($table);
}

sub delete_rows { my ($self, $table) = @_; return "DELETE FROM $table WHERE " . $self->condition($table); }

sub merge
{
	my ($self, $table) = @_;
	my $name = $self->column($table)->{name};

	return "MERGE INTO $table USING (SELECT $name AS x FROM $table ORDER BY 1 LIMIT 3) s ON $name = x " .
	  'WHEN MATCHED AND ' . $self->condition($table) =~ s/ctid.*/true/r . ' THEN UPDATE SET ' . $self->assignment($table) =~ s/\b$table\.//gr .
	  ' WHEN MATCHED THEN DELETE';
}

sub dml
{
	my ($self) = @_;
	my $table = $self->table;
	my $r = rand();

	return $r < 0.45 ? $self->insert($table) : $r < 0.7 ? $self->update($table) : $r < 0.85 ? $self->delete_rows($table) :
	  $r < 0.88 ? $self->merge($table) : $r < 0.9 ? "TRUNCATE $table" . pick('', ' CASCADE', ' RESTART IDENTITY') :
	  $r < 0.95 ? 'WITH w AS (' . $self->delete_rows($table) . ' RETURNING *) ' . $self->insert($self->table) =~ s/ RETURNING.*//r :
	  "SELECT count(*) FROM (SELECT * FROM $table WHERE " . $self->condition($table) . ' ' .
	  pick('FOR UPDATE', 'FOR SHARE', 'FOR KEY SHARE', 'FOR NO KEY UPDATE') . ') s';
}

# Statements inside PL/pgSQL, whose errors are caught there.
sub block
{
	my ($self) = @_;

	return 'DO $do$ BEGIN FOR i IN 1 .. ' . (1 + int_to(2)) . " LOOP\n" . join('', map {
			my $statement = $self->dml =~ s/^(SELECT|.*RETURNING)/PERFORM 1 --$1/sr;
			$statement =~ /^PERFORM/ ? '' : chance(0.6) ? "\tBEGIN $statement; " . pick('', "RAISE 'no'; ") . "EXCEPTION WHEN OTHERS THEN NULL; END;\n" : "\t$statement;\n"
		} 0 .. int_to(3)) . "\tNULL;\nEND LOOP; END \$do\$";
}

sub other
{
	my ($self) = @_;

	return pick('SET CONSTRAINTS ALL IMMEDIATE', 'SET CONSTRAINTS ALL DEFERRED', "NOTIFY news, 'x'",
		"SELECT lo_from_bytea(0, '\\x0102')", 'SELECT lo_unlink(oid) FROM pg_largeobject_metadata ORDER BY oid LIMIT 1',
		"SET LOCAL datestyle = 'German'", 'SET LOCAL bytea_output = escape', 'SET LOCAL extra_float_digits = -3', "SET LOCAL search_path = pg_catalog, public",
		"SET LOCAL timezone = 'Asia/Tokyo'", "SET LOCAL intervalstyle = 'sql_standard'", 'SET LOCAL session_replication_role = replica',
		'CREATE TEMP TABLE IF NOT EXISTS mine (a int) ON COMMIT DROP; INSERT INTO mine VALUES (1)', 'SELECT pg_advisory_xact_lock(1)',
		"SELECT pg_logical_emit_message(true, 'random', 'x')", "SELECT 'x'::drawn.posted");
}

# Maintenance, which the other members repeat if there is one writer or the setting says so.
sub maintenance
{
	my ($self) = @_;
	my $table = $self->table;
	my $column = pick($self->columns($table));
	my $index = pick(@{ $self->{index} });

	return pick('', '', 'SET quorum.replicate_maintenance = on; ') . pick(
		"ANALYZE $table", $column ? "ANALYZE $table ($column->{name})" : (), "VACUUM $table", "VACUUM (FREEZE, ANALYZE) $table", "VACUUM FULL $table",
		"REINDEX TABLE $table", 'REINDEX SCHEMA public', 'CLUSTER', $index ? "REINDEX INDEX $index->[0]" : ());
}

# --- the schema ---

sub create_table
{
	my ($self) = @_;
	my $name = $self->new_name('t');
	my @columns = map { [ $_, $self->type ] } ('a' .. 'g')[ 0 .. int_to(5) ];
	my (@items, @plain);

	for my $column (@columns)
	{
		my ($column_name, $type) = @$column;
		my $more = chance(0.1) ? ' NOT NULL' : '';
		$more .= pick('', '', " CHECK ($column_name <> 9)",
			' DEFAULT 3', ' DEFAULT (random() * 10)::int',
			' GENERATED BY DEFAULT AS IDENTITY' . ($self->has_cache ? ' (CACHE 20)' : ''))
		  if $type eq 'int';
		$more .= pick('', ' DEFAULT now()', " CHECK ($column_name <= now() + interval '1 year')") if $type eq 'timestamptz';
		push @items, "$column_name $type$more";
		push @plain, $column_name if $type =~ /^(?:int|bigint|text|date|uuid|e\d+|boolean|varchar.*|numeric.*)$/;
	}
	my ($int) = map { $_->[0] } grep { $_->[1] eq 'int' } @columns;
	if ($int && chance(0.3))
	{
		push @items, "h int GENERATED ALWAYS AS ($int * 2) STORED";
		push @plain, 'h';
	}
	push @items, 'k serial' and push @plain, 'k' if chance(0.4);
	my $later = pick('', '', ' DEFERRABLE INITIALLY DEFERRED', ' DEFERRABLE');
	push @items, 'PRIMARY KEY (' . join(', ', some(@plain)) . ')' . $later if @plain && chance(0.7);
	push @items, 'UNIQUE' . pick('', ' NULLS NOT DISTINCT') . ' (' . join(', ', some(@plain)) . ')' . $later if @plain && chance(0.3);
	push @items, 'EXCLUDE (' . pick(@plain) . ' WITH =)' if @plain && chance(0.05);
	push @items, $self->foreign_key($int) if $int && chance(0.4);
	return "CREATE TABLE $name (" . join(', ', @items) . ')' . (chance(0.05) ? ' INHERITS (' . $self->table . ')' : '');
}

sub some { my @all = sort { rand() <=> 0.5 } @_; return @all[ 0 .. int_to($#all > 1 ? 1 : $#all) ]; }

sub foreign_key
{
	my ($self, $column) = @_;
	my $key = pick(grep { $_->[1] !~ /,/ } @{ $self->{key} }) or return 'CHECK (true)';
	my @actions = ('CASCADE', 'SET NULL', 'SET DEFAULT', 'NO ACTION', 'RESTRICT');

	return "FOREIGN KEY ($column) REFERENCES $key->[0] ($key->[1]) ON DELETE " . pick(@actions) . ' ON UPDATE ' . pick(@actions) .
	  pick('', ' DEFERRABLE INITIALLY DEFERRED');
}

sub create_partitioned
{
	my ($self) = @_;
	my $name = $self->new_name('p');
	my $enum = pick(@{ $self->{enum} });
	my ($type, $how) = chance(0.3) && $enum ? ($enum->[0], 'HASH') : ('int', pick('RANGE', 'LIST', 'HASH'));
	my @parts = $how eq 'RANGE' ? ('FOR VALUES FROM (MINVALUE) TO (4)', 'FOR VALUES FROM (4) TO (8)', 'DEFAULT') :
	  $how eq 'LIST' ? ('FOR VALUES IN (1, 2, 3)', 'FOR VALUES IN (4, NULL)', 'DEFAULT') :
	  map { "FOR VALUES WITH (MODULUS 3, REMAINDER $_)" } 0 .. 2;
	my $key = pick('', ', PRIMARY KEY (a)', ', PRIMARY KEY (b, a)', ', UNIQUE (a)');
	my @sql = "CREATE TABLE $name (a $type, b int DEFAULT 1, c text$key) PARTITION BY $how (a)";

	push @sql, chance(0.7) ? "CREATE TABLE ${name}_$_ PARTITION OF $name $parts[$_]"
	  : "CREATE TABLE ${name}_$_ (x int, c text, b int DEFAULT 7, a $type" . ($key =~ /PRIMARY/ ? ' NOT NULL' : '') .
	  ($key =~ /\(b/ ? ', CHECK (b IS NOT NULL)' : '') . "); ALTER TABLE ${name}_$_ DROP COLUMN x" .
	  ($key =~ /\(b/ ? ", ALTER b SET NOT NULL" : '') . "; ALTER TABLE $name ATTACH PARTITION ${name}_$_ $parts[$_]" for 0 .. 2;
	return join ";\n", @sql;
}

# What the function does with the row, and around it.
sub create_trigger
{
	my ($self) = @_;
	my ($function, $name, $table) = ($self->new_name('f'), $self->new_name('g'), $self->table);
	my $column = $self->column($table)->{name};
	my ($when, $body) = @{ pick(
		[ 'BEFORE INSERT OR UPDATE', "DELETE FROM $table WHERE $column = NEW.$column; RETURN NEW;" ],
		[ 'BEFORE INSERT', "BEGIN " . $self->update($table) . "; EXCEPTION WHEN OTHERS THEN NULL; END; RETURN NEW;" ],
		[ 'AFTER INSERT OR DELETE',	# It may insert into its own table, which would multiply with each statement.
			"IF (SELECT count(*) FROM $table) > 200 THEN RETURN NULL; END IF;\nBEGIN " .
			  $self->dml =~ s/^SELECT.*/NULL/sr =~ s/ RETURNING \*$//sr . "; EXCEPTION WHEN OTHERS THEN NULL; END; RETURN NULL;" ],
		[ 'AFTER UPDATE', "INSERT INTO journal (what) VALUES (OLD::text || NEW::text); RETURN NULL;" ],
		[ 'BEFORE DELETE', "INSERT INTO journal (what) VALUES (OLD::text); RETURN CASE WHEN random() < 0.8 THEN OLD END;" ],
		[ 'BEFORE INSERT', "NEW.$column := coalesce(NEW.$column, (SELECT max($column) FROM $table)); RETURN NEW;" ]) };

	return "CREATE FUNCTION $function() RETURNS trigger LANGUAGE plpgsql AS \$f\$ BEGIN\n" .
	  "IF pg_trigger_depth() > 2 THEN RETURN coalesce(NEW, OLD); END IF;\n$body\nEND \$f\$;\n" .
	  "CREATE TRIGGER $name $when ON $table FOR EACH ROW EXECUTE FUNCTION $function()";
}

sub create_index
{
	my ($self) = @_;
	my $table = $self->table;
	my $column = $self->column($table);
	my $name = $column->{name};
	my $what = $column->{type} eq 'text' ? pick("(lower($name))", "(length($name))", $name) : $column->{type} eq 'integer' ? pick("(abs($name))", $name) : $name;

	return 'CREATE ' . pick('', '', 'UNIQUE ') . 'INDEX ' . pick($self->new_name('i') . ' ', '') . "ON $table " . pick('', '', '', 'USING hash ', 'USING brin ') .
	  "($what)" . pick('', '', " WHERE $name IS NOT NULL");
}

sub alter_table
{
	my ($self) = @_;
	my $table = $self->table;
	my $column = $self->column($table)->{name};
	my $key = pick(@{ $self->{key} });
	my $new = $self->new_name('n');

	return "ALTER TABLE $table " . pick(
		"ADD $new " . $self->type, "ADD $new int DEFAULT (random() * 100)::int", "ADD $new timestamptz DEFAULT clock_timestamp()", "ADD $new serial",
		"ADD $new int GENERATED ALWAYS AS (7) STORED", "DROP $column CASCADE", "RENAME $column TO $new", "ALTER $column TYPE text", "ALTER $column SET DEFAULT NULL",
		"ALTER $column SET NOT NULL", "ALTER $column DROP NOT NULL", "ADD CHECK ($column IS NOT NULL) NOT VALID", "ADD UNIQUE ($column)",
		"REPLICA IDENTITY " . pick('FULL', 'NOTHING', 'DEFAULT'), "RENAME TO " . $self->new_name('t'), 'ENABLE ROW LEVEL SECURITY', 'DISABLE TRIGGER USER', 'ENABLE TRIGGER ALL',
		'ADD ' . $self->foreign_key($column), $key ? "DROP CONSTRAINT $key->[2] CASCADE" : 'SET (fillfactor = 70)', 'SET UNLOGGED', 'SET LOGGED', "INHERIT " . $self->table);
}

sub ddl
{
	my ($self) = @_;
	my ($r, $table) = (rand(), $self->table);
	my ($part, $enum, $index, $trigger, $view) = map { pick(@{ $self->{$_} }) } qw(part enum index trigger view);

	return $self->create_table if $r < 0.25 || $self->tables < 4;
	return $self->create_partitioned if $r < 0.32;
	return $self->create_trigger if $r < 0.42;
	return $self->create_index if $r < 0.52;
	return $self->alter_table if $r < 0.75;
	my ($new_type, $new_table, $new_view, $new_role) = map { $self->new_name($_) } qw(e t v r);
	return pick(
		"CREATE TYPE $new_type AS ENUM ('one', 'two', 'three')",
		$enum ? "ALTER TYPE $enum->[0] ADD VALUE 'v$self->{number}' " . pick('', "BEFORE 'two'") : '',
		"CREATE DOMAIN d$self->{number} AS int CHECK (VALUE < 11)",
		"CREATE TABLE $new_table AS SELECT * FROM $table", "SELECT * INTO $new_table FROM $table", "CREATE TABLE $new_table (LIKE $table INCLUDING ALL)",
		"CREATE VIEW $new_view AS SELECT * FROM $table", "CREATE MATERIALIZED VIEW $new_view AS SELECT * FROM $table",
		$view ? ($view->[1] eq 'm' ? "REFRESH MATERIALIZED VIEW $view->[0]" : "DROP VIEW $view->[0]") : '',
		"CREATE RULE $new_view AS ON DELETE TO $table DO ALSO INSERT INTO journal (what) VALUES ('rule')",
		$part ? "ALTER TABLE $part->[1] DETACH PARTITION $part->[0]" : '',
		$index ? "DROP INDEX $index->[0]" : '', $trigger ? "DROP TRIGGER $trigger->[0] ON $trigger->[1]" : '',
		"DO \$\$DECLARE t name; BEGIN FOR t IN SELECT tgname FROM pg_trigger WHERE tgrelid = '$table'::regclass AND tgisinternal AND tgconstraint <> 0 LOOP "
		  . "EXECUTE format('ALTER TABLE $table DISABLE TRIGGER %I', t); EXECUTE format('ALTER TABLE $table ENABLE TRIGGER %I', t); END LOOP; END\$\$",
		"DROP TABLE $table CASCADE", "CREATE ROLE $new_role; GRANT SELECT, INSERT ON $table TO $new_role", "COMMENT ON TABLE $table IS 'it''s'",
		"CREATE STATISTICS s$self->{number} ON "
		  . join(', ', map { $_->{name} } ($self->columns($table))[ 0, -1 ]) . " FROM $table",
		"CREATE SEQUENCE s$self->{number} INCREMENT 3" . ($self->has_cache ? ' CACHE 20' : ''),
		"CLUSTER $table", "REINDEX TABLE $table", "VACUUM $table");
}

sub begin_schema
{
	my ($self) = @_;

	return "CREATE TABLE journal (id bigserial, at timestamptz DEFAULT clock_timestamp(), what text);\n" .
	  "CREATE TYPE e0 AS ENUM ('one', 'two', 'three');\nCREATE DOMAIN d0 AS int CHECK (VALUE < 11);\n" . <<'END';
DO $$ BEGIN IF to_regrole('visitor') IS NULL THEN CREATE ROLE visitor; END IF; IF to_regnamespace('drawn') IS NULL THEN
	CREATE SCHEMA drawn; CREATE DOMAIN drawn.posted AS text CHECK (pg_logical_emit_message(true, 'random', VALUE) IS NOT NULL); END IF; END $$;
GRANT USAGE ON SCHEMA public TO visitor;
END
}

# --- a transaction ---

# An UPDATE, in the middle of which two labels change places. Each has a function of its own:
# PostgreSQL raises an internal error when two sessions replace the same one.
sub relabeling
{
	my ($update, $number) = @_;
	my $renames = join '', map { "ALTER TYPE e0 RENAME VALUE '$_->[0]' TO '$_->[1]'; " } [qw(one none)], [qw(two one)], [qw(none two)];

	return $update =~ s/^(UPDATE .*? WHERE )/CREATE OR REPLACE FUNCTION relabels$number() RETURNS bool LANGUAGE sql AS \$\$ ${renames}SELECT true \$\$;\n$1(SELECT relabels$number()) AND /r;
}

# As a program loads its fixtures. Foreign keys stay, since rows that break one cannot be restored.
# Rails has them checked again afterwards.
sub without_triggers
{
	my ($self, @lines) = @_;
	my $table = pick($self->tables) // return @lines;
	my $check = "DO \$\$DECLARE c record; BEGIN FOR c IN SELECT oid, conname FROM pg_constraint "
	  . "WHERE conrelid = '$table'::regclass AND contype = 'f' AND convalidated ORDER BY 2 LOOP "
	  . 'UPDATE pg_constraint SET convalidated = false WHERE oid = c.oid; '
	  . "EXECUTE format('ALTER TABLE $table VALIDATE CONSTRAINT %I', c.conname); "
	  . 'END LOOP; END$$;';

	return "ALTER TABLE $table DISABLE TRIGGER USER;", @lines,
	  "ALTER TABLE $table ENABLE TRIGGER USER;", chance(0.5) ? $check : ();
}

sub transaction
{
	my ($self, $ddl_share) = @_;
	my @lines = chance(0.75) ? '\set ON_ERROR_ROLLBACK on' : ();
	my $many = chance(0.8);
	my $points = 0;

	$self->{changed} = 0;
	push @lines, 'BEGIN' . pick('', '', ' ISOLATION LEVEL REPEATABLE READ', ' ISOLATION LEVEL SERIALIZABLE') . ';' if $many;
	for (0 .. ($many ? int_to(7) : 0))
	{
		my $r = rand();
		if ($r < $ddl_share)
		{
			push @lines, $self->ddl . ';';
			$self->{changed} = 1;
		}
		elsif ($r > 0.95) { push @lines, $self->other . ';'; }
		elsif ($r > 0.87) { push @lines, $self->block . ';'; }
		elsif ($many && $r > 0.82) { push @lines, 'SAVEPOINT s' . ++$points . ';'; }
		elsif ($points && $r > 0.76) { push @lines, pick('ROLLBACK TO', 'RELEASE') . ' s' . (1 + int(rand($points))) . ';'; }
		else { push @lines, ($ddl_share && ++$self->{statements} % 5 == 0 ? relabeling($self->dml, $self->{statements}) : $self->dml) . ';'; }
	}
	push @lines, $self->without_triggers($self->dml . ';') if $many && $ddl_share && chance(0.1);
	push @lines, chance(0.93) ? 'COMMIT;' : 'ROLLBACK;' if $many;
	push @lines, $self->maintenance . ';' if chance(0.15);
	push @lines, "NOTIFY news, 'without a write';" if chance(0.1);
	@lines = ('SET ROLE visitor;', @lines, 'RESET ROLE;') if chance(0.08);	# it has no right on any table
	return join "\n", @lines, '';
}

1;
