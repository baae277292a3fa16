// proto/amqp/table.h: AMQP field tables, with the types that RabbitMQ and its clients use. An
// encoded table is passed around without its length prefix.
// Threading: pure functions.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "proto/amqp/bytes.h"
#include "proto/amqp/limits.def"

namespace asterias::amqp {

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

}  // namespace asterias::amqp
