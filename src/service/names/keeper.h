// service/names/keeper.h: owns a node's copy of the service directory, the shards' views of it, and
// the health checks. It has no timer, subscription or file until the keyspace @names exists.
// Threading: shard 0, except for view().
#pragma once

#include "core/catalogue/catalogue.h"
#include "port/disk.h"
#include "service/execute/execute.h"
#include "service/feed/channel.h"
#include "service/names/checker.h"
#include "service/names/parts.h"
#include "service/names/view.h"
#include "wire/admin/findings.h"

namespace asterias::names {

// The copy of a node on its disk, so that DNS answers after a restart without a majority
// (docs/internals/formats/names.md). It is only a cache.
// 1. Changes are appended. When they outweigh the content, a new file replaces the old one.
// 2. Damage among the changes makes the copy older, and damage in the content makes it missing.
// 3. After an error the file is written anew, and the node goes on.
// Threading: shard 0.
class CopyFile {
public:
    struct Frame {
        Position position;  // of the copy behind these entries
        std::vector<Bytes> entries;
    };

    CopyFile(const NamesParts& parts, const SharedCopy& copy);

    // Returns the frames up to the first damaged one, and none if there is no file.
    port::Task<std::vector<Frame>> load();
    // The copy has taken these entries. Requires: it is not Missing.
    void add(const Frame& frame);
    void close();
    // Why the last write has failed, or an empty text.
    const std::string& trouble() const { return trouble_; }

private:
    port::Task<> run();
    port::Task<Result<void>> append();
    port::Task<Result<void>> rewrite();
    // Moves `after` on. Returns no entries at the end.
    std::vector<Bytes> next_instances(std::string& after) const;
    std::vector<Bytes> next_links(std::string& after) const;
    std::vector<Bytes> next_rule(std::string& after) const;

    const NamesParts& parts_;
    const SharedCopy& copy_;
    const std::string path_;
    std::unique_ptr<port::File> file_;
    uint64_t bytes_ = 0, rewritten_bytes_ = 0;
    Position position_;  // of the copy
    std::vector<Bytes> queued_;
    size_t queued_bytes_ = 0;
    bool needs_rewrite_ = true, is_running_ = false, is_closed_ = false;
    std::string trouble_;
    Gauge& saved_revision_;
};

// Keeps the copy of this node up to date. An event of the subscription channel only says that
// something has changed. The follower then reads the pages behind its revision, one request at a
// time, so it can miss events and still misses no change.
// 1. If its revision is of no use any more, it reads everything again, in place, and then removes
//    what it has not met. DNS and watches go on meanwhile.
// 2. After a start, the saved copy is served only once the leader has failed to answer.
// Threading: shard 0.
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
    bool has_asked_leader() const { return has_asked_leader_; }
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
    bool has_begun_ = false, has_asked_leader_ = false, is_closed_ = false;
    bool is_busy_ = false, is_wanted_ = false;
    std::vector<View::Refreshed> asked_, waiting_;  // before and since the last request
    Instant stale_since_{};
    Alarm retry_, next_slice_;
    Gauge &instances_, &healthy_, &revision_, &stale_;
};

class Keeper {
public:
    // `shards` lists all shards of the node. They must outlive the keeper.
    Keeper(NamesParts parts, const std::vector<port::Shard*>& shards);

    // The returned view may only be used on `shard`.
    View& view(ShardId shard) { return views_[shard.value]; }
    void follow(GroupId group, uint64_t recoveries) { follower_.follow(group, recoveries); }
    bool is_current() const { return copy_.own().state == Copy::State::Current; }
    // True once the first attempt to bring the copy up to date has ended, with any result.
    bool has_asked_leader() const { return follower_.has_asked_leader(); }
    void allow(Networks check_networks, Owners address_owners);
    std::vector<admin::Finding> findings(const catalogue::Catalogue& known) const;
    // The keeper's tasks end within a second of this call.
    void set_paused(bool is_paused);
    void close();

private:
    void tell(DirectoryChanges news);
    void find_in_directory(std::vector<admin::Finding>& found) const;
    admin::Finding finding(admin::FindingCode code, std::string what, std::string next) const;

    const NamesParts parts_;
    SharedCopy copy_;
    std::deque<View> views_;
    CopyFile file_{parts_, copy_};
    Checker checker_{parts_, copy_};
    Follower follower_;
};

}  // namespace asterias::names
