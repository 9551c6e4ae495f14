# Saboteur - harms one member of a cluster in ways that no log entry knows of, and then sees whether
# the cluster copes without a person (test/t/random/README.md).
#
#	my $saboteur = Saboteur->new($c, $model, $sql);		# the model has run $Saboteur::SCHEMA
#	$saboteur->harm_object($node);						# or another deed; they draw from rand()
#	my @lines = $saboteur->outcome($node);				# what is wrong in the end
#
# The deeds on rows and objects need a member that takes writes. No client may write there
# afterwards: what it derived from the damage would reach the others through the log. They are done in the
# database that the caller has chosen (QuorumCluster::in).
package Saboteur;

use strict;
use warnings;

use Carp;
use Healing qw(damage_file file_of);
use List::Util qw(first uniq);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RandomSql;
use Test::More;

BEGIN { *pick = \&RandomSql::pick; }

my $PAGE_BYTES = 8192;
my $PAGE_HEADER_BYTES = 24;
my $LP_DEAD = 3 << 15;

# From the first deed until the outcome, faults are noticed within seconds, and repairs have no limit.
my $ALERT = q(
quorum.schema_check_interval = '2s'
quorum.verify_rate = '2MB'
quorum.auto_repair_delay = '1s'
quorum.auto_repair_interval = 0
);
my $AT_EASE = $QuorumCluster::COMPARING . q(
quorum.schema_check_interval = '1min'
quorum.auto_repair_delay = '30s'
);

our $STOCK_ROWS = 5000;

# An index on the notes does not fit into the least maintenance_work_mem. The index on the amounts
# rules out HOT updates, so that each row has a line pointer of its own.
our $SCHEMA = qq(
	CREATE TABLE model.stock (id int PRIMARY KEY, amount int NOT NULL DEFAULT 0 CHECK (amount >= 0), note text);
	CREATE INDEX stock_amount ON model.stock (amount);
	INSERT INTO model.stock SELECT i, 0, 'note' || repeat(md5(i::text), 8) FROM generate_series(1, $STOCK_ROWS) i;
	CREATE TABLE model.documents (id int PRIMARY KEY, body text);
	ALTER TABLE model.documents ALTER body SET STORAGE EXTERNAL;
	INSERT INTO model.documents SELECT i, repeat(md5(i::text), 300) FROM generate_series(1, 3) i;
	CREATE FUNCTION model.twice(int) RETURNS int RETURN 2 * \$1;
	CREATE VIEW model.plenty AS SELECT id FROM model.stock WHERE amount > 9;
	CREATE ROLE model_clerk;
	GRANT SELECT ON model.plenty TO model_clerk;
);

# A member refuses to alter a replicated table on its own, so that harm goes straight to the catalog.
my @HARM_TO_OBJECTS = (
	q(UPDATE pg_class SET relrowsecurity = true WHERE oid = 'model.stock'::regclass),
	'DROP VIEW model.plenty',
	'DROP FUNCTION model.twice',
	'ALTER VIEW model.plenty RENAME TO scarce',
	'CREATE OR REPLACE FUNCTION model.twice(int) RETURNS int RETURN 3 * $1');

# These differences are corrected in place, so they lead to no rebuild.
my @HARM_TO_PROPERTIES = (
	q(UPDATE pg_class SET relname = 'stock_misnamed' WHERE oid = 'model.stock_amount'::regclass),
	'REVOKE ALL ON model.plenty FROM model_clerk',
	'ALTER ROLE model_clerk SUPERUSER');

my %LIMITS = (temp_file_limit => '64kB', maintenance_work_mem => '1MB', max_parallel_maintenance_workers => 0);

sub new
{
	my ($class, $cluster, $model, $sql) = @_;

	return bless { cluster => $cluster, model => $model, sql => $sql, deeds => [] }, $class;
}

