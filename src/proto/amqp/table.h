// proto/amqp/table.h: AMQP integers, strings and field tables, and the properties of a message.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "base/big_endian.h"
#include "base/bytes.h"
#include "base/result.h"
#include "proto/amqp/limits.def"
#include "wire/big_endian_reader.h"

namespace asterias::amqp {

// The big-endian integers and the strings of AMQP.

inline constexpr size_t kShortTextBytesMax = 255;

class Reader : public wire::BigEndianReader {
public:
    using BigEndianReader::BigEndianReader;

    Bytes short_text() { return raw(u8()); }
    Bytes long_text() { return raw(u32()); }
};

class Writer {
public:
    Writer& u8(uint8_t value) { return number(value, 1); }
    Writer& u16(uint16_t value) { return number(value, 2); }
    Writer& u32(uint32_t value) { return number(value, 4); }
    Writer& u64(uint64_t value) { return number(value, 8); }
    // A count that a field of 32 bits shows as its largest value if it is larger.
    Writer& count(uint64_t value) { return number(std::min<uint64_t>(value, UINT32_MAX), 4); }
    Writer& number(uint64_t value, size_t bytes) {
        write_big_endian(out_.extend(bytes), value, bytes);
        return *this;
    }
    Writer& raw(std::string_view bytes) {
        out_.append(bytes);
        return *this;
    }
    // A longer text is cut.
    Writer& short_text(std::string_view text) {
        text = text.substr(0, kShortTextBytesMax);
        return number(text.size(), 1).raw(text);
    }
    Writer& long_text(std::string_view text) { return number(text.size(), 4).raw(text); }

    std::string_view view() const { return out_.view(); }
    Bytes take() { return out_.take(); }

private:
    BytesBuilder out_{96};
};

// AMQP field tables, with the types that RabbitMQ and its clients use. An encoded table is passed
// around without its length prefix.
// Threading: pure functions.
struct Field {
    Bytes name;  // empty in an array
    char type = 'V';
    Bytes value{};  // in wire format, without the length prefix

    static Field of_text(std::string_view name, std::string_view text, char type = 'S');
    static Field of_integer(std::string_view name, int64_t number, char type = 'l');
    static Field of_boolean(std::string_view name, bool is_true);

    bool is_text() const { return type == 'S' || type == 'x'; }
    bool is_true() const { return type == 't' && value[0] != 0; }
    // Returns nullopt if the field is not an integer.
    std::optional<int64_t> integer() const;
    // Integers are compared by value, whatever their width.
    bool has_value_of(const Field& other) const;
};
using Table = std::vector<Field>;

// Returns true if the bytes are a well-formed table, including all nested values.
bool is_table(const Bytes& fields);
// read_table() and read_array() stop at the first malformed field.
Table read_table(const Bytes& fields);
Table read_array(const Bytes& values);
Bytes write_table(const Table& table);
Bytes write_array(const Table& values);

const Field* find_field(const Table& table, std::string_view name);
// Replaces the field with this name, or adds it.
void set_field(Table& table, Field field);
// Returns a hash of the table that ignores the order of fields and the width of integers.
uint64_t fingerprint_of(const Bytes& fields);

std::string to_json(const Field& field);
std::string to_json(const Table& table);
// Errors: InvalidArgument if the text is not a JSON object or cannot be encoded as a table.
Result<Bytes> table_from_json(const Bytes& text);

// The properties of a message, as they follow the size of its body in a header frame. Threading:
// values.

enum class Property : uint8_t {
    ContentType,
    ContentEncoding,
    Headers,
    DeliveryMode,
    Priority,
    CorrelationId,
    ReplyTo,
    Expiration,
    MessageId,
    Timestamp,
    Type,
    UserId,
    AppId,
    ClusterId,
};
inline constexpr std::array<std::string_view, 14> kPropertyNames = {
    "content_type",   "content_encoding", "headers",    "delivery_mode", "priority",
    "correlation_id", "reply_to",         "expiration", "message_id",    "timestamp",
    "type",           "user_id",          "app_id",     "cluster_id"};

class Properties {
public:
    // Nothing if the bytes are no properties.
    static std::optional<Properties> read(const Bytes& bytes);
    // Reads the fields that are named like properties, and ignores the others. Errors:
    // InvalidArgument, if a field does not fit its property.
    static Result<Properties> of(const Table& fields);
    Bytes write() const;

    // A text or a table without its length, or a big-endian number.
    const std::optional<Bytes>& operator[](Property which) const { return values_[index(which)]; }
    std::optional<Bytes>& operator[](Property which) { return values_[index(which)]; }
    Table headers() const { return read_table((*this)[Property::Headers].value_or(Bytes())); }
    // An object with those that are set.
    std::string to_json() const;

private:
    static size_t index(Property which) { return std::to_underlying(which); }

    std::array<std::optional<Bytes>, kPropertyNames.size()> values_;
};

}  // namespace asterias::amqp
