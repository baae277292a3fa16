// facet/ap/orders.h: what a coordinator asks of one copy, and what the copy reports. A call has
// several orders, and its reply has a report for each. Threading: values.
#pragma once

#include "core/store/op.h"
#include "core/store/reply/reply.h"
#include "facet/ap/ids.h"
#include "wire/members.h"

namespace asterias::ap {

// The key `store` of this database has the cells. Clients cannot select it.
inline constexpr uint16_t kCopyDatabase = 0xFF00;
// A page of cells ends at either.
inline constexpr size_t kPageCells = 128, kPageBytes = 512 * 1024;

// A cell with its state, or any id with its digest as the mark.
struct Item {
    Bytes id{}, state{};
    uint64_t mark = 0;
    WIRE_FIELDS(id, state, mark)
};
// Never 0, except for a cell without a state.
uint64_t digest_of(const Bytes& id, const Bytes& state);

enum class Verb : uint8_t {
    // `commands` of one key: their replies, as `number` the digest of what they concern, and the
    // outline of the key if they concern only elements.
    Read,
    Digest,  // the same without the replies
    // The Merkle tree, from its top. A digest is the sum of those below it, and 0 is left out.
    Branches,  // of the segments in `mask`
    Segments,  // those in `mask`
    Keys,      // in these segments, behind `from`; the state is not empty if the key has buckets
    Buckets,   // of the key in `items`, and its head
    // Pages of cells behind `from`. The head of a key comes before its elements, on each page.
    Fetch,       // those below the ids in `items`; `number` says how many ids are finished
    Unsynced,    // in `mask`, with the marks for Confirm; `number` counts the writes of all
    Tombstones,  // in `mask`, unchanged since the time `number`, or the present if that is 0
    // The keys in `mask` behind `from` that have expired. Each has the digest of its head as the
    // mark, and that of all its cells as the state.
    Expired,
    Agree,  // those of `items` that have expired here, too, with the same cells
    // The following write.
    Write,    // `commands` of one key: their replies, and the cells that they changed
    Merge,    // `items`; `number` says how many brought news
    Confirm,  // all owners have these cells, as they were at their marks
    Drop,     // forgets these cells, unless their digests differ from their marks
    // Ends the expired keys in `items` that still have that head, or are revived and have no mark;
    // `number` says how many are finished. Without items it goes on with unfinished rebuilds.
    Sweep,
    Flush,  // deletes the keys of the database `number`, or all for kCopyDatabase
    Seal,   // if it has no cell, it takes none from now on, and reports Stop::Sealed
};

struct Rules {
    bool keeps_siblings = false;
    Bytes context{};  // as execute::Wish has it
    // The changed cells count as unsynchronised until they are confirmed.
    bool is_tracked = false;
    bool reaches_all = false;              // all owners can be reached
    uint64_t writes_max = 0;               // unsynchronised in this copy, or 0 for no limit
    std::optional<uint64_t> weight_max{};  // of the unsynchronised increments of one counter
    // The copy has merged the whole key from all copies that can be reached.
    bool has_read = false;
    WIRE_FIELDS(keeps_siblings, context, is_tracked, reaches_all, writes_max, weight_max, has_read)
};

struct Order {
    Verb verb = Verb::Read;
    std::vector<Bytes> commands{};  // encoded
    std::vector<Item> items{};
    Bytes from{};  // Report::next of the order before
    Bytes mask{};
    uint64_t number = 0;
    Rules rules{};
    // The generation of the catalogue by which cells are handed over, or 0. After such a Merge, a
    // Drop by an older catalogue does nothing. Else two copies could both drop a cell.
    uint64_t generation = 0;
    bool is_minority = false;  // Write: at most half of the owners can be reached
    WIRE_FIELDS(verb, commands, items, from, mask, number, rules, generation, is_minority)
};

enum class Stop : uint8_t {
    Done,
    More,      // give the rest of the order again, with `next`
    Unsynced,  // the next command would exceed a bound, unless `unsynced` is confirmed first
    Unread,    // the next command judges the whole key, so it needs Rules::has_read
    Sealed,
};

// A command on some elements also depends on the type of its key. If the key has a deadline, a
// write depends on whether the key is empty, too. Outlines show whether two copies agree on these,
// without a comparison of all elements. An earlier version reports the default.
struct Outline {
    uint64_t digest = 0;  // of all cells
    // If emptiness matters: the digest of an element that has a value, and that no command removes.
    uint64_t witness = 0;
    bool is_unsure = false;  // it has values of another type, or lacks the witness that it needs

    // True if neither copy has cells that could change the other's answer, beyond those elements.
    bool agrees_with(const Outline& other) const {
        return digest == other.digest ||
               (!is_unsure && !other.is_unsure && witness == other.witness);
    }
    WIRE_FIELDS(digest, witness, is_unsure)
};

struct Report {
    Stop stop = Stop::Done;
    std::vector<Bytes> replies{};  // encoded, of the first commands
    std::vector<Item> items{}, unsynced{};
    Bytes next{};
    uint64_t number = 0;
    bool is_large = false;   // Read, Digest: the key has buckets
    bool needs_all = false;  // Write: it is within its bound only when all owners have it
    Outline outline{};
    WIRE_FIELDS(stop, replies, items, unsynced, next, number, is_large, needs_all, outline)
};

// Only Grow is refused by a quota. Upkeep may be done twice.
enum class Call : int16_t {
#define ROWS_OF "facet/ap/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};
// `orders` are encoded.
kv::Command call_of(Call call, KeyspaceId copy, std::vector<Bytes> orders);
inline bool is_for_copy(const kv::CommandView& command) {
    return command.op == kv::Op::Call && command.number >= static_cast<int64_t>(Call::Read) &&
           command.number <= static_cast<int64_t>(Call::Upkeep) && command.keys.size() == 1 &&
           command.database == kCopyDatabase;
}

Bytes encode(const kv::Command& command);
Bytes encode(const kv::Reply& reply);

}  // namespace asterias::ap
