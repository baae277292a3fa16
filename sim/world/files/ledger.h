// sim/world/files/ledger.h: what the clients of files have seen, and its judge.
// 1. A read finds a write that was not refused, and that began before the read ended.
// 2. It finds none that another acknowledged write had followed before the read began.
// 3. An acknowledged upload has one arrival, a refused one has none, and no upload has two.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"

namespace asterias::sim {

struct FileLedger {
    struct Write {
        std::string key;
        std::string etag;  // of this upload alone, or empty for a removal
        Duration began{};
        std::optional<Duration> acknowledged{};
        bool is_refused = false;
    };
    struct Read {
        std::string key;
        std::string etag;  // empty if there was no object
        Duration began{}, ended{};
    };

    // The first breach. `arrivals` has the ETag of each message in the queue.
    std::optional<std::string> judge(const std::vector<std::string>& arrivals) const;

    std::vector<Write> writes;
    std::vector<Read> reads;
};

}  // namespace asterias::sim
