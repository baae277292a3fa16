// tests/clock.c: a process whose wall clock runs ahead of the machine's. Built and preloaded by
// tests/_clock.py, which moves the clock while the process runs: CLOCK_CONTROL names a file that
// both map, with the seconds to add. The monotonic clock stays as it is.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int (*real)(clockid_t, struct timespec*);
static const int64_t nothing;
static const int64_t* ahead_seconds = &nothing;

__attribute__((constructor)) static void begin(void) {
    *(void**)&real = dlsym(RTLD_NEXT, "clock_gettime");
    const char* path = getenv("CLOCK_CONTROL");
    const int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return;
    void* mapped = mmap(NULL, sizeof(*ahead_seconds), PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    if (mapped != MAP_FAILED) ahead_seconds = mapped;
}

int clock_gettime(clockid_t clock, struct timespec* now) {
    // The allocator of a sanitizer asks before begin(), at a moment when dlsym must not run.
    const int result = real ? real(clock, now) : (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME)
        now->tv_sec += __atomic_load_n(ahead_seconds, __ATOMIC_RELAXED);
    return result;
}
