// core/store/items.h: the content of a keyspace as a sequence of items, as a backup holds it
// (docs/internals/formats/backup.md). An item names no keyspace, revision or collection id, so
// equal content gives equal bytes, and a restore can put it into any group.
//
// The order: each key, followed by the elements of its collection; then the results of numbered
// requests; then stored scripts and functions. Threading: values.
#pragma once

#include "core/store/evaluation.h"
#include "core/store/limits.def"

namespace asterias::kv {

struct Item {
    Space space = Space::Data;
    // Data: the database and the user key. Requests: the client. An element: its own part.
    Bytes key;
    Bytes value;
    bool operator==(const Item&) const = default;

    // Of Data.
    uint16_t database() const { return static_cast<uint16_t>(key[0] << 8 | key[1]); }
    std::string_view user_key() const { return key.view().substr(2); }
};

void encode(wire::Writer& out, const Item& item);
// The items are slices of `bytes`. Errors: Corrupt.
Result<std::vector<Item>> decode_items(const Bytes& bytes);

// False for an item that no command stores, and that could harm a node outside the evaluation of a
// command. Whether the items of a collection agree is checked by the commands that read them.
bool is_loadable(const Item& item);

// The spaces in which collections have elements, in ascending order.
const std::vector<Space>& element_spaces();
// Changes the id in the record of a spread collection.
void set_spread_id(Record& record, std::string_view id);
// The same write of a key, an element or a result, or of a range of them, in another keyspace.
Write in_keyspace(Write write, KeyspaceId keyspace);
// The bytes of a list of writes. The reader turns failed on bad bytes.
void write_writes(wire::Writer& out, const std::vector<Write>& writes);
std::vector<Write> read_writes(wire::Reader& in);
// The item of a record of the engine. Errors: those of decode_record().
Result<Item> item_of(const Bytes& key, const Bytes& value);

// Command::number of Op::Backup. number2 is the number of the view, which the client chooses.
enum class ViewStep : uint8_t {
    Open,   // [log index, estimated keys, label of an unfinished restore]
    Read,   // value: a cursor, or empty. [next cursor or empty, items, microseconds, log index]
    Keep,   // renews the lease
    Close,  // always OK
};
inline constexpr std::string_view kNoView =
    "NOVIEW the leader has changed, or the view was not used for too long (backup-view-lease)";
inline constexpr std::string_view kNoKeyspace = "NOKEYSPACE this keyspace does not exist any more";

// The steps by which a backup opens views of several groups at one moment
// (docs/internals/adr/0024-backups.md). Each step goes to all groups before the next one does. They
// need Level::Sections, and continue the numbers of ViewStep. The reply is kNoView if the hold does
// not belong to this view.
enum class CutStep : uint8_t {
    // value: the lease in milliseconds, as a decimal text. No transaction over groups begins here.
    // OK when none is left.
    Hold = 4,
    Freeze = 5,   // no write is evaluated either. Opens the view, and answers as ViewStep::Open
    Release = 6,  // ends the hold. OK if one leader has kept it until now
};

template <typename Step>
bool is_backup_step(const CommandView& command, Step step) {
    return command.op == Op::Backup && command.number == static_cast<int64_t>(step);
}

}  // namespace asterias::kv
