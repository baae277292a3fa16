// The worker that copies change feeds into their topics, while this node leads @topics.
#include "edge/shared/worker.h"

#include "edge/topic/capture/pump.h"

namespace asterias::edge_capture {
namespace {

constexpr Duration kLeadLook = milliseconds(500);

class Capture final : public edge::NotifiedWorker {
public:
    explicit Capture(edge::Gateway& gateway)
        : NotifiedWorker(gateway, kv::Facet::Topics, topic::kListNotification),
          timer_(gateway.shard) {}

    std::vector<admin::Finding> findings() const override {
        std::vector<admin::Finding> all;
        for (const auto& [name, pump] : pumps_)
            pump.add_findings(all);
        return all;
    }

private:
    void on_notification() override {
        is_stale_ = true;
        timer_.start(Duration(), [this] { look(); });
    }

    void look() {
        if (!has_keyspace()) {
            topics_.clear();
            is_stale_ = false;
        }
        if (is_stale_ && !is_reading_) read();
        std::erase_if(pumps_, [&](const auto& entry) {
            return !leads() || std::ranges::count(topics_, entry.second.topic()) == 0;
        });
        if (leads())
            for (const topic::Topic& one : topics_)
                pumps_.try_emplace(one.name, gateway_, one);
        if (is_stale_ || !topics_.empty()) timer_.start(kLeadLook, [this] { look(); });
    }

    void read() {
        is_stale_ = false;
        is_reading_ = true;
        edge::topics_of(gateway_).run({topic_commands::read_sources()},
                                      [self = anchor_.weak()](const auto& replies) {
                                          if (self.get()) self.get()->on_read(replies);
                                      });
    }

    void on_read(const Result<std::vector<kv::Reply>>& replies) {
        is_reading_ = false;
        const auto sources =
            replies ? kv::answer_in<topic_commands::Sources>(replies->front()) : std::nullopt;
        if (!sources) {
            is_stale_ = true;
            return timer_.start(kLeadLook, [this] { look(); });
        }
        topics_.clear();
        for (const topic_commands::Source& source : sources->all)
            topics_.push_back(source.topic);
        look();
    }

    std::vector<topic::Topic> topics_;  // the topics that have a source
    bool is_stale_ = false, is_reading_ = false;
    std::map<std::string, Pump> pumps_;
    edge::Timer timer_;
    edge::Anchor<Capture> anchor_{*this};
};

}  // namespace

std::unique_ptr<edge::Worker> make_capture(edge::Gateway& gateway) {
    return std::make_unique<Capture>(gateway);
}

}  // namespace asterias::edge_capture
