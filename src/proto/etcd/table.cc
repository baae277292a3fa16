#include "proto/etcd/table.h"

#include <algorithm>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>

#include "base/ascii.h"
#include "wire/json/json.h"

namespace asterias::etcd {

// The values behind the pointers of a Field.

inline bool is_number(Field::Kind kind) { return kind <= Field::Kind::Enum; }

// A negative number is its two's complement, as in a varint.
inline uint64_t number_at(const Field& field, const void* value) {
    if (field.kind <= Field::Kind::Unsigned) return *static_cast<const uint64_t*>(value);
    if (field.kind == Field::Kind::Unsigned32) return *static_cast<const uint32_t*>(value);
    return *static_cast<const unsigned char*>(value);
}

inline Result<> add_number(const Field& field, void* message, uint64_t number) {
    if (field.kind == Field::Kind::Enum && number >= field.names.size())
        return fail(Errc::InvalidArgument, "the field " + std::string(field.name) +
                                               " has no value " + std::to_string(number));
    void* value = field.add(message);
    if (field.kind <= Field::Kind::Unsigned)
        *static_cast<uint64_t*>(value) = number;
    else if (field.kind == Field::Kind::Unsigned32)
        *static_cast<uint32_t*>(value) = static_cast<uint32_t>(number);
    else if (field.kind == Field::Kind::Boolean)
        *static_cast<bool*>(value) = number != 0;
    else
        *static_cast<unsigned char*>(value) = static_cast<unsigned char>(number);
    return {};
}

inline std::string_view bytes_at(const Field& field, const void* value) {
    return field.kind == Field::Kind::Text ? static_cast<const Text*>(value)->view()
                                           : static_cast<const Bytes*>(value)->view();
}

inline void add_bytes(const Field& field, void* message, Bytes bytes) {
    void* value = field.add(message);
    Bytes& place =
        field.kind == Field::Kind::Text ? *static_cast<Text*>(value) : *static_cast<Bytes*>(value);
    place = std::move(bytes);
}

// How many values of the field are written.
inline size_t written_count(const Field& field, const void* message) {
    if (!field.is_plain || field.kind == Field::Kind::Message) return field.count(message);
    const void* value = field.at(message, 0);
    return is_number(field.kind) ? number_at(field, value) != 0 : !bytes_at(field, value).empty();
}

namespace {

using protozero::pbf_wire_type;

bool is_empty_message(Table table, const void* message) {
    return std::ranges::none_of(table,
                                [&](const Field& field) { return written_count(field, message); });
}

void write_fields(Table table, const void* message, protozero::pbf_writer& out) {
    for (const Field& field : table) {
        for (size_t i = 0, count = written_count(field, message); i < count; ++i) {
            const void* value = field.at(message, i);
            if (is_number(field.kind)) {
                out.add_uint64(field.number, number_at(field, value));
            } else if (field.kind != Field::Kind::Message) {
                const std::string_view bytes = bytes_at(field, value);
                out.add_bytes(field.number, bytes.empty() ? "" : bytes.data(), bytes.size());
            } else if (is_empty_message(*field.nested, value)) {
                out.add_bytes(field.number, "", 0);  // a nested writer would leave it out
            } else {
                protozero::pbf_writer nested(out, field.number);
                write_fields(*field.nested, value, nested);
            }
        }
    }
}

// Most tables have field N in row N.
Table::iterator find_field(Table table, uint32_t number) {
    if (number - 1 < table.size() && table[number - 1].number == number)
        return table.begin() + (number - 1);
    return std::ranges::find(table, number, &Field::number);
}

class ProtobufReader {
public:
    explicit ProtobufReader(size_t parts_max) : parts_left_(parts_max) {}

