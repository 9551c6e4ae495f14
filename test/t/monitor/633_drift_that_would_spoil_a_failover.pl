# Health reports what would keep a member from serving after a failover or a restart: absent
# synchronous standbys, missing tablespaces and errors in its files. It is silent about a restart
# that would change nothing.
#
# Set-up: quorum.writers = one, since a failover is the reason for these checks.
# Set-up: quorum.writer_timeout, so that the writer stays.
# Set-up: wal_level, max_wal_senders, for a standby.
# Set-up: replicate_ddl = off, to change the tablespace of one member, be it the writer or not.
# Set-up: synchronous_standby_names, work_mem, geqo and settings that need a restart, the subject.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(
	conf => "quorum.writers = one\nquorum.writer_timeout = '1min'\nwal_level = replica\nmax_wal_senders = 4\n");
my ($n1, $n2, $n3) = $c->nodes;

# This line has the default value, and is removed later.
$n2->append_conf('postgresql.conf', 'max_pred_locks_per_transaction = 64');
$c->found;
my $original = slurp_file($n2->data_dir . '/postgresql.conf') =~ s/^max_pred_locks_per_transaction .*\n//mr;

my $findings = q(SELECT string_agg(concat(node_name || ': ', detail), ' / ' ORDER BY node_name, detail)
	FROM quorum.health WHERE check_name IN ('settings', 'authentication', 'tablespaces'));

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub writer { return $c->wait_until('a writer', sub { (grep { $c->ask($_, 'SELECT quorum.is_writer()') eq 't' } $c->alive)[0] }); }
sub finds { $c->comes_to_be($n3, $findings, @_); }

sub write_file
{
	my ($node, $name, $text) = @_;
	my $path = $node->data_dir . "/$name";

	append_to_file("$path.new", $text);
	rename "$path.new", $path or die $!;
	$node->reload;
}

# The file of n2 gets these lines in place of those that it got before.
sub configure { write_file($n2, 'postgresql.conf', "$original$_[0]\n"); }

sql(writer(), 'CREATE ROLE app');
$c->settle;

# --- a restart that would change nothing ---

# Where no warning is expected, geqo shows that health has seen the reload.
my $geqo = 'geqo differs: on on n1, n3; off on n2';

configure('max_locks_per_transaction = 128');
finds('max_locks_per_transaction differs: 64 on n1, n3; 64 (128 after a restart) on n2',
	'a change that waits for a restart is no error, and removing a default value is no change');
configure('geqo = off');
finds($geqo, 'a change that is taken back is forgotten');

$n2->stop;
command_ok([ 'pg_ctl', '-w', '-D', $n2->data_dir, '-l', $n2->logfile, '-o', '-c max_locks_per_transaction=64', 'start' ],
	'a start with an argument');
$n2->_update_pid(1);
configure('max_locks_per_transaction = 128');
finds('', 'a line that an argument overrides is no change');

# --- errors in the files ---

my $line = 1 + $original =~ tr/\n//;
my $error = 'n2: its configuration has an error, so it may not start again';

for my $case ([ q(work_mem = 'lots'), 'work_mem' ], [ q(max_files_per_process = 'lots'), 'max_files_per_process' ],
	[ 'work_men = 1', 'work_men' ], [ q(work_mem = 'open), 'syntax error' ],
	[ q(include 'absent.conf'), 'could not open file' ])
{
	configure($case->[0]);
	finds("$error: $case->[1], line $line of postgresql.conf", "reported: $case->[0]");
}
is(sql($n3, "SET ROLE app; $findings"), sql($n3, $findings), 'any role sees that');
configure(q(default_tablespace = 'absent'));
finds(q(default_tablespace differs: '' on n1, n3; absent on n2), 'the name of a missing object is no error');
configure('');
finds('', 'all is corrected');

my $rules = slurp_file($n1->data_dir . '/pg_hba.conf');

write_file($_, 'pg_hba.conf', "${rules}nonsense\n") for $c->nodes;
finds(join(' / ', map { "n$_: its pg_hba.conf has an invalid rule, so it cannot start again" } 1 .. 3),
	'an invalid rule is reported although all members have it');
write_file($_, 'pg_hba.conf', $rules) for $c->nodes;

# --- synchronous standbys ---

sub hangs { return "n2: its commits hang: it has $_[0] of the $_[1] standbys that synchronous_standby_names = '$_[2]' asks for"; }

configure(q(synchronous_standby_names = 'pg2'));
finds(hangs(0, 1, 'pg2'), 'a standby that is not there');

$n2->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('pg2');
$standby->init_from_backup($n2, 'base', has_streaming => 1);
chmod 0600, $standby->data_dir . '/pg_quorum/secret';
$standby->start;
finds('', 'a member whose standby is connected is fine');
configure(q(synchronous_standby_names = 'ANY 2 (pg2, pg3)'));
finds(hangs(1, 2, 'ANY 2 (pg2, pg3)'), 'too few standbys');
configure("synchronous_standby_names = 'ANY 1 (pg2, pg3)'\ngeqo = off");
finds($geqo, 'enough of them');
$standby->stop;
finds(hangs(0, 1, 'ANY 1 (pg2, pg3)') . " / $geqo", 'the loss of a standby is noticed without a reload');
configure('');
finds('', 'the setting is removed');

# --- tablespaces ---

sub create_tablespace
{
	my ($node) = @_;
	my $path = $node->basedir . '/fast';

	mkdir $path or die $!;
	return ($node->psql($db, "CREATE TABLESPACE fast LOCATION '$path'"))[2];
}

like(create_tablespace($n1), qr/NOTICE:  CREATE TABLESPACE is local to member "n1"\nDETAIL:  .*\nHINT:  /,
	'CREATE TABLESPACE says that it is local');
finds('tablespace "fast" differs: present on n1; missing on n2, n3', 'health names the members that lack it');
create_tablespace($n2);
sql(writer(), q(SELECT quorum.allow_drift('tablespaces', 'fast', 'n3')));
finds('', 'paths may differ, and one member may be allowed to lack it');
$c->only_on($n1, 'GRANT CREATE ON TABLESPACE fast TO app; ALTER TABLESPACE fast SET (seq_page_cost = 2)');
finds('tablespace "fast" differs: present, with seq_page_cost=2, open to app on n1; present on n2',
	'options and privileges count');

done_testing();
