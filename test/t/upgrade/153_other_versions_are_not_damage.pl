# Files, entries, messages and tokens of another version are told apart from damaged
# ones, and nothing of them is lost. Own tables of another shape crash nothing.
#
# Set-up: replicate_ddl = off, to alter the extension's tables on one member.
# Set-up: quorum.debug_apply_hold, so that entries can be changed before they are applied.
use strict;
use warnings;

use Digest::SHA qw(hmac_sha256 hmac_sha256_hex);
use IPC::Run;
use LogRecords;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $NEWER = qr/written by a newer version of pg_quorum/;
my $EARLIER = qr/written by an earlier version of pg_quorum/;
my $INSTALL = qr/Install that version of pg_quorum/;
my $UPGRADE = qr/run "pg_quorum upgrade"/;

my $c = QuorumCluster->new(nodes => 3);
$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, note text); CREATE SEQUENCE s; CREATE TABLE cart (id int PRIMARY KEY)');
my $leader = $c->wait_for_leader;
my ($node, $third) = $c->others($leader);
my $dir = $node->data_dir . '/pg_quorum';

# --- bytes (src/lib/small_file.c, src/log/rlog_format.c) ---

sub crc32c
{
	my $crc = 0xffffffff;

	for my $byte (unpack 'C*', $_[0])
	{
		$crc ^= $byte;
		$crc = $crc & 1 ? $crc >> 1 ^ 0x82f63b78 : $crc >> 1 for 1 .. 8;
	}
	return $crc ^ 0xffffffff;
}

sub put_file
{
	my ($file, $bytes, $at) = @_;

	open my $out, defined $at ? '+<:raw' : '>:raw', $file or die "$file: $!";
	seek $out, $at // 0, 0;
	print $out $bytes;
	close $out or die "$file: $!";
}

sub small_file
{
	my ($magic, $version, $payload) = @_;
	my $header = pack 'a8LL', $magic, $version, length $payload;

	return $header . pack('LL', crc32c($header . $payload), 0) . $payload;
}

# A segment's header or a copy of the metadata, with one byte changed and the checksum right.
sub with_byte
{
	my ($bytes, $start, $len, $at, $value) = @_;

	substr($bytes, $start + $at, 1) = chr $value;
	substr($bytes, $start, 4) = pack 'V', crc32c(substr $bytes, $start + 4, $len - 4);
	return $bytes;
}

sub meta_with_byte
{
	my $bytes = slurp_file("$dir/log/meta");

	$bytes = with_byte($bytes, $_, 160 + unpack('V', substr $bytes, $_ + 12, 4), @_) for 4096, 69632;
	return $bytes;
}

my ($segment) = glob "$dir/log/log-*";

# The offset and the bytes of the last record whose payload has this text.
sub record_with
{
	my $bytes = slurp_file($segment);
	my $text_at = rindex $bytes, $_[0];

	die "no record has $_[0]" if $text_at < 0;
	my $record = LogRecords::around(\$bytes, $text_at);
	return ($record->{at}, substr $bytes, $record->{at}, $record->{size});
}

sub sealed_record
{
	my ($at, $record) = @_;
	my ($seq) = $segment =~ /log-0*(\w+)$/;

	substr($record, 12, 4) = pack 'V', crc32c(substr $record, 72);
	substr($record, 0, 4) = pack 'V', crc32c(pack('Q<Q<', hex $seq, $at) . substr $record, 4, 68);
	return $record;
}

# --- what a user sees ---

my $log_start;

sub start
{
	$log_start = -s $node->logfile;
	$node->start;
}

