# The SQL examples in the manuals of the first two releases (PGQ_RELEASES) work on today's build.
#
# Those releases had no test of their manual, and their examples state few results. So the examples
# run twice, on three members of the release's own build and of today's, and the two runs are
# compared. They are written for a reader, so this file supplies what a reader would: the tables
# that the text takes for granted, the server that a comment names, and values for placeholders.
use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Differences;
use File::Basename;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Release;
use Test::More;
use Transcript;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my ($release, $build, $c, %server, %session, %value, $previous);
my $servers = 0;

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;

# ---------- servers ----------

sub close_sessions { $_->quit for grep { defined } delete @session{@_}; }

sub stop_servers
{
	close_sessions(@_);
	$_->stop for grep { defined } delete @server{@_};
	$previous = 'berlin';
}

# Returns the name. The README of the first release asks for quorum.secret_file or TLS.
sub new_server
{
	my ($name, $sql) = @_;

	stop_servers($name);
	$server{$name} = $release->add_server($c, $build, name => $name . '_' . ++$servers,
		conf => "quorum.node_name = '$name'\nquorum.secret_file = '$secret'\nmax_prepared_transactions = 4\n");
	$server{$name}->safe_psql($db, $sql) if $sql;
	return $name;
}

sub wait_for
{
	my ($name, $sql) = @_;

	$c->wait_until("$sql on $name", sub { $c->ask($server{$name}, $sql) eq 't' });
}

# A reader is slower than replication.
sub catch_up
{
	my ($name) = @_;
	my ($id, $index) = split /\|/, $c->ask($server{$previous}, 'SELECT cluster_id, commit_index FROM quorum.status');

	wait_for($name, "SELECT cluster_id IS DISTINCT FROM '$id' OR applied_index >= $index FROM quorum.status") if $id;
}

# ---------- what the text takes for granted ----------

my $TABLES = q(
	CREATE ROLE shop;
	CREATE ROLE app;
	CREATE TABLE accounts (id int PRIMARY KEY, balance int);
	CREATE TABLE doctors (name text PRIMARY KEY, on_call bool);
	CREATE TABLE invoice (id int PRIMARY KEY, paid bool);
	CREATE TABLE job (id int PRIMARY KEY, resource text, token bigint, state text);
	CREATE TABLE orders (id int PRIMARY KEY, state text, paid bool);
	CREATE TABLE payment (id int PRIMARY KEY, amount int);
	CREATE TABLE shipments (id int PRIMARY KEY);
	INSERT INTO accounts VALUES (7, 100);
	INSERT INTO doctors VALUES ('alice', true), ('bob', true);
	INSERT INTO invoice VALUES (17, false);
	INSERT INTO job VALUES (17, 'mail', 1, 'new');
	CREATE SCHEMA given;
	ALTER DATABASE postgres SET search_path = public, given;
) . join '', map { "CREATE FUNCTION given.$_(jsonb) RETURNS jsonb LANGUAGE sql RETURN NULL::jsonb;\n" }
  qw(book_flight book_hotel send_mail cancel_flight cancel_hotel refund_card);

my $OTHER_DATABASE = q(CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster(); CREATE ROLE shop LOGIN SUPERUSER;
	CREATE TABLE credit (customer int, used int); INSERT INTO credit VALUES (4, 0));

sub on_berlin { $server{berlin}->safe_psql($db, $_[0]); return; }

