// service/replica/snapshot/snapshot.h: what two replicas say to each other while one sends the
// other its state (ADR 0014; bytes in docs/internals/formats/rpc.md).
//
// The sender says Begin and hears where the receiver is; then it sends pieces in key order, a
// bounded number of them unanswered. Each is answered when it lies aside. After silence, a lost
// connection or anything out of turn the sender says Begin again, and goes on where the answer
// says. Behind the last piece, which carries the counts and the checksum of the whole, it waits for
// Installed.
//
// If Begin offers names, the receiver may answer Pulling. It then asks for what it lacks
// (values/pull.h), and the sender only repeats Begin.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/raft/types.h"
#include "port/values.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::replica {

// Both shards spend time on each pair of a piece, during which their other groups wait.
inline constexpr size_t kPiecePairsMax = 4096;

struct SnapshotHead {
    raft::SnapshotMeta meta;
    HybridTime commit_time;  // of Applied at meta.index, as is the next
    LogIndex matched_by_all;
    bool operator==(const SnapshotHead&) const = default;
};

struct SnapshotBegin {
    SnapshotHead head;
    bool offers_names = false;
    uint64_t rate = 0;  // in bytes per second, for a receiver that pulls; 0 for no limit
    bool operator==(const SnapshotBegin&) const = default;
};
struct SnapshotPiece {
    uint64_t number = 0;  // from 0
    Bytes content;        // pairs: bytes key, bytes value
    uint32_t crc = 0;     // of content
    bool last = false;
    // With the last one: of all pieces, this one included.
    uint64_t pairs = 0;
    uint32_t crc_of_all = 0;
    bool operator==(const SnapshotPiece&) const = default;
};

struct PeerQuestion {
    enum class Kind : uint8_t {
        Values,  // of `names`
        Names,   // the rows that are not plain, unless all rows of the range have `digest`
        Rows,
    };
    uint64_t number = 0;
    Kind kind = Kind::Values;
    Bytes from{}, to{}, digest{}, names{};
    bool operator==(const PeerQuestion&) const = default;
};
struct PeerAnswer {
    enum class Kind : uint8_t { Refused, Same, Rows };
    uint64_t number = 0;
    Kind kind = Kind::Refused;
    Bytes end{}, digest{}, rows{};
    bool operator==(const PeerAnswer&) const = default;
};

// One Snapshot frame.
struct SnapshotMessage {
    GroupId group;
    ReplicaId from, to;
    Term term;        // in which `from` leads
    uint64_t id = 0;  // drawn by the sender for each snapshot
    using Body = std::variant<SnapshotBegin, SnapshotPiece, PeerQuestion, PeerAnswer>;
    Body body;
    bool operator==(const SnapshotMessage&) const = default;
};

// One SnapshotReply frame.
struct SnapshotReply {
    enum class Kind : uint8_t {
        Going = 1,      // everything before piece `next` lies aside; that one is expected
        Installed = 2,  // the state here is the snapshot's, or ahead of it
        Refused = 3,    // it will not be taken; `why`
        Busy = 4,       // not now: ask again
        Pulling = 5,    // `next` counts the bytes that the receiver has fetched or compared
    };
    GroupId group;
    ReplicaId from, to;
    uint64_t id = 0;
    Kind kind = Kind::Going;
    uint64_t next = 0;
    std::string why;
    bool operator==(const SnapshotReply&) const = default;
};

void write_snapshot(wire::Writer& out, const SnapshotMessage& message);
void write_snapshot_reply(wire::Writer& out, const SnapshotReply& reply);
// Errors: Corrupt (bytes, or numbers that nobody correct sends), Unsupported.
Result<SnapshotMessage> read_snapshot(const Bytes& body);
Result<SnapshotReply> read_snapshot_reply(const Bytes& body);

Bytes encode_pairs(const std::vector<port::KeyValue>& pairs);
// Slices of `content`. Errors: Corrupt.
Result<std::vector<port::KeyValue>> decode_pairs(const Bytes& content);

Bytes encode_rows(const port::NamedRows& rows);
// The rows ascend, and their fingerprints are well-formed. Errors: Corrupt.
Result<port::NamedRows> decode_rows(const Bytes& content);
// Returns a hash of 128 bits over the snapshot's ID and the rows.
Bytes digest_of_rows(uint64_t snapshot, const port::NamedRows& rows);

// How far one that comes in is: pieces are staged aside; the journal is told that it will be
// installed; the engine replaces the state; the core is about to hear of it.
enum class SnapshotStep : uint8_t { Staging, Beginning, Replacing, Loading };

// How many snapshots are on their way at a time: a shard's replicas share it.
class SnapshotSlots {
public:
    explicit SnapshotSlots(size_t max) : max_(max) {}
    bool take() {
        if (taken_ >= max_) return false;
        ++taken_;
        return true;
    }
    void take_anyway() { ++taken_; }
    void give_back() { --taken_; }
    size_t taken() const { return taken_; }

private:
    const size_t max_;
    size_t taken_ = 0;
};

// The slot of one transfer, which gives it back while it is interrupted, so that other transfers
// need not wait for it. Repeating a call changes nothing.
class SnapshotSlot {
public:
    // `slots` is nullptr for no limit.
    explicit SnapshotSlot(SnapshotSlots* slots) : slots_(slots) {}
    bool take() { return is_held_ = is_held_ || !slots_ || slots_->take(); }
    void take_anyway() {
        if (!std::exchange(is_held_, true) && slots_) slots_->take_anyway();
    }
    void give_back() {
        if (std::exchange(is_held_, false) && slots_) slots_->give_back();
    }

private:
    SnapshotSlots* slots_;
    bool is_held_ = false;
};

}  // namespace asterias::replica
