#!/usr/bin/perl
#
# layers.pl SRC - does every file include only what its layer may know?
#
# One check a folder of src. The table in doc/architecture.md says the same in words.
#
use strict;
use warnings;

my $src = shift or die "usage: layers.pl SRC\n";

# What a folder may include of others; a name with a slash is that one header.
my %may_know = (
	raft => [],
	log => [],
	entry => ['raft'],
	clock => ['lib'],
	transport => ['log/crc32c.h'],
	lib => ['session'],
	session => ['raft', 'log', 'lib'],
	worker => ['raft', 'log', 'entry', 'transport', 'clock', 'lib', 'session'],
	# these five still know one another (circles.txt); nothing above does
	capture => ['raft', 'entry', 'clock', 'lib', 'session', 'apply', 'ddl', 'sequence'],
	apply => ['log', 'entry', 'clock', 'lib', 'session', 'capture', 'ddl', 'tablesync'],
	ddl => ['raft', 'entry', 'lib', 'session', 'capture', 'apply', 'sequence', 'tablesync'],
	sequence => ['entry', 'lib', 'session', 'capture', 'apply', 'ddl'],
	tablesync => ['log', 'entry', 'clock', 'lib', 'session', 'capture', 'apply', 'ddl', 'sequence'],
	lock => ['raft', 'entry', 'lib', 'session', 'worker', 'capture'],
	monitor => ['lib', 'session', 'capture', 'tablesync'],
	txn => ['lib', 'session', 'multileader'],
	multileader => ['entry', 'clock', 'lib', 'session', 'capture', 'apply', 'ddl'],
	consistency => ['raft', 'log', 'entry', 'clock', 'lib', 'session', 'capture', 'tablesync'],
);

# Plain C that any of them may use.
my %for_all = map { $_ => 1 } qw(lib/bytes.h lib/splitmix.h);

# These run in the simulator, too.
my %plain_c = map { $_ => 1 } qw(raft log entry);

# SQL of the extension's own runs through lib/internal_sql.h. These run what others have written:
my %runs_others_sql = map { $_ => 1 } (
	'lib/internal_sql.c',
	'ddl/ddl.c', 'ddl/apply_ddl.c',		# statements of users, as those users
	'tablesync/tablesync_schema.c',			# another member's dump, which sets roles itself
	'tablesync/repair_rows.c',				# cursors, between ownsql_become() and ownsql_return()
	'lock/lock_fence_table.c',				# an expression of the table's owner, as who writes the row
	'txn/scheduler.c',						# connected as the role whose saga it is
);

my ($passed, $failed) = (0, 0);

foreach my $dir (glob "$src/*/")
{
	my ($folder) = $dir =~ m{([^/]+)/$};
	my @wrong;

	push @wrong, "nothing says what src/$folder may know" unless $may_know{$folder};
	foreach my $file (glob "$dir*.[ch]")
	{
		open my $in, '<', $file or die "$file: $!\n";
		my ($path) = $file =~ m{([^/]+/[^/]+)$};
		while (my $line = <$in>)
		{
			push @wrong, "$file:$.: SPI without lib/internal_sql.h"
			  if $line =~ /\bSPI_(?:execute|exec|prepare|cursor_open)\w*\(/ && !$runs_others_sql{$path};
			next unless $line =~ /^\s*#\s*include\s+["<]([^">]+)[">]/;
			my $name = $1;
			my ($other) = $name =~ m{^([^/]+)/};

			push @wrong, "$file:$.: $name"
			  if $plain_c{$folder} && $name =~ m{^(postgres|uv|c)\.h$|^(uv|time)\.h$|^sys/time};
			# PostgreSQL has a storage/ and a replication/ of its own
			next unless defined $other && -e "$src/$name" && $other ne $folder;
			push @wrong, "$file:$.: $name"
			  unless $for_all{$name} || grep { $_ eq $other || $_ eq $name } @{ $may_know{$folder} // [] };
		}
		close $in;
	}
	if (@wrong)
	{
		print "src/$folder uses what its layer may not know:\n", map { "  $_\n" } @wrong;
		$failed++;
	}
	else
	{
		$passed++;
	}
}

print "layers: $passed passed, $failed failed\n";
exit($failed ? 1 : 0);
