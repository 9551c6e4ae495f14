# SlotReaders - a subscriber and a consumer that resumes (SlotConsumer.pm) in each of some
# databases, which read a table through whatever a random test does to a cluster with one writer.
#
#	my $readers = SlotReaders->new($c, 'life_row', 'id bigint, n int', @databases);
#	...								# events; the consumers run in a process of their own
#	my @lines = $readers->judge(sub { $_[0]{is_touched} });		# what is wrong; it drops the slots
#
# They have to get each row that is inserted meanwhile. Only if the function says that the last
# writer has been joined or repaired, they may get an error instead.
package SlotReaders;

use strict;
use warnings;

use POSIX ();
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotConsumer;
use Storable qw(retrieve store);

my $count = 0;

sub on_writer
{
	my ($self, $database, $sql) = @_;
	my $c = $self->{cluster};
	my @result;

	$c->wait_until("the writer runs $sql",
		sub { !(@result = $c->in($database)->try_sql($c->writer, $sql))[0] });
	return $result[1];
}

sub ids { return split /\n/, $_[0]->on_writer($_[1], "SELECT id FROM $_[0]{table} ORDER BY id"); }

sub new
{
	my ($class, $c, $table, $columns, @databases) = @_;
	my $subscriber = PostgreSQL::Test::Cluster->new('subscriber' . ++$count);
	my $self = bless { cluster => $c, table => $table, databases => \@databases,
		subscriber => $subscriber,
		file => $subscriber->basedir . '/consumers' }, $class;
	my @nodes = $c->nodes;
	my @consumers = map { SlotConsumer->new("resumes_$_", $databases[$_]) } 0 .. $#databases;

	$subscriber->init;
	$subscriber->append_conf('postgresql.conf', "wal_retrieve_retry_interval = 1s\n"
		  . "wal_receiver_timeout = 10s\nmax_replication_slots = 10\n");
	$subscriber->start;
	for my $i (0 .. $#databases)
	{
		my $hosts =
		  sprintf "host=%s port=%s dbname=''%s'' target_session_attrs=read-write connect_timeout=3",
		  join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes), $databases[$i];

		$self->on_writer($databases[$i], "DROP PUBLICATION IF EXISTS readers; "
			  . "CREATE PUBLICATION readers FOR TABLE $table (id) WITH (publish = insert)");
		$c->wait_until('a slot is made', sub { $consumers[$i]->create($c->writer) });
		$subscriber->safe_psql('postgres', "CREATE DATABASE d$i");
		$subscriber->safe_psql("d$i", "CREATE TABLE $table ($columns);
			CREATE SUBSCRIPTION subscribes_$i CONNECTION '$hosts' PUBLICATION readers
				WITH (copy_data = false)");
		$self->{before}[$i] = { map { $_ => 1 } $self->ids($databases[$i]) };
	}

	my $parent = $$;

	store(\@consumers, $self->{file});
	return $self if $self->{pid} = fork // die "fork: $!";
	while (getppid == $parent)
	{
		$_->read($nodes[ rand @nodes ], 1 + int rand 5, 1) for @consumers;
		store(\@consumers, "$self->{file}.new");
		rename "$self->{file}.new", $self->{file};
		select undef, undef, undef, 0.2;
	}
	POSIX::_exit(0);
}

sub stop
{
	my ($self) = @_;

	kill 'KILL', $self->{pid} and waitpid delete $self->{pid}, 0 if $self->{pid};
	$self->{subscriber}->stop('immediate');
}

sub judge_database
{
	my ($self, $i, $consumer, $may_fail) = @_;
	my $c = $self->{cluster};
	my $database = $self->{databases}[$i];
	my @ids = grep { !$self->{before}[$i]{$_} } $self->ids($database);
	my $may_be_refused = sub { $may_fail->($c->writer) && $_[0] =~ /^(?:Q0010|55000)/ };
	my (@wrong, @missed, $got);

	QuorumCluster::poll(sub {
		my $is_refused = !$consumer->read($c->writer, 1e6, 1)
		  && $may_be_refused->($consumer->{error});

		$got = $consumer->ids($self->{table});
		return !(@missed = $is_refused ? () : grep { !$got->{$_} } @ids);
	});
	push @wrong, "the consumer in $database has missed @missed: $consumer->{error}" if @missed;
	push @wrong, map { "the consumer in $database has seen that $_" } @{ $consumer->{faults} };
	QuorumCluster::poll(sub {
		$got = $self->{subscriber}->safe_psql("d$i",
			"SELECT string_agg(id::text, ' ' ORDER BY id) FROM $self->{table}");
		return $got eq "@ids" || $may_be_refused->(($c->home->try_sql($c->writer,
			"SELECT quorum._slot_start('subscribes_$i')"))[0]);
	}) or push @wrong, "the subscriber in $database has $got instead of @ids";
	return @wrong;
}

sub judge
{
	my ($self, $may_fail) = @_;
	my $c = $self->{cluster};

	kill 'KILL', $self->{pid} and waitpid delete $self->{pid}, 0;
	my $consumers = retrieve($self->{file});
	my @wrong = map { $self->judge_database($_, $consumers->[$_], $may_fail) } 0 .. $#$consumers;

	$self->stop;
	$c->wait_until('the slots are dropped', sub {
		$c->home->try_sql($c->writer,
			'SELECT pg_drop_replication_slot(name) FROM quorum._labeled_slot');
		$c->home->ask($c->writer, 'SELECT count(*) FROM quorum._slot') eq '0';
	});
	$self->on_writer($_, 'DROP PUBLICATION IF EXISTS readers') for @{ $self->{databases} };
	return @wrong;
}

1;
