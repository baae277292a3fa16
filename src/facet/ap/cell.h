// facet/ap/cell.h: what copies know of one string, field or member, and how it merges.
//
// 1. A write or a removal replaces the versions that its copy has seen, and no others. Of
//    concurrent versions the one with the latest label is shown.
// 2. Increments add up on top of that version. A write or a removal takes back those it has seen.
// 3. merge() is commutative, associative and idempotent, and equal cells have equal bytes.
// 4. A deadline loses against a later PERSIST, and against a later creation of the key after a
//    deletion that its writer had not seen. Both leave a version without a time in `deadline`.
// Threading: values.
#pragma once

#include "core/dynamo/versions.h"
#include "core/store/items.h"
#include "facet/ap/ids.h"

namespace asterias::ap {

inline constexpr int64_t kFirstDeadlineMs = 2;  // earlier ones count as this

// The version that stands for no deadline. A deletion writes it with the label 0, which loses
// against every deadline. The next creation of the key raises the label, and keeps the dot.
inline constexpr std::string_view kNoDeadline = "-";

// The last byte of a version of a score. Concurrent scores that all have Highest merge by maximum.
enum class ScoreRule : char { Latest = '=', Highest = '>', Lowest = '<' };

struct Cell {
    quorum::Versions versions;
    crdt::Counter added, removed;
    // A head has the deadline of its key here, in decimal milliseconds.
    quorum::Versions deadline;

    bool operator==(const Cell&) const = default;
    void merge(const Cell& other);
    // Spares what was written after `until`.
    void remove_value(HybridTime until = HybridTime(UINT64_MAX));

    bool has_value() const { return !versions.siblings.empty() || added != removed; }
    // Also true for a deadline that does not hold for the string.
    bool has_deadline() const;
    bool is_tombstone() const { return !has_value() && !has_deadline() && *this != Cell(); }
    // Requires: has_value().
    std::string value(Kind kind) const;
    // 0 for none. A deadline does not hold for a string that was set later.
    int64_t deadline_ms() const;
    // The deadline takes the values of the key up to this label. Requires: deadline_ms() is not 0.
    HybridTime lapse() const;
    // The latest label of its value, or 0.
    HybridTime written() const;
};

// Removes the deadlines that have passed, and the values that they take. `cells` are by id.
void remove_expired(std::map<Bytes, Cell>& cells, int64_t now_ms);

// The dot of the latest version, or the end.
std::map<crdt::Dot, quorum::Version>::const_iterator latest_of(const quorum::Versions& versions);

// Empty for a cell that was never written.
Bytes encode(const Cell& cell);
std::optional<Cell> decode_cell(const Bytes& state);

// The versions that a client has seen of one key, as text.
Bytes context_of(const Bytes& key, const crdt::VectorClock& seen);
// Nothing if the text is not a context of this key.
std::optional<crdt::VectorClock> parse_context(const Bytes& key, std::string_view text);

// Cells as the items of a backup (docs/internals/formats/backup.md).
// Threading: pure functions.

// Returns the items of the cells that have a value. `cells` are by id, and have the head of each
// key. `last_key` is the id of the last key that has got its item, and is updated.
std::vector<kv::Item> items_of(const std::map<Bytes, Cell>& cells, Bytes& last_key);

}  // namespace asterias::ap
