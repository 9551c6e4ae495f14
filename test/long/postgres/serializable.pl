# The SERIALIZABLE specs of PostgreSQL's isolation suite, with each session on a member of its own
# (make check-postgres SUITE=serializable; README.md).
#
# Their expected output cannot be used, since sessions of different members do not wait for one another.
# Instead, what the committed transactions of a permutation returned, and the tables afterwards, must be
# what a plain server gives when it runs them one after another in some order.
#
#	PGQ_PG_TESTS	src/test of PostgreSQL's source
#	PGQ_FILES		only these specs, separated by blanks
#
# Set-up: four members, since specs have up to four sessions.
use strict;
use warnings;

use File::Basename;
use PlainSession;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

$QuorumCluster::PATIENCE_S = 600;

my $specs = "$ENV{PGQ_PG_TESTS}/isolation/specs";
my $c = QuorumCluster->new(nodes => 4)->found;
my $plain = PostgreSQL::Test::Cluster->new('plain');

$plain->init;
$plain->start;

# { setup, teardown, sessions => [{ setup, steps => [name] }], steps => { name => { session, sql } }, permutations }
sub read_spec
{
	my $text = slurp_file("$specs/$_[0].spec");
	my %spec = (setup => [], sessions => [], permutations => []);
	my @words = grep { !/^[#(]/ } $text =~ /(\{.*?\}(?=[ \t]*(?:#[^\n]*)?\n)|#[^\n]*|\([^)]*\)|"[^"]*"|\w+)/gs;

	s/^[{"](.*)[}"]$/$1/s for @words;
	while (defined(my $word = shift @words))
	{
		my $session = $spec{sessions}[-1];

		if ($word eq 'session') { push @{ $spec{sessions} }, { name => shift @words, steps => [] }; }
		elsif ($word eq 'setup' && !$session) { push @{ $spec{setup} }, shift @words; }
		elsif ($word =~ /^(?:setup|teardown)$/) { ($session // \%spec)->{$word} = shift @words; }
		elsif ($word eq 'permutation') { push @{ $spec{permutations} }, []; }
		elsif ($word ne 'step') { push @{ $spec{permutations}[-1] }, $word; }
		else
		{
			my ($name, $sql) = splice @words, 0, 2;

			push @{ $session->{steps} }, $name;
			$spec{steps}{$name} = { session => $#{ $spec{sessions} }, sql => $sql };
		}
	}
	$spec{permutations} = [ interleavings(map { $_->{steps} } @{ $spec{sessions} }) ] unless @{ $spec{permutations} };
	return \%spec;
}

# All ways to merge these lists.
sub interleavings
{
	my @lists = grep { @$_ } @_;
	my @all;

	for my $i (0 .. $#lists)
	{
		my ($first, @rest) = @{ $lists[$i] };

		push @all, map { [ $first, @$_ ] } interleavings(@lists[ 0 .. $i - 1 ], \@rest, @lists[ $i + 1 .. $#lists ]);
	}
	return @lists ? @all : [];
}

sub open_session
{
	my ($node, $scope) = @_;
	my $session = PlainSession->new($node);

	$session->must("SET quorum.write_consistency = applied_all; SET quorum.applied_timeout = 0; SET quorum.serializable = $scope");
	return $session;
}

sub outcome_of { return join '|', $_[0]{state}, $_[0]{tag} // '', sort split /\n/, $_[0]{rows}; }

# Runs the code between the spec's setup and teardown, and returns what the tables hold after it.
sub with_tables
{
	my ($spec, $node, $code) = @_;
	my $session = open_session($node, 'cluster');

	$session->must($_) for @{ $spec->{setup} };
	$code->();
	my $tables = $session->must(q(SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace ORDER BY 1));
	my $contents = join ',', map { $session->must("SELECT count(*), sum(hashtext(t::text)) FROM $_ t") } split /\n/, $tables;

	$session->must($spec->{teardown});
	return $contents;
}

# The committed transactions in the order of their ends, each { statements, outcomes }; the tables; the errors.
sub run_on_cluster
{
	my ($spec, $steps, $scope) = @_;
	my (@committed, @errors);
	my $contents = with_tables($spec, $c->node(1), sub {
		my @sessions = map { open_session($c->node($_ + 1), $scope) } 0 .. $#{ $spec->{sessions} };
		my @open;

		$_->must('SET default_transaction_isolation = serializable') for @sessions;
		for my $step (@$steps)
		{
			my $result = $sessions[ $step->{session} ]->run($step->{sql});
			my $transaction = $open[ $step->{session} ] //= {};

			push @{ $transaction->{statements} }, $step->{sql};
			push @{ $transaction->{outcomes} }, outcome_of($result);
			push @errors, $result->{state} if $result->{state} ne '';
			next if $result->{in_transaction};
			push @committed, $transaction if $result->{state} eq '' && $result->{tag} ne 'ROLLBACK';
			undef $open[ $step->{session} ];
		}
		$_->run('ROLLBACK') for @sessions;
	});

	return (\@committed, $contents, @errors);
}

sub run_serially
{
	my ($spec, $order) = @_;

	return $spec->{serial}{ join "\0", map { @{ $_->{statements} } } @$order } //= do {
		my @outcomes;
		my $contents = with_tables($spec, $plain, sub {
			for my $transaction (@$order)
			{
				my $session = PlainSession->new($plain);

				push @outcomes, map { outcome_of($session->run($_)) } @{ $transaction->{statements} };
			}
		});

		join "\n", @outcomes, $contents;
	};
}

# How many permutations were run, how many had a refusal, and those that are wrong.
sub run_spec
{
	my ($name, $scope) = @_;
	my $spec = read_spec($name);
	my @setups = grep { defined $_->{sql} } map { { session => $_, sql => $spec->{sessions}[$_]{setup} } } 0 .. $#{ $spec->{sessions} };
	my ($nrun, $nrefused, @wrong) = (0, 0);

	for my $permutation (@{ $spec->{permutations} })
	{
		my @steps = (@setups, map { $spec->{steps}{$_} } @$permutation);

		next if grep { $_->{sql} =~ /READ COMMITTED|REPEATABLE READ/i } @steps;
		my ($committed, $contents, @errors) = run_on_cluster($spec, \@steps, $scope);
		my $explained;

		for my $order (interleavings(map { [$_] } @$committed))
		{
			last if $explained = run_serially($spec, $order) eq join "\n", (map { @{ $_->{outcomes} } } @$order), $contents;
		}
		$nrun++;
		$nrefused++ if grep { $_ eq '40001' } @errors;
		push @wrong, "@$permutation: no serial order" if !$explained;
		push @wrong, "@$permutation: nothing was committed" if !@$committed;
		push @wrong, map { "@$permutation: SQLSTATE $_" } grep { !/^(?:40001|25P02|23...|P0001)$/ } @errors;
	}
	return ($nrun, $nrefused, @wrong);
}

# Not those that order their sessions by waiting, or are about something else than rows.
my @names = split(' ', $ENV{PGQ_FILES} // '');
@names = map { basename($_, '.spec') }
  grep { my $text = slurp_file($_); $text =~ /serializable/i && $text !~ /pg_advisory|PREPARE TRANSACTION|LISTEN/ } glob "$specs/*.spec"
  unless @names;

for my $name (@names)
{
	my ($nrun, $nrefused, @wrong) = run_spec($name, 'cluster');

	next if $nrun == 0;		# each has a session at another level
	ok(!@wrong, "$name: no anomaly") or diag(join "\n", @wrong);
	diag("$name: $nrun permutations, $nrefused with a refusal");
}

my (undef, undef, @wrong) = run_spec('simple-write-skew', 'local');
is(scalar(grep { /no serial order/ } @wrong), 4, 'with quorum.serializable = local the anomalies are found');

done_testing();