    // Throws protozero::exception.
    Result<> read(Table table, void* message, const Bytes& bytes, size_t depth) {
        if (depth > kNestingMax)
            return fail(Errc::InvalidArgument, "messages are nested too deeply (etcd-nesting-max)");
        if (bytes.empty()) return {};
        const char* start = bytes.view().data();
        protozero::pbf_reader in(start, bytes.size());
        while (in.next()) {
            const auto field = find_field(table, in.tag());
            if (field == table.end()) {
                in.skip();
            } else if (in.wire_type() == pbf_wire_type::varint && is_number(field->kind)) {
                TRY(count_part(*field));
                TRY(add_number(*field, message, in.get_uint64()));
            } else if (in.wire_type() == pbf_wire_type::length_delimited) {
                const protozero::data_view part = in.get_view();
                const auto offset = static_cast<size_t>(part.data() - start);
                TRY(read_delimited(*field, message, bytes.slice(offset, part.size()), depth));
            } else {
                return mistyped(*field);
            }
        }
        return {};
    }

private:
    static std::unexpected<Error> mistyped(const Field& field) {
        return fail(Errc::InvalidArgument,
                    "the field " + std::string(field.name) + " has another type");
    }

    Result<> count_part(const Field& field) {
        if (!field.is_repeated || parts_left_-- > 0) return {};
        return fail(Errc::InvalidArgument, "a request has too many parts (etcd-request-parts-max)");
    }

    Result<> read_delimited(const Field& field, void* message, Bytes part, size_t depth) {
        if (is_number(field.kind)) return read_packed(field, message, part.view());
        TRY(count_part(field));
        if (field.kind == Field::Kind::Message)
            return read(*field.nested, field.add(message), part, depth + 1);
        add_bytes(field, message, std::move(part));
        return {};
    }

    Result<> read_packed(const Field& field, void* message, std::string_view packed) {
        if (!field.is_repeated) return mistyped(field);
        const char* at = packed.data();
        for (const char* end = at + packed.size(); at != end;) {
            TRY(count_part(field));
            TRY(add_number(field, message, protozero::decode_varint(&at, end)));
        }
        return {};
    }

    size_t parts_left_;
};

using JsonKind = json::Value::Kind;

void write_value(const Field& field, const void* value, std::string& out) {
    const auto quote = [&out](std::string_view text) { ((out += '"') += text) += '"'; };
    switch (field.kind) {
        case Field::Kind::Signed:
            return quote(std::to_string(static_cast<int64_t>(number_at(field, value))));
        case Field::Kind::Unsigned:
            return quote(std::to_string(number_at(field, value)));
        case Field::Kind::Unsigned32:
            out += std::to_string(number_at(field, value));
            return;
        case Field::Kind::Boolean:
            out += number_at(field, value) ? "true" : "false";
            return;
        case Field::Kind::Enum:
            return quote(field.names[number_at(field, value)]);
        case Field::Kind::Data:
            return quote(json::to_base64(bytes_at(field, value)));
        case Field::Kind::Text:
            return json::append_text(out, bytes_at(field, value));
        case Field::Kind::Message:
            return write_json(*field.nested, value, out);
    }
}

// The gateway also takes "rangeEnd" for "range_end".
bool is_named(const Field& field, std::string_view given) {
    if (given == field.name) return true;
    size_t at = 0;
    for (size_t i = 0; i < field.name.size(); ++i, ++at) {
        const char c =
            field.name[i] == '_' ? static_cast<char>(field.name[++i] & ~0x20) : field.name[i];
        if (at == given.size() || given[at] != c) return false;
    }
    return at == given.size();
}

template <typename Number>
std::optional<uint64_t> parsed_number(std::string_view text) {
    return to_number<Number>(text);
}

std::optional<uint64_t> number_in(const Field& field, const json::Value& value) {
    const std::string_view text = value.text.view();
    if (field.kind == Field::Kind::Boolean)
        return value.kind == JsonKind::Boolean ? std::optional<uint64_t>(text == "true")
                                               : std::nullopt;
    if (const auto name = std::ranges::find(field.names, text); name != field.names.end())
        return static_cast<uint64_t>(name - field.names.begin());
    return field.kind == Field::Kind::Signed ? parsed_number<int64_t>(text)
                                             : parsed_number<uint64_t>(text);
}

std::unexpected<Error> must_be(const Field& field, std::string_view what) {
    return fail(Errc::InvalidArgument,
                "the field " + std::string(field.name) + " must be " + std::string(what));
}

std::unexpected<Error> must_be_number(const Field& field) {
    if (field.kind == Field::Kind::Boolean) return must_be(field, "true or false");
    std::string names;
    for (const std::string_view name : field.names)
        (names += names.empty() ? "one of " : ", ") += name;
    return must_be(field, names.empty() ? "a whole number" : names);
}

class JsonReader {
public:
    Result<> read(Table table, void* message, const json::Value& object) {
        for (size_t i = 0; i + 1 < object.items.size(); i += 2) {
            const auto field = std::ranges::find_if(
                table, [&](const Field& f) { return is_named(f, object.items[i].text.view()); });
            const json::Value& value = object.items[i + 1];
            if (field == table.end() || value.kind == JsonKind::Null) continue;
            TRY(field->is_repeated ? read_all(*field, message, value)
                                   : read_one(*field, message, value));
        }
        return {};
    }

private:
    Result<> read_all(const Field& field, void* message, const json::Value& array) {
        if (array.kind != JsonKind::Array) return must_be(field, "an array");
        if ((parts_ += array.items.size()) > kPartsMax)
            return fail(Errc::InvalidArgument,
                        "a request has too many parts (etcd-request-parts-max)");
        for (const json::Value& item : array.items)
            TRY(read_one(field, message, item));
        return {};
    }

