# Three containers with the same variables and init scripts give one cluster, in which the scripts have run once.
use strict;
use warnings;

use Containers;
use File::Path qw(make_path rmtree);
use IO::Compress::Gzip qw(gzip);
use PostgreSQL::Test::Utils;
use Test::More;

# Every member writes here. 709_containers_replicate_all_databases.pl has the default mode.
$ENV{ONE_MORE_SETTING} = 'quorum.writers=all';
make_path("$dir/1/data/lost+found");
append_to_file(script('1.sql'), q(CREATE EXTENSION pg_quorum; CREATE ROLE clerk;
	CREATE TABLE item (id serial PRIMARY KEY, name text, added quorum.hlc DEFAULT quorum.hlc_now());
	INSERT INTO item (name) VALUES ('sql');));
gzip(\q(INSERT INTO item (name) VALUES ('gz')), script('2.sql.gz'));
append_to_file(script('3.sh'), q("${psql[@]}" -c "INSERT INTO item (name) VALUES ('sourced$UNSET')"));
append_to_file(script('3a.sh'), qq(echo 'host all intruder all reject' >>$dir/0/data/pg_hba.conf
	sed -i 's/^#work_mem = 4MB/work_mem = 9MB/' $dir/0/data/postgresql.conf; mkdir $dir/0/data/extra));
append_to_file(script('4.sql'), 'SELECT 1 / 0');
append_to_file(script('5.sh'), qq(#!/bin/sh\necho ran >>$dir/runs\n)
	  . q(psql -U "$POSTGRES_USER" -d "$POSTGRES_DB" -c "INSERT INTO item (name) VALUES ('run')"));
chmod 0755, script('5.sh');
append_to_file(script('README'), 'not a script');

start(2);
comes_to_be(2, q(SELECT detail ~ 'does not answer' FROM quorum.status), 't', 'a container waits for its peers', $sockets);
stop(2);
ok(!-e "$sockets/.s.PGSQL.$ports[2]", 'the stop signal ends it meanwhile, with its server');

start($_) for 1, 2;
is_refused(qr/division by zero/, 'a script that fails ends the founder');
unlink script('4.sql');
append_to_file(script('4.sh'), 'exit 0');
is_refused(qr/4.sh has called exit/, 'so does one that would skip the others');
unlink script('4.sh');
start(0);

my $state = q(SELECT string_agg(name, ' ' ORDER BY id), to_regrole('clerk'), current_setting('transaction_read_only'),
	(SELECT count(*) FROM quorum.members WHERE is_voter AND reachable) FROM item);
comes_to_be($_, $state, 'sql gz sourced run|clerk|off|3', "at its next start, member $_ gets the rows and roles of the scripts") for 0 .. 2;
is(sql(1, q(INSERT INTO item (name) VALUES ('later'))) . sql(1, 'DROP ROLE clerk'), '', 'the cluster takes writes');
is(sql(0, q(SELECT current_setting('work_mem'), count(*) FROM pg_hba_file_rules WHERE 'intruder' = ANY (user_name))), '9MB|1',
	'a script that names the data directory by its path changes it, and the failed attempts have left nothing');
like(slurp_file(Containers::log_of(0)), qr/warning: the init scripts have changed the configuration/, 'the founder warns of that');
comes_to_be(1, q(SELECT string_agg(DISTINCT name, ' ') FROM quorum.drift), 'pg_hba.conf work_mem', 'and so do the others');

{
	local $role = 'postgres';
	is(sql($_, $SUPERUSERS), 'owner postgres', "role postgres logs in on member $_, with the same password") for 0 .. 2;
}

stop(0);
rmtree("$dir/0");
start(0);
comes_to_be(0, $state, 'sql gz sourced run later||off|3', "the founder, without its volume, gets the cluster's state");

stop(0);
mkdir "$dir/0/data/initialized";
rename "$dir/0/data/$_", "$dir/0/data/initialized/$_" or die "$_: $!" for qw(PG_VERSION base);
start(0);
comes_to_be(0, $state, 'sql gz sourced run later||off|3', 'a data directory that was half moved into place is completed');

stop(0);
append_to_file("$dir/0/data/$_", "1\n") for qw(unfinished kept);
start(0);
comes_to_be(0, "SELECT pg_read_file('kept')::int", 1, "one that was put over a failed attempt's mark is not emptied");
is(slurp_file("$dir/runs"), "ran\n", 'the scripts have run to their end once');
stop($_) for 0 .. 2;

is_refused(qr/build the image with PG_MAJOR=/, 'a volume of another major is refused', PG_MAJOR => 14);
is_refused(qr/either POSTGRES_PASSWORD or/, 'so are two passwords', POSTGRES_PASSWORD => 'other');
is_refused(qr/lacks pg_quorum/, 'and peers without the library', ONE_MORE_SETTING => 'shared_preload_libraries=plpgsql');
unlink "$dir/0/data/PG_VERSION";
is_refused(qr/is in use/, 'and a folder with other files');
rmtree("$dir/0");
make_path("$dir/0/18/docker");
append_to_file("$dir/0/18/docker/PG_VERSION", "18\n");
is_refused(qr{set PGDATA=.*/18/docker}, "the official image's data directory is not overlooked");
rename "$dir/0/18/docker/PG_VERSION", "$dir/0/PG_VERSION" or die "rename: $!";
is_refused(qr{set PGDATA=.*/0$}m, 'nor is that of its older versions');

rmtree("$dir/0");
append_to_file(script('6.sql'), 'CREATE ROLE postgres');
start(0, 'quorum.peers=');
comes_to_be(0, 'SELECT count(*) FROM item', 4, 'a server without peers runs the scripts');
is(sql(0, $SUPERUSERS), 'owner', 'a script can make role postgres itself');

# --- the manifest's copy of HAProxy's configuration ---

my $contrib = "$ENV{PGQ_TEST_DIR}/../contrib";
my ($copy) = slurp_file("$contrib/container/statefulset.yaml") =~ /^  haproxy\.cfg: \|\n((?:    .*\n)+)/m;

is($copy, slurp_file("$contrib/haproxy/haproxy.cfg") =~ s/^ *(?:#.*)?\n//mgr =~ s/^/    /mgr,
	'the ConfigMap of statefulset.yaml is haproxy.cfg without its comments');

done_testing();
