# write_pages.pl PAGE... <RESULTS - replace each table between <!-- PART --> and <!-- end --> by that part's results.
#
# Table "headline" repeats some ratios from the tables of the pages that are named before its own.
use strict;
use warnings;

use lib '.';
use Bench;

my $TABLE = qr/<!-- (\w+) -->((?:(?!<!--).)*)<!-- end -->/s;
my %results = join('', <STDIN>) =~ /$TABLE/g;
my %tables;

# Text, part, a pattern for its rows, and the column unless it is the last.
my @HEADLINES = (
	[ 'single-row UPDATE on network volumes, with 1, 4, 16 and 64 clients', 'cloud',
		'single-row UPDATE, \d+ clients? \|' ],
	[ 'the same on a local disk, with 1, 4, 16, 64 and 256 clients', 'small',
		'UPDATE, .*commits/s' ],
	[ 'the same with 1 and 64 clients, where flushes cost nothing', 'memory', 'UPDATE' ],
	[ 'order entry in the shape of TPC-C, with 1, 12 and 48 clients', 'application', 'order entry' ],
	[ "sysbench's `oltp_read_write` with 64 clients", 'sysbench', '`oltp' ],
	[ 'COPY of a million rows', 'larger', 'COPY' ],
	[ 'a migration of 400 statements', 'schema', 'a migration', 4 ],
	[ 'INSERT with NOTIFY, with 16 and 64 clients', 'notify', 'INSERT' ],
	[ 'strong reads on the leader and on a follower, where all members write', 'reads', 'strong' ]);

sub headline
{
	my $table = "\n| load | rate, as a ratio to native replication |\n| --- | --- |\n";

	for (@HEADLINES)
	{
		my ($text, $part, $rows, $column) = @$_;

		$table .= "| $text | " . join(', ', map { (split / ?\| ?/)[ $column // -1 ] } $tables{$part} =~ /^(\| $rows.*)$/mg) . " |\n";
	}
	return "$table\n";
}

sub table
{
	my ($part, $old) = @_;

	$tables{$part} = $part eq 'headline' ? headline() : $results{$part} // $old;
	return "<!-- $part -->$tables{$part}<!-- end -->";
}

write_file($_, read_file($_) =~ s/$TABLE/table($1, $2)/ger) for @ARGV;
