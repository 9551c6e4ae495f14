# A used server moves in by the installation page, and each member is then replaced once. Whichever
# member writes does what the server did: logins, jobs, the places of tables, and its tools'
# results. "make check-move-in" installs the extensions that this file needs.
#
# Set-up: quorum.database, quorum.peers, quorum.secret_file, which are the README's lines.
# Set-up: shared_preload_libraries, pgaudit.log, which the server has had before.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $extensions = `pg_config --sharedir` =~ s{\n}{/extension}r;
my @missing = grep { !-e "$extensions/$_.control" }
  qw(pg_cron pgaudit postgis pg_repack pg_partman);

plan skip_all => "it needs @missing; make check-move-in installs them" if @missing;

my $libraries = 'pg_stat_statements, pg_cron, pgaudit';
my $superuser = getpwuid $>;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $c = QuorumCluster->new(defaults => 1,
	conf => "shared_preload_libraries = '$libraries'\npgaudit.log = 'role'\n");
my ($used, @new) = $c->nodes;

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
$QuorumCluster::DB = 'shop';

# The exit code, and all output.
sub program
{
	IPC::Run::run([@_], '<', \undef, '>&', \my $output);
	return ($? >> 8) . ": $output";
}

sub command
{
	my ($node, @words) = @_;

	return program('pg_quorum', '-q', '-h', $node->host, '-p', $node->port, @words);
}

# A job of pg_cron connects through the socket.
sub start_with_tablespace
{
	my ($node) = @_;

	$node->append_conf('postgresql.conf', sprintf "cron.host = '%s'", $node->host);
	$node->start;
	mkdir $node->basedir . '/fast' or die "mkdir: $!";
	$node->safe_psql('postgres', sprintf "CREATE TABLESPACE fast LOCATION '%s/fast'",
		$node->basedir);
}

sub configure
{
	my ($node, @peers) = @_;

	$node->append_conf('postgresql.conf',
		sprintf "shared_preload_libraries = '$libraries, pg_quorum'
		quorum.database = shop\nquorum.secret_file = '$secret'\nquorum.peers = '%s'",
		join ', ', map { $c->address($_) } @peers);
	$node->restart;
}

# --- the used server ---

start_with_tablespace($_) for $c->nodes;
$used->safe_psql('postgres', q(
	ALTER ROLE CURRENT_USER PASSWORD 'of the superuser';
	ALTER ROLE CURRENT_USER SET work_mem = '7MB';
	CREATE ROLE app LOGIN PASSWORD 'of the application' IN ROLE pg_read_all_stats;
	CREATE ROLE watcher LOGIN IN ROLE pg_monitor;
	GRANT CREATE ON TABLESPACE fast TO app;
	CREATE DATABASE shop OWNER app;
	CREATE DATABASE maps;
	CREATE DATABASE archive TABLESPACE fast;
	CREATE EXTENSION pg_cron;
	CREATE EXTENSION pg_stat_statements;
	CREATE TABLE started (id serial PRIMARY KEY, port text DEFAULT current_setting('port'));
	SELECT cron.schedule('start', '@reboot', 'INSERT INTO started DEFAULT VALUES')));
$used->safe_psql('shop', q(
	CREATE EXTENSION pg_repack; CREATE EXTENSION pg_trgm; CREATE EXTENSION citext;
		CREATE EXTENSION pgaudit;
	SET ROLE app;
	CREATE TABLE item (id int PRIMARY KEY USING INDEX TABLESPACE fast, name citext, note text);
	CREATE INDEX item_note ON item USING gin (note gin_trgm_ops);
	CREATE TABLE sale (id int PRIMARY KEY, item int REFERENCES item) TABLESPACE fast;
	INSERT INTO item SELECT i, 'Item ' || i, md5(i::text) FROM generate_series(1, 100) i;
	CREATE MATERIALIZED VIEW best TABLESPACE fast AS SELECT id FROM item));
$used->safe_psql('maps', q(
	SET pgaudit.log = none; CREATE EXTENSION postgis;
	CREATE TABLE town (id int PRIMARY KEY, place geography);
	INSERT INTO town VALUES (1, 'POINT(13.4 52.5)'), (2, 'POINT(-3.7 40.4)')));
$used->safe_psql('archive', q(
	CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman;
	CREATE TABLE event (id int PRIMARY KEY) PARTITION BY RANGE (id);
	SELECT partman.create_parent('public.event', 'id', 'native', '10');
	CREATE TABLE hot (id int PRIMARY KEY) TABLESPACE pg_default));

sub answer
{
	my ($node, $database, $sql) = @_;

	return join '', ($c->in($database)->try_sql($node, $sql))[ 1, 2 ];
}

# Gives the table of an application's role a thousand dead rows.
sub bloat
{
	$_[0]->safe_psql('shop', q(INSERT INTO item SELECT i, 'x', repeat('x', 500)
		FROM generate_series(1001, 2000) i;
		DELETE FROM item WHERE id > 1000));
}

sub is_compact { return answer($_[0], 'shop', q(SELECT pg_relation_size('item') < 50000)); }

# A login with that password, under a rule that this function puts first for a moment.
sub login
{
	my ($node, $role, $password) = @_;
	my $rules = $node->data_dir . '/pg_hba.conf';
	my $others = slurp_file($rules);
	my @psql = ('psql', '-XAtw', '-d', $node->connstr('template1'), '-U', $role, '-c',
		'SHOW work_mem');

	unlink $rules;
	append_to_file($rules, "local template1 all scram-sha-256\n$others");
	$node->reload;
	$c->wait_until('a password is needed', sub { program(@psql) !~ /^0/ });
	my $result = do { local $ENV{PGPASSWORD} = $password; program(@psql) };

	unlink $rules;
	append_to_file($rules, $others);
	$node->reload;
	$c->wait_until('no password is needed', sub { program(@psql) =~ /^0/ });
	return $result;
}

