# What each major has added runs in a cluster and on a plain server, with the same answers. A member that
# has missed all of it then catches up, every table is verified, damaged and repaired, a server
# joins, and a member is rebuilt.
#
# The cases are in MAJOR.sql; CASES=pattern selects some by name. Each has a schema of its own, :schema.
# A line, with the indented ones after it, is one query string and so one transaction. After "other:" it
# runs in a second session, on another member. It must succeed, unless it ends in "-- SQLSTATE".
#
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: shared_preload_libraries, for a server without the extension.
use strict;
use warnings;

use Copying;
use File::Basename;
use Model;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my @init = (init => [ extra => [ '--encoding=UTF8', '--locale=C' ] ]);
my ($c, $plain, $attempts, $schemas);

sub cases_of
{
	my ($file) = @_;
	my (undef, @texts) = split /^-- case: /m, slurp_file($file);

	return map {
		my ($name, @steps) = split /\n+(?!\t)/;
		+{ name => $name, major => basename($file, '.sql'), steps => \@steps };
	} @texts;
}

sub start_servers
{
	$attempts++;
	$_->stop('immediate') for $c ? ($c->alive, $plain) : ();
	$c = QuorumCluster->new(nodes => 0, prefix => "c${attempts}n", conf => "quorum.max_log_size = '16MB'\n");
	$c->add_node(@init) for 1 .. 3;
	$plain = QuorumCluster->new(nodes => 0)->add_node(name => "plain$attempts", @init, conf => "shared_preload_libraries = ''\n");
	$plain->start;
	$plain->safe_psql($db, 'CREATE EXTENSION btree_gist');
	$c->found->ddl('CREATE EXTENSION btree_gist');
}

sub tables_in
{
	my ($pattern) = @_;

	return split /\n/, $plain->safe_psql($db, "SELECT oid::regclass FROM pg_class
		WHERE relkind IN ('r', 'p') AND NOT relispartition AND relnamespace::regnamespace::text LIKE '$pattern' ORDER BY oid");
}

# As settle(), but it does not wait for a member that has stopped.
sub await_applied
{
	my ($origin, $other) = @_;
	my $index = $origin->must('SELECT applied_index FROM quorum.status');

	QuorumCluster::poll(sub {
		my ($applied, $detail) = split /\|/, $other->must('SELECT applied_index, detail FROM quorum.status'), 2;

		die "$detail\n" if $detail =~ /stopped at entry/;
		return $applied >= $index;
	}, undef, 10_000) or die "entry $index is not applied\n";
}

# Dies of the first difference.
sub run_case
{
	my ($case, @watchers) = @_;
	my $schema = 'case' . ++$schemas;
	my @ours = map { PlainSession->new($c->node($_)) } 1, 2;
	my @theirs = map { PlainSession->new($plain) } 1, 2;

	$_->must("SET search_path = $schema, public") for @ours, @theirs;
	for my $step ('CREATE SCHEMA :schema; GRANT ALL ON SCHEMA :schema TO PUBLIC', @{ $case->{steps} })
	{
		my $sql = $step =~ s/:schema/$schema/gr;
		my $side = $sql =~ s/^other: // ? 1 : 0;
		my $state = $sql =~ s/ -- (\w{5})$// ? $1 : '';
		my ($got, $wanted) = map { join '|', map { $_ // '' } @{ $_->run($sql) }{qw(state error tag rows)} } $ours[$side], $theirs[$side];

		die "$step\ncluster: $got\nplain:   $wanted\n" if $got ne $wanted || $wanted !~ /^$state\|/;
		await_applied(@watchers[ $side, 1 - $side ]);
	}
	for my $table (tables_in($schema))
	{
		my ($wanted, @got) = map { $_->must(qq(SELECT "row"::text FROM $table "row" ORDER BY 1)) } PlainSession->new($plain), @watchers;

		$_ eq $wanted or die "$table has\n$_\ninstead of\n$wanted\n" for @got;
	}
}

# Takes cases off the list. False after one has failed, which may have spoiled the servers.
sub run_cases
{
	my ($cases) = @_;
	my @watchers = map { PlainSession->new($c->node($_)) } 1, 2;

	while (my $case = shift @$cases)
	{
	  SKIP:
		{
			skip "$case->{name}: it needs PostgreSQL $case->{major}", 1 if $case->{major} > QuorumCluster::major();
			last SKIP if $case->{name} =~ /ICU/ && $c->skips_icu($case->{name});
			eval { run_case($case, @watchers) };
			is($@, '', $case->{name}) or return 0;
		}
	}
	return 1;
}

sub findings
{
	return $c->node(1)->safe_psql($db, "SET client_min_messages = error; SELECT $_[0] FROM quorum.verify() WHERE same IS NOT TRUE ORDER BY 1");
}

sub all_are_right
{
	my ($when, @dumped) = @_;
	my $model = Model->new($c);

	$c->settle;
	$c->wait_until('jobs are done', sub { !grep { $c->ask($_, 'SELECT count(*) FROM quorum.index_job') ne '0' } $c->nodes });
	$model->add($plain);
	is(join("\n", $model->differences(@dumped)), '', "$when, dumps are those of the plain server");
	is(findings('table_name, node_name, detail'), '', "$when, verify() finds nothing");
}

plan skip_all => 'it needs PostgreSQL 16; make check-newest runs it' if QuorumCluster::major() < 16;

my @cases = grep { $_->{name} =~ ($ENV{CASES} || '.') } map { cases_of($_) } glob dirname(__FILE__) . '/*.sql';
my $passed;

@cases or die 'no case has such a name';
until ($passed)
{
	start_servers();
	eval { $c->leave_behind($c->node(3), sub { $passed = run_cases(\@cases) or die "next\n" }); 1 } or $@ eq "next\n" or die $@;
}
my ($first, $second, $late) = $c->nodes;

$c->ddl('DROP TABLE log_filler');
$c->restart($late);
all_are_right('after a catch-up', $c->nodes);

my $session = PlainSession->new($plain);
my %leaf = map { $_ => $session->must("SELECT tableoid::regclass FROM $_ WHERE coalesce(pg_partition_root(tableoid), tableoid) = '$_'::regclass LIMIT 1") } tables_in('case%');
my @filled = sort grep { $leaf{$_} ne '' } keys %leaf;

$c->behind_the_back($second, join ';', 'SET LOCAL session_replication_role = replica',
	map { "DELETE FROM ONLY $_ WHERE ctid = (SELECT min(ctid) FROM ONLY $_)" } @leaf{@filled});
is(findings('table_name, node_name'), join("\n", map { "$_|" . $second->name } @filled), 'verify() finds a row missing in each table');
$second->safe_psql($db, join ';', map { "SELECT quorum.resync_table('$_')" } @filled);
all_are_right('after the repairs', $second);

Copying::join_and_rebuild($c, 'the new features', rebuild => $first, check => sub {
	my $new = ($c->nodes)[-1];

	all_are_right('after a join and a rebuild', $new, $first);
	$c->ddl(join ';', 'BEGIN; SET LOCAL session_replication_role = replica',
		(map { "DELETE FROM $_" } @filled), 'COMMIT');
	is($_->safe_psql($db, join ' UNION ', map { "SELECT count(*) FROM $_" } @filled), 0,
		$_->name . ' finds the rows that it has copied')
	  for $late, $new, $first;
});

done_testing();
