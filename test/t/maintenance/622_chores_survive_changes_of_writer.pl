# An administrator's month on the writer's port. After each step we wait for health and change the
# writer. The application must then find the plans, sizes and answers of a plain server on which the
# same was done, and which was restarted instead.
#
# Set-up: quorum.writers and quorum.http_address, for HAProxy.
# Set-up: autovacuum = off, so that all statistics and all free space come from the administrator.
use strict;
use warnings;

use HAProxy;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.writers = one\nautovacuum = off\n");

HAProxy::prepare($c->nodes);
$c->found;
$c->writer;

my $proxy = HAProxy->new($c);
my $plain = PostgreSQL::Test::Cluster->new('plain');

$plain->init;
$plain->append_conf('postgresql.conf', "autovacuum = off\nlog_statement = none");
$plain->start;

my @ports = ($proxy->connstr, $plain->connstr($db));

# Each statement on its own, as psql runs a script.
sub run_script
{
	my ($port, $script) = @_;
	my ($out, $err);

	IPC::Run::run([ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $port ], \$script, \$out, \$err) or die "$script: $err";
	return $out;
}

sub on_both { run_script($_, $_[0]) for @ports; }

# As on one server, maintenance keeps the old rows that any snapshot can still see. So we wait until
# the members' background processes have none from before the change.
sub change_rows
{
	on_both($_[0]);
	$c->settle;
	for my $node ($c->nodes)
	{
		my $xid = $node->safe_psql($db, 'SELECT pg_snapshot_xmax(pg_current_snapshot())::xid');

		$c->wait_until('no older snapshot is left', sub {
			$c->ask($node, "SELECT count(*) FROM pg_stat_activity WHERE greatest(age(backend_xmin), age(backend_xid)) > age('$xid'::xid)") eq '0';
		});
	}
}

# ---------- what the application finds ----------

my @queries = (
	q(SELECT count(*), sum(amount) FROM orders WHERE state = 'open'),
	q(SELECT sum(id) FROM orders WHERE customer = 17),
	q(SELECT count(*) FROM orders WHERE id BETWEEN 100 AND 2000),
	q(SELECT count(*) FROM customers WHERE lower(name) = 'name 5'),
	q(SELECT count(*) FROM customers WHERE city = 3 AND zip = 30),
	q(SELECT kind, count(*) FROM events GROUP BY kind ORDER BY kind),
	q(SELECT city, sum(amount) FROM orders o JOIN customers c ON c.id = o.customer WHERE o.id < 3000 GROUP BY city ORDER BY city));

