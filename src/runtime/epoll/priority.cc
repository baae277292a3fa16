#include "runtime/epoll/priority.h"

#include <cstdint>
#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <utility>

namespace asterias::runtime {
namespace {

constexpr uint64_t kShortSliceNanoseconds = 300'000;
constexpr uint64_t kResetOnFork = 1;  // threads that this one starts get the default

// The first version of the kernel's sched_attr, which the C library does not declare.
struct Attributes {
    uint32_t size = sizeof(Attributes), policy = 0;
    uint64_t flags = 0;
    int32_t nice = 0;
    uint32_t priority = 0;
    uint64_t runtime = 0, deadline = 0, period = 0;
};

thread_local bool has_latency = false, has_throughput = false;

// A failure is ignored, because the thread works without the hint.
void hint(uint32_t policy, uint64_t flags, uint64_t slice_nanoseconds) {
    Attributes now;
    if (::syscall(SYS_sched_getattr, 0, &now, sizeof now, 0) != 0) return;
    if (now.policy != SCHED_OTHER && now.policy != SCHED_BATCH) return;
    const Attributes wanted{.policy = policy,
                            .flags = now.flags | flags,
                            .nice = now.nice,
                            .runtime = slice_nanoseconds};
    ::syscall(SYS_sched_setattr, 0, &wanted, 0);
}

}  // namespace

void prefer_latency() {
    if (!std::exchange(has_latency, true)) hint(SCHED_OTHER, kResetOnFork, kShortSliceNanoseconds);
}

void prefer_throughput() {
    if (!has_latency && !std::exchange(has_throughput, true)) hint(SCHED_BATCH, 0, 0);
}

}  // namespace asterias::runtime
