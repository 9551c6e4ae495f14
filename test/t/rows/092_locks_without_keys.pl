# What a transaction still holds when it is decided never stands in the way of an
# earlier entry: tables that it has only read, rows that it locked and left alone,
# NOTIFY's queue. So beside schema changes and updates made elsewhere a commit
# succeeds or is refused (40001); its outcome is never unknown (08007).
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $seconds = $ENV{LOCKS_SECONDS} // 5;
my $c = QuorumCluster->new(nodes => 2);
my ($here, $there) = $c->nodes;

$c->found;
$c->ddl(q(
	CREATE TABLE r (id bigserial PRIMARY KEY, v int);
	CREATE TABLE s (id int PRIMARY KEY, v int);
	CREATE TABLE t (id int PRIMARY KEY, v int, kind text NOT NULL DEFAULT 'plain');
	CREATE FUNCTION leave_alone() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF NEW.v = -7 THEN RETURN NULL; END IF; RETURN NEW; END';
	CREATE TRIGGER leave_alone BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION leave_alone()));
$here->safe_psql($db, 'INSERT INTO s SELECT g, 0 FROM generate_series(1, 100) g; INSERT INTO t SELECT g, 0 FROM generate_series(1, 10) g');
$c->settle;

my %scripts = (
	read => 'BEGIN; SELECT count(*) FROM s; UPDATE s SET v = 1 WHERE false; INSERT INTO r (v) VALUES (1); NOTIFY x; COMMIT;',
	# the trial gives the apply worker time to choose this transaction as a victim just before its proposal
	tried => q(SELECT count(*) FROM s; COMMENT ON TABLE r IS 'tried';),
	one => 'INSERT INTO r (v) SELECT count(*) FROM s;',
	conflict => q(INSERT INTO t VALUES (1 + random() * 5) ON CONFLICT (id) DO UPDATE SET v = -1 WHERE t.v = -5; ),
	trigger => 'UPDATE t SET v = -7 WHERE id = 2;',
	recheck => q(UPDATE t SET v = -9 WHERE id = 3 AND v % 2 = 1;));
my %files;
for my $name (keys %scripts)
{
	$files{$name} = "$PostgreSQL::Test::Utils::tmp_check/$name.sql";
	# rows that are left alone need something that is proposed
	append_to_file($files{$name}, $name =~ /read|one/ ? "$scripts{$name}\n" :
		"BEGIN;\n$scripts{$name}\nINSERT INTO r (v) VALUES (2);\nCOMMIT;\n");
}

my @runs;
for my $protocol (qw(simple extended))
{
	my %run = (protocol => $protocol, out => '', err => '');
	local %ENV = $here->_get_env;
	$run{handle} = IPC::Run::start(
		[ 'pgbench', '-n', '-c', 5, '-j', 1, '-T', $seconds, '-M', $protocol, '--max-tries', 10000,
			(map { ('-f', $files{$_}) } sort keys %files), $db ],
		'<', \undef, '>', \$run{out}, '2>', \$run{err}, IPC::Run::timeout(120 + $seconds));
	push @runs, \%run;
}
my $end = QuorumCluster::now() + $seconds;
my ($changes, $updates) = (0, 0);
while (QuorumCluster::now() < $end)
{
	my $column = 'c' . $changes;
	$changes++ if ($c->try_sql($there, "SET quorum.ddl_lock_timeout = 0; ALTER TABLE s ADD COLUMN $column int; ALTER TABLE s DROP COLUMN $column"))[0] eq '';
	for (1 .. 5)
	{
		$updates++ if ($c->try_sql($there, 'UPDATE t SET v = v + 1 WHERE id < 4'))[0] eq '';
	}
}
for my $run (@runs)
{
	IPC::Run::finish($run->{handle});
	is($run->{handle}->result(0), 0, "$run->{protocol} protocol: no commit but is done or refused") or diag($run->{err});
	my ($done) = $run->{out} =~ /actually processed: (\d+)/;
	cmp_ok($done // 0, '>', 0, "$run->{protocol} protocol: and they get through");
	note($run->{out} =~ /(number of transactions actually.*?)\nlatency/s);
}
cmp_ok($changes, '>', 0, 'beside schema changes') or diag($c->log_matches($there, qr/ERROR/));
cmp_ok($updates, '>', 0, 'and updates');
note("$changes schema changes, $updates updates");
$c->settle;
$c->tables_equal([ 'r', 's', 't' ], 'all equal at the end');
is($here->safe_psql($db, 'SELECT defects, status_unknown FROM quorum.stat_replication'), '0|0', 'no outcome was unknown');

# --- what another server commits by itself does not go with what may be refused ---

$here->safe_psql($db, sprintf(q(CREATE EXTENSION postgres_fdw;
	CREATE TABLE remote (id int PRIMARY KEY);
	SELECT quorum.remove_table('remote');
	CREATE SERVER loopback FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname '%s');
	CREATE USER MAPPING FOR CURRENT_USER SERVER loopback OPTIONS (user '%s');
	CREATE FOREIGN TABLE far (id int) SERVER loopback OPTIONS (table_name 'remote')),
	$here->host, $here->port, $db, $here->safe_psql($db, 'SELECT current_user')));
for my $statements ('INSERT INTO far VALUES (1); INSERT INTO r (v) VALUES (3)', 'INSERT INTO r (v) VALUES (3); INSERT INTO far VALUES (1)')
{
	my ($state, undef, $err) = $c->try_sql($here, "BEGIN; $statements; COMMIT");
	is($state, '0A000', 'a foreign table and a replicated one do not go together');
	like($err, qr/foreign table "far"/, 'and are named') if $state ne '';
}
is($here->safe_psql($db, 'SELECT count(*) FROM remote'), '0', 'no foreign row is left');
is(($c->try_sql($here, 'BEGIN; SELECT count(*) FROM far; INSERT INTO r (v) VALUES (3); COMMIT'))[0], '', 'it may be read');

$_->stop('fast') for $c->nodes;
unlike(slurp_file($_->logfile), qr/PANIC|TRAP:|was terminated by signal/, $_->name . ' logged no crash')
  for $c->nodes;

done_testing();
