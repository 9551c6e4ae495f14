# Upgrades - what the tests of upgrades share: the builds of the releases, all that users store with
# them, and a program that uses it.
#
# The subroutines work on the cluster in $c.
package Upgrades;

use strict;
use warnings;

use Exporter 'import';
use File::Basename;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

our @EXPORT = qw(*c *runs releases extension_dir current_version uses_files pg_quorum as_kim
  store_everything check_everything check_old_names run_program members_agree
  check_released_scripts check_dump);
our ($c, $runs);
my $db = $QuorumCluster::DB;

# releases(STAGED): the lines of test/releases that are built, as { commit, version, how, bin }.
# STAGED is what release.sh has printed.
sub releases
{
	my %bin_of = map { split /=/ } split ' ', $_[0] // '';
	my @lines = map { [split] } grep { /^\w/ } split /\n/,
	  slurp_file("$ENV{PGQ_TEST_DIR}/releases");

	return grep { $_->{bin} }
	  map { { commit => $_->[0], version => $_->[1], how => $_->[2], bin => $bin_of{ $_->[0] } } }
	  @lines;
}

sub extension_dir { return (run_command([ "$_[0]/pg_config", '--sharedir' ]))[0] . '/extension'; }

sub current_version
{
	my $control = slurp_file(extension_dir($ENV{PGQ_BIN}) . '/pg_quorum.control');

	return ($control =~ /default_version = '(.*)'/)[0];
}

# As if the files of that build were installed over the server's.
sub uses_files
{
	my ($node, $bin) = @_;

	$node->{_install_path} = dirname($bin);
}

# Today's command. Returns its exit code and all its output.
sub pg_quorum
{
	my $output = '';

	IPC::Run::run([ "$ENV{PGQ_BIN}/pg_quorum", @_ ], '>&', \$output);
	return ($? >> 8, $output);
}

# Servers have run the scripts that are still installed, so these must not change.
sub check_released_scripts
{
	my ($old_bin) = @_;
	my $dir = extension_dir($ENV{PGQ_BIN});

	for my $name (map { basename($_) } glob extension_dir($old_bin) . '/pg_quorum--*.sql')
	{
		ok(slurp_file("$dir/$name") eq slurp_file(extension_dir($old_bin) . "/$name"),
			"$name is as it was released") if -e "$dir/$name";
	}
}

# ---------- what users store, and the programs they run ----------

sub as_kim
{
	my ($node, $sql) = @_;

	return $node->safe_psql($db, "SET search_path = public, quorum;\n$sql",
		extra_params => [ '-U', 'kim' ]);
}

# 1.1 to 1.3 have latches, and settings and columns under old names.
sub store_old_names
{
	my ($node) = @_;

	return if $c->ask($node, q(SELECT to_regclass('quorum.latches'))) eq '';
	$node->append_conf('postgresql.conf', "quorum.outcome_retention = '3d'");
	$c->ddl(q(SELECT quorum.latch_create('gate', 3);
		ALTER ROLE kim SET quorum.ddl_gate_timeout = '7s';
		CREATE VIEW waits AS SELECT turn_waits FROM quorum.stat_replication));
}

# What the upgrade has said of them, and what has become of them.
sub check_old_names
{
	my ($node, $said) = @_;

	return subtest 'what was stored under old names is kept on ' . $node->name => sub {
		like($said, qr/WARNING: +$_/, "the user is told: $_")
		  for 'the settings of role kim had old names.*\nDETAIL: +They were',
		  'the settings in \S+postgresql.conf had old names',
		  'the stored latches are kept.*\nDETAIL.*\nHINT', 'view \S+stat_replication is kept';
		unlike($said, qr/outcome_retention/, 'and nothing else about the setting in that file');
		my ($table) = $said =~ /kept in the ordinary table (\S+)/;

		is($node->safe_psql($db, "SELECT name FROM $table"), 'gate', 'the latch');
		is(as_kim($node, 'SHOW quorum.ddl_lock_timeout'), '7s', 'the setting');
		like(slurp_file($node->data_dir . '/postgresql.conf'),
			qr/^quorum.xact_status_retention = '3d'/m, 'the one in a file');
		is($node->safe_psql($db, 'SELECT turn_waits >= 0 FROM waits'), 't', 'the view');
	};
}

