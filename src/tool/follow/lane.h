// tool/follow/lane.h: the writes of an importer to one keyspace.
//
// 1. A transaction takes effect only while the keyspace has the mark that the one before it wrote.
//    So it takes effect once, however often it is sent, and not behind a later one.
// 2. A transaction in which a command fails has no effect. So no step is lost unseen.
// Errors: those of Link. Threading: one thread.
#pragma once

#include <span>

#include "tool/follow/doubts.h"
#include "tool/follow/limits.def"

namespace asterias::app::follow {

// In the last database; other keyspaces than `default` put their name and a colon before it.
inline constexpr std::string_view kMarkKey = "asterias-follow";

class Lane {
public:
    // `link` and `caller` outlive it. `prefix` is what the keys of the keyspace begin with.
    Lane(Link& link, const Caller& caller, const std::string& prefix, uint64_t run);

    // Takes the place of an earlier importer, and returns false if there was none.
    Result<bool> take_over();
    const Mark& mark() const { return mark_; }
    // Writes a mark without any steps or doubts, whatever the keyspace has.
    Result<> start_anew(Mark mark);

    // Takes the steps in as few transactions as the cluster allows. The last one stores `resume`.
    Result<> commit(std::span<const Step> steps, const Bookmark& resume);

    Doubts& doubts() { return doubts_; }
    const Doubts& doubts() const { return doubts_; }
    bool owns(const KeyName& name) const;

private:
    struct Outcome {
        bool is_outdated = false;  // another mark was found
        std::string error{};       // of a command; empty if the transaction has taken effect
    };

    uint64_t home() const { return link_.cluster().databases - 1; }
    Result<std::string> read_mark();
    Result<> read_doubts();
    Result<Outcome> transact(std::span<const Step> steps, Mark next);
    Result<> commit_halves(std::span<const Step> steps, const Bookmark& resume);
    Result<> copy_instead(const Step& step, const Bookmark& resume, const std::string& error);

    Link& link_;
    const Caller& caller_;
    const std::string key_;
    const uint64_t run_;
    uint64_t serial_ = 0;
    std::string stored_;  // the value of the key, or empty
    Mark mark_;
    Doubts doubts_;
    bool has_told_of_halves_ = false;
};

// The error that ends an import at a command. `key` may be empty.
std::unexpected<Error> stopped_at(const Link::Cluster& cluster, const std::string& name,
                                  std::string_view key, const std::string& reason);

}  // namespace asterias::app::follow
