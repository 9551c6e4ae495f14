# LifeClients - clients that use everything that holds state, and their own record of what was
# acknowledged and refused (LifeRun.pm).
#
#	my $clients = LifeClients->new($c, @data_members);
#	$clients->start($seed); ...; $clients->stop;
#	my @lines = $clients->judge;		# what is wrong
#
# Each operation has a number, and leaves that number behind. Its verdict is A(cknowledged), R(efused), U(nknown),
# or L(ocal) where a removed server has warned that it acts alone.
#
# If the cluster replicates all databases, the clients also work in those of LifeDatabases.pm.
# If it has no settings (Defaults.pm), their sessions have none either.
package LifeClients;

use strict;
use warnings;

use Carp;
use Defaults;
use LifeDatabases;
use List::Util qw(first max shuffle);
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Time::HiRes qw(usleep);

my $DB = $QuorumCluster::DB;
my $PAUSE_US = 150_000;
my %sessions;

# For each kind of lost lock, the session that holds this client's lock between two operations.
my %holders;

# What each database has. The first two tables are for the events.
my $COMMON_SCHEMA = q(
	CREATE TABLE life_victim (id int PRIMARY KEY, n int); INSERT INTO life_victim VALUES (1, 0);
	CREATE TABLE life_written (id int);
	CREATE TABLE life_row (id bigint, n serial PRIMARY KEY);
	CREATE TABLE life_total (n int); INSERT INTO life_total VALUES (0);
	CREATE TABLE life_bulk (id bigint, body text);
	CREATE TABLE life_object (object oid);
	CREATE TABLE life_tended (id int); INSERT INTO life_tended VALUES (1);
	CREATE INDEX ON life_tended (id);
	CREATE TABLE life_prepared (id bigint, kind text);
	CREATE TABLE life_counted (id bigint, n bigint);
	CREATE TABLE life_held (id int); INSERT INTO life_held VALUES (1);
	CREATE TABLE life_moved (id bigint);
	CREATE SEQUENCE life_sequence;
	CREATE MATERIALIZED VIEW life_count AS SELECT count(*) FROM life_row);

my $HOME_SCHEMA = q(
	CREATE TABLE life_step (id bigint);
	CREATE TABLE life_drawn (id bigint);
	CREATE TABLE life_fenced (id bigint, kind text);
	CREATE TABLE life_withdrawn (id bigint, is_promised boolean);
	CREATE TABLE life_async (id bigint PRIMARY KEY, n int);
	SELECT quorum.add_table('life_async', asynchronous => true); SELECT quorum.set_merge('life_async', 'n', 'counter');
	CREATE FUNCTION life_step(ctx jsonb) RETURNS jsonb LANGUAGE sql
		AS $$ INSERT INTO public.life_step VALUES ((ctx->>'saga')::bigint) RETURNING NULL::jsonb $$;
	CREATE TABLE life_patient (id bigint);
	CREATE FUNCTION life_seventh(ctx jsonb) RETURNS jsonb LANGUAGE sql
		AS $$ INSERT INTO public.life_patient )
  . q(VALUES ((ctx->>'saga')::bigint / least((ctx->>'attempt')::int / 7, 1)) )
  . q(RETURNING NULL::jsonb $$);

sub prepared
{
	my ($kind, $then, %more) = @_;

	return { run => "BEGIN; INSERT INTO life_prepared VALUES (#, '$kind'); PREPARE TRANSACTION '$kind #'; $then",
		left => "SELECT id FROM life_prepared WHERE kind = '$kind'", may_give => '08006', %more };
}

sub relations
{
	return qq(SELECT coalesce(substring(query_to_xml('TABLE ' || relname, false, true, '')::text, '<id>([0-9]+)'), replace(relname, '$_[0]', '-'))
		FROM pg_class WHERE relname ^@ '$_[0]');
}

sub lost_lock
{
	my ($kind, %steps) = @_;

	return { code => sub { lose_lock(@_, $kind, %steps) }, left => "SELECT id FROM life_fenced WHERE kind = '$kind'" };
}

