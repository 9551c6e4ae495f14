# Every SQL example of the manual works as it is written. 390_tutorial_works_when_pasted.pl has the
# README and the tutorial.
#
# An example is a block of language sql. Those of a page run in order, in sessions of
# their own, and begin with an empty schema public. In an example,
#
#	madrid=# SELECT 1;		runs on that server; without a prompt on berlin
#	-- on n2			as the first line: the block is for "make cluster", whose
#					n1, n2 and n3 are berlin, madrid and warsaw here
#	-- gives 1			is the statement's output; "soon gives" polls for it
#	-- ERROR 40001			is its SQLSTATE; any other error fails the test
#	-- pgq1-5f2c...			stands for its output in later statements
#
# A statement on another member runs when that has applied what was committed before,
# as it would for a reader who types it. A block that two pages share runs once.
#
# Set-up: no add_database(), since the manual forms the cluster itself.
# Set-up: quorum.node_name, as the examples have it.
# Set-up: replicate_ddl = off, as the example of a failed trial has it.
# Set-up: max_worker_processes, as the installation page has it.
# Set-up: wal_level, for the example of a feed.
# Set-up: max_prepared_transactions, for the example of one.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $root = "$ENV{PGQ_TEST_DIR}/..";
my $c = QuorumCluster->new(nodes => 0, conf => "wal_level = logical\nmax_prepared_transactions = 2\nmax_worker_processes = 16\n");
my (%server, %session, %placeholder, %was_run);
my $previous = 'berlin';
my %server_of = (n1 => 'berlin', n2 => 'madrid', n3 => 'warsaw');

