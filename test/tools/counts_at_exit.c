/*
 * counts_at_exit.c
 *		Preloaded into the servers of "make coverage".
 *
 * Most tests end with an immediate shutdown, in which a process leaves by
 * _exit(). gcov would then lose all that the workers have counted.
 * stage.sh gives gcov's function a name that the library's exports.map admits.
 */
#include <dlfcn.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

void
_exit(int status)
{
	void		(*write_counts) (void) = (void (*) (void)) dlsym(RTLD_DEFAULT, "write_counts_main");

	if (write_counts != NULL)
		write_counts();
	for (;;)
		syscall(SYS_exit_group, status);
}
