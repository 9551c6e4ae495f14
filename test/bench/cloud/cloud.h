/*-------------------------------------------------------------------------
 *
 * cloud.h
 *		The file through which cloud.pl sets the delays and reads the counts.
 *
 * The variable CLOUD names the file. The wire and all servers map it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef BENCH_CLOUD_H
#define BENCH_CLOUD_H

#include <err.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

typedef struct Cloud
{
	_Atomic int64_t flush_us;
	_Atomic int64_t one_way_us;
	_Atomic int64_t bytes;		/* of all packets so far */
	_Atomic int64_t flushes;	/* of all servers so far */
} Cloud;

/* Maps the file, and makes this process's sleeps as exact as the kernel can. */
static inline Cloud *
cloud_attach(void)
{
	const char *path = getenv("CLOUD");
	const int	fd = open(path != nullptr ? path : "", O_RDWR);
	Cloud	   *cloud = mmap(nullptr, sizeof(Cloud), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	if (cloud == MAP_FAILED)
		err(1, "could not map the file that CLOUD names");
	close(fd);
	prctl(PR_SET_TIMERSLACK, 1);
	return cloud;
}

#endif							/* BENCH_CLOUD_H */
