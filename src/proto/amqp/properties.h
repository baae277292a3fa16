// proto/amqp/properties.h: the properties of a message, as they follow the size of its body in a
// header frame. Threading: values.
#pragma once

#include <array>

#include "proto/amqp/table.h"

namespace asterias::amqp {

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
