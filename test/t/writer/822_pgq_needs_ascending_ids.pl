# PgQ is allowed with one writer, and then keeps the cluster from changes after which transaction
# ids would not ascend. Only its name matters here; test/long/clients/pgq/events.pl runs the real
# one.
#
# Set-up: replicate_ddl = off, to give another extension that name.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1)->found;
my $node = $c->node(1);
my $CHECK = q(SELECT quorum._check_extension('pgq'));
my $NAMED = q(SELECT count(*) FROM quorum.check_database() WHERE object = 'extension pgq'
	AND severity = 'error');

sub call_it { $c->only_on($node, "UPDATE pg_extension SET extname = '$_[1]'
	WHERE extname = '$_[0]'"); }

$c->fails_with($node, 'CREATE EXTENSION pgq', '0A000', qr/HINT.*set_writers/,
	'it is refused while all members write');
$c->ddl('CREATE EXTENSION tcn');
call_it('tcn', 'pgq');
is($c->ask($node, $NAMED), 1, 'and check_database() names it');

$c->ddl(q(SELECT quorum.set_writers('one')));
is(($c->try_sql($node, $CHECK))[2], '', 'one writer allows it');
is($c->ask($node, $NAMED), 0, 'and check_database() agrees');
$c->fails_with($node, q(SELECT quorum.set_writers('all')), '0A000',
	qr/while extension "pgq" is installed.*HINT/s,
	'then all members cannot write');
call_it('pgq', 'tcn');
is(($c->try_sql($node, q(SELECT quorum.set_writers('all'))))[2], '', 'until it is gone');

done_testing();
