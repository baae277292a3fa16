// core/transaction/participant.h: what the leader of a group makes of the steps of transactions.
// A step that brings writes is evaluated like any command, so that limits and the quota apply.
// conclude() then turns those writes into an intent, or adds the decision. Threading: values.
#pragma once

#include "core/store/evaluation.h"
#include "core/transaction/ledger.h"

namespace asterias::txn {

// A coordinator evaluates in this keyspace, with group 0 and revision 0. Stage makes the writes
// those of its own group.
inline constexpr KeyspaceId kAnyKeyspace{1};

// A step without a batch, other than Keep, Fetch and List. The notices of the result point into
// the step or the ledger.
kv::Evaluation evaluate(const Ledger& ledger, const Step& step, KeyspaceId keyspace,
                        const kv::Context& context);

// An optimistic Fetch or Prepare. A Prepare comes here once its batch has succeeded, and the result
// replaces that of the batch. It passes on what the view throws.
kv::Evaluation evaluate_optimistic(const Step& step, KeyspaceId keyspace,
                                   const kv::Context& context);

// `evaluation` is that of the batch, or from evaluate(). `locks_all`: the batch may touch keys that
// it does not name.
void conclude(const Ledger& ledger, const Step& step, const kv::Command& command, bool locks_all,
              kv::Evaluation& evaluation);

// How a coordinator reads keys, for a command that needs keys of several groups at once. It has
// locked them, or shows later what it has seen. All engine keys here are those of kAnyKeyspace.
// Threading: values.

// The record of a key if `to` is empty, else a range of keys, or of the elements of one collection.
struct Wanted {
    Bytes from, to{};
    uint64_t limit = 1;
    kv::Direction direction = kv::Direction::Up;
    bool operator==(const Wanted&) const = default;
};
Bytes encode(const std::vector<Wanted>& wanted);

struct Fetched {
    struct Part {
        std::vector<kv::Pair> pairs;  // in the direction that was asked for
        bool has_more = false;        // then there is a pair
        bool operator==(const Part&) const = default;
    };
    int64_t now_ms = 0;       // of the leader
    std::vector<Part> parts;  // of the first that were wanted, and at least one
};
// Errors: Corrupt.
Result<Fetched> decode_fetched(const Bytes& bytes);

// The reply to Step::What::Fetch. It passes on what the view throws.
kv::Reply fetch(const Bytes& wanted, KeyspaceId keyspace, const kv::Context& context);

// What a coordinator has fetched from one group without a lock.
struct Seen {
    struct Answer {
        Bytes wanted, fetched;  // both encoded
    };
    std::vector<Answer> answers{};
};
// `now_ms` is the time at which the coordinator evaluates.
Bytes encode(const Seen& seen, int64_t now_ms);

}  // namespace asterias::txn