sub run { my ($node, $sql) = @_; return $node->safe_psql($QuorumCluster::DB, $sql); }
sub run_at_home { my ($node, $sql) = @_; return $node->safe_psql($QuorumCluster::HOME // $QuorumCluster::DB, $sql); }
sub name_of { return $_[0]{member} // $_[0]->name; }

sub configure
{
	my ($settings, @nodes) = @_;

	$_->append_conf('postgresql.conf', $settings) for @nodes;
	$_->reload for grep { $_->{_pid} } @nodes;
}

# Runs the code while the member does not heal itself, and so does not hand over as the writer either.
sub unnoticed
{
	my ($node, $code) = @_;

	configure('quorum.auto_repair = off', $node);
	$code->();
	configure('quorum.auto_repair = on', $node);
}

# A round through several databases takes longer than the usual interval of the tests. Every table
# would then always be due, and model.stock, which needs many steps, would get only one in a round.
sub alert
{
	my ($self) = @_;
	my $c = $self->{cluster};

	configure($ALERT . ($c->{databases} ? "quorum.verify_interval = '30s'\n" : ''), $c->nodes);
}

# The repairs from before the first deed are not this saboteur's concern. A copy from before
# that deed has to be confirmed first, or the harmed member might not be outvoted.
sub note_deed
{
	my ($self, $node, $deed) = @_;

	if (!@{ $self->{deeds} })
	{
		$self->{last_repair} = run_at_home(($self->{cluster}->others($node))[0], 'SELECT coalesce(max(id), 0) FROM quorum.repairs');
		$self->alert;
		$self->{cluster}->copies_confirmed;
	}
	push @{ $self->{deeds} }, $node->name . ", in $QuorumCluster::DB: $deed";
	note("sabotage on $self->{deeds}[-1]");
	return 1;
}

# ---------- objects ----------

sub runs_alone
{
	my ($self, $node, $statement) = @_;
	my $state;

	# A schema that differs already is not confirmed. Home has to be, too, because of the roles.
	$_->copies_confirmed for @{ $self->{deeds} } ? () : ($self->{cluster}, $self->{cluster}->home);
	QuorumCluster::poll(sub { ($state) = $self->{cluster}->try_sql($node, "SET quorum.replicate_ddl = off; $statement"); $state ne '40001' });
	return $state eq '' && $self->note_deed($node, $statement);
}

# Drops or alters an object of model.stock's schema. The member is sure to differ afterwards.
sub harm_known_object
{
	my ($self, $node) = @_;

	for (1 .. 100)
	{
		my $harm = pick(@HARM_TO_OBJECTS, $self->{awaits_copy} ? () : @HARM_TO_PROPERTIES);

		return $self->{needs_repair} = 1 if $self->runs_alone($node, $harm);
	}
	croak $node->name . ' refuses all harm to its objects';
}

# Drops or alters one of the random objects. That may change nothing, as with SET DEFAULT of the same value.
# ALTER DEFAULT PRIVILEGES can create an object, which then is the member's own and no difference.
sub harm_random_object
{
	my ($self, $node) = @_;

	for (1 .. 1000)
	{
		my $statement = $self->{sql}->statement;

		return if $statement =~ /^(?:DROP|ALTER) [^;]*$/ && $statement !~ /DBNAME|DEFAULT PRIVILEGES/ && $self->runs_alone($node, $statement);
	}
	$self->harm_known_object($node);
}

# ---------- rows ----------

# Stops the server, changes one letter of a row of model.stock in its file or removes the row, and
# starts the server. Returns the row's id.
sub harm_row_on_disk
{
	my ($self, $node, $how) = @_;
	my $id = 1 + int(rand($STOCK_ROWS));
	my ($path, $block, $item, $has_checksums) = split /[|(),]+/,
	  run($node, "SELECT pg_relation_filepath(tableoid), ctid, current_setting('data_checksums') FROM model.stock WHERE id = $id");

	$self->note_deed($node, "row $id of model.stock is $how on disk");
	$self->{needs_repair} = 1;
	$node->stop('fast');

	# With checksums the page would be unreadable, which is another fault than a wrong row.
	system_or_bail($node->installed_command('pg_checksums'), '--disable', '--no-sync', $node->data_dir) if $has_checksums eq 'on';
	open my $file, '+<:raw', $node->data_dir . "/$path" or croak "$path: $!";
	seek $file, $block * $PAGE_BYTES, 0;
	read($file, my $page, $PAGE_BYTES) == $PAGE_BYTES or croak "$path has no block $block";
	my $pointer_at = $PAGE_HEADER_BYTES + 4 * ($item - 1);
	my $row_at = unpack('L', substr $page, $pointer_at, 4) & 0x7fff;

	substr($page, $pointer_at, 4) = pack 'L', $LP_DEAD if $how eq 'removed';
	substr($page, index($page, 'note', $row_at), 1) = 'v' if $how eq 'changed';
	seek $file, $block * $PAGE_BYTES, 0;
	print $file $page;
	close $file or croak "$path: $!";
	$self->{cluster}->restart($node);
	return $id;
}

# Removes a row of one of the random tables, if one can be removed.
sub harm_random_row
{
	my ($self, $node) = @_;
	my @tables = split /\n/, run($node, q(SELECT rel FROM quorum.tables WHERE schema_name NOT IN ('model', 'quorum') ORDER BY table_name COLLATE "C"));
	my $table = first { run($node, "SELECT EXISTS (TABLE $_)") eq 't' } map { pick(@tables) } @tables;
	my $delete = $table && "DELETE FROM $table WHERE (tableoid, ctid) = (SELECT tableoid, ctid FROM $table LIMIT 1)";

	return $table && eval { $self->{cluster}->behind_the_back($node, $delete) } && $self->note_deed($node, $delete);
}

# ---------- files ----------

# Stops the server, damages a file as Healing::damage_file() does, and starts the server.
# PostgreSQL takes a page of zeros for a new one, also with checksums.
sub stop_and_damage
{
	my ($cluster, $node, $relation, $how, $page) = @_;
	my $file = file_of($cluster, $node, $relation);

	$node->stop('fast');
	damage_file($file, $how, $page);
	$cluster->restart($node);
}

# The ids in model.stock on that member, or nothing while it does not answer. The query reads
# the heap, since an index still has the ids of a zeroed page.
sub stock_of
{
	my ($self, $node) = @_;

	return split /\n/, $self->{cluster}->ask($node,
		'SET quorum.read_consistency = eventual;
		SELECT id FROM model.stock WHERE note IS NOT NULL ORDER BY id + 0');
}

# Draws a page of model.stock that has rows, but none of these. Returns its number and its ids.
sub draw_page
{
	my ($self, $node, @spared) = @_;
	my $query = sprintf q(SET quorum.read_consistency = eventual;
		SELECT (ctid::text::point)[0], string_agg(id::text, '|') FROM model.stock
		GROUP BY 1 HAVING NOT bool_or(id = ANY ('{%s}')) ORDER BY 1), join ',', @spared;
	my $c = $self->{cluster};

	return split /\|/, pick(split /\n/, $c->wait_until('it reads', sub { $c->ask($node, $query) }));
}

# Zeroes a page of a heap, an index or a TOAST file, or truncates that file.
sub harm_file
{
	my ($self, $node) = @_;
	my $how = pick('zero', 'truncate');
	my ($relation, $page) = @{ pick(
		[ 'model.stock', $self->draw_page($node) ], [ 'model.stock_pkey', 1 ],
		[ 'toast model.documents', 0 ], [ 'toast index model.documents', 1 ]) };

	$self->note_deed($node, "$how page $page of $relation");
	$self->{has_harmed_file} = 1;
	stop_and_damage($self->{cluster}, $node, $relation, $how, $page);
}

# A client reads through each of those files. Its error is how a member learns of a damaged index.
sub flaws_in_files
{
	my ($self, $node) = @_;
	my ($state, $out, $error) = $self->{cluster}->try_sql($node, q(
		SET quorum.read_consistency = eventual; SET enable_seqscan = off;
		SELECT count(note), (SELECT count(md5(body)) FROM model.documents)
		FROM model.stock WHERE id > 0));

	return $state eq '' && $out eq "$STOCK_ROWS|3" ? () : $node->name . " reads: $out $error";
}

# ---------- two members, around a copy ----------

# Zeroes a page of rows that no other member has lost. The background comparison is off from now
# on, so that the next copy is made from members whose damage is unknown.
sub take_rows
{
	my ($self, $node) = @_;
	my ($page, @ids) = $self->draw_page($node, @{ $self->{taken} // [] });

	$self->note_deed($node, "zero page $page of model.stock");
	configure('quorum.verify_rate = 0', $self->{cluster}->nodes);
	push @{ $self->{taken} }, @ids;
	stop_and_damage($self->{cluster}, $node, 'model.stock', 'zero', $page);
}

# Healing has come to an end: the members have the same rows, or at least two wait for a person.
sub is_at_rest
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my @stocks = uniq map { join ' ', $self->stock_of($_) } $c->nodes;

	return 0 if grep { $_ eq '' } @stocks;
	return @stocks == 1 || $c->home->ask($c->node(1),
		q(SELECT count(*) >= 2 AND count(*) = (SELECT count(*) FROM quorum.members WHERE differs)
		FROM quorum.health WHERE check_name = 'repair' AND detail ^@ 'cannot heal')) eq 't';
}

# What a person does after a tie: gives all members the rows of one. Returns the statements that
# insert the rows which only the others had.
sub merge_stock
{
	my ($self, $source) = @_;
	my $c = $self->{cluster};
	my $rows = sprintf q(SET quorum.read_consistency = eventual;
		SELECT format('INSERT INTO model.stock SELECT (%%L::model.stock).*', s)
			|| ' ON CONFLICT DO NOTHING;'
		FROM model.stock s WHERE id = ANY ('{%s}')), join ',', @{ $self->{taken} };
	my $inserts = join "\n", map { run($_, $rows) } $c->nodes;
	my $runs = sub {
		my ($sql) = @_;

		$c->wait_until($sql, sub { ($c->try_sql($source, $sql))[0] eq '' });
	};

	$c->only_on($_, 'REINDEX TABLE model.stock') for $c->nodes;
	$runs->(sprintf q(SELECT quorum.resync_table('model.stock', '%s', '%s')),
		name_of($source), name_of($_)) for $c->others($source);
	$runs->(q(SELECT quorum.verify('model.stock')));
	return $inserts;
}

# Waits until the members have healed, or need a person. Returns the deeds and the rows that no
# member has any more, or nothing. `write` runs statements on the cluster.
sub lost_rows
{
	my ($self, $write) = @_;
	my $c = $self->{cluster};

	$self->alert;
	$c->wait_until('healing has come to an end', sub { $self->is_at_rest },
		3 * $QuorumCluster::PATIENCE_S);
	my @stocks = map { [ $self->stock_of($_) ] } $c->nodes;
	my %kept = map { $_ => 1 } map { @$_ } @stocks;
	my @lost = grep { !$kept{$_} } 1 .. $STOCK_ROWS;

	$write->($self->merge_stock($c->node(1))) if !@lost && grep { @$_ != $STOCK_ROWS } @stocks;
	delete $self->{taken};
	return $self->conclude(@lost ? "no member has the rows @lost" : ());
}

# ---------- resources ----------

# The server may be down.
sub lower_limits
{
	my ($self, $node) = @_;

	$self->note_deed($node, join ', ', map { "$_ = $LIMITS{$_}" } sort keys %LIMITS);
	configure(join('', map { "$_ = '$LIMITS{$_}'\n" } keys %LIMITS), $node);
}

sub restore_limits
{
	my ($self, $node) = @_;

	$node->adjust_conf('postgresql.conf', $_, undef) for keys %LIMITS;
	$node->reload;
}

# Returns when health, on another member, names the limit as this member's trouble.
sub await_complaint_of_limit
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my $complains = sprintf q(SELECT count(*) > 0 FROM quorum.health WHERE node_name = '%s' AND state <> 'ok' AND detail ~ 'temp_file_limit'),
	  name_of($node);

	$c->wait_until('health names the limit', sub { $c->home->ask(($c->others($node))[0], $complains) eq 't' }, 3 * $QuorumCluster::PATIENCE_S);
}

# ---------- during a repair ----------

# Lets the first code harm the member, and runs the second when its repair has come to that wait
# point. Returns false if the member says instead that it cannot heal.
sub during_repair
{
	my ($self, $node, $point, $harm, $meanwhile) = @_;
	my $c = $self->{cluster};

	local $self->{awaits_copy} = 1;
	$c->hold_at($node, $point);
	$harm->();
	$c->wait_until("the repair has come to $point", sub { $c->held_at($node, $point) || $self->what_rebuild_would_lose($node) },
		3 * $QuorumCluster::PATIENCE_S);
	my $has_come = $c->held_at($node, $point);

	$self->note_deed($node, "its repair waits at $point"), $meanwhile->() if $has_come;
	$c->release_at($node, $point);
	return $has_come;
}

sub kill_and_restart
{
	my ($self, @nodes) = @_;

	$self->note_deed($_, 'kill -9') for @nodes;
	$self->{cluster}->kill9(@nodes);
	$self->{cluster}->restart(@nodes);
}

# ---------- the outcome ----------

# The one excuse that counts: a deed has left something on the member that exists nowhere else.
sub what_rebuild_would_lose
{
	my ($self, $node) = @_;
	my $detail = sprintf q(SELECT detail FROM quorum.health WHERE check_name = 'repair' AND node_name = '%s'), name_of($node);

	return $self->{cluster}->home->ask($node, $detail) =~ /^cannot heal: a rebuild would lose (.*)/s ? $1 : '';
}

# What health has against the member, or else how it differs from the plain server.
sub flaws_of
{
	my ($self, $node) = @_;
	my $troubles = q(SELECT coalesce(string_agg(concat_ws(' ', check_name, node_name, detail), '; '), 'none') FROM quorum.health
		WHERE state = 'critical' AND check_name <> 'disk' OR check_name = 'repair' AND state <> 'ok');
	my @lines = grep { $_ ne 'none' } map { $self->{cluster}->home->ask($_, $troubles) || $_->name . ' does not answer' } $self->{cluster}->nodes;

	push @lines, $self->flaws_in_files($node) if $self->{has_harmed_file};

	# A repair can cancel the dump.
	return @lines if @lines || eval { @lines = $self->{model}->differences($node); 1 };
	return $@;
}

# Waits until the member equals the plain server. If health says that a rebuild would lose something,
# this does what the hint says. Returns what is wrong, with the deeds.
sub outcome
{
	my ($self, $node) = @_;
	my $c = $self->{cluster};
	my ($other) = $c->others($node);
	my @lines;

	QuorumCluster::poll(sub {
		if (my $loss = $self->what_rebuild_would_lose($node))
		{
			note($node->name . " cannot heal, since it would lose $loss");
			$c->home->try_sql($node, 'SELECT quorum.rebuild()', timeout => 3 * $QuorumCluster::PATIENCE_S);
		}
		return !(@lines = $self->flaws_of($node));
	}, 3 * $QuorumCluster::PATIENCE_S, 1_000_000);

	# The caller compares the others with the plain server too. Their copies must never have been replaced.
	my @repairs = split /\n/, run_at_home($other, "SELECT node_name, outcome, method, cause, detail FROM quorum.repairs WHERE id > $self->{last_repair}");
	my $name = name_of($node);

	note("repair: $_") for @repairs;
	push @lines, map { "a sound member was repaired: $_" } grep { !/^\Q$name\E\|/ } @repairs;
	push @lines, 'quorum.repairs has no record of the fault' if delete $self->{needs_repair} && !@repairs;
	delete $self->{has_harmed_file};
	return $self->conclude(@lines);
}

# Ends the alert. Returns the lines behind the deeds, or nothing.
sub conclude
{
	my ($self, @lines) = @_;
	my @deeds = splice @{ $self->{deeds} };

	configure($AT_EASE, $self->{cluster}->nodes);
	return @lines ? ((map { "after $_" } @deeds), @lines) : ();
}

1;
