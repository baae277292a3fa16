// service/replica/leader/run_streak.h: finds the commands behind the head of a run that may be
// evaluated with it (core/collection/streak.h), and keeps their replies.
// Threading: one shard.
#pragma once

#include <vector>

#include "core/collection/streak.h"
#include "service/replica/driver/parts.h"

namespace asterias::replica {

class RunStreak final : public kv::Streak {
public:
    // Returns false if no command can follow `head`, which must stay valid until end().
    bool begin(const Incoming& head, Instant now);
    void end();

    const std::vector<Bytes>* next() override;
    void answer(kv::Reply&& reply) override;

    // The number of commands that next() has returned.
    size_t taken() const { return taken_; }
    std::vector<kv::Reply>& replies() { return replies_; }
    // The most that their replies add to an entry.
    size_t logged_bytes() const { return logged_bytes_; }

private:
    bool continues() const;

    const Incoming* head_ = nullptr;
    Instant now_;
    uint64_t sequence_ = 0;  // of the last command
    size_t taken_ = 0, values_least_ = 0, values_ = 0, bytes_ = 0, logged_bytes_ = 0;
    std::vector<kv::Reply> replies_;
};

}  // namespace asterias::replica
