# quorum.xact_status() long after: for transactions whose entries have left the log and
# everybody's memory, on every server, also after restarts, on one that has no
# status log of its own; and not beyond quorum.xact_status_retention. The log is kept
# while the status log cannot be written.
#
# Set-up: quorum.max_log_size, so that entries leave the log.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => q(
quorum.max_log_size = '16MB'
));
my $made = 0;

$c->ready_made;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, filler text)');

# That many transactions of 8 kB, one in 50 rolled back; some of the ids:
# ({ id => committed or aborted }).
sub transactions
{
	my ($node, $n) = @_;
	my %ids;
	my (undef, $out, $err) = $node->psql($db, sprintf(q(
		CREATE TEMP TABLE ids (id text, what text);
		DO $$ DECLARE id text; BEGIN
			FOR i IN %d .. %d LOOP
				INSERT INTO t VALUES (i, repeat('0123456789', 800));
				IF i %% 50 = 0 THEN
					id := quorum.current_xact_id();
					ROLLBACK;
					INSERT INTO ids VALUES (id, 'aborted');
				ELSIF i %% 50 = 1 THEN
					INSERT INTO ids VALUES (quorum.current_xact_id(), 'committed');
				END IF;
				COMMIT;
			END LOOP;
		END $$;
		SELECT id || ' ' || what FROM ids), $made + 1, $made + $n), timeout => 120, timed_out => \my $late);

	diag($err) if $err;
	$made += $n;
	$ids{$1} = $2 while $out =~ /^(\S+) (\w+)$/mg;
	return \%ids;
}

# Segments of the log, oldest first.
sub segments
{
	my ($node) = @_;
	my $dir = $node->data_dir . '/pg_quorum/log';

	opendir my $handle, $dir or die "$dir: $!";
	return sort grep { /^log-/ } readdir $handle;
}

sub unexpired_rows
{
	my ($node) = @_;

	return $node->safe_psql($db, 'SELECT count(counters) FROM quorum.xact_status_log');
}

my %hidden;

sub hide_status_log
{
	$hidden{ $_->name } = $_->safe_psql($db,
		'SET allow_system_table_mods = on; WITH gone AS (DELETE FROM quorum.xact_status_log
			RETURNING *) SELECT array_agg(gone) FROM gone') for @_;
}

sub restore_status_log
{
	$_->safe_psql($db,
		sprintf q(SET allow_system_table_mods = on; INSERT INTO quorum.xact_status_log )
		  . q(SELECT * FROM unnest('%s'::quorum.xact_status_log[])),
		$hidden{ $_->name }) for @_;
}

