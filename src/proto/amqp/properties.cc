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