# What the server does. Its pg_cron has started since the last call, and runs a job for that.
sub behavior
{
	my ($node) = @_;
	my %seen;

	$seen{"login of $_->[0]"} = login($node, @$_)
		for [ $superuser, 'of the superuser' ], [ 'app', 'of the application' ];
	$seen{job} = QuorumCluster::poll(sub {
		answer($node, 'postgres', q(DELETE FROM started
			WHERE port = current_setting('port') RETURNING 'ran')) =~ /ran/ });
	$seen{scheduler} = QuorumCluster::poll(sub {
		answer($node, 'postgres', q(SELECT count(*) FROM pg_stat_activity
			WHERE backend_type = 'pg_cron launcher')) eq '1' });
	$seen{"places in $_"} = answer($node, $_, q(
		SELECT relname, pg_relation_filepath(oid) ^@ 'pg_tblspc' FROM pg_class
		WHERE relnamespace = 'public'::regnamespace AND relname !~ '^(event_p[^0]|added)'
		ORDER BY 1)) for qw(shop archive);
	$seen{tablespace} = answer($node, 'shop',
		'SET ROLE app; CREATE TABLE added () TABLESPACE fast; DROP TABLE added');
	bloat($node);
	$seen{pg_repack} = program('pg_repack', '-h', $node->host, '-p', $node->port, '-d', 'shop',
		'--table', 'item') . is_compact($node);
	$seen{index} = answer($node, 'shop',
		'CREATE INDEX CONCURRENTLY added ON sale (item); VACUUM ANALYZE sale; '
		  . 'DROP INDEX CONCURRENTLY added');
	$seen{search} = answer($node, 'shop', q(SELECT id FROM item
		WHERE name = 'ITEM 7' AND note % md5('7')));
	$seen{distance} = answer($node, 'maps',
		'SELECT round(max(ST_Distance(a.place, b.place))) FROM town a, town b');
	$seen{pg_partman} = answer($node, 'archive', q(
		INSERT INTO event SELECT coalesce(max(id), 0) + 10 FROM event;
		SELECT partman.run_maintenance(); SELECT to_regclass('event_p' || max(id) + 40) IS NOT NULL
			FROM event));
	return \%seen;
}

$used->restart;
my $before = behavior($used);

note explain $before;
is(join('|', @$before{ "login of $superuser", qw(job tablespace search pg_partman) }),
	"0: 7MB\n|1||7|\nt", 'the server works');
like($before->{pg_repack}, qr/^0: .*t$/s, '... and so does pg_repack');

# --- it moves in ---

my $report = command($used, 'check');

note $report;
like($report, qr/\A1: warning: tablespace fast .*CREATE TABLESPACE fast LOCATION.*'\Q$libraries\E, pg_quorum'/s,
	'the check names the tablespace, and keeps the libraries');
is(scalar(() = $report =~ /(?:warning|error): (?!database archive: table partman)/g), 1,
	'... and finds nothing else') or diag($report);

sub is_ready
{
	my ($writer) = @_;

	$c->wait_until('three members vote, and one could take over', sub {
		$c->ask($writer, q(SELECT count(*), (SELECT state FROM quorum.health
			WHERE check_name = 'successor')
			FROM quorum.members WHERE is_voter AND reachable)) eq '3|ok' },
			4 * $QuorumCluster::PATIENCE_S);
}

configure($_, $c->nodes) for $c->nodes;
is_ready($used);
is_deeply(behavior($used), $before, 'the founder does what it did');

$used->safe_psql('postgres', 'CREATE DATABASE later');
is(($c->in('later')->try_sql($used, 'SET pgaudit.log = none; CREATE EXTENSION postgis'))[0], '',
	'PostGIS is installed beside pgaudit');
$used->safe_psql('postgres', 'DROP DATABASE later');

# --- each member is replaced ---

for my $old ($used, @new)
{
	$c->writer->safe_psql('shop', sprintf q(SELECT quorum.move_writer('%s')), $old->name)
		if $c->writer != $old;
	$old->stop('immediate');
	unlike(slurp_file($old->logfile), qr/ERROR: +pgaudit/,
		'pgaudit has failed no worker of ' . $old->name);
	$c->remove_node($old);
	my $writer = $c->writer;

	is_deeply(behavior($writer), $before, 'so does the successor of ' . $old->name);
	$writer->safe_psql('shop', sprintf q(SELECT quorum.remove_member('%s')), $old->name);
	my $node = $c->add_node(name => $old->name . '_new');

	start_with_tablespace($node);
	configure($node, $c->nodes);
	is_ready($writer);
	unlike(slurp_file($node->logfile), qr/cron job \d+ starting/,
		'a server that joins runs no job');
}

# --- bloat on a reader ---

my $writer = $c->writer;
my ($reader) = $c->others($writer);

bloat($writer);
$c->settle;
is(is_compact($reader), 'f', 'a reader has bloat');
like(command($reader, 'rebuild'), qr/^0: /, 'it is rebuilt');
is(is_compact($reader), 't', '... which removes the bloat');
is_ready($writer);
$c->settle;

# Each server has its own history of jobs.
sub contents { return [ sort grep { !/ rows cron\.job_run_details / } $c->all_contents($_[0]) ]; }
is_deeply(contents($_), contents($writer), 'a reader equals the writer') for $c->others($writer);
like(command($writer, qw(monitor watcher)), qr/^0: /, 'the monitoring role gets its schema');
$c->comes_to_be($writer, q(SELECT count(*), string_agg(detail, '; ') FROM quorum.health
	WHERE state <> 'ok'), '0|', 'and healthy');

done_testing();
