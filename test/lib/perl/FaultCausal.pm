# FaultCausal - a workload of FaultRun: causal sessions on both kinds of table, through PgBouncer.
#
# Posts are asynchronous and comments synchronous. A session takes another member for each
# transaction, shares its server connections with the others, and knows only the tokens that the
# protocol has reported to it. At times it takes over the token of another session, with all that
# one knows. It must find every row that it knows of. Only a WARNING excuses a missing post.
package FaultCausal;

use strict;
use warnings;

use IPC::Run;
use PlainQuery;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Time::HiRes qw(usleep);

my $DB = $QuorumCluster::DB;
my $SESSIONS = 4;
my $KNOWN_ROWS = 40;

# The pooler is an object with a host and a port, like a server.
my $pooler;
sub host { return $_[0]{host}; }
sub port { return $_[0]{port}; }

# Test files that run side by side share the folder. Sessions are children of this process.
my $RUN = $$;
sub file_of { return "$PostgreSQL::Test::Utils::tmp_check/causal-$RUN-$_[0]"; }

sub start_pooler
{
	my @nodes = @_;
	my $user = getpwuid $>;

	$pooler = bless { host => $nodes[0]->host, port => PostgreSQL::Test::Cluster::get_free_port() };
	unlink glob file_of('*');
	append_to_file(file_of('users'), qq("$user" ""\n));
	append_to_file(file_of('ini'), join "\n", '[databases]',
		(map { sprintf '%s = host=%s port=%d dbname=%s', $_->name, $_->host, $_->port, $DB } @nodes),
		'[pgbouncer]', "unix_socket_dir = $pooler->{host}", "listen_port = $pooler->{port}", 'auth_type = trust',
		'auth_file = ' . file_of('users'), 'pool_mode = transaction', 'default_pool_size = 1', 'server_login_retry = 1',
		'server_connect_timeout = 2', 'ignore_startup_parameters = options', '');
	$pooler->{process} = IPC::Run::start([ '/usr/sbin/pgbouncer', file_of('ini') ],
		'>>', "$PostgreSQL::Test::Utils::log_path/pgbouncer.log", '2>&1');
}

sub stop_pooler
{
	$pooler->{process}->kill_kill if $pooler;
	undef $pooler;
}

END { local $?; stop_pooler(); }

# The rows of a transaction and its warnings; nothing if it has failed.
sub transact
{
	my ($session, $member, $sql) = @_;
	my $connection = $session->{connections}{$member} //= PlainQuery::dial($pooler, $member) // return;
	my $isolation = rand() < 0.2 ? 'REPEATABLE READ' : 'READ COMMITTED';

	$connection->{reported} = {};
	my ($status, $out, $warnings) = PlainQuery::converse($connection, 3, "BEGIN ISOLATION LEVEL $isolation",
		"SET LOCAL quorum.read_timeout = '1s'; SET LOCAL quorum.causal_token = '$session->{token}'; SET LOCAL quorum.read_consistency = causal",
		$sql, 'COMMIT');
	if (($status // -1) != 0)
	{
		delete $session->{connections}{$member};
		return;
	}
	$session->{token} = $connection->{reported}{'quorum.causal_token'} || $session->{token};
	return ([ split /\n/, $out ], $warnings);
}

sub learn
{
	my ($session, @rows) = @_;
	my %seen;

	$session->{known} = [ grep { !$seen{$_}++ } @rows, @{ $session->{known} } ];
	splice @{ $session->{known} }, $KNOWN_ROWS if @{ $session->{known} } > $KNOWN_ROWS;
}

sub write_row
{
	my ($session, $member, $table) = @_;
	my ($rows) = transact($session, $member, "INSERT INTO fault_$table VALUES ('$table-' || quorum.next_id()) RETURNING id");

	learn($session, @$rows) if $rows;
}

# Reads the newest rows, and those that the session knows of.
sub read_rows
{
	my ($session, $member, $table) = @_;
	my @known = grep { /^$table/ } @{ $session->{known} };
	my $token = $session->{token};
	my ($rows, $warnings) = transact($session, $member,
		"(SELECT id FROM fault_$table ORDER BY id DESC LIMIT 3) UNION ALL SELECT id FROM fault_$table WHERE id = ANY ('{${\ join ',', @known}}')");

	return unless $rows;
	my %found = map { $_ => 1 } @$rows;
	append_to_file(file_of('journal'), join '', "checked\n", map { "$member lacks $_ for token '$token'\n" } grep { !$found{$_} } @known)
	  if @known && !($table eq 'post' && $warnings =~ /may lack changes/);
	learn($session, @$rows);
}

# As an application would through a message queue.
sub pass_on
{
	my ($session) = @_;

	append_to_file(file_of("letter-$$"), "$session->{token} @{ $session->{known} }");
	rename file_of("letter-$$"), file_of('letter');
}

sub take_over
{
	my ($session) = @_;

	return unless -e file_of('letter');
	my ($token, @known) = split / /, slurp_file(file_of('letter'));
	@$session{qw(token known)} = ($token // '', \@known);
}

sub session
{
	my @members = map { $_->name } @_;
	my $session = { token => '', known => [] };

	return sub {
		my $member = $members[ rand @members ];
		my $table = rand() < 0.5 ? 'post' : 'comment';

		take_over($session) if rand() < 0.1;
		rand() < 0.3 ? write_row($session, $member, $table) : read_rows($session, $member, $table);
		pass_on($session) if rand() < 0.3;
		usleep(rand 20_000);
	};
}

sub workload
{
	return {
		begin => sub {
			$_[0]->ddl(q(
				CREATE TABLE fault_post (id text COLLATE "C" PRIMARY KEY); SELECT quorum.add_table('fault_post', asynchronous => true);
				CREATE TABLE fault_comment (id text COLLATE "C" PRIMARY KEY)));
		},
		sessions => sub {
			my (undef, @nodes) = @_;

			start_pooler(@nodes);
			append_to_file(file_of('journal'), '');
			return map { session(@nodes) } 1 .. $SESSIONS;
		},
		is_going => sub { -s file_of('journal') },
		gather => sub { stop_pooler(); $_[0]->merged; },
		ended => 'SELECT NOT EXISTS (SELECT FROM quorum.async_batch)',
		judge => sub {
			my @lines = split /\n/, slurp_file(file_of('journal'));

			return @lines ? grep { $_ ne 'checked' } @lines : 'no read was checked';
		},
		faults => [qw(all tablesync)],
		altered => 'fault_post',
		tables => [qw(fault_post fault_comment)],
	};
}

1;