# What a server says of these ids: how many it gets wrong. The second one: with
# what it must say of all that were committed; of the others it may say so, too.
sub wrong
{
	my ($node, $expected, $of_committed) = @_;
	my @ids = sort keys %$expected;
	my $sql = join ";\n", map { "SELECT '$_ ' || quorum.xact_status('$_')" } @ids;
	my (undef, $out, $err) = $node->psql($db, $sql, timeout => 90, timed_out => \my $late);
	my %said = map { split / / } split /\n/, $out // '';
	my $fits = sub {
		my ($what, $said) = @_;

		return $said eq $what unless $of_committed;
		return $said eq $of_committed || ($what eq 'aborted' && $said eq $what);
	};
	my @wrong = grep { !$fits->($expected->{$_}, $said{$_} // 'nothing') } @ids;

	diag($node->name . ": $_ is $expected->{$_}, said " . ($said{$_} // 'nothing')) for @wrong > 5 ? @wrong[ 0 .. 4 ] : @wrong;
	diag($err) if $err;
	return scalar @wrong;
}

my @oldest = map { (segments($_))[0] } $c->nodes;
my $ids = transactions($c->node(1), 1500);
my $more = transactions($c->node(2), 1500);

$ids = { %$ids, %$more };
is(scalar keys %$ids, 120, 'ids of 3000 transactions, some of them rolled back');

# Enough for the log to let the first of them go, everywhere
my $rounds = 0;
my $gone = sub {
	return !grep { my $old = $oldest[ $_ - 1 ]; grep { $_ eq $old } segments($c->node($_)) } 1 .. 3;
};
transactions($c->node(3), 1000) while !$gone->() && $rounds++ < 6;
ok($c->wait_until('the beginning of the log is gone on all members', $gone), 'the log was cut');
is(wrong($_, $ids), 0, 'statuses asked on ' . $_->name) for $c->nodes;

# Nobody remembers: only the log's end and the status logs are left
$c->kill9($c->nodes);
$c->restart($c->nodes);
$c->wait_for_leader;
$c->settle;
is((grep { unexpired_rows($_) } $c->nodes), 3, 'all members have status logs');
is(wrong($_, $ids), 0, 'after a restart of all, asked on ' . $_->name) for $c->nodes;

# A member without history asks the others
my $bare = $c->node(3);
hide_status_log($bare);
is(wrong($bare, $ids), 0, 'a member that has no status log of its own asks another');

# One that joins now gets the history with its table sync, from any source
restore_status_log($bare);
my $new = $c->add_node;
$c->restart($new);
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($new);
$c->settle;
is($new->safe_psql($db, q(SELECT range_agg(entries) @> (SELECT int8range(1, entry, '[]') FROM quorum.join_progress)
	FROM quorum.xact_status_log)), 't', 'a new member gets the status log up to the entry of its table sync');
hide_status_log(map { $c->node($_) } 1 .. 3);
is(wrong($new, $ids), 0, 'and needs no other');
restore_status_log(map { $c->node($_) } 1 .. 3);
$c->node(1)->safe_psql($db, "SELECT quorum.remove_member('" . $new->name . "')");
$new->stop;
pop @{ $c->{nodes} };

# Without a quorum what was committed is still known
my $some = { map { $_ => $ids->{$_} } (grep { $ids->{$_} eq 'committed' } sort keys %$ids)[ 0 .. 4 ] };
$c->node(2)->stop('immediate');
$bare->stop('immediate');
is(wrong($c->node(1), $some), 0, 'committed ones are known without a quorum');
$c->node(2)->start;

# While the status log cannot be written the log is kept
$bare->start;
my $blocker = $bare->background_psql($db);
$blocker->query_safe('BEGIN; PREPARE any_role AS DELETE FROM quorum.xact_status_log; SAVEPOINT s; LOCK quorum.xact_status_log IN SHARE MODE;');
my $first = (segments($bare))[-1];
$c->wait_for_leader;
transactions($c->node(1), 4000);
$c->settle;
ok($c->log_matches($bare, qr/could not write the transaction status log.*DETAIL:\s+The Raft log is not truncated/s),
	'a status log that cannot be written is said');
ok((grep { $_ eq $first } segments($bare)), 'and keeps the log');
$blocker->query_safe('ROLLBACK TO s');
ok($c->wait_until('the log is cut', sub { !grep { $_ eq $first } segments($bare) }), 'until only a lock is left that any role can take');
$blocker->quit;
is(wrong($bare, $ids), 0, 'with nothing lost');

# Keys and statuses end with the retention, on all members
$c->node(1)->safe_psql($db, q(SET quorum.idempotency_key = 'k1'; INSERT INTO t VALUES (-1, '')));
$c->settle;
is($c->node(2)->psql($db, q(SET quorum.idempotency_key = 'k1'; DELETE FROM t WHERE id = -1)), 0, 'a key');
$c->settle;
is($c->node(1)->safe_psql($db, 'SELECT count(*) FROM t WHERE id = -1'), '1', 'is kept');
for my $node ($c->nodes)
{
	$node->append_conf('postgresql.conf', "quorum.xact_status_retention = '1s'\n");
	$node->reload;
}
$c->wait_until('the key is gone', sub { $c->ask($_, 'SELECT count(*) FROM quorum.idempotency') eq '0' }) for $c->nodes;
$c->wait_until('status logs are empty', sub { !unexpired_rows($_) }) for $c->nodes;
is($c->node(2)->safe_psql($db, q(SET quorum.idempotency_key = 'k1'; DELETE FROM t WHERE id = -1;
	SELECT quorum.transaction_was_duplicate())), 'f', 'a key that is past its retention can be used again');
$c->settle;
is($c->node(1)->safe_psql($db, 'SELECT count(*) FROM t WHERE id = -1'), '0', 'by a transaction that counts');
$c->kill9($c->nodes);
$c->restart($c->nodes);
$c->wait_for_leader;
is(wrong($_, $ids, 'unknown'), 0, 'statuses past their retention are not known any more, on ' . $_->name) for $c->nodes;
my $fresh = transactions($c->node(2), 100);
$c->settle;
is(wrong($_, $fresh), 0, 'new ones are, on ' . $_->name) for $c->nodes;
$c->tables_equal([ 'quorum.idempotency', '(SELECT id FROM t)' ], 'tables equal');
done_testing();