    Result<> read_one(const Field& field, void* message, const json::Value& value) {
        if (is_number(field.kind)) {
            const auto number = number_in(field, value);
            return number ? add_number(field, message, *number) : must_be_number(field);
        }
        if (field.kind == Field::Kind::Message)
            return value.kind == JsonKind::Object ? read(*field.nested, field.add(message), value)
                                                  : must_be(field, "an object");
        if (value.kind != JsonKind::String) return must_be(field, "a string");
        if (field.kind == Field::Kind::Text) {
            add_bytes(field, message, value.text);
            return {};
        }
        const auto bytes = json::from_base64(value.text.view());
        if (!bytes) return must_be(field, "in base64");
        add_bytes(field, message, Bytes::copy(*bytes));
        return {};
    }

    size_t parts_ = 0;
};

}  // namespace

// Messages as protobuf. protozero reads and writes the wire format.

void write_protobuf(Table table, const void* message, std::string& out) {
    protozero::pbf_writer writer(out);
    write_fields(table, message, writer);
}

Result<> read_protobuf(Table table, void* message, const Bytes& bytes, size_t parts_max) {
    try {
        return ProtobufReader(parts_max).read(table, message, bytes, 0);
    } catch (const protozero::exception& error) {
        return fail(Errc::InvalidArgument, std::string("this is no protobuf: ") + error.what());
    }
}

// Messages as the JSON of etcd's gateway: bytes in base64, numbers of 64 bits as strings, the
// values of enumerations by name.

void write_json(Table table, const void* message, std::string& out) {
    out += '{';
    for (const Field& field : table) {
        const size_t count = written_count(field, message);
        if (count == 0) continue;
        if (out.back() != '{') out += ',';
        json::append_text(out, field.name);
        out += ':';
        if (field.is_repeated) out += '[';
        for (size_t i = 0; i < count; ++i) {
            if (i > 0) out += ',';
            write_value(field, field.at(message, i), out);
        }
        if (field.is_repeated) out += ']';
    }
    out += '}';
}

Result<> read_json(Table table, void* message, const Bytes& text) {
    const json::Value value = TRY(json::parse(text));
    if (value.kind != JsonKind::Object)
        return fail(Errc::InvalidArgument, "a message is a JSON object");
    return JsonReader().read(table, message, value);
}

}  // namespace asterias::etcd
