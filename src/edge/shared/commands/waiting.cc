#include "edge/shared/commands/waiting.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>

#include "edge/shared/gateway.h"
#include "facet/stream/blocking.h"
#include "proto/resp/errors.h"

namespace asterias::edge {

namespace {

constexpr Duration kFirstPause = milliseconds(5), kLongestPause = milliseconds(100);

// A command that receives an element calls so many others. With two, a burst of elements reaches
// all clients in few round trips, and a single element costs two commands in vain.
constexpr size_t kCalledBehind = 2;
constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

bool is_nothing(const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Nil || reply.kind == kv::Reply::Kind::NilArray;
}

// BLMOVE and BRPOPLPUSH wait for their first key, and the second is where the element goes.
bool moves(const resp::CommandSpec& spec) {
    return spec.name == "blmove" || spec.name == "brpoplpush";
}

bool is_wrong_type(const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Error && reply.text.view() == resp::kWrongType;
}

// Returns nullopt for a time-out of 0, which means for ever. The store has checked the number.
std::optional<Duration> timeout_of(const resp::CommandSpec& spec, const kv::Command& command) {
    if (spec.lists_streams()) {
        const auto most = kv::stream_timeout(command);
        return most->count() > 0 ? std::optional<Duration>(*most) : std::nullopt;
    }
    constexpr double kLongestWait = 100.0 * 365 * 24 * 3600;
    const bool first = spec.name.ends_with("mpop");
    const Bytes& text = first ? command.values.front() : command.values.back();
    const double seconds = std::strtod(text.str().c_str(), nullptr);
    if (!(seconds > 0)) return std::nullopt;
    return microseconds(static_cast<int64_t>(std::ceil(std::min(seconds, kLongestWait) * 1e6)));
}

}  // namespace

class Wait final : public Steps {
public:
    enum class State : uint8_t {
        New,      // earlier commands of its connection are unanswered
        Running,  // the command is on its way
        Resting,  // until the timer ends, or it is called
        Looking,  // the question whether a key exists is on its way
        Called,   // the same, and the command runs whatever the answer is
    };

    Wait(Client& client, const resp::CommandSpec& spec, kv::Command command)
        : gateway_(client.gateway),
          client_(client),
          spec_(spec),
          command_(std::move(command)),
          timer_(gateway_.shard) {
        client.wait = this;
    }
    ~Wait() override { leave(); }

    void begin() override { run(); }
    bool take(kv::Reply& reply, const execute::Listing*) override {
        if (state_ == State::Running ? ran(reply) : looked(reply)) return false;
        leave();
        return true;
    }
    bool blocks() const override { return true; }

    State state() const { return state_; }
    uint16_t database() const { return command_.database; }
    bool for_sorted_set() const { return spec_.name.starts_with("bz"); }
    std::span<const Bytes> keys() const {
        return {command_.keys.data(), moves(spec_) ? 1 : command_.keys.size()};
    }
    // False if its client is about to go, or it was unblocked.
    bool wants_element() const { return !client_.ended && !client_.ending && !ended_by_; }
    void call() { state_ == State::Resting ? run() : void(state_ = State::Called); }
    void leave();
    // Returns false if the command itself is on its way. May destroy this object.
    bool end_with(kv::Reply reply);

private:
    void run();
    void look();
    // These return true if it goes on waiting; else `reply` is for the client.
    bool ran(kv::Reply& reply);
    bool looked(kv::Reply& reply);
    bool rest(kv::Reply& reply);
    bool overdue() const { return deadline_ && gateway_.now() >= *deadline_; }
    // The time of waiting does not count for the slow log.
    void restart_clock() { restarted = gateway_.now(); }

