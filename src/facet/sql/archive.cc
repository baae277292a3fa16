#include "facet/sql/archive.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <set>

#include "base/ascii.h"
#include "wire/text.h"

namespace asterias::sql {
namespace {

constexpr size_t kPartDigits = 8, kSegmentDigits = 3 * kPartDigits;
constexpr uint64_t kSegmentsOfLog = 256;  // of 16 MiB

struct Segment {
    uint64_t timeline = 0, number = 0;
};

std::optional<Segment> segment_at_start_of(std::string_view name) {
    if (name.size() < kSegmentDigits) return std::nullopt;
    uint64_t parts[3] = {};
    const char* at = name.data();
    for (uint64_t& part : parts) {
        if (std::from_chars(at, at + kPartDigits, part, 16).ptr != at + kPartDigits)
            return std::nullopt;
        at += kPartDigits;
    }
    return Segment{parts[0], parts[1] * kSegmentsOfLog + parts[2]};
}

std::string digits_of(uint64_t part) {
    return upper_case(wire::zero_padded(static_cast<uint32_t>(part), kPartDigits, 16));
}

}  // namespace

// A new timeline begins with a copy of the segment in which the old one ends, so numbers go on.
std::string lack_of_archive(const std::vector<std::string>& bases,
                            const std::vector<std::string>& wal, const std::string& last) {
    std::optional<Segment> first;
    for (const std::string& base : bases)
        if (const auto begin = segment_at_start_of(base.substr(base.find('-') + 1))) first = begin;
    if (!first) return "it has no base backup";
    const auto end = segment_at_start_of(last);
    if (!end) return "its primary has named no segment";
    std::set<uint64_t> stored;
    for (const std::string& name : wal)
        if (const auto one = segment_at_start_of(name);
            one && name.substr(kSegmentDigits) == ".gz" && one->timeline >= first->timeline)
            stored.insert(one->number);
    for (uint64_t number = first->number; number <= end->number; ++number)
        if (!stored.contains(number))
            return "its archive lacks the segment that ends with " +
                   digits_of(number / kSegmentsOfLog) + digits_of(number % kSegmentsOfLog);
    for (uint64_t timeline = first->timeline + 1; timeline <= end->timeline; ++timeline)
        if (const std::string name = digits_of(timeline) + ".history.gz";
            !std::ranges::binary_search(wal, name))
            return "its archive lacks " + name;
    return {};
}

}  // namespace asterias::sql
