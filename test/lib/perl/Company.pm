# Company - a realistic database (company.sql) and its application, for the
# tests that take it through joins, failures and upgrades.
package Company;

use strict;
use warnings;

use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# An order takes about 1 kB.
sub create
{
	my ($node, $megabytes) = @_;

	$node->safe_psql($QuorumCluster::DB, slurp_file(dirname(__FILE__) . '/company.sql'),
		extra_params => [ '-v', 'orders=' . 1000 * $megabytes ]);
}

# The application runs on this server: its role and settings, row-level
# security, sequences, views, and the audit trigger.
sub works_on
{
	my ($c, $node, $when) = @_;
	my ($state, $out, $err);

	QuorumCluster::poll(sub {
		($state, $out, $err) = $c->try_sql($node, q(
			BEGIN;
			INSERT INTO sales.orders (customer, net) VALUES (2, 100) RETURNING id \gset
			INSERT INTO sales.invoice (order_id, day) VALUES (:id, '2026-06-01');
			SELECT (SELECT count(*) FROM sales.customer), (TABLE sales.buyers), net, current_setting('timezone')
			FROM sales.open_orders WHERE id = :id;
			UPDATE sales.orders SET state = 'paid' WHERE id = :id;
			COMMIT;), extra_params => [ '-U', 'clerk' ]);
		return $state ne '40001';
	});
	is("$out$state", '50|100|100.00|Europe/Berlin', "$when: the application works on " . $node->name) or diag($err);
}

# ... on every live member, and they have the same rows afterwards.
sub works_everywhere
{
	my ($c, $when) = @_;
	my @nodes = $c->alive;

	works_on($c, $_, $when) for @nodes;
	$c->settle;
	my @tables = split /\n/, $nodes[0]->safe_psql($QuorumCluster::DB,
		q(SELECT rel FROM quorum.tables WHERE schema_name IN ('hr', 'sales', 'audit')));
	is(scalar @tables, 10, "$when: all tables are replicated");
	$c->tables_equal(\@tables, "$when: the members have the same rows");
	is($nodes[-1]->safe_psql($QuorumCluster::DB, 'SELECT count(DISTINCT node_name) FILTER (WHERE same), bool_and(same) FROM quorum.verify()'),
		@nodes . '|t', "$when: quorum.verify agrees");
}

1;
