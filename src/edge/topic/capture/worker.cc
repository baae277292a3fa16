#include "edge/capture/door.h"

#include "edge/capture/pump.h"

namespace asterias::edge_capture {
namespace {

constexpr Duration kLeadLook = milliseconds(500);

class Capture final : public Door, private feed::Listener {
public:
    explicit Capture(edge::Gateway& gateway) : gateway_(gateway), timer_(gateway.shard) {}

    Result<void> listen() override {
        if (gateway_.about.feed && gateway_.shard.id() == ShardId(0))
            bell_.emplace(*gateway_.about.feed,
                          feed::Selection{
                              .filter = {feed::Filter::Kind::Key, Bytes::literal(topic::kListBell)},
                              .facet = kv::Facet::Topics},
                          static_cast<feed::Listener&>(*this));
        return {};
    }

    port::Task<> close() override {
        bell_.reset();
        timer_.cancel();
        pumps_.clear();
        co_return;
    }

    std::vector<admin::Finding> findings() const override {
        std::vector<admin::Finding> all;
        for (const auto& [name, pump] : pumps_)
            pump.add_findings(all);
        return all;
    }

private:
    void on_event(KeyspaceId, const feed::Event&) override { on_open({}); }
    void on_moved() override { on_open({}); }
    void on_open(KeyspaceId) override {
        is_stale_ = true;
        timer_.start(Duration(), [this] { look(); });
    }

    // Only the command of a client may create the keyspace. Else a drop would be undone at once.
    void look() {
        if (!bell_) return;
        if (bell_->parts().empty()) {
            topics_.clear();
            is_stale_ = false;
        }
        if (is_stale_ && !is_reading_) read();
        const bool leads =
            gateway_.topics->leader_of(kv::Facet::Topics) == NodeId(gateway_.about.node);
        std::erase_if(pumps_, [&](const auto& entry) {
            return !leads || std::ranges::count(topics_, entry.second.topic()) == 0;
        });
        if (leads)
            for (const topic::Topic& one : topics_)
                pumps_.try_emplace(one.name, gateway_, one);
        if (is_stale_ || !topics_.empty()) timer_.start(kLeadLook, [this] { look(); });
    }

    void read() {
        is_stale_ = false;
        is_reading_ = true;
        gateway_.topics->run({topic_commands::read_sources()},
                             [self = anchor_.weak()](const auto& replies) {
                                 if (self.get()) self.get()->on_read(replies);
                             });
    }

    void on_read(const Result<std::vector<kv::Reply>>& replies) {
        is_reading_ = false;
        const auto sources =
            replies ? topic::read<topic_commands::Sources>(replies->front()) : std::nullopt;
        if (!sources) {
            is_stale_ = true;
            return timer_.start(kLeadLook, [this] { look(); });
        }
        topics_.clear();
        for (const topic_commands::Source& source : sources->all)
            topics_.push_back(source.topic);
        look();
    }

    edge::Gateway& gateway_;
    std::optional<feed::Subscription> bell_;
    std::vector<topic::Topic> topics_;  // that have a source
    bool is_stale_ = false, is_reading_ = false;
    std::map<std::string, Pump> pumps_;
    edge::Timer timer_;
    edge::Anchor<Capture> anchor_{*this};
};

}  // namespace

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions) {
    return std::make_unique<Capture>(gateway);
}

}  // namespace asterias::edge_capture
