# The HTTP routes need no login, so they show nothing that a user has named or written.
#
# Set-up: quorum.http_address, which is the subject.
# Set-up: quorum.prepared_warning_age, so that a prepared transaction is reported at once.
# Set-up: max_prepared_transactions, so that a transaction can be prepared.
use strict;
use warnings;

use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 1, conf => "quorum.http_address = '127.0.0.1:$port'\n"
	  . "max_prepared_transactions = 5\nquorum.prepared_warning_age = '1s'\n")->found;
my $node = $c->node(1);

$c->ddl('CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE planted_role;
	SET allow_system_table_mods = on; GRANT CREATE ON SCHEMA quorum TO planted_role');
$node->safe_psql($QuorumCluster::DB,
	q(BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'planted_gid'));
$c->comes_to_be($node, q(SELECT count(*) FROM quorum.health
	WHERE check_name IN ('prepared', 'privileges') AND detail ~ 'planted'), 2,
	'quorum.health has the names');

for my $path ('/health', '/cluster', '/metrics')
{
	my $body = $c->wait_until("$path answers", sub {
		my $answer = HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://127.0.0.1:$port$path");

		return $answer->{content} =~ /"prepared"/ && $answer->{content};
	});

	unlike($body, qr/planted/, "$path reports the check without them");
}
done_testing();
