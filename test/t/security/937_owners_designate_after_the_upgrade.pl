# An owner can add a table once all members have this version. A witness need not confirm that.
#
# Set-up: no add_database(), since add_table() is the subject.
# Set-up: quorum.member_kind, for the witness.
use strict;
use warnings;

use Defaults;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new;
my ($n1, $n2, $witness) = $c->nodes;
my $db = 'postgres';

$witness->append_conf('postgresql.conf', "quorum.member_kind = witness\n");
$c->found(add_database => 0, version => QuorumCluster::last_release());
$c->ddl(q(CREATE ROLE alice; GRANT CREATE ON SCHEMA public TO alice; SET ROLE alice;
	CREATE TABLE job (name text, token bigint); INSERT INTO job VALUES ('j', 1)));
$c->fails_with($n1, q(SET ROLE alice; SELECT quorum.add_table('job')), '0A000',
	qr/requires version/, 'members of the last release could not confirm it');

$_->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE') for $c->nodes;
$c->wait_until('the version rises', sub {
	$c->ask($n1, q(SELECT quorum.cluster_version() = current_setting('quorum.version'))) eq 't';
});
is(($c->try_sql($n1, q(SET ROLE alice; SELECT quorum.add_table('job');
		SELECT quorum.fence_table('job', 'name', 'token'))))[2],
	'', 'after the update an owner adds and fences its table');
$c->comes_to_be($n2, 'TABLE job', 'j|1', 'the other member has the rows');

# This is how the random tests add a table as its owner.
$c->ddl('CREATE TABLE parted (id serial) PARTITION BY LIST (id);
	CREATE TABLE part PARTITION OF parted DEFAULT; INSERT INTO parted DEFAULT VALUES');
Defaults::add_as_owner($c, 'parted');
$c->comes_to_be($n2, 'TABLE parted', 1, 'also those of a partitioned table');

done_testing();
