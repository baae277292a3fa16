#include "edge/kafka/brokers.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {
namespace {

// An older list is still used, and the nodes are asked again meanwhile.
constexpr Duration kFreshTime = seconds(1);
// With a list as old as this, a caller waits for the new one.
constexpr Duration kStaleTime = seconds(10);
constexpr Duration kAnswerTime = seconds(2), kAnswerLook = milliseconds(2);
constexpr Duration kLostNamedTime = seconds(9);  // the session of a broker in Kafka

}  // namespace

int32_t Brokers::own_id() const { return static_cast<int32_t>(gateway_.about.node); }

void Brokers::ask() {
    if (std::exchange(is_asking_, true)) return;
    options_.find_brokers([weak = anchor_.weak()](std::map<NodeId, port::Address> found) {
        Brokers* self = weak.get();
        if (!self) return;
        // A node that was only slow to answer keeps its address.
        found.merge(self->known_);
        std::erase_if(found, [](const auto& entry) { return entry.second.host.empty(); });
        self->known_ = std::move(found);
        self->answered_ = self->gateway_.now();
        self->is_asking_ = false;
    });
}

port::Task<std::vector<Broker>> Brokers::list() {
    const Instant began = gateway_.now();
    const Duration age = answered_ ? began - *answered_ : Duration::max();
    if (options_.find_brokers && age > kFreshTime) ask();
    for (Wait wait(bells_); is_asking_ && age > kStaleTime && !wait.has_ended() &&
                            gateway_.now() < began + kAnswerTime;)
        co_await wait.until(gateway_.now() + kAnswerLook);

    std::vector<Broker> all{{own_id(), own_address}};
    if (!gateway_.about.layout) co_return all;
    for (const edge::Layout::Node& node : gateway_.about.layout().nodes)
        if (node.is_connected && node.id.value != gateway_.about.node && known_.contains(node.id))
            all.push_back({static_cast<int32_t>(node.id.value), known_.at(node.id)});
    std::ranges::sort(all, {}, &Broker::id);
    co_return all;
}

std::vector<Broker> Brokers::beyond_reach() const {
    std::vector<Broker> all;
    if (!gateway_.about.layout) return all;
    const auto nodes = gateway_.about.layout().nodes;
    const auto reached = std::ranges::count(nodes, true, &edge::Layout::Node::is_connected);
    for (const edge::Layout::Node& node : nodes)
        if (2 * reached < std::ssize(nodes) && !node.is_connected && known_.contains(node.id))
            all.push_back({static_cast<int32_t>(node.id.value), known_.at(node.id)});
    std::ranges::sort(all, {}, &Broker::id);
    return all;
}

std::vector<Broker> Brokers::just_lost() {
    std::vector<Broker> all;
    if (!gateway_.about.layout) return all;
    const Instant now = gateway_.now();
    for (const edge::Layout::Node& node : gateway_.about.layout().nodes)
        if (node.is_connected || node.id.value == gateway_.about.node || !known_.contains(node.id))
            missed_since_.erase(node.id);
        else if (now - missed_since_.try_emplace(node.id, now).first->second < kLostNamedTime)
            all.push_back({static_cast<int32_t>(node.id.value), known_.at(node.id)});
    return all;
}

const Broker& Brokers::serving(const std::vector<Broker>& all, NodeId node) {
    const auto found = std::ranges::find(all, static_cast<int32_t>(node.value), &Broker::id);
    return found == all.end() ? all.front() : *found;
}

}  // namespace asterias::edge_kafka
