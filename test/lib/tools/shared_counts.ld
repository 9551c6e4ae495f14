/* For shared_counts.c: the list of gcov's objects, and all their counters on pages of their own. Needs -fdata-sections. */
SECTIONS
{
	.gcov_info :
	{
		objects_begin = .;
		KEEP(*(.gcov_info))
		objects_end = .;
	}
	.gcov_counters : ALIGN(CONSTANT(MAXPAGESIZE))
	{
		counters_begin = .;
		*(.bss.__gcov0.*)
		. = ALIGN(CONSTANT(MAXPAGESIZE));
		counters_end = .;
	}
}
INSERT AFTER .data;
