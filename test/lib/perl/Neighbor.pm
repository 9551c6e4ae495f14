# Neighbor - the functions of test/lib/tools/neighbor.c, which write as other extensions do.
#
#	my $c = QuorumCluster->new(conf => $Neighbor::CONF);
#	$c->found->ddl($Neighbor::FUNCTIONS);
package Neighbor;

use strict;
use warnings;

our $CONF = "dynamic_library_path = '\$libdir:$ENV{PGQ_TEST_DIR}'\n";

our $FUNCTIONS = q(
	CREATE FUNCTION c_insert(regclass, int, text) RETURNS void AS 'neighbor', 'neighbor_insert' LANGUAGE c;
	CREATE FUNCTION c_update(regclass, int, int, text) RETURNS void AS 'neighbor', 'neighbor_change' LANGUAGE c;
	CREATE FUNCTION c_delete(regclass, int, int DEFAULT NULL) RETURNS void AS 'neighbor', 'neighbor_change' LANGUAGE c;
	CREATE FUNCTION c_truncate(regclass) RETURNS void AS 'neighbor', 'neighbor_truncate' LANGUAGE c;
	CREATE FUNCTION c_create_table(text) RETURNS regclass AS 'neighbor', 'neighbor_create_table' LANGUAGE c;
	CREATE FUNCTION c_in_worker(text) RETURNS void AS 'neighbor', 'neighbor_in_worker' LANGUAGE c;
	CREATE FUNCTION c_break_channel() RETURNS void AS 'neighbor', 'neighbor_break_channel' LANGUAGE c;
	CREATE FUNCTION c_trigger() RETURNS trigger AS 'neighbor', 'neighbor_trigger' LANGUAGE c;
	CREATE FUNCTION c_invalidations(regclass) RETURNS int AS 'neighbor', 'neighbor_invalidations' LANGUAGE c;
	CREATE FUNCTION c_nextval(regclass) RETURNS bigint AS 'nextval_oid' LANGUAGE internal;
	CREATE FUNCTION c_setval(regclass, bigint) RETURNS bigint AS 'setval_oid' LANGUAGE internal;
	CREATE FUNCTION c_setval(regclass, bigint, boolean) RETURNS bigint AS 'setval3_oid' LANGUAGE internal;
);

1;
