# Transcript - runs a release's files through pg_regress or pg_isolation_regress, and finds the
# statements whose result differs from the release's expected output.
#
# Comparing the text would report every reworded message, and miss a changed SQLSTATE, which the
# expected files rarely show. So each message is replaced by its SQLSTATE before the comparison.
# The SQLSTATEs come from the server's log, and those of the expected output from a run on the
# release's own build.
package Transcript;

use strict;
use warnings;

use File::Basename;
use IPC::Run;
use List::Util qw(all first);
use PostgreSQL::Test::Utils;
use QuorumCluster;

my $LEVEL = qr/ERROR|FATAL|WARNING|NOTICE|INFO/;
my $RULE = qr/^-+(?:\+-+)*$/;	# under the header of a table
my $FOOTER = qr/^\(\d+ rows?\)$/;

# A file that expects PREPARE TRANSACTION to be refused does not end the transaction. Where today's
# build accepts the statement, the rest of the file would wait for its locks forever.
sub end_blocking_transactions
{
	my ($node) = @_;

	$node->psql('postgres', q(
		SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts WHERE EXISTS (
			SELECT FROM pg_locks WHERE waitstart < now() - interval '2 s' AND 0 = ANY (pg_blocking_pids(pid))) \gexec));
}

# Returns the folder with the results, and the SQLSTATE of each message.
sub run
{
	my ($release, $build, $runner, @names) = @_;
	my $node = $release->start_server($build);
	my $out = "$PostgreSQL::Test::Utils::log_path/" . basename($runner) . '_' . $node->name;
	my %states;

	mkdir $out;
	my $process = IPC::Run::start([ $runner, "--bindir=$ENV{PGQ_BIN}", '--host', $node->host, '--port', $node->port,
			'--inputdir', $release->path('.'), "--outputdir=$out", '--use-existing', '--dbname=postgres', @names ],
		'>&', "$out/output");
	my $checked = time;

	QuorumCluster::poll(sub {
		if (time > $checked + 2)
		{
			end_blocking_transactions($node);
			$checked = time;
		}
		$process->reap_nb;
		return !$process->pumpable;
	}, 600) or die "$runner does not end:\n" . slurp_file("$out/output");
	$process->finish;
	# Status 1 only says that the text differs.
	$? == 0 || $? == 1 << 8 or die "$runner has failed:\n" . slurp_file("$out/output");
	$node->stop;

	my $log = slurp_file($node->logfile);
	$states{"$1 $3"}{$2} = 1 while $log =~ /\b($LEVEL):  (\w{5}): (.*?)(?: at character \d+)?$/mg;
	return ("$out/results", { map { $_ => join '/', sort keys %{ $states{$_} } } keys %states });
}

