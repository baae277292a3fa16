// facet/file/chores.h: the calls on @files that only uploads and the collector make.
// 1. A blob is open, held by objects and parts, or garbage. It passes these states in this order,
//    and may skip the second.
// 2. An open blob has a lease. So has a deleted object, which holds its blobs until that ends.
// Threading: pure functions.
#pragma once

#include "facet/file/calls.h"

namespace asterias::file {

// It rings when the list of garbage or an outbox gets its first item.
inline constexpr std::string_view kChoresBell = "chores";
inline constexpr size_t kGarbagePage = 256;
inline constexpr size_t kArrivalsPage = 128;

// The count of the answer is the ID of a new blob, whose lease lasts for kBlobLeaseMs.
struct OpenBlob {
    static constexpr Call kCall = Call::OpenBlob;
    using Answer = Count;
    WIRE_FIELDS()
};
// It does nothing unless the blob is open.
struct AbandonBlob {
    static constexpr Call kCall = Call::AbandonBlob;
    using Answer = Nothing;
    uint64_t blob = 0;
    WIRE_FIELDS(blob)
};
// These two are reads. Their reply is nil if there is no such lease.
kv::Command renew_blob(uint64_t blob);
kv::Command renew_grace(uint64_t version);

struct Garbage {
    uint64_t number = 0;  // its place in the list
    Extent extent{};      // the bytes are 0 if they are unknown
    int64_t since_ms = 0;
    WIRE_FIELDS(number, extent, since_ms)
};
// The arrivals that wait for one queue have the numbers from `first` up to before `end`.
struct Outbox {
    std::string queue{};
    uint64_t id = 0;  // a later outbox of the queue has another
    uint64_t first = 0, end = 0;
    WIRE_FIELDS(queue, id, first, end)
};
struct Chores {
    Totals totals{};
    std::vector<Garbage> garbage{};  // the oldest
    uint64_t horizon = 0;            // no blob below it is open, or will ever be
    Outbox outbox{};                 // without a queue if there is none
    std::vector<Bytes> messages{};   // its first ones
    WIRE_FIELDS(totals, garbage, horizon, outbox, messages)
};
struct ReadChores {
    static constexpr Call kCall = Call::ReadChores;
    using Answer = Chores;
    std::string after_queue{};
    WIRE_FIELDS(after_queue)
};
// Requires: no group has a chunk of these blobs. It may be repeated.
struct ForgetGarbage {
    static constexpr Call kCall = Call::ForgetGarbage;
    using Answer = Nothing;
    std::vector<uint64_t> numbers{};
    WIRE_FIELDS(numbers)
};
// Removes the first messages of an outbox. If they are not its first ones any more, the reply is an
// error, which takes back the transaction that puts them into the queue.
struct TakeArrivals {
    static constexpr Call kCall = Call::TakeArrivals;
    using Answer = Nothing;
    Outbox outbox{};
    uint64_t count = 0;
    WIRE_FIELDS(outbox, count)
};

}  // namespace asterias::file
