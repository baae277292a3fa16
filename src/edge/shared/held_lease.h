// edge/shared/held_lease.h: keeps the lease under which a door holds sessions in the store.
// 1. It is renewed after a sixth of its time, and sooner after an error. A renewal does not wait
//    for the answer to the last one, so a busy leader may take up to five sixths of the time.
// 2. Its time counts from the sending of a renewal, so it ends here before it ends in the store.
// 3. Time in which this node stands still does not count, because the leader may have stood still,
//    too. The renewal that is then overdue finds out whether the store has ended the lease.
// 4. The owner may destroy it inside any of its calls, except send_renewal().
// Threading: one shard.
#pragma once

#include <algorithm>
#include <functional>
#include <string>

#include "base/awake.h"
#include "core/store/command.h"
#include "edge/shared/lifetime.h"

namespace asterias::edge {

// A timer that does not count the time in which its node stands still (base/awake.h). Threading:
// one shard.
class AwakeTimer {
public:
    explicit AwakeTimer(port::Shard& shard) : shard_(shard), timer_(shard) {
        clock_.set_interval(kStep);
    }

    // While the timer does not run, this time may stand still, too.
    Instant now() { return clock_.look(shard_.clock().now()); }
    // `end` is an instant of now(). The call may destroy the timer.
    template <typename Call>
    void start(Instant end, Call call) {
        timer_.start(std::clamp(end - now(), Duration::zero(), kStep),
                     [this, end, call] { now() >= end ? call() : start(end, call); });
    }
    void cancel() { timer_.cancel(); }

private:
    static constexpr Duration kStep = milliseconds(500);

    port::Shard& shard_;
    AwakeClock clock_;
    Timer timer_;
};

class HeldLease {
public:
    using Replied = std::move_only_function<void(const kv::Reply&)>;

    class Owner {
    public:
        // Sends the command that renews the lease if `is_held`, and otherwise one that begins it.
        virtual void send_renewal(bool is_held, Replied replied) = 0;
        virtual bool has_sessions() const = 0;
        // Called in place of a renewal if the owner has no sessions.
        virtual void release() = 0;
        // `reply` is that of the command which began the lease.
        virtual void on_held(const kv::Reply& reply) = 0;
        virtual void lose(std::string why) = 0;

    protected:
        ~Owner() = default;
    };
    struct Terms {
        Duration time;
        const char* if_ended;   // the store no longer has the lease
        const char* if_silent;  // its time has passed without an answer
    };

    HeldLease(port::Shard& shard, Owner& owner, Terms terms);

    void begin();
    bool is_held() const { return is_held_; }
    // Tells the owner and returns true if this reply to one of its commands means a lost lease.
    bool is_lost_by(const kv::Reply& reply);

private:
    void renew();
    void renew_after(Duration pause);
    void on_renewed(const kv::Reply& reply, Instant sent);
    void expire_at(Instant end);

    Owner& owner_;
    const Terms terms_;
    bool is_held_ = false;
    Instant end_;  // by the clock of expiry_
    std::string last_error_;
    Timer renewal_;
    AwakeTimer expiry_;
    Anchor<HeldLease> anchor_{*this};
};

}  // namespace asterias::edge
