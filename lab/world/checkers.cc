#include "lab/world/checkers.h"

namespace asterias::lab {

void OneOrder::delivered(NodeId member, size_t position, const peer::Value& value) {
    const peer::Value& there = values_.emplace(position, value).first->second;
    const size_t first_position = positions_.emplace(value, position).first->second;
    if (violation_ || (there == value && first_position == position)) return;
    violation_ = name_of(member) + " delivers " + value +
                 (there != value ? " in the place of " + there : " a second time");
}

void OneDecision::decided(NodeId member, uint64_t transaction, bool commits) {
    const auto [other, other_commits] =
        first_.try_emplace(transaction, member, commits).first->second;
    if (violation_ || commits == other_commits) return;
    violation_ = name_of(commits ? member : other) + " commits transaction " +
                 std::to_string(transaction) + ", and " + name_of(commits ? other : member) +
                 " aborts it";
}

Violation all_or_none(const std::set<peer::Value>& ever_delivered,
                      const std::map<NodeId, std::set<peer::Value>>& living) {
    for (const auto& [member, delivered] : living)
        for (const peer::Value& value : ever_delivered)
            if (!delivered.contains(value))
                return value + " was delivered, but " + name_of(member) + " does not have it";
    return {};
}

Violation consistent_cut(std::span<const Crossing> messages) {
    for (size_t i = 0; i < messages.size(); ++i) {
        const auto [sent, received, recorded] = messages[i];
        const std::string name = "message " + std::to_string(i);
        if (received && !sent) return name + " is received before the cut, but sent after it";
        const size_t crosses = sent && !received;
        if (recorded < crosses) return name + " crosses the cut, but is in no channel";
        if (recorded > crosses) return name + " is in a channel, but does not cross the cut";
    }
    return {};
}

Violation unless_zero(size_t count, std::string_view what) {
    if (count == 0) return {};
    return std::string(what) + ": " + std::to_string(count);
}

}  // namespace asterias::lab
