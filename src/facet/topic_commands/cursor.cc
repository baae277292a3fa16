#include "facet/topic_commands/cursor.h"

#include <algorithm>
#include <ranges>

#include "base/text.h"
#include "core/store/arguments.h"
#include "proto/resp/arguments.h"

namespace asterias::topic_commands {
namespace {

uint32_t murmur2(std::string_view text) {
    constexpr uint32_t kSeed = 0x9747b28c, kFactor = 0x5bd1e995;
    const auto little_endian = [](std::string_view bytes) {
        uint32_t word = 0;
        for (size_t i = 0; i < bytes.size(); ++i)
            word |= uint32_t{static_cast<uint8_t>(bytes[i])} << 8 * i;
        return word;
    };
    uint32_t hash = kSeed ^ static_cast<uint32_t>(text.size());
    for (; text.size() >= 4; text.remove_prefix(4)) {
        const uint32_t word = little_endian(text.substr(0, 4)) * kFactor;
        hash = hash * kFactor ^ (word ^ word >> 24) * kFactor;
    }
    if (!text.empty()) hash = (hash ^ little_endian(text)) * kFactor;
    hash = (hash ^ hash >> 13) * kFactor;
    return hash ^ hash >> 15;
}

}  // namespace

Result<Cursor> read_cursor(std::string_view text, int64_t least) {
    const auto wrong = [] {
        return fail(Errc::InvalidArgument,
                    "ERR a cursor is a list of PARTITION:OFFSET, such as 0:12,1:40, that names "
                    "each partition at most once");
    };
    Cursor cursor;
    for (const auto part : std::views::split(text, ',')) {
        const std::string_view pair(part);
        const size_t colon = pair.find(':');
        int64_t partition = 0, offset = 0;
        if (colon == pair.npos || !kv::parse_integer(pair.substr(0, colon), partition) ||
            !kv::parse_integer(pair.substr(colon + 1), offset) || partition < 0 ||
            partition >= topic::kTopicPartitionsMax || offset < least ||
            !cursor.emplace(partition, offset).second)
            return wrong();
    }
    if (cursor.empty()) return wrong();
    return cursor;
}

std::string text_of(const Cursor& cursor) {
    return join_text(cursor, ",", [](const auto& at) {
        return std::to_string(at.first) + ":" + std::to_string(at.second);
    });
}

int64_t TopicPosition::offset_in(int32_t partition, const topic::Position& position,
                                 int64_t end) const {
    switch (kind) {
        case Kind::Latest:
            return end;
        case Kind::Offset:
            return number;
        case Kind::Last:
            return position.back_from(end, number);
        case Kind::Time:
            return position.offset < 0 ? end : position.offset;
        case Kind::Earliest:
        case Kind::Cursor:
            break;
    }
    const auto named = cursor.find(partition);
    return named == cursor.end() ? position.start : named->second;
}

Result<TopicPosition> read_place(std::string_view text) {
    using enum TopicPosition::Kind;
    if (resp::equals_ignoring_case("earliest", text)) return TopicPosition{Earliest};
    if (resp::equals_ignoring_case("latest", text)) return TopicPosition{Latest};
    if (text.contains(':') && !text.starts_with('@'))
        return TopicPosition{.kind = Cursor, .cursor = TRY(read_cursor(text))};
    TopicPosition place{text.starts_with('@') ? Time : text.starts_with('-') ? Last : Offset};
    if (kv::parse_integer(text.substr(place.kind != Offset), place.number) && place.number >= 0)
        return place;
    return fail(Errc::InvalidArgument,
                "ERR a position is earliest, latest, an offset, -N for the last N records of each "
                "partition, @TIME in milliseconds since 1970, or a cursor such as 0:12,1:40");
}

int32_t partition_of_key(std::string_view key, int32_t partitions) {
    return static_cast<int32_t>(murmur2(key) & INT32_MAX) % partitions;
}

}  // namespace asterias::topic_commands
