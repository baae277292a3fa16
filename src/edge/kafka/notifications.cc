#include "edge/kafka/notifications.h"

#include "core/store/facet.h"
#include "edge/shared/gateway.h"
#include "service/feed/channel.h"

namespace asterias::edge_kafka {
namespace {

// While a subscription is not open, its waits try again at this interval.
constexpr Duration kLookInterval = milliseconds(200);
constexpr Duration kUnusedTime = seconds(10);

}  // namespace

class KafkaNotifications::Keyspace final : private feed::Listener {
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

    std::map<std::pair<Bytes, uint64_t>, Wait*> waits;  // by key and number
    Instant used_at{};

private:
    void on_event(KeyspaceId, const feed::Event& event) override {
        if (!event.names_key()) return ring_all();
        if (event.database != kv::kNotificationDatabase) return;
        for (auto at = waits.lower_bound({event.key, 0});
             at != waits.end() && at->first.first == event.key; ++at)
            at->second->ring(facet_);
    }
    void on_open(KeyspaceId) override { ring_all(); }
    void on_moved() override { ring_all(); }

    const kv::Facet facet_;
    std::optional<feed::Subscription> subscription_;
};

Wait::Wait(KafkaNotifications& kafka_notifications, uint64_t owner, bool has_ended)
    : notifications_(kafka_notifications),
      owner_(owner),
      number_(++kafka_notifications.last_number_),
      has_ended_(has_ended || kafka_notifications.has_stopped_),
      signal_(kafka_notifications.gateway_.shard),
      timer_(kafka_notifications.gateway_.shard) {
    notifications_.waits_[{owner_, number_}] = this;
}

Wait::~Wait() {
    notifications_.waits_.erase({owner_, number_});
    for (const auto& [facet, notification_key] : heard_) {
        KafkaNotifications::Keyspace& keyspace = *notifications_.keyspaces_.at(facet);
        keyspace.waits.erase({notification_key, number_});
        keyspace.used_at = notifications_.gateway_.now();
    }
}

void Wait::listen(kv::Facet facet, Bytes notification_key) {
    auto& keyspace = notifications_.keyspaces_[facet];
    if (!keyspace)
        keyspace = std::make_unique<KafkaNotifications::Keyspace>(notifications_.gateway_, facet);
    if (keyspace->waits.try_emplace({notification_key, number_}, this).second)
        heard_.emplace_back(facet, std::move(notification_key));
    if (!notifications_.timer_.running()) notifications_.look_later();
}

port::Task<bool> Wait::until(Instant deadline) {
    while (!has_ended_ && notifications_.gateway_.now() < deadline) {
        if (!rung_.empty()) {
            reported_ = std::exchange(rung_, {});
            co_return true;
        }
        timer_.start(deadline - notifications_.gateway_.now(), [this] { signal_.notify(); });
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

KafkaNotifications::KafkaNotifications(edge::Gateway& gateway)
    : gateway_(gateway), timer_(gateway.shard) {}
KafkaNotifications::~KafkaNotifications() = default;

void KafkaNotifications::end_waits(uint64_t owner) {
    for (auto at = waits_.lower_bound({owner, 0}); at != waits_.end() && at->first.first == owner;
         ++at)
        at->second->end();
}

void KafkaNotifications::stop() {
    has_stopped_ = true;
    for (const auto& [place, wait] : waits_)
        wait->end();
}

void KafkaNotifications::look_later() {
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
