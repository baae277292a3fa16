// facet/etcd/steps.h: what a gateway asks of etcd's store, and how it reads the reply. A step is a
// number and a message. Its reply is the revision of the store and a message without a header.
// Threading: values and pure functions.
#pragma once

#include "core/store/op.h"
#include "core/store/reply/reply.h"
#include "facet/etcd/limits.def"
#include "proto/etcd/requests.h"

namespace asterias::etcd {

// The numbers travel between nodes.
enum class Step : uint8_t {
    Range = 1,
    Put = 2,
    DeleteRange = 3,
    Txn = 4,
    Compact = 5,
    Grant = 6,      // LeaseOrder; LeaseResponse
    Revoke = 7,     // LeaseOrder; Revoked
    LeaseInfo = 8,  // LeaseOrder; LeaseTimeToLiveResponse without the time that is left
    Leases = 9,     // LeaseOrder without an id
    Revision = 10,  // nothing else
    Size = 11,      // Size
    Changes = 12,   // ChangesRequest; Changes
    // These two are on the directory (directory.h), and have no revision.
    Directory = 13,  // Directory
    Announce = 14,   // Announcement; Directory
    Page = 15,       // RangeRequest; RangeResponse, as Operations::page() describes it
};

// What a step may do. A full disk or quota refuses only what grows.
enum class Effect : uint8_t { Reads, Frees, Grows };

inline constexpr KnownError kResponseTooLong{
    Code::ResourceExhausted,
    "the response would exceed 30 MiB (etcd-response-bytes-max); set a limit, or name a smaller "
    "range"};

// With `only_user`, a Put or Txn may name only the leases of that user.
kv::Command command_of(Step step, Effect effect, Bytes message = {}, Bytes only_user = {});
// The id of a lease, as core/store/lease.h takes it.
Bytes timer_name(int64_t lease);

struct Stepped {
    int64_t revision = 0;
    Bytes message;
};
kv::Reply reply_of(Answered<Stepped> stepped);
// Returns nullopt for a reply that reply_of() has not made, such as an error of the router.
std::optional<Answered<Stepped>> stepped_in(const kv::Reply& reply);

struct LeaseOrder {
    static const Table kTable;
    int64_t id = 0, ttl = 0;
    bool wants_keys = false;
    Bytes user{};
    bool is_only_own = false;   // the leases of other users are closed to this one
    bool is_continued = false;  // a revocation that only goes on with one that has begun
};

struct Revoked {
    static const Table kTable;
    bool has_more = false;  // the lease has ended, but some of its keys are left
};

struct Announcement {
    static const Table kTable;
    uint64_t node = 0, port = 0;
    Bytes secret{};  // the directory keeps the first one
};

struct Size {
    static const Table kTable;
    int64_t bytes = 0;          // of the keys and values that are kept
    int64_t present_bytes = 0;  // without earlier versions
    int64_t keys = 0, leases = 0;
    int64_t compacted = 0;     // or 0 for never
    bool is_sweeping = false;  // a compaction has yet to free some of the bytes
};

struct Directory {
    static const Table kTable;
    std::vector<Announcement> nodes{};  // without secrets
    Bytes secret{};                     // signs the tokens of logins
};

// Each change of a key has a position: its revision, and its number within that.
using Position = int64_t;
inline constexpr int kChangeBits = 20;
inline constexpr int64_t kRevisionMost = (int64_t{1} << (62 - kChangeBits));
constexpr Position position_of(int64_t revision) { return revision << kChangeBits; }
constexpr int64_t revision_at(Position position) { return position >> kChangeBits; }

struct ChangesRequest {
    static const Table kTable;
    Position from = 0;
    std::vector<KeyRange> ranges{};  // ascending and disjoint
    bool wants_previous = false;
    // It follows the store, and so may read what was compacted a moment ago.
    bool is_live = false;
};

struct Change {
    static const Table kTable;
    Position position = 0;
    Event event{};
};

struct Changes {
    static const Table kTable;
    std::vector<Change> changes{};
    Position until = 0;        // all changes before it are there
    int64_t compacted = 0;     // if not 0, nothing was read, because `from` is before this revision
    bool is_too_long = false;  // nothing was read, because the first revision fits into no response
};

}  // namespace asterias::etcd
