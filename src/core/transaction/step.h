// core/transaction/step.h: the steps of a transaction over groups, as they travel from its
// coordinator to the leaders (docs/internals/adr/0038-transactions.md).
//
// 1. Prepare: a group evaluates its part, stores the writes aside, and locks the keys.
// 2. Commit: when all others are prepared, one group, the anchor, stores the decision.
// 3. Resolve: each prepared group installs its writes or drops them, and releases the keys.
// 4. Forget: when all have resolved, the anchor deletes the decision.
// Threading: values.
#pragma once

#include <string>
#include <vector>

#include "core/store/op.h"
#include "core/store/reply/reply.h"

namespace asterias::txn {

// A shard of a node coordinates. Its ids rise, also over its restarts. Each try has a new one.
struct Id {
    NodeId node;
    ShardId shard;
    Incarnation start;
    uint64_t number = 0;
    auto operator<=>(const Id&) const = default;
};
void write_id(wire::Writer& out, const Id& id);
Id read_id(wire::Reader& in);
std::string to_string(const Id& id);

struct Step {
    enum class What : uint8_t {
        // With a batch. The reply is that of the batch, and only an array means prepared.
        Prepare = 1,
        // `data`: effects that the coordinator has evaluated become those of the prepared part.
        Stage = 2,
        // With a batch, the anchor evaluates its own part in the same command, and only an array
        // means committed. Without one, OK does. A named request that has a result already is not
        // committed, and answered with the bytes of that result.
        Commit = 3,
        Resolve = 4,
        // To the anchor: 1 if it is committed. Else 0, and it never will be.
        Settle = 5,
        Forget = 6,  // `forgotten`
        // The following only read.
        Keep = 7,   // the coordinator is alive
        Fetch = 8,  // `data`: see fetch.h
        List = 9,   // see Unfinished in ledger.h
    };
    What what = What::Prepare;
    Id id{};
    GroupId anchor{};                     // Prepare
    std::vector<GroupId> participants{};  // Commit: the groups that have writes to install
    bool waits = true;                    // else a lock in its way is answered with kLocked
    bool commits = false;                 // Resolve
    bool grows = false;                   // Stage: as kv::Command::grows()
    Bytes data{};                         // Commit: the result of a named request, or empty
    std::vector<Bytes> first_key{};       // Commit: that of a named request, if it has one
    std::vector<Id> forgotten{};
    bool operator==(const Step&) const = default;
};

// `batch` is the part of a Prepare or Commit, or empty. The keyspace is left for the caller.
kv::Command command_of(const Step& step, std::vector<kv::Command> batch);
kv::Command command_of(const Step& step);
// Requires: command.is_step(). Errors: Corrupt.
Result<Step> step_of(const kv::Command& command);

// Between a group and a coordinator. No client sees them.
inline constexpr std::string_view kLocked = "LOCKED another transaction has these keys";
inline constexpr std::string_view kAborted = "ABORTED the coordinator was taken for dead";
inline constexpr std::string_view kNoStep =
    "ERR nothing was done: this is no step of a transaction";

inline bool is_error(const kv::Reply& reply, std::string_view text) {
    return reply.kind == kv::Reply::Kind::Error && reply.text.view() == text;
}

}  // namespace asterias::txn
