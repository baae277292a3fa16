#include "app/faults/plan.h"

#include <chrono>
#include <optional>
#include <vector>

#include "base/units/units.h"
#include "wire/text.h"

namespace asterias::faults {
namespace {

// A Duration holds less than 300 years.
constexpr uint64_t kPlanMillisMax = std::chrono::years(100) / milliseconds(1);

bool read_time(std::string_view text, Duration& time) {
    const std::optional<uint64_t> millis = units::millis_of(text);
    if (!millis || *millis > kPlanMillisMax) return false;
    time = milliseconds(*millis);
    return true;
}

bool read_line(const std::vector<std::string>& words, Plan& plan) {
    if (words.empty() || words[0].starts_with('#')) return true;
    if (words[0] == "delay")
        return words.size() == 3 && read_time(words[2], plan.links[words[1]].round_trip);
    if (words[0] == "throttle") {
        const auto rate = words.size() == 3 ? units::bytes_of(words[2]) : std::nullopt;
        if (rate) plan.links[words[1]].bytes_per_second = *rate;
        return rate.has_value();
    }
    if (words[0] == "clock") {
        const bool is_behind = words.back().starts_with('-');
        if (words.size() != 2 || !read_time(words[1].substr(is_behind), plan.clock_shift))
            return false;
        if (is_behind) plan.clock_shift = -plan.clock_shift;
        return true;
    }
    if (words[0] == "slow-disk") return words.size() == 2 && read_time(words[1], plan.sync_delay);
    if (words[0] == "fill-disk") return plan.is_disk_full = words.size() == 1;
    for (const std::string& address : words) {
        if (!address.contains(':')) return false;
        plan.links[address].is_cut = true;
    }
    return true;
}

}  // namespace

LinkPlan Plan::link_to(const std::string& address) const {
    const auto found = links.find(address);
    return found == links.end() ? LinkPlan{} : found->second;
}

Result<Plan> parse_plan(std::string_view text) {
    Plan plan;
    for (const std::string_view line : wire::split(text, "\n"))
        if (!read_line(wire::split_words(line, " \t\r"), plan))
            return fail(Errc::InvalidArgument, "'" + std::string(line) + "' is not a fault");
    return plan;
}

}  // namespace asterias::faults
