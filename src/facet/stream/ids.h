// facet/stream/ids.h: the ids of entries: as clients write them, and as parts of engine keys.
#pragma once

#include <optional>

#include "core/store/reply/reply.h"
#include "wire/rdb/format.h"

namespace asterias::kv {

using rdb::StreamId;

inline constexpr StreamId kLargestId{UINT64_MAX, UINT64_MAX};
inline constexpr std::string_view kInvalidId =
    "ERR Invalid stream ID specified as stream command argument";

// Both ends belong to it.
struct IdRange {
    StreamId first{}, last = kLargestId;
};

// Nothing at the end of all ids.
std::optional<StreamId> id_after(StreamId id);
std::optional<StreamId> id_before(StreamId id);

// "MS-SEQUENCE", or "MS" with the given sequence.
std::optional<StreamId> parse_id(std::string_view text, uint64_t missing_sequence = 0);
// The same, or "-" or "+".
std::optional<StreamId> parse_id_or_end(std::string_view text, uint64_t missing_sequence = 0);
// The ends of a range, which "(" excludes. These return an error, or set the id.
std::optional<Reply> parse_first_id(const Bytes& text, StreamId& id);
std::optional<Reply> parse_last_id(const Bytes& text, StreamId& id);
std::optional<Reply> parse_id_range(const Bytes& first, const Bytes& last, IdRange& range);

Bytes id_text(StreamId id);
inline Reply id_reply(StreamId id) { return Reply::bulk(id_text(id)); }

// Sixteen bytes that sort as the ids do.
class IdKey {
public:
    explicit IdKey(StreamId id);
    std::string_view view() const { return {bytes_, sizeof(StreamId)}; }
    // The first key behind view().
    std::string_view behind() const { return {bytes_, sizeof bytes_}; }

private:
    char bytes_[sizeof(StreamId) + 1]{};
};
// The id that a key ends with.
StreamId id_in(std::string_view key);

void write_id(wire::Writer& out, StreamId id);
StreamId read_id(wire::Reader& in);

}  // namespace asterias::kv
