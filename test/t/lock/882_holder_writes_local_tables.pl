# The log does not have changes of asynchronous, ordinary and unlogged tables. So their COMMIT has
# a definite outcome, also under a lock or a fence, and no status claims what it cannot know.
#
# Set-up: quorum.writers = all, so that every member writes unlogged tables.
# Set-up: quorum.lease_timeout, so that the safe time outlasts the test.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, defaults => 1,
	conf => "quorum.writers = all\nquorum.lease_timeout = '10min'\n")->found;
my @TABLES = qw(merged own unlogged);

$c->ddl(q(CREATE TABLE synchronous (what text);
	CREATE TABLE own (what text);
	SELECT quorum.remove_table('own');
	CREATE TABLE merged (what text PRIMARY KEY);
	SELECT quorum.add_table('merged', asynchronous => true);
	CREATE UNLOGGED TABLE unlogged (what text)));

my $here = $c->wait_for_leader;
my ($other) = $c->others($here);
my $watcher = PlainSession->new($here);

sub rows { return $watcher->must("SELECT count(*) FROM $_[0] WHERE what = '$_[1]'"); }

# --- a transaction's id ---

for my $table (@TABLES)
{
	my $id =
	  $watcher->must("BEGIN; INSERT INTO $table VALUES ('id'); SELECT quorum.current_xact_id()");

	is(join(' ', $watcher->run('COMMIT')->{state}, rows($table, 'id'),
			$watcher->must("SELECT quorum.xact_status('$id')")),
		'0A000 0 aborted', "no id stands for a change of table $table");
	is($watcher->must("BEGIN; INSERT INTO $table VALUES ('no id');
			SELECT quorum.current_xact_id_if_assigned() IS NULL; COMMIT"),
		't', 'current_xact_id_if_assigned() gives none');
}
is($watcher->run(q(BEGIN; SET LOCAL quorum.mixed_transactions = allow;
	INSERT INTO own VALUES ('allowed');
	SELECT quorum.current_xact_id(); COMMIT))->{state}, '',
	'unless quorum.mixed_transactions allows it');

# --- a session that fails after its entry is decided ---

my $failing = PlainSession->new($here, '-c quorum.debug_fail_decided=on');
$failing->must('SELECT quorum.advisory_lock(0)');
my $result = $failing->run(q(INSERT INTO merged VALUES ('failed')));
is(join(' ', $result->{state}, rows('merged', 'failed'),
		$failing->must('SELECT quorum.last_xact_id() IS NULL')),
	'XX000 0 t', 'an error after the check of the lock is a plain rollback');

# --- the majority goes away, and the member has yet to notice ---

# Each case has a name, what its session does first, the table, and the SQLSTATE of its COMMIT.
my @cases = (
	(map { [ "lock on $_", 'SELECT quorum.advisory_lock(KEY)', $_, '' ] } @TABLES),
	[ "PostgreSQL's lock", 'SELECT pg_advisory_xact_lock(KEY)', 'merged', '' ],
	[ 'election', q(SELECT quorum.election_campaign('KEY')), 'merged', '' ],
	[ 'notification', 'NOTIFY news', 'own', '' ],
	(map { [ "fence on $_", 'SELECT quorum.check_fence(KEY, quorum.advisory_xact_lock(KEY))', $_,
		'55000' ] } @TABLES),
	[ 'lease', q(SELECT quorum.advisory_lock(KEY, quorum.lease_open('1 h'))), 'merged', '55000' ]);
my @sessions = PlainSession->several($here, scalar @cases);

for my $i (0 .. $#cases)
{
	my ($name, $first, $table) = @{ $cases[$i] };

	$sessions[$i]->must('BEGIN; ' . $first =~ s/KEY/$i + 1/ger);
	$sessions[$i]->must("INSERT INTO $table VALUES (\$\$$name\$\$);
		SET quorum.commit_timeout = '1s'");
}
$c->wait_until('the locks are safe',
	sub { $sessions[0]->must(q(SELECT quorum.lock_safe_time() > '5min')) eq 't' });
$c->pause($other);
$_->post('COMMIT') for @sessions;
my @results = map { eval { $_->result($QuorumCluster::PATIENCE_S) } // { state => 'closed' } }
  @sessions;
$c->resume($other);
$c->wait_for_leader;
$c->merged;
for my $i (0 .. $#cases)
{
	my ($name, undef, $table, $state) = @{ $cases[$i] };

	is("$results[$i]{state}|" . rows($table, $name =~ s/'/''/r), "$state|" . ($state ? 0 : 1),
		"$name: " . ($state ? 'refused' : 'committed'));
}
is($sessions[6]->must('SELECT quorum.last_xact_id() IS NULL'), 't',
	'a refused transaction leaves no id whose entry could commit later');
$c->tables_equal('merged', 'the asynchronous changes reach the other member');

done_testing();
