// service/replica/driver/retention.h: how many bytes of payload a log holds, and where a shorter
// one would begin: what the bound on the log kept for slow peers is measured by (rule 31). Eight
// bytes an entry.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <vector>

#include "wire/entry.h"

namespace asterias::replica {

class LogSizes {
public:
    // The log begins behind `start`, and is empty.
    void reset(LogIndex start) {
        start_ = start;
        sums_.assign(1, total());
    }
    // As the journal takes them: the first may overwrite. Those at or below the start are skipped.
    void append(const std::vector<wire::Entry>& entries) {
        for (const auto& entry : entries) {
            if (entry.index <= start_) continue;
            sums_.resize(std::min<size_t>(sums_.size(), entry.index.value - start_.value));
            append_size(entry.payload.size());
        }
    }
    void append_size(uint64_t bytes) { sums_.push_back(total() + bytes); }
    // The log begins behind `through` now, which may lie beyond its end.
    void compact(LogIndex through) {
        sums_.erase(sums_.begin(), sums_.begin() + static_cast<ptrdiff_t>(place_of(through)));
        start_ = std::max(start_, through);
    }

    uint64_t entries() const { return sums_.size() - 1; }
    uint64_t bytes() const { return bytes_behind(start_); }
    uint64_t bytes_behind(LogIndex index) const { return total() - sums_[place_of(index)]; }
    // Grows with each entry that is appended, and does not fall by compact().
    uint64_t total() const { return sums_.back(); }
    // The lowest index such that what is behind it holds no more than `most` bytes.
    LogIndex start_for(uint64_t most) const {
        const auto first = std::ranges::lower_bound(sums_, total() - std::min(total(), most));
        return start_.plus(static_cast<uint64_t>(first - sums_.begin()));
    }

private:
    size_t place_of(LogIndex index) const {
        return std::min<size_t>(std::max(index, start_).value - start_.value, sums_.size() - 1);
    }

    LogIndex start_;
    std::deque<uint64_t> sums_{0};  // total() as of the start, and of each entry behind it
};

}  // namespace asterias::replica
