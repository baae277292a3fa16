// sim/world/programs/launcher.h: the twin of runtime/sandbox. A program is the two words
// "count" and N: it prints the numbers from 1 to N, one in each step, and exits with 0.
// The launchers of all nodes keep one book, which finds these breaches:
// 1. A copy runs twice at the same time.
// 2. A program that does not restart, or a tick of a cron entry, starts twice.
#pragma once

#include <functional>
#include <map>

#include "port/launcher.h"
#include "port/shard.h"

namespace asterias::sim {

struct StartBook {
    struct Start {
        Instant until;  // in virtual time: its end, or else its deadline
    };
    // By "NAME copy N" or "NAME tick T". The names of programs that restart begin with "kept".
    std::map<std::string, std::vector<std::shared_ptr<Start>>> starts;
    std::vector<std::string> breaches;
};

// `virtual_now` is the time of the world, which goes on while the node is paused.
std::shared_ptr<port::Launcher> make_launcher(port::Shard& shard, std::shared_ptr<StartBook> book,
                                              std::function<Instant()> virtual_now);

}  // namespace asterias::sim
