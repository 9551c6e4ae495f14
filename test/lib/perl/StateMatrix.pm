# StateMatrix - what each kind of operation does in each state of a server.
#
#	$c->ddl($StateMatrix::SCHEMA);
#	StateMatrix::check($node, 'fenced');	# a row of the table below, and the alarm of quorum.health
#
# Programs rely on these outcomes, so a cell changes only where it was wrong. The cluster needs
# max_prepared_transactions.
package StateMatrix;

use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

our $SCHEMA = 'CREATE TABLE matrix (id int PRIMARY KEY); CREATE SEQUENCE matrix_sequence;';

# They run side by side, so none may block another. COMMIT PREPARED gives 42704 where it works.
my @OPERATIONS = (
	[ read => 'SELECT count(*) FROM matrix' ],
	[ strong => 'SELECT count(*) FROM matrix', 'SET quorum.read_consistency = strong' ],
	[ temp => 'CREATE TEMPORARY TABLE mine (id int); INSERT INTO mine VALUES (1)' ],
	[ write => 'INSERT INTO matrix VALUES (pg_backend_pid())' ],
	[ schema => 'BEGIN; CREATE TABLE matrix_new (id int PRIMARY KEY); ROLLBACK' ],
	[ setval => q(SELECT setval('matrix_sequence', 1)) ],
	[ lock => q(SELECT quorum.try_advisory_xact_lock('matrix')) ],
	[ locks => 'SELECT count(*) FROM quorum.locks' ],
	[ register => q(SELECT quorum.register_get('matrix')) ],
	[ decide => q(COMMIT PREPARED 'absent') ],
	[ listing => 'SELECT count(*) FROM pg_prepared_xacts' ],
	[ appoint => q(SELECT quorum.set_writers('all')) ],
	[ shows => 'SHOW transaction_read_only' ]);

# "waits": for as long as a time-out allows. The last column is what drivers are shown.
# 42P01 means that the server does not have the table yet.
my %EXPECTED = map { my ($state, @cells) = split; $state => "@cells" } grep { /\S/ } split /\n/, <<'END';
state          read  strong temp  write schema setval lock  locks register decide listing appoint shows
serving        ok    ok     ok    ok    ok     ok     ok    ok    ok       42704  ok      ok      rw
plain          ok    55000  ok    ok    ok     ok     55000 ok    55000    42704  ok      55000   rw
awaiting_peers 42P01 42P01  ok    42P01 55000  42P01  55000 55000 55000    08006  55000   55000   ro
log_missing    ok    55000  ok    55000 55000  55000  55000 55000 55000    08006  55000   55000   ro
wiped_log      ok    55000  ok    55000 ok     ok     55000 55000 55000    08006  55000   55000   rw
standby        ok    55000  25006 25006 25006  25006  55000 55000 55000    25006  55000   55000   ro
starting       waits waits  waits waits waits  waits  waits waits waits    waits  waits   waits   ro
removed        ok    25006  ok    25006 ok     25006  25006 55000 25006    08006  55000   25006   ro
fenced         ok    55000  ok    55000 55000  55000  55000 55000 55000    08006  55000   55000   ro
stopped        ok    55000  ok    55000 55000  55000  55000 55000 55000    08006  55000   55000   ro
joining        42P01 42P01  ok    42P01 25006  42P01  55000 55000 55000    08006  55000   55000   ro
witness        42P01 42P01  ok    42P01 25006  42P01  55000 ok    55000    42704  55000   55000   ro
read_only      ok    ok     ok    25006 25006  25006  ok    ok    ok       42704  ok      ok      ro
apply_starting waits waits  ok    waits waits  waits  waits ok    ok       waits  waits   waits   rw
syncing        ok    waits  ok    waits waits  waits  waits ok    ok       waits  waits   waits   rw
cannot_apply   ok    waits  ok    25006 ok     25006  55000 ok    ok       08006  55000   25006   ro
behind         ok    waits  ok    25006 waits  25006  waits ok    ok       waits  waits   waits   ro
founding       42P01 42P01  ok    42P01 ok     42P01  ok    ok    ok       42704  ok      ok      ro
hanging        ok    waits  ok    waits waits  waits  waits ok    ok       waits  waits   waits   ro
minority       ok    waits  ok    waits ok     waits  waits ok    waits    08006  55000   waits   ro
cut_off        ok    waits  ok    waits ok     waits  waits ok    waits    08006  55000   waits   ro
further_writer ok    ok     ok    ok    ok     ok     0A000 0A000 0A000    42704  ok      0A000   rw
further_reader ok    ok     ok    25006 25006  25006  0A000 0A000 0A000    42704  ok      0A000   ro
END

# Where a fault keeps writes from committing, this check of quorum.health has to say so on that server.
my %ALARM = (
	(map { $_ => 'quorum critical' } qw(awaiting_peers log_missing wiped_log removed fenced stopped founding minority cut_off)),
	(map { $_ => 'apply warning' } qw(joining apply_starting syncing)),
	cannot_apply => 'apply critical',
	behind => 'lag critical',
	hanging => 'contact critical');

# The shortest of the time-outs that a wrong wait would run into is twice as long.
my $ANSWER_S = 15;
my $WAIT_S = 0.5;

sub outcome
{
	my ($name, $result) = @_;

	return 'waits' if !defined $result;
	return $result->{state} || ($name ne 'shows' ? 'ok' : $result->{rows} eq 'on' ? 'ro' : 'rw');
}

sub check_alarm
{
	my ($node, $state) = @_;
	my $alarms = q(SELECT check_name || ' ' || state FROM quorum.health
		WHERE state <> 'ok' AND coalesce(node_name = current_setting('quorum.node_name'), true));
	my $wanted = qr/^$ALARM{$state}$/m;
	my $got;

	QuorumCluster::poll(sub { ($got = $node->safe_psql($QuorumCluster::DB, $alarms)) =~ $wanted });
	return like($got, $wanted, "$state: health says so");
}

sub check
{
	my ($node, $state) = @_;
	my @expected = split ' ', $EXPECTED{$state} // die "no row for state $state";
	my @sessions = PlainSession->several($node, scalar @OPERATIONS);
	my @pids = map { $_->must('SELECT pg_backend_pid()') } @sessions;
	my @all = 0 .. $#OPERATIONS;
	my @got;

	$sessions[$_]->must($OPERATIONS[$_][2]) for grep { $OPERATIONS[$_][2] } @all;
	$sessions[$_]->post($OPERATIONS[$_][1]) for @all;

	# Those that are to wait are looked at first, since their time-outs may be short.
	my $begun = QuorumCluster::now();
	for my $i ((grep { $expected[$_] eq 'waits' } @all), grep { $expected[$_] ne 'waits' } @all)
	{
		my $left = $begun + ($expected[$i] eq 'waits' ? $WAIT_S : $ANSWER_S) - QuorumCluster::now();

		$got[$i] = outcome($OPERATIONS[$i][0], $sessions[$i]->result($left > 0 ? $left : 0));
	}
	kill 'TERM', @pids[ grep { $got[$_] eq 'waits' } @all ];
	is(join(', ', map { "$OPERATIONS[$_][0] $got[$_]" } @all),
		join(', ', map { "$OPERATIONS[$_][0] $expected[$_]" } @all), "$state: each kind of operation");
	check_alarm($node, $state) if $ALARM{$state};
	return;
}

1;
