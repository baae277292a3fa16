// runtime/epoll/priority.h: tells the kernel's scheduler which threads clients wait for. No call
// needs a privilege or changes a thread's share of the processor. A thread to which the operator
// has given another policy keeps it.
// Threading: each function applies to the calling thread, and only its first call does anything.
#pragma once

namespace asterias::runtime {

// The thread asks for a short time slice. Linux 6.12 and later then run it sooner after it wakes.
void prefer_latency();
// The thread does not preempt another one when it wakes. Does nothing after prefer_latency().
void prefer_throughput();

}  // namespace asterias::runtime
