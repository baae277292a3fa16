// core/catalogue/boundary.h: what of its keyspace a group does not serve (any more), and the orders
// that change that. Decided by the leader in log order like any command; the result is one record
// of the group's state, written by the entry itself, so that it is in snapshots and survives
// leaders (ADR 0017,
// docs/internals/formats/catalogue.md).
//
// Invariants: (B1) behind an order of generation g nothing of a lower one takes effect in that
// group, ever: who carried keyspaces on earlier and is late does no harm. (B2) A fence or a closed
// group refuses every key concerned from its entry on. (B3) A key is deleted only behind a fence.
// (B4) What is done to all keys of a keyspace goes by a catalogue that is newer than the fences in
// its way, and sees nothing that they hide.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/store/evaluation.h"

namespace asterias::catalogue {

// How far an unfinished restore is (restore.h).
struct Restoring {
    std::string label;       // empty if there is none
    uint64_t position = 0;   // items that are loaded
    std::string collection;  // the element prefix of the last key, or empty if it has no elements
    bool sealed = false;
    bool operator==(const Restoring&) const = default;
    explicit operator bool() const { return !label.empty(); }
};

// How far a group is that a move fills (ADR 0037).
struct Filling {
    uint64_t attempt = 0;  // the only one whose orders are taken; 0: it is not being filled
    bool complete = false;
    std::map<GroupId, Bytes> cursors{};  // by source; only the mover reads them
    bool operator==(const Filling&) const = default;
    explicit operator bool() const { return attempt != 0; }
};

// What a group does in a pair of sites (core/standby/orders.h). It is never copied from the other
// site.
struct Role {
    enum class State : uint8_t {
        Serves = 0,
        Closed = 1,   // refuses writes, because the other site is about to take them
        Follows = 2,  // has a whole moment of the other site, and serves reads of it
        Applies = 3,  // is between two moments, so reads wait
        Copies = 4,   // has no moment yet, and refuses reads
    };
    State state = State::Serves;
    uint64_t epoch = 0;  // orders of an earlier one are refused
    // Revisions count entries from here on, so that they lie above those of the other site.
    uint64_t entry_offset = 0;
    LogIndex since{};  // the entry that closed or promoted the group, or an earlier one
    bool operator==(const Role&) const = default;

    bool takes_writes() const { return state == State::Serves; }
    bool is_standby() const { return state >= State::Follows; }
    bool is_between_moments() const { return state >= State::Applies; }
    kv::Revision revision_of(LogIndex entry, uint64_t command) const {
        return kv::revision_of(LogIndex(entry.value + entry_offset), command);
    }
    LogIndex entry_of(kv::Revision revision) const {
        return LogIndex((revision.value >> kv::kRevisionBits) - entry_offset);
    }
};

struct Boundary {
    uint64_t generation = 0;          // of the newest catalogue that was acted upon here
    uint64_t since = 0;               // of the order that changed `fenced` last
    bool closed = false;              // serves nobody
    std::vector<std::string> fenced;  // names as in is_of(), ascending: their keys are refused
    Restoring restoring{};
    // Names, ascending. While there are any, the group keeps its entries from `tracked_since` on.
    std::vector<std::string> tracked{};
    LogIndex tracked_since{};
    LogIndex retired_at{};  // from this entry on it serves no key, for good
    Filling filling{};
    LogIndex filled_at{};  // the entry that opened it behind a move
    Role role{};
    std::vector<uint16_t> fenced_databases{};  // that `fenced` names, ascending; not stored
    bool operator==(const Boundary&) const = default;

