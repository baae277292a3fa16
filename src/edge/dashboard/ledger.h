// edge/dashboard/ledger.h: the judgement of the checker of `asterias dev`. A client appends the
// numbers 0, 1, 2, ... to a list, one after the other, and records each answer. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>

namespace asterias::dashboard {

enum class Fate : uint8_t { Acknowledged, Refused, Unknown };

struct Verdict {
    uint64_t verified = 0;  // acknowledged, and in the list
    uint64_t lost = 0;      // acknowledged, and not in the list
    uint64_t wrong = 0;     // in the list twice, out of order, although refused, or no number
    bool operator==(const Verdict&) const = default;
};

// `fates` were known before the read of `list` began; later numbers are not judged. A write of
// unknown fate may be missing, or stand at any place.
Verdict judge(std::span<const Fate> fates, std::span<const std::string> list);

}  // namespace asterias::dashboard
