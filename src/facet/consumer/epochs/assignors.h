// facet/consumer/epochs/assignors.h: the assignors that the coordinator offers (KIP-848).
// 1. Each partition of a subscribed topic goes to exactly one member that subscribes to the topic.
// 2. Uniform balances the numbers of partitions. With equal subscriptions, the numbers differ by at
//    most one, and as few partitions move as possible. With different ones, a partition moves to a
//    subscriber that has at least two fewer, in a bounded number of passes.
// 3. Range cuts each topic into consecutive ranges, in the order of the members. Topics with equal
//    sizes and subscribers are cut alike, so a member gets the same indexes of each.
// 4. The time is linear in the partitions and in the members' subscriptions, up to a logarithm.
// Threading: pure functions.
#pragma once

#include <algorithm>
#include <iterator>
#include <string>
#include <string_view>
#include <vector>

#include "wire/members.h"

namespace asterias::consumer::epochs {

// Topics and sets of partitions, as the consumer protocol names them. A topic that is deleted and
// created again has another ID, and so other partitions.
// Threading: values.
struct Topic {
    std::string name;
    uint64_t id = 0;
    int32_t partitions = 0;  // 0 if the topic does not exist

    bool operator==(const Topic&) const = default;
    WIRE_FIELDS(name, id, partitions)
};

struct TopicPartition {
    uint64_t topic_id = 0;
    int32_t index = 0;

    auto operator<=>(const TopicPartition&) const = default;
    WIRE_FIELDS(topic_id, index)
};

// These three are ascending and have no duplicates. Topics are sorted by name.
using Partitions = std::vector<TopicPartition>;
using Names = std::vector<std::string>;
using Topics = std::vector<Topic>;

template <typename T>
void make_set(std::vector<T>& items) {
    std::sort(items.begin(), items.end());
    items.erase(std::unique(items.begin(), items.end()), items.end());
}

inline Partitions without(const Partitions& all, const Partitions& some) {
    Partitions rest;
    std::set_difference(all.begin(), all.end(), some.begin(), some.end(), std::back_inserter(rest));
    return rest;
}

// Returns null if `topics` does not list the name.
inline const Topic* find_topic(const Topics& topics, const std::string& name) {
    const auto found = std::ranges::lower_bound(topics, name, {}, &Topic::name);
    return found != topics.end() && found->name == name ? &*found : nullptr;
}

enum class Assignor : uint8_t { Uniform, Range };
inline constexpr std::string_view kAssignorNames[] = {"uniform", "range"};

struct Demand {
    struct Subscriber {
        size_t subscription = 0;  // an index of `subscriptions`
        Partitions previous{};
    };

    Topics topics{};
    std::vector<std::vector<size_t>> subscriptions{};  // each has ascending indexes of `topics`
    std::vector<Subscriber> members{};
};

// Returns the partitions of each member, in the order of the members.
std::vector<Partitions> assign_partitions(Assignor assignor, const Demand& demand);

}  // namespace asterias::consumer::epochs
