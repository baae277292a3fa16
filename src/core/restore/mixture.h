// core/restore/mixture.h: finds two histories in segments that no lineage tells apart. Version
// 0.3.0 wrote such segments after its cluster was started from a copy of its disks. Each sign is a
// proof:
// 1. One shift has written two segments with one number.
// 2. A later shift has a later moment at which the log of `system` is shorter.
// 3. Two segments have different entries at one index of a group.
// Threading: one owner.
#pragma once

#include <map>

#include "core/restore/choice.h"

namespace asterias::restore {

class Mixture {
public:
    // `history` outlives this object.
    explicit Mixture(const History& history) : history_(history) {}

    // Takes segments of the history in the order of their names. Errors: Corrupt, with a text that
    // names the last moment before the histories part.
    Result<> add(const backup::Segment& segment);

private:
    struct Point {
        uint64_t moment = 0;
        LogIndex system{};
    };

    bool is_repeated(uint64_t number) const;
    bool goes_back(uint64_t shift, const stream::Moment& moment);
    bool differs(const stream::Run& run, bool keeps);

    const History& history_;
    stream::Stamp last_;
    int64_t sound_ms_ = 0;  // the time of the last segment whose number only one file has
    std::map<uint64_t, Point> firsts_, lasts_;                 // by shift
    std::map<GroupId, std::map<LogIndex, uint32_t>> entries_;  // checksums, or 0 without effects
    size_t kept_ = 0;                                          // of these
};

}  // namespace asterias::restore
