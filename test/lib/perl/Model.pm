# Model - plain servers that run the same statements as a cluster, and say what its members must hold.
#
#	my $model = Model->new($c);
#	$model->add($plain);						# one for each major in the cluster
#	$model->perform($member, $statement);		# on all of them and the member, or nowhere
#	my @lines = $model->differences(@members);	# by pg_dumpall; empty when all are right
package Model;

use strict;
use warnings;

use Carp;
use MemberDiff;
use QuorumCluster;
use Test::More;

# The cluster may refuse what it does not support, or cannot do now. Whether rows
# violate a constraint can depend on their order, which differs between servers.
my $REFUSED = qr/^(?:0A000|55000|23\w{3})/;

# While no member of the oldest major is available, which the test says by {lacks_oldest}.
my $UNTRIED = qr/^55000: could not check that PostgreSQL \d+ can execute/;

# Other members install the origin's version of an extension, which an older major may lack.
my $TOO_NEW = qr/^22023: extension "\w+" has no installation script .*\nDETAIL:  Member "\w+" cannot execute/;

sub new
{
	my ($class, $cluster) = @_;

	return bless { has_all_databases => $cluster->{databases}, sessions => MemberDiff->new($cluster), plain => {}, performed => 0, refused => 0 }, $class;
}

sub add
{
	my ($self, $plain) = @_;

	$self->{plain}{ $plain->pg_version->major } = $plain;
}

sub plain { my ($self) = @_; return map { $self->{plain}{$_} } sort keys %{ $self->{plain} }; }

