#include "edge/shared/feed/waiters.h"

#include "service/feed/channel.h"

namespace asterias::edge {
namespace {

constexpr Duration kLookInterval = milliseconds(100), kUnusedTime = seconds(2);
constexpr size_t kTryingMax = 64;  // commands of one queue that call() sets on their way

}  // namespace

class Waiters::Queue final : private feed::Listener {
public:
    Queue(Waiters& all, Awaited awaited) : all_(all), awaited_(std::move(awaited)) {}

    bool is_watched() const { return watched_; }
    void watch() {
        if (std::exchange(watched_, true)) return;
        if (feed::Channel* channel = all_.gateway_.about.feed)
            subscription_.emplace(*channel,
                                  feed::Selection{{feed::Filter::Kind::Key, awaited_.key}},
                                  static_cast<feed::Listener&>(*this));
        on_moved();
    }

    void choose(size_t count, std::map<uint64_t, Waiter*>& chosen) const {
        if (is_drained_ || awaited_.is_for_all()) return;
        size_t seen = 0;
        for (auto it = waiting.begin(); it != waiting.end() && count > 0 && seen < kTryingMax;
             ++it) {
            const Waiter& waiter = *it->second;
            if (!waiter.wants_change() || (seen++ > 0 && !waiter.is_resting())) continue;
            chosen.insert(*it);
            --count;
        }
    }

    void look() {
        if (waiting.empty() || std::exchange(looking_, true)) return;
        kv::Command exists{
            .op = kv::Op::Exists, .database = awaited_.database, .keys = {awaited_.key}};
        all_.gateway_.strategy.execute({std::move(exists), execute::Bound::Linearizable,
                                        all_.gateway_.options.command_timeout},
                                       [self = anchor_.weak()](const execute::Outcome& outcome) {
                                           if (!self.get()) return;
                                           self.get()->looking_ = false;
                                           if (outcome.reply.integer > 0) self.get()->call_first();
                                       });
    }

    std::map<uint64_t, Waiter*> waiting;  // by ticket

private:
    void call_first() {
        is_drained_ = false;
        if (!awaited_.is_for_all()) return all_.call({awaited_}, 1);
        for (const auto& [ticket, waiter] : waiting)
            if (waiter->wants_change()) waiter->call();
    }

    // The readers of a group receive an error when their stream goes.
    void on_event(KeyspaceId, const feed::Event& event) override {
        if (event.change == feed::Change::Step ||
            (event.database != awaited_.database && event.database != feed::kAllDatabases))
            return;
        const bool fills = event.change == feed::Change::Put && event.type == awaited_.type;
        if (fills || awaited_.group || event.change >= feed::Change::Overflow)
            call_first();
        else
            is_drained_ = true;
    }
    void on_open(KeyspaceId) override {
        all_.blind_.erase(awaited_);
        call_first();
    }
    void on_lost(KeyspaceId) override {
        is_drained_ = false;
        all_.blind_.insert(awaited_);
        all_.look_later();
    }
    void on_moved() override {
        subscription_ && subscription_->is_open() ? on_open({}) : on_lost({});
    }

    Waiters& all_;
    const Awaited awaited_;
    bool watched_ = false, looking_ = false;
    bool is_drained_ = false;  // the last event has left nothing for the queue
    std::optional<feed::Subscription> subscription_;
    Anchor<Queue> anchor_{*this};
};

Waiters::Waiters(Context& gateway) : gateway_(gateway), timer_(gateway.shard) {}
Waiters::~Waiters() = default;

uint64_t Waiters::add(const std::vector<Awaited>& keys, Waiter& waiter) {
    ++tickets_;
    for (const Awaited& key : keys) {
        auto& queue = queues_[key];
        if (!queue) queue = std::make_unique<Queue>(*this, key);
        if (queue->waiting.empty()) unused_.erase(key);
        queue->waiting[tickets_] = &waiter;
    }
    return tickets_;
}

void Waiters::watch(const std::vector<Awaited>& keys) {
    for (const Awaited& key : keys)
        queues_.at(key)->watch();
}

void Waiters::remove(const std::vector<Awaited>& keys, uint64_t ticket) {
    for (const Awaited& key : keys) {
        const auto found = queues_.find(key);
        if (found == queues_.end()) continue;  // the command names a key twice
        Queue& queue = *found->second;
        queue.waiting.erase(ticket);
        if (!queue.waiting.empty()) continue;
        if (!queue.is_watched()) {
            queues_.erase(found);
            continue;
        }
        unused_[key] = gateway_.now();
        look_later();
    }
}

void Waiters::call(const std::vector<Awaited>& keys, size_t count) {
    std::map<uint64_t, Waiter*> chosen;
    for (const Awaited& key : keys)
        if (const auto found = queues_.find(key); found != queues_.end())
            found->second->choose(count, chosen);
    for (const auto& [ticket, waiter] : chosen)
        waiter->call();
}

void Waiters::look_later() {
    if (!timer_.running()) timer_.start(kLookInterval, [this] { look(); });
}

void Waiters::look() {
    std::erase_if(unused_, [this](const auto& entry) {
        if (gateway_.now() - entry.second < kUnusedTime) return false;
        blind_.erase(entry.first);
        queues_.erase(entry.first);
        return true;
    });
    for (const Awaited& key : blind_)
        queues_.at(key)->look();
    if (!blind_.empty() || !unused_.empty()) look_later();
}

}  // namespace asterias::edge
