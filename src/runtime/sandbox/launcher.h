// runtime/sandbox/launcher.h: port::Launcher on a machine. Each program has a worker, which is this
// executable with kWorkerWord as its only argument. Threading: one shard of runtime/epoll.
#pragma once

#include "port/launcher.h"
#include "port/shard.h"
#include "runtime/sandbox/messages.h"

namespace asterias::sandbox {

inline constexpr std::string_view kWorkerWord = "--worker-of-a-program";

// The shard outlives the launcher, and the launcher its children.
std::unique_ptr<port::Launcher> make_launcher(port::Shard& shard, Policy policy);

// The main function of a worker, whose standard input is its socket. Returns its exit code.
int run_worker();

}  // namespace asterias::sandbox
