#include "core/feed/event.h"

namespace asterias::feed {
namespace {

constexpr uint8_t kChangeMask = 7, kHasValue = 8;

uint16_t read_small(wire::Reader& in) {
    const uint64_t number = in.varint();
    if (number > UINT16_MAX) in.set_failed();
    return static_cast<uint16_t>(number);
}

}  // namespace

Event Event::compact() const {
    Event copy = *this;
    copy.cause = cause.compact();
    copy.key = key.compact();
    if (value) copy.value = value->compact();
    return copy;
}

void write_position(wire::Writer& out, Position position) {
    out.varint(position.entry.value).varint(position.ordinal);
}

Position read_position(wire::Reader& in) { return {LogIndex(in.varint()), in.varint()}; }

void write_event(wire::Writer& out, const Event& event) {
    const bool has_value = event.value.has_value();
    out.u8(static_cast<uint8_t>(std::to_underlying(event.change) | (has_value ? kHasValue : 0)));
    write_position(out, event.at);
    out.varint(event.command).u8(static_cast<uint8_t>(event.family)).varint(event.database);
    out.varint(event.author.node.value).varint(event.author.shard.value);
    out.varint(event.author.stream).bytes(event.cause).bytes(event.key);
    if (event.change == Change::Put)
        out.u8(std::to_underlying(event.type)).varint(static_cast<uint64_t>(event.expiry_ms));
    if (has_value) out.bytes(*event.value);
}

Event read_event(wire::Reader& in) {
    Event event;
    const uint8_t flags = in.u8();
    event.change = static_cast<Change>(flags & kChangeMask);
    if (event.change > Change::Moved || flags > (kChangeMask | kHasValue)) in.set_failed();
    event.at = read_position(in);
    event.command = read_small(in);
    event.family = static_cast<char>(in.u8());
    event.database = read_small(in);
    event.author = {NodeId(in.varint()), ShardId(in.varint()), in.varint()};
    event.cause = in.bytes();
    event.key = in.bytes();
    if (event.change == Change::Put) {
        event.type = static_cast<kv::Type>(in.u8());
        if (event.type < kv::Type::String || event.type > kv::kLastType) in.set_failed();
        event.expiry_ms = static_cast<int64_t>(in.varint());
    }
    if (flags & kHasValue) event.value = in.bytes();
    return event;
}

Events read_events(wire::Reader& in) {
    Events events;
    while (in.ok() && !in.at_end())
        events.push_back(read_event(in));
    return events;
}

}  // namespace asterias::feed
