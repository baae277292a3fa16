// facet/stream/ids.h: the ids of stream entries, as text and as parts of engine keys.
#pragma once

#include <optional>

#include "core/store/reply/reply.h"
#include "wire/rdb/format.h"

namespace asterias::kv {

using rdb::StreamId;

inline constexpr StreamId kLargestId{UINT64_MAX, UINT64_MAX};
inline constexpr std::string_view kInvalidId =
    "ERR Invalid stream ID specified as stream command argument";

// Both ends are inclusive.
struct IdRange {
    StreamId first{}, last = kLargestId;
};

// These return nullopt if there is no larger or no smaller id.
std::optional<StreamId> id_after(StreamId id);
std::optional<StreamId> id_before(StreamId id);

// Parses "MS-SEQUENCE", or "MS" alone, which gets `missing_sequence`.
std::optional<StreamId> parse_id(std::string_view text, uint64_t missing_sequence = 0);
// Like parse_id(), but also accepts "-" for the smallest id and "+" for the largest.
std::optional<StreamId> parse_id_or_end(std::string_view text, uint64_t missing_sequence = 0);
// These parse range bounds, where a leading "(" means exclusive. They return the error, if any.
std::optional<Reply> parse_first_id(const Bytes& text, StreamId& id);
std::optional<Reply> parse_id_range(const Bytes& first, const Bytes& last, IdRange& range);

Bytes id_text(StreamId id);
inline Reply id_reply(StreamId id) { return Reply::bulk(id_text(id)); }

// An id encoded as 16 bytes that sort in the same order as the ids.
class IdKey {
public:
    explicit IdKey(StreamId id);
    std::string_view view() const { return {bytes_, sizeof(StreamId)}; }
    // Returns the smallest key that is greater than view().
    std::string_view behind() const { return {bytes_, sizeof bytes_}; }

private:
    char bytes_[sizeof(StreamId) + 1]{};
};
// Decodes the id at the end of an engine key.
StreamId id_in(std::string_view key);

void write_id(wire::Writer& out, StreamId id);
StreamId read_id(wire::Reader& in);

}  // namespace asterias::kv