# With the estimates of rows. ANALYZE reads all rows of tables this small, so those are exact.
sub plans { return run_script($_[0], join '', map { "EXPLAIN $_;\n" } @queries) =~ s/cost=\S+ //gr; }
sub answers { return run_script($_[0], join '', map { "$_;\n" } @queries); }

sub pages
{
	return { split /[|\n]/, run_script($_[0], q(SELECT relname, pg_relation_size(oid) / 8192 FROM pg_class WHERE relnamespace = 'public'::regnamespace)) };
}

# Members place rows as they arrive, so a size can be a little off. Missed maintenance doubles it.
sub sizes_that_differ
{
	my ($ours, $theirs) = map { pages($_) } @ports;
	my %names = (%$ours, %$theirs);

	return join ', ', map { "$_: " . ($ours->{$_} // 'none') . ' pages, not ' . ($theirs->{$_} // 'none') }
	  grep { !defined $ours->{$_} || !defined $theirs->{$_} || abs($ours->{$_} - $theirs->{$_}) > 2 + $theirs->{$_} / 10 } sort keys %names;
}

# ---------- the end of each step ----------

# The disk is the test machine's.
my $complaints = q(SELECT check_name, node_name, detail FROM quorum.health WHERE state <> 'ok' AND check_name <> 'disk' OR check_name = 'maintenance');
my $steps = 0;

# By turns a switchover and a crash. The former goes round all members.
sub change_writer
{
	my $former = $c->writer;
	my $next = $c->node(substr($former->name, 1) % 3 + 1);

	if ($steps++ % 2 == 0)
	{
		$next->safe_psql($db, sprintf q(SELECT quorum.move_writer('%s')), $next->name);
	}
	else
	{
		$c->kill9($former);
		$c->writer;
		$c->restart($former);
	}
	$c->wait_until('the port leads to another member', sub {
		my $name = eval { run_script($ports[0], q(SELECT node_name FROM quorum.status WHERE quorum.is_writer())) };

		$name && $name ne $former->name . "\n";
	});
}

sub ends_step
{
	my ($what) = @_;
	my $left;

	QuorumCluster::poll(sub { ($left = run_script($ports[0], $complaints)) eq '' });
	is($left, '', "health is ok after $what");
	change_writer();
	$plain->restart;
	is(plans($ports[0]), plans($ports[1]), "the next writer has the plans after $what");
	is(sizes_that_differ(), '', "and the sizes after $what");
	is(answers($ports[0]), answers($ports[1]), "and the answers after $what");
}

# ---------- the month ----------

$c->wait_until('the port leads to the writer', sub { eval { run_script($ports[0], 'SELECT quorum.is_writer()') eq "t\n" } });
on_both(q(
	CREATE TABLE customers (id int PRIMARY KEY, name text, city int, zip int);
	CREATE INDEX ON customers (lower(name));
	CREATE STATISTICS places (dependencies) ON city, zip FROM customers;
	CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customers, amount int, state text);
	CREATE INDEX orders_by_customer ON orders (customer);
	CREATE TABLE events (day int, kind int, PRIMARY KEY (day, kind)) PARTITION BY RANGE (day);
	CREATE TABLE events_early PARTITION OF events FOR VALUES FROM (0) TO (200);
	CREATE TABLE events_late PARTITION OF events DEFAULT;
	INSERT INTO customers SELECT i, 'Name ' || i % 50, i % 20, i % 20 * 10 FROM generate_series(1, 1000) i;
	INSERT INTO orders SELECT i, i * 7 % 1000 + 1, i % 97, CASE WHEN i % 3 = 0 THEN 'open' ELSE 'paid' END FROM generate_series(1, 6000) i;
	INSERT INTO events SELECT d, k FROM generate_series(0, 399) d, generate_series(1, 5) k;
	ANALYZE;));
ends_step('a load and ANALYZE');

# Each night's VACUUM makes room for the next day, provided that it has run by then.
for my $day (1 .. 4)
{
	change_rows('UPDATE orders SET amount = amount + 1, customer = customer % 1000 + 1;');
	on_both('VACUUM orders;');
	$c->maintained;
}
on_both('ANALYZE orders;');
ends_step('updates and VACUUM');

change_rows('DELETE FROM orders WHERE id % 4 <> 0;');
on_both('REINDEX TABLE orders; REINDEX TABLE CONCURRENTLY customers; ANALYZE orders;');
ends_step('a purge and REINDEX');

change_rows('DELETE FROM events WHERE kind > 2;');
on_both('CLUSTER orders USING orders_by_customer; VACUUM FULL events; VACUUM ANALYZE;');
ends_step('CLUSTER and VACUUM FULL');

on_both(q(
	BEGIN;
	CREATE TABLE new_orders (id bigint PRIMARY KEY, customer int REFERENCES customers, amount numeric, state text);
	INSERT INTO new_orders SELECT i, i % 500 + 1, i % 89, CASE WHEN i % 100 = 0 THEN 'open' ELSE 'paid' END FROM generate_series(1, 8000) i;
	ANALYZE new_orders;
	DROP TABLE orders;
	ALTER TABLE new_orders RENAME TO orders;
	COMMIT;
	CREATE INDEX CONCURRENTLY open_orders ON orders (state);
	CREATE INDEX CONCURRENTLY orders_by_ten ON orders ((customer / 10));
	ANALYZE orders;));
push @queries, 'SELECT count(*) FROM orders WHERE customer / 10 = 3';
ends_step('a migration');

# ALTER SYSTEM stays on its server, so health has the administrator repeat it on the others.
my $tuning = 'ALTER SYSTEM SET enable_hashjoin = off; SELECT pg_reload_conf();';

on_both("ALTER DATABASE $db SET enable_bitmapscan = off; $tuning");
ok(QuorumCluster::poll(sub { run_script($ports[0], $complaints) =~ /^settings\|.*enable_hashjoin/m }), 'health names a setting that only the writer has');
run_script($_->connstr($db), $tuning) for $c->others($c->writer);
ends_step('a setting');

my $backups = PostgreSQL::Test::Utils::tempdir;

command_ok([ 'pg_basebackup', '-d', $ports[0], '-D', "$backups/base", '--checkpoint=fast', '--no-sync' ], 'a base backup');
command_ok([ 'pg_verifybackup', "$backups/base" ], 'which is complete');
command_ok([ 'pg_dump', '-d', $ports[0], '--table=public.*', '--section=pre-data', '--section=data', '-f', "$backups/dump.sql" ], 'a dump');
$plain->safe_psql($db, 'CREATE DATABASE restored');
run_script($plain->connstr('restored'), slurp_file("$backups/dump.sql"));
is(answers($plain->connstr('restored')), answers($ports[1]), 'which restores to the same answers');
ends_step('a backup');

done_testing();