    // Its keys may be incomplete, or are not its own: none expires or is evicted.
    bool is_at_rest() const { return restoring || filling || retired_at || !role.takes_writes(); }
    bool fences(std::string_view user_key, uint16_t database) const;
    // Returns the fenced prefixes that apply to this database, ascending.
    std::vector<std::string> prefixes_fenced_in(uint16_t database) const;
    bool fences_database(uint16_t database) const;
    bool hides(const Bytes& data_key) const;  // by its prefix or by its database
    // Is any key of the command beyond it? Of one on all keys: does it go by a catalogue that may
    // not know who holds what is fenced here? (B4)
    bool refuses(const kv::Command& command) const;
    // That, or a restore is unfinished.
    bool withholds(const kv::Command& command) const;
};
Bytes encode(const Boundary& boundary);
// Errors: Corrupt, Unsupported.
Result<Boundary> decode_boundary(const Bytes& bytes);
Bytes boundary_key(GroupId group);

// The part of a key before its first ':'; none without one.
std::optional<std::string_view> prefix_of(std::string_view user_key);

// Returns a database of the command's keys. All of them have the same owner.
uint16_t database_of(const kv::Command& command);

struct Order {
    enum class What : uint8_t {
        Fence = 1,  // refuse the keys of `name`
        Lift = 2,   // serve them again
        Open = 3,   // serve; nothing of an earlier generation is taken in behind this
        Close = 4,  // serve nobody
        // `items`: engine keys that a fence hides are deleted. Each has the first bytes of its
        // record (kv::kHeadBytes), which name the collection that goes with it. An item may also
        // be the key of a request's result.
        Clear = 6,
        Await = 7,  // serve no client until the restore with the label `name` is finished
        // Keep the entries of the log, until Clear, Lift or Release. `name` is kAllKeys if all keys
        // move. The reply is the first entry that is kept. If the group has a
        // Role::entry_offset, the reply is [that entry, the offset].
        Track = 8,
        // Begin an attempt to fill the group. The reply is [attempt, source, cursor, ...], and the
        // attempt is 0 if the group is complete.
        Attempt = 9,
        Fill = 10,      // `items`: writes of `source`, in order
        Complete = 11,  // the attempt has brought everything
        Retire = 12,    // the reply is Boundary::retired_at
        Release = 13,   // a retired group deletes its keys
        // These begin the orders of core/standby/orders.h, which have a format of their own.
        ChangeRole = 14,
        Stage = 15,
        Apply = 16,
    };
    What what = What::Fence;
    uint64_t generation = 0;  // of the catalogue that it follows from
    std::string name;
    std::vector<kv::Write> items;
    uint64_t attempt = 0;  // Fill, Complete
    GroupId source{};      // Fill
    Bytes cursor{};        // Fill: behind the items, or empty if it stays
    bool operator==(const Order&) const = default;
};
// The value of a kv::Command of Op::Boundary.
Bytes encode(const Order& order);
// Items are slices of `bytes`. Errors: Corrupt.
Result<Order> decode_order(const Bytes& bytes);
kv::Command command_of(const Order& order, KeyspaceId keyspace);
bool is_order(const kv::Command& command, Order::What what);
// It takes keys from clients, so no transaction may be prepared in the group.
bool withdraws_keys(const kv::Command& command);

// The order came too late (B1), or is not one: nothing was done.
inline constexpr std::string_view kLate =
    "ERR nothing was done: a newer state of the catalogue was acted upon here";
inline constexpr std::string_view kNoOrder =
    "ERR nothing was done: this is no order for this group";

struct Place {
    GroupId group;
    KeyspaceId keyspace;
};
struct Decided {
    kv::Evaluation evaluation;
    std::optional<Boundary> boundary;  // from now on; it is among the writes
};
// `context` as for kv::evaluate(). It passes on what the view throws.
Decided evaluate(const Boundary& now, const kv::Command& command, Place place,
                 const kv::Context& context);

// A walk over the keys of `name`, which lie together in each database of the keyspace: where to
// scan next, behind `from`, the last engine key that the walk met, of `name` or not; empty: it
// begins. nullopt: there is nothing more.
std::optional<Bytes> seek(KeyspaceId keyspace, std::string_view name, const Bytes& from);
// Whether a key belongs to `name`, which is Keyspace::fence_name(). The keys of an application's
// keyspace are those of its databases. Any other name is a prefix: with a colon at its end in the
// shared databases, and otherwise in all.
bool is_of(std::string_view name, uint16_t database, std::string_view user_key);
// The same for an engine data key of that keyspace.
bool is_of(KeyspaceId keyspace, std::string_view name, const Bytes& engine_key);

}  // namespace asterias::catalogue
