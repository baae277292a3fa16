#include "edge/kafka/store.h"

#include "core/store/facet.h"
#include "edge/shared/gateway.h"
#include "service/feed/channel.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

// While a subscription is not open, its waits try again at this interval.
constexpr Duration kLookInterval = milliseconds(200);
constexpr Duration kUnusedTime = seconds(10);

}  // namespace

kafka::Fault fault_of(const kv::Reply& reply) {
    using kafka::Code;
    if (reply.kind != kv::Reply::Kind::Error)
        return {Code::RequestTimedOut, "the leader has sent a reply that this node cannot read"};
    switch (errors::classify(reply, {errors::DiskFull})) {
        case errors::Unknown:
            return {Code::RequestTimedOut, reply.text.str()};
        case errors::OutOfMemory:
        case errors::DiskFull:
            return {Code::KafkaStorageError, reply.text.str()};
        case errors::TryAgain:
        case errors::ClusterDown:
        case errors::ReadOnly:
        case errors::Loading:  // temporary, until the keyspace is restored
            return {Code::NotLeaderOrFollower, reply.text.str()};
        default:
            return {Code::UnknownServerError, reply.text.str()};
    }
}

Store::Sent::Sent(Store& store, std::vector<kv::Command> commands, execute::StreamId stream,
                  std::optional<Duration> timeout, std::span<const execute::Demand> demands)
    : store_(store),
      number_(++store.last_number_),
      began_(store.gateway_.now()),
      replies_(commands.size(),
               kv::Reply::error(store.has_stopped_ ? edge::kNotServing : execute::kUnknown)),
      done_(store.gateway_.shard) {
    if (store.has_stopped_) return;
    store.sent_.emplace(number_, this);
    owed_ = commands.size();
    edge::Gateway& gateway = store.gateway_;
    for (size_t i = 0; i < commands.size(); ++i) {
        // A read defaults to a retriable error, since the Java consumer fails on REQUEST_TIMED_OUT.
        if (!commands[i].is_write()) replies_[i] = kv::Reply::error(edge::kNotServing);
        const size_t bytes = execute::bytes_of(commands[i]);
        gateway.command_budget.charge(bytes);
        gateway.reply_budget.asked();
        gateway.strategy.execute(
            {std::move(commands[i]), demands.empty() ? execute::Demand() : demands[i],
             timeout.value_or(gateway.options.command_timeout), stream},
            [owner = gateway.anchor.weak(), self = anchor_.weak(), bytes, i,
             is_alone = i == 0 && store.sent_.size() == 1](execute::Outcome outcome) {
                if (!owner.get()) return;
                owner.get()->command_budget.release(bytes);
                owner.get()->reply_budget.answered(outcome.reply.content_bytes());
                if (!self.get() || self.get()->owed_ == 0) return;
                if (outcome.reply.kind != kv::Reply::Kind::Error && outcome.evidence.leader &&
                    !outcome.evidence.is_bounded)
                    self.get()->store_.round_trip_.note(owner.get()->now() - self.get()->began_,
                                                        is_alone);
                self.get()->replies_[i] = std::move(outcome.reply);
                if (--self.get()->owed_ == 0) self.get()->done_.notify();
            });
    }
}

port::Task<std::vector<kv::Reply>> Store::Sent::replies() {
    if (owed_ > 0) co_await done_.wait();
    co_return std::move(replies_);
}

execute::StreamId Store::new_stream() { return execute::StreamId(gateway_.new_client_id()); }

port::Task<kv::Reply> Store::run(kv::Command command, execute::StreamId stream,
                                 std::optional<Duration> timeout) {
    std::vector<kv::Command> one;
    one.push_back(std::move(command));
    std::vector<kv::Reply> replies = co_await run_all(std::move(one), stream, timeout);
    co_return std::move(replies.front());
}

port::Task<std::vector<kv::Reply>> Store::run_all(std::vector<kv::Command> commands,
                                                  execute::StreamId stream,
                                                  std::optional<Duration> timeout) {
    Sent sent(*this, std::move(commands), stream, timeout);
    co_return co_await sent.replies();
}

bool Store::is_busy() const {
    return !has_stopped_ && (gateway_.command_budget.full() || gateway_.reply_budget.full() ||
                             gateway_.strategy.crowded());
}

void Store::give_up_before(Instant time) {
    for (const auto& [number, sent] : sent_)
        if (sent->began_ < time && std::exchange(sent->owed_, 0) > 0) sent->done_.notify();
}

void Store::stop() {
    has_stopped_ = true;
    give_up_before(Instant::max());
}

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
    // Requires: is_heard().
    dial::Token::Mark last_heard() const {
        const KeyspaceId part = subscription_->parts().front().id;
        const feed::Position next = subscription_->reached(part);
        return {catalogue::Keyspace{.id = part}.group(),
                LogIndex(next.entry.value - (next.ordinal == 0 && next.entry))};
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

std::optional<dial::Token::Mark> KafkaNotifications::last_heard(kv::Facet facet) const {
    const auto found = keyspaces_.find(facet);
    if (found == keyspaces_.end() || !found->second->is_heard()) return std::nullopt;
    return found->second->last_heard();
}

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
