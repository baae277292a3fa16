#include "facet/stream/ids.h"

#include <bit>
#include <charconv>

#include "base/ascii.h"
#include "base/check.h"

namespace asterias::kv {
namespace {

std::optional<Reply> parse_range_end(std::string_view text, bool is_first, StreamId& id) {
    const uint64_t missing_sequence = is_first ? 0 : UINT64_MAX;
    const bool is_excluded = text.starts_with('(');
    auto parsed = is_excluded ? parse_id(text.substr(1), missing_sequence)
                              : parse_id_or_end(text, missing_sequence);
    if (!parsed) return Reply::error(kInvalidId);
    if (is_excluded) parsed = is_first ? id_after(*parsed) : id_before(*parsed);
    if (!parsed)
        return Reply::error(is_first ? "ERR invalid start ID for the interval"
                                     : "ERR invalid end ID for the interval");
    id = *parsed;
    return std::nullopt;
}

std::optional<Reply> parse_last_id(const Bytes& text, StreamId& id) {
    return parse_range_end(text.view(), false, id);
}

}  // namespace

std::optional<StreamId> id_after(StreamId id) {
    if (id == kLargestId) return std::nullopt;
    return id.sequence == UINT64_MAX ? StreamId{id.ms + 1, 0} : StreamId{id.ms, id.sequence + 1};
}

std::optional<StreamId> id_before(StreamId id) {
    if (id == StreamId{}) return std::nullopt;
    return id.sequence == 0 ? StreamId{id.ms - 1, UINT64_MAX} : StreamId{id.ms, id.sequence - 1};
}

std::optional<StreamId> parse_id(std::string_view text, uint64_t missing_sequence) {
    constexpr size_t kTextMost = 127;
    if (text.size() > kTextMost) return std::nullopt;
    const size_t dash = text.find('-');
    const auto ms = to_number(text.substr(0, dash));
    const auto sequence =
        dash == text.npos ? std::optional(missing_sequence) : to_number(text.substr(dash + 1));
    return ms && sequence ? std::optional(StreamId{*ms, *sequence}) : std::nullopt;
}

std::optional<StreamId> parse_id_or_end(std::string_view text, uint64_t missing_sequence) {
    if (text == "-") return StreamId{};
    return text == "+" ? kLargestId : parse_id(text, missing_sequence);
}

std::optional<Reply> parse_first_id(const Bytes& text, StreamId& id) {
    return parse_range_end(text.view(), true, id);
}

std::optional<Reply> parse_id_range(const Bytes& first, const Bytes& last, IdRange& range) {
    auto error = parse_first_id(first, range.first);
    return error ? error : parse_last_id(last, range.last);
}

Bytes id_text(StreamId id) {
    constexpr size_t kDigitsMost = 20;
    char text[2 * kDigitsMost + 1];
    char* end = std::to_chars(text, text + kDigitsMost, id.ms).ptr;
    *end++ = '-';
    return Bytes::copy({text, std::to_chars(end, end + kDigitsMost, id.sequence).ptr});
}

IdKey::IdKey(StreamId id) {
    const uint64_t parts[] = {std::byteswap(id.ms), std::byteswap(id.sequence)};
    std::memcpy(bytes_, parts, sizeof parts);
}

StreamId id_in(std::string_view key) {
    uint64_t parts[2];
    CHECK(key.size() >= sizeof parts, "the key of an entry ends with its id");
    std::memcpy(parts, key.data() + key.size() - sizeof parts, sizeof parts);
    return {std::byteswap(parts[0]), std::byteswap(parts[1])};
}

void write_id(wire::Writer& out, StreamId id) { out.varint(id.ms).varint(id.sequence); }

StreamId read_id(wire::Reader& in) { return {in.varint(), in.varint()}; }

}  // namespace asterias::kv
