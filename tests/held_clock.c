// tests/held_clock.c: keeps a node's monotonic clock at or below a time that another process
// raises. HELD_CLOCK names a file that both map, with that time in nanoseconds. bench/callgrind.py
// preloads it, so that the slowness of valgrind makes no timer fire.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { kSecond = 1000000000, kIdleMs = 50 };

static const int64_t never = INT64_MAX;
static const int64_t* ceiling = &never;

__attribute__((constructor)) static void begin(void) {
    const int fd = open(getenv("HELD_CLOCK"), O_RDONLY | O_CLOEXEC);
    ceiling = mmap(NULL, sizeof(*ceiling), PROT_READ, MAP_SHARED, fd, 0);
    if (ceiling == MAP_FAILED) abort();
    close(fd);
}

int clock_gettime(clockid_t clock, struct timespec* now) {
    const int result = (int)syscall(SYS_clock_gettime, clock, now);
    const int64_t most = __atomic_load_n(ceiling, __ATOMIC_RELAXED);
    if (result == 0 && clock == CLOCK_BOOTTIME && now->tv_sec * kSecond + now->tv_nsec > most) {
        now->tv_sec = most / kSecond;
        now->tv_nsec = most % kSecond;
    }
    return result;
}

// While the clock is held, a near timer would make the event loop spin.
int epoll_pwait2(int fd, struct epoll_event* events, int count, const struct timespec* timeout,
                 const sigset_t* signals) {
    const int is_poll = timeout && timeout->tv_sec == 0 && timeout->tv_nsec == 0;
    return epoll_pwait(fd, events, count, is_poll ? 0 : kIdleMs, signals);
}
