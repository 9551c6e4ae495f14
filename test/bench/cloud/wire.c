/*-------------------------------------------------------------------------
 *
 * wire.c
 *		wire DEVICE: gives each packet that leaves by a TUN device back to it, late.
 *
 * zones.sh routes all traffic of its network namespace through that device, so
 * the servers there seem to be in different zones. Not every kernel has netem,
 * which could do the same.
 *
 *-------------------------------------------------------------------------
 */
#define _GNU_SOURCE

#include "cloud.h"

#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <time.h>

#define PACKETS		4096
#define MTU			9000		/* as in zones.sh */

typedef struct Packet
{
	int64_t		due_us;
	ssize_t		len;
	unsigned char data[MTU];
} Packet;

/* The packets on their way are those from head up to tail. */
static Packet ring[PACKETS];
static int	head;
static int	tail;

static int64_t
now_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * INT64_C(1000000) + now.tv_nsec / 1000;
}

static void
take_packets(int fd, Cloud *cloud)
{
	while ((tail + 1) % PACKETS != head && (ring[tail].len = read(fd, ring[tail].data, MTU)) > 0)
	{
		ring[tail].due_us = now_us() + cloud->one_way_us;
		cloud->bytes += ring[tail].len;
		tail = (tail + 1) % PACKETS;
	}
}

static void
deliver_packets(int fd)
{
	for (; head != tail && ring[head].due_us <= now_us(); head = (head + 1) % PACKETS)
		if (write(fd, ring[head].data, ring[head].len) < 0)
			warn("a packet is lost");

	/* The first places are still in the processor's cache. */
	if (head == tail)
		head = tail = 0;
}

int
main(int argc, char **argv)
{
	Cloud	   *cloud = cloud_attach();
	struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
	struct pollfd device = {.fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK), .events = POLLIN};

	if (argc != 2)
		errx(2, "usage: wire DEVICE");
	(void) snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", argv[1]);
	if (ioctl(device.fd, TUNSETIFF, &request) != 0)
		err(1, "could not attach to device %s", argv[1]);
	for (;;)
	{
		const int64_t wait_us = ring[head].due_us - now_us();
		const struct timespec wait = {.tv_nsec = wait_us > 0 ? wait_us * 1000 : 0};

		if (ppoll(&device, 1, head == tail ? nullptr : &wait, nullptr) > 0)
			take_packets(device.fd, cloud);
		deliver_packets(device.fd);
	}
}
