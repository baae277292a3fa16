// proto/amqp/table.h: field tables, with the types that RabbitMQ and its clients use. A table is
// passed around as its fields, without the length before them.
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
    Bytes value{};  // as on the wire, without its length

    static Field of_text(std::string_view name, std::string_view text, char type = 'S');
    static Field of_integer(std::string_view name, int64_t number, char type = 'l');
    static Field of_boolean(std::string_view name, bool is_true);

    bool is_text() const { return type == 'S' || type == 'x'; }
    bool is_true() const { return type == 't' && value[0] != 0; }
    // Nothing if the type is no integer.
    std::optional<int64_t> integer() const;
    // Integers are compared by value, whatever their width.
    bool has_value_of(const Field& other) const;
};
using Table = std::vector<Field>;

// Whether the bytes are fields, at every depth.
bool is_table(const Bytes& fields);
// These two end at the first bad field.
Table read_table(const Bytes& fields);
Table read_array(const Bytes& values);
Bytes write_table(const Table& table);
Bytes write_array(const Table& values);

const Field* find_field(const Table& table, std::string_view name);
// Replaces the field with this name, or adds it.
void set_field(Table& table, Field field);
// Equal for tables that differ only in the order of their fields and the width of their integers.
uint64_t fingerprint_of(const Bytes& fields);

std::string to_json(const Field& field);
std::string to_json(const Table& table);
// Errors: InvalidArgument, if the text is no object or does not fit a table.
Result<Bytes> table_from_json(const Bytes& text);

}  // namespace asterias::amqp
