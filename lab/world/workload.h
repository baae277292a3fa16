// lab/world/workload.h: the one workload under which the ways to keep copies are compared.
//
// A client stands beside each member. For ten seconds the clients take turns, every 100 ms, to send
// two writes to the nearest member that takes writes; they do not retry. Faults begin after two
// seconds, while two writes are on their way, and hit the member that took them. They last for six
// seconds, except that crashed members stay down. The copies are compared 10 s after the end.
#pragma once

#include "lab/world/copies.h"

namespace asterias::lab {

inline constexpr size_t kWrites = 200;

struct Tally {
    struct Side {
        size_t members = 0, offered = 0, acknowledged = 0;
    };

    size_t acknowledged = 0;
    size_t lost = 0;        // acknowledged, and on no living member
    size_t blocked = 0;     // in doubt on a living member
    size_t diverged = 0;    // on some of its living owners, and not on others
    size_t everywhere = 0;  // on all of them
    size_t delivered = 0;   // by any member at any time
    uint64_t write_messages = 0, other_messages = 0;
    Sample delays_ms;
    Duration longest_gap{};  // between two acknowledgements
    Side cut_off, rest;      // while the cut lasts
};

// It adds the checks of the protocol to the report. `as_broadcast` also holds a log that does not
// promise them to the rules of atomic broadcast.
Tally run_workload(Lab& lab, const Protocol& protocol, const Faults& faults,
                   bool as_broadcast = false);

}  // namespace asterias::lab
