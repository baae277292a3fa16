// wire/limits/metrics.h: counts the refusals of a node, and prints the metrics of its limits. Pure.
#pragma once

#include <deque>
#include <map>

#include "base/limits.h"
#include "wire/limits/table.h"

namespace asterias::limits {

// Counts refusals per limit, and uses memory only for the limits that have refused something.
class Refusals {
public:
    static constexpr std::chrono::minutes kRecent{10};
    struct Count {
        uint64_t total = 0;
        uint64_t recent = 0;  // within kRecent, to the minute
    };
    using Counts = std::map<std::string_view, Count>;  // by the name of the limit

    // Requires: `limit` is a row of all().
    void add(const Limit& limit, Instant now);
    Counts counts(Instant now) const;

private:
    struct Minute {
        Instant start;
        uint64_t count = 0;
    };
    struct History {
        uint64_t total = 0;
        std::deque<Minute> minutes;
    };

    std::map<std::string_view, History> histories_;
};

// Returns the metrics in the Prometheus text format. To keep the page small, a limit gets a counter
// only if its usage is known or it has refused something.
std::string metrics_text(const SettingValue& setting, const Uses& uses, Refusals::Counts counts);

}  // namespace asterias::limits
