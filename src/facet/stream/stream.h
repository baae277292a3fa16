// facet/stream/stream.h: the entries of a stream, and its counters. A stream is always spread, and
// its key stays when it has no entries.
//
//     record of the key: {length}{last id}{largest deleted id}{entries added}{groups}
//                        {groups ever made}{bytes of the last entry}{RankIndex}
//     {e}{collection}{id}    = {0}{fields}, or {1}{their size} if they are long
//     {o}{collection}{b}{id} = {fields} that are long
//
// 1. XADD writes the entry and the record of the key, and now and then a node of the RankIndex.
// 2. Reads begin at the bounds of the RankIndex, so they never pass what was trimmed.
// 3. A large trim removes a range of keys, and reads the counts of the entries in it only.
// group.h has the other records in the space Order.
#pragma once

#include <span>

#include "core/collection/rank_index.h"
#include "facet/stream/ids.h"
#include "facet/stream/limits.def"

namespace asterias::kv {

inline constexpr std::string_view kEntryTooLong =
    "ERR the fields and values of the entry exceed 16777216 bytes (stream-entry-bytes-max)";

struct Entry {
    StreamId id;
    Bytes fields;  // the fields and their values in turn, each as wire::Writer::bytes() writes it
};
// Nothing if they exceed kStreamEntryBytesMax.
std::optional<Bytes> pack_fields(std::span<const Bytes> fields);
bool fits_an_entry(std::string_view fields);
// Of the record of an entry: the bytes of its fields that lie elsewhere.
uint64_t fields_apart(const Bytes& record);

class Stream {
public:
    struct Head {
        StreamId last_id, max_deleted;
        uint64_t added = 0;
        uint64_t groups = 0, groups_made = 0;
    };

    // The one at keys[key] of the run.
    Stream(Run& run, size_t key);
    Stream(const Stream&) = delete;
    Stream& operator=(const Stream&) = delete;

    // Nothing below may be called then.
    bool is_other_type() const { return collection_.is_other_type(); }
    bool exists() const { return index_.has_value(); }
    uint64_t size() const { return index_ ? index_->size() : 0; }
    // Requires: it does not exist. All that follows requires that it does.
    void create();

    // Requires: the id is above all others.
    void append(const Entry& entry);
    bool has(StreamId id);
    std::optional<Entry> find(StreamId id);
    // At most `limit` entries, until the visitor returns false.
    void visit(IdRange range, Direction direction, uint64_t limit,
               const std::function<bool(Entry)>& visitor);
    // Of the first or the last entry, or 0-0 if there is none.
    StreamId edge_id(Direction from);
    uint64_t count_before(StreamId id) { return index_->rank(IdKey(id).view()); }
    // Returns how many of them there were.
    uint64_t erase(std::span<const StreamId> ids);
    // Deletes the first entries. Requires: there are so many.
    void trim(uint64_t count);
    // How many entries make a block: a trim with "~" deletes whole blocks only.
    uint64_t block_entries() const;

    Layer& elements() const { return collection_.elements(); }
    Bytes order_prefix() const { return collection_.prefix(Space::Order); }
    // Writes the record of the key, and names the change, or "" if it is no event.
    void store(std::string_view event);
    // Where the entries lie. Requires: the record is that of a stream.
    static std::optional<RankIndex::Bounds> bounds_of(const Record& record);

    Head head;

private:
    Bytes apart_key(std::string_view id) const;
    std::optional<Bytes> stored(StreamId id);
    Entry entry_of(StreamId id, const Bytes& record);
    void forget_fields(std::string_view id, const Bytes& record);

    Run& run_;
    const size_t key_;
    Collection collection_;
    std::optional<RankIndex> index_;
    uint64_t last_bytes_ = 0;  // of the fields of the entry that was added last
};

}  // namespace asterias::kv
