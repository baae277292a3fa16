// core/store/reply/reply.h: the reply to a command, independent of the protocol of any door.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::kv {

inline constexpr size_t kVerbatimFormatBytes = 3;

struct Reply {
    enum class Kind : uint8_t {
        Ok = 1,
        Nil = 2,
        Integer = 3,
        Bulk = 4,
        Array = 5,
        Error = 6,
        Status = 7,
        // Shapes of RESP3. Clients of RESP2 receive a text, or an array.
        Double = 8,  // as text
        Map = 9,     // a key and its value in turn
        Set = 10,
        NilArray = 12,  // the nil of a reply that is an array otherwise
        Pairs = 11,     // two items that belong together in turn: an array of arrays in RESP3
        // Only scripts make these.
        Boolean = 13,    // as an integer
        BigNumber = 14,  // as text
        Verbatim = 15,   // the text begins with kVerbatimFormatBytes that name its format
        Named = 20,  // a name and its value in turn: a map in RESP3, an array of arrays in RESP2
    };
    Kind kind = Kind::Nil;
    int64_t integer = 0;
    // The text of an Error begins with its code word, without the '-' of RESP.
    Bytes text;
    std::vector<Reply> items;

    bool operator==(const Reply&) const = default;
    // The size that the limits on replies count: the text, and 16 bytes for each item. It is never
    // less than the encoded size.
    size_t content_bytes() const;
    static Reply ok() { return {Kind::Ok, 0, {}, {}}; }
    static Reply nil() { return {}; }
    static Reply nil_array() { return {Kind::NilArray, 0, {}, {}}; }
    static Reply number(int64_t n) { return {Kind::Integer, n, {}, {}}; }
    static Reply bulk(Bytes b) { return {Kind::Bulk, 0, std::move(b), {}}; }
    static Reply list(Kind kind = Kind::Array) { return {kind, 0, {}, {}}; }
    template <typename... Items>
    static Reply array(Items... given) {
        Reply all = list();
        all.items.reserve(sizeof...(given));
        (all.items.push_back(std::move(given)), ...);
        return all;
    }
    // The shortest text that reads back as the same number.
    static Reply real(double value);
    static Reply status(std::string_view literal) {
        return {Kind::Status, 0, Bytes::literal(literal), {}};
    }
    // Requires: `literal` has static storage.
    static Reply error(std::string_view literal) {
        return {Kind::Error, 0, Bytes::literal(literal), {}};
    }
};

// Replies travel in frames and in log entries (docs/internals/formats/rpc.md).
void encode(wire::Writer& out, const Reply& reply);
// The reader turns failed on bad bytes.
Reply decode_reply(wire::Reader& in);

}  // namespace asterias::kv
