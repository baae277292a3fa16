// service/replica/driver/parts.h: what a replica is given: its ports, its limits, and commands.
#pragma once

#include <memory>
#include <optional>

#include "base/log.h"
#include "base/metrics.h"
#include "core/catalogue/catalogue.h"
#include "core/feed/messages.h"
#include "core/session/session.h"
#include "core/store/evaluation.h"
#include "core/transaction/ledger.h"
#include "journal/journal.h"
#include "port/engine.h"
#include "port/shard.h"
#include "service/execute/execute.h"
#include "service/forward/codec.h"
#include "service/replica/limits.def"
#include "service/replica/snapshot/snapshot_send.h"

namespace asterias::replica {

class BulkWindow;
class OverlayMemory;
class Replica;
struct Lane;
struct Work;

// Whom to answer.
struct Origin {
    ShardId shard;        // of this node, where `link` lives or the router asked
    uint64_t link = 0;    // rpc link, or 0: this node's own router
    uint64_t ticket = 0;  // of a subscription: the shard of its gateway
    uint64_t epoch = 0;
};

struct Incoming {
    Origin origin;
    session::SessionId session;
    uint64_t low_water = 0;
    uint64_t sequence = 0;  // 0: a read
    Instant deadline;
    kv::Command command;
    // There is no room for it or its answer: refused when its turn comes, so that what is said of
    // it holds for every copy of it. Set by turn_away(), which also frees the command's bytes.
    bool turned_away = false;
    size_t bytes = 0;  // held while it waits; filled in by submit()
    // Its command deletes what a long read took for expired at now_ms, and then that read is
    // answered so. Filled in by the replica.
    struct Concluded {
        int64_t now_ms;
        kv::Reply reply;
    };
    std::optional<Concluded> concluded{};
    uint64_t given_up = 0;  // of the session: the highest number that its gateway knows nothing of
    uint64_t stream = 0;    // as in Forwarded
    // Filled in by the replica: the lane that it has waited in, and its evaluation on another
    // thread.
    Lane* lane = nullptr;
    std::shared_ptr<Work> work{};
    uint8_t spoiled = 0;  // evaluations there whose keys had changed afterwards
    // Filled in by the replica when the command meets a lock (locks.h).
    struct Awaited {
        Bytes key{};                // that was locked
        uint64_t up_to_serial = 0;  // of a read of all keys: the intents that were there
        bool has_key = false, has_waited = false;
    };
    std::shared_ptr<Awaited> awaited{};
    Instant arrived{};      // filled in by the replica
    Freshness freshness{};  // of a read in kNearEpoch
    void turn_away();
    size_t held() const;  // what `bytes` should be
};

// What a replica needs of its host, beside the ports.
class Host {
public:
    virtual ~Host() = default;
    // May be lost. `message` is the caller's: encode or copy it. `to` 0: every other node, and
    // there whoever holds the group, for `message` names no replica.
    virtual void send(NodeId to, GroupId group, const raft::Message& message) = 0;
    // Exactly once for each request submitted, except for one whose retry arrived meanwhile (the
    // newest origin is answered) and those open at close(). Also from inside submit(). Must not
    // call the replica.
    virtual void answer(GroupId group, const Origin& origin, Answer answer) = 0;
    // False: what was answered there lately has not been taken yet, and no more should be made.
    virtual bool has_room(const Origin& origin) const = 0;
    // To a gateway's subscription channel. May be lost. Must not call the replica.
    virtual void send_feed(const Origin& /*to*/, const feed::Message& /*message*/) {}
    // False: no way there now; nothing was sent. May be lost anyway.
    virtual bool send_snapshot(NodeId to, const SnapshotMessage& message) = 0;
    virtual void send_snapshot_reply(NodeId to, const SnapshotReply& reply) = 0;
    // This replica was removed from its group for good (rule 19): close() it, then erase().
    virtual void on_removed(GroupId group) = 0;
    // This replica has stopped for another reason. Its peers may be quiet, and rely on it.
    virtual void on_stopped(GroupId) {}
    // At each change of role, leader or term as this replica sees it; leader 0: nobody.
    virtual void on_leader(GroupId group, NodeId leader, Term term) = 0;
    // The record under Parts::watched is this as of entry `at` (as far as it is applied here).
    virtual void on_watched(GroupId, const Bytes& /*record*/, LogIndex /*at*/) {}
    // Asks for run() at the end of this turn; once until that run() begins.
    virtual void wake(GroupId group) = 0;
    virtual NodeId self() const = 0;
    // The messages of scripts. Must not call the replica.
    virtual void publish(const kv::Published&) {}
    virtual uint64_t count_listeners(const kv::Published&) const { return 0; }
    // The coordinator of a transaction is silent. Repeated until it is finished. Must not call the
    // replica.
    virtual void on_doubt(GroupId, const txn::Unfinished&) {}
    // Sends a read to the leader of the group. `done` gets the replica that is here by then, if
    // any, and is never called inside this call.
    virtual void ask_leader(GroupId, kv::Command /*command*/,
                            std::function<void(Replica&, const execute::Outcome&)> /*done*/) {}
    // A partition claims more of the size limit. Must not call the replica.
    virtual void on_claim(GroupId) {}
    // Bytes per second at which a new copy is filled, or 0 for no limit.
    virtual uint64_t copy_rate() const { return 0; }
    // What the catalogue says, as far as it is known here.
    virtual kv::Level level() const { return kv::kNewestLevel; }
    virtual catalogue::Settings settings(GroupId) const { return {}; }
    virtual std::shared_ptr<const catalogue::Catalogue> known_catalogue() const { return {}; }
};

struct Parts {
    port::Shard& shard;
    port::Engine& engine;
    journal::Journal& journal;
    Host& host;
    Registry& registry;
    Log log;
    OverlayMemory& memory;
    uint64_t compact_entries = 1000;  // the log is shortened in steps of at least so many
    // Commands that wait for evaluation; what comes beyond either limit is turned away (Busy).
    size_t queue_max = 100'000;                 // replica-queue-max
    size_t queue_bytes_max = 64 * 1024 * 1024;  // replica-queue-bytes-max
    // Replies that wait for a commit or a heartbeat round; beyond it nothing is evaluated.
    size_t held_replies_max = 16 * 1024 * 1024;  // replica-held-replies-max
    size_t engine_bytes = 1024 * 1024;  // applied effects go to the engine when they are so many
    // And nothing is applied any more when an engine that takes no writes lacks so many.
    size_t unwritten_bytes_max = kUnwrittenBytesMax;
    // Of replies that are kept for a session's second deliveries.
    size_t window_bytes_max = kSessionWindowBytesMax;
    // The payload that a log keeps for peers who are behind (log-retained-bytes-max); half of it is
    // kept in any case. A copy that is being made gets more (new_copies.h).
    uint64_t log_retained_bytes_max = 64 * 1024 * 1024;
    // Of these, so much stays in memory while the group is in use. The journal has the rest.
    uint64_t log_memory_bytes = 2 * 1024 * 1024;
    // If the journal is longer, logs are shortened in small steps: its groups may be many.
    uint64_t long_journal_bytes = 256 * 1024 * 1024;
    SnapshotPace snapshot_pace{};
    // Shared by the replicas of a shard (snapshots-sending-max, snapshots-receiving-max); nullptr:
    // no limit.
    SnapshotSlots* sending = nullptr;
    SnapshotSlots* receiving = nullptr;
    // Shared by the groups of a shard that lie in the bulk engine; nullptr for any other group.
    BulkWindow* bulk_window = nullptr;
    // The engine that takes no writes for so long is full, not busy.
    Duration stall_patience = milliseconds(1000);
    std::string directory{};  // for Poison; empty: nothing is remembered over restarts
    Bytes watched{};          // an engine key that the host hears of; empty: none
};

}  // namespace asterias::replica