# Splits psql's output at the lines of the script, which psql echoes. Returns pairs of a
# statement and the lines that it has printed. Each line of the script has a pair.
sub split_at_echoes
{
	my ($script, $output) = @_;
	my @script = grep { $_ ne '' } split /\n/, $script =~ s/\bFROM stdin\b[^\n]*;[^\n]*\n\K.*?^\\\.\n//imsgr;
	my @parts = ([ 'the beginning', [] ]);
	my $statement = '';

	for my $line (split /\n/, $output)
	{
		if (!@script || $line ne $script[0])
		{
			push @{ $parts[-1][1] }, $line;
			next;
		}
		shift @script;
		$statement .= " $line" unless $line =~ /^\s*--/;
		push @parts, [ join(' ', split ' ', $statement), [] ];
		$statement = '' if $line =~ /;\s*(?:--.*)?$|^\\|\\g\w*\b[^']*$/;
	}
	return @parts;
}

# The same for the isolation tester, with a pair for each permutation.
sub split_at_permutations
{
	my (undef, $output) = @_;

	return map { my ($first, @lines) = split /\n/; [ $first, \@lines ] } split /^starting (?=permutation: )/m, $output;
}

# Turns printed lines into items: a table becomes a list of rows, each a list of cells, with the
# header first. A message becomes its level and SQLSTATE. Any other line stays as it is.
sub items
{
	my ($lines, $states, $keeps_notices) = @_;
	my @lines = @$lines;
	my @items;

	while (defined(my $line = shift @lines))
	{
		my $is_aligned = @lines && $lines[0] =~ $RULE;

		if (($is_aligned || $line =~ /^\w+(?:\|\w+)+$/) && grep { /$FOOTER/ } @lines)
		{
			my $layout = $is_aligned && join ' x ', map { 'a' . length } split /\+/, shift @lines;
			my @rows = ($line);

			push @rows, shift @lines until $lines[0] =~ $FOOTER;
			shift @lines;
			push @items, [ map { $is_aligned ? cells($layout, $_) : [ split /\|/, $_, -1 ] } @rows ];
		}
		elsif (my ($prefix, $level, $text) = $line =~ /^((?:\w+: )?)($LEVEL):  (.*?)(?: at character \d+)?$/)
		{
			my $state = $level eq 'NOTICE' && $keeps_notices ? $text : $states->{"$level $text"} // $text;

			push @items, "$prefix$level $state";
			# These explain the message. The lines of a DETAIL or CONTEXT have no mark of their own.
			next unless @lines && $lines[0] =~ /^(?:DETAIL|HINT|CONTEXT|QUERY|LINE \d+):/;
			shift @lines while @lines && $lines[0] !~ /^(?:(?:\w+: )?$LEVEL:  |step )/ && ($lines[1] // '') !~ $RULE;
		}
		elsif ($line ne '')
		{
			push @items, $line;
		}
	}
	return @items;
}

sub cells
{
	my ($layout, $row) = @_;

	utf8::decode($row);
	return [ map { utf8::encode(my $cell = s/^ +| +$//gr); $cell } unpack $layout, $row . ' ' x 2000 ];
}

sub as_lines { return map { ref $_ ? map { join(' | ', @$_) =~ s/^$/(empty)/r } @$_ : $_ } @_; }

# The table without the columns that were added at its end. A renamed column counts under its old
# name if one of those has that name and the same values, since a program then finds both.
sub with_old_columns
{
	my ($old_names, $table) = @_;
	my ($names, @rows) = @$table;
	my $last = $#$old_names;

	return $table if $#$names <= $last;
	my @names = map {
		my $i = $_;
		my $twin = first { $names->[$_] eq $old_names->[$i] } $last + 1 .. $#$names;

		$names->[ defined $twin && (all { $_->[$i] eq $_->[$twin] } @rows) ? $twin : $i ];
	} 0 .. $last;

	return [ \@names, map { [ @$_[ 0 .. $last ] ] } @rows ];
}

# Today's items without what has merely been added: notices, warnings, and columns at the end.
sub without_additions
{
	my ($was, $now) = @_;
	my @tables = grep { ref } @$was;
	my (%allowed, @kept);

	$allowed{$_}++ for grep { !ref } @$was;
	for my $item (@$now)
	{
		if (!ref $item)
		{
			push @kept, $item unless $item =~ /^(?:\w+: )?(?:WARNING|NOTICE|INFO) / && --$allowed{$item} < 0;
			next;
		}
		push @kept, @tables ? with_old_columns(shift(@tables)->[0], $item) : $item;
	}
	return @kept;
}

sub lines_beyond
{
	my ($lines, $others) = @_;
	my %count;

	$count{$_}++ for @$others;
	return grep { --$count{$_} < 0 } @$lines;
}

# The difference (Differences.pm) between the items of a statement then and now, if there is one.
sub difference
{
	my ($file, $statement, $old, $new) = @_;
	my @was = as_lines(@$old);
	my @now = as_lines(without_additions($old, $new));

	return if join("\n", @was) eq join("\n", @now);
	my @lost = lines_beyond(\@was, \@now);
	my @gained = lines_beyond(\@now, \@was);

	# If only the order differs, all lines are shown.
	return { file => $file, statement => $statement, @lost || @gained ? (was => \@lost, now => \@gained) : (was => \@was, now => \@now) };
}

# The differences of these files, of which the first makes the cluster.
sub differences
{
	my ($release, $runner, $split, @files) = @_;
	my @names = map { basename($_) =~ s/\.\w+$//r } @files;
	my (undef, $own_states) = run($release, 'own', $runner, @names);
	my ($results, $states) = run($release, 'today', $runner, @names);
	my @found;

	for my $i (0 .. $#files)
	{
		my $script = $release->text_of($files[$i]);
		my @was = $split->($script, $release->text_of("expected/$names[$i].out"));
		my @now = $split->($script, slurp_file("$results/$names[$i].out"));
		# What a script prints by its own RAISE NOTICE is a result, and not wording.
		my $keeps_notices = $script =~ /\bRAISE NOTICE\b/i;

		for my $part (@was)
		{
			my ($statement, $lines) = @$part;
			my $today = shift @now;
			my @old = items($lines, $own_states, $keeps_notices);
			my @new = $today ? items($today->[1], $states, $keeps_notices) : 'the output has ended';

			push @found, difference($files[$i], $statement, \@old, \@new);
			last unless $today;
		}
	}
	return @found;
}

1;
