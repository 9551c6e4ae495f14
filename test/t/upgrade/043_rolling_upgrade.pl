# A minor upgrade of the extension, one member at a time and under load, with pg_quorum
# upgrade. The next version has an update script and one more field in every message. Every
# kind of message is exchanged between both versions.
use strict;
use warnings;

use QuorumCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $db = $QuorumCluster::DB;
my ($old) = slurp_file((run_command([ 'pg_config', '--sharedir' ]))[0] . '/extension/pg_quorum.control') =~ /default_version = '(.*)'/;
my $new = $old =~ s/(\d+)$/$1 + 1/er;

# A second server tree beside the staged one: links, but for the binaries, which look
# for their libraries from where they lie themselves, and the extension.
sub next_version
{
	my $next = PostgreSQL::Test::Utils::tempdir_short();
	my %dir = map { chomp(my $dir = `pg_config --$_`); ($_ => $dir) } qw(bindir pkglibdir sharedir);

	system_or_bail('mkdir', '-p', map { "$next$_" } $dir{bindir}, $dir{pkglibdir}, $dir{sharedir});
	system_or_bail('chmod', '-R', 'a+rX', $next);
	system_or_bail('cp', glob("$dir{bindir}/postgres*"), "$dir{bindir}/pg_ctl", "$dir{bindir}/pg_config", "$next$dir{bindir}/");
	system_or_bail('cp', '-rs', "$dir{pkglibdir}/.", "$next$dir{pkglibdir}/");
	system_or_bail('cp', '-rs', "$dir{sharedir}/.", "$next$dir{sharedir}/");
	system_or_bail('sed', '-i', "/^default_version/s/$old/$new/", "$next$dir{sharedir}/extension/pg_quorum.control");
	append_to_file("$next$dir{sharedir}/extension/pg_quorum--$old--$new.sql", q(
		CREATE FUNCTION quorum.added() RETURNS text RETURN 'new';
		DO $$ BEGIN
			EXECUTE format('CREATE OR REPLACE VIEW quorum.status AS SELECT *, quorum.added() FROM (%s) s', rtrim(pg_get_viewdef('quorum.status'), ';'));
		END $$;
		CREATE INDEX ON quorum.replicated_table (table_name);
		CREATE TABLE quorum.added_table (id int);
		INSERT INTO quorum._local_table VALUES ('quorum.added_table');));
	system_or_bail('cp', '--remove-destination', "$dir{pkglibdir}/next_format/pg_quorum.so", "$next$dir{pkglibdir}/");
	return "$next$dir{bindir}";
}

my $next_bin = next_version();

plan skip_all => "this build of PostgreSQL cannot be relocated (conda's)"
  if `$next_bin/pg_config --pkglibdir` eq `pg_config --pkglibdir`;

my $c = QuorumCluster->new(nodes => 3);

$c->found;
$c->ddl('CREATE TABLE t (id text PRIMARY KEY, filler text)');
$c->ddl($QuorumCluster::LOAD_SCHEMA);

