/* Preloaded into each process of a stage. It adds the seconds in /etc/clock-offset to the wall
 * clock, so that the examples show the same day and hour whenever they run. libfaketime cannot do
 * that here: it is configured through the environment, which the launcher does not inherit. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    long result = syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) {
        int before = errno;
        char offset[32] = {0};
        /* A link is read and replaced in one step. */
        if (readlink("/etc/clock-offset", offset, sizeof offset - 1) > 0) {
            now->tv_sec += atol(offset);
        }
        errno = before;
    }
    return (int)result;
}
