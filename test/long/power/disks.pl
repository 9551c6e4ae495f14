#!/usr/bin/perl
#
# disks.pl COUNT COMMAND... - run a command with disks whose power it can cut.
#
# Each disk is an ext4 image on a loop device, mounted at $PGQ_DISKS/1, /2, ... The
# command may run as another user. It connects to the socket $PGQ_DISKS/control, sends
# one line, and reads "ok":
#
#	cut N		shut the file system down; what was not flushed is lost
#	mount N		mount it again, which replays its journal
#
# Needs root. In a mount namespace of its own, nothing outlives a run that is killed.
use strict;
use warnings;

use File::Temp qw(tempdir);
use IO::Select;
use IO::Socket::UNIX;
use POSIX qw(WNOHANG);

use constant { EXT4_IOC_SHUTDOWN => 0x8004587d, NO_LOG_FLUSH => 2, DISK_BYTES => 2 << 30 };

my ($count, @command) = @ARGV;

die "usage: disks.pl COUNT COMMAND...\n" unless @command;
die "disks.pl: only root can mount the disks\n" if $> != 0;
my $dir = tempdir('pgq-disks.XXXXXX', TMPDIR => 1, CLEANUP => 1);
my %mounted;

sub run { system(@_) == 0 or die "disks.pl: @_ failed\n"; }

sub mount_disk
{
	my ($n) = @_;

	run('umount', "$dir/$n") if delete $mounted{$n};
	run('mount', '-o', 'loop', "$dir/$n.img", "$dir/$n");
	$mounted{$n} = 1;
}

# The request stops whichever file system the descriptor belongs to, so make sure of that.
sub cut_disk
{
	my ($n) = @_;

	open my $root, '<', "$dir/$n" or die "$dir/$n: $!\n";
	my $device = (stat $root)[0];
	my $numbers = sprintf '%d:%d', $device >> 8 & 0xfff, $device & 0xff | $device >> 12 & 0xfff00;
	open my $backing, '<', "/sys/dev/block/$numbers/loop/backing_file" or die "$dir/$n is not on a loop device\n";
	<$backing> =~ m{/pgq-disks\.\Q${\ substr $dir, -6 }\E/$n\.img$} or die "$dir/$n is not on its image\n";
	my $flags = pack 'L', NO_LOG_FLUSH;
	ioctl $root, EXT4_IOC_SHUTDOWN, $flags or die "could not shut down $dir/$n: $!\n";
}

END
{
	local $?;
	system('umount', '--lazy', "$dir/$_") for keys %mounted;
}

chmod 0755, $dir;
for my $n (1 .. $count)
{
	open my $image, '>', "$dir/$n.img" or die "$dir/$n.img: $!\n";
	truncate $image, DISK_BYTES or die "$dir/$n.img: $!\n";
	close $image;
	mkdir "$dir/$n";
	run('/usr/sbin/mkfs.ext4', '-q', "$dir/$n.img");
	mount_disk($n);
	chmod 01777, "$dir/$n";
}

my $control = IO::Socket::UNIX->new(Local => "$dir/control", Listen => 1) or die "$dir/control: $!\n";
chmod 0666, "$dir/control";
$ENV{PGQ_DISKS} = $dir;
my $pid = fork // die "fork: $!\n";
exec @command or POSIX::_exit(127) if $pid == 0;
$SIG{$_} = sub { kill 'TERM', $pid } for qw(INT TERM);

while (waitpid($pid, WNOHANG) == 0)
{
	my $client = IO::Select->new($control)->can_read(0.2) && $control->accept or next;
	my ($verb, $n) = (<$client> // '') =~ /^(cut|mount) (\d+)$/;

	next unless defined $n && $n >= 1 && $n <= $count;
	print $client eval { $verb eq 'cut' ? cut_disk($n) : mount_disk($n); "ok\n" } // $@;
}
exit($? == 0 ? 0 : 1);
