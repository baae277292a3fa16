// service/names/follower.h: keeps the copy of this node up to date. An event of the subscription
// channel only says that something has changed. The follower then reads the pages behind its
// revision, one request at a time, so it can miss events and still misses no change.
// 1. If its revision is of no use any more, it reads everything again, in place, and then removes
//    what it has not met. DNS and watches go on meanwhile.
// 2. After a start, the saved copy is served only once the leader has failed to answer.
// Threading: shard 0.
#pragma once

#include "service/execute/execute.h"
#include "service/feed/channel.h"
#include "service/names/checker.h"
#include "service/names/copy_file.h"
#include "service/names/view.h"

namespace asterias::names {

class Follower final : private feed::Listener {
public:
    // The references outlive it.
    Follower(const NamesParts& parts, SharedCopy& copy, CopyFile& file, Checker& checker,
             std::function<void(DirectoryChanges)> tell);

    // With each catalogue. `group` is that of @names, or 0 if the keyspace does not exist.
    void follow(GroupId group, uint64_t recoveries);
    // As View::refresh().
    void refresh(View::Refreshed done);
    void close();

    GroupId group() const { return group_; }
    // For so long the copy has not been current.
    Duration stale_for() const;

private:
    void on_event(KeyspaceId, const feed::Event&) override { want(); }
    void on_open(KeyspaceId) override { want(); }
    void on_moved() override { want(); }
    void on_lost(KeyspaceId) override;

    port::Task<> load();
    void want();
    void fetch();
    void take(const execute::Outcome& outcome);
    void take_page(const Page& page);
    void remove_leftovers();
    void apply(std::vector<Bytes> entries);
    void save(std::vector<Bytes> entries);
    void finish(const std::string& error);
    void set_state(Copy::State state);

    const NamesParts& parts_;
    SharedCopy& copy_;
    CopyFile& file_;
    Checker& checker_;
    const std::function<void(DirectoryChanges)> tell_;
    GroupId group_;
    uint64_t recoveries_ = 0;
    std::optional<feed::Subscription> subscription_;
    Position position_;
    std::optional<Position> loaded_;          // of the saved copy, if the node has started with one
    std::optional<uint64_t> round_began_at_;  // the revision of the store, while all is read again
    std::vector<Entry> leftovers_;
    execute::Evidence evidence_;  // of the last page
    bool has_begun_ = false, is_closed_ = false;
    bool is_busy_ = false, is_wanted_ = false;
    std::vector<View::Refreshed> asked_, waiting_;  // before and since the last request
    Instant stale_since_{};
    Alarm retry_, next_slice_;
    Gauge &instances_, &healthy_, &revision_, &stale_;
};

}  // namespace asterias::names
