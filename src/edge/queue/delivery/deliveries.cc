#include "edge/delivery/door.h"

#include <list>
#include <map>

#include "edge/delivery/courier.h"
#include "edge/delivery/feed_pump.h"

namespace asterias::edge_delivery {
namespace {

class Deliveries final : public Door {
public:
    explicit Deliveries(edge::Gateway& gateway)
        : gateway_(gateway), figures_(gateway.registry), look_(gateway.shard) {}

    Result<void> listen() override {
        if (gateway_.shard.id() == ShardId(0) && gateway_.about.names) follow_rules();
        return {};
    }

    // The gateway takes no more commands by now, so what this node holds returns with its lease.
    port::Task<> close() override {
        watcher_.reset();
        look_.cancel();
        running_.clear();
        leaving_.clear();
        co_return;
    }

    std::vector<admin::Finding> findings() const override {
        std::vector<admin::Finding> all;
        for (const auto& [name, delivery] : running_) {
            if (delivery.workers.empty())
                all.push_back({admin::FindingCode::DeliveryStalled,
                               NodeId(gateway_.about.node),
                               {},
                               {},
                               "the delivery " + name + " has a rule that this node cannot read",
                               "Upgrade this node, or store the rule again."});
            for (const auto& worker : delivery.workers)
                worker->add_findings(all);
        }
        return all;
    }

private:
    using Text = std::shared_ptr<const std::string>;
    using Workers = std::list<std::unique_ptr<Worker>>;
    struct Running {
        Text text;
        Workers workers;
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
            for (const auto& worker : at->second.workers)
                worker->stop();
            leaving_.splice(leaving_.end(), at->second.workers);
            at = running_.erase(at);
        }
        drop_ended();
        for (const auto& [name, text] : rules)
            if (!running_.contains(name)) running_[name] = {text, start_workers(name, *text)};
    }

    Workers start_workers(const std::string& name, const std::string& text) {
        const auto rule = route::read_delivery(name, json::parse_or_null(text));
        if (!rule) return {};
        const Worker::Parts parts{gateway_, figures_, name, *rule, [this] { drop_ended(); }};
        Workers workers;
        workers.push_back(std::make_unique<Courier>(parts));
        if (rule->feed) workers.push_back(std::make_unique<FeedPump>(parts));
        for (const auto& worker : workers)
            worker->start();
        return workers;
    }

    void drop_ended() {
        leaving_.remove_if([](const auto& worker) { return worker->has_ended(); });
    }

    edge::Gateway& gateway_;
    Figures figures_;
    std::map<std::string, Running> running_;
    Workers leaving_;  // their rule has changed, and they finish their calls
    std::optional<names::View::Watcher> watcher_;
    edge::Timer look_;
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions) {
    return std::make_unique<Deliveries>(gateway);
}

}  // namespace asterias::edge_delivery
