#!/usr/bin/perl
#
# wording.pl ROOT - no decision depends on the wording of a message, in C, SQL or shell.
#
# A message may be translated, may quote any name or value, and may be reworded. So code decides by
# a SQLSTATE, a MemberCause or an enum. This check knows a message by the name of its variable or
# column, and the output of a program by the program's name. wording.list has the exceptions.
#
use strict;
use warnings;

chdir(shift // '') or die "usage: wording.pl ROOT\n";

my $noun = qr/message(?:_id)?|detail|hint|reason|why|complaint|error|failure|refusal|obstacle
	|trouble|fault|flaws?|cause/x;
my $name = qr/\b(?:(?:\w+_)?(?:$noun)|SQLERRM|sqlerrm|PQerrorMessage|PQresultErrorMessage)\b/;
my $arguments = qr/(\((?:[^()"]++|"(?:\\.|[^"\\])*+"|(?-1))*+\))/;
my $searches = qr/strstr|strcasestr|memmem|fnmatch|sscanf|pg_str_endswith/;
my $compares = qr/strn?cmp|(?:pg_)?strn?casecmp/;
my $phrase = qr/'[^']*[a-z]{2} [^']*'/;
my $programs = qr/\b(?:pg_(?:controldata|ctl|dump|dumpall|waldump|isready|basebackup)|initdb)\b/;

# Each of these returns the decisions by wording that it finds in a text.
sub in_sql
{
	my $text = $_[0] =~ s/^\s*--.*//mgr;

	return $text =~ /($name\s+(?:NOT\s+)?(?:I?LIKE|SIMILAR\ TO|!?~\*?|\^@)\s*'[^']*')/g,
	  $text =~ /\b(?:WHEN|WHERE|IF|ELSIF|AND|OR|NOT)\s+\(?(?:\w+\.)?
		($name\s*(?:=|<>|(?:NOT\ )?IN\ \(|IS\ (?:NOT\ )?DISTINCT\ FROM)\s*$phrase)/gx,
	  $text =~ /\b((?:substring|strpos|starts_with|split_part|regexp_\w+)
		\((?:\w+\.)?$name(?:,|\ FROM)\s*$phrase)/gx,
	  $text =~ /\b(position\($phrase IN (?:\w+\.)?$name)/g;
}

sub in_c
{
	my $text = $_[0] =~ s{("(?:\\.|[^"\\\n])*")|/\*.*?\*/}{$1 // ''}gser;
	my @found = in_sql($text);

	while ($text =~ /\b($searches|$compares)$arguments/g)
	{
		my ($function, $list) = ($1, $2);
		my $code = $list =~ s/"(?:\\.|[^"\\])*"/LITERAL/gr;

		# A comparison of two variables only asks whether a message has changed.
		next if $function =~ $compares && $code !~ /[(,]\s*[A-Z][A-Z_]+\s*[,)]/;
		push @found, "$function$list" if $code =~ $name;
	}
	return @found;
}

sub in_shell
{
	my @lines = split /\n/, $_[0] =~ s/^\s*#.*//mgr =~ s/(?:\\|(?<=\|))\n/ /gr;
	my $reads = qr/\|\s*(?:LC_ALL=C )?(?:grep|sed|awk)\b|\) (?:=~|==|in\b)/;

	return map { s/^\s+//r } grep {
		/(?:$programs|\bpsql\b.*2>&1).*$reads/ && !/LC_ALL=C (?:$programs|psql)/
		  || /\bcase "?\$\{?$name|\$\{?$name\}?"? (?:=~|==? \*)|\bgrep\b.*<<<"\$$name/
	} @lines;
}

my @failures;

# A pattern that has ceased to match would let everything pass.
for (
	[ \&in_c, 'if (strstr(edata->message, "has the turn") != NULL)' ],
	[ \&in_c, 'return strcmp(remote_reason(remote), TURNED_OFF) == 0;' ],
	[ \&in_c, q(run("SELECT FROM t WHERE detail LIKE '%missing%'");) ],
	[ \&in_sql, q(IF SQLERRM ~ 'lock' THEN) ],
	[ \&in_sql, q(WHEN m.stopped_reason = 'it is being rebuilt' THEN) ],
	[ \&in_sql, q(SELECT substring(detail, '^sync failed: (.*)')) ],
	[ \&in_shell, q(pg_controldata "$1" | sed -n 's/^State: //p') ],
	[ \&in_shell, q(case $error in *refused*) . ') exit ;; esac' ])
{
	push @failures, "the check overlooks: $_->[1]" unless my @found = $_->[0]->($_->[1]);
}

sub slurp
{
	open my $in, '<', $_[0] or die "$_[0]: $!\n";
	return do { local $/; <$in> };
}

my %unused = map { $_ => 1 } grep { !/^(#|$)/ } split /\n/,
  slurp('test/source/layers/wording.list');
my %allowed = %unused;

for my $file (glob '{src,contrib}/{,*/,*/*/,*/*/*/}{*.c,*.h,*.sh,[0-9]*.sql}')
{
	my $find = $file =~ /\.sql$/ ? \&in_sql : $file =~ /\.sh$/ ? \&in_shell : \&in_c;

	for my $found (map { ($file =~ s,.*/,,r) . ': ' . s/\s+/ /gr } $find->(slurp($file)))
	{
		delete $unused{$found};
		push @failures, "$found decides by wording; use a code" unless $allowed{$found};
	}
}
push @failures, map { "wording.list has a line that the source lacks: $_" } sort keys %unused;
print "  $_\n" for @failures;
printf "wording: %d passed, %d failed\n", @failures ? (0, 1) : (1, 0);
exit(@failures ? 1 : 0);
