# Version 1.1 of the image read neither POSTGRES_USER nor POSTGRES_DB: its role and its database
# were postgres. What relied on that keeps working, also where one member gets a new volume.
use strict;
use warnings;

use Containers;
use File::Path qw(rmtree);
use Test::More;

($role, $database) = qw(postgres postgres);
@ENV{qw(POSTGRES_DB POSTGRES_PASSWORD POSTGRES_INITDB_ARGS)} = ('postgres', 'open sesame', "--no-sync --waldir=$dir/wal;(0)");
start(0);
$ENV{POSTGRES_INITDB_ARGS} = '--no-sync';
start($_) for 1, 2;

my $voters = 'SELECT count(*) FROM quorum.members WHERE is_voter AND reachable';
comes_to_be($_, "$SUPERUSERS AND ($voters) = 3", 'owner postgres', "without scripts, role postgres logs in on member $_") for 0 .. 2;
ok(-d "$dir/wal;(0)", 'options of initdb without quotes are taken as they are');
{
	local $role = 'owner';
	is(sql(0, 'CREATE TABLE t AS SELECT 7'), '', 'and so does the role of POSTGRES_USER');
}

stop(1);
{
	local $ENV{POSTGRES_PASSWORD_FILE} = "$dir/gone";
	start(1);
}
comes_to_be(1, 'TABLE t', 7, 'an existing volume does not need the file of the password');
stop($_) for 0 .. 2;

# --- a cluster as version 1.1 made it, whatever the variables were ---

rmtree([ map { "$dir/$_" } 0 .. 2 ]);
{
	delete local @ENV{qw(POSTGRES_USER POSTGRES_DB)};
	start($_, 'quorum.writers=all') for 0 .. 2;
}
comes_to_be($_, $voters, 3, "without those variables, member $_ has role and database postgres") for 0 .. 2;
is(sql(0, 'CREATE TABLE t AS SELECT 7; CREATE ROLE owner LOGIN'), '', 'it gets an ordinary role of the name in POSTGRES_USER');

stop(1);
rmtree("$dir/1");
@ENV{qw(POSTGRES_DB POSTGRES_INITDB_WALDIR)} = ('other', "$dir/wal_1");
start(1);
comes_to_be(1, "SELECT ($voters), * FROM t", '3|7', 'a new volume joins it, whatever POSTGRES_USER and POSTGRES_DB say');
is(sql(1, 'SELECT writers, databases FROM quorum.status'), 'all|home',
	'it takes the mode of the cluster, and not the default');
is(sql(1, $SUPERUSERS), 'postgres', 'and the ordinary role is no superuser there');

done_testing();
