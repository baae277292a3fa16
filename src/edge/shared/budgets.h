// edge/shared/budgets.h: the limits that the clients of all doors of a shard share. Each budget
// counts one resource, and resumes the clients that wait for it. Threading: one shard.
#pragma once

#include <algorithm>
#include <deque>

#include "edge/shared/context.h"
#include "edge/shared/limits.def"

namespace asterias::edge {

// The memory of commands that are unanswered, queued or waiting (inflight-bytes-max).
class CommandBudget {
public:
    explicit CommandBudget(const Context& gateway) : gateway_(gateway) {}

    size_t bytes() const { return bytes_; }
    void charge(size_t bytes) { bytes_ += bytes; }
    void release(size_t bytes) { bytes_ -= bytes; }
    bool full() const { return bytes_ > gateway_.options.inflight_bytes_max; }
    // As full(), and counts the refusal.
    bool refuses() {
        if (!full()) return false;
        gateway_.metrics.busy.add();
        return true;
    }

private:
    const Context& gateway_;
    size_t bytes_ = 0;
};

// The memory of replies under way (replies-bytes-max). Their size is not known yet, so each counts
// as the largest of the latest ones. A gateway begins by expecting much.
class ReplyBudget {
public:
    explicit ReplyBudget(const Context& gateway) : gateway_(gateway), timer_(gateway.shard) {}

    void asked() { ++owed_; }
    void answered(size_t bytes) {
        --owed_;
        reply_bytes_ = std::max(bytes, reply_bytes_ - reply_bytes_ / 64);
        if (!waiting_.empty()) call_waiting();
    }
    // Stranded commands are counted only if the result can change.
    bool full() const { return exceeded_by(owed_) && exceeded_by(awaited()); }
    size_t bytes() const { return awaited() * reply_bytes_; }
    void call_when_room(const Client& client);

private:
    bool exceeded_by(size_t replies) const {
        return replies > 0 && (replies + 1) * reply_bytes_ > gateway_.options.replies_bytes_max;
    }
    // Without those that wait for a leader: they must not keep out commands for other groups.
    size_t awaited() const { return owed_ - std::min(owed_, gateway_.strategy.stranded()); }
    void watch_room();
    void call_waiting();

    const Context& gateway_;
    size_t owed_ = 0;
    size_t reply_bytes_ = 4 * 1024 * 1024;  // fades with each smaller one
    std::deque<Weak<Client>> waiting_;
    Timer timer_;
};

// The work of one turn of the event loop, in commands and their bytes. The loop has other work, and
// a leader that is late is replaced. Longer pipelines continue in later turns, one after the other.
class TurnBudget {
public:
    bool empty() const { return left_ == 0; }
    // What one connection may spend. `kept`: begin_turn() has set a share aside for it.
    size_t share(bool kept) {
        if (kept) left_ += kShareOfTurn;
        return std::min(kShareOfTurn, left_);
    }
    // Returns how much of `share` a command of so many bytes takes.
    size_t spend(size_t share, size_t bytes) {
        const size_t cost = std::min({share, left_, 1 + bytes / kBytesOfWork});
        left_ -= cost;
        return cost;
    }
    void call_next_turn(const Client& client);
    void begin_turn();

private:
    static constexpr size_t kWorkOfTurn = 4096;
    static constexpr size_t kShareOfTurn = kTurnCommandsMax;
    static constexpr size_t kBytesOfWork = 1024;

    size_t left_ = kWorkOfTurn;
    std::deque<Weak<Client>> cut_short_;
};

}  // namespace asterias::edge
