// edge/resp/rdb/views.h: frozen views of all groups with keys, as a backup has them
// (docs/internals/adr/0024-backups.md).
//
// 1. The views are of one moment after the call of open(): all groups stop their writes, open
//    their views, and confirm that the stop was unbroken. One group alone needs no stop.
// 2. Each key is in exactly one view, because no keys moved between groups at that moment.
// 3. The leases of the views are renewed until close(). A view ends with its leader's leadership.
// Threading: one shard. No callback runs inside the call that took it, or after close().
#pragma once

#include "core/store/items.h"
#include "edge/resp/context.h"

namespace asterias::edge_resp {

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

}  // namespace asterias::edge_resp
