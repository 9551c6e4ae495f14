# MemberDiff - what differs between the members of a cluster: every object of
# the database, every role and row, as lines that name it.
#
#	my $diff = MemberDiff->new($c);
#	my $why = $diff->standstill;	# undef once all have applied all, or { node, detail }
#	my @lines = $diff->rows;		# empty when the members are equal
#	my @lines = $diff->objects;
#	my @lines = $diff->schema;		# of pg_dump and pg_dumpall
package MemberDiff;

use strict;
use warnings;

use IPC::Open2;
use QuorumCluster;

# Text depends on settings, which a member's own must not decide. The alias is
# one that no column has.
my $SETTINGS = join '', map { "SET $_;\n" } "datestyle = 'ISO, YMD'", "intervalstyle = 'postgres'", "timezone = 'UTC'", "bytea_output = 'hex'",
  'extra_float_digits = 3', "lc_monetary = 'C'", "search_path = ''", 'row_security = off', "statement_timeout = '60s'";
my $ROWS = <<'SQL';
SELECT pg_catalog.format(
	'SELECT %L, count(*), coalesce(sum(hashtextextended("the row"::text, 0)), 0) FROM ONLY %s AS "the row"',
	c.oid::regclass, c.oid::regclass)
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'm') AND c.relispopulated AND c.relpersistence = 'p'
	AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'quorum')
	-- such a view may name each member's own objects
	AND NOT (c.relkind = 'm' AND EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attname = 'relid'))
ORDER BY c.oid::regclass::text COLLATE "C" \gexec
SELECT 'large objects', count(*), coalesce(sum(hashtextextended(l::text, 0)), 0) FROM pg_catalog.pg_largeobject l;
SQL

# All objects by name, and the definitions of most. Names that hold an OID are left out, and
# so is attribute option pg_attver, in which some builds of the server count for themselves.
my $OBJECTS = <<'SQL';
SELECT 'object', type, identity FROM (SELECT DISTINCT classid, objid FROM pg_depend WHERE objid >= 16384) d,
	pg_identify_object(classid, objid, 0)
WHERE identity !~ 'pg_toast|ConstraintTrigger_|!pg_quorum|pg_catalog\._*pg_quorum_|'
	'^quorum\.|pg_temp| in pg_toast';
SELECT 'relation', c.oid::regclass, relkind, relpersistence, relowner::regrole, relacl, reloptions, relreplident, relrowsecurity, relforcerowsecurity,
	relispartition, pg_get_expr(relpartbound, c.oid), pg_get_partkeydef(c.oid), obj_description(c.oid, 'pg_class'),
	(SELECT string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod), attnotnull, attgenerated, attidentity, attcollation::regcollation, attacl, attislocal,
		attinhcount, attstorage, attcompression, attstattarget, array_remove(attoptions, (SELECT o FROM unnest(attoptions) o WHERE o ~ '^pg_attver=')),
		CASE WHEN pg_get_expr(adbin, adrelid) !~ 'nextval' THEN pg_get_expr(adbin, adrelid) END), ',' ORDER BY attnum)
	FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
FROM pg_class c WHERE c.oid >= 16384 AND relpersistence <> 't'
	AND relnamespace NOT IN ('pg_toast'::regnamespace, 'quorum'::regnamespace)
	AND NOT relname ^@ 'pg_quorum_';
SELECT 'constraint', conrelid::regclass, conname, pg_get_constraintdef(oid), convalidated, coninhcount, conislocal FROM pg_constraint
	WHERE oid >= 16384
	AND connamespace NOT IN ('quorum'::regnamespace, 'pg_catalog'::regnamespace)
	AND NOT EXISTS (SELECT FROM pg_class c WHERE c.oid = conrelid AND relpersistence = 't');
SELECT 'index', pg_get_indexdef(indexrelid), indisvalid, indisclustered, indisreplident FROM pg_index JOIN pg_class c ON c.oid = indrelid
	WHERE indrelid >= 16384 AND relpersistence <> 't'
	AND relnamespace NOT IN ('pg_toast'::regnamespace, 'quorum'::regnamespace)
	AND NOT relname ^@ 'pg_quorum_';
SELECT 'trigger', pg_get_triggerdef(t.oid), tgenabled FROM pg_trigger t JOIN pg_class c ON c.oid = tgrelid WHERE NOT tgisinternal AND relpersistence <> 't';
SELECT 'rule', pg_get_ruledef(r.oid), ev_enabled FROM pg_rewrite r JOIN pg_class c ON c.oid = ev_class
	WHERE r.oid >= 16384 AND relpersistence <> 't' AND relnamespace <> 'quorum'::regnamespace;
SELECT 'function', p.oid::regprocedure, proowner::regrole, proacl, md5(CASE WHEN prokind <> 'a' THEN pg_get_functiondef(p.oid) END) FROM pg_proc p
	WHERE p.oid >= 16384 AND pronamespace NOT IN ('quorum'::regnamespace, coalesce(nullif(pg_my_temp_schema(), 0), 1));
SELECT 'enum', enumtypid::regtype, enumlabel, row_number() OVER (PARTITION BY enumtypid ORDER BY enumsortorder) FROM pg_enum;
SELECT 'schema', nspname, nspowner::regrole, nspacl FROM pg_namespace WHERE nspname !~ '^pg_(toast_)?temp';
SELECT 'role', rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolpassword, rolvaliduntil FROM pg_authid
	WHERE rolname <> 'quorum_member';
SELECT 'member', roleid::regrole, member::regrole, admin_option FROM pg_auth_members;
SELECT 'setting', (SELECT datname FROM pg_database d WHERE d.oid = setdatabase), setrole::regrole, unnest(setconfig) FROM pg_db_role_setting;
SELECT 'policy', polrelid::regclass, polname, polcmd, polpermissive, polroles::regrole[], pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid) FROM pg_policy;
SQL
my $MARK = 'that was all';

