// tool/kafka/compare.h: asterias import --compare, which reads both sides and changes nothing.
// 1. It compares partitions, settings, committed offsets, and the records at the offsets that both
//    sides have. Each difference becomes one of Job::problems.
// 2. An end or a committed offset that moves in Kafka meanwhile may differ.
// Errors: those of Source and Target. Threading: one thread.
#pragma once

#include <unordered_map>

#include "tool/kafka/target.h"

namespace asterias::app::from_kafka {

struct Compared {
    uint64_t topics = 0, records = 0;
    bool is_still_written = false;
};
Result<Compared> compare(Job& job, Source& source, Reader& reader, Target& target);

// Judges the records of one partition, which it receives in the order of their offsets. Each side
// compacts at its own pace. So one side of a compacted partition may lack a tombstone, or a record
// whose key has a later record.
class RecordJudge {
public:
    explicit RecordJudge(bool is_compacted) : is_compacted_(is_compacted) {}

    // One of the two may be null. Requires: they have the same offset.
    void see(const records::Record* source, const records::Record* target);
    // Returns the first difference, or an empty text. Unless `has_seen_all`, a later record may
    // still explain a missing one.
    std::string verdict(bool has_seen_all) const;
    // True if there were more than kComparedKeysMax unexplained keys at a time.
    bool has_overflowed() const { return has_overflowed_; }

private:
    struct Lone {
        int64_t offset = 0;
        bool is_in_source = false;
    };
    static std::string text_of(Lone lone);

    const bool is_compacted_;
    std::string difference_;
    std::unordered_map<uint64_t, Lone> unexplained_;  // by the hash of the key
    bool has_overflowed_ = false;
};

}  // namespace asterias::app::from_kafka
