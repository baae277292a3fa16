// runtime/sandbox/cgroup.h: limits the processor time of programs with cpu.max of cgroup v2.
// 1. Nothing is written outside the one cgroup that systemd or the operator has given to the node.
// 2. A cgroup that shares out processor time can hold no process, so the node moves to its child
//    `node`. A limited program has the child `job-PID`, where PID is the number of its worker.
// 3. The worker stays outside the limit, so a busy program cannot delay its own deadline.
// Reference: Documentation/admin-guide/cgroup-v2.rst of Linux. Threading: any one thread.
#pragma once

#include "runtime/epoll/system.h"
#include "runtime/sandbox/messages.h"

namespace asterias::sandbox {

// Prepares the cgroup in `folder`, and returns that folder. An empty one stands for the cgroup of
// this process, if systemd has marked it as delegated. Requires: no worker has been started.
Result<std::string> claim_cgroup(std::string folder);

// Makes the cgroup of this worker's program. A process enters it by writing "0" to the result.
Result<runtime::Fd> make_cgroup(const Plan& plan);

// Removes the cgroups whose workers are gone. The kernel keeps any that still has a process.
void remove_ended_cgroups(const std::string& folder);

}  // namespace asterias::sandbox