    Gateway& gateway_;
    Client& client_;
    const resp::CommandSpec& spec_;
    kv::Command command_;
    State state_ = State::New;
    uint64_t ticket_ = 0;  // of Waiters, or 0 while it is in no queue
    std::optional<Instant> deadline_;
    Duration pause_ = kFirstPause;
    Timer timer_;
    std::optional<kv::Reply> ended_by_;  // CLIENT UNBLOCK, while it was looking
};

void Wait::run() {
    timer_.cancel();
    if (std::exchange(state_, State::Running) != State::New) restart_clock();
    client_.ask(tag, kv::Command(command_), 0);
}

void Wait::look() {
    if (spec_.lists_streams()) return run();  // a stream exists whether it has news or not
    state_ = State::Looking;
    kv::Command question;
    question.op = kv::Op::Exists;
    question.database = command_.database;
    question.keys = command_.keys;
    question.keys.resize(keys().size());
    client_.ask(tag, std::move(question), 0);
}

bool Wait::ran(kv::Reply& reply) {
    if (spec_.lists_streams()) return kv::must_wait_for_stream(command_, reply) && rest(reply);
    if (is_nothing(reply)) return rest(reply);
    if (!ticket_) return false;
    // A key of another type is an error for a command that comes, and none for one that waits. The
    // next key has its turn, or this one would hide it.
    if (is_wrong_type(reply) && !moves(spec_)) {
        std::ranges::rotate(command_.keys, command_.keys.begin() + 1);
        return rest(reply);
    }
    if (reply.kind != kv::Reply::Kind::Error) gateway_.waiters.call(*this, kCalledBehind);
    return false;
}

bool Wait::looked(kv::Reply& reply) {
    const bool there = reply.kind == kv::Reply::Kind::Integer && reply.integer > 0;
    if (wants_element() && (state_ == State::Called || (there && overdue()))) {
        run();
        return true;
    }
    if (!rest(reply)) return false;
    if (there) gateway_.waiters.call(*this, 1);
    return true;
}

bool Wait::rest(kv::Reply& reply) {
    reply = ended_by_.value_or(kv::Reply::nil_array());
    restart_clock();
    if (!wants_element() || overdue()) return false;
    if (!ticket_) {
        if (const auto most = timeout_of(spec_, command_)) deadline_ = gateway_.now() + *most;
        ticket_ = gateway_.waiters.add(*this);
        gateway_.command_budget.charge(execute::bytes_of(command_));
        gateway_.metrics.blocked.add(1);
    }
    state_ = State::Resting;
    timer_.start(deadline_ ? std::min(pause_, *deadline_ - gateway_.now()) : pause_,
                 [this] { look(); });
    pause_ = std::min(pause_ * 2, kLongestPause);
    return true;
}

void Wait::leave() {
    if (client_.wait == this) client_.wait = nullptr;
    if (!ticket_) return;
    timer_.cancel();
    gateway_.waiters.remove(*this, std::exchange(ticket_, 0));
    gateway_.command_budget.release(execute::bytes_of(command_));
    gateway_.metrics.blocked.add(-1);
}

bool Wait::end_with(kv::Reply reply) {
    if (!ticket_ || state_ == State::Running) return false;
    ended_by_ = std::move(reply);
    // As if a look had found nothing.
    if (state_ == State::Resting) client_.on_outcome(tag, {kv::Reply::number(0)});
    return true;
}

std::vector<Waiters::Queue> Waiters::queues_of(const Wait& wait) {
    std::vector<Queue> queues;
    for (const Bytes& key : wait.keys())
        queues.emplace_back(wait.database(), wait.for_sorted_set(), key);
    return queues;
}

uint64_t Waiters::add(Wait& wait) {
    ++tickets_;
    for (const Queue& queue : queues_of(wait))
        waiting_[{queue, tickets_}] = &wait;
    return tickets_;
}

void Waiters::remove(const Wait& wait, uint64_t ticket) {
    for (const Queue& queue : queues_of(wait))
        waiting_.erase({queue, ticket});
}

void Waiters::call(const Wait& wait, size_t count) {
    std::map<uint64_t, Wait*> called;  // by ticket
    for (const Queue& queue : queues_of(wait)) {
        auto it = waiting_.lower_bound({queue, 0});
        for (size_t left = count; left > 0 && it != waiting_.end() && it->first.first == queue;
             ++it) {
            Wait* next = it->second;
            if (next->state() == Wait::State::Running || !next->wants_element()) continue;
            called.emplace(it->first.second, next);
            // One that is looking runs later, and must not be overtaken.
            left = next->state() == Wait::State::Resting ? left - 1 : 0;
        }
    }
    for (const auto& [ticket, next] : called)
        next->call();
}

void wait_for(Client& client, const resp::CommandSpec& spec, kv::Command command) {
    if (spec.lists_streams()) kv::begin_stream_wait(command);
    client.begin(std::make_unique<Wait>(client, spec, std::move(command)), Show::AsIs);
}

void drop_wait(Client& client) {
    if (client.wait) client.wait->leave();
}

bool unblock(Client& client, bool with_error) {
    Wait* wait = client.wait;
    return wait &&
           wait->end_with(with_error ? kv::Reply::error(kUnblocked) : kv::Reply::nil_array());
}

}  // namespace asterias::edge
