#include "edge/kafka/cluster/placement.h"

namespace asterias::edge_kafka {

port::Task<Placement> Placement::of(KafkaParts& parts, std::vector<edge::TopicPtr> topics) {
    const auto is_surveyed = [&parts](const edge::TopicPtr& topic) {
        return std::ranges::all_of(topic->groups(), [&parts](const auto& group) {
            return parts.brokers.survey().groups.contains(group.first);
        });
    };
    const bool is_urgent = !std::ranges::all_of(topics, is_surveyed);
    co_return Placement(parts, co_await parts.brokers.list(is_urgent));
}

const Placement::PartitionPlacement& Placement::of(const topic::Topic& topic, int32_t index) {
    const kv::Facet group = topic.group_of(index);
    const auto [known, is_new] = places_.try_emplace(group);
    PartitionPlacement& place = known->second;
    if (!is_new) return place;
    place.leader = Brokers::serving(brokers, edge::topics_of(parts_.gateway).leader_of(group)).id;
    const auto& groups = parts_.brokers.survey().groups;
    const auto surveyed = groups.find(group);
    Replicas& replicas = place.replicas;
    replicas = surveyed == groups.end() ? Replicas{.all = {place.leader}, .in_sync = {place.leader}}
                                        : surveyed->second;
    for (std::vector<int32_t>* nodes : {&replicas.all, &replicas.in_sync})
        std::ranges::sort(*nodes, {},
                          [&](int32_t node) { return node == place.leader ? -1 : node; });
    for (const int32_t node : unreachable_)
        if (node != place.leader && std::ranges::count(replicas.all, node) > 0) {
            place.offline.push_back(node);
            std::erase(replicas.in_sync, node);
        }
    return place;
}

int32_t Placement::controller() const {
    return Brokers::serving(brokers, NodeId(parts_.gateway.about.node)).id;
}

}  // namespace asterias::edge_kafka
