# LogRecords - finds the records in the segments of a member's log. src/log/rlog_format.c has
# the format.
package LogRecords;

use strict;
use warnings;

use PostgreSQL::Test::Utils;

my ($FIRST_RECORD, $HEADER, $BLOCK, $MAGIC) = (64, 72, 4096, 0x5152);
my ($END, $PADDED) = (1, 2);

# The entries that the log holds, oldest first.
sub of_node
{
	my ($node) = @_;
	my @records;

	for my $file (sort glob $node->data_dir . '/pg_quorum/log/log-*')
	{
		my $bytes = slurp_file($file);
		my $at = $FIRST_RECORD;

		while ($at + $HEADER <= length $bytes)
		{
			my $record = record_at(\$bytes, $at);
			my $last = $records[-1];

			last if $record->{magic} != $MAGIC || $record->{kind} == $END;
			last if $last && ($record->{index} != $last->{index} + 1
				  || $record->{generation} < $last->{generation});
			push @records, { %$record, file => $file };
			$at = $record->{next};
		}
	}
	return @records;
}

# The record that has this offset of a segment. Takes a reference to the segment's bytes.
sub around
{
	my ($bytes, $offset) = @_;
	my $record = record_at($bytes, $FIRST_RECORD);

	$record = record_at($bytes, $record->{next}) while $record->{next} <= $offset;
	return $record;
}

sub record_at
{
	my ($bytes, $at) = @_;
	my %record = (at => $at);

	@record{qw(magic type kind len generation batch_start index term)} =
	  unpack 'x4 v C C V x4 V V Q< Q<', substr $$bytes, $at, $HEADER;
	$record{size} = $HEADER + ($record{len} + 7 & ~7);
	$record{is_padded} = $record{kind} == $PADDED;
	$record{next} = $at + $record{size};
	$record{next} += -$record{next} % $BLOCK if $record{is_padded};
	return \%record;
}

1;
