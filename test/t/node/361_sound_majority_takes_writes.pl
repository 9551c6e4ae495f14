# A majority of sound members takes writes, and a member that cannot says why: a silent
# name server, a disk that hangs, a wrong secret, new addresses, a forced cluster.
#
# Set-up: quorum.peers, quorum.secret_file, quorum.address, quorum.http_address, which are the subject.
# Set-up: listen_addresses, so that members reach each other by host names.
use strict;
use warnings;
use HTTP::Tiny;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(faults => 1, conf => "listen_addresses = '127.0.0.1'\n");
my ($n1, $n2, $n3) = $c->nodes;
my %http = map { $_->name => PostgreSQL::Test::Cluster::get_free_port() } $c->nodes;

sub address { return $_[0]->name . '.test:' . $c->raft_port($_[0]); }
sub get { return HTTP::Tiny->new(no_proxy => '127.0.0.1')->get('http://127.0.0.1:' . $http{ $_[0]->name } . $_[1]); }
sub http { return get(@_)->{status}; }

sub set_secret
{
	my ($node, $secret) = @_;
	my $file = $node->basedir . '/secret';

	unlink $file;
	append_to_file($file, "$secret horse battery staple\n");
	chmod 0600, $file;
	return $file;
}

sub configure_addresses
{
	my $peers = join ', ', map { address($_) } $c->nodes;

	$_->append_conf('postgresql.conf', "quorum.address = '@{[ address($_) ]}'\nquorum.peers = '$peers'") for @_;
}

sub all_vote
{
	my ($what) = @_;
	my $wanted = join ',', map { address($_) } $c->nodes;

	$c->comes_to_be($_, q(SELECT string_agg(address, ',' ORDER BY node_name) FROM quorum.members WHERE is_voter AND reachable), $wanted, "$what: " . $_->name)
	  for $c->nodes;
	$c->wait_until('all are ready', sub { !grep { http($_, '/ready') != 200 } $c->nodes });
}

$_->append_conf('postgresql.conf', "quorum.secret_file = '@{[ set_secret($_, 'correct') ]}'\nquorum.http_address = '127.0.0.1:$http{ $_->name }'") for $c->nodes;
configure_addresses($c->nodes);
$c->copy_dir($_->data_dir, $_->basedir . '/empty') for $n2, $n3;
$c->restart($c->nodes);
all_vote('formed');
$c->ddl('CREATE TABLE t (body text); ALTER TABLE t ALTER body SET STORAGE EXTERNAL');

# --- members that are connected need no name server ---

$c->fault($_, 'silent') for $c->nodes;
for my $sql (q(INSERT INTO t SELECT repeat('x', 1000) FROM generate_series(1, 3000)), q(SELECT quorum.register_set('r', '1')),
	'ALTER TABLE t ADD CHECK (body IS NOT NULL)', 'SELECT quorum.verify()')
{
	is(($c->try_sql($n2, $sql))[2], '', "silent name server: $sql");
	is(scalar(grep { -s $c->fault_dir($_) . '/silent' } $c->nodes), 0, 'no member has waited for it');
}
$c->no_fault($_, 'silent') for $c->nodes;

# --- flushes hang: a small one in the Raft worker's loop, a large one on its thread, or only those of WAL ---