# Every kind of message, between members of both versions.
sub everything_works
{
	my ($what) = @_;
	my $leader = $c->wait_for_leader;
	my ($one, $two) = $c->others($leader);
	my $key = $what =~ s/\W+/_/gr;

	subtest $what => sub {
		for my $node ($leader, $one, $two)
		{
			my $name = $node->name;

			# forwarded; its verdict; who has applied it; its status
			my $id = $node->safe_psql($db, qq(
				BEGIN;
				INSERT INTO t VALUES ('$key $name');
				SELECT quorum.current_xact_id();
				SET LOCAL quorum.write_consistency = applied_all;
				COMMIT;));
			is($c->ask($_, "SELECT count(*) FROM t WHERE id = '$key $name'"), 1, "row of $name on " . $_->name)
			  for $c->nodes;
			is($c->ask($one, "SELECT quorum.xact_status('$id')"), 'committed', "status of ${name}'s transaction");
		}
		$c->settle;
		is($one->safe_psql($db, qq(UPDATE t SET filler = (SELECT string_agg(md5(i::text), '')
			FROM generate_series(1, 8000) i) WHERE id = '$key n1' RETURNING length(filler))), 256000, 'a large one');

		# locks: requests, leases, the queue
		my ($holder, $waiter) = map { $c->session($_) } $one, $two;
		$holder->query("SELECT quorum.advisory_lock('$key')");
		is($c->ask($two, "SELECT quorum.try_advisory_lock('$key') IS NULL"), 't', 'a lock is taken for other members');
		$c->comes_to_be($leader, "SELECT count(*) FROM quorum.locks WHERE granted", 1, 'the lock is seen');
		$holder->quit;
		$waiter->query("SELECT quorum.advisory_lock('$key')");
		$waiter->quit;
		$c->comes_to_be($leader, "SELECT count(*) FROM quorum.locks", 0, 'and given back');

		# pings: every member knows how far the others are
		$c->comes_to_be($one, 'SELECT count(*) FROM quorum.members WHERE reachable', 3, 'all are reachable');

		# administration, asked of a member that does not lead
		$two->safe_psql($db, "SELECT quorum.transfer_leadership('" . $two->name . "')");
		$c->wait_until('it leads', sub { my $now = $c->leader; $now && $now->name eq $two->name });
		pass('leadership was transferred');
	};
}

sub upgrade
{
	my ($node, $versions) = @_;
	my $name = $node->name;
	my $load = $c->start_load(clients => 3, mode => 'insert');

	$c->wait_until('the load runs', sub { $c->acknowledged($load) > 20 });
	$c->comes_to_be($node, 'SELECT bool_and(reachable) FROM quorum.members', 't', "$name reaches all members");
	command_ok([ 'pg_quorum', '-d', $node->connstr($db), 'upgrade', '--restart',
		"$next_bin/pg_ctl restart -p $next_bin/postgres -D " . $node->data_dir . ' -l ' . $node->logfile ], "$name is upgraded");
	$node->_update_pid(1);
	my $ops = $c->stop_load($load);
	$c->settle;

	is($c->ask($node, 'SELECT added FROM quorum.status'), 'new', "the update script ran on $name");
	is(join(' ', map { $c->ask($_, q(SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum')) } $c->nodes),
		$versions, 'and on no other member');
	is(join(' ', map { $_->{state} } grep { $_->{node} != $node && $_->{verdict} ne 'A' && $_->{state} ne 'open' } values %$ops),
		'', 'clients of the other members saw no error');
	my %stored = map { $_ => 1 } split /\n/, $node->safe_psql($db, "SELECT client || ' ' || n FROM load WHERE run = $load->{run}");
	is(scalar(grep { $ops->{$_}{verdict} eq 'A' && !$stored{$_} } keys %$ops), 0, 'no acknowledged write is lost');
}

upgrade($c->node(1), "$new $old $old");
everything_works('one of three is upgraded');
upgrade($c->node(2), "$new $new $old");
everything_works('two of three are upgraded');

# a server of the old version joins by way of a new one, and the other way round
my $late = $c->add_node;
$late->start;
$late->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($late, $c->node(1));
$c->settle;
$c->tables_equal(['t'], 'a server of the old version has joined by way of a new one');
upgrade($c->node(3), "$new $new $new $old");
is($c->ask($late, 'SELECT quorum.cluster_version()'), $old, "the server that has joined holds the cluster's version back");
upgrade($late, "$new $new $new $new");
is($c->ask($late, 'SELECT quorum.cluster_version()'), $new, 'and then it rises');
$c->tables_equal(['load'], 'all members have the same rows');

ok(!$c->node(3)->log_contains(qr/cannot be understood|malformed/), 'nothing was misunderstood');
$_->stop('immediate') for $c->nodes;
done_testing();
