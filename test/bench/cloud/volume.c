/*-------------------------------------------------------------------------
 *
 * volume.c
 *		A library for LD_PRELOAD that gives a server the flushes of a network volume.
 *
 * Each fsync() or fdatasync() takes a fixed time, any number of them can wait at
 * once, and none reaches the real disk. A write with O_DSYNC is not delayed, so
 * this library has to learn that flag before the log uses it.
 *
 *-------------------------------------------------------------------------
 */
#include "cloud.h"

#include <time.h>

static Cloud *cloud;

[[gnu::constructor]] static void
attach(void)
{
	cloud = cloud_attach();
}

int
fsync([[maybe_unused]] int fd)
{
	const int64_t us = cloud->flush_us;
	struct timespec left = {us / 1000000, us % 1000000 * 1000};

	cloud->flushes++;
	while (us > 0 && nanosleep(&left, &left) != 0)
		continue;
	return 0;
}

int
fdatasync(int fd)
{
	return fsync(fd);
}
