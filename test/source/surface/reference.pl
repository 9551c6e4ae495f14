#!/usr/bin/perl
#
# reference.pl ROOT ERRCODES [--write] - compare the generated pages of doc/reference
# with what they are made from, or write them (make reference).
#
# They are made from the output of reference.sql on standard input, the SQLSTATEs of
# public.list with their meanings in sqlstates.txt, and "pg_quorum --help".
# ERRCODES is PostgreSQL's errcodes.txt. Prints TAP, as part of layer "surface".
use strict;
use warnings;
use utf8;
use open qw(:std :encoding(UTF-8));

use JSON::PP;
use List::Util qw(first uniq);

my ($root, $errcodes, $write) = @ARGV;
die "usage: reference.pl ROOT ERRCODES [--write]\n" unless $errcodes && ($write // '--write') eq '--write';
my $catalog = JSON::PP->new->decode(join '', <STDIN>);
my (@undescribed, @unplaced);

# Title, page, and the names of settings and functions that belong there. The first match counts.
my @SUBJECTS = (
	[ 'Forming a cluster', 'operating/forming', qr/^((listen_)?address|database|(set_)?databases|node_name|peers|cluster_id)$/ ],
	[ 'Members', 'operating/members', qr/^(flow_control_lag|reserved_space|max_member_lag|copy_.*|election_timeout|heartbeat_interval|max_(schema_)?log_size|(create|join|leave|force_new)_(cluster|token)|(alter|remove)_member|member_kind|transfer_leadership|skip_entry|check_database)$/ ],
	[ 'One writer', 'using/one-writer', qr/writer/ ],
	[ 'Maintenance', 'operating/maintenance', qr/maintenance/ ],
	[ 'Tables', 'using/tables',
		qr/^((add|remove)_(table|schema|database)|(un)?declare_local|mixed_transactions)$/ ],
	[ 'Schema changes', 'using/schema-changes', qr/ddl|^(apply_ahead_size|require_same_result)$/ ],
	[ 'Read levels and isolation', 'using/consistency', qr/^(serializable|read_.*|max_staleness|leader_lease|(causal|current)_token|wait_for)$/ ],
	[ 'Commits', 'using/transaction-status', qr/xact_(id|status)|^(commit|applied)_timeout|^write_consistency|^idempotency_key|was_duplicate/ ],
	[ 'Conflicts and replay', 'using/applications', qr/replay|^(row_locks|hot_row_time)$/ ],
	[ 'Change capture', 'using/change-capture', qr/feed|^snapshot_index$/ ],
	[ "Replacements of PostgreSQL's functions", 'using/applications', qr/^(pg_.*|(next|set|curr|last)val)$/ ],
	[ 'Limits', 'operating/sizing', qr/^(max_(write_sets|transaction_size|entry_size|parallel|apply|evaluation|idempotency|saga)|idle_member|prefetch_distance)/ ],
	[ 'Locks, leases and elections', 'using/locks', qr/advisory|(?<!c)lock|lease|fence|^election_/ ],
	[ 'Asynchronous tables', 'using/asynchronous', qr/^set_merge|conflict|sent$|async/ ],
	[ 'Clocks and ids', 'using/clocks', qr/hlc|lamport|clock|^id_|^(next_id|max|min)$/ ],
	[ 'Prepared transactions', 'using/prepared-transactions', qr/^prepared_warning_age$/ ],
	[ 'Two-phase commit', 'using/two-phase-commit', qr/prepare|^execute_on$/ ],
	[ 'Sagas', 'using/sagas', qr/_(saga|step|saga_retry)$|^fail_permanently$/ ],
	[ 'Sharing', 'using/sharing', qr/^(grant|revoke)_read$/ ],
	[ 'Registers', 'using/registers', qr/^register/ ],
	[ 'Consistency check', 'operating/consistency-check',
		qr/^(auto_repair.*|rebuild|verify|resync|schema_check)|digest|kept_r/ ],
	[ 'Dumps', 'operating/backup', qr/^(dumped_state|finish_restore)$/ ],
	[ 'Security', 'operating/security', qr/^(ssl|secret)/ ],
	[ 'Monitoring', 'operating/monitoring',
		qr/^http|^allow_stale_state$|_drift$|^(alter_system|set_hba_rules|drain|set_up_monitoring)$/ ],
	[ 'Versions', 'operating/upgrade', qr/version/ ]);

sub slurp
{
	my ($path) = @_;

	open my $file, '<', $path or die "$path: $!\n";
	return do { local $/; <$file> };
}

sub objects
{
	my ($kind) = @_;

	return sort { $a->{name} cmp $b->{name} || ($a->{arguments} // '') cmp ($b->{arguments} // '') } @{ $catalog->{$kind} };
}

# The object's comment as Markdown. $what names it if it has none.
sub described
{
	my ($object, $what) = @_;

	push @undescribed, $what unless length $object->{comment};
	return ($object->{comment} // '') =~ s/([*<|])/\\$1/gr =~ s/\s+/ /gr;
}

sub code { return '`' . ($_[0] =~ s/timestamp with time zone/timestamptz/gr) . '`'; }

sub table
{
	my ($header, @rows) = @_;

	return join '', map { ('| ' . join(' | ', @$_) . " |\n") =~ s/  +/ /gr } $header, [ ('---') x @$header ], @rows;
}

# A section for each subject that has objects, with the table that $make_table makes of them.
sub by_subject
{
	my ($make_table, @objects) = @_;
	my %of;

	for my $object (@objects)
	{
		my $name = $object->{name} =~ s/^quorum\.//r;
		my $subject = first { $name =~ $_->[2] } @SUBJECTS;

		push @{ $subject ? $of{$subject} //= [] : \@unplaced }, $object;
	}
	return join '', map {
		my ($title, $page) = @$_;

		"\n## $title\n\nSee [$page](../$page.md).\n\n" . $make_table->(@{ $of{$_} });
	} grep { $of{$_} } @SUBJECTS;
}

# 60000 ms is 1min, as SHOW has it.
sub with_unit
{
	my ($value, $unit) = @_;
	my %larger = (kB => [ 1024, 'MB' ], MB => [ 1024, 'GB' ], ms => [ 1000, 's' ], s => [ 60, 'min' ], min => [ 60, 'h' ], h => [ 24, 'd' ]);

	return $value if !$unit || $value <= 0;
	($value, $unit) = ($value / $larger{$unit}[0], $larger{$unit}[1]) while $larger{$unit} && $value % $larger{$unit}[0] == 0;
	return "$value$unit";
}

sub setting_row
{
	my ($setting) = @_;
	my %when = (postmaster => 'restart', sighup => 'reload', user => 'session', internal => 'read only');
	my %varying = ('quorum.node_name' => 'the host name', 'quorum.version' => '', 'quorum.max_transaction_size' => 'the highest');
	my ($default, $min, $max) = map { defined ? with_unit($_, $setting->{unit}) : undef } @$setting{qw(boot_val min_val max_val)};

	return [
		code($setting->{name}),
		$varying{ $setting->{name} } // (length $default ? $default : 'empty'),
		$setting->{enumvals} ? join(', ', @{ $setting->{enumvals} }) : !defined $min ? '' : $setting->{max_val} >= 2**30 - 1 ? "from $min" : "$min to $max",
		$when{ $setting->{context} } // $setting->{context},
		described($setting, "setting $setting->{name}") ];
}

sub settings_page
{
	return <<~'TEXT' . by_subject(sub { table([qw(setting default values change meaning)], map { setting_row($_) } @_) }, objects('setting'));
		# Settings

		A change needs a `restart`, a `reload`, or a SET in the `session`, which for some only a `superuser` may issue.
		TEXT
}

sub signature
{
	my ($function) = @_;
	my @arguments = split /, /, $function->{arguments} =~ s/(DEFAULT (?:NULL|'[^']*'))::[\w\[\] ]+/$1/gr;
	my @results = map { /^OUT (.*)/ } @arguments;
	my $result = $function->{result} // 'void';

	$result =~ s/record$/'(' . join(', ', @results) . ')'/e if @results;
	return code(sprintf '%s%s(%s)%s', { p => 'CALL ', a => 'aggregate ' }->{ $function->{kind} } // '', $function->{name},
		join(', ', map { s/^IN //r } grep { !/^OUT / } @arguments), $result eq 'void' ? '' : " → $result");
}

# Overloads that have the same comment share a row.
sub function_table
{
	my (@rows, %row);

	for my $function (@_)
	{
		my @cells = (described($function, "function $function->{name}($function->{arguments})"), $function->{who});
		my $key = "$function->{name} @cells";

		if ($row{$key}) { $row{$key}[0] .= '<br>' . signature($function); }
		else { push @rows, $row{$key} = [ signature($function), @cells ]; }
	}
	return table([ 'function', 'description', 'EXECUTE' ], @rows);
}

# Users reach these through operators, casts and triggers, so the page only names them.
sub support_section
{
	described($_, "function $_->{name}($_->{arguments})") for @_;
	return "\n## Support functions of types and triggers\n\n"
	  . "These implement the [types, operators and casts](types.md), and the extension's triggers. "
	  . "`\\df+` describes each.\n\n" . join(",\n", uniq map { code($_->{name}) } @_) . ".\n";
}

sub functions_page
{
	my $is_support = sub { $_->{is_support} || $_->{name} =~ /^capture_/ };
	my @called = grep { !$is_support->() } objects('function');
	my @support = grep { $is_support->() } objects('function');

	return <<~'TEXT' . by_subject(\&function_table, @called) . support_section(@support);
		# Functions

		All are in schema `quorum`. Every role may call them, unless column EXECUTE names one. Functions whose names begin with an
		underscore are internal, and may change in any version.
		TEXT
}

sub relation_section
{
	my ($relation) = @_;
	my $name = $relation->{name};

	return "\n## $name\n\n" . ucfirst(described($relation, "relation $name")) . '.'
	  . ($relation->{who} ? " SELECT needs $relation->{who}." : '') . "\n\n"
	  . table([qw(column type description)],
		map { [ code($_->{name}), code($_->{type}) =~ tr/`//dr, described($_, "column $name.$_->{name}") ] } @{ $relation->{columns} });
}

sub views_page
{
	# A superuser's table is internal unless its columns are described.
	my $is_internal = sub {
		$_->{kind} eq 'r' && $_->{who} eq 'superuser' && !$_->{columns}[0]{comment};
	};
	my @internal = grep { $is_internal->() } objects('relation');
	my @public = grep { !$is_internal->() } objects('relation');

	described($_, "table $_->{name}") for @internal;
	return "# Views and tables\n\nAll are in schema `quorum`:\n"
	  . join(",\n", map { "[$_->{name}](#$_->{name})" } @public) . ".\n"
	  . join('', map { relation_section($_) } @public)
	  . "\n## Internal tables\n\nOnly superusers can read these, and `\\dv+` describes each:\n"
	  . join(",\n", map { code($_->{name}) } @internal) . ".\n";
}

sub types_page
{
	my %context = (e => 'explicitly', a => 'in assignments', i => 'implicitly');

	return "# Types and operators\n\nAll are in schema `quorum`. The operators and aggregates also work without it in the `search_path`. [Clocks](../using/clocks.md) and [asynchronous tables](../using/asynchronous.md) explain them.\n"
	  . "\n## Types\n\n"
	  . table([ 'type', 'description', 'operator classes' ], map { [ code($_->{name}), described($_, "type $_->{name}"), $_->{methods} // '' ] } objects('type'))
	  . "\n## Operators\n\n"
	  . table([qw(operator result description)], map { [ code($_->{name}), $_->{result}, described($_, "operator $_->{name}") ] } objects('operator'))
	  . "\n## Casts\n\n"
	  . table([qw(cast applied)], map { [ code($_->{name}), $context{ $_->{context} } ] } objects('cast'));
}

sub errors_page
{
	my %condition = slurp($errcodes) =~ /^(\w{5})\s+[EWS]\s+\w+[ \t]+(\w+)/mg;
	my %meaning = slurp("$root/test/source/surface/sqlstates.txt") =~ /^(\w{5})\t(.*)/mg;
	my @states = grep { ($meaning{$_} // '') ne '-' }
	  slurp("$root/test/source/surface/public.list") =~ /^sqlstate (\w+)/mg;

	return <<~'TEXT' . table([qw(SQLSTATE condition when)],
		# Errors

		Every SQLSTATE that pg_quorum raises. An application has to handle 40001, 08007, 55000 and
		25006 ([applications](../using/applications.md#errors-to-handle)).
		[Troubleshooting](../operating/troubleshooting.md) goes by message.

		TEXT
		map { [ $_, $condition{$_} // '', described({ comment => $meaning{$_} },
			"SQLSTATE $_ (test/source/surface/sqlstates.txt)") ] } sort @states);
}

sub command_page
{
	my $help = qx(bash '$root/src/pg_quorum.sh' --help) or die "pg_quorum --help prints nothing\n";

	# The build fills in this number.
	$help =~ s/version \@LAST_RELEASE\@/the last release/;

	return "# The command `pg_quorum`\n\nIt is installed beside `psql`. Everything it does is SQL or a program of PostgreSQL, and it prints what it runs.\n\n```text\n$help```\n";
}

my %page = (settings => settings_page(), functions => functions_page(), views => views_page(), types => types_page(),
	errors => errors_page(), command => command_page());
my $number = 0;

sub report
{
	my ($what, $complaint) = @_;

	print STDERR $complaint;
	printf "%sok %d - %s\n", $complaint ? 'not ' : '', ++$number, $what;
}

report('everything public is described', join '', map { "no COMMENT or description: $_\n" } @undescribed);
report('each setting and function has a subject', join '',
	map { "not in \@SUBJECTS of test/source/surface/reference.pl: $_->{name}\n" } @unplaced);
for my $name (sort keys %page)
{
	my $path = "doc/reference/$name.md";
	my $text =
	  qq(<!-- Generated by "make reference" (test/source/surface/reference.pl). Do not edit. -->\n)
	  . qq($page{$name});

	if ($write)
	{
		open my $file, '>', "$root/$path" or die "$path: $!\n";
		print $file $text;
		close $file or die "$path: $!\n";
	}
	report("$path is up to date", -e "$root/$path" && slurp("$root/$path") eq $text ? '' : "$path is out of date: run \"make reference\"\n");
}
