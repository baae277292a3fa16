#include "edge/kafka/cluster/racks.h"

#include "base/ascii.h"
#include "edge/kafka/cluster/listing.h"
#include "edge/shared/gateway.h"
#include "service/feed/channel.h"

namespace asterias::edge_kafka {
namespace {

// The replica proves this often that it still follows the leader.
constexpr uint32_t kFollowerAgeMs = 5000;

}  // namespace

std::string rack_of(const edge::Gateway& gateway, int32_t broker) {
    if (!gateway.about.feed) return {};
    const router::Catalogue& routes = gateway.about.feed->layout().routes();
    for (const auto* labels : {&routes.regions, &routes.zones})
        if (const auto found = labels->find(NodeId(broker));
            found != labels->end() && !found->second.empty())
            return found->second;
    return {};
}

Rack::Rack(Exchange& exchange, std::string_view name) : exchange_(exchange) {
    const feed::Channel* feed = exchange.parts.gateway.about.feed;
    if (name.empty() || !feed) return;
    const router::Catalogue& routes = feed->layout().routes();
    const std::string wanted = lower_case(name);
    for (const auto& [node, region] : routes.regions)
        if (wanted == region || wanted == region + "/" + lower_case(routes.zones.at(node)))
            nodes_.insert(node);
    if (!nodes_.empty()) return;
    for (const auto& [node, zone] : routes.zones)
        if (wanted == lower_case(zone)) nodes_.insert(node);
}

// Only the leader redirects, as in Kafka, so two nodes never send a consumer back and forth. The
// brokers are surveyed by the nodes in the rack too, so that those know a refuge.
port::Task<bool> Rack::redirect(Slots& slots) const {
    KafkaParts& parts = exchange_.parts;
    const NodeId self(parts.gateway.about.node);
    if (nodes_.empty()) co_return false;
    if (nodes_.contains(self)) {
        if (parts.brokers.survey().addresses.empty()) co_await parts.brokers.list();
        co_return false;
    }
    const std::vector<Broker> brokers =
        parts.brokers.shown_to(exchange_.line->peer, co_await parts.brokers.list());
    const auto& groups = parts.brokers.survey().groups;
    bool has_redirected = false;
    for (Slot& slot : slots.all) {
        const auto group = groups.find(slot.group);
        if (slot.fault || !kv::is_log(slot.group) || group == groups.end() ||
            parts.gateway.about.feed->leader_of(slot.group) != self)
            continue;
        std::vector<int32_t> near;
        for (const Broker& broker : brokers)
            if (nodes_.contains(NodeId(broker.id)) &&
                std::ranges::count(group->second.in_sync, broker.id) > 0)
                near.push_back(broker.id);
        if (near.empty()) continue;
        slot.preferred = near[static_cast<size_t>(slot.index) % near.size()];
        has_redirected = true;
    }
    co_return has_redirected;
}

int32_t Rack::refuge() const {
    const KafkaParts& parts = exchange_.parts;
    if (!nodes_.contains(NodeId(parts.gateway.about.node))) return -1;
    const std::vector<Broker> others =
        parts.brokers.shown_to(exchange_.line->peer, parts.brokers.beyond_reach());
    return others.empty() ? -1 : others[exchange_.line->id % others.size()].id;
}

execute::Demand Rack::demand_for(kv::Facet group) const {
    const KafkaParts& parts = exchange_.parts;
    if (!nodes_.contains(NodeId(parts.gateway.about.node)) || !kv::is_log(group)) return {};
    const auto heard = parts.kafka_notifications.last_heard(group);
    if (!heard || nodes_.contains(parts.gateway.about.feed->leader_of(group).value_or(NodeId())))
        return {};
    auto wish = std::make_shared<execute::Wish>();
    wish->choice.age_ms = kFollowerAgeMs;
    wish->token.emplace().note(*heard);
    wish->covers_facets = true;
    return {true, std::move(wish)};
}

}  // namespace asterias::edge_kafka