for my $case ([ leader => 1, 'hung' ], [ 'leader (thread)' => 400_000, 'hung' ], [ follower => 400_000, 'hung' ], [ 'leader (WAL)' => 1, 'hung_wal' ])
{
	my ($role, $bytes, $fault) = @$case;
	my $leader = $c->wait_for_leader;
	my $hung = $role =~ /leader/ ? $leader : ($c->others($leader))[0];
	my ($other) = $c->others($hung);
	my $both = sprintf 'host=127.0.0.1,127.0.0.1 port=%d,%d dbname=%s target_session_attrs=read-write', $hung->port, $other->port, $db;

	$c->fault($hung, $fault);
	$other->safe_psql($db, "INSERT INTO t SELECT string_agg(md5(i::text), '') FROM generate_series(0, $bytes / 16) i");

	# The status would not tell: a leader that steps down also answers 503 during the election.
	ok(QuorumCluster::poll(sub { get($hung, '/ready')->{content} =~ /hangs/ }, 5), "a $role whose disk hangs is not ready");
	is(http($hung, $_), 503, "$role: nor does it answer $_") for '/ready', '/leader', '/readable', '/health';
	is($other->safe_psql($db, 'SHOW port', connstr => $both), $other->port, "$role: libpq chooses another");
	$c->comes_to_be($_, "SELECT state, detail FROM quorum.health WHERE check_name = 'contact' AND node_name = '@{[ $hung->name ]}'",
		'critical|its disk or Raft worker hangs', "$role: health says so") for $hung, $other;
	ok(QuorumCluster::poll(sub { grep { http($_, '/leader') == 200 } $c->others($hung) }), "$role: another one leads");
	$c->no_fault($hung, $fault);
	ok(QuorumCluster::poll(sub { http($hung, '/ready') == 200 }), "$role: it is ready again afterwards");
}

# --- a wrong secret ---

$n3->stop;
set_secret($n3, 'wrong');
$c->restart($n3);
$c->comes_to_be($n3, q(SELECT detail ~ 'secrets differ' FROM quorum.status), 't', 'status names a wrong secret');
$c->comes_to_be($_, q(SELECT bool_or(detail ~ 'secrets differ' AND hint ~ 'secret_file'), bool_or(hint ~ 'force_new_cluster') FROM quorum.health),
	't|f', 'so does health on ' . $_->name) for $n3, $n1;
set_secret($n3, 'correct');
$n3->reload;
$c->comes_to_be($_, 'SELECT has_quorum, detail FROM quorum.status', 't|', 'a reload ends it on ' . $_->name) for $n3, $n1;

# --- new addresses ---

$_->stop('immediate') for $c->nodes;
$c->{raft_port}{ $_->name } = PostgreSQL::Test::Cluster::get_free_port() for $c->nodes;
configure_addresses($c->nodes);
$c->restart($n1, $n2);
$c->comes_to_be($n1, sprintf(q(SELECT count(*) FROM quorum.members WHERE address IN ('%s', '%s')), address($n1), address($n2)), 2,
	'a majority with new addresses gets going');
$c->restart($n3);
all_vote('the last one finds them');

# Two exchange their ports, and the settings of the third stay. It alone learns both addresses, and cannot lead.
$c->ddl(q(SELECT quorum.alter_member('n3', kind => 'read_only')));
$_->stop('immediate') for $n1, $n2;
@{ $c->{raft_port} }{qw(n1 n2)} = @{ $c->{raft_port} }{qw(n2 n1)};
$_->append_conf('postgresql.conf', "quorum.address = '@{[ address($_) ]}'\nquorum.peers = ''") for $n1, $n2;
$c->restart($n1, $n2);
$c->wait_for_leader;
$c->ddl(q(SELECT quorum.alter_member('n3', kind => 'data')));
all_vote('a majority moves without quorum.peers');

# --- a member that was once removed comes back to a forced cluster ---

$n1->safe_psql($db, q(SELECT quorum.remove_member('n3')));
$c->comes_to_be($n3, 'SELECT role FROM quorum.status', 'removed', 'a member is removed');
$c->join_node($n3);
$c->settle;
$_->stop('immediate') for $n2, $n3;
$c->poll_no_quorum($n1);
$n1->safe_psql($db, 'SELECT quorum.force_new_cluster()');

# The first to return finds the former members in the log, and must not take them for removed.
for my $node ($n2, $n3)
{
	$c->copy_dir($node->basedir . '/empty', $node->data_dir);
	configure_addresses($node);
	$c->restart($node);
	$c->comes_to_be($node, 'SELECT count(*) FROM t', 3004, 'wiped, ' . $node->name . ' joins the forced cluster by quorum.peers');
}

done_testing();
