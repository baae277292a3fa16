#include "edge/kafka/bells.h"

#include "core/store/facet.h"
#include "edge/shared/gateway.h"
#include "service/feed/channel.h"

namespace asterias::edge_kafka {
namespace {

// While a subscription is not open, its waits try again at this interval.
constexpr Duration kLookInterval = milliseconds(200);
constexpr Duration kUnusedTime = seconds(10);

}  // namespace

class Bells::Keyspace final : private feed::Listener {
public:
    Keyspace(edge::Gateway& gateway, kv::Facet facet) : facet_(facet) {
        if (gateway.about.feed)
            subscription_.emplace(*gateway.about.feed, feed::Selection{.facet = facet},
                                  static_cast<feed::Listener&>(*this));
    }

    bool is_heard() const {
        return subscription_ && !subscription_->parts().empty() && subscription_->is_open();
    }
    void ring_all() {
        for (const auto& [place, wait] : waits)
            wait->ring(facet_);
    }

    std::map<std::pair<Bytes, uint64_t>, Wait*> waits;  // by bell and number
    Instant used_at{};

private:
    void on_event(KeyspaceId, const feed::Event& event) override {
        if (!event.names_key()) return ring_all();
        if (event.database != kv::kBellDatabase) return;
        for (auto at = waits.lower_bound({event.key, 0});
             at != waits.end() && at->first.first == event.key; ++at)
            at->second->ring(facet_);
    }
    void on_open(KeyspaceId) override { ring_all(); }
    void on_moved() override { ring_all(); }

    const kv::Facet facet_;
    std::optional<feed::Subscription> subscription_;
};

Wait::Wait(Bells& bells, uint64_t owner, bool has_ended)
    : bells_(bells),
      owner_(owner),
      number_(++bells.last_number_),
      has_ended_(has_ended || bells.has_stopped_),
      signal_(bells.gateway_.shard),
      timer_(bells.gateway_.shard) {
    bells_.waits_[{owner_, number_}] = this;
}

Wait::~Wait() {
    bells_.waits_.erase({owner_, number_});
    for (const auto& [facet, bell] : heard_) {
        Bells::Keyspace& keyspace = *bells_.keyspaces_.at(facet);
        keyspace.waits.erase({bell, number_});
        keyspace.used_at = bells_.gateway_.now();
    }
}

void Wait::listen(kv::Facet facet, Bytes bell) {
    auto& keyspace = bells_.keyspaces_[facet];
    if (!keyspace) keyspace = std::make_unique<Bells::Keyspace>(bells_.gateway_, facet);
    if (keyspace->waits.try_emplace({bell, number_}, this).second)
        heard_.emplace_back(facet, std::move(bell));
    if (!bells_.timer_.running()) bells_.look_later();
}

port::Task<bool> Wait::until(Instant deadline) {
    while (!has_ended_ && bells_.gateway_.now() < deadline) {
        if (!rung_.empty()) {
            reported_ = std::exchange(rung_, {});
            co_return true;
        }
        timer_.start(deadline - bells_.gateway_.now(), [this] { signal_.notify(); });
        co_await signal_.wait();
        timer_.cancel();
    }
    co_return false;
}

void Wait::ring(kv::Facet facet) {
    if (rung_.insert(facet).second) signal_.notify();
}

void Wait::end() {
    has_ended_ = true;
    signal_.notify();
}

Bells::Bells(edge::Gateway& gateway) : gateway_(gateway), timer_(gateway.shard) {}
Bells::~Bells() = default;

void Bells::end_waits(uint64_t owner) {
    for (auto at = waits_.lower_bound({owner, 0}); at != waits_.end() && at->first.first == owner;
         ++at)
        at->second->end();
}

void Bells::stop() {
    has_stopped_ = true;
    for (const auto& [place, wait] : waits_)
        wait->end();
}

void Bells::look_later() {
    timer_.start(kLookInterval, [this] {
        std::erase_if(keyspaces_, [this](const auto& entry) {
            return entry.second->waits.empty() &&
                   gateway_.now() - entry.second->used_at > kUnusedTime;
        });
        for (const auto& [facet, keyspace] : keyspaces_)
            if (!keyspace->is_heard()) keyspace->ring_all();
        if (!keyspaces_.empty()) look_later();
    });
}

}  // namespace asterias::edge_kafka