# The lines that psql prints, in a session that stays.
sub ask
{
	my ($self, $node, $sql) = @_;
	my $sessions = $self->{sessions};

	# The first may find that its server has been restarted.
	for (1 .. 2)
	{
		$sessions->send_to($node, "\\set VERBOSITY verbose\nSET search_path = public;");
		last if $sessions->answer_of($node);
	}
	$sessions->send_to($node, "$sql;");
	return @{ $sessions->answer_of($node) // croak $node->name . " has ended the session in: $sql" };
}

# SQLSTATE and message of the first error, or ''.
sub error_of
{
	my ($self, $node, $sql) = @_;

	return join("\n", $self->ask($node, $sql)) =~ /ERROR:  (.*)/s ? $1 : '';
}

# All members get one version of an extension, which the oldest major must have. A plain server would take its newest.
sub with_extension_versions
{
	my ($self, $statement) = @_;
	my $version_of = sub { ($self->ask(($self->plain)[0], "SELECT default_version FROM pg_available_extensions WHERE name = '$_[0]'"))[0] };

	return $statement =~ s/CREATE EXTENSION (\w+)\K/' VERSION "' . $version_of->("$1") . '"'/ger;
}

# A member whose schema was harmed, which the test names in {harmed}, may object in its trial.
sub is_objection
{
	my ($self, $error) = @_;

	return $self->{harmed} && $error =~ /\b[Mm]ember "\Q$self->{harmed}\E"/;
}

# Returns whether it took effect. With `instead`, that is what the member runs, outside a transaction.
sub perform
{
	my ($self, $member, $statement, $instead) = @_;
	my $for_plain = $self->with_extension_versions($statement);
	my $valid = !grep { $self->error_of($_, "BEGIN;\n$for_plain;\nSET CONSTRAINTS ALL IMMEDIATE") } $self->plain;
	my $error = '';

	if ($valid)
	{
		note($member->name . ", in $QuorumCluster::DB: " . ($instead // $statement));
		QuorumCluster::poll(sub { ($error = $self->error_of($member, $instead // "BEGIN;\n$statement;\nCOMMIT")) !~ /^40001/ });

		my $is_objection = $self->is_objection($error);

		croak $member->name . " fails in what a plain server runs:\n$statement\n$error"
		  if $error && $error !~ $REFUSED && !$is_objection && !($self->plain > 1 && $error =~ $TOO_NEW);
		note("refused: $error") if $error;
		$self->{ $error ? 'refused' : 'performed' }++ unless $is_objection || ($self->{lacks_oldest} && $error =~ $UNTRIED);
	}
	$self->error_of($_, $valid && !$error ? 'COMMIT' : 'ROLLBACK') eq '' or croak "no commit of $statement" for $self->plain;
	return $valid && !$error;
}

# As perform(), for a statement on a database, which cannot be tried in a transaction. The member has
# to give the SQLSTATE that the plain servers give. Beforehand the test's sessions leave the databases named.
sub perform_at_once
{
	my ($self, $member, $statement, @left) = @_;
	my $error_on = sub { my $error = $self->error_of($_[0], $statement); $self->ask($_[0], 'RESET ROLE'); $error };
	my $error;

	$self->{sessions}->leave($_) for @left;
	note($member->name . ", in $QuorumCluster::DB: $statement");
	QuorumCluster::poll(sub { ($error = $error_on->($member)) !~ /^40001/ });
	note("refused: $error") if $error;
	return 0 if $self->is_objection($error) || ($self->{lacks_oldest} && $error =~ $UNTRIED);
	for my $plain ($self->plain)
	{
		my $wanted = $error_on->($plain);

		croak $member->name . " answers otherwise than a plain server:\n$statement\nmember: $error\nplain: $wanted" if substr($error, 0, 5) ne substr($wanted, 0, 5);
	}
	return !$error;
}

# For what the cluster has done already.
sub follow
{
	my ($self, $statement) = @_;

	$self->error_of($_, $statement) eq '' or croak $_->name . " fails in $statement" for $self->plain;
}

# ---------- the comparison ----------

sub start_dump
{
	my ($self, $node) = @_;
	my @others = grep { !$self->{has_all_databases} && $_ ne $QuorumCluster::DB } qw(postgres template1);

	open my $out, '-|', $node->installed_command('pg_dumpall'), '-d', $node->connstr, map { "--exclude-database=$_" } @others
	  or croak "pg_dumpall: $!";
	return $out;
}

# The statements and rows of a dump, without what is the extension's own. Sequences
# are not compared by position: members draw their values in blocks.
sub items_of
{
	my ($self, $out) = @_;
	my $dump = do { local $/; <$out> };

	close $out or croak 'pg_dumpall has failed';
	return map { my $place = s/\A(\\connect .*)\n// ? "$1: " : ''; map { "$place$_" } $self->items_of_database($_) } split /^(?=\\connect )/m, $dump;
}

sub items_of_database
{
	my ($self, $dump) = @_;
	my @items;

	$dump =~ s/^(COPY .*) FROM stdin;\n((?:.*\n)*?)\\\.$/push @items, map { "$1: $_" } split m{\n}, $2; ''/gme;
	$dump =~ s/^(?:--|\\(?:un)?restrict|SET |SELECT pg_catalog\.set).*\n//gm;

	# Names of NOT NULL constraints, and a privilege, that the statements of an older major do not have.
	$dump =~ s/ CONSTRAINT (?:\w+|"(?:[^"]|"")+") NOT NULL/ NOT NULL/g if $self->plain > 1;
	return grep({ !/^COPY \S*quorum/ } @items), grep { $_ ne '' && !/quorum/ } map { s/^\s+//r }
	  split /;$/m, $dump;
}

sub differences
{
	my ($self, @members) = @_;
	my %running = map { $_->name => $self->start_dump($_) } $self->plain, @members;
	my %items = map { $_ => [ $self->items_of($running{$_}) ] } keys %running;
	my @lines;

	for my $member (@members)
	{
		my %count;

		$count{$_}++ for @{ $items{ $member->name } };
		$count{$_}-- for @{ $items{ $self->{plain}{ $member->pg_version->major }->name } };
		push @lines, map { $member->name . ($count{$_} > 0 ? ' has also: ' : ' lacks: ') . $_ } sort grep { $count{$_} } keys %count;
	}
	return @lines;
}

1;
