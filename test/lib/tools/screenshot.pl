#!/usr/bin/perl
#
# screenshot.pl URL FILE.png SECONDS - opens the page in headless Chromium, lets it run that long,
# prints its text, and writes what it looks like.
#
# Chromium is spoken to over its debugging pipe: file descriptors 3 and 4, messages as JSON,
# each with a zero byte behind it.
use strict;
use warnings;

use IO::Handle;
use JSON::PP;
use MIME::Base64;
use POSIX ();

my ($url, $file, $seconds) = @ARGV;
my ($browser) = grep { -x $_ } qw(/usr/bin/chromium /usr/bin/google-chrome);
die "no Chromium found\n" unless $browser && $seconds;

pipe(my $in_read, my $in_write) or die "pipe: $!\n";
pipe(my $out_read, my $out_write) or die "pipe: $!\n";
my $profile = `mktemp -d`;
chomp $profile;
my $pid = fork // die "fork: $!\n";
if ($pid == 0)
{
	my ($from, $to) = map { POSIX::dup(fileno $_) } $in_read, $out_write;

	POSIX::dup2($from, 10);
	POSIX::dup2($to, 11);
	POSIX::dup2(10, 3);
	POSIX::dup2(11, 4);
	open STDERR, '>', '/dev/null';
	$ENV{HOME} = $profile;
	exec $browser, split(' ', '--headless --no-sandbox --disable-gpu --disable-dev-shm-usage --hide-scrollbars ' .
		'--remote-debugging-pipe --window-size=1180,1137'), "--user-data-dir=$profile";
}
close $in_read;
close $out_write;
$in_write->autoflush;

my $id = 0;
my $session;

sub ask
{
	my ($method, %params) = @_;
	my $message = { id => ++$id, method => $method, params => \%params, $session ? (sessionId => $session) : () };

	print $in_write encode_json($message), "\0";
	local $/ = "\0";
	while (defined(my $line = <$out_read>))
	{
		chomp $line;
		my $answer = decode_json($line);
		next unless ($answer->{id} // 0) == $id;
		die "$method: $answer->{error}{message}\n" if $answer->{error};
		return $answer->{result};
	}
	die "Chromium has ended\n";
}

$SIG{ALRM} = sub { die "Chromium does not answer\n" };
alarm 60 + $seconds;
my $target = ask('Target.createTarget', url => $url);
$session = ask('Target.attachToTarget', targetId => $target->{targetId}, flatten => JSON::PP::true)->{sessionId};
sleep $seconds;
binmode STDOUT, ':utf8';
print ask('Runtime.evaluate', expression => 'document.body.innerText')->{result}{value}, "\n";
open my $png, '>:raw', $file or die "$file: $!\n";
print $png decode_base64(ask('Page.captureScreenshot', format => 'png')->{data});
close $png;

END
{
	if ($pid)
	{
		kill 'TERM', $pid;
		waitpid $pid, 0;
		system 'rm', '-rf', $profile if $profile;
	}
}
