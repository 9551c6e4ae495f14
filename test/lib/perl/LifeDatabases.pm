# LifeDatabases - the further databases of LifeClients.pm, and an administrator who creates, drops
# and renames them while the events go on.
#
#	my $databases = LifeDatabases->new($clients, $schema);
#	$databases->start($seed, $first_id); $databases->ask_for_change; ...
#	my @lines = $databases->judge(@operations);		# what is wrong
#
# Names are used again and again, so a database is known by its tag: the number of the operation that
# has created it. The tag is stored as the connection limit, which CREATE DATABASE can set at once.
package LifeDatabases;

use strict;
use warnings;

use List::Util qw(first shuffle uniq);
use PostgreSQL::Test::Utils;
use QuorumCluster;

our $KEPT = 'life_kept';
our $KEPT_TAG = 1000;
my @CHANGING = ('life_1', 'Life 2', q(life='3"));
our @FOR_CLIENTS = ($KEPT, @CHANGING);

# All others are copies of template1, which has the clients' tables. This one is made of template0.
my $BARE = 'life_bare';

our $OWN_TAG = 'SELECT datconnlimit FROM pg_database WHERE datname = current_database()';
my $TAGS = 'SELECT datconnlimit, datname FROM pg_database WHERE datconnlimit > 0';

# A client may connect again between the end of its session and the statement.
our $KIND = { may_give => '55006' };

sub pick { return $_[ int(rand(@_)) ]; }
sub identifier { return '"' . $_[0] =~ s/"/""/gr . '"'; }
sub names_by_tag { return map { split /\|/ } split /\n/, $_[0]; }

sub new
{
	my ($class, $clients, $schema) = @_;
	my $c = $clients->{cluster};
	my %first = ($KEPT_TAG => $KEPT, $KEPT_TAG + 1 => $CHANGING[0]);

	$c->in('template1')->ddl("CREATE ROLE life_owner CREATEDB; $schema");
	$c->ddl(sprintf 'CREATE DATABASE %s OWNER life_owner CONNECTION LIMIT %d', identifier($first{$_}), $_) for sort keys %first;
	return bless { clients => $clients, first => \%first, wishes => "$clients->{journal}.wishes" }, $class;
}

sub with_tables
{
	my ($self, $node) = @_;
	my %names = names_by_tag($self->{clients}->must($node, $TAGS));

	return map { $_ => $names{$_} } grep { $names{$_} ne $BARE } keys %names;
}

# ---------- the administrator ----------

# A statement that begins now meets the next step of an event. A table sync begins anew when the
# databases change, so the administrator does not go on without being asked.
sub ask_for_change { append_to_file($_[0]{wishes}, '.'); }

sub has_work
{
	my ($self) = @_;

	return (-s $self->{wishes} || 0) > grep { $_->{kind} eq 'database' && $_->{verdict} eq 'A' } $self->{clients}->operations;
}

sub start
{
	my ($self, $seed, $id) = @_;
	my @members = $self->{clients}->members;

	# The administrator stays with a member for as long as that is the writer. Asking the others takes long on a busy machine.
	$self->{clients}->spawn($seed, sub { push @members, shift @members if $self->has_work && !$self->change($members[0], ++$id) });
}

# The sessions of other members are left to the statement.
sub without_clients
{
	my ($name) = @_;

	return "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = \$\$$name\$\$ AND backend_type = 'client backend' AND usename = current_user";
}

# The tag of the database concerned, its name afterwards or '', and the statements.
sub draw_change
{
	my ($id, $name, %tags) = @_;
	my ($quoted, $role) = (identifier($name), 'SET ROLE ' . pick('life_owner', 'NONE'));
	my $free = first { !$tags{$_} } shuffle @CHANGING;
	my $options = "OWNER life_owner CONNECTION LIMIT $id" . pick('', '', ' STRATEGY file_copy');

	return ($id, $name, "$role; CREATE DATABASE $quoted TEMPLATE template0 $options") if !$tags{$name} && $name eq $BARE;
	return ($id, $name, "$role; CREATE DATABASE $quoted $options") if !$tags{$name};
	return ($tags{$name}, $free, without_clients($name) . "; $role; ALTER DATABASE $quoted RENAME TO " . identifier($free))
	  if $free && $name ne $BARE && rand() < 0.4;
	return ($tags{$name}, '', pick("DROP DATABASE $quoted WITH (FORCE)", without_clients($name) . "; $role; DROP DATABASE $quoted"));
}

# A statement whose verdict is unknown may still be running, or be in the log. It cannot take effect
# any more once it has ended and a later write has committed.
sub last_is_decided
{
	my ($self, $node) = @_;
	my ($last) = reverse grep { $_->{kind} eq 'database' } $self->{clients}->operations;

	return 1 if !$last || $last->{verdict} ne 'U';
	my ($status, $out) = LifeClients::query($node, q(INSERT INTO life_written SELECT 1 WHERE NOT EXISTS
		(SELECT FROM pg_stat_activity WHERE state = 'active' AND query ~ '^\s*(CREATE|ALTER|DROP) DATABASE') RETURNING id), 10);

	return $status == 0 && $out eq '1';
}

# One statement, from any database. Returns false if this member is not the writer.
sub change
{
	my ($self, $node, $id) = @_;

	return if !$self->last_is_decided($node);
	my ($status, $out) = LifeClients::query($node, "SET quorum.read_timeout = '1s'; $TAGS AND quorum.is_writer()", 3);

	return if $status != 0 || $out eq '';
	my ($tag, $name, $sql) = draw_change($id, pick(@CHANGING, @CHANGING, $BARE), reverse names_by_tag($out));
	my %op = (id => $id, kind => 'database', client => $node->name, tag => $tag, database => $name, began => QuorumCluster::now());

	# The copies must all have this row, or none of them.
	PlainQuery::run($node, 'template1', "INSERT INTO life_written VALUES ($id)", 3) if $tag == $id;
	return $self->{clients}->record(\%op, LifeClients::query($node, $sql, 30, pick($KEPT, $QuorumCluster::DB)));
}

# ---------- the judgment ----------

# Each database is as the last acknowledged statement has left it, or a later one whose verdict is unknown.
sub judge
{
	my ($self, @ops) = @_;
	my $clients = $self->{clients};
	my %allowed = map { $_ => [ $self->{first}{$_} ] } keys %{ $self->{first} };
	my @lists = map { $clients->must($_, q(SELECT oid, datname, datdba::regrole, datconnlimit FROM pg_database
		WHERE datname <> current_database() AND datconnlimit <> -2 ORDER BY oid)) } $clients->members;
	my %names = names_by_tag($clients->must(undef, $TAGS));

	return ('the members have different databases', map { tr/\n/ /r } @lists) if uniq(@lists) > 1;
	for my $op (sort { $a->{id} <=> $b->{id} } @ops)
	{
		$allowed{ $op->{tag} } //= [''];
		@{ $allowed{ $op->{tag} } } = () if $op->{verdict} eq 'A';
		push @{ $allowed{ $op->{tag} } }, $op->{database} if $op->{verdict} =~ /[AU]/;
	}
	return map {
		my ($tag, $name, @allowed) = ($_, $names{$_} // '', @{ $allowed{$_} // [''] });

		grep({ $_ eq $name } @allowed) ? () : "database $tag is named '$name' instead of " . join ' or ', map { "'$_'" } @allowed;
	} sort { $a <=> $b } uniq(keys %allowed, keys %names);
}

1;
