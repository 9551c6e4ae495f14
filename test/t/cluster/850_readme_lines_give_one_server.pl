# Servers with the README's few lines, and no other setting of pg_quorum, act as one server: they
# have one writer, every database fails over, and many databases are applied at once.
#
# Set-up: quorum.database, quorum.peers, quorum.secret_file, which are the README's lines.
# Set-up: quorum.writers, quorum.databases, max_worker_processes, since an explicit value has
# to win.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $MODE = 'SELECT writers, databases FROM quorum.status';
my $SLOTS = q(SELECT setting, pending_restart FROM pg_settings WHERE name = 'max_worker_processes');

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
$QuorumCluster::DB = 'shop';

sub with_peers
{
	my $c = QuorumCluster->new(defaults => 1, @_,
		conf => "quorum.database = 'shop'\nquorum.secret_file = '$secret'\n");
	my $peers = join ', ', map { $c->address($_) } $c->nodes;

	$_->append_conf('postgresql.conf', "quorum.peers = '$peers'") for $c->nodes;
	return $c;
}

# --- the README's cluster ---

my $c = with_peers();
my ($n1, $n2, $n3) = $c->nodes;

$n1->start;
$c->comes_to_be($n1, 'SHOW transaction_read_only', 'on',
	'a host list passes a server by that waits for its peers');
is($n1->safe_psql('postgres', 'SHOW transaction_read_only'), 'on', '... in every database');
$c->restart($n2, $n3);
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.members WHERE is_voter', 3, 'the cluster forms');
is($c->ask($n1, $MODE), 'one|all', 'it has one writer and all databases')
  or die 'the rest needs that mode';

$c->wait_until('the cluster takes writes',
	sub { ($c->try_sql($n1, 'CREATE UNLOGGED TABLE token (id int PRIMARY KEY)'))[0] eq '' });
$c->settle;
is(join('|', map { ($c->try_sql($_, 'INSERT INTO token VALUES (1)'))[0] } $c->nodes),
	'|25006|25006', 'an unlogged table takes a key once');

my @databases = map { "app$_" } 1 .. 6;

for my $name (@databases)
{
	$n1->safe_psql('shop', "CREATE DATABASE $name");
	$n1->safe_psql($name, 'CREATE TABLE page (id serial PRIMARY KEY)');
}
for my $round (1 .. 3)
{
	$n1->safe_psql($_, 'INSERT INTO page DEFAULT VALUES') for @databases;
}
$c->settle;
$c->comes_to_be($n2, q(SELECT count(*) FROM pg_database d
	JOIN pg_stat_activity ON application_name = 'database ' || d.oid
	WHERE d.datname ~ '^app'), scalar @databases,
	'a reader has a worker for each busy database at once');
is($c->ask($n2,
		q(SELECT count(*) FROM quorum.check_database() WHERE object = 'max_worker_processes')),
	0, 'check_database() misses no worker slot');
cmp_ok($c->ask($n2, q(SELECT current_setting('max_worker_processes')::int - sum(workers)
	FROM quorum._workers_needed()
	WHERE purpose <> 'applying in the further databases')), '>=', 100 + 8,
	'there is room for a hundred databases, and for parallel queries');

$c->comes_to_be($n1, q(SELECT state FROM quorum.health WHERE check_name = 'successor'), 'ok',
	'a member could take over');
$c->kill9($n1);
my $writer = $c->writer;
is($writer->safe_psql('app6', 'INSERT INTO page DEFAULT VALUES; SELECT count(*) FROM page'), 4,
	'a second database survives a failover');

# --- the worker slots are a default like any other ---

my $default = $c->ask($n2, 'SHOW max_worker_processes');

$n2->safe_psql('shop', q(ALTER SYSTEM SET work_mem = '5MB'));
$n2->reload;
$c->comes_to_be($n2, 'SHOW work_mem', '5MB', 'a reload works');
is($c->ask($n2, $SLOTS), "$default|f", '... and asks for no restart');
$n2->safe_psql('shop', 'ALTER SYSTEM SET max_worker_processes = 8');
$n2->reload;
$c->comes_to_be($n2, $SLOTS, "$default|t", 'a value that is set waits for a restart');
$n2->restart;
$c->comes_to_be($n2, $SLOTS, '8|f', '... and wins then, even if it is the built-in one');
$_->stop('immediate') for $c->alive;

# --- a server that cannot have all its databases replicated ---

$c = with_peers(nodes => 1, prefix => 'used');
my $used = $c->node(1);

$used->append_conf('postgresql.auto.conf', "quorum.peers = ''");
$used->start;
$used->safe_psql('postgres', q(CREATE SCHEMA quorum; ALTER SYSTEM RESET quorum.peers));
$used->restart;
$c->comes_to_be($used, q(SELECT cluster_id IS NULL,
	detail ~ 'cannot replicate all databases.*"postgres", schema' FROM quorum.status),
	't|t', 'a server founds no cluster that would leave a database out');
ok($c->log_matches($used, qr/HINT:.*quorum\.databases to "home"/), '... and names the choice');
$used->safe_psql('postgres', 'ALTER SYSTEM SET quorum.databases = home');
$used->reload;
$c->comes_to_be($used, $MODE, 'one|home',
	'quorum.databases = home gives one writer and the home database');
$used->stop('immediate');

# --- an existing cluster keeps its mode ---

$c = with_peers(nodes => 1, prefix => 'old');
my $old = $c->node(1);

$old->append_conf('postgresql.auto.conf', 'quorum.writers = all');
$old->start;
$c->comes_to_be($old, q(SELECT 'founding' = ANY (quorum._states()) FROM quorum.replicated_database),
	'f', 'another cluster forms');
is($c->ask($old, $MODE), 'all|home',
	'quorum.writers = all gives all writers and the home database');
$old->safe_psql('shop', 'ALTER SYSTEM RESET quorum.writers');
$old->restart;
$old->safe_psql('shop', q(CREATE SCHEMA scratch; SELECT quorum.add_database('{scratch}')));
is($c->ask($old, $MODE), 'all|home',
	'it keeps that mode without the setting, also if its exceptions change');

# This is what pg_upgrade leaves: the tables without the log.
$old->stop;
system_or_bail('rm', '-r', $old->data_dir . '/pg_quorum');
$old->start;
$old->safe_psql('shop', 'SELECT quorum.force_new_cluster()');
is($c->ask($old, $MODE), 'all|home', '... and when it is continued by force');

done_testing();
