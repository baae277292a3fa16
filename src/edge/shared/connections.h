// edge/shared/connections.h: the connections of one door, and which of them go when it is full.
// A Connection has these methods:
//   bool give_way()      true if it may be destroyed at once, to make room for another one
//   void tick()          for its time-outs
//   void excuse(time)    optional: the node has stood still, so that silence was not the client's
// Threading: one shard.
#pragma once

#include <algorithm>
#include <map>
#include <ranges>

#include "base/awake.h"
#include "edge/shared/door.h"
#include "edge/shared/lifetime.h"

namespace asterias::edge {

struct ConnectionRules {
    size_t count_max;
    Duration tick_interval = seconds(1);
    // If this is false, a connection that has not given way is not asked again: it has logged in.
    bool may_give_way_later = false;
    std::function<void()> after_ticks = [] {};
};

template <typename Connection>
class Connections {
public:
    Connections(port::Shard& shard, const DoorOptions& door, ConnectionRules rules)
        : shard_(shard), descriptors_(door.descriptors), rules_(std::move(rules)) {}

    size_t size() const { return all_.size(); }
    auto all() { return std::views::values(all_); }
    // The pairs of an ID and a connection, from this ID on. IDs rise, and none is used twice.
    auto from(uint64_t id) { return std::ranges::subrange(all_.lower_bound(id), all_.end()); }

    // For one more connection. In a full door, the oldest one that gives way is destroyed.
    bool make_room() { return size() < room() || give_way(); }
    // Destroys the oldest connection that gives way. Returns false if none does.
    bool give_way() {
        for (auto at = all_.upper_bound(asked_to_); at != all_.end(); ++at) {
            if (!rules_.may_give_way_later) asked_to_ = at->first;
            if (at->second.give_way()) return all_.erase(at), true;
        }
        return false;
    }

    // The constructor receives one more argument: a function that has the connection destroyed
    // after the present callback.
    template <typename... Arguments>
    void add(Arguments&&... arguments) {
        const uint64_t id = ++last_id_;
        all_.try_emplace(id, std::forward<Arguments>(arguments)..., [this, id] {
            shard_.post([self = anchor_.weak(), id] {
                if (self.get()) self.get()->all_.erase(id);
            });
        });
        if (!timer_.running()) tick_after(rules_.tick_interval, 0);
    }

private:
    static constexpr size_t kTickedAtOnce = 4096;

    size_t room() const { return std::min(rules_.count_max, descriptors_()); }

    void tick_after(Duration delay, uint64_t from) {
        timer_.start(delay, [this, delay, from, armed = shard_.clock().now()] {
            excuse_all(standstill_in(shard_.clock().now() - armed, delay));
            tick(from);
        });
    }

    void excuse_all(Duration standstill) {
        if (standstill == Duration::zero()) return;
        if constexpr (requires(Connection& connection) { connection.excuse(standstill); })
            for (Connection& connection : all())
                connection.excuse(standstill);
    }

    void tick(uint64_t from) {
        auto at = all_.lower_bound(from);
        for (size_t n = 0; at != all_.end() && n < kTickedAtOnce; ++n)
            at++->second.tick();
        if (at != all_.end()) return tick_after(milliseconds(1), at->first);
        rules_.after_ticks();
        if (!all_.empty()) tick_after(rules_.tick_interval, 0);
    }

    port::Shard& shard_;
    const std::function<size_t()> descriptors_;
    const ConnectionRules rules_;
    Anchor<Connections> anchor_{*this};  // a connection may ask for its end while it is destroyed
    std::map<uint64_t, Connection> all_;
    uint64_t last_id_ = 0, asked_to_ = 0;
    Timer timer_{shard_};
};

}  // namespace asterias::edge