# quorum.status and quorum.health give the reason, the latter and the server log the hint.
sub says
{
	my ($reason, $hint) = @_;
	my ($detail, $health);

	QuorumCluster::poll(sub { ($detail = $c->ask($node, 'SELECT detail FROM quorum.status')) =~ $reason });
	like($detail, $reason, 'quorum.status');
	QuorumCluster::poll(sub {
		($health = $c->ask($node, q(SELECT detail, hint FROM quorum.health WHERE state <> 'ok'))) =~ /$reason.*\|.*$hint/ });
	like($health, qr/$reason.*\|.*$hint/, 'quorum.health');
	like(slurp_file($node->logfile, $log_start), qr/$reason/, 'the server log');
	like(slurp_file($node->logfile, $log_start), qr/HINT: .*$hint/, 'and its hint') if $hint;
	is($node->safe_psql($db, 'CREATE TEMP TABLE mine AS SELECT count(*) FROM t; SELECT count(*) FROM mine'), '1',
		'the server is usable');
	unlike(slurp_file($node->logfile, $log_start), qr/exited with exit code|terminated by signal/, 'no worker has ended');
}

# --- files ---

# The member stays out, and leaves the file as it is.
sub with_file
{
	my ($what, $name, $bytes, $reason, $hint, $more) = @_;
	my $file = "$dir/$name";
	my $before = -e $file ? slurp_file($file) : undef;

	subtest "$name: $what" => sub {
		put_file($file, $bytes);
		start();
		says($reason, $hint);
		$c->fails_with($node, 'SELECT quorum.force_new_cluster()', '55000', undef, 'it cannot be forced') if $name eq 'log/meta';
		$more->() if $more;
		$node->stop;
		my $after = slurp_file($file);
		# Opening the log counts in its metadata.
		($after, $bytes) = map { substr $_, 4096 + 160, 100 } $after, $bytes if $what =~ /configuration/;
		ok($after eq $bytes, 'the file is as it was');
	};
	defined $before ? put_file($file, $before) : unlink $file;
}

$node->safe_psql($db, q(SELECT quorum.lamport_tick('mine'), quorum.hlc_now()));
$node->stop;

my %magic = (boot => 'PGQSTART', member => 'PGQMEMBR', instance => 'PGQINSTA', forced => 'PGQFORCE', tablesync => 'PGQTSYNC');
with_file('version 2', $_, small_file($magic{$_}, 2, 'new'), qr/"pg_quorum\/$_" was $NEWER/, $INSTALL) for sort keys %magic;
with_file('longer', 'clock', small_file('PGQCLOCK', 1, "\0" x 16), $NEWER, $INSTALL,
	sub { $c->fails_with($node, 'SELECT quorum.hlc_now()', '0A000', qr/$NEWER.*$INSTALL/s, 'the clock says it') });
with_file('another magic', 'lamport', small_file('PGQLAMP3', 1, ''), $NEWER, $INSTALL,
	sub { $c->fails_with($node, q(SELECT quorum.lamport_tick('mine')), '0A000', qr/$NEWER.*$INSTALL/s, 'counters say it') });
with_file('wrong checksum', 'tablesync', small_file('PGQTSYNC', 2, 'new') =~ s/new/old/r, qr/damaged/, '');
with_file('before 1.0', 'boot', "7 4294967288\n", $EARLIER, $UPGRADE);
with_file('before 1.0', 'lamport', small_file('PGQLAMPT', 1, ''), $EARLIER, $UPGRADE);

