# FaultWatermark - a workload of FaultRun: consumers poll for new rows by quorum.hlc_watermark().
#
# Writers on all members commit stamped rows some time after stamping them: plainly, after a lost
# conflict, and as prepared transactions. Each member has a consumer, and one more moves between
# them. Every consumer must get every row exactly once.
#
# With FAULT_LIE, consumers take quorum.hlc_now() for the watermark, and must miss rows. With
# FAULT_WRITERS=one, the cluster has one writer during the run.
package FaultWatermark;

use strict;
use warnings;

use PlainQuery;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Time::HiRes qw(usleep);

my $DB = $QuorumCluster::DB;
my $EPOCH = '2000-01-01T00:00:00Z/0@0';
my $FINISH_PREPARED = q(SELECT format('COMMIT PREPARED %L', gid) FROM pg_prepared_xacts WHERE gid ^@ 'stamped');

my $WRITER = qq(
	BEGIN; INSERT INTO fault_event DEFAULT VALUES; SELECT pg_sleep(random() * 0.3); COMMIT;
	INSERT INTO fault_event SELECT FROM generate_series(1, 3);
	DO \$\$ BEGIN INSERT INTO fault_event DEFAULT VALUES; UPDATE fault_hot SET n = n + 1; PERFORM pg_sleep(0.02); END \$\$;
	SELECT 'stamped ' || gen_random_uuid() AS gid \\gset
	BEGIN; INSERT INTO fault_event DEFAULT VALUES; PREPARE TRANSACTION :'gid';
	SELECT pg_sleep(random() * 0.3);
	$FINISH_PREPARED \\gexec
);

# Test files that run side by side share the folder. Consumers are children of this process.
my $RUN = $$;

sub has_one_writer { return ($ENV{FAULT_WRITERS} // '') eq 'one'; }
sub journal_of { return "$PostgreSQL::Test::Utils::tmp_check/consumer-$RUN-$_[0]"; }
sub consumers { return 'roaming', map { $_->name } @_; }

# The new watermark and the ids of the rows since the last one; nothing after an error.
# Only a consumer that changes its member can meet an earlier watermark, and has to keep the later one.
sub poll_once
{
	my ($node, $last, $is_roaming) = @_;
	my $now = $ENV{FAULT_LIE} ? 'quorum.hlc_now()' : 'quorum.hlc_watermark()';
	my $next = $is_roaming ? "greatest($now, '$last')" : $now;
	my $rows = "SELECT id FROM fault_event WHERE stamp > '$last' AND stamp <= $now";
	my @ways = ("SELECT $next, array_to_string(ARRAY($rows), E'\\n')",
		map { "BEGIN ISOLATION LEVEL $_; SELECT $next; SELECT pg_sleep(0.05); $rows; COMMIT" } 'REPEATABLE READ', 'SERIALIZABLE READ ONLY');

	my ($status, $out) = PlainQuery::run($node, $DB, $ways[ rand @ways ], 2);
	return $status == 0 ? grep { length } split /[|\n]/, $out : ();
}

sub consumer
{
	my ($name, @nodes) = @_;
	my @own = grep { $name eq 'roaming' || $name eq $_->name } @nodes;
	my $last = $EPOCH;

	unlink journal_of($name);
	append_to_file(journal_of($name), "$last\n");
	return sub {
		my @polled = poll_once($own[ rand @own ], $last, $name eq 'roaming');

		append_to_file(journal_of($name), "@polled\n") if @polled;
		$last = $polled[0] // $last;
		usleep(100_000);
	};
}

sub judge
{
	my ($c, @nodes) = @_;
	my %stamp_of = map { split /\|/ } split /\n/, $nodes[0]->safe_psql($DB, 'SELECT id, stamp FROM fault_event');
	my $end = $nodes[0]->safe_psql($DB, 'SELECT quorum.hlc_now()');
	my @wrong = %stamp_of ? () : 'nothing was written';

	for my $name (consumers(@nodes))
	{
		my @polls = map { [split] } split /\n/, slurp_file(journal_of($name));
		my ($node) = grep { $name eq 'roaming' || $name eq $_->name } @nodes;
		my (@rest, %times);

		$c->wait_until('the watermark has passed all rows', sub {
			($ENV{FAULT_LIE} || $c->ask($node, "SELECT quorum.hlc_watermark() > '$end'") eq 't')
			  && (@rest = poll_once($node, $polls[-1][0], $name eq 'roaming'));
		});
		$times{$_}++ for map { @$_[ 1 .. $#$_ ] } @polls, \@rest;
		push @wrong, map { "consumer $name got the row of $stamp_of{$_} " . ($times{$_} // 0) . ' times' }
		  grep { ($times{$_} // 0) != 1 } sort keys %stamp_of;
		push @wrong, map { "consumer $name got row $_, which does not exist" } grep { !$stamp_of{$_} } sort keys %times;
	}
	return @wrong;
}

sub workload
{
	return {
		begin => sub {
			$_[0]->ddl(q(
				CREATE TABLE fault_event (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), stamp quorum.hlc NOT NULL DEFAULT quorum.hlc_now());
				CREATE INDEX ON fault_event (stamp);
				CREATE TABLE fault_hot AS SELECT 0 AS n));
		},
		again => sub { $_[0]->ddl('DELETE FROM fault_event') },
		client => $WRITER,
		sessions => sub {
			my ($c, @nodes) = @_;

			$c->ddl(q(SELECT quorum.set_writers('one'))) if has_one_writer();
			return map { consumer($_, @nodes) } consumers(@nodes);
		},
		is_going => sub { $_[0]->ask($_[0]->node(1), 'SELECT count(*) FROM fault_event') },
		gather => sub {
			my ($c, @nodes) = @_;

			$c->writer->safe_psql($DB, q(SELECT quorum.set_writers('all'))) if has_one_writer();
			$c->wait_until('no transaction is prepared', sub {
				$c->ask($nodes[0], "$FINISH_PREPARED \\gexec");
				return $c->ask($nodes[0], "SELECT count(*) FROM ($FINISH_PREPARED) p") eq '0';
			});
			$c->settle;
		},
		ended => "SELECT NOT EXISTS ($FINISH_PREPARED)",
		judge => \&judge,

		# A member is only cut off after some seconds.
		faults => [qw(all pause-raft pause-raft absence absence absence clock-far tablesync)],
		altered => 'fault_event',
		tables => [qw(fault_event fault_hot)],
	};
}

1;
