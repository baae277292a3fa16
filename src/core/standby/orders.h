// core/standby/orders.h: the orders that move a group through the states of catalogue::Role. They
// are commands of kv::Op::Boundary, so they take effect through the log of the group.
//
//   Serves ◀─▶ Closed ─▶ Follows ◀─▶ Applies ◀─ Copies ◀─ (a new group, or data to be discarded)
//      ▲                    │
//      └────────────────────┘  Promote
//
// 1. Staged batches change nothing that a client sees. Only a group that is copied for the first
//    time applies them at once, because it serves no reads yet.
// 2. A moment is applied by Hide in all groups that change, then Apply in all, and then Settle. So
//    no group serves the new moment while another one still serves the old one.
// 3. The primary's intents and decisions lie apart from the group's own, and lock nothing.
// Threading: values.
#pragma once

#include <vector>

#include "core/catalogue/boundary.h"
#include "core/stream/types.h"
#include "wire/members.h"

namespace asterias::standby {

using RoleState = catalogue::Role::State;

// How far the staged batches reach in the primary's group.
struct Cursor {
    LogIndex after{};       // the entries up to this one are staged
    LogIndex whole_from{};  // some staged rows are as new as this entry
    bool is_copying = false;
    Bytes next{};  // the key at which the copy goes on, or empty if it has to begin

    // The staged batches lead to exactly the state at this entry.
    bool is_at(LogIndex entry) const {
        return !is_copying && after == entry && whole_from <= entry;
    }
    bool operator==(const Cursor&) const = default;
    WIRE_FIELDS(after, whole_from, is_copying, next)
};

// A part of a transaction that the primary has prepared in this group, and not resolved.
struct Prepared {
    Bytes id;
    GroupId anchor;
    bool operator==(const Prepared&) const = default;
    WIRE_FIELDS(id, anchor)
};

// What a following group stores about itself.
struct Progress {
    uint64_t pairing = 0;              // as in the order Follow
    uint64_t staged = 0, applied = 0;  // the numbers of the last such batches
    Cursor cursor{};
    // The rest is as of the applied batches.
    uint64_t source_offset = 0;  // Role::entry_offset of the primary's group
    std::vector<Prepared> intents{};
    std::vector<Bytes> decisions{};  // the ids of committed transactions
    bool operator==(const Progress&) const = default;
    WIRE_FIELDS(pairing, staged, applied, cursor, source_offset, intents, decisions)
};

enum class Verb : uint8_t {
    Close = 1,
    Reopen = 2,
    // Does nothing if the group follows in this `pairing` already. Otherwise a closed group goes on
    // after `position`, and any other group, or one without a position, has to be copied.
    Follow = 3,
    Hide = 4,
    // Drops what is staged, and takes writes. The applied moment has this group at `position`.
    Promote = 5,
    // Stores `writes` as the batch `batch`, which must be the next one, and `cursor` with it.
    Stage = 6,
    // Applies the next batches up to `batch`, which ends at `position`. Repeat it until all are
    // applied. The group then serves reads, unless it has intents.
    Apply = 7,
    // Applies the intents in `committed`. Repeat it until the group serves reads.
    Settle = 8,
};

struct Order {
    Verb verb = Verb::Follow;
    uint64_t epoch = 0;
    uint64_t pairing = 0;  // changes whenever the site begins to follow anew
    uint64_t batch = 0;
    LogIndex position{};
    bool is_forced = false;  // Promote: the primary may have gone on after `position`
    bool wipes = false;      // Stage: the batch replaces all rows, and all earlier batches
    Cursor cursor{};
    Bytes writes{};  // by kv::write_writes()
    std::vector<Bytes> committed{};
    bool operator==(const Order&) const = default;
    WIRE_FIELDS(verb, epoch, pairing, batch, position, is_forced, wipes, cursor, writes, committed)
};

// The reply to every order, as a bulk string.
struct Report {
    RoleState state = RoleState::Serves;
    LogIndex since{};
    Progress progress{};
    WIRE_FIELDS(state, since, progress)
};

// The caller sets the keyspace.
kv::Command command_of(const Order& order);
bool is_order(const kv::Command& command);
// Requires: is_order(). Errors: Corrupt.
Result<Order> order_of(const kv::Command& command);

// Turns what the primary sends of a group into orders of the verb Stage.
// Only the last order advances the cursor, so an interrupted series can be staged again as a whole.
// The caller numbers the orders. Threading: pure functions.

// Takes the entries of the run up to `end`. Of several writes to a record, only the last is kept.
// Requires: cursor.after < min(run.through, end). Errors: Corrupt, Unsupported.
Result<std::vector<Order>> orders_for(const Cursor& cursor, const stream::Run& run, LogIndex end);
// Requires: cursor.is_copying, and the slice begins at cursor.next and is no older than
// cursor.after. So entries and slices may alternate.
std::vector<Order> orders_for(const Cursor& cursor, stream::Slice slice);

}  // namespace asterias::standby
