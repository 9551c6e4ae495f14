# Observer - one kept connection to each server, for queries that only look. A new backend
# spends some 15 ms on its page faults and caches, and a test looks hundreds of times.
#
# A query goes here only if a new session would give the same answer. All others get a new
# connection, as all do with PGQ_NO_OBSERVER=1.
package Observer;

use strict;
use warnings;

use PlainQuery;
use Time::HiRes ();

# What may stand before a parenthesis: key words, and functions that neither read nor change a session's state.
my %IS_HARMLESS = map { $_ => 1 } qw(
	all and any array as by else except exists filter from in join not on or over row select then union using values when where
	abs array_agg avg bool_and bool_or coalesce concat concat_ws count format generate_series greatest hashtextextended
	least left length max md5 min nullif octet_length rank round string_agg sum to_regclass unnest
	col_description format_type obj_description pg_get_constraintdef pg_get_expr pg_get_indexdef pg_get_ruledef
	pg_get_statisticsobjdef pg_get_triggerdef);

# SQL that could notice the observer or its unreported statistics, wait for it, or change what new sessions get.
my $NEEDS_ROOM = qr/\bpg_stat(?:io)?_|\bstat_|pg_reload_conf|\b(?:ALTER|CREATE|DROP)\s+(?:DATABASE|EXTENSION|EVENT)\b/i;

# What a new session would take from the catalogs. The view of one row makes it a monitoring
# query, which waits for no read level or lease (read_has_to_wait).
my $DEFAULTS = 'SELECT s.* FROM pg_catalog.pg_db_role_setting s, pg_catalog.pg_stat_archiver';

my %kept;	# by process, since tests fork, and by data directory
my %looks_in;	# by SQL text, since the same ones come again and again

# Not SELECT 1, which asks whether the server takes connections.
sub only_looks
{
	my ($sql) = @_;

	$sql =~ s/'[^']*'//g;
	return $sql =~ /^\s*(?:(?:SELECT|WITH)\b.*\bFROM|TABLE)\b/is
	  && $sql !~ /\b(?:INTO|UPDATE|DELETE|SHARE|pg_settings)\b|--|\\/i
	  && !grep { !$IS_HARMLESS{ lc $_ } } $sql =~ /([\w."]+)\s*\(/g;
}

# The statements, if all of them only look.
sub looks_in
{
	my ($sql) = @_;
	my @statements = only_looks($sql) ? PlainQuery::statements($sql) : ();

	return (grep { !only_looks($_) } @statements) ? () : @statements;
}

# Changes when the server starts, begins to stop, or is configured.
sub files_stamp
{
	my $data = $_[0]->data_dir;

	return join ' ', map { (Time::HiRes::stat("$data/$_"))[ 7, 9 ] } qw(postmaster.pid postgresql.conf postgresql.auto.conf pg_hba.conf);
}

sub leave
{
	my ($node) = @_;
	my $connection = delete $kept{$$}{ $node->data_dir } or return;

	PlainQuery::hang_up($connection);
}

sub make_room_for
{
	my ($node, $sql) = @_;

	return 0 unless ($sql // '') =~ $NEEDS_ROOM;
	leave($node);
	return 1;
}

# As PlainQuery::run.
sub run
{
	my ($node, $db, $sql, $timeout_s) = @_;

	return PlainQuery::run(@_)
	  if make_room_for($node, $sql) || $ENV{PGQ_NO_OBSERVER} || $ENV{PGOPTIONS} || $db ne 'postgres'
	  || PlainQuery::needs_libpq($node, $db);
	my @statements = @{ $looks_in{$sql} // [ looks_in($sql) ] } or return PlainQuery::run(@_);

	$looks_in{$sql} = \@statements;
	my $stamp = files_stamp($node) . ($ENV{PGAPPNAME} // '');
	my $old = delete $kept{$$}{ $node->data_dir };
	my $connection = $old // PlainQuery::dial($node, $db) // return (-1, '', "$!");
	my ($status, $defaults, $reports) = PlainQuery::converse($connection, $timeout_s, $DEFAULTS) or return;

	# A silent server has used up the time.
	return (-1, '', $reports) unless $connection->{is_ready} || PlainQuery::is_readable($connection->{socket}, 0);
	$stamp .= $defaults;
	if ($status != 0 || ($connection->{stamp} //= $stamp) ne $stamp)
	{
		PlainQuery::hang_up($connection);
		return $old ? run(@_) : PlainQuery::run(@_);
	}
	my @result = PlainQuery::converse($connection, $timeout_s, @statements);

	$kept{$$}{ $node->data_dir } = $connection if $connection->{is_ready};
	return @result;
}

1;