with_file('version 2', 'log/meta', meta_with_byte(8, 2), qr/metadata .* $NEWER/, $INSTALL);
with_file('newer configuration', 'log/meta', meta_with_byte(160 + 3, 2), qr/configuration .* $NEWER/, $INSTALL);
with_file('configuration before 1.0', 'log/meta', meta_with_byte(160 + 24, 1), qr/configuration .* $EARLIER/, $UPGRADE);
with_file('version 2', $segment =~ s/^\Q$dir\E\///r, with_byte(slurp_file($segment), 0, 64, 8, 2), qr/segment .* $NEWER/, $INSTALL);

# --- entries ---

$node->append_conf('postgresql.auto.conf', 'quorum.debug_apply_hold = on');
start();
$leader->safe_psql($db, q(INSERT INTO t VALUES (1, 'first row')));
my $lease = $leader->safe_psql($db, q(SELECT quorum.lease_open('1 hour')));
$leader->safe_psql($db, "SELECT quorum.advisory_lock('first lock', '$lease')");
$leader->safe_psql($db, q(SELECT nextval('s')));
my $commit = $c->state_of($leader)->{commit};
$c->wait_until('the entries are in its log', sub { $c->ask($node, "SELECT commit_index >= $commit FROM quorum.status") eq 't' });
$node->safe_psql($db, 'ALTER SYSTEM RESET quorum.debug_apply_hold');
$node->stop;

# The member stops at the entry with this text, whose record is changed in $_.
sub with_entry
{
	my ($what, $text, $change, $reason, $hint, $more) = @_;
	my ($at, $before) = record_with($text);

	subtest $what => sub {
		local $_ = $before;
		$change->();
		put_file($segment, sealed_record($at, $_), $at);
		start();
		says($reason, $hint);
		$more->() if $more;
		$node->stop;
	};
	put_file($segment, $before, $at);
}

sub first_record { return 72 + 24 + 12 * unpack 'V', substr $_, 72 + 4, 4; }

with_entry('a type of entry', 'first row', sub { substr($_, 6, 1) = "\x09" }, qr/entry .* $NEWER/, $INSTALL);
with_entry('a version of write sets', 'first row', sub { substr($_, 72, 1) = "\x02" }, qr/entry \d+ .* $NEWER/, $INSTALL, sub {
	$c->fails_with($node, 'INSERT INTO t VALUES (2)', '25006', qr/$NEWER.*$INSTALL/s, 'writers are told');
	$c->fails_with($node, q(SELECT quorum.skip_entry(applied_index + 1, 'why not') FROM quorum.status),
		'0A000', $NEWER, 'it is not skipped');
});
with_entry('a type of record', 'first row', sub { substr($_, first_record(), 1) = 'Z' }, qr/entry \d+ .* $NEWER/, $INSTALL);
with_entry('a damaged write set', 'first row', sub { substr($_, 72 + 7, 1) = "\x7f" }, qr/entry \d+ of the log is damaged/, '');
with_entry('a lock operation', 'first lock', sub { substr($_, first_record(), 1) = 'Z' }, qr/lock entry .* $NEWER/, $INSTALL);
with_entry('a command', '_claim_sequence', sub { s/_claim_sequence/_later_function/ }, qr/command .* $NEWER/, $INSTALL);

start();
$c->settle;
$c->tables_equal('t', 'with entries that it can read, the member goes on');
is($node->safe_psql($db, q(SELECT count(*) FROM quorum.locks WHERE key = 'first lock')), '1', 'and has the lock');
is($node->safe_psql($db, q(SELECT quorum.lamport_tick('mine'))), '2', 'and its counter');

# --- tables of another shape ---

sub alter_here
{
	$node->safe_psql($db, "SET quorum.replicate_ddl = off; SET allow_system_table_mods = on;
		ALTER TABLE pg_quorum_$_[0]");
}

# ALTER TABLE refuses, because views use the column.
sub set_type_of_lease
{
	$c->only_on($node, "UPDATE pg_attribute SET atttypid = '$_[0]'::regtype
		WHERE attrelid = 'pg_quorum_lock_grant'::regclass AND attname = 'lease'");
}

set_type_of_lease('bigint');
$node->stop;
subtest 'an integer in place of a lease' => sub {
	start();
	says(qr/quorum.lock_grant does not have the columns/, '');
	$c->fails_with($node, 'TABLE quorum.locks', '55000', qr/Column 9 .*$UPGRADE/s, 'sessions get an error');
};
set_type_of_lease('uuid');
$c->comes_to_be($node, 'SELECT has_quorum AND detail IS NULL FROM quorum.status', 't', 'undone, it goes on by itself');

alter_here('lock_lease ADD extra text');
$c->fails_with($node, 'TABLE quorum.leases', '55000', qr/"extra" is unknown/, 'a column too many');
alter_here('lock_lease DROP extra');
$leader->safe_psql($db, q(SELECT quorum.lease_open('1 hour')));
$c->comes_to_be($node, 'SELECT count(*) FROM quorum.leases', '2', 'does no harm when it is dropped');

$c->ddl(q(SELECT quorum.add_table('cart', asynchronous => true)));
alter_here('async_change ADD extra text');
$c->fails_with($node, 'INSERT INTO cart VALUES (1)', '55000', qr/quorum.async_change does not have/, 'nor in asynchronous changes');
alter_here('async_change DROP extra');
$node->safe_psql($db, 'INSERT INTO cart VALUES (1)');
$c->comes_to_be($leader, 'SELECT count(*) FROM cart', '1', 'which are sent when it is dropped');

# --- tokens ---

my $token = $leader->safe_psql($db, 'INSERT INTO t VALUES (2); SELECT quorum.current_token()') =~ s/^A./Ag/r;
$c->fails_with($node, $_, '22023', qr/$NEWER.*$INSTALL/s, 'a causal token of version 2')
  for "SET quorum.causal_token = '$token'", "SELECT quorum.wait_for('${token}AAAA')";

my $new = $c->add_node;
put_file($new->data_dir . '/pg_quorum/instance', small_file('PGQINSTA', 2, 'new')) if mkdir $new->data_dir . '/pg_quorum', 0700;
$new->start;
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->fails_with($new, $c->join_sql($leader) =~ s/pgq1-/pgq2-/r, '22023', qr/$NEWER.*$INSTALL/s, 'a join token of version 2');
$c->fails_with($new, $_, '55000', qr/$NEWER.*$INSTALL/s, 'a server with a newer file does not become a member')
  for $c->join_sql($leader), 'SELECT quorum.create_cluster()';
$new->stop;

# --- a table sync from a member with a table that this version lacks ---

unlink $new->data_dir . '/pg_quorum/instance';
$_->safe_psql($db, q(SET quorum.replicate_ddl = off; CREATE TABLE quorum.later (id int); INSERT INTO quorum.later VALUES (1);
	ALTER EXTENSION pg_quorum ADD TABLE quorum.later))
  for $leader, $node, $third;
$new->start;
$c->fails_with($new, $c->join_sql($leader), '55000', qr/quorum.later .* $NEWER/, 'a table sync does not leave its rows out');
$_->safe_psql($db, 'SET quorum.replicate_ddl = off; SET allow_system_table_mods = on;
	ALTER EXTENSION pg_quorum DROP TABLE quorum.later; DROP TABLE quorum.later')
  for $leader, $node, $third;
$new->reload;    # the copy has stopped, since it kept failing for one reason
$c->comes_to_be($new, 'SELECT role FROM quorum.status', 'follower', 'and goes on without that table');

# --- messages: in a member's place, a server that refuses our protocol version ---

# The key for TLS and its name, by HKDF as in src/transport/tls_key.c. All versions must derive
# the same.
my $extract = hmac_sha256(
	pack('H*', $third->safe_psql($db, 'SELECT quorum.join_token()') =~ /^pgq1-(\w*)/), '');
my @server = (qw(openssl s_server -quiet -nocert -naccept 1 -accept), $c->address($third),
	'-psk', hmac_sha256_hex("pg_quorum tls key\x01", $extract),
	'-psk_identity', substr hmac_sha256_hex("pg_quorum tls key name\x01", $extract), 0, 32);
my $refusal = pack('VCCCCV', 1, 5, 0, 0, 0, 0) . "\x01";

$third->stop;
$log_start = -s $node->logfile;
$c->wait_until('the member was refused', sub {
	IPC::Run::run(\@server, '<', \('PGQUORUM' . pack('V', crc32c($refusal)) . $refusal), '>&',
		\my $said, IPC::Run::timeout($QuorumCluster::PATIENCE_S));
	return $c->ask($node, 'SELECT detail FROM quorum.status') =~ $NEWER;
});
my $name = $third->name;
subtest 'a newer protocol' => sub { says(qr/member "$name" was $NEWER/, $INSTALL) };

# --- a command in a batch of asynchronous changes ---

$leader->safe_psql($db, q(INSERT INTO cart VALUES (2); SELECT quorum._async_put_command(0, '{"later": 1}')));
subtest 'an asynchronous command' => sub { says(qr/asynchronous changes was $NEWER/, $INSTALL) };
isnt($node->safe_psql($db, 'SELECT count(*) FROM quorum.async_batch'), '0', 'its batch is kept');

done_testing();
