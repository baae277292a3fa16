// service/replica/snapshot/snapshot_receive.h: one snapshot that comes in and is staged aside:
// whether each piece and the whole are what the sender read.
// The Installer stages and installs the snapshot (install.cc). Threading: one shard.
#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "port/sync.h"
#include "service/replica/snapshot/snapshot.h"

namespace asterias::replica {

class SnapshotReceiver {
public:
    SnapshotReceiver(port::Shard& shard, NodeId node, const SnapshotMessage& begin,
                     std::vector<port::Span> spans, std::unique_ptr<port::Staging> staging);

    const NodeId node;  // whom to answer
    const GroupId group;
    const ReplicaId self, from;
    const Term term;
    const uint64_t id;
    const SnapshotHead head;
    const std::unique_ptr<port::Staging> staging;
    port::Signal changed;  // a piece is there, or dropped
    bool dropped = false;  // whoever stages it gives up
    bool busy = false;     // it waits for something here: the silence is not the sender's
    SnapshotStep step = SnapshotStep::Staging;
    Instant heard;
    // These are for a snapshot that is pulled, and has no pieces.
    bool pulls = false;
    uint64_t pulled_bytes = 0, rate = 0;
    Instant next_question;

    // Adds to the staging, and waits for space until this is dropped. `shard` outlives the task.
    port::Task<Result<void>> stage(port::Shard& shard, std::vector<port::KeyValue> content);

    // Verifies the piece and queues its pairs. False: not in turn, or there is no room for it; say
    // where this is.
    bool take(const SnapshotPiece& piece);
    // Set if a piece, or the whole, is not what the sender read. No further piece is taken.
    const std::optional<Error>& damage() const { return damage_; }
    bool has_piece() const { return !queue_.empty(); }
    // The pairs of the next few pieces in the queue, ascending and inside the spans. They are to be
    // staged before the next are asked for.
    std::vector<port::KeyValue> next_content();
    void staged() { staged_ = taken_; }
    // Everything before this piece is staged.
    uint64_t next() const { return staged_; }
    uint64_t bytes() const { return bytes_; }  // of the pieces that were taken
    // The last piece is staged, and the counts and checksums agree.
    bool whole() const { return whole_ && staged_ == queued_; }
    // About it, as it is now.
    SnapshotReply reply(SnapshotReply::Kind kind, std::string why = {}) const {
        return {group, self, from, id, kind, next(), std::move(why)};
    }
    SnapshotReply progress() const {
        if (!pulls) return reply(SnapshotReply::Kind::Going);
        return {group, self, from, id, SnapshotReply::Kind::Pulling, pulled_bytes, {}};
    }

private:
    Result<std::vector<port::KeyValue>> verify(const SnapshotPiece& piece);

    const std::vector<port::Span> spans_;
    std::deque<std::vector<port::KeyValue>> queue_;
    uint64_t queued_ = 0, taken_ = 0, staged_ = 0;  // pieces that ever were
    uint64_t pairs_ = 0, bytes_ = 0;
    uint32_t crc_ = 0;
    Bytes last_key_;
    bool whole_ = false;
    std::optional<Error> damage_;
};

}  // namespace asterias::replica
