# The writer changes if its server fails every login, or makes every session read-only. It does not
# change if all members do so, if pg_hba.conf refuses, or if a role makes its own logins fail.
#
# Set-up: quorum.writers, which is the subject.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.writers = one\n")->found;

# The promise is 10 s. A machine that runs other tests gets some more.
my $BOUND_S = 15;

# The longest that it takes to notice a fault, to report it, and to let quorum.writer_timeout pass.
my $WATCH_S = 7;

$c->writer;
$c->ddl('CREATE TABLE t (n int); CREATE ROLE app LOGIN');

# These sessions stay when logins fail, unless their member ceases to be the writer.
my %session;

sub sql { return $session{ $_[0]->name }->must($_[1]); }
sub appointment { return sql($_[0], 'SELECT since FROM quorum._writer'); }
sub fitness { return sql($_[0], q(SELECT string_agg(fitness, ' ') FROM quorum._writer_candidates())); }

sub configure
{
	my ($node, $line) = @_;
	my $file = $node->data_dir . '/postgresql.auto.conf';

	truncate $file, 0 or die "$file: $!";
	append_to_file($file, "$line\n");
	$node->reload;
}

sub sound_cluster
{
	for my $node ($c->nodes)
	{
		$c->wait_until('a client logs in', sub { $session{ $node->name } = eval { my $s = PlainSession->new($node); $s->must('SELECT'); $s } });
	}
	$c->wait_until('all members are fit', sub { !grep { fitness($_) ne 'fit fit fit' } $c->nodes });
	return $c->writer;
}

sub is_replaced
{
	my ($what, $cause, $begin, $end) = @_;
	my $old = sound_cluster();
	my $begun = QuorumCluster::now();

	$begin->($old);
	my $new = QuorumCluster::poll(sub {
		$c->try_sql($old, 'SELECT');
		return (grep { sql($_, 'SELECT quorum.is_writer()') eq 't' } $c->others($old))[0];
	}, $BOUND_S, 300_000);

	note(sprintf '%s: %.1f s', $what, QuorumCluster::now() - $begun);
	ok($new && ($c->try_sql($new, 'INSERT INTO t VALUES (1)'))[0] eq '', "$what: clients can write on another member");
	like($new && sql($new, q(SELECT string_agg(detail, ' ') FROM quorum.health WHERE check_name = 'writer')), $cause, "$what: health names the cause");
	$end ? $end->($old) : configure($old, '');
}

# Nothing is to happen, so there is no condition to wait for but the time.
sub stays
{
	my ($what, $begin, $client) = @_;
	my $writer = sound_cluster();
	my ($reader) = $c->others($writer);
	my $before = appointment($reader);

	$begin->($writer);
	QuorumCluster::poll(sub { $client->($writer) if $client; appointment($reader) ne $before }, $WATCH_S, 300_000);
	is(appointment($reader), $before, $what);
	return $reader;
}

# ---------- reasons ----------

is_replaced("a missing library in $_", qr/its server fails logins \(SQLSTATE 58P01\)/, do { my $name = $_; sub { configure($_[0], "$name = 'one, two'") } })
  for 'session_preload_libraries', 'local_preload_libraries';

# No reload announces this one.
my $file;
is_replaced('a missing map of the catalogs', qr/its server fails logins \(SQLSTATE 58P01\)/,
	sub { $file = $_[0]->data_dir . '/base/' . sql($_[0], "SELECT oid FROM pg_database WHERE datname = '$db'") . '/pg_filenode.map'; rename $file, "$file.away" },
	sub { rename "$file.away", $file });

is_replaced('sessions that are read-only', qr/has default_transaction_read_only = on/, sub { configure($_[0], 'default_transaction_read_only = on') });

# ---------- the successor ----------

for my $line ('default_transaction_read_only = on', 'session_preload_libraries = missing')
{
	my $writer = sound_cluster();
	my ($next, $last) = $c->others($writer);
	my $health = q(SELECT string_agg(concat_ws(' ', state, node_name, detail), '; ') FROM quorum.health WHERE check_name IN ('writer', 'successor'));
	my $wanted = sprintf 'warning %s it is a last choice as writer', $next->name;

	configure($next, $line);
	ok(QuorumCluster::poll(sub { sql($writer, $health) =~ /$wanted/ }, $BOUND_S), "health warns of a successor with $line");
	like(sql($writer, $health), qr/ok ${\ $last->name } would take over/, 'and names another one');
	configure($next, '');
}

# ---------- no reason for a change ----------

my $reader = stays('the writer stays if all members are read-only by default', sub { configure($_, 'default_transaction_read_only = on') for $c->nodes });
is(fitness($reader), 'fit fit fit', 'and that is no complaint');
configure($_, '') for $c->nodes;

$reader = stays('the writer stays if all members fail logins', sub { configure($_, 'session_preload_libraries = missing') for $c->nodes });
is(fitness($reader), 'failing failing failing', 'and all are known to fail');
configure($_, '') for $c->nodes;

my $provoke = sub { local $ENV{PGOPTIONS} = '-c local_preload_libraries=wished'; run_command([ 'psql', '-XU', 'app', '-d', $_[0]->connstr($db), '-c', 'SELECT' ]) };

stays('a role that makes its own logins fail changes nothing', sub { }, $provoke);
like(slurp_file($c->writer->logfile), qr/FATAL: .*plugins\/wished/, 'although they have failed as on a broken server');

stays('nor does a pg_hba.conf that refuses everybody', sub {
	my $rules = $_[0]->data_dir . '/pg_hba.conf';

	truncate $rules, 0 or die "$rules: $!";
	append_to_file($rules, "local all all reject\nhost all all all reject\n");
	$_[0]->reload;
});

done_testing();
