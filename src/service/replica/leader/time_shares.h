// service/replica/leader/time_shares.h: the part of a leader's time that the costly commands of
// each application may take (docs/internals/adr/0095-applications.md).
// 1. With n applications that run such commands, each gets 1/(n + 1) of the time. So one share is
//    always left for all cheap commands.
// 2. An application may be kTimeCredit ahead of its share. Beyond that, all its commands wait.
// Threading: one shard.
#pragma once

#include <map>

#include "base/databases.h"
#include "core/store/command.h"
#include "service/replica/limits.def"

namespace asterias::replica {

// Cheaper commands are bounded by their number (edge/shared/shares.h).
inline constexpr Duration kCostlyFrom = microseconds(250);

// Returns the database of the application that has sent the command, or 0.
inline uint16_t application_of(const kv::Command& command) {
    const bool is_batch = command.op == kv::Op::Batch && !command.batch.empty();
    const uint16_t database = is_batch ? command.batch.front().database : command.database;
    if (!is_application_database(database) || command.is_step() || command.for_group()) return 0;
    return database;
}

class TimeShares {
public:
    // Does nothing for the application 0, or for a cheap command.
    void charge(uint16_t application, Instant began, Duration cost) {
        if (application == 0 || cost < kCostlyFrom) return;
        std::erase_if(repaid_at_, [began](const auto& one) { return one.second <= began; });
        Instant& repaid_at = repaid_at_.try_emplace(application, began).first->second;
        // The cap keeps one very long command from stopping its application for as long again.
        repaid_at += std::min(cost, kTimeCredit) * static_cast<int64_t>(repaid_at_.size() + 1);
    }
    bool must_wait(uint16_t application, Instant now) const {
        const auto found = repaid_at_.find(application);
        return found != repaid_at_.end() && found->second > now + kTimeCredit;
    }

private:
    std::map<uint16_t, Instant> repaid_at_;  // when each application is within its share again
};

}  // namespace asterias::replica