sub new
{
	my ($class, $cluster) = @_;

	return bless { cluster => $cluster, session => {} }, $class;
}

# Waits until all members have applied what is committed. What a member tries
# again and again is a standstill.
sub standstill
{
	my ($self, $bound_s) = @_;
	my @nodes = $self->{cluster}->nodes;
	my ($found, %since);

	QuorumCluster::poll(sub {
		my @states = map { [ split /\|/, $_->[0] // '', 3 ] } $self->ask_all(
			q(SELECT commit_index, applied_index, coalesce(replace(detail, E'\n', ' '), '') FROM quorum.status;));
		my ($commit) = sort { $b <=> $a } map { $_->[0] =~ /^\d+$/ ? $_->[0] : 0 } @states;
		$found = undef;
		for my $i (0 .. $#nodes)
		{
			my ($applied, $detail) = ($states[$i][1] // -1, $states[$i][2] // '');
			next if $applied >= $commit && $detail eq '';
			$found = { node => $nodes[$i]->name, detail => $detail || "applied $applied of $commit" };
			next if $detail !~ /stopped at entry/;
			return 1 if QuorumCluster::now() > ($since{"$i $applied"} //= QuorumCluster::now()) + 1;
		}
		return !$found;
	}, $bound_s // 30, 5_000, 100_000);
	return $found;
}

sub rows
{
	my ($self) = @_;

	return $self->differences($self->ask_all($ROWS));
}

# For a cluster that replicates all of them.
sub databases
{
	my ($self) = @_;

	return $self->differences($self->ask_all('SELECT oid, datname, datdba::regrole, datconnlimit, ARRAY(SELECT unnest(datacl)::text ORDER BY 1)
		FROM pg_catalog.pg_database WHERE datconnlimit <> -2 ORDER BY oid;'));
}

# Fast, and nearly complete: schema() is for the end.
sub objects
{
	my ($self) = @_;

	return $self->differences(map { [ sort map { as_restored($_) } @$_ ] } $self->ask_all($OBJECTS));
}

# When PostgreSQL reads what it has printed for "v IN ('a', 'b')", the cast moves into the array.
sub as_restored
{
	my $element = qr/'[^']*'::character varying/;

	return $_[0] =~ s/\((ARRAY\[$element(?:, $element)*\])\)::text\[\]/$1 =~ s{($element)}{($1)::text}gr/ger;
}

sub schema
{
	my ($self) = @_;
	my @outputs;

	for my $command ('pg_dump -sC -N quorum', 'pg_dumpall -r')
	{
		my @running = map { $self->run_client($_, $command) } $self->{cluster}->nodes;
		push @outputs, [ map { my $out = $_; [ grep { !/^\\(?:un)?restrict|^--|^$|quorum_member/ } map { chomp; $_ } <$out> ] } @running ];
	}
	return map { $self->differences(@$_) } @outputs;
}

sub run_client
{
	my ($self, $node, $command) = @_;

	open my $out, '-|', 'sh', '-c', qq($command -d "\$0" 2>&1), $node->connstr($QuorumCluster::DB) or die "$command: $!";
	return $out;
}

# The answers of all members, as lines. Their sessions stay open, and are opened
# again when a server has been started again. Each database (QuorumCluster::in) has its own.
sub ask_all
{
	my ($self, $sql) = @_;
	my @nodes = $self->{cluster}->nodes;

	$self->send_to($_, $sql) for @nodes;
	return map { $self->answer_of($_) // do { $self->send_to($_, $sql); $self->answer_of($_) } // ['no connection'] } @nodes;
}

sub send_to
{
	my ($self, $node, $sql) = @_;
	local $SIG{PIPE} = 'IGNORE';
	my $session = $self->{session}{$QuorumCluster::DB}{ $node->name } //= do {
		my $pid = open2(my $out, my $in, 'sh', '-c', 'exec psql -XAtq -d "$0" 2>&1', $node->connstr($QuorumCluster::DB));
		print $in $SETTINGS;
		{ pid => $pid, in => $in, out => $out };
	};

	print { $session->{in} } "$sql\n\\echo $MARK\n";
	$session->{in}->flush;
}

sub answer_of
{
	my ($self, $node) = @_;
	my $session = $self->{session}{$QuorumCluster::DB}{ $node->name };
	my @lines;

	while (my $line = readline $session->{out})
	{
		chomp $line;
		return \@lines if $line eq $MARK;
		push @lines, $line;
	}
	waitpid $session->{pid}, 0;
	delete $self->{session}{$QuorumCluster::DB}{ $node->name };
	return undef;
}

# Ends the sessions in that database, which would keep it from being copied, renamed or dropped.
sub leave
{
	my ($self, $database) = @_;
	local $SIG{PIPE} = 'IGNORE';

	close($_->{in}), waitpid($_->{pid}, 0) for values %{ delete $self->{session}{$database} // {} };
}

sub differences
{
	my ($self, $first, @others) = @_;
	my ($first_name, @names) = map { $_->name } $self->{cluster}->nodes;
	my @found;

	for my $i (0 .. $#others)
	{
		next if join("\n", @{ $others[$i] }) eq join("\n", @$first);
		my %count;
		$count{$_}++ for @$first;
		$count{$_}-- for @{ $others[$i] };
		my @lines = sort grep { $count{$_} } keys %count;
		push @found, @lines ? map { ($count{$_} > 0 ? $first_name : $names[$i]) . " only: $_" } @lines
		  : "$first_name and $names[$i] have the same lines in another order";
	}
	return @found;
}

1;
