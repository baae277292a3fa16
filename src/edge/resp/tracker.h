// edge/resp/tracker.h: CLIENT TRACKING for one connection: its options, the keys that it reads, and
// the invalidations on their way to it. An invalidation is written behind the replies that were
// owed when it came, so it never overtakes the value that it concerns.
#pragma once

#include <deque>
#include <memory>

#include "edge/resp/context.h"
#include "edge/resp/tracking.h"

namespace asterias::edge_resp {

// The connection that receives the invalidations of another one (CLIENT TRACKING with REDIRECT). It
// may be on any shard of the node.

// These keys have changed, or nullopt: all keys.
using Invalidation = std::optional<std::vector<Bytes>>;

// Null if this shard has no such connection, or if it has ended.
Client* connection_of(const Gateway& gateway, uint64_t id);

// Receives the connection that has asked, and the user of the target, or nullopt if there is none.
using TargetSeen = std::function<void(Client&, const std::optional<std::string>&)>;
// Pushes the invalidations to the connection `target` of another shard. `seen` runs later on this
// shard, unless `client` has ended.
void visit_target(Client& client, uint64_t target, std::vector<Invalidation> invalidations,
                  TargetSeen seen);

class Tracker final : private Cache {
public:
    struct Options {
        uint64_t redirect = 0;  // the id of the connection that receives the invalidations, or 0
        bool broadcast = false, opt_in = false, opt_out = false, no_loop = false;
        std::vector<Bytes> prefixes{};
    };

    explicit Tracker(Client& client);
    ~Tracker();

    // Answers CLIENT TRACKING. The reply to ON waits until the node sees the changes.
    static void configure(Client& client, const resp::Request& request);
    // The reply to CLIENT CACHING, GETREDIR or TRACKINGINFO.
    static kv::Reply answer(Client& client, const resp::CommandSpec& spec,
                            const resp::Request& request);

    // The command is about to be sent, and has its slot. CLIENT CACHING may be past for a try of
    // a blocking command, so that is always tracked.
    void note_reads(const kv::Command& command, bool is_try = false);
    // Whether the client would cache a key of the mode `ap`, for which no invalidation comes.
    bool would_miss_changes(const kv::Command& command) const;
    // Whether CLIENT CACHING applies to the present command or transaction.
    void set_caching(bool caching) { caching_ = caching; }
    // Call it when replies were written.
    void write_due();
    void describe(edge::Client::Details& details) const;

private:
    struct Held {
        uint64_t behind;  // the slots before this one come first
        Invalidation keys;
    };

    bool ignores_own_writes() const override { return options_.no_loop; }
    bool goes_by_prefixes() const override { return options_.broadcast; }
    void invalidate(std::vector<Bytes> keys) override { hold(std::move(keys)); }
    bool reaches(uint16_t database) const override;
    void invalidate_all() override;
    void on_open() override;

    static void turn_on(Client& client, Options wanted,
                        const std::optional<std::string>& user_of_target);
    std::string conflict(const Options& wanted) const;
    void adopt(Options wanted);
    void answer_on();
    bool has_opted_out() const {
        return (options_.opt_in && !caching_) || (options_.opt_out && caching_);
    }
    void remember(const kv::Command& command);
    void hold(Invalidation keys);
    void send(std::vector<Invalidation> due);
    void note_target(bool exists);
    kv::Reply info() const;

    Client& client_;
    TrackingTable& table_;
    Options options_;
    bool caching_ = false, redirect_broken_ = false;
    bool is_sending_ = false;          // to another shard
    bool may_have_keys_ = false;       // false until the first ON is answered
    std::optional<uint64_t> on_slot_;  // of a reply to ON that waits
    std::deque<Held> held_;
    size_t held_bytes_ = 0;
    edge::Timer timer_;
};

}  // namespace asterias::edge_resp
