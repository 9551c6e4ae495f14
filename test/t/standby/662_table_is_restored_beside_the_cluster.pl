# The recipes of doc/operating/backup.md bring back deleted rows and a dropped table while the
# cluster keeps running. The test runs the page's own commands.
use strict;
use warnings;

use IPC::Run ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($one, $two, $three) = $c->nodes;
my ($section) = slurp_file("$ENV{PGQ_TEST_DIR}/../doc/operating/backup.md") =~
  /^## Rows or a table were deleted by mistake$(.*?)^## /ms;
my ($start_copy, $restore_rows, $restore_table) = $section =~ /^```sh\n(.*?)^```/msg;
my $copy = PostgreSQL::Test::Cluster->new('rescue');
my $ROWS = q(SELECT string_agg(id || item || amount, ' ' ORDER BY id) FROM stock);
my $before_mistake;

# Runs a block of the page, with this test's names in place of the page's.
sub run_block
{
	my ($block) = @_;
	my %here = (
		'/srv/rescue' => $copy->data_dir,
		'5499' => $copy->port,
		'2026-12-17 14:03:00+01' => $before_mistake,
		'host=berlin,madrid,warsaw' => 'port=' . join(',', map { $_->port } $c->nodes)
		  . ' host=' . join(',', map { $_->host } $c->nodes),
		'shop' => $db);
	my $names = join '|', map { quotemeta } keys %here;
	my $output;

	local $ENV{PGHOST} = $copy->host;
	IPC::Run::run([ 'env', '-C', $copy->basedir, 'timeout',
		$PostgreSQL::Test::Utils::timeout_default,
			'bash', '-ec', $block =~ s/($names)/$here{$1}/gr ], '>&', \$output) and return 1;
	diag $output;
	return 0;
}

sub rows_everywhere
{
	$c->settle;
	return [ map { $_->safe_psql($db, $ROWS) } $c->nodes ];
}

$three->enable_archiving;
$c->found;
$one->safe_psql($db, q(SELECT quorum.set_writers('one')));
my $writer;
$c->wait_until('there is a writer',
	sub { ($writer) = grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->nodes });
$writer->safe_psql($db, q(
	CREATE TABLE stock (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, item text, amount int,
		changed quorum.hlc DEFAULT quorum.hlc_now());
	INSERT INTO stock (item, amount) VALUES ('tea', 1)));
$c->settle;
$three->backup('base');
$writer->safe_psql($db, q(INSERT INTO stock (item, amount) VALUES ('rice', 2), ('salt', 3)));

# The sleeps keep the commits further from that time than the precision of "pg_quorum recover".
$before_mistake =
  $writer->safe_psql($db, 'SELECT pg_sleep(0.03); SELECT now(); SELECT pg_sleep(0.03)') =~ s/\n//gr;
$writer->safe_psql($db, q(DELETE FROM stock WHERE item <> 'salt'; UPDATE stock SET amount = 30));
$c->settle;
my $last = $three->safe_psql($db, 'SELECT pg_walfile_name(pg_switch_wal())');
$c->wait_until('the WAL is archived',
	sub { $c->ask($three, "SELECT last_archived_wal >= '$last' FROM pg_stat_archiver") eq 't' });

# The copy has its member's name, address, secret and archive_command.
$copy->init_from_backup($three, 'base', has_restoring => 1, standby => 0);
my @archived = glob $three->archive_dir . '/*.history';
ok(run_block($start_copy), 'the copy recovers');
$copy->_update_pid(1);

ok(run_block($restore_rows), 'the recipe for rows runs');
is_deeply(rows_everywhere(), [ ('1tea1 2rice2 3salt30') x 3 ],
	'all members have the deleted rows again, and the later change');

$writer->safe_psql($db, 'DROP TABLE stock');
ok(run_block($restore_table), 'the recipe for a table runs');
$writer->safe_psql($db, q(UPDATE stock SET amount = 20 WHERE item = 'rice'));
is_deeply(rows_everywhere(), [ ('1tea1 2rice20 3salt3') x 3 ],
	'the dropped table is back, and is replicated');
ok($writer->safe_psql($db, q(INSERT INTO stock (item) VALUES ('oil') RETURNING id)) > 3,
	'its ids go on');

is_deeply([ glob $three->archive_dir . '/*.history' ], \@archived,
	"the copy has left its member's archive alone");
is($c->ask($writer, 'SELECT quorum.is_writer()'), 't', 'the writer has stayed');
$copy->stop;

done_testing();
