// edge/management/rates.h: the rates of a queue, as the difference between two readings of its
// counters. Nothing is sampled in the background: the readings are those of earlier requests.
// 1. A rate covers at least kShortestSpan. With a request every few seconds, it covers 5 to 10 s.
// 2. A reading older than a minute is not used, and neither is one from before a counter fell.
// Threading: one shard.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/time.h"

namespace asterias::edge_management {

template <typename Number>
struct Figures {
    Number published{}, delivered{}, acked{};  // counters
    Number ready{}, unacked{};                 // depths, whose rates may be negative

    Figures& operator+=(const Figures& more) {
        published += more.published;
        delivered += more.delivered;
        acked += more.acked;
        ready += more.ready;
        unacked += more.unacked;
        return *this;
    }
};
using Counts = Figures<int64_t>;
using PerSecond = Figures<double>;

class Rates {
public:
    static constexpr Duration kShortestSpan = milliseconds(500);

    // Returns nothing if no earlier reading is usable. This one is then usable after kShortestSpan.
    std::optional<PerSecond> observe(std::string_view queue, const Counts& counts, Instant now);
    size_t size() const { return histories_.size(); }

private:
    struct Reading {
        Counts counts;
        Instant at;
    };
    struct History {
        Reading base, latest;
    };
    void forget_some(Instant now);

    std::map<std::string, History, std::less<>> histories_;
    std::string swept_to_;
};

}  // namespace asterias::edge_management
