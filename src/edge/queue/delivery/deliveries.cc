// The worker that runs the delivery rules, with a Courier (queue to service) and a FeedPump (change
// feed to queue). If the node stops, its messages return to their queues when their leases end.
#include <list>
#include <map>

#include "edge/queue/delivery/courier.h"
#include "edge/queue/delivery/feed_pump.h"
#include "edge/shared/worker.h"

namespace asterias::edge_delivery {
namespace {

class Deliveries final : public edge::Worker {
public:
    explicit Deliveries(edge::Gateway& gateway)
        : gateway_(gateway), figures_(gateway.registry), look_(gateway.shard) {}

    void start() override {
        if (gateway_.about.names) follow_rules();
    }

    std::vector<admin::Finding> findings() const override {
        std::vector<admin::Finding> all;
        for (const auto& [name, delivery] : running_) {
            if (delivery.movers.empty())
                all.push_back({admin::FindingCode::DeliveryStalled,
                               NodeId(gateway_.about.node),
                               {},
                               {},
                               "the delivery " + name + " has a rule that this node cannot read",
                               "Upgrade this node, or store the rule again."});
            for (const auto& mover : delivery.movers)
                mover->add_findings(all);
        }
        return all;
    }

private:
    using Text = std::shared_ptr<const std::string>;
    using Movers = std::list<std::unique_ptr<Mover>>;
    struct Running {
        Text text;
        Movers movers;
    };

    std::map<std::string, Text> read_rules() const {
        return gateway_.about.names->read([](const names::Copy& copy) {
            const std::string prefix = route::key_of(route::Kind::Delivery, "");
            const auto& rules = copy.directory.rules();
            std::map<std::string, Text> all;
            for (auto at = rules.lower_bound(prefix);
                 at != rules.end() && at->first.starts_with(prefix); ++at)
                all[at->first.substr(prefix.size())] = at->second.text;
            return all;
        });
    }

    void follow_rules() {
        watcher_.emplace(*gateway_.about.names, std::string(names::kRulesTopic),
                         [this] { look_.start(Duration(), [this] { follow_rules(); }); });
        const auto rules = read_rules();
        for (auto at = running_.begin(); at != running_.end();) {
            const auto rule = rules.find(at->first);
            if (rule != rules.end() && rule->second == at->second.text) {
                ++at;
                continue;
            }
            for (const auto& mover : at->second.movers)
                mover->stop();
            leaving_.splice(leaving_.end(), at->second.movers);
            at = running_.erase(at);
        }
        drop_ended();
        for (const auto& [name, text] : rules)
            if (!running_.contains(name)) running_[name] = {text, start_movers(name, *text)};
    }

    Movers start_movers(const std::string& name, const std::string& text) {
        const auto rule = route::read_delivery(name, json::parse_or_null(text));
        if (!rule) return {};
        const Mover::MoverParts parts{gateway_, figures_, name, *rule, [this] { drop_ended(); }};
        Movers movers;
        movers.push_back(std::make_unique<Courier>(parts));
        if (rule->feed) movers.push_back(std::make_unique<FeedPump>(parts));
        for (const auto& mover : movers)
            mover->start();
        return movers;
    }

    void drop_ended() {
        leaving_.remove_if([](const auto& mover) { return mover->has_ended(); });
    }

    edge::Gateway& gateway_;
    Figures figures_;
    std::map<std::string, Running> running_;
    Movers leaving_;  // the workers of changed rules, which are finishing their calls
    std::optional<names::View::Watcher> watcher_;
    edge::Timer look_;
};

}  // namespace

std::unique_ptr<edge::Worker> make_deliveries(edge::Gateway& gateway) {
    return std::make_unique<Deliveries>(gateway);
}

}  // namespace asterias::edge_delivery