# What has to happen before a line of an example. If the code returns the name of a server, the
# block goes on there.
my @PREPARATIONS = (
	qr/^berlin=# .*(?:check_database|create_cluster)/ => sub {
		return if $server{berlin} && $c->ask($server{berlin}, 'SELECT cluster_id IS NULL FROM quorum.status') eq 't';
		stop_servers(keys %server);
		new_server($_, 'CREATE EXTENSION pg_quorum') for qw(berlin madrid warsaw);
		return;
	},
	qr/^-- (?:on another one|there, on another member)/ => sub { 'madrid' },
	qr/^-- in this cluster/ => sub { 'berlin' },
	qr/^-- (?:in the cluster `warehouse`|there, as often)/ => sub { 'other' },
	qr/^CREATE EXTENSION postgres_fdw/ => sub { new_server('other', $OTHER_DATABASE); return; },
	qr/^CREATE TABLE inbox/ => sub {
		on_berlin(for_these_servers(q(CREATE SERVER warehouse FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '');
			CREATE USER MAPPING FOR PUBLIC SERVER warehouse OPTIONS (user 'shop'))));
	},
	qr/^CREATE USER MAPPING FOR app/ => sub { on_berlin(q(CREATE USER MAPPING FOR PUBLIC SERVER crm OPTIONS (user 'shop'))) },
	qr/^SELECT quorum.add_table\('cart'/ => sub { on_berlin('CREATE TABLE given.cart (id int PRIMARY KEY, views int NOT NULL, note text)') },
	qr/^SELECT quorum.finish_step/ => sub { wait_for('berlin', q(SELECT step = 3 FROM quorum.sagas WHERE name = 'trip-17')); return; },
	qr/^SELECT quorum.start_saga\('trip-2'|^SELECT \* FROM quorum.sagas/ => sub {
		wait_for('berlin', q(SELECT bool_and(state NOT IN ('running', 'compensating')) FROM quorum.sagas));
		return;
	},
	qr/^SELECT quorum.semaphore_acquire/ => sub { $value{lease} = $server{berlin}->safe_psql($db, q(SELECT quorum.lease_open('1 h'))); return; },
	qr/^SELECT quorum.latch_await/ => sub { on_berlin(q(SELECT quorum.latch_count_down('start') FROM generate_series(1, 2))) },
	qr/^CREATE EXTENSION IF NOT EXISTS pg_quorum/ => sub { new_server('other', 'CREATE TABLE accounts (id int PRIMARY KEY)') },
	qr/^CREATE EXTENSION pg_quorum;.*on the new server/ => sub { new_server('lisbon') },
	qr/^SELECT \* FROM quorum.join_progress/ => sub { 'lisbon' },
	qr/the name is taken/ => sub {
		stop_servers('lisbon');
		wait_for($_, q(SELECT NOT reachable FROM quorum.members WHERE node_name = 'lisbon')) for qw(berlin madrid warsaw);
		return new_server('lisbon', 'CREATE EXTENSION pg_quorum');
	},
	qr/^SELECT quorum.force_new_cluster/ => sub { stop_servers(qw(lisbon warsaw madrid)); return; });

# The examples that fail on their own release, with their SQLSTATE.
my $MEANT_TO_FAIL = qr/
	^COMMIT.*40001							# the text shows this conflict
	| 'printer',\ 34.*Q0001					# and this stale token
	| join_cluster.*42710					# and this name that is taken
	| resync_table\('accounts'\).*55000		# no member is marked as different
	| add_table\('seat'\).*42710				# the README has replicated the whole schema
	| fail_step.*55000						# it is the alternative to the line before it
	| fence_table.*42710					# a fault of the first release, see differences.list
/x;

# The statements whose result a later example takes for a placeholder.
my %SOURCE_OF = (
	token => qr/advisory_lock\(|semaphore_acquire\(/,
	lease => qr/lease_open\(/,
	join_token => qr/join_token\(/,
	causal_token => qr/SHOW quorum.causal_token/,
	gid => qr/prepare_gid\(/);

sub for_these_servers
{
	local $_ = shift;

	s/10\.0\.0\.1:7432/$c->address($server{berlin})/e;
	s/OPTIONS \(host [^)]*\)/sprintf "OPTIONS (host '%s', port '%d', dbname '$db')", $server{other}->host, $server{other}->port/e;
	s/'n1'/'madrid'/;
	s/'n3'/'warsaw'/;
	s/'pgq1-5f2c\.\.\.'/'$value{join_token}'/;
	s/'AQ\.\.\.'/'$value{causal_token}'/;
	s/'the id'|(?<=3, )lease/'$value{lease}'/;
	s/, \K(?:471[12]|token)\)/$value{token})/;
	s/what prepare_gid returned/$value{gid}/;
	s/COMMIT PREPARED '\.\.\.'/COMMIT PREPARED '$value{gid}\/crm'/;
	s/'2-217684970-4711[-\w]*'/"'" . committed_transaction() . "'"/e;
	s/^(INSERT INTO \w+) \.\.\./$1 VALUES (18)/;
	s/^UPDATE orders \.\.\./UPDATE orders SET paid = false/;
	s/^UPDATE credit \.\.\./UPDATE credit SET used = 0/;
	s/, \.\.\.\)/)/;
	return $_;
}

# The id of one, by the function that the release's manual names.
sub committed_transaction
{
	my $function = $release->has_function('last_xact_id') ? 'last_xact_id' : 'transaction_token';

	return $server{berlin}->safe_psql($db, "UPDATE invoice SET paid = NOT paid; SELECT quorum.$function()");
}

# ---------- running the examples ----------

# The blocks of language sql, and the README's indented lines that have a prompt.
sub blocks_of
{
	my ($page) = @_;
	my $text = $release->text_of($page);

	return $page eq 'README.md' ? join '', $text =~ /^    (\w+=# .*\n)/mg : $text =~ /^```sql\n(.*?)^```/msg;
}

# The lines of a block as pairs of a server, if the line has one of its own, and a text. A block
# in two columns shows two servers. Lines that quote the server's answer are left out.
sub lines_of
{
	my ($block) = @_;
	my @lines = grep { !/^(?:NOTICE:|WARNING:|continues alone)/ } split /\n/, $block;
	my ($left, $right) = $lines[0] =~ /^(-- .*?\s{2,})-- (.*)/ or return map { [ /^(\w+)=# / ? $1 : undef, $_ ] } @lines;
	my $second = $right eq 'there' ? 'other' : 'madrid';
	my $width = length $left;

	return map { my @columns = unpack "A$width A*", $_; ([ 'berlin', $columns[0] ], [ $second, $columns[1] ]) } @lines;
}

# What a program sees of a statement: the SQLSTATEs of errors, and a table (Transcript.pm).
sub result_of
{
	my ($name, $sql) = @_;
	my $session = $session{$name} //= $c->session($server{$name});
	my ($output, @errors);

	catch_up($name) if $name ne $previous && $sql !~ /^CREATE EXTENSION/;
	$previous = $name;
	QuorumCluster::poll(sub {
		$session->{stderr} = '';
		$output = $session->query("\\t off\n\\pset footer off\n" . for_these_servers($sql));
		@errors = map { "ERROR $_" } $session->{stderr} =~ /(?:ERROR|FATAL):\s+(\w+)/g;
		print "$build $name: $sql$output\n$session->{stderr}";
		# The first is refused until the majority has been lost for some seconds. The others can
		# meet the saga's background worker.
		return "$sql @errors" !~ /force_new_cluster.*55000|(?:fail|finish)_step.*40001/s;
	});
	# Notifications arrive with whichever statement comes next.
	my ($header, @rows) = map { [ split /\|/, $_, -1 ] } grep { !/^Asynchronous notification/ } split /\n/, $output;
	my @sources = grep { @rows && $sql =~ $SOURCE_OF{$_} } keys %SOURCE_OF;

	$value{$_} = $rows[0][0] for @sources;
	return @errors unless $header;
	# These describe the servers at that moment, so that only their columns can be compared.
	@rows = () if $sql =~ /quorum\.(?:members|health|join_progress)\b/;
	# Tokens, ids and times differ from run to run.
	@rows = map { [ map { (@sources ? $_ ne '' : /\d/ && length($_) > 1) ? '(a value)' : $_ } @$_ ] } @rows if $sql =~ /quorum\./;
	return (@errors, [ $header, @rows ]);
}

# Returns { file, statement, items } for each statement.
sub run_block
{
	my ($page, $block) = @_;
	my ($default, %sql, @results) = ('berlin');

	for my $line (lines_of($block))
	{
		my ($name, $text) = @$line;

		for (my $i = 0; $i < @PREPARATIONS; $i += 2)
		{
			$default = $PREPARATIONS[ $i + 1 ]->() // $default if $text =~ $PREPARATIONS[$i];
		}
		$name //= $default;
		$text =~ s/^\w+=# |(?:^|\s+)-- .*//g;
		$sql{$name} .= "$text\n" if $text ne '';
		next if $text !~ /;$/ || (() = $sql{$name} =~ /\$\$/g) % 2;
		push @results, { file => $page, statement => join(' ', split ' ', $sql{$name}), items => [ result_of($name, delete $sql{$name}) ] };
	}
	die "an example of $page ends within a statement: @{[ values %sql ]}" if %sql;
	return @results;
}

# The first two pages form a cluster each, and the last one ends it. The one example of
# backup.md is that last step, too.
sub pages
{
	my %rank = (installation => -2, README => -1, members => 1);
	my $rank_of = sub { $rank{ basename($_[0], '.md') } // 0 };

	return sort { $rank_of->($a) <=> $rank_of->($b) || $a cmp $b }
	  grep { basename($_) ne 'backup.md' && blocks_of($_) } 'README.md', $release->files('doc/*.md');
}

sub run_manual
{
	($build) = @_;
	my @results;

	$c = QuorumCluster->new(nodes => 0);
	for my $page (pages())
	{
		push @results, map { run_block($page, $_) } blocks_of($page);
		close_sessions(keys %session);
		on_berlin($TABLES) if $page eq 'README.md';
	}
	stop_servers(keys %server);
	return @results;
}

my @releases = grep { !$_->manual_tests } Release->all;

plan skip_all => 'these releases have tests of their manual' unless @releases;

for (@releases)
{
	$release = $_;
	my @own = run_manual('own');
	my @today = run_manual('today');

	# An example that failed for want of a table would agree with itself, and prove nothing.
	my @failures = grep { /: ERROR \w{5}$/ } map { "$_->{statement}: " . ($_->{items}[0] // '') } @own;

	is(join("\n", grep { $_ !~ $MEANT_TO_FAIL } @failures), '',
		'on release ' . $release->commit . ' itself, only those examples fail that are meant to');
	differences_are_listed($release, qr{\.md$}, [ pages() ],
		map { Transcript::difference(@{ $own[$_] }{qw(file statement items)}, $today[$_]{items}) } 0 .. $#own);
}
done_testing();
