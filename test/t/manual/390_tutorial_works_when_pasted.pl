# The examples of the README and the tutorial work when they are pasted, on the servers of "make cluster".
#
# A block of language sh goes to a shell. One of language sql begins with "-- on n1" or "-- on writer", and goes to that
# psql in one piece. Nothing is repeated, and nothing waits between lines or blocks.
#
#	-- gives 1		is the output of that line
#	-- ERROR 40001		is its SQLSTATE; any other error fails the test
use strict;
use warnings;

use Cwd;
use File::Basename;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

chdir "$ENV{PGQ_TEST_DIR}/.." or die "chdir: $!";
$ENV{PGQ_TMP} = getcwd;
$ENV{PGQ_BUILD} = PostgreSQL::Test::Utils::tempdir;
my %terminal;

sub blocks_of { return $_[0] =~ /^```((?:sh|sql)\n.*?)^```/msg; }

sub open_terminal
{
	my ($member) = @_;
	my $terminal = { in => '', out => '' };

	$terminal->{psql} = IPC::Run::start([ qw(test/lib/tools/cluster.sh psql), $member,
			qw(-XAtq -v VERBOSITY=verbose) ],
		'<', \$terminal->{in}, '>&', \$terminal->{out}, $terminal->{timer} = IPC::Run::timeout(180));
	return $terminal;
}

sub close_terminals
{
	for my $terminal (grep { defined } delete @terminal{@_})
	{
		$terminal->{in} = "\\q\n";
		$terminal->{timer}->start;
		$terminal->{psql}->finish;
	}
}

sub paste_sql
{
	my ($heading, @lines) = @_;
	my ($member) = $heading =~ /^-- on (n\d|writer)$/ or die "a block does not name its member: $heading";
	my $terminal = $terminal{$member} //= open_terminal($member);

	$terminal->{out} = '';
	$terminal->{in} = join '', map { "$_\n\\echo ==\n" } @lines;
	$terminal->{timer}->start;
	$terminal->{psql}->pump until (() = $terminal->{out} =~ /^==\n/mg) == @lines;
	note $terminal->{out};

	my @outputs = split /^==\n/m, $terminal->{out}, -1;
	my @wrong = grep {
		my ($wanted) = $lines[$_] =~ /-- gives (.*)/;

		join('', $outputs[$_] =~ /(?:ERROR|FATAL|error):\s+(\w+)/) ne join('', $lines[$_] =~ /-- ERROR (\w{5})/)
		  || defined $wanted && $outputs[$_] ne "$wanted\n";
	} 0 .. $#lines;
	is(join('', map { "$lines[$_]\n-> $outputs[$_]" } @wrong), '', "$member: " . $lines[0] =~ s/\s+--.*//r);
}

sub paste
{
	my ($language, @lines) = split /\n/, $_[0];

	return paste_sql(@lines) if $language eq 'sql';
	close_terminals(map { /\bkill (n\d)/ ? ($1, 'writer') : () } @lines);
	is(system('sh', '-ec', join "\n", @lines), 0, $lines[0]) or die 'the rest depends on it';
}

# Each part of the tutorial starts a cluster in its first block, and stops it in its last.
my (undef, @parts) = split /^## /m, slurp_file('doc/tutorial.md');
my ($one_writer, $all_writers) = map { [ blocks_of($_) ] } @parts;
is(scalar @parts, 2, 'the tutorial has two parts');

END { local $?; system 'make', 'cluster-stop' if -e "$ENV{PGQ_BUILD}/running-cluster"; }

# Runs the block that starts a cluster, and returns what it prints.
sub start_cluster
{
	my ($block, $name) = @_;
	my $command = $block =~ s/^sh\n//r;
	my $instructions = `$command`;

	is($?, 0, $command =~ s/\n//r) or die 'the rest depends on it';
	# The servers' logs are to outlive them.
	link $_, "$PostgreSQL::Test::Utils::log_path/390_tutorial_${name}_" . basename($_) or die "$_: $!" for glob 'pgq-cluster.*/n?.log';
	return $instructions;
}

sub paste_all
{
	@_ or die 'a page has no examples';
	paste($_) for @_;
	close_terminals(keys %terminal);
}

my $instructions = start_cluster(shift @$one_writer, 'one');
my $stop = pop @$one_writer;
paste_all(@$one_writer);
my $to_writer = join '; ', $instructions =~ /^  (export .*|.*read-write')$/mg;
paste("sh\ntest/lib/tools/cluster.sh kill n1\ntest/lib/tools/cluster.sh start n1");
like(`$to_writer -XAt -c 'SELECT writers, node_name FROM quorum.status'`, qr/^one\|n\d$/, 'with WRITERS=one, the printed command finds the writer');
paste($stop);

command_fails_like([qw(make cluster WRITERS=two)], qr/WRITERS is one or all/, 'an unknown mode is refused');
append_to_file("$ENV{PGQ_BUILD}/running-cluster", "$ENV{PGQ_TMP}/gone\n");
command_fails_like([qw(test/lib/tools/cluster.sh psql n1)], qr/make cluster starts one/,
	'a cluster whose directory is gone does not count');

start_cluster(shift @$all_writers, 'all');
$stop = pop @$all_writers;
paste_all(blocks_of(slurp_file('README.md')));
paste_all(@$all_writers);
command_fails_like([qw(test/lib/tools/cluster.sh kill n4)], qr/needs a member/,
	'an unknown member is refused');
command_fails_like([qw(test/lib/tools/cluster.sh start n1)], qr/running already/,
	'so is a second start');
paste($stop);

done_testing();
