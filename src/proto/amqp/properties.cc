#include "proto/amqp/properties.h"

#include "wire/json/writer.h"

namespace asterias::amqp {
namespace {

// The field type of each property.
constexpr std::string_view kPropertyTypes = "SSFBBSSSSTSSSS";
constexpr uint16_t kUnusedFlags = 3;

uint16_t flag_of(size_t index) { return static_cast<uint16_t>(0x8000 >> index); }

}  // namespace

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
