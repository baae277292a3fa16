// facet/ap/request_batch.h: the requests (orders) that a coordinator sends to one replica. A call
// has several orders, and its reply has one report for each. Threading: values.
#pragma once

#include "core/store/op.h"
#include "core/store/reply/reply.h"
#include "facet/ap/ids.h"
#include "wire/members.h"

namespace asterias::ap {

// The cells are stored under the key `store` of this database, which clients cannot select.
inline constexpr uint16_t kCopyDatabase = 0xFF00;
// A page of cells ends when it reaches either of these limits.
inline constexpr size_t kPageCells = 128, kPageBytes = 512 * 1024;

// An item is either a cell with its state, or an id with its digest in `mark`.
struct Item {
    Bytes id{}, state{};
    uint64_t mark = 0;
    WIRE_FIELDS(id, state, mark)
};
// Returns 0 only for a cell without a state.
uint64_t digest_of(const Bytes& id, const Bytes& state);

enum class Verb : uint8_t {
    // Runs `commands` on one key. Reports their replies, the digest of the cells that they touch
    // (in `number`), and the outline of the key if they touch only elements.
    Read,
    Digest,  // like Read, but reports no replies
    // These verbs read the Merkle tree. A digest is the sum of its children. Zeros are omitted.
    Branches,  // reports the branches above the segments in `mask`
    Segments,  // reports the segments in `mask`
    Keys,      // reports the keys in `mask` after `from`; a key with buckets has a non-empty state
    Buckets,   // reports the buckets and the head of the key in `items`
    // These verbs page through the cells after `from`. In a page, a head precedes its elements.
    Fetch,     // reports the cells below the ids in `items`; `number` counts the finished ids
    Unsynced,  // reports unsynchronised cells in `mask`; `number` counts all unsynchronised writes
    Tombstones,  // reports tombstones in `mask` unchanged since the time `number` (0 means now)
    // Reports the expired keys in `mask` after `from`. The mark of each is the digest of its head,
    // and the state is the digest of all its cells.
    Expired,
    Agree,  // reports the keys in `items` that have also expired here and have the same cells
    // The following verbs write.
    Write,    // runs `commands` on one key, and reports their replies and the changed cells
    Merge,    // merges `items` into the replica; `number` counts the cells that changed
    Confirm,  // records that all replicas have these cells, at the marks that Unsynced reported
    Drop,     // deletes each of these cells whose digest still equals its mark
    // Deletes the expired keys in `items` whose head matches the mark, and revived keys without a
    // mark. `number` counts the finished keys. Without items, it resumes unfinished rebuilds.
    Sweep,
    Flush,  // deletes the keys of the database `number`, or all for kCopyDatabase
    Seal,   // makes an empty replica refuse all further cells and report Stop::Sealed
};

struct Rules {
    bool keeps_siblings = false;
    Bytes context{};  // the siblings that a SET or DEL replaces (execute::Wish::context)
    // The changed cells count as unsynchronised until they are confirmed.
    bool is_tracked = false;
    bool reaches_all = false;  // all replicas of the key are reachable
    uint64_t writes_max = 0;   // the most unsynchronised writes in this replica, or 0 for no limit
    std::optional<uint64_t> weight_max{};  // limits the unsynchronised increments of a counter
    // True if this replica has merged the whole key from all reachable replicas.
    bool has_read = false;
    WIRE_FIELDS(keeps_siblings, context, is_tracked, reaches_all, writes_max, weight_max, has_read)
};

struct Order {
    Verb verb = Verb::Read;
    std::vector<Bytes> commands{};  // each is an encoded kv::Command
    std::vector<Item> items{};
    Bytes from{};  // the cursor that the previous order returned in Report::next
    Bytes mask{};
    uint64_t number = 0;
    Rules rules{};
    // The catalogue generation under which cells are handed over, or 0. After such a Merge, a Drop
    // from an older generation does nothing. Otherwise two replicas could both drop a cell.
    uint64_t generation = 0;
    bool is_minority = false;  // for Write: at most half of the replicas are reachable
    WIRE_FIELDS(verb, commands, items, from, mask, number, rules, generation, is_minority)
};

enum class Stop : uint8_t {
    Done,
    More,      // the coordinator must resend the rest of the order, from `next` on
    Unsynced,  // the next command would exceed a bound, unless `unsynced` is confirmed first
    Unread,    // the next command depends on the whole key, so it needs Rules::has_read
    Sealed,
};

// A command on some elements also depends on the type of its key and, if it writes a key with a
// deadline, on whether the key is empty. Outlines show whether two replicas agree on both without
// comparing all elements. Older nodes report the default outline.
struct Outline {
    uint64_t digest = 0;  // the digest of all cells of the key
    // If emptiness matters, the digest of an element that has a value and that no command removes.
    uint64_t witness = 0;
    bool is_unsure = false;  // the key has values of another type, or lacks a needed witness

    // True if neither replica has further cells that could change the reply of the other.
    bool agrees_with(const Outline& other) const {
        return digest == other.digest ||
               (!is_unsure && !other.is_unsure && witness == other.witness);
    }
    WIRE_FIELDS(digest, witness, is_unsure)
};

struct Report {
    Stop stop = Stop::Done;
    std::vector<Bytes> replies{};  // the encoded replies of the commands that have run
    std::vector<Item> items{}, unsynced{};
    Bytes next{};
    uint64_t number = 0;
    bool is_large = false;   // for Read and Digest: the key has buckets
    bool needs_all = false;  // for Write: the bound holds only once all replicas have the write
    Outline outline{};
    WIRE_FIELDS(stop, replies, items, unsynced, next, number, is_large, needs_all, outline)
};

// A full quota refuses only the call Grow. The call Upkeep is idempotent.
enum class Call : int16_t {
#define ROWS_OF "facet/ap/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};
// Builds the call that sends a batch of encoded requests (`orders`) to a replica.
kv::Command call_of(Call call, KeyspaceId copy, std::vector<Bytes> orders);
inline bool is_for_copy(const kv::CommandView& command) {
    return command.op == kv::Op::Call && command.number >= static_cast<int64_t>(Call::Read) &&
           command.number <= static_cast<int64_t>(Call::Upkeep) && command.keys.size() == 1 &&
           command.database == kCopyDatabase;
}

Bytes encode(const kv::Command& command);
Bytes encode(const kv::Reply& reply);

}  // namespace asterias::ap
