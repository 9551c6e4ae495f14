#!/usr/bin/perl
#
# private.pl ROOT - are PostgreSQL's private parts used in src/pg only, and listed with a test each?
#
use strict;
use warnings;

use File::Find;

my $root = shift or die "usage: private.pl ROOT\n";
my $page = 'src/pg/porting.md';

my $private = join '|', qw(
  boot_val BecomeLockGroup\w+ BTPageGet\w+ BTreeTuple\w+ copyfrom_internal domainData evalfunc ExecProcNodeReal FeBeWaitSet fn_addr fpRelId guc_tables InstrAlloc
  lockGroupLeader myProcLocks PgStat_TableXactStatus portalSnapshot PqCommMethods predicate_internals pq_startmsgread rd_indexprs rd_isvalid rd_statvalid regd_count SetParallelStartTimestamps show_hook waitProcs walwriterLatch
  XactLogAbortRecord XidGenLock);

# Not even there. A system call filter may forbid the first two.
my $refused = 'sched_setattr|sched_yield|GenericXLog\w+|_bt_\w+|CopyFromErrorCallback';

sub text_of
{
	open my $in, '<', $_[0] or die "$_[0]: $!\n";
	local $/;
	return <$in>;
}

my @wrong;
my $listing = text_of("$root/$page");

find({ no_chdir => 1, wanted => sub {
	my ($path) = m{^\Q$root\E/(src/.*\.[ch])$} or return;
	my $code = text_of($_) =~ s{/\*.*?\*/}{}gsr;

	push @wrong, "$path uses $1" if $code =~ /\b(?:SYS_)?($refused)\b/;
	push @wrong, "$path uses $1, which belongs in src/pg" if $path !~ m{^src/(pg/|compat\.h)} && $code =~ /\b($private)\b/;
	push @wrong, "$page does not list $path with a test" if $path =~ m{^src/pg/(\w+\.c)$} && $listing !~ /^\| `\Q$1\E` .*\| `\S+` \|$/m;
} }, "$root/src");
push @wrong, map { "$page names $_, which does not exist" } grep { !-e "$root/$_" } $listing =~ m{`((?:src|sql|test)/[\w/.]+)`}g;

print map { "$_\n" } @wrong;
printf "layers: %d passed, %d failed\n", @wrong ? (0, 1) : (1, 0);
exit(@wrong ? 1 : 0);
