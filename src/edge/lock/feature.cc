// Commands with WAIT on locks, elections and process groups. The store keeps the queue of waiters,
// so the gateway only has to learn the outcome. The gateway asks when its subscription opens, and
// again after each notification for the command.
#include "edge/shared/gateway.h"
#include "facet/lock/requests.h"
#include "service/feed/channel.h"
#include "wire/errors/kinds.h"

namespace asterias::edge {
namespace {

constexpr Duration kLookAgain = milliseconds(100);  // after a request that found no leader

constexpr std::string_view kStillQueued =
    "UNKNOWN the wait has ended, but the lease keeps its place in the queue. "
    "Send the command again, or LOCK.RELEASE";

class LockWait final : public Steps, private Blocked, private feed::Listener {
public:
    LockWait(Client& client, kv::Command first, lock::Waiting waiting)
        : gateway_(client.gateway),
          client_(client),
          first_(std::move(first)),
          waiting_(std::move(waiting)),
          bytes_(execute::bytes_of(waiting_.look)) {
        client.wait = this;
    }
    ~LockWait() override { leave(); }

    void begin() override { client_.ask(tag, std::move(first_), 0); }
    bool take(kv::Reply& reply, const execute::Listing*) override;
    bool blocks() const override { return true; }

private:
    enum class State : uint8_t { First, Resting, Looking, Rung, GivingUp };

    void drop() override { leave(); }
    bool unblock(std::optional<kv::Reply> reply) override;
    bool is_resting() const override { return state_ == State::Resting; }

    void on_event(KeyspaceId, const feed::Event&) override { look(); }
    void on_open(KeyspaceId) override { look(); }
    void on_moved() override { look(); }

    void ask(State state, kv::Command command) {
        state_ = state;
        restarted = gateway_.now();
        client_.ask(tag, std::move(command), 0);
    }
    void look();
    void begin_to_wait();
    void leave();

    Gateway& gateway_;
    Client& client_;
    kv::Command first_;
    const lock::Waiting waiting_;
    const size_t bytes_;
    State state_ = State::First;
    std::optional<kv::Reply> ended_by_;  // the reply after a timeout or CLIENT UNBLOCK
    std::optional<feed::Subscription> subscription_;
    Timer timeout_{gateway_.shard}, retry_{gateway_.shard};
};

void LockWait::look() {
    if (state_ == State::Looking) state_ = State::Rung;
    if (is_resting() && !client_.ended) ask(State::Looking, waiting_.look);
}

bool LockWait::take(kv::Reply& reply, const execute::Listing*) {
    const State was = std::exchange(state_, State::Resting);
    const bool failed = was != State::First && was != State::GivingUp && errors::is_passing(reply);
    const bool is_nil = reply.kind == kv::Reply::Kind::Nil;
    const bool is_over =
        was == State::GivingUp || client_.ending || (ended_by_ && !waiting_.give_up);
    if ((!is_nil && !failed) || is_over) {
        if (is_nil && ended_by_) reply = *ended_by_;
        if ((is_nil || failed) && waiting_.give_up && was != State::GivingUp)
            reply = kv::Reply::error(kStillQueued);
        // If leaving the queue fails, the client stays queued, so "nothing was done" misleads.
        if (was == State::GivingUp && errors::is_passing(reply))
            reply = kv::Reply::error(kStillQueued);
        if (was == State::Resting) restarted = gateway_.now();
        leave();
        return true;
    }
    if (ended_by_)
        ask(State::GivingUp, *waiting_.give_up);
    else if (was == State::First)
        begin_to_wait();
    else if (failed)
        retry_.start(kLookAgain, [this] { look(); });
    else if (was == State::Rung)
        look();
    return false;
}

void LockWait::begin_to_wait() {
    if (waiting_.most) timeout_.start(*waiting_.most, [this] { unblock(std::nullopt); });
    if (!gateway_.about.feed) return;
    gateway_.command_budget.charge(bytes_);
    gateway_.metrics.blocked.add(1);
    subscription_.emplace(
        *gateway_.about.feed,
        feed::Selection{.filter = {feed::Filter::Kind::Key, waiting_.notification_key},
                        .facet = kv::Facet::Locks},
        static_cast<feed::Listener&>(*this));
    if (subscription_->is_open()) look();
}

void LockWait::leave() {
    client_.end_wait(this);
    timeout_.cancel();
    retry_.cancel();
    if (!subscription_) return;
    subscription_.reset();
    gateway_.command_budget.release(bytes_);
    gateway_.metrics.blocked.add(-1);
}

// If a request in flight still acquires the lock, the client receives that reply instead.
bool LockWait::unblock(std::optional<kv::Reply> reply) {
    if (state_ == State::First || ended_by_) return false;
    ended_by_ = std::move(reply).value_or(kv::Reply::nil());
    if (is_resting()) client_.on_outcome(tag, {});
    return true;
}

class LockFeature final : public Feature {
    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override {
        auto waiting = client.may_block(spec, command) ? lock::waiting_of(command) : std::nullopt;
        if (!waiting) return client.send(std::move(command), show);
        client.begin(std::make_unique<LockWait>(client, std::move(command), std::move(*waiting)),
                     show);
    }
};

}  // namespace

std::unique_ptr<Feature> make_lock_feature(Gateway&) { return std::make_unique<LockFeature>(); }

}  // namespace asterias::edge
