# Containers form a cluster by quorum.peers that replicates all databases, with those of the init scripts.
use strict;
use warnings;

use Containers;
use PostgreSQL::Test::Utils;
use Test::More;

my $ROWS = q(SELECT string_agg(name, ' ' ORDER BY id) FROM item);
my $TABLE = q(CREATE TABLE item (id serial PRIMARY KEY, name text); INSERT INTO item (name) VALUES ('script'););

# Each script runs in POSTGRES_DB, which is a further database here.
append_to_file(script('1.sql'), "$TABLE CREATE DATABASE second;\n\\connect second\n$TABLE");
start($_, 'quorum.database=home') for 0 .. 2;
{
	local $database = 'home';
	comes_to_be($_, 'SELECT databases, writer IS NOT NULL, (SELECT count(*) FROM quorum.members WHERE is_voter AND reachable) FROM quorum.status',
		'all|t|3', "member $_ takes part") for 0 .. 2;
}
unlike(slurp_file(Containers::log_of(0)), qr/is not replicated/, 'the entry point does not warn of POSTGRES_DB');
for my $name ($database, 'second')
{
	local $database = $name;
	is(sql(0, q(INSERT INTO item (name) VALUES ('client'))), '', "database $name takes writes");
	comes_to_be($_, $ROWS, 'script client', "and member $_ has its rows") for 1, 2;
}

done_testing();
