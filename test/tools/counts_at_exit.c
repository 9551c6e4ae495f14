/*
 * counts_at_exit.c
 *		Preloaded into the servers of "make coverage".
 *
 * Most tests end with an immediate shutdown, in which a process leaves by
 * _exit(). gcov would then lose all that the workers have counted.
 * stage.sh gives gcov's function a name that the library's exports.map admits.
 */
#include <dlfcn.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

/* gcov adds each file to the counts in memory. To be interrupted and begin again would double them. */
static void
block_signals(void)
{
	sigset_t	all;

	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, NULL);
}

void
exit(int status)
{
	void		(*next_exit) (int) = (void (*) (int)) dlsym(RTLD_NEXT, "exit");

	block_signals();
	next_exit(status);
	abort();
}

void
_exit(int status)
{
	void		(*write_counts) (void) = (void (*) (void)) dlsym(RTLD_DEFAULT, "write_counts_main");

	block_signals();
	if (write_counts != NULL)
		write_counts();
	for (;;)
		syscall(SYS_exit_group, status);
}
