// facet/topic_commands/cursor.h: places in a topic as users write them, and the partition of a key.
// Errors: InvalidArgument, with a whole error reply. Threading: pure functions.
#pragma once

#include <map>
#include <string>

#include "facet/topic/calls.h"

namespace asterias::topic_commands {

// For each partition, the offset of the next record to read. Its text is "0:12,1:40".
using Cursor = std::map<int32_t, int64_t>;
// Stands for the offset of a group that has committed none.
inline constexpr int64_t kNoOffset = -1;

// `least` is 0, or kNoOffset.
Result<Cursor> read_cursor(std::string_view text, int64_t least = 0);
std::string text_of(const Cursor& cursor);

struct TopicPosition {
    enum class Kind : uint8_t {
        Earliest,
        Latest,
        Offset,  // "12"
        Last,    // "-10", so many offsets before the end of each partition
        Time,    // "@1700000000000", the first record that is not older
        Cursor,  // a partition that it does not name is at its earliest record
    };
    Kind kind = Kind::Earliest;
    int64_t number = 0;
    Cursor cursor{};

    // The argument of topic::Look that offset_in() needs.
    int64_t time() const { return kind == Kind::Time ? number : -1; }
    // True if the place means only records that exist, so a deletion cannot make it invalid.
    bool follows_start(int32_t partition) const {
        return kind != Kind::Latest && kind != Kind::Offset && !cursor.contains(partition);
    }
    // `end` is the end of the partition, or its stable offset. The result may lie outside it.
    int64_t offset_in(int32_t partition, const topic::Position& position, int64_t end) const;
};
Result<TopicPosition> read_place(std::string_view text);

// The partition that Kafka's Java client chooses for a key, by MurmurHash2.
int32_t partition_of_key(std::string_view key, int32_t partitions);

}  // namespace asterias::topic_commands