sub store_everything
{
	my ($node) = @_;
	my %kept;

	$runs = 0;
	$c->ddl($QuorumCluster::LOAD_SCHEMA . q(
		CREATE ROLE kim LOGIN;
		CREATE TYPE mood AS ENUM ('low', 'high');
		CREATE TABLE event (id serial PRIMARY KEY, what text,
			mood mood DEFAULT 'low', at quorum.hlc DEFAULT quorum.hlc_now(),
			tick quorum.lamport DEFAULT quorum.lamport_tick('events'),
			seen quorum.vclock DEFAULT quorum.vclock_tick('{}', 'n1'));
		CREATE INDEX ON event (at);
		CREATE TABLE part (id int PRIMARY KEY) PARTITION BY HASH (id);
		CREATE TABLE part_0 PARTITION OF part FOR VALUES WITH (MODULUS 1, REMAINDER 0);
		CREATE TABLE filler (body text);
		ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
		CREATE TABLE visits (page text PRIMARY KEY, n int NOT NULL);
		CREATE TABLE "Login" (id serial PRIMARY KEY, name text UNIQUE);
		CREATE TABLE job (name text PRIMARY KEY, token bigint);
		CREATE TABLE "it's" (id int PRIMARY KEY);
		CREATE VIEW odd AS SELECT id FROM "it's" WHERE id::text = 'x';
		CREATE VIEW watch AS SELECT count(*) AS checks FROM quorum.health, quorum.members;
		CREATE FUNCTION step(ctx jsonb) RETURNS jsonb LANGUAGE sql
			AS $$ INSERT INTO public.event (what) VALUES (ctx->>'key') RETURNING NULL::jsonb $$;
		GRANT CREATE ON SCHEMA public TO kim;
		GRANT ALL ON ALL TABLES IN SCHEMA public TO kim;
		GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO kim;
		SELECT quorum.fence_table('job', 'name', 'token');
		SELECT quorum.remove_table('visits');
		SELECT quorum.add_table('visits', asynchronous => true);
		SELECT quorum.set_merge('visits', 'n', 'counter');
		INSERT INTO part VALUES (1), (2);));
	$node->safe_psql($db, q(INSERT INTO visits VALUES ('/', 1)));
	@kept{qw(lease xact token)} = split /\n/, as_kim($node, q(
		SELECT quorum.lease_open('1 h', 'kept') AS lease \gset
		SELECT :'lease';
		BEGIN;
		SET LOCAL quorum.idempotency_key = 'order 1';
		INSERT INTO event (what) VALUES ('order 1');
		SELECT quorum.current_xact_id();
		COMMIT;
		SELECT quorum.advisory_lock('kept', :'lease') AS token \gset
		INSERT INTO job VALUES ('kept', :token);
		SELECT :token;
		SELECT FROM quorum.register_set('switch', '"on"');
		SELECT FROM quorum.start_saga('waiting', ARRAY['step', NULL, 'step'],
			ARRAY[NULL, NULL, NULL]);));
	$c->wait_until('the saga waits',
		sub { $c->ask($node, q(SELECT step FROM quorum.sagas WHERE name = 'waiting')) eq '2' });
	store_old_names($node);
	$c->merged;
	$kept{causal} =
	  $node->safe_psql($db, 'INSERT INTO part VALUES (0); SELECT quorum.current_token()');
	$kept{rows} = $node->safe_psql($db, 'TABLE event ORDER BY id');
	return \%kept;
}