# Role pg_monitor has to see the keys that were shared with it, and no others.
sub shared
{
	my ($kind, $key_type, $acquire) = @_;

	return {
		run => "SELECT quorum.grant_read('$kind', 'shared #', 'pg_monitor'); "
		  . "SELECT quorum.$acquire",
		two_steps => 1,
		left => "SET ROLE pg_monitor;
			SELECT coalesce(substring(key, '^shared ([0-9]+)'), '-1') FROM quorum.locks
			WHERE granted AND key_type = '$key_type' AND key IS NOT NULL" };
}

# run: # is the number. code: in its place, for an operation that needs several sessions.
# left: the numbers that have taken effect; a negative one has done so in part.
# once: for each client and round. two_steps: an error leaves open whether it was prepared. ends_session: which releases its lock.
# is_serializable: readers refuse it, and so do all others once one is prepared.
# is_shared: it is run only in further databases, and what it leaves belongs to none of them.
# whole_database: where tables are designated one by one, what it leaves is not replicated.
my %KINDS = (
	small => { run => 'BEGIN; INSERT INTO life_row VALUES (#); UPDATE life_total SET n = n + 1; COMMIT', left => 'SELECT id FROM life_row' },
	chunked => {
		run => q(SET quorum.max_entry_size = '64kB'; INSERT INTO life_bulk SELECT #, repeat(md5(g::text), 40) FROM generate_series(1, 100) g),
		left => 'SELECT CASE count(*) WHEN 100 THEN id ELSE -id END FROM life_bulk GROUP BY id' },
	committed => prepared('committed', q(COMMIT PREPARED 'committed #'), two_steps => 1),
	undone => prepared('undone', q(ROLLBACK PREPARED 'undone #'), leaves_nothing => 1),
	lasting => prepared('lasting', '', once => 1),
	lasting_count => { is_serializable => 1,
		run => q(BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO life_counted SELECT #, count(*) FROM life_counted; PREPARE TRANSACTION 'lasting #'),
		left => 'SELECT CASE count(*) OVER (PARTITION BY n) WHEN 1 THEN id ELSE -id END FROM life_counted' },
	lasting_change => { once => 1,
		run => q(SET lock_timeout = '100ms'; BEGIN; ALTER TABLE life_held ADD c# int; PREPARE TRANSACTION 'lasting #'),
		left => q(SELECT substr(attname, 2) FROM pg_attribute WHERE attrelid = 'life_held'::regclass AND attnum > 1) },
	lasting_schema => { once => 1, whole_database => 1,
		run => q(SET lock_timeout = '100ms'; BEGIN; CREATE SCHEMA life_schema_#; CREATE UNLOGGED TABLE life_schema_#.t AS SELECT # AS id;
			ALTER TABLE life_schema_#.t SET LOGGED; GRANT SELECT ON ALL TABLES IN SCHEMA life_schema_# TO PUBLIC;
			ALTER DEFAULT PRIVILEGES IN SCHEMA life_schema_# GRANT SELECT ON TABLES TO PUBLIC; PREPARE TRANSACTION 'lasting #'),
		left => q(SELECT CASE WHEN has_table_privilege('public', nspname || '.t', 'SELECT') THEN '' ELSE '-' END || substr(nspname, 13)
			FROM pg_namespace WHERE nspname ^@ 'life_schema_') },
	table => { run => 'CREATE TABLE life_table_# AS SELECT # AS id',
		left => relations('life_table_'), whole_database => 1 },
	constraint => { run => 'ALTER TABLE life_row ADD CONSTRAINT c# CHECK (id > 0)',
		left => q(SELECT substr(conname, 2) FROM pg_constraint WHERE conrelid = 'life_row'::regclass AND contype = 'c') },
	view => { run => 'CREATE MATERIALIZED VIEW life_view_# AS SELECT # AS id', left => relations('life_view_') },
	refresh => { run => 'REFRESH MATERIALIZED VIEW life_count' },
	names => { once => 1, run =>
		'CREATE MATERIALIZED VIEW life_names_# AS SELECT relid::regclass FROM pg_stat_all_tables' },
	no_change => { run => 'DROP TABLE IF EXISTS public.life_none' },
	large_object => { whole_database => 1,
		run => q(INSERT INTO life_object VALUES (lo_from_bytea(0, '#'))),
		left => q(SELECT CASE WHEN loid = object THEN encode(data, 'escape') ELSE '-1' END FROM pg_largeobject FULL JOIN life_object ON loid = object) },
	sequence => { run => q(SELECT nextval('life_sequence')), distinct => 1 },
	read => { run => q(SELECT 'writer' WHERE current_setting('transaction_read_only') = 'off'; TABLE life_total) },
	token => { run => q(SELECT quorum.try_advisory_lock('shared')), distinct => 1, rising => 1, ends_session => 1 },
	lock => { run => q(SELECT quorum.advisory_lock('#', 'LEASE'::uuid)), two_steps => 1,
		left => q(SELECT key FROM quorum.locks WHERE granted AND key ~ '^[0-9]+$') },
	shared_lock => shared('lock', 'text', q(advisory_lock('shared #', 'LEASE'::uuid))),
	shared_election => shared('election', 'election',
		q(election_campaign('shared #', lease => 'LEASE'))),
	lost_session_lock => lost_lock('session', acquire => q(SELECT quorum.advisory_lock('KEY')),
		recover => q(SELECT quorum.advisory_unlock('KEY'); WRITE)),
	lost_xact_lock => lost_lock('transaction', acquire => q(BEGIN; SELECT quorum.advisory_xact_lock('KEY')),
		recover => q(BEGIN; SELECT quorum.advisory_xact_lock('KEY'); WRITE; COMMIT)),
	gone_waiter => { code => \&leave_queue, left => q(SELECT CASE WHEN is_promised
		AND 'gone ' || id IN (SELECT key FROM quorum.locks WHERE lease IS NOT NULL) THEN -id ELSE id END FROM life_withdrawn) },
	maintenance => { run => q(SELECT set_config(name, 'on', false) FROM pg_settings WHERE name = 'quorum.replicate_maintenance';
		VACUUM ANALYZE life_tended; REINDEX TABLE life_tended) },
	register => { run => q(SELECT quorum.register_set('CLIENT', '#')) },
	saga => { run => q(SELECT quorum.start_saga('#', '{life_step, life_step}')),
		left => 'SELECT CASE count(*) WHEN 2 THEN id ELSE -id END FROM life_step GROUP BY id' },
	# Its step fails six times, so the saga is undone if a member has lost its rules.
	patient_saga => { run => q(DO $$BEGIN
			PERFORM quorum.start_saga('#', '{life_seventh}'), quorum.set_saga_retry('#', attempts => 0, first_pause => '5 ms');
			END$$), left => 'TABLE life_patient' },
	async => { run => q(BEGIN; INSERT INTO life_async VALUES (#, 0); UPDATE life_async SET n = n + 1 WHERE id = #;
			DO $$BEGIN PERFORM pg_logical_emit_message(true, 'life', ''); END$$; COMMIT),
		left => 'SELECT CASE n WHEN 1 THEN id ELSE -id END FROM life_async' },
	# The watermark stays below a timestamp of an open transaction, whatever happens to the member.
	watermark => { run => q(DO $$DECLARE drawn quorum.hlc := quorum.hlc_now(); BEGIN
			SET LOCAL quorum.read_timeout = '1s'; PERFORM pg_sleep(0.05);
			IF quorum.hlc_watermark() >= drawn THEN INSERT INTO life_drawn VALUES (-#); END IF;
			INSERT INTO life_drawn VALUES (#); END$$), left => 'TABLE life_drawn' },
	strong_async => { run => q(BEGIN; SET LOCAL quorum.read_timeout = '1s'; SET LOCAL quorum.read_consistency = strong;
			SELECT FROM life_async LIMIT 1; COMMIT) },
	subscription => { run => 'INSERT INTO life_moved VALUES (#)', left => 'SELECT id FROM life_moved' },
	role => { is_shared => 1, run => 'BEGIN; CREATE ROLE life_role_#; GRANT SELECT ON life_total TO life_role_#; COMMIT',
		left => q(SELECT substr(rolname, 11) FROM pg_roles WHERE rolname ^@ 'life_role_') });

# The kinds that a further database offers.
my @FURTHER_KINDS = qw(small chunked table constraint view refresh names no_change large_object
	sequence read maintenance subscription role committed undone lasting lasting_change);

# The last ones are those of a server that has been wiped.
my $EXPECTED = qr/^(?:40001|40003|08007|40P01|55000|55P03|25006|42P01|42883|3F000)$/;

sub new
{
	my ($class, $c, @members) = @_;
	my $publisher = PostgreSQL::Test::Cluster->new($members[0]->name . '_publisher');
	my $self = bless { cluster => $c, members => \@members, publisher => $publisher, round => 0, doubts => [],
		journal => $publisher->basedir . '/journal', delivered => $publisher->basedir . '/delivered' }, $class;

	$publisher->init(allows_streaming => 'logical');
	$publisher->start;
	$publisher->safe_psql($DB,
		"CREATE DATABASE $LifeDatabases::KEPT CONNECTION LIMIT $LifeDatabases::KEPT_TAG");
	$publisher->safe_psql($_,
		'CREATE TABLE life_moved (id bigint); CREATE PUBLICATION moving FOR ALL TABLES')
	  for $DB, $LifeDatabases::KEPT;
	$self->use_databases if $c->{databases};
	$c->ddl("$COMMON_SCHEMA; $HOME_SCHEMA");
	Defaults::designate($c) if $self->has_designated_tables;
	$c->ddl(q(CREATE PUBLICATION life FOR TABLE life_row;
		SELECT quorum.create_feed('life', 'life')));
	$c->ddl(q(SELECT quorum.grant_read('register', '', 'pg_monitor', prefix => true)));
	$self->{lease} = $members[0]->safe_psql($DB, q(SELECT quorum.lease_open('1 h')));
	$self->subscribe($_) for $self->subscribed_databases;
	return $self;
}

sub use_databases
{
	my ($self) = @_;

	$self->{cluster}{databases} = 'all';
	$self->{databases} = LifeDatabases->new($self, $COMMON_SCHEMA);
}

# An event is about to make this error a proper answer.
sub expect { $_[0]{expected}{ $_[1] } = 1; }
sub is_expected { return $_[1] =~ $EXPECTED || $_[0]{expected}{ $_[1] }; }

sub has_designated_tables { return ($_[0]{cluster}{defaults} // '') eq 'tables'; }

sub members { return @{ $_[0]{members} }; }

# The databases that have the clients' tables on this member: their names by their tags (LifeDatabases.pm). Home has tag 0.
sub databases
{
	my ($self, $node) = @_;

	return (0 => $DB, $self->{databases} ? $self->{databases}->with_tables($node) : ());
}

sub database_names { my %names = databases(@_); return sort values %names; }

# As PlainQuery::run, in a session that this process keeps. A new one costs more than most operations.
sub query
{
	my ($node, $sql, $timeout_s, $database) = @_;
	my $key = $node->name . ' ' . ($database //= $DB);
	my $session = delete $sessions{$key};

	$session = PlainQuery::dial($node, $database) // return (-1, '', "$!") if !$session || PlainQuery::is_readable($session->{socket}, 0);
	my @result = PlainQuery::converse($session, $timeout_s, 'RESET ALL; RESET ROLE', PlainQuery::statements($sql));

	$sessions{$key} = $session if $result[0] == 0 || ($result[0] == 3 && (PlainQuery::converse($session, $timeout_s, 'ROLLBACK'))[0] == 0);
	return @result;
}

# Until it succeeds: an election or a change of writer may come at any time. Without a node, on any that takes it.
sub must
{
	my ($self, $node, $sql, $database) = @_;
	my ($asked, $status, $out, $err);

	QuorumCluster::poll(sub {
		($status, $out, $err) = query($asked = $node // (shuffle $self->members)[0], $sql, 60, $database);
		my $repeatable = '40001|55000|25006|57P01' . ($sql =~ / PREPARED / ? '|08006' : '');

		$err !~ /^(?:ERROR|FATAL):  (?:$repeatable)/m;
	});
	croak $asked->name . ', ' . ($database // $DB) . ": $sql: $err" if $status != 0;
	return $out;
}

# The lines of all databases' answers.
sub must_everywhere
{
	my ($self, $node, $sql) = @_;

	return map { my $name = $_; map { "in $name: $_" } split /\n/, $self->must($node, $sql, $name) } $self->database_names($node);
}

# What a failover must not change: the rows that no client is writing, the schema, and which indexes are valid.
# A relation that a removed server has created with its warning stays local, and so is left out.
sub contents
{
	my ($self, $node) = @_;
	my %is_local = map { ("life_$_->{kind}_$_->{id}" => 1) } grep { $_->{verdict} eq 'L' } $self->operations;

	return grep { !(/^in [^:]+: (\w+) / && $is_local{$1}) } $self->must_everywhere($node, q(
		SELECT format('table %s has %s', rel, query_to_xml(format('SELECT count(*), sum(hashtext(t::text)) FROM %s t', rel), false, true, ''))
		FROM quorum.tables WHERE rel <> 'life_written'::regclass
		UNION ALL
		SELECT concat_ws(' ', oid::regclass, relkind, (SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attname)
			FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped))
		FROM pg_class c WHERE relnamespace = 'public'::regnamespace
		UNION ALL
		SELECT concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid)) FROM pg_constraint WHERE connamespace = 'public'::regnamespace
		UNION ALL
		SELECT concat_ws(' ', pg_get_indexdef(indexrelid), indisvalid) FROM pg_index JOIN pg_class c ON c.oid = indrelid WHERE relnamespace = 'public'::regnamespace
		ORDER BY 1));
}

# From now on the cluster is known to have one writer, or is not.
sub note_writers
{
	my ($self, $is_single) = @_;

	unshift @{ $self->{modes} }, { since => QuorumCluster::now(), is_single => $is_single };
}

# Were reads to be current, and ids to ascend? That holds for one writer, and for any cluster
# without settings.
sub was_like_one_server
{
	my ($self, $op) = @_;
	my $mode = first { $_->{since} < $op->{ended} } @{ $self->{modes} };

	return 1 if $self->{cluster}{defaults};
	return $mode && $mode->{is_single} && $mode->{since} < $op->{began};
}

# Each has a subscription of its own name, to the publisher's database of that name.
sub subscribed_databases { return ($DB, $_[0]{databases} ? $LifeDatabases::KEPT : ()); }

# With one writer, a subscription may be on its way to that member.
sub has_subscription
{
	my ($self, $database) = @_;
	my $sql = "SELECT 1 FROM pg_subscription WHERE subname = '$database'";

	return grep {
		$self->must($_, $sql
			  . ($self->must($_, "SELECT to_regclass('quorum._subscription')", $database)
				  && ' UNION SELECT 1 FROM quorum._subscription'), $database)
	} $self->members;
}

sub unsubscribe
{
	my ($self, $database) = @_;

	$self->{cluster}->wait_until("the subscription of $database is dropped", sub {
		query($_, "DROP SUBSCRIPTION IF EXISTS $database", 30, $database) for $self->members;
		!$self->has_subscription($database);
	});
}

# As doc/operating/moving-in.md says for a member that is lost.
sub subscribe
{
	my ($self, $database) = @_;
	my ($c, $publisher) = @$self{qw(cluster publisher)};

	$publisher->safe_psql($database, 'SELECT pg_drop_replication_slot(slot_name)
		FROM pg_replication_slots WHERE database = current_database()');
	$self->must(undef, 'TRUNCATE life_moved', $database);
	$c->settle;
	$self->must(undef, sprintf(q(CREATE SUBSCRIPTION %s CONNECTION $$%s$$ PUBLICATION moving),
		$database, $publisher->connstr($database)), $database);
	$c->wait_until('the table is copied',
		sub { grep { $c->in($database)->ask($_, 'SELECT srsubstate FROM pg_subscription_rel')
			  eq 'r' } $self->members });
}

sub await_subscription
{
	my ($self, $database, $node) = @_;
	my $published = $self->{publisher}->safe_psql($database, 'SELECT count(*) FROM life_moved');

	$self->unsubscribe($database) if $self->{must_resubscribe};
	$self->subscribe($database) if !$self->has_subscription($database);
	$self->{cluster}->wait_until("the subscription of $database has caught up",
		sub { $self->{cluster}->in($database)
			  ->ask($node, "SELECT count(*) >= $published FROM life_moved") eq 't' });
}

# ---------- the clients ----------

sub send_to { return PlainQuery::converse($_[0], $_[2] // 30, PlainQuery::statements($_[1])); }

# A lock that this client has held since its last such operation, through whatever has happened
# meanwhile, goes to a rival on any member. The holder's write of the negative number must then fail,
# and that of the number itself must not fail for the lock once the holder has recovered.
sub lose_lock
{
	my ($self, $node, $id, $kind, %steps) = @_;
	my $acquire = sub {
		my $session = PlainQuery::dial($node, $DB) // return (-1, '', "$!");
		my @result = send_to($session, $steps{acquire} =~ s/KEY/$_[0]/r);

		$holders{$kind} = [ $session, $_[0] ] if $result[0] == 0;
		return @result;
	};
	my @result = $holders{$kind} ? 0 : $acquire->("lost $id");

	return @result if $result[0] != 0;
	my ($session, $key) = @{ $holders{$kind} };

	@result = query((shuffle $self->members)[0], "SELECT quorum.break_lock('$key', 'a test'); SELECT quorum.advisory_xact_lock('$key')", 2);
	return @result if $result[0] != 0;
	delete $holders{$kind};
	@result = send_to($session, "INSERT INTO life_fenced SELECT -$id, '$kind'; COMMIT");
	return @result if $result[0] == 2;
	@result = send_to($session, "ROLLBACK; $steps{recover}" =~ s/KEY/$key/r =~ s/WRITE/INSERT INTO life_fenced VALUES ($id, '$kind')/r);
	$acquire->("lost after $id");
	return @result;
}

# A client that waits under the lease closes its connection. The holder then unlocks, acquires the
# lock under the lease, and releases it. No hold may remain, unless the server has crashed meanwhile.
# So the holder's session, which a crash would have ended, writes the number last.
sub leave_queue
{
	my ($self, $node, $id) = @_;
	my ($holder, $waiter) = map { PlainQuery::dial($node, $DB) // return (-1, '', "$!") } 1, 2;
	my ($key, $lease) = ("'gone $id'", "'$self->{lease}'::uuid");
	my @result = send_to($holder, "SELECT quorum.advisory_lock($key)");

	@result = send_to($waiter, 'SELECT pg_backend_pid()') if $result[0] == 0;
	return @result if $result[0] != 0;
	my $pid = $result[1];

	# Only a holder that has lost its lock lets the waiter get an answer.
	@result = send_to($waiter, "SELECT quorum.advisory_lock($key, $lease)", rand(0.2));
	return @result if $result[0] == 3;
	my $is_promised = $result[0] == 0 ? 'false' : 'true';

	close $waiter->{socket};
	return send_to($holder, qq(SELECT quorum.advisory_unlock($key);
		DO \$\$BEGIN WHILE EXISTS (SELECT FROM pg_stat_get_activity($pid)) LOOP PERFORM pg_sleep(0.02), pg_stat_clear_snapshot(); END LOOP; END\$\$;
		SELECT quorum.advisory_unlock_token($key, quorum.advisory_lock($key, $lease));
		INSERT INTO life_withdrawn VALUES ($id, $is_promised)));
}

sub statements_of
{
	my ($self, $kind) = @_;
	my $sql = $KINDS{$kind}{run};

	return $self->{cluster}{defaults}
	  ? $sql =~ s/\b(?:SET (?:LOCAL )?quorum\.|SELECT set_config\()[^;]*;//gr : $sql;
}

# Without the name of a further database it runs at home. Returns false if there was no connection.
sub operate
{
	my ($self, $node, $kind, $id, $database) = @_;
	return 0 if $kind eq 'subscription' && $database && $database ne $LifeDatabases::KEPT;
	my $name = $node->name;
	my %op = (id => $id, kind => $kind, client => $name, tag => 0, database => $database // $DB, began => QuorumCluster::now());
	my $asks_tag = $database && !$KINDS{$kind}{is_shared} ? "$LifeDatabases::OWN_TAG;" : '';
	my ($status, $out, $err) = $KINDS{$kind}{code} ? $KINDS{$kind}{code}->($self, $node, $id)
	  : query($kind eq 'subscription' ? $self->{publisher} : $node,
		$asks_tag . $self->statements_of($kind) =~ s/#/$id/gr =~ s/LEASE/$self->{lease}/r
		  =~ s/CLIENT/$name/r, 30, $database);

	%sessions = () if $KINDS{$kind}{ends_session};
	$op{tag} = $out =~ s/^(-?\d+)\n?// ? $1 : 'none' if $asks_tag;
	return $self->record(\%op, $status, $out, $err, $KINDS{$kind}{two_steps});
}

my @FIELDS = qw(id kind client tag database verdict began ended state value);

sub record
{
	my ($self, $op, $status, $out, $err, $has_two_steps) = @_;
	my ($state, $message) = $err =~ /^ERROR:  (\w+): (.*)/m;
	my $verdict = $status == 0 ? 'A'
	  : $status == 3 && $state !~ /^(?:40003|08007)$/ && !$has_two_steps ? 'R' : 'U';

	return 0 if $status == -1;
	$verdict = 'L' if $verdict eq 'A' && $err =~ /on this server only.*was removed/s;
	@$op{qw(verdict ended state value)} = ($verdict, QuorumCluster::now(), $state // '', $message // $out =~ tr/\n/ /r);
	append_to_file($self->{journal}, join('|', @$op{@FIELDS}) . "\n");
	return 1;
}

sub operations
{
	my ($self) = @_;

	return map { my %op; @op{@FIELDS} = split /\|/, $_, scalar @FIELDS; \%op } slurp_file($self->{journal}) =~ /(.*)\n/g;
}

sub spawn
{
	my ($self, $seed, $code) = @_;
	my $parent = $$;
	my $pid = fork // croak "fork: $!";

	return push @{ $self->{pids} }, $pid if $pid;
	srand($seed);
	%sessions = ();
	eval { $code->(), usleep($PAUSE_US) until -e "$self->{journal}.closed" || getppid != $parent; 1 } or warn $@;
	POSIX::_exit($@ ? 1 : 0);
}

# One call of the feed's consumer; returns its error. Each line of its file is a position and a number.
sub consume
{
	my ($self, $node) = @_;
	my ($position) = slurp_file($self->{delivered}) =~ /(\d+)\|.*\n\z/;
	my ($status, $out, $err) = query($node,
		"SELECT greatest(quorum.snapshot_index(), $position), NULL; SELECT log_index, new_row->>'id' FROM quorum.feed_changes('life', $position)", 10);

	return $err || 'no answer' if $status != 0;
	$out =~ s/.*\n//;    # the snapshot's index counts only if no rows come
	append_to_file($self->{delivered}, "$out\n");
	query($node, sprintf("SELECT quorum.confirm_feed('life', %d)", $out =~ /(\d+)\|.*\z/), 2);
	return '';
}

# The kinds for which this holds. Those that are to run in a further database have "further " before their names.
sub tasks
{
	my ($self, $wanted) = @_;
	my @offered = grep { !($KINDS{$_}{whole_database} && $self->has_designated_tables) }
	  sort keys %KINDS;

	return ((grep { !$KINDS{$_}{is_shared} && $wanted->($KINDS{$_}) } @offered),
		map { "further $_" } grep { $self->{databases} && $wanted->($KINDS{$_}) } @FURTHER_KINDS);
}

sub start
{
	my ($self, $seed) = @_;
	my $c = $self->{cluster};
	my $first = $self->{first_id} = ++$self->{round} * 1_000_000;

	for my $node ($self->members)
	{
		$c->wait_until($node->name . ' has the feed', sub { $c->ask($node, 'SELECT available_after FROM quorum.feeds') ne '' });
	}
	unlink $self->{delivered}, "$self->{journal}.closed";
	append_to_file($self->{delivered}, $c->settle . "|\n");
	append_to_file($self->{journal}, '');
	$self->{began} = QuorumCluster::now();
	$self->spawn($seed, sub { $self->consume((shuffle $self->members)[0]); usleep(3 * $PAUSE_US) });
	for my $node ($self->members)
	{
		my $id = $first += 100_000;
		my @due = ((grep { rand() < 0.5 } $self->tasks(sub { $_[0]{once} })), 'small');

		$self->spawn(++$seed, sub {
			@due = shuffle 'small', 'small', ('further small') x ($self->{databases} ? 4 : 0), $self->tasks(sub { !$_[0]{once} }) if !@due;
			my ($is_further, $kind) = shift(@due) =~ /^(further )?(.*)/;

			$id++;

			# A transaction that stays prepared would keep its database from being dropped or
			# renamed.
			first { $self->operate($node, $kind, $id, $_) } !$is_further ? undef
			  : $KINDS{$kind}{run} =~ /PREPARE/ ? $LifeDatabases::KEPT
				: shuffle @LifeDatabases::FOR_CLIENTS;
		});
	}
	$self->{databases}->start(++$seed, $self->{first_id} + 800_000) if $self->{databases};
}

# The kinds of which none was acknowledged since then.
sub kinds_missing
{
	my ($self, $since) = @_;
	my %seen = map { ($_->{database} eq $DB ? '' : 'further ') . $_->{kind} => 1 } grep { $_->{verdict} eq 'A' && $_->{began} > $since } $self->operations;

	return (grep({ !$seen{$_} } $self->tasks(sub { !$_[0]{once} && !$_[0]{is_serializable} })),
		$self->{databases} && $self->{databases}->has_work ? 'statement on a database' : ());
}

sub stop
{
	my ($self) = @_;
	my @pids = splice @{ $self->{pids} };

	# A signal would end the wait for an answer.
	append_to_file("$self->{journal}.closed", '');
	waitpid($_, 0) && $? == 0 or croak 'a client has failed' for @pids;
}

# ---------- what may be lost ----------

sub doubt
{
	my ($self, $since, $which, $verdict) = @_;
	my $until = QuorumCluster::now();

	push @{ $self->{doubts} }, sub { $_[0]{ended} > $since && $_[0]{began} < $until && $which->($_[0]) ? $verdict // 'U' : () };
}

# Its asynchronous changes may not have been sent.
sub disk_lost
{
	my ($self, $node) = @_;

	$self->doubt($self->{began}, sub { $_[0]{kind} eq 'async' && $_[0]{client} eq $node->name });
}

# The survivor has the log up to that time. It need not have been among the acceptors of a register.
sub majority_lost
{
	my ($self, $since) = @_;

	$self->doubt($since, sub { $_[0]{kind} ne 'subscription' });
	$self->doubt(0, sub { $_[0]{kind} eq 'register' });
	$self->{has_lost_commits} = $self->{must_resubscribe} = 1;
}

# The cluster goes on from that time. The publisher does not send again what was confirmed since.
sub set_back
{
	my ($self, $since) = @_;

	$self->doubt($since, sub { $_[0]{kind} ne 'subscription' });
	$self->{has_lost_commits} = $self->{must_resubscribe} = 1;
}

# Since then and until now, these members lacked commits that the cluster keeps. Their reads are not judged.
sub were_set_back
{
	my ($self, $since, @nodes) = @_;
	my %names = map { $_->name => 1 } @nodes;

	$self->doubt($since, sub { $_[0]{kind} eq 'read' && $names{ $_[0]{client} } }, 'L');
}

# ---------- the judgment ----------

# What a removed server has prepared with its warning is not the cluster's, and can be finished only there.
sub roll_back_local_transactions
{
	my ($self) = @_;
	my %is_local = map { ("lasting $_->{id}" => 1) } grep { $_->{verdict} eq 'L' } $self->operations;

	for my $node ($self->members)
	{
		my %database_of = split /[|\n]/,
			$self->must($node, 'SELECT gid, database FROM pg_prepared_xacts');

		$self->must($node, "ROLLBACK PREPARED '$_'", $database_of{$_})
			for grep { $is_local{$_} } keys %database_of;
	}
}

# What a transaction manager and an administrator would do now.
sub complete
{
	my ($self) = @_;
	my $c = $self->{cluster};
	my ($node) = shuffle $self->members;

	$self->roll_back_local_transactions;
	for (split /\n/, $self->must($node, 'SELECT gid, database FROM pg_prepared_xacts'))
	{
		my ($gid, $database) = split /\|/;

		$self->must(undef, ($gid =~ /^undone/ ? 'ROLLBACK' : 'COMMIT') . " PREPARED '$gid'",
			$database);
	}
	$self->must($node, "SELECT quorum.$_") for $self->{has_lost_commits} ? ("drop_feed('life')", "create_feed('life', 'life')") : ();
	$self->await_subscription($_, $node) for $self->subscribed_databases;
	delete $self->{must_resubscribe};
	$c->wait_until('the sagas are done', sub { $c->ask($node, q(SELECT count(*) FROM quorum.sagas WHERE state <> 'done')) eq '0' });
	$c->settle;
	$self->must(undef, 'REFRESH MATERIALIZED VIEW life_count', $_) for $self->database_names($node);
	$c->merged;
	$c->wait_until('the jobs are done', sub { !grep { $self->must_everywhere($_, 'SELECT 1 FROM quorum.index_job') } $self->members });
	$c->maintained;
}

sub judge_effects
{
	my ($self, $node, $database, $kind, @ops) = @_;
	my (%count, @wrong);

	$count{$_}++ for split /\n/, $self->must($node, $KINDS{$kind}{left}, $database);
	for my $op (@ops)
	{
		my $count = delete $count{ $op->{id} } // 0;

		# A server that joins gets its source's local tables without their rows.
		delete $count{ -$op->{id} }, next if $op->{verdict} eq 'L';

		# An unknown one has to stay as it was first seen, on any member.
		my $wanted = $KINDS{$kind}{leaves_nothing} ? 0 : { A => 1, R => 0 }->{ $op->{verdict} } // ($self->{seen}{ $op->{id} } //= $count && 1);

		push @wrong, "$op->{id} ($op->{verdict} $op->{state}) has taken effect $count times" if $count != $wanted;
	}
	return map { $node->name . ": $kind $_" } @wrong, map { "$_ is incomplete, or was never asked for" } sort keys %count;
}

sub judge_values
{
	my ($self, $kind, @ops) = @_;
	my @given = grep { $_->{verdict} eq 'A' && $_->{value} ne '' } @ops;
	my (%count, @wrong);

	for my $op (@given)
	{
		push @wrong, "$kind $op->{value} was given twice" if $count{ $op->{value} }++;
		push @wrong, "$kind $op->{value} came after a higher one"
		  if ($KINDS{$kind}{rising} || $self->was_like_one_server($op))
		  && grep { $_->{ended} < $op->{began} && $_->{value} > $op->{value} } @given;
	}
	return @wrong;
}

# A member that takes writes sees every commit that was acknowledged before.
sub judge_read
{
	my ($self, $read, @writes) = @_;
	my $least = grep { $_->{verdict} eq 'A' && $_->{ended} < $read->{began} } @writes;

	return $self->was_like_one_server($read) && $read->{value} =~ /^writer (\d+)/ && $1 < $least
	  ? "$read->{client}: read $read->{id} has seen $1 of $least commits" : ();
}

# It has the last value that was acknowledged, or one whose verdict is unknown. Only its grantee
# reads that.
sub judge_register
{
	my ($self, $name, @ops) = @_;
	my $last = max(0, map { $_->{id} } grep { $_->{verdict} eq 'A' } @ops);
	my $value = $self->must((shuffle $self->members)[0],
		"SET ROLE pg_monitor; SELECT value FROM quorum.register_get('$name')") || 0;

	return "register $name is not private"
	  if grep { $self->must($_,
		"SET ROLE pg_signal_backend; SELECT count(*) FROM quorum.registers WHERE name = '$name'") }
	  $self->members;
	return $value == $last || grep({ $_->{id} == $value && $_->{verdict} eq 'U' } @ops) ? () : "register $name has $value instead of $last";
}

# A member that no event has touched has all changes.
sub judge_feed
{
	my ($self, $all_touched) = @_;
	my @errors = grep { $_ ne '' } map { $self->consume($_) } $self->members;
	my $delivered = join ' ', sort { $a <=> $b } slurp_file($self->{delivered}) =~ /\|(\d+)/g;
	my $rows = $self->must(($self->members)[0], "SELECT string_agg(id::text, ' ' ORDER BY id) FROM life_row WHERE id > $self->{first_id}");

	return if $all_touched && grep({ /Q0010/ } @errors) == $self->members;
	return $delivered eq $rows ? () : "the feed has delivered $delivered instead of $rows: @errors";
}

# The operations come by kind.
sub judge_database
{
	my ($self, $database, %ops) = @_;
	my @kinds = $database eq $DB ? sort keys %KINDS : grep { !$KINDS{$_}{is_shared} } @FURTHER_KINDS;
	my @wrong;

	for my $node ($self->members)
	{
		push @wrong, $self->judge_effects($node, $database, $_, @{ $ops{$_} // [] }) for grep { $KINDS{$_}{left} } @kinds;
		push @wrong, $node->name . ": rows, total and view are $_"
		  for grep { !/^(\d+)\|\1\|\1$/ } $self->must($node, 'SELECT count(*), (TABLE life_total), (TABLE life_count) FROM life_row', $database);
	}
	push @wrong, $self->judge_values($_, @{ $ops{$_} // [] }) for grep { $KINDS{$_}{distinct} } @kinds;
	push @wrong, $self->judge_read($_, @{ $ops{small} // [] }) for grep { $_->{verdict} ne 'L' } @{ $ops{read} // [] };
	return map { "in $database: $_" } @wrong;
}

sub judge
{
	my ($self, $all_touched) = @_;
	my (%ops, @wrong);

	$self->complete;
	for my $op ($self->operations)
	{
		my $kind = $KINDS{ $op->{kind} } // $LifeDatabases::KIND;

		next if $op->{state} eq '0A000' && $kind->{is_serializable};
		push @wrong, "$op->{client}: $op->{kind} $op->{id} in $op->{database} has failed with $op->{state}: $op->{value}"
		  if $op->{state} ne '' && !$self->is_expected($op->{state})
		  && $op->{state} ne ($kind->{may_give} // '');
		($op->{verdict}) = (map({ $_->($op) } @{ $self->{doubts} }), 'A') if $op->{verdict} eq 'A';
		push @wrong, "$op->{client}: $op->{kind} $op->{id} was acknowledged in $op->{database}, which had no tag" if $op->{verdict} eq 'A' && $op->{tag} !~ /^\d+$/;
		push @{ $ops{ $op->{tag} }{ $op->{kind} } }, $op;
	}
	push @wrong, $self->{databases}->judge(map { @{ $_->{database} // [] } } values %ops) if $self->{databases};
	return @wrong if @wrong;

	# What was done in a database that has been dropped since is not judged.
	my %names = $self->databases(($self->members)[0]);

	push @wrong, $self->judge_database($names{$_}, %{ $ops{$_} // {} }) for sort keys %names;
	for my $node ($self->members)
	{
		push @wrong, $self->judge_register($node->name, grep { $_->{client} eq $node->name } @{ $ops{0}{register} });
	}
	push @wrong, $self->judge_feed($all_touched) unless delete $self->{has_lost_commits};
	return @wrong;
}

1;