sub start_server
{
	my ($cluster, $name, $conf) = @_;
	my $node = $cluster->add_node(name => $server{$name} ? "${name}_again" : $name, conf => "quorum.node_name = '$name'\n" . ($conf // ''));

	$node->start;
	return $server{$name} = $node;
}

sub close_sessions { $_->quit for grep { defined } delete @session{@_}; }

sub stop_server
{
	my ($name) = @_;

	close_sessions($name);
	$server{$name}->stop;
	$c->remove_node($server{$name});
	$previous = 'berlin';
}

# Until the one server has applied what the other knows to be committed, if they are members of one cluster.
sub catch_up
{
	my ($name, $with) = @_;

	return if $name eq $with;
	my ($id, $index) = split /\|/, $server{$with}->safe_psql($db, 'SELECT cluster_id, commit_index FROM quorum.status');
	return unless $id;
	$c->wait_until("$name has applied entry $index",
		sub { $c->ask($server{$name}, "SELECT cluster_id IS DISTINCT FROM '$id' OR role = 'removed' OR applied_index >= $index FROM quorum.status") eq 't' });
}

# What the text of a page takes for granted, by the heading of the example that needs it.
my %before = (
	'A server that lost its data' => sub {
		stop_server('lisbon');
		$c->wait_until('lisbon is missed', sub { $c->ask($c->wait_for_leader, q(SELECT reachable FROM quorum.members WHERE node_name = 'lisbon')) eq 'f' });
		start_server($c, 'lisbon');
	},
	'Joining' => sub { start_server($c, 'lisbon'); },
	'The majority is lost permanently: `quorum.force_new_cluster`' => sub { stop_server($_) for qw(lisbon warsaw madrid); },
	'In a running cluster' => sub {
		for my $name (qw(madrid warsaw))
		{
			start_server($c, $name)->safe_psql($db, 'CREATE EXTENSION pg_quorum');
			$c->join_node($server{$name}, $server{berlin});
		}
		$server{berlin}->safe_psql($db, q(SELECT quorum.set_writers('one')));
	},
	'Transactions over this cluster and other servers' => sub {
		start_server(QuorumCluster->new(nodes => 0), 'crm', 'max_prepared_transactions = 4')
		  ->safe_psql($db, 'CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster(); CREATE ROLE shop LOGIN SUPERUSER');
	});

# The statements of a block: { server, sql, comment }, where the comment is that of the last line.
sub statements
{
	my ($block) = @_;
	my ($sql, @statements) = ('');
	my $default = $block =~ /\A-- on (n\d)$/m ? $server_of{$1} : 'berlin';

	for my $line (split /\n/, $block)
	{
		my ($code, $comment) = $line =~ /^(.*?)\s*(?:(?:^|\s)-- (.*))?$/;

		$sql .= "$code\n" if length $code;
		next if $code !~ /(;|\\gset|\\\\)$/ || (() = $sql =~ /\$\$/g) % 2;
		my $server = $sql =~ s/^(\w+)=# // ? $1 : $default;
		push @statements, { server => $server, sql => $sql, comment => $comment // '' };
		$sql = '';
	}
	die "an example ends within a statement: $sql" if length $sql;
	return @statements;
}

# With the servers of this test for every address and host.
sub for_this_cluster
{
	my ($sql) = @_;

	$sql =~ s/\Q$_\E/$placeholder{$_}/g for keys %placeholder;
	$sql =~ s/'(n[123])'/'$server_of{$1}'/g;
	$sql =~ s/\b10\.0\.0\.\d+(:\d+)?/$c->address($server{berlin})/ge;
	$sql =~ s/OPTIONS \(host [^)]*\)/sprintf "OPTIONS (host '%s', port '%d', dbname '%s')", $server{crm}->host, $server{crm}->port, $db/e;
	return $sql;
}

# '' if the statement does what its comment says, otherwise what is wrong.
sub run_statement
{
	my ($name, $sql, $comment) = @{ $_[0] }{qw(server sql comment)};
	my $session = $session{$name} //= $c->session($server{$name} // die "there is no server $name");
	my ($wanted_state) = $comment =~ /^ERROR (\w{5})/;
	my ($soon, $wanted) = $comment =~ /^(soon )?gives (.*)/;
	my ($output, $state);

	catch_up($name, $previous) unless $sql =~ /^CREATE EXTENSION pg_quorum/;
	$previous = $name;
	QuorumCluster::poll(sub {
		$session->{stderr} = '';
		$output = $session->query(for_this_cluster($sql));
		$state = $session->{stderr} =~ /(?:ERROR|FATAL|error):\s+(\w+)/ ? $1 : '';
		# refused until the majority has been lost for some seconds
		return $state ne '55000' if $sql =~ /force_new_cluster/;
		# these can meet the saga's background worker
		return $state ne '40001' if $sql =~ /(fail|finish)_step/;
		return !$soon || $output eq $wanted;
	});
	$placeholder{$comment} = $output if $comment =~ /^\S+\.\.\.$/;
	return "$sql-> " . ($session->{stderr} || "no error\n") if $state ne ($wanted_state // '');
	return defined $wanted && $output ne $wanted ? "$sql-> $output, not $wanted\n" : '';
}

sub run_page
{
	my ($page) = @_;
	my $text = slurp_file("$root/$page");
	my $heading;

	while ($text =~ /^#+ ([^\n]*)|^```(\w*)\n(.*?)^```/msg)
	{
		my ($language, $block) = ($2, $3);

		$heading = $1 // $heading;
		next if ($language // '') ne 'sql' || $was_run{$block}++;
		(delete $before{$heading} // sub { })->();
		is(join('', map { run_statement($_) } statements($block)), '', "$page: $heading");
	}
	return unless %session;
	catch_up('berlin', $previous);
	close_sessions(keys %session);
	$server{berlin}->safe_psql($db, 'DROP SCHEMA public CASCADE; CREATE SCHEMA public');
	$previous = 'berlin';
}

# The claims of backup.md about dumps.
sub restore_dump
{
	my $berlin = $server{berlin};
	my $dump = $berlin->basedir . '/dump';
	my @restore = ('pg_restore', '--exit-on-error', '-d', $berlin->connstr($db));

	$c->ddl('CREATE TABLE dumped (id int PRIMARY KEY); INSERT INTO dumped VALUES (1), (2)');
	system_or_bail('pg_dump', '-Fc', '-t', 'dumped', '-f', $dump, $berlin->connstr($db));
	$c->ddl('DROP TABLE dumped');
	command_ok([ @restore, $dump ], 'a dump is restored on one member');
	$c->comes_to_be($server{warsaw}, 'SELECT count(*) FROM dumped', 2, 'and reaches the others');
	$c->ddl('TRUNCATE dumped');
	command_ok([ @restore, '--data-only', '--disable-triggers', $dump ], 'its rows are restored with --disable-triggers');
	$c->comes_to_be($server{warsaw}, 'SELECT count(*) FROM dumped', 2, 'and reach the others');
}

# The first pages make the cluster and its role, and members.md ends that cluster. databases.md comes after it, since it
# leaves a cluster with one writer, and the other pages assume that all members write.
my @first = ('doc/operating/forming.md', 'doc/operating/installation.md');
my @last = ('doc/operating/members.md', 'doc/using/databases.md');
my %is_placed = map { $_ => 1 } @first, @last, 'doc/tutorial.md';
my @pages = (@first, grep { !$is_placed{$_} } map { substr $_, length "$root/" } glob "'$root'/doc/{,*/}*.md");

is(join(' ', grep { slurp_file("$root/$_") =~ s/^```sql\n.*?^```//msgr =~ /^(    )?(\w+=[#>] |(SELECT|INSERT|UPDATE|CREATE|ALTER|SET|BEGIN)\b.*;( +--.*)?$)/m } @pages, @last),
	'', 'all SQL examples are in blocks of language sql');

start_server($c, $_)->safe_psql($db, 'CREATE EXTENSION pg_quorum') for qw(berlin madrid warsaw);
# That page needs Citus. make check-citus runs such statements, with its own hosts.
run_page($_) for grep { $_ ne 'doc/operating/citus.md' } @pages;
restore_dump();
run_page($_) for @last;
is(join(', ', sort keys %before), '', 'each preparation had its example');

done_testing();
