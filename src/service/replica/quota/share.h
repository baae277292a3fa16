// service/replica/quota/share.h: the allowance of a partition within the size limit of its
// keyspace, and its claim for more (core/catalogue/shares.h). Threading: one shard.
#pragma once

#include "core/catalogue/shares.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {

class Share {
public:
    // `even` is the part of the limit that goes with its slots.
    Share(Group& group, int64_t even) : group_(group), even_(even), spare_(even / 2) {}

    int64_t even() const { return even_; }
    int64_t allowed() const { return allowed_; }
    // Changes with each answer and each new allowance.
    uint64_t version() const { return version_; }
    // The size of the other partitions, if a round that began at that time or later has told it.
    std::optional<int64_t> elsewhere(Instant since) const {
        return since <= told_since_ ? elsewhere_ : std::nullopt;
    }
    int64_t prepared_elsewhere() const { return prepared_elsewhere_; }

    // Asks for an allowance of that size, unless a claim is under way or has just failed.
    void claim(int64_t needed);
    void describe(catalogue::ShareReport& report) const;
    // False if the order answers another claim.
    bool take(const catalogue::ShareOrder& order);

private:
    struct Claim {
        uint64_t number = 0;
        int64_t needed = 0, claimed = 0;
        Instant since{};
    };

    Group& group_;
    const int64_t even_;
    int64_t allowed_ = 0, spare_;
    Claim claim_;
    bool has_failed_ = false;
    Instant next_claim_;
    std::optional<int64_t> elsewhere_;
    int64_t prepared_elsewhere_ = 0;
    Instant told_since_;
    uint64_t version_ = 0;
};

}  // namespace asterias::replica
