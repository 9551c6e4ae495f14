# FaultBookings - a workload of FaultRun: rooms are booked under transaction locks, without
# quorum.check_fence().
#
# A client locks a room, finds its first free night, thinks, and books that night. The table has no
# constraint that would catch a second booking, so only the lock stands in the way. Each kind of
# lock has a room of its own, so that a finding names the kind.
package FaultBookings;

use strict;
use warnings;

my @LOCKS = (
	'SELECT pg_advisory_xact_lock(0)',
	q(SELECT quorum.advisory_xact_lock('room 1')),

	# This one is taken away from a holder that thinks for too long, even without a fault.
	q(SET LOCAL quorum.lock_max_hold = '60ms'; SELECT quorum.advisory_xact_lock(2)));

sub booking
{
	my ($room) = @_;

	return qq(BEGIN;
		$LOCKS[$room];
		INSERT INTO fault_booking (room, night) SELECT $room, free FROM fault_free_night($room) free;
		COMMIT;\n);
}

sub workload
{
	return {
		begin => sub {
			$_[0]->ddl(q(
				CREATE TABLE fault_booking (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), room int, night int,
					booked_on text DEFAULT current_setting('quorum.node_name'));
				CREATE FUNCTION fault_free_night(wanted int) RETURNS int LANGUAGE plpgsql AS $f$
				DECLARE
					free int := (SELECT coalesce(max(night), 0) + 1 FROM fault_booking WHERE room = wanted);
				BEGIN
					PERFORM pg_sleep(random() * 0.1);
					RETURN free;
				END $f$));
		},
		client => join('', map { booking($_) } 0 .. $#LOCKS),
		ended => q(SELECT NOT EXISTS (SELECT FROM quorum.locks)),

		# A gap shows that a booking was seen by the next holder, and is gone.
		wrong => q(SELECT room, format('night %s is booked on %s', night, string_agg(booked_on, ' and '))
				FROM fault_booking GROUP BY room, night HAVING count(*) > 1
			UNION ALL SELECT room, 'a night is missing' FROM fault_booking GROUP BY room HAVING count(DISTINCT night) <> max(night)
			UNION ALL SELECT NULL, 'nothing was booked' WHERE NOT EXISTS (TABLE fault_booking)),

		# Mostly those that outlast a server's lease and leave its sessions alive.
		faults => [qw(all pauses pauses pauses partitions)],
		altered => 'fault_booking',
		tables => ['fault_booking'],
	};
}

1;
