/* Loaded with LD_PRELOAD. Adds days to the wall clock of a program; the monotonic clock stays as it is.
 * The number of days is the target of the symbolic link $WALL_CLOCK.
 *
 * libfaketime cannot be used: it allocates when it starts, and the programs' allocator reads the clock. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    const char *link = clock == CLOCK_REALTIME ? getenv("WALL_CLOCK") : nullptr;
    char days[16] = {};
    if (result == 0 && link && readlink(link, days, sizeof days - 1) > 0) {
        time->tv_sec += atol(days) * 86400;
    }
    return result;
}
