// edge/resp/rdb/views.h: the keys that an RDB file is made of: frozen views of the groups, and
// scans of the keyspaces of the mode `ap`.
#pragma once

#include <deque>

#include "core/store/items.h"
#include "edge/resp/context.h"

namespace asterias::edge_resp {

// Frozen views of all groups with keys, as a backup has them (docs/internals/adr/0024-backups.md).
//
// 1. The views are of one moment after the call of open(): all groups stop their writes, open
//    their views, and confirm that the stop was unbroken. One group alone needs no stop.
// 2. Each key is in exactly one view, because no keys moved between groups at that moment.
// 3. The leases of the views are renewed until close(). A view ends with its leader's leadership.
// Threading: one shard. No callback runs inside the call that took it, or after close().
class GroupViews {
public:
    using Answered = std::function<void(kv::Reply)>;
    using AllAnswered = std::function<void(std::vector<execute::Outcome>)>;

    GroupViews(Gateway& gateway, uint64_t client) : gateway_(gateway), stream_(client) {}

    // `opened` receives OK, or the error. Requires: About::key_groups is set.
    void open(Answered opened);
    const std::vector<edge::KeyGroups::Group>& groups() const { return listed_.groups; }
    // `answered` receives an error, or the reply to kv::ViewStep::Read.
    void read(size_t group, kv::RdbStep step, Bytes cursor, Answered answered);
    // Sends commands at once, and returns their outcomes in the same order.
    void ask_all(std::vector<kv::Command> commands, AllAnswered answered);
    void close();

private:
    template <typename Step>
    kv::Command command_for(size_t group, Step step, Bytes value = {}) const;
    template <typename Step>
    void take_step(Step step, std::function<void()> next, const Bytes& value = {});
    template <typename Step>
    void tell_all(Step step);
    void attempt();
    void freeze_together();
    void confirm_groups();
    void give_up_attempt(kv::Reply why);
    void renew_later();
    void draw_number();

    Gateway& gateway_;
    const execute::StreamId stream_;
    Answered opened_;
    edge::KeyGroups listed_;
    std::vector<kv::Reply> states_;  // the reply of each group to the opening of its view
    int64_t number_ = 0;             // of the view in each group, or 0 if none is open
    int attempts_ = 0;
    Duration hold_ = milliseconds(500);
    bool is_closed_ = false;
    Timer timer_{gateway_.shard};
    Anchor<GroupViews> anchor_{*this};
};

// The keys of a keyspace of the mode `ap` in the format of RDB. Such a keyspace has no frozen view,
// so each key is read when the scan reaches it.
// Threading: one shard.
class RingKeys {
public:
    // `views` carries the commands, and outlives this object.
    RingKeys(const Gateway& gateway, GroupViews& views, KeyspaceId keyspace)
        : views_(views), keyspace_(keyspace), databases_(gateway.options.databases) {}

    bool is_at_end() const { return keys_.empty() && !from_ && database_ + 1 >= databases_; }
    // `answered` receives some whole keys, perhaps none, or an error after which the call may be
    // repeated. Requires: !is_at_end(), and this object lives until the answer or the views' close.
    void read(GroupViews::Answered answered);

private:
    void count(GroupViews::Answered answered);
    void list(GroupViews::Answered answered);
    kv::Reply take_values(const std::vector<execute::Outcome>& outcomes);

    GroupViews& views_;
    const KeyspaceId keyspace_;
    int64_t databases_;
    bool is_counted_ = false;
    uint16_t database_ = 0;
    std::optional<Bytes> from_{std::in_place};  // nullopt after the last page of the database
    std::deque<Bytes> keys_;                    // listed, and not read yet
};

}  // namespace asterias::edge_resp
