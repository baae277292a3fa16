// service/replica/apply/scan_pace.h: how many records a scan of all keys takes in at a time. Only
// their heads are copied, but the engine reads the values, too, and these may be large: so it
// begins with few records, and takes more as long as a slice is quick.
// Threading: none.
#pragma once

#include <algorithm>

#include "base/time.h"
#include "core/store/record.h"
#include "port/engine.h"

namespace asterias::replica {

class ScanPace {
public:
    explicit ScanPace(size_t entries_most) : most_(entries_most) {}
    port::ScanLimit next() const {
        return {.entries = std::min(entries_, most_),
                .bytes = 1024 * 1024,
                .value_bytes = kv::kRecordHeadBytes};
    }
    void took(Duration time) {
        if (time > kSlow) entries_ = std::max(entries_ / 4, kLeast);
        if (time < kQuick) entries_ = std::min(entries_ * 2, most_);
    }

private:
    static constexpr size_t kLeast = 8, kFirst = 16;
    static constexpr Duration kQuick = milliseconds(20), kSlow = milliseconds(100);
    const size_t most_;
    size_t entries_ = kFirst;
};

}  // namespace asterias::replica
