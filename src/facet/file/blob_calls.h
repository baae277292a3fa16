// facet/file/blob_calls.h: the calls on @files that only uploads and the collector make.
// 1. A blob is open, held by objects and parts, or garbage. It passes through these states in this
//    order, and may skip the second.
// 2. An open blob has a lease. A deleted object also has one, and keeps its blobs until it ends.
// Threading: pure functions.
#pragma once

#include "facet/chunk/code.h"
#include "facet/file/calls.h"

namespace asterias::file {

// This notification is sent when the garbage list or an outbox gets its first item, and when a
// bucket gets lifecycle rules.
inline constexpr std::string_view kCollectorNotification = "chores";
inline constexpr size_t kGarbagePage = 256;
inline constexpr size_t kArrivalsPage = 128;

struct Opened {
    uint64_t blob = 0;
    bool unused = false;      // version 0.2 has this member
    kv::Striping striping{};  // by blob
    chunk::Code code{};
    WIRE_FIELDS(blob, unused, striping, code)
};
// Opens a new blob with a lease of kBlobLeaseMs. The blob is spread over `groups` groups, or over
// more if the previous blob was.
struct OpenBlob {
    static constexpr Call kCall = Call::OpenBlob;
    using Answer = Opened;
    uint64_t groups = kv::kBulkGroupsLeast;
    std::string bucket{};      // whose code the answer has
    uint64_t application = 0;  // the block of the application whose groups get the blob, or 0
    WIRE_FIELDS(groups, bucket, application)
};
// Turns an open blob into garbage. Does nothing if the blob is not open.
struct AbandonBlob {
    static constexpr Call kCall = Call::AbandonBlob;
    using Answer = Nothing;
    uint64_t blob = 0;
    WIRE_FIELDS(blob)
};
// These two renewals are reads. The reply is nil if there is no such lease.
kv::Command renew_blob(uint64_t blob);
kv::Command renew_grace(uint64_t version);

struct Garbage {
    uint64_t number = 0;  // the position in the garbage list
    Extent extent{};      // `bytes` is 0 if the size is unknown
    int64_t since_ms = 0;
    WIRE_FIELDS(number, extent, since_ms)
};
// The new-object messages that wait for one queue, or the events that wait for one target. Their
// numbers are in [first, end).
struct Outbox {
    std::string queue{};  // for events, the result of outbox_of() in events/calls.h
    uint64_t id = 0;      // a later outbox of the same queue has a different ID
    uint64_t first = 0, end = 0;
    WIRE_FIELDS(queue, id, first, end)
};
struct PendingWork {
    Totals totals{};
    std::vector<Garbage> garbage{};  // the oldest entries of the garbage list
    uint64_t horizon = 0;            // no blob with a lower ID accepts further chunks
    Outbox outbox{};                 // its queue name is empty if there is no outbox
    std::vector<Bytes> messages{};   // the first messages of the outbox
    kv::Striping striping{};         // by blob
    // The time until ApplyLifecycle has work. It is not set if no bucket has lifecycle rules.
    std::optional<int64_t> lifecycle_wait_ms{};
    WIRE_FIELDS(totals, garbage, horizon, outbox, messages, striping, lifecycle_wait_ms)
};
struct ReadChores {
    static constexpr Call kCall = Call::ReadChores;
    using Answer = PendingWork;
    std::string after_queue{};
    std::vector<std::string> skipped{};  // sorted names of outboxes; version 0.2 ignores them
    WIRE_FIELDS(after_queue, skipped)
};
// Removes entries from the garbage list. Idempotent. Requires: their chunks are all deleted.
struct ForgetGarbage {
    static constexpr Call kCall = Call::ForgetGarbage;
    using Answer = Nothing;
    std::vector<uint64_t> numbers{};
    WIRE_FIELDS(numbers)
};
// Removes the first messages of an outbox. If they were already removed, the reply is an error,
// which aborts the transaction that puts them into the queue.
struct TakeArrivals {
    static constexpr Call kCall = Call::TakeArrivals;
    using Answer = Nothing;
    Outbox outbox{};
    uint64_t count = 0;
    WIRE_FIELDS(outbox, count)
};
// Takes one step in applying the lifecycle rules of the bucket that is due next. The answer counts
// the versions and uploads that have expired, and `has_more` is false if no bucket was due.
struct ApplyLifecycle {
    static constexpr Call kCall = Call::ApplyLifecycle;
    using Answer = Count;
    uint64_t work = kLifecycleWorkMax;
    WIRE_FIELDS(work)
};

}  // namespace asterias::file
