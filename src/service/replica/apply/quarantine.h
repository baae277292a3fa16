// service/replica/apply/quarantine.h: keeps a replica from trying for ever to apply an entry that
// fails a CHECK. The failures are counted over restarts, in a file (driver/poison.h).
// Threading: the shard of the group.
#pragma once

#include "service/replica/driver/group.h"

namespace asterias::replica {

class Quarantine {
public:
    explicit Quarantine(Group& group) : group_(group) {}

    port::Task<> load();
    // True if the entry at `index` has failed too often. The group is stopped then.
    bool holds(LogIndex index) { return poison_ && judge(index); }
    // Counts a failure of the entry at `index`, and stops the group.
    void add_failure(LogIndex index, const std::string& why);

private:
    bool judge(LogIndex index);
    port::Task<> forget();

    Group& group_;
    std::optional<Poison> poison_;  // the entry that failed before this start
};

}  // namespace asterias::replica
