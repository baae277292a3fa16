// proto/etcd/table.h: encodes and decodes etcd messages, as protobuf and as the JSON of etcd's
// gateway. A message is a struct whose static member kTable lists its fields.
// 1. A member is a scalar, a message, or an optional, unique_ptr or vector of one of these. A plain
//    member is written unless it is zero or empty; the others are written if they are present.
// 2. Unknown fields are skipped, as protobuf requires.
// 3. Decoded Bytes are slices of the input.
// Threading: pure functions.
#pragma once

#include <memory>
#include <optional>
#include <span>

#include "base/bytes.h"
#include "base/result.h"
#include "proto/etcd/limits.def"

namespace asterias::etcd {

// Bytes that JSON shows as a string, and not in base64.
struct Text : Bytes {};

struct Table;

struct Field {
    enum class Kind : uint8_t { Signed, Unsigned, Unsigned32, Boolean, Enum, Data, Text, Message };
    using Names = std::span<const std::string_view>;

    uint32_t number;
    std::string_view name;
    Kind kind;
    bool is_plain, is_repeated;
    Names names;          // the value names of an Enum field, indexed by value
    const Table* nested;  // the table of a Message field
    // Accessors that count the field's values, return one value, and add a value.
    size_t (*count)(const void* message);
    const void* (*at)(const void* message, size_t index);
    void* (*add)(void* message);
};

struct Table : std::span<const Field> {
    std::string_view name;  // of the message
};

template <typename T>
concept Message = requires { T::kTable; };

// The type-erased implementations of the templates below.
void write_protobuf(Table table, const void* message, std::string& out);
Result<> read_protobuf(Table table, void* message, const Bytes& bytes, size_t parts_max);
void write_json(Table table, const void* message, std::string& out);
Result<> read_json(Table table, void* message, const Bytes& text);

template <Message M>
Bytes encode(const M& message) {
    constexpr size_t kUsualBytes = 500;  // most messages then need no growth
    std::string out;
    out.reserve(kUsualBytes);
    write_protobuf(M::kTable, &message, out);
    return Bytes::copy(out);
}
// Errors: InvalidArgument.
template <Message M>
Result<M> decode(const Bytes& bytes, size_t parts_max = kPartsMax) {
    M message;
    TRY(read_protobuf(M::kTable, &message, bytes, parts_max));
    return message;
}

template <Message M>
std::string to_json(const M& message) {
    std::string out;
    write_json(M::kTable, &message, out);
    return out;
}
// Errors: InvalidArgument, which names the field.
template <Message M>
Result<M> from_json(const Bytes& text) {
    M message;
    TRY(read_json(M::kTable, &message, text));
    return message;
}

}  // namespace asterias::etcd
