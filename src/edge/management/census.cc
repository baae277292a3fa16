#include "edge/management/census.h"

#include <algorithm>

#include "edge/management/limits.def"
#include "edge/shared/gateway.h"

namespace asterias::edge_management {
namespace {

void join_channel(management::Channel& earlier, management::Channel later) {
    std::ranges::move(later.consumers, std::back_inserter(earlier.consumers));
    std::map<uint64_t, uint64_t> counts;
    for (const management::Holding& holding : later.holdings)
        counts[holding.consumer] = holding.count;
    for (management::Holding& holding : earlier.holdings)
        if (const auto more = counts.extract(holding.consumer)) holding.count += more.mapped();
    for (management::Holding& holding : later.holdings)
        if (counts.contains(holding.consumer)) earlier.holdings.push_back(std::move(holding));
}

void join_connection(management::Connection& earlier, management::Connection later) {
    for (management::Channel& channel : later.channels)
        if (!earlier.channels.empty() && earlier.channels.back().number == channel.number)
            join_channel(earlier.channels.back(), std::move(channel));
        else
            earlier.channels.push_back(std::move(channel));
}

// The pending calls share this object, and the last of them finishes the census.
class Gathering : public std::enable_shared_from_this<Gathering> {
public:
    Gathering(edge::Gateway& gateway, std::move_only_function<void(Census)> done)
        : gateway_(gateway.anchor.weak()), done_(std::move(done)) {}

    void start(const management::Query& query, NodeId only) {
        const edge::About& about = gateway_.get()->about;
        const edge::Layout layout =
            about.ask_census && about.layout ? about.layout() : edge::Layout();
        for (const edge::Layout::Node& node : layout.nodes) {
            if (only && node.id != only) continue;
            management::Query own = query;
            own.host = node.redis.host;
            ++pending_;
            ask(node.id, std::move(own));
        }
        finish_one();
    }

private:
    void ask(NodeId node, management::Query query) {
        Bytes encoded = members::encode(query);
        gateway_.get()->about.ask_census(
            node, std::move(encoded),
            [self = shared_from_this(), node, query = std::move(query)](
                Result<Bytes> reply) mutable { self->take(node, std::move(query), reply); });
    }

    void take(NodeId node, management::Query query, const Result<Bytes>& reply) {
        if (!reply && reply.error().code == Errc::NotFound) return finish_one();
        if (!reply)
            return give_up(node, reply.error().code == Errc::Unsupported
                                     ? "it is starting, or runs an earlier version"
                                     : reply.error().context);
        auto page = members::decode<management::Page>(*reply);
        if (!page || !gateway_.get()) return give_up(node, "its answer cannot be read");
        if ((bytes_ += reply->size()) > kListBytesMax)
            return give_up(node, "the list is too long (management-list-bytes-max)");
        if (page->node) census_.nodes[node] = std::move(*page->node);
        std::vector<management::Connection>& all = found_[node];
        for (management::Connection& connection : page->connections)
            if (!all.empty() && all.back().name == connection.name)
                join_connection(all.back(), std::move(connection));
            else
                all.push_back(std::move(connection));
        if (!page->next) return finish_one();
        query.from = *page->next;
        ask(node, std::move(query));
    }

    void give_up(NodeId node, const std::string& why) {
        census_.gap = "node " + to_string(node) + " has not reported its connections: " + why;
        finish_one();
    }

    void finish_one() {
        if (--pending_ > 0) return;
        for (auto& [node, connections] : found_)
            std::ranges::move(connections, std::back_inserter(census_.connections));
        done_(std::move(census_));
    }

    const edge::Weak<edge::Gateway> gateway_;
    std::move_only_function<void(Census)> done_;
    Census census_;
    std::map<NodeId, std::vector<management::Connection>> found_;
    size_t pending_ = 1, bytes_ = 0;  // start() counts as pending
};

}  // namespace

void take_census(edge::Gateway& gateway, const management::Query& query, NodeId only,
                 std::move_only_function<void(Census)> done) {
    std::make_shared<Gathering>(gateway, std::move(done))->start(query, only);
}

}  // namespace asterias::edge_management
