// service/replica/driver/neighbours.h: tells whether a keyspace shares its journal and its event
// loop with another keyspace that writes. If it does, its groups work in smaller steps, for which
// the other keyspace waits less. A keyspace that is alone keeps its large batches.
// Threading: one shard.
#pragma once

#include <cstddef>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::replica {

class Neighbours {
public:
    static constexpr Duration kActiveTime = seconds(1);
    // A leader with a neighbour proposes nothing while its journal has yet to sync this much of it.
    // This is also the size of its entries, and of what any replica applies in one turn.
    static constexpr size_t kStepBytes = size_t{128} * 1024;
    // With a neighbour, the work of a round of evaluation is divided by this.
    static constexpr size_t kWorkDivisor = 8;

    void note_write(KeyspaceId keyspace, Instant now) {
        if (keyspace != last_.keyspace) before_ = last_;
        last_ = {keyspace, now + kActiveTime};
    }
    bool has_neighbour(KeyspaceId keyspace, Instant now) const {
        return now < (keyspace == last_.keyspace ? before_ : last_).until;
    }

private:
    struct Writer {
        KeyspaceId keyspace;
        Instant until;
    };
    Writer last_, before_;  // two different keyspaces
};

}  // namespace asterias::replica
