// tool/follow/target.h: the cluster as the replica of a Redis: one Lane for each keyspace.
// Errors: those of Link. Threading: one thread.
#pragma once

#include "tool/follow/lane.h"
#include "tool/follow/source.h"

namespace asterias::app::follow {

class Target {
public:
    // Both outlive it.
    Target(Link& link, const Caller& caller) : Target(link, caller, "") {}
    // The replica of one shard, which sees only the keys of that shard.
    Target(Link& link, const Caller& caller, const Shards& shards, size_t index);
    Link& link() const { return link_; }

    // Takes the place of an earlier importer. Returns the Redis that it has followed, or an empty
    // text if there was none. Fails if the cluster has keys that scan() cannot reach.
    Result<std::string> take_over();
    // Its history is empty if the cluster has no whole copy that fits its keyspaces.
    Bookmark resume() const;
    // True if a keyspace has taken steps behind resume().
    bool is_ahead() const;
    // Fails if a copy of `source` would delete other keys than those of an earlier copy of it.
    Result<> check_may_replace(const std::string& followed, const std::string& source);
    // The keys of one page, without those of any import. Moves the cursor, to nothing at the end.
    Result<std::vector<KeyName>> scan(uint64_t database, std::optional<std::string>& cursor);

    // Forgets the position, and deletes all keys.
    Result<> start_anew(const std::string& source, const StopAsked& stop_asked);
    // Like start_anew(), for a cluster that has no keys.
    Result<> start_empty(const std::string& source);
    Result<> delete_libraries();
    // Leaves out the steps that their keyspace has taken before. Then stores `resume`.
    Result<> apply(std::vector<Step> steps, const Bookmark& resume);
    // Deletes the keys of a database, or of all. It may be repeated until a later step is taken.
    Result<> flush(std::optional<uint64_t> database, const StopAsked& stop_asked);

    size_t doubt_count() const;
    std::vector<KeyName> some_doubts(size_t most) const;
    void resolve(const KeyName& name);
    // Deletes the notes of doubts that are resolved.
    Result<> tidy();
    // Fails if a keyspace has lost its mark since its last step.
    Result<> confirm_marks();

private:
    Target(Link& link, const Caller& caller, const std::string& suffix);
    Result<bool> has_keys();
    bool is_mark(const KeyName& name) const;
    Result<std::vector<KeyName>> scan_with_marks(uint64_t database,
                                                 std::optional<std::string>& cursor);
    uint64_t layout() const;
    Result<> sweep(uint64_t database, const StopAsked& stop_asked);

    Link& link_;
    std::deque<Lane> lanes_;  // as lane_of() numbers them
    std::optional<Shard> shard_;
    bool has_all_marks_ = false;
};

// A step that is not of the stream.
Step step_on(const Link::Cluster& cluster, const KeyName& name, Link::Command words);

}  // namespace asterias::app::follow
