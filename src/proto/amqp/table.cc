#include "proto/amqp/table.h"

#include <bit>
#include <charconv>
#include <cmath>

#include "base/ascii.h"
#include "base/hash.h"
#include "wire/json/json.h"
#include "wire/json/writer.h"

namespace asterias::amqp {
namespace {

constexpr std::string_view kSignedTypes = "bsUIlL", kUnsignedTypes = "BuiT", kSizedTypes = "SxAF";

// Returns the size of a fixed-width type, or nullopt for a variable-length or unknown type.
std::optional<size_t> width_of(char type) {
    constexpr std::pair<std::string_view, size_t> kWidths[] = {{"V", 0},   {"tbB", 1}, {"suU", 2},
                                                               {"Iif", 4}, {"D", 5},   {"lLdT", 8}};
    for (const auto& [types, width] : kWidths)
        if (types.contains(type)) return width;
    return std::nullopt;
}

Field read_field(Reader& in, bool has_name) {
    Field field{has_name ? in.short_text() : Bytes(), static_cast<char>(in.u8())};
    if (kSizedTypes.contains(field.type))
        field.value = in.long_text();
    else if (const auto width = width_of(field.type))
        field.value = in.raw(*width);
    else
        in.set_failed();
    return field;
}

bool are_fields(const Bytes& bytes, bool have_names, size_t depth) {
    if (depth > kTableDepthMax) return false;
    for (Reader in(bytes); !in.at_end();) {
        const Field field = read_field(in, have_names);
        const bool nests = field.type == 'F' || field.type == 'A';
        if (!in.ok() || (nests && !are_fields(field.value, field.type == 'F', depth + 1)))
            return false;
    }
    return true;
}

Table read_fields(const Bytes& bytes, bool have_names) {
    Table table;
    for (Reader in(bytes); !in.at_end();)
        if (Field field = read_field(in, have_names); in.ok()) table.push_back(std::move(field));
    return table;
}

Bytes write_fields(const Table& table, bool have_names) {
    Writer out;
    for (const Field& field : table) {
        if (have_names) out.short_text(field.name.view());
        out.u8(static_cast<uint8_t>(field.type));
        kSizedTypes.contains(field.type) ? out.long_text(field.value.view())
                                         : out.raw(field.value.view());
    }
    return out.take();
}

std::string number_to_json(double number) {
    char text[32];
    return std::isfinite(number)
               ? std::string(text, std::to_chars(text, std::end(text), number).ptr)
               : "null";
}

Result<Field> field_from_json(std::string_view name, const json::Value& value, size_t depth) {
    using enum json::Value::Kind;
    if (name.size() > kShortTextBytesMax)
        return fail(Errc::InvalidArgument, "the name of a field has at most 255 bytes");
    if (depth > kTableDepthMax)
        return fail(Errc::InvalidArgument, "a table has at most 16 levels (amqp-table-depth-max)");
    const std::string_view text = value.text.view();
    if (value.kind == Null) return Field{Bytes::copy(name)};
    if (value.kind == Boolean) return Field::of_boolean(name, text == "true");
    if (value.kind == String) return Field::of_text(name, text);
    if (value.kind == Number) {
        if (const auto whole = to_number<int64_t>(text)) return Field::of_integer(name, *whole);
        double real = 0;
        std::from_chars(text.begin(), text.end(), real);
        return Field::of_integer(name, std::bit_cast<int64_t>(real), 'd');
    }
    Table inner;
    const bool have_names = value.kind == Object;
    for (size_t i = have_names; i < value.items.size(); i += 1 + have_names)
        inner.push_back(TRY(field_from_json(have_names ? value.items[i - 1].text.view() : "",
                                            value.items[i], depth + 1)));
    return Field{Bytes::copy(name), have_names ? 'F' : 'A', write_fields(inner, have_names)};
}

// The field type of each property.
constexpr std::string_view kPropertyTypes = "SSFBBSSSSTSSSS";
constexpr uint16_t kUnusedFlags = 3;

uint16_t flag_of(size_t index) { return static_cast<uint16_t>(0x8000 >> index); }

}  // namespace

Field Field::of_text(std::string_view name, std::string_view text, char type) {
    return {Bytes::copy(name), type, Bytes::copy(text)};
}

Field Field::of_integer(std::string_view name, int64_t number, char type) {
    return {Bytes::copy(name), type, Writer().u64(static_cast<uint64_t>(number)).take()};
}

Field Field::of_boolean(std::string_view name, bool is_true) {
    return {Bytes::copy(name), 't', Writer().u8(is_true).take()};
}

std::optional<int64_t> Field::integer() const {
    const bool is_signed = kSignedTypes.contains(type);
    if (!is_signed && !kUnsignedTypes.contains(type)) return std::nullopt;
    const size_t spare_bits = is_signed ? 64 - 8 * value.size() : 0;
    return static_cast<int64_t>(Reader(value).number(value.size()) << spare_bits) >> spare_bits;
}

bool Field::has_value_of(const Field& other) const {
    if (const auto number = integer()) return number == other.integer();
    return (type == other.type || (is_text() && other.is_text())) && value == other.value;
}

bool is_table(const Bytes& fields) { return are_fields(fields, true, 1); }
Table read_table(const Bytes& fields) { return read_fields(fields, true); }
Table read_array(const Bytes& values) { return read_fields(values, false); }
Bytes write_table(const Table& table) { return write_fields(table, true); }
Bytes write_array(const Table& values) { return write_fields(values, false); }

const Field* find_field(const Table& table, std::string_view name) {
    const auto found =
        std::ranges::find(table, name, [](const Field& field) { return field.name.view(); });
    return found == table.end() ? nullptr : &*found;
}

void set_field(Table& table, Field field) {
    std::erase_if(table, [&field](const Field& old) { return old.name == field.name; });
    table.push_back(std::move(field));
}

uint64_t fingerprint_of(const Bytes& fields) {
    Table table = read_table(fields);
    std::ranges::sort(table, {}, &Field::name);
    for (Field& field : table)
        if (const auto number = field.integer())
            field = Field::of_integer(field.name.view(), *number);
    return stable_hash(write_table(table).view());
}

std::string to_json(const Field& field) {
    if (const auto number = field.integer()) return std::to_string(*number);
    Reader in(field.value);
    std::string out;
    switch (field.type) {
        case 't':
            return field.is_true() ? "true" : "false";
        case 'f':
            return number_to_json(std::bit_cast<float>(in.u32()));
        case 'd':
            return number_to_json(std::bit_cast<double>(in.u64()));
        case 'D': {
            const double scale = std::pow(10.0, in.u8());
            return number_to_json(static_cast<int32_t>(in.u32()) / scale);
        }
        case 'F':
            return to_json(read_table(field.value));
        case 'A': {
            json::Array values;
            for (const Field& value : read_array(field.value))
                values.add(json::Raw{to_json(value)});
            return std::move(values).text();
        }
        case 'V':
            return "null";
        default:
            json::append_bytes(out, field.value.view());
            return out;
    }
}

std::string to_json(const Table& table) {
    json::Object object;
    for (const Field& field : table)
        object.add(field.name.view(), json::Raw{to_json(field)});
    return std::move(object).text();
}

Result<Bytes> table_from_json(const Bytes& text) {
    const json::Value value = TRY(json::parse(text));
    if (value.kind != json::Value::Kind::Object)
        return fail(Errc::InvalidArgument, "a table is an object of JSON");
    return TRY(field_from_json("", value, 1)).value;
}

std::optional<Properties> Properties::read(const Bytes& bytes) {
    Properties properties;
    Reader in(bytes);
    const uint16_t flags = in.u16();
    for (size_t i = 0; i < kPropertyTypes.size(); ++i) {
        if (!(flags & flag_of(i))) continue;
        const char type = kPropertyTypes[i];
        properties.values_[i] = type == 'S'   ? in.short_text()
                                : type == 'F' ? in.long_text()
                                              : in.raw(type == 'B' ? 1 : 8);
        if (type == 'F' && !is_table(*properties.values_[i])) return std::nullopt;
    }
    if (!in.ok() || !in.at_end() || flags & kUnusedFlags) return std::nullopt;
    return properties;
}

Result<Properties> Properties::of(const Table& fields) {
    Properties properties;
    for (size_t i = 0; i < kPropertyTypes.size(); ++i) {
        const Field* field = find_field(fields, kPropertyNames[i]);
        if (!field || field->type == 'V') continue;
        const char type = kPropertyTypes[i];
        const int64_t number = field->integer().value_or(-1);
        std::optional<Bytes>& value = properties.values_[i];
        // Erlang's encoders write an empty table as an empty array.
        const bool is_table = field->type == 'F' || (field->type == 'A' && field->value.empty());
        if (type == 'F' ? is_table
                        : type == 'S' && field->is_text() && field->value.size() <= UINT8_MAX)
            value = field->value;
        else if (type == 'B' && number >= 0 && number <= UINT8_MAX)
            value = Writer().u8(static_cast<uint8_t>(number)).take();
        else if (type == 'T' && number >= 0)
            value = Writer().u64(static_cast<uint64_t>(number)).take();
        else
            return fail(Errc::InvalidArgument, "the property " + field->name.str() + " takes " +
                                                   (type == 'F'   ? "an object"
                                                    : type == 'S' ? "a text of at most 255 bytes"
                                                    : type == 'B' ? "an integer from 0 to 255"
                                                                  : "the seconds since 1970"));
    }
    return properties;
}

Bytes Properties::write() const {
    uint16_t flags = 0;
    for (size_t i = 0; i < values_.size(); ++i)
        if (values_[i]) flags |= flag_of(i);
    Writer out;
    out.u16(flags);
    for (size_t i = 0; i < values_.size(); ++i) {
        if (!values_[i]) continue;
        const std::string_view value = values_[i]->view();
        kPropertyTypes[i] == 'S'   ? out.short_text(value)
        : kPropertyTypes[i] == 'F' ? out.long_text(value)
                                   : out.raw(value);
    }
    return out.take();
}

std::string Properties::to_json() const {
    json::Object object;
    for (size_t i = 0; i < values_.size(); ++i)
        if (values_[i])
            object.add(kPropertyNames[i],
                       json::Raw{amqp::to_json(Field{{}, kPropertyTypes[i], *values_[i]})});
    return std::move(object).text();
}

}  // namespace asterias::amqp