sub check_everything
{
	my ($node, $kept, $what) = @_;

	return subtest $what => sub {
		my $as_kim = sub { as_kim($node, @_) };

		is($as_kim->(q(SELECT * FROM event WHERE what IN ('order 1', 'waiting/1') ORDER BY id)),
			$kept->{rows}, 'rows and clocks');
		is($as_kim->("SELECT quorum.xact_status('$kept->{xact}')"), 'committed',
			'transaction status');
		is($as_kim->("SELECT quorum.wait_for('$kept->{causal}')"), 't', 'causal token');
		is($as_kim->(q(SET quorum.idempotency_key = 'order 1';
			INSERT INTO event (what) VALUES ('order 1');
			SELECT count(*) FROM event WHERE what = 'order 1')), 1, 'idempotency key');
		is($node->safe_psql($db, q(SELECT token FROM quorum.locks WHERE key = 'kept' AND granted)),
			$kept->{token}, 'lock and token');
		is($as_kim->("SELECT quorum.lease_renew('$kept->{lease}') > '0'"), 't', 'lease');
		$c->fails_with($node, q(UPDATE job SET token = 1), 'Q0001', undef, 'fenced table');
		is($as_kim->(q(SELECT value FROM quorum.register_get('switch'))), '"on"', 'register');
		is($as_kim->(q(SELECT owner, state, step FROM quorum.sagas WHERE name = 'waiting')),
			'kim|running|2', 'saga');
		is($as_kim->('SELECT checks > 0 FROM watch'), 't', "a user's view of our views");
	};
}

# Calls as an application of 1.0 makes them. Each run leaves a trace on all members.
# Under strong reads, the start_saga() of 1.0 can fail with 40001.
sub run_program
{
	my ($node, $kept) = @_;
	my $key = 'run ' . ++$runs;
	my $table = "made_$runs";

	is(as_kim($node, qq(
		SET quorum.read_consistency = strong;
		CREATE TABLE $table (id serial PRIMARY KEY, v text);
		INSERT INTO $table (v) SELECT g::text FROM generate_series(1, 3) g;
		ALTER TABLE $table ADD w int DEFAULT 7;
		CREATE INDEX CONCURRENTLY ON $table (v);
		UPDATE visits SET n = n + 1;
		INSERT INTO event (what) VALUES ('$key') RETURNING at > ALL (SELECT at FROM event);
		SELECT quorum.advisory_lock('$key') > $kept->{token}, pg_try_advisory_lock($runs),
			quorum.try_advisory_lock('kept') IS NULL;
		SELECT quorum.register_set('$key', '1');
		RESET quorum.read_consistency;
		SELECT quorum.start_saga('$key', ARRAY['step'], ARRAY[NULL]);
		NOTIFY news, '$key';)), "t\nt|t|t\n1\nt", 'the program runs on ' . $node->name);
	$c->wait_until('its saga is done',
		sub { $c->ask($node, "SELECT state FROM quorum.sagas WHERE name = '$key'") eq 'done' });
}

sub members_agree
{
	my ($what) = @_;

	$c->merged;
	$c->settle;
	$c->tables_equal([ qw(event part visits job load filler), map { "made_$_" } 1 .. $runs ],
		$what);
}

# The dump may have old names, which only the last release's catalog takes as they are.
sub check_dump
{
	my ($dump, $kept, $prefix) = @_;
	my $node = QuorumCluster->new(nodes => 1, prefix => $prefix)->node(1);

	$node->start;
	$node->safe_psql($db,
		"CREATE ROLE kim; CREATE EXTENSION pg_quorum VERSION '${\ QuorumCluster::last_release()}'");
	command_ok([ 'pg_restore', '--exit-on-error', '-d', $node->connstr($db), $dump ],
		'the dump restores');
	is($node->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE; TABLE event ORDER BY id'),
		$kept->{rows}, 'with its rows');
	$node->stop('immediate');
}

1;
