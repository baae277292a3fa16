// facet/consumer/epochs/partitions.h: topics and sets of partitions, as the consumer protocol names
// them. A topic that is deleted and created again has another ID, and so other partitions.
// Threading: values.
#pragma once

#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

#include "wire/members.h"

namespace asterias::consumer::epochs {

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

}  // namespace asterias::consumer::epochs
